//! Finds the logical clusters in which a user may have rights, without visiting the others.
//!
//! An index leads from a subject to the logical clusters whose ClusterRoleBindings name it, own objects and copies
//! alike. It is built at its first use, and each later use advances it, so it costs an idle daemon nothing. It may name
//! too many logical clusters, never too few. Only their policies decide.
//!
//! It is no `ScopeIndex`: that is exact, holds several times as much for each binding, and does not yield while it is
//! built. This index covers every workspace of the federation.

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};
use std::hash::{DefaultHasher, Hash, Hasher};
use std::ops::Bound;
use std::sync::Arc;

use hanse_base::id::{ClusterId, Revision};
use hanse_store::event_kind::EventKind;
use hanse_store::history::Event;
use hanse_store::key::{Key, Scope};
use hanse_store::object::Object;
use hanse_store::state::State;
use serde_json::Value;
use tokio::task::coop::consume_budget;

use crate::defaults::GLOBAL_GROUPS;
use crate::identity::{Identity, WARRANT, clusters_of, lifecycle_of};
use crate::policies::RbacCache;
use crate::role::RoleBinding;
use hanse_api_authn::user::{ORIGIN, SCOPES, User};
use hanse_api_http::federation::locate::root;
use hanse_api_publication::copy;
use hanse_api_publication::excerpt::{CLUSTER_ROLE_BINDINGS, scope};

/// Stands for every logical cluster that a user's scopes and origin do not name. No scope can name it.
const ELSEWHERE: &str = ",";

/// Whether the user may have rights in logical clusters whose bindings do not name the user.
pub fn may_have_rights_anywhere(user: &User) -> bool {
    let who = Identity::of(user, ELSEWHERE);
    user.is_administrator()
        || GLOBAL_GROUPS.iter().any(|group| who.is_in(group))
        || who.is_account && who.is_in_scope
        || lifecycle_of(user).is_some()
        || !user.extra(WARRANT).is_empty()
}

impl RbacCache {
    /// The first `max` logical clusters after `after`, by id, in which the user may have rights at the cluster scope
    /// beyond those of every user. Some of them may not exist.
    pub async fn candidates(
        &self,
        state: &State,
        user: &User,
        after: Option<&ClusterId>,
        max: usize,
    ) -> Vec<ClusterId> {
        let who = Identity::of(user, ELSEWHERE);
        let is_bound_everywhere =
            self.shared(state).is_some_and(|shared| shared.bindings_of(&who, "").any(|binding| binding.is_shared));
        let mut found = if is_bound_everywhere || may_have_rights_anywhere(user) {
            state.tree().ids_after(after).take(max).cloned().collect()
        } else {
            let mut index = self.subjects.lock().await;
            index.advance(state).await;
            index.naming(&who, after, max)
        };
        found.extend(special(user).filter(|id| Some(id) > after));
        found.into_iter().take(max).collect()
    }
}

/// The logical clusters in which the user has another identity than elsewhere, and `root` with its default bindings.
fn special(user: &User) -> impl Iterator<Item = ClusterId> {
    let names = user.extra(SCOPES).iter().flat_map(|value| clusters_of(value));
    let names = names.chain(user.extra(ORIGIN).iter().map(String::as_str));
    names.filter_map(|name| ClusterId::new(name).ok()).chain([root()])
}

/// The index. An entry has 36 bytes.
#[derive(Debug, Default)]
pub(crate) struct SubjectIndex {
    /// How often the bindings of a logical cluster name a subject, by the subject's hash. `None` only starts a range.
    counts: BTreeMap<(u64, Option<ClusterId>), u32>,
    /// Every binding of this revision is counted.
    revision: Revision,
    /// The number of counted bindings. It includes those whose deletion has left the window unseen.
    bindings: u64,
    /// The revision at which the group was last restored.
    restored: Option<Revision>,
}

