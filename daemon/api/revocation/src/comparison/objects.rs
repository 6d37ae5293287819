//! Compares the objects of logical clusters with their copies, and collects the resulting writes.

use std::collections::{BTreeMap, BTreeSet};

use hanse_base::id::{ClusterId, GroupId, Revision};
use hanse_schema::metadata;
use hanse_schema::time::{Moment, Precision, unix_ms};
use hanse_schema::value::items;
use hanse_store::key::Key;
use hanse_store::object::{Draft, Object};
use hanse_store::published::{CLUSTER_ROLES, EXPORTS, PEOPLE};
use hanse_store::record;
use hanse_store::restored::Restored;
use hanse_store::state::{ROOT, State};
use hanse_store::txn::Operation;
use serde_json::{Value, json};

use crate::holdings::Writes;
use crate::journal::{Entry, PUBLISHED, Version};
use crate::lost_people;
use crate::narrowing::{Change, Narrowing, WithdrawnRules, named, narrow, narrow_in_force, renewed};
use crate::review::{self, Finding};
use crate::witness::{COPIED, ClusterCopy, Summary};
use hanse_api_context::services::Services;
use hanse_api_kinds::stored_object::{self, parsed};
use hanse_api_publication::excerpt::{counts_elsewhere, may_replace_default, scope};
use hanse_api_publication::removal;

/// A transaction ends with the write that reaches one of these limits.
const BATCH_OPERATIONS: usize = 500;
const BATCH_BYTES: usize = 1 << 20;

/// Which of two versions of an object is the later one.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Later {
    Copy,
    Own,
    Unknown,
}

/// The comparison of one state with one witness.
pub(super) struct Comparer<'a> {
    services: &'a Services,
    state: &'a State,
    restored: &'a Restored,
    witness: &'a GroupId,
    /// The revision that the copy has reached.
    seen: Revision,
    /// The ranges of revisions that the copy's lineage has never had.
    gaps: &'a [(Revision, Revision)],
    /// The findings that the review still has room for.
    room: u64,
    withdrawn: WithdrawnRules,
    transactions: Vec<Writes>,
    /// The size of the last transaction.
    bytes: usize,
}

impl<'a> Comparer<'a> {
    /// `None` if there is nothing to compare.
    pub(super) fn new(
        services: &'a Services,
        state: &'a State,
        witness: &'a GroupId,
        copy: &'a Summary,
    ) -> Option<Self> {
        Some(Self {
            services,
            state,
            restored: state.restored()?,
            witness,
            seen: copy.revision?,
            gaps: copy.header.as_ref().map_or(&[], |header| &header.gaps),
            room: review::room(state),
            withdrawn: WithdrawnRules::default(),
            transactions: Vec::new(),
            bytes: 0,
        })
    }

    pub(super) fn into_results(self) -> (Vec<Writes>, WithdrawnRules) {
        (self.transactions, self.withdrawn)
    }

    /// Compares one logical cluster. An entry of the journal has more of its object than the copy has, unless the
    /// object is published: then a whole copy has all of it, and gets each change first.
    pub(super) fn cluster(&mut self, id: &ClusterId, copy: ClusterCopy, entries: &[&Entry]) {
        let mut journaled = BTreeSet::new();
        let is_whole = matches!(copy, ClusterCopy::Whole(_));
        for entry in entries.iter().filter(|entry| !is_whole || !PUBLISHED.contains(&entry.key.resource())) {
            match &entry.version {
                Version::Deleted => self.object(&entry.key, None, entry.revision),
                Version::Fields(fields) => self.object(&entry.key, Some(fields), entry.revision),
                Version::TooLarge => {
                    self.large_object(entry);
                    continue;
                }
            }
            journaled.insert(&entry.key);
        }

        match copy {
            ClusterCopy::Whole(items) => {
                let parse = |(resource, name, object): (String, String, Box<serde_json::value::RawValue>)| {
                    let key = Key::new(&resource, id, "", &name).ok().filter(|_| COPIED.contains(&&*resource))?;
                    Some((key, parsed(object.get().as_bytes()).ok().filter(Value::is_object)?))
                };
                self.published_objects(id, &items.into_iter().filter_map(parse).collect(), &journaled);
            }
            ClusterCopy::Incomplete if self.is_copy_newer() => {
                let text = format!("region {} had no room for a whole copy of its access rules", self.witness);
                self.list(Finding::undecided(Some(id.clone()), self.witness, text), Writes::default());
            }
            ClusterCopy::Incomplete | ClusterCopy::Void => {}
        }
    }

