use std::sync::{Arc, Mutex};
use std::time::Duration;

use hanse_base::id::{ClusterId, GroupId, RegionName};
use hanse_base::net::BoxFuture;
use hanse_store::home::Home;
use hanse_store::key::{Key, Scope};
use hanse_store::memory::MemoryHome;
use hanse_store::object::Draft;
use hanse_store::txn::{Operation, Outcome, Region, Txn};
use serde_json::json;
use tokio::sync::watch;
use tokio::time::{Instant, sleep};

use super::Runner;
use crate::reconciler::{ReconcileError, Reconciler, ReconcilerName};
use crate::wake::{Changes, Wake};

const HOUR: Duration = Duration::from_secs(3_600);

/// A group in memory, in paused time.
struct Rig {
    home: Arc<MemoryHome>,
    runner: Runner,
    leadership: watch::Sender<bool>,
    stop: watch::Sender<bool>,
    start: Instant,
    /// The time of each step, in milliseconds since the start.
    steps_ms: Mutex<Vec<u128>>,
}

/// Returns the script's result for the number of the step within its term.
struct Scripted<'a, F> {
    rig: &'a Rig,
    script: &'a F,
    step: usize,
}

impl<F: Fn(usize) -> Result<Wake, ReconcileError> + Sync> Reconciler for Scripted<'_, F> {
    const NAME: ReconcilerName = ReconcilerName::Mounts;

    fn reconcile(&mut self) -> BoxFuture<'_, Result<Wake, ReconcileError>> {
        self.rig.steps_ms.lock().unwrap().push(self.rig.start.elapsed().as_millis());
        self.step += 1;
        Box::pin(std::future::ready((self.script)(self.step)))
    }
}

impl Rig {
    async fn new(leads: bool) -> Self {
        let group = GroupId::new("eu").unwrap();
        let home = MemoryHome::new(group.clone());
        let (leadership, stop) = (watch::Sender::new(leads), watch::Sender::new(false));
        let runner = Runner {
            hub: Arc::clone(home.hub()),
            leadership: leadership.subscribe(),
            stop: stop.subscribe(),
            metrics: Arc::default(),
        };
        let rig = Self { home, runner, leadership, stop, start: Instant::now(), steps_ms: Mutex::default() };
        let region = Region { name: RegionName::new("eu").unwrap(), url: "https://x".into(), founder: group };
        rig.commit(vec![Operation::Describe(region), Operation::FoundRoot(Vec::new())]).await;
        rig
    }

    async fn commit(&self, operations: Vec<Operation>) {
        let outcome = self.home.submit(Txn { time_ms: 0, preconditions: Vec::new(), operations }).await;
        assert!(matches!(outcome, Ok(Outcome::Done { .. })), "{outcome:?}");
    }

    async fn put(&self, resource: &str, name: &str) {
        let key = Key::new(resource, &ClusterId::new("root").unwrap(), "", name).unwrap();
        self.commit(vec![Operation::Put(key, Draft::of(&json!({"metadata": {"name": name}})).unwrap())]).await;
    }

    /// Runs the script beside the scenario, stops the runner, and returns the times of the steps.
    async fn run(
        &self,
        script: impl Fn(usize) -> Result<Wake, ReconcileError> + Sync,
        scenario: impl Future<Output = ()>,
    ) -> Vec<u128> {
        let running = self.runner.clone().run(|| Scripted { rig: self, script: &script, step: 0 });
        tokio::join!(running, async {
            scenario.await;
            self.stop.send_replace(true);
        });
        self.steps_ms.lock().unwrap().clone()
    }
}

#[tokio::test(start_paused = true)]
async fn each_term_starts_a_new_reconciler_and_a_follower_runs_none() {
    let rig = Rig::new(false).await;
    let script = |step| Ok(if step == 1 { Wake::after(Duration::from_millis(600)) } else { Wake::default() });
    let scenario = async {
        for (leads, ms) in [(false, 1_000), (true, 500), (false, 500), (true, 5_000)] {
            rig.leadership.send_replace(leads);
            sleep(Duration::from_millis(ms)).await;
        }
    };
    assert_eq!(rig.run(script, scenario).await, [1_000, 2_000, 2_600]);
}

#[tokio::test(start_paused = true)]
async fn failures_are_counted_and_back_off_until_a_step_succeeds() {
    let rig = Rig::new(true).await;
    let script = |step| match step {
        9 => Ok(Wake::after(Duration::ZERO)),
        11 => Ok(Wake::default()),
        _ => Err(ReconcileError::Failed("no".into())),
    };
    let steps = rig.run(script, sleep(HOUR)).await;
    let waits: Vec<_> = steps.windows(2).map(|pair| pair[1] - pair[0]).collect();
    assert_eq!(waits, [200, 400, 800, 1_600, 3_200, 6_400, 10_000, 10_000, 0, 200]);
    let counts = rig.runner.metrics.of(ReconcilerName::Mounts);
    assert_eq!((counts.done.value(), counts.failed.value()), (2, 9));
}

#[tokio::test(start_paused = true)]
async fn an_unreachable_region_is_tried_every_second() {
    let rig = Rig::new(true).await;
    let script = |_| Err(ReconcileError::Unreachable("away".into()));
    assert_eq!(rig.run(script, sleep(Duration::from_secs(4))).await, [0, 200, 600, 1_400, 2_400, 3_400]);
}

#[tokio::test(start_paused = true)]
async fn a_burst_in_a_watched_scope_takes_one_step_and_other_changes_none() {
    let rig = Rig::new(true).await;
    let script = |_| {
        let scope = Scope { resource: "watched".into(), cluster: None, namespace: None };
        let changes = Some(Changes::In(vec![scope], rig.home.read_local().revision()));
        Ok(Wake { pause: Duration::from_secs(1), changes, ..Wake::default() })
    };
    let scenario = async {
        for name in ["a", "b", "c"] {
            sleep(Duration::from_millis(100)).await;
            rig.put("watched", name).await;
        }
        sleep(Duration::from_millis(2_700)).await;
        rig.put("other", "a").await;
        sleep(Duration::from_secs(2)).await;
        rig.put("watched", "d").await;
        sleep(HOUR).await;
    };
    assert_eq!(rig.run(script, scenario).await, [0, 1_000, 5_000]);
}

#[tokio::test(start_paused = true)]
async fn the_first_of_commit_signal_and_timeout_wakes() {
    let rig = Rig::new(true).await;
    let script = |step| {
        Ok(Wake {
            pause: Duration::from_secs(1),
            timeout: Some(Duration::from_secs(10)),
            changes: Some(Changes::Any(rig.home.read_local().revision())),
            signal: (step == 2).then(|| Box::pin(sleep(Duration::from_secs(3))) as BoxFuture<'static, ()>),
        })
    };
    let scenario = async {
        sleep(Duration::from_secs(2)).await;
        rig.put("other", "a").await;
        sleep(Duration::from_secs(15)).await;
    };
    assert_eq!(rig.run(script, scenario).await, [0, 2_000, 5_000, 15_000]);
}
