//! The work queue of one leadership term: tracks pending work and past attempts, and plans transactions. Pure: states,
//! times and transaction results go in, transactions come out.
//!
//! The queue's memory may be lost at any time. A new queue finds the same work in the state. It only forgets which
//! items cannot make progress until something changes.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use hanse_base::id::{ClusterId, Revision};
use hanse_store::event_kind::EventKind;
use hanse_store::history::Event;
use hanse_store::key::{Key, NAMESPACES};
use hanse_store::state::State;
use hanse_store::transit::Transit;
use hanse_store::txn::{Operation, Outcome, Txn};
use hanse_store::workspace::WORKSPACES;

use crate::arrival::{self, is_away};
use crate::batch::BATCH_OPERATIONS_MAX;
use crate::certificate;
use crate::collector::{self, DeletedOwner};
use crate::expiry::Expiry;
use crate::initial_scan::InitialScan;
use crate::namespace;
use crate::reference::instances;
use crate::settings::Settings;
use crate::signing::SigningScan;
use crate::task::{Item, Now, Stage, Step, Task};
use crate::triggers::Triggers;
use crate::workspace;
use crate::{cluster_path, crd, crd_naming, namespace_defaults, quota, role, staged};

/// A transaction and its work item. The entries of one plan are for different items and can be submitted concurrently.
#[derive(Debug, Clone)]
pub struct Work {
    /// The work item, to be passed to [`WorkQueue::record_result`].
    pub item: Item,
    /// The transaction.
    pub txn: Txn,
}

/// The result of submitting a transaction.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum SubmitResult {
    /// It was applied, or refused.
    Outcome(Outcome),
    /// The transaction exceeds the group's size limit.
    TooLarge,
    /// The group has no disk space or memory for it. Only this item waits, because others may make room.
    NoRoom,
    /// The outcome is unknown: the transaction may still be applied.
    None,
}

/// The work queue of one group.
#[derive(Debug, Default)]
pub struct WorkQueue {
    /// All events up to this revision have been processed.
    seen: Option<Revision>,
    tasks: BTreeMap<Item, Task>,
    /// Runnable items, ordered by due time: exactly the tasks at [`Stage::Ready`].
    ready: BTreeSet<(Duration, Item)>,
    /// Revision ranges of this queue's transactions whose events are not processed yet. These events do not requeue the
    /// item that caused them.
    own: Vec<(Revision, Revision, Item)>,
    expiry: Expiry,
    signing: SigningScan,
    initial_scan: InitialScan,
    triggers: Triggers,
    /// Whether the group is short of disk space or memory, and so may refuse a transaction that grows its state.
    pub(crate) is_short: bool,
}

impl WorkQueue {
    /// Creates the work queue for a new term.
    #[must_use]
    pub fn new(settings: Settings) -> Self {
        Self { triggers: Triggers::new(settings), ..Self::default() }
    }

    /// The number of items that are runnable or waiting.
    #[must_use]
    pub fn waiting(&self) -> usize {
        self.tasks.len()
    }

    /// Enqueues work for the events since the last call. Parses objects only to check namespace defaults and cluster
    /// paths.
    pub fn observe(&mut self, state: &State, now: Now) {
        let mut calls = BTreeSet::new();
        let ending = state.ending_namespaces().next().is_some() || state.ending_clusters().next().is_some();
        let transits = Transit::scope();
        let unseen = self.seen.and_then(|seen| state.events_after(seen).ok());
        let has_new_steps = unseen.is_none_or(|mut events| events.any(|event| transits.contains(&event.key)));
        let has_moves = has_new_steps || state.count(&transits) > 0;
        match self.seen.map(|seen| state.events_after(seen)) {
            Some(Ok(events)) => {
                for event in events {
                    // A Workspace object is stored in its parent, but tells of the child.
                    if has_moves && event.key.resource() != WORKSPACES {
                        let id = event.key.cluster();
                        if is_away(state, &id) {
                            continue;
                        }
                        if arrival::has_arrived_since(state, &id, event.revision) {
                            calls.insert(Item::Arrival(id));
                            continue;
                        }
                    }
                    let triggered = self.triggers.items(state, event);
                    let not_own = |item: &Item| !self.is_own(event.revision, item);
                    if ending {
                        calls.extend(touched(state, event).filter(not_own));
                    }
                    calls.extend(triggered.into_iter().filter(not_own));
                }
            }
            // The first call, or one so late that the history window no longer holds the events in between.
            _ => {
                calls.extend(all(state));
                self.initial_scan = InitialScan::default();
                calls.insert(Item::InitialScan);
            }
        }
        if has_new_steps {
            self.drop_departed(state);
        }
        if !ending {
            // No namespace or logical cluster is being deleted any more: drop their tasks.
            let stays = |item: &Item| !matches!(item, Item::Cluster(_) | Item::Namespace(_));
            self.tasks.retain(|item, _| stays(item));
            self.ready.retain(|(_, item)| stays(item));
        }
        let revision = state.revision();
        self.seen = Some(revision);
        self.own.retain(|(_, last, _)| *last > revision);
        for item in calls {
            self.call(state, item, now);
        }
        if state.doomed().next().is_some() && !self.tasks.contains_key(&Item::CascadingDeletion) {
            self.open(Item::CascadingDeletion, now.monotonic);
        }
        if Expiry::is_needed(state) && !self.tasks.contains_key(&Item::Expiry) {
            self.open(Item::Expiry, now.monotonic);
        }
        if SigningScan::is_needed(state) && !self.tasks.contains_key(&Item::Signing) {
            self.open(Item::Signing, now.monotonic);
        }
        if staged::is_needed(state) && !self.tasks.contains_key(&Item::Staged) {
            self.open(Item::Staged, now.monotonic);
        }
    }

