//! Validates APIExports, APIBindings and related kinds.

use std::collections::BTreeSet;

use serde_json::Value;

use super::conversion::Rules;
use super::v1alpha1::{self, ITEMS_MAX};
use super::{CACHE_GROUP, GROUP, crd};
use crate::cause::Cause;
use crate::format::dns_1035_label;
use crate::kind::Subresource;
use crate::metadata;
use crate::selector::label::Selector;
use crate::value::{items, text};

pub(crate) fn schema(object: &Value, causes: &mut Vec<Cause>) {
    let spec = &object["spec"];
    let (group, plural) = (text(&spec["group"]), text(&spec["names"]["plural"]));
    causes.extend(schema_name("metadata.name", metadata::name(object), (group, plural)));
    causes.extend(group.ends_with(GROUP).then(|| Cause::invalid("spec.group", group, "is a reserved group")));
    causes.extend(one_of("spec.nameValidation", &spec["nameValidation"], &["DNS1123Subdomain", "PathSegmentName"]));
    if items(&spec["versions"]).len() > 1 && spec["conversion"].is_null() {
        causes.push(Cause::required(
            "spec.conversion",
            "with more than one version; write strategy: None for an APIConversion",
        ));
    }
    match crd(object) {
        Err(error) => causes.push(Cause::forbidden("spec.versions", format!("invalid schema: {}", error.why()))),
        Ok(mut crd) => {
            // Unlike a CRD, an APIResourceSchema may be in any group without a dot. Its name has other rules.
            if group.is_empty() || dns_1035_label(group).is_empty() {
                crd["spec"]["group"] = "example.com".into();
            }
            crate::crd::validate::create(&crd, causes);
        }
    }
}

pub(crate) fn schema_update(object: &Value, old: &Value, _: Subresource, causes: &mut Vec<Cause>) {
    if crd(object).ok().map(|mut new| new["spec"].take()) != crd(old).ok().map(|mut old| old["spec"].take())
        || (object["spec"]["nameValidation"] == "PathSegmentName")
            != (old["spec"]["nameValidation"] == "PathSegmentName")
    {
        causes.push(Cause::forbidden(
            "spec",
            "is immutable: create a schema with another prefix, and name it in the export",
        ));
    }
}

pub(crate) fn conversion(object: &Value, causes: &mut Vec<Cause>) {
    causes.extend(Rules::compile(&object["spec"]["conversions"]).err());
}

pub(crate) fn export(object: &Value, causes: &mut Vec<Cause>) {
    let spec = &object["spec"];
    each(spec, "resources", &["name", "group"], causes, |resource, field, causes| {
        let offered = (text(&resource["group"]), text(&resource["name"]));
        causes.extend(schema_name(&format!("{field}.schema"), text(&resource["schema"]), offered));
        if !resource["storage"]["virtual"].is_null() {
            virtual_storage(&resource["storage"], &format!("{field}.storage"), causes);
        }
    });
    each(spec, "permissionClaims", &["resource", "group"], causes, claim);
    causes.extend(v1alpha1::refusal(object));
    identity(spec, causes);
}

fn virtual_storage(storage: &Value, field: &str, causes: &mut Vec<Cause>) {
    if storage["crd"].is_object() {
        causes.push(Cause::invalid_value(field, Some(storage), "Exactly one of crd or virtual must be set"));
    }
    causes.extend(required(&storage["virtual"], &format!("{field}.virtual"), "identityHash"));
    let (reference, field) = (&storage["virtual"]["reference"], format!("{field}.virtual.reference"));
    named_reference(reference, &field, causes);
    for (part, served) in [("apiGroup", CACHE_GROUP), ("kind", "ClusterCachedResourceEndpointSlice")] {
        let unserved = || one_of(&format!("{field}.{part}"), &reference[part], &[served]);
        causes.extend(required(reference, &field, part).or_else(unserved));
    }
}

