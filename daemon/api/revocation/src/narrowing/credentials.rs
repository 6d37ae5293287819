//! Narrows the objects that let somebody log in.

use std::collections::BTreeSet;

use hanse_base::id::Revision;
use hanse_schema::default::account_token::{INVALID_SINCE, is_account_token};
use hanse_schema::metadata;
use hanse_schema::value::{items, text, texts};
use serde_json::{Map, Value};
use sha2::{Digest, Sha256};

use super::{Change, Narrowing};
use hanse_api_kinds::binding::hashed;
use hanse_api_kinds::stored_object::{set_label, uuid_of};

/// The lists of an issuer whose every further item refuses more tokens.
const RULES: [&str; 2] = ["claimValidationRules", "userValidationRules"];

/// The field of a WorkspaceType that names the issuers of its workspaces.
pub(super) const CONFIGURATIONS: &str = "authenticationConfigurations";

/// The newer version, unless the object was deleted or is another one of that name.
fn same<'a>(older: &Value, newer: Option<&'a Value>) -> Option<&'a Value> {
    newer.filter(|newer| metadata::uid(newer) == metadata::uid(older))
}

pub(super) fn user(older: &Value, newer: Option<&Value>) -> Option<Narrowing> {
    let Some(newer) = same(older, newer) else { return Some(Narrowing::delete("was removed, or got another token")) };
    let (mut object, mut reasons) = (older.clone(), Vec::new());

    let groups = texts(&newer["spec"]["groups"]);
    let (kept, left): (Vec<String>, Vec<String>) =
        texts(&older["spec"]["groups"]).into_iter().partition(|group| groups.contains(group));
    if !left.is_empty() {
        object["spec"]["groups"] = kept.into();
        reasons.push(format!("was taken out of {}", left.join(", ")));
    }

    // The times are in UTC and of one length, so they compare as text.
    let (before, after) = (text(&older["spec"]["expires"]), text(&newer["spec"]["expires"]));
    if !after.is_empty() && (before.is_empty() || after < before) {
        object["spec"]["expires"] = after.into();
        reasons.push(format!("got the expiry {after}"));
    }
    Narrowing::for_reasons(object, &reasons)
}

pub(super) fn issuer(older: &Value, newer: Option<&Value>) -> Option<Narrowing> {
    let Some(newer) = same(older, newer) else { return Some(Narrowing::delete("was removed")) };
    let (before, after) = (&older["spec"], &newer["spec"]);
    let (mut object, mut reasons) = (older.clone(), Vec::new());

    let audiences = texts(&after["issuer"]["audiences"]);
    let (kept, left): (Vec<String>, Vec<String>) =
        texts(&before["issuer"]["audiences"]).into_iter().partition(|audience| audiences.contains(audience));
    let has_no_groups = after["claimMappings"]["groups"].is_null();
    let is_decided = |field: &str| {
        (field == "audiences" && !kept.is_empty())
            || field == "audienceMatchPolicy"
            || (field == "groups" && has_no_groups)
    };
    let mut others = Vec::new();
    for part in ["issuer", "claimMappings"] {
        let fields: BTreeSet<&String> =
            [before, after].into_iter().filter_map(|spec| spec[part].as_object()).flat_map(Map::keys).collect();
        let changed =
            fields.into_iter().filter(|field| before[part][field] != after[part][field] && !is_decided(field));
        others.extend(changed.map(|field| format!("{part}.{field} became {:.200}", after[part][field].to_string())));
    }
    if !others.is_empty() {
        return Some(Narrowing::unknown(format!("was changed: {}", others.join(", "))));
    }

    if !left.is_empty() {
        object["spec"]["issuer"]["audiences"] = kept.into();
        reasons.push(format!("lost the audiences {}", left.join(", ")));
    }
    let mappings = object["spec"].get_mut("claimMappings").and_then(Value::as_object_mut).filter(|_| has_no_groups);
    if mappings.and_then(|mappings| mappings.shift_remove("groups")).is_some() {
        reasons.push("stopped giving groups".to_owned());
    }
    for list in RULES {
        let further: Vec<&Value> =
            items(&after[list]).iter().filter(|rule| !items(&before[list]).contains(rule)).collect();
        if !further.is_empty() {
            object["spec"][list] = items(&before[list]).iter().chain(further).cloned().collect();
            reasons.push(format!("got further {list}"));
        }
    }
    Narrowing::for_reasons(object, &reasons)
}

