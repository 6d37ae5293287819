//! The access of a cluster's agent to the URL of an export. It needs no role and no token: the export names its cluster.
//! All that decides is published, so the agent goes on while the provider's region is away.

use hanse_base::id::ClusterId;
use hanse_delivery::order::MIRROR;
use hanse_delivery::plan::Plan;
use hanse_schema::selector::label::Selector;
use hanse_store::state::State;
use hanse_store::workspace::WORKSPACES;

use crate::offer::Offer;
use hanse_api_authn::certificate::scoped::certified_key;
use hanse_api_authn::user::User;
use hanse_api_context::services::Services;
use hanse_api_http::federation::ClientCredentials;
use hanse_api_kinds::binding::{Binding, Claim};
use hanse_api_mount::object::Mount;
use hanse_tunnel::message::USER_PREFIX;

/// An agent at the URL of one export.
pub struct AgentAccess {
    /// The names of its clusters in the export's plan. There is at least one.
    clusters: Vec<String>,
    has_mounts: bool,
}

impl AgentAccess {
    /// `None` unless the credentials are the key of an agent that serves a cluster of the export.
    pub fn of(
        services: &Services,
        state: &State,
        (provider, export): (&ClusterId, &str),
        user: &User,
        credentials: &ClientCredentials,
    ) -> Option<Self> {
        let ClientCredentials::Certificate(chain) = credentials else { return None };
        user.name.strip_prefix(USER_PREFIX)?;
        let (plan, key) = (Plan::of(&Offer::find(services, state, provider, export)?.object)?, certified_key(chain)?);
        let is_own = |mount: &str| {
            let mount = ClusterId::new(mount).ok().and_then(|id| Mount::of(state, &id).ok());
            mount.is_some_and(|mount| mount.agent.id.key_hash == key)
        };
        let own = plan.clusters.into_iter().filter(|(_, cluster)| is_own(&cluster.mount));
        let clusters: Vec<String> = own.map(|(name, _)| name).collect();
        (!clusters.is_empty()).then_some(Self { clusters, has_mounts: plan.mounts.is_some() })
    }

    /// Whether the agent may use a resource in a binding's workspace. That takes a binding that has chosen one of its
    /// clusters. One that is leaving such a cluster opens only the bindings.
    pub fn serves(&self, binding: &Binding, resource: &str) -> bool {
        let left = binding.leaving.as_ref().filter(|_| resource == "apibindings");
        binding.cluster.iter().chain(left).any(|cluster| self.clusters.contains(cluster))
    }

    /// The agent's access to the workspaces of ordered clusters. It needs no claim, which would open all others, too.
    pub fn on_workspaces(&self) -> Option<Claim> {
        let verbs = ["get", "list", "create", "delete"].map(str::to_owned).into();
        let selector = Selector::parse(MIRROR).ok().filter(|_| self.has_mounts)?;
        Some(Claim { storage: WORKSPACES.to_owned(), verbs, selector, ..Claim::default() })
    }
}
