//! The authorization data of one logical cluster, parsed and indexed by subject.
//!
//! A policy is made of persistent maps. Its successor shares all but the changed objects with it.

use std::borrow::Borrow;
use std::cmp::Ordering;
use std::sync::Arc;

use hanse_base::id::ClusterId;
use hanse_schema::export::BINDINGS;
use hanse_store::state::ROOT;
use imbl::{OrdMap, OrdSet};
use serde_json::Value;

use crate::identity::Identity;
use crate::role::{AGGREGATED, DEFAULT_MEMBERS, Role, RoleBinding, RoleKind};
use crate::rule::Rule;
use crate::{defaults, platform};
use hanse_api_kinds::logical_cluster::LOGICAL_CLUSTERS;
use hanse_api_kinds::workspace_type::{BUILT_IN, WORKSPACE_TYPES};
use hanse_api_publication::excerpt::{CLUSTER_ROLE_BINDINGS, CLUSTER_ROLES};

/// The storage resource name of Roles.
pub const ROLES: &str = "roles.rbac.authorization.k8s.io";
/// The storage resource name of RoleBindings.
pub const ROLE_BINDINGS: &str = "rolebindings.rbac.authorization.k8s.io";
/// The logical cluster whose roles and bindings count in all others of its region.
pub const SHARED: &str = "system:admin";
/// The memory of the first nodes of the maps of one [`Rbac`].
const RBAC_BYTES: usize = 2_048;

type ByName<T> = OrdMap<Arc<str>, T>;

/// A binding that compares by its name. A set of these is a third of the size of a map, and each subject has one.
#[derive(Debug, Clone)]
struct Named(Arc<RoleBinding>);

impl Borrow<str> for Named {
    fn borrow(&self) -> &str {
        &self.0.name
    }
}

impl Ord for Named {
    fn cmp(&self, other: &Self) -> Ordering {
        self.0.name.cmp(&other.0.name)
    }
}

impl PartialOrd for Named {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl PartialEq for Named {
    fn eq(&self, other: &Self) -> bool {
        self.0.name == other.0.name
    }
}

impl Eq for Named {}

/// The roles and bindings of one namespace, or of the cluster scope.
#[derive(Debug, Clone, Default)]
struct Rbac {
    roles: ByName<Arc<Role>>,
    bindings: OrdSet<Named>,
    by_user: ByName<OrdSet<Named>>,
    by_group: ByName<OrdSet<Named>>,
}

impl Rbac {
    fn is_empty(&self) -> bool {
        self.roles.is_empty() && self.bindings.is_empty()
    }

    /// Replaces the binding of a name, and returns the old one.
    fn bind(&mut self, name: &str, new: Option<Named>) -> Option<Named> {
        let old = self.bindings.remove(name);
        if let Some(old) = &old {
            self.index(&old.0, |bound| drop(bound.remove(name)));
        }
        if let Some(new) = new {
            self.index(&new.0, |bound| drop(bound.insert(new.clone())));
            self.bindings.insert(new);
        }
        old
    }

    /// Changes the bindings of each subject of a binding.
    fn index(&mut self, binding: &RoleBinding, change: impl Fn(&mut OrdSet<Named>)) {
        for (index, subjects) in [(&mut self.by_user, &binding.users), (&mut self.by_group, &binding.groups)] {
            for subject in subjects {
                within(index, subject, OrdSet::is_empty, &change);
            }
        }
    }
}

/// Inserts or removes a value, and returns the old one.
fn replace<T: Clone>(map: &mut ByName<T>, name: &str, value: Option<T>) -> Option<T> {
    match value {
        Some(value) => map.insert(name.into(), value),
        None => map.remove(name),
    }
}

/// Changes a collection in a map that holds no empty ones.
fn within<T: Clone + Default, R>(
    map: &mut ByName<T>,
    name: &str,
    is_empty: fn(&T) -> bool,
    change: impl FnOnce(&mut T) -> R,
) -> R {
    let (key, mut value) = map.remove_with_key(name).unwrap_or_else(|| (name.into(), T::default()));
    let result = change(&mut value);
    if !is_empty(&value) {
        map.insert(key, value);
    }
    result
}

/// An estimate of the memory that a parsed value takes.
fn bytes_of(value: &Value) -> usize {
    let inside: usize = match value {
        Value::String(text) => text.len(),
        Value::Array(items) => items.iter().map(bytes_of).sum(),
        Value::Object(fields) => fields.iter().map(|(name, field)| 96 + name.len() + bytes_of(field)).sum(),
        _ => 0,
    };
    size_of::<Value>() + inside
}

/// The policy of a logical cluster. If the home is in another region, it holds only published objects, so no Roles or
/// RoleBindings. Cheap to clone.
#[derive(Debug, Clone)]
pub struct Policy {
    /// The logical cluster that the policy governs.
    pub cluster: ClusterId,
    cluster_wide: Rbac,
    namespaces: ByName<Rbac>,
    /// The ClusterRoles that aggregate into default roles, and under `<role>/<name>` the additions of APIBindings.
    additions: ByName<Arc<Role>>,
    /// By resource and name.
    others: ByName<ByName<Arc<Value>>>,
    /// The estimated memory of all objects.
    bytes: usize,
    /// The policy of [`SHARED`], if that has roles or bindings.
    shared: Option<Arc<Self>>,
}

impl Policy {
    /// The policy without any stored object.
    pub(crate) fn new(cluster: ClusterId) -> Self {
        let (cluster_wide, namespaces, additions, others) = Default::default();
        Self { cluster, cluster_wide, namespaces, additions, others, bytes: 0, shared: None }
    }

