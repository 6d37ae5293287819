//! The conditions for a reconciler's next step, and the wait for them.

use std::future::pending;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::{OptionFuture, select_all};
use hanse_base::id::Revision;
use hanse_base::net::BoxFuture;
use hanse_store::key::Scope;
use hanse_store::watch_hub::WatchHub;
use tokio::time::sleep;

/// The next step runs after `pause`, as soon as one of the other conditions holds. The default never wakes.
#[derive(Default)]
pub struct Wake {
    /// The least time between two steps. It collects a burst of changes into one step.
    pub pause: Duration,
    /// The most time between two steps, unless `pause` is longer.
    pub timeout: Option<Duration>,
    /// The changes of the group's state that need a step.
    pub changes: Option<Changes>,
    /// Completes on an event outside the group's state.
    pub signal: Option<BoxFuture<'static, ()>>,
}

/// Selects changes after the revision that a step has read, so that a change during the step is not lost.
#[derive(Debug)]
pub enum Changes {
    /// Any commit.
    Any(Revision),
    /// An event in one of the scopes.
    In(Vec<Scope>, Revision),
}

impl Wake {
    /// Runs the next step after the pause, whatever changes.
    #[must_use]
    pub fn after(pause: Duration) -> Self {
        Self { pause, timeout: Some(pause), ..Self::default() }
    }

    pub(crate) async fn wait(self, hub: &Arc<WatchHub>) {
        let Self { pause, timeout, changes, signal } = self;
        // Subscribes before the pause: a subscription keeps its events when the history window moves on.
        let changed = changes.map(|changes| changes.watch(hub));
        if pause.is_zero() {
            tokio::task::yield_now().await;
        } else {
            sleep(pause).await;
        }
        let timeout = timeout.map(|timeout| timeout.saturating_sub(pause));
        if timeout == Some(Duration::ZERO) {
            return;
        }
        tokio::select! {
            biased;
            Some(()) = OptionFuture::from(changed) => {}
            Some(()) = OptionFuture::from(signal) => {}
            Some(()) = OptionFuture::from(timeout.map(sleep)) => {}
            else => pending().await,
        }
    }
}

impl Changes {
    fn watch(self, hub: &Arc<WatchHub>) -> BoxFuture<'_, ()> {
        match self {
            Self::Any(seen) => Box::pin(hub.reached(seen.next())),
            Self::In(scopes, _) if scopes.is_empty() => Box::pin(pending()),
            Self::In(scopes, seen) => {
                let mut subscriptions: Vec<_> = scopes.into_iter().map(|scope| hub.subscribe(scope, seen)).collect();
                // A compacted subscription may have missed an event, so its error wakes the reconciler too.
                Box::pin(async move {
                    drop(select_all(subscriptions.iter_mut().map(|subscription| Box::pin(subscription.next()))).await);
                })
            }
        }
    }
}
