//! Counts the watches that providers hold on this daemon, by export.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use tokio::sync::Notify;

/// The exports, as `<logical cluster>:<name>`, at whose URLs a watch is open or has lately ended.
#[derive(Debug, Default)]
pub struct ProviderWatches {
    /// An export without open watches stays until the next [`ProviderWatches::take`].
    open: Mutex<BTreeMap<String, usize>>,
    added: Notify,
}

/// One open watch. Dropping it ends the count.
#[derive(Debug)]
pub struct ProviderWatch {
    all: Arc<ProviderWatches>,
    export: String,
}

impl ProviderWatches {
    /// Counts a watch at the URL of an export.
    pub fn open(self: &Arc<Self>, export: String) -> ProviderWatch {
        let mut open = self.locked();
        if !open.contains_key(&export) {
            self.added.notify_one();
        }
        *open.entry(export.clone()).or_default() += 1;
        ProviderWatch { all: Arc::clone(self), export }
    }

    /// Returns the exports that had a watch at any time since the last call.
    pub fn take(&self) -> Vec<String> {
        let mut open = self.locked();
        let exports = open.keys().cloned().collect();
        open.retain(|_, count| *count > 0);
        exports
    }

    /// Waits until an export gets its first watch.
    pub async fn added(&self) {
        self.added.notified().await;
    }

    fn locked(&self) -> MutexGuard<'_, BTreeMap<String, usize>> {
        self.open.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Drop for ProviderWatch {
    fn drop(&mut self) {
        if let Some(count) = self.all.locked().get_mut(&self.export) {
            *count -= 1;
        }
    }
}
