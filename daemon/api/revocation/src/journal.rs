//! Records the revocations that no publication shows: those in Roles, RoleBindings, the other rules of ClusterRoles,
//! service accounts, the Secrets of their tokens, and the claims of APIBindings. It also records those in published
//! objects, whose publications end with the deletion of their workspace.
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
use hanse_schema::default::account_token::INVALID_SINCE;
use hanse_schema::export::{BINDINGS, PLATFORM_ROLES};
use hanse_schema::metadata;
use hanse_schema::value::{items, text};
use hanse_store::format::WITH_REVOCATIONS;
use hanse_store::history::Event;
use hanse_store::key::{Key, Scope};
use hanse_store::object::{OVERHEAD_BYTES, Object};
use hanse_store::published::{
    AGENTS, AUTHENTICATIONS, CLUSTER_ROLE_BINDINGS, CLUSTER_ROLES, SERVICE_ACCOUNTS, WORKSPACE_TYPES,
};
use hanse_store::record;
use hanse_store::state::State;
use hanse_store::txn::{Operation, Precondition};
use hanse_store::watch_hub::Subscription;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::error::{RevocationError, commit};
use crate::narrowing::{CONFIGURATIONS, SECRETS, SELECTED_LABELS, default_of, narrow, shadowed_role, token_digest};
use hanse_api_authz::policy::{ROLE_BINDINGS, ROLES};
use hanse_api_context::services::Services;
use hanse_api_kinds::binding::hashed;
use hanse_api_kinds::logical_cluster::{LOGICAL_CLUSTERS, wants_inactive};
use hanse_api_kinds::stored_object::parsed;
use hanse_api_publication::excerpt::{JOURNAL, REQUIRED_GROUPS, scope};

/// The resources whose changes are examined.
pub(crate) const RESOURCES: [&str; 11] = [
    CLUSTER_ROLE_BINDINGS,
    LOGICAL_CLUSTERS,
    AGENTS,
    AUTHENTICATIONS,
    WORKSPACE_TYPES,
    ROLE_BINDINGS,
    ROLES,
    CLUSTER_ROLES,
    SERVICE_ACCOUNTS,
    SECRETS,
    BINDINGS,
];
/// Those among them whose publications have all fields that give access.
pub(crate) const PUBLISHED: [&str; 5] =
    [CLUSTER_ROLE_BINDINGS, LOGICAL_CLUSTERS, AGENTS, AUTHENTICATIONS, WORKSPACE_TYPES];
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
/// The most attempts to write the entry of a Secret that changes meanwhile.
const ATTEMPTS_MAX: usize = 5;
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
    /// When it was written. That orders it and the writes of another region.
    #[serde(default)]
    pub(crate) at_ms: u64,
}

/// An object as far as it gives access.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) enum Version {
    Deleted,
    Fields(Value),
    TooLarge,
}

impl Entry {
    /// Whether a keeper can have written it. Another region may send anything.
    fn fits(&self) -> bool {
        let is_small = |fields: &Value| fields.to_string().len() <= VERSION_BYTES_MAX;
        RESOURCES.contains(&self.key.resource())
            && !matches!(&self.version, Version::Fields(fields) if !is_small(fields))
    }
}

impl Version {
    fn of(fields: Option<Value>) -> Self {
        match fields {
            None => Self::Deleted,
            Some(fields) if fields.to_string().len() > VERSION_BYTES_MAX => Self::TooLarge,
            Some(fields) => Self::Fields(fields),
        }
    }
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
        let mut header = Self::stored(state).unwrap_or(Self { complete_after: state.oldest(), gaps: Vec::new() });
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
        (Self::stored(state).as_ref() != Some(self)).then(|| record::put(&header_key(), self))
    }

    fn stored(state: &State) -> Option<Self> {
        record::decode(state.get(&header_key())?)
    }
}

pub(crate) fn header_key() -> Key {
    records().key(HEADER).expect("a constant name")
}

