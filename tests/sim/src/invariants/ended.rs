//! A credential or a grant that has ended is not in force again, whatever is restored.

use hanse_base::id::ClusterId;
use hanse_store::key::Key;
use hanse_store::published::{AGENTS, CLUSTER_ROLE_BINDINGS, CLUSTER_ROLES, SERVICE_ACCOUNTS};
use hanse_store::state::State;
use serde_json::Value;

use super::{Broken, broken};
use crate::client::objects::json_of;

/// The hash of every agent's first invitation.
pub const INVITATION: &str = "aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa";
/// The label by which a role is aggregated into another.
pub const LABEL: &str = "example.org/part-of";
/// A second label of such a role.
pub const TIER: &str = "example.org/tier";

/// What gives access.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum CredentialKind {
    /// A service account. Its tokens name its uid.
    Account,
    /// The account `default` of a namespace, which ends with that.
    Namespace,
    /// A token that names the uid of a Secret.
    BoundToken,
    /// A RoleBinding, which only the journal tells other regions of.
    RoleBinding,
    /// A ClusterRoleBinding, which is also published.
    ClusterRoleBinding,
    /// The invitation of a ClusterAgent.
    Invitation,
    /// The rules of a ClusterRole with the [`LABEL`].
    AggregatedRules,
    /// The first of two selectors in the aggregation rule of a ClusterRole.
    AggregationSelector,
    /// An aggregated ClusterRole whose member loses the [`TIER`] while no rule reads it. The rule then demands it.
    RelabelledMember,
    /// An aggregated ClusterRole that excludes the [`LABEL`]. It gets an unrelated rule, and a role then loses that label.
    /// Only the older rule together with the newer labels would give access.
    ExcludingRule,
}

impl CredentialKind {
    /// All kinds.
    pub const ALL: [Self; 10] = [
        Self::Account,
        Self::Namespace,
        Self::BoundToken,
        Self::RoleBinding,
        Self::ClusterRoleBinding,
        Self::Invitation,
        Self::AggregatedRules,
        Self::AggregationSelector,
        Self::RelabelledMember,
        Self::ExcludingRule,
    ];
}

/// One credential.
#[derive(Debug, Clone)]
pub struct Credential {
    /// The id of its workspace.
    pub workspace: String,
    /// Its kind.
    pub kind: CredentialKind,
    /// The name of its object. No other credential has it.
    pub name: String,
    /// The uid of that object.
    pub uid: String,
}

impl Credential {
    /// Its object, if the state serves its workspace.
    fn object(&self, state: &State) -> Option<Value> {
        let cluster = ClusterId::new(&self.workspace).ok()?;
        state.cluster(&cluster).filter(|cluster| !cluster.deleting)?;
        let get = |resource, namespace, name| state.get(&Key::new(resource, &cluster, namespace, name).ok()?);
        let (resource, namespace) = match self.kind {
            CredentialKind::Namespace => {
                get("namespaces", "", &self.name).filter(|namespace| !namespace.deleting())?;
                return Some(json_of(&get(SERVICE_ACCOUNTS, &self.name, "default")?.bytes()));
            }
            CredentialKind::Account => (SERVICE_ACCOUNTS, "default"),
            CredentialKind::BoundToken => ("secrets", "default"),
            CredentialKind::RoleBinding => ("rolebindings.rbac.authorization.k8s.io", "default"),
            CredentialKind::ClusterRoleBinding => (CLUSTER_ROLE_BINDINGS, ""),
            CredentialKind::Invitation => (AGENTS, ""),
            CredentialKind::AggregatedRules
            | CredentialKind::AggregationSelector
            | CredentialKind::RelabelledMember
            | CredentialKind::ExcludingRule => (CLUSTER_ROLES, ""),
        };
        Some(json_of(&get(resource, namespace, &self.name)?.bytes()))
    }

    /// The name of the ClusterRole that an aggregated one selects.
    #[must_use]
    pub fn member_name(name: &str) -> String {
        format!("part-of-{name}")
    }

    /// Whether the first selector of an aggregated ClusterRole matches the labels of its member.
    fn selects_member(&self, aggregated: &Value, state: &State) -> Option<bool> {
        let key = Key::new(CLUSTER_ROLES, &ClusterId::new(&self.workspace).ok()?, "", &Self::member_name(&self.name));
        let labels = json_of(&state.get(&key.ok()?)?.bytes())["metadata"]["labels"].take();
        let selector = &aggregated["aggregationRule"]["clusterRoleSelectors"][0];

        let has_demanded = selector["matchLabels"].as_object()?.iter().all(|(key, value)| labels[key] == *value);
        let excluded = selector["matchExpressions"][0]["key"].as_str();
        Some(has_demanded && excluded.is_none_or(|key| labels[key].is_null()))
    }

    fn is_in_force(&self, object: &Value, state: &State) -> bool {
        match self.kind {
            CredentialKind::Account | CredentialKind::Namespace | CredentialKind::BoundToken => {
                object["metadata"]["uid"] == self.uid
            }
            CredentialKind::RoleBinding | CredentialKind::ClusterRoleBinding => object["subjects"][0].is_object(),
            CredentialKind::Invitation => {
                object["spec"]["tokenHash"] == INVITATION && object["status"]["tokenHash"] != INVITATION
            }
            CredentialKind::AggregatedRules => object["metadata"]["labels"][LABEL].is_string(),
            CredentialKind::AggregationSelector => object["aggregationRule"]["clusterRoleSelectors"][1].is_object(),
            CredentialKind::RelabelledMember | CredentialKind::ExcludingRule => {
                self.selects_member(object, state) == Some(true)
            }
        }
    }
}

/// Checks a state that includes all acknowledged writes, and has been compared with the other regions.
///
/// # Errors
/// One of the ended credentials is in force.
pub fn stay_ended<'a>(mut ended: impl Iterator<Item = &'a Credential>, state: &State) -> Result<(), Broken> {
    match ended.find(|one| one.object(state).is_some_and(|object| one.is_in_force(&object, state))) {
        Some(Credential { workspace, kind, name, .. }) => {
            broken("ended", format!("the {kind:?} {name} of workspace {workspace} has ended, and is in force again"))
        }
        None => Ok(()),
    }
}
