//! Maintains the system's objects: one Shard for each region, the built-in types of `root`, the URLs in the status of
//! every type, and the objects that reflect the configuration. The runner runs it on the group's leader.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::select;
use hanse_base::clock::Clock;
use hanse_base::id::{GroupId, Revision};
use hanse_base::net::BoxFuture;
use hanse_base::random::Random;
use hanse_runner::reconciler::{ReconcileError, Reconciler, ReconcilerName};
use hanse_runner::wake::{Changes, Wake};
use hanse_schema::decode::FieldValidation;
use hanse_schema::decode::object::redecode;
use hanse_schema::kinds::KINDS;
use hanse_schema::metadata;
use hanse_schema::time::{Moment, Precision};
use hanse_store::growth::shortage;
use hanse_store::home::{Home, HomeError};
use hanse_store::key::Key;
use hanse_store::object::Draft;
use hanse_store::record;
use hanse_store::sites::Sites;
use hanse_store::state::{ROOT, State};
use hanse_store::txn::{Operation, Outcome, Precondition, Txn};
use hanse_store::workspace::WORKSPACES;
use serde_json::{Value, json};
use tokio::sync::watch;

use hanse_api_authn::token::Issuer;
use hanse_api_http::federation::locate::root;
use hanse_api_kinds::logical_cluster::LOGICAL_CLUSTERS;
use hanse_api_kinds::reference;
use hanse_api_kinds::shard::{self, CORDON, MEMORY_RESERVE, REPRESENTATION, SHARDS};
use hanse_api_kinds::stored_object::{self, annotate_cluster, set_annotation, set_label};
use hanse_api_kinds::workspace_type::{self, BUILT_IN, WORKSPACE_TYPES};
use hanse_api_publication::copy;
use hanse_api_publication::excerpt::scope;
use hanse_api_publication::region_keys::{KEYS_ANNOTATION, REMOVED_KEYS_ANNOTATION, of_removed_regions};

use crate::handover::profile::{self, Settings};
use crate::survival;

/// The pause between steps, so that a burst of creations causes few writes of the workspace count.
const PAUSE: Duration = Duration::from_millis(250);
/// A transaction ends with the object that takes it above this size.
const TXN_BYTES: usize = 1 << 20;

/// The writer of a group's system objects.
pub struct SystemObjects {
    home: Arc<dyn Home>,
    clock: Arc<dyn Clock>,
    random: Arc<dyn Random>,
    /// Objects derived from the configuration, kept until they are stored.
    configured: Vec<(Key, Value)>,
    /// The public keys of service accounts.
    keys: Option<watch::Receiver<String>>,
    /// The types up to this revision already list these region URLs.
    settled: (Revision, BTreeSet<String>),
    /// The types with a path that has not resolved yet, and those in transit.
    unpinned: BTreeSet<Key>,
    /// The settings that this region's Shard shows.
    settings: Option<Settings>,
}

impl SystemObjects {
    /// Creates a writer that has not scanned anything yet.
    #[must_use]
    pub fn new(
        home: Arc<dyn Home>,
        clock: Arc<dyn Clock>,
        random: Arc<dyn Random>,
        configured: Vec<(Key, Value)>,
        issuer: Option<&Arc<Issuer>>,
    ) -> Self {
        Self {
            home,
            clock,
            random,
            configured,
            keys: issuer.map(|issuer| issuer.published()),
            settled: Default::default(),
            unpinned: BTreeSet::new(),
            settings: None,
        }
    }

    /// Also shows these settings on the region's Shard.
    #[must_use]
    pub fn with_settings(self, settings: Settings) -> Self {
        Self { settings: Some(settings), ..self }
    }

