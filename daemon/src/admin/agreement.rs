//! Replica consistency check: the leader requests from each replica of its region the SHA-256 of its snapshot at one
//! log index.
//!
//! The leader names an index slightly ahead of its log. In a busy region all replicas pass that index. In an idle one
//! none does, and all respond for the last entry. Digests of different indexes are not compared. A replica that a
//! majority outvotes stops serving and fails its readiness check: an update of its wrong object
//! would overwrite the right one everywhere.

use std::collections::BTreeMap;
use std::sync::Arc;

use std::time::Duration;

use arc_swap::ArcSwapOption;
use futures_util::future::join_all;
use hanse_api_server::api::Api;
use hanse_base::id::{DaemonId, LogIndex};
use hanse_raft::group::Group;
use hanse_raft::status::{GroupStatus, Role};
use hanse_sync::stream_kind::StreamKind;
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};
use tokio::sync::{Mutex, watch};
use tokio::time::{Instant, sleep};

use crate::peers::forwarding::Forwarding;
use crate::status::{Comparison, Question};

/// Number of entries that a replica may apply before the request reaches it.
const AHEAD: u64 = 256;
const INDEX_TIMEOUT: Duration = Duration::from_secs(1);
const DIGEST_TIMEOUT: Duration = Duration::from_secs(300);
const VERDICT_TIMEOUT: Duration = Duration::from_secs(2);
const PAUSE_MIN: Duration = Duration::from_secs(10);
/// The pause between rounds is this many times the duration of the local digest, so that comparing costs under 1 % of
/// one core.
const PAUSE_FACTOR: u32 = 100;

/// The response to [`Question::Digest`].
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct StateDigest {
    index: u64,
    sha256: [u8; 32],
    #[serde(skip)]
    took: Duration,
}

pub(crate) struct Agreement {
    group: Group,
    /// Held while a digest is computed.
    turn: Mutex<()>,
    last: ArcSwapOption<Comparison>,
    is_outvoted: watch::Sender<bool>,
}

impl Agreement {
    pub(crate) fn new(group: Group) -> Self {
        Self { group, turn: Mutex::default(), last: ArcSwapOption::empty(), is_outvoted: watch::Sender::new(false) }
    }

    /// Records the leader's verdict on this replica. Only a restart takes back that it is outvoted.
    pub(crate) fn judged(&self, is_outvoted: bool) {
        if is_outvoted {
            self.group.set_outvoted();
            self.is_outvoted.send_replace(true);
        }
    }

    /// Readiness check: fails while this replica is outvoted.
    pub(crate) fn agrees(&self) -> Result<(), String> {
        match *self.is_outvoted.borrow() {
            true => Err("its state differs from that of a majority of the replicas: see `hanse status`".to_owned()),
            false => Ok(()),
        }
    }

    /// The last comparison, while this daemon leads.
    pub(crate) fn last(&self) -> Option<Comparison> {
        self.last.load().as_deref().cloned()
    }

    /// Computes this replica's digest. Returns `None` while another digest is being computed.
    pub(crate) async fn digest(&self, index: u64) -> Option<StateDigest> {
        let _turn = self.turn.try_lock().ok()?;
        let (LogIndex(index), state) = self.group.snapshot_at(LogIndex(index), INDEX_TIMEOUT).await?;
        let hashed = tokio::task::spawn_blocking(move || {
            let (begun, mut hash) = (Instant::now(), Sha256::new());
            state.write(&mut hash).ok()?;
            Some(StateDigest { index, sha256: hash.finalize().into(), took: begun.elapsed() })
        });
        hashed.await.ok()?
    }

    /// Runs comparison rounds until `stop` is set.
    pub(crate) async fn run(self: Arc<Self>, peers: Forwarding, api: Arc<Api>, mut stop: watch::Receiver<bool>) {
        let rounds = async {
            loop {
                sleep(PAUSE_MIN).await;
                sleep(self.round(&peers).await.unwrap_or_default() * PAUSE_FACTOR).await;
            }
        };
        let retire = async {
            drop(self.is_outvoted.subscribe().wait_for(|is_outvoted| *is_outvoted).await);
            tracing::error!(
                "a majority of the replicas holds another state: this daemon stops serving; see `hanse status`"
            );
            api.retire();
        };
        tokio::select! {
            _ = stop.wait_for(|stop| *stop) => {}
            _ = async { tokio::join!(rounds, retire) } => {}
        }
    }

