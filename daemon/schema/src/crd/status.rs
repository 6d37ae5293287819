//! Computes the status of a CRD from the CRD itself and the accepted names of the other CRDs in its logical cluster.
//! Every write of a CRD also writes its status.

use std::collections::BTreeSet;

use serde_json::{Map, Value};

use super::approval::{Approval, is_protected};
use super::bundle::bundle_complaint;
use crate::cause::quote;
use crate::metadata;
use crate::structural::props::Props;
use crate::value::{items, text};

/// Condition: all requested names are accepted.
pub const NAMES_ACCEPTED: &str = "NamesAccepted";
/// Condition: the kind is served.
pub const ESTABLISHED: &str = "Established";
/// Condition: the CRD and its instances are being deleted.
pub const TERMINATING: &str = "Terminating";
/// Condition: a CRD in one of Kubernetes' own groups has a valid approval annotation.
pub const APPROVED: &str = "KubernetesAPIApprovalPolicyConformant";

/// A condition without its `lastTransitionTime`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Condition {
    /// The condition's type, such as [`ESTABLISHED`].
    pub kind: &'static str,
    /// `True`, `False` or `Unknown`.
    pub status: &'static str,
    /// Machine-readable reason for the last transition.
    pub reason: &'static str,
    /// Human-readable message about the last transition.
    pub message: String,
}

/// Whether a condition of a CRD is `True`.
#[must_use]
pub fn is_true(crd: &Value, kind: &str) -> bool {
    let conditions = crd.get("status").and_then(|status| status.get("conditions")).and_then(Value::as_array);
    conditions.into_iter().flatten().any(|condition| condition["type"] == kind && condition["status"] == "True")
}

/// The names in a CRD's `spec.names` or `status.acceptedNames` that no other definition of its group may have.
pub fn names_in(names: &Value) -> impl Iterator<Item = &str> {
    let single = ["plural", "singular", "kind", "listKind"].into_iter().map(move |field| &names[field]);
    single.chain(items(&names["shortNames"])).map(text).filter(|name| !name.is_empty())
}

/// Sets a condition in a CRD's status. The transition time changes only if the condition's status does. `now` is an RFC
/// 3339 time.
pub fn set(crd: &mut Value, condition: &Condition, now: &str) {
    let Some(conditions) = conditions_mut(crd) else { return };
    let known = conditions.iter().position(|known| known["type"] == condition.kind);
    let before = known.and_then(|position| conditions.get(position));
    let unchanged = before.filter(|before| before["status"] == condition.status);
    let since = unchanged.and_then(|before| before["lastTransitionTime"].as_str()).unwrap_or(now);
    let mut map = Map::new();
    map.insert("type".to_owned(), condition.kind.into());
    map.insert("status".to_owned(), condition.status.into());
    map.insert("lastTransitionTime".to_owned(), since.into());
    map.insert("reason".to_owned(), condition.reason.into());
    map.insert("message".to_owned(), condition.message.as_str().into());
    match known.and_then(|position| conditions.get_mut(position)) {
        Some(slot) => *slot = Value::Object(map),
        None => conditions.push(Value::Object(map)),
    }
}

/// Initializes the status of a new CRD, discarding any status from the client.
pub fn begin(crd: &mut Value) {
    if let Some(map) = crd.as_object_mut() {
        map.insert(
            "status".to_owned(),
            serde_json::json!({"conditions": null, "acceptedNames": {"plural": "", "kind": ""}, "storedVersions": null}),
        );
    }
    super::default::stored_versions(crd);
}

/// Updates the status of a CRD: stored versions, accepted names, and the conditions for names, approval and
/// `Established`. `others` are the other CRDs of the logical cluster, with their status. `now` is an RFC 3339 time.
///
/// When a CRD releases a name or is deleted, the caller must update the other CRDs of its group, which may now get that
/// name.
pub fn update<'v>(crd: &mut Value, others: impl IntoIterator<Item = &'v Value>, now: &str) {
    super::default::stored_versions(crd);
    if let Some(condition) = approval(crd) {
        set(crd, &condition, now);
    }
    let names = names(crd, others);
    set_accepted(crd, names.accepted);
    let accepted = names.condition.status == "True";
    set(crd, &names.condition, now);
    if is_true(crd, ESTABLISHED) {
        return;
    }
    let condition = if !accepted {
        condition(ESTABLISHED, "False", "NotAccepted", "not all names are accepted")
    } else if has_bad_bundle(crd) {
        condition(ESTABLISHED, "False", "InvalidCABundle", "The conversion webhook CABundle is invalid")
    } else {
        condition(ESTABLISHED, "True", "InitialNamesAccepted", "the initial names have been accepted")
    };
    set(crd, &condition, now);
}

/// The finalizer that keeps a CRD until its instances are deleted.
pub const CLEANUP: &str = "customresourcecleanup.apiextensions.k8s.io";

/// Adds the cleanup finalizer and the `Terminating` condition to a CRD whose deletion starts. `now` is an RFC 3339
/// time.
pub fn begin_deletion(crd: &mut Value, now: &str) {
    let mut finalizers: Vec<&str> = metadata::finalizers(crd).collect();
    if !finalizers.contains(&CLEANUP) {
        finalizers.push(CLEANUP);
        let finalizers = Value::from(finalizers);
        if let Some(metadata) = metadata::of_mut(crd) {
            metadata::set_field(metadata, "finalizers", finalizers);
        }
    }
    let message = "CustomResourceDefinition marked for deletion; CustomResource deletion will begin soon";
    set(crd, &condition(TERMINATING, "True", "InstanceDeletionPending", message), now);
}

