//! Narrows the objects that let somebody log in.

use hanse_schema::default::account_token::is_account_token;
use hanse_schema::metadata;
use hanse_schema::value::{items, text, texts};
use serde_json::Value;

use super::Narrowing;
use hanse_api_kinds::binding::hashed;

/// The lists of an issuer whose every further item refuses more tokens.
const RULES: [&str; 2] = ["claimValidationRules", "userValidationRules"];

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
    if before["claimMappings"] != after["claimMappings"] || before["issuer"] != after["issuer"] {
        return Some(Narrowing::unknown("got another URL, authority, audience or mapping of claims"));
    }

    let (mut object, mut reasons) = (older.clone(), Vec::new());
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

/// The newer version has a `tokenDigest` in place of its data.
pub(super) fn token_secret(older: &Value, newer: Option<&Value>) -> Option<Narrowing> {
    let digest = token_digest(older)?;
    let is_kept = same(older, newer).is_some_and(|newer| newer["tokenDigest"] == digest);
    (!is_kept).then(|| Narrowing::delete("was deleted, or lost its token"))
}

/// The hash of the service account's token in a Secret.
pub(crate) fn token_digest(secret: &Value) -> Option<String> {
    secret["data"]["token"].as_str().filter(|_| is_account_token(secret)).map(hashed)
}
