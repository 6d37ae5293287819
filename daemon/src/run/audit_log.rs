//! Opens the audit log that the configuration names, and writes and rotates its file.

use std::fs::{self, File, OpenOptions};
use std::io::{self, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use bytes::Bytes;
use hanse_api_authn::config_file::kubeconfig;
use hanse_api_server::audit::Audit;
use hanse_api_server::audit::policy::Policy;
use hanse_api_server::audit::queue::{Sink, SinkError};
use hanse_api_server::audit::webhook::Webhook;
use hanse_base::net::BoxFuture;

use crate::config::audit::{self, AuditFile};
use crate::keys::pki::{PkiError, SECRET, read_file, unusable};

/// Reads the audit policy, creates the sinks, and checks that the log file can be written.
///
/// # Errors
/// A file cannot be read, used or written.
pub(super) fn open(config: &audit::Audit) -> Result<Arc<Audit>, PkiError> {
    let policy = policy(config)?;
    for doubt in policy.doubts() {
        tracing::warn!(file = %config.policy.display(), doubt, "the audit policy may not do what you mean");
    }
    let mut sinks: Vec<Box<dyn Sink>> = Vec::new();
    if let Some(file) = &config.file {
        for_appending(&file.path).map_err(|source| PkiError::Disk { path: file.path.clone(), source })?;
        sinks.push(Box::new(file.clone()));
    }
    if let Some(path) = &config.webhook {
        let endpoint = kubeconfig::endpoint(&read_file(path)?, path).map_err(|source| unusable(path, source))?;
        sinks.push(Box::new(Webhook::new(endpoint)));
    }
    Ok(Arc::new(Audit::new(policy, sinks, config.overflow)))
}

/// Reads the audit policy.
///
/// # Errors
/// The file cannot be read or used.
pub(super) fn policy(config: &audit::Audit) -> Result<Policy, PkiError> {
    Policy::parse(&read_file(&config.policy)?).map_err(|source| unusable(&config.policy, source))
}

impl Sink for AuditFile {
    fn name(&self) -> &'static str {
        "file"
    }

    fn write(&self, lines: Vec<Bytes>) -> BoxFuture<'_, Result<(), SinkError>> {
        let file = self.clone();
        Box::pin(async move {
            let written = tokio::task::spawn_blocking(move || append(&file, &lines.concat())).await;
            written.unwrap_or_else(|error| Err(error.into())).map_err(|error| SinkError::Unavailable(error.to_string()))
        })
    }
}

/// Opens the file for each batch, so that another program may move it away.
fn append(log: &AuditFile, lines: &[u8]) -> io::Result<()> {
    let mut file = for_appending(&log.path)?;
    let mut length = file.metadata()?.len();
    if length > 0 && length + lines.len() as u64 > log.bytes_max {
        rotate(log)?;
        (file, length) = (for_appending(&log.path)?, 0);
    }
    // The batch is retried, so a full disk must not leave a partial one behind.
    file.write_all(lines).inspect_err(|_| drop(file.set_len(length)))
}

fn rotate(log: &AuditFile) -> io::Result<()> {
    let numbered = |number: u8| {
        let mut name = log.path.clone().into_os_string();
        name.push(format!(".{number}"));
        PathBuf::from(name)
    };
    // Shift only up to the first gap, so that a failing rotation that is retried does not push out all files.
    let free = (1..log.kept).find(|number| !numbered(*number).exists()).unwrap_or(log.kept);
    (1..free).rev().try_for_each(|number| fs::rename(numbered(number), numbered(number + 1)))?;
    fs::rename(&log.path, numbered(1))
}

fn for_appending(path: &Path) -> io::Result<File> {
    OpenOptions::new().append(true).create(true).mode(SECRET).open(path)
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt;

    use super::*;

    #[test]
    fn a_full_file_is_rotated_and_the_oldest_is_dropped() {
        let directory = tempfile::tempdir().unwrap();
        let log = AuditFile { path: directory.path().join("a.log"), bytes_max: 4, kept: 2 };
        (1..=9).for_each(|number| append(&log, format!("{number}\n").as_bytes()).unwrap());
        let read = |name| fs::read_to_string(directory.path().join(name)).unwrap_or_default();
        assert_eq!(["a.log", "a.log.1", "a.log.2", "a.log.3"].map(read), ["9\n", "7\n8\n", "5\n6\n", ""]);
        assert_eq!(fs::metadata(&log.path).unwrap().permissions().mode() & 0o777, 0o600);
    }
}
