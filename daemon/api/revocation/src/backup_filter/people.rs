//! Keeps the newer users and issuers when a lost `root` comes back from its backup.

use std::collections::BTreeMap;

use hanse_schema::metadata;
use hanse_store::key::Key;
use hanse_store::published::PEOPLE;
use hanse_store::state::State;
use serde_json::Value;

use crate::lost_people;
use crate::narrowing::{Change, narrow};
use hanse_api_http::federation::locate::root;
use hanse_api_kinds::stored_object;
use hanse_api_publication::excerpt;

/// The users and issuers that are newer than any backup of a lost `root`.
#[derive(Debug, Default)]
pub(super) struct NewerPeople {
    /// Those that `root` has now.
    present: BTreeMap<Key, Value>,
    /// Those that the other regions had, by their uids.
    noted: BTreeMap<String, Value>,
}

impl NewerPeople {
    /// Reads them at the home of `root`.
    pub(super) fn of(state: &State) -> Self {
        let root = root();
        let scopes = PEOPLE.map(|resource| excerpt::scope(resource, Some(&root)));
        let stored = scopes.iter().flat_map(|scope| state.list(scope, None));
        let present =
            stored.filter_map(|(key, object)| Some((key.clone(), stored_object::parsed(&object.bytes()).ok()?)));
        Self { present: present.collect(), noted: lost_people::noted_by_uid(state) }
    }

    /// What a restore stores in place of an object of the backup: the present one, or else the backup's without the
    /// access that the copies no longer gave. `None` for an object that stays as it is.
    pub(super) fn replacement(&self, key: &Key, bytes: &[u8]) -> Option<Vec<u8>> {
        if let Some(present) = self.present.get(key) {
            return Some(present.to_string().into_bytes());
        }

        let older = PEOPLE.contains(&key.resource()).then(|| stored_object::parsed(bytes))?.ok()?;
        match narrow(key, Some(&older), Some(self.noted.get(metadata::uid(&older))?))?.change {
            Change::Replace(narrowed) => Some(narrowed.to_string().into_bytes()),
            Change::Delete | Change::Renew | Change::Unknown => None,
        }
    }
}
