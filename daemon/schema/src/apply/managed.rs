//! The field manager: this module's entry point for all writes.
//!
//! Every create, update and patch calls [`Writer::update`], and server-side apply calls [`Writer::apply`]. Every update
//! and patch ends with [`keep_times`]. Source: KEP-555 and `util/managedfields` of apimachinery.

use std::borrow::Cow;
use std::sync::LazyLock;

use serde_json::{Map, Value};

use super::conflict::{ApplyError, refuse};
use super::entry;
use super::last_applied;
use super::manager::{Identity, Manager, Operation};
use super::set::Set;
use super::shape::Shape;
use super::typed::{Duplicates, validate};
use super::update::{Applied, Conflict, Failure, Force, Updater, Versions};
use super::value;
use crate::value::Lookup;

/// The field manager of one write, with the request's context.
#[derive(Clone, Copy)]
pub struct Writer<'a> {
    /// Shape of the objects, in the version of the request.
    pub shape: Shape<'a>,
    /// Version of the request, `v1` or `group/v1`. All objects given are in this version.
    pub api_version: &'a str,
    /// Kind of the objects.
    pub kind: &'a str,
    /// Name of the manager: see [`super::name::manager`].
    pub manager: &'a str,
    /// The subresource that is written, such as `status`; empty for the object itself.
    pub subresource: &'a str,
    /// Time of the write: RFC 3339 in UTC, with seconds.
    pub now: &'a str,
    /// Fields that this write neither changes nor owns, such as `spec` in a write to `status`.
    pub ignored: &'a Set,
    /// The other versions of the kind.
    pub versions: &'a dyn Versions,
}