    /// Writes the objects that differ from their desired state. Returns false if work remains.
    ///
    /// # Errors
    /// The group is unavailable.
    pub async fn step(&mut self) -> Result<bool, HomeError> {
        let state = self.home.read_linearizable().await?;
        let mut txn = Txn { time_ms: self.clock.wall_ms(), preconditions: Vec::new(), operations: Vec::new() };
        let now = Moment::from_unix_ms(txn.time_ms).format(Precision::Seconds);
        let mut shards = shards(&state, &now, self.settings.as_ref());
        if let Some((own, keys)) = shards.first_mut().zip(self.keys.as_mut()) {
            set_annotation(own, KEYS_ANNOTATION, &keys.borrow_and_update());
            if let Some(kept) = of_removed_regions(&state) {
                set_annotation(own, REMOVED_KEYS_ANNOTATION, &kept);
            }
        }
        let all = shard::scope();
        let gone =
            state.list(&all, None).filter(|(key, _)| !shards.iter().any(|shard| metadata::name(shard) == key.name()));
        txn.operations.extend(gone.map(|(key, _)| Operation::Delete(key.clone())));
        let desired = shards
            .into_iter()
            .filter_map(|shard| Some((Key::new(SHARDS, &shard::cluster(), "", metadata::name(&shard)).ok()?, shard)));
        let urls = workspace_type::region_urls(&state);
        let since = if urls == self.settled.1 { self.settled.0 } else { Revision::default() };
        let (of_types, mut bytes) = (scope(WORKSPACE_TYPES, None), 0);
        let (waiting, mut unpinned) = (&self.unpinned, BTreeSet::new());
        let stored =
            state.list(&of_types, None).filter(|(key, object)| object.revision() > since || waiting.contains(*key));
        let (stored, in_transit): (Vec<_>, Vec<_>) = stored.partition(|(key, _)| !is_in_transit(&state, key));
        unpinned.extend(in_transit.into_iter().map(|(key, _)| key.clone()));
        let stored = stored
            .into_iter()
            .filter_map(|(key, object)| Some((key.clone(), stored_object::parsed(&object.bytes()).ok()?)));
        let types = missing_types(&state, &now).chain(stored).map(|(key, mut object)| {
            workspace_type::compute_status(&mut object, &state, &key.cluster(), &urls);
            unpinned.extend((!reference::pin(&state, &mut object)).then(|| key.clone()));
            (key, object)
        });
        let configured = self.configured.iter().cloned().map(|(key, mut object)| {
            if let Some(stored) = state.get(&key).and_then(|stored| stored_object::parsed(&stored.bytes()).ok()) {
                for field in ["uid", "generation", "creationTimestamp"] {
                    object["metadata"][field] = stored["metadata"][field].clone();
                }
            }
            (key, object)
        });
        for (key, object) in desired.chain(configured).chain(types) {
            if bytes > TXN_BYTES {
                break;
            }
            let Some(draft) = self.draft(&key, object, &now) else { continue };
            txn.preconditions.push(match state.get(&key) {
                Some(stored) if stored.draft() == draft => continue,
                Some(stored) => Precondition::At(key.clone(), stored.revision()),
                None => Precondition::Absent(key.clone()),
            });
            bytes += draft.bytes.len();
            txn.operations.push(Operation::Put(key, draft));
        }
        let is_written = txn.operations.is_empty() || matches!(self.home.submit(txn).await?, Outcome::Done { .. });
        let is_done = is_written && bytes <= TXN_BYTES;
        if is_done {
            self.configured.clear();
            (self.settled, self.unpinned) = ((state.revision(), urls), unpinned);
        }
        Ok(is_done)
    }

    /// The object in canonical form; `None` if another region sent data that clients could not decode.
    fn draft(&self, key: &Key, mut object: Value, now: &str) -> Option<Draft> {
        let (plural, group) = key.resource().split_once('.')?;
        let kind = KINDS.iter().find(|kind| kind.group == group && kind.plural == plural)?;
        (object["apiVersion"], object["kind"]) = (json!(kind.api_version()), json!(kind.kind));
        if metadata::uid(&object).is_empty() {
            object["metadata"]["uid"] = stored_object::uuid(&*self.random).into();
            object["metadata"]["creationTimestamp"] = now.into();
            object["metadata"]["generation"] = 1.into();
        }
        annotate_cluster(&mut object, &key.cluster());
        stored_object::draft(&redecode(kind, &object, FieldValidation::Ignore).ok()?.value).ok()
    }
}

impl Reconciler for SystemObjects {
    const NAME: ReconcilerName = ReconcilerName::SystemObjects;

    fn reconcile(&mut self) -> BoxFuture<'_, Result<Wake, ReconcileError>> {
        Box::pin(async {
            let seen = self.home.read_local().revision();
            let moved = root_moves(Arc::clone(&self.home));
            if !self.step().await? {
                return Ok(Wake::after(PAUSE));
            }
            let resources = [LOGICAL_CLUSTERS, WORKSPACES, WORKSPACE_TYPES, SHARDS, &copy::stored_as(SHARDS)];
            let scopes = resources.into_iter().map(|resource| scope(resource, None)).chain([
                Sites::scope(),
                profile::raisings(),
                record::scope(shortage::KIND),
            ]);
            let changes = Changes::In(scopes.collect(), seen);
            let signal: BoxFuture<'static, ()> = match self.keys.clone().map(rotation) {
                Some(rotated) => Box::pin(async move { drop(select(rotated, moved).await) }),
                None => moved,
            };
            Ok(Wake { pause: PAUSE, timeout: None, changes: Some(changes), signal: Some(signal) })
        })
    }
}

