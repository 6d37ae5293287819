//! The header of a backup file.

use serde::{Deserialize, Serialize};

/// The header of a backup file. Unknown fields are ignored.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Head {
    /// The scope of the backup.
    #[serde(flatten)]
    pub subject: Subject,
    /// Id of the federation.
    pub federation: String,
    /// Name of the region.
    pub region: String,
    /// Id of the group.
    pub group: String,
    /// The group's revision at the time of the snapshot.
    pub revision: u64,
    /// The time of the snapshot, in milliseconds since 1970.
    pub time_ms: u64,
    /// Version of the daemon that wrote the backup.
    pub daemon_version: String,
    /// The Raft term at the time of the snapshot. A restored group starts in a later one.
    #[serde(default)]
    pub term: u64,
    /// Index of the last Raft log entry that the backup may include.
    #[serde(default)]
    pub index: u64,
    /// Logical clusters in the body.
    pub workspaces: u64,
    /// Objects in the body.
    pub objects: u64,
}

/// The scope of a backup.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "kind", rename_all = "lowercase")]
pub enum Subject {
    /// Everything that a region's group holds.
    Region,
    /// One logical cluster, optionally with its descendants.
    Workspace {
        /// Path of the workspace when the backup was taken.
        path: String,
        /// Id of its logical cluster.
        cluster: String,
        /// Whether the backup includes the descendants whose home is the same group.
        recursive: bool,
    },
}

/// The size and checksum of a completely read or written backup.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Whole {
    /// Bytes of the body.
    pub body_bytes: u64,
    /// SHA-256 of the file up to the checksum.
    pub sha256: [u8; 32],
}

impl Whole {
    /// The checksum in hexadecimal digits.
    #[must_use]
    pub fn digest(&self) -> String {
        self.sha256.iter().map(|byte| format!("{byte:02x}")).collect()
    }
}
