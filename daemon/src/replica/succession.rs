//! What a new lineage takes over from the one before it, and how a standby joins it.

use std::fs;
use std::path::PathBuf;

use hanse_base::id::{DaemonId, GroupId, Revision};
use hanse_store::roster::{MEMBERS_MAX, Member, Roster};
use hanse_store::state::State;

use crate::config::{AuthorityFiles, Config, group_of};
use crate::keys::authority::RegionAuthority;
use crate::keys::pki::PkiError;
use crate::replica::lineage;
use crate::replica::notice::{ANCESTORS_MAX, Notice, Statement};
use crate::replica::restore::{RestoreError, STAGING, StagedData, clear, disk};

/// The source of a new lineage's state.
pub(crate) struct Succession {
    /// The lineage that wrote the state, if it is known.
    pub(crate) lineage: Option<GroupId>,
    /// The state has all writes of that lineage up to this revision.
    pub(crate) kept: Revision,
    /// The daemons that may join the new lineage without a token.
    pub(crate) followers: Vec<DaemonId>,
    /// Whether the configuration is that of a former member. It may then give the region the URL of a lost daemon.
    pub(crate) was_member: bool,
}

impl Succession {
    /// A backup does not name its lineage. Its state does, unless a version without notices began that lineage.
    pub(crate) fn of_backup(config: &Config, state: &State) -> Self {
        let lineage = match state.restored() {
            None => Some(group_of(&config.region)),
            Some(_) => Notice::stored(state, &config.region).map(|notice| notice.statement.lineage),
        };
        Self { lineage, kept: state.revision(), followers: Vec::new(), was_member: false }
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
        let (mut url, mut former_urls) = previous
            .filter(|_| self.was_member)
            .map(|previous| (previous.url.clone(), previous.former_urls.clone()))
            .unwrap_or_default();
        // An address that is no daemon's own belongs to a balancer, which the operator can point anywhere.
        let members = old.membership().roster().into_iter().flat_map(|roster| &roster.members);
        let mut lost = members.filter(|other| self.was_member && other.api != member.api).map(|other| &other.api);
        if let Some(former) = lost.find(|api| old.region().is_some_and(|region| region.url == **api)) {
            former_urls.truncate(ANCESTORS_MAX);
            former_urls.push(former.clone());
            url = Some(member.api.clone());
        }
        // A follower that has been down since the takeover before is in no roster.
        let roster = old.membership().roster().cloned().unwrap_or_default();
        let is_pending = |daemon: &&DaemonId| {
            roster.member(**daemon).is_none() && roster.removed.iter().all(|gone| gone.daemon != **daemon)
        };
        let pending = previous.into_iter().flat_map(|previous| &previous.followers).filter(is_pending).copied();
        let followers =
            self.followers.iter().copied().chain(pending.filter(|daemon| self.was_member && *daemon != member.daemon));
        let followers = followers.take(MEMBERS_MAX).collect();
        Statement {
            region: config.region.clone(),
            lineage,
            edition: 0,
            member,
            roster_version,
            ancestors: ancestors.take(ANCESTORS_MAX).collect(),
            followers,
            url,
            former_urls,
        }
    }
}

/// Signs a statement with the region's authority. If that cannot be read now, the notice has no seal: a service manager
/// may provide the key only to the running daemon, which then signs at its start.
///
/// # Errors
/// The authority cannot sign.
pub(crate) fn sign(config: &Config, statement: Statement) -> Result<Notice, PkiError> {
    Notice::sign(statement, authority(config).ok().as_ref())
}

/// Loads the region's authority. Blocks.
///
/// # Errors
/// The configuration names none, or its files cannot be used. The message says what to do.
pub(crate) fn authority(config: &Config) -> Result<RegionAuthority, String> {
    let AuthorityFiles { certificate, key } = config
        .peers
        .authority
        .as_ref()
        .ok_or("set authority_certificate and authority_key in [peers], and restart it")?;
    RegionAuthority::load(certificate, key, &config.federation, &config.region).map_err(|error| error.to_string())
}

/// The next edition of a lineage's statement, if its roster has outdated this one. `leader` is the daemon that signs it.
///
/// A region that was away finds the lineage only by the statement's member, so that must still be one. And a URL that
/// leads to a member again is no former URL.
pub(crate) fn revised(statement: &Statement, roster: &Roster, leader: DaemonId) -> Option<Statement> {
    let mut next = statement.clone();
    next.former_urls.retain(|url| roster.members.iter().all(|member| member.api != *url));
    if roster.member(statement.member.daemon).is_none() {
        next.member = roster.member(leader)?.clone();
        // A region takes the whole roster only if that is above the one from the notice.
        next.roster_version = roster.version.saturating_sub(1);
    }
    (next != *statement).then(|| Statement { edition: statement.edition.saturating_add(1), ..next })
}

/// Reads the notice of the data directory at a start, and signs it if it has no seal yet.
///
/// # Errors
/// The file cannot be read or written.
pub(crate) fn own_notice(config: &Config) -> Result<Option<Notice>, PkiError> {
    match Notice::read(&config.data)? {
        Some(unsealed) if !unsealed.has_seal() => {
            let notice = sign(config, unsealed.statement)?;
            if notice.has_seal() {
                notice.write(&config.data)?;
            } else {
                tracing::warn!(
                    "without the region's authority no notice fences its old daemons: never start them again"
                );
            }
            Ok(Some(notice))
        }
        notice => Ok(notice),
    }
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
    StagedData::of(staged, notice.statement.lineage.clone()).take_place(place)
}

/// Whether this daemon's data belongs to the notice's lineage, which it has joined as a follower.
pub(crate) fn is_following(config: &Config, notice: &Notice, lineage: &GroupId) -> bool {
    notice.statement.lineage == *lineage && notice.statement.followers.contains(&config.daemon)
}

#[cfg(test)]
mod tests {
    use hanse_base::id::{DaemonId, GroupId, RegionName};
    use hanse_store::roster::{Member, Roster};

    use super::revised;
    use crate::replica::notice::Statement;
    use crate::testing::member;

    #[test]
    fn a_statement_is_revised_when_its_member_leaves_or_a_former_url_returns() {
        let at = |id, name: &str| Member { api: format!("https://{name}"), ..member(id, name) };
        let first = Statement {
            region: RegionName::new("eu").unwrap(),
            lineage: GroupId::new("eu-0000000000000063").unwrap(),
            edition: 0,
            member: at(2, "eu-2"),
            roster_version: 7,
            ancestors: Vec::new(),
            followers: Vec::new(),
            url: Some("https://eu-2".to_owned()),
            former_urls: vec!["https://eu-1".to_owned()],
        };
        let after = |statement: &Statement, members: &[Member]| {
            revised(statement, &Roster { version: 12, members: members.to_vec(), removed: Vec::new() }, DaemonId(3))
        };
        assert_eq!(after(&first, &[at(2, "eu-2"), at(3, "eu-3")]), None);
        let back = after(&first, &[at(2, "eu-2"), at(3, "eu-1")]);
        assert_eq!(back, Some(Statement { edition: 1, former_urls: Vec::new(), ..first.clone() }));
        let left = after(&first, &[at(3, "eu-3")]).unwrap();
        assert_eq!(left, Statement { edition: 1, member: at(3, "eu-3"), roster_version: 11, ..first });
        assert_eq!(after(&left, &[at(3, "eu-3")]), None);
    }
}