    fn is_copy_newer(&self) -> bool {
        self.seen > self.restored.backup
    }

    fn published_objects(&mut self, id: &ClusterId, copies: &BTreeMap<Key, Value>, journaled: &BTreeSet<&Key>) {
        let state = self.state;
        let scopes = COPIED.map(|resource| scope(resource, Some(id)));
        let own = scopes.iter().flat_map(|scope| state.list(scope, None)).map(|(key, _)| key);
        let keys: BTreeSet<&Key> = own.chain(copies.keys()).filter(|key| !journaled.contains(key)).collect();
        let has_all_rules = copies.keys().any(|key| key.resource() == EXPORTS);

        for key in keys {
            let copy = copies.get(key);
            if key.resource() == CLUSTER_ROLES {
                let whole = completed_role(key, state.get(key).map(|object| &**object), copy, has_all_rules);
                self.object(key, whole.as_ref(), self.seen);
            } else if !PEOPLE.contains(&key.resource()) {
                self.object(key, copy, self.seen);
            } else if id.as_str() == ROOT {
                self.object(key, copy, self.seen);
                let lost = lost_people::note(state, key, copy, self.witness, self.is_copy_newer());
                self.write((Vec::new(), lost.into_iter().collect()));
            }
        }
    }

    /// Compares an object with the version that the witness has, which is that of the revision `seen`.
    fn object(&mut self, key: &Key, copy: Option<&Value>, seen: Revision) {
        let stored = self.state.get(key);
        let own = stored.and_then(|object| parsed(&object.bytes()).ok());
        // The records of removals have dealt with it.
        if PEOPLE.contains(&key.resource()) && own.as_ref().is_some_and(|own| removal::has_ended(self.state, own)) {
            return;
        }
        let Some(Narrowing { change, description, remainder }) = narrow_in_force(self.state, key, own.as_ref(), copy)
        else {
            return;
        };

        let later = match stored.zip(own.as_ref()) {
            Some((stored, own)) if stored.revision() > self.restored.begun => self.since_restore(key, own, copy, seen),
            Some((stored, _)) => self.later(stored.revision(), seen),
            // A default or a shared role is in force here, and the copy has an object that narrows it.
            None if seen > self.restored.backup => Later::Copy,
            None => Later::Own,
        };
        let (delete, put) = (Operation::Delete(key.clone()), |draft| Operation::Put(key.clone(), draft));
        let operations = match (later, change) {
            (Later::Own, _) => return,
            (Later::Unknown, _) | (_, Change::Unknown) => None,
            (Later::Copy, Change::Delete) => Some(vec![delete]),
            (Later::Copy, Change::Replace(object)) => self.draft(key, object).map(|draft| vec![put(draft)]),
            (Later::Copy, Change::Renew) => {
                own.clone().and_then(|own| self.draft(key, renewed(own, seen))).map(|draft| vec![delete, put(draft)])
            }
        };

        let (workspace, text) = (Some(key.cluster()), format!("{} {description}", named(key)));
        if let Some(remainder) = remainder {
            let text = format!("{} {remainder}", named(key));
            self.list(Finding::undecided(workspace.clone(), self.witness, text), Writes::default());
        }
        match operations {
            Some(operations) => {
                self.withdrawn.add(key, &own.unwrap_or_default());
                let writes = (vec![record::unchanged(self.state, key)], operations);
                self.list(Finding::decided(workspace, self.witness, text), writes);
            }
            None => self.list(Finding::undecided(workspace, self.witness, text), Writes::default()),
        }
    }

    fn large_object(&mut self, entry: &Entry) {
        if self.state.get(&entry.key).is_some_and(|object| object.revision() < entry.revision) {
            let text = format!("{} was changed, and is too large to be compared", named(&entry.key));
            self.list(Finding::undecided(Some(entry.key.cluster()), self.witness, text), Writes::default());
        }
    }