    /// The same policy, with the roles and bindings of [`SHARED`] behind its own.
    pub(crate) fn with_shared(&self, shared: Arc<Self>) -> Self {
        Self { shared: Some(shared), ..self.clone() }
    }

    /// This policy, and then that of [`SHARED`].
    fn layers(&self) -> impl Iterator<Item = &Self> + Clone {
        std::iter::once(self).chain(self.shared.as_deref())
    }

    /// Adds, replaces or removes one object. The cost is logarithmic in the number of the others.
    pub(crate) fn set(&mut self, resource: &str, namespace: &str, name: &str, object: Option<Value>) {
        // A RoleBinding without a namespace must not count as a ClusterRoleBinding.
        if matches!(resource, ROLES | ROLE_BINDINGS) == namespace.is_empty() {
            return;
        }
        let (added, removed) = match resource {
            ROLES | CLUSTER_ROLES => {
                let role = object.map(|object| Arc::new(Role::of(&object)));
                if namespace.is_empty() {
                    let addition = role.as_ref().filter(|role| role.aggregates_to.contains(&true)).cloned();
                    replace(&mut self.additions, name, addition);
                }
                let added = role.as_deref().map(Role::bytes);
                (added, self.change(namespace, |rbac| replace(&mut rbac.roles, name, role)).as_deref().map(Role::bytes))
            }
            ROLE_BINDINGS | CLUSTER_ROLE_BINDINGS => {
                let (own, is_shared) = (name.to_owned(), self.cluster.as_str() == SHARED);
                let binding =
                    object.map(|object| RoleBinding { name: own, is_shared, ..RoleBinding::of(namespace, &object) });
                let added = binding.as_ref().map(RoleBinding::bytes);
                let binding = binding.map(|binding| Named(Arc::new(binding)));
                (added, self.change(namespace, |rbac| rbac.bind(name, binding)).map(|old| old.0.bytes()))
            }
            BINDINGS => {
                let (mut added, mut removed) = (0, 0);
                for (target, role) in AGGREGATED.into_iter().zip(platform::additions(object.as_ref())) {
                    added += role.as_ref().map_or(0, Role::bytes);
                    let old = replace(&mut self.additions, &format!("{target}/{name}"), role.map(Arc::new));
                    removed += old.as_deref().map_or(0, Role::bytes);
                }
                (Some(added), Some(removed))
            }
            _ => {
                let (added, object) = (object.as_ref().map(bytes_of), object.map(Arc::new));
                let old = within(&mut self.others, resource, OrdMap::is_empty, |all| replace(all, name, object));
                (added, old.as_deref().map(bytes_of))
            }
        };
        self.bytes = self.bytes + added.unwrap_or(0) - removed.unwrap_or(0);
    }

    fn change<R>(&mut self, namespace: &str, change: impl FnOnce(&mut Rbac) -> R) -> R {
        match namespace {
            "" => change(&mut self.cluster_wide),
            _ => within(&mut self.namespaces, namespace, Rbac::is_empty, change),
        }
    }

    /// An estimate of the memory that it takes.
    pub(crate) fn bytes(&self) -> usize {
        self.bytes + (1 + self.namespaces.len()) * RBAC_BYTES
    }

    /// A published object that is neither role nor binding.
    pub fn object(&self, resource: &str, name: &str) -> Option<&Arc<Value>> {
        self.others.get(resource)?.get(name)
    }

    /// All such objects of a resource, in the order of their names.
    pub fn objects<'a>(&'a self, resource: &str) -> impl Iterator<Item = &'a Arc<Value>> + use<'a> {
        self.others.get(resource).into_iter().flat_map(OrdMap::values)
    }

    /// A WorkspaceType of this logical cluster.
    pub fn workspace_type(&self, name: &str) -> Option<&Arc<Value>> {
        let built_in =
            || BUILT_IN.iter().find(|object| self.cluster.as_str() == ROOT && object["metadata"]["name"] == name);
        self.object(WORKSPACE_TYPES, name).or_else(built_in)
    }

    /// The LogicalCluster; null for one that is ready and requires no groups.
    pub fn description(&self) -> &Value {
        self.object(LOGICAL_CLUSTERS, hanse_schema::metadata::LOGICAL_CLUSTER_NAME)
            .map_or(&Value::Null, |object| object)
    }

