//! Builds a transaction on one logical cluster, and sets status conditions.

use std::collections::BTreeMap;

use hanse_base::id::ClusterId;
use hanse_delivery::record::CLUSTER_REACHABLE;
use hanse_schema::decode::FieldValidation;
use hanse_schema::decode::object::redecode;
use hanse_schema::export::condition;
use hanse_schema::kind::Kind;
use hanse_schema::kinds::{by_storage, storage_kind};
use hanse_schema::metadata;
use hanse_schema::time::{Moment, Precision};
use hanse_schema::value::{items, text};
use hanse_store::key::Key;
use hanse_store::object::{Draft, Object, take_over};
use hanse_store::state::State;
use hanse_store::txn::{Operation, Precondition, Txn};
use serde_json::{Value, json};

use super::dependency::Dependency;
use hanse_api_context::services::Services;
use hanse_api_http::status::ApiError;
use hanse_api_kinds::logical_cluster::PATH_ANNOTATION;
use hanse_api_kinds::stored_object::{self, annotate_cluster, parsed, set_annotation};
use hanse_api_publication::excerpt::scope;

/// A sweep over objects stops at either limit, and continues in the next transaction.
const OPERATIONS_MAX: usize = 2_000;
const BYTES_MAX: usize = 4 << 20;
const MESSAGE_CHARACTERS_MAX: usize = 2_000;
/// The condition of a binding that has a decision on each claim of its export.
pub(super) const CLAIMS_DECIDED: &str = "PermissionClaimsDecided";
/// The condition of a binding whose workspace a provider has lately watched.
pub(super) const PROVIDER_WATCHING: &str = "ProviderWatching";
/// The conditions that can be false while everything is served.
const WARNINGS: [&str; 4] = ["PermissionClaimsApplied", CLAIMS_DECIDED, PROVIDER_WATCHING, CLUSTER_REACHABLE];

/// Reason and message of a condition that is false.
pub(super) type Problem = (&'static str, String);

pub(super) struct Changes<'a> {
    pub(super) services: &'a Services,
    pub(super) state: &'a State,
    pub(super) cluster: &'a ClusterId,
    pub(super) now: String,
    pub(super) txn: Txn,
    /// The inputs of each object whose status was computed.
    pub(super) dependencies: BTreeMap<Key, Vec<Dependency>>,
    pub(super) operations_max: usize,
    bytes: usize,
}

impl<'a> Changes<'a> {
    pub(super) fn new(services: &'a Services, state: &'a State, cluster: &'a ClusterId) -> Self {
        let txn = Txn { time_ms: services.clock.wall_ms(), preconditions: Vec::new(), operations: Vec::new() };
        let now = Moment::from_unix_ms(txn.time_ms).format(Precision::Seconds);
        Self {
            services,
            state,
            cluster,
            now,
            txn,
            dependencies: BTreeMap::new(),
            operations_max: OPERATIONS_MAX,
            bytes: 0,
        }
    }

    /// Writes an object of a built-in kind, unless it is already stored unchanged. Creates no objects in a terminating
    /// logical cluster.
    pub(super) fn put(&mut self, resource: &str, mut object: Value) -> Result<(), ApiError> {
        let (plural, group) = resource.split_once('.').unwrap_or((resource, ""));
        let kind = by_storage(group, plural).ok_or(ApiError::NoSuchPath)?;
        let key = self.key(resource, metadata::namespace(&object), metadata::name(&object))?;
        if self.state.get(&key).is_none() {
            if self.is_ending() {
                return Ok(());
            }
            self.txn.preconditions.push(Precondition::ClusterLive(self.cluster.clone()));
            (object["apiVersion"], object["kind"]) = (json!(kind.api_version()), json!(kind.kind));
            object["metadata"]["uid"] = stored_object::uuid(&*self.services.random).into();
            object["metadata"]["creationTimestamp"] = self.now.as_str().into();
            object["metadata"]["generation"] = json!(kind.generation.then_some(1));
            annotate_cluster(&mut object, self.cluster);
        }
        let draft = stored_object::draft(&canonical(kind, &object)?)?;
        if self.state.get(&key).is_none_or(|stored| stored.draft() != draft) {
            self.put_draft(key, draft);
        }
        Ok(())
    }

    pub(super) fn put_draft(&mut self, key: Key, draft: Draft) {
        self.rest_on(&key);
        self.bytes += draft.bytes.len();
        self.txn.operations.push(Operation::Put(key, draft));
    }

    pub(super) fn delete(&mut self, key: &Key) {
        self.rest_on(key);
        self.txn.operations.push(Operation::Delete(key.clone()));
    }

