//! Decides whether a user may perform an action in a logical cluster: kcp's layers first, then RBAC.

use std::collections::BTreeSet;

use hanse_base::mutant::Mutant;
use hanse_schema::cause::quote;
use hanse_schema::metadata;

use crate::defaults::{CLUSTER_ADMINS, GLOBAL_GROUPS};
use crate::identity::{Identity, lifecycle_of};
use crate::policy::Policy;
use crate::role::RoleBinding;
use crate::rule::{Action, RBAC, Rule, TENANCY};
use hanse_api_authn::user::{CERTIFIED_BY, KCP_ADMIN, User};
use hanse_api_http::status::ApiError;
use hanse_api_kinds::logical_cluster::{MARKED_INACTIVE, awaits};
use hanse_api_publication::excerpt::REQUIRED_GROUPS;

/// kcp's reason for every denial. A more specific one would disclose details of the workspace to outsiders.
pub const DENIED: &str = "access denied";
/// The reason for a workspace that the user may not enter, and for one that does not exist.
pub const NO_ENTRY: &str = "access denied: workspace access not permitted (it takes the verb \"access\" on the path \"/\" there, \
                                   and the groups that the workspace requires)";
/// Maximum number of subjects that a denial lists as able to grant the missing permission.
const GRANTORS_MAX: usize = 5;

/// The permissions of one user in one logical cluster.
pub struct Rights<'a> {
    /// The policy that grants the permissions.
    pub policy: &'a Policy,
    pub(crate) user: &'a User,
    who: Identity<'a>,
}

impl<'a> Rights<'a> {
    /// Resolves the identity of `user` in the logical cluster of `policy`.
    pub fn of(user: &'a User, policy: &'a Policy) -> Self {
        Self { policy, user, who: Identity::of(user, policy.cluster.as_str()) }
    }

    /// Whether all layers allow the action.
    pub fn allow(&self, action: &Action<'_>) -> bool {
        self.may_enter() && self.grant(action)
    }

    /// Like [`Rights::allow`], but returns the reason for a denial.
    ///
    /// # Errors
    /// 403, naming the missing permission.
    pub fn expect(&self, action: &Action<'_>) -> Result<(), ApiError> {
        if !self.may_enter() {
            return Err(action.refused(&self.user.name, NO_ENTRY));
        }
        if self.grant(action) {
            return Ok(());
        }
        Err(match self.grantors(action) {
            grantors if grantors.is_empty() => action.refused(&self.user.name, DENIED),
            grantors => {
                action.refused(&self.user.name, &format!("{DENIED}; it can be granted by {}", grantors.join(", ")))
            }
        })
    }

    /// Checks that the logical cluster is active before it serves others: as a provider, as the source of a
    /// WorkspaceType, or as a mount.
    ///
    /// # Errors
    /// 403: it is inactive.
    pub fn expect_active(&self, action: &Action<'_>) -> Result<(), ApiError> {
        match self.policy.description()["status"]["phase"] == "Inactive" && !Mutant::InactiveProvides.lives() {
            true => Err(action.refused(&self.user.name, &format!("{MARKED_INACTIVE}: {}", self.policy.cluster))),
            false => Ok(()),
        }
    }

    /// Checks the layers before RBAC: required groups, and access to the workspace's content.
    pub fn may_enter(&self) -> bool {
        if self.user.is_administrator() || self.is_controller() {
            return true;
        }
        if self.policy.cluster.as_str().starts_with("system:") {
            return false;
        }
        let is_at_home = self.who.is_account && self.who.is_in_scope;
        is_at_home
            || self.who.is_in(CLUSTER_ADMINS)
            || self.has_required_groups() && (self.is_certified_here() || self.grant(&Action::on_path("access", "/")))
    }

    /// Whether this logical cluster has signed the user's certificate. Programs written for Kubernetes, such as Open
    /// Cluster Management's hub, approve certificates and bind roles, but know nothing of the verb `access`.
    fn is_certified_here(&self) -> bool {
        self.who.is_in_scope && self.user.extra(CERTIFIED_BY).iter().any(|id| id == self.policy.cluster.as_str())
    }

    /// Whether a virtual workspace has authorized the request for an initializer or a terminator that is still pending.
    fn is_controller(&self) -> bool {
        let description = self.policy.description();
        lifecycle_of(self.user).is_some_and(|(stage, name)| self.who.is_in_scope && awaits(description, stage, name))
    }

