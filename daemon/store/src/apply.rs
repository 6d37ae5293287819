//! Applies one transaction atomically: checks everything that can refuse it, then performs all of its operations or
//! none.
//!
//! Deterministic: the result depends only on the state and the transaction.

use std::mem::discriminant;
use std::sync::Arc;

use bytes::Bytes;
use hanse_base::id::{ClusterId, Epoch};
use hanse_base::mutant::Mutant;
use hanse_tree::batch::NewChange;
use hanse_tree::document::{DocumentId, Merged};
use hanse_tree::documents::{Documents, ROWS_PER_DOCUMENT_MAX};
use hanse_tree::row::Row;
use hanse_tree::tree::Changed;

use crate::format;
use crate::key::{Key, Scope};
use crate::object::Draft;
use crate::roster::MembershipChange;
use crate::state::{Cluster, ROOT, State};
use crate::txn::{Exceeded, Operation, Outcome, Precondition, Refusal, Region, Txn};
use crate::workspace::WORKSPACES;

/// The maximum number of other groups whose documents are stored: a hostile peer must not fill the memory with groups.
pub(crate) const GROUPS_MAX: usize = 1_024;

/// Applies a transaction. Rows of the group's own documents stay pending until [`State::commit`].
///
/// # Panics
/// When an invariant is broken. The daemon must then stop, because its replica can no longer be trusted.
pub(crate) fn apply(state: &mut State, txn: Txn) -> Outcome {
    let before = state.revision();
    state.history.advance(txn.time_ms);
    let outcome = checked(state, txn);
    state.settle_tally();
    match outcome {
        Ok(()) => {
            let last = state.revision();
            let first = if last == before { before } else { before.next() };
            Outcome::Done { first, last }
        }
        Err(refusal) => {
            assert_eq!(state.revision(), before, "what is refused leaves no event");
            Outcome::Refused(refusal)
        }
    }
}

fn checked(state: &mut State, txn: Txn) -> Result<(), Refusal> {
    // The objects of a logical cluster that has left no longer say anything about it.
    state.rehearse(&txn.preconditions).map_err(|refusal| state.departure(&txn).unwrap_or(refusal))?;
    for precondition in &txn.preconditions {
        if let Precondition::WithinBudget(defaults) = precondition {
            state.expect_budget(&txn.operations, defaults)?;
        }
    }
    let plain = |operation: &Operation| matches!(operation, Operation::Put(..) | Operation::Delete(_));
    if txn.operations.iter().all(plain) {
        return state.change_objects(txn.operations);
    }
    if let [Operation::MergeChanges { document, sequence, changes }] = txn.operations.as_slice() {
        return state.merge_changes(document, *sequence, changes);
    }
    if let [Operation::Learn(learned)] = txn.operations.as_slice() {
        return state.learn(learned, txn.time_ms);
    }
    if let [Operation::Salvage(learned)] = txn.operations.as_slice() {
        return state.salvage(learned, (txn.time_ms, txn.time_ms)).map(drop);
    }
    if let [Operation::Adopt(adoption)] = txn.operations.as_slice() {
        return state.adopt(adoption, txn.time_ms);
    }
    if let [Operation::AcceptAdoption(ids)] = txn.operations.as_slice() {
        let changed = state.accept_adoption(ids);
        state.project(changed);
        return Ok(());
    }
    if let [Operation::Handover(handover)] = txn.operations.as_slice() {
        let mut next = state.clone();
        next.hand_over(handover, txn.time_ms)?;
        *state = next;
        return Ok(());
    }
    // A creation checks everything before it changes anything.
    if matches!(txn.operations.as_slice(), [Operation::CreateWorkspace(_)]) {
        return stepwise(state, txn);
    }
    // Later steps build on earlier ones, so not everything can be checked in advance. The steps run on a copy, which is
    // dropped on refusal. Only the parts that the steps touch are copied.
    let mut next = state.clone();
    stepwise(&mut next, txn)?;
    *state = next;
    Ok(())
}

