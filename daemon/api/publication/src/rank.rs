//! Ranks logical clusters by how much their tenants publish. A better rank comes earlier in a list, and may use more of
//! a full copy's reserve.
//!
//! The rank is the depth of the topmost small subtree that holds the logical cluster. So a tenant who spreads his bulk
//! over small children gets a worse rank for them than his small siblings have.

use hanse_base::id::ClusterId;
use hanse_store::state::{ROOT, State};

/// The best rank. Items from a version without ranks have 0.
pub(crate) const BEST: u8 = 1;
/// The worst rank: that of a logical cluster which is not small itself.
pub(crate) const LARGE: u8 = 5;

/// The rank of a logical cluster at home here. A subtree is small if it publishes at most `small_bytes`.
pub(crate) fn rank(state: &State, cluster: &ClusterId, small_bytes: u64) -> u8 {
    let (tally, path) = (state.tally(), path(state, cluster));
    let mut sizes = path.iter().map(|id| tally.subtree(id).published).chain([tally.own(cluster).published]);
    let Some(above) = sizes.position(|bytes| bytes <= small_bytes) else { return LARGE };
    u8::try_from(above).unwrap_or(LARGE).saturating_add(BEST).min(LARGE - 1)
}

/// The workspaces from a child of `root` down to the logical cluster.
pub(crate) fn path<'a>(state: &'a State, cluster: &'a ClusterId) -> Vec<&'a ClusterId> {
    let upwards = std::iter::once(cluster).chain(state.tree().ancestors(cluster));
    let mut path: Vec<&ClusterId> = upwards.filter(|id| id.as_str() != ROOT).collect();
    path.reverse();
    path
}