    /// Orders a write of an earlier lineage and the copy.
    fn later(&self, written: Revision, seen: Revision) -> Later {
        if written > seen {
            Later::Own
        } else if self.gaps.iter().any(|(from, to)| *from < written && written <= *to) {
            Later::Unknown
        } else {
            Later::Copy
        }
    }

    /// Orders an object that this lineage has written and the copy. The copy cannot know that write. It still counts if
    /// the write has given nothing, such as that of a controller, or of the comparison with another region.
    fn since_restore(&self, key: &Key, own: &Value, copy: Option<&Value>, seen: Revision) -> Later {
        let is_new = unix_ms(&own["metadata"]["creationTimestamp"]) > Some(self.restored.at_ms);
        if is_new || seen <= self.restored.backup {
            return Later::Own;
        }

        let Ok(first) = self.state.get_at(key, self.restored.begun) else { return Later::Unknown };
        let Some((first, fields)) = first.and_then(|first| Some((first.revision(), parsed(&first.bytes()).ok()?)))
        else {
            return Later::Own;
        };
        if metadata::uid(own) != metadata::uid(&fields) || narrow(key, Some(&fields), copy).is_none() {
            Later::Own
        } else if narrow(key, Some(own), Some(&fields)).is_none() {
            self.later(first, seen)
        } else {
            Later::Unknown
        }
    }

    /// Encodes a narrowed object. One that replaces a default gets the metadata of a new object.
    fn draft(&self, key: &Key, mut object: Value) -> Option<Draft> {
        let fields = metadata::of_mut(&mut object)?;
        if self.state.get(key).is_none() {
            let now = Moment::from_unix_ms(self.services.clock.wall_ms()).format(Precision::Seconds);
            metadata::set_field(fields, "uid", stored_object::uuid(&*self.services.random).into());
            metadata::set_field(fields, "creationTimestamp", now.into());
            stored_object::annotate_cluster(&mut object, &key.cluster());
        } else if let Some(generation) = fields.get("generation").and_then(Value::as_i64) {
            metadata::set_field(fields, "generation", generation.saturating_add(1).into());
        }
        stored_object::draft(&object).ok()
    }

    /// Adds a finding to the review, in one transaction with the writes that it tells of.
    fn list(&mut self, finding: Finding, (preconditions, mut operations): Writes) {
        operations.push(if self.room > 0 { finding.put() } else { Finding::overflow(self.witness).put() });
        self.room = self.room.saturating_sub(1);
        self.write((preconditions, operations));
    }

    fn write(&mut self, (preconditions, operations): Writes) {
        let is_full = |(_, operations): &Writes| operations.len() >= BATCH_OPERATIONS || self.bytes >= BATCH_BYTES;
        if self.transactions.last().is_none_or(is_full) {
            self.transactions.push(Writes::default());
            self.bytes = 0;
        }
        for operation in &operations {
            if let Operation::Put(_, draft) = operation {
                self.bytes += draft.bytes.len();
            }
        }
        if let Some(last) = self.transactions.last_mut() {
            last.0.extend(preconditions);
            last.1.extend(operations);
        }
    }
}

/// The copy of a ClusterRole, with this region's values for what is not published.
fn completed_role(key: &Key, own: Option<&Object>, copy: Option<&Value>, has_all_rules: bool) -> Option<Value> {
    let own = own.and_then(|own| parsed(&own.bytes()).ok()).or_else(|| crate::narrowing::default_of(key))?;
    if copy.is_none() && (has_all_rules || may_replace_default(key.name())) {
        return None;
    }
    let unpublished = items(&own["rules"]).iter().filter(|rule| !has_all_rules && !counts_elsewhere(rule));
    let published = copy.map_or(&[][..], |copy| items(&copy["rules"]));
    Some(json!({
        "metadata": copy.unwrap_or(&own)["metadata"],
        "rules": Value::from_iter(published.iter().chain(unpublished).cloned()),
        "aggregationRule": own["aggregationRule"],
    }))
}
