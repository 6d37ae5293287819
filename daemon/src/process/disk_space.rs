//! Polls the free disk space every few seconds, so that the daemon rejects growth before the disk rejects every write.
//!
//! ```text
//! free ≥ reserve           normal operation
//! free < reserve           writes that enlarge the state get 507; deletions and reads continue
//! free < a quarter of it   no log entries are accepted: the rest is for votes and for freeing space
//! ```
//! Snapshots also leave that quarter free. They may use the rest of the reserve, because a new snapshot frees space:
//! the previous one and the log before it are deleted.
//!
//! A disk that fills up in the middle of a log record stops the daemon, and a restart on a full disk would stop again
//! at once. A start therefore waits until there is space.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU8, AtomicU64, Ordering};
use std::time::Duration;

use hanse_raft::group::Group;
use rustix::fs::{FallocateFlags, Mode, OFlags};
use rustix::io::Errno;
use tokio::sync::watch;
use tokio::time::sleep;

use crate::process::memory::Gauge;
use crate::process::notify::{Progress, notify};

/// The level of free disk space.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum SpaceLevel {
    /// At least the reserve.
    Ample,
    /// Less than the reserve.
    Low,
    /// Too little for anything but freeing space.
    None,
}

impl SpaceLevel {
    /// Classifies `free` bytes against the reserve.
    fn of(free: u64, reserve: u64) -> Self {
        match free {
            free if free >= reserve => Self::Ample,
            free if free >= floor_bytes(reserve) => Self::Low,
            _ => Self::None,
        }
    }
}

/// The last measurement of the disk space. Clones share it.
#[derive(Debug, Clone, Default)]
pub(crate) struct Space(Arc<SpaceState>);

#[derive(Debug, Default)]
struct SpaceState {
    room: AtomicU8,
    free_bytes: AtomicU64,
    total_bytes: AtomicU64,
}

impl Space {
    /// The level at the last measurement.
    pub(crate) fn room(&self) -> SpaceLevel {
        match self.0.room.load(Ordering::Relaxed) {
            0 => SpaceLevel::Ample,
            1 => SpaceLevel::Low,
            _ => SpaceLevel::None,
        }
    }

    /// Free and total bytes at the last measurement; `None` before the first.
    pub(crate) fn bytes(&self) -> Option<(u64, u64)> {
        let total = self.0.total_bytes.load(Ordering::Relaxed);
        (total > 0).then(|| (self.0.free_bytes.load(Ordering::Relaxed), total))
    }

    fn note(&self, (free, total): (u64, u64), reserve: u64) -> SpaceLevel {
        let room = SpaceLevel::of(free, reserve);
        self.0.room.store(room as u8, Ordering::Relaxed);
        self.0.free_bytes.store(free, Ordering::Relaxed);
        self.0.total_bytes.store(total, Ordering::Relaxed);
        room
    }
}

/// The directory to measure, and the space that must stay free.
#[derive(Debug, Clone)]
pub(crate) struct Reserve {
    /// The group's directory, or the next one above it that exists.
    pub(crate) directory: PathBuf,
    /// The size of the reserve.
    pub(crate) bytes: u64,
}

/// The part of a reserve below which nothing is written.
pub(crate) fn floor_bytes(reserve: u64) -> u64 {
    reserve / FLOOR_SHARE
}

/// Returns the bytes available to unprivileged users and the total bytes of a directory's file system. Reports no free
/// bytes if it is out of inodes. Blocks.
fn measure(directory: &Path) -> Option<(u64, u64)> {
    let existing = directory.ancestors().find(|directory| directory.exists())?;
    let found = rustix::fs::statvfs(existing).ok()?;
    // A file system without a fixed number of inodes, such as btrfs, reports zero inodes.
    let blocks = if found.f_files > 0 && found.f_favail < INODES_MIN { 0 } else { found.f_bavail };
    Some((blocks.saturating_mul(found.f_frsize), found.f_blocks.saturating_mul(found.f_frsize)))
}

