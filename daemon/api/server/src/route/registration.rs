//! Agent registration: an agent joins or renews its certificate, and gets a workspace for each of its clusters. It can
//! retry from any point.

use std::collections::BTreeMap;

use hanse_base::id::{ClusterId, is_segment};
use hanse_schema::value::text;
use hanse_store::key::Key;
use hanse_store::state::State;
use hanse_store::txn::{Operation, Outcome, Precondition, Txn};
use hanse_tunnel::message::{CLUSTERS_MAX, Registered, Registration};
use serde_json::{Value, json};

use crate::route::agent;
use crate::route::authenticated_request::AuthenticatedRequest;
use hanse_api_authn::certificate::scoped;
use hanse_api_context::services::Services;
use hanse_api_http::body::Response;
use hanse_api_http::federation::{ClientCredentials, Purpose};
use hanse_api_http::response::json_page;
use hanse_api_http::status::ApiError;
use hanse_api_kinds::shard;
use hanse_api_kinds::stored_object::draft;
use hanse_api_mount::object::{self, API_VERSION, Agent, OWNER_ANNOTATION};
use hanse_api_publication::excerpt::{AGENTS, MOUNTS};
use hanse_api_workspace::new_id;

/// The lifetime of an agent's certificate. An agent that is offline for longer needs a new invitation.
const CERTIFICATE_SECONDS: u64 = 30 * 24 * 3_600;
/// Certificates are backdated by this much, for regions whose clocks are behind.
const SKEW_SECONDS: u64 = 300;

/// A write on the agent's behalf, which passes admission like any other.
pub(super) struct Write {
    pub(super) method: http::Method,
    pub(super) path: String,
    pub(super) object: Value,
    pub(super) purpose: Purpose,
}

pub(super) async fn register<F: Future<Output = Result<(), ApiError>>>(
    services: &Services,
    authenticated: &mut AuthenticatedRequest<'_>,
    cluster: &ClusterId,
    write: impl Fn(Write) -> F,
) -> Result<Response, ApiError> {
    let Registration { request, clusters } = serde_json::from_slice(&authenticated.body.read().await?)
        .map_err(|error| ApiError::BadRequest(error.to_string()))?;
    if clusters.len() > CLUSTERS_MAX {
        return Err(ApiError::BadRequest(format!("an agent offers at most {CLUSTERS_MAX} clusters: run a second one")));
    }
    let state = services.federation.local().read_linearizable().await?;
    let agent = agent::proved(services, &state, cluster, &authenticated.request, &authenticated.credentials)?;
    let name = agent::user(&agent).name;
    let key_hash = scoped::requested_key(request.as_bytes(), &name)
        .ok_or_else(|| ApiError::BadRequest(format!("send a signing request whose subject is CN={name} alone")))?;
    let now_s = services.clock.wall_ms() / 1_000;
    let valid_s = now_s.saturating_sub(SKEW_SECONDS)..now_s + CERTIFICATE_SECONDS;
    let certificate =
        scoped::issue(services.expect_issuer()?, cluster, request.as_bytes(), valid_s).map_err(ApiError::BadRequest)?;
    let is_unused = agent.object["status"]["tokenHash"] != agent.object["spec"]["tokenHash"];
    match authenticated.credentials {
        ClientCredentials::Token(_) if is_unused => join(services, &state, &agent, &key_hash).await?,
        _ if key_hash != agent.id.key_hash => return Err(ApiError::Unauthorized),
        _ => {}
    }
    let mut refused = BTreeMap::new();
    for name in clusters {
        let offered = async {
            for step in steps(&state, &agent, &name, new_id(services)?).map_err(ApiError::BadRequest)? {
                write(step).await?;
            }
            Ok::<_, ApiError>(())
        };
        if let Err(failure) = offered.await {
            refused.insert(name, failure.message());
        }
    }
    let shards = agent.regions.iter().filter_map(|region| shard::get(&state, region.as_str()));
    let servers = shards.map(|shard| text(&shard["spec"]["baseURL"]).to_owned()).collect();
    Ok(json_page(json!(Registered { certificate, servers, refused }).to_string().into()))
}

/// Consumes the invitation. Afterwards only this key authenticates the agent.
async fn join(services: &Services, state: &State, agent: &Agent, key_hash: &str) -> Result<(), ApiError> {
    let key = Key::new(AGENTS, &agent.id.cluster, "", &agent.id.name).or(Err(ApiError::Unauthorized))?;
    let (mut object, revision) = (agent.object.clone(), state.get(&key).ok_or(ApiError::Unauthorized)?.revision());
    object["status"] = json!({"keyHash": key_hash, "tokenHash": object["spec"]["tokenHash"]});
    let (preconditions, operations) =
        (vec![Precondition::At(key.clone(), revision)], vec![Operation::Put(key, draft(&object)?)]);
    match services
        .federation
        .local()
        .submit(Txn { time_ms: services.clock.wall_ms(), preconditions, operations })
        .await?
    {
        Outcome::Done { .. } => Ok(()),
        Outcome::Refused(refusal) => Err(ApiError::Unavailable(refusal.to_string())),
    }
}

/// The writes still needed for a cluster's mount and workspace. The mount is created first and names the workspace's
/// future id, so an agent never adopts another user's workspace.
fn steps(state: &State, agent: &Agent, name: &str, id: ClusterId) -> Result<Vec<Write>, String> {
    if !is_segment(name) {
        return Err("a name has at most 63 lower case letters, digits and '-'".to_owned());
    }
    let (parent, mounts) = (&agent.id.cluster, format!("/apis/{API_VERSION}/clustermounts"));
    let mut steps = Vec::new();
    if let Some(mount) = object::get(state, MOUNTS, parent, name) {
        if mount["spec"]["agent"] != agent.id.name {
            return Err(format!(
                "it belongs to the agent {}: rename the context, or delete that workspace",
                text(&mount["spec"]["agent"])
            ));
        }
        if ClusterId::new(text(&mount["spec"]["cluster"]))
            .is_ok_and(|named| object::Mount::of(state, &named).is_ok() && state.home_of(&named).is_some())
        {
            return Ok(steps);
        }
        // Do not reuse the id in the old mount: tenants can write it.
        let object = json!({"preconditions": {"uid": mount["metadata"]["uid"]}});
        steps.push(Write {
            method: http::Method::DELETE,
            path: format!("{mounts}/{name}"),
            object,
            purpose: Purpose::Plain,
        });
    }
    if state.resolve(&format!("{parent}:{name}")).is_some() {
        return Err("another workspace has this name: rename the context, or delete that workspace".to_owned());
    }
    let mount = json!({
        "metadata": {"name": name, "annotations": {"experimental.tenancy.kcp.io/is-mount": "true"}},
        "spec": {"agent": agent.id.name, "cluster": id},
    });
    let workspace = json!({
        "metadata": {"name": name, "annotations": {OWNER_ANNOTATION: agent.object["spec"]["owner"]}},
        "spec": {"mount": {"ref": {"apiVersion": API_VERSION, "kind": "ClusterMount", "name": name}}},
    });
    let workspaces = "/apis/tenancy.kcp.io/v1alpha1/workspaces".to_owned();
    steps.push(Write { method: http::Method::POST, path: mounts, object: mount, purpose: Purpose::Plain });
    steps.push(Write {
        method: http::Method::POST,
        path: workspaces,
        object: workspace,
        purpose: Purpose::CreateWorkspace { id },
    });
    Ok(steps)
}
