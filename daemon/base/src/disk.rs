//! The traits for files: the few operations that a log and its snapshots need, each with its durability stated.
//!
//! All calls block, unless [`Disk::blocks`] returns false. A caller on an asynchronous runtime makes them on a
//! dedicated thread.

use std::fs;
use std::io::{self, Write};
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};

use crate::net::BoxFuture;

/// A directory tree that one daemon owns.
pub trait Disk: Send + Sync + 'static {
    /// Creates a new, empty file. Its name is durable after [`Disk::sync_directory`].
    ///
    /// # Errors
    /// The file exists, or an I/O error occurs.
    fn create(&self, path: &Path) -> io::Result<Box<dyn DiskFile>>;
    /// Opens an existing file for reading and appending.
    ///
    /// # Errors
    /// The file does not exist, or an I/O error occurs.
    fn open(&self, path: &Path) -> io::Result<Box<dyn DiskFile>>;
    /// Creates a directory and its parents.
    ///
    /// # Errors
    /// An I/O error.
    fn create_directory(&self, path: &Path) -> io::Result<()>;
    /// The paths of the files in a directory, sorted.
    ///
    /// # Errors
    /// The directory cannot be read.
    fn list(&self, path: &Path) -> io::Result<Vec<PathBuf>>;
    /// Renames a file over another, atomically. Durable after [`Disk::sync_directory`].
    ///
    /// # Errors
    /// An I/O error.
    fn rename(&self, from: &Path, to: &Path) -> io::Result<()>;
    /// Removes a file.
    ///
    /// # Errors
    /// An I/O error.
    fn remove(&self, path: &Path) -> io::Result<()>;
    /// Makes creations, renames and removals in the directory durable.
    ///
    /// # Errors
    /// An I/O error. Durability is then unknown, and the daemon must stop.
    fn sync_directory(&self, path: &Path) -> io::Result<()>;
    /// Bytes that can still be written below a directory.
    ///
    /// # Errors
    /// The directory does not exist, or an I/O error occurs.
    fn free_bytes(&self, path: &Path) -> io::Result<u64>;

    /// Whether calls block until they are done, as on a real disk. A simulated disk returns at once, so its calls need
    /// no thread, and their effects may be relied on only after [`Disk::settled`] completes.
    fn blocks(&self) -> bool {
        true
    }

    /// Completes when a non-blocking disk has finished all operations issued so far.
    fn settled(&self) -> BoxFuture<'static, ()> {
        Box::pin(std::future::ready(()))
    }
}

/// An open file. Reads are positional and may run concurrently with appends.
pub trait DiskFile: Send + Sync {
    /// Appends all bytes; durable after [`DiskFile::sync`].
    ///
    /// # Errors
    /// An I/O error. The number of bytes written is then unknown.
    fn append(&self, bytes: &[u8]) -> io::Result<()>;
    /// Reads exactly the buffer's length from the position.
    ///
    /// # Errors
    /// The file is too short, or an I/O error occurs.
    fn read_at(&self, position: u64, buffer: &mut [u8]) -> io::Result<()>;
    /// Length in bytes.
    ///
    /// # Errors
    /// An I/O error.
    fn length(&self) -> io::Result<u64>;
    /// Truncates the file; durable after [`DiskFile::sync`].
    ///
    /// # Errors
    /// An I/O error.
    fn truncate(&self, length: u64) -> io::Result<()>;
    /// Makes everything appended before durable (fdatasync).
    ///
    /// # Errors
    /// An I/O error. Durability is then unknown: never retry on the same file, stop the daemon.
    fn sync(&self) -> io::Result<()>;
}

/// The operating system's files.
#[derive(Debug, Clone, Copy, Default)]
pub struct RealDisk;

struct RealFile(fs::File);

impl Disk for RealDisk {
    fn create(&self, path: &Path) -> io::Result<Box<dyn DiskFile>> {
        let file = fs::OpenOptions::new().read(true).append(true).create_new(true).open(path)?;
        Ok(Box::new(RealFile(file)))
    }

    fn open(&self, path: &Path) -> io::Result<Box<dyn DiskFile>> {
        Ok(Box::new(RealFile(fs::OpenOptions::new().read(true).append(true).open(path)?)))
    }

    fn create_directory(&self, path: &Path) -> io::Result<()> {
        fs::create_dir_all(path)
    }

    fn list(&self, path: &Path) -> io::Result<Vec<PathBuf>> {
        let mut paths =
            fs::read_dir(path)?.map(|entry| entry.map(|entry| entry.path())).collect::<io::Result<Vec<_>>>()?;
        paths.retain(|path| path.is_file());
        paths.sort();
        Ok(paths)
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        fs::rename(from, to)
    }

    fn remove(&self, path: &Path) -> io::Result<()> {
        fs::remove_file(path)
    }

    fn sync_directory(&self, path: &Path) -> io::Result<()> {
        fs::File::open(path)?.sync_all()
    }

    fn free_bytes(&self, path: &Path) -> io::Result<u64> {
        let found = rustix::fs::statvfs(path)?;
        Ok(found.f_bavail.saturating_mul(found.f_frsize))
    }
}

impl DiskFile for RealFile {
    fn append(&self, bytes: &[u8]) -> io::Result<()> {
        (&self.0).write_all(bytes)
    }

    fn read_at(&self, position: u64, buffer: &mut [u8]) -> io::Result<()> {
        self.0.read_exact_at(buffer, position)
    }

    fn length(&self) -> io::Result<u64> {
        Ok(self.0.metadata()?.len())
    }

    fn truncate(&self, length: u64) -> io::Result<()> {
        self.0.set_len(length)
    }

    fn sync(&self) -> io::Result<()> {
        self.0.sync_data()
    }
}
