//! A replica's background maintenance: publishes the leader, detects fatal failures, takes snapshots, purges old log
//! entries, and watches the link to the leader.
//!
//! A snapshot is due when the log has grown by the size of the last snapshot, and at least by `snapshot_log_bytes`. One
//! is also taken before a shutdown if the log is long. Start-up loads the snapshot and replays the rest of the log.

use std::sync::Arc;
use std::time::Duration;

use openraft::ServerState;
use openraft::errors::Fatal;

use crate::error::Failure;
use crate::frame::Request;
use crate::replica::{Replica, Route};
use hanse_base::net::NetError;

/// Reacts to openraft's metrics until the replica stops.
pub(crate) async fn follow(replica: Arc<Replica>) {
    let mut metrics = replica.raft.metrics();
    let mut closing = replica.closing.subscribe();
    let mut log_failure = replica.log.failure();
    let mut keeper = SnapshotKeeper::new(&replica);
    loop {
        tokio::select! {
            _ = closing.wait_for(|closing| *closing) => return,
            () = keeper.overdue(&replica) => {}
            _ = log_failure.changed() => {
                if let Some(failure) = log_failure.borrow_and_update().clone() {
                    return replica.fail(failure);
                }
            }
            changed = metrics.changed() => {
                let stopped = metrics.borrow_and_update().running_state.clone().err();
                // The log's own error explains a failed write better than openraft's.
                let known = log_failure.borrow().clone();
                match (changed, stopped, known) {
                    (_, Some(_), Some(failure)) => return replica.fail(failure),
                    (_, Some(Fatal::Stopped), None) | (Err(_), None, _) => {
                        return replica.fail(Failure::new("the consensus engine ended"));
                    }
                    (_, Some(fatal), None) => return replica.fail(Failure::new(&fatal.to_string())),
                    (Ok(()), None, _) => {}
                }
            }
        }
        let now = replica.leadership_now();
        let before = replica.leadership.borrow().leader;
        if before != now.leader && now.leader.is_some() {
            replica.log.measures().leader_changes.count();
        }
        replica.leadership.send_if_modified(|known| std::mem::replace(known, now) != now);
        let last_index = replica.with_metrics(|metrics| metrics.last_log_index);
        crate::log::lock(&replica.entry_times).note(now.term, last_index);
        replica.rest_or_wake();
        keeper.look(&replica).await;
    }
}

/// Takes a snapshot before a shutdown if that saves the next start more than it costs. Replaying the log takes about
/// four times as long as loading the same number of bytes from a snapshot.
pub(crate) async fn prepare_start(replica: &Replica) {
    let current = replica.snapshots.current();
    let first = current.as_ref().and_then(|current| current.meta.last_log_id).map_or(0, |id| id.index + 1);
    let worth = replica.config.limits.snapshot_log_bytes.max(current.map_or(0, |current| current.bytes / 4));
    if replica.log.bytes_after(first) <= worth || replica.hindrance().is_some() {
        return;
    }
    let taken = async {
        // Both fail only when openraft has stopped.
        drop(replica.raft.trigger().snapshot().await);
        drop(replica.raft.metrics().wait_for(|metrics| metrics.snapshot.is_some_and(|id| id.index >= first)).await);
    };
    // On timeout, the next start replays the log.
    drop(tokio::time::timeout(LAST_SNAPSHOT_WAIT, taken).await);
}

const LAST_SNAPSHOT_WAIT: Duration = Duration::from_secs(5);

/// Decides when a snapshot is due and which log entries can be purged.
struct SnapshotKeeper {
    /// Index of the newest snapshot that was seen.
    seen: Option<u64>,
    /// The log's bytes after that snapshot, at the time it was seen.
    inherited: u64,
    /// The log's `written_bytes` at that time.
    written_then: u64,
    /// The time at which a still pending snapshot was requested.
    asked: Option<Duration>,
}

impl SnapshotKeeper {
    fn new(replica: &Replica) -> Self {
        let snapshot = replica.snapshots.current().and_then(|current| current.meta.last_log_id);
        let inherited = replica.log.bytes_after(snapshot.map_or(0, |id| id.index + 1));
        Self { seen: None, inherited, written_then: 0, asked: None }
    }

    /// Returns when a pending snapshot should be requested again. This needs a timer: if the snapshot failed for lack
    /// of disk space, nothing is written, so no other event may occur.
    async fn overdue(&self, replica: &Replica) {
        let Some(asked) = self.asked else { return std::future::pending().await };
        let waited = replica.clock.monotonic().saturating_sub(asked);
        tokio::time::sleep(replica.config.limits.snapshot_retry.saturating_sub(waited)).await;
    }

    async fn look(&mut self, replica: &Replica) {
        let (snapshot, applied) =
            replica.with_metrics(|metrics| (metrics.snapshot, metrics.last_applied.map(|applied| applied.index)));
        let snapshot = snapshot.map(|id| id.index);
        let limits = &replica.config.limits;
        let written = replica.log.extent().written_bytes;
        if snapshot > self.seen
            && let Some(index) = snapshot
        {
            self.seen = snapshot;
            self.asked = None;
            (self.inherited, self.written_then) = (replica.log.bytes_after(index + 1), written);
            if let Some(upto) = replica.log.purge_candidate(index, limits.log_tail_bytes) {
                // Fails only when openraft has stopped, which is detected elsewhere. The same holds below.
                drop(replica.raft.trigger().purge_log(upto).await);
            }
        }
        let grown = self.inherited + written.saturating_sub(self.written_then);
        let last_bytes = replica.snapshots.current().map_or(0, |current| current.bytes);
        if grown <= limits.snapshot_log_bytes.max(last_bytes) || applied <= snapshot {
            self.asked = None;
            return;
        }
        let now = replica.clock.monotonic();
        if self.asked.is_none_or(|asked| now.saturating_sub(asked) >= limits.snapshot_retry) {
            self.asked = Some(now);
            drop(replica.raft.trigger().snapshot().await);
        }
    }
}

/// Watches the link to the leader, which fails at once when the leader's process dies. This replica then starts an
/// election as soon as the leader's lease has expired, instead of also waiting for an election timeout.
pub(crate) async fn watch_leader(replica: Arc<Replica>) {
    let beat = Duration::from_millis(replica.config.heartbeat_ms);
    let mut closing = replica.closing.subscribe();
    let mut resting = replica.resting.subscribe();
    loop {
        tokio::select! {
            _ = closing.wait_for(|closing| *closing) => return,
            () = async {
                // An error means that the replica is gone.
                drop(resting.wait_for(|resting| !*resting).await);
                tokio::time::sleep(beat).await;
            } => {}
        }
        let is_follower = replica.with_metrics(|metrics| metrics.state == ServerState::Follower);
        let Route::There(leader) = replica.route() else { continue };
        if !is_follower {
            continue;
        }
        let response = tokio::select! {
            _ = closing.wait_for(|closing| *closing) => return,
            response = replica.links.ask(leader, &Request::Ping, beat) => response,
        };
        if matches!(response, Err(NetError::Unreachable { .. })) {
            // Jitter, so that the followers do not split the vote. The pre-vote has no effect while the leader's lease
            // holds, here or at a majority.
            let apart = replica.paced(replica.random.number() % replica.config.heartbeat_ms.max(1));
            tokio::time::sleep(apart).await;
            drop(replica.raft.trigger().elect(true).await);
        }
    }
}
