//! Bound CRDs: a group serves each exported resource from one. A bound CRD outlives its export and its schema while a
//! binding refers to it.

use std::collections::BTreeSet;
use std::time::Duration;

use hanse_base::id::{ClusterId, Revision};
use hanse_schema::crd::compile::Crd;
use hanse_schema::export::{self, CACHED};
use hanse_schema::kinds::by_storage;
use hanse_schema::patch::strategic::listed;
use hanse_schema::value::{items, text};
use hanse_store::home::HomeError;
use hanse_store::key::Key;
use hanse_store::object::{Draft, Object};
use hanse_store::state::State;
use hanse_store::transit::Transit;
use hanse_store::txn::{Outcome, Precondition, Txn};
use serde_json::{Value, json};

use super::breakage;
use super::changes::{Changes, Problem};
use super::offer::{Offer, Resource};
use super::shortage::{self, Shortage};
use hanse_api_authn::user::User;
use hanse_api_authz::policies::Freshness;
use hanse_api_context::services::Services;
use hanse_api_http::status::ApiError;
use hanse_api_kinds::binding::hashed;
use hanse_api_kinds::stored_object::{parsed, set_label};
use hanse_api_publication::copy::Origin;
use hanse_api_publication::excerpt::{CONVERSIONS, EXPORTS, SCHEMAS};

/// Labels of a bound CRD, which can be read without parsing it.
pub(super) const SCHEMA_NAME: &str = "schema";
pub(super) const SCHEMA_UID: &str = "uid";
pub(super) const STORAGE_VERSIONS: &str = "versions";
const CONVERSION_REVISION: &str = "conversion";
/// The label with the hash of the APIConversion's rules. Its revision changes when the provider moves.
const RULES: &str = "rules";
/// The label of a bound CRD that a consumer has brought along. The export's own schema replaces it.
pub(super) const BROUGHT: &str = "brought";
/// The label with the start time of a [`switch`], in Unix milliseconds.
const FENCE: &str = "fence";
/// The maximum time for which a fence blocks writes.
const FENCE_TIMEOUT: Duration = Duration::from_secs(5);
/// The timeout for the local copy of an export to catch up with a change at its home.
const COPY_TIMEOUT: Duration = Duration::from_secs(10);

/// The end of an attempt to store a bound CRD.
enum Progress {
    Stored,
    /// It would break objects, or another write came between.
    HeldBack,
    Refused(Shortage),
}

/// Waits until a just-written export is visible here, and creates its missing bound CRDs if the group has room for
/// them. The export may be in this region or in a reachable one.
pub async fn catch_up(services: &Services, user: &User, cluster: &ClusterId, name: &str) -> Result<(), ApiError> {
    let home = services.federation.local();
    let newest = services.policies.last_known(cluster, user, Freshness::Newest).await?.definitions();
    let Some(newest) = newest.object(EXPORTS, name) else { return Ok(()) };
    let copy = |state: &State| Some(state.get(&Origin::of(state, cluster).key(EXPORTS, name)?)?.revision());
    let before = copy(&home.read_local());
    let copied = async {
        loop {
            let state = home.read_local();
            match Offer::find(services, &state, cluster, name) {
                Some(offer) if offer.origin.elsewhere.is_none() || offer.object["spec"] == newest["spec"] => {
                    return offer;
                }
                // The home may have changed the export again.
                Some(offer) if copy(&state) != before => return offer,
                _ => home.hub().reached(state.revision().next()).await,
            }
        }
    };
    let Ok(offer) = tokio::time::timeout(COPY_TIMEOUT, copied).await else {
        // An acknowledged binding must be recognized as a successor, or unbinding would delete the objects.
        return Err(ApiError::Unavailable(format!("the export {name} is on its way to this region, please try again")));
    };
    let (state, id) = (home.read_local(), offer.id());
    if shortage::message(&state, &id).is_some() {
        return Ok(());
    }
    for resource in offer.resources().filter(|resource| state.get(&resource.key).is_none()) {
        let _turn = services.creating_crd.lock().await;
        if home.read_local().get(&resource.key).is_some() {
            continue;
        }
        let Some(crd) = desired(&state, &offer, &resource) else { continue };
        if let Progress::Refused(refused) = store_budgeted(services, &state, &resource.key, &crd).await? {
            return shortage::report(services, &id, Some(&refused)).await;
        }
    }
    Ok(())
}

