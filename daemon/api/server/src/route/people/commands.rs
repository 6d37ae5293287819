//! Lists, adds, rotates and removes users and issuers for an administrator. Only a list and a removal work without the
//! home of `root`.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::{join, join_all};
use hanse_base::id::{ClusterId, GroupId};
use hanse_base::mutant::Mutant;
use hanse_schema::metadata;
use hanse_schema::people::GROUP;
use hanse_schema::value::text;
use hanse_store::format::WITH_PEOPLE;
use hanse_store::published::{ISSUERS, USERS};
use hanse_store::state::State;
use serde::Deserialize;
use serde_json::{Value, json};
use tokio::time::timeout;

use crate::route::access_pages::region_list;
use crate::route::registration::Write;
use crate::route::write_directly;
use hanse_api_admission::Admission;
use hanse_api_authn::user::{KCP_ADMIN, User};
use hanse_api_context::services::Services;
use hanse_api_http::body::Body;
use hanse_api_http::federation::locate::root;
use hanse_api_http::federation::{ForwardedRequest, ForwardedResponse, Purpose};
use hanse_api_http::status::ApiError;
use hanse_api_kinds::shard;
use hanse_api_publication::removal::Removal;
use hanse_api_publication::revoked_name::Subject;
use hanse_api_publication::{copy, stay};
use hanse_api_revocation::everywhere::{self, HoldingKind, Holdings};
use hanse_api_revocation::{lost_people, rotation};
use hanse_api_workspace::merge;

/// The path at which a region takes a removal. The listener does not serve it to clients.
pub(crate) const TARGET: &str = "/people/v1/removal";
/// The time for one region to record a removal, within the 8 seconds that `hanse` waits.
const REGION_MAX: Duration = Duration::from_secs(4);
/// The prefix of the names that `hanse issuer add` gives by default, without its colon.
const USUAL_PREFIX: &str = "oidc";

/// What a command concerns.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Entry {
    /// A FederationUser.
    User,
    /// A FederationIssuer.
    Issuer,
}

impl Entry {
    const fn resource(self) -> &'static str {
        match self {
            Self::User => USERS,
            Self::Issuer => ISSUERS,
        }
    }

    const fn word(self) -> &'static str {
        match self {
            Self::User => "user",
            Self::Issuer => "issuer",
        }
    }
}

/// Returns the objects without hashes, and a `doubt` if they may be old.
pub(crate) async fn list(services: &Services, entry: Entry) -> Value {
    let policy = services.people.newest().await;
    let items = services.people.live(&policy, entry.resource()).into_iter().map(|object| {
        let mut object = Value::clone(object);
        let hash = object["spec"].as_object_mut().and_then(|spec| spec.shift_remove("tokenHash"));
        if entry == Entry::User && hash.is_none_or(|hash| text(&hash).is_empty()) {
            object["tokenless"] = true.into();
        }
        object
    });
    json!({"now_ms": services.clock.wall_ms(), "items": Value::from_iter(items), "doubt": doubt(services)})
}

/// Says that the home of `root` is out of reach, if it is.
fn doubt(services: &Services) -> Option<String> {
    let state = services.federation.local().read_local();
    let home = stay::authority(&state, &root()).filter(|home| !services.policies.reaches(home))?;
    let copy = match copy::age(&state, home, services.clock.wall_ms()) {
        Some(age) => format!("what it knew {} s ago or later", age.as_secs()),
        None => "no copy".to_owned(),
    };
    Some(format!("region {home} holds `root` and is out of reach; region {} has {copy}", state.group()))
}

/// Creates the object, and returns what a kubeconfig needs. Any other region only names the `home`: that believes no
/// region's word for an administrator's.
pub(crate) async fn add(
    services: &Arc<Services>,
    admission: &Admission,
    entry: Entry,
    object: Value,
) -> Result<Value, String> {
    if let Some(home) = other_home(services) {
        return Ok(home);
    }
    await_regions(services).await;
    let (name, word) = (metadata::name(&object).to_owned(), entry.word());
    if entry == Entry::User {
        check_name(services, &name)?;
    }

    let path = format!("/clusters/root/apis/{GROUP}/v1alpha1/federation{word}s");
    let write = Write { method: http::Method::POST, path, object, purpose: Purpose::Plain };
    let administrator = Arc::new(User::authenticated("system:hanse:admin", "", [KCP_ADMIN.to_owned()].into_iter()));
    match write_directly(services, admission, &root(), (&administrator, "hanse"), write).await {
        Ok(()) => {}
        Err(ApiError::AlreadyExists(_)) => {
            let command = if entry == Entry::User {
                "to replace the token, type `hanse user rotate"
            } else {
                "to replace it, first type `hanse issuer remove"
            };
            return Err(format!("the {word} {name} exists: {command} {name}`"));
        }
        Err(failure) => return Err(failure.message()),
    }

    let holdings = if entry == Entry::User { Some(everywhere::list(services, &name).await) } else { None };
    let mut response = addresses(services);
    add_holdings(services, &mut response, &name, holdings).await;
    Ok(response)
}

