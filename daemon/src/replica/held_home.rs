//! Holds the writes and linearizable reads of a starting daemon until it knows that its lineage counts.

use std::sync::Arc;
use std::time::Duration;

use hanse_base::id::{GroupId, Revision};
use hanse_base::net::BoxFuture;
use hanse_store::home::{Home, HomeError, Memory};
use hanse_store::state::State;
use hanse_store::txn::{Outcome, Txn};
use hanse_store::watch_hub::WatchHub;
use tokio::sync::watch;

/// A [`Home`] whose requests wait until `is_serving` turns true. Its sender bounds that wait.
pub(crate) struct HeldHome {
    pub(crate) home: Arc<dyn Home>,
    pub(crate) is_serving: watch::Receiver<bool>,
}

impl HeldHome {
    async fn released(&self) -> Result<(), HomeError> {
        if *self.is_serving.borrow() || self.is_serving.clone().wait_for(|is_serving| *is_serving).await.is_ok() {
            return Ok(());
        }
        Err(HomeError::Unavailable { group: self.group().clone(), why: "this daemon is stopping".to_owned() })
    }
}

impl Home for HeldHome {
    fn group(&self) -> &GroupId {
        self.home.group()
    }

    fn read_local(&self) -> Arc<State> {
        self.home.read_local()
    }

    fn read_linearizable(&self) -> BoxFuture<'_, Result<Arc<State>, HomeError>> {
        Box::pin(async move {
            self.released().await?;
            self.home.read_linearizable().await
        })
    }

    fn read_from(&self, revision: Revision, timeout: Duration) -> BoxFuture<'_, Result<Arc<State>, HomeError>> {
        self.home.read_from(revision, timeout)
    }

    fn submit(&self, txn: Txn) -> BoxFuture<'_, Result<Outcome, HomeError>> {
        Box::pin(async move {
            self.released().await?;
            self.home.submit(txn).await
        })
    }

    fn is_settled(&self) -> BoxFuture<'_, bool> {
        self.home.is_settled()
    }

    fn has_room(&self) -> bool {
        self.home.has_room()
    }

    fn memory(&self) -> Memory {
        self.home.memory()
    }

    fn hub(&self) -> &Arc<WatchHub> {
        self.home.hub()
    }
}
