//! Checks before a move that every daemon of the target has the memory and the disk for the workspace.

use hanse_api_http::federation::{DaemonRoom, Federation};
use hanse_base::id::{ClusterId, GroupId};
use hanse_store::budget::tally::Use;
use hanse_store::growth::charge::arriving;
use hanse_store::state::State;
use hanse_store::transit::Phase;

/// The objects are written to the log, and then to a snapshot beside it.
const DISK_COPIES: u64 = 2;

/// Why the region `to` cannot take the workspace, beside those that are on their way there from this region.
pub(super) async fn lack(federation: &dyn Federation, state: &State, id: &ClusterId, to: &GroupId) -> Option<String> {
    let rooms = federation.rooms(to).await;
    if rooms.is_empty() {
        return None;
    }

    let mut needed = memory(state, id);
    for (other, transit) in state.transits().into_iter().filter(|(_, transit)| transit.peer == *to) {
        if let Phase::Offered { copied, .. } = transit.phase {
            needed += memory(state, &other).saturating_sub(copied);
        }
    }
    let why = rooms.iter().find_map(|room| lack_in(room, needed))?;
    Some(format!(
        "region {to} has no room for it: {why}; make room there, delete something here, or choose another region"
    ))
}

/// The memory of a workspace's objects. The target holds the Workspaces of its children already.
fn memory(state: &State, id: &ClusterId) -> u64 {
    let Use { objects, bytes, .. } = state.tally().own(id);
    arriving(objects, bytes)
}

fn lack_in(room: &DaemonRoom, needed: u64) -> Option<String> {
    let mib = |bytes: u64| bytes.div_ceil(1 << 20);
    let lacks = |what: &str, room_bytes: Option<u64>, needed: u64| {
        let (name, left) = (&room.name, room_bytes.filter(|left| *left < needed)?);
        Some(format!(
            "moves to it need {} MiB of {what}, and its daemon {name} can give {} MiB",
            mib(needed),
            left >> 20
        ))
    };
    lacks("memory", room.memory_bytes, needed).or_else(|| lacks("disk", room.disk_bytes, needed * DISK_COPIES))
}
