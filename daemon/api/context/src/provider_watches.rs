//! Counts the watches that providers hold on this daemon, by export and consumer.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use hanse_base::id::ClusterId;
use tokio::sync::Notify;

/// The consumers that a provider's watch covers.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct WatchTarget {
    /// The export, as `<logical cluster>:<name>`.
    pub export: String,
    /// One consumer, or all of this group.
    pub consumer: Option<ClusterId>,
}

/// The targets of the watches that are open or have lately ended.
#[derive(Debug, Default)]
pub struct ProviderWatches {
    /// A target without open watches stays until the next [`ProviderWatches::take`].
    open: Mutex<BTreeMap<WatchTarget, usize>>,
    added: Notify,
}

/// One open watch. Dropping it ends the count.
#[derive(Debug)]
pub struct ProviderWatch {
    all: Arc<ProviderWatches>,
    target: WatchTarget,
}

impl ProviderWatches {
    /// Counts a watch at the URL of an export.
    pub fn open(self: &Arc<Self>, target: WatchTarget) -> ProviderWatch {
        let mut open = self.locked();
        if !open.contains_key(&target) {
            self.added.notify_one();
        }
        *open.entry(target.clone()).or_default() += 1;
        ProviderWatch { all: Arc::clone(self), target }
    }

    /// Returns the targets that had a watch at any time since the last call.
    pub fn take(&self) -> Vec<WatchTarget> {
        let mut open = self.locked();
        let targets = open.keys().cloned().collect();
        open.retain(|_, count| *count > 0);
        targets
    }

    /// Waits until a target gets its first watch.
    pub async fn added(&self) {
        self.added.notified().await;
    }

    fn locked(&self) -> MutexGuard<'_, BTreeMap<WatchTarget, usize>> {
        self.open.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Drop for ProviderWatch {
    fn drop(&mut self) {
        if let Some(count) = self.all.locked().get_mut(&self.target) {
            *count -= 1;
        }
    }
}
