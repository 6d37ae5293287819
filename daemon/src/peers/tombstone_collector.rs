//! Forgets the expired [tombstones](hanse_store::tombstone) of this group once no region can need them.
//!
//! A round has three steps. Every other region must hold this group's documents as they are now: it then knows the
//! deletions, and places nothing below them any more. This group must then hold all that those regions have written.
//! Only then are the tombstones forgotten. While a region is away or runs an older format, they stay.

use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use bytes::Bytes;
use hanse_api_http::federation::ForwardedRequest;
use hanse_api_kinds::shard::format_of;
use hanse_api_workspace::merge;
use hanse_base::clock::Clock;
use hanse_base::id::{ClusterId, GroupId};
use hanse_raft::group::Group;
use hanse_raft::status::Role;
use hanse_store::format::WITH_TOMBSTONE_EXPIRY;
use hanse_store::home::{Home, commit};
use hanse_sync::stream_kind::StreamKind;
use hanse_tree::batch::Cursor;
use hanse_tree::history::covers;
use tokio::sync::watch;
use tokio::time::sleep;

use crate::config::{group_of, region_of};
use crate::peers::forwarding::Forwarding;
use crate::peers::tree_history::Marks;
use crate::status::Question;

/// Tombstones expire by the clock, which causes no event.
const ROUND_EVERY: Duration = Duration::from_secs(10);
/// The most tombstones in one round, and in one transaction.
const ROUND_TOMBSTONES_MAX: usize = 32_768;
const TXN_TOMBSTONES_MAX: usize = 512;
const ASK_MAX: Duration = Duration::from_secs(3);
/// A round checks so often, with this pause, whether a copy has caught up.
const CHECKS_MAX: usize = 20;
const CHECK_PAUSE: Duration = Duration::from_millis(250);
const CURSOR_BYTES_MAX: usize = 1 << 20;

/// Runs the rounds while this daemon leads.
pub(crate) struct TombstoneCollector {
    pub(crate) group: Group,
    pub(crate) home: Arc<dyn Home>,
    pub(crate) forwarding: Forwarding,
    pub(crate) clock: Arc<dyn Clock>,
}

impl TombstoneCollector {
    /// Runs until `stop` is set.
    pub(crate) async fn run(self, mut stop: watch::Receiver<bool>) {
        let rounds = async {
            loop {
                sleep(ROUND_EVERY).await;
                if self.group.status().role == Role::Leader
                    && let Err(error) = self.round().await
                {
                    tracing::debug!(%error, "the rows of deleted workspaces stay for now");
                }
            }
        };
        tokio::select! {
            _ = stop.wait_for(|stop| *stop) => {}
            () = rounds => {}
        }
    }

    async fn round(&self) -> Result<()> {
        let state = self.home.read_local();
        let expired = state.expired_tombstones(self.clock.wall_ms()).take(ROUND_TOMBSTONES_MAX);
        let ids: Vec<ClusterId> = expired.cloned().collect();
        if ids.is_empty() {
            return Ok(());
        }

        let mut groups: Vec<GroupId> = self.forwarding.directories().now().regions().iter().map(group_of).collect();
        if let Some(outdated) = groups.iter().find(|group| format_of(&state, group) < WITH_TOMBSTONE_EXPIRY) {
            bail!("region {outdated} has not finished its upgrade");
        }
        groups.retain(|group| group != state.group());
        let cursor = state.cursor(state.group());
        drop(state);

        for group in &groups {
            self.await_their_copy(group, &cursor).await?;
            self.await_our_copy(group).await?;
        }
        for batch in ids.chunks(TXN_TOMBSTONES_MAX) {
            let txn = self.home.read_local().forgetting(batch.to_vec(), self.clock.wall_ms());
            commit(&*self.home, txn).await?;
        }
        Ok(())
    }

    /// Waits until a group holds this group's documents up to the cursor.
    async fn await_their_copy(&self, group: &GroupId, cursor: &Cursor) -> Result<()> {
        let linked = self.forwarding.linked(&[region_of(group)]);
        let (_, daemon) = linked.first().with_context(|| format!("region {group} is out of reach"))?;
        let question = Bytes::from(serde_json::to_vec(&Question::History { group: self.home.group().clone() })?);
        for _ in 0..CHECKS_MAX {
            let response = self.forwarding.mesh().call(*daemon, StreamKind::Status, question.clone(), ASK_MAX).await?;
            let Marks { marks } = serde_json::from_slice(&response)?;
            if covers(&marks, cursor) {
                return Ok(());
            }
            sleep(CHECK_PAUSE).await;
        }
        bail!("region {group} lacks changes of this region's tree")
    }

    /// Waits until this group holds all that another one has written so far.
    async fn await_our_copy(&self, group: &GroupId) -> Result<()> {
        let asking = async {
            let request = ForwardedRequest::internal(merge::TARGET, Bytes::new());
            self.forwarding.forward(group, request).await.ok()?.json::<Vec<(u32, u32, u64)>>(CURSOR_BYTES_MAX).await
        };
        let positions = tokio::time::timeout(ASK_MAX, asking).await.ok().flatten();
        let cursor = Cursor::new(positions.with_context(|| format!("region {group} does not respond"))?);

        let is_held = || covers(&self.home.read_local().marks(group), &cursor);
        for _ in 0..CHECKS_MAX {
            if is_held() {
                break;
            }
            sleep(CHECK_PAUSE).await;
        }
        ensure!(is_held(), "this region lacks changes of the tree of region {group}");
        Ok(())
    }
}
