//! Notices: a region's signed word that a new lineage has replaced its earlier ones.
//!
//! Every takeover, recovery and restore signs one with the region's authority, so any daemon can pass it on. The
//! notice with the latest lineage counts. [`crate::peers::fence`] spreads notices and acts on them.
//!
//! A daemon keeps the newest notice of its own region in a file beside its log. If that notice is of a later lineage
//! than the log, the daemon is retired. Groups keep the notices of all regions as records.

use std::collections::BTreeMap;
use std::io;
use std::net::SocketAddr;
use std::path::Path;

use bytes::Bytes;
use futures_util::future::join_all;
use hanse_base::id::{DaemonId, GroupId, RegionName, Revision};
use hanse_store::key::{Key, Scope};
use hanse_store::record;
use hanse_store::roster::{Member, Membership, Roster};
use hanse_store::state::State;
use hanse_sync::join::{self, Target};
use serde::{Deserialize, Serialize};

use crate::config::Config;
use crate::keys::authority::{RegionAuthority, is_sealed};
use crate::keys::key_files;
use crate::keys::pki::{PkiError, SECRET, write_file};
use crate::replica::lineage;

/// The file in the data directory.
pub(crate) const FILE: &str = "notice";
/// The most ancestors that a notice lists.
pub(crate) const ANCESTORS_MAX: usize = 16;
const KIND: &str = "notices";

/// The content of a notice.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Statement {
    pub(crate) region: RegionName,
    /// The new lineage.
    pub(crate) lineage: GroupId,
    /// Counts the times that the lineage has signed its notice again.
    #[serde(default)]
    pub(crate) edition: u32,
    /// A member of it: the first one, until that leaves.
    pub(crate) member: Member,
    /// Rosters below this version do not count. At first it is the version of the lineage's first roster.
    pub(crate) roster_version: u64,
    /// The lineages that it descends from, the nearest first, each with the revision up to which it has their writes.
    pub(crate) ancestors: Vec<(GroupId, Revision)>,
    /// Daemons of the old lineage that join the new one without a token.
    pub(crate) followers: Vec<DaemonId>,
    /// The region's address, where the configuration has one of `former_urls`.
    pub(crate) url: Option<String>,
    /// Addresses of the region that led to one lost daemon.
    pub(crate) former_urls: Vec<String>,
}

/// A notice as it is stored and sent.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct SignedNotice {
    /// A [`Statement`] as JSON.
    statement: String,
    seal: String,
}

/// A notice whose seal was checked when it first arrived.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Notice {
    pub(crate) statement: Statement,
    pub(crate) signed: SignedNotice,
}

/// The newest notice that a daemon has of each region.
pub(crate) type Notices = BTreeMap<RegionName, Notice>;

/// Checks seals.
#[derive(Debug, Clone)]
pub(crate) enum Trust {
    /// The federation's roots, DER.
    Roots(Vec<Vec<u8>>),
    /// The simulation has no keys.
    Simulated,
}

/// The request of one daemon to another: here is my notice of this region, give me yours.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(tag = "request", rename_all = "lowercase")]
pub(crate) enum Exchange {
    Notice {
        region: RegionName,
        notice: Option<SignedNotice>,
        /// The sender, if it has joined that notice's lineage as a follower and is not in the roster yet.
        #[serde(default)]
        follower: Option<Member>,
    },
}

/// The response to an [`Exchange`].
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(crate) struct Exchanged {
    /// The receiver's notice, if it is another one than the sender's.
    #[serde(default)]
    pub(crate) notice: Option<SignedNotice>,
    /// The reason why the sender should repeat the request.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) retry: Option<String>,
    /// Whether the receiver has a link to a daemon of that region, which is not its own.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) reaches: bool,
    /// Whether the receiver's federation lacks that region.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) is_unknown: bool,
    /// Whether the receiver has recorded the removal of that region.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) is_removed: bool,
    /// The response of a version that does not know the request.
    #[serde(default, skip_serializing)]
    pub(crate) error: Option<String>,
}

