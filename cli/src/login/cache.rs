//! The file that holds one login's tokens, for its owner only.
//!
//! A write replaces the file, so a reader needs no lock. Each change needs the lock: an issuer that rotates refresh
//! tokens ends the login when it sees one twice.

use std::fs::{self, DirBuilder, File, OpenOptions, TryLockError};
use std::io::{self, ErrorKind, Write};
use std::os::unix::fs::{DirBuilderExt, OpenOptionsExt};
use std::path::PathBuf;
use std::time::{Duration, Instant};

use hanse_agent::invitation::secret;
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};

use super::issuer::Issuer;
use super::tokens::Tokens;
use crate::client::ClientError;

/// Below the user's home.
const DIRECTORY: &str = ".kube/cache/hanse-login";
const ID_CHARS: usize = 16;
/// Several times the timeout of a request to the issuer.
const LOCK_TIMEOUT: Duration = Duration::from_secs(120);
const LOOK_EVERY: Duration = Duration::from_millis(20);

pub(super) struct Cache {
    directory: PathBuf,
    id: String,
}

/// The content of the file. The issuer stays with its tokens, so that no later word of a server can redirect them.
#[derive(Serialize, Deserialize)]
pub(super) struct Session {
    pub(super) issuer: Issuer,
    pub(super) tokens: Tokens,
}

/// The right to change the file. It ends with this value, or with the process.
pub(super) struct Lock<'a> {
    cache: &'a Cache,
    _file: File,
}

pub(super) fn new_id() -> String {
    format!("{:x}", Sha256::digest(secret()))[..ID_CHARS].to_owned()
}

impl Cache {
    pub(super) fn of(id: &str) -> Result<Self, ClientError> {
        let refused = |why: &str| ClientError::Refused(why.to_owned());
        if id.len() != ID_CHARS || !id.bytes().all(|byte| byte.is_ascii_hexdigit()) {
            return Err(refused("that is no id of a login: delete the kubeconfig's user, and type `hanse login URL`"));
        }
        let home = std::env::home_dir().ok_or_else(|| refused("there is no home directory: set HOME"))?;
        Ok(Self { directory: home.join(DIRECTORY), id: id.to_owned() })
    }

    /// `None` if the file is missing or damaged.
    pub(super) fn load(&self) -> Result<Option<Session>, ClientError> {
        match fs::read(self.path("json")) {
            Ok(bytes) => Ok(serde_json::from_slice(&bytes).ok()),
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
            Err(source) => Err(ClientError::File { path: self.path("json"), source }),
        }
    }

    pub(super) fn lock(&self) -> Result<Lock<'_>, ClientError> {
        let (path, began) = (self.path("lock"), Instant::now());
        let lock = || {
            DirBuilder::new().recursive(true).mode(0o700).create(&self.directory)?;
            let file = OpenOptions::new().append(true).create(true).mode(0o600).open(&path)?;
            loop {
                match file.try_lock() {
                    Ok(()) => return Ok(file),
                    Err(TryLockError::Error(error)) => return Err(error),
                    Err(TryLockError::WouldBlock) if began.elapsed() < LOCK_TIMEOUT => std::thread::sleep(LOOK_EVERY),
                    Err(TryLockError::WouldBlock) => {
                        return Err(io::Error::other(
                            "another `hanse` has held it for 2 minutes: end that, or try again",
                        ));
                    }
                }
            }
        };
        let file = lock().map_err(|source| ClientError::File { path: path.clone(), source })?;
        Ok(Lock { cache: self, _file: file })
    }

    fn path(&self, extension: &str) -> PathBuf {
        self.directory.join(&self.id).with_extension(extension)
    }
}

impl Lock<'_> {
    pub(super) fn save(&self, session: &Session) -> Result<(), ClientError> {
        let path = self.cache.path("json");
        let save = || -> io::Result<()> {
            // Its mode is 0600.
            let mut file = tempfile::NamedTempFile::new_in(&self.cache.directory)?;
            file.write_all(&serde_json::to_vec(session)?)?;
            file.as_file().sync_all()?;
            file.persist(&path)?;
            Ok(())
        };
        save().map_err(|source| ClientError::File { path: path.clone(), source })
    }

    /// Leaves the lock's file, on which other processes may wait.
    pub(super) fn remove(self) -> Result<(), ClientError> {
        let path = self.cache.path("json");
        match fs::remove_file(&path) {
            Err(source) if source.kind() != ErrorKind::NotFound => Err(ClientError::File { path, source }),
            _ => Ok(()),
        }
    }
}
