//! What a workspace depends on and a move does not copy: the exports that it binds, their bound CRDs, and the child
//! workspaces that own its objects. The source leaves only once the target has them all.

use std::time::Duration;

use hanse_api_context::services::Services;
use hanse_api_export::transfer;
use hanse_api_http::body::Body;
use hanse_api_http::federation::{ForwardedRequest, ForwardedResponse};
use hanse_api_http::status::ApiError;
use hanse_api_kinds::binding::crd_key;
use hanse_base::id::{ClusterId, GroupId};
use hanse_schema::export::{BINDINGS, shown_name};
use hanse_store::key::Key;
use hanse_store::state::State;
use hanse_store::transit::{Phase, scope};
use hanse_store::txn::Precondition;
use hanse_store::workspace::WORKSPACES;
use serde::{Deserialize, Serialize};
use serde_json::json;
use tokio::time::timeout;

use crate::handover::{Halt, Move};

/// The path at which a target takes the needs of a workspace. The listener does not serve it to clients.
pub const TARGET: &str = "/tree/v1/needs";
/// The most needs in one request.
const NEEDS_MAX: usize = 256;
const CALL_MAX: Duration = Duration::from_secs(30);
const RESPONSE_BYTES_MAX: usize = 64 << 10;

#[derive(Debug, Clone, Serialize, Deserialize)]
enum Need {
    /// A child workspace. Without its row, the garbage collector would delete its dependents.
    Owner { name: String, uid: String },
    /// An export. With an older copy, a binding would lose resources and claims.
    Export { export: String, digest: String },
    /// A bound CRD, with its JSON once the target has asked for it.
    Definition { storage: String, export: String, digest: String, json: Option<String> },
}

#[derive(Debug, Default, Serialize, Deserialize)]
struct Reply {
    /// The positions of the definitions whose JSON the target asks for.
    lacking: Vec<usize>,
    /// The first need that the target does not meet.
    unmet: Option<String>,
}

impl Move<'_> {
    /// Returns the precondition that the workspace still has the bindings that were checked.
    pub(super) async fn expect_needs_met(&self) -> Result<Precondition, Halt> {
        let state = self.home().read_local();
        for part in needs(self.services, &state, self.id).chunks(NEEDS_MAX) {
            for position in self.ask(part).await? {
                if let Some(whole) = part.get(position).and_then(|need| with_json(&state, need)) {
                    self.ask(&[whole]).await?;
                }
            }
        }
        let (cluster, resource) = (self.id.clone(), BINDINGS.to_owned());
        Ok(match state.count(&scope(BINDINGS, self.id)) {
            0 => Precondition::ResourceEmpty { cluster, resource },
            _ => Precondition::ResourceUnchanged { cluster, resource, since: state.revision() },
        })
    }

    /// Returns [`Reply::lacking`].
    async fn ask(&self, needs: &[Need]) -> Result<Vec<usize>, Halt> {
        let to = &self.transit.peer;
        let request = ForwardedRequest::internal(TARGET, json!([self.id, needs]).to_string());
        let asking =
            async { self.services.federation.forward(to, request).await.ok()?.json::<Reply>(RESPONSE_BYTES_MAX).await };
        match timeout(CALL_MAX, asking).await.ok().flatten() {
            None => Err(Halt::Wait(format!("region {to} does not respond"))),
            Some(Reply { unmet: Some(why), .. }) => Err(Halt::Wait(format!("region {to}: {why}"))),
            Some(Reply { lacking, .. }) => Ok(lacking),
        }
    }
}

