//! Follows the group's events, and writes the entries of the journal.
//!
//! It judges each event as of its own revision. The workspace may have been deleted or moved by the time it is read.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use hanse_base::id::{ClusterId, Revision};
use hanse_base::mutant::Mutant;
use hanse_base::net::BoxFuture;
use hanse_runner::reconciler::{ReconcileError, Reconciler, ReconcilerName};
use hanse_runner::wake::{Changes, Wake};
use hanse_schema::metadata;
use hanse_store::event_kind::EventKind;
use hanse_store::format::WITH_REVOCATIONS;
use hanse_store::history::Event;
use hanse_store::key::{Key, Scope};
use hanse_store::object::Object;
use hanse_store::published::{CLUSTER_ROLES, SERVICE_ACCOUNTS};
use hanse_store::record;
use hanse_store::state::State;
use hanse_store::txn::Operation;
use hanse_store::watch_hub::Subscription;
use serde_json::Value;

use super::{BATCH_MAX, Entry, Header, RESOURCES, Version, entry_key, header_key, is_small, stored_entry, write};
use crate::error::{RevocationError, commit};
use crate::narrowing::{AGGREGATIONS, SECRETS, access_fields, aggregation_rules, narrow_in_force};
use hanse_api_authz::policy::{ROLE_BINDINGS, ROLES, SHARED};
use hanse_api_context::services::Services;
use hanse_api_kinds::logical_cluster::LOGICAL_CLUSTERS;
use hanse_api_kinds::stored_object::parsed;
use hanse_api_publication::excerpt::scope;

const NAMESPACES: &str = "namespaces";
/// The examined resources that a namespace holds.
const NAMESPACED: [&str; 4] = [ROLE_BINDINGS, ROLES, SERVICE_ACCOUNTS, SECRETS];
/// The most events of one resource that one step examines.
const EVENTS_MAX: usize = 2_000;
/// The least time between two steps.
const PAUSE: Duration = Duration::from_millis(50);
/// The interval for looking whether the region's upgrade is finalized.
const UPGRADE_EVERY: Duration = Duration::from_secs(1);

/// Writes the journal. The runner runs it on the group's leader.
pub struct JournalKeeper {
    services: Arc<Services>,
    /// Empty before the first step, and after a failed one.
    subscriptions: Vec<Subscription>,
}

impl JournalKeeper {
    /// Creates a keeper that begins with the oldest events that the state has. Those that have an entry change nothing.
    pub fn new(services: Arc<Services>) -> Self {
        Self { services, subscriptions: Vec::new() }
    }

    async fn step(&mut self) -> Result<Wake, RevocationError> {
        let home = self.services.federation.local();
        let mut subscriptions = std::mem::take(&mut self.subscriptions);
        let view = if subscriptions.is_empty() { home.read_linearizable().await? } else { home.read_local() };
        if view.format() < WITH_REVOCATIONS {
            return Ok(Wake::after(UPGRADE_EVERY));
        }

        let mut header = Header::of(&view);
        let subscribe = |after| watched().map(move |scope| home.hub().subscribe(scope, after));
        if subscriptions.is_empty() {
            subscriptions.extend(subscribe(view.oldest().max(header.complete_after)));
        }
        let (events, is_drained) = take_events(&mut subscriptions).unwrap_or_else(|oldest| {
            header.complete_after = header.complete_after.max(oldest);
            subscriptions = subscribe(oldest).collect();
            (Vec::new(), false)
        });
        let seen = subscriptions.iter_mut().map(Subscription::position).min().unwrap_or_default();
        drop(view);

        let state = home.read_local();
        header.complete_after = header.complete_after.max(Header::stored(&state).unwrap_or_default().complete_after);
        let unchanged = vec![record::unchanged(&state, &header_key())];
        commit(&self.services, unchanged, header.put(&state).into_iter().collect()).await?;
        for batch in entries(&state, &events, self.services.clock.wall_ms()).chunks(BATCH_MAX) {
            write(&self.services, Vec::new(), batch.to_vec()).await?;
        }
        self.subscriptions = subscriptions;

        let changes = Some(Changes::In(watched().collect(), seen));
        Ok(Wake { pause: PAUSE, timeout: (!is_drained).then_some(PAUSE), changes, signal: None })
    }
}

impl Reconciler for JournalKeeper {
    const NAME: ReconcilerName = ReconcilerName::Revocations;

    fn reconcile(&mut self) -> BoxFuture<'_, Result<Wake, ReconcileError>> {
        Box::pin(async {
            self.step().await.map_err(|error| ReconcileError::Failed(format!("revocations are not recorded: {error}")))
        })
    }
}

fn watched() -> impl Iterator<Item = Scope> {
    RESOURCES.into_iter().chain([NAMESPACES]).map(|resource| scope(resource, None))
}