impl SubjectIndex {
    /// Counts every binding of the state, unless the index is ahead of it. Cancelling it never loses a binding.
    async fn advance(&mut self, state: &State) {
        let restored = state.restored().map(|restored| restored.begun);
        if restored != self.restored {
            *self = Self { restored, ..Self::default() };
        }
        match self.unseen(state) {
            Some(events) => {
                for event in events {
                    consume_budget().await;
                    if let Some(previous) = &event.previous {
                        self.remove(&event.key, previous);
                    }
                    if event.kind != EventKind::Deleted {
                        self.add(&event.key, &event.object);
                    }
                    self.revision = event.revision;
                }
            }
            None => self.add_newer(state).await,
        }
        self.revision = self.revision.max(state.revision());
    }

    /// The events of bindings since the index's revision; `None` if the window has lost some.
    fn unseen(&self, state: &State) -> Option<Vec<Arc<Event>>> {
        let (events, prefixes) = (state.events_after(self.revision).ok()?, scopes().map(|scope| scope.prefix()));
        let is_binding = |key: &Key| prefixes.iter().any(|prefix| key.as_bytes().starts_with(prefix));
        Some(events.filter(|event| is_binding(&event.key)).cloned().collect())
    }

    /// Counts the bindings that were written since the index's revision, and parses no others. Those that were deleted
    /// or replaced stay counted, until they are a third of all.
    async fn add_newer(&mut self, state: &State) {
        let stored: u64 = scopes().iter().map(|scope| state.count(scope)).sum();
        if self.bindings > stored + stored / 2 {
            *self = Self { restored: self.restored, ..Self::default() };
        }
        for scope in scopes() {
            if state.newest_change(&scope.resource) <= self.revision {
                continue;
            }
            for (key, object) in state.list(&scope, None) {
                consume_budget().await;
                if object.revision() > self.revision {
                    self.add(key, object);
                }
            }
        }
    }

    fn add(&mut self, key: &Key, binding: &Object) {
        self.bindings += 1;
        for entry in entries(key, binding) {
            *self.counts.entry(entry).or_default() += 1;
        }
    }

    fn remove(&mut self, key: &Key, binding: &Object) {
        self.bindings = self.bindings.saturating_sub(1);
        for entry in entries(key, binding) {
            if let Entry::Occupied(mut count) = self.counts.entry(entry) {
                *count.get_mut() -= 1;
                if *count.get() == 0 {
                    count.remove();
                }
            }
        }
    }

    /// For each of the user's names and groups, the first `max` logical clusters after `after` that name it.
    fn naming(&self, who: &Identity<'_>, after: Option<&ClusterId>, max: usize) -> BTreeSet<ClusterId> {
        let names = who.names.iter().map(|name| hashed("User", name));
        let mut found = BTreeSet::new();
        for subject in names.chain(who.groups.iter().map(|group| hashed("Group", group))) {
            let later = self.counts.range((Bound::Excluded((subject, after.cloned())), Bound::Unbounded));
            let own = later.map(|(entry, _)| entry).take_while(|(hash, _)| *hash == subject);
            found.extend(own.take(max).filter_map(|(_, cluster)| cluster.clone()));
        }
        found
    }
}

/// All ClusterRoleBindings, and all copies of them.
fn scopes() -> [Scope; 2] {
    [scope(CLUSTER_ROLE_BINDINGS, None), scope(&copy::stored_as(CLUSTER_ROLE_BINDINGS), None)]
}

/// The index's keys for the subjects of a binding.
fn entries(key: &Key, binding: &Object) -> Vec<(u64, Option<ClusterId>)> {
    let Ok(cluster) = ClusterId::new(copy::original(key).1) else { return Vec::new() };
    let binding = RoleBinding::of("", &serde_json::from_slice::<Value>(&binding.bytes()).unwrap_or_default());
    binding.subjects().map(|(kind, name)| (hashed(kind, name), Some(cluster.clone()))).collect()
}

/// A collision only adds a candidate.
fn hashed(kind: &str, name: &str) -> u64 {
    let mut hasher = DefaultHasher::new();
    (kind, name).hash(&mut hasher);
    hasher.finish()
}

#[cfg(test)]
mod tests {
    use hanse_base::id::GroupId;
    use hanse_store::home::Home;
    use hanse_store::key::Key;
    use hanse_store::memory::MemoryHome;
    use hanse_store::txn::Operation;