    /// Plans the next transactions, at most [`PARALLEL_MAX`]. If the result is empty, [`WorkQueue::due`] says when to
    /// plan again.
    pub fn plan(&mut self, state: &State, now: Now) -> Vec<Work> {
        let mut work = Vec::new();
        for _ in 0..TURNS_MAX {
            if work.len() == PARALLEL_MAX || self.ready.first().is_none_or(|(due, _)| *due > now.monotonic) {
                break;
            }
            let Some((_, item)) = self.ready.pop_first() else { break };
            let Some(task) = self.tasks.get_mut(&item) else { continue };
            let budgets = self.triggers.settings.budgets;
            let step = match &item {
                Item::CascadingDeletion => workspace::begin(state, task, now),
                Item::Cluster(id) => workspace::step(state, id, task, now),
                Item::Namespace(key) => namespace::step(state, key, task, now),
                Item::Expiry => self.expiry.step(state, task, now),
                Item::InitialScan if self.ready.len() > READY_MAX => Step::Later(CROWDED_PAUSE),
                Item::InitialScan => self.initial_scan.step(state, &mut self.triggers, now),
                Item::Arrival(_) if self.ready.len() > READY_MAX + self.triggers.arrivals => Step::Later(CROWDED_PAUSE),
                Item::Arrival(id) => arrival::step(state, id, &mut self.triggers, task, now),
                Item::Crd(key) => crd::step(state, key, task, now),
                Item::CrdNaming(key) => crd_naming::step(state, &mut self.triggers.names, key, task, now),
                Item::Quotas(cluster, namespace) => quota::step(state, (cluster, namespace), task, now),
                Item::NamespaceDefaults(key) => {
                    namespace_defaults::step(state, key, &self.triggers.settings, task, now)
                }
                Item::ClusterPath(id) => cluster_path::step(state, id, task, now),
                Item::Roles(cluster) => role::step(state, cluster, &self.triggers.settings, self.is_short, task, now),
                Item::RoleRetry => {
                    self.retry_roles(state, now);
                    continue;
                }
                Item::Certificate(key) => certificate::step(state, key, &self.triggers.settings, task, now),
                Item::Signing => self.signing.step(state, task, now),
                Item::Staged => staged::step(state, now),
                Item::Abandoned { cluster, namespace, uid } => {
                    let gone = DeletedOwner { namespace, uid };
                    collector::abandoned(state, &mut self.triggers.crds, budgets, cluster, gone, task, now)
                }
                Item::Waiting { key, .. } => {
                    collector::waiting(state, &mut self.triggers.crds, budgets, key, task, now)
                }
                Item::Dependent(key) => {
                    let (step, unresolved) =
                        collector::dependent(state, &mut self.triggers.crds, budgets, key, task, now);
                    if unresolved {
                        self.triggers.unresolved(key);
                    }
                    step
                }
            };
            if let Step::Found(items) = step {
                items.into_iter().for_each(|found| self.call(state, found, now));
                // Pause the scan, so that other items and other async tasks can run.
                self.ready.insert((now.monotonic + SCAN_PAUSE, item));
                continue;
            }
            if let Some(txn) = self.record_step(&item, step, now) {
                work.push(Work { item, txn });
            }
        }
        work
    }

    /// The time at which to plan again if nothing changes before. `None` means not before the state changes.
    #[must_use]
    pub fn due(&self) -> Option<Duration> {
        self.ready.first().map(|(due, _)| *due)
    }