pub(crate) fn cached_resource(object: &Value, causes: &mut Vec<Cause>) {
    let spec = &object["spec"];
    causes.extend(required(spec, "spec", "resource"));
    for (part, name) in ["group", "version", "resource"].map(|part| (part, text(&spec[part]))) {
        let mut wrong = if part == "group" { hanse_cel::name::dns_subdomain(name) } else { dns_1035_label(name) };
        let wrong = wrong.pop().filter(|_| !name.is_empty());
        causes.extend(wrong.map(|why| Cause::invalid(format!("spec.{part}"), name, why)));
    }
    causes.extend(Selector::from_object(&spec["labelSelector"], "spec.labelSelector").err().into_iter().flatten());
    identity(spec, causes);
}

/// As in kcp, the name of the export may be empty.
pub(crate) fn cache_slice(object: &Value, causes: &mut Vec<Cause>) {
    named_reference(&object["spec"]["clusterCachedResource"], "spec.clusterCachedResource", causes);
    causes.extend(object["spec"]["export"].is_null().then(|| Cause::required("spec.export", "")));
}

pub(crate) fn cache_slice_update(object: &Value, old: &Value, _: Subresource, causes: &mut Vec<Cause>) {
    for (part, kind) in [("clusterCachedResource", "ClusterCachedResource"), ("export", "APIExport")] {
        causes.extend(same_reference(kind, &format!("spec.{part}"), &object["spec"][part], &old["spec"][part]));
    }
}

fn identity(spec: &Value, causes: &mut Vec<Cause>) {
    if let Some(secret) = spec["identity"].get("secretRef") {
        causes.extend(
            ["name", "namespace"].into_iter().filter_map(|part| required(secret, "spec.identity.secretRef", part)),
        );
    }
}

pub(crate) fn binding(object: &Value, causes: &mut Vec<Cause>) {
    let spec = &object["spec"];
    named_reference(&spec["reference"]["export"], "spec.reference.export", causes);
    causes.extend(v1alpha1::refusal(object));
    causes.extend(one_of("spec.deletionPolicy", &spec["deletionPolicy"], &["Delete", "WaitForSuccessor"]));
    each(spec, "permissionClaims", &["resource", "group", "identityHash"], causes, |decision, field, causes| {
        claim(decision, field, causes);
        claim_selector(&decision["selector"], &format!("{field}.selector"), causes);
        causes.extend(required(decision, field, "state"));
        causes.extend(one_of(&format!("{field}.state"), &decision["state"], &["Accepted", "Rejected"]));
    });
}

pub(crate) fn binding_update(object: &Value, old: &Value, _: Subresource, causes: &mut Vec<Cause>) {
    causes.extend(same_reference(
        "APIExport",
        "spec.reference",
        &object["spec"]["reference"]["export"],
        &old["spec"]["reference"]["export"],
    ));
}

/// Warns about unknown verbs in claims.
pub(crate) fn claim_warnings(object: &Value, _: Option<&Value>) -> Vec<String> {
    const VERBS: [&str; 9] = ["*", "get", "list", "watch", "create", "update", "patch", "delete", "deletecollection"];
    let unknown = |(index, claim): (usize, &Value)| {
        let verb = items(&claim["verbs"]).iter().find(|verb| !VERBS.contains(&text(verb)))?;
        Some(format!("spec.permissionClaims[{index}].verbs: {verb} opens nothing; the verbs are {}", VERBS.join(", ")))
    };
    items(&object["spec"]["permissionClaims"]).iter().enumerate().find_map(unknown).into_iter().collect()
}

pub(crate) fn slice(object: &Value, causes: &mut Vec<Cause>) {
    named_reference(&object["spec"]["export"], "spec.export", causes);
}

pub(crate) fn slice_update(object: &Value, old: &Value, _: Subresource, causes: &mut Vec<Cause>) {
    // kcp writes the path into an export's own slice, so manifests have it. The write path checks where it leads.
    let (new, old) = (&object["spec"]["export"], &old["spec"]["export"]);
    let is_spelt_anew = new["name"] == old["name"] && [new, old].iter().any(|one| text(&one["path"]).is_empty());
    causes.extend(same_reference("APIExport", "spec.export", new, old).filter(|_| !is_spelt_anew));
}

