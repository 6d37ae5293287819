//! Asks the daemons of a region how much memory and disk they can give to a workspace that moves there.

use std::collections::BTreeMap;
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::join_all;
use hanse_api_http::federation::DaemonRoom;
use hanse_base::id::{DaemonId, RegionName};
use hanse_sync::stream_kind::StreamKind;
use tokio::time::Instant;

use crate::peers::forwarding::Forwarding;
use crate::status::DaemonStatus;

const ASK_MAX: Duration = Duration::from_secs(2);
/// A drain orders many moves at once. They share responses for this long.
const KEPT_MAX: Duration = Duration::from_millis(500);

/// The last responses of each region.
#[derive(Default)]
pub(crate) struct Rooms(Mutex<BTreeMap<RegionName, (Instant, Vec<DaemonRoom>)>>);

impl Rooms {
    /// The room of each daemon of the region that has a link to this one, and responds in time.
    pub(crate) async fn of(&self, forwarding: &Forwarding, region: RegionName) -> Vec<DaemonRoom> {
        let known = || self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some((_, rooms)) = known().get(&region).filter(|(asked, _)| asked.elapsed() < KEPT_MAX) {
            return rooms.clone();
        }

        let daemons = forwarding.linked(std::slice::from_ref(&region));
        let responses = join_all(daemons.into_iter().map(|(_, daemon)| ask(forwarding, daemon))).await;
        let rooms: Vec<DaemonRoom> = responses.into_iter().flatten().collect();
        known().insert(region, (Instant::now(), rooms.clone()));
        rooms
    }
}

async fn ask(forwarding: &Forwarding, daemon: DaemonId) -> Option<DaemonRoom> {
    let request = Bytes::from_static(br#"{"request":"status"}"#);
    let response = forwarding.mesh().call(daemon, StreamKind::Status, request, ASK_MAX).await;
    let response = response.inspect_err(|error| tracing::debug!(%daemon, %error, "its room is unknown")).ok()?;
    serde_json::from_slice(&response).ok().map(room)
}

/// Version 0.3 reports only its use. It takes no move once it uses 40 % of its memory.
fn room(status: DaemonStatus) -> DaemonRoom {
    let memory = status.memory_limit_bytes.zip(status.memory_used_bytes);
    let memory_bytes = memory.map(|(limit, used)| (limit / 5 * 2).saturating_sub(used));
    let disk_bytes = if status.disk_low { Some(0) } else { status.disk_free_bytes };
    DaemonRoom {
        name: status.name,
        memory_bytes: status.memory_room_bytes.or(memory_bytes),
        disk_bytes: status.disk_room_bytes.or(disk_bytes),
    }
}
