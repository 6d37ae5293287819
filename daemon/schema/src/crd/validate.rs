//! Validates a CRD, with upstream's messages (`ValidateCustomResourceDefinition` of apiextensions-apiserver).
//!
//! Metadata is validated as for any object. This module checks the rest.

mod conversion;
mod schema;
mod spec;
mod version;
pub(crate) mod view;

use std::collections::BTreeSet;

use serde_json::Value;

use super::approval;
use crate::cause::{Cause, CauseReason};
use crate::kind::Subresource;
use crate::metadata::{self, IS_IMMUTABLE};
use crate::structural::path::Path;
use crate::structural::props::Props;
use crate::structural::words::{Findings, about, json};

use view::View;

/// Exemptions for an update: values that a new CRD may not have, but that an update may leave unchanged.
pub(crate) struct Leave {
    /// Whether at least one of the ConversionReview versions must be recognized.
    recognized_review: bool,
    /// Whether the group may be empty. A CRD that has merely forgotten its group gets upstream's errors.
    core_group: bool,
    /// Whether an invalid CA bundle is permitted.
    bad_bundle: bool,
    /// Versions with an unchanged schema, whose individual rules may exceed the cost limit.
    unchanged: BTreeSet<String>,
    /// Versions whose selectable fields exceed the limit but are unchanged. The empty string stands for all versions.
    many_selectable: BTreeSet<String>,
}

/// Validates a new CRD.
pub fn create(crd: &Value, causes: &mut Vec<Cause>) {
    let view = View::of(crd);
    let leave = Leave {
        recognized_review: true,
        core_group: is_core(crd, &view),
        bad_bundle: true,
        unchanged: BTreeSet::new(),
        many_selectable: BTreeSet::new(),
    };
    let mut findings = Findings::default();
    if !leave.core_group {
        name(crd, &view, &mut findings);
    }
    spec::validate(&view, &leave, &mut findings);
    status(crd, &mut findings);
    stored_versions(crd, &view, &mut findings);
    approval::validate(crd, None, &mut findings);
    preserve(&view, None, &mut findings);
    causes.extend(findings.into_causes());
}

/// Validates an update of a CRD or of its status.
pub fn update(crd: &Value, old: &Value, part: Subresource, causes: &mut Vec<Cause>) {
    let mut findings = Findings::default();
    if part == Subresource::Status {
        status(crd, &mut findings);
        causes.extend(findings.into_causes());
        return;
    }
    let (view, before) = (View::of(crd), View::of(old));
    let established = super::status::is_true(old, super::status::ESTABLISHED);
    spec::validate(&view, &Leave::of(&view, &before, established), &mut findings);
    if established {
        immutable(&view, &before, &["scope"], &mut findings);
        immutable(&view, &before, &["names", "kind"], &mut findings);
    }
    immutable(&view, &before, &["group"], &mut findings);
    immutable(&view, &before, &["names", "plural"], &mut findings);
    status(crd, &mut findings);
    stored_versions(crd, &view, &mut findings);
    approval::validate(crd, Some(old), &mut findings);
    preserve(&view, Some(&before), &mut findings);
    causes.extend(findings.into_causes());
}

/// Returns `Warning` header texts for newly added formats that the server does not recognize.
#[must_use]
pub fn warnings(crd: &Value, old: Option<&Value>) -> Vec<String> {
    let before = old.map(|old| schema::unknown_formats(&View::of(old))).unwrap_or_default();
    let mut formats = schema::unknown_formats(&View::of(crd));
    formats.retain(|format| !before.contains(format));
    formats.truncate(WARNINGS_MAX);
    formats.iter().map(|format| format!("unrecognized format {}", crate::cause::quote(format))).collect()
}

impl Leave {
    fn of(view: &View<'_>, old: &View<'_>, established: bool) -> Self {
        let review = conversion::review_versions(old.spec);
        let mut leave = Self {
            recognized_review: review.is_none_or(|review| {
                review.is_empty() || review.iter().any(|version| conversion::is_recognized(version))
            }),
            core_group: old.spec.text("group").is_empty(),
            bad_bundle: !established || conversion::has_bad_bundle(old.spec),
            unchanged: BTreeSet::new(),
            many_selectable: BTreeSet::new(),
        };
        let common = |view: &View<'_>| view.common.selectable.len();
        if common(old) > version::SELECTABLE_MAX && view.common.selectable == old.common.selectable {
            leave.many_selectable.insert(String::new());
        }
        for version in &view.versions {
            let name = version.props.text("name");
            let Some(before) = old.versions.iter().find(|before| before.props.text("name") == name) else { continue };
            if version.props.value("schema") == before.props.value("schema") {
                leave.unchanged.insert(name.to_owned());
            }
            if before.selectable.len() > version::SELECTABLE_MAX && version.selectable == before.selectable {
                leave.many_selectable.insert(name.to_owned());
            }
        }
        leave
    }
}