    /// Rewrites the candidates among the objects of a resource, as many as fit. `revise` returns whether it has changed one.
    /// An object whose deletion has begun goes with its last finalizer.
    pub(super) fn revise_all(
        &mut self,
        storage: &str,
        is_candidate: impl Fn(&Object) -> bool,
        revise: impl Fn(&mut Value) -> bool,
    ) -> Result<(), ApiError> {
        let state = self.state;
        let all = scope(storage, Some(self.cluster));
        for (key, stored) in state.list(&all, None).filter(|(_, stored)| is_candidate(stored)) {
            if self.is_full() {
                break;
            }
            let mut object = parsed(&stored.bytes())?;
            if !revise(&mut object) {
                continue;
            }

            if metadata::is_deleting(&object) && metadata::finalizers(&object).next().is_none() {
                self.delete(key);
            } else {
                take_over(&mut object);
                self.put_draft(key.clone(), Draft::of(&object).unwrap_or_default());
            }
        }
        Ok(())
    }

    /// Adds the precondition that the key is unchanged at commit.
    pub(super) fn rest_on(&mut self, key: &Key) {
        self.txn.preconditions.push(match self.state.get(key) {
            Some(object) => Precondition::At(key.clone(), object.revision()),
            None => Precondition::Absent(key.clone()),
        });
    }

    /// Notes an input of the status of the object with this resource and name.
    pub(super) fn depends(&mut self, (resource, name): (&str, &str), dependency: Dependency) {
        if let Ok(key) = self.key(resource, "", name) {
            self.dependencies.entry(key).or_default().push(dependency);
        }
    }

    /// As [`Changes::depends`], on another object of the logical cluster: its resource, namespace and name.
    pub(super) fn depends_on(&mut self, own: (&str, &str), (resource, namespace, name): (&str, &str, &str)) {
        if let Ok(key) = self.key(resource, namespace, name) {
            self.depends(own, Dependency::Object(key));
        }
    }

    /// Sets a condition, which is true if there is no problem. Sorts `Ready` first and the others by type.
    pub(super) fn set_condition(&mut self, object: &mut Value, kind: &str, problem: Option<&Problem>) {
        let (before, status) = (condition(object, kind), if problem.is_some() { "False" } else { "True" });
        let since = before["lastTransitionTime"].as_str().filter(|_| before["status"] == status).unwrap_or(&self.now);
        let mut new = json!({"type": kind, "status": status, "lastTransitionTime": since});
        if let Some((reason, message)) = problem {
            let message: String = message.chars().take(MESSAGE_CHARACTERS_MAX).collect();
            let severity = if WARNINGS.contains(&kind) { "Warning" } else { "Error" };
            (new["severity"], new["reason"], new["message"]) = (json!(severity), json!(reason), json!(message));
        }
        let mut all: Vec<Value> = items(&object["status"]["conditions"])
            .iter()
            .filter(|other| other["type"] != kind)
            .cloned()
            .chain([new])
            .collect();
        all.sort_by_cached_key(|one| (one["type"] != "Ready", text(&one["type"]).to_owned()));
        object["status"]["conditions"] = all.into();
    }

    /// Whether the logical cluster is terminating.
    pub(super) fn is_ending(&self) -> bool {
        self.state.cluster(self.cluster).is_some_and(|cluster| cluster.deleting)
    }

    pub(super) fn is_full(&self) -> bool {
        self.txn.operations.len() >= self.operations_max || self.bytes >= BYTES_MAX
    }

    pub(super) fn key(&self, resource: &str, namespace: &str, name: &str) -> Result<Key, ApiError> {
        Key::new(resource, self.cluster, namespace, name).map_err(|error| ApiError::BadRequest(error.to_string()))
    }

    pub(super) fn get(&self, resource: &str, namespace: &str, name: &str) -> Option<Value> {
        parsed(&self.state.get(&self.key(resource, namespace, name).ok()?)?.bytes()).ok()
    }

    pub(super) fn count(&self, resource: &str) -> u64 {
        self.state.count(&scope(resource, Some(self.cluster)))
    }

    pub(super) fn set_path(&self, object: &mut Value) {
        set_annotation(object, PATH_ANNOTATION, &self.state.tree().path_or_id(self.cluster));
    }
}

pub(super) fn canonical(kind: &Kind, object: &Value) -> Result<Value, ApiError> {
    Ok(redecode(storage_kind(kind), object, FieldValidation::Ignore)?.value)
}

/// The `ownerReferences` of an object that the server creates for `owner`.
pub(super) fn owned_by(owner: &Value) -> Value {
    json!([{"apiVersion": owner["apiVersion"], "kind": owner["kind"], "name": metadata::name(owner), "uid": metadata::uid(owner), "controller": true}])
}

/// A list that is left out when it is empty.
pub(super) fn listed(list: Vec<Value>) -> Value {
    if list.is_empty() { Value::Null } else { list.into() }
}
