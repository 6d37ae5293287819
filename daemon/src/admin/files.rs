//! File transfers over the admin socket or `/admin`: backup downloads, and uploads of backups to restore a workspace from.

use std::fs;
use std::io;
use std::path::PathBuf;

use bytes::Bytes;
use hanse_base::net::BoxFuture;
use serde_json::{Value, json};
use tokio::io::{AsyncRead, AsyncWrite, AsyncWriteExt};
use tokio::sync::Mutex;

use crate::admin::backup::{BackupOptions, BackupStream, Backups};
use crate::admin::frames;
use crate::admin::restore_workspace::{RestoreOptions, Restorer};

/// Serves downloads and uploads.
pub(crate) struct Files {
    backups: Backups,
    restorer: Restorer,
    /// Holds an uploaded file until it has been read.
    directory: PathBuf,
    /// Held during an upload. Uploads run one at a time, so that they do not fill the disk.
    bringing: Mutex<()>,
}

impl Files {
    /// Stores uploads in `directory`, which nothing else may use.
    pub(crate) fn new(backups: Backups, restorer: Restorer, directory: PathBuf) -> Self {
        Self { backups, restorer, directory, bringing: Mutex::new(()) }
    }

    /// Sends a backup: one line with its header, then its bytes in frames. If the backup cannot start, sends one line
    /// with the error. Returns the last line.
    ///
    /// # Errors
    /// The client has disconnected or stopped reading.
    pub(crate) async fn give(
        &self,
        options: BackupOptions,
        output: &mut (impl AsyncWrite + Unpin),
    ) -> io::Result<Value> {
        match self.backups.begin(options).await {
            Ok(BackupStream { head, left_out, mut chunks }) => {
                let head = serde_json::to_value(head).map_err(io::Error::other)?;
                line(output, json!({"head": head, "left_out": left_out})).await?;
                frames::send(output, &mut chunks).await
            }
            Err(why) => line(output, json!({ "error": why })).await,
        }
    }

    /// Signals readiness, receives the file, restores the workspace in it, and sends and returns the result.
    ///
    /// # Errors
    /// The client has disconnected.
    pub(crate) async fn take(
        &self,
        (to, options): (&str, &RestoreOptions),
        unready: BoxFuture<'_, Option<String>>,
        input: &mut (impl AsyncRead + Unpin),
        output: &mut (impl AsyncWrite + Unpin),
    ) -> io::Result<Value> {
        let Ok(bringing) = self.bringing.try_lock() else {
            return line(output, json!({"error": "another workspace is being restored here: wait until it is done"}))
                .await;
        };
        let path = match self.place() {
            Ok(path) => path,
            Err(error) => {
                let why = format!("{} cannot be used: {error}: free some space there", self.directory.display());
                return line(output, json!({ "error": why })).await;
            }
        };
        line(output, json!({"ready": true})).await?;
        let response = match frames::receive(input, &path, FILE_BYTES_MAX).await {
            Ok(()) => self.restorer.restore(path.clone(), to, options, unready).await,
            Err(error) => Err(format!("the file did not arrive: {error}")),
        };
        // A file that cannot be removed now is removed before the next upload.
        fs::remove_file(&path).unwrap_or_default();
        // The client may begin its next upload as soon as it has the response.
        drop(bringing);
        line(output, response.unwrap_or_else(|why| json!({ "error": why }))).await
    }

    /// Empties the upload directory and returns the path for one file.
    fn place(&self) -> io::Result<PathBuf> {
        fs::create_dir_all(&self.directory)?;
        for left in fs::read_dir(&self.directory)? {
            fs::remove_file(left?.path())?;
        }
        Ok(self.directory.join("incoming.backup"))
    }
}

async fn line(output: &mut (impl AsyncWrite + Unpin), value: Value) -> io::Result<Value> {
    frames::in_time(output.write_all(&Bytes::from(format!("{value}\n")))).await?;
    frames::in_time(output.flush()).await?;
    Ok(value)
}

/// Size limit of an uploaded workspace backup: a group's limit for staged objects, plus the file's overhead.
const FILE_BYTES_MAX: u64 = 2 << 30;
