//! Compares two groups' exports and bound CRDs, before a consumer moves from one to the other.
//!
//! Each group builds its own bound CRDs. They differ while a copy lags or a schema is held back. One that has outlived
//! its export or its schema exists only where it has consumers, so a consumer brings it along.

use hanse_schema::crd::compile::Crd;
use hanse_schema::export::{CACHED, provider_of, shown_name};
use hanse_schema::kinds::by_storage;
use hanse_schema::value::text;
use hanse_store::key::Key;
use hanse_store::state::State;
use serde_json::{Value, json};

use super::crd::{self, BROUGHT, SCHEMA_NAME, SCHEMA_UID, STORAGE_VERSIONS};
use super::offer::Offer;
use hanse_api_context::services::Services;
use hanse_api_http::status::{ApiError, qualified};
use hanse_api_kinds::binding::hashed;
use hanse_api_kinds::stored_object::parsed;

/// A hash of all that decides a binding's resources and claims, for the export `<logical cluster>:<name>`. `None` if
/// the group does not know it.
pub fn export_digest(services: &Services, state: &State, export: &str) -> Option<String> {
    let offer = Offer::named(services, state, export)?;
    let mut spec = offer.object["spec"].clone();
    spec.sort_all_objects();
    Some(hashed(&format!("{} {spec}", offer.identity())))
}

/// Identifies the schema, the storage and the conversion rules of a bound CRD. `None` if the group lacks it.
pub fn crd_digest(state: &State, key: &Key) -> Option<String> {
    let held = state.get(key)?;
    let storage = if held.label(CACHED).is_some() { " cached" } else { "" };
    Some(format!("{} {}{storage}", held.label(SCHEMA_UID)?, crd::rules(&parsed(&held.bytes()).ok()?["spec"])))
}

/// Stores a bound CRD that the group lacks: from its export if possible, or else from `brought`, the JSON of another
/// group's. Returns false if it takes that.
///
/// # Errors
/// 400: `brought` is no definition of this resource. 503: the group is unavailable.
pub async fn provide(services: &Services, state: &State, key: &Key, brought: Option<&str>) -> Result<bool, ApiError> {
    let from_export = Offer::named(services, state, key.name()).and_then(|offer| {
        let resource = offer.resources().find(|resource| resource.key == *key)?;
        crd::desired(state, &offer, &resource)
    });
    let new = match (from_export, brought) {
        (Some(own), _) => own,
        (None, Some(json)) => checked(key, &parsed(json.as_bytes())?).ok_or_else(|| {
            ApiError::BadRequest(format!("it cannot serve the definition of {}", shown_name(key.namespace())))
        })?,
        (None, None) => return Ok(false),
    };
    // After a refusal, another writer has stored one.
    crd::store(services, state, key, &new).await?;
    Ok(true)
}

/// The bound CRD to store for another group's, if that defines the key's resource and nothing else.
fn checked(key: &Key, brought: &Value) -> Option<Value> {
    let (spec, storage) = (&brought["spec"], key.namespace());
    let (group, plural) = (text(&spec["group"]), text(&spec["names"]["plural"]));
    let is_sound = text(&spec["boundAs"]) == storage
        && qualified(group, plural) == shown_name(storage)
        && provider_of(storage) == Some(key.name().rsplit_once(':')?.0)
        && by_storage(group, plural).is_none()
        && Crd::compile(spec).is_ok();
    let [name, uid, versions] =
        [SCHEMA_NAME, SCHEMA_UID, STORAGE_VERSIONS].map(|label| text(&brought["metadata"]["labels"][label]));
    let labels = json!({BROUGHT: "true", SCHEMA_NAME: name, SCHEMA_UID: uid, STORAGE_VERSIONS: versions});
    is_sound.then(|| crd::established(&labels, spec))
}
