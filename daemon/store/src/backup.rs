//! Encodes and decodes the body of a workspace backup. (The body of a region backup is a snapshot.)
//!
//! ```text
//! "hanse workspace" 1 | length record | length record | ...    lengths: four bytes, little endian; records: postcard
//! a cluster, its objects, the next cluster, ..., end: parents before their children
//! ```
//! The reader treats the input as untrusted: every length has a limit.

use std::io::{self, Read, Write};

use bytes::Bytes;
use hanse_base::id::ClusterId;

use crate::key::Key;
use crate::snapshot::SnapshotError;
use crate::state::{ROOT, State};
use crate::transit::{DOORS, PARCEL_PREFIX};
use crate::txn::TXN_BYTES_MAX;
use crate::workspace::WORKSPACES;

/// A logical cluster of a backup.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SavedCluster {
    /// Its id.
    pub id: ClusterId,
    /// Its parent at the time of the backup. `root` names itself.
    pub parent: ClusterId,
    /// Its name under that parent.
    pub name: String,
    /// Its row's content: the Workspace object as JSON, without the fields that each region adds.
    pub content: Bytes,
}

/// One record of a backup.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Saved {
    /// A logical cluster; its objects follow.
    Cluster(SavedCluster),
    /// An object of the most recent `Cluster` record.
    Object {
        /// The object's key at the time of the backup.
        key: Key,
        /// The object as JSON, with its revision.
        bytes: Bytes,
    },
}

mod v1 {
    use serde::{Deserialize, Serialize};

    pub(super) const VERSION: u8 = 1;

    #[derive(Debug, Serialize, Deserialize)]
    pub(super) enum Record<'a> {
        Cluster {
            id: &'a str,
            parent: &'a str,
            name: &'a str,
            #[serde(with = "serde_bytes_slice", borrow)]
            content: &'a [u8],
        },
        Object {
            resource: &'a str,
            namespace: &'a str,
            name: &'a str,
            #[serde(with = "serde_bytes_slice", borrow)]
            bytes: &'a [u8],
        },
        End {
            clusters: u64,
            objects: u64,
        },
    }

    /// Serializes a slice as a byte string, not as a sequence of numbers.
    mod serde_bytes_slice {
        use serde::{Deserialize, Deserializer, Serializer};

        pub(super) fn serialize<S: Serializer>(bytes: &[u8], serializer: S) -> Result<S::Ok, S::Error> {
            serializer.serialize_bytes(bytes)
        }

        pub(super) fn deserialize<'de, D: Deserializer<'de>>(deserializer: D) -> Result<&'de [u8], D::Error> {
            <&[u8]>::deserialize(deserializer)
        }
    }
}

impl State {
    /// Returns `top` and, with `below`, its descendants that are at home here, parents before children. Omits subtrees
    /// below a workspace that is at home elsewhere.
    #[must_use]
    pub fn clusters_from(&self, top: &ClusterId, below: bool) -> Vec<ClusterId> {
        let mut found: Vec<ClusterId> = self.clusters.contains_key(top).then(|| top.clone()).into_iter().collect();
        let mut next = 0;
        while below && next < found.len() {
            let children = self.tree.children(&found[next]).map(|(_, child)| child.clone());
            let here: Vec<ClusterId> = children.filter(|child| self.clusters.contains_key(child)).collect();
            found.extend(here);
            next += 1;
        }
        found
    }

    /// Whether a logical cluster is at home here, or a whole parcel.
    #[must_use]
    pub fn has_objects_of(&self, id: &ClusterId) -> bool {
        self.clusters.contains_key(id) || self.parcel_row(id).is_some()
    }

    /// The number of objects in a backup of the logical cluster: all except its children's Workspace objects, which are
    /// projected from the tree.
    #[must_use]
    pub fn saved_objects(&self, cluster: &ClusterId) -> u64 {
        self.saved_keys(cluster).count() as u64
    }

    /// Writes the logical clusters, whose order must be that of [`State::clusters_from`].
    ///
    /// # Errors
    /// The write fails, or a logical cluster is neither at home here nor a parcel.
    pub fn write_clusters(&self, clusters: &[ClusterId], output: &mut dyn Write) -> io::Result<()> {
        output.write_all(MAGIC)?;
        output.write_all(&[v1::VERSION])?;
        let mut records = Records { output, buffer: Vec::new() };
        let mut objects = 0;
        for id in clusters {
            let Some(saved) = self.saved_cluster(id) else {
                return Err(io::Error::new(io::ErrorKind::NotFound, format!("{id} is not a workspace of this group")));
            };
            let (parent, name, content) = (saved.parent.as_str(), saved.name.as_str(), &*saved.content);
            records.write(&v1::Record::Cluster { id: id.as_str(), parent, name, content })?;
            for key in self.saved_keys(id) {
                let Some(object) = self.objects.get(key) else { continue };
                let [resource, _, namespace, name] = key.parts();
                let resource = resource.strip_prefix(PARCEL_PREFIX).unwrap_or(resource);
                records.write(&v1::Record::Object { resource, namespace, name, bytes: &object.bytes() })?;
                objects += 1;
            }
        }
        records.write(&v1::Record::End { clusters: clusters.len() as u64, objects })
    }

