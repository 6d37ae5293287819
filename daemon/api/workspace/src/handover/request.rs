//! `/clusters/<path>/move`: POST begins a move to another region, GET reports it, and DELETE cancels it.
//!
//! The parent decides, as it does at a creation: by its RBAC, and by its admission, which sees the CREATE of a Workspace
//! whose selector names the target.

use std::sync::Arc;

use hanse_api_admission::Admission;
use hanse_api_authn::user::User;
use hanse_api_authz::decision::{NO_ENTRY, Rights};
use hanse_api_authz::identity::Identity;
use hanse_api_authz::rule::{Action, TENANCY};
use hanse_api_context::Context;
use hanse_api_context::refusal_warnings::RefusalWarnings;
use hanse_api_context::services::Services;
use hanse_api_http::body::Response;
use hanse_api_http::federation::locate::home_id;
use hanse_api_http::federation::{Purpose, RegionView};
use hanse_api_http::query::WriteOptions;
use hanse_api_http::request::{Request, RequestKind, Verb};
use hanse_api_http::response::json_page;
use hanse_api_http::status::ApiError;
use hanse_api_kinds::conversion::Converter;
use hanse_api_kinds::crds::ServedKind;
use hanse_api_kinds::shard::{self, Capacity};
use hanse_api_kinds::view::View;
use hanse_api_verbs::call::Call;
use hanse_base::id::{ClusterId, GroupId};
use hanse_schema::kind::Subresource;
use hanse_schema::kinds::by_plural;
use hanse_store::sites::Survival;
use hanse_store::state::{ROOT, State};
use http::{HeaderMap, Method};
use serde::Deserialize;
use serde_json::json;

use crate::handover::order::{cancel, destination, order, report, selects, workspace};
use crate::survival::{STANDBY, SURVIVES};
use crate::{Sender, arrival, orphan};

/// The body of a POST.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct Wish {
    region: Option<String>,
    survives: Option<Survival>,
}

/// Authorizes a request for the move of a workspace.
///
/// # Errors
/// 403. To a stranger it reads like that for a workspace that does not exist.
pub async fn authorize(services: &Services, id: &ClusterId, request: &Request, user: &User) -> Result<(), ApiError> {
    let state = services.federation.local().read_local();
    let place = state.workspace_key(id).map(|key| (key.cluster(), key.name().to_owned()));
    if request.lifecycle.is_some() || place.is_none() && id.as_str().starts_with("system:") {
        return Err(ApiError::NoSuchPath);
    }
    // Any tenant can make a service account, or a scoped user, of any name.
    let who = Identity::of(user, ROOT);
    let is_own_home = !who.is_account && who.is_in_scope && home_id(&state, &user.name) == *id;
    if user.is_administrator() || is_own_home {
        return Ok(());
    }
    let refused = |why: &str| Action::of(request).refused(&user.name, why);
    let Some((parent, name)) = place else {
        return Err(refused(if id.as_str() == ROOT { "only administrators move root" } else { NO_ENTRY }));
    };
    let reads = request.kind == RequestKind::Move(Verb::Get);
    let in_parent = |rights: &Rights<'_>| {
        let may = |verb: &str, name: &str| rights.expect(&Action::new(verb, TENANCY, "workspaces", name));
        let (sees, moves) = (may("get", &name), may("delete", &name).and_then(|()| may("create", "")));
        let moves = moves.and_then(|()| rights.expect_active(&Action::new("create", TENANCY, "workspaces", "")));
        match (sees, moves) {
            (_, Ok(())) => Ok(()),
            (Ok(()), Err(_)) if reads => Ok(()),
            (Ok(()), Err(refusal)) => Err(refusal),
            (Err(_), Err(_)) => Err(refused(NO_ENTRY)),
        }
    };
    let Err(refusal) = services.policies.decide(&parent, user, in_parent).await else { return Ok(()) };
    // `hanse ws move --to` finds an orphan's parent in the report.
    if reads && Box::pin(orphan::owns(services, (&parent, name.as_str()), user)).await {
        return Ok(());
    }
    if refusal == refused(NO_ENTRY) && Rights::of(user, &services.policies.held(&state, id)).may_enter() {
        return Err(refused("a move takes `get`, `delete` and `create` on workspaces in the workspace's parent"));
    }
    Err(refusal)
}

/// An authorized request for the move of a workspace, at its home.
pub struct MoveRequest<'a> {
    /// The daemon's services.
    pub services: &'a Arc<Services>,
    /// The chain that admits the move.
    pub admission: &'a Admission,
    /// The workspace.
    pub id: &'a ClusterId,
    /// The user, after impersonation.
    pub user: &'a User,
    /// The client's headers.
    pub headers: &'a HeaderMap,
    /// The client's request and credentials.
    pub sender: Sender<'a>,
}

