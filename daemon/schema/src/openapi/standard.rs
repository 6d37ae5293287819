//! The additions that upstream's generator makes to field schemas: zero values as defaults, and enums of strings.
//!
//! The conformance tests search `kubectl explain` for the first words of the descriptions here
//! (k8s.io/kubernetes/test/e2e/apimachinery/crd_publish_openapi.go).

use serde_json::{Value, json};

use crate::field::{Field, FieldKind, Presence, TypeDescriptor};
use crate::validate::certificate::USAGES;

pub(super) const TYPE_META: [(&str, &str); 2] = [
    ("apiVersion", "APIVersion defines the group and version of this object"),
    ("kind", "Kind is a string value that names the type of this object"),
];
pub(super) const METADATA: &str = "Standard object's metadata: its name, labels, annotations and owners";

pub(super) fn complete(of: &TypeDescriptor, field: &Field, schema: &mut Value) {
    if of.fields.iter().any(|field| matches!(field.kind, FieldKind::Object(inner) if inner.name == "ObjectMeta"))
        && let Some((_, text)) = TYPE_META.iter().chain(&[("metadata", METADATA)]).find(|(name, _)| *name == field.name)
    {
        schema["description"] = json!(text);
    }
    if !of.package.starts_with("io.k8s.") {
        return;
    }
    let (kind, schema, has_zero) = match &field.kind {
        FieldKind::List(list) => (list.of, &mut schema["items"], true),
        FieldKind::Map(values) => (*values, &mut schema["additionalProperties"], true),
        kind => (kind, schema, field.presence == Presence::Always),
    };
    if let Some(zero) = zero(kind).filter(|_| has_zero) {
        schema["default"] = zero;
    }
    let mut values = values(of, field).to_vec();
    values.sort_unstable();
    if !values.is_empty() {
        schema["enum"] = values.into();
    }
}

fn zero(kind: &FieldKind) -> Option<Value> {
    match kind {
        FieldKind::String => Some(json!("")),
        FieldKind::Bool => Some(json!(false)),
        FieldKind::Int32 | FieldKind::Int64 => Some(json!(0)),
        FieldKind::Object(_) => Some(json!({})),
        _ => None,
    }
}

fn values(of: &TypeDescriptor, field: &Field) -> &'static [&'static str] {
    match (of.name, field.name) {
        ("NamespaceStatus", "phase") => &["Active", "Terminating"],
        ("ValidationRule", "reason") => {
            &["FieldValueDuplicate", "FieldValueForbidden", "FieldValueInvalid", "FieldValueRequired"]
        }
        ("CertificateSigningRequestSpec", "usages") => &USAGES,
        _ if !of.package.contains("admissionregistration") => &[],
        (_, "failurePolicy") => &["Fail", "Ignore"],
        (_, "matchPolicy") => &["Equivalent", "Exact"],
        (_, "operations") => &["*", "CONNECT", "CREATE", "DELETE", "UPDATE"],
        (_, "patchType") => &["ApplyConfiguration", "JSONPatch"],
        (_, "reinvocationPolicy") => &["IfNeeded", "Never"],
        (_, "scope") => &["*", "Cluster", "Namespaced"],
        (_, "sideEffects") => &["None", "NoneOnDryRun", "Some", "Unknown"],
        (_, "validationActions") => &["Audit", "Deny", "Warn"],
        _ => &[],
    }
}
