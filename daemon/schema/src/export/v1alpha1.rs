//! Converts APIExports and APIBindings between v1alpha1 and the storage version v1alpha2. Annotations preserve the
//! fields that a version cannot represent.

use serde_json::{Value, json};

use super::{SELECTING_CLAIMS, resource_of};
use crate::cause::Cause;
use crate::metadata::{self, annotate};
use crate::value::{items, text};

/// Maximum number of resources or claims in one export or binding. More are rejected with 422.
pub(super) const ITEMS_MAX: usize = 2_000;
/// For each list of claims, the v1alpha1 annotation that preserves the claims that v1alpha1 cannot represent.
const CLAIM_LISTS: [(&str, &str); 3] = [
    ("/spec/permissionClaims", "apis.v1alpha2.kcp.io/permission-claims"),
    ("/status/appliedPermissionClaims", "apis.v1alpha2.kcp.io/status-applied-permission-claims"),
    ("/status/exportPermissionClaims", "apis.v1alpha2.kcp.io/status-export-permission-claims"),
];
/// The v1alpha1 annotation that preserves the resources with `storage.virtual`.
const VIRTUAL_RESOURCES: &str = "apis.v1alpha2.kcp.io/resource-schemas";
const DELETION_POLICY: &str = "apis.v1alpha2.kcp.io/deletion-policy";
/// On a binding, written by the server: the claims of its export that have a `resourceSelector`.
const SELECTING_EXPORT_CLAIMS: &str = "apis.v1alpha2.kcp.io/v1alpha1-export-permission-claims";
/// Annotation in v1alpha2, `<field>: <why>`, for a claim that does not specify its objects. Validation rejects such an
/// object, so the annotation is never stored.
const UNCLEAR_CLAIM: &str = "apis.v1alpha2.kcp.io/v1alpha1-unclear-claim";

/// Converts to v1alpha2. Also accepts a partial object from server-side apply: absent and mistyped fields stay as they
/// are.
pub(crate) fn up(mut object: Value) -> Value {
    let claims = items(&object["spec"]["permissionClaims"]).iter();
    let selecting: Vec<Value> = claims.filter(|claim| !items(&claim["resourceSelector"]).is_empty()).cloned().collect();
    if let Some(why) = items(&object["spec"]["permissionClaims"]).iter().enumerate().find_map(unclear) {
        annotate(&mut object, UNCLEAR_CLAIM, Some(why.into()));
    }
    for (list, key) in CLAIM_LISTS {
        let (kept, is_scoped) = (carried(&object, key), is_scoped(&object, list));
        each_claim(&mut object, list, |claim| {
            raise(claim, is_scoped);
            let Some(kept) = same_claim(&kept, claim) else { return };
            for field in
                ["verbs", "export", "defaultSelector", "selector"].into_iter().filter(|field| !kept[field].is_null())
            {
                claim[field] = kept[field].clone();
            }
        });
        annotate(&mut object, key, None);
    }
    let policy = metadata::annotation(&object, DELETION_POLICY).map(Value::from);
    let cached = carried(&object, VIRTUAL_RESOURCES);
    if let Some(spec) = object.get_mut("spec").and_then(Value::as_object_mut) {
        spec.extend(policy.map(|policy| ("deletionPolicy".to_owned(), policy)));
        if let Some(names) = spec.shift_remove("latestResourceSchemas") {
            let resources = if names.is_array() { items(&names).iter().map(resource).collect() } else { names };
            spec.insert("resources".to_owned(), resources);
        }
        if !items(&cached).is_empty()
            && let Value::Array(resources) = spec.entry("resources").or_insert_with(|| json!([]))
        {
            resources.extend(items(&cached).iter().filter(|resource| is_virtual(resource)).cloned());
        }
    }
    annotate(&mut object, VIRTUAL_RESOURCES, None);
    annotate(&mut object, DELETION_POLICY, None);
    carry(&mut object, SELECTING_CLAIMS, selecting);
    set_version(&mut object, "apis.kcp.io/v1alpha2");
    object
}

/// Converts to v1alpha1.
pub(crate) fn down(mut object: Value) -> Value {
    let (selecting, of_export) = (carried(&object, SELECTING_CLAIMS), carried(&object, SELECTING_EXPORT_CLAIMS));
    for (list, key) in CLAIM_LISTS {
        let (mut kept, is_scoped) = (Vec::new(), is_scoped(&object, list));
        each_claim(&mut object, list, |claim| {
            let whole = claim.clone();
            remove(claim, &["verbs", "export", "defaultSelector", "selector"]);
            let mut raised = claim.clone();
            raise(&mut raised, is_scoped);
            kept.extend(Some(whole).filter(|whole| *whole != raised));
            let own = same_claim(&selecting, claim).filter(|_| list != "/status/exportPermissionClaims");
            match own.or_else(|| on_same_resource(&of_export, claim).filter(|_| list != "/spec/permissionClaims")) {
                Some(own) => claim["resourceSelector"] = own["resourceSelector"].clone(),
                None => claim["all"] = true.into(),
            }
        });
        carry(&mut object, key, kept);
    }
    let cached = items(&object["spec"]["resources"]).iter().filter(|resource| is_virtual(resource)).cloned().collect();
    carry(&mut object, VIRTUAL_RESOURCES, cached);
    if let Some(spec) = object.get_mut("spec").and_then(Value::as_object_mut) {
        if let Some(resources) = spec.shift_remove("resources") {
            let stored = items(&resources).iter().filter(|resource| !is_virtual(resource));
            let names = stored.map(|resource| resource["schema"].clone());
            spec.insert("latestResourceSchemas".to_owned(), names.collect());
        }
        let policy = spec.shift_remove("deletionPolicy").filter(|policy| policy != "Delete");
        annotate(&mut object, DELETION_POLICY, policy);
    }
    annotate(&mut object, SELECTING_CLAIMS, None);
    set_version(&mut object, "apis.kcp.io/v1alpha1");
    object
}

