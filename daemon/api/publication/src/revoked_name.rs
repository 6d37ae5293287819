//! The records of `hanse revoke NAME --all` and `hanse user remove NAME`. Each ends what a name held at that time.
//!
//! They travel like [removals](crate::removal): each region publishes its records, and takes over those of all others.

use hanse_store::key::{Key, Scope};
use hanse_store::record;
use hanse_store::state::State;
use serde::{Deserialize, Serialize};

use hanse_api_kinds::binding::hashed;

/// The storage name of the records.
pub const RESOURCE: &str = "records/revoked-names";

/// A user or a group, as a binding names it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "kind", content = "name")]
pub enum Subject {
    /// A user, whatever has authenticated it.
    User(String),
    /// A group.
    Group(String),
}

impl Subject {
    /// The `kind` of a binding's subject.
    pub const fn kind(&self) -> &'static str {
        match self {
            Self::User(_) => "User",
            Self::Group(_) => "Group",
        }
    }

    /// The `name` of a binding's subject.
    pub fn name(&self) -> &str {
        let (Self::User(name) | Self::Group(name)) = self;
        name
    }

    fn scope(&self) -> Scope {
        Scope { namespace: Some(hashed(&format!("{} {}", self.kind(), self.name()))), ..records() }
    }
}

/// The end of the certificates that workspaces have signed for a name, and perhaps of its grants.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct RevokedName {
    /// Whose they are.
    pub subject: Subject,
    /// What the name gets after this time is not affected. In milliseconds since 1970.
    pub at_ms: u64,
    /// Whether its grants and its home end, too.
    pub ends_grants: bool,
}

impl RevokedName {
    /// The key of the record.
    pub fn key(&self) -> Option<Key> {
        self.subject.scope().key(&format!("{}-{}", self.at_ms, if self.ends_grants { "all" } else { "certificates" }))
    }
}

/// This region's records.
pub fn records() -> Scope {
    Scope { resource: RESOURCE.to_owned(), cluster: Some(record::cluster()), namespace: None }
}

/// The times at which a user's certificates were ended.
pub fn times_ms(state: &State, user: &str) -> impl Iterator<Item = u64> + use<> {
    let scope = Subject::User(user.to_owned()).scope();
    Vec::from_iter(state.list(&scope, None).filter_map(|(key, _)| time_ms(key))).into_iter()
}

/// The time of the record at a key.
pub fn time_ms(key: &Key) -> Option<u64> {
    key.name().split_once('-')?.0.parse().ok()
}