pub(super) fn workspace_issuers(older: &Value, newer: Option<&Value>) -> Option<Narrowing> {
    let Some(newer) = newer else { return Some(Narrowing::delete("was deleted")) };
    let has_all = items(&older["spec"]["jwt"]).iter().all(|issuer| items(&newer["spec"]["jwt"]).contains(issuer));
    (!has_all).then(|| Narrowing::unknown("got other issuers or rules"))
}

/// Workspaces of a deleted type go on, without its issuers.
pub(super) fn workspace_type(older: &Value, newer: Option<&Value>) -> Option<Narrowing> {
    let names =
        |of: &Value| Vec::from_iter(items(&of["spec"][CONFIGURATIONS]).iter().map(|named| named["name"].clone()));
    let newer = newer.map(names).unwrap_or_default();
    let (kept, left): (Vec<&Value>, Vec<&Value>) =
        items(&older["spec"][CONFIGURATIONS]).iter().partition(|named| newer.contains(&named["name"]));

    (!left.is_empty()).then(|| {
        let mut object = older.clone();
        object["spec"][CONFIGURATIONS] = kept.into_iter().cloned().collect();
        let left = Vec::from_iter(left.iter().map(|named| text(&named["name"])));
        Narrowing::replace(object, format!("lost the {CONFIGURATIONS} {}", left.join(", ")))
    })
}

pub(super) fn agent(older: &Value, newer: Option<&Value>) -> Option<Narrowing> {
    let Some(newer) = newer else { return Some(Narrowing::delete("was removed")) };
    let key = text(&older["status"]["keyHash"]);
    let has_old_key = !key.is_empty() && newer["status"]["keyHash"] != key;
    let has_old_invitation = open_invitation(older).is_some_and(|hash| open_invitation(newer) != Some(hash));

    (has_old_key || has_old_invitation).then(|| {
        let mut object = older.clone();
        let key = if has_old_key { "" } else { key };
        object["status"] = serde_json::json!({"keyHash": key, "tokenHash": older["spec"]["tokenHash"]});
        Narrowing::replace(object, "joined with another key, or got another invitation: invite it again")
    })
}

/// The hash of an agent's invitation, until that is used.
fn open_invitation(agent: &Value) -> Option<&str> {
    agent["spec"]["tokenHash"].as_str().filter(|hash| agent["status"]["tokenHash"] != *hash)
}

pub(super) fn account(older: &Value, newer: Option<&Value>) -> Option<Narrowing> {
    same(older, newer).is_none().then(|| Narrowing::delete("was deleted"))
}

/// The newer version has a `tokenDigest` in place of its data. A Secret without a token has an entry in the journal only
/// if tokens were bound to it. Those name its uid, so its data can stay.
pub(super) fn secret<'a>(older: &'a Value, newer: Option<&'a Value>) -> Option<Narrowing> {
    let Some(digest) = token_digest(older) else {
        let description = "was deleted, which ended the tokens that were bound to it: it is back with another uid";
        return same(older, newer).is_none().then(|| Narrowing::new(Change::Renew, description));
    };
    let Some(newer) = same(older, newer).filter(|newer| newer["tokenDigest"] == digest) else {
        return Some(Narrowing::delete("was deleted, or lost its token"));
    };

    let invalid_since = |secret| metadata::label(secret, INVALID_SINCE).filter(|since| !since.is_empty());
    let since = invalid_since(newer).filter(|_| invalid_since(older).is_none())?;
    let mut object = older.clone();
    set_label(&mut object, INVALID_SINCE, since);
    Some(Narrowing::replace(object, format!("got the label {INVALID_SINCE}")))
}

/// The object with a uid that it never had. `ended` is the revision that has ended its old one.
pub(crate) fn renewed(mut object: Value, ended: Revision) -> Value {
    let digest = Sha256::digest(format!("{} {ended}", metadata::uid(&object)));
    object["metadata"]["uid"] = uuid_of(std::array::from_fn(|index| digest[index])).into();
    object
}

/// The hash of the service account's token in a Secret.
pub(super) fn token_digest(secret: &Value) -> Option<String> {
    secret["data"]["token"].as_str().filter(|_| is_account_token(secret)).map(hashed)
}
