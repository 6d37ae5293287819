//! Ends a provider's watch over all consumers with 410 when a consumer becomes inactive, or active again. That
//! consumer's objects leave or re-enter lists without events, so the client must relist.

use std::sync::Arc;

use hanse_base::id::Revision;
use hanse_schema::export::BINDINGS;
use hanse_store::history::Event;
use hanse_store::home::Home;
use hanse_store::watch_hub::Subscription;
use hanse_store::workspace::is_inactive;

use hanse_api_http::status::ApiError;
use hanse_api_kinds::logical_cluster::LOGICAL_CLUSTERS;
use hanse_api_publication::excerpt::scope;

/// A subscription to all LogicalClusters.
pub(super) struct Consumers {
    home: Arc<dyn Home>,
    changes: Subscription,
}

impl Consumers {
    pub(super) fn after(home: &Arc<dyn Home>, revision: Revision) -> Self {
        Self { home: Arc::clone(home), changes: home.hub().subscribe(scope(LOGICAL_CLUSTERS, None), revision) }
    }

    /// Waits for such a change and returns the 410. Never completes if `consumers` is `None`.
    pub(super) async fn changed(consumers: &mut Option<Self>) -> ApiError {
        let Some(Self { home, changes }) = consumers else { return std::future::pending().await };
        let turns = |event: &Event| {
            is_inactive(&event.object) != event.previous.as_deref().is_some_and(is_inactive)
                && home.read_local().count(&scope(BINDINGS, Some(&event.key.cluster()))) > 0
        };
        while changes.next().await.is_ok_and(|batch| !batch.events.iter().any(|event| turns(event))) {}
        ApiError::Expired("too old resource version: a consumer may have become inactive, or active again".to_owned())
    }
}
