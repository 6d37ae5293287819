//! The server-computed fields of an APIExport: its identity, the identity hashes of claims that name an export, and its
//! conditions.

use base64::Engine;
use base64::engine::general_purpose::{STANDARD, URL_SAFE_NO_PAD};
use hanse_api_kinds::path_reference::PathReference;
use hanse_api_kinds::permission_claim::PermissionClaim;
use hanse_schema::metadata;
use hanse_schema::value::text;
use serde_json::{Value, json};

use super::changes::Changes;
use super::dependency::Dependency;
use super::endpoints::SLICES;
use super::offer::Offer;
use super::{cache, claims, crd, endpoints};
use hanse_api_http::status::ApiError;
use hanse_api_kinds::permission_claim::identity_hash;
use hanse_api_publication::excerpt::EXPORTS;

/// The namespace of the identity Secrets that the server creates.
const NAMESPACE: &str = "kcp-system";

/// Fills in the server-computed fields of `export`. `old` is the stored export, or null for a new one.
pub(super) fn compute_status(changes: &mut Changes<'_>, export: &mut Value, old: &Value) -> Result<(), ApiError> {
    verify(changes, EXPORTS, export, old)?;
    let own_name = metadata::name(export).to_owned();
    let own = (EXPORTS, own_name.as_str());
    changes.depends(own, Dependency::Export(format!("{}:{own_name}", changes.cluster)));
    changes.depends_on(own, (SLICES, "", &own_name));
    for claim in export["spec"].get_mut("permissionClaims").and_then(Value::as_array_mut).into_iter().flatten() {
        if is_repointed(&PermissionClaim::of(claim), old) {
            claim["identityHash"] = Value::Null;
        }
        let named = claim.get("export").filter(|_| text(&claim["identityHash"]).is_empty());
        if let Some(named) = named {
            changes.depends(own, Dependency::ExportNamed(text(&named["name"]).to_owned()));
        }
        if let Some(offer) = named.and_then(|named| {
            Offer::referred(changes.services, changes.state, changes.cluster, &PathReference::of(named))
        }) {
            claim["identityHash"] = offer.identity().into();
        }
    }
    let problem = claims::problem(changes, own, PermissionClaim::all(export), Vec::new());
    changes.set_condition(export, "PermissionClaimsValid", problem.as_ref());
    let offer = Offer::of(changes.state, changes.cluster, export.clone());
    cache::status::of_export(changes, &offer, export);
    let problem = crd::problem(changes.state, &offer, old);
    changes.set_condition(export, "SchemasValid", problem.as_ref());
    changes.set_path(export);
    endpoints::default_slice(changes, export)
}

/// Sets the identity of an export or a cached resource, with its condition. Creates the Secret if none is named.
pub(super) fn verify(
    changes: &mut Changes<'_>,
    resource: &str,
    object: &mut Value,
    old: &Value,
) -> Result<(), ApiError> {
    if object["spec"]["identity"].get("secretRef").is_none() {
        object["spec"]["identity"] = old["spec"]["identity"].clone();
    }
    let is_given = object["spec"]["identity"].get("secretRef").is_some();
    if !is_given {
        object["spec"]["identity"] = json!({"secretRef": {"name": metadata::name(object), "namespace": NAMESPACE}});
    }
    let [namespace, name] =
        ["namespace", "name"].map(|part| text(&object["spec"]["identity"]["secretRef"][part]).to_owned());
    changes.depends_on((resource, metadata::name(object)), ("secrets", &namespace, &name));
    let secret = match changes.get("secrets", &namespace, &name) {
        None if !is_given => make_secret(changes, &name)?,
        stored => stored.unwrap_or_default(),
    };
    let key = STANDARD.decode(text(&secret["data"]["key"])).ok().filter(|key| !key.is_empty());
    let why = match (key.map(|key| identity_hash(&key)), text(&old["status"]["identityHash"])) {
        (None, _) => Some(format!("the Secret {namespace}/{name} is missing, or has no entry key")),
        (Some(hash), own) if own.is_empty() || own == hash => {
            object["status"]["identityHash"] = hash.into();
            None
        }
        (Some(_), _) => Some(format!("the Secret {namespace}/{name} has another key than at the beginning")),
    };
    changes.set_condition(object, "IdentityValid", why.map(|why| ("IdentityVerificationFailed", why)).as_ref());
    Ok(())
}

/// Whether a claim now names a different export but still has the previous export's hash.
fn is_repointed(claim: &PermissionClaim<'_>, old: &Value) -> bool {
    claim.export.is_object()
        && PermissionClaim::all(old).any(|before| {
            before.resource == claim.resource
                && before.export.is_object()
                && before.export != claim.export
                && before.identity == claim.identity
        })
}

fn make_secret(changes: &mut Changes<'_>, name: &str) -> Result<Value, ApiError> {
    if changes.get("namespaces", "", NAMESPACE).is_none() {
        let metadata = json!({"name": NAMESPACE, "labels": {"kubernetes.io/metadata.name": NAMESPACE}});
        changes.put(
            "namespaces",
            json!({"metadata": metadata, "spec": {"finalizers": ["kubernetes"]}, "status": {"phase": "Active"}}),
        )?;
    }
    changes.rest_on(&changes.key("namespaces", "", NAMESPACE)?);
    let mut key = [0; 32];
    changes.services.random.fill(&mut key);
    let secret = json!({"metadata": {"name": name, "namespace": NAMESPACE}, "data": {"key": STANDARD.encode(URL_SAFE_NO_PAD.encode(key))}, "type": "Opaque"});
    changes.put("secrets", secret.clone())?;
    Ok(secret)
}