/// A Partition or a PartitionSet.
pub(crate) fn partition(object: &Value, causes: &mut Vec<Cause>) {
    for field in ["selector", "shardSelector"] {
        causes.extend(
            Selector::from_object(&object["spec"][field], &format!("spec.{field}")).err().into_iter().flatten(),
        );
    }
}

fn claim(claim: &Value, field: &str, causes: &mut Vec<Cause>) {
    causes.extend(required(claim, field, "resource"));
    causes.extend(
        items(&claim["verbs"]).is_empty().then(|| Cause::required(format!("{field}.verbs"), "at least one, or *")),
    );
    if let Some(selector) = claim.get("defaultSelector") {
        claim_selector(selector, &format!("{field}.defaultSelector"), causes);
    }
    if let Some(export) = claim.get("export") {
        named_reference(export, &format!("{field}.export"), causes);
    }
}

fn claim_selector(selector: &Value, field: &str, causes: &mut Vec<Cause>) {
    match Selector::from_object(selector, field) {
        Ok(labels) if labels.is_empty() == (selector["matchAll"] == true) => {}
        Ok(_) => causes.push(Cause::required(field, "either matchAll: true, or matchLabels and matchExpressions")),
        Err(wrong) => causes.extend(wrong),
    }
}

fn named_reference(reference: &Value, field: &str, causes: &mut Vec<Cause>) {
    let name = text(&reference["name"]);
    let invalid =
        || hanse_cel::name::dns_subdomain(name).pop().map(|why| Cause::invalid(format!("{field}.name"), name, why));
    causes.extend(required(reference, field, "name").or_else(invalid));
}

fn same_reference(kind: &str, field: &str, new: &Value, old: &Value) -> Option<Cause> {
    let differs = ["path", "name"].iter().any(|part| text(&new[part]) != text(&old[part]));
    differs.then(|| Cause::invalid_value(field, Some(new), format!("{kind} reference must not be changed")))
}

fn schema_name(field: &str, name: &str, (group, plural): (&str, &str)) -> Option<Cause> {
    let end = format!(".{plural}.{}", if group.is_empty() { "core" } else { group });
    let is_good = name.strip_suffix(&end).is_some_and(|prefix| dns_1035_label(prefix).is_empty());
    (!is_good).then(|| {
        Cause::invalid(
            field,
            name,
            format!("must be PREFIX{end}, with a DNS label that begins with a letter as PREFIX"),
        )
    })
}

fn required(object: &Value, field: &str, part: &str) -> Option<Cause> {
    text(&object[part]).is_empty().then(|| Cause::required(format!("{field}.{part}"), ""))
}

fn one_of(field: &str, value: &Value, known: &[&str]) -> Option<Cause> {
    Some(text(value))
        .filter(|value| !value.is_empty() && !known.contains(value))
        .map(|value| Cause::not_supported(field, value, known))
}

/// Validates each item of a list, and rejects duplicate keys.
fn each(
    spec: &Value,
    list: &str,
    keys: &[&str],
    causes: &mut Vec<Cause>,
    check: impl Fn(&Value, &str, &mut Vec<Cause>),
) {
    let (all, mut seen) = (items(&spec[list]), BTreeSet::new());
    if all.len() > ITEMS_MAX {
        return causes.push(Cause::too_many(format!("spec.{list}"), all.len(), ITEMS_MAX));
    }
    for (index, item) in all.iter().enumerate() {
        let (field, key) =
            (format!("spec.{list}[{index}]"), keys.iter().map(|key| text(&item[key])).collect::<Vec<_>>().join("."));
        check(item, &field, causes);
        causes.extend(seen.replace(key).map(|key| Cause::duplicate(field, key.trim_end_matches('.'))));
    }
}