/// Whether the CRD has no group, and the name of one in the core group.
fn is_core(crd: &Value, view: &View<'_>) -> bool {
    let plural = Props::of(view.spec.value("names").unwrap_or(&Value::Null)).text("plural");
    view.spec.text("group").is_empty() && super::name::of("", plural).is_some_and(|name| name == metadata::name(crd))
}

/// A CRD's name must be `<plural>.<group>`.
fn name(crd: &Value, view: &View<'_>, findings: &mut Findings) {
    let names = Props::of(view.spec.value("names").unwrap_or(&Value::Null));
    let wanted = format!("{}.{}", names.text("plural"), view.spec.text("group"));
    for (field, given) in
        [("metadata.generateName", metadata::generate_name(crd)), ("metadata.name", metadata::name(crd))]
    {
        if !given.is_empty() && given != wanted {
            findings.add(|| Cause::invalid(field, given, "must be spec.names.plural+\".\"+spec.group"));
        }
    }
}

fn immutable(view: &View<'_>, old: &View<'_>, path: &[&str], findings: &mut Findings) {
    let get = |view: &View<'_>| {
        let inner =
            path.iter().try_fold(Value::Object(view.spec.map().clone()), |value, name| value.get(*name).cloned());
        inner.and_then(|value| value.as_str().map(str::to_owned)).unwrap_or_default()
    };
    let (new, before) = (get(view), get(old));
    if new != before {
        findings.add(|| Cause::invalid(format!("spec.{}", path.join(".")), &new, IS_IMMUTABLE));
    }
}

fn status(crd: &Value, findings: &mut Findings) {
    let accepted = crd.get("status").and_then(|status| status.get("acceptedNames")).unwrap_or(&Value::Null);
    let root = Path::at("status");
    spec::names(Props::of(accepted), &root.child("acceptedNames"), findings);
}

/// A version that may still have stored objects cannot be removed.
fn stored_versions(crd: &Value, view: &View<'_>, findings: &mut Findings) {
    const FIELD: &str = "status.storedVersions";
    let status = Props::of(crd.get("status").unwrap_or(&Value::Null));
    let stored: Vec<&str> = status.texts("storedVersions").collect();
    if stored.is_empty() {
        let bad = if status.map().get("storedVersions").is_some_and(Value::is_array) { "[]" } else { "null" };
        findings.add(|| Cause {
            reason: CauseReason::Invalid,
            field: FIELD.to_owned(),
            message: format!("Invalid value: {bad}: must have at least one stored version"),
        });
        return;
    }
    // As upstream, a stored version counts only for the first of two versions with its name.
    let mut unmatched: BTreeSet<&str> = stored.iter().copied().collect();
    for version in &view.versions {
        let name = version.props.text("name");
        if !unmatched.remove(name) && version.props.flag("storage") {
            let all = Value::from(stored.clone());
            let detail = format!("must have the storage version {name}");
            findings.add(|| about(CauseReason::Invalid, FIELD.to_owned(), &all, &detail));
        }
    }
    for (position, name) in stored.iter().enumerate() {
        let again = stored.iter().skip(position + 1).any(|later| later == name);
        if !again && !view.versions.iter().any(|version| version.props.text("name") == *name) {
            let detail = format!(
                "missing from spec.versions; {name} was previously a storage version, and must remain in spec.versions until a storage migration ensures no data remains persisted in {name} and removes {name} from status.storedVersions"
            );
            findings.add(|| Cause::invalid(format!("{FIELD}[{position}]"), name, detail));
        }
    }
}

/// `spec.preserveUnknownFields` cannot be newly set to true.
fn preserve(view: &View<'_>, old: Option<&View<'_>>, findings: &mut Findings) {
    let is_on = |view: &View<'_>| view.spec.flag("preserveUnknownFields");
    if is_on(view) && !old.is_some_and(is_on) {
        let detail =
            "cannot set to true, set x-kubernetes-preserve-unknown-fields to true in spec.versions[*].schema instead";
        let bad = json(&Value::Bool(true));
        findings.add(|| Cause {
            reason: CauseReason::Invalid,
            field: "spec.preserveUnknownFields".to_owned(),
            message: format!("Invalid value: {bad}: {detail}"),
        });
    }
}

const WARNINGS_MAX: usize = 100;

#[cfg(test)]
mod validate_test;
