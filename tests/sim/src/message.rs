//! The messages on the simulated network. Raft's bytes are the product's own; a client's request is a typed value.

use std::fmt;

use bytes::Bytes;
use hanse_base::id::{ClusterId, Revision};
use hanse_store::home::HomeError;
use hanse_store::key::Key;
use hanse_store::state::State;
use hanse_store::txn::{Outcome, Txn};
use hanse_sync::stream_kind::StreamKind;

use crate::dice::{hash, mix};

/// A request to a daemon.
#[derive(Debug, Clone)]
pub enum Call {
    /// A Raft message.
    Raft(Bytes),
    /// A Raft snapshot.
    Upload {
        /// The header that describes it.
        head: Bytes,
        /// The snapshot.
        body: Bytes,
    },
    /// A client proposes a transaction.
    Submit(Box<Txn>),
    /// A client does a linearizable read.
    Read(Vec<Key>),
    /// Another daemon opens a stream.
    Open(StreamKind),
    /// A client sends an API request.
    Http(Http),
    /// Requests the tree of the daemon's replica.
    Tree,
    /// An operator takes the backup of the daemon's region.
    Backup,
}

/// The revision of a state, and revision and bytes of each object that was asked for.
pub type Reading = (Revision, Vec<Option<(Revision, Bytes)>>);

/// A daemon's response.
#[derive(Debug, Clone)]
pub enum Answer {
    /// A Raft response.
    Raft(Bytes),
    /// The outcome of a transaction.
    Submitted(Result<Outcome, HomeError>),
    /// The result of a read.
    Shown(Result<Reading, HomeError>),
    /// The API's complete response.
    Http {
        /// The status code.
        status: u16,
        /// The body, or the part that arrived before the stream broke.
        body: Bytes,
    },
    /// The tree.
    Tree(Box<Forest>),
    /// A snapshot of a state that includes all acknowledged writes.
    Backup(Result<Bytes, HomeError>),
}

/// A request of the API.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Http {
    /// The bearer token. In the token file it is the user's name.
    pub user: String,
    /// `GET`, for instance.
    pub method: &'static str,
    /// Path and query.
    pub target: String,
    /// The body; empty for none.
    pub body: String,
}

/// The tree, as one replica has it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Forest {
    /// A hash over all of it.
    pub digest: String,
    /// The format that its group writes.
    pub format: u8,
    /// Each workspace: its logical cluster, its parent if it has one, its name, and whether it is deleted.
    pub nodes: Vec<(String, Option<String>, String, bool)>,
}

impl Forest {
    /// The tree of a state.
    #[must_use]
    pub fn of(state: &State) -> Self {
        let text = |id: &ClusterId| id.as_str().to_owned();
        let nodes = state.tree().iter();
        let nodes =
            nodes.map(|(id, node)| (text(id), node.parent.as_ref().map(text), node.name.to_string(), node.row.deleted));
        Self { digest: state.tree_digest(), format: state.format(), nodes: nodes.collect() }
    }
}

impl Call {
    /// Hashes the contents.
    #[must_use]
    pub fn digest(&self) -> u64 {
        match self {
            Self::Raft(bytes) => hash(bytes),
            Self::Upload { head, body } => mix(hash(head) ^ 3) ^ hash(body),
            Self::Submit(txn) => hash(&txn.encode()),
            Self::Open(stream_kind) => u64::from(stream_kind.to_wire()),
            Self::Http(http) => hash(format!("{http:?}").as_bytes()),
            Self::Tree => 11,
            Self::Backup => 13,
            Self::Read(keys) => keys.iter().fold(5, |sum, key| mix(sum ^ hash(key.as_bytes()))),
        }
    }
}

impl Answer {
    /// Hashes the contents.
    #[must_use]
    pub fn digest(&self) -> u64 {
        match self {
            Self::Raft(bytes) | Self::Backup(Ok(bytes)) => hash(bytes),
            other => hash(format!("{other:?}").as_bytes()),
        }
    }
}

impl fmt::Display for Call {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Raft(bytes) => write!(f, "raft {} bytes, kind {:?}", bytes.len(), bytes.first()),
            Self::Upload { body, .. } => write!(f, "snapshot of {} bytes", body.len()),
            Self::Submit(txn) => write!(f, "submit {:?}", txn.operations),
            Self::Read(keys) => write!(f, "read {keys:?}"),
            Self::Open(stream_kind) => write!(f, "opens {stream_kind:?}"),
            Self::Http(Http { user, method, target, body }) => write!(f, "{user}: {method} {target} {body:.400}"),
            Self::Backup => write!(f, "backup"),
            Self::Tree => write!(f, "tree"),
        }
    }
}

impl fmt::Display for Answer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Raft(bytes) => write!(f, "raft {} bytes", bytes.len()),
            Self::Submitted(outcome) => write!(f, "{outcome:?}"),
            Self::Shown(Ok((revision, objects))) => write!(f, "state {revision}, {} objects", objects.len()),
            Self::Backup(Ok(bytes)) => write!(f, "backup of {} bytes", bytes.len()),
            Self::Shown(Err(error)) | Self::Backup(Err(error)) => write!(f, "{error}"),
            Self::Http { status, body } => write!(f, "{status} {}", String::from_utf8_lossy(body)),
            Self::Tree(forest) => write!(f, "tree {} of {}", forest.digest, forest.nodes.len()),
        }
    }
}
