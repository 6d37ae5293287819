//! A disk that is only read. Opening a log cuts off a torn write, rewrites an unsynced file and removes leftovers; here
//! such changes stay in the memory of the open file.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Mutex, MutexGuard, PoisonError};

use hanse_base::disk::{Disk, DiskFile};

/// The files of another disk. Changes of names are ignored, which suffices for a reader that opens each file once.
pub(super) struct UntouchedDisk<D>(pub(super) D);

struct UntouchedFile {
    /// `None` for a new file.
    real: Option<Box<dyn DiskFile>>,
    changes: Mutex<Changes>,
}

/// The file consists of the first `real_bytes` of the real one, and `appended`.
#[derive(Default)]
struct Changes {
    real_bytes: u64,
    appended: Vec<u8>,
}

impl<D: Disk> Disk for UntouchedDisk<D> {
    fn create(&self, _path: &Path) -> io::Result<Box<dyn DiskFile>> {
        Ok(Box::new(UntouchedFile { real: None, changes: Mutex::default() }))
    }

    fn open(&self, path: &Path) -> io::Result<Box<dyn DiskFile>> {
        let real = self.0.open(path)?;
        let changes = Mutex::new(Changes { real_bytes: real.length()?, appended: Vec::new() });
        Ok(Box::new(UntouchedFile { real: Some(real), changes }))
    }

    fn create_directory(&self, _path: &Path) -> io::Result<()> {
        Ok(())
    }

    fn list(&self, path: &Path) -> io::Result<Vec<PathBuf>> {
        match self.0.list(path) {
            // The reader believes that it has created the directory.
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(Vec::new()),
            listed => listed,
        }
    }

    fn rename(&self, _from: &Path, _to: &Path) -> io::Result<()> {
        Ok(())
    }

    fn remove(&self, _path: &Path) -> io::Result<()> {
        Ok(())
    }

    fn sync_directory(&self, _path: &Path) -> io::Result<()> {
        Ok(())
    }

    fn free_bytes(&self, path: &Path) -> io::Result<u64> {
        self.0.free_bytes(path)
    }
}

impl UntouchedFile {
    fn changes(&self) -> MutexGuard<'_, Changes> {
        self.changes.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl DiskFile for UntouchedFile {
    fn append(&self, bytes: &[u8]) -> io::Result<()> {
        self.changes().appended.extend_from_slice(bytes);
        Ok(())
    }

    fn read_at(&self, position: u64, buffer: &mut [u8]) -> io::Result<()> {
        let changes = self.changes();
        let real_bytes = distance(position, changes.real_bytes).min(buffer.len());
        let (front, back) = buffer.split_at_mut(real_bytes);
        if let Some(real) = &self.real {
            real.read_at(position, front)?;
        }
        let appended = changes.appended.get(distance(changes.real_bytes, position)..);
        let appended = appended.and_then(|rest| rest.get(..back.len())).ok_or(io::ErrorKind::UnexpectedEof)?;
        back.copy_from_slice(appended);
        Ok(())
    }

    fn length(&self) -> io::Result<u64> {
        let changes = self.changes();
        Ok(changes.real_bytes + changes.appended.len() as u64)
    }

    fn truncate(&self, length: u64) -> io::Result<()> {
        let mut changes = self.changes();
        let appended_bytes = distance(changes.real_bytes, length);
        changes.appended.truncate(appended_bytes);
        changes.real_bytes = changes.real_bytes.min(length);
        Ok(())
    }

    fn sync(&self) -> io::Result<()> {
        Ok(())
    }
}

/// The bytes from one position to another; 0 if that is before it.
fn distance(from: u64, to: u64) -> usize {
    usize::try_from(to.saturating_sub(from)).unwrap_or(usize::MAX)
}

#[cfg(test)]
mod tests {
    use hanse_base::disk::{Disk, RealDisk};

    use super::UntouchedDisk;

    #[test]
    fn a_reader_sees_its_own_changes_and_the_file_has_none() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("file");
        std::fs::write(&path, "whole torn").unwrap();
        let disk = UntouchedDisk(RealDisk);
        let file = disk.open(&path).unwrap();
        file.truncate(6).unwrap();
        file.append(b"again").unwrap();
        assert_eq!(file.length().unwrap(), 11);
        for (position, expected) in [(0, b"whol"), (4, b"e ag"), (7, b"gain")] {
            let mut read = [0; 4];
            file.read_at(position, &mut read).unwrap();
            assert_eq!(&read, expected);
        }
        assert!(file.read_at(8, &mut [0; 4]).is_err());
        disk.remove(&path).unwrap();
        assert_eq!(std::fs::read_to_string(&path).unwrap(), "whole torn");
    }
}
