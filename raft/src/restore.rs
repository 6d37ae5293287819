//! A group that begins again, with one voter, from a state: that of a backup, or what one replica has left on its disk.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use hanse_base::disk::Disk;
use hanse_base::id::{LogIndex, Term};
use openraft::LogIdOptionExt;

use crate::config::GroupConfig;
use crate::consensus::{Membership, Payload, SnapshotMeta, StoredMembership, Vote, log_id};
use crate::error::StartError;
use crate::form::NUMBER_MAX;
use crate::group::{Opened, open};
use crate::log::Log;
use crate::machine::{Machine, Snapshot};
use crate::segment::Identity;
use crate::snapshots::Snapshots;
pub use crate::snapshots::snapshot_directory;
use crate::work::work;

/// Where the log of a restored group begins.
///
/// The group must have a name that no group has had before: a replica of the lost one that turns up again then has nothing to
/// say in the new one, nor the new one to it. The term is later than any that the lost group has had, so that log ids of both
/// are never taken for each other.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Origin {
    /// The term of the last entry that the state holds.
    pub term: Term,
    /// Its index.
    pub index: LogIndex,
    /// What the log's checksums are mixed with: any random number.
    pub salt: u32,
}

/// What a replica that has stopped has left.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Remains {
    /// The highest term that it has heard of.
    pub term: Term,
    /// Term and index of the last entry in its log; nothing, when it holds none.
    pub last: Option<(Term, LogIndex)>,
    /// The last entry that it knows to be on a majority.
    pub committed: Option<LogIndex>,
}

/// Where a group's directory has its log: a replica whose log is empty has forgotten its votes, whatever else is there.
#[must_use]
pub fn log_directory(group_directory: &Path) -> PathBuf {
    group_directory.join("log")
}

/// Reads what a replica has left, while nobody runs it. The machine takes over everything that the log holds: entries behind
/// the committed ones too, since what was acknowledged may be known here as written only. Changes nothing on disk, except that
/// a torn write is cut off the log, as at a start.
///
/// # Errors
/// See [`StartError`]; damage is refused.
pub async fn salvage(config: &GroupConfig, disk: Arc<dyn Disk>, machine: impl Machine) -> Result<Remains, StartError> {
    let Opened { log, snapshots, mut machine } = open(config, Box::new(machine), &disk, 0).await?;
    let snapshot = snapshots.current().and_then(|current| current.meta.last_log_id);
    let applied = apply_all(config, &log, snapshot.next_index(), &mut *machine).await;
    let extent = log.extent();
    let last = extent.last.max(snapshot).map(|last| (Term(last.leader_id.term), LogIndex(last.index)));
    let voted = log.vote().map_or(0, |vote| vote.leader_id.term);
    let term = Term(last.map_or(0, |(term, _)| term.0).max(voted));
    let committed = log.committed().max(snapshot).map(|committed| LogIndex(committed.index));
    log.end().await;
    applied.map_err(|error| StartError::disk("read the log in", &config.directory, error))?;
    machine.publish();
    Ok(Remains { term, last, committed })
}

/// Applies all entries from the index on.
async fn apply_all(config: &GroupConfig, log: &Log, from: u64, machine: &mut dyn Machine) -> std::io::Result<()> {
    let (mut next, end) = (from, log.extent().last.next_index());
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

/// Writes what a group needs to begin again: a snapshot of the state, and a log that continues it. The daemon of the
/// configuration is the group's only member. When this returns all of it is durable in the configuration's directory, which
/// must be empty; a call that did not return leaves a directory that no group starts from.
///
/// # Errors
/// The directory is not empty, the disk refuses, or the origin is out of range.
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
    // Last: a log without a vote is one that nothing starts from.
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
