//! The index that a read must wait for, and the proof that its leader still leads (Ongaro's 2014 thesis, §6.4).
//!
//! No other leader was elected before a read started, if a majority was still in the leader's term after that. Among
//! three voters the leader and one witness are a majority. A follower that asks is its own witness, and a leader asks
//! one follower. That takes one request and its response, where the engine's round to all voters takes two or three.
//! The proof needs no clock.

use std::sync::atomic::Ordering;
use std::time::Duration;

use hanse_base::id::{DaemonId, LogIndex};
use hanse_base::mutant::Mutant;
use openraft::ReadPolicy;
use openraft::raft::AppendEntriesRequest;
use tokio::time::{sleep, timeout};

use crate::consensus::Vote;
use crate::frame::{Appended, Refusal, Request, Response};
use crate::replica::Replica;

/// A replica that was in a term after the read had started.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Witness {
    pub(crate) daemon: DaemonId,
    pub(crate) term: u64,
}

/// Requests the read index from the leader.
pub(super) async fn from_leader(replica: &Replica, leader: DaemonId) -> Option<LogIndex> {
    let (wait, older) = (round_timeout(replica), &replica.read_ways.term_of_older_leader);
    // The log has a vote before any other daemon learns of it. The engine's metrics may lag.
    let term = replica.log.vote().map(|vote| vote.leader_id.term);
    if let Some(term) = term.filter(|term| *term != older.load(Ordering::Relaxed) && !replica.is_retired()) {
        match replica.links.ask(leader, &Request::WitnessedReadIndex { term }, wait).await {
            Ok(Response::Refused(Refusal::Malformed, _)) => older.store(term, Ordering::Relaxed),
            response => return index_in(response.ok()?),
        }
    }
    index_in(replica.links.ask(leader, &Request::ReadIndex, wait).await.ok()?)
}

fn index_in(response: Response) -> Option<LogIndex> {
    if let Response::ReadIndex(index) = response { Some(LogIndex(index)) } else { None }
}

/// The read index, if this replica leads a majority.
pub(crate) async fn as_leader(replica: &Replica, witness: Option<Witness>) -> Option<LogIndex> {
    let lease_end_ms = &replica.read_ways.lease_end_ms;
    let asked_ms = Mutant::WallClockLease.lives().then(|| replica.clock.wall_ms());
    if Mutant::ReadWithoutQuorum.lives() || asked_ms.is_some_and(|now| now < lease_end_ms.load(Ordering::Relaxed)) {
        return replica.published.borrow().map(|id| LogIndex(id.index));
    }
    if replica.is_retired() {
        return None;
    }
    // An engine that is blocked on its disk does not respond at all.
    let index = timeout(round_timeout(replica), proven(replica, witness)).await.ok()??;
    if let Some(asked_ms) = asked_ms {
        lease_end_ms.store(asked_ms + 1, Ordering::Relaxed);
    }
    Some(index)
}

async fn proven(replica: &Replica, witness: Option<Witness>) -> Option<LogIndex> {
    // Sends no message. It only returns the commit index and its term; the proof does not rely on the engine's lease.
    let Ok(unproven) = replica.raft.get_read_linearizer(ReadPolicy::LeaseRead).await else {
        return by_round(replica).await;
    };
    let (index, term) = (LogIndex(unproven.read_log_id().index()), unproven.read_log_id().committed_leader_id().term);
    let witnesses = witnesses(replica);
    if witness.is_some_and(|witness| witness.term == term && witnesses.contains(&witness.daemon)) {
        return Some(index);
    }
    let chosen = replica.read_ways.witness.load(Ordering::Relaxed);
    let Some(daemon) = chosen.checked_rem(witnesses.len()).map(|at| witnesses[at]) else {
        return by_round(replica).await;
    };
    let late_round = async {
        sleep(WITNESS_TIMEOUT).await;
        by_round(replica).await
    };
    let by_others = tokio::select! {
        biased;
        follows = follows(replica, daemon, term) => if follows { return Some(index) } else { by_round(replica).await },
        index = late_round => index,
    };
    replica.read_ways.witness.store(chosen.wrapping_add(1), Ordering::Relaxed);
    by_others
}

/// The voters that each form a majority with this replica. Empty while the membership changes.
///
/// The metrics can be one change behind the engine. Majorities of consecutive memberships overlap (Ongaro's 2014
/// thesis, §4.1).
fn witnesses(replica: &Replica) -> Vec<DaemonId> {
    let here = replica.config.daemon;
    replica.with_metrics(|metrics| {
        let is_settled = metrics.membership_config.log_id() == metrics.committed_membership_config.log_id();
        match metrics.membership_config.membership().get_joint_config().as_slice() {
            [voters] if is_settled && voters.len() <= 3 && voters.contains(&here) => {
                voters.iter().copied().filter(|voter| *voter != here).collect()
            }
            _ => Vec::new(),
        }
    })
}

/// Whether the daemon accepts a heartbeat of this replica's term.
async fn follows(replica: &Replica, daemon: DaemonId, term: u64) -> bool {
    let vote = Vote::new_committed(term, replica.config.daemon);
    let heartbeat = AppendEntriesRequest { vote, prev_log_id: None, entries: Vec::new(), leader_commit: None };
    let response = replica.links.ask(daemon, &Request::Append(heartbeat), round_timeout(replica)).await;
    matches!(response, Ok(Response::Append(Appended::Success)))
}

/// Confirms leadership by the engine's round to all voters.
async fn by_round(replica: &Replica) -> Option<LogIndex> {
    let linearizer = replica.raft.get_read_linearizer(ReadPolicy::ReadIndex).await.ok()?;
    Some(LogIndex(linearizer.read_log_id().index()))
}

/// The timeout of one attempt. A leader that cannot reach a majority reports that when its lease expires, at the
/// latest.
fn round_timeout(replica: &Replica) -> Duration {
    replica.paced(replica.config.election_ms_max * 2)
}

/// The time to wait for the witness before asking all voters. If they are faster, the next read uses another witness.
const WITNESS_TIMEOUT: Duration = Duration::from_millis(5);
