//! The snapshot files of a group: one is current, and at most one more is being written or received.
//!
//! Only the newest is kept. An older one would need the log entries that were purged when the newer one became durable,
//! so it would cost disk space and allow no recovery. A replica whose snapshot is damaged is restored from a peer.

use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use hanse_base::disk::{Disk, DiskFile};
use hanse_base::id::{DaemonId, GroupId};
use hanse_base::mutant::Mutant;
use hanse_metrics::counter::Counter;
use openraft::LogIdOptionExt;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use crate::config::GroupConfig;
use crate::consensus::{LogId, SnapshotMeta};
use crate::directories::snapshot_directory;
use crate::error::StartError;
use crate::log::lock;
use crate::machine::{Machine, Snapshot};
use crate::snapshot_file::{SnapshotReader, SnapshotWriter};

/// The maximum number of concurrent background jobs. Shutdown waits for all of their permits.
const WORK_MAX: u32 = 4;

/// A group's snapshot files, shared by its tasks.
pub(crate) struct Snapshots {
    pub(crate) disk: Arc<dyn Disk>,
    directory: PathBuf,
    pub(crate) group: GroupId,
    /// See [`crate::config::Limits::free_bytes_min`].
    free_bytes_min: u64,
    current: std::sync::Mutex<Option<Current>>,
    /// What the last interrupted upload has left.
    partial: std::sync::Mutex<Option<Partial>>,
    /// Makes names of unfinished files unique.
    unfinished: AtomicU64,
    is_stopped: AtomicBool,
    work: Arc<Semaphore>,
    /// The number of snapshots written from the local state.
    pub(crate) written: Counter,
}

/// The newest durable snapshot.
#[derive(Clone)]
pub(crate) struct Current {
    pub(crate) meta: SnapshotMeta,
    pub(crate) file: Arc<dyn DiskFile>,
    path: PathBuf,
    pub(crate) bytes: u64,
}

/// Identifies a snapshot's file: its sender, its last entry and its length.
pub(crate) type Origin = (DaemonId, LogId, u64);

/// The beginning of a snapshot that is being received.
pub(crate) struct Partial {
    /// `None` if its sender cannot resume.
    pub(crate) origin: Option<Origin>,
    pub(crate) file: Arc<dyn DiskFile>,
    pub(crate) unfinished: Unfinished,
    /// The length of the file.
    pub(crate) bytes: u64,
}

/// The snapshot handle that openraft passes around.
pub(crate) enum SnapshotData {
    /// The current one.
    Current(Arc<dyn DiskFile>),
    /// One that was received and is not installed yet.
    Received(Arc<dyn DiskFile>, Unfinished),
    /// One that could not be written: see [`crate::state::Builder`].
    Nothing,
}

/// A temporary snapshot file. Dropping it removes the file, unless it has been adopted.
pub(crate) struct Unfinished {
    disk: Arc<dyn Disk>,
    path: Option<PathBuf>,
}

impl Drop for Unfinished {
    fn drop(&mut self) {
        if let Some(path) = self.path.take()
            && let Err(error) = self.disk.remove(&path)
        {
            tracing::warn!(file = %path.display(), %error, "an unfinished snapshot stays behind until the next start");
        }
    }
}

impl Snapshots {
    /// Finds the current snapshot and restores the machine from it. Blocks.
    pub(crate) fn open(
        disk: Arc<dyn Disk>,
        config: &GroupConfig,
        machine: &mut dyn Machine,
    ) -> Result<Self, StartError> {
        let group_directory = &config.directory;
        let directory = snapshot_directory(group_directory);
        disk.create_directory(&directory).map_err(|error| StartError::disk("create", &directory, error))?;
        disk.sync_directory(group_directory).map_err(|error| StartError::disk("sync", group_directory, error))?;
        let mut paths = disk.list(&directory).map_err(|error| StartError::disk("list", &directory, error))?;
        let ending = |path: &Path| path.extension().and_then(|ending| ending.to_str()).map(str::to_owned);
        for path in paths.iter().filter(|path| ending(path).as_deref() == Some("tmp")) {
            disk.remove(path).map_err(|error| StartError::disk("remove", path, error))?;
        }
        paths.retain(|path| ending(path).as_deref() == Some("snapshot"));
        // The names sort like the log ids. Older files remain from a crash between writing a new snapshot and removing
        // the old one.
        let newest = paths.pop();
        for path in paths {
            disk.remove(&path).map_err(|error| StartError::disk("remove", &path, error))?;
        }
        let current = match newest {
            Some(path) => Some(Self::load(&*disk, path, config, machine)?),
            None => None,
        };
        Ok(Self::of(disk, directory, config, current))
    }

