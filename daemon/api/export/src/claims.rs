//! Permission claims: the applied claims of a binding, and the labels by which a provider lists and watches claimed
//! objects.
//!
//! As in kcp, an accepted claim labels its objects, so they enter and leave a provider's watch through ordinary events.
//! The label's value records which of `list` and `watch` the consumer accepted.

use std::collections::{BTreeMap, BTreeSet};

use hanse_api_kinds::permission_claim::PermissionClaim;
use hanse_schema::export::{BINDINGS, CACHED, set_asked_places, shown_name};
use hanse_schema::metadata::{self, FINALIZER_FOREGROUND, FINALIZER_ORPHAN};
use hanse_store::key::{Key, Scope};
use hanse_store::object::{Draft, Object, take_over};
use hanse_store::workspace::WORKSPACES;
use serde_json::Value;

use super::changes::{Changes, Problem, listed};
use super::dependency::Dependency;
use super::offer::Offer;
use hanse_api_kinds::binding::{Binding, Bindings, CLAIMED, Claim, crd_by_identity, hashed};
use hanse_api_kinds::stored_object::{parsed, set_label};
use hanse_api_publication::excerpt::scope;

type Labels<'a> = BTreeMap<&'a str, &'a str>;

/// The label selector added to a provider's request for a collection of claimed objects.
pub fn requirement(export: &str, verb: &str) -> String {
    match verb {
        "list" | "watch" => format!("{CLAIMED}{} in (list-watch,{verb})", hashed(export)),
        _ => format!("{CLAIMED}{}", hashed(export)),
    }
}

/// Reports an export's invalid claims, after the messages in `further`. `own` is the object that shows the problem.
pub(super) fn problem<'a>(
    changes: &mut Changes<'_>,
    own: (&str, &str),
    claims: impl Iterator<Item = PermissionClaim<'a>>,
    mut further: Vec<String>,
) -> Option<Problem> {
    let state = changes.state;
    further.extend(claims.filter_map(|claim| {
        if let Some(start) = claim.storage().filter(|storage| storage.ends_with(':')) {
            changes.depends(own, Dependency::Identity(start));
        }
        let why = match claim.storage() {
            None if claim.export.is_object() => "the export that it names is not there",
            None => "it is no built-in resource that can be claimed; give identityHash or export",
            Some(start) if start.ends_with(':') => match crd_by_identity(state, &start).and_then(|key| state.get(&key))
            {
                None => "no export with this identity offers it",
                Some(crd) if crd.label(CACHED).is_some() => "it is a cached resource; bind its export to read it",
                Some(_) => return None,
            },
            Some(_) => return None,
        };
        Some(format!("the claim on {} matches nothing: {why}", claim.name()))
    }));
    (!further.is_empty()).then(|| ("InvalidPermissionClaims", further.join("; ")))
}

/// Writes the claims that both sides agree on into a binding's status, with the verbs that both list. A rejection takes
/// precedence over an acceptance.
pub(super) fn compute_status(changes: &mut Changes<'_>, binding: &mut Value, offer: Option<&Offer>) {
    let asked: Vec<_> = offer.into_iter().flat_map(Offer::claims).collect();
    let decisions: Vec<_> = PermissionClaim::all(binding).collect();
    let applied = listed(asked.iter().filter_map(|claim| applied(claim, &decisions)).collect());
    let unasked = decisions
        .iter()
        .filter(|decision| decision.is_accepted && !asked.iter().any(|claim| decision.decides(claim)))
        .map(|decision| format!("the accepted claim on {} matches nothing that the export asks for", decision.name()))
        .collect();
    let problem = problem(changes, (BINDINGS, metadata::name(binding)), asked.iter().copied(), unasked);
    changes.set_condition(binding, "PermissionClaimsValid", problem.as_ref());
    binding["status"]["appliedPermissionClaims"] = applied;
    binding["status"]["exportPermissionClaims"] = listed(asked.iter().map(|claim| claim.json().clone()).collect());
    set_asked_places(binding, offer.map_or(&Value::Null, |offer| &*offer.object));
}