pub(crate) fn records() -> Scope {
    scope(JOURNAL, Some(&record::cluster()))
}

fn entry_key(key: &Key) -> Option<Key> {
    let name = hashed(&format!("{}/{}/{}", key.resource(), key.namespace(), key.name()));
    Key::new(JOURNAL, &record::cluster(), key.cluster_str(), &name).ok()
}

fn stored_entry(state: &State, entry_key: &Key) -> Option<Entry> {
    record::decode(state.get(entry_key)?)
}

/// Gives a Secret an entry before a token is bound to it, so that its deletion is recorded. Other Secrets have none.
///
/// # Errors
/// The group is unavailable, or the Secret keeps changing.
pub async fn note_bound_token(services: &Services, secret: &Key) -> Result<(), RevocationError> {
    let mut attempts = 1;
    loop {
        let state = services.federation.local().read_linearizable().await?;
        let entry_key = entry_key(secret).filter(|key| state.format() >= WITH_REVOCATIONS && state.get(key).is_none());
        let Some((entry_key, object)) = entry_key.zip(state.get(secret)) else { return Ok(()) };

        let (revision, version) = (object.revision(), Version::of(fields(secret, object)));
        let put =
            record::put(&entry_key, &Entry { key: secret.clone(), revision, version, at_ms: services.clock.wall_ms() });
        match write(services, vec![record::unchanged(&state, secret)], vec![put]).await {
            Err(RevocationError::Refused(_)) if attempts < ATTEMPTS_MAX => attempts += 1,
            result => return result,
        }
    }
}

/// Continues the journal of a lost lineage with the entries that a witness has. A later restore of a workspace needs
/// them, because the witness's copy now follows this lineage, which has `begun` at that revision.
pub(crate) async fn take_over(services: &Services, entries: &[Entry], begun: Revision) -> Result<(), RevocationError> {
    let lost = Vec::from_iter(entries.iter().filter(|entry| entry.revision < begun && entry.fits()));
    for batch in lost.chunks(BATCH_MAX) {
        let state = services.federation.local().read_linearizable().await?;
        let is_newer = |(key, entry): &(Key, &Entry)| {
            stored_entry(&state, key).is_none_or(|stored| stored.revision < entry.revision)
        };
        let newer = batch.iter().filter_map(|entry| Some((entry_key(&entry.key)?, *entry))).filter(is_newer);
        let (preconditions, puts) =
            newer.map(|(key, entry)| (record::unchanged(&state, &key), record::put(&key, entry))).unzip();
        if state.format() >= WITH_REVOCATIONS {
            write(services, preconditions, puts).await?;
        }
    }
    Ok(())
}