    /// Records the result of a transaction and requeues its item, with back-off after a refusal.
    pub fn record_result(&mut self, item: Item, response: &SubmitResult, now: Now) {
        let Some(task) = self.tasks.get_mut(&item) else { return };
        let events = task.stage == Stage::Submitted { events: true };
        task.stage = Stage::Ready;
        let wait = match response {
            SubmitResult::Outcome(Outcome::Done { first, last }) => {
                task.refusals = 0;
                task.operations_max = (task.operations_max * 2).min(BATCH_OPERATIONS_MAX);
                if events {
                    self.own.push((*first, *last, item.clone()));
                }
                Duration::ZERO
            }
            SubmitResult::Outcome(Outcome::Refused(_)) | SubmitResult::TooLarge => {
                tracing::debug!(?item, ?response, "a transaction was decided on something that has changed since");
                task.refusals = task.refusals.saturating_add(1);
                task.operations_max = (task.operations_max / 2).max(1);
                task.restart();
                REFUSAL_PAUSE_MIN.saturating_mul(1 << task.refusals.min(16)).min(REFUSAL_PAUSE_MAX)
            }
            SubmitResult::NoRoom => {
                task.restart();
                NO_ROOM_PAUSE
            }
            SubmitResult::None => {
                task.restart();
                Duration::ZERO
            }
        };
        self.ready.insert((now.monotonic + wait, item));
    }

    /// Whether the item's own transaction caused the event at this revision.
    fn is_own(&self, revision: Revision, item: &Item) -> bool {
        self.own.iter().any(|(first, last, own)| (*first..=*last).contains(&revision) && own == item)
    }

    /// Drops the tasks of the logical clusters that have left.
    fn drop_departed(&mut self, state: &State) {
        let has_left = |id: ClusterId| state.cluster(&id).is_none() && !id.as_str().starts_with("system:");
        let departed: Vec<Item> =
            self.tasks.keys().filter(|item| item.cluster().is_some_and(has_left)).cloned().collect();
        for item in &departed {
            self.tasks.remove(item);
            self.triggers.closed(item);
        }
        self.ready.retain(|(_, item)| self.tasks.contains_key(item));
        self.triggers.keep_at_home(state);
    }

    /// Enqueues an item because something relevant to it has changed, unless its logical cluster is away.
    fn call(&mut self, state: &State, item: Item, now: Now) {
        if item.cluster().is_some_and(|id| is_away(state, &id)) {
            return;
        }
        let Some(task) = self.tasks.get_mut(&item) else { return self.open(item, now.monotonic) };
        match task.stage {
            Stage::Resting { until } => {
                task.stage = Stage::Ready;
                task.restart();
                let due = if is_empty(state, &item) { now.monotonic } else { until.max(now.monotonic) };
                self.ready.insert((due, item));
            }
            Stage::Ready | Stage::Submitted { .. } => task.changed = true,
        }
    }

    /// Enqueues the roles that wait for room in a budget. They share one timer, so that they do not count as runnable.
    fn retry_roles(&mut self, state: &State, now: Now) {
        self.tasks.remove(&Item::RoleRetry);
        let waiting: Vec<Item> = self.tasks.keys().filter(|item| matches!(item, Item::Roles(_))).cloned().collect();
        for item in waiting {
            self.call(state, item, now);
        }
    }

    fn open(&mut self, item: Item, due: Duration) {
        self.triggers.opened(&item);
        self.tasks.insert(item.clone(), Task::new());
        self.ready.insert((due, item));
    }

    /// Records the result of a step, and returns its transaction if it has one.
    fn record_step(&mut self, item: &Item, step: Step, now: Now) -> Option<Txn> {
        let task = self.tasks.get_mut(item)?;
        match step {
            Step::Submit(txn) => {
                let certain = |operation: &Operation| matches!(operation, Operation::Put(..) | Operation::Delete(_));
                task.stage = Stage::Submitted { events: txn.operations.iter().any(certain) };
                return Some(txn);
            }
            Step::Again | Step::Found(_) => drop(self.ready.insert((now.monotonic, item.clone()))),
            Step::Later(wait) => drop(self.ready.insert((now.monotonic + wait, item.clone()))),
            Step::Rest => {
                let looked_at = task.sweep.looked_at().max(task.walk.looked_at());
                let least = if matches!(item, Item::Quotas(..)) { QUOTA_REST_MIN } else { REST_MIN };
                let until = now.monotonic + Duration::from_millis(looked_at).clamp(least, REST_MAX);
                if std::mem::take(&mut task.changed) {
                    task.restart();
                    self.ready.insert((until, item.clone()));
                } else {
                    task.stage = Stage::Resting { until };
                }
                if matches!(item, Item::Roles(_)) && !self.tasks.contains_key(&Item::RoleRetry) {
                    self.open(Item::RoleRetry, now.monotonic + REST_MAX);
                }
            }
            // A change since the step found nothing to do may have created new work.
            Step::Gone if std::mem::take(&mut task.changed) => {
                task.restart();
                self.ready.insert((now.monotonic, item.clone()));
            }
            Step::Gone => {
                self.tasks.remove(item);
                self.triggers.closed(item);
            }
        }
        None
    }

