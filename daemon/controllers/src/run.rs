//! Connects the work queue to the runner: submits the transactions that the queue plans, and reports their outcomes.

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use hanse_base::clock::Clock;
use hanse_base::net::BoxFuture;
use hanse_runner::reconciler::{ReconcileError, Reconciler, ReconcilerName};
use hanse_runner::wake::{Changes, Wake};
use hanse_store::home::{Home, HomeError};

use crate::controller_metrics::ControllerMetrics;
use crate::settings::Settings;
use crate::task::Now;
use crate::work_queue::{SubmitResult, Work, WorkQueue};

/// The built-in controllers of one group, for one term.
pub struct Controllers {
    home: Arc<dyn Home>,
    clock: Arc<dyn Clock>,
    work_queue: WorkQueue,
    controller_metrics: Arc<ControllerMetrics>,
    /// False in a new term and after a failure: the local replica may lack transactions that have committed.
    is_current: bool,
}

impl Controllers {
    /// Creates controllers with an empty work queue.
    #[must_use]
    pub fn new(home: Arc<dyn Home>, clock: Arc<dyn Clock>, settings: Settings) -> Self {
        let controller_metrics = Arc::clone(&settings.controller_metrics);
        Self { home, clock, work_queue: WorkQueue::new(settings), controller_metrics, is_current: false }
    }

    async fn step(&mut self) -> Result<Wake, ReconcileError> {
        let state = if self.is_current { self.home.read_local() } else { self.home.read_linearizable().await? };
        self.is_current = true;
        let now = Now { wall_ms: self.clock.wall_ms(), monotonic: self.clock.monotonic() };
        self.work_queue.is_short = !self.home.has_room();
        self.work_queue.observe(&state, now);
        let work = self.work_queue.plan(&state, now);
        self.controller_metrics.wait(self.work_queue.waiting());
        if work.is_empty() {
            let timeout = self.work_queue.due().map(|due| due.saturating_sub(now.monotonic));
            return Ok(Wake { timeout, changes: Some(Changes::Any(state.revision())), ..Wake::default() });
        }
        self.submit(work, now).await.inspect_err(|_| self.is_current = false)?;
        Ok(Wake::after(Duration::ZERO))
    }

    /// Submits all transactions at once, so that they share one write of the log.
    async fn submit(&mut self, work: Vec<Work>, now: Now) -> Result<(), HomeError> {
        let (items, txns): (Vec<_>, Vec<_>) = work.into_iter().map(|work| (work.item, work.txn)).unzip();
        let outcomes = join_all(txns.into_iter().map(|txn| self.home.submit(txn))).await;
        let mut result = Ok(());
        for (item, outcome) in items.into_iter().zip(outcomes) {
            self.controller_metrics.count_transaction(outcome.is_ok());
            let submitted = match outcome {
                Ok(outcome) => SubmitResult::Outcome(outcome),
                Err(HomeError::TooLarge { .. }) => SubmitResult::TooLarge,
                Err(HomeError::StorageFull { .. }) => SubmitResult::NoRoom,
                Err(error) => {
                    result = Err(error);
                    SubmitResult::None
                }
            };
            self.work_queue.record_result(item, &submitted, now);
        }
        result
    }
}

impl Reconciler for Controllers {
    const NAME: ReconcilerName = ReconcilerName::Controllers;

    fn reconcile(&mut self) -> BoxFuture<'_, Result<Wake, ReconcileError>> {
        Box::pin(self.step())
    }
}

impl Drop for Controllers {
    fn drop(&mut self) {
        self.controller_metrics.wait(0);
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use hanse_base::clock::SystemClock;
    use hanse_base::id::{ClusterId, GroupId, RegionName};
    use hanse_runner::runner::Runner;
    use hanse_store::home::Home;
    use hanse_store::key::Key;
    use hanse_store::memory::MemoryHome;
    use hanse_store::txn::{Operation, Region, Txn};
    use serde_json::json;
    use tokio::sync::watch;

    use super::Controllers;
    use crate::object::{begin_deletion, draft};
    use crate::settings::Settings;

    fn namespace(name: &str, deleting: bool) -> Operation {
        let mut value =
            json!({"metadata": {"name": name, "resourceVersion": ""}, "spec": {"finalizers": ["kubernetes"]}});
        if deleting {
            begin_deletion(&mut value, 0);
        }
        let root = ClusterId::new("root").unwrap();
        Operation::Put(Key::new("namespaces", &root, "", name).unwrap(), draft(&value))
    }

    async fn applied(home: &MemoryHome, operations: Vec<Operation>) {
        home.submit(Txn { time_ms: 0, preconditions: Vec::new(), operations }).await.unwrap();
    }

    /// Lets the task under test come as far as it can: nothing here waits for time or for threads.
    async fn others_run() {
        for _ in 0..10 {
            tokio::task::yield_now().await;
        }
    }

    #[tokio::test]
    async fn work_is_done_while_this_daemon_leads_and_only_then() {
        let group = GroupId::new("eu").unwrap();
        let home = MemoryHome::new(group.clone());
        let region = Region { name: RegionName::new("eu").unwrap(), url: "https://x".into(), founder: group };
        applied(&home, vec![Operation::Describe(region), Operation::FoundRoot(Vec::new())]).await;
        let (leads, leadership) = watch::channel(false);
        let (stop, stopped) = watch::channel(false);
        let runner = Runner { hub: Arc::clone(home.hub()), leadership, stop: stopped, metrics: Arc::default() };
        let running = runner.run(|| {
            Controllers::new(Arc::<MemoryHome>::clone(&home), Arc::new(SystemClock::default()), Settings::default())
        });
        let story = async {
            let count = || home.read_local().ending_namespaces().count();
            applied(&home, vec![namespace("a", true)]).await;
            others_run().await;
            assert_eq!(count(), 1, "a follower leaves it to the leader");
            leads.send(true).unwrap();
            while count() > 0 {
                tokio::task::yield_now().await;
            }
            // The leader sleeps now, and is woken by the next change.
            applied(&home, vec![namespace("b", false)]).await;
            applied(&home, vec![namespace("b", true)]).await;
            while count() > 0 {
                tokio::task::yield_now().await;
            }
            leads.send(false).unwrap();
            others_run().await;
            applied(&home, vec![namespace("c", true)]).await;
            others_run().await;
            assert_eq!(count(), 1, "whoever leads no more leaves it");
            stop.send(true).unwrap();
        };
        tokio::join!(running, story);
    }
}
