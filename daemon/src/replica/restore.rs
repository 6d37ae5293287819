//! Writes the data of a region whose daemons are all lost, before the first start of the region's first daemon. The
//! command `hansed restore` is in `setup/restore.rs`.

use std::fs::{self, File};
use std::io::{self, BufReader, Write};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use futures_util::future::join_all;
use hanse_backup::head::{Head, Subject};
use hanse_backup::reader::{BackupError, Reader};
use hanse_base::clock::Clock;
use hanse_base::id::{GroupId, LogIndex, Revision, Term};
use hanse_base::random::Random;
use hanse_raft::config::GroupConfig;
use hanse_raft::error::StartError;
use hanse_raft::restore::Origin;
use hanse_store::history::HistoryLimits;
use hanse_store::restored::time_above_ms;
use hanse_store::roster::{Member, MemberRole};
use hanse_store::snapshot::{self, SnapshotError};
use hanse_store::state::State;
use hanse_sync::join::{Target, root};
use hanse_usage::quoted;

use crate::config::{Config, group_of};
use crate::keys::key_files::{self, KeyError};
use crate::keys::pki::PkiError;
use crate::process::disk_space;
use crate::process::lock::{LockError, ProcessLock};
use crate::replica::drill;
use crate::replica::encrypted_disk::{EncryptedDisk, EncryptionError};
use crate::replica::first_start::{FoundingError, holds_log};
use crate::replica::home::StateSnapshot;
use crate::replica::lineage::{self, LineageError};
use crate::replica::notice::Notice;
use crate::replica::succession::{self, Succession};
use crate::replica::swap::{self, SwapError};

