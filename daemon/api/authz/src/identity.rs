//! A user's effective identity in one logical cluster, after applying kcp's scopes and warrants
//! (pkg/registry/rbac/validation/kcp.go in kcp's fork of Kubernetes).

use std::borrow::Cow;

use serde_json::Value;

use hanse_api_authn::user::{ACCOUNT_PREFIX, AUTHENTICATED, ORIGIN, SCOPES, User};
use hanse_api_http::lifecycle::{STAGES, Stage};

/// Key of `extra`: further users, as JSON, whose rights the user has.
pub(crate) const WARRANT: &str = "authorization.kcp.io/warrant";
/// Key of `extra`: the scopes of all warrants. Stops an impersonator in one logical cluster from writing warrants for
/// others.
const WARRANT_SCOPES: &str = "authentication.hanse.dev/warrant-scopes";
/// The group of a user without valid credentials.
pub(crate) const UNAUTHENTICATED: &str = "system:unauthenticated";
/// Maximum number of logical clusters of a scope that give the group `system:cluster:<id>`.
const SCOPE_GROUPS_MAX: usize = 64;
/// Maximum number of warrants read for one user, nested ones included. Further ones grant nothing.
const WARRANTS_MAX: usize = 64;

/// The names and groups under which the bindings of one logical cluster match a user.
#[derive(Debug, Default)]
pub struct Identity<'a> {
    /// The names that match a binding's user subjects.
    pub names: Vec<Cow<'a, str>>,
    /// The groups that match a binding's group subjects.
    pub groups: Vec<Cow<'a, str>>,
    /// Whether the user is a service account.
    pub is_account: bool,
    /// Whether the user's own name and groups are valid in this logical cluster.
    pub is_in_scope: bool,
}

impl<'a> Identity<'a> {
    /// Computes the identity of the user, including the names and groups that warrants add.
    pub fn of(user: &'a User, cluster: &str) -> Self {
        let mut identity = Self::alone(user, cluster);
        if !admits(user.extra(WARRANT_SCOPES), cluster) {
            return identity;
        }
        let mut warrants = user.extra(WARRANT).to_vec();
        for _ in 0..WARRANTS_MAX {
            let Some(warrant) = warrants.pop() else { break };
            let Some(warrant) = serde_json::from_str(&warrant).ok().filter(is_well_formed) else { continue };
            let other = User::from_json(&warrant, "user");
            if other.name.starts_with(ACCOUNT_PREFIX) && other.extra(ORIGIN).is_empty() {
                continue;
            }
            let added = Identity::alone(&other, cluster);
            identity.names.extend(added.names.into_iter().map(|name| Cow::Owned(name.into_owned())));
            identity.groups.extend(added.groups.into_iter().map(|name| Cow::Owned(name.into_owned())));
            warrants.extend_from_slice(other.extra(WARRANT));
        }
        identity
    }

    fn alone(user: &'a User, cluster: &str) -> Self {
        let (scopes, origins) = (user.extra(SCOPES), user.extra(ORIGIN));
        let is_account = user.name.starts_with(ACCOUNT_PREFIX);
        let is_foreign = is_account && !origins.is_empty() && !origins.iter().any(|origin| origin == cluster);
        let mut identity = Self { is_account, is_in_scope: admits(scopes, cluster) && !is_foreign, ..Self::default() };
        if identity.is_in_scope {
            identity.names.push(user.name.as_str().into());
            identity.groups.extend(user.groups.iter().map(|group| Cow::from(group.as_str())));
        } else {
            identity.names.push("system:anonymous".into());
            identity.groups.push(if user.is_in(AUTHENTICATED) { AUTHENTICATED } else { UNAUTHENTICATED }.into());
        }
        if is_account && origins.len() == 1 && admits(scopes, cluster) {
            identity.names.push(global_name(user, cluster).into());
        }
        // An impersonator can claim any origin, but only the scope of the impersonator's own logical cluster.
        let scoped = scopes.first().filter(|_| !identity.is_in_scope).into_iter().flat_map(|first| clusters_of(first));
        let homes = origins.first().map(String::as_str).into_iter().chain(scoped.take(SCOPE_GROUPS_MAX));
        identity.groups.extend(homes.filter(|id| admits(scopes, id)).map(|id| format!("system:cluster:{id}").into()));
        identity
    }

    /// Whether the user or one of the warrants is a member of the group.
    pub(crate) fn is_in(&self, group: &str) -> bool {
        self.groups.iter().any(|own| own == group)
    }
}

/// The name by which other logical clusters know a user of this one.
pub fn global_name(user: &User, cluster: &str) -> String {
    let Some(account) = user.name.strip_prefix(ACCOUNT_PREFIX) else { return user.name.clone() };
    format!("system:kcp:serviceaccount:{}:{account}", user.extra(ORIGIN).first().map_or(cluster, String::as_str))
}

/// Scopes the user and all warrants to one logical cluster.
pub fn confine(user: &mut User, cluster: &str) {
    let of_warrants = user.extra.contains_key(WARRANT).then_some(WARRANT_SCOPES);
    for key in [SCOPES].into_iter().chain(of_warrants) {
        user.extra.entry(key.to_owned()).or_default().push(format!("cluster:{cluster}"));
    }
}

/// The initializer or terminator group that a virtual workspace has added to the user. Clients must not supply such a
/// group themselves.
pub fn lifecycle_of(user: &User) -> Option<(&'static Stage, &str)> {
    user.groups.iter().find_map(|group| {
        let (actor, name) = group.strip_prefix("system:kcp:")?.split_once(':')?;
        Some((STAGES.iter().find(|stage| stage.actor == actor)?, name))
    })
}

/// Whether every scope value lists the logical cluster among its comma-separated alternatives.
fn admits(scopes: &[String], cluster: &str) -> bool {
    scopes.iter().all(|value| clusters_of(value).any(|id| id == cluster))
}

/// The logical clusters that one scope value lists.
pub(crate) fn clusters_of(value: &str) -> impl Iterator<Item = &str> {
    value.split(',').filter_map(|scope| scope.strip_prefix("cluster:"))
}

/// Whether kcp can decode a warrant. A scope that is no list must void the warrant, and not leave it without a scope.
fn is_well_formed(warrant: &Value) -> bool {
    let is_list = |list: &Value| list.is_null() || list.as_array().is_some_and(|all| all.iter().all(Value::is_string));
    let extra = &warrant["extra"];
    is_list(&warrant["groups"]) && (extra.is_null() || extra.as_object().is_some_and(|all| all.values().all(is_list)))
}
