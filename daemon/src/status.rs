//! The status types behind `hanse status`: each daemon's report on itself, the collected view of the federation, and
//! the requests that daemons send each other on status streams.

use std::collections::BTreeMap;

use hanse_base::id::{ClusterId, GroupId};
use hanse_store::sites::Survival;
use serde::{Deserialize, Serialize};

/// The federation as one daemon sees it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct FederationStatus {
    /// Id of the federation.
    pub(crate) federation: String,
    /// The responding daemon's wall clock, milliseconds since 1970.
    pub(crate) now_ms: u64,
    /// Name of the responding daemon.
    pub(crate) asked: String,
    /// Set if the responding daemon no longer belongs to the federation.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub(crate) warning: Option<String>,
    /// All regions, by name.
    pub(crate) regions: Vec<RegionStatus>,
    /// The problems found, the most severe first: see [`crate::admin::diagnosis`].
    #[serde(default)]
    pub(crate) findings: Vec<Finding>,
    /// The risks of a federation that works as it was set up.
    #[serde(default)]
    pub(crate) notes: Vec<Note>,
}

/// A risk that an operator may have chosen. It is no finding: a healthy federation has none of those.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Note {
    /// The affected component, as in a [`Finding`].
    pub(crate) about: String,
    /// The description.
    pub(crate) what: String,
    /// The action that removes the risk.
    pub(crate) remedy: String,
}

/// A problem, described for people.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct Finding {
    /// Its severity.
    pub(crate) severity: Severity,
    /// The affected component: `region eu`, `daemon eu-1`, `link eu-1 - us-1`.
    pub(crate) about: String,
    /// The description.
    pub(crate) what: String,
    /// The recommended action.
    pub(crate) remedy: String,
}

/// The severity of a finding.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Severity {
    /// Something does not work.
    Error,
    /// Something will fail unless an operator acts.
    Warning,
}

/// One region.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct RegionStatus {
    /// Its name.
    pub(crate) region: String,
    /// Its group.
    pub(crate) group: String,
    /// Whether it is the home of `root`.
    pub(crate) founder: bool,
    /// Whether one of its daemons has responded.
    pub(crate) reachable: bool,
    /// The error, if none has.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) error: Option<String>,
    /// Its daemons, sorted by name.
    pub(crate) daemons: Vec<DaemonStatus>,
    /// What it survives; `None` if neither its daemons nor its Shard say so.
    pub(crate) survives: Option<Survival>,
    /// The sites of its daemons.
    #[serde(default)]
    pub(crate) sites: Vec<String>,
    /// Its standbys, if it needs one to survive the loss of a site, and has responded.
    #[serde(default)]
    pub(crate) standbys: Vec<Standby>,
}

impl RegionStatus {
    /// The daemon with the newest state, among those that have told theirs.
    pub(crate) fn newest(&self) -> Option<&DaemonStatus> {
        self.daemons.iter().filter(|daemon| daemon.tree.is_some()).max_by_key(|daemon| daemon.applied)
    }
}

/// A daemon outside the site that has the most voters of its region.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Standby {
    /// Its name.
    pub(crate) name: String,
    /// Its site.
    pub(crate) site: String,
    /// Whether its leader hears it; without a leader's report, whether it has responded.
    pub(crate) up: bool,
    /// Entries that it lacks; `None` without a leader's report.
    pub(crate) lag: Option<u64>,
    /// The age of the oldest of them; `None` if its leader does not report it.
    #[serde(default)]
    pub(crate) lag_ms: Option<u64>,
    /// Time since the leader last heard from it.
    pub(crate) heard_ms: Option<u64>,
}

