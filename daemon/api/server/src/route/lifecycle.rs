//! The virtual workspaces of initializers and terminators: access control, visible objects, and the user that their
//! requests run as.

use std::sync::Arc;

use hanse_base::id::ClusterId;
use hanse_schema::cause::quote;
use hanse_schema::value::text;
use hanse_store::workspace::PHASE_LABEL;
use serde_json::Value;

use crate::route::authenticated_request::AuthenticatedRequest;
use hanse_api_authn::user::{ACCOUNT_PREFIX, User};
use hanse_api_authz::decision::{DENIED, Rights};
use hanse_api_authz::defaults::GLOBAL_GROUPS;
use hanse_api_authz::identity::{confine, global_name};
use hanse_api_authz::impersonation;
use hanse_api_authz::policies::Freshness;
use hanse_api_authz::rule::{Action, Rule, TENANCY};
use hanse_api_context::services::Services;
use hanse_api_http::federation::locate::locate;
use hanse_api_http::lifecycle::{Lifecycle, Stage};
use hanse_api_http::request::{ClusterText, RequestKind};
use hanse_api_http::status::{ApiError, Subject};
use hanse_api_kinds::logical_cluster::{awaits, label};

/// The initializer or terminator that a user may act as.
pub(super) struct Controller {
    stage: &'static Stage,
    /// `<id of the type's logical cluster>:<type>`.
    name: String,
    /// The permissions that the type grants it inside workspaces.
    rules: Vec<Rule>,
    user: User,
}

impl Controller {
    /// Checks `initialize` or `terminate` on the type, for the sender or for the user that the sender impersonates in
    /// the type's workspace.
    pub(super) async fn of(
        services: &Services,
        lifecycle: &Lifecycle,
        sender: &User,
        desired: Option<&User>,
    ) -> Result<Self, ApiError> {
        let stage = lifecycle.stage;
        let (place, name) = lifecycle.of_type.rsplit_once(':').ok_or(ApiError::NoSuchPath)?;
        let action = Action::new(stage.verb, TENANCY, "workspacetypes", name);
        let refused = || action.refused(&desired.unwrap_or(sender).name, DENIED);
        let cluster =
            locate(&**services.federation.local(), &ClusterText::new(place)?).await?.ok_or_else(refused)?.cluster;
        let decide = |rights: &Rights<'_>| {
            let user = desired.map_or_else(|| Ok(sender.clone()), |desired| impersonation::assume(rights, desired))?;
            if !Rights::of(&user, rights.policy).grant(&action) {
                return Err(refused());
            }
            rights.expect_active(&action)?;
            let object = rights
                .policy
                .workspace_type(name)
                .ok_or_else(|| ApiError::NotFound(Subject::new(TENANCY, action.resource, name)))?;
            let rules = Rule::list(&object["spec"][format!("{}Permissions", stage.actor)]);
            Ok(Self { stage, name: format!("{cluster}:{name}"), rules, user })
        };
        services.policies.decide(&cluster, sender, decide).await
    }

    /// Authorizes a wildcard request in this region. It sees only the LogicalClusters that wait for the controller.
    pub(super) fn in_all(&self, authenticated: &mut AuthenticatedRequest<'_>) -> Result<(), ApiError> {
        let action = Action::of(&authenticated.request);
        match action.verb {
            _ if is_document(authenticated) => Ok(()),
            _ if !is_description(&action) => Err(ApiError::NoSuchPath),
            "list" | "watch" => {
                self.narrow(authenticated);
                Ok(())
            }
            _ => Err(not_served(&action)),
        }
    }

    /// Runs a request for one logical cluster as the controller, or as the workspace's creator if the type lists no
    /// permissions. RBAC applies afterwards. `is_checked` means that another region has already checked the request
    /// against the permissions.
    pub(super) async fn in_one(
        self,
        services: &Services,
        authenticated: &mut AuthenticatedRequest<'_>,
        cluster: &ClusterId,
        is_checked: bool,
    ) -> Result<(), ApiError> {
        let policy = services.policies.of(cluster, &self.user, Freshness::Newest).await?;
        let (description, action) = (policy.description(), Action::of(&authenticated.request));
        if !awaits(description, self.stage, &self.name) {
            return Err(match is_description(&action) {
                true => ApiError::NotFound(Subject::new(action.group, action.resource, action.name)),
                false => action.refused(
                    &self.user.name,
                    &format!(
                        "{DENIED}: the workspace does not wait for the {} {}",
                        self.stage.actor,
                        quote(&self.name)
                    ),
                ),
            });
        }
        if is_description(&action) && action.subresource.is_empty() && !matches!(action.verb, "get" | "list" | "watch")
        {
            return Err(not_served(&action));
        }
        let is_permitted = |rule: &Rule| is_checked || rule.grants(&action);
        let mut user = if is_description(&action) || is_document(authenticated) || self.rules.iter().any(is_permitted) {
            let mut user = plain(&self.user, cluster.as_str());
            user.groups.push(format!("system:kcp:{}:{}", self.stage.actor, self.name));
            user
        } else if self.rules.is_empty() {
            creator(description)
        } else {
            return Err(action.refused(
                &self.user.name,
                &format!("{DENIED}: it is not among the {}Permissions of the type", self.stage.actor),
            ));
        };
        if is_description(&action) {
            self.narrow(authenticated);
        }
        confine(&mut user, cluster.as_str());
        authenticated.user = Arc::new(user);
        Ok(())
    }

    fn narrow(&self, authenticated: &mut AuthenticatedRequest<'_>) {
        let (key, value) = label(self.stage, &self.name);
        authenticated.request.query.require_label(&format!("{key}={value},{PHASE_LABEL}={}", self.stage.phase));
    }
}

fn is_description(action: &Action<'_>) -> bool {
    (action.group, action.resource) == ("core.kcp.io", "logicalclusters")
}

fn not_served(action: &Action<'_>) -> ApiError {
    ApiError::MethodNotAllowed(Subject::new(action.group, action.resource, action.name), action.verb.to_owned())
}

fn is_document(authenticated: &AuthenticatedRequest<'_>) -> bool {
    matches!(authenticated.request.kind, RequestKind::Discovery(_) | RequestKind::OpenApi(_))
}

fn creator(description: &Value) -> User {
    plain(
        &User::from_json(&description["spec"]["createdBy"], "username"),
        text(&description["spec"]["owner"]["cluster"]),
    )
}

/// A user of another logical cluster under the name by which this one knows the user, without groups that reach beyond
/// it.
fn plain(user: &User, origin: &str) -> User {
    let is_kept = |group: &&String| {
        !GLOBAL_GROUPS.contains(&group.as_str())
            && !group.starts_with("system:kcp:")
            && !user.name.starts_with(ACCOUNT_PREFIX)
    };
    User::authenticated(&global_name(user, origin), &user.uid, user.groups.iter().filter(is_kept).cloned())
}