    use super::{ELSEWHERE, SubjectIndex, may_have_rights_anywhere, special};
    use crate::identity::{Identity, confine};
    use crate::rig_test::{apply, binding, group, id, put, user};
    use hanse_api_authn::user::ORIGIN;
    use hanse_api_authn::user::{MASTERS, User};
    use hanse_api_publication::copy;
    use hanse_api_publication::excerpt::CLUSTER_ROLE_BINDINGS;

    fn copied(cluster: &str, name: &str) -> Key {
        copy::key(&GroupId::new("us").unwrap(), CLUSTER_ROLE_BINDINGS, &id(cluster), name).unwrap()
    }

    fn grant(cluster: &str, name: &str, user: &str) -> Operation {
        put(copied(cluster, name), &binding(name, &[user]))
    }

    /// Gives each of many workspaces to its own user.
    fn neighbours(home: &MemoryHome, numbers: std::ops::Range<usize>) {
        apply(home, numbers.map(|number| grant(&format!("w{number}"), "owner", &format!("u{number}"))).collect());
    }

    async fn naming(index: &mut SubjectIndex, home: &MemoryHome, name: &str) -> Vec<String> {
        index.advance(&home.read_local()).await;
        index.naming(&Identity::of(&user(name), ELSEWHERE), None, usize::MAX).into_iter().map(String::from).collect()
    }

    #[tokio::test]
    async fn the_index_names_only_the_workspaces_that_name_the_user() {
        let (home, mut index) = (group(1_000), SubjectIndex::default());
        neighbours(&home, 0..300);
        apply(&home, vec![grant("w1", "a", "ann"), grant("w1", "b", "ann"), grant("w2", "a", "ann")]);
        assert_eq!(naming(&mut index, &home, "ann").await, ["w1", "w2"]);
        let ann = user("ann");
        let page = |after: Option<&str>| index.naming(&Identity::of(&ann, ELSEWHERE), after.map(id).as_ref(), 1);
        assert_eq!([page(None), page(Some("w1"))].map(Vec::from_iter), [[id("w1")], [id("w2")]]);

        apply(&home, vec![Operation::Delete(copied("w1", "a")), grant("w2", "a", "bob")]);
        assert_eq!(index.unseen(&home.read_local()).unwrap().len(), 2);
        assert_eq!(naming(&mut index, &home, "ann").await, ["w1"], "one of two bindings is left");
        assert_eq!(naming(&mut index, &home, "bob").await, ["w2"]);
        assert_eq!((index.counts.len(), index.bindings), (302, 302));
    }

    #[tokio::test]
    async fn after_lost_events_the_index_adds_what_is_new_and_sheds_what_is_gone() {
        let (home, mut index) = (group(4), SubjectIndex::default());
        neighbours(&home, 0..30);
        assert_eq!(naming(&mut index, &home, "u3").await, ["w3"]);
        neighbours(&home, 30..40);
        assert_eq!(naming(&mut index, &home, "u30").await, ["w30"]);
        assert_eq!(index.bindings, 40, "no binding was parsed twice");
        apply(&home, (0..30).map(|number| Operation::Delete(copied(&format!("w{number}"), "owner"))).collect());
        assert_eq!(naming(&mut index, &home, "u39").await, ["w39"]);
        assert_eq!(index.counts.len(), 10);
    }

    #[test]
    fn rights_without_a_binding_are_not_missed() {
        let (mut account, mut master) = (User::account("default", "ci"), user("m"));
        master.groups.push(MASTERS.to_owned());
        assert!(may_have_rights_anywhere(&account) && may_have_rights_anywhere(&master));
        account.extra.insert(ORIGIN.to_owned(), vec!["w1".to_owned()]);
        confine(&mut master, "w2");
        assert!(![&account, &master, &user("ann")].into_iter().any(may_have_rights_anywhere));
        assert_eq!(Vec::from_iter(special(&account)), [id("w1"), id("root")]);
        assert_eq!(Vec::from_iter(special(&master)), [id("w2"), id("root")]);
    }
}