impl Notice {
    /// Signs a statement. Without an authority the notice has no seal, and only the simulation accepts it.
    ///
    /// # Errors
    /// The authority cannot sign.
    pub(crate) fn sign(statement: Statement, authority: Option<&RegionAuthority>) -> Result<Self, PkiError> {
        let text = serde_json::json!(statement).to_string();
        let seal = authority.map(|authority| authority.seal(&text)).transpose()?.unwrap_or_default();
        Ok(Self { statement, signed: SignedNotice { statement: text, seal } })
    }

    /// Checks a notice that another daemon has sent.
    pub(crate) fn verify(signed: SignedNotice, trust: &Trust, federation: &str) -> Option<Self> {
        let notice = Self::trusted(signed)?;
        let (Statement { region, lineage, .. }, SignedNotice { statement, seal }) = (&notice.statement, &notice.signed);
        let is_sealed = match trust {
            Trust::Roots(roots) => is_sealed(statement, seal, roots, federation, region),
            Trust::Simulated => true,
        };
        let is_sound = lineage::number(region, lineage).is_some() && notice.roster().sound().is_ok();
        (is_sealed && is_sound).then_some(notice)
    }

    fn trusted(signed: SignedNotice) -> Option<Self> {
        Some(Self { statement: serde_json::from_str(&signed.statement).ok()?, signed })
    }

    /// Whether this notice's lineage replaces that one.
    pub(crate) fn replaces(&self, other: &GroupId) -> bool {
        lineage::is_later(&self.statement.region, &self.statement.lineage, other)
    }

    /// Whether this notice takes the place of another one of its region.
    pub(crate) fn is_newer_than(&self, other: &Self) -> bool {
        let rank = |it: &Self| {
            (lineage::number(&it.statement.region, &it.statement.lineage), it.statement.edition, it.has_seal())
        };
        rank(self) > rank(other)
    }

    /// Whether a group's own roster of the region is from before this lineage. Introduced contacts have no age: the
    /// notice's member may have left long ago, and an old daemon among them retires when it is shown the notice.
    pub(crate) fn is_ahead_of(&self, membership: &Membership) -> bool {
        let known = membership.neighbours().get(&self.statement.region);
        known.is_some_and(|roster| (1..self.statement.roster_version).contains(&roster.version))
    }

    /// Whether a daemon of the region belongs to a lineage that this one has replaced, as far as a group can tell.
    pub(crate) fn fences(&self, daemon: DaemonId, membership: &Membership) -> bool {
        if self.is_ahead_of(membership) {
            return daemon != self.statement.member.daemon;
        }
        let known = membership.neighbours().get(&self.statement.region);
        known.is_some_and(|roster| roster.version > 0 && roster.member(daemon).is_none())
    }

    /// Whether an authority has signed it.
    pub(crate) fn has_seal(&self) -> bool {
        !self.signed.seal.is_empty()
    }

    /// The roster by which a region that has an older one finds the lineage.
    pub(crate) fn roster(&self) -> Roster {
        let Statement { member, roster_version, .. } = &self.statement;
        Roster { version: *roster_version, members: vec![member.clone()], removed: Vec::new() }
    }

    /// The revision up to which the new lineage has the writes of another one.
    pub(crate) fn kept_of(&self, other: &GroupId) -> Revision {
        let ancestors = &self.statement.ancestors;
        let direct = ancestors.iter().find(|(ancestor, _)| ancestor == other);
        // A rival lineage shares at least the history up to the oldest fork, if the list reaches back that far.
        let oldest = ancestors.last().filter(|_| ancestors.len() < ANCESTORS_MAX);
        direct.or(oldest).map_or(Revision(0), |(_, revision)| *revision)
    }

    /// The key of a region's record.
    pub(crate) fn key(region: &RegionName) -> Key {
        record::key(KIND, region.as_str())
    }

