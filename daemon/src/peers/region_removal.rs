//! Stops the API of a daemon whose region was removed from the federation.
//!
//! The other regions only refuse its links, as they do for a daemon that they do not know yet. So it asks the region of
//! `root` for the reason, by the join protocol. As for the removal of any region, it believes no other one.
//!
//! The daemon keeps the answer in a file, which it reads before it serves. It also commits a record, from which the other
//! daemons of its region learn. The group goes on, so the admin socket can still take a backup.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::join_all;
use hanse_api_server::api::Api;
use hanse_store::key::Key;
use hanse_store::record;
use hanse_store::txn::Txn;
use hanse_sync::join::{self, Target};
use hanse_sync::mesh::{LinkState, LinkStatus};
use tokio::sync::watch;
use tokio::time::{sleep, timeout};

use crate::config::{Config, region_of};
use crate::keys::key_files;
use crate::keys::pki::{SECRET, write_file};
use crate::peers::fence::Fence;
use crate::replica::notice::{Exchange, Exchanged};

/// The file in the data directory.
const FILE: &str = "removed";
/// Links announce no change of their state, so this task polls them.
const LOOK_EVERY: Duration = Duration::from_millis(200);
/// The pause after a daemon that refuses links has denied the removal, or has not responded.
const ASK_PAUSE: Duration = Duration::from_secs(2);
/// The timeout of one request, and of the commit.
const CALL_MAX: Duration = Duration::from_secs(3);

/// The message of a daemon that knows of its region's removal.
pub(crate) fn message(config: &Config) -> String {
    format!(
        "region {} was removed from the federation, and serves no more: save what you need with `hanse --socket {} backup \
         region --to FILE`, and stop this daemon",
        config.region,
        config.admin_socket.display()
    )
}

/// Watches for the removal of the own region.
pub(crate) struct RegionRemoval {
    fence: Arc<Fence>,
    api: Arc<Api>,
}

impl RegionRemoval {
    /// Retires the API at once if the daemon knew of the removal before its start. Blocks.
    pub(crate) fn new(fence: Arc<Fence>, api: Arc<Api>) -> Self {
        let removal = Self { fence, api };
        if removal.fence.config.data.join(FILE).exists() || removal.is_recorded() {
            removal.retire();
        }
        removal
    }

    /// Runs until the removal is stored, or `stop` is set.
    pub(crate) async fn run(self, mut stop: watch::Receiver<bool>) {
        tokio::select! {
            _ = stop.wait_for(|stop| *stop) => {}
            () = self.watch() => {}
        }
    }

    async fn watch(&self) {
        while !self.fence.is_removed.load(Ordering::Relaxed) {
            let refusing = self.refusing();
            if self.is_recorded() || join_all(refusing.iter().map(|link| self.confirms(link))).await.contains(&true) {
                self.retire();
            } else {
                sleep(if refusing.is_empty() { LOOK_EVERY } else { ASK_PAUSE }).await;
            }
        }

        let path = self.fence.config.data.join(FILE);
        let write = move || write_file(&path, b"This region was removed from its federation.\n", SECRET);
        if let Ok(Err(error)) = tokio::task::spawn_blocking(write).await {
            tracing::error!(%error, "the removal of the region cannot be stored");
        }

        // A region without a quorum may get one later.
        while !self.is_recorded() {
            let operations = vec![record::put(&key(), &true)];
            let txn = Txn { time_ms: self.fence.clock.wall_ms(), preconditions: Vec::new(), operations };
            drop(timeout(CALL_MAX, self.fence.home.submit(txn)).await);
            sleep(ASK_PAUSE).await;
        }
    }

    fn retire(&self) {
        self.api.retire();
        self.fence.is_removed.store(true, Ordering::Relaxed);
        tracing::error!("{}", message(&self.fence.config));
    }

    fn is_recorded(&self) -> bool {
        self.fence.home.read_local().get(&key()).is_some()
    }

    /// The links that daemons of the region of `root` refuse.
    fn refusing(&self) -> Vec<LinkStatus> {
        let of_root = self.fence.home.read_local().owner_of_root().map(region_of);
        let Some(of_root) = of_root.filter(|region| *region != self.fence.config.region) else { return Vec::new() };

        let mut links = self.fence.links.links();
        links.retain(|link| {
            link.peer.region == of_root && matches!(link.state, LinkState::Down { not_a_member: true, .. })
        });
        links
    }

    /// Whether the daemon at the other end has recorded the removal. Its certificate must be of the link's region.
    async fn confirms(&self, link: &LinkStatus) -> bool {
        let config = &self.fence.config;
        let Ok(root_sha256) = key_files::root_sha256(config) else { return false };
        let region = Some(link.peer.region.clone());
        let target = Target { federation: config.federation.clone(), region, root_sha256 };

        let request = Exchange::Notice { region: config.region.clone(), notice: None, follower: None };
        let request = Bytes::from(serde_json::json!(request).to_string());
        let Ok(Ok(response)) = timeout(CALL_MAX, join::call(&[link.peer.address], &target, request)).await else {
            return false;
        };
        serde_json::from_slice::<Exchanged>(&response).is_ok_and(|response| response.is_removed)
    }
}

fn key() -> Key {
    record::key("removed", "region")
}
