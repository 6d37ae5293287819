//! Builds a policy from the local replica, and updates it from the events between two revisions.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use hanse_base::id::{ClusterId, GroupId, Revision};
use hanse_schema::export::BINDINGS;
use hanse_store::growth::COPY_PREFIX;
use hanse_store::key::{Key, Scope};
use hanse_store::object::Object;
use hanse_store::state::State;
use hanse_store::transit::PARCEL_PREFIX;

use crate::policy::{Policy, ROLE_BINDINGS, ROLES};
use hanse_api_kinds::logical_cluster::{self, LOGICAL_CLUSTERS};
use hanse_api_publication::copy;
use hanse_api_publication::excerpt::{DECIDING, ISSUERS, USERS, excerpt, scope};
use hanse_api_publication::stay::Stay;

/// The place of a logical cluster's objects in the local replica.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Source {
    Own,
    /// Its own objects, before its arrival or after its departure.
    Parcel,
    /// The copy of a group's publications.
    Copy(GroupId),
}

impl Source {
    pub(crate) fn of(state: &State, cluster: &ClusterId) -> Self {
        match Stay::of(state, cluster) {
            Stay { copy: Some(group), .. } => Self::Copy(group.clone()),
            Stay { is_current: true, .. } => Self::Own,
            Stay { .. } => Self::Parcel,
        }
    }

    fn scopes(&self, cluster: &ClusterId) -> Vec<Scope> {
        let of = |resource: &str| match self {
            Self::Copy(group) => copy::scope(group, resource, Some(cluster)),
            Self::Parcel if resource == LOGICAL_CLUSTERS => scope(&format!("{PARCEL_PREFIX}{resource}"), Some(cluster)),
            _ => scope(resource, Some(cluster)),
        };
        resources().map(of).collect()
    }

    /// A revision since which none of the objects has changed.
    fn last_change(&self, state: &State, cluster: &ClusterId) -> Revision {
        match self {
            Self::Copy(group) => copy::last_change(state, group),
            _ => resources().map(|resource| state.last_change(cluster, resource)).max().unwrap_or_default(),
        }
    }
}

fn resources() -> impl Iterator<Item = &'static str> {
    DECIDING.into_iter().chain([ROLES, ROLE_BINDINGS, BINDINGS])
}

/// A policy built from the local replica's objects. It refers to no state and to no stored object.
pub(crate) struct LocalPolicy {
    pub(crate) policy: Arc<Policy>,
    pub(crate) source: Source,
    /// The revision of the last change to its source.
    changed: Revision,
    /// The newest revision at which it is known to be current.
    checked: AtomicU64,
}

impl LocalPolicy {
    /// Parses all objects.
    pub(crate) fn build(state: &State, cluster: &ClusterId, source: Source) -> Self {
        let mut policy = Policy::new(cluster.clone());
        for scope in source.scopes(cluster) {
            state.list(&scope, None).for_each(|(key, object)| set(&mut policy, state, key, Some(object)));
        }
        Self::at(state, policy, source)
    }

    fn at(state: &State, policy: Policy, source: Source) -> Self {
        let changed = source.last_change(state, &policy.cluster);
        Self { policy: Arc::new(policy), source, changed, checked: AtomicU64::new(state.revision().0) }
    }

    pub(crate) fn checked(&self) -> Revision {
        Revision(self.checked.load(Ordering::Relaxed))
    }

    /// Whether it is the policy of a state with the same source.
    pub(crate) fn holds_in(&self, state: &State) -> bool {
        if self.checked() == state.revision() {
            return true;
        }
        let holds = self.source.last_change(state, &self.policy.cluster) == self.changed;
        if holds {
            self.checked.fetch_max(state.revision().0, Ordering::Relaxed);
        }
        holds
    }

    /// The policy of another state with the same source. Parses only the objects that differ. Concurrent requests hold
    /// states of different ages, so `state` may be the older one; the events then come from `newest`.
    ///
    /// Returns `None` if the events are lost, or if building the policy costs less.
    pub(crate) fn updated(&self, state: &State, newest: &State) -> Option<Self> {
        let mut policy = Policy::clone(&self.policy);
        for key in self.differences(state, newest)? {
            set(&mut policy, state, key, state.get(key));
        }
        Some(Self::at(state, policy, self.source.clone()))
    }

    fn differences<'a>(&self, state: &'a State, newest: &'a State) -> Option<BTreeSet<&'a Key>> {
        let checked = self.checked();
        let later = [state, newest].into_iter().find(|later| later.revision() >= checked)?;
        later.changed_keys(&self.source.scopes(&self.policy.cluster), checked.min(state.revision()))
    }
}

