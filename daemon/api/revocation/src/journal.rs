//! Records the revocations that no publication shows: those in Roles, RoleBindings, the other rules of ClusterRoles,
//! service accounts, their token Secrets, and the claims of APIBindings. It also records those in ClusterRoleBindings,
//! whose publications end with the deletion of their workspace.
//!
//! Publishing all these objects would cost every region memory for every workspace. So the leader publishes an *entry*
//! only for an object that has lost something, and keeps it current from then on. The journal has a fixed size. Its
//! *header* tells from which revision on it is complete.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use hanse_base::id::{ClusterId, Revision};
use hanse_base::net::BoxFuture;
use hanse_runner::reconciler::{ReconcileError, Reconciler, ReconcilerName};
use hanse_runner::wake::{Changes, Wake};
use hanse_schema::export::{BINDINGS, PLATFORM_ROLES};
use hanse_schema::metadata;
use hanse_store::format::WITH_REVOCATIONS;
use hanse_store::history::Event;
use hanse_store::key::{Key, Scope};
use hanse_store::object::{OVERHEAD_BYTES, Object};
use hanse_store::published::{CLUSTER_ROLE_BINDINGS, CLUSTER_ROLES, SERVICE_ACCOUNTS};
use hanse_store::record;
use hanse_store::state::State;
use hanse_store::txn::Operation;
use hanse_store::watch_hub::Subscription;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::error::{RevocationError, commit};
use crate::narrowing::{SECRETS, default_of, narrow, token_digest};
use hanse_api_authz::policy::{ROLE_BINDINGS, ROLES};
use hanse_api_context::services::Services;
use hanse_api_kinds::binding::hashed;
use hanse_api_kinds::stored_object::parsed;
use hanse_api_publication::excerpt::{JOURNAL, scope};

/// The resources whose changes are examined.
pub(crate) const RESOURCES: [&str; 7] =
    [CLUSTER_ROLE_BINDINGS, ROLE_BINDINGS, ROLES, CLUSTER_ROLES, SERVICE_ACCOUNTS, SECRETS, BINDINGS];
/// The name of the header. An entry has its workspace as its namespace, and the header has none.
pub(crate) const HEADER: &str = "header";
/// The memory that the entries may take, in every region.
const BYTES_MAX: u64 = 2 << 20;
/// A larger version of an object is left out of its entry.
const VERSION_BYTES_MAX: usize = 16 << 10;
/// The most lineages that a header remembers.
const LINEAGES_MAX: usize = 64;
/// The most events that one step examines, and the most entries in one transaction.
const EVENTS_MAX: usize = 2_000;
const BATCH_MAX: usize = 128;
/// The least time between two steps.
const PAUSE: Duration = Duration::from_millis(50);
/// The interval for looking whether the region's upgrade is finalized.
const UPGRADE_EVERY: Duration = Duration::from_secs(1);

/// The newest version of an object that has lost something.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Entry {
    pub(crate) key: Key,
    /// The revision of the object's last change.
    pub(crate) revision: Revision,
    pub(crate) version: Version,
}

/// An object as far as it gives access.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) enum Version {
    Deleted,
    Fields(Value),
    TooLarge,
}

/// What a reader must know about the history of the journal's region.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Header {
    /// Every revocation after this revision has an entry.
    pub(crate) complete_after: Revision,
    /// For this lineage and those that it continues: the revision of the state that it began from, and its first own
    /// one. It has never seen the writes between the two.
    pub(crate) gaps: Vec<(Revision, Revision)>,
}

impl Header {
    /// The stored header, brought up to the present lineage. A first one begins with the events that the state has.
    pub(crate) fn of(state: &State) -> Self {
        let stored = state.get(&header_key()).and_then(|object| record::decode(object));
        let mut header = stored.unwrap_or(Self { complete_after: state.oldest(), gaps: Vec::new() });
        if let Some(gap) = state.restored().map(|restored| (restored.backup, restored.begun))
            && !header.gaps.contains(&gap)
        {
            header.gaps.push(gap);
            header.gaps.drain(..header.gaps.len().saturating_sub(LINEAGES_MAX));
        }
        header
    }

