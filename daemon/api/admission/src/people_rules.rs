//! Admission rules of FederationUsers and FederationIssuers that need more than the object.

use hanse_schema::cause::Cause;
use hanse_schema::metadata;
use hanse_schema::value::text;
use hanse_store::format::WITH_PEOPLE;
use hanse_store::published::ISSUERS;
use serde_json::Value;

use hanse_api_context::Context;
use hanse_api_http::status::ApiError;
use hanse_api_publication::removal::is_removed;

/// Every region keeps them parsed in memory. Concurrent creations can pass a limit by their number.
const USERS_MAX: u64 = 10_000;
const ISSUERS_MAX: u64 = 64;

/// Checks a write. `old` is null for a creation.
///
/// # Errors
/// 403 at a limit; 422 for an ended token, or an issuer that would authenticate nobody; 503 during an upgrade.
pub(crate) fn check(context: &Context<'_>, object: &Value, old: &Value) -> Result<(), ApiError> {
    let (state, is_issuer, name) = (context.home.read_local(), context.storage() == ISSUERS, metadata::name(object));
    // An older daemon of this region would leave the objects, and their deletions, out of what it publishes.
    if state.format() < WITH_PEOPLE {
        return Err(ApiError::Unavailable(format!(
            "users and issuers need format {WITH_PEOPLE} in region {}: finish its upgrade, and see `hanse status`",
            state.group()
        )));
    }
    let limit = if is_issuer { ISSUERS_MAX } else { USERS_MAX };
    if old.is_null() && state.count(&context.scope()) >= limit {
        let why = format!("the federation has its limit of {limit} {}: remove some", context.kind.plural);
        return Err(ApiError::forbidden(context.subject(name), why));
    }
    let has_ended = old.is_null() && is_removed(&state, text(&object["spec"]["tokenHash"]));
    let mistake = if is_issuer { mistake(context, object) } else { has_ended.then(ended_token) };
    match mistake {
        Some(cause) => Err(ApiError::invalid(&context.kind.group, &context.kind.kind, name, vec![cause])),
        None => Ok(()),
    }
}

fn ended_token() -> Cause {
    let why = "this token was ended, and never counts again: leave the hash out, and type `hanse user rotate NAME`";
    Cause::forbidden("spec.tokenHash", why)
}

fn mistake(context: &Context<'_>, issuer: &Value) -> Option<Cause> {
    let (people, url) = (&context.services.people, text(&issuer["spec"]["issuer"]["url"]));
    if let Err(why) = people.check(issuer) {
        let (field, why) = why.split_once(": ").unwrap_or(("", &why));
        return Some(Cause::forbidden(format!("spec.{field}"), why));
    }
    let policy = people.held();
    let is_other = |other: &&_| metadata::name(other) != metadata::name(issuer);
    let mut others = people.live(&policy, ISSUERS).into_iter().map(|other| &**other).filter(is_other);
    let same = others.find(|other| other["spec"]["issuer"]["url"] == url)?;
    Some(Cause::invalid("spec.issuer.url", url, format!("the issuer {} has it already", metadata::name(same))))
}
