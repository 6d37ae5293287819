//! `hanse user rotate`: replaces a user's token, and ends the old one, in one commit at the home of `root`.
//!
//! The object gets a new uid, because removals and open watches know a token by that. A user of the token file becomes a
//! FederationUser: no daemon can write the others' files.

use hanse_base::mutant::Mutant;
use hanse_schema::decode::FieldValidation;
use hanse_schema::decode::object::redecode;
use hanse_schema::kinds::by_storage;
use hanse_schema::people::GROUP;
use hanse_schema::time::{Moment, Precision};
use hanse_schema::{metadata, validate};
use hanse_store::format::WITH_PEOPLE;
use hanse_store::key::Key;
use hanse_store::published::USERS;
use hanse_store::record;
use hanse_store::txn::{Operation, Precondition};
use serde::Serialize;
use serde_json::{Value, json};

use crate::error::{RevocationError, commit};
use hanse_api_authn::user::{AUTHENTICATED, User};
use hanse_api_context::services::Services;
use hanse_api_http::federation::locate::root;
use hanse_api_kinds::stored_object::{self, parsed};
use hanse_api_publication::removal::{self, Removal};

/// The result of a rotation.
#[derive(Debug, Serialize)]
pub struct Rotated {
    /// The user's new uid.
    pub uid: String,
    /// When the new token ends, if it does.
    pub expires: Option<String>,
    /// The number of tokens of the token file that have ended.
    pub file_tokens: usize,
    /// The records that the other regions must get.
    #[serde(skip)]
    pub removals: Vec<Removal>,
}

/// Gives a user the token with this hash. Without `expires`, the user's expiry stays.
///
/// # Errors
/// There is no such user, the values are invalid, or the group is unavailable.
pub async fn rotate(
    services: &Services,
    name: &str,
    token_hash: &str,
    expires: Option<&str>,
) -> Result<Rotated, RevocationError> {
    let invalid = RevocationError::Invalid;
    let (state, now_ms) = (services.federation.local().read_linearizable().await?, services.clock.wall_ms());
    if state.format() < WITH_PEOPLE {
        return Err(invalid(format!("finish the upgrade of region {} first: see `hanse status`", state.group())));
    }
    if removal::is_removed(&state, token_hash) {
        return Err(invalid("this token was ended, and never counts again".to_owned()));
    }

    let unknown = || invalid(format!("there is no user {name:?}: `hanse user list` shows them"));
    let key = Key::new(USERS, &root(), "", name).map_err(|_error| unknown())?;
    let stored = state.get(&key).and_then(|object| parsed(&object.bytes()).ok());
    let stored = stored.filter(|object| !metadata::is_deleting(object) && !removal::has_ended(&state, object));
    let mut of_file = services.authenticator.tokens().of_name(name);
    let template =
        stored.clone().or_else(|| of_file.values().next().map(|user| from_file(user))).ok_or_else(unknown)?;
    let object = renewed(services, template, token_hash, expires).map_err(invalid)?;

    of_file.retain(|hash, _| !removal::is_removed(&state, hash));
    let old_hash = stored.as_ref().and_then(|stored| stored["spec"]["tokenHash"].as_str());
    let old_hash = old_hash.filter(|_| !Mutant::EndedTokenReturns.lives());
    let of_object = stored.as_ref().map(|stored| Removal {
        resource: USERS.to_owned(),
        name: name.to_owned(),
        uid: metadata::uid(stored).to_owned(),
        removed_ms: now_ms,
    });
    let of_tokens =
        of_file.keys().map(String::as_str).chain(old_hash).map(|hash| Removal::of_token(name, hash, now_ms));
    let removals: Vec<Removal> = of_object.into_iter().chain(of_tokens).collect();

    let draft = stored_object::draft(&object).map_err(|failure| invalid(failure.message()))?;
    let mut operations: Vec<Operation> = removals.iter().filter_map(Removal::put).collect();
    operations.extend([Operation::Delete(key.clone()), Operation::Put(key.clone(), draft)]);
    commit(services, vec![Precondition::ClusterHome(root()), record::unchanged(&state, &key)], operations).await?;
    let expires = object["spec"]["expires"].as_str().map(str::to_owned);
    Ok(Rotated { uid: metadata::uid(&object).to_owned(), expires, file_tokens: of_file.len(), removals })
}

fn from_file(user: &User) -> Value {
    let groups = user.groups.iter().filter(|group| *group != AUTHENTICATED);
    json!({
        "apiVersion": format!("{GROUP}/v1alpha1"), "kind": "FederationUser", "metadata": {"name": user.name},
        "spec": {"groups": Vec::from_iter(groups)},
    })
}

/// The user as a new object with the new token.
fn renewed(services: &Services, mut object: Value, token_hash: &str, expires: Option<&str>) -> Result<Value, String> {
    let now = Moment::from_unix_ms(services.clock.wall_ms()).format(Precision::Seconds);
    object["spec"]["tokenHash"] = token_hash.into();
    match (expires, object["spec"]["expires"].as_str()) {
        (Some(expires), _) => object["spec"]["expires"] = expires.into(),
        (None, Some(expired)) if *expired <= *now => {
            return Err(format!("the user's time has ended at {expired}: give a new one with --expires"));
        }
        (None, _) => {}
    }
    object["metadata"]["uid"] = stored_object::uuid(&*services.random).into();
    object["metadata"]["creationTimestamp"] = now.into();
    metadata::remove_field(&mut object, "resourceVersion");
    stored_object::annotate_cluster(&mut object, &root());

    let kind = by_storage(GROUP, "federationusers").ok_or("the kind of users is unknown")?;
    let object = redecode(kind, &object, FieldValidation::Ignore).map_err(|error| error.to_string())?.value;
    match validate::create(kind, &object).first() {
        Some(cause) => Err(cause.to_string()),
        None => Ok(object),
    }
}