    /// The operation that stores it, unless the state has it.
    pub(crate) fn put(&self, state: &State) -> Option<Operation> {
        let stored = state.get(&header_key()).and_then(|object| record::decode::<Self>(object));
        (stored.as_ref() != Some(self)).then(|| record::put(&header_key(), self))
    }
}

pub(crate) fn header_key() -> Key {
    records().key(HEADER).expect("a constant name")
}

fn records() -> Scope {
    scope(JOURNAL, Some(&record::cluster()))
}

fn entry_key(key: &Key) -> Option<Key> {
    let name = hashed(&format!("{}/{}/{}", key.resource(), key.namespace(), key.name()));
    Key::new(JOURNAL, &record::cluster(), key.cluster_str(), &name).ok()
}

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
        let subscribe = |after| RESOURCES.map(|resource| home.hub().subscribe(scope(resource, None), after));
        if subscriptions.is_empty() {
            subscriptions.extend(subscribe(view.oldest().max(header.complete_after)));
        }
        let (events, is_drained) = take_events(&mut subscriptions).unwrap_or_else(|oldest| {
            header.complete_after = header.complete_after.max(oldest);
            subscriptions = subscribe(oldest).into();
            (Vec::new(), false)
        });
        let seen = subscriptions.iter_mut().map(Subscription::position).min().unwrap_or_default();
        drop(view);

        let state = home.read_local();
        let puts = entries(&state, &events);
        self.write(header, &state, &puts).await?;
        self.subscriptions = subscriptions;

        let scopes = RESOURCES.map(|resource| scope(resource, None)).into();
        let changes = Some(Changes::In(scopes, seen));
        Ok(Wake { pause: PAUSE, timeout: (!is_drained).then_some(PAUSE), changes, signal: None })
    }

    /// Commits the entries, and then drops those that no longer fit.
    async fn write(&self, mut header: Header, state: &State, puts: &[Operation]) -> Result<(), RevocationError> {
        let services = &*self.services;
        commit(services, vec![record::unchanged(state, &header_key())], header.put(state).into_iter().collect())
            .await?;
        for batch in puts.chunks(BATCH_MAX) {
            commit(services, Vec::new(), batch.to_vec()).await?;
            let state = services.federation.local().read_local();
            let mut operations = Vec::new();
            for (revision, key) in surplus(&state) {
                header.complete_after = header.complete_after.max(revision);
                operations.push(Operation::Delete(key));
            }
            operations.extend(header.put(&state));
            commit(services, Vec::new(), operations).await?;
        }
        Ok(())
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

/// The writes that bring the entries of the events' objects up to the state.
fn entries(state: &State, events: &[Arc<Event>]) -> Vec<Operation> {
    let mut puts = BTreeMap::new();
    for event in events.iter().filter(|event| may_matter(event) && !is_swept(state, &event.key)) {
        let Some(entry_key) = entry_key(&event.key).filter(|key| !puts.contains_key(key)) else { continue };
        let stored = state.get(&entry_key).and_then(|object| record::decode::<Entry>(object));
        if stored.as_ref().is_some_and(|stored| stored.revision >= event.revision) {
            continue;
        }

        let current = state.get(&event.key);
        let fields = current.and_then(|object| fields(&event.key, object));
        let previous = event.previous.as_ref().and_then(|object| parsed(&object.bytes()).ok());
        let has_lost = narrow(&event.key, previous.as_ref(), fields.as_ref()).is_some();
        let version = match fields {
            None => Version::Deleted,
            Some(fields) if fields.to_string().len() > VERSION_BYTES_MAX => Version::TooLarge,
            Some(fields) => Version::Fields(fields),
        };

        if has_lost || stored.is_some_and(|stored| stored.version != version) {
            let revision = current.map_or(event.revision, |object| object.revision());
            let put = record::put(&entry_key, &Entry { key: event.key.clone(), revision, version });
            puts.insert(entry_key, put);
        }
    }
    puts.into_values().collect()
}

/// Whether an event can take access away, or outdate an entry. It parses nothing: most Secrets hold no token.
fn may_matter(event: &Event) -> bool {
    let is_token = |object: &Arc<Object>| object.contains_word("kubernetes.io/service-account-token");
    match event.key.resource() {
        SECRETS => event.previous.as_ref().is_some_and(is_token),
        // A new account has another uid, so the entry of its predecessor holds.
        SERVICE_ACCOUNTS => event.previous.is_some(),
        _ => true,
    }
}

/// Whether the object's workspace is being deleted or has moved. That is no revocation.
fn is_swept(state: &State, key: &Key) -> bool {
    let cluster = key.cluster();
    state.cluster(&cluster).is_none_or(|cluster| cluster.deleting) && !is_shared(&cluster)
}

fn is_shared(cluster: &ClusterId) -> bool {
    cluster.as_str() == hanse_api_authz::policy::SHARED
}

/// The fields of an object that give access. `None` for an account or a Secret whose deletion has begun.
fn fields(key: &Key, object: &Object) -> Option<Value> {
    let is_ending = object.deleting() && [SERVICE_ACCOUNTS, SECRETS].contains(&key.resource());
    let object = parsed(&object.bytes()).ok().filter(|_| !is_ending)?;
    let identity = json!({"uid": metadata::uid(&object)});
    Some(match key.resource() {
        CLUSTER_ROLE_BINDINGS | ROLE_BINDINGS => json!({"roleRef": object["roleRef"], "subjects": object["subjects"]}),
        ROLES | CLUSTER_ROLES => {
            let rules = match default_of(key) {
                // Until the controller has aggregated them, a stored default role has the default's rules.
                Some(default) if object["aggregationRule"].is_object() && object["rules"].is_null() => {
                    default["rules"].clone()
                }
                _ => object["rules"].clone(),
            };
            let labels = &object["metadata"]["labels"];
            json!({"metadata": {"labels": labels}, "rules": rules, "aggregationRule": object["aggregationRule"]})
        }
        BINDINGS => json!({
            "metadata": {"annotations": {PLATFORM_ROLES: metadata::annotation(&object, PLATFORM_ROLES)}},
            "spec": {"permissionClaims": object["spec"]["permissionClaims"]},
        }),
        SECRETS => json!({"metadata": identity, "tokenDigest": token_digest(&object)}),
        _ => json!({"metadata": identity}),
    })
}

/// The entries that exceed the journal's size, each with its revision. The tenant with the most bytes loses its oldest
/// first, so one tenant's churn displaces no other's entries.
fn surplus(state: &State) -> Vec<(Revision, Key)> {
    let records = records();
    let entries = || state.list(&records, None).filter(|(key, _)| !key.namespace().is_empty());
    let cost = |object: &Object| object.size() as u64 + OVERHEAD_BYTES;
    let mut bytes: u64 = entries().map(|(_, object)| cost(object)).sum();
    if bytes <= BYTES_MAX {
        return Vec::new();
    }

    let mut tenants = BTreeMap::<ClusterId, (u64, Vec<(&Key, &Arc<Object>)>)>::new();
    for (key, object) in entries() {
        let Ok(cluster) = ClusterId::new(key.namespace()) else { continue };
        let (used, own) = tenants.entry(tenant(state, cluster)).or_default();
        *used += cost(object);
        own.push((key, object));
    }
    let mut tenants = Vec::from_iter(tenants.into_values());
    for (_, own) in &mut tenants {
        own.sort_by_key(|(_, object)| std::cmp::Reverse(object.revision()));
    }

    // Dropping an eighth more spares the next steps this search.
    let mut dropped = Vec::new();
    while bytes > BYTES_MAX - BYTES_MAX / 8
        && let Some((used, own)) = tenants.iter_mut().max_by_key(|(used, _)| *used)
        && let Some((key, object)) = own.pop()
    {
        *used -= cost(object);
        bytes -= cost(object);
        dropped.push((record::decode::<Entry>(object).map_or(object.revision(), |entry| entry.revision), key.clone()));
    }
    dropped
}

/// The topmost workspace above a logical cluster that is neither `root` nor the parent of all homes.
fn tenant(state: &State, cluster: ClusterId) -> ClusterId {
    let is_tenant = |id: &&ClusterId| ![hanse_store::state::ROOT, hanse_store::budget::HOMES].contains(&id.as_str());
    state.tree().ancestors(&cluster).filter(is_tenant).last().cloned().unwrap_or(cluster)
}