    /// The records of all regions.
    pub(crate) fn scope() -> Scope {
        record::scope(KIND)
    }

    /// The notice of a region that a group has committed.
    pub(crate) fn stored(state: &State, region: &RegionName) -> Option<Self> {
        Self::trusted(record::decode(state.get(&Self::key(region))?)?)
    }

    /// All notices that a group has committed.
    pub(crate) fn all_stored(state: &State) -> Vec<Self> {
        state.list(&Self::scope(), None).filter_map(|(_, object)| Self::trusted(record::decode(object)?)).collect()
    }

    /// Reads the file of a data directory; `None` if there is none.
    ///
    /// # Errors
    /// The file cannot be read, or is damaged.
    pub(crate) fn read(data: &Path) -> Result<Option<Self>, PkiError> {
        let path = data.join(FILE);
        let bytes = match std::fs::read(&path) {
            Ok(bytes) => bytes,
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
            Err(source) => return Err(PkiError::Disk { path, source }),
        };
        let notice = serde_json::from_slice(&bytes).ok().and_then(Self::trusted);
        notice.map(Some).ok_or_else(|| PkiError::Damaged { path, why: "it is no notice of a lineage".to_owned() })
    }

    /// Durably writes the file of a data directory. Blocks.
    ///
    /// # Errors
    /// The file cannot be written.
    pub(crate) fn write(&self, data: &Path) -> Result<(), PkiError> {
        write_file(&data.join(FILE), serde_json::json!(self.signed).to_string().as_bytes(), SECRET)
    }

    /// The configuration with the address that this notice gives the region.
    pub(crate) fn apply_url(&self, mut config: Config) -> Config {
        if let Some(url) = self.statement.url.as_ref().filter(|_| self.statement.former_urls.contains(&config.api.url))
        {
            config.api.url.clone_from(url);
        }
        config
    }
}

/// Exchanges notices of the own region with a daemon that may refuse this one's links. The join protocol needs no
/// membership, and the seal vouches for the notice. Returns that daemon's notice, unchecked.
pub(crate) async fn knock(config: &Config, address: SocketAddr, own: Option<&Notice>) -> Result<Exchanged, String> {
    let root_sha256 = key_files::root_sha256(config).map_err(|error| error.to_string())?;
    let target = Target { federation: config.federation.clone(), region: None, root_sha256 };
    let request =
        Exchange::Notice { region: config.region.clone(), notice: own.map(|own| own.signed.clone()), follower: None };
    let request = Bytes::from(serde_json::json!(request).to_string());
    let response = join::call(&[address], &target, request).await.map_err(|error| error.to_string())?;
    serde_json::from_slice(&response).map_err(|error| error.to_string())
}

/// The revision up to which the region's newest lineage has the writes of the lineage in `data`. Asks the daemons that
/// the configuration lists, and also reads the notice of that directory.
///
/// Waits for every daemon. The slowest may be the only one with the newest notice, and that lineage can have kept less.
///
/// # Errors
/// Nobody knows a later lineage. The message says what to do.
pub(crate) async fn kept_revision(config: &Config, data: &Path, lineage: &GroupId) -> Result<Revision, String> {
    let trust = Trust::Roots(key_files::roots(config).map_err(|error| error.to_string())?);
    let mut notices = Vec::new();
    for directory in [data, &config.data] {
        notices.extend(Notice::read(directory).map_err(|error| error.to_string())?);
    }
    let others = config.members.iter().filter(|member| member.daemon != config.daemon);
    let responses = join_all(others.map(|member| knock(config, member.peers, None))).await;
    let signed = responses.into_iter().filter_map(|response| response.ok()?.notice);
    notices.extend(signed.filter_map(|signed| Notice::verify(signed, &trust, &config.federation)));
    notices.retain(|notice| notice.statement.region == config.region && notice.replaces(lineage));
    let newest = notices.iter().max_by_key(|notice| lineage::number(&config.region, &notice.statement.lineage));
    newest.map(|notice| notice.kept_of(lineage)).ok_or_else(|| {
        format!(
            "no daemon that responds knows a lineage of region {} after this disk's: give the revision that the \
             takeover has printed, with --after REVISION",
            config.region
        )
    })
}

