//! The objects of kcp's virtual workspace `/services/apiresourceschema`: the APIResourceSchemas of the exports that one
//! workspace has bound. They are synthesized on read, from the schemas or their copies.

use std::collections::BTreeMap;
use std::sync::{Arc, LazyLock};

use hanse_schema::export::GROUP;
use hanse_schema::kind::Kind;
use hanse_schema::kinds::by_storage;
use hanse_store::object::Draft;
use hanse_store::state::State;
use serde_json::json;

use super::offer::Offer;
use hanse_api_context::Context;
use hanse_api_http::memory;
use hanse_api_http::status::ApiError;
use hanse_api_kinds::stored_object::{annotate_cluster, parsed};
use hanse_api_publication::excerpt::SCHEMAS;

/// The plural of the only resource.
pub const PLURAL: &str = "apiresourceschemas";
/// A plural that nothing is stored under, so that reads do not meet the workspace's own schemas.
const STORED_AS: &str = "boundschemas";

/// APIResourceSchema, as the virtual workspace serves it.
pub fn kind() -> Option<&'static Arc<Kind>> {
    static KIND: LazyLock<Option<Arc<Kind>>> = LazyLock::new(|| {
        let kind = by_storage(GROUP, PLURAL)?;
        Some(Arc::new(Kind { storage: (GROUP.into(), STORED_AS.into()), ..kind.read_only() }))
    });
    KIND.as_ref()
}

/// Whether a request is for this [`kind`].
pub fn is_asked(context: &Context<'_>) -> bool {
    context.kind.storage.1 == STORED_AS && context.kind.custom().is_none()
}

/// The state for a read, with the bound schemas added. Of two schemas with one name, that of the first binding counts.
///
/// # Errors
/// The user has no memory left for them.
pub fn shown(context: &Context<'_>, state: Arc<State>) -> Result<Arc<State>, ApiError> {
    let Some(cluster) = context.cluster.filter(|_| is_asked(context)) else { return Ok(state) };
    let (services, mut drafts) = (context.services, BTreeMap::new());
    let bindings = services.crds.bindings(&state, cluster);
    let bound = bindings.iter().filter(|binding| binding.is_completed);
    for offer in bound.filter_map(|binding| Offer::named(services, &state, &binding.export)) {
        let names = offer.resources().map(|resource| resource.schema);
        for name in names.filter(|name| context.path.name.as_deref().is_none_or(|asked| asked == *name)) {
            let key = context.key(name)?;
            let stored = offer.origin.key(SCHEMAS, name).and_then(|key| state.get(&key));
            let Some(stored) = stored.filter(|_| !drafts.contains_key(&key)) else { continue };
            memory::reserve(2 * stored.size())?;
            let _tree = memory::hold(|| memory::tree_bytes(&stored.text()))?;
            let mut stored = parsed(&stored.bytes())?;
            // A copy has no more than these fields.
            let mut schema = json!({
                "apiVersion": context.kind.api_version(), "kind": context.kind.kind,
                "metadata": {"name": name, "uid": stored["metadata"]["uid"].take()}, "spec": stored["spec"].take(),
            });
            annotate_cluster(&mut schema, &offer.origin.cluster);
            drafts.extend(Draft::of(&schema).map(|draft| (key, draft)));
        }
    }
    Ok(Arc::new(state.with_implied(drafts)))
}