fn stepwise(state: &mut State, txn: Txn) -> Result<(), Refusal> {
    let mut steps = Steps { state, time_ms: txn.time_ms, rows: Vec::new() };
    txn.operations.into_iter().try_for_each(|operation| steps.step(operation))?;
    let Steps { state, rows, .. } = steps;
    for row in rows {
        state.own.put(&row).expect("the row's limits were checked when it was made");
    }
    Ok(())
}

/// A transaction that is being applied step by step.
pub(crate) struct Steps<'a> {
    pub(crate) state: &'a mut State,
    pub(crate) time_ms: u64,
    /// Rows to write to the group's own documents once no step can be refused any more.
    pub(crate) rows: Vec<Row>,
}

impl Steps<'_> {
    fn step(&mut self, operation: Operation) -> Result<(), Refusal> {
        match operation {
            Operation::Put(key, draft) => {
                self.state.may_hold(&key)?;
                self.state.put_object(key, draft)
            }
            Operation::Delete(key) => {
                self.state.may_delete(&key)?;
                self.state.remove_object(&key);
                Ok(())
            }
            Operation::CreateWorkspace(new) => self.create_workspace(new),
            Operation::UpdateWorkspace { id, version, content, deleting } => {
                self.update_workspace(&id, version, content, deleting)
            }
            Operation::MoveWorkspace { id, version, parent, name, reserved } => {
                self.move_workspace(&id, version, parent, name, reserved)
            }
            Operation::FinishWorkspace { id } => self.finish_workspace(&id),
            Operation::ReserveName { parent, name, id } => self.reserve_name(&parent, &name, id),
            Operation::MergeChanges { .. } => Err(malformed("changes of a document stand alone in their transaction")),
            Operation::Stage(stage) => self.stage(stage),
            Operation::Unstage { id } => {
                self.state.staged.remove(&id);
                Ok(())
            }
            Operation::CreateStaged(workspaces) => self.create_staged(workspaces),
            Operation::Revival(revival) => self.revive(revival),
            Operation::Learn(_) | Operation::Salvage(_) => {
                Err(malformed("what is learned stands alone in its transaction"))
            }
            Operation::Adopt(_) | Operation::AcceptAdoption(_) => {
                Err(malformed("an adoption stands alone in its transaction"))
            }
            Operation::Handover(_) => Err(malformed("a step of a move stands alone in its transaction")),
            Operation::Distrust { id, group } => self.distrust(&id, &group),
            Operation::Yield(yielding) => self.give_way(yielding),
            Operation::ForgetTombstones(ids) => self.state.forget_tombstones(&ids),
            Operation::Describe(region) => self.describe(region),
            Operation::FoundRoot(objects) => self.found_root(objects),
            Operation::Membership(change) => self.change_membership(change),
            Operation::RaiseFormat { to, roster } => self.raise_format(to, roster),
        }
    }

    fn describe(&mut self, region: Region) -> Result<(), Refusal> {
        if self.state.region().is_some_and(|known| known.name != region.name || known.founder != region.founder) {
            return Err(malformed("a region's name and its federation's founder never change"));
        }
        self.state.region = Some(Arc::new(region));
        self.state.project_all();
        Ok(())
    }

    fn found_root(&mut self, objects: Vec<(Key, Draft)>) -> Result<(), Refusal> {
        let root = ClusterId::new(ROOT).expect("a constant that follows the grammar");
        if self.state.clusters.contains_key(&root) {
            return Err(Refusal::Exists { what: ROOT.into() });
        }
        if self.state.home_of(&root) != Some(&self.state.group) || self.state.tree.get(&root).is_some() {
            return Err(Refusal::NotHome { cluster: root });
        }
        self.begin_cluster(&root, objects)
    }

    fn change_membership(&mut self, change: MembershipChange) -> Result<(), Refusal> {
        let own = self.state.region().map(|region| region.name.clone());
        let own = own.ok_or_else(|| malformed("a group that has not been told its region has no members"))?;
        if let Some(next) = self.state.membership.changed(&own, change, self.time_ms)? {
            let removes = next.removed_regions().len() > self.state.membership.removed_regions().len();
            self.state.membership = Arc::new(next);
            if removes {
                self.state.follow_all_heirs();
            }
        }
        Ok(())
    }

    fn raise_format(&mut self, to: u8, roster: u64) -> Result<(), Refusal> {
        let current = self.state.membership.roster().map_or(0, |roster| roster.version);
        if current != roster {
            return Err(Refusal::Changed { current });
        }
        let before = self.state.format;
        self.state.format = before.max(to);
        let is_reached = |format| before < format && to >= format;
        if is_reached(format::WITH_OWNERS) {
            self.state.settle_owners();
        }
        if is_reached(format::WITH_ORDERS) || is_reached(format::WITH_TOMBSTONE_EXPIRY) {
            let nodes = self.state.tree.orphans().cloned().collect();
            self.state.project(Changed { nodes, ..Changed::default() });
        }
        if before < format::WITH_MOVES {
            self.state.follow_all_heirs();
        }
        if before < format::WITH_TOMBSTONE_EXPIRY {
            self.state.tally.unsettle_tombstones();
        }
        Ok(())
    }

    /// Creates a logical cluster with its initial objects. A refusal changes nothing.
    pub(crate) fn begin_cluster(&mut self, cluster: &ClusterId, objects: Vec<(Key, Draft)>) -> Result<(), Refusal> {
        for (key, draft) in &objects {
            if key.cluster_str() != cluster.as_str() {
                return Err(malformed("a first object belongs to another logical cluster"));
            }
            not_projected(key)?;
            draft.place().ok_or_else(|| malformed("an object has no place for its revision"))?;
        }
        self.state.clusters.insert(cluster.clone(), Cluster { epoch: Epoch(1), deleting: false });
        objects.into_iter().try_for_each(|(key, draft)| self.state.put_object(key, draft))
    }
}

