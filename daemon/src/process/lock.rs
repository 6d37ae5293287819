//! Lock files: `up.lock` of a directory, `hansed.pid` of a daemon.
//!
//! The lock is a POSIX record lock, so it ends with its process whatever happens, and any process can query the holder
//! without taking it. The process id in the file is only for people; no decision depends on it.

use std::fs::File;
use std::io::{self, Write};
use std::os::unix::fs::{MetadataExt, OpenOptionsExt};
use std::path::{Path, PathBuf};
use std::thread::sleep;
use std::time::{Duration, Instant};

use rustix::fs::{FlockOperation, OFlags};
use rustix::io::Errno;
use rustix::process::{Flock, FlockType, Pid};

use crate::process::owner;

/// A lock that this process holds until it ends. The process must not open the file elsewhere: closing any descriptor
/// of it releases the lock.
#[derive(Debug)]
pub(crate) struct ProcessLock {
    _file: File,
    path: PathBuf,
}

impl Drop for ProcessLock {
    /// Removes the file, because a stale pid could later belong to another process.
    fn drop(&mut self) {
        drop(std::fs::remove_file(&self.path));
    }
}

/// The reason why the lock cannot be taken.
#[derive(Debug, thiserror::Error)]
pub(crate) enum LockError {
    /// Another process has it.
    #[error("process {pid} holds {path}: this daemon runs: stop it first", path = path.display())]
    Held {
        /// The file.
        path: PathBuf,
        /// The holder's pid; 0 if the system does not report it.
        pid: i32,
    },
    /// The file cannot be opened or written.
    #[error("{path} cannot be written: {source}: correct pid_file in the configuration, or the permissions", path = path.display())]
    Disk {
        /// The file.
        path: PathBuf,
        /// The I/O error.
        source: io::Error,
    },
}

impl ProcessLock {
    /// Takes the lock and writes this process's id into the file. Blocks for up to [`GOING_MAX`] while another process
    /// holds it, because a process that was just killed releases it only once the kernel has cleaned it up.
    ///
    /// # Errors
    /// A [`LockError`] if another process keeps the lock, or the file cannot be opened or written.
    pub(crate) fn take(path: &Path) -> Result<Self, LockError> {
        let disk = |source: io::Error| LockError::Disk { path: path.to_owned(), source };
        let mut file = open(path).map_err(disk)?;
        let begin = Instant::now();
        loop {
            match rustix::fs::fcntl_lock(&file, FlockOperation::NonBlockingLockExclusive) {
                // The previous holder has removed the file that this process was waiting on.
                Ok(()) if file.metadata().map_err(disk)?.nlink() == 0 => file = open(path).map_err(disk)?,
                Ok(()) => break,
                Err(Errno::AGAIN | Errno::ACCESS) if begin.elapsed() < GOING_MAX => sleep(LOOK_EVERY),
                Err(Errno::AGAIN | Errno::ACCESS) => {
                    let pid = holder_of(&file).map_err(disk)?.map_or(0, Pid::as_raw_pid);
                    return Err(LockError::Held { path: path.to_owned(), pid });
                }
                Err(error) => return Err(disk(error.into())),
            }
        }
        owner::give_file(&file, path).map_err(disk)?;
        file.set_len(0).map_err(disk)?;
        writeln!(file, "{}", std::process::id()).map_err(disk)?;
        Ok(Self { _file: file, path: path.to_owned() })
    }

    /// The process that holds the lock at the path, if any.
    ///
    /// # Errors
    /// The file is there and cannot be opened.
    pub(crate) fn holder(path: &Path) -> io::Result<Option<Pid>> {
        match File::open(path) {
            Ok(file) => holder_of(&file),
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
            Err(error) => Err(error),
        }
    }

    /// Returns the holder, but first waits for it to exit, blocking as [`ProcessLock::take`] does.
    ///
    /// # Errors
    /// As for [`ProcessLock::holder`].
    pub(crate) fn lasting_holder(path: &Path) -> io::Result<Option<Pid>> {
        let begin = Instant::now();
        loop {
            match Self::holder(path)? {
                Some(_) if begin.elapsed() < GOING_MAX => sleep(LOOK_EVERY),
                holder => return Ok(holder),
            }
        }
    }
}

/// Does not follow symlinks: root may be opening the file in a directory where the daemon's user could have planted
/// one.
fn open(path: &Path) -> io::Result<File> {
    let mut options = std::fs::OpenOptions::new();
    options.read(true).write(true).create(true).truncate(false).mode(0o600);
    options.custom_flags(i32::from_ne_bytes(OFlags::NOFOLLOW.bits().to_ne_bytes())).open(path)
}

fn holder_of(file: &File) -> io::Result<Option<Pid>> {
    Ok(rustix::process::fcntl_getlk(file, &Flock::from(FlockType::WriteLock))?.and_then(|lock| lock.pid))
}

/// How long a killed process may take to exit.
const GOING_MAX: Duration = Duration::from_secs(2);
const LOOK_EVERY: Duration = Duration::from_millis(10);

#[cfg(test)]
mod tests {
    use super::ProcessLock;

    #[test]
    fn a_link_in_the_place_of_the_lock_is_not_followed() {
        let directory = tempfile::tempdir().unwrap();
        let (path, other) = (directory.path().join("hansed.pid"), directory.path().join("other"));
        std::fs::write(&other, "precious").unwrap();
        std::os::unix::fs::symlink(&other, &path).unwrap();
        assert!(ProcessLock::take(&path).is_err());
        assert_eq!(std::fs::read_to_string(&other).unwrap(), "precious");
    }

    #[test]
    fn a_lock_writes_the_process_id_and_nobody_holds_a_file_that_is_not_there() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("hansed.pid");
        assert_eq!(ProcessLock::holder(&path).unwrap(), None);
        std::fs::write(&path, "4294967296 and more\n").unwrap();
        let _lock = ProcessLock::take(&path).unwrap();
        assert_eq!(std::fs::read_to_string(&path).unwrap(), format!("{}\n", std::process::id()));
    }
}
