//! Restarts a group with one voter from a given state: a backup, or the data that one replica has left on its disk.

use std::collections::BTreeSet;
use std::ops::Range;
use std::sync::Arc;

use hanse_base::disk::Disk;
use hanse_base::id::{LogIndex, Term};
use openraft::LogIdOptionExt;

use crate::config::GroupConfig;
use crate::consensus::{Membership, Payload, SnapshotMeta, StoredMembership, Vote, log_id};
use crate::encoding::NUMBER_MAX;
use crate::error::StartError;
use crate::group::{OpenedGroup, open};
use crate::log::Log;
use crate::machine::{Machine, Snapshot};
use crate::segment::Identity;
use crate::snapshots::Snapshots;
use crate::work::work;

/// The starting point of a restored group's log.
///
/// The group must have a name that no group has had before, so that it and any returning replica of the lost group
/// reject each other's requests. The term is higher than any of the lost group, so that their log ids are never
/// confused.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Origin {
    /// The term of the last entry that the state includes.
    pub term: Term,
    /// Its index.
    pub index: LogIndex,
    /// The salt of the log's checksums: any random number.
    pub salt: u32,
}

/// A summary of the data that a stopped replica has left on disk.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Remains {
    /// The highest term that it has seen.
    pub term: Term,
    /// The term and index of the last entry in its log; `None` when it has none.
    pub last: Option<(Term, LogIndex)>,
    /// The last entry that it knows to be committed.
    pub committed: Option<LogIndex>,
}

/// Loads the data of a stopped replica into the machine. Applies the whole log, including entries after the commit
/// index, because this replica may not have learned that an acknowledged entry is committed. Changes nothing on disk,
/// except that a torn write is cut off the log, as at start-up.
///
/// Calls `at_commit` when the machine has published the entries that are known to be committed, and no others.
///
/// # Errors
/// [`StartError`]: the disk fails, or the directory is damaged, foreign or outdated.
pub async fn salvage(
    config: &GroupConfig,
    disk: Arc<dyn Disk>,
    machine: impl Machine,
    at_commit: impl FnOnce(),
) -> Result<Remains, StartError> {
    let OpenedGroup { log, snapshots, mut machine } = open(config, Box::new(machine), &disk, 0).await?;
    let snapshot = snapshots.current().and_then(|current| current.meta.last_log_id);
    let extent = log.extent();
    let (first, end) = (snapshot.next_index(), extent.last.next_index());
    let uncommitted = log.committed().next_index().min(end).max(first);
    let applied = async {
        apply_all(config, &log, first..uncommitted, &mut *machine).await?;
        machine.publish();
        at_commit();
        apply_all(config, &log, uncommitted..end, &mut *machine).await
    };
    let applied = applied.await;
    let last = extent.last.max(snapshot).map(|last| (Term(last.leader_id.term), LogIndex(last.index)));
    let voted = log.vote().map_or(0, |vote| vote.leader_id.term);
    let term = Term(last.map_or(0, |(term, _)| term.0).max(voted));
    let committed = log.committed().max(snapshot).map(|committed| LogIndex(committed.index));
    log.end().await;
    applied.map_err(|error| StartError::disk("read the log in", &config.directory, error))?;
    machine.publish();
    Ok(Remains { term, last, committed })
}

/// Applies the entries with these indexes.
async fn apply_all(
    config: &GroupConfig,
    log: &Log,
    indexes: Range<u64>,
    machine: &mut dyn Machine,
) -> std::io::Result<()> {
    let (mut next, end) = (indexes.start, indexes.end);
    while next < end {
        let entries = log.read(next..end, config.limits.message_bytes_max).await?;
        if entries.is_empty() {
            return Err(std::io::Error::other(format!("entry {next} is missing")));
        }
        for entry in entries {
            if let Payload::Normal(commands) = entry.payload {
                machine.apply(LogIndex(entry.log_id.index), &commands.0).map_err(std::io::Error::other)?;
            }
            next = entry.log_id.index + 1;
        }
    }
    Ok(())
}

/// Writes the files from which a group restarts: a snapshot of the state, and a log that continues it. The configured
/// daemon is the group's only member. The configured directory must be empty. On return everything is durable; an
/// interrupted call leaves a directory from which no group starts.
///
/// # Errors
/// The directory is not empty, a disk operation fails, or the origin is out of range.
pub async fn restore(
    config: &GroupConfig,
    disk: Arc<dyn Disk>,
    origin: Origin,
    state: Box<dyn Snapshot>,
) -> Result<(), StartError> {
    let (term, index) = (origin.term.0, origin.index.0);
    if term >= NUMBER_MAX || index >= NUMBER_MAX {
        return Err(StartError::Configuration(format!("term {term} or index {index} is out of range")));
    }
    let voters = BTreeSet::from([config.daemon]);
    let membership = Membership::new(vec![voters.clone()], voters);
    let membership = membership.map_err(|error| StartError::Configuration(error.to_string()))?;
    let last = log_id(term, index);
    let meta = SnapshotMeta { last_log_id: Some(last), last_membership: StoredMembership::new(Some(last), membership) };
    let (opened, place, on) = (config.clone(), config.directory.clone(), disk.clone());
    let writing = work(&*disk, move || write(&opened, on, &meta, origin.salt, &*state));
    let log = writing.await.unwrap_or_else(|panic| Err(StartError::State(panic.to_string())))?;
    // Written last: no group starts from a snapshot with an empty log.
    let written = async {
        log.purge(last).await?;
        log.save_vote(Vote::new(term, config.daemon)).await
    };
    let written = written.await.map_err(|error| StartError::disk("write the log in", &place, error));
    log.end().await;
    written
}

/// Writes the snapshot, and opens an empty log beside it. Blocks.
fn write(
    config: &GroupConfig,
    disk: Arc<dyn Disk>,
    meta: &SnapshotMeta,
    salt: u32,
    state: &dyn Snapshot,
) -> Result<Log, StartError> {
    let directory = &config.directory;
    disk.create_directory(directory).map_err(|error| StartError::disk("create", directory, error))?;
    let found = disk.list(directory).map_err(|error| StartError::disk("list", directory, error))?;
    let snapshots = Snapshots::fresh(disk.clone(), config)?;
    let identity = Identity { group: config.group.clone(), daemon: config.daemon };
    let log = Log::open(disk, directory, identity, &config.limits, (salt, None))?;
    if !found.is_empty() || !log.is_fresh() {
        log.close();
        return Err(StartError::Configuration(format!("{} is not empty", directory.display())));
    }
    let written = snapshots.write(meta, state).and_then(|(file, unfinished)| snapshots.adopt(meta, file, unfinished));
    written.map_err(|error| {
        log.close();
        StartError::disk("write a snapshot in", directory, error)
    })?;
    Ok(log)
}