impl State {
    /// Commits the pending rows to the group's own documents. Returns whether the documents changed. Every replica
    /// calls it once per log entry.
    pub(crate) fn commit(&mut self) -> bool {
        let is_compact = self.format >= format::WITH_COMPACT_DOCUMENTS;
        let changes = if is_compact { self.own.commit_compactly() } else { self.own.commit() };
        self.share_own(&changes);
        std::mem::take(&mut self.restarted) || !changes.is_empty()
    }

    /// Lets the tree's rows point into the changes of this group that have just written them.
    pub(crate) fn share_own(&mut self, changes: &[NewChange]) {
        self.tree.share(changes.iter().flat_map(|change| self.own.rows_of(&change.document, change.sequence)));
    }

    /// Checks the preconditions against this state. A dry run calls this instead of submitting the transaction.
    ///
    /// # Errors
    /// The refusal that a transaction with these preconditions would get.
    pub fn rehearse(&self, preconditions: &[Precondition]) -> Result<(), Refusal> {
        preconditions.iter().try_for_each(|precondition| {
            self.expect(precondition).map_err(|refusal| self.with_whole_quota(refusal, precondition, preconditions))
        })
    }

    /// Returns the state that the transaction would produce. For dry runs of transactions whose operations can be
    /// refused, too.
    ///
    /// # Errors
    /// The refusal that the transaction would get.
    pub fn rehearsed(&self, txn: Txn) -> Result<Self, Refusal> {
        let mut next = self.clone();
        checked(&mut next, txn)?;
        next.settle_tally();
        Ok(next)
    }

