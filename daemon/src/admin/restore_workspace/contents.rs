//! Reads the backup of a workspace. Reading blocks.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::BufReader;
use std::path::{Path, PathBuf};

use bytes::Bytes;
use hanse_api_revocation::backup_filter::{BackupFilter, Taken};
use hanse_api_workspace::restore::Rank;
use hanse_api_workspace::restore::effects::Effects;
use hanse_api_workspace::restore::grants::Grants;
use hanse_api_workspace::restore::identities::Identities;
use hanse_backup::head::Head;
use hanse_backup::reader::{Reader, verify};
use hanse_base::id::{ClusterId, GroupId, Revision};
use hanse_store::backup::{ClusterReader, Saved, SavedCluster};
use hanse_store::growth::charge::arriving;
use hanse_store::key::Key;
use hanse_store::state::State;
use tokio::sync::mpsc;

use super::{CONTENT_BYTES_MAX, WORKSPACES_MAX};

/// A summary of a backup file that has been read completely and verified.
pub(super) struct Contents {
    pub(super) head: Head,
    pub(super) digest: [u8; 32],
    /// What its objects take, as if they shared no text.
    pub(super) memory_bytes: u64,
    pub(super) clusters: Vec<SavedCluster>,
    pub(super) uids: BTreeMap<ClusterId, Vec<Box<str>>>,
    pub(super) identities: Identities,
    pub(super) grants: Grants,
    pub(super) effects: Effects,
    pub(super) source: Source,
}

/// A backup's file, and what is newer than its objects.
pub(super) struct Source {
    pub(super) file: PathBuf,
    pub(super) filter: BackupFilter,
}

/// Verifies a whole file, and collects its logical clusters and the uids of its objects. Blocks.
pub(super) fn contents(path: &Path, state: &State, regions: &[GroupId]) -> Result<Contents, String> {
    let open = || File::open(path).map(BufReader::new).map_err(|error| error.to_string());
    let (head, whole) = verify(open()?).map_err(|error| error.to_string())?;
    let taken = Taken { group: &head.group, revision: Revision(head.revision), time_ms: head.time_ms };
    let mut filter = BackupFilter::new(state, regions, taken);
    let mut effects = Effects::default();
    let (mut clusters, mut identities, mut grants) = (Vec::new(), Identities::default(), Grants::default());
    let mut uids: BTreeMap<ClusterId, Vec<Box<str>>> = BTreeMap::new();
    let (reader, _) = Reader::new(open()?).map_err(|error| error.to_string())?;
    let mut reader = ClusterReader::new(reader).map_err(|error| error.to_string())?;
    let (mut content_bytes, mut object_bytes) = (0, 0);
    while let Some(saved) = reader.next_saved().map_err(|error| error.to_string())? {
        match saved {
            Saved::Cluster(cluster) => {
                content_bytes += cluster.content.len();
                clusters.push(cluster);
            }
            Saved::Object { key, bytes } => {
                let object: Uid = serde_json::from_slice(&bytes).map_err(|error| format!("an object: {error}"))?;
                let uid = object.metadata.uid.filter(|uid| !uid.is_empty());
                uids.entry(key.cluster()).or_default().extend(uid.map(String::into_boxed_str));
                object_bytes += bytes.len() as u64;
                identities.note(&key, &bytes);
                effects.note(&key, &bytes);
                grants.note(&key, &filter.note(&key, &bytes));
            }
        }
        if clusters.len() > WORKSPACES_MAX || content_bytes > CONTENT_BYTES_MAX {
            return Err(format!(
                "the backup holds more workspaces than can be made in one commit ({WORKSPACES_MAX}, {CONTENT_BYTES_MAX} bytes): \
                 take backups of its parts"
            ));
        }
    }
    let source = Source { file: path.to_owned(), filter };
    let memory_bytes = arriving(head.objects, object_bytes);
    Ok(Contents { head, digest: whole.sha256, memory_bytes, clusters, uids, identities, grants, effects, source })
}

/// Deserializes only the uid of an object.
#[derive(serde::Deserialize)]
struct Uid {
    #[serde(default)]
    metadata: UidMetadata,
}

#[derive(Default, serde::Deserialize)]
struct UidMetadata {
    #[serde(default)]
    uid: Option<String>,
}

/// Reads the objects of one rank. Blocks.
pub(super) fn objects(path: &Path, rank: Rank, sender: &mpsc::Sender<(Key, Bytes)>) -> Result<(), String> {
    let file = File::open(path).map_err(|error| error.to_string())?;
    let (reader, _) = Reader::new(BufReader::new(file)).map_err(|error| error.to_string())?;
    let mut reader = ClusterReader::new(reader).map_err(|error| error.to_string())?;
    while let Some(saved) = reader.next_saved().map_err(|error| error.to_string())? {
        if let Saved::Object { key, bytes } = saved
            && Rank::of(&key) == rank
            && sender.blocking_send((key, bytes)).is_err()
        {
            return Ok(());
        }
    }
    Ok(())
}
