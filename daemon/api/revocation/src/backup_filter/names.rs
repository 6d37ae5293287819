//! Keeps the names that were revoked everywhere out of the bindings of a workspace's older backup.

use std::collections::{BTreeMap, BTreeSet};

use hanse_schema::value::text;
use hanse_store::key::Key;
use hanse_store::published::CLUSTER_ROLE_BINDINGS;
use hanse_store::record;
use hanse_store::state::State;
use serde_json::Value;

use crate::holdings::written_ms;
use hanse_api_authz::policy::ROLE_BINDINGS;
use hanse_api_kinds::stored_object::parsed;
use hanse_api_publication::revoked_name::{self, RevokedName};

/// The times in an object have whole seconds.
const TIME_STEP_MS: u64 = 1_000;

/// The users and groups that have lost all grants since a backup was taken, or before that without its region knowing.
#[derive(Debug)]
pub(super) struct RevokedNames {
    /// The time of the last revocation, by the `kind` and the `name` of a binding's subject.
    subjects: BTreeMap<(String, String), u64>,
    taken_ms: u64,
    /// Those among them that the backup names.
    left_out: BTreeSet<(String, String)>,
}

impl RevokedNames {
    /// Reads this region's records. `taken_ms` is the time of the backup.
    pub(super) fn of(state: &State, taken_ms: u64) -> Self {
        let records = revoked_name::records();
        let all = state.list(&records, None).filter_map(|(_, object)| record::decode::<RevokedName>(object));
        let mut subjects = BTreeMap::new();
        for RevokedName { subject, at_ms, .. } in all.filter(|revoked| revoked.ends_grants) {
            let last_ms = subjects.entry((subject.kind().to_owned(), subject.name().to_owned())).or_default();
            *last_ms = at_ms.max(*last_ms);
        }
        Self { subjects, taken_ms, left_out: BTreeSet::new() }
    }

    /// A binding without these subjects; `None` for an object that stays as it is. A binding that loses all subjects
    /// stays, so that a repeated restore stages the same objects.
    pub(super) fn strip(&self, key: &Key, bytes: &[u8]) -> Option<Vec<u8>> {
        self.split(key, bytes).map(|(binding, _)| binding)
    }

    /// Like [`strip`](Self::strip), and remembers the subjects for the [`notes`](Self::notes).
    pub(super) fn note(&mut self, key: &Key, bytes: &[u8]) -> Option<Vec<u8>> {
        let (binding, revoked) = self.split(key, bytes)?;
        self.left_out.extend(revoked.iter().map(identity));
        Some(binding)
    }

    /// The binding without these subjects, and those that it has lost.
    fn split(&self, key: &Key, bytes: &[u8]) -> Option<(Vec<u8>, Vec<Value>)> {
        if self.subjects.is_empty() || ![CLUSTER_ROLE_BINDINGS, ROLE_BINDINGS].contains(&key.resource()) {
            return None;
        }

        let mut binding = parsed(bytes).ok()?;
        let granted_ms = written_ms(&binding).saturating_add(TIME_STEP_MS).min(self.taken_ms);
        let is_revoked = |subject: &mut Value| self.subjects.get(&identity(subject)) >= Some(&granted_ms);
        let subjects = binding.get_mut("subjects")?.as_array_mut()?;
        let revoked = Vec::from_iter(subjects.extract_if(.., is_revoked));
        (!revoked.is_empty()).then(|| (binding.to_string().into_bytes(), revoked))
    }

    /// One line for each subject that the backup names.
    pub(super) fn notes(&self) -> impl Iterator<Item = String> {
        let line = |(kind, name): &(String, String)| {
            format!("the grants of the {} {name} are left out: they were revoked since", kind.to_lowercase())
        };
        self.left_out.iter().map(line)
    }
}

fn identity(subject: &Value) -> (String, String) {
    (text(&subject["kind"]).to_owned(), text(&subject["name"]).to_owned())
}