/// The status of one daemon. If it has not responded, only its name, its id, its site and the error are set.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct DaemonStatus {
    /// Its name.
    pub(crate) name: String,
    /// Its id.
    pub(crate) daemon: u64,
    /// Its site. The collecting daemon fills it in, where it can, for a daemon that reports none.
    pub(crate) site: Option<String>,
    /// The sites of its region's daemons, as its replica has recorded them.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) recorded_sites: BTreeMap<u64, String>,
    /// Version of its program.
    pub(crate) version: Option<String>,
    /// The newest format that it reads: see `hanse_store::format`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) reads_format: Option<u8>,
    /// The format that its region writes.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) writes_format: Option<u8>,
    /// Whether it keeps its region from writing a newer one.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(crate) holds_upgrade: bool,
    /// Whether it has responded.
    pub(crate) reachable: bool,
    /// The error, if it has not.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) error: Option<String>,
    /// `leader`, `follower`, `learner`, `candidate` or `stopped`.
    pub(crate) role: Option<String>,
    /// The leader of its group, as far as it knows.
    pub(crate) leader: Option<u64>,
    /// Raft's term.
    pub(crate) term: Option<u64>,
    /// Index of the last entry in its log.
    pub(crate) last_log: Option<u64>,
    /// Term of that entry.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) last_log_term: Option<u64>,
    /// Index of the last entry that it knows to be committed.
    pub(crate) committed: Option<u64>,
    /// Index of the last entry that it has applied.
    pub(crate) applied: Option<u64>,
    /// Index of the last entry in its newest snapshot.
    pub(crate) snapshot: Option<u64>,
    /// Its state's revision.
    pub(crate) revision: Option<u64>,
    /// Time since it was started.
    pub(crate) uptime_ms: Option<u64>,
    /// Resident memory of its process.
    pub(crate) rss_bytes: Option<u64>,
    /// Logical clusters at home in its group.
    pub(crate) workspaces: Option<u64>,
    /// Forwarded requests that it is serving now, watches included.
    #[serde(rename = "carried")]
    pub(crate) forwarded: Option<u64>,
    /// Expiry of its peer certificate, in milliseconds since 1970.
    pub(crate) certificate_end_ms: Option<u64>,
    /// The error of that certificate's last renewal, or a warning that the authority expires soon.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) certificate_error: Option<String>,
    /// The workspace tree that it holds.
    pub(crate) tree: Option<TreeStatus>,
    /// The voters of its group, in the newest membership that it has.
    pub(crate) voters: Vec<u64>,
    /// The learners of its group.
    pub(crate) learners: Vec<u64>,
    /// The replication status of the other members; reported by a leader.
    pub(crate) followers: Vec<Follower>,
    /// The reason why a membership change is waiting; reported by a leader.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) waits: Option<String>,
    /// A message if it no longer belongs to the federation.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) removed: Option<String>,
    /// What restores have left for an operator to look at.
    #[serde(skip_serializing_if = "RecoveryStatus::is_empty")]
    pub(crate) recovery: RecoveryStatus,
    /// Whether it is drained: it temporarily neither votes nor leads.
    pub(crate) drained: bool,
    /// Its links to all other daemons.
    pub(crate) links: Vec<LinkStatus>,
    /// Its wall clock when it responded, milliseconds since 1970.
    pub(crate) now_ms: Option<u64>,
    /// An estimate of how far its clock is ahead of the collecting daemon's, which fills this in.
    pub(crate) skew_ms: Option<i64>,
    /// The condition of its log's disk: `working`, `stalled` or `full`.
    pub(crate) disk: Option<String>,
    /// Free bytes on that disk.
    pub(crate) disk_free_bytes: Option<u64>,
    /// Total bytes of that disk.
    pub(crate) disk_total_bytes: Option<u64>,
    /// Whether it rejects writes that enlarge the state, because disk space is low.
    pub(crate) disk_low: bool,
    /// The most memory that it may use.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) memory_limit_bytes: Option<u64>,
    /// The memory that counts against that limit.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) memory_used_bytes: Option<u64>,
    /// `ample`, `low` or `exhausted`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) memory_level: Option<String>,
    /// Whether it encrypts its log and snapshots; `None` from version 0.3.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) encrypts: Option<bool>,
    /// The failure that has permanently stopped its group.
    pub(crate) failure: Option<String>,
    /// Whether its consensus engine responds.
    #[serde(rename = "engine_answers")]
    pub(crate) engine_responds: Option<bool>,
    /// Its certificates.
    pub(crate) certificates: Vec<CertificateStatus>,
    /// The errors of credential files that fail to reload.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) credential_errors: Vec<String>,
    /// The fingerprints of its credential files. The collecting daemon compares them, and leaves them out.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) credentials: Option<BTreeMap<String, String>>,
    /// The error of each OIDC issuer whose keys it cannot fetch, by the issuer's URL.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) issuer_errors: BTreeMap<String, String>,
    /// The ids of its service account keys, the signing key's first.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) service_account_keys: Vec<String>,
    /// The last comparison of its region's replicas; reported by a leader.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) comparison: Option<Comparison>,
    /// What its region's lineage has found in the other regions' copies, until somebody confirms it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) review: Option<ReviewSummary>,
}