/// Updates the bound CRDs of an export. Returns false if one is held back, as when the change would break stored
/// objects. Also returns the first refusal for lack of room.
pub(super) async fn update(
    services: &Services,
    state: &State,
    offer: &Offer,
) -> Result<(bool, Option<Shortage>), ApiError> {
    let (mut is_done, mut first) = (true, None);
    for resource in offer.resources() {
        let Some(crd) = desired(state, offer, &resource) else { continue };
        let broken = breakage::here(services, state, &offer.id(), &crd["spec"], Revision::default()).await;
        let progress =
            if broken.is_empty() { switch(services, state, &resource.key, &crd).await? } else { Progress::HeldBack };
        match progress {
            Progress::Stored => {}
            Progress::HeldBack => is_done = false,
            Progress::Refused(refused) => first = first.or(Some(refused)),
        }
    }
    Ok((is_done, first))
}

/// Stores a bound CRD that is compatible with the objects of `checked`, if it is also compatible with those written
/// since.
///
/// No precondition can cover the objects of all consumers. But each write has the revision of its CRD as a
/// precondition. A fence on the old CRD therefore rejects the writes in flight, and blocks new ones until the remaining
/// objects are checked.
async fn switch(services: &Services, checked: &State, key: &Key, crd: &Value) -> Result<Progress, ApiError> {
    let Some(held) = checked.get(key) else { return store_budgeted(services, checked, key, crd).await };
    if let Some(refused) = Shortage::of_budget(services, &put(services, checked, key, crd).operations) {
        return Ok(Progress::Refused(refused));
    }
    let old = parsed(&held.bytes())?;
    let mut fenced = old.clone();
    set_label(&mut fenced, FENCE, &services.clock.wall_ms().to_string());
    match submit(services, put(services, checked, key, &fenced)).await? {
        Progress::Stored => {}
        stopped => return Ok(stopped),
    }
    let state = services.federation.local().read_linearizable().await?;
    let fits = breakage::here(services, &state, key.name(), &crd["spec"], checked.revision()).await.is_empty();
    let progress = if fits { store_budgeted(services, &state, key, crd).await? } else { Progress::HeldBack };
    if !matches!(progress, Progress::Stored) {
        store(services, &state, key, &old).await?;
    }
    Ok(progress)
}

/// Whether writes must wait for a [`switch`]. A fence left by a lost leader expires.
pub(super) fn is_fenced(services: &Services, state: &State, key: &Key) -> bool {
    let since_ms = state.get(key).and_then(|held| held.label(FENCE)?.parse::<u64>().ok());
    since_ms.is_some_and(|since_ms| Duration::from_millis(services.clock.wall_ms().abs_diff(since_ms)) < FENCE_TIMEOUT)
}

/// Waits until the fence on a bound CRD is removed or expires.
pub(super) async fn switched(services: &Services, key: &Key) {
    let home = services.federation.local();
    let gone = async {
        loop {
            let state = home.read_local();
            if !is_fenced(services, &state, key) {
                return;
            }
            home.hub().reached(state.revision().next()).await;
        }
    };
    tokio::time::timeout(FENCE_TIMEOUT, gone).await.unwrap_or_default();
}