/// The `resourceSelector` that a claim of a stored object was written with.
pub(super) fn resource_selector(object: &Value, claim: &Value) -> Value {
    same_claim(&carried(object, SELECTING_CLAIMS), claim).map(|own| own["resourceSelector"].clone()).unwrap_or_default()
}

/// The `resourceSelector` that a binding's export has for a claim.
pub(super) fn export_selector(binding: &Value, claim: &Value) -> Value {
    let of_export = carried(binding, SELECTING_EXPORT_CLAIMS);
    on_same_resource(&of_export, claim).map(|own| own["resourceSelector"].clone()).unwrap_or_default()
}

pub(super) fn copy_selectors(export: &Value, binding: &mut Value) {
    carry(binding, SELECTING_EXPORT_CLAIMS, items(&carried(export, SELECTING_CLAIMS)).to_vec());
}

/// The validation error that the claims had before [`up`] turned them into claims on all objects.
pub(super) fn refusal(object: &Value) -> Option<Cause> {
    let (field, why) = metadata::annotation(object, UNCLEAR_CLAIM)?.split_once(": ")?;
    Some(Cause::required(field, why))
}

fn unclear((index, claim): (usize, &Value)) -> Option<String> {
    let places = items(&claim["resourceSelector"]);
    if (claim["all"] == true) != places.is_empty() {
        return Some(format!(r#"spec.permissionClaims[{index}]: either "all" or "resourceSelector" must be set"#));
    }
    let at = places.iter().position(|place| text(&place["name"]).is_empty() && text(&place["namespace"]).is_empty())?;
    Some(format!("spec.permissionClaims[{index}].resourceSelector[{at}]: at least one field must be set"))
}

fn raise(claim: &mut Value, is_scoped: bool) {
    remove(claim, &["all", "resourceSelector"]);
    claim["verbs"] = json!(["*"]);
    if is_scoped {
        claim["selector"] = json!({"matchAll": true});
    }
}

/// Whether the claims of the list have a selector in v1alpha2.
fn is_scoped(object: &Value, list: &str) -> bool {
    object["kind"] == "APIBinding" && list != "/status/exportPermissionClaims"
}

fn is_virtual(resource: &Value) -> bool {
    resource["storage"]["virtual"].is_object()
}

fn resource(schema: &Value) -> Value {
    let mut parts = text(schema).splitn(3, '.').skip(1);
    let (name, group) =
        (parts.next().unwrap_or_default(), parts.next().filter(|group| *group != "core").unwrap_or_default());
    json!({"name": name, "group": group, "schema": schema, "storage": {"crd": {}}})
}

fn each_claim(object: &mut Value, list: &str, change: impl FnMut(&mut Value)) {
    let claims = object.pointer_mut(list).and_then(Value::as_array_mut).into_iter().flatten();
    // Validation refuses a longer list.
    claims.filter(|claim| claim.is_object()).take(ITEMS_MAX).for_each(change);
}

fn same_claim<'a>(claims: &'a Value, claim: &Value) -> Option<&'a Value> {
    let is_same = |other: &&Value| {
        ["group", "resource", "identityHash"].iter().all(|field| text(&other[field]) == text(&claim[field]))
    };
    items(claims).iter().take(ITEMS_MAX).find(is_same)
}

/// An export has one claim on a resource, whatever its hash.
fn on_same_resource<'a>(claims: &'a Value, claim: &Value) -> Option<&'a Value> {
    items(claims).iter().take(ITEMS_MAX).find(|other| resource_of(other) == resource_of(claim))
}

fn remove(claim: &mut Value, fields: &[&str]) {
    claim.as_object_mut().into_iter().for_each(|claim| claim.retain(|field, _| !fields.contains(&field.as_str())));
}

fn set_version(object: &mut Value, version: &str) {
    object.get_mut("apiVersion").into_iter().for_each(|own| *own = version.into());
}

fn carried(object: &Value, key: &str) -> Value {
    metadata::annotation(object, key).and_then(|text| serde_json::from_str(text).ok()).unwrap_or_default()
}

fn carry(object: &mut Value, key: &str, claims: Vec<Value>) {
    annotate(object, key, (!claims.is_empty()).then(|| Value::from(claims).to_string().into()));
}
