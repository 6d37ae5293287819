//! Secrets of the type `kubernetes.io/service-account-token`: a client names the account, and the server fills in its token.
//! Keys and annotations are upstream's (`k8s.io/api/core/v1`).

use base64::Engine as _;
use serde_json::{Map, Value, json};

use super::{BASE64, child, reorder, set_sorted};
use crate::kind::Subresource;
use crate::metadata;

/// Annotation with the ServiceAccount's name, set by the client.
pub const ACCOUNT: &str = "kubernetes.io/service-account.name";
/// Annotation with the account's uid.
pub const ACCOUNT_UID: &str = "kubernetes.io/service-account.uid";
/// The label of a Secret whose token is refused for as long as it has a value.
pub const INVALID_SINCE: &str = "kubernetes.io/legacy-token-invalid-since";
pub(crate) const TYPE: &str = "kubernetes.io/service-account-token";
const TOKEN: &str = "token";
const ROOT_CA: &str = "ca.crt";
const NAMESPACE: &str = "namespace";
const KEYS: [&str; 3] = [ROOT_CA, NAMESPACE, TOKEN];

/// Whether a Secret is of this type.
#[must_use]
pub fn is_account_token(secret: &Value) -> bool {
    secret["type"] == TYPE
}

/// Populates a new Secret. Replaces any existing token, which was copied from another Secret and is valid only as long
/// as that one. Makes the ServiceAccount the owner, so that the garbage collector deletes the Secret with it. `root_ca`
/// holds the PEM certificates with which clients verify the API server, and may be empty.
pub fn fill(secret: &mut Value, account_uid: &str, token: &str, root_ca: &str) {
    if let Some(data) = secret.get_mut("data").and_then(Value::as_object_mut) {
        KEYS.iter().for_each(|key| drop(data.shift_remove(*key)));
    }
    let name = metadata::annotation(secret, ACCOUNT).unwrap_or_default();
    let owner = json!({"apiVersion": "v1", "kind": "ServiceAccount", "name": name, "uid": account_uid});
    let texts = [(ROOT_CA, root_ca), (NAMESPACE, metadata::namespace(secret)), (TOKEN, token)];
    let data = texts.into_iter().filter(|(_, text)| !text.is_empty());
    let data: Vec<(&str, Value)> = data.map(|(key, text)| (key, BASE64.encode(text).into())).collect();
    complete(secret, account_uid, Some(owner), data);
}

/// Preserves the server-populated fields on update, because clients resend the manifest that they created the Secret
/// from.
pub(crate) fn keep(secret: &mut Value, old: &Value, _: Subresource) {
    let Some(uid) = metadata::annotation(old, ACCOUNT_UID).filter(|_| is_account_token(old)) else { return };
    let owner = metadata::owner_references(old).iter().find(|owner| owner["uid"] == uid).cloned();
    let stored = |key| Some((key, old.get("data")?.get(key)?.clone()));
    complete(secret, uid, owner, KEYS.into_iter().filter_map(stored).collect());
}

/// Adds the annotation, owner reference and data keys that are missing.
fn complete(secret: &mut Value, account_uid: &str, owner: Option<Value>, values: Vec<(&str, Value)>) {
    let Some(metadata) = metadata::of_mut(secret) else { return };
    if let Some(annotations) = metadata.get_mut("annotations").and_then(Value::as_object_mut)
        && is_blank(annotations, ACCOUNT_UID)
    {
        set_sorted(annotations, ACCOUNT_UID, account_uid.into());
    }
    let mut owners = metadata.get("ownerReferences").and_then(Value::as_array).cloned().unwrap_or_default();
    if let Some(owner) = owner.filter(|owner| owners.iter().all(|other| other["uid"] != owner["uid"])) {
        owners.push(owner);
        metadata::set_field(metadata, "ownerReferences", owners.into());
    }
    let Some(map) = secret.as_object_mut() else { return };
    for (key, value) in values {
        if let Some(data) = child(map, "data").filter(|data| is_blank(data, key)) {
            set_sorted(data, key, value);
        }
    }
    reorder(map, &crate::types::core::SECRET);
}

fn is_blank(map: &Map<String, Value>, key: &str) -> bool {
    map.get(key).and_then(Value::as_str).is_none_or(str::is_empty)
}