impl MoveRequest<'_> {
    /// Performs the request, and responds with the state of the move.
    ///
    /// # Errors
    /// The body is malformed, the parent's admission denies the move, or [`order`] refuses it.
    pub async fn respond(&self, body: &[u8]) -> Result<Response, ApiError> {
        let Self { services, id, .. } = *self;
        let (home, request) = (services.federation.local(), self.sender.request);
        let options = WriteOptions::parse(&request.query, "CreateOptions")?;
        let mut begun = None;
        match request.kind {
            RequestKind::Move(Verb::Create) => begun = Some(Box::pin(self.begin(body, &options)).await?),
            RequestKind::Move(Verb::Delete) => {
                cancel(services, id, format!("{} has cancelled it", self.user.name), options.dry_run).await?;
            }
            _ => {}
        }
        // 503 would tell that nothing has happened. The local replica may lack the step that was just committed.
        let (mut report, may_lag) = match home.read_linearizable().await {
            Ok(state) => (report(&state, id), false),
            Err(_) if request.kind != RequestKind::Move(Verb::Get) => {
                (report(&home.read_local(), id), !options.dry_run)
            }
            Err(error) => return Err(error.into()),
        };
        if may_lag && begun.is_none() && report["phase"] == "Copying" {
            report["phase"] = json!("Withdrawn");
        }
        if let Some((to, warnings)) = begun {
            let stays = to == *home.group();
            // The record of an earlier attempt says nothing about this one.
            if (stays || options.dry_run) && report["phase"] == "Withdrawn" {
                (report["phase"], report["message"]) = (json!("Settled"), json!(""));
            } else if may_lag && !stays {
                (report["phase"], report["message"]) = (json!("Copying"), json!(""));
            }
            (report["to"], report["warnings"]) = (json!((!stays).then_some(to)), json!(warnings));
        }
        Ok(json_page(report.to_string().into()))
    }

    /// Returns the target, and the warnings.
    async fn begin(&self, body: &[u8], options: &WriteOptions) -> Result<(GroupId, Vec<String>), ApiError> {
        let malformed = |why: String| {
            ApiError::BadRequest(format!(
                "the body must be {{\"region\": NAME}} or {{\"survives\": \"zone\", \"standby\" or \"region\"}}: {why}"
            ))
        };
        let wish: Wish = serde_json::from_slice(body).map_err(|error| malformed(error.to_string()))?;
        let state = self.services.federation.local().read_linearizable().await?;
        let label = wish.survives.map(|survives| match survives {
            Survival::Zone => (SURVIVES, "zone"),
            Survival::Standby => (STANDBY, "true"),
            Survival::Region => (SURVIVES, "region"),
        });
        let to = match (wish.region, label) {
            (Some(region), None) => GroupId::new(&region).map_err(|error| malformed(error.to_string()))?,
            (None, Some(label)) => choose(&state, self.id, &self.services.federation.regions(), label)?,
            _ => return Err(malformed("give one of them".to_owned())),
        };
        let mut warnings = Vec::new();
        if to != *state.group() && destination(&state, self.id).as_ref() != Some(&to) {
            let labels: Vec<(&str, &str)> = label.into_iter().chain([("region", to.as_str())]).collect();
            warnings = Box::pin(self.admit(&state, &labels, options)).await?;
        }
        drop(state);
        warnings.extend(Box::pin(order(self.services, self.id, &to, options.dry_run)).await?);
        Ok((to, warnings))
    }

    /// Runs the parent's admission on the creation of the Workspace with these further labels in its selector.
    async fn admit(
        &self,
        state: &State,
        labels: &[(&str, &str)],
        options: &WriteOptions,
    ) -> Result<Vec<String>, ApiError> {
        let Self { services, admission, id, user, headers, .. } = *self;
        let Some(key) = state.workspace_key(id) else { return Ok(Vec::new()) };
        let (parent, mut object) = (key.cluster(), workspace(state, id));
        for (key, value) in labels {
            object["spec"]["location"]["selector"]["matchLabels"][*key] = json!(value);
        }
        let request = Request::parse(&Method::POST, "/apis/tenancy.kcp.io/v1alpha1/workspaces", "")?;
        let RequestKind::Resource(path) = &request.kind else { return Err(ApiError::NoSuchPath) };
        let kind = by_plural(&path.group, &path.version, &path.resource).ok_or(ApiError::NoSuchPath)?;
        let converter = Converter::new(&services.egress, &services.random, Some(&parent));
        let context = Context {
            services,
            home: services.federation.local(),
            cluster: Some(&parent),
            kind,
            subresource: Subresource::Object,
            view: View::new(ServedKind::built_in(kind), converter),
            path,
            query: &request.query,
            headers,
            user,
            purpose: &Purpose::Plain,
            annotations: None,
            warnings: &RefusalWarnings::default(),
            claim: None,
        };
        let call = Call { context, admission };
        Box::pin(arrival::admit(&call, &self.sender, options, (&parent, key.name()), &mut object))
            .await
            .map(|(warnings, _)| warnings)
    }
}

/// The region with a label that suits the workspace best: the one that it is moving to, its own, or one that takes it.
fn choose(
    state: &State,
    id: &ClusterId,
    regions: &[RegionView],
    (key, value): (&str, &str),
) -> Result<GroupId, ApiError> {
    let (workspace, begun) = (workspace(state, id), destination(state, id));
    let able = regions.iter().filter(|view| view.labels.get(key).is_some_and(|own| own == value));
    let best = able.min_by_key(|view| {
        let room = shard::capacity(state, view.group.as_str());
        let is_closed = !view.reachable || room >= Capacity::AtHardLimit;
        let is_another = begun.as_ref() != Some(&view.group);
        (is_another, !view.local, !selects(state, &workspace, view), is_closed, room, view.group.to_string())
    });
    best.map(|view| view.group.clone()).ok_or_else(|| {
        ApiError::BadRequest(format!("no region has {key}={value}: `hanse explain` tells how a region gets there"))
    })
}