/// The response of a region that is not the home of `root`.
fn other_home(services: &Services) -> Option<Value> {
    let state = services.federation.local().read_local();
    let home = state.home_of(&root()).filter(|home| *home != state.group())?;
    Some(json!({"home": home, "reachable": services.policies.reaches(home)}))
}

/// A region that was founded a moment ago is about to raise its format, and to tell its address.
async fn await_regions(services: &Services) {
    let reachable: Vec<_> = services.federation.regions().into_iter().filter(|view| view.reachable).collect();
    let is_settled = |state: &State| {
        state.format() >= WITH_PEOPLE && reachable.iter().all(|view| shard::get(state, view.group.as_str()).is_some())
    };
    merge::until(services.federation.local(), shard::scope(), is_settled).await;
}

/// What a kubeconfig needs.
fn addresses(services: &Services) -> Value {
    let region = services.federation.local().group();
    json!({"region": region, "regions": region_list(services), "certificate_authority": services.root_ca})
}

/// Refuses a name that means somebody else already.
fn check_name(services: &Services, name: &str) -> Result<(), String> {
    if services.authenticator.tokens().has_name(name) {
        return Err(format!(
            "the token file has a user {name}: take another name, or replace that user's token with `hanse user rotate {name}`"
        ));
    }
    let policy = services.people.held();
    let mut prefixes =
        policy.objects(ISSUERS).map(|issuer| text(&issuer["spec"]["claimMappings"]["username"]["prefix"]));
    if name == USUAL_PREFIX || prefixes.any(|prefix| prefix.split_once(':').is_some_and(|(first, _)| first == name)) {
        return Err(format!(
            "`{name}:` begins the names of an issuer's users, and this user's home would take their paths: take another name"
        ));
    }
    Ok(())
}

/// Replaces a user's token, and returns what a kubeconfig needs. Any other region only names the `home`.
pub(crate) async fn rotate(
    services: &Services,
    name: &str,
    token_hash: &str,
    expires: Option<&str>,
) -> Result<Value, String> {
    if let Some(home) = other_home(services) {
        return Ok(home);
    }
    await_regions(services).await;
    let rotated = rotation::rotate(services, name, token_hash, expires).await.map_err(|error| error.to_string())?;

    let others = services.federation.regions().into_iter().filter(|region| !region.local);
    let unconfirmed =
        join_all(others.map(|region| async {
            record_all_at(services, &region.group, &rotated.removals).await.map(|_| region.group)
        }));
    let mut response = addresses(services);
    response["unconfirmed"] = json!(Vec::from_iter(unconfirmed.await.into_iter().flatten()));
    response["rotated"] = json!(rotated);
    Ok(response)
}

/// Takes back the users and issuers that only other regions have. Any other region only names the `home`.
pub(crate) async fn restore(services: &Services, names: &[String], is_dry_run: bool) -> Result<Value, String> {
    if let Some(home) = other_home(services) {
        return Ok(home);
    }
    Ok(json!(lost_people::take_back(services, names, is_dry_run).await.map_err(|error| error.to_string())?))
}

