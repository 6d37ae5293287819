//! Membership changes, one safe step at a time, and leadership transfer.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use futures_util::future::join_all;
use hanse_base::id::DaemonId;
use openraft::errors::{ClientWriteError, RaftError};
use openraft::{ChangeMembers, ServerState};

use crate::error::MembershipError;
use crate::frame::{Request, Response};
use crate::group::Group;

/// The time that a replica gets to say whether it can lead.
const FITNESS_WAIT: Duration = Duration::from_secs(1);

impl Group {
    /// Adds learners. Only on the leader. Does not wait until they have caught up.
    ///
    /// # Errors
    /// [`MembershipError`]: this replica is not the leader, the change is refused, or its outcome is unknown.
    pub async fn add_learners(&self, daemons: BTreeSet<DaemonId>) -> Result<(), MembershipError> {
        let nodes: BTreeMap<_, _> = daemons.into_iter().map(|daemon| (daemon, ())).collect();
        self.change(ChangeMembers::AddNodes(nodes)).await
    }

    /// Makes exactly these daemons the voters; they must already be members. Other voters become learners. Only on the
    /// leader, and one change at a time. If a leader failure interrupts a change halfway, the next call finishes it.
    ///
    /// # Errors
    /// [`MembershipError`]: this replica is not the leader, the set is empty or otherwise refused, or the outcome is
    /// unknown.
    pub async fn set_voters(&self, daemons: BTreeSet<DaemonId>) -> Result<(), MembershipError> {
        if daemons.is_empty() {
            return Err(MembershipError::Refused("a group needs at least one voter".to_owned()));
        }
        self.change(ChangeMembers::ReplaceAllVoters(daemons)).await
    }

    /// Removes learners. Only on the leader.
    ///
    /// # Errors
    /// [`MembershipError`]: this replica is not the leader, the change is refused, or its outcome is unknown.
    pub async fn remove_learners(&self, daemons: BTreeSet<DaemonId>) -> Result<(), MembershipError> {
        self.change(ChangeMembers::RemoveNodes(daemons)).await
    }

    /// Asks those of `daemons` that this leader hears whether they can lead. Returns the ones that cannot, each with the
    /// reason: its disk is full or stalled, it is outvoted, or it does not respond.
    ///
    /// Such a replica may keep up with the log, so the leader's own view does not show it. Ask before a transfer, which
    /// cannot be cancelled.
    pub async fn unfit_to_lead(&self, daemons: &BTreeSet<DaemonId>) -> BTreeMap<DaemonId, String> {
        let followers = self.status().followers;
        let is_live = |daemon: &DaemonId| followers.get(daemon).is_some_and(|follower| follower.is_live);
        let asked: Vec<DaemonId> = daemons.iter().copied().filter(is_live).collect();
        let ask = |daemon: DaemonId| async move {
            match self.replica().links.ask(daemon, &Request::Ping, FITNESS_WAIT).await {
                Ok(Response::Refused(_, why)) => Some((daemon, why)),
                Ok(_) => None,
                Err(error) => Some((daemon, error.to_string())),
            }
        };
        join_all(asked.into_iter().map(ask)).await.into_iter().flatten().collect()
    }

    /// Transfers leadership to another voter, waits until another daemon leads, and returns that daemon, which need not
    /// be `to`. Only on the leader. Proposals that arrive meanwhile wait for the new leader.
    ///
    /// # Errors
    /// [`MembershipError`]: this replica is not the leader, or `to` is not another voter. [`MembershipError::Unknown`]
    /// when no other daemon took over in time.
    pub async fn transfer_leader(&self, to: DaemonId) -> Result<DaemonId, MembershipError> {
        let wait = self.replica().paced(2 * self.replica().config.election_ms_max).max(TRANSFER_WAIT_MIN);
        self.transfer(to, wait).await
    }

    async fn transfer(&self, to: DaemonId, wait: Duration) -> Result<DaemonId, MembershipError> {
        let replica = self.replica();
        let here = replica.config.daemon;
        let (leads, is_voter) = replica.with_metrics(|metrics| {
            (metrics.state == ServerState::Leader, metrics.membership_config.voter_ids().any(|voter| voter == to))
        });
        if !leads {
            return Err(MembershipError::NotLeader { leader: replica.leadership_now().leader });
        }
        if !is_voter || to == here {
            return Err(MembershipError::Refused(format!("daemon {to} is not another voter")));
        }
        let stopped = |error: &dyn std::fmt::Display| MembershipError::Unknown(error.to_string());
        let mut known = replica.leadership.subscribe();
        replica.raft.trigger().transfer_leader(to).await.map_err(|error| stopped(&error))?;
        let moved = known.wait_for(|known| known.leader.is_some_and(|leader| leader != here));
        let moved = tokio::time::timeout(wait, moved).await.ok().and_then(Result::ok);
        match moved.and_then(|known| known.leader) {
            Some(leader) => Ok(leader),
            None => Err(MembershipError::Unknown(format!(
                "no other replica took leadership over within {} ms",
                wait.as_millis()
            ))),
        }
    }

    /// Transfers leadership to the voter with the longest matched log, if this replica leads and there is another
    /// voter.
    pub(crate) async fn hand_over(&self) {
        let replica = self.replica();
        let here = replica.config.daemon;
        let best = replica.with_metrics(|metrics| {
            let followers = metrics.replication.as_ref().filter(|_| metrics.state == ServerState::Leader)?;
            let is_voter = |daemon: &DaemonId| metrics.membership_config.voter_ids().any(|voter| voter == *daemon);
            let others = followers.iter().filter(|(daemon, _)| **daemon != here && is_voter(daemon));
            others.max_by_key(|(_, matched)| **matched).map(|(daemon, _)| *daemon)
        });
        let Some(best) = best else { return };
        // A stopping replica waits only briefly: the others can elect a leader without it.
        let wait = replica.paced(replica.config.election_ms_max);
        if let Err(error) = self.transfer(best, wait).await {
            tracing::info!(%error, "leadership was not handed over");
        }
    }

    async fn change(&self, change: ChangeMembers<DaemonId, ()>) -> Result<(), MembershipError> {
        match self.replica().raft.change_membership(change, true).await {
            Ok(_response) => Ok(()),
            Err(RaftError::APIError(ClientWriteError::ForwardToLeader(forward))) => {
                Err(MembershipError::NotLeader { leader: forward.leader_id })
            }
            Err(RaftError::APIError(error @ ClientWriteError::LogEntryDiscarded(_))) => {
                Err(MembershipError::Unknown(error.to_string()))
            }
            Err(RaftError::APIError(error)) => Err(MembershipError::Refused(error.to_string())),
            Err(RaftError::Fatal(error)) => Err(MembershipError::Unknown(error.to_string())),
        }
    }
}

/// A busy machine may need longer than its election timeout to learn the new leader.
const TRANSFER_WAIT_MIN: Duration = Duration::from_secs(2);