impl Writer<'_> {
    /// Sets `metadata.managedFields` of an object before it is stored. `live` is the stored object, or `None` on
    /// create. Valid `managedFields` in `new` take precedence, so that clients can correct them.
    ///
    /// # Errors
    /// The managers could not be computed; the message is for the log. The object then has no `managedFields` and can
    /// still be stored.
    pub fn update(&self, live: Option<&Value>, new: &mut Value) -> Result<(), String> {
        let given = take_entries(new);
        let managers = self.managers(live, given.as_ref());
        let managers = self.updated(live, new, managers)?;
        set_entries(new, managers);
        Ok(())
    }

    /// Merges the applied object into the stored one and sets its `managedFields`. The caller then runs defaulting,
    /// admission and validation, and stores the result unless it equals `live` after [`keep_times`].
    ///
    /// # Errors
    /// The applied object is rejected, with upstream's message.
    pub fn apply(&self, live: Option<&Value>, applied: &Value, force: Force) -> Result<Value, ApplyError> {
        self.check_kind(applied)?;
        let live = live.map_or_else(|| Cow::Owned(self.empty()), Cow::Borrowed);
        let managers = entry::decode(entries(&live));
        let managers =
            managers.map_err(|why| ApplyError::Internal(format!("failed to decode managed fields: {why}")))?;
        let managers = if managers.is_empty() { self.before_first_apply(&live)? } else { managers };
        check_entries(applied)?;
        self.check_shape(applied, Duplicates::Refused, "patch")?;
        self.check_shape(&live, Duplicates::Allowed, "live")?;
        let first = self.try_apply(&live, applied, managers.clone(), force);
        let (object, managers) = match first {
            Ok(done) => done,
            Err(Failure::Conflicts(found)) => self.settle(&live, applied, managers, found)?,
            Err(Failure::Broken(why)) => return Err(ApplyError::Internal(why)),
        };
        let mut object = object;
        if self.manager == last_applied::MANAGER {
            last_applied::renew(&mut object, applied);
        }
        set_entries(&mut object, managers);
        Ok(object)
    }

    fn updater(&self) -> Updater<'_> {
        Updater { versions: self.versions, api_version: self.api_version, shape: self.shape, ignored: self.ignored }
    }

    fn empty(&self) -> Value {
        self.shape.empty_object(self.api_version, self.kind)
    }

    /// The initial managers. A write to a subresource ignores those in the request.
    fn managers(&self, live: Option<&Value>, given: Option<&Value>) -> Vec<Manager> {
        let stored = || entry::decode(live.and_then(entries)).unwrap_or_default();
        if !self.subresource.is_empty() {
            return stored();
        }
        if entry::is_reset(given) {
            return Vec::new();
        }
        // Clients that are unaware of `managedFields` must not clear them.
        entry::decode(given).ok().filter(|managers| !managers.is_empty()).unwrap_or_else(stored)
    }

    fn updated(&self, live: Option<&Value>, new: &Value, managers: Vec<Manager>) -> Result<Vec<Manager>, String> {
        // An existing object without managers is not tracked until its first apply.
        if managers.is_empty() && live.is_some_and(has_uid) {
            return Ok(managers);
        }
        let live = live.map_or_else(|| Cow::Owned(self.empty()), Cow::Borrowed);
        self.take_down(&live, new, managers, self.manager)
    }

    /// Records the manager `name` as the owner of the changed fields.
    fn take_down(
        &self,
        live: &Value,
        new: &Value,
        mut managers: Vec<Manager>,
        name: &str,
    ) -> Result<Vec<Manager>, String> {
        for (object, which) in [(new, "new"), (live, "live")] {
            validate(self.shape, object, Duplicates::Allowed).map_err(|problems| {
                format!("failed to convert {which} object ({}) to smd typed: {problems}", self.describe(object))
            })?;
        }
        let changed = self.updater().update(live, new, &mut managers);
        let changed =
            changed.map_err(|why| format!("failed to update ManagedFields ({}): {why}", self.describe(new)))?;
        let changed = changed.map(|set| set.difference(&NEVER_OWNED)).filter(|set| !set.is_empty());
        if let Some(changed) = changed {
            let identity = Identity::new(name, Operation::Update, self.api_version, self.subresource);
            let time = Some(self.now.to_owned());
            match managers.iter_mut().find(|manager| manager.identity == identity) {
                Some(manager) => {
                    manager.set = changed.union(&manager.set);
                    self.api_version.clone_into(&mut manager.api_version);
                    manager.time = time;
                }
                None => {
                    let api_version = self.api_version.to_owned();
                    managers.push(Manager { identity, api_version, set: changed, time });
                }
            }
        }
        Ok(super::cap::cap(managers))
    }

    /// Assigns all fields that exist before the first apply to a dedicated manager.
    fn before_first_apply(&self, live: &Value) -> Result<Vec<Manager>, ApplyError> {
        let managers = self.take_down(&self.empty(), &without_entries(live), Vec::new(), BEFORE_FIRST_APPLY);
        managers.map_err(|why| ApplyError::Internal(format!("failed to create manager for existing fields: {why}")))
    }

    fn try_apply(
        &self,
        live: &Value,
        applied: &Value,
        mut managers: Vec<Manager>,
        force: Force,
    ) -> Result<(Value, Vec<Manager>), Failure> {
        let identity = Identity::new(self.manager, Operation::Apply, self.api_version, self.subresource);
        let place = managers.iter().position(|manager| manager.identity == identity);
        let last = place.map(|place| managers.remove(place));
        let Applied { object, own } = self.updater().apply(live, applied, last.as_ref(), &mut managers, force)?;
        let own = own.difference(&NEVER_OWNED);
        if !own.is_empty() {
            // A no-op apply keeps the previous timestamp.
            let kept = last.and_then(|last| last.time);
            let time = if object.is_some() { Some(self.now.to_owned()) } else { kept };
            managers.push(Manager { identity, api_version: self.api_version.to_owned(), set: own, time });
        }
        Ok((object.unwrap_or_else(|| live.clone()), managers))
    }

    /// Resolves conflicts: kubectl may take over the fields that it wrote earlier with client-side apply.
    fn settle(
        &self,
        live: &Value,
        applied: &Value,
        managers: Vec<Manager>,
        found: Vec<Conflict>,
    ) -> Result<(Value, Vec<Manager>), ApplyError> {
        let own = (self.manager == last_applied::MANAGER)
            .then(|| last_applied::owned(self.shape, self.api_version, live))
            .flatten();
        let Some(own) = own else { return Err(refuse(&found)) };
        let left: Vec<_> = found.into_iter().filter(|conflict| !own.has(&conflict.path)).collect();
        if !left.is_empty() {
            return Err(refuse(&left));
        }
        self.try_apply(live, applied, managers, Force::Yes).map_err(|failure| match failure {
            Failure::Conflicts(found) => refuse(&found),
            Failure::Broken(why) => ApplyError::Internal(why),
        })
    }

    fn check_kind(&self, applied: &Value) -> Result<(), ApplyError> {
        let (group_version, kind) = kind_of(applied);
        if (group_version, kind) == (self.api_version, self.kind) {
            return Ok(());
        }
        let what = show_kind(group_version, kind);
        Err(ApplyError::BadRequest(format!("invalid object type: {what}")))
    }

    fn check_shape(&self, object: &Value, duplicates: Duplicates, which: &str) -> Result<(), ApplyError> {
        validate(self.shape, object, duplicates).map_err(|problems| {
            let object = self.describe(object);
            ApplyError::Internal(format!("failed to create typed {which} object ({object}): {problems}"))
        })
    }

    /// `namespace/name; group/version, Kind=kind`
    fn describe(&self, object: &Value) -> String {
        let text = |name: &str| {
            let text = object.field("metadata").and_then(|metadata| metadata.field(name)).and_then(Value::as_str);
            text.unwrap_or_default().to_owned()
        };
        format!("{}/{}; {}", text("namespace"), text("name"), show_kind(self.api_version, self.kind))
    }
}