/// Whether the group only holds a copy of the object, which it must not change.
fn is_in_transit(state: &State, key: &Key) -> bool {
    let cluster = key.cluster();
    state.cluster(&cluster).is_none() && state.transit(&cluster).is_some()
}

/// Completes when `root` has another owner than now. No event tells that, because `root` has no Workspace.
fn root_moves(home: Arc<dyn Home>) -> BoxFuture<'static, ()> {
    let look = |state: &State| (state.revision(), state.owner_of_root().cloned());
    let (mut seen, owner) = look(&home.read_local());
    Box::pin(async move {
        loop {
            home.hub().reached(seen.next()).await;
            tokio::time::sleep(PAUSE).await;
            let (revision, now) = look(&home.read_local());
            if now != owner {
                return;
            }
            seen = revision;
        }
    })
}

/// Completes when the keys of service accounts change.
fn rotation(mut keys: watch::Receiver<String>) -> BoxFuture<'static, ()> {
    Box::pin(async move {
        if keys.changed().await.is_err() {
            std::future::pending().await
        }
    })
}

/// This region's Shard, a copy of each other region's, and an alias `root` of the Shard of the owner of `root`.
fn shards(state: &State, now: &str, settings: Option<&Settings>) -> Vec<Value> {
    let Some(region) = state.region() else { return Vec::new() };
    let labels = |name: &str, region: &str| json!({"name": name, "region": region});
    let name = state.group().as_str();
    let mut own =
        shard::get(state, name).unwrap_or_else(|| json!({"metadata": {"name": name, "labels": labels(name, name)}}));
    for field in ["baseURL", "externalURL", "virtualWorkspaceURL"] {
        own["spec"][field] = region.url.as_str().into();
    }
    if let Some(bytes) = shortage::reserve(state) {
        set_annotation(&mut own, MEMORY_RESERVE, &bytes.to_string());
    } else if let Some(Value::Object(annotations)) = own.pointer_mut("/metadata/annotations") {
        annotations.retain(|key, _| key != MEMORY_RESERVE);
    }
    shard::set_status(&mut own, shard::used(state), now);
    survival::describe_own(&mut own, state);
    profile::describe_own(&mut own, state, settings);
    let copy_of = |original: &Value, name: &str, region: &str| {
        let mut copy = shard::get(state, name)
            .unwrap_or_else(|| json!({"metadata": {"name": name, "labels": labels(name, region)}}));
        copy["metadata"]["annotations"] = json!({REPRESENTATION: "true"});
        for key in [CORDON, MEMORY_RESERVE] {
            if let Some(text) = metadata::annotation(original, key) {
                set_annotation(&mut copy, key, text);
            }
        }
        if let Some(Value::Object(labels)) = copy.pointer_mut("/metadata/labels") {
            labels.retain(|key, _| shard::DERIVED_LABELS.contains(&key.as_str()));
        }
        shard::given_labels(original).for_each(|(key, value)| set_label(&mut copy, key, value));
        survival::describe_copy(&mut copy, original);
        profile::describe_copy(&mut copy, original);
        (copy["spec"], copy["status"]) = (original["spec"].clone(), original["status"].clone());
        copy
    };
    let mut all = vec![own];
    for (key, object) in state.list(&scope(&copy::stored_as(SHARDS), None), None) {
        // A region may publish only its own Shard.
        let is_own = GroupId::new(key.name())
            .is_ok_and(|group| copy::key(&group, SHARDS, &shard::cluster(), key.name()).as_ref() == Some(key));
        let original = serde_json::from_slice(&object.bytes()).ok().filter(|_| is_own);
        all.extend(original.map(|original| copy_of(&original, key.name(), key.name())));
    }
    let named = |name: &str| all.iter().find(|shard| metadata::name(shard) == name);
    let owner = state.owner_of_root().unwrap_or(&region.founder).as_str();
    let alias = named(owner).filter(|_| named(ROOT).is_none()).map(|original| {
        let mut alias = copy_of(original, ROOT, owner);
        set_label(&mut alias, "region", owner);
        alias
    });
    all.into_iter().chain(alias).collect()
}

/// The built-in types that `root` lacks, if its home is this group.
fn missing_types(state: &State, now: &str) -> impl Iterator<Item = (Key, Value)> {
    BUILT_IN.iter().filter(|_| state.cluster(&root()).is_some()).filter_map(move |object| {
        let key = Key::new(WORKSPACE_TYPES, &root(), "", metadata::name(object))
            .ok()
            .filter(|key| state.get(key).is_none())?;
        let mut object = Value::clone(object);
        object["metadata"]["creationTimestamp"] = now.into();
        Some((key, object))
    })
}