    /// The files of a group that has no snapshot yet. Blocks.
    pub(crate) fn fresh(disk: Arc<dyn Disk>, config: &GroupConfig) -> Result<Self, StartError> {
        let group_directory = &config.directory;
        let directory = snapshot_directory(group_directory);
        disk.create_directory(&directory).map_err(|error| StartError::disk("create", &directory, error))?;
        disk.sync_directory(group_directory).map_err(|error| StartError::disk("sync", group_directory, error))?;
        let found = disk.list(&directory).map_err(|error| StartError::disk("list", &directory, error))?;
        if !found.is_empty() {
            return Err(StartError::Configuration(format!("{} is not empty", directory.display())));
        }
        Ok(Self::of(disk, directory, config, None))
    }

    fn of(disk: Arc<dyn Disk>, directory: PathBuf, config: &GroupConfig, current: Option<Current>) -> Self {
        Self {
            disk,
            directory,
            group: config.group.clone(),
            free_bytes_min: config.limits.free_bytes_min,
            current: std::sync::Mutex::new(current),
            partial: std::sync::Mutex::default(),
            unfinished: AtomicU64::new(0),
            is_stopped: AtomicBool::new(false),
            work: Arc::new(Semaphore::new(WORK_MAX as usize)),
            written: Counter::default(),
        }
    }

    fn load(
        disk: &dyn Disk,
        path: PathBuf,
        config: &GroupConfig,
        machine: &mut dyn Machine,
    ) -> Result<Current, StartError> {
        let file = disk.open(&path).map_err(|error| StartError::disk("open", &path, error))?;
        let file: Arc<dyn DiskFile> = Arc::from(file);
        let bytes = file.length().map_err(|error| StartError::disk("read", &path, error))?;
        match restore(file.clone(), &config.group, machine) {
            Ok(meta) => Ok(Current { meta, file, path, bytes }),
            Err(error) if error.kind() == io::ErrorKind::InvalidData => {
                let directory = config.directory.clone();
                Err(StartError::Damaged { path, offset: 0, what: error.to_string(), directory })
            }
            Err(error) => Err(StartError::disk("read", &path, error)),
        }
    }

    pub(crate) fn current(&self) -> Option<Current> {
        lock(&self.current).clone()
    }

    /// The bytes that an interrupted upload of this snapshot has left.
    pub(crate) fn received(&self, origin: Origin) -> u64 {
        lock(&self.partial).as_ref().filter(|partial| partial.origin == Some(origin)).map_or(0, |partial| partial.bytes)
    }

    /// Replaces what an interrupted upload has left, and returns it.
    pub(crate) fn replace_partial(&self, partial: Option<Partial>) -> Option<Partial> {
        std::mem::replace(&mut *lock(&self.partial), partial)
    }

    /// Creates a temporary file for a snapshot of about `bytes`, if the disk has space for it.
    pub(crate) fn begin(&self, bytes: u64) -> io::Result<(Arc<dyn DiskFile>, Unfinished)> {
        self.has_room(bytes)?;
        let number = self.unfinished.fetch_add(1, Ordering::Relaxed);
        let path = self.directory.join(format!("{number}.tmp"));
        let file: Arc<dyn DiskFile> = Arc::from(self.disk.create(&path)?);
        Ok((file, Unfinished { disk: self.disk.clone(), path: Some(path) }))
    }

