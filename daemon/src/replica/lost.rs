//! `hansed lost`: writes what only the disk of a replaced lineage holds, as one YAML file for each workspace.
//!
//! The newest lineage has the old one's history up to some revision. An object with a higher revision on the old disk
//! is lost. Deletions leave no object, so `trail` collects them while the log is replayed from an `untouched_disk`.
//! `loss` sorts both by workspace, and `manifest` writes them.

mod loss;
mod manifest;
mod trail;
mod untouched_disk;

use std::fs::{self, DirBuilder, File, OpenOptions};
use std::io::{self, BufWriter, Write};
use std::os::unix::fs::{DirBuilderExt, OpenOptionsExt};
use std::path::{Path, PathBuf};
use std::sync::{Arc, PoisonError};

use hanse_base::id::{DaemonId, GroupId, Revision};
use hanse_raft::config::GroupConfig;
use hanse_raft::error::StartError;
use hanse_raft::restore::salvage;
use hanse_store::machine::Machine;
use hanse_store::state::State;
use hanse_usage::quoted;

use crate::config::{Config, group_of};
use crate::process::lock::{LockError, ProcessLock};
use crate::replica::encrypted_disk::{EncryptedDisk, EncryptionError};
use crate::replica::first_start::{FoundingError, holds_log};
use crate::replica::lineage::{self, LineageError};
use crate::replica::notice::kept_revision;
use crate::replica::swap;
use loss::Loss;
use trail::{Trail, TrailedMachine};
use untouched_disk::UntouchedDisk;

/// Flags of `hansed lost`.
#[derive(Debug, clap::Args)]
#[command(after_help = EXAMPLES)]
pub(crate) struct LostArgs {
    /// Configuration of the daemon that the region has gone on without
    #[arg(long, value_name = "FILE")]
    pub(crate) config: PathBuf,
    /// A data directory that was moved aside, instead of the configuration's
    #[arg(long, value_name = "DIR")]
    data: Option<PathBuf>,
    /// The last revision of the old data that the region has kept. Without it, the region's notice tells it
    #[arg(long, value_name = "REVISION")]
    after: Option<u64>,
    /// A new or empty directory for the files
    #[arg(long, value_name = "DIR", default_value = "lost+found")]
    to: PathBuf,
}

const EXAMPLES: &str = "Examples:
  hansed lost --config /etc/hanse/hansed.toml
  hansed lost --config /etc/hanse/hansed.toml --data /var/lib/hanse/data.old --after 4711

After a takeover, a recovery or a restore, the disk of an old daemon may hold writes that the region has lost. Stop that daemon \
first; its disk is not changed. Each workspace gets a file, named by its id, with the last state of its changed objects, for `kubectl apply -f`. \
Deletions and moves are comments. Review a file before you apply it: the region may have newer writes, and the disk may hold \
some that were never acknowledged. The files hold Secrets in plain text. Of several old disks, take the one with the highest \
revision.";

