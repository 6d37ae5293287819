//! Home workspaces: a `GET` of the Workspace `~` in `root` creates the user's home workspace if needed, and returns its
//! location.
//!
//! The id derives from the user's name, so only one group may create it: the home of `root`. That moves it at once to
//! the region that the user came by. Home workspaces are children of `root:homes`, where administrators list, back up and
//! delete them like other workspaces.

use bytes::Bytes;
use hanse_base::id::{ClusterId, GroupId};
use hanse_schema::metadata;
use hanse_store::budget::HOMES;
use hanse_store::format::WITH_MOVES;
use hanse_store::state::{ROOT, State};
use http::StatusCode;
use serde_json::{Value, json};

use super::create::{make, projected};
use super::{Sender, content, handover, merge, placement, types};
use hanse_api_authn::user::User;
use hanse_api_authz::decision::NO_ENTRY;
use hanse_api_authz::identity::Identity;
use hanse_api_authz::rule::{Action, TENANCY};
use hanse_api_context::Context;
use hanse_api_http::body::Response;
use hanse_api_http::federation::envelope::forwarded_response;
use hanse_api_http::federation::locate::{home_id, root, unburied};
use hanse_api_http::request::Verb;
use hanse_api_http::status::{ApiError, Denial};
use hanse_api_kinds::logical_cluster::LOGICAL_CLUSTERS;
use hanse_api_kinds::shard::{self, Capacity};
use hanse_api_kinds::stored_object::{self, parsed};
use hanse_api_publication::excerpt::scope;
use hanse_api_verbs::call::Call;
use hanse_api_verbs::create::generated_name;
use hanse_api_verbs::response_format::ResponseFormat;

/// The query parameter of a forwarded request that names the region that the user came by.
const CAME_BY: &str = "cameBy";

/// Whether the request asks for the user's home workspace.
pub fn is_asked_for(call: &Call<'_>) -> bool {
    call.path.name.as_deref() == Some("~")
        && call.path.verb == Verb::Get
        && super::is_workspace(call.kind)
        && call.cluster.is_some_and(|cluster| cluster.as_str() == ROOT)
}

/// Returns the user's home workspace, and creates it if needed.
pub async fn get(call: &Call<'_>, sender: &Sender<'_>) -> Result<Response, ApiError> {
    let (form, create) = (ResponseFormat::of(call)?, Action::new("create", TENANCY, "workspaces", "~"));
    // Reject service accounts and users scoped to another workspace: any tenant can create those, with any name.
    let who = Identity::of(call.user, ROOT);
    if who.is_account || !who.is_in_scope {
        return Err(create.refused(&call.user.name, NO_ENTRY));
    }
    let mut state = call.home.read_linearizable().await?;
    let id = home_id(&state, &call.user.name);
    if state.home_of(&id).is_none() {
        match state.home_of(&root()).filter(|group| *group != call.home.group() && !sender.forwarded) {
            Some(of_root) => {
                let mut request = sender.forwarded(call, "GET", &sender.request.rest, Bytes::new())?;
                let mark = if sender.request.raw_query.is_empty() { '?' } else { '&' };
                request.target = format!("{}{mark}{CAME_BY}={}", request.target, call.home.group());
                let response = call.services.federation.forward(of_root, request).await?;
                if response.status != StatusCode::OK.as_u16() || !merge::parent_known(call.home, &id).await {
                    return Ok(forwarded_response(response));
                }
                // The user's first watches would end with the move.
                let has_room = shard::capacity(&state, call.home.group().as_str()) < Capacity::AtHardLimit;
                if has_room && state.format() >= WITH_MOVES {
                    let is_here = |now: &State| now.cluster(&id).is_some();
                    Box::pin(merge::until(call.home, scope(LOGICAL_CLUSTERS, None), is_here)).await;
                }
            }
            None if state.cluster(&root()).is_none() => {
                return Err(ApiError::Unavailable("root is not at home here".to_owned()));
            }
            None => {
                call.services.policies.decide(&root(), call.user, |rights| rights.expect(&create)).await?;
                Box::pin(create_home(call, sender, &id)).await?;
            }
        }
        state = call.home.read_linearizable().await?;
    }
    if state.is_content_lost(&id) {
        return Err(lost(&state, &id));
    }
    let not_ready = || ApiError::TooManyRequests("the home workspace is not ready, please try again".to_owned());
    let mut object = parsed(&projected(&state, &id).ok_or_else(not_ready)?)?;
    if object["status"]["phase"] != "Ready" {
        return Err(not_ready());
    }
    object["metadata"]["name"] = metadata::LOGICAL_CLUSTER_NAME.into();
    object["spec"]["URL"] = format!("{}/clusters/{id}", call.services.url).into();
    stored_object::annotate_cluster(&mut object, &id);
    form.object(StatusCode::OK, &object.to_string().into())
}

