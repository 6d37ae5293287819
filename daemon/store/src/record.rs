//! Records: small facts of a region that its daemons keep as ordinary objects, in JSON.
//!
//! No URL can name their resources. An older daemon replicates a record without understanding it, so a new kind of
//! record needs no new [format](crate::format).

use hanse_base::id::ClusterId;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::json;

use crate::key::{Key, Scope};
use crate::object::{Draft, Object};
use crate::state::State;
use crate::txn::{Operation, Precondition};

/// The prefix of the records' resources.
pub const PREFIX: &str = "records/";

#[derive(Deserialize)]
struct Stored<T> {
    spec: T,
}

/// The key of a record.
///
/// # Panics
/// `kind` or `name` is no part of a key. Callers pass constants and the names of regions.
#[must_use]
pub fn key(kind: &str, name: &str) -> Key {
    Key::new(&format!("{PREFIX}{kind}"), &cluster(), "", name).expect("a record has a plain name")
}

/// All records of a kind.
#[must_use]
pub fn scope(kind: &str) -> Scope {
    Scope { resource: format!("{PREFIX}{kind}"), cluster: Some(cluster()), namespace: None }
}

/// Decodes a record; `None` if it has another form.
#[must_use]
pub fn decode<T: DeserializeOwned>(object: &Object) -> Option<T> {
    serde_json::from_slice::<Stored<T>>(&object.bytes()).ok().map(|stored| stored.spec)
}

/// The operation that stores a record.
///
/// # Panics
/// The value cannot be written as JSON.
#[must_use]
pub fn put(key: &Key, value: &impl Serialize) -> Operation {
    Operation::Put(key.clone(), draft(key, value))
}

/// The object of a record.
pub(crate) fn draft(key: &Key, value: &impl Serialize) -> Draft {
    let object = json!({"metadata": {"name": key.name()}, "spec": value});
    Draft::of(&object).expect("the object has metadata")
}

/// The precondition that a record is still as in `state`, or still absent.
#[must_use]
pub fn unchanged(state: &State, key: &Key) -> Precondition {
    match state.get(key) {
        Some(object) => Precondition::At(key.clone(), object.revision()),
        None => Precondition::Absent(key.clone()),
    }
}

/// The logical cluster that holds the records.
///
/// # Panics
/// Never: its id is a constant.
#[must_use]
pub fn cluster() -> ClusterId {
    ClusterId::new("system:records").expect("a constant that follows the grammar")
}