    /// Checks the invariants between `tasks` and `ready`.
    ///
    /// # Panics
    /// An invariant does not hold.
    pub fn check(&self) {
        let ready: BTreeSet<&Item> = self.ready.iter().map(|(_, item)| item).collect();
        assert_eq!(ready.len(), self.ready.len(), "an item waits once");
        for (item, task) in &self.tasks {
            assert_eq!(ready.contains(item), task.stage == Stage::Ready, "{item:?} waits for its turn");
        }
        assert!(ready.iter().all(|item| self.tasks.contains_key(*item)), "only tasks wait");
    }
}

/// The items of all namespaces and logical clusters that are being deleted.
fn all(state: &State) -> impl Iterator<Item = Item> {
    let namespaces = state.ending_namespaces().cloned().map(Item::Namespace);
    namespaces.chain(state.ending_clusters().cloned().map(Item::Cluster))
}

/// Maps a store event to the items of the terminating namespaces and logical clusters that it affects.
fn touched(state: &State, event: &Event) -> impl Iterator<Item = Item> {
    let key = &event.key;
    let cluster = key.cluster();
    let ending = |id: &ClusterId| state.cluster(id).is_some_and(|cluster| cluster.deleting);
    let namespace = match key.namespace() {
        "" if key.resource() == NAMESPACES => Some(key.clone()),
        "" => None,
        name => Key::new(NAMESPACES, &cluster, "", name).ok(),
    };
    let gone = event.kind == EventKind::Deleted && key.resource() == NAMESPACES;
    let goes = |namespace: &Key| state.get(namespace).is_some_and(|object| object.deleting());
    let namespace = namespace.filter(|namespace| gone || goes(namespace));
    let row = (key.resource() == WORKSPACES).then(|| state.workspace_row(key)).flatten();
    let behind = row.map(|(id, _)| id).filter(ending);
    let within = Some(cluster).filter(ending);
    let clusters = within.into_iter().chain(behind).map(Item::Cluster);
    namespace.map(Item::Namespace).into_iter().chain(clusters)
}

/// Whether an item has no content left, so that it can be finalized at once.
fn is_empty(state: &State, item: &Item) -> bool {
    match item {
        Item::Namespace(key) => state.namespace_content(&key.cluster(), key.name(), None).next().is_none(),
        Item::Cluster(id) => state.cluster_content(id, None).next().is_none(),
        Item::Crd(key) => state.count(&instances(key)) == 0,
        Item::Waiting { key, uid } => state.dependents(&key.cluster(), uid, None).next().is_none(),
        _ => false,
    }
}

/// Maximum number of transactions in flight, each for a different item.
pub const PARALLEL_MAX: usize = 16;
/// Maximum number of steps in one plan, so that planning ends even when few steps submit anything.
const TURNS_MAX: usize = 64;
/// The initial scan and the pass over an arrival pause while more items than this are runnable.
const READY_MAX: usize = 4_096;
/// Pause between two steps of the initial scan.
const SCAN_PAUSE: Duration = Duration::from_millis(1);
/// Pause of the initial scan while more than `READY_MAX` items are runnable.
const CROWDED_PAUSE: Duration = Duration::from_millis(20);
/// After a sweep that could remove nothing, the item rests one millisecond for each object examined, but at least this
/// long. Repeated sweeps therefore use only a small share of a core.
const REST_MIN: Duration = Duration::from_millis(100);
/// Minimum rest of a quota item: limits how often quota status is written while objects are created and deleted.
const QUOTA_REST_MIN: Duration = Duration::from_secs(1);
/// Maximum rest after a sweep.
const REST_MAX: Duration = Duration::from_secs(60);
/// Base of the back-off after a refused transaction. Each consecutive refusal doubles it.
const REFUSAL_PAUSE_MIN: Duration = Duration::from_millis(10);
/// Maximum back-off after a refused transaction.
const REFUSAL_PAUSE_MAX: Duration = Duration::from_secs(30);
/// The pause after [`SubmitResult::NoRoom`]. It does not grow, because the item's next transaction may be a revocation.
const NO_ROOM_PAUSE: Duration = Duration::from_secs(2);

#[cfg(test)]
mod work_queue_test;