    fn expect(&self, precondition: &Precondition) -> Result<(), Refusal> {
        match precondition {
            Precondition::Absent(key) => match self.get(key) {
                Some(_) if Mutant::AbsenceSkipped.lives() => Ok(()),
                Some(_) => Err(Refusal::Exists { what: format!("{key:?}") }),
                None => Ok(()),
            },
            Precondition::At(key, revision) => match self.get(key) {
                None => Err(Refusal::Missing { what: format!("{key:?}") }),
                Some(object) if object.revision() != *revision && !Mutant::PreconditionSkipped.lives() => {
                    Err(Refusal::Changed { current: object.revision().0 })
                }
                Some(_) => Ok(()),
            },
            Precondition::Live(key) => match self.get(key) {
                None => Err(Refusal::Missing { what: format!("{key:?}") }),
                Some(object) if object.deleting() => Err(Refusal::Deleting { what: format!("{key:?}") }),
                Some(_) => Ok(()),
            },
            Precondition::ClusterLive(id) => match self.cluster(id) {
                Some(cluster) if cluster.deleting => Err(Refusal::Deleting { what: id.to_string() }),
                _ => self.expect_home(id),
            },
            Precondition::ClusterHome(id) => self.expect_home(id),
            Precondition::NamespaceEmpty(cluster, namespace) => {
                match self.namespace_content(cluster, namespace, None).next().map(Key::resource) {
                    Some(resource) => Err(Refusal::NotEmpty { what: format!("{namespace} ({resource})") }),
                    None => Ok(()),
                }
            }
            Precondition::CountBelow { quota, .. } | Precondition::ClusterCountBelow { quota, .. } => {
                match self.exceeded(precondition) {
                    Some(exceeded) => Err(Refusal::OverQuota { quota: quota.clone(), exceeded: vec![exceeded] }),
                    None => Ok(()),
                }
            }
            Precondition::ResourceUnchanged { cluster, resource, since } => {
                let current = self.last_change(cluster, resource);
                if current > *since { Err(Refusal::Changed { current: current.0 }) } else { Ok(()) }
            }
            Precondition::ResourceEmpty { cluster, resource } => {
                let scope = Scope { resource: resource.clone(), cluster: Some(cluster.clone()), namespace: None };
                match self.count(&scope) {
                    0 => Ok(()),
                    number => Err(Refusal::NotEmpty { what: format!("{resource} ({number})") }),
                }
            }
            Precondition::WithinBudget(_) => Ok(()),
            Precondition::Staged(id, objects) => match self.staged(id) {
                held if held == *objects => Ok(()),
                held => {
                    let what = format!("a part of what {id} is restored from ({held} of {objects} objects wait)");
                    Err(Refusal::Missing { what })
                }
            },
        }
    }

    /// The quota item that one more object would exceed. `None` if there is none, or if the precondition is no quota.
    fn exceeded(&self, precondition: &Precondition) -> Option<Exceeded> {
        let (cluster, namespace, resource, limit, item) = match precondition {
            Precondition::CountBelow { cluster, namespace, resource, limit, item, .. } => {
                (cluster, Some(namespace.clone()), resource, *limit, item)
            }
            Precondition::ClusterCountBelow { cluster, resource, limit, item, .. } => {
                (cluster, None, resource, *limit, item)
            }
            _ => return None,
        };
        let used = self.count(&Scope { resource: resource.clone(), cluster: Some(cluster.clone()), namespace });
        (used >= limit).then(|| Exceeded { item: item.clone(), used, limit })
    }

    /// Extends a quota refusal to all exceeded items of the same quota. A namespace's quota and the workspace's may have
    /// the same name.
    fn with_whole_quota(&self, refusal: Refusal, failed: &Precondition, preconditions: &[Precondition]) -> Refusal {
        let Refusal::OverQuota { quota, .. } = refusal else { return refusal };
        let same = preconditions.iter().filter(|other| match other {
            Precondition::CountBelow { quota: name, .. } | Precondition::ClusterCountBelow { quota: name, .. } => {
                *name == quota && discriminant(*other) == discriminant(failed)
            }
            _ => false,
        });
        let mut exceeded: Vec<Exceeded> = same.filter_map(|precondition| self.exceeded(precondition)).collect();
        exceeded.sort();
        exceeded.dedup();
        Refusal::OverQuota { quota, exceeded }
    }

    fn expect_home(&self, id: &ClusterId) -> Result<(), Refusal> {
        if self.is_home(id.as_str()) { Ok(()) } else { Err(Refusal::NotHome { cluster: id.clone() }) }
    }

    /// Checks that an object may be stored at the key: its logical cluster is at home here, and the key is not that of
    /// a projected Workspace.
    fn may_hold(&self, key: &Key) -> Result<(), Refusal> {
        not_projected(key)?;
        if self.is_home(key.cluster_str()) { Ok(()) } else { Err(Refusal::NotHome { cluster: key.cluster() }) }
    }