    /// All bindings, the default ones last.
    pub fn bindings(&self) -> impl Iterator<Item = &RoleBinding> {
        let scopes = self.layers().flat_map(|own| std::iter::once(&own.cluster_wide).chain(own.namespaces.values()));
        scopes.flat_map(|rbac| rbac.bindings.iter()).map(|binding| &*binding.0).chain(self.default_bindings())
    }

    /// The default bindings that no stored one replaces.
    fn default_bindings(&self) -> impl Iterator<Item = &RoleBinding> {
        let of_root: &[RoleBinding] = if self.cluster.as_str() == ROOT { defaults::OF_ROOT.as_slice() } else { &[] };
        let stored = &self.cluster_wide.bindings;
        of_root.iter().filter(move |binding| !stored.contains(binding.name.as_str())).chain(&*defaults::EVERYWHERE)
    }

    /// The bindings that match the user and apply in a namespace. Costs two lookups for each of the user's names and
    /// groups, regardless of the number of other bindings.
    pub(crate) fn bindings_of<'a>(
        &'a self,
        who: &'a Identity<'a>,
        namespace: &'a str,
    ) -> impl Iterator<Item = &'a RoleBinding> {
        let scopes = move || {
            self.layers().flat_map(move |own| [Some(&own.cluster_wide), own.namespaces.get(namespace)]).flatten()
        };
        let by_name = who.names.iter().flat_map(move |name| scopes().filter_map(move |rbac| rbac.by_user.get(&**name)));
        let by_group =
            who.groups.iter().flat_map(move |group| scopes().filter_map(move |rbac| rbac.by_group.get(&**group)));
        let default =
            self.default_bindings().filter(move |binding| binding.groups.iter().any(|group| who.is_in(group)));
        by_name.chain(by_group).flatten().map(|binding| &*binding.0).chain(default)
    }

    /// The rules that a binding grants beside those of its role. A stored `admin` replaces them, too.
    pub fn managing_rules(&self, binding: &RoleBinding) -> &'static [Rule] {
        if binding.manages && !self.defining(binding).any(|own| own.cluster_wide.roles.contains_key("admin")) {
            platform::MANAGING.as_slice()
        } else {
            &[]
        }
    }

    /// The policies in which a binding's role is looked up, in order.
    fn defining<'a>(&'a self, binding: &RoleBinding) -> impl Iterator<Item = &'a Self> + Clone + use<'a> {
        self.layers().skip(usize::from(binding.is_shared && self.shared.is_some()))
    }

    /// The rules of a binding's role; `None` if that role does not exist.
    pub fn rules<'a>(&'a self, binding: &RoleBinding) -> Option<impl Iterator<Item = &'a Rule> + use<'a>> {
        let layers = self.defining(binding);
        let stored = |rbac: &'a Rbac| rbac.roles.get(binding.role.as_str()).map(|role| role.rules.as_slice());
        let cluster_wide = || layers.clone().find_map(|own| stored(&own.cluster_wide));
        let stored = match binding.role_kind {
            RoleKind::Role if !binding.namespace.is_empty() => {
                let own = layers.clone().find_map(|own| stored(own.namespaces.get(binding.namespace.as_str())?));
                Some(own.or_else(|| defaults::namespaced_role(&binding.namespace, &binding.role))?)
            }
            RoleKind::Role => Some(cluster_wide()?),
            RoleKind::ClusterRole => cluster_wide(),
            RoleKind::Default => None,
        };
        let rank = AGGREGATED.iter().position(|name| stored.is_none() && *name == binding.role);
        let own = if rank.is_some() { &[] } else { stored.or_else(|| defaults::role(&binding.role))? };
        Some(own.iter().chain(rank.into_iter().flat_map(move |rank| aggregated_rules(layers.clone(), rank))))
    }
}

/// The rules of a role of [`AGGREGATED`] that is not stored. It has its members, and the role before it. A stored role that
/// replaces one of those counts only by its own labels and rules.
fn aggregated_rules<'a>(
    layers: impl Iterator<Item = &'a Policy> + Clone,
    rank: usize,
) -> impl Iterator<Item = &'a Rule> {
    let is_stored = |name: &str| layers.clone().any(|policy| policy.cluster_wide.roles.contains_key(name));
    let first = (0..rank).rfind(|lower| is_stored(AGGREGATED[*lower])).map_or(0, |lower| lower + 1);
    let members = DEFAULT_MEMBERS.map(|name| defaults::role(name).filter(|_| !is_stored(name)));

    let additions = layers.flat_map(|policy| policy.additions.values());
    let added = additions.filter(move |role| role.aggregates_to[first..=rank].contains(&true));
    members.into_iter().take(rank + 1).skip(first).flatten().flatten().chain(added.flat_map(|role| &role.rules))
}
