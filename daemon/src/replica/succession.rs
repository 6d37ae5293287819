//! What a new lineage takes over from the one before it, and how a standby joins it.

use std::fs;
use std::path::PathBuf;

use hanse_base::id::{DaemonId, GroupId, Revision};
use hanse_store::roster::Member;
use hanse_store::state::State;

use crate::config::{Config, group_of};
use crate::keys::authority::RegionAuthority;
use crate::keys::pki::PkiError;
use crate::replica::notice::{ANCESTORS_MAX, Notice, Statement};
use crate::replica::restore::{RestoreError, STAGING, StagedData, clear, disk};
use crate::replica::{lineage, log_position};

/// The source of a new lineage's state.
pub(crate) struct Succession {
    /// The lineage that wrote the state, if it is known.
    pub(crate) lineage: Option<GroupId>,
    /// The state has all writes of that lineage up to this revision.
    pub(crate) kept: Revision,
    /// The daemons that may join the new lineage without a token.
    pub(crate) followers: Vec<DaemonId>,
}

impl Succession {
    /// A backup does not name its lineage. Its state does, unless a version without notices began that lineage.
    pub(crate) fn of_backup(config: &Config, state: &State) -> Self {
        let lineage = match state.restored() {
            None => Some(group_of(&config.region)),
            Some(_) => Notice::stored(state, &config.region).map(|notice| notice.statement.lineage),
        };
        Self { lineage, kept: state.revision(), followers: Vec::new() }
    }

    /// Describes the lineage that continues `old` with `member` alone. `known` are the region's earlier notices.
    pub(crate) fn statement(
        self,
        config: &Config,
        old: &State,
        known: &[Notice],
        lineage: GroupId,
        member: Member,
        roster_version: u64,
    ) -> Statement {
        let mut known = known.iter().map(|notice| &notice.statement);
        let previous = known.find(|statement| Some(&statement.lineage) == self.lineage.as_ref());
        let inherited = previous.into_iter().flat_map(|previous| previous.ancestors.iter().cloned());
        let ancestors = self.lineage.clone().map(|from| (from, self.kept)).into_iter().chain(inherited);
        let (mut url, mut former_urls) =
            previous.map(|previous| (previous.url.clone(), previous.former_urls.clone())).unwrap_or_default();
        // An address that is no daemon's own belongs to a balancer, which the operator can point anywhere.
        let members = old.membership().roster().into_iter().flat_map(|roster| &roster.members);
        let mut lost = members.filter(|other| other.api != member.api).map(|other| &other.api);
        if let Some(former) = lost.find(|api| old.region().is_some_and(|region| region.url == **api)) {
            former_urls.truncate(ANCESTORS_MAX);
            former_urls.push(former.clone());
            url = Some(member.api.clone());
        }
        Statement {
            region: config.region.clone(),
            lineage,
            member,
            roster_version,
            ancestors: ancestors.take(ANCESTORS_MAX).collect(),
            followers: self.followers,
            url,
            former_urls,
        }
    }
}

/// Signs a statement with the region's authority; `None` if this daemon does not have it.
///
/// # Errors
/// The authority cannot be read.
pub(crate) fn sign(config: &Config, statement: Statement) -> Result<Option<Notice>, PkiError> {
    let Some(files) = &config.peers.authority else {
        tracing::warn!("without the region's authority no notice fences its old daemons: never start them again");
        return Ok(None);
    };
    let authority = RegionAuthority::load(&files.certificate, &files.key, &config.federation, &config.region)?;
    Notice::sign(statement, Some(&authority)).map(Some)
}

/// Moves a stopped standby's data aside, and leaves it an empty directory of the notice's lineage. Returns the place of
/// the old data.
///
/// # Errors
/// The data directory cannot be written.
pub(crate) fn follow(config: &Config, notice: &Notice) -> Result<PathBuf, RestoreError> {
    let (place, staged) = (&config.data, config.data.join(STAGING));
    clear(&staged).and_then(|()| fs::create_dir(&staged)).map_err(disk(&staged))?;
    lineage::write(&staged, &notice.statement.lineage)?;
    notice.write(&staged)?;
    log_position::forget(place).map_err(disk(place))?;
    StagedData::of(staged, notice.statement.lineage.clone()).take_place(place).map_err(disk(place))
}

/// Whether this daemon's data belongs to the notice's lineage, which it has joined as a follower.
pub(crate) fn is_following(config: &Config, notice: &Notice, lineage: &GroupId) -> bool {
    notice.statement.lineage == *lineage && notice.statement.followers.contains(&config.daemon)
}
