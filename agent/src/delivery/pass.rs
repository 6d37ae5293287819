//! One turn of one consumer: runs its tasks, namespace by namespace.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use futures_util::{StreamExt, stream};
use serde_json::Value;
use tokio::sync::{Mutex, OnceCell};

use super::api::{Api, Failure};
use super::lock;
use super::order::Report;
use super::queue::Task;
use super::summary::{BindingSummary, NamespaceSummary};
use super::survey::{FOLLOW_UPS, LAST_ROUND};
use super::syncer::{Region, Syncer};
use crate::kubeconfig::items;

/// The most orders of one pass that are worked on at a time.
const ORDERS_MAX: usize = 8;

/// Why an order does not arrive now.
#[derive(Debug, Clone, thiserror::Error)]
pub(super) enum Stop {
    /// It would fail again as it is. The user gets the message.
    #[error("{message}")]
    Refused {
        reason: &'static str,
        message: String,
        causes: Vec<Value>,
        /// Whether the cluster has said 403.
        is_forbidden: bool,
    },
    /// Worth another attempt.
    #[error(transparent)]
    Failed(#[from] Failure),
}

impl Stop {
    pub(super) fn refused(reason: &'static str, message: String) -> Self {
        Self::Refused { reason, message, causes: Vec::new(), is_forbidden: false }
    }

    /// Classifies the failure of a write in the cluster.
    pub(super) fn of_cluster(failure: Failure) -> Self {
        match &failure {
            Failure::Status(code, status) if failure.is_refusal() => {
                let causes = if *code == 422 { items(&status["details"]["causes"]).to_vec() } else { Vec::new() };
                Self::Refused { reason: "Refused", message: failure.to_string(), causes, is_forbidden: *code == 403 }
            }
            _ => Self::Failed(failure),
        }
    }
}

/// A consumer, with its binding as the table has it.
pub(super) struct Pass<'a> {
    pub(super) syncer: &'a Syncer,
    pub(super) consumer: &'a str,
    pub(super) region: Arc<Region>,
    pub(super) binding_name: String,
    pub(super) binding: BindingSummary,
    pub(super) cluster: Api,
    /// Reads are linearizable, and follow the consumer to another region.
    pub(super) workspace: Api,
}

/// The part of a pass that concerns one namespace.
pub(super) struct Visit<'a> {
    pub(super) pass: &'a Pass<'a>,
    /// As the workspace names it.
    pub(super) namespace: &'a str,
    /// The result of [`Visit::settle`].
    pub(super) settled: OnceCell<Result<String, Stop>>,
    /// The service accounts for which this visit has carried all that goes with them.
    pub(super) carried_accounts: Mutex<BTreeSet<String>>,
}

/// Runs the tasks of a consumer, and returns those that have failed.
pub(super) async fn run(syncer: &Syncer, consumer: &str, tasks: &[Task]) -> BTreeSet<Task> {
    let is_released = |binding: &BindingSummary| {
        binding.leaving.as_ref().is_some_and(|own| own.is_released && own.cluster == syncer.consent.cluster)
    };
    if let Some(pass) = Pass::of_binding(syncer, consumer, is_released) {
        let mut failed = BTreeSet::new();
        note(&mut failed, consumer, &Task::Bindings, Box::pin(pass.fenced().depart()).await);
        return failed;
    }
    let Some(pass) = Pass::of(syncer, consumer) else {
        lock(&syncer.carried_events).retain(|(own, _), _| own != consumer);
        lock(&syncer.kubeconfigs).retain(|(own, _), _| own != consumer);
        lock(&syncer.carried_limits).retain(|(own, _), _| own != consumer);
        return BTreeSet::new();
    };
    if !pass.region.is_filled() {
        return tasks.iter().cloned().collect();
    }
    let pass = pass.fenced();
    let (mut failed, mut by_namespace) = (BTreeSet::new(), BTreeMap::<&str, Vec<&Task>>::new());
    for task in tasks {
        match task {
            Task::Bindings => note(&mut failed, consumer, task, Box::pin(pass.serve_bindings()).await),
            Task::Workspace => pass.enqueue_namespaces(),
            Task::Namespace(namespace) => pass.visit(namespace).enqueue_orders(),
            Task::Order { namespace, .. } | Task::Survey { namespace, .. } => {
                by_namespace.entry(namespace).or_default().push(task);
            }
        }
    }
    for (namespace, tasks) in by_namespace {
        Box::pin(pass.visit(namespace).run(&tasks, &mut failed)).await;
    }
    note(&mut failed, consumer, &Task::Bindings, Box::pin(pass.release_old_cluster()).await);
    failed
}

fn note(failed: &mut BTreeSet<Task>, consumer: &str, task: &Task, result: Result<(), impl std::fmt::Display>) {
    if let Err(why) = result {
        tracing::debug!("{task:?} of {consumer} is tried again: {why}");
        failed.insert(task.clone());
    }
}

impl<'a> Pass<'a> {
    /// `None` unless the consumer has a binding that has chosen this cluster.
    pub(super) fn of(syncer: &'a Syncer, consumer: &'a str) -> Option<Self> {
        Self::of_binding(syncer, consumer, |binding| binding.cluster.as_ref() == Some(&syncer.consent.cluster))
    }

    fn fenced(self) -> Self {
        let tenure = &self.syncer.tenure;
        Self { cluster: self.cluster.fenced(tenure), workspace: self.workspace.fenced(tenure), ..self }
    }