    fn may_delete(&self, key: &Key) -> Result<(), Refusal> {
        not_projected(key)?;
        self.elsewhere(key).map_or(Ok(()), Err)
    }

    /// Applies the common transaction, which has only puts and deletes. Validates all operations first, so the state
    /// need not be copied.
    fn change_objects(&mut self, operations: Vec<Operation>) -> Result<(), Refusal> {
        for operation in &operations {
            match operation {
                Operation::Put(key, draft) => {
                    self.may_hold(key)?;
                    draft.place().ok_or_else(|| malformed("an object has no place for its revision"))?;
                }
                Operation::Delete(key) => self.may_delete(key)?,
                _ => return Err(malformed("the operation is not one on an object")),
            }
        }
        for operation in operations {
            match operation {
                Operation::Put(key, draft) => self.put_object(key, draft).expect("the draft was looked at before"),
                Operation::Delete(key) => self.remove_object(&key),
                _ => {}
            }
        }
        Ok(())
    }

    /// Merges changes of another group's tree document.
    fn merge_changes(&mut self, document: &DocumentId, first: u64, changes: &[Bytes]) -> Result<(), Refusal> {
        let group = &document.group;
        if *group == self.group {
            return Err(malformed("the document is this group's own"));
        }
        // A merge can still be under way at a region's removal. Its rows would be stranded after the adoption.
        if self.format >= format::WITH_ADOPTION && self.is_removed(group) {
            return Ok(());
        }
        let held = self.others.get(group).cloned();
        if held.is_none() && self.others.len() >= GROUPS_MAX {
            return Err(malformed("there are too many groups"));
        }
        let mut documents = held.unwrap_or_else(|| Documents::new(group.clone(), ROWS_PER_DOCUMENT_MAX));
        let mut merged = Vec::new();
        for (sequence, change) in (first..).zip(changes) {
            let before = (self.format < format::WITH_MOVES).then(|| documents.clone());
            match documents.merge(document, sequence, change) {
                // A replica of an older version cannot read such a row, and all replicas must agree.
                Ok(step) if before.is_some() && step.rows.iter().any(|row| row.custody.is_some()) => {
                    if sequence == first {
                        return Err(malformed("a workspace has moved, and this region's upgrade is not finalized"));
                    }
                    documents = before.unwrap_or(documents);
                    break;
                }
                Ok(step) => merged.push(step),
                Err(error) if sequence == first => return Err(Refusal::Malformed { why: error.to_string() }),
                Err(_) => break,
            }
        }
        let held: Vec<_> = (first..).take(merged.len()).flat_map(|at| documents.rows_of(document, at)).collect();
        self.others.insert(group.clone(), documents);
        let mut all = Changed::default();
        if Mutant::MergeSkips.lives() && merged.len() > 1 {
            merged.pop();
        }
        for Merged { mut rows, removed } in merged {
            for id in &removed {
                self.ignored.remove(&(group.clone(), id.clone()));
            }
            let ignored = rows.extract_if(.., |row| !self.accept_row(group, row));
            let mut contested: Vec<ClusterId> = ignored.map(|row| row.id).collect();
            contested.extend(rows.iter().filter(|row| row.heir().is_some()).map(|row| row.id.clone()));
            for row in &rows {
                if let Some(placement) = row.placements.last() {
                    self.reservations.fulfil(&placement.parent, &placement.name, &row.id);
                }
            }
            for id in &removed {
                all.merge(self.remove_row(group, id));
            }
            all.merge(self.tree.put_all(rows.into_iter().map(|row| (group.clone(), row))));
            all.merge(self.accept_adoption(&contested));
        }
        self.tree.share(held);
        self.project(all);
        Ok(())
    }
}

fn not_projected(key: &Key) -> Result<(), Refusal> {
    if key.resource() == WORKSPACES {
        return Err(malformed("a Workspace object is changed through its row"));
    }
    Ok(())
}

pub(crate) fn malformed(why: &str) -> Refusal {
    Refusal::Malformed { why: why.into() }
}