/// The pending events, and whether they are all. The error is the oldest revision that is left, if events were lost.
fn take_events(subscriptions: &mut [Subscription]) -> Result<(Vec<Arc<Event>>, bool), Revision> {
    let (mut events, mut is_drained) = (Vec::new(), true);
    for subscription in subscriptions {
        let end = events.len() + EVENTS_MAX;
        while let Some(batch) = subscription.take().map_err(|compacted| compacted.oldest)? {
            events.extend(batch.events);
            if events.len() >= end {
                is_drained = false;
                break;
            }
        }
    }
    Ok((events, is_drained))
}

/// The writes that bring the entries up to the events. The events of each object are in order.
fn entries(state: &State, events: &[Arc<Event>], at_ms: u64) -> Vec<Operation> {
    let mut changed = BTreeMap::<Key, Entry>::new();
    let mut aggregations = BTreeMap::new();
    let events = events.iter().filter(|event| is_deliberate(state, event)).flat_map(|event| expanded(state, event));
    for event in events.filter(|event| may_matter(state, event)) {
        let Some(entry_key) = entry_key(&event.key) else { continue };
        let last = changed.get(&entry_key).cloned().or_else(|| stored_entry(state, &entry_key));
        if last.as_ref().is_some_and(|last| last.revision >= event.revision) {
            continue;
        }

        let previous = event.previous.as_ref().and_then(|object| parsed(&object.bytes()).ok());
        let object = (event.kind != EventKind::Deleted).then_some(&event.object);
        let mut fields = object.and_then(|object| access_fields(&event.key, object));
        let mut needs_entry = false;
        if let Some(role) = fields.as_mut().filter(|_| event.key.resource() == CLUSTER_ROLES) {
            // The controller's later write takes the permissions away, and would not look like a revocation.
            needs_entry = previous.as_ref().is_some_and(|old| old["aggregationRule"] != role["aggregationRule"]);
            let is_relabelled = previous.as_ref().is_some_and(|old| metadata::labels(old) != metadata::labels(role));
            if is_relabelled || needs_entry || last.is_some() {
                let rules = aggregations.entry(event.key.cluster()).or_insert_with(|| aggregations_at(state, &event));
                let Some(rules) = rules else {
                    changed.insert(entry_key, entry_of(&event, Version::TooLarge, at_ms));
                    continue;
                };
                role[AGGREGATIONS] = rules.clone();
            }
        }

        let has_lost = narrow_in_force(state, &event.key, previous.as_ref(), fields.as_ref()).is_some();
        let version = Version::of(fields);
        if has_lost || needs_entry || last.is_some_and(|last| last.version != version) {
            changed.insert(entry_key, entry_of(&event, version, at_ms));
        }
    }
    changed.iter().map(|(entry_key, entry)| record::put(entry_key, entry)).collect()
}

fn entry_of(event: &Event, version: Version, at_ms: u64) -> Entry {
    Entry { key: event.key.clone(), revision: event.revision, version, at_ms }
}

/// The event itself, or for the start of a namespace's deletion the deletions of its objects. Their own events may come
/// only after the deletion of the workspace has begun.
fn expanded(state: &State, event: &Arc<Event>) -> Vec<Arc<Event>> {
    if event.key.resource() != NAMESPACES {
        return vec![Arc::clone(event)];
    }
    let begins = event.object.deleting() && event.previous.as_ref().is_some_and(|previous| !previous.deleting());
    // In a live workspace, a namespace that has gone has had all its events.
    let is_pending =
        || !is_live(state, &event.key.cluster()) || state.get(&event.key).is_some_and(|now| now.deleting());
    if !begins || !is_pending() {
        return Vec::new();
    }

    let in_namespace = |resource| Scope {
        namespace: Some(event.key.name().to_owned()),
        ..scope(resource, Some(&event.key.cluster()))
    };
    let deletion = |(key, object): (Key, Arc<Object>)| {
        Arc::new(Event {
            kind: EventKind::Deleted,
            key,
            previous: Some(Arc::clone(&object)),
            object,
            ..Event::clone(event)
        })
    };
    NAMESPACED
        .into_iter()
        .flat_map(|resource| objects_at(state, &in_namespace(resource), event))
        .map(deletion)
        .collect()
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
    let has_entry = || entry_key(&event.key).is_some_and(|key| state.get(&key).is_some());
    match event.key.resource() {
        SECRETS => event.previous.as_ref().is_some_and(|previous| is_token(previous) || has_entry()),
        // A new account has another uid, so the entry of its predecessor holds. A new workspace has none.
        SERVICE_ACCOUNTS | LOGICAL_CLUSTERS => event.previous.is_some(),
        _ => true,
    }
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
