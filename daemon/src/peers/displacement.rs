//! Records that a new lineage of another region has replaced one that was still running, for `hanse status`.
//!
//! A takeover, a recovery and a restore refuse while anybody reaches the old daemons. So a region that has a link to one
//! of them when the notice arrives is the witness of a forced or mistaken one.

use std::net::SocketAddr;
use std::time::Duration;

use hanse_base::id::RegionName;
use hanse_store::record;
use hanse_store::state::State;
use hanse_store::txn::Operation;
use hanse_sync::join::{self, Target};
use hanse_sync::mesh::{LinkState, LinkStatus};
use tokio::time::timeout;

use crate::config::Config;
use crate::keys::key_files;
use crate::peers::fence::Fence;
use crate::replica::notice::{Notice, Statement};
use crate::status::Displacement;

const KIND: &str = "displacements";
/// How long a status reports a displacement: a day.
const REPORTED_MS: u64 = 24 * 3_600_000;
/// The sender of the notice waits for the probe.
const PROBE_MAX: Duration = Duration::from_secs(1);

/// An old daemon to which this one had a link when a notice arrived.
pub(super) struct Suspect {
    displacement: Displacement,
    /// Its address, if the new daemon has the same id at another one. The link may then be that of either.
    to_probe: Option<SocketAddr>,
}

impl Suspect {
    /// Judges by the links before the notice is taken.
    pub(super) fn of(notice: &Notice, fence: &Fence) -> Option<Self> {
        let Statement { region, lineage, member, followers, .. } = &notice.statement;
        let is_known = |known: &Notice| !notice.replaces(&known.statement.lineage);
        if *region == fence.config.region
            || fence.directories.notices().borrow().get(region).is_some_and(is_known)
            || !notice.is_ahead_of(fence.home.read_local().membership())
        {
            return None;
        }

        let is_left_behind = |LinkStatus { peer, state, .. }: &LinkStatus| {
            let is_old =
                (peer.daemon, peer.address) != (member.daemon, member.peers) && !followers.contains(&peer.daemon);
            is_old && peer.region == *region && matches!(state, LinkState::Connected { .. })
        };
        let links = fence.links.links().into_iter().filter(is_left_behind);
        let old = links.min_by_key(|link| link.peer.daemon == member.daemon)?.peer;

        let name = fence.directories.now().member(old.daemon)?.name.clone();
        let displacement = Displacement {
            region: region.to_string(),
            lineage: lineage.to_string(),
            successor: member.name.clone(),
            daemon: if name == member.name { format!("the other {name} ({})", old.address) } else { name },
            at_ms: fence.clock.wall_ms(),
        };
        Some(Self { displacement, to_probe: (old.daemon == member.daemon).then_some(old.address) })
    }

    /// The displacement, unless the old daemon turns out not to run.
    pub(super) async fn confirmed(self, config: &Config) -> Option<Displacement> {
        let Some(address) = self.to_probe else { return Some(self.displacement) };
        let region = RegionName::new(&self.displacement.region).ok();
        let target =
            Target { federation: config.federation.clone(), region, root_sha256: key_files::root_sha256(config).ok()? };
        timeout(PROBE_MAX, join::root(address, &target)).await.ok()?.ok()?;
        Some(self.displacement)
    }
}

impl Displacement {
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
