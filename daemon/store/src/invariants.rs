//! Checks the invariants of a [`State`] by rebuilding its indexes.

use std::sync::Arc;

use hanse_tree::documents::Documents;
use hanse_tree::tree::Tree;
use imbl::OrdMap;

use crate::content::Content;
use crate::key::{NAMESPACES, Scope};
use crate::owned::Owned;
use crate::state::{LOGICAL_CLUSTERS_PREFIX, ROOT, State};
use crate::workspace::{WORKSPACES, is_inactive};

impl State {
    /// Checks the state's invariants. For tests: the cost is proportional to the size of the state.
    ///
    /// # Panics
    /// When one is broken.
    pub fn check(&self) {
        self.history.check();
        self.reservations.check();
        assert_eq!(self.membership.sound(), Ok(()), "the rosters are sound");
        self.tree.check();
        self.own.check();
        self.others.values().for_each(Documents::check);
        let (mut content, mut owned) = (Content::default(), Owned::default());
        for (key, object) in &self.objects {
            assert!(object.revision() <= self.revision(), "{key:?} is from the future");
            assert_eq!(object.draft().place(), Some(object.draft().revision_at as usize), "{key:?}");
            let ending = key.resource() == NAMESPACES && object.deleting();
            assert_eq!(self.ending_namespaces.contains(key), ending, "{key:?}");
            assert!(self.has_place_for(key), "{key:?} is not at home here");
            content.add(key, object.size(), object.revision());
            owned.replace(key, None, Some(object));
        }
        self.content.check(&content);
        assert_eq!(Content::of(self.objects.iter()), content, "a load counts the same");
        let descriptions = self.objects.iter().filter(|(key, _)| key.as_bytes().starts_with(LOGICAL_CLUSTERS_PREFIX));
        let inactive = descriptions.filter(|(_, object)| is_inactive(object)).map(|(key, _)| key.cluster());
        assert!(inactive.eq(self.inactive.iter().cloned()), "each inactive logical cluster is known");
        assert_eq!(owned, self.owned, "each owner and each waiting object is known");
        self.check_workspaces();
        self.check_restored();
        self.check_staged();
        let mut counted = self.clone();
        counted.count_budgets();
        counted.index_rows();
        assert_eq!(counted.tally, self.tally, "the use of each subtree is counted");
        assert_eq!((&counted.reported, &counted.budgets), (&self.reported, &self.budgets), "the budgets are known");
        assert_eq!(counted.mounting, self.mounting, "the mounts are known");
        assert_eq!(counted.moved, self.moved, "the moved workspaces are known");
    }

    fn check_workspaces(&self) {
        let mut tree = Tree::new();
        tree.put_all(self.counting(&self.group, self.own.rows()));
        for (group, documents) in &self.others {
            assert_ne!(*group, self.group);
            tree.put_all(self.counting(group, documents.rows()));
        }
        assert_eq!(tree, self.tree, "the tree is that of the documents' rows");
        let placed: OrdMap<_, _> =
            self.tree.iter().filter_map(|(id, node)| Some((id.clone(), self.place(node)?))).collect();
        assert_eq!(placed, self.shown, "each node with a parent is shown");
        assert!(self.shown.values().all(|key| self.objects.contains_key(key)));
        let workspaces = Scope { resource: WORKSPACES.into(), cluster: None, namespace: None };
        assert_eq!(self.count(&workspaces), self.shown.len() as u64, "there is no other Workspace object");
        for (id, cluster) in &self.clusters {
            assert_eq!(self.ending_clusters.contains(id), cluster.deleting);
            let row = self.own.get(id);
            assert!(row.map_or(id.as_str() == ROOT, |row| !row.deleted && row.heir().is_none()), "{id} has a row");
            assert!(self.counts(&self.group, id), "{id} is served by its owner");
            assert_eq!(self.doomed.contains(id), !cluster.deleting && self.goes_with_parent(id), "{id}");
        }
        let orders = self.tree.iter().filter_map(|(id, _)| Some((id.clone(), Arc::new(self.order_in_row(id)?))));
        assert_eq!(self.orders, orders.collect::<OrdMap<_, _>>(), "the orders are those of the rows");
        assert!(self.ending_clusters.iter().chain(&self.doomed).all(|id| self.clusters.contains_key(id)));
    }
}