fn needs(services: &Services, state: &State, id: &ClusterId) -> Vec<Need> {
    let (children, mut all) = (scope(WORKSPACES, id), Vec::new());
    for (key, child) in state.list(&children, None) {
        let uid = child.uid().filter(|uid| state.dependents(id, uid, None).next().is_some());
        all.extend(uid.map(|uid| Need::Owner { name: key.name().to_owned(), uid }));
    }
    let bindings = services.crds.bindings(state, id);
    for binding in bindings.iter() {
        let export = &binding.export;
        // The workspace's own exports move with it.
        let is_own = export.rsplit_once(':').is_some_and(|(provider, _)| provider == id.as_str());
        let digest = transfer::export_digest(services, state, export).filter(|_| !is_own);
        all.extend(digest.map(|digest| Need::Export { export: export.clone(), digest }));
        for key in binding.crds() {
            let Some(digest) = transfer::crd_digest(state, &key) else { continue };
            all.push(Need::Definition {
                storage: key.namespace().to_owned(),
                export: export.clone(),
                digest,
                json: None,
            });
        }
    }
    all
}

fn with_json(state: &State, need: &Need) -> Option<Need> {
    let Need::Definition { storage, export, digest, .. } = need.clone() else { return None };
    let json = Some(String::from_utf8_lossy(&state.get(&crd_key(&storage, &export)?)?.bytes()).into_owned());
    Some(Need::Definition { storage, export, digest, json })
}

/// The response at [`TARGET`].
pub async fn respond(services: &Services, from: &GroupId, body: &[u8]) -> ForwardedResponse {
    let unmet = |failure: ApiError| Reply { lacking: Vec::new(), unmet: Some(failure.message()) };
    let reply = meet(services, from, body).await.unwrap_or_else(unmet);
    ForwardedResponse { status: 200, headers: Vec::new(), body: Body::whole(json!(reply).to_string().into()) }
}

async fn meet(services: &Services, from: &GroupId, body: &[u8]) -> Result<Reply, ApiError> {
    let (id, needs): (ClusterId, Vec<Need>) =
        serde_json::from_slice(body).map_err(|error| ApiError::BadRequest(error.to_string()))?;
    let home = services.federation.local();
    let (mut state, mut reply) = (home.read_linearizable().await?, Reply::default());
    let transit = state.transit(&id).filter(|transit| transit.peer == *from);
    if needs.len() > NEEDS_MAX || !transit.is_some_and(|transit| matches!(transit.phase, Phase::Receiving { .. })) {
        return Err(ApiError::BadRequest("it expects no such workspace".to_owned()));
    }
    for (position, need) in needs.iter().enumerate() {
        if let Need::Definition { storage, export, json, .. } = need
            && let Some(key) = crd_key(storage, export)
            && state.get(&key).is_none()
        {
            if !transfer::provide(services, &state, &key, json.as_deref()).await? {
                reply.lacking.push(position);
                continue;
            }
            state = home.read_linearizable().await?;
        }
        reply.unmet = unmet(services, &state, &id, need);
        if reply.unmet.is_some() {
            break;
        }
    }
    Ok(reply)
}

/// The reason why this group does not meet a need.
fn unmet(services: &Services, state: &State, id: &ClusterId, need: &Need) -> Option<String> {
    match need {
        Need::Owner { name, uid } => {
            let known = Key::new(WORKSPACES, id, "", name).ok().and_then(|key| state.get(&key)?.uid());
            (known.as_ref() != Some(uid)).then(|| {
                format!("it has not learned of the child {name}, which owns objects: see `hanse status` there")
            })
        }
        Need::Export { export, digest } => {
            let known = transfer::export_digest(services, state, export);
            (known.as_ref() != Some(digest)).then(|| {
                format!("its copy of the export {export} is missing or differs: see `hanse status` in both regions")
            })
        }
        Need::Definition { storage, export, digest, .. } => {
            let known = crd_key(storage, export).and_then(|key| transfer::crd_digest(state, &key));
            (known.as_ref() != Some(digest)).then(|| {
                format!(
                    "it serves {} with another schema or APIConversion: look for SchemaHeldBack in `kubectl describe \
                     apibindings`, or have the provider export one schema for both regions",
                    shown_name(storage)
                )
            })
        }
    }
}
