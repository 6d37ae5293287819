//! A provider's watch over all consumers ends with 410 when one of them goes offline, or comes back. Its objects leave the lists or
//! return to them without events, so the client has to list again.

use std::sync::Arc;

use hanse_base::id::Revision;
use hanse_schema::export::BINDINGS;
use hanse_store::history::Event;
use hanse_store::home::Home;
use hanse_store::hub::Subscription;
use hanse_store::workspace::is_inactive;

use hanse_api_http::status::Failure;
use hanse_api_kinds::logical_cluster::LOGICAL_CLUSTERS;
use hanse_api_publication::excerpt::scope;

/// The changes of all LogicalClusters.
pub(super) struct Consumers {
    home: Arc<dyn Home>,
    changes: Subscription,
}

impl Consumers {
    pub(super) fn after(home: &Arc<dyn Home>, revision: Revision) -> Self {
        Self { home: Arc::clone(home), changes: home.hub().subscribe(scope(LOGICAL_CLUSTERS, None), revision) }
    }

    /// Waits for the change. Never ends for a watch without consumers.
    pub(super) async fn changed(consumers: &mut Option<Self>) -> Failure {
        let Some(Self { home, changes }) = consumers else { return std::future::pending().await };
        let turns = |event: &Event| {
            is_inactive(&event.object) != event.previous.as_deref().is_some_and(is_inactive)
                && home.view().count(&scope(BINDINGS, Some(&event.key.cluster()))) > 0
        };
        while changes.next().await.is_ok_and(|batch| !batch.events.iter().any(|event| turns(event))) {}
        Failure::Expired("too old resource version: a consumer may have become inactive, or active again".to_owned())
    }
}
