//! Records that a new lineage of another region has replaced one that was still running, for `hanse status`.
//!
//! A takeover, a recovery and a restore refuse while anybody reaches the old daemons. So a region that has a link to one
//! of them when the notice arrives is the witness of a forced or mistaken one.

use hanse_store::record;
use hanse_store::state::State;
use hanse_store::txn::Operation;
use hanse_sync::mesh::{LinkState, LinkStatus};

use crate::peers::fence::Fence;
use crate::replica::notice::{Notice, Statement};
use crate::status::Displacement;

const KIND: &str = "displacements";
/// How long a status reports a displacement: a day.
const REPORTED_MS: u64 = 24 * 3_600_000;

impl Displacement {
    /// The displacement that a notice causes, judged by the links before it is taken.
    pub(crate) fn by(notice: &Notice, fence: &Fence) -> Option<Self> {
        let Statement { region, lineage, member, followers, .. } = &notice.statement;
        let is_known = |known: &Notice| !notice.replaces(&known.statement.lineage);
        if *region == fence.config.region
            || fence.directories.notices().borrow().get(region).is_some_and(is_known)
            || !notice.is_ahead_of(fence.home.read_local().membership())
        {
            return None;
        }

        let is_left_behind = |link: &LinkStatus| {
            let is_old = link.peer.daemon != member.daemon && !followers.contains(&link.peer.daemon);
            is_old && link.peer.region == *region && matches!(link.state, LinkState::Connected { .. })
        };
        let old = fence.links.links().into_iter().find(is_left_behind)?;

        Some(Self {
            region: region.to_string(),
            lineage: lineage.to_string(),
            successor: member.name.clone(),
            daemon: fence.directories.now().member(old.peer.daemon)?.name.clone(),
            at_ms: fence.clock.wall_ms(),
        })
    }

    /// The operation that stores it, in place of the region's previous one.
    pub(crate) fn put(&self) -> Operation {
        record::put(&record::key(KIND, &self.region), self)
    }

    /// The recent displacements that a group has recorded.
    pub(crate) fn recent(state: &State, now_ms: u64) -> Vec<Self> {
        let scope = record::scope(KIND);
        let all = state.list(&scope, None).filter_map(|(_, object)| record::decode::<Self>(object));
        all.filter(|displacement| now_ms.saturating_sub(displacement.at_ms) < REPORTED_MS).collect()
    }
}