    /// Fails when `bytes` more would leave too little disk space for the log. A snapshot can be retried, but a log
    /// write on a full disk stops the replica, and would do so again after each restart.
    pub(crate) fn has_room(&self, bytes: u64) -> io::Result<()> {
        let (free, needed) = (self.disk.free_bytes(&self.directory)?, self.free_bytes_min.saturating_add(bytes));
        if free < needed {
            let why = format!("a snapshot needs {needed} free bytes on the disk, and there are {free}");
            return Err(io::Error::new(io::ErrorKind::StorageFull, why));
        }
        Ok(())
    }

    /// Writes a snapshot of the state to a temporary file that can be adopted. Blocks.
    pub(crate) fn write(
        &self,
        meta: &SnapshotMeta,
        snapshot: &dyn Snapshot,
    ) -> io::Result<(Arc<dyn DiskFile>, Unfinished)> {
        // Estimates the size from the previous snapshot.
        let (file, unfinished) = self.begin(self.current().map_or(0, |current| current.bytes))?;
        let may_go_on = || {
            if self.is_stopped.load(Ordering::Relaxed) {
                return Err(io::Error::other("the group is shutting down"));
            }
            self.has_room(0)
        };
        let mut writer = SnapshotWriter::new(&*file, &self.group, meta, &may_go_on)?;
        snapshot.write(&mut writer)?;
        writer.flush()?;
        writer.finish()?;
        self.written.count();
        Ok((file, unfinished))
    }

    /// Makes a complete, durable file the current snapshot, unless the current one is at least as new. Blocks.
    pub(crate) fn adopt(
        &self,
        meta: &SnapshotMeta,
        file: Arc<dyn DiskFile>,
        mut unfinished: Unfinished,
    ) -> io::Result<()> {
        let mut current = lock(&self.current);
        if current.as_ref().is_some_and(|current| current.meta.last_log_id >= meta.last_log_id) {
            return Ok(());
        }
        let Some(from) = &unfinished.path else { return Ok(()) };
        let (term, next) = (meta.last_log_id.map_or(0, |id| id.leader_id.term), meta.last_log_id.next_index());
        let path = self.directory.join(format!("{term:020}-{next:020}.snapshot"));
        self.disk.rename(from, &path)?;
        unfinished.path = None;
        if !Mutant::SnapshotNotSynced.lives() {
            self.disk.sync_directory(&self.directory)?;
        }
        drop(self.replace_partial(None));
        let bytes = file.length()?;
        let previous = current.replace(Current { meta: meta.clone(), file, path, bytes });
        // Uploads that are still sending the previous snapshot keep it open.
        previous.map_or(Ok(()), |previous| self.disk.remove(&previous.path))
    }

    /// A permit for one background job, or `None` when the group is stopping.
    pub(crate) async fn work(&self) -> Option<OwnedSemaphorePermit> {
        self.work.clone().acquire_owned().await.ok()
    }

    /// Asks background work to end, and waits until it has.
    pub(crate) async fn stop(&self) {
        self.is_stopped.store(true, Ordering::Relaxed);
        let all = self.work.acquire_many(WORK_MAX).await;
        self.work.close();
        drop(self.replace_partial(None));
        drop(all);
    }
}

/// Restores the machine from a snapshot file, and verifies the whole file. Blocks.
pub(crate) fn restore(file: Arc<dyn DiskFile>, group: &GroupId, machine: &mut dyn Machine) -> io::Result<SnapshotMeta> {
    let (mut reader, meta) = SnapshotReader::of_file(file, group)?;
    if let Err(error) = machine.restore(&mut reader) {
        return Err(io::Error::new(io::ErrorKind::InvalidData, format!("the state in the snapshot: {error}")));
    }
    reader.finish()?;
    machine.publish();
    Ok(meta)
}