/// Restores the old timestamps in `managedFields` if nothing else changed, so that the write is a no-op. Call it at the
/// end of an update or patch, after defaulting and admission.
pub fn keep_times(live: &Value, new: &mut Value) {
    let (Some(Value::Array(old)), Some(Value::Array(given))) = (entries(live), entries(new)) else { return };
    let same_but_times =
        || old.len() == given.len() && old.iter().zip(given).all(|(old, new)| same_without_time(old, new));
    let times_differ = old.iter().zip(given).any(|(old, new)| old.field("time") != new.field("time"));
    // Most writes change the content and keep the field sets, so the sets are compared last.
    if !times_differ || !same_without_entries(live, new) || !same_but_times() {
        return;
    }
    let old = Value::Array(old.clone());
    if let Some(metadata) = metadata_mut(new) {
        metadata.insert(MANAGED_FIELDS.to_owned(), old);
    }
}

fn same_without_time(old: &Value, new: &Value) -> bool {
    let (Some(old), Some(new)) = (old.as_object(), new.as_object()) else { return false };
    same_without(old, new, "time", |_, _| true)
}

fn same_without_entries(live: &Value, new: &Value) -> bool {
    let (Some(live), Some(new)) = (live.as_object(), new.as_object()) else { return false };
    same_without(live, new, "metadata", |live, new| match (live.as_object(), new.as_object()) {
        (Some(live), Some(new)) => same_without(live, new, MANAGED_FIELDS, |_, _| true),
        _ => false,
    })
}

/// Whether two objects are equal apart from `key`. If both have that key, `rule` compares its values.
fn same_without(
    a: &Map<String, Value>,
    b: &Map<String, Value>,
    key: &str,
    rule: impl Fn(&Value, &Value) -> bool,
) -> bool {
    let others = |map: &Map<String, Value>| map.len() - usize::from(map.contains_key(key));
    let same_rule = || match (a.field(key), b.field(key)) {
        (Some(a), Some(b)) => rule(a, b),
        _ => true,
    };
    others(a) == others(b)
        && a.iter().filter(|(name, _)| *name != key).all(|(name, a)| b.field(name).is_some_and(|b| value::equal(a, b)))
        && same_rule()
}

/// Fields that identify the object, and those that the server sets.
static NEVER_OWNED: LazyLock<Set> = LazyLock::new(|| {
    Set::of_names(&[
        &["apiVersion"],
        &["kind"],
        &["metadata"],
        &["metadata", "name"],
        &["metadata", "namespace"],
        &["metadata", "creationTimestamp"],
        &["metadata", "selfLink"],
        &["metadata", "uid"],
        &["metadata", "clusterName"],
        &["metadata", "generation"],
        &["metadata", "managedFields"],
        &["metadata", "resourceVersion"],
    ])
});

fn check_entries(applied: &Value) -> Result<(), ApplyError> {
    let given = entries(applied).and_then(Value::as_array);
    if given.is_some_and(|given| given.iter().all(Value::is_object)) {
        return Err(ApplyError::BadRequest("metadata.managedFields must be nil".to_owned()));
    }
    Ok(())
}

fn kind_of(object: &Value) -> (&str, &str) {
    let text = |name: &str| object.field(name).and_then(Value::as_str).unwrap_or_default();
    let (api_version, kind) = (text("apiVersion"), text("kind"));
    // An `apiVersion` with more than one slash counts as empty.
    if api_version.matches('/').count() > 1 { ("", "") } else { (api_version, kind) }
}

fn show_kind(api_version: &str, kind: &str) -> String {
    let (group, version) = api_version.split_once('/').unwrap_or(("", api_version));
    format!("{group}/{version}, Kind={kind}")
}

fn has_uid(object: &Value) -> bool {
    let uid = object.field("metadata").and_then(|metadata| metadata.field("uid")).and_then(Value::as_str);
    uid.is_some_and(|uid| !uid.is_empty())
}

fn entries(object: &Value) -> Option<&Value> {
    object.field("metadata")?.field(MANAGED_FIELDS)
}

fn metadata_mut(object: &mut Value) -> Option<&mut Map<String, Value>> {
    object.field_mut("metadata")?.as_object_mut()
}

fn take_entries(object: &mut Value) -> Option<Value> {
    metadata_mut(object)?.shift_remove(MANAGED_FIELDS)
}

fn without_entries(object: &Value) -> Value {
    let mut object = object.clone();
    take_entries(&mut object);
    object
}

fn set_entries(object: &mut Value, managers: Vec<Manager>) {
    let Some(metadata) = metadata_mut(object) else { return };
    if managers.is_empty() {
        metadata.shift_remove(MANAGED_FIELDS);
    } else {
        metadata.insert(MANAGED_FIELDS.to_owned(), entry::encode(managers));
    }
}

const MANAGED_FIELDS: &str = "managedFields";

/// The manager of the fields that existed before the first apply.
const BEFORE_FIRST_APPLY: &str = "before-first-apply";
