//! Derives the entries of the journal from events. Pure functions.
//!
//! Each event is judged as of its own revision. Its workspace may have been deleted or moved by the time it is read.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use hanse_base::id::ClusterId;
use hanse_base::mutant::Mutant;
use hanse_store::event_kind::EventKind;
use hanse_store::history::Event;
use hanse_store::key::{Key, NAMESPACES, Scope};
use hanse_store::object::Object;
use hanse_store::published::{CLUSTER_ROLES, SERVICE_ACCOUNTS};
use hanse_store::record;
use hanse_store::state::State;
use hanse_store::txn::Operation;
use serde_json::Value;

use super::{Entry, Version, entry_key, is_small, records, stored_entry};
use crate::narrowing::{
    AGGREGATIONS, SECRETS, access_fields, aggregation_rules, concerns_aggregation, has_other_aggregation, is_shut_out,
    may_lose_later, narrow_in_force,
};
use hanse_api_authz::policy::{ROLE_BINDINGS, ROLES, SHARED};
use hanse_api_kinds::logical_cluster::LOGICAL_CLUSTERS;
use hanse_api_kinds::stored_object::parsed;
use hanse_api_publication::copy;
use hanse_api_publication::excerpt::scope;

/// The examined resources that a namespace holds.
const NAMESPACED: [&str; 4] = [ROLE_BINDINGS, ROLES, SERVICE_ACCOUNTS, SECRETS];

/// The writes that bring the entries up to the events. The events of each object are in order.
pub(super) fn entries(state: &State, events: &[Arc<Event>], at_ms: u64) -> Vec<Operation> {
    let deliberate = || events.iter().filter(|event| is_deliberate(state, event));
    let of_roles = deliberate().filter(|event| event.key.resource() == CLUSTER_ROLES);
    let last_of_roles = of_roles.map(|event| (event.key.cluster(), &**event)).collect();
    let (changed, aggregations, reaggregated) = Default::default();
    let mut update = Update { state, at_ms, changed, last_of_roles, aggregations, reaggregated };
    for event in deliberate().filter(|event| event.key.resource() != NAMESPACES) {
        update.examine(event);
    }
    for start in ending_namespaces(state, deliberate()) {
        deletions(state, start).for_each(|deletion| update.examine(&deletion));
    }
    update.renew_aggregations();
    update.changed.iter().map(|(entry_key, entry)| record::put(entry_key, entry)).collect()
}

/// What some events change in the journal.
struct Update<'a> {
    state: &'a State,
    at_ms: u64,
    changed: BTreeMap<Key, Entry>,
    /// The last event of a ClusterRole in each logical cluster.
    last_of_roles: BTreeMap<ClusterId, &'a Event>,
    /// The results of [`aggregations_at`] for those events, so far.
    aggregations: BTreeMap<ClusterId, Option<Value>>,
    /// The logical clusters in which a role has got another aggregation rule.
    reaggregated: BTreeSet<ClusterId>,
}

