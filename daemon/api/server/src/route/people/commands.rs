//! Lists, adds and removes users and issuers for an administrator. Only an addition needs the home of `root`.

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use hanse_base::id::GroupId;
use hanse_schema::metadata;
use hanse_schema::people::GROUP;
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
use hanse_api_authz::decision::Rights;
use hanse_api_context::services::Services;
use hanse_api_http::body::Body;
use hanse_api_http::federation::locate::root;
use hanse_api_http::federation::{ForwardedRequest, ForwardedResponse, Purpose};
use hanse_api_http::status::ApiError;
use hanse_api_kinds::shard;
use hanse_api_publication::removal::Removal;
use hanse_api_publication::{copy, stay};
use hanse_api_workspace::merge;

/// The path at which a region takes a removal. The listener does not serve it to clients.
pub(crate) const TARGET: &str = "/people/v1/removal";
/// The time for one region to record a removal, within the 8 seconds that `hanse` waits.
const REGION_MAX: Duration = Duration::from_secs(4);
/// The most workspaces that a response names as having grants for a user.
const GRANTED_MAX: usize = 10;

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
        object["spec"].as_object_mut().and_then(|spec| spec.shift_remove("tokenHash"));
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
    let state = services.federation.local().read_local();
    if let Some(home) = state.home_of(&root()).filter(|home| *home != state.group()) {
        return Ok(json!({"home": home, "reachable": services.policies.reaches(home)}));
    }
    drop(state);
    // A region that was founded a moment ago is about to raise its format, and to tell its address.
    let reachable: Vec<_> = services.federation.regions().into_iter().filter(|view| view.reachable).collect();
    let is_settled = |state: &State| {
        state.format() >= WITH_PEOPLE && reachable.iter().all(|view| shard::get(state, view.group.as_str()).is_some())
    };
    merge::until(services.federation.local(), shard::scope(), is_settled).await;
    let (name, word) = (metadata::name(&object).to_owned(), entry.word());
    let path = format!("/clusters/root/apis/{GROUP}/v1alpha1/federation{word}s");
    let write = Write { method: http::Method::POST, path, object, purpose: Purpose::Plain };
    let administrator = Arc::new(User::authenticated("system:hanse:admin", "", [KCP_ADMIN.to_owned()].into_iter()));
    match write_directly(services, admission, &root(), (&administrator, "hanse"), write).await {
        Ok(()) => {}
        Err(ApiError::AlreadyExists(_)) => {
            return Err(format!("the {word} {name} exists: to replace it, first type `hanse {word} remove {name}`"));
        }
        Err(failure) => return Err(failure.message()),
    }
    let (region, granted) = (services.federation.local().group(), granted(services, entry, &name).await);
    Ok(json!({
        "region": region, "regions": region_list(services), "certificate_authority": services.root_ca, "granted": granted,
    }))
}

/// Records the removal in every region that responds. The others take it over later.
pub(crate) async fn remove(services: &Services, entry: Entry, name: &str) -> Result<Value, String> {
    let (policy, word) = (services.people.newest().await, entry.word());
    let Some(object) = policy.object(entry.resource(), name) else {
        let doubt = doubt(services).map(|doubt| format!(" ({doubt})")).unwrap_or_default();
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
    let regions = services.federation.regions();
    let errors = join_all(regions.iter().map(|region| record_at(services, &region.group, removal))).await;
    if errors.iter().all(Option::is_some) {
        return Err("no region has confirmed the removal: see `hanse status`, and type the command again".to_owned());
    }
    let regions = regions.iter().zip(errors).map(|(region, error)| json!({"region": region.group, "error": error}));
    let (regions, granted) = (Value::from_iter(regions), granted(services, entry, name).await);
    Ok(json!({"name": name, "uid": removal.uid, "regions": regions, "granted": granted}))
}

/// Returns the reason why the region has not confirmed the removal.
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

/// Some paths of the workspaces that let a user in by name. Grants outlive the user, and count for the next of that name.
async fn granted(services: &Services, entry: Entry, name: &str) -> Vec<String> {
    if entry != Entry::User {
        return Vec::new();
    }
    let (state, user) = (services.federation.local().read_local(), User { name: name.to_owned(), ..User::default() });
    let mut found = services.policies.candidates(&state, &user, None, GRANTED_MAX).await;
    found.retain(|id| Rights::of(&user, &services.policies.held(&state, id)).may_enter());
    found.iter().filter_map(|id| state.tree().path(id)).collect()
}