    fn of_binding(syncer: &'a Syncer, consumer: &'a str, is_meant: impl Fn(&BindingSummary) -> bool) -> Option<Self> {
        let region = syncer.home(consumer)?;
        let own = region.bindings.within(consumer, "", "").into_iter();
        let own = own.filter(|(_, binding)| is_meant(binding));
        let (binding_name, binding) = own.max_by_key(|(_, binding)| binding.resources.len())?;
        let workspace = region.api.below(&format!("/clusters/{consumer}"));
        Some(Self { syncer, consumer, region, binding_name, binding, cluster: syncer.cluster.clone(), workspace })
    }

    pub(super) fn visit(&'a self, namespace: &'a str) -> Visit<'a> {
        Visit { pass: self, namespace, settled: OnceCell::new(), carried_accounts: Mutex::default() }
    }

    /// Whether the binding serves a kind of the consent. The tables also have the orders of another binding that has
    /// the same identity.
    pub(super) fn serves(&self, kind: usize) -> bool {
        self.binding.resources.contains(&self.syncer.consent.orders[kind].name())
    }

    /// The keys of the other exports that use a namespace.
    pub(super) fn other_exports<'b>(&self, namespace: &'b NamespaceSummary, own: &BindingSummary) -> Vec<&'b str> {
        let others = namespace.bindings.iter().filter(|(key, uid)| **key != self.syncer.key && !own.stands_for(uid));
        others.map(|(key, _)| key.as_str()).collect()
    }

    /// Whether the consumer has accepted the claim on a resource of the core group.
    pub(super) fn may_use(&self, plural: &str) -> bool {
        self.binding.claims.contains_key(plural)
    }

    /// Whether an object of a resource that the agent does not find is really absent, and not hidden by a selector.
    pub(super) fn sees_all(&self, plural: &str) -> bool {
        self.binding.claims.get(plural) == Some(&true)
    }

    fn enqueue_namespaces(&self) {
        let recorded = self.binding.record.iter().flat_map(|record| record.delivered.keys().cloned());
        let all: BTreeSet<String> =
            self.region.orders.iter().flat_map(|own| own.namespaces(self.consumer)).chain(recorded).collect();
        for namespace in all {
            self.syncer.queue.add(self.consumer, Task::Namespace(namespace.clone()));
            self.syncer.queue.add(self.consumer, Task::Survey { namespace, round: LAST_ROUND });
        }
    }
}

impl Visit<'_> {
    fn enqueue_orders(&self) {
        let Pass { syncer, consumer, region, .. } = self.pass;
        for (kind, table) in region.orders.iter().enumerate().filter(|(kind, _)| self.pass.serves(*kind)) {
            for (name, _) in table.within(consumer, self.namespace, "") {
                self.keep_sweeping();
                if !self.agrees(kind, &name) {
                    syncer.queue.add(
                        consumer,
                        Task::Order { namespace: self.namespace.to_owned(), kind, name, is_forced: false },
                    );
                }
            }
        }
    }

    fn keep_sweeping(&self) {
        lock(&self.pass.syncer.unswept).insert((self.pass.consumer.to_owned(), self.namespace.to_owned()));
    }

    /// Brings products up before the status, so that a user who has waited for `Ready` finds them.
    async fn run(&self, tasks: &[&Task], failed: &mut BTreeSet<Task>) {
        let Pass { syncer, consumer, .. } = self.pass;
        let mut orders = BTreeMap::new();
        for &task in tasks {
            // A forced task sorts after the other one of its order, and replaces it.
            if let Task::Order { kind, name, is_forced, .. } = task
                && self.pass.serves(*kind)
                && (*is_forced || !self.agrees(*kind, name) && !orders.contains_key(&(*kind, name)))
            {
                orders.insert((*kind, name), (task, *is_forced));
            }
        }
        let mut reports: Vec<(&Task, Report)> = Vec::new();
        let deliveries: Vec<_> =
            orders
                .into_iter()
                .map(|((kind, name), (task, is_forced))| async move {
                    (task, self.deliver(kind, name, task, is_forced).await)
                })
                .collect();
        for (task, result) in stream::iter(deliveries).buffer_unordered(ORDERS_MAX).collect::<Vec<_>>().await {
            self.keep_sweeping();
            note(failed, consumer, task, result.map(|report| reports.extend(report.map(|report| (task, report)))));
        }
        let round = |task: &&Task| if let Task::Survey { round, .. } = task { Some(*round) } else { None };
        let (round, is_news) = (tasks.iter().filter_map(round).min(), reports.iter().any(|(_, report)| report.is_news));
        if round.is_some() || reports.iter().any(|(_, report)| report.needs_survey) {
            let copies: Vec<_> =
                reports.iter().filter_map(|(_, report)| Some((report.kind, report.copy.as_ref()?))).collect();
            let surveyed = Box::pin(self.survey(&copies, round.is_some())).await;
            let surveys = tasks.iter().filter(|task| matches!(task, Task::Survey { .. }));
            surveys.for_each(|task| note(failed, consumer, task, surveyed.clone()));
        }
        let writes: Vec<_> =
            reports.iter().map(|(task, report)| async move { (*task, self.report(report).await) }).collect();
        for (task, result) in stream::iter(writes).buffer_unordered(ORDERS_MAX).collect::<Vec<_>>().await {
            note(failed, consumer, task, result);
        }
        if tasks.iter().any(|task| failed.contains(task) && syncer.queue.failures(consumer, task) > 0) {
            self.restore_rights().await;
        }
        if let Some((round, delay)) = round
            .filter(|_| !is_news)
            .or(is_news.then_some(0))
            .and_then(|round| Some((round + 1, FOLLOW_UPS.get(round)?)))
        {
            syncer.queue.add_after(consumer, Task::Survey { namespace: self.namespace.to_owned(), round }, *delay);
        }
    }
}