impl Update<'_> {
    fn examine(&mut self, event: &Event) {
        let Some(entry_key) = may_matter(self.state, event).then(|| entry_key(&event.key)).flatten() else { return };
        let last = self.changed.get(&entry_key).cloned().or_else(|| stored_entry(self.state, &entry_key));
        if last.as_ref().is_some_and(|last| last.revision >= event.revision) {
            return;
        }

        let previous = event.previous.as_ref().and_then(|object| parsed(&object.bytes()).ok());
        let object = (event.kind != EventKind::Deleted).then_some(&event.object);
        let mut fields = object.and_then(|object| access_fields(&event.key, object));
        let role = fields.as_mut().filter(|_| event.key.resource() == CLUSTER_ROLES);
        let older = previous.as_ref().filter(|_| role.is_some());
        let fits = role.is_none_or(|role| self.add_aggregations(event, older, role, last.is_some()));

        let loses = narrow_in_force(self.state, &event.key, previous.as_ref(), fields.as_ref()).is_some()
            || older.zip(fields.as_ref()).is_some_and(|(older, newer)| may_lose_later(older, newer));
        let version = if fits { Version::of(fields) } else { Version::TooLarge };
        if loses || !fits || last.is_some_and(|last| last.version != version) {
            let entry = Entry { key: event.key.clone(), revision: event.revision, version, at_ms: self.at_ms };
            self.changed.insert(entry_key, entry);
        }
    }

    /// Gives a ClusterRole its [`AGGREGATIONS`], if an entry may need them. Returns false if they are too many.
    fn add_aggregations(&mut self, event: &Event, older: Option<&Value>, role: &mut Value, has_entry: bool) -> bool {
        if let Some(older) = older.filter(|older| has_other_aggregation(older, role)) {
            self.reaggregated.insert(event.key.cluster());
            self.add_former_members(event, (older, role));
        }
        let is_needed = has_entry || older.is_some_and(|older| concerns_aggregation(older, role));
        !is_needed || self.set_last_aggregations(event, role)
    }

    /// Gives an entry to each ClusterRole that a new aggregation rule shuts out. An older version of it may have labels that
    /// the new rule selects: no entry tells of a change of labels that no rule had read.
    fn add_former_members(&mut self, event: &Event, versions: (&Value, &Value)) {
        let roles = scope(CLUSTER_ROLES, Some(&event.key.cluster()));
        let then = self.state.list_at(&roles, event.revision, None, usize::MAX);
        for (key, object) in then.unwrap_or_else(|_| objects_at(self.state, &roles, event)) {
            let Some(entry_key) = entry_key(&key).filter(|_| key != event.key) else { continue };
            let has_entry = self.changed.contains_key(&entry_key) || self.state.get(&entry_key).is_some();
            let role = access_fields(&key, &object).filter(|role| !has_entry && is_shut_out(role, versions));
            let Some(mut role) = role else { continue };

            let fits = self.set_last_aggregations(event, &mut role);
            let version = if fits { Version::of(Some(role)) } else { Version::TooLarge };
            self.changed.insert(entry_key, Entry { key, revision: object.revision(), version, at_ms: self.at_ms });
        }
    }

    /// Gives a ClusterRole the last aggregation rules of the event's workspace.
    fn set_last_aggregations(&mut self, event: &Event, role: &mut Value) -> bool {
        let last = self.last_of_roles.get(event.key.cluster_str()).copied().unwrap_or(event);
        let rules = self.aggregations.entry(event.key.cluster()).or_insert_with(|| aggregations_at(self.state, last));
        set_aggregations(role, rules.as_ref())
    }

    /// Gives the entries of the other ClusterRoles the new aggregation rules. Their own labels and revisions stay.
    fn renew_aggregations(&mut self) {
        for cluster in &self.reaggregated {
            let scope = Scope { namespace: Some(cluster.to_string()), ..records() };
            for (entry_key, object) in self.state.list(&scope, None) {
                let entry = record::decode::<Entry>(object).filter(|entry| entry.key.resource() == CLUSTER_ROLES);
                let Some(mut entry) = entry.filter(|_| !self.changed.contains_key(entry_key)) else { continue };
                let Version::Fields(mut role) = entry.version.clone() else { continue };

                let fits = set_aggregations(&mut role, self.aggregations.get(cluster).and_then(Option::as_ref));
                let version = if fits { Version::of(Some(role)) } else { Version::TooLarge };
                if std::mem::replace(&mut entry.version, version) != entry.version {
                    self.changed.insert(entry_key.clone(), entry);
                }
            }
        }
    }
}

/// Returns false if there are too many rules for an entry.
fn set_aggregations(role: &mut Value, rules: Option<&Value>) -> bool {
    let Some((role, rules)) = role.as_object_mut().zip(rules) else { return false };
    role.insert(AGGREGATIONS.to_owned(), rules.clone());
    true
}

