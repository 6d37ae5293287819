//! Keeps data and keys accessible to their owner only, whatever the umask is or was.

use std::fs::{self, Permissions};
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::path::Path;

use hanse_raft::directories::{log_directory, snapshot_directory};
use rustix::fs::Mode;
use rustix::process::{geteuid, umask};

use crate::config::Config;

const OTHERS: u32 = 0o077;

/// From now on this process creates files, directories and sockets for its own user only.
pub(crate) fn restrict_new_files() {
    umask(Mode::from_raw_mode(OTHERS));
}

/// Removes group and other permissions from the data and the keys, and logs each change. Blocks.
pub(crate) fn repair(config: &Config) {
    let Config { data, api, peers, .. } = config;
    let authority = peers.authority.as_ref().map(|files| &files.key);
    let optional = api.service_account_key.iter().chain(&config.encryption_keys).chain(authority);
    [data, &api.key, &api.tokens, &peers.key].into_iter().chain(optional).for_each(|path| restrict(path));
    for directory in [log_directory(data), snapshot_directory(data)] {
        restrict(&directory);
        fs::read_dir(directory).into_iter().flatten().flatten().for_each(|entry| restrict(&entry.path()));
    }
}

/// Removes group and other permissions from the shared keys and the kubeconfig of `hansed up`. Blocks.
pub(crate) fn repair_shared(directory: &Path) {
    let files = fs::read_dir(directory.join("pki")).into_iter().flatten().flatten().map(|entry| entry.path());
    let keys = files.filter(|path| path.extension().is_some_and(|extension| extension == "key"));
    keys.chain([directory.join("kubeconfig")]).for_each(|path| restrict(&path));
}

/// Another user's file stays as it is: its mode may be what lets this daemon read it.
fn restrict(path: &Path) {
    let own =
        fs::metadata(path).ok().filter(|file| file.uid() == geteuid().as_raw() && (file.is_file() || file.is_dir()));
    let Some(mode) = own.map(|file| file.mode()).filter(|mode| mode & OTHERS != 0) else { return };
    match fs::set_permissions(path, Permissions::from_mode(mode & !OTHERS)) {
        Ok(()) => tracing::warn!(path = %path.display(), "others had access: it is for its owner only now"),
        Err(error) => {
            tracing::warn!(path = %path.display(), %error, "others have access: correct that with `chmod go=`")
        }
    }
}