/// The warning for a binding that has neither accepted nor rejected some claims of its export.
pub(super) fn undecided(binding: &Value, offer: Option<&Offer>) -> Option<Problem> {
    let decisions: Vec<_> = PermissionClaim::all(binding).collect();
    let open = offer?.claims().filter(|claim| !decisions.iter().any(|decision| decision.decides(claim)));
    let names: Vec<String> = open.map(|claim| claim.name()).collect();
    let advice = "the provider may need them; accept or reject them with `hanse api bind`";
    (!names.is_empty()).then(|| ("UndecidedClaims", format!("undecided claims on {}: {advice}", names.join(", "))))
}

/// Returns the item of `status.appliedPermissionClaims` for an export's claim, if the binding accepts any of its verbs.
fn applied(claim: &PermissionClaim<'_>, decisions: &[PermissionClaim<'_>]) -> Option<Value> {
    let decision =
        decisions.iter().filter(|decision| decision.decides(claim)).min_by_key(|decision| decision.is_accepted)?;
    let verbs: Vec<&str> = if claim.verbs().any(|verb| verb == "*") {
        decision.verbs().collect()
    } else {
        claim.verbs().filter(|verb| decision.verbs().any(|granted| granted == *verb || granted == "*")).collect()
    };
    (decision.is_accepted && !verbs.is_empty()).then(|| claim.item(&verbs, decision.selector))
}

/// Sets the labels of the claims that cover an object, and removes all other claim labels.
pub(super) fn label(bindings: &Bindings, storage: &str, object: &mut Value) {
    if let Some(labels) = object["metadata"]
        .get_mut("labels")
        .and_then(Value::as_object_mut)
        .filter(|labels| labels.keys().any(|key| key.starts_with(CLAIMED)))
    {
        labels.retain(|key, _| !key.starts_with(CLAIMED));
        if labels.is_empty() {
            metadata::remove_field(object, "labels");
        }
    }
    let place = (metadata::namespace(object), metadata::name(object));
    let labels = desired(bindings.claims_near(storage), storage, place, |key| metadata::label(object, key));
    for (key, value) in labels {
        set_label(object, key, value);
    }
}

/// Whether a stored object's claim labels differ from those that the claims require.
pub(super) fn is_mislabelled(bindings: &Bindings, key: &Key, object: &Object) -> bool {
    let own = object.labels().iter().map(|(key, value)| (&**key, &**value)).filter(|(key, _)| key.starts_with(CLAIMED));
    !own.eq(desired_of(bindings.claims_near(key.resource()), key, object)) && key.resource() != WORKSPACES
}

/// Whether an object still lacks the label of a binding's claims, or has it wrongly. `changed` are the bindings that
/// replace the stored ones of their names.
pub(super) fn is_late(changes: &Changes<'_>, binding: &Binding, changed: &[Binding]) -> bool {
    let Some(Claim { label, .. }) = binding.claims.first() else { return false };
    let stored = changes.services.crds.bindings(changes.state, changes.cluster);
    let all = || stored.of_export(&binding.export).chain(changed.iter().filter(|own| own.export == binding.export));
    let by_name: BTreeMap<&str, &Binding> = all().map(|own| (own.name.as_str(), own)).collect();
    let claimed: BTreeSet<String> = all().flat_map(|own| &own.claims).map(|claim| claim.storage.clone()).collect();
    let is_wrong = |key: &Key, object: &Object| {
        let labels = desired_of(by_name.values().flat_map(|own| &own.claims), key, object);
        labels.get(label.as_str()).copied() != object.label(label)
    };
    scopes(changes, &claimed).iter().any(|all| changes.state.list(all, None).any(|(key, object)| is_wrong(key, object)))
}

/// The scopes of the logical cluster's objects that can have claim labels, for storage names as claims have them.
fn scopes(changes: &Changes<'_>, claimed: &BTreeSet<String>) -> Vec<Scope> {
    let mut all: BTreeSet<&str> = BTreeSet::new();
    for storage in claimed.iter().filter(|storage| *storage != WORKSPACES) {
        if storage.ends_with(':') {
            all.extend(
                changes.state.cluster_resources(changes.cluster).filter(|own| own.starts_with(storage.as_str())),
            );
        } else {
            all.insert(storage);
        }
    }
    all.into_iter().map(|storage| scope(storage, Some(changes.cluster))).collect()
}