    /// Whether the user is in the groups that the logical cluster requires, or is exempt.
    pub fn has_required_groups(&self) -> bool {
        let Some(required) = metadata::annotation(self.policy.description(), REQUIRED_GROUPS) else { return true };
        self.who.is_account
            || GLOBAL_GROUPS.iter().any(|group| self.who.is_in(group))
            || required.split(';').any(|all| all.split(',').all(|group| self.who.is_in(group)))
    }

    /// Checks RBAC only, which kcp calls a deep review: a user may `use` a WorkspaceType without access to its
    /// workspace.
    pub fn grant(&self, action: &Action<'_>) -> bool {
        self.user.is_administrator()
            || self.is_below_maximum(action) && (self.is_bound_to(action) || self.is_controller())
    }

    /// Like [`Rights::grant`] for an action on an APIBinding, but without the managing rules of `admin`.
    pub(crate) fn grant_by_role(&self, action: &Action<'_>) -> bool {
        self.user.is_administrator() || self.is_controller() || self.rules("").any(|rule| rule.grants(action))
    }

    /// The maximal permission policy of the export tenancy.kcp.io: no tenant role allows writing a status in that API
    /// group.
    fn is_below_maximum(&self, action: &Action<'_>) -> bool {
        (action.group, action.subresource) != (TENANCY, "status")
            || matches!(action.verb, "get" | "list" | "watch")
            || self.who.is_in(KCP_ADMIN)
    }

    /// Whether one of the user's bindings grants the action.
    fn is_bound_to(&self, action: &Action<'_>) -> bool {
        self.policy.bindings_of(&self.who, action.namespace).any(|binding| grants(self.policy, binding, action))
    }

    /// Whether a ClusterRoleBinding gives the user the role of this name.
    pub fn has_role(&self, role: &str) -> bool {
        self.policy.bindings_of(&self.who, "").any(|binding| binding.role == role)
    }

    /// The rules that the user has beside [`Rights::rules`], and cannot put into a role.
    pub fn managing_rules(&self) -> &'static [Rule] {
        let mut all = self.policy.bindings_of(&self.who, "").map(|binding| self.policy.managing_rules(binding));
        all.find(|rules| !rules.is_empty()).unwrap_or_default()
    }

    /// The rules of all roles that the user holds in a namespace. A role that is bound several times contributes once.
    pub fn rules<'b>(&'b self, namespace: &'b str) -> impl Iterator<Item = &'b Rule> {
        let mut seen = BTreeSet::new();
        let bindings = self.policy.bindings_of(&self.who, namespace);
        let once =
            bindings.filter(move |binding| seen.insert((binding.role_kind as u8, binding.is_shared, &binding.role)));
        once.filter_map(|binding| self.policy.rules(binding)).flatten()
    }

    /// Returns a predicate: whether the user may list bindings of the given binding's scope.
    fn visible(&self, namespace: &str) -> impl Fn(&RoleBinding) -> bool + use<> {
        let of_cluster = self.grant(&Action::new("list", RBAC, "clusterrolebindings", ""));
        let of_namespace = self.grant(&Action { namespace, ..Action::new("list", RBAC, "rolebindings", "") });
        move |binding| if binding.namespace.is_empty() { of_cluster } else { of_namespace }
    }

    /// Lists subjects that hold the permission and may create bindings. Considers only bindings that the user may list.
    fn grantors(&self, action: &Action<'_>) -> Vec<String> {
        let resource = if action.namespace.is_empty() { "clusterrolebindings" } else { "rolebindings" };
        let (bind, visible) = (Action::new("create", RBAC, resource, ""), self.visible(action.namespace));
        let can = |binding: &&RoleBinding| {
            visible(binding) && [action, &bind].iter().all(|action| grants(self.policy, binding, action))
        };
        let subjects = self
            .policy
            .bindings()
            .filter(|binding| binding.holds_in(action.namespace))
            .filter(can)
            .flat_map(RoleBinding::subjects);
        let mut seen = BTreeSet::new();
        let people = subjects.filter(|subject| !GLOBAL_GROUPS.contains(&subject.1) && seen.insert(*subject));
        people.take(GRANTORS_MAX).map(|(kind, name)| format!("{kind} {}", quote(name))).collect()
    }
}

/// Whether a binding has a rule for the action.
pub fn grants(policy: &Policy, binding: &RoleBinding, action: &Action<'_>) -> bool {
    policy.rules(binding).is_some_and(|mut rules| rules.any(|rule| rule.grants(action)))
        || policy.managing_rules(binding).iter().any(|rule| rule.grants(action))
}
