//! Detects a stalled log disk from outside the writer thread: a replica whose disk does not respond must not lead.
//!
//! A hanging fsync returns no error. The leader continues for a while, because the other voters can form a majority.
//! Then its write queue fills and the group stops making progress, while the followers still get heartbeats and start
//! no election. So when the log writer has spent longer than the stall bound on one job, this replica transfers
//! leadership to a healthy voter, stops sending heartbeats and standing for election, and redirects its own callers to
//! the other replicas. It resumes when the disk responds.
//!
//! openraft itself blocks on the disk when it stores a vote or truncates entries. Its metrics are stale meanwhile, so
//! routing checks [`Replica::disk`] first.
//!
//! The daemon reports a full disk through [`crate::group::Group::set_disk_full`]. The replica then accepts no entries,
//! which keeps the remaining space for votes and for work that frees space. If no other voter has space, a leader stays
//! leader to serve reads.

use std::sync::Arc;
use std::time::Duration;

use hanse_base::id::DaemonId;
use openraft::ServerState;
use tokio::time::timeout;

use crate::frame::{Request, Response};
use crate::replica::Replica;
use crate::status::DiskCondition;

/// Polls the disk's condition until the replica stops.
pub(crate) async fn run(replica: Arc<Replica>) {
    let bound = replica.config.stall_bound();
    let pause = bound / LOOKS_PER_BOUND;
    let mut closing = replica.closing.subscribe();
    let mut watch = Watch { at: None, looked: replica.clock.monotonic(), bound, pause };
    let (mut tried, mut has_offered) = (None, false);
    loop {
        tokio::select! {
            _ = closing.wait_for(|closing| *closing) => return,
            () = tokio::time::sleep(pause) => {}
        }
        replica.pulse.beat();
        let now = replica.clock.monotonic();
        let stalled = watch.look(replica.log.working_on(), now);
        let condition = match (stalled, replica.is_full()) {
            (true, _) => DiskCondition::Stalled,
            (false, true) => DiskCondition::Full,
            (false, false) => DiskCondition::Working,
        };
        let before = replica.disk.send_replace(condition);
        if before != condition {
            turned(&replica, before, condition);
            tried = None;
        }
        // Retries periodically: a healthy voter may appear only later.
        let is_due = tried.is_none_or(|tried| now.saturating_sub(tried) >= bound);
        // A leader that has started a transfer serves neither writes nor reads, and cannot cancel the transfer.
        if (condition != DiskCondition::Working || has_offered) && is_due {
            let offered = step_down(&replica).await;
            if let (Some(to), None) = (offered, tried) {
                tracing::warn!(group = %replica.config.group, %to, "leadership is offered to another replica, because of the disk here");
            }
            has_offered = (has_offered || offered.is_some()) && is_leader(&replica);
            tried = Some(now);
        }
    }
}

/// The last observation of the log writer thread.
struct Watch {
    /// The current job, and the time at which it was first observed.
    at: Option<(u64, Duration)>,
    looked: Duration,
    bound: Duration,
    pause: Duration,
}

impl Watch {
    /// Whether the thread has spent too long on one job.
    fn look(&mut self, job: Option<u64>, now: Duration) -> bool {
        let slept = now.saturating_sub(std::mem::replace(&mut self.looked, now));
        // If this task was itself paused or starved, the delay cannot be blamed on the disk.
        let is_fresh = slept > self.pause * LATE_LOOKS;
        self.at = match (job, self.at) {
            (None, _) => None,
            (Some(job), Some((known, since))) if job == known && !is_fresh => Some((job, since)),
            (Some(job), _) => Some((job, now)),
        };
        self.at.is_some_and(|(_, since)| now.saturating_sub(since) >= self.bound - self.pause)
    }
}

fn turned(replica: &Replica, before: DiskCondition, condition: DiskCondition) {
    let group = &replica.config.group;
    let may_lead = condition != DiskCondition::Stalled && !replica.is_retired();
    let settings = replica.raft.runtime_config();
    settings.elect(may_lead);
    settings.heartbeat(may_lead);
    match condition {
        DiskCondition::Stalled => {
            replica.log.measures().stalls.count();
            let bound_ms = u64::try_from(replica.config.stall_bound().as_millis()).unwrap_or(u64::MAX);
            tracing::error!(%group, bound_ms, "the disk of the log does not answer; this replica gives its part up until it does");
        }
        DiskCondition::Full => {
            tracing::error!(%group, "the disk is full: no entries are taken until there is room");
        }
        DiskCondition::Working => tracing::warn!(%group, ?before, "the disk of the log works again"),
    }
}

fn is_leader(replica: &Replica) -> bool {
    replica.with_metrics(|metrics| metrics.state == ServerState::Leader)
}

/// Transfers leadership to the voter with the longest matched log among those that report themselves healthy. Returns
/// that voter.
async fn step_down(replica: &Replica) -> Option<DaemonId> {
    if !is_leader(replica) {
        return None;
    }
    let mut others: Vec<(DaemonId, u64)> = replica.with_metrics(|metrics| {
        let matched = |daemon: &DaemonId| metrics.replication.as_ref()?.get(daemon).copied().flatten();
        let voters = metrics.membership_config.voter_ids().filter(|voter| *voter != replica.config.daemon);
        voters.map(|voter| (voter, matched(&voter).map_or(0, |id| id.index))).collect()
    });
    others.sort_by_key(|(_, matched)| std::cmp::Reverse(*matched));
    let wait = Duration::from_millis(replica.config.heartbeat_ms.max(50));
    for (voter, _) in others {
        let response = replica.links.ask(voter, &Request::Ping, wait).await;
        if matches!(response, Ok(Response::Done)) {
            drop(timeout(ENGINE_WAIT, replica.raft.trigger().transfer_leader(voter)).await);
            return Some(voter);
        }
    }
    None
}

/// The number of polls per stall bound.
const LOOKS_PER_BOUND: u32 = 8;
/// A poll that comes this many intervals after the last one indicates a stalled process, not a stalled disk.
const LATE_LOOKS: u32 = 3;
/// The timeout for the engine to accept a command; the engine may itself be blocked on the disk.
const ENGINE_WAIT: Duration = Duration::from_millis(200);

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::Watch;

    fn watch() -> Watch {
        let ms = Duration::from_millis;
        Watch { at: None, looked: ms(0), bound: ms(800), pause: ms(100) }
    }

    #[test]
    fn one_job_that_takes_longer_than_the_bound_is_a_stall() {
        let mut watch = watch();
        let stalls = (1..=9_u64).map(|look| watch.look(Some(1), Duration::from_millis(look * 100)));
        assert_eq!(stalls.collect::<Vec<_>>(), [false, false, false, false, false, false, false, true, true]);
        assert!(!watch.look(Some(2), Duration::from_millis(1000)), "it goes on");
        assert!(!watch.look(None, Duration::from_millis(1100)), "it rests");
    }

    #[test]
    fn a_process_that_was_stopped_does_not_blame_the_disk() {
        let mut watch = watch();
        assert!(!watch.look(Some(1), Duration::from_millis(100)));
        assert!(!watch.look(Some(1), Duration::from_secs(60)));
        assert!(!watch.look(Some(1), Duration::from_millis(60_100)));
    }
}