/// The desired bound CRD of a resource. `None` if the stored one is current, or if the schema is missing or invalid.
pub(super) fn desired(state: &State, offer: &Offer, resource: &Resource<'_>) -> Option<Value> {
    let get = |kind| state.get(&offer.origin.key(kind, resource.schema)?);
    let (schema, conversion, held) = (get(SCHEMAS)?, get(CONVERSIONS), state.get(&resource.key));
    let (uid, revision) = (schema.uid()?, conversion.map(|conversion| conversion.revision().to_string()));
    let label = |key| held.and_then(|held| held.label(key));
    // Stored objects still need the rules of a deleted APIConversion.
    let has_rules = || held.zip(conversion).is_none_or(|(held, conversion)| has_rules_of(held, conversion));
    let has_storage = label(CACHED).is_some() == resource.cache.is_some();
    if label(SCHEMA_UID) == Some(&uid) && has_storage && label(BROUGHT).is_none() && has_rules() {
        return None;
    }
    let conversion = conversion.and_then(|object| parsed(&object.bytes()).ok()).unwrap_or_default();
    let spec = spec_of(resource, &parsed(&schema.bytes()).ok()?, &conversion)?;
    let before: BTreeSet<&str> = label(STORAGE_VERSIONS).unwrap_or_default().split(',').collect();
    let stored = items(&spec["versions"])
        .iter()
        .filter(|version| version["storage"] == true || before.contains(text(&version["name"])));
    let versions = stored.map(|version| text(&version["name"])).collect::<Vec<_>>().join(",");
    let labels = json!({CONVERSION_REVISION: revision.unwrap_or_default(), RULES: rules(&spec), SCHEMA_NAME: resource.schema, SCHEMA_UID: uid, STORAGE_VERSIONS: versions});
    Some(established(&labels, &spec))
}

/// A bound CRD, as it is stored.
pub(super) fn established(labels: &Value, spec: &Value) -> Value {
    let status = json!({"acceptedNames": spec["names"], "conditions": [{"type": "Established", "status": "True"}]});
    let mut crd = json!({"metadata": {"labels": labels}, "spec": spec, "status": status});
    if spec[CACHED] == true {
        set_label(&mut crd, CACHED, "true");
    }
    crd
}

/// The hash of the rules in the spec of an APIConversion or of a bound CRD.
pub(super) fn rules(spec: &Value) -> String {
    hashed(&spec["conversions"].to_string())
}

fn has_rules_of(held: &Object, conversion: &Object) -> bool {
    held.label(CONVERSION_REVISION) == Some(conversion.revision().to_string().as_str())
        || parsed(&conversion.bytes()).is_ok_and(|own| held.label(RULES) == Some(rules(&own["spec"]).as_str()))
}

/// Whether this group serves a resource with a different schema or APIConversion than the export's. Cheap enough to
/// call for each binding.
pub(super) fn is_behind(state: &State, offer: &Offer, resource: &Resource<'_>) -> bool {
    let Some(held) = state.get(&resource.key) else { return false };
    let get = |kind| state.get(&offer.origin.key(kind, resource.schema)?);
    let Some(schema) = get(SCHEMAS) else { return held.label(SCHEMA_NAME) != Some(resource.schema) };
    held.label(SCHEMA_NAME) != Some(resource.schema)
        || held.label(CACHED).is_some() != resource.cache.is_some()
        || schema.revision() > held.revision() && schema.uid().as_deref() != held.label(SCHEMA_UID)
        || get(CONVERSIONS).is_some_and(|own| !has_rules_of(held, own))
}

/// The first problem with an export's schemas that this group knows of. `old` is the stored export: a schema that it
/// does not name yet has just been checked, and will be served in a moment.
pub(super) fn problem(state: &State, offer: &Offer, old: &Value) -> Option<Problem> {
    offer.resources().find_map(|resource| {
        let schema = resource.schema;
        if offer.origin.key(SCHEMAS, schema).is_none_or(|key| state.get(&key).is_none()) {
            Some(("APIResourceSchemaNotFound", format!("the APIResourceSchema {schema} is missing")))
        } else if by_storage(resource.group, resource.plural).is_some() {
            Some(("APIResourceSchemaInvalid", format!("{schema} defines a built-in resource")))
        } else if (state.get(&resource.key).is_none() || is_behind(state, offer, &resource))
            && let Some(why) = shortage::message(state, &offer.id())
        {
            Some((shortage::REASON, format!("this region cannot serve {schema}: {why}")))
        } else if is_behind(state, offer, &resource) && resource.is_in(old) {
            Some(("SchemaHeldBack", format!("{schema} or its APIConversion would break stored objects of this region")))
        } else {
            None
        }
    })
}