/// Commits entries, and then drops those that no longer fit.
async fn write(
    services: &Services,
    preconditions: Vec<Precondition>,
    puts: Vec<Operation>,
) -> Result<(), RevocationError> {
    commit(services, preconditions, puts).await?;

    let state = services.federation.local().read_local();
    let (revisions, keys): (Vec<Revision>, Vec<Key>) = surplus(&state).into_iter().unzip();
    let Some(newest) = revisions.into_iter().max() else { return Ok(()) };
    let mut header = Header::of(&state);
    header.complete_after = header.complete_after.max(newest);
    let operations = keys.into_iter().map(Operation::Delete).chain(header.put(&state)).collect();
    commit(services, vec![record::unchanged(&state, &header_key())], operations).await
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
        header.complete_after = header.complete_after.max(Header::stored(&state).unwrap_or_default().complete_after);
        let unchanged = vec![record::unchanged(&state, &header_key())];
        commit(&self.services, unchanged, header.put(&state).into_iter().collect()).await?;
        for batch in entries(&state, &events, self.services.clock.wall_ms()).chunks(BATCH_MAX) {
            write(&self.services, Vec::new(), batch.to_vec()).await?;
        }
        self.subscriptions = subscriptions;

        let scopes = RESOURCES.map(|resource| scope(resource, None)).into();
        let changes = Some(Changes::In(scopes, seen));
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
fn entries(state: &State, events: &[Arc<Event>], at_ms: u64) -> Vec<Operation> {
    let mut puts = BTreeMap::new();
    let mut selected = BTreeMap::new();
    for event in events.iter().filter(|event| may_matter(state, event) && !is_swept(state, &event.key)) {
        let Some(entry_key) = entry_key(&event.key).filter(|key| !puts.contains_key(key)) else { continue };
        let stored = stored_entry(state, &entry_key);
        if stored.as_ref().is_some_and(|stored| stored.revision >= event.revision) {
            continue;
        }

        let current = state.get(&event.key);
        let mut fields = current.and_then(|object| fields(&event.key, object));
        let previous = event.previous.as_ref().and_then(|object| parsed(&object.bytes()).ok());
        if let Some(fields) = fields.as_mut().filter(|_| event.key.resource() == CLUSTER_ROLES) {
            let is_relabelled =
                previous.as_ref().is_some_and(|role| metadata::labels(role) != metadata::labels(fields));
            if is_relabelled || stored.is_some() {
                let cluster = event.key.cluster();
                let labels = selected.entry(cluster).or_insert_with_key(|cluster| selected_labels(state, cluster));
                fields[SELECTED_LABELS] = json!(labels);
            }
        }

        let previous = previous.or_else(|| shadowed_role(state, &event.key).filter(|_| fields.is_some()));
        let has_lost = narrow(&event.key, previous.as_ref(), fields.as_ref()).is_some();
        let version = Version::of(fields);

        if has_lost || stored.is_some_and(|stored| stored.version != version) {
            let revision = current.map_or(event.revision, |object| object.revision());
            let put = record::put(&entry_key, &Entry { key: event.key.clone(), revision, version, at_ms });
            puts.insert(entry_key, put);
        }
    }
    puts.into_values().collect()
}

/// The keys of the labels by which the stored ClusterRoles of a logical cluster aggregate others: see
/// [`SELECTED_LABELS`].
fn selected_labels(state: &State, cluster: &ClusterId) -> BTreeMap<String, bool> {
    let (roles, mut keys) = (scope(CLUSTER_ROLES, Some(cluster)), BTreeMap::new());
    for (_, role) in state.list(&roles, None).filter(|(_, role)| role.contains_word("clusterRoleSelectors")) {
        let role = parsed(&role.bytes()).unwrap_or_default();
        for selector in items(&role["aggregationRule"]["clusterRoleSelectors"]) {
            for key in selector["matchLabels"].as_object().into_iter().flat_map(|labels| labels.keys()) {
                keys.entry(key.clone()).or_insert(false);
            }
            for term in items(&selector["matchExpressions"]) {
                let is_negated = ["NotIn", "DoesNotExist"].contains(&text(&term["operator"]));
                *keys.entry(text(&term["key"]).to_owned()).or_default() |= is_negated;
            }
        }
    }
    keys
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
        LOGICAL_CLUSTERS => json!({
            "metadata": {"annotations": {REQUIRED_GROUPS: metadata::annotation(&object, REQUIRED_GROUPS)}},
            // The stored phase changes when a deletion begins.
            "status": {"phase": wants_inactive(&object).then_some("Inactive")},
        }),
        AGENTS => json!({
            "spec": {"tokenHash": object["spec"]["tokenHash"]},
            "status": {"keyHash": object["status"]["keyHash"], "tokenHash": object["status"]["tokenHash"]},
        }),
        WORKSPACE_TYPES => json!({"spec": {CONFIGURATIONS: object["spec"][CONFIGURATIONS]}}),
        AUTHENTICATIONS => json!({"spec": object["spec"]}),
        SECRETS => json!({
            "metadata": {"uid": identity["uid"], "labels": {INVALID_SINCE: metadata::label(&object, INVALID_SINCE)}},
            "tokenDigest": token_digest(&object),
        }),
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
