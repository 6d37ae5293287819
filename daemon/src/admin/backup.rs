//! Streams a backup to an administrator: the state at one linearizable point, encoded chunk by chunk as the client
//! reads it, while the group keeps running. The snapshot shares structure with the newest state, so a backup holds no
//! second copy in memory.
//!
//! The file format is that of `daemon/backup`. The body of a region's backup is a snapshot;
//! `daemon/store/src/backup.rs` encodes that of workspaces.

use std::io::{self, Write};
use std::sync::Arc;

use bytes::Bytes;
use hanse_backup::head::{Head, Subject};
use hanse_backup::writer::Writer;
use hanse_base::clock::Clock;
use hanse_base::id::ClusterId;
use hanse_raft::group::Group;
use hanse_store::home::Home;
use hanse_store::state::{ROOT, State};
use tokio::sync::mpsc;

use crate::admin::custody::kept_parcel;
use crate::config::Config;

/// The scope of a requested backup.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum BackupOptions {
    /// The region of the daemon that receives the request.
    Region,
    /// One workspace whose home is that region.
    Workspace {
        /// Path or id.
        path: String,
        /// Includes its descendants.
        recursive: bool,
    },
    /// The kept parcel with this id, as the backup of a workspace.
    Parcel(String),
}

/// A backup being streamed.
pub(crate) struct BackupStream {
    /// The file's header.
    pub(crate) head: Head,
    /// The paths of the topmost descendants that a recursive backup lacks: they live elsewhere, or are switching.
    pub(crate) left_out: Vec<String>,
    /// The file's chunks, or the error that ended it early.
    pub(crate) chunks: mpsc::Receiver<io::Result<Bytes>>,
}

/// Creates backups of this daemon's group.
pub(crate) struct Backups {
    /// Names the federation and the region.
    pub(crate) config: Arc<Config>,
    /// Supplies the log position.
    pub(crate) group: Group,
    /// The local group's state.
    pub(crate) home: Arc<dyn Home>,
    /// Supplies the timestamp.
    pub(crate) clock: Arc<dyn Clock>,
}

impl Backups {
    /// Starts a backup of a state that contains every write acknowledged before the call.
    ///
    /// # Errors
    /// The linearizable read fails, or the workspace is unknown or has another home. The message says what
    /// to do.
    pub(crate) async fn begin(&self, options: BackupOptions) -> Result<BackupStream, String> {
        let state = self.home.read_linearizable().await.map_err(|error| {
            format!("the region cannot be read: {error}: try again when `hanse status` shows a leader")
        })?;
        // Read after the state, so that a restored group starts after every entry that the state may contain.
        let raft = self.group.status();
        let (subject, clusters) = subject(&state, options)?;
        let is_recursive = matches!(subject, Subject::Workspace { recursive: true, .. });
        let children = clusters.iter().flatten().filter(|_| is_recursive).flat_map(|id| state.tree().children(id));
        let left_out: Vec<String> =
            children.filter(|(_, id)| state.cluster(id).is_none()).map(|(_, id)| state.tree().path_or_id(id)).collect();
        let head = Head {
            federation: self.config.federation.clone(),
            region: self.config.region.to_string(),
            group: self.home.group().to_string(),
            revision: state.revision().0,
            time_ms: self.clock.wall_ms(),
            daemon_version: env!("CARGO_PKG_VERSION").to_owned(),
            term: raft.term.0,
            index: raft.applied.map_or(0, |index| index.0),
            workspaces: clusters.as_ref().map_or_else(|| state.clusters().count(), Vec::len) as u64,
            objects: match &clusters {
                None => state.objects(),
                Some(clusters) => clusters.iter().map(|cluster| state.saved_objects(cluster)).sum(),
            },
            subject,
        };
        let (sender, chunks) = mpsc::channel(CHUNKS_WAITING_MAX);
        let (written, snapshot) = (head.clone(), Arc::clone(&state));
        // The thread ends when the file is complete or the receiver is dropped.
        drop(tokio::task::spawn_blocking(move || write(&snapshot, &written, clusters.as_deref(), sender)));
        Ok(BackupStream { head, left_out, chunks })
    }
}

/// Resolves the backup's subject and its logical clusters; `None` for a whole region.
fn subject(state: &State, options: BackupOptions) -> Result<(Subject, Option<Vec<ClusterId>>), String> {
    let (path, recursive) = match options {
        BackupOptions::Region => return Ok((Subject::Region, None)),
        BackupOptions::Workspace { path, recursive } => (path, recursive),
        BackupOptions::Parcel(cluster) => {
            let (id, _) = kept_parcel(state, &cluster)?;
            let path = state.tree().path(&id).unwrap_or_else(|| cluster.clone());
            return Ok((Subject::Workspace { path, cluster, recursive: false }, Some(vec![id])));
        }
    };
    let unknown = || format!("there is no workspace {path}: look at `hanse tree` for those that are");
    let cluster = state.resolve(&path).ok_or_else(unknown)?;
    if cluster.as_str() == ROOT && recursive {
        return Err(
            "root is backed up without the workspaces below it: leave --recursive out, or type `hanse backup region`"
                .to_owned(),
        );
    }
    if state.cluster(&cluster).is_none() {
        if let Some(heir) = state.custody(&cluster).and_then(|custody| custody.heir.as_ref()) {
            return Err(format!("{path} is on its way to region {heir}: back it up there when it has arrived"));
        }
        let home = state.home_of(&cluster).map_or("another region", |group| group.as_str());
        return Err(format!("{path} is at home in {home}: ask a daemon there, with --region {home} or --socket PATH"));
    }
    let clusters = state.clusters_from(&cluster, recursive);
    let path = state.tree().path(&cluster).unwrap_or(path);
    Ok((Subject::Workspace { path, cluster: cluster.to_string(), recursive }, Some(clusters)))
}

fn write(state: &State, head: &Head, clusters: Option<&[ClusterId]>, sender: mpsc::Sender<io::Result<Bytes>>) {
    let chunks = ChunkWriter { sender: sender.clone(), chunk: Vec::with_capacity(CHUNK_BYTES) };
    let written = Writer::new(chunks, head).and_then(|mut writer| {
        match clusters {
            None => state.write(&mut writer)?,
            Some(clusters) => state.write_clusters(clusters, &mut writer)?,
        }
        writer.finish()
    });
    if let Err(error) = written {
        // A receiver that is gone needs no error.
        drop(sender.blocking_send(Err(error)));
    }
}

/// A writer that sends its bytes to a channel in chunks.
struct ChunkWriter {
    sender: mpsc::Sender<io::Result<Bytes>>,
    chunk: Vec<u8>,
}

impl Write for ChunkWriter {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let taken = bytes.len().min(CHUNK_BYTES - self.chunk.len());
        self.chunk.extend_from_slice(&bytes[..taken]);
        if self.chunk.len() == CHUNK_BYTES {
            self.flush()?;
        }
        Ok(taken)
    }

    fn flush(&mut self) -> io::Result<()> {
        if self.chunk.is_empty() {
            return Ok(());
        }
        let chunk = std::mem::replace(&mut self.chunk, Vec::with_capacity(CHUNK_BYTES));
        let gone = |_gone| io::Error::new(io::ErrorKind::BrokenPipe, "nobody takes the backup");
        self.sender.blocking_send(Ok(Bytes::from(chunk))).map_err(gone)
    }
}

/// Size of one chunk.
const CHUNK_BYTES: usize = 256 * 1024;
/// Chunks queued for the client; the writer blocks while the queue is full.
const CHUNKS_WAITING_MAX: usize = 4;