/// Records the removal in every region that responds. The others take it over later.
pub(crate) async fn remove(services: &Services, entry: Entry, name: &str) -> Result<Value, String> {
    let (policy, word) = (services.people.newest().await, entry.word());
    let lost = lost_people::find(&services.federation.local().read_local(), entry.resource(), name);
    let present = policy.object(entry.resource(), name).map(|object| Value::clone(object));
    let Some(object) = &present.or(lost) else {
        let doubt = doubt(services).map(|doubt| format!(" ({doubt})")).unwrap_or_default();
        if entry == Entry::User && services.authenticator.tokens().has_name(name) {
            return Err(format!("{name} is a user of the token file: `hanse user rotate {name}` ends that token"));
        }
        return Err(format!(
            "there is no {word} {name:?}{doubt}: `hanse {word} list` shows them, but not those of files"
        ));
    };
    let removal = &Removal {
        resource: entry.resource().to_owned(),
        name: name.to_owned(),
        uid: metadata::uid(object).to_owned(),
        removed_ms: services.clock.wall_ms(),
    };
    // A region whose copy lacks the user cannot derive the record of the token.
    let hash = object["spec"]["tokenHash"].as_str().filter(|_| !Mutant::EndedTokenReturns.lives());
    let of_token = hash.map(|hash| Removal::of_token(name, hash, removal.removed_ms));
    let removals = Vec::from_iter([removal.clone()].into_iter().chain(of_token));

    let regions = services.federation.regions();
    let recording = join_all(regions.iter().map(|region| record_all_at(services, &region.group, &removals)));
    let ending_certificates = async {
        let is_user = entry == Entry::User;
        if is_user { Some(everywhere::end(services, Subject::User(name.to_owned()), false).await) } else { None }
    };
    let (errors, holdings) = join(recording, ending_certificates).await;
    if errors.iter().all(Option::is_some) {
        return Err("no region has confirmed the removal: see `hanse status`, and type the command again".to_owned());
    }
    let regions = regions.iter().zip(errors).map(|(region, error)| json!({"region": region.group, "error": error}));
    let mut response = json!({"name": name, "uid": removal.uid, "regions": Value::from_iter(regions)});
    add_holdings(services, &mut response, name, holdings.transpose().map_err(|error| error.to_string())?).await;
    Ok(response)
}

/// Returns a reason why the region has not confirmed all of the removals.
async fn record_all_at(services: &Services, group: &GroupId, removals: &[Removal]) -> Option<String> {
    join_all(removals.iter().map(|removal| record_at(services, group, removal))).await.into_iter().flatten().next()
}

async fn record_at(services: &Services, group: &GroupId, removal: &Removal) -> Option<String> {
    let home = services.federation.local();
    let asking = async {
        if group == home.group() {
            return removal.commit(&**home, services.clock.wall_ms()).await.err().map(|error| error.to_string());
        }
        match services.federation.forward(group, ForwardedRequest::internal(TARGET, json!(removal).to_string())).await {
            Ok(ForwardedResponse { status: 200, .. }) => None,
            Ok(ForwardedResponse { status, .. }) => Some(format!("it responds with {status}")),
            Err(error) => Some(error.to_string()),
        }
    };
    timeout(REGION_MAX, asking).await.unwrap_or_else(|_| Some("it has not responded in time".to_owned()))
}

/// The response at [`TARGET`].
pub(crate) async fn respond(services: &Services, body: &[u8]) -> ForwardedResponse {
    let recorded = match serde_json::from_slice::<Removal>(body) {
        Ok(removal) => {
            removal.commit(&**services.federation.local(), services.clock.wall_ms()).await.map_err(Into::into)
        }
        Err(error) => Err(ApiError::BadRequest(error.to_string())),
    };
    let (status, body) = recorded.map_or_else(|failure| (failure.code(), failure.to_bytes()), |()| (200, "{}".into()));
    ForwardedResponse { status, headers: Vec::new(), body: Body::whole(body) }
}

/// Adds what a user's name holds to a response. Grants outlive the user, and count for the next of that name. `granted`
/// has their workspaces. For a region that has not responded, it has those that the copy shows.
async fn add_holdings(services: &Services, response: &mut Value, name: &str, holdings: Option<Holdings>) {
    let Some(Holdings { holdings, incomplete }) = holdings else {
        response["granted"] = json!([]);
        return;
    };
    let grants = holdings.iter().filter(|holding| holding.kind == HoldingKind::Grant);
    let mut granted: BTreeSet<String> = grants.map(|holding| holding.workspace.clone()).collect();

    if !incomplete.is_empty() {
        let (state, user) =
            (services.federation.local().read_local(), User { name: name.to_owned(), ..User::default() });
        let candidates = services.policies.candidates(&state, &user, None, usize::MAX).await;
        let is_named = |id: &&ClusterId| {
            let policy = services.policies.held(&state, id);
            policy.bindings().any(|binding| binding.users.iter().any(|user| **user == *name))
        };
        granted.extend(candidates.iter().filter(is_named).filter_map(|id| state.tree().path(id)));
    }
    response["granted"] = json!(granted);
    response["holdings"] = json!(holdings);
    response["incomplete"] = json!(incomplete);
}