/// Whether the user's quota refuses a small file: statvfs(3) does not show it. The file has no name, and is never synced. Blocks.
fn is_over_quota(directory: &Path) -> bool {
    let file = rustix::fs::open(directory, OFlags::TMPFILE | OFlags::WRONLY | OFlags::CLOEXEC, Mode::empty());
    file.and_then(|file| rustix::fs::fallocate(file, FallocateFlags::empty(), 0, PROBE_BYTES)) == Err(Errno::DQUOT)
}

/// Waits until the disk has enough space for a start, and logs while it waits.
pub(crate) async fn wait_for_room(space: &Space, reserve: &Reserve) {
    let mut waits = 0_u64;
    loop {
        let directory = reserve.directory.clone();
        let look =
            move || measure(&directory).map(|(free, total)| (if is_over_quota(&directory) { 0 } else { free }, total));
        let measured = tokio::task::spawn_blocking(look).await.ok().flatten();
        let Some(bytes) = measured else { return };
        if space.note(bytes, reserve.bytes) != SpaceLevel::None {
            return;
        }
        if waits.is_multiple_of(SAY_EVERY) {
            let (path, free, needed) = (reserve.directory.display(), bytes.0, floor_bytes(reserve.bytes));
            tracing::error!(%path, free, needed, "the disk is full: the daemon waits for room before it starts; delete what is not needed there, and look at inodes and quotas");
        }
        waits += 1;
        notify(Progress::Starting(LOOK_EVERY * 10, "waiting: the disk is full"));
        sleep(LOOK_EVERY).await;
    }
}

/// Polls the disk and the memory until `stop` is set.
pub(crate) async fn watch(
    space: Space,
    reserve: Reserve,
    gauge: Arc<Gauge>,
    group: Group,
    mut stop: watch::Receiver<bool>,
) {
    let mut before = space.room();
    loop {
        tokio::select! {
            _ = stop.wait_for(|stop| *stop) => return,
            () = sleep(LOOK_EVERY) => {}
        }
        let (directory, gauge) = (reserve.directory.clone(), Arc::clone(&gauge));
        let look = move || {
            gauge.poll();
            measure(&directory)
        };
        // A stalled disk is reported elsewhere. Wait for a measurement that hangs with it instead of starting another.
        let measured = tokio::select! {
            _ = stop.wait_for(|stop| *stop) => return,
            measured = tokio::task::spawn_blocking(look) => measured,
        };
        let Some(bytes) = measured.ok().flatten() else { continue };
        let room = space.note(bytes, reserve.bytes);
        group.set_disk_full(room == SpaceLevel::None);
        if room != before {
            let (free, path) = (bytes.0, reserve.directory.display());
            match room {
                SpaceLevel::Ample => tracing::warn!(%path, free, "the disk has room again"),
                SpaceLevel::Low => {
                    tracing::error!(%path, free, "the disk is nearly full: what makes the state larger is refused")
                }
                SpaceLevel::None => tracing::error!(%path, free, "the disk is full: nothing is written"),
            }
            before = room;
        }
    }
}

/// For the next segments, a snapshot, and the files beside them.
const INODES_MIN: u64 = 16;
const PROBE_BYTES: u64 = 1 << 20;
/// Polling interval.
const LOOK_EVERY: Duration = Duration::from_secs(2);
/// The floor is the reserve divided by this.
const FLOOR_SHARE: u64 = 4;
/// Polls between two log lines while a start waits.
const SAY_EVERY: u64 = 15;

#[cfg(test)]
mod tests {
    use super::{Space, SpaceLevel, measure};

    #[test]
    fn room_is_told_in_three_steps() {
        let space = Space::default();
        assert_eq!((space.room(), space.bytes()), (SpaceLevel::Ample, None));
        for (free, expected) in
            [(400, SpaceLevel::Ample), (399, SpaceLevel::Low), (100, SpaceLevel::Low), (99, SpaceLevel::None)]
        {
            assert_eq!(space.note((free, 1000), 400), expected);
            assert_eq!((space.room(), space.bytes()), (expected, Some((free, 1000))));
        }
    }

    #[test]
    fn a_directory_that_is_not_there_yet_is_measured_above() {
        let directory = tempfile::tempdir().unwrap();
        let (free, total) = measure(&directory.path().join("a/b")).unwrap();
        assert!(free > 0 && total >= free);
    }
}