/// The events that have begun the deletions of namespaces. A namespace that has gone from a live workspace has had all
/// its events, and is left out.
fn ending_namespaces<'a>(state: &State, events: impl Iterator<Item = &'a Arc<Event>>) -> Vec<&'a Event> {
    let mut starts = BTreeMap::new();
    for event in events.filter(|event| event.key.resource() == NAMESPACES) {
        if event.kind == EventKind::Deleted {
            starts.remove(&event.key);
        } else if event.object.deleting() && event.previous.as_ref().is_some_and(|previous| !previous.deleting()) {
            starts.insert(&event.key, &**event);
        }
    }

    starts.retain(|key, _| !is_live(state, &key.cluster()) || state.get(key).is_some_and(|now| now.deleting()));
    starts.into_values().collect()
}

/// The deletions that follow from that of a namespace. Their own events may come only after the deletion of the workspace
/// has begun.
fn deletions(state: &State, start: &Event) -> impl Iterator<Item = Event> {
    let in_namespace = |resource| {
        let namespace = Some(start.key.name().to_owned());
        objects_at(state, &Scope { namespace, ..scope(resource, Some(&start.key.cluster())) }, start)
    };
    NAMESPACED.into_iter().flat_map(in_namespace).map(|(key, object)| {
        let previous = Some(Arc::clone(&object));
        Event { kind: EventKind::Deleted, key, object, previous, ..start.clone() }
    })
}

/// Whether an event is no part of the deletion or the move of its workspace. Those revoke nothing.
fn is_deliberate(state: &State, event: &Event) -> bool {
    let is_late = Mutant::JournalAsksLate.lives() && !is_live(state, &event.key.cluster());
    (event.is_in_live_cluster && !is_late) || event.key.cluster_str() == SHARED
}

fn is_live(state: &State, cluster: &ClusterId) -> bool {
    state.cluster(cluster).is_some_and(|cluster| !cluster.deleting)
}

/// Whether an event can take access away, or outdate an entry. It parses nothing: most Secrets hold no token.
fn may_matter(state: &State, event: &Event) -> bool {
    let is_token = |object: &Arc<Object>| object.contains_word("kubernetes.io/service-account-token");
    match event.key.resource() {
        SECRETS => event.previous.as_ref().is_some_and(|previous| is_token(previous) || has_entry(state, &event.key)),
        // A new account has another uid, so the entry of its predecessor holds. A new workspace has none.
        SERVICE_ACCOUNTS | LOGICAL_CLUSTERS => event.previous.is_some(),
        _ => true,
    }
}

/// Whether an object has an entry here, or in a former home of its workspace, which may have bound tokens to it.
fn has_entry(state: &State, key: &Key) -> bool {
    let Some(own) = entry_key(key) else { return false };
    let copy_in = |home| copy::journal(home).key(&format!("{}/{}", own.namespace(), own.name()));
    let former = state.custody(&key.cluster()).into_iter().flat_map(|custody| &custody.former);
    state.get(&own).is_some() || former.filter_map(copy_in).any(|copy| state.get(&copy).is_some())
}

/// The value of [`AGGREGATIONS`] in the event's logical cluster; `None` if no entry can hold it.
fn aggregations_at(state: &State, event: &Event) -> Option<Value> {
    let roles = objects_at(state, &scope(CLUSTER_ROLES, Some(&event.key.cluster())), event);
    Some(aggregation_rules(roles.iter().map(|(_, role)| &**role))).filter(is_small)
}

/// The objects of a scope in the event's logical cluster. Those of one that has gone since are read as of the event.
fn objects_at(state: &State, scope: &Scope, event: &Event) -> Vec<(Key, Arc<Object>)> {
    let has_gone = !is_live(state, &event.key.cluster());
    let past = has_gone.then(|| state.list_at(scope, event.revision, None, usize::MAX).ok()).flatten();
    past.unwrap_or_else(|| state.list(scope, None).map(|(key, object)| (key.clone(), Arc::clone(object))).collect())
}
