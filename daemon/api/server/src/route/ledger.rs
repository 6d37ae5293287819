//! Records what a write request commits, so that it is repeated after a move only if it has changed nothing.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use hanse_api_http::federation::moving;
use hanse_base::id::{GroupId, Revision};
use hanse_base::net::BoxFuture;
use hanse_store::format;
use hanse_store::home::{Home, HomeError, Memory};
use hanse_store::state::State;
use hanse_store::txn::{Outcome, Refusal, Txn};
use hanse_store::watch_hub::WatchHub;

/// The local group, as one request uses it.
pub(crate) struct Ledger {
    home: Arc<dyn Home>,
    is_complete: AtomicBool,
    has_changed: AtomicBool,
    is_overtaken: AtomicBool,
}

impl Ledger {
    pub(super) fn new(home: &Arc<dyn Home>) -> Arc<Self> {
        let unset = AtomicBool::default;
        Arc::new(Self { home: Arc::clone(home), is_complete: unset(), has_changed: unset(), is_overtaken: unset() })
    }

    /// Declares that the request has no other effect than its transactions here: it forwards nothing.
    pub(super) fn complete(&self) {
        self.is_complete.store(true, Ordering::Relaxed);
    }

    /// Whether the request is known to have had no effect.
    pub(super) fn is_empty(&self) -> bool {
        self.is_complete.load(Ordering::Relaxed) && !self.has_changed()
    }

    /// Whether a transaction was applied, or may still be.
    pub(super) fn has_changed(&self) -> bool {
        self.has_changed.load(Ordering::Relaxed)
    }

    /// Whether a transaction was refused because its logical cluster has moved.
    pub(super) fn is_overtaken(&self) -> bool {
        self.is_overtaken.load(Ordering::Relaxed)
    }
}

impl Home for Ledger {
    fn group(&self) -> &GroupId {
        self.home.group()
    }

    fn read_local(&self) -> Arc<State> {
        self.home.read_local()
    }

    fn read_linearizable(&self) -> BoxFuture<'_, Result<Arc<State>, HomeError>> {
        self.home.read_linearizable()
    }

    fn read_from(&self, revision: Revision, timeout: Duration) -> BoxFuture<'_, Result<Arc<State>, HomeError>> {
        self.home.read_from(revision, timeout)
    }

    fn submit(&self, txn: Txn) -> BoxFuture<'_, Result<Outcome, HomeError>> {
        let submitted = self.home.submit(txn);
        Box::pin(async move {
            let outcome = submitted.await;
            match &outcome {
                Ok(Outcome::Done { .. }) | Err(HomeError::Unknown { .. }) => {
                    self.has_changed.store(true, Ordering::Relaxed);
                }
                // A follower learns of the refusal before it has applied the departure.
                Ok(Outcome::Refused(Refusal::NotHome { cluster }))
                    if self.read_local().format() >= format::WITH_MOVES =>
                {
                    let state = self.read_linearizable().await;
                    let has_moved = state.is_ok_and(|state| moving::has_moved(&state, cluster));
                    self.is_overtaken.fetch_or(has_moved, Ordering::Relaxed);
                }
                _ => {}
            }
            outcome
        })
    }

    fn has_room(&self) -> bool {
        self.home.has_room()
    }

    fn memory(&self) -> Memory {
        self.home.memory()
    }

    fn is_settled(&self) -> BoxFuture<'_, bool> {
        self.home.is_settled()
    }

    fn hub(&self) -> &Arc<WatchHub> {
        self.home.hub()
    }
}
