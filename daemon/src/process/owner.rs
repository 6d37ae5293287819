//! Sets the ownership of files that root creates for a daemon that runs as another user.
//!
//! An administrator runs `hansed join`, `restore` and `recover` as root. systemd starts the daemon as its own user,
//! which could not read root's files.

use std::ffi::CStr;
use std::fs::{self, File};
use std::io;
use std::os::fd::{AsFd, BorrowedFd};
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::MetadataExt;
use std::path::Path;

use rustix::fs::{AtFlags, CWD, Dir, Mode, OFlags, chownat, fchown, openat};
use rustix::io::Errno;
use rustix::process::{Gid, Uid};

/// Recursively changes the owner of the path to the owner of its parent directory. Does nothing unless the caller is
/// root, the only user that can and needs to. Changes symlinks themselves and never follows them, because that user may
/// have planted them for root. Blocks.
///
/// # Errors
/// A system call fails.
pub(crate) fn give_to_owner_of_directory(path: &Path) -> io::Result<()> {
    give_to_owner_of(parent(path), path)
}

/// Gives one directory to the owner of its parent, not recursively, if root still owns it: a directory just created, or
/// the root of a new file system.
///
/// # Errors
/// A system call fails.
pub(crate) fn give_new_directory(path: &Path) -> io::Result<()> {
    let is_roots = fs::symlink_metadata(path)?.uid() == 0;
    let Some((user, group)) = owner_of(parent(path))?.filter(|_| is_roots) else { return Ok(()) };
    Ok(chownat(CWD, path, Some(user), Some(group), AtFlags::SYMLINK_NOFOLLOW)?)
}

/// Gives an open file, created at `path`, to the owner of its directory.
///
/// # Errors
/// A system call fails.
pub(crate) fn give_file(file: &File, path: &Path) -> io::Result<()> {
    match owner_of(parent(path))? {
        Some((user, group)) => Ok(fchown(file, Some(user), Some(group))?),
        None => Ok(()),
    }
}

/// Like [`give_to_owner_of_directory`], but to the owner of `directory`.
///
/// # Errors
/// A system call fails.
pub(crate) fn give_to_owner_of(directory: &Path, path: &Path) -> io::Result<()> {
    let Some(owner) = owner_of(directory)? else { return Ok(()) };
    let path = std::ffi::CString::new(path.as_os_str().as_bytes())?;
    Ok(give(CWD, &path, owner)?)
}

fn parent(path: &Path) -> &Path {
    path.parent().filter(|directory| !directory.as_os_str().is_empty()).unwrap_or(Path::new("."))
}

/// The directory's owner; `None` unless the caller is root.
fn owner_of(directory: &Path) -> io::Result<Option<(Uid, Gid)>> {
    if !rustix::process::geteuid().is_root() {
        return Ok(None);
    }
    let directory = fs::metadata(directory)?;
    Ok(Some((Uid::from_raw(directory.uid()), Gid::from_raw(directory.gid()))))
}

fn give(directory: BorrowedFd<'_>, name: &CStr, owner: (Uid, Gid)) -> Result<(), Errno> {
    chownat(directory, name, Some(owner.0), Some(owner.1), AtFlags::SYMLINK_NOFOLLOW)?;
    let flags = OFlags::RDONLY | OFlags::DIRECTORY | OFlags::NOFOLLOW | OFlags::CLOEXEC;
    let inner = match openat(directory, name, flags, Mode::empty()) {
        Err(Errno::NOTDIR | Errno::LOOP) => return Ok(()),
        opened => opened?,
    };
    for entry in Dir::read_from(&inner)? {
        let entry = entry?;
        if ![c".", c".."].contains(&entry.file_name()) {
            give(inner.as_fd(), entry.file_name(), owner)?;
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::os::unix::fs::{MetadataExt, chown, symlink};

    use super::give_to_owner_of_directory;

    #[test]
    #[ignore = "needs root"]
    fn what_root_makes_belongs_to_the_owner_of_its_directory() {
        assert!(rustix::process::geteuid().is_root(), "only root can give files away: run this test as root");
        let directory = tempfile::tempdir().unwrap();
        let inner = directory.path().join("data/log");
        fs::create_dir_all(&inner).unwrap();
        fs::write(inner.join("segment"), "").unwrap();
        let elsewhere = tempfile::tempdir().unwrap();
        symlink(elsewhere.path(), inner.join("link")).unwrap();
        chown(directory.path(), Some(4321), Some(4322)).unwrap();
        give_to_owner_of_directory(&directory.path().join("data")).unwrap();
        for path in [&inner, &inner.join("segment"), &directory.path().join("data")] {
            let found = fs::metadata(path).unwrap();
            assert_eq!((found.uid(), found.gid()), (4321, 4322), "{}", path.display());
        }
        assert_eq!(fs::metadata(elsewhere.path()).unwrap().uid(), 0, "a link leads to what is others'");
    }
}
