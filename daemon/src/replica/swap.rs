//! Replaces the contents of a data directory with staged ones, so that a crash leaves either the old or the new data.
//!
//! One rename commits the staged directory. Every later step follows from what is on the disk, so whoever locks the
//! data directory next finishes the swap:
//!
//! 1. While `replacing/before` exists, the old parts move into it, the log first.
//! 2. That directory moves to its final place.
//! 3. The new parts move out of `replacing`, the log last. Then `replacing` is removed.
//!
//! A data directory therefore holds a log only together with all other parts of the same lineage.

use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};

use hanse_base::id::GroupId;
use hanse_raft::directories::{log_directory, snapshot_directory};

use crate::process::owner;
use crate::replica::{divergence, drill, lineage, log_position, notice};

/// The name of the staged directory once it is committed.
const COMMITTED: &str = "replacing";
/// The directory in it that collects the old parts.
const OLD: &str = "before";

/// A committed swap cannot go on.
#[derive(Debug, thiserror::Error)]
#[error(
    "the new data in {path} cannot be moved into place: {source}: free some space or correct the permissions, then start \
     the daemon, which finishes that",
    path = path.display()
)]
pub(crate) struct SwapError {
    path: PathBuf,
    source: io::Error,
}

/// The directory that exists while a committed swap is unfinished.
pub(super) fn committed(place: &Path) -> PathBuf {
    place.join(COMMITTED)
}

/// Durably decides that `staged`, a complete directory inside `place`, replaces the data there. Blocks.
///
/// # Errors
/// A system call fails. The old data still counts then.
pub(super) fn commit(staged: &Path, place: &Path) -> io::Result<()> {
    fs::create_dir(staged.join(OLD))?;
    // The daemon's user must be able to finish what root has begun.
    owner::give_new_directory(place)?;
    owner::give_to_owner_of_directory(staged)?;
    log_position::forget(place)?;
    sync_directory(staged)?;
    sync_directory(parent(place))?;
    fs::rename(staged, committed(place))
}

/// Finishes a swap that a crash has interrupted, if there is one. The caller holds the daemon's lock. Blocks.
///
/// # Errors
/// A system call fails. The call can be repeated.
pub(crate) fn resume(place: &Path) -> Result<(), SwapError> {
    if committed(place).exists() {
        finish(place)?;
        tracing::warn!(data = %place.display(), "an interrupted takeover, recovery or restore is finished now");
    }
    Ok(())
}

/// Takes all remaining steps of a committed swap. Blocks.
///
/// # Errors
/// As for [`resume`].
pub(super) fn finish(place: &Path) -> Result<(), SwapError> {
    while step(place).map_err(|source| SwapError { path: committed(place), source })? {}
    Ok(())
}

/// The places for the data that a lineage has replaced: beside the data directory, or else inside it.
pub(super) fn places_aside(place: &Path, lineage: &GroupId) -> [PathBuf; 2] {
    let before = format!("before-{lineage}");
    let mut name = place.file_name().unwrap_or_default().to_owned();
    name.push(format!(".{before}"));
    [place.with_file_name(name), place.join(before)]
}

/// Makes the previous step durable, and takes the next. Returns false if none was left.
fn step(place: &Path) -> io::Result<bool> {
    let new = committed(place);
    let old = new.join(OLD);
    for directory in [old.as_path(), new.as_path(), place, parent(place)] {
        if directory.try_exists()? {
            sync_directory(directory)?;
        }
    }
    if !new.try_exists()? {
        return Ok(false);
    }
    if old.try_exists()? {
        if !move_first(parts(place).into_iter().zip(parts(&old)))? {
            put_aside(&old, &new, place)?;
        }
    } else if !move_first(parts(&new).into_iter().zip(parts(place)).rev())? {
        fs::remove_dir_all(&new)?;
    }
    Ok(true)
}

/// Renames the first source that exists. Returns whether there was one.
fn move_first(moves: impl Iterator<Item = (PathBuf, PathBuf)>) -> io::Result<bool> {
    for (from, to) in moves {
        if from.try_exists()? {
            return fs::rename(from, to).map(|()| true);
        }
    }
    Ok(false)
}