/// The reason why the lost objects were not written.
#[derive(Debug, thiserror::Error)]
pub(crate) enum LostError {
    /// The daemon is running, or its lock file is unusable.
    #[error(transparent)]
    Lock(#[from] LockError),
    /// The data directory cannot be read.
    #[error(transparent)]
    Unreadable(#[from] FoundingError),
    /// The keys of the disk cannot be read, or do not open a file.
    #[error(transparent)]
    Encryption(#[from] EncryptionError),
    /// The lineage of the data cannot be determined.
    #[error(transparent)]
    Lineage(#[from] LineageError),
    /// The log or the snapshot is damaged, or another region's.
    #[error(transparent)]
    Group(#[from] StartError),
    /// The directory holds no log.
    #[error("{path} holds nothing of the region: give the old data directory with --data", path = .0.display())]
    Nothing(PathBuf),
    /// The old data is on its way out of the directory.
    #[error("a replacement of the data in {path} was interrupted: start the daemon, which finishes it, then give the old data directory with --data", path = .0.display())]
    Interrupted(PathBuf),
    /// Nobody tells which revision the region has kept.
    #[error("{0}")]
    Kept(String),
    /// The directory for the files has some already.
    #[error("{path} is not empty, and nothing is overwritten: give a new directory with --to", path = .0.display())]
    NotEmpty(PathBuf),
    /// A file cannot be written.
    #[error("{path} cannot be written: {source}: give another directory with --to", path = path.display())]
    Disk {
        /// The file or directory.
        path: PathBuf,
        /// The I/O error.
        source: io::Error,
    },
    /// The summary cannot be printed.
    #[error("the standard output cannot be written: {0}")]
    Output(io::Error),
}

/// Writes the files, and a summary to `out`.
///
/// # Errors
/// A [`LostError`] if the daemon runs, its data cannot be read, the kept revision is unknown, or writing fails.
pub(crate) async fn lost(args: &LostArgs, config: &Config, out: &mut dyn Write) -> Result<(), LostError> {
    let old = Config { data: args.data.as_ref().unwrap_or(&config.data).clone(), ..config.clone() };
    // The daemon may run on its new data while a directory that was moved aside is read.
    let is_in_use = fs::canonicalize(&old.data).ok() == fs::canonicalize(&config.data).ok();
    if !holds_log(&old.data)? {
        let is_interrupted = swap::committed(&old.data).exists();
        return Err(if is_interrupted { LostError::Interrupted(old.data) } else { LostError::Nothing(old.data) });
    }
    let _lock = is_in_use.then(|| ProcessLock::take(&config.pid_file)).transpose()?;
    if fs::read_dir(&args.to).is_ok_and(|mut entries| entries.next().is_some()) {
        return Err(LostError::NotEmpty(args.to.clone()));
    }
    let lineage = lineage::read(&old)?;
    let after = match args.after {
        Some(after) => Revision(after),
        None => Box::pin(kept_revision(config, &old.data, &lineage)).await.map_err(LostError::Kept)?,
    };
    let (state, trail) = Box::pin(read(&old, &lineage, after)).await?;
    let losses = loss::by_workspace(&state, &trail);
    write_files(&args.to, &state, &trail, &losses)?;
    let (data, last) = (old.data.display(), state.revision());
    writeln!(
        out,
        "{data} holds region {} (lineage {lineage}) up to revision {last}; the region has kept it up to {after}",
        config.region
    )
    .and_then(|()| tell(out, &args.to, &state, &trail, &losses))
    .map_err(LostError::Output)
}

/// Reads all that the disk holds.
async fn read(old: &Config, lineage: &GroupId, after: Revision) -> Result<(Arc<State>, Trail), LostError> {
    let disk = EncryptedDisk::of(old)?;
    // A file that the keys cannot open must not be mistaken for a damaged one.
    disk.outdated(&old.data)?;
    let replay = async |daemon: DaemonId| -> Result<(Arc<State>, Trail), StartError> {
        let group = GroupConfig::new(lineage.clone(), daemon, old.data.clone(), std::iter::once(daemon).collect());
        let machine = Machine::new(group_of(&old.region));
        let hub = Arc::clone(machine.hub());
        let (machine, trail) = TrailedMachine::new(machine, after);
        salvage(&group, Arc::new(UntouchedDisk(disk.clone())), machine, || ()).await?;
        let trail = std::mem::take(&mut *trail.lock().unwrap_or_else(PoisonError::into_inner));
        Ok((hub.view(), trail))
    };
    let (state, trail) = match replay(old.daemon).await {
        Ok(read) => read,
        Err(error) => replay(former_daemon(&error).ok_or(error)?).await?,
    };
    if state.region().is_none() {
        return Err(LostError::Nothing(old.data.clone()));
    }
    Ok((state, trail))
}

/// The daemon that a refused log belongs to. A daemon that has joined anew has another id than its old log.
fn former_daemon(error: &StartError) -> Option<DaemonId> {
    let StartError::Foreign { found, .. } = error else { return None };
    found.strip_prefix("daemon ")?.split(' ').next()?.parse().ok().map(DaemonId)
}

/// Writes the files durably, because the old disk may be wiped next.
fn write_files(directory: &Path, state: &State, trail: &Trail, losses: &[Loss]) -> Result<(), LostError> {
    if losses.is_empty() {
        return Ok(());
    }
    let failed = |path: &Path, source| LostError::Disk { path: path.to_owned(), source };
    DirBuilder::new().recursive(true).mode(0o700).create(directory).map_err(|error| failed(directory, error))?;
    for loss in losses {
        let path = directory.join(loss.file_name());
        let write = || -> io::Result<()> {
            let mut file = BufWriter::new(OpenOptions::new().write(true).create_new(true).mode(0o600).open(&path)?);
            manifest::write(&mut file, state, trail, loss)?;
            file.flush()?;
            file.get_ref().sync_all()
        };
        write().map_err(|error| failed(&path, error))?;
    }
    File::open(directory).and_then(|opened| opened.sync_all()).map_err(|error| failed(directory, error))
}

fn tell(out: &mut dyn Write, directory: &Path, state: &State, trail: &Trail, losses: &[Loss]) -> io::Result<()> {
    for loss in losses.iter().take(FILES_TOLD_MAX) {
        let file = directory.join(loss.file_name());
        let (path, changed, deleted) = (&loss.path, loss.changed.len(), loss.deleted.len());
        writeln!(out, "{}: {changed} changed, {deleted} deleted or moved in what was {path}", file.display())?;
    }
    if losses.len() > FILES_TOLD_MAX {
        writeln!(out, "and {} more files", losses.len() - FILES_TOLD_MAX)?;
    }
    if trail.has_gap() {
        writeln!(
            out,
            "deletions and moves up to revision {} cannot be listed, because the disk no longer has their history: the files name \
             the resources in which there may have been some; whole workspaces may have been deleted or moved, too",
            trail.listed_after
        )?;
    }
    let applicable: Vec<&Loss> = losses.iter().filter(|loss| manifest::has_objects(state, trail, loss)).collect();
    if !applicable.is_empty() {
        writeln!(
            out,
            "next: review each file, then apply it by its workspace's id, parents first; a path may be another's now:"
        )?;
        for loss in applicable.iter().take(FILES_TOLD_MAX) {
            let file = quoted(&directory.join(loss.file_name()));
            writeln!(out, "  kubectl --server URL/clusters/{} apply -f {file}", loss.cluster)?;
        }
        match applicable.len().saturating_sub(FILES_TOLD_MAX) {
            0 => Ok(()),
            more => writeln!(out, "  and likewise for {more} more files, each of which is named by its id"),
        }
    } else if !losses.is_empty() {
        writeln!(out, "next: read the files; they have only comments, so there is nothing to apply")
    } else if state.revision() < trail.after {
        writeln!(out, "nothing is lost here, and no file was written; this disk was behind, so try the other old disks")
    } else if trail.has_gap() {
        writeln!(out, "no changed object was found, and no file was written")
    } else {
        writeln!(out, "nothing is lost here, and no file was written")
    }
}

/// The number of files that the summary names.
const FILES_TOLD_MAX: usize = 20;

#[cfg(test)]
mod lost_test;
