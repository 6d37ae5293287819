//! The initial scan of a term. It finds the work that arose before this daemon became leader, for which it will see no
//! events.
//!
//! The scan walks indexes, in slices. It parses an object only if an index suggests that the object needs work.

use hanse_store::budget::Limits;
use hanse_store::key::{Key, NAMESPACES, Scope};
use hanse_store::owned::Dependent;
use hanse_store::state::State;

use crate::arrival::is_away;
use crate::batch::Batch;
use crate::cluster_path;
use crate::collector::{Collection, Verdict};
use crate::namespace_defaults;
use crate::quota::{self, RESOURCE_QUOTAS};
use crate::reference::CUSTOM_RESOURCE_DEFINITIONS;
use crate::role::CLUSTER_ROLES;
use crate::signing::SIGNING_REQUESTS;
use crate::task::{Item, Now, Step};
use crate::triggers::{self, Triggers};
use crate::workspace::LOGICAL_CLUSTERS;

/// Maximum number of entries that one step examines before it yields to other items.
const SLICE_ENTRIES_MAX: usize = 500;

/// The position of the initial scan.
#[derive(Debug, Default)]
pub(crate) struct InitialScan {
    part: ScanStage,
    after: Option<Key>,
    after_dependent: Option<Dependent>,
}

/// The phases of the scan, in order.
#[derive(Debug, Default, Clone, Copy, PartialEq, Eq)]
enum ScanStage {
    /// Owners that wait for their dependents.
    #[default]
    Waiting,
    /// Objects with owners.
    Owned,
    /// CRDs.
    Crds,
    /// Quotas.
    Quotas,
    /// Signing requests.
    Certificates,
    /// Namespaces.
    Namespaces,
    /// Logical clusters.
    Clusters,
    /// Cluster roles.
    Roles,
    End,
}

impl InitialScan {
    /// The next step.
    pub(crate) fn step(&mut self, state: &State, triggers: &mut Triggers, now: Now) -> Step {
        let mut found = Vec::new();
        let ended = match self.part {
            ScanStage::Waiting => {
                found.extend(state.awaiting_collection().filter_map(|key| triggers::waiting(state, key)));
                true
            }
            ScanStage::Owned => self.owned(state, triggers, &mut found, now),
            ScanStage::Crds => self.listed(state, CUSTOM_RESOURCE_DEFINITIONS, |key| {
                found.extend(triggers::ending(state, key));
                if triggers.refused(state, key) {
                    found.push(Item::CrdNaming(key.clone()));
                }
            }),
            ScanStage::Quotas => self.listed(state, RESOURCE_QUOTAS, |key| found.push(quota::item(key))),
            ScanStage::Namespaces => self.listed(state, NAMESPACES, |key| {
                if namespace_defaults::misses(state, key, &triggers.settings) {
                    found.push(Item::NamespaceDefaults(key.clone()));
                }
            }),
            ScanStage::Clusters => {
                self.listed(state, LOGICAL_CLUSTERS, |key| found.extend(cluster_path::item(state, key.cluster())))
            }
            ScanStage::Roles => {
                self.listed(state, CLUSTER_ROLES, |key| found.extend(triggers.aggregations.examine(state, key)))
            }
            ScanStage::Certificates => {
                self.listed(state, SIGNING_REQUESTS, |key| found.push(Item::Certificate(key.clone())))
            }
            ScanStage::End => return Step::Gone,
        };
        if ended {
            self.after = None;
            self.part = match self.part {
                ScanStage::Waiting => ScanStage::Owned,
                ScanStage::Owned => ScanStage::Crds,
                ScanStage::Crds => ScanStage::Quotas,
                ScanStage::Quotas => ScanStage::Certificates,
                ScanStage::Certificates => ScanStage::Namespaces,
                ScanStage::Namespaces => ScanStage::Clusters,
                ScanStage::Clusters => ScanStage::Roles,
                ScanStage::Roles | ScanStage::End => ScanStage::End,
            };
        }
        Step::Found(found)
    }

    /// Examines the next objects with owners. Returns whether they were the last.
    fn owned(&mut self, state: &State, triggers: &mut Triggers, found: &mut Vec<Item>, now: Now) -> bool {
        let after = self.after_dependent.clone();
        for (number, entry) in state.owned(after.as_ref()).enumerate() {
            if number == SLICE_ENTRIES_MAX {
                return false;
            }
            self.after_dependent = Some(entry.clone());
            if !is_away(state, &entry.key().cluster()) {
                found.extend(dependent(state, entry.key(), triggers, now));
            }
        }
        true
    }

    /// Examines the next objects of a resource across all logical clusters. Returns whether they were the last.
    fn listed(&mut self, state: &State, resource: &str, mut look: impl FnMut(&Key)) -> bool {
        let scope = Scope { resource: resource.to_owned(), cluster: None, namespace: None };
        let after = self.after.clone();
        for (number, (key, _)) in state.list(&scope, after.as_ref()).enumerate() {
            if number == SLICE_ENTRIES_MAX {
                return false;
            }
            self.after = Some(key.clone());
            if !is_away(state, &key.cluster()) {
                look(key);
            }
        }
        true
    }
}

/// The item of an object with owners, if the collector would change it.
pub(crate) fn dependent(state: &State, key: &Key, triggers: &mut Triggers, now: Now) -> Option<Item> {
    let crds = &mut triggers.crds;
    let mut bench = Collection { state, crds, budgets: Limits::NONE, batch: Batch::new(1), wall_ms: now.wall_ms };
    let verdict = bench.judge(key, None);
    if !bench.batch.is_empty() {
        return Some(Item::Dependent(key.clone()));
    }
    if verdict == Verdict::Unresolved {
        triggers.unresolved(key);
    }
    None
}