/// The reason why a region was not restored or recovered. Except after [`RestoreError::Swap`], the old data still
/// counts. A directory may be left behind, which the next attempt removes.
#[derive(Debug, thiserror::Error)]
pub(crate) enum RestoreError {
    /// The daemon is running, or its lock file is unusable.
    #[error(transparent)]
    Lock(#[from] LockError),
    /// The data directory cannot be read.
    #[error(transparent)]
    Unreadable(#[from] FoundingError),
    /// The keys of the disk cannot be read, or do not open a file.
    #[error(transparent)]
    Encryption(#[from] EncryptionError),
    /// The file cannot be opened.
    #[error("{path} cannot be opened: {source}: give a file that `hanse backup region` has written", path = path.display())]
    Open {
        /// The file.
        path: PathBuf,
        /// The I/O error.
        source: io::Error,
    },
    /// The file is not a complete, valid backup.
    #[error("{path}: {source}", path = path.display())]
    Backup {
        /// The file.
        path: PathBuf,
        /// The defect.
        source: BackupError,
    },
    /// The file is the backup of a workspace.
    #[error("this is the backup of workspace {0}: restore it with `hanse restore workspace`")]
    Workspace(String),
    /// The file is the backup of another region.
    #[error(
        "the backup is of {found}, and the configuration says {expected}: use the backup of this region, or correct the configuration"
    )]
    Foreign {
        /// The group that the file names.
        found: String,
        /// The group that the configuration names.
        expected: String,
    },
    /// The data directory already holds a log.
    #[error("{path} is not empty: a region is restored only when all of its daemons are lost; if this one is, move the directory away, and never start it again", path = path.display())]
    NotEmpty {
        /// The data directory.
        path: PathBuf,
    },
    /// There is nothing to recover.
    #[error(
        "{path} holds nothing of the region: give the configuration of a daemon whose disk is whole; where none is left, \
         restore a backup with `hansed restore`",
        path = path.display()
    )]
    Nothing {
        /// The data directory.
        path: PathBuf,
    },
    /// Other daemons of the region are still running.
    #[error(
        "{names} of this region still run, and would be left behind: if they are a majority of its voters, nothing is lost, and \
         this daemon only has to join them; otherwise stop them first, then try again"
    )]
    Running {
        /// Their names.
        names: String,
    },
    /// The federation's root, which identifies the region's other daemons, cannot be read.
    #[error(transparent)]
    Keys(#[from] KeyError),
    /// The lineage of the data cannot be determined.
    #[error(transparent)]
    Lineage(#[from] LineageError),
    /// The backup's body is not a valid snapshot.
    #[error("the state in the backup cannot be used: {0}")]
    State(#[from] SnapshotError),
    /// The revision is implausibly high.
    #[error("revision {0} is higher than any that a region reaches: correct --above, or take another backup")]
    Revision(Revision),
    /// The group cannot be read or written.
    #[error(transparent)]
    Group(#[from] StartError),
    /// The lineage cannot be written.
    #[error(transparent)]
    Written(#[from] PkiError),
    /// The new data counts, but is not in place yet.
    #[error(transparent)]
    Swap(#[from] SwapError),
    /// A write to the disk fails.
    #[error("{path} cannot be written: {source}: free some space or correct the permissions, then try again", path = path.display())]
    Disk {
        /// The path that was being written.
        path: PathBuf,
        /// The I/O error.
        source: io::Error,
    },
}

/// Locks the daemon's data directory for [`restore`].
///
/// # Errors
/// A [`RestoreError`] if the daemon runs, or the directory holds a log.
pub(crate) fn claim(config: &Config) -> Result<ProcessLock, RestoreError> {
    let lock = ProcessLock::take(&config.pid_file)?;
    // An interrupted restore may be typed again: no daemon has run on its data.
    let is_repeated = swap::committed(&config.data).join(RESTORE_MARK).exists();
    swap::resume(&config.data)?;
    if !is_repeated && holds_log(&config.data)? {
        return Err(RestoreError::NotEmpty { path: config.data.clone() });
    }
    Ok(lock)
}

/// Writes a region that continues from `state` into the data directory, which the caller has locked with [`claim`].
/// Returns its first revision.
///
/// # Errors
/// A [`RestoreError`] if another daemon of the region still runs, or writing fails.
pub(crate) async fn restore(
    config: &Config,
    state: State,
    end: End,
    clock: &dyn Clock,
    random: &dyn Random,
) -> Result<Revision, RestoreError> {
    let place = &config.data;
    let anew = begin(config, state, end, clock, random).await?;
    fs::write(anew.staged.join(RESTORE_MARK), "").map_err(disk(&anew.staged))?;
    anew.take_place(place)?;
    Ok(anew.revision)
}

/// The last known position of the lost group.
pub(crate) struct End {
    /// The highest term.
    pub(crate) term: Term,
    /// The last entry that the state holds.
    pub(crate) index: LogIndex,
    /// The highest revision that a client may have seen, in addition to the bounds from the state and the clock.
    pub(crate) above: Revision,
    /// The region's newest notice that other regions have.
    pub(crate) newest: Option<Notice>,
}

/// New data, staged inside the data directory. That directory may be a mount point, which rename(2) neither replaces
/// nor crosses.
pub(crate) struct StagedData {
    staged: PathBuf,
    /// The Raft group of the new lineage.
    pub(crate) lineage: GroupId,
    /// Its first revision.
    pub(crate) revision: Revision,
    /// Its notice, if this daemon begins the lineage, and that is no drill.
    pub(crate) notice: Option<Notice>,
}

impl StagedData {
    /// A directory that holds no log yet.
    pub(super) fn of(staged: PathBuf, lineage: GroupId) -> Self {
        Self { staged, lineage, revision: Revision(0), notice: None }
    }

    /// Durably moves the new data into place, owned by the daemon's user: see [`swap`]. Returns the directory that keeps
    /// the old data.
    pub(crate) fn take_place(&self, place: &Path) -> Result<PathBuf, RestoreError> {
        swap::commit(&self.staged, place).map_err(disk(place))?;
        swap::finish(place)?;
        let [beside, inside] = swap::places_aside(place, &self.lineage);
        Ok(if inside.exists() { inside } else { beside })
    }
}

/// Stages the data of a group that continues from `state`, in a new lineage and with this daemon as its only member.
/// The existing data is not touched yet.
pub(crate) async fn begin(
    config: &Config,
    state: State,
    end: End,
    clock: &dyn Clock,
    random: &dyn Random,
) -> Result<StagedData, RestoreError> {
    none_runs(config, &state).await?;
    let succession = Succession::of_backup(config, &state);
    stage(config, state, end, succession, clock, random).await
}

/// Like [`begin`], whatever other daemons of the region still run.
pub(super) async fn stage(
    config: &Config,
    mut state: State,
    end: End,
    succession: Succession,
    clock: &dyn Clock,
    random: &dyn Random,
) -> Result<StagedData, RestoreError> {
    let highest = state.revision().max(end.above);
    if highest.0 > REVISION_MAX {
        return Err(RestoreError::Revision(highest));
    }
    // The new lineage must supersede what is left of earlier ones, even if the clock is behind. A backup does not name
    // its lineage, but it records when that lineage started.
    let known: Vec<Notice> = Notice::read(&config.data)?
        .into_iter()
        .chain(Notice::stored(&state, &config.region))
        .chain(end.newest)
        .collect();
    // Rosters and revisions begin by the clock, and must begin above those of a lineage that the state does not know.
    let own_version = state.membership().roster().map_or(0, |roster| roster.version);
    let unknown = known.iter().map(|notice| notice.statement.roster_version).filter(|version| *version > own_version);
    let now_ms = unknown.map(time_above_ms).fold(clock.wall_ms(), u64::max);
    let before = known.iter().fold(lineage::read(config)?, |before, notice| {
        if notice.replaces(&before) { notice.statement.lineage.clone() } else { before }
    });
    let begun_ms = state.restored().map_or(0, |restored| restored.at_ms);
    let lineage_ms = now_ms.max(begun_ms.saturating_add(1000));
    let lineage = lineage::begin(&config.region, &before, lineage_ms, random.number());
    let old = state.clone();
    state.revive(now_ms, end.above, member(config));
    let version = state.membership().roster().map_or(0, |roster| roster.version);
    let statement = succession.statement(config, &old, &known, lineage.clone(), member(config), version);
    let notice = if state.is_drill() { None } else { Some(succession::sign(config, statement)?) };
    let revision = state.revision();
    let staged = config.data.join(STAGING);
    clear(&staged).map_err(disk(&staged))?;
    let voters = std::iter::once(config.daemon).collect();
    let mut group = GroupConfig::new(lineage.clone(), config.daemon, staged.clone(), voters);
    // With less free space the daemon would not start.
    group.limits.free_bytes_min = disk_space::floor_bytes(config.disk_reserve_bytes);
    let salt = u32::try_from(random.number() >> 32).unwrap_or_default();
    // Seconds since 1970: no group holds as many elections.
    let term = Term(end.term.0.saturating_add(TERM_MARGIN).max(now_ms / 1000));
    let origin = Origin { term, index: end.index, salt };
    hanse_raft::restore::restore(&group, Arc::new(EncryptedDisk::of(config)?), origin, Box::new(StateSnapshot(state)))
        .await
        .inspect_err(|_| drop(clear(&staged)))?;
    lineage::write(&staged, &lineage)?;
    match &notice {
        Some(notice) => notice.write(&staged)?,
        None => drill::write(&staged)?,
    }
    Ok(StagedData { staged, lineage, revision, notice })
}

/// Fails while another daemon that the state's roster lists responds: any write that it acknowledged from now on would
/// be lost. A drill asks nobody.
pub(super) async fn none_runs(config: &Config, state: &State) -> Result<(), RestoreError> {
    if state.is_drill() {
        return Ok(());
    }
    let target = Target {
        federation: config.federation.clone(),
        region: Some(config.region.clone()),
        root_sha256: key_files::root_sha256(config)?,
    };
    let members = state.membership().roster().into_iter().flat_map(|roster| &roster.members);
    let others: Vec<&Member> =
        members.filter(|member| (member.daemon, member.peers) != (config.daemon, config.own().peers)).collect();
    let responses = join_all(others.iter().map(|member| root(member.peers, &target))).await;
    let running: Vec<&str> = others
        .iter()
        .zip(responses)
        .filter(|(_, response)| response.is_ok())
        .map(|(member, _)| member.name.as_str())
        .collect();
    if running.is_empty() { Ok(()) } else { Err(RestoreError::Running { names: running.join(" and ") }) }
}

/// Wraps an I/O error with its path.
pub(crate) fn disk(path: &Path) -> impl FnOnce(io::Error) -> RestoreError {
    let path = path.to_owned();
    move |source| RestoreError::Disk { path, source }
}

/// Reads and verifies the whole backup of a region. Given a configuration, it must be of that daemon's region. Blocks.
pub(crate) fn read(path: &Path, config: Option<&Config>) -> Result<(Head, State), RestoreError> {
    let file = File::open(path).map_err(|source| RestoreError::Open { path: path.to_owned(), source })?;
    let backup = |source| RestoreError::Backup { path: path.to_owned(), source };
    let (mut reader, head) = Reader::new(BufReader::new(file)).map_err(backup)?;
    if let Subject::Workspace { path, .. } = &head.subject {
        return Err(RestoreError::Workspace(path.clone()));
    }
    let name =
        |federation: &str, region: &str, group: &str| format!("group {group} of region {region} in {federation}");
    let found = name(&head.federation, &head.region, &head.group);
    let expected =
        config.map(|config| name(&config.federation, config.region.as_str(), group_of(&config.region).as_str()));
    if let Some(expected) = expected.filter(|expected| *expected != found) {
        return Err(RestoreError::Foreign { found, expected });
    }
    let group = GroupId::new(&head.group).or(Err(SnapshotError::Damaged("the group is not an id")));
    let state = group.and_then(|group| snapshot::restore(&mut reader, &group, HistoryLimits::default()));
    // Report damage to the file as such, not as the decoding error that it causes in the state.
    let rest = io::copy(&mut reader, &mut io::sink());
    rest.map_err(|error| backup(inner(error)))?;
    reader.finish().map_err(backup)?;
    Ok((head, state?))
}

/// Extracts the backup reader's error from an I/O error.
fn inner(error: io::Error) -> BackupError {
    match error.downcast::<BackupError>() {
        Ok(error) => error,
        Err(error) => BackupError::Io(error),
    }
}

/// The daemon as its region's only member.
pub(crate) fn member(config: &Config) -> Member {
    let own = config.own();
    let (name, peers, api) = (own.name.clone(), own.peers, own.api.clone());
    Member { daemon: own.daemon, name, role: MemberRole::Voter, drained: false, peers, api }
}

/// Removes the leftovers of an interrupted attempt.
pub(super) fn clear(path: &Path) -> io::Result<()> {
    match fs::remove_dir_all(path) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => Err(error),
        _ => Ok(()),
    }
}

/// Prints the next steps after a restore or a recovery.
pub(crate) fn what_next(config: &Config, out: &mut dyn Write) -> io::Result<()> {
    writeln!(out, "next: hansed run --config {}", quoted(&config.path))?;
    if config.data.join(drill::FILE).exists() {
        return drill::explain(out);
    }
    writeln!(
        out,
        "then let other daemons join it anew, in new directories (hanse token create, hansed join): who was a member is none any more"
    )
}

/// The directory inside the data directory in which new data is staged.
pub(super) const STAGING: &str = "restoring";
/// The file that tells the staged data of a restore from that of a recovery.
const RESTORE_MARK: &str = "restore";
/// The minimum distance between a restored group's term and its backup's.
const TERM_MARGIN: u64 = 1 << 20;
/// The highest accepted revision; it leaves room for later ones.
const REVISION_MAX: u64 = 1 << 62;

#[cfg(test)]
mod tests {
    use std::fs;

    use super::{RESTORE_MARK, RestoreError, STAGING, claim};
    use crate::replica::swap;
    use crate::testing::config;

    #[test]
    fn a_restore_repeats_an_interrupted_restore_and_yields_to_an_interrupted_recovery() {
        for was_restore in [true, false] {
            let directory = tempfile::tempdir().unwrap();
            let mut config = config();
            (config.data, config.pid_file) = (directory.path().join("data"), directory.path().join("pid"));
            let staged = config.data.join(STAGING);
            fs::create_dir_all(staged.join("log")).unwrap();
            fs::write(staged.join("log/1"), "").unwrap();
            if was_restore {
                fs::write(staged.join(RESTORE_MARK), "").unwrap();
            }
            swap::commit(&staged, &config.data).unwrap();
            match claim(&config) {
                Ok(_lock) => assert!(was_restore),
                Err(error) => assert!(!was_restore && matches!(error, RestoreError::NotEmpty { .. }), "{error}"),
            }
            assert!(config.data.join("log/1").exists());
        }
    }
}