/// The refusal for a home that has lost its objects. No retry helps.
fn lost(state: &State, id: &ClusterId) -> ApiError {
    let path = state.tree().path_or_id(id);
    let message = format!(
        "your home workspace has lost its objects, because its region was removed or restored: ask an administrator of \
         the federation to restore it (`hanse restore workspace --from FILE --to {path}`), or to delete it (`hanse ws \
         delete {path}`), after which you get a new one"
    );
    ApiError::Denied(Box::new(Denial { code: 409, reason: "ContentLost".to_owned(), message, details: None }))
}

/// The other region that the user came by, if a new home can move there.
fn came_by(call: &Call<'_>, sender: &Sender<'_>, state: &State) -> Option<GroupId> {
    let region = call.query.get(CAME_BY).filter(|_| sender.forwarded && state.format() >= WITH_MOVES)?;
    let is_known = call.services.federation.regions().iter().any(|view| view.group.as_str() == region && !view.local);
    GroupId::new(region).ok().filter(|_| is_known && shard::capacity(state, region) < Capacity::AtHardLimit)
}

async fn create_home(call: &Call<'_>, sender: &Sender<'_>, id: &ClusterId) -> Result<(), ApiError> {
    // A former owner of `root` may have made this home a moment ago.
    if call.home.read_local().custody(&root()).is_some() {
        merge::caught_up(&*call.services.federation).await;
    }
    let state = call.home.read_linearizable().await?;
    if state.home_of(id).is_some() {
        return Ok(());
    }
    let (region, wanted) = (call.home.group().as_str(), came_by(call, sender, &state));
    if wanted.is_none() {
        placement::expect_room(shard::capacity(&state, region), region, "~")?;
    }
    let (homes, root) = (unburied(&state, HOMES), root());
    if state.home_of(&homes).is_none() {
        let is_taken = state.name_holder(&root, HOMES, call.now_ms()).is_some();
        let name = if is_taken { generated_name(call, "homes-") } else { HOMES.to_owned() };
        let user = &User { name: "system:hanse:homes".to_owned(), ..User::default() };
        let as_system = Call { context: Context { user, ..call.at(&root, call.path) }, admission: call.admission };
        create(&as_system, (&root, &homes), &name, "universal").await?;
    }
    create(call, (&homes, id), id.as_str(), "home").await?;
    if let Some(to) = wanted
        && let Err(failure) = Box::pin(handover::order(call.services, id, &to, false)).await
    {
        tracing::info!(%id, %to, ?failure, "a new home stays in the region of root");
    }
    Ok(())
}

/// Creates a workspace of a built-in type, unless a concurrent request has just done so.
async fn create(call: &Call<'_>, place: (&ClusterId, &ClusterId), name: &str, of_type: &str) -> Result<(), ApiError> {
    let inherited = types::built_in(call, of_type).await?;
    let metadata = json!({"name": name, "uid": stored_object::uuid(&*call.services.random), "generation": 1, "creationTimestamp": call.now_text()});
    let mut object: Value =
        json!({"apiVersion": call.kind.api_version(), "kind": call.kind.kind, "metadata": metadata});
    content::inherit(&mut object, &inherited, call.user);
    match Box::pin(make(call, object, &inherited, place, Vec::new(), false)).await {
        Ok(_) | Err(ApiError::AlreadyExists(_)) => Ok(()),
        Err(failure) => Err(failure),
    }
}