/// Makes the policy agree with the object at a key, or with its absence.
fn set(policy: &mut Policy, state: &State, key: &Key, object: Option<&Arc<Object>>) {
    let is_copy = key.resource().starts_with(COPY_PREFIX);
    let resource = copy::original(key).0.trim_start_matches(PARCEL_PREFIX);
    let parsed = object.and_then(|object| match resource {
        LOGICAL_CLUSTERS if !is_copy => excerpt(state, &logical_cluster::key(&key.cluster())?, object),
        USERS | ISSUERS if !is_copy => excerpt(state, key, object),
        _ => serde_json::from_slice(&object.bytes()).ok(),
    });
    policy.set(resource, if is_copy { "" } else { key.namespace() }, key.name(), parsed);
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use hanse_base::id::GroupId;
    use hanse_store::home::Home;
    use hanse_store::txn::Operation;
    use proptest::prelude::*;
    use serde_json::{Value, json};

    use super::{LocalPolicy, Source};
    use crate::decision::Rights;
    use crate::policy::{ROLE_BINDINGS, ROLES};
    use crate::rig_test::{apply, binding, group, id, key, put, user};
    use hanse_api_kinds::logical_cluster::LOGICAL_CLUSTERS;
    use hanse_api_publication::copy;
    use hanse_api_publication::excerpt::{CLUSTER_ROLE_BINDINGS, CLUSTER_ROLES, EXPORTS, REQUIRED_GROUPS};

    const RESOURCES: [&str; 7] =
        [CLUSTER_ROLE_BINDINGS, CLUSTER_ROLES, ROLE_BINDINGS, ROLES, EXPORTS, LOGICAL_CLUSTERS, "configmaps"];
    const NAMES: [&str; 3] = ["cluster", "view", "system:kcp:tenancy:authenticated:access"];

    /// An object that has the fields of all kinds.
    fn object(name: &str, variant: usize) -> Value {
        let subject = |n: usize| json!({"kind": (["User", "Group"][n % 2]), "name": (["a", "b", "c"][n % 3])});
        let labels = json!({"rbac.authorization.k8s.io/aggregate-to-edit": (["true", "false"][variant % 2])});
        json!({
            "metadata": {"name": name, "labels": labels, "annotations": {REQUIRED_GROUPS: variant.to_string()}},
            "subjects": [subject(variant), subject(variant / 6)],
            "roleRef": {"kind": "ClusterRole", "name": (NAMES[variant % 3])},
            "rules": [{"verbs": [variant.to_string()], "nonResourceURLs": ["/"]}],
        })
    }

    /// A write to `root`, or to the copy of `root` or of its neighbour.
    fn operation((resource, name, place): (usize, usize, usize), variant: Option<usize>) -> Operation {
        let (resource, name) = (RESOURCES[resource], NAMES[name]);
        let namespace = if [ROLES, ROLE_BINDINGS].contains(&resource) { ["x", "y"][place % 2] } else { "" };
        let key = match place {
            0 | 1 => key(resource, "root", namespace, name),
            _ => copy::key(&GroupId::new("us").unwrap(), resource, &id(["root", "other"][place % 2]), name).unwrap(),
        };
        match variant {
            Some(variant) => put(key, &object(name, variant)),
            None => Operation::Delete(key),
        }
    }

    proptest! {
        #[test]
        fn an_updated_policy_equals_a_rebuilt_one(
            steps in proptest::collection::vec(
                ((0..7_usize, 0..3_usize, 0..4_usize), proptest::option::of(0..36_usize), 0..8_usize),
                1..40,
            ),
            is_copy in any::<bool>(),
        ) {
            let source = if is_copy { Source::Copy(GroupId::new("us").unwrap()) } else { Source::Own };
            let (home, root) = (group(6), id("root"));
            let mut states = vec![home.read_local()];
            let mut held = LocalPolicy::build(&states[0], &root, source.clone());
            for (place, variant, age) in steps {
                apply(&home, vec![operation(place, variant)]);
                states.push(home.read_local());
                // Half of the writes pass without a request, and most requests hold an earlier state.
                let Some(state) = states.iter().rev().nth(age).filter(|_| age < 4) else { continue };
                let rebuilt = LocalPolicy::build(state, &root, source.clone());
                let expected = format!("{:?}", rebuilt.policy);
                if !held.holds_in(state) {
                    held = held.updated(state, &home.read_local()).unwrap_or(rebuilt);
                }
                prop_assert_eq!(format!("{:?}", held.policy), expected);
            }
        }
    }

    #[test]
    fn a_change_parses_one_object_however_many_there_are() {
        let (home, root) = (group(50), id("root"));
        let named = |resource: &str, name: &str| key(resource, "root", "", name);
        for number in 0..300 {
            let name = format!("n{number}");
            let object = binding(&name, &[&name]);
            apply(&home, [CLUSTER_ROLE_BINDINGS, EXPORTS].map(|resource| put(named(resource, &name), &object)).into());
        }
        let old = home.read_local();
        let before = LocalPolicy::build(&old, &root, Source::Own);
        apply(&home, vec![Operation::Delete(named(CLUSTER_ROLE_BINDINGS, "n7"))]);
        let new = home.read_local();
        assert!(!before.holds_in(&new));
        assert_eq!(before.differences(&new, &new).unwrap().len(), 1);
        let after = before.updated(&new, &new).unwrap();
        assert!(Arc::ptr_eq(before.policy.object(EXPORTS, "n1").unwrap(), after.policy.object(EXPORTS, "n1").unwrap()));
        assert!(after.policy.bytes() < before.policy.bytes());

        let is_bound = |held: &LocalPolicy| Rights::of(&user("n7"), &held.policy).has_role("cluster-admin");
        assert!(is_bound(&before) && !is_bound(&after));
        assert!(is_bound(&after.updated(&old, &new).unwrap()), "an earlier state has the earlier policy");
        assert!(after.updated(&old, &old).is_none(), "no state has the events in between");
        let noise = (0..50).map(|number| put(named("configmaps", &number.to_string()), &binding("a", &[])));
        apply(&home, noise.collect());
        assert!(before.updated(&home.read_local(), &new).is_none(), "the window has lost the revocation");
    }
}
