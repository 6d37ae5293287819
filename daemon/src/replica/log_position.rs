//! Records the log's position beside the data directory, to detect a log that was rolled back.
//!
//! A voter whose disk was rolled back has forgotten votes and acknowledgements, like one whose disk is empty. The
//! daemon therefore writes the position at the start, every few seconds while the log grows, and at a graceful
//! shutdown. The next start rejects a log that ends before it. The file is outside the directory, because the directory
//! is what gets replaced, as a separate disk or as a restored copy. The position misses the last seconds before a
//! crash, and a rollback of the whole machine includes it. In those cases other daemons detect the rollback, as far as
//! they can.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use hanse_raft::group::Group;
use hanse_raft::status::LogPosition;
use serde::{Deserialize, Serialize};
use tokio::sync::watch;
use tokio::time::timeout;

use crate::config::Config;
use crate::keys::pki::{SECRET, write_file};
use crate::replica::first_start;

/// The position file exists but cannot be read or parsed.
#[derive(Debug, thiserror::Error)]
#[error(
    "{path} cannot be read: {why}: it tells how far this daemon's log had come; put back the file that was there, or, if you know \
     that {data} holds the newest data of this daemon, delete it",
    path = path.display(), data = data.display()
)]
pub(crate) struct PositionError {
    path: PathBuf,
    data: PathBuf,
    why: String,
}

/// The file's schema.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
struct PositionFile {
    log: u32,
    record: u64,
}

/// Reads the recorded position. Returns `None` if there is none or the first-start marker is missing, so that removing
/// both the data and the marker gives a fresh start.
///
/// # Errors
/// A [`PositionError`] if the file exists but cannot be read or parsed.
pub(crate) fn read(config: &Config) -> Result<Option<LogPosition>, PositionError> {
    let path = path(&config.data);
    let wrong = |why: String| PositionError { path: path.clone(), data: config.data.clone(), why };
    if !first_start::mark(config).exists() {
        return Ok(None);
    }
    let text = match fs::read_to_string(&path) {
        Ok(text) => text,
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
        Err(error) => return Err(wrong(error.to_string())),
    };
    let PositionFile { log, record } = toml::from_str(&text).map_err(|error| wrong(error.message().to_owned()))?;
    Ok(Some(LogPosition { log, record }))
}

/// Deletes the recorded position, before another log replaces the one that it describes.
///
/// # Errors
/// The file cannot be removed.
pub(crate) fn forget(data: &Path) -> io::Result<()> {
    match fs::remove_file(path(data)) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => Err(error),
        _ => Ok(()),
    }
}

/// Writes the position if it has changed since the last write. If the write fails, the daemon continues: the marker
/// beside the configuration still exists.
pub(crate) async fn note(data: &Path, group: &Group, written: &mut Option<LogPosition>) {
    let Some(position) = group.log_position().filter(|position| Some(*position) != *written) else { return };
    let path = path(data);
    let text = format!("{HEAD}log = {}\nrecord = {}\n", position.log, position.record);
    // A disk that hangs must not block the runtime.
    let noted = tokio::task::spawn_blocking(move || write_file(&path, text.as_bytes(), SECRET)).await;
    match noted {
        Ok(Ok(())) => {}
        Ok(Err(error)) if written.is_none() => {
            tracing::warn!(%error, "how far the log has come cannot be noted: an older copy of the data would not be found out");
        }
        Ok(Err(_)) | Err(_) => return,
    }
    *written = Some(position);
}

/// Records the position while the log grows, until `stop` is set.
pub(crate) async fn follow(config: Arc<Config>, group: Group, mut stop: watch::Receiver<bool>) {
    let mut written = None;
    loop {
        note(&config.data, &group, &mut written).await;
        if timeout(NOTE_EVERY, stop.wait_for(|stop| *stop)).await.is_ok() {
            return;
        }
    }
}

/// The position file: beside the data directory, and named after it.
fn path(data: &Path) -> PathBuf {
    let mut name = data.file_name().unwrap_or_default().to_owned();
    name.push(".position");
    data.with_file_name(name)
}

const HEAD: &str =
    "# How far the log of this daemon has come. One that ends before is an older copy, and is not started.\n";
const NOTE_EVERY: Duration = Duration::from_secs(5);

#[cfg(test)]
mod tests {
    use std::fs;

    use hanse_raft::status::LogPosition;

    use super::{HEAD, forget, path, read};
    use crate::replica::first_start;
    use crate::testing::config;

    #[test]
    fn the_position_counts_beside_the_mark_only_and_junk_is_refused() {
        let directory = tempfile::tempdir().unwrap();
        let mut config = config();
        (config.data, config.path) = (directory.path().join("data"), directory.path().join("hansed.toml"));
        let file = path(&config.data);
        assert_eq!(file, directory.path().join("data.position"));
        fs::write(&file, format!("{HEAD}log = 4294967295\nrecord = 18\n")).unwrap();
        assert_eq!(read(&config).unwrap(), None, "who takes data and mark away begins anew");
        first_start::note(&config);
        assert_eq!(read(&config).unwrap(), Some(LogPosition { log: u32::MAX, record: 18 }));
        for junk in [&b""[..], b"log = 1", b"log = -1\nrecord = 2", b"log = 1\nrecord = x", &[0xff, 0xfe]] {
            fs::write(&file, junk).unwrap();
            let refused = read(&config).unwrap_err().to_string();
            assert!(refused.contains("data.position cannot be read") && refused.contains("delete it"), "{refused}");
        }
        forget(&config.data).unwrap();
        forget(&config.data).unwrap();
        assert_eq!(read(&config).unwrap(), None);
    }
}