/// Removes `old` if it is empty, and otherwise names it after the lineage in `new`.
fn put_aside(old: &Path, new: &Path, place: &Path) -> io::Result<()> {
    if fs::remove_dir(old).is_ok() {
        return Ok(());
    }
    let name = fs::read_to_string(new.join(lineage::FILE))?;
    let [beside, inside] = places_aside(place, &GroupId::new(name.trim_end()).map_err(io::Error::other)?);
    // No rename leaves a mount point.
    fs::rename(old, beside).or_else(|_| fs::rename(old, inside))
}

/// What belongs to one lineage in a data directory, the log first.
fn parts(directory: &Path) -> [PathBuf; 6] {
    let [lineage, notice, mark, drill] =
        [lineage::FILE, notice::FILE, divergence::FILE, drill::FILE].map(|name| directory.join(name));
    [log_directory(directory), snapshot_directory(directory), lineage, notice, mark, drill]
}

fn parent(path: &Path) -> &Path {
    path.parent().filter(|directory| !directory.as_os_str().is_empty()).unwrap_or(Path::new("."))
}

fn sync_directory(path: &Path) -> io::Result<()> {
    File::open(path).and_then(|directory| directory.sync_all())
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::path::Path;

    use super::{commit, committed, resume, step};

    const ALL: [&str; 5] = ["log/1", "snapshot/1", "lineage", "notice", "diverged"];
    const OLD: &str = "eu";
    const NEW: &str = "eu-0000000000000007";

    /// Every file holds the name of its lineage.
    fn fill(directory: &Path, files: &[&str], lineage: &str) {
        for path in files.iter().map(|file| directory.join(file)) {
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(path, format!("{lineage}\n")).unwrap();
        }
    }

    /// Whether the directory has exactly these parts, all of that lineage.
    fn holds(directory: &Path, files: &[&str], lineage: &str) -> bool {
        ALL.iter().all(|file| {
            fs::read_to_string(directory.join(file)).ok() == files.contains(file).then(|| format!("{lineage}\n"))
        })
    }

    /// Returns whether the swap had ended before the crash.
    fn crash_after(steps: usize, old: &[&str], new: &[&str], can_leave: bool) -> bool {
        let directory = tempfile::tempdir().unwrap();
        let (place, position) = (directory.path().join("data"), directory.path().join("data.position"));
        let (staged, beside) = (place.join("restoring"), directory.path().join(format!("data.before-{NEW}")));
        fill(&place, old, OLD);
        fill(&staged, new, NEW);
        fs::write(&position, "").unwrap();
        if !can_leave {
            fs::write(&beside, "").unwrap();
        }
        resume(&place).unwrap();
        assert!(holds(&place, old, OLD) && position.exists(), "nothing counts before the commit");

        commit(&staged, &place).unwrap();
        for _ in 0..steps {
            step(&place).unwrap();
        }
        let has_ended = !committed(&place).exists();
        assert!(!place.join("log").exists() || holds(&place, old, OLD) || holds(&place, new, NEW), "{steps}");
        for _ in 0..2 {
            resume(&place).unwrap();
            let aside = if can_leave { beside.clone() } else { place.join(format!("before-{NEW}")) };
            assert!(holds(&place, new, NEW) && holds(&aside, old, OLD), "{steps}: {old:?} {new:?}");
            assert_eq!(aside.exists(), !old.is_empty());
            assert!(!committed(&place).exists() && !staged.exists() && !position.exists());
        }
        has_ended
    }

    #[test]
    fn a_swap_is_finished_after_a_crash_at_any_step() {
        // A recovery, one on a mount point, a restore, and a follower of the first lineage.
        let cases: [(&[&str], &[&str], bool); 4] = [
            (&ALL[..], &ALL[..4], true),
            (&ALL[..], &ALL[..4], false),
            (&ALL[..0], &ALL[..4], true),
            (&ALL[..2], &ALL[2..4], true),
        ];
        for (old, new, can_leave) in cases {
            let steps = (0..20).find(|steps| crash_after(*steps, old, new, can_leave));
            assert_eq!(steps, Some(old.len() + new.len() + 2));
        }
    }
}