/// Verifies a whole snapshot file without restoring it. Blocks.
pub(crate) fn check(file: Arc<dyn DiskFile>, group: &GroupId) -> io::Result<SnapshotMeta> {
    let (reader, meta) = SnapshotReader::of_file(file, group)?;
    reader.finish()?;
    Ok(meta)
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;
    use std::io::{self, Write};
    use std::sync::Arc;

    use hanse_base::disk::Disk;
    use hanse_base::id::{DaemonId, GroupId};

    use super::{SnapshotMeta, Snapshots};
    use crate::config::GroupConfig;
    use crate::consensus::log_id;
    use crate::machine::Snapshot;
    use crate::testing::disk::FaultDisk;
    use crate::testing::machine::ListMachine;

    fn open(disk: &FaultDisk) -> Snapshots {
        let group = GroupId::new("eu").unwrap();
        let mut config = GroupConfig::new(group, DaemonId(1), "/group".into(), BTreeSet::new());
        config.limits.free_bytes_min = FREE_BYTES_MIN;
        Snapshots::open(Arc::new(disk.clone()), &config, &mut ListMachine::default()).unwrap()
    }

    fn take(snapshots: &Snapshots, index: u64, snapshot: &dyn Snapshot) -> io::Result<()> {
        let meta = SnapshotMeta { last_log_id: Some(log_id(1, index)), ..SnapshotMeta::default() };
        let (file, unfinished) = snapshots.write(&meta, snapshot)?;
        snapshots.adopt(&meta, file, unfinished)
    }

    #[test]
    fn a_snapshot_that_comes_late_does_not_replace_a_newer_one() {
        let disk = FaultDisk::default();
        let snapshots = open(&disk);
        for index in [5, 9, 7] {
            take(&snapshots, index, &Zeros(1)).unwrap();
        }
        let newest = |snapshots: &Snapshots| snapshots.current().unwrap().meta.last_log_id.map(|id| id.index);
        assert_eq!(newest(&snapshots), Some(9));
        assert_eq!(newest(&open(&disk)), Some(9));
        assert_eq!(disk.contents().len(), 1, "neither older ones nor unfinished files stay");
    }

    /// A state of so many mebibytes.
    struct Zeros(usize);

    impl Snapshot for Zeros {
        fn write(&self, out: &mut dyn Write) -> io::Result<()> {
            (0..self.0).try_for_each(|_| out.write_all(&[0; 1 << 20]))
        }
    }

    /// A state that no disk holds, and that sees what is left of one.
    struct Endless(FaultDisk);

    impl Snapshot for Endless {
        fn write(&self, out: &mut dyn Write) -> io::Result<()> {
            loop {
                out.write_all(&[0; 4 << 10]).inspect_err(|_full| {
                    let free = self.0.free_bytes("/group".as_ref()).unwrap();
                    assert!((FREE_BYTES_MIN / 2..FREE_BYTES_MIN).contains(&free), "{free} bytes are left");
                })?;
            }
        }
    }

    #[test]
    fn a_snapshot_leaves_room_for_the_log() {
        let disk = FaultDisk::default();
        let snapshots = open(&disk);
        let is_refused = |snapshot: &dyn Snapshot| {
            take(&snapshots, 9, snapshot).is_err_and(|error| error.kind() == io::ErrorKind::StorageFull)
        };
        disk.leave_free(Some(4 * FREE_BYTES_MIN));
        assert!(is_refused(&Endless(disk.clone())));
        assert_eq!(disk.contents().len(), 0, "what was written of it is removed");
        take(&snapshots, 5, &Zeros(2)).unwrap();
        // There is room for what is written now, and not for what the last one leads to expect.
        disk.leave_free(Some(2 * FREE_BYTES_MIN));
        assert!(is_refused(&Zeros(0)));
        disk.leave_free(Some(4 * FREE_BYTES_MIN));
        take(&snapshots, 9, &Zeros(2)).unwrap();
    }

    const FREE_BYTES_MIN: u64 = 1 << 20;
}