#[cfg(test)]
mod tests {
    use hanse_base::id::{GroupId, RegionName, Revision};
    use rustls_pki_types::CertificateDer;
    use rustls_pki_types::pem::PemObject;

    use super::{ANCESTORS_MAX, Notice, Statement, Trust};
    use crate::keys::authority::{RegionAuthority, Root};
    use crate::testing::member;

    fn lineage(number: u64) -> GroupId {
        GroupId::new(&format!("eu-{number:016x}")).unwrap()
    }

    fn statement(ancestors: Vec<(GroupId, Revision)>) -> Statement {
        Statement {
            region: RegionName::new("eu").unwrap(),
            lineage: lineage(99),
            edition: 0,
            member: member(2, "eu-2"),
            roster_version: 7,
            ancestors,
            followers: Vec::new(),
            url: None,
            former_urls: Vec::new(),
        }
    }

    #[test]
    fn only_the_authority_of_the_region_signs_its_notices() {
        let [ours, theirs] = [(); 2].map(|()| tempfile::tempdir().unwrap());
        let root = Root::load_or_make(ours.path()).unwrap();
        let other_root = Root::load_or_make(theirs.path()).unwrap();
        let der = CertificateDer::from_pem_slice(root.certificate_pem().as_bytes()).unwrap();
        let trust = Trust::Roots(vec![der.to_vec()]);
        let signed = |root, directory: &tempfile::TempDir, region| {
            let region = RegionName::new(region).unwrap();
            let authority = RegionAuthority::load_or_make(root, directory.path(), "fed", &region).unwrap();
            Notice::sign(statement(Vec::new()), Some(&authority)).unwrap().signed
        };
        let good = signed(&root, &ours, "eu");
        assert_eq!(Notice::verify(good.clone(), &trust, "fed").unwrap().statement, statement(Vec::new()));
        assert!(Notice::verify(good.clone(), &trust, "other").is_none());
        let mut changed = good;
        changed.statement = changed.statement.replace("eu-2", "eu-3");
        let unsigned = Notice::sign(statement(Vec::new()), None).unwrap().signed;
        for bad in [changed, unsigned, signed(&root, &ours, "us"), signed(&other_root, &theirs, "eu")] {
            assert_eq!(Notice::verify(bad, &trust, "fed"), None);
        }
    }

    #[test]
    fn a_later_lineage_counts_and_then_a_later_edition_and_then_a_seal() {
        let notices = [(1, 0, ""), (1, 0, "seal"), (1, 1, ""), (2, 0, "")].map(|(number, edition, seal)| {
            let statement = Statement { lineage: lineage(number), edition, ..statement(Vec::new()) };
            let mut notice = Notice::sign(statement, None).unwrap();
            notice.signed.seal = seal.to_owned();
            notice
        });
        for (one, other) in (0..4).flat_map(|one| (0..4).map(move |other| (one, other))) {
            assert_eq!(notices[one].is_newer_than(&notices[other]), one > other);
        }
    }

    #[test]
    fn a_notice_never_claims_more_of_a_lineage_than_it_has() {
        let kept = |count: usize, of: u64| {
            let ancestors = (1..=count as u64).rev().map(|number| (lineage(number), Revision(10 * number)));
            Notice::sign(statement(ancestors.collect()), None).unwrap().kept_of(&lineage(of)).0
        };
        assert_eq!([kept(3, 3), kept(3, 2), kept(3, 50), kept(0, 1), kept(ANCESTORS_MAX, 50)], [30, 20, 10, 0, 0]);
    }
}