/// Builds the spec of a bound CRD from a schema and its APIConversion, which may be null. `None` if the schema is
/// invalid for the resource.
pub(super) fn spec_of(resource: &Resource<'_>, schema: &Value, conversion: &Value) -> Option<Value> {
    let mut spec = export::crd(schema).ok()?["spec"].take();
    if (text(&spec["group"]), text(&spec["names"]["plural"])) != (resource.group, resource.plural)
        || by_storage(resource.group, resource.plural).is_some()
        || resource.cache.is_some() && spec["scope"] != "Cluster"
    {
        return None;
    }
    if resource.cache.is_some() {
        spec[CACHED] = true.into();
    }
    spec["boundAs"] = resource.key.namespace().into();
    spec["nameValidation"] = schema["spec"]["nameValidation"].clone();
    spec["conversions"] = conversion["spec"]["conversions"].clone();
    if let Some(strategies) = schema["metadata"]["annotations"].get(listed::ANNOTATION) {
        spec["patchStrategies"] = strategies.clone();
    }
    Crd::compile(&spec).ok()?;
    Some(spec)
}

/// Deletes a bound CRD that its export no longer offers, unless a binding refers to it, or may do so after a move.
/// Returns whether no work remains.
pub(super) async fn collect(services: &Services, state: &State, key: &Key) -> Result<bool, ApiError> {
    let is_offered = |offer: Offer| offer.resources().any(|resource| resource.key == *key);
    if state.get(key).is_none() || Offer::named(services, state, key.name()).is_some_and(is_offered) {
        return Ok(true);
    }
    if state.transits().iter().any(|(_, transit)| breakage::is_under_way(&transit.phase)) {
        return Ok(false);
    }
    if services.crds.is_bound(state, key) {
        return Ok(false);
    }
    let cluster = key.cluster();
    let mut changes = Changes::new(services, state, &cluster);
    changes.delete(key);
    let (transits, since) = (Transit::scope(), state.revision());
    if let Some(cluster) = transits.cluster {
        changes.txn.preconditions.push(Precondition::ResourceUnchanged { cluster, resource: transits.resource, since });
    }
    Ok(matches!(services.federation.local().submit(changes.txn).await?, Outcome::Done { .. }))
}

/// Stores a bound CRD if it fits its provider's budgets, and the group takes it.
async fn store_budgeted(services: &Services, state: &State, key: &Key, crd: &Value) -> Result<Progress, ApiError> {
    let txn = put(services, state, key, crd);
    // This check keeps a large transaction that would fail out of the log.
    if let Some(refused) = Shortage::of_budget(services, &txn.operations) {
        return Ok(Progress::Refused(refused));
    }
    let Ok(txn) = txn.budgeted(state, services.workspaces.budgets) else { return Ok(Progress::HeldBack) };
    submit(services, txn).await
}

/// A lack of room is the refusal of one export, and must not end the reconciler's step.
async fn submit(services: &Services, txn: Txn) -> Result<Progress, ApiError> {
    match services.federation.local().submit(txn).await {
        Ok(Outcome::Done { .. }) => Ok(Progress::Stored),
        Ok(Outcome::Refused(_)) => Ok(Progress::HeldBack),
        Err(error @ HomeError::StorageFull { .. }) => Ok(Progress::Refused(Shortage::of_room(error))),
        Err(error) => Err(error.into()),
    }
}

/// Stores a bound CRD whatever the budgets say: to lift a fence, or for a consumer that moves here.
pub(super) async fn store(services: &Services, state: &State, key: &Key, crd: &Value) -> Result<bool, ApiError> {
    let txn = put(services, state, key, crd);
    Ok(matches!(services.federation.local().submit(txn).await?, Outcome::Done { .. }))
}

fn put(services: &Services, state: &State, key: &Key, crd: &Value) -> Txn {
    let cluster = key.cluster();
    let mut changes = Changes::new(services, state, &cluster);
    changes.put_draft(key.clone(), Draft::of(crd).unwrap_or_default());
    changes.txn
}
