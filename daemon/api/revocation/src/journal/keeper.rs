//! Follows the group's events, and writes the entries of the journal.

use std::sync::Arc;
use std::time::Duration;

use hanse_base::id::Revision;
use hanse_base::net::BoxFuture;
use hanse_runner::reconciler::{ReconcileError, Reconciler, ReconcilerName};
use hanse_runner::wake::{Changes, Wake};
use hanse_store::format::WITH_REVOCATIONS;
use hanse_store::history::Event;
use hanse_store::key::{NAMESPACES, Scope};
use hanse_store::record;
use hanse_store::watch_hub::Subscription;

use super::entries::entries;
use super::{BATCH_MAX, Header, RESOURCES, header_key, write};
use crate::error::{RevocationError, commit};
use hanse_api_context::services::Services;
use hanse_api_publication::excerpt::scope;

/// The most events of one resource that one step examines.
const EVENTS_MAX: usize = 2_000;
/// The least time between two steps.
const PAUSE: Duration = Duration::from_millis(50);
/// The interval for looking whether the region's upgrade is finalized.
const UPGRADE_EVERY: Duration = Duration::from_secs(1);

/// Writes the journal. The runner runs it on the group's leader.
pub struct JournalKeeper {
    services: Arc<Services>,
    /// Empty before the first step, and after a failed one.
    subscriptions: Vec<Subscription>,
}

impl JournalKeeper {
    /// Creates a keeper that begins with the oldest events that the state has. Those that have an entry change nothing.
    pub fn new(services: Arc<Services>) -> Self {
        Self { services, subscriptions: Vec::new() }
    }

    async fn step(&mut self) -> Result<Wake, RevocationError> {
        let home = self.services.federation.local();
        let mut subscriptions = std::mem::take(&mut self.subscriptions);
        let view = if subscriptions.is_empty() { home.read_linearizable().await? } else { home.read_local() };
        if view.format() < WITH_REVOCATIONS {
            let changes = Some(Changes::In(watched().collect(), view.revision()));
            return Ok(Wake { pause: PAUSE, timeout: Some(UPGRADE_EVERY), changes, signal: None });
        }

        let mut header = Header::of(&view);
        let subscribe = |after| watched().map(move |scope| home.hub().subscribe(scope, after));
        if subscriptions.is_empty() {
            subscriptions.extend(subscribe(view.oldest().max(header.complete_after)));
        }
        let (events, is_drained) = take_events(&mut subscriptions).unwrap_or_else(|oldest| {
            header.complete_after = header.complete_after.max(oldest);
            subscriptions = subscribe(oldest).collect();
            (Vec::new(), false)
        });
        let seen = subscriptions.iter_mut().map(Subscription::position).min().unwrap_or_default();
        drop(view);

        let state = home.read_local();
        header.complete_after = header.complete_after.max(Header::stored(&state).unwrap_or_default().complete_after);
        let unchanged = vec![record::unchanged(&state, &header_key())];
        commit(&self.services, unchanged, header.put(&state).into_iter().collect()).await?;
        for batch in entries(&state, &events, self.services.clock.wall_ms()).chunks(BATCH_MAX) {
            write(&self.services, Vec::new(), batch.to_vec()).await?;
        }
        self.subscriptions = subscriptions;

        let changes = Some(Changes::In(watched().collect(), seen));
        Ok(Wake { pause: PAUSE, timeout: (!is_drained).then_some(PAUSE), changes, signal: None })
    }
}

impl Reconciler for JournalKeeper {
    const NAME: ReconcilerName = ReconcilerName::Revocations;

    fn reconcile(&mut self) -> BoxFuture<'_, Result<Wake, ReconcileError>> {
        Box::pin(async {
            self.step().await.map_err(|error| ReconcileError::Failed(format!("revocations are not recorded: {error}")))
        })
    }
}

fn watched() -> impl Iterator<Item = Scope> {
    RESOURCES.into_iter().chain([NAMESPACES]).map(|resource| scope(resource, None))
}

/// The pending events, and whether they are all. The error is the oldest revision that is left, if events were lost.
fn take_events(subscriptions: &mut [Subscription]) -> Result<(Vec<Arc<Event>>, bool), Revision> {
    let (mut events, mut is_drained) = (Vec::new(), true);
    for subscription in subscriptions {
        let end = events.len() + EVENTS_MAX;
        while let Some(batch) = subscription.take().map_err(|compacted| compacted.oldest)? {
            events.extend(batch.events);
            if events.len() >= end {
                is_drained = false;
                break;
            }
        }
    }
    Ok((events, is_drained))
}