/// The beginning of what `hanse review` lists.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct ReviewSummary {
    /// The changes that the region has repeated.
    pub(crate) repeated: Excerpt,
    /// Those that a person must decide about.
    pub(crate) undecided: Excerpt,
    /// The users and issuers that only other regions have.
    pub(crate) people: Excerpt,
    /// The regions that have not been compared yet.
    pub(crate) waiting: Vec<String>,
}

/// The first few lines of a list.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Excerpt {
    /// The length of the list.
    pub(crate) count: usize,
    /// Its first lines.
    pub(crate) first: Vec<String>,
}

/// The traces of restores in one replica.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct RecoveryStatus {
    /// Whether its region is a drill.
    pub(crate) is_drill: bool,
    /// Whether its region serves `root`, which has lost its objects.
    pub(crate) is_root_lost: bool,
    /// The recent displacements that its region has witnessed.
    pub(crate) displacements: Vec<Displacement>,
}

impl RecoveryStatus {
    fn is_empty(&self) -> bool {
        *self == Self::default()
    }
}

/// A new lineage has replaced one that was still running.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Displacement {
    /// The region of both.
    pub(crate) region: String,
    /// The new lineage.
    pub(crate) lineage: String,
    /// Its first daemon.
    pub(crate) successor: String,
    /// A daemon of the old lineage that was connected.
    pub(crate) daemon: String,
    /// When the witness heard of it, in milliseconds since 1970.
    pub(crate) at_ms: u64,
}

/// The result of comparing the states of a region's replicas.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Comparison {
    /// The log index at which they were compared.
    pub(crate) index: u64,
    /// The daemons that responded for this index.
    pub(crate) compared: Vec<u64>,
    /// Those whose state no majority of them shares.
    pub(crate) differing: Vec<u64>,
}

/// The validity of a certificate.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct CertificateStatus {
    /// Its use: `api` or `peers`.
    pub(crate) purpose: String,
    /// Milliseconds since 1970.
    pub(crate) not_before_ms: u64,
    /// Milliseconds since 1970.
    pub(crate) not_after_ms: u64,
    /// The reason why a replacement certificate is not in use.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) error: Option<String>,
    /// The daemon's address, if the certificate does not name it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) unnamed: Option<String>,
}

/// A member's replication status, as its leader sees it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Follower {
    /// The member.
    pub(crate) daemon: u64,
    /// Entries that it lacks.
    pub(crate) lag: u64,
    /// The age of the oldest of them; `None` from version 0.3.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) lag_ms: Option<u64>,
    /// Time since the leader last heard from it.
    pub(crate) heard_ms: Option<u64>,
    /// Whether the leader considers it live.
    #[serde(default)]
    pub(crate) is_live: bool,
}

/// The workspace tree, as one replica holds it.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct TreeStatus {
    /// SHA-256 of all nodes: equal trees have equal digests. Empty while that of a large tree is being computed.
    pub(crate) digest: String,
    /// Live workspaces.
    pub(crate) workspaces: u64,
    /// Deleted workspaces that still have a row.
    #[serde(default)]
    pub(crate) deleted_workspaces: u64,
    /// Its position in each group's documents.
    pub(crate) heads: Vec<Head>,
    /// Its lag behind each other group. Only a leader pulls from other groups.
    pub(crate) lag: Vec<Lag>,
    /// Its copies of other groups' publications.
    #[serde(default)]
    pub(crate) copies: Vec<CopyStatus>,
    /// For each other group that has any: its rows that claim the id of another group's workspace.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) ignored_rows: BTreeMap<String, u64>,
    /// Other groups' copies of this group's documents whose history had diverged.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) partings: Vec<Parting>,
    /// The first few logical clusters of which its region keeps a parcel for the operator.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) parcels: Vec<String>,
    /// The first few moves away from its region, each as `/clusters/PATH/move` reports it.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) moves: Vec<serde_json::Value>,
}

