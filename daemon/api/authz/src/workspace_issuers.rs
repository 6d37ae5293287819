//! OIDC issuers that a workspace's type configures. Tenants run them, so their users are scoped to that one workspace
//! and cannot claim a `system:` name or group (kcp's pkg/authentication).

use std::sync::Arc;

use hanse_base::id::ClusterId;
use hanse_schema::value::{items, text};
use hanse_store::state::State;
use serde_json::Value;

use crate::identity::confine;
use crate::policies::{Freshness, RbacCache};
use hanse_api_authn::oidc::JwtAuthenticator;
use hanse_api_authn::user::ORIGIN;
use hanse_api_authn::user::{AUTHENTICATED, User};
use hanse_api_egress::{Caller, Egress};
use hanse_api_http::cache::Cache;
use hanse_api_kinds::workspace_type::{AUTHENTICATIONS, type_of};
use hanse_api_publication::stay;

/// Capacity of the cache of compiled configurations and their issuers' keys. An evicted one is compiled again on its
/// next use.
const CONFIGURATIONS_CACHED: usize = 1_024;

/// A configuration and its compiled authenticator.
type CompiledIssuers = (Arc<Value>, Option<Arc<JwtAuthenticator>>);

/// The issuers of all workspaces. One for each daemon.
pub struct WorkspaceIssuers {
    egress: Arc<dyn Egress>,
    compiled: Cache<(ClusterId, String), CompiledIssuers>,
}

impl WorkspaceIssuers {
    /// Creates the cache. Issuers are called through `egress`, under the limits for tenants.
    pub fn new(egress: Arc<dyn Egress>) -> Self {
        Self { egress, compiled: Cache::new(CONFIGURATIONS_CACHED) }
    }

    /// Authenticates a token in a workspace. The request is still unauthenticated, so this contacts another region only
    /// if the type has issuers and the local copy is unusable or behind.
    pub async fn user(
        &self,
        policies: &RbacCache,
        state: Arc<State>,
        cluster: &ClusterId,
        token: &str,
        now_ms: u64,
    ) -> Option<User> {
        let (place, name) = type_of(&state, cluster)?;
        state.home_of(&place)?;
        let is_decided = stay::authority(&state, &place).is_none_or(|group| {
            policies.expect_usable(&state, group, &place).is_ok() && !policies.must_ask_about(&state, group, &place)
        });
        let mut policy = policies.held(&state, &place);
        drop(state);
        if !is_decided && policy.workspace_type(&name)?["spec"]["authenticationConfigurations"].is_array() {
            policy = Box::pin(policies.of(&place, &User::default(), Freshness::Local)).await.ok()?;
        }
        for reference in items(&policy.workspace_type(&name)?["spec"]["authenticationConfigurations"]) {
            let name = text(&reference["name"]);
            let Some(issuers) = policy.object(AUTHENTICATIONS, name).and_then(|object| self.of(&place, name, object))
            else {
                continue;
            };
            match issuers.user(token, now_ms).await {
                Some(Ok(user)) if !user.name.starts_with("system:") => {
                    let mut user = User::clone(&user);
                    user.groups.retain(|group| group == AUTHENTICATED || !group.starts_with("system:"));
                    user.extra.insert(ORIGIN.to_owned(), vec![cluster.to_string()]);
                    confine(&mut user, cluster.as_str());
                    return Some(user);
                }
                Some(Err(why)) => tracing::debug!(why, "a workspace's issuer has not signed the token for it"),
                _ => {}
            }
        }
        None
    }

    /// Compiles a WorkspaceAuthenticationConfiguration into an authenticator. As in kcp, a mapping to an extra key in
    /// `kcp.io` has no effect.
    ///
    /// # Errors
    /// A message that names the invalid field.
    pub fn compile(&self, cluster: &ClusterId, object: &Value) -> Result<JwtAuthenticator, String> {
        let mut entries = object["spec"]["jwt"].clone();
        for entry in entries.as_array_mut().into_iter().flatten() {
            if let Some(Value::Array(extra)) = entry.pointer_mut("/claimMappings/extra") {
                extra.retain(|mapping| !text(&mapping["key"]).contains("kcp.io"));
            }
        }
        let entries = serde_json::from_value(entries).map_err(|error| format!("jwt: {error}"))?;
        JwtAuthenticator::new(entries, "", &Caller { egress: Arc::clone(&self.egress), cluster: cluster.clone() })
    }

    fn of(&self, cluster: &ClusterId, name: &str, object: &Arc<Value>) -> Option<Arc<JwtAuthenticator>> {
        let key = (cluster.clone(), name.to_owned());
        if let Some((_, compiled)) = self.compiled.get(&key).filter(|(known, _)| known == object) {
            return compiled;
        }
        let compiled = self.compile(cluster, object).ok().map(Arc::new);
        self.compiled.put(key, (Arc::clone(object), compiled.clone()));
        compiled
    }
}