fn condition(kind: &'static str, status: &'static str, reason: &'static str, message: &str) -> Condition {
    Condition { kind, status, reason, message: message.to_owned() }
}

fn approval(crd: &Value) -> Option<Condition> {
    let group = crd.get("spec")?.get("group")?.as_str()?;
    if !is_protected(group) {
        return None;
    }
    let (state, message) = Approval::of(crd);
    let (status, reason) = match state {
        Approval::Invalid => ("False", "InvalidAnnotation"),
        Approval::Missing => ("False", "MissingAnnotation"),
        Approval::Approved => ("True", "ApprovedAnnotation"),
        Approval::Bypassed => ("False", "UnapprovedAnnotation"),
    };
    Some(condition(APPROVED, status, reason, &message))
}

/// The accepted names, and the `NamesAccepted` condition.
struct Names {
    accepted: Map<String, Value>,
    condition: Condition,
}

fn names<'v>(crd: &Value, others: impl IntoIterator<Item = &'v Value>) -> Names {
    let group = spec(crd).text("group");
    let (mut resources, mut kinds) = (BTreeSet::new(), BTreeSet::new());
    let others: Vec<&Value> = others.into_iter().collect();
    // The CRD's own accepted names count too: a name cannot serve two purposes.
    for holder in others.iter().copied().chain([crd]).filter(|holder| spec(holder).text("group") == group) {
        let held = accepted(holder);
        resources.extend([held.text("plural"), held.text("singular")]);
        resources.extend(held.texts("shortNames"));
        kinds.extend([held.text("kind"), held.text("listKind")]);
    }
    let wanted = Props::of(spec(crd).value("names").unwrap_or(&Value::Null));
    let held = accepted(crd);
    let mut granted = held.map().clone();
    let mut wrong: Option<(&'static str, String)> = None;
    for (name, used, reason) in [
        ("plural", &resources, "PluralConflict"),
        ("singular", &resources, "SingularConflict"),
        ("shortNames", &resources, "ShortNamesConflict"),
        ("kind", &kinds, "KindConflict"),
        ("listKind", &kinds, "ListKindConflict"),
    ] {
        let conflict = if name == "shortNames" {
            short_names(wanted, held, used)
        } else {
            let (wanted, held) = (wanted.text(name), held.text(name));
            (wanted != held && used.contains(wanted)).then(|| in_use(wanted))
        };
        match conflict {
            Some(message) => wrong = Some((reason, message)),
            None => grant(&mut granted, wanted, name),
        }
    }
    grant(&mut granted, wanted, "categories");
    let condition = match wrong {
        Some((reason, message)) => condition(NAMES_ACCEPTED, "False", reason, &message),
        None => condition(NAMES_ACCEPTED, "True", "NoConflicts", "no conflicts found"),
    };
    Names { accepted: in_order(granted), condition }
}

fn short_names(wanted: Props<'_>, held: Props<'_>, used: &BTreeSet<&str>) -> Option<String> {
    let is_taken = |name: &&str| !held.texts("shortNames").any(|own| own == *name) && used.contains(*name);
    let mut taken: Vec<String> = wanted.texts("shortNames").filter(is_taken).map(in_use).collect();
    taken.dedup();
    match taken.len() {
        0 => None,
        1 => taken.pop(),
        _ => Some(format!("[{}]", taken.join(", "))),
    }
}

fn in_use(name: &str) -> String {
    format!("{} is already in use", quote(name))
}

fn grant(granted: &mut Map<String, Value>, wanted: Props<'_>, name: &str) {
    match wanted.value(name) {
        Some(value) => {
            granted.insert(name.to_owned(), value.clone());
        }
        None => {
            granted.shift_remove(name);
        }
    }
}

/// The names in the order in which they are written.
fn in_order(mut names: Map<String, Value>) -> Map<String, Value> {
    let order = ["plural", "singular", "shortNames", "kind", "listKind", "categories"];
    order.into_iter().filter_map(|name| names.shift_remove(name).map(|value| (name.to_owned(), value))).collect()
}

fn set_accepted(crd: &mut Value, accepted: Map<String, Value>) {
    if let Some(status) = status_mut(crd) {
        status.insert("acceptedNames".to_owned(), Value::Object(accepted));
    }
}

fn conditions_mut(crd: &mut Value) -> Option<&mut Vec<Value>> {
    let conditions = status_mut(crd)?.entry("conditions").or_insert_with(|| Value::Array(Vec::new()));
    if !conditions.is_array() {
        *conditions = Value::Array(Vec::new());
    }
    conditions.as_array_mut()
}

fn status_mut(crd: &mut Value) -> Option<&mut Map<String, Value>> {
    let status = crd.as_object_mut()?.entry("status").or_insert_with(|| Value::Object(Map::new()));
    if !status.is_object() {
        *status = Value::Object(Map::new());
    }
    status.as_object_mut()
}

fn spec(crd: &Value) -> Props<'_> {
    Props::of(crd.get("spec").unwrap_or(&Value::Null))
}

fn accepted(crd: &Value) -> Props<'_> {
    let names = crd.get("status").and_then(|status| status.get("acceptedNames"));
    Props::of(names.unwrap_or(&Value::Null))
}

fn has_bad_bundle(crd: &Value) -> bool {
    let client = crd
        .get("spec")
        .and_then(|spec| spec.get("conversion")?.get("webhook")?.get("clientConfig")?.get("caBundle"))
        .and_then(Value::as_str);
    client.is_some_and(|bundle| bundle_complaint(bundle).is_some())
}

#[cfg(test)]
mod status_test;
