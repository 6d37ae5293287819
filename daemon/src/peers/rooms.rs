//! Asks the daemons of a region how much memory and disk they can give to a workspace that moves there.

use std::time::Duration;

use futures_util::future::join_all;
use hanse_api_http::federation::DaemonRoom;
use hanse_base::id::{DaemonId, RegionName};
use hanse_store::home::Memory;
use hanse_sync::stream_kind::StreamKind;
use serde::{Deserialize, Serialize};

use crate::config::Config;
use crate::peers::forwarding::Forwarding;
use crate::process::disk_space::Space;
use crate::status::{DaemonStatus, Question};

const ASK_MAX: Duration = Duration::from_secs(3);

/// The response to [`Question::Room`]: see [`DaemonRoom`].
#[derive(Serialize, Deserialize)]
pub(crate) struct Room {
    name: String,
    memory_bytes: Option<u64>,
    disk_bytes: Option<u64>,
}

impl Room {
    /// The room of this daemon.
    pub(crate) fn own(config: &Config, memory: Memory, space: &Space) -> Self {
        Self {
            name: config.own().name.clone(),
            memory_bytes: memory.limit.map(|_| memory.room),
            disk_bytes: space.bytes().map(|(free, _)| free.saturating_sub(config.disk_reserve_bytes)),
        }
    }

    /// The room of a daemon of version 0.3, which takes no move once it uses 40 % of its memory.
    fn in_status(status: DaemonStatus) -> Self {
        let memory = status.memory_limit_bytes.zip(status.memory_used_bytes);
        Self {
            name: status.name,
            memory_bytes: memory.map(|(limit, used)| (limit / 5 * 2).saturating_sub(used)),
            disk_bytes: if status.disk_low { Some(0) } else { status.disk_free_bytes },
        }
    }
}

/// The room of each daemon of the region that has a link to this one, and responds in time.
pub(crate) async fn of_region(forwarding: &Forwarding, region: RegionName) -> Vec<DaemonRoom> {
    let daemons = forwarding.linked(&[region]);
    let rooms = join_all(daemons.into_iter().map(|(_, daemon)| of_daemon(forwarding, daemon))).await;
    let convert = |Room { name, memory_bytes, disk_bytes }| DaemonRoom { name, memory_bytes, disk_bytes };
    rooms.into_iter().flatten().map(convert).collect()
}

async fn of_daemon(forwarding: &Forwarding, daemon: DaemonId) -> Option<Room> {
    if let Ok(room) = serde_json::from_slice(&ask(forwarding, daemon, Question::Room {}).await?) {
        return Some(room);
    }
    serde_json::from_slice(&ask(forwarding, daemon, Question::Status {}).await?).ok().map(Room::in_status)
}

async fn ask(forwarding: &Forwarding, daemon: DaemonId, question: Question) -> Option<bytes::Bytes> {
    let request = serde_json::to_vec(&question).ok()?;
    let response = forwarding.mesh().call(daemon, StreamKind::Status, request.into(), ASK_MAX).await;
    response.inspect_err(|error| tracing::debug!(%daemon, %error, "its room is unknown")).ok()
}