    /// Runs one comparison. Returns the duration of the local digest.
    async fn round(&self, peers: &Forwarding) -> Option<Duration> {
        let status = self.group.status();
        let members: Vec<DaemonId> = status.voters.union(&status.learners).copied().collect();
        if status.role != Role::Leader || members.len() < 2 {
            self.last.store(None);
            return None;
        }
        let index = status.last_log?.0 + AHEAD;
        let ask = |daemon: DaemonId| async move {
            if daemon == status.daemon {
                return Some((daemon.0, self.digest(index).await?));
            }
            let question = serde_json::to_vec(&Question::Digest { index }).ok()?;
            let response = peers.mesh().call(daemon, StreamKind::Status, question.into(), DIGEST_TIMEOUT).await.ok()?;
            Some((daemon.0, serde_json::from_slice(&response).ok()?))
        };
        let digests: BTreeMap<u64, StateDigest> =
            join_all(members.into_iter().map(ask)).await.into_iter().flatten().collect();
        let own = digests.get(&status.daemon.0)?;
        let mut comparison = compare(own.index, &digests);
        self.tell(peers, &comparison, &status).await;
        // A replica that differed stays listed until it is compared again or removed.
        let suspects = self.last().into_iter().flat_map(|last| last.differing);
        let unheard = |daemon: &u64| !comparison.compared.contains(daemon) && self.group.names(DaemonId(*daemon));
        comparison.differing.extend(suspects.filter(unheard));
        if !comparison.differing.is_empty() {
            tracing::error!(index = own.index, daemons = ?comparison.differing, "replicas hold different states: see `hanse status`");
        }
        self.last.store(Some(Arc::new(comparison)));
        Some(own.took)
    }

    /// Sends each compared replica its verdict, if a majority of the voters agrees. Older versions reject the request.
    async fn tell(&self, peers: &Forwarding, comparison: &Comparison, status: &GroupStatus) {
        let Comparison { compared, differing, .. } = comparison;
        let agreeing =
            status.voters.iter().filter(|voter| compared.contains(&voter.0) && !differing.contains(&voter.0));
        if 2 * agreeing.count() <= status.voters.len() {
            return;
        }
        let tell = |daemon: DaemonId| async move {
            let is_outvoted = differing.contains(&daemon.0);
            if daemon == status.daemon {
                self.judged(is_outvoted);
            } else if let Ok(question) = serde_json::to_vec(&Question::Verdict { is_outvoted }) {
                drop(peers.mesh().call(daemon, StreamKind::Status, question.into(), VERDICT_TIMEOUT).await);
            }
        };
        join_all(compared.iter().copied().map(DaemonId).map(tell)).await;
        // A leader's controllers and the outcomes of all writes come from its own state.
        let agrees = |voter: &&DaemonId| compared.contains(&voter.0) && !differing.contains(&voter.0);
        if let Some(voter) = status.voters.iter().find(agrees).filter(|_| differing.contains(&status.daemon.0)) {
            drop(self.group.transfer_leader(*voter).await);
        }
    }
}

fn compare(index: u64, digests: &BTreeMap<u64, StateDigest>) -> Comparison {
    let all =
        || digests.iter().filter(|(_, digest)| digest.index == index).map(|(daemon, digest)| (*daemon, digest.sha256));
    let is_outvoted = |own: &[u8; 32]| 2 * all().filter(|(_, other)| other == own).count() <= all().count();
    let differing = all().filter(|(_, own)| is_outvoted(own)).map(|(daemon, _)| daemon).collect();
    Comparison { index, compared: all().map(|(daemon, _)| daemon).collect(), differing }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn those_differ_that_no_majority_of_the_same_index_agrees_with() {
        let differing = |responses: &[(u64, u8)]| {
            let digest = |&(index, byte)| StateDigest { index, sha256: [byte; 32], took: Duration::ZERO };
            compare(7, &(0..).zip(responses.iter().map(digest)).collect()).differing
        };
        assert!(differing(&[(7, 1), (7, 1), (6, 2)]).is_empty());
        assert_eq!(differing(&[(7, 2), (7, 1), (7, 1)]), [0]);
        assert_eq!(differing(&[(7, 2), (7, 1), (8, 1)]), [0, 1]);
    }
}
