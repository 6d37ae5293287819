//! The digest of the tree for a daemon's status. Its cost is linear in the tree's size, and seconds for a large one. A
//! status does not wait that long: its daemon would count as down.

use std::sync::Arc;
use std::time::Duration;

use hanse_api_http::federation::locate::root;
use hanse_store::state::State;
use tokio::sync::Mutex;
use tokio::task::spawn_blocking;
use tokio::time::timeout;

use crate::replica::workspace_tree::{digest, heads};
use crate::status::Head;

/// A status always has the digest of a tree with at most this many workspaces, whose objects have at most so many bytes.
const SMALL_MAX: u64 = 5_000;
const SMALL_BYTES_MAX: u64 = 8 << 20;
/// The wait for the digest of a larger one.
const WAIT_MAX: Duration = Duration::from_millis(200);

/// The digest of a tree.
#[derive(Clone)]
pub(super) struct TreeDigest {
    /// The heads that it was computed from.
    pub(super) heads: Vec<Head>,
    /// Live workspaces.
    pub(super) workspaces: u64,
    /// Empty if it is not ready.
    pub(super) digest: String,
}

/// The last digest. It is locked while the next one is computed, so that only one computation runs.
#[derive(Default)]
pub(super) struct Digests(Arc<Mutex<Option<TreeDigest>>>);

impl Digests {
    /// The digest of a state. A computation that takes too long goes on, for the next caller.
    pub(super) async fn of(&self, view: &Arc<State>) -> TreeDigest {
        let (heads, counted) = (heads(view), Arc::clone(view));
        if let Some(known) = self.0.try_lock().ok().and_then(|known| known.clone()).filter(|known| known.heads == heads)
        {
            return known;
        }
        // A blocking task fails only when the runtime shuts down.
        let count = spawn_blocking(move || counted.tree().iter().filter(|(_, node)| !node.row.deleted).count() as u64);
        let pending = TreeDigest { heads, workspaces: count.await.unwrap_or_default(), digest: String::new() };
        let computing = self.compute(Arc::clone(view), pending.heads.clone());
        let is_small = pending.workspaces <= SMALL_MAX && view.tally().subtree(&root()).derived <= SMALL_BYTES_MAX;
        let computed = if is_small { computing.await } else { timeout(WAIT_MAX, computing).await.ok().flatten() };
        computed.unwrap_or(pending)
    }

    async fn compute(&self, view: Arc<State>, heads: Vec<Head>) -> Option<TreeDigest> {
        let mut known = Arc::clone(&self.0).lock_owned().await;
        let computing = spawn_blocking(move || {
            let same = known.take().filter(|known| known.heads == heads);
            let made = same.unwrap_or_else(|| {
                let (workspaces, digest) = digest(&view);
                TreeDigest { heads, workspaces, digest }
            });
            known.insert(made).clone()
        });
        computing.await.ok()
    }
}