    /// The record of a workspace that is at home here, or of a parcel.
    fn saved_cluster(&self, id: &ClusterId) -> Option<SavedCluster> {
        let (parent, name, content) = if id.as_str() == ROOT {
            self.has_objects_of(id).then(|| (id.clone(), ROOT.to_owned(), Bytes::from_static(b"{}")))?
        } else if self.clusters.contains_key(id) {
            let node = self.tree.get(id)?;
            (node.parent.clone()?, node.name.to_string(), node.row.content.unpack())
        } else {
            let mut row = self.parcel_row(id)?;
            let placement = row.placements.pop()?;
            (placement.parent, placement.name.to_string(), row.content.unpack())
        };
        Some(SavedCluster { id: id.clone(), parent, name, content })
    }

    fn saved_keys<'a>(&'a self, cluster: &'a ClusterId) -> impl Iterator<Item = &'a Key> {
        self.cluster_content(cluster, None).filter(|key| match key.resource().strip_prefix(PARCEL_PREFIX) {
            Some(resource) => DOORS.contains(&resource),
            None => key.resource() != WORKSPACES,
        })
    }
}

struct Records<'a> {
    output: &'a mut dyn Write,
    buffer: Vec<u8>,
}

impl Records<'_> {
    fn write(&mut self, record: &v1::Record<'_>) -> io::Result<()> {
        self.buffer.clear();
        self.buffer = postcard::to_extend(record, std::mem::take(&mut self.buffer)).map_err(io::Error::other)?;
        let length = u32::try_from(self.buffer.len()).map_err(io::Error::other)?;
        self.output.write_all(&length.to_le_bytes())?;
        self.output.write_all(&self.buffer)
    }
}

/// Reads the logical clusters of a backup, one record at a time.
#[derive(Debug)]
pub struct ClusterReader<R> {
    input: R,
    buffer: Vec<u8>,
    cluster: Option<ClusterId>,
    clusters: u64,
    objects: u64,
    is_ended: bool,
}

impl<R: Read> ClusterReader<R> {
    /// Reads the header.
    ///
    /// # Errors
    /// [`SnapshotError`]: the read fails, the input is not a workspace backup, or its version is unknown.
    pub fn new(mut input: R) -> Result<Self, SnapshotError> {
        let mut start = [0; MAGIC.len() + 1];
        input.read_exact(&mut start)?;
        let [magic @ .., version] = start;
        if magic != *MAGIC {
            return Err(SnapshotError::Foreign);
        }
        if version != v1::VERSION {
            return Err(SnapshotError::Version(version));
        }
        Ok(Self { input, buffer: Vec::new(), cluster: None, clusters: 0, objects: 0, is_ended: false })
    }

    /// Returns the next cluster or object; `None` at the end.
    ///
    /// # Errors
    /// [`SnapshotError`]: the read fails, or a record is damaged or missing.
    pub fn next_saved(&mut self) -> Result<Option<Saved>, SnapshotError> {
        if self.is_ended {
            return Ok(None);
        }
        self.fill()?;
        let (record, rest) = postcard::take_from_bytes::<v1::Record<'_>>(&self.buffer)
            .or(Err(SnapshotError::Damaged("a record cannot be decoded")))?;
        if !rest.is_empty() {
            return Err(SnapshotError::Damaged("a record cannot be decoded"));
        }
        match record {
            v1::Record::Cluster { id, parent, name, content } => {
                let cluster = |text: &str| {
                    ClusterId::new(text).or(Err(SnapshotError::Damaged("a logical cluster's id is not one")))
                };
                let (id, parent) = (cluster(id)?, cluster(parent)?);
                self.cluster = Some(id.clone());
                self.clusters += 1;
                let (name, content) = (name.to_owned(), Bytes::copy_from_slice(content));
                Ok(Some(Saved::Cluster(SavedCluster { id, parent, name, content })))
            }
            v1::Record::Object { resource, namespace, name, bytes } => {
                let Some(cluster) = &self.cluster else {
                    return Err(SnapshotError::Damaged("an object belongs to no logical cluster"));
                };
                let key = Key::new(resource, cluster, namespace, name);
                let key = key.or(Err(SnapshotError::Damaged("a key is not one")))?;
                self.objects += 1;
                Ok(Some(Saved::Object { key, bytes: Bytes::copy_from_slice(bytes) }))
            }
            v1::Record::End { clusters, objects } if (clusters, objects) == (self.clusters, self.objects) => {
                self.is_ended = true;
                Ok(None)
            }
            v1::Record::End { .. } => Err(SnapshotError::Damaged("records are missing")),
        }
    }

    /// Reads the next record into the buffer.
    fn fill(&mut self) -> Result<(), SnapshotError> {
        let mut length = [0; 4];
        self.input.read_exact(&mut length)?;
        let length = u32::from_le_bytes(length);
        if length as usize > RECORD_BYTES_MAX {
            return Err(SnapshotError::Damaged("a record is too long"));
        }
        self.buffer.clear();
        // Allocates for the bytes that actually arrive, not for the declared length.
        if (&mut self.input).take(u64::from(length)).read_to_end(&mut self.buffer)? != length as usize {
            return Err(SnapshotError::Io(io::ErrorKind::UnexpectedEof.into()));
        }
        Ok(())
    }
}

const MAGIC: &[u8; 15] = b"hanse workspace";
/// The maximum record size. Every object arrived in a transaction, so the transaction limit bounds it.
const RECORD_BYTES_MAX: usize = TXN_BYTES_MAX + 4096;