/// Describes the claimed resources with finalizers that the provider may have to remove. Applies only to a terminating
/// logical cluster: otherwise the consumer ends the claims by deleting the binding.
pub(super) fn awaiting_provider(changes: &Changes<'_>, binding: &Binding) -> Vec<String> {
    if !changes.is_ending() {
        return Vec::new();
    }
    let awaits = |claim: &Claim, key: &Key, object: &Object| {
        claim.opens(key, object)
            && parsed(&object.bytes()).is_ok_and(|value| metadata::finalizers(&value).any(|own| !is_of_server(own)))
    };
    let mut left = Vec::new();
    for claim in binding.claims.iter().filter(|claim| claim.allows("update") || claim.allows("patch")) {
        for storage in changes.state.cluster_resources(changes.cluster).filter(|storage| claim.is_on(storage)) {
            let all = scope(storage, Some(changes.cluster));
            if storage != WORKSPACES && changes.state.list(&all, None).any(|(key, object)| awaits(claim, key, object)) {
                left.push(format!("claimed {} have finalizers", shown_name(storage)));
            }
        }
    }
    left
}

/// Whether the server removes this finalizer itself. It may wait for the binding before it does.
pub fn is_of_server(finalizer: &str) -> bool {
    [FINALIZER_FOREGROUND, FINALIZER_ORPHAN].contains(&finalizer)
        || ["apis.kcp.io/", "core.kcp.io/", "kcp.io/"].iter().any(|domain| finalizer.starts_with(domain))
}

/// Corrects the claim labels of a logical cluster's objects of some resources, named as claims name them.
///
/// While any label is withdrawn, it only removes those. That needs no room, so a shortage keeps no object exposed.
pub(super) fn relabel(changes: &mut Changes<'_>, resources: &BTreeSet<String>) {
    let state = changes.state;
    let bindings = changes.services.crds.bindings(state, changes.cluster);
    let scopes = scopes(changes, resources);
    let wrong = || {
        let all = scopes.iter().flat_map(|all| state.list(all, None));
        all.filter(|(key, object)| is_mislabelled(&bindings, key, object))
    };
    let is_withdrawn = |key: &Key, object: &Object| {
        let desired = desired_of(bindings.claims_near(key.resource()), key, object);
        object.labels().iter().any(|(label, _)| label.starts_with(CLAIMED) && !desired.contains_key(&**label))
    };
    let withdraws = wrong().any(|(key, object)| is_withdrawn(key, object));
    for (key, object) in wrong().filter(|(key, object)| !withdraws || is_withdrawn(key, object)) {
        if changes.is_full() {
            return;
        }
        let Ok(mut value) = parsed(&object.bytes()) else { continue };
        label(&bindings, key.resource(), &mut value);
        if let Some(labels) = value["metadata"].get_mut("labels").and_then(Value::as_object_mut).filter(|_| withdraws) {
            labels.retain(|label, _| object.label(label).is_some());
        }
        take_over(&mut value);
        changes.put_draft(key.clone(), Draft::of(&value).unwrap_or_default());
    }
}

fn desired_of<'a>(claims: impl Iterator<Item = &'a Claim>, key: &Key, object: &Object) -> Labels<'a> {
    let plain = |label: &str| object.label(label).filter(|_| !label.starts_with(CLAIMED));
    desired(claims, key.resource(), (key.namespace(), key.name()), plain)
}

fn desired<'a, 'l>(
    claims: impl Iterator<Item = &'a Claim>,
    storage: &str,
    place: (&str, &str),
    label: impl Fn(&str) -> Option<&'l str>,
) -> Labels<'a> {
    let opening = claims.filter(|claim| storage != WORKSPACES && claim.is_on(storage) && claim.covers(place, &label));
    let value = |lists, watches| match (lists, watches) {
        (true, true) => "list-watch",
        (true, false) => "list",
        (false, true) => "watch",
        (false, false) => "by-name",
    };
    opening.map(|claim| (&*claim.label, value(claim.allows("list"), claim.allows("watch")))).collect()
}