/// The copy of one other group's access rules and types.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct CopyStatus {
    /// The group.
    pub(crate) group: String,
    /// The time since that group last confirmed it.
    pub(crate) age_ms: u64,
    /// The age beyond which it is no longer used for decisions.
    pub(crate) age_ms_max: u64,
    /// For how long it has lacked a change that the group has made.
    #[serde(default)]
    pub(crate) lag_ms: u64,
    /// The number of objects that did not fit into it.
    #[serde(default)]
    pub(crate) left_out: u64,
    /// The workspace of one of them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) left_out_of: Option<String>,
    /// Whether the federation's users and issuers end with it.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) ends_users: bool,
}

/// A replica's position in one group's documents.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Head {
    /// The group.
    pub(crate) group: String,
    /// Its documents.
    pub(crate) documents: u64,
    /// Sum of the next sequences of all documents.
    pub(crate) next_sequence_total: u64,
    /// Sum of the generations of all documents: how often they were restarted.
    #[serde(default)]
    pub(crate) generation_total: u64,
}

/// A divergence: another group has seen changes that this one has lost.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Parting {
    pub(crate) group: String,
    pub(crate) at_ms: u64,
    /// Whether it has been repaired, so that the other group pulls again.
    pub(crate) healed: bool,
}

/// How far a group is behind another one's documents.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Lag {
    /// The other group.
    pub(crate) group: String,
    /// The number of changes known to be missing; `None` while there is no session with the other group.
    pub(crate) behind: Option<u64>,
    /// Time since the last contact with the other group.
    pub(crate) last_contact_ms: Option<u64>,
}

/// A link to another daemon.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct LinkStatus {
    /// The other daemon.
    pub(crate) daemon: u64,
    /// Its region.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) region: Option<String>,
    /// `connected`, `dialing` or `down`.
    pub(crate) state: String,
    /// The round trip time measured last.
    pub(crate) rtt_us: Option<u64>,
    /// Why it is down.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) why: Option<String>,
    /// Whether it is down because the other daemon does not know this one as a member (any more).
    #[serde(default)]
    pub(crate) not_a_member: bool,
}

#[cfg(test)]
mod tests {
    use super::DaemonStatus;

    #[test]
    fn a_newer_daemons_status_is_read_as_far_as_it_is_known() {
        let status: DaemonStatus = serde_json::from_str(r#"{"name":"eu-1","daemon":3,"color":"red"}"#).unwrap();
        assert_eq!((status.name.as_str(), status.daemon, status.reachable), ("eu-1", 3, false));
    }
}

/// A request between daemons on a status stream.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "request", rename_all = "lowercase")]
pub(crate) enum Question {
    /// Requests the receiver's status.
    Status {},
    /// Asks whether the receiver knows the sender, whose disk is empty. The sender's own region responds about the
    /// daemon, other regions about its group.
    Founding {
        /// The sender's group.
        group: String,
    },
    /// Requests the newest format that the receiver reads.
    Format {},
    /// Requests the receiver's [`Room`](crate::peers::rooms::Room).
    Room {},
    /// Requests the history marks of the receiver's copy of a group's documents.
    History {
        /// The sender's group.
        group: GroupId,
    },
    /// Requests the exports that a workspace binds.
    Providers {
        /// A logical cluster whose home is the receiver's group.
        cluster: ClusterId,
    },
    /// Requests the digest of the receiver's state.
    Digest {
        /// The log index to digest at, if the replica reaches it soon.
        index: u64,
    },
    /// Delivers the result of the leader's replica comparison for the receiver.
    Verdict {
        /// Whether a majority holds another state.
        is_outvoted: bool,
    },
    /// Asks the leader to transfer leadership.
    Transfer {
        /// The new leader; if `None`, the leader chooses.
        to: Option<u64>,
    },
}
