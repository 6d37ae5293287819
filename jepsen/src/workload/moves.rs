//! `move`: writers, readers and watchers use one workspace through all daemons, while it moves from region to region.
//! Further clients watch workspaces that stay.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use anyhow::{Result, bail, ensure};
use serde_json::{Value, json};
use tokio::time::{Instant, sleep, timeout};

use super::clusters::{PATIENCE, PAUSE};
use super::coverage::{self, Floors};
use super::driver::Driver;
use super::outcome::{Effect, judged, words};
use super::watch::{LOOPS, NAME as LABEL, WRITERS, Watch};
use super::{clusters, finals, objects};
use crate::check::linear::Budget;
use crate::check::moves::{self, BYSTANDER, MOVE};
use crate::check::{backwards, linearizable, order, watch};
use crate::history::{Call, Op, Outcome};
use crate::port::{BoxFuture, Client, Opened, Request, Run, Workload};
use crate::verdict::Verdict;

/// The workload's name in `jepsen moves`. That drill moves the workspace itself, and no request may fail.
pub const OF_DRILL: &str = "moves";
/// The workspace that moves.
pub(crate) const WORKSPACE: &str = "root:move";
const NAME: &str = "move";
/// The loops of [`Watch`] come first, and this workload's writers take the places of its writers. The readers follow.
const READERS: u64 = 3;
/// The loop that moves the workspace.
pub(crate) const MOVER: u64 = LOOPS + READERS;
/// The loop of the final lists.
const FINAL: u64 = MOVER + 1;
/// The last loops. Of three regions, each one's workspace is watched at its home and through another region.
const BYSTANDERS: u64 = 6;
/// Objects that are in use at a time.
const KEYS: u64 = 6;
/// The number of writes after which new keys are used.
const GENERATION: u64 = 600;
const POLL_EVERY: Duration = Duration::from_millis(20);
/// The minimum activity that makes a run conclusive.
const FLOORS: Floors = Floors {
    ok_per_second: 5.0,
    of_each: &[(MOVE, 1), ("create", 5), ("read", 20), ("update", 20), ("list", 5), ("watch", 10)],
    refused_min: 1,
};

/// The `move` workload.
#[derive(Debug)]
pub struct Move {
    name: &'static str,
    watch: Watch,
    values: AtomicU64,
    /// The revision of each object in the last response to any loop.
    seen: Mutex<BTreeMap<String, u64>>,
}

impl Move {
    /// The workload that moves the workspace until the run ends.
    #[must_use]
    pub fn endless() -> Self {
        let watch = Watch::of(WORKSPACE);
        Self { name: NAME, watch, values: AtomicU64::new(0), seen: Mutex::default() }
    }

    /// The workload of `jepsen moves`.
    #[must_use]
    pub fn of_drill() -> Self {
        Self { name: OF_DRILL, ..Self::endless() }
    }

    /// Sends one write, or one read.
    async fn one(&self, driver: &mut Driver<'_>, writes: bool) {
        let number = self.values.fetch_add(u64::from(writes), Ordering::Relaxed);
        let (key, value) = (format!("m{}-{}", number / GENERATION, driver.random.below(KEYS)), Value::from(number));
        let seen = self.seen.lock().unwrap_or_else(PoisonError::into_inner).get(&key).copied();
        let (f, value, revision, request) = match (writes, seen, driver.random.below(10)) {
            (false, _, 0) => {
                let request = objects::list(LABEL, WORKSPACE, "");
                driver.operation(list(), request, (objects::RESOURCE, ""), objects::listed).await;
                return;
            }
            (false, ..) => ("read", Value::Null, None, objects::read(WORKSPACE, &key, None)),
            (true, None, _) => ("create", value.clone(), None, objects::create(LABEL, WORKSPACE, &key, &value)),
            (true, _, 0) => ("delete", Value::Null, seen, objects::delete(WORKSPACE, &key, seen)),
            (true, _, choice) => {
                let expect = seen.filter(|_| choice < 6);
                ("update", value.clone(), expect, objects::update(LABEL, WORKSPACE, &key, &value, expect))
            }
        };
        let call =
            Call { f, cluster: Some(WORKSPACE.to_owned()), key: Some(key.clone()), value, daemon: None, revision };
        let parse = if f == "delete" { objects::deleted } else { objects::seen };
        let outcome = driver.operation(call, request, (objects::RESOURCE, &key), parse).await;
        let mut seen = self.seen.lock().unwrap_or_else(PoisonError::into_inner);
        if let Outcome::Ok { revision: Some(revision), .. } = outcome {
            seen.insert(key, revision);
        } else if matches!(outcome, Outcome::Ok { .. }) {
            seen.remove(&key);
        }
    }
}

fn list() -> Call {
    Call { f: "list", cluster: Some(WORKSPACE.to_owned()), ..Call::default() }
}

impl Workload for Move {
    fn name(&self) -> &'static str {
        self.name
    }

    fn concurrency(&self) -> u64 {
        FINAL + 1 + BYSTANDERS
    }

    fn setup<'a>(&'a self, run: &'a Run) -> BoxFuture<'a, Result<()>> {
        Box::pin(async move {
            ensure!(regions(run).len() > 1, "a workspace moves between regions: give --regions 3");
            clusters::make(run, BYSTANDER).await?;
            create(&*run.client, &run.client.targets()[0].name, NAME).await
        })
    }

    fn operate<'a>(&'a self, run: &'a Run, place: u64) -> BoxFuture<'a, ()> {
        Box::pin(async move {
            let mut driver = Driver::new(run, place, WRITERS + READERS);
            if place < WRITERS || (LOOPS..MOVER).contains(&place) {
                while driver.turn().await {
                    self.one(&mut driver, place < WRITERS).await;
                }
            } else if place < LOOPS {
                self.watch.operate(run, place).await;
            } else if place > FINAL {
                stand_by(&mut driver, place - FINAL - 1).await;
            } else if place == MOVER && self.name == NAME {
                while run.goes_on() {
                    move_on(&mut driver, PATIENCE).await;
                }
            }
        })
    }

    fn finish<'a>(&'a self, run: &'a Run) -> BoxFuture<'a, Result<()>> {
        Box::pin(async move {
            self.watch.finish(run).await?;
            let mut driver = Driver::new(run, FINAL, 1);
            for target in run.client.targets() {
                driver.go_to(&target);
                finals::until_ok(&mut driver, &list(), objects::list(LABEL, WORKSPACE, ""), objects::listed).await?;
            }
            Ok(())
        })
    }

    fn check(&self, history: &[Op]) -> Verdict {
        let (revisions, unmoved) = moves::check(history);
        let mut checks = vec![
            revisions,
            linearizable::check(&unmoved, Budget::default()),
            order::check(&unmoved),
            watch::check(&unmoved),
            backwards::check(history),
            coverage::check(history, &FLOORS),
        ];
        if self.name == OF_DRILL {
            checks.extend([moves::undisturbed(history), moves::pauses(history)]);
        }
        Verdict { checks }
    }
}

fn regions(run: &Run) -> BTreeSet<String> {
    run.client.targets().into_iter().map(|target| target.region).collect()
}

/// The request for the state of a workspace's move.
pub(crate) fn state(workspace: &str) -> Request {
    Request::new("GET", format!("/clusters/{workspace}/move"), Value::Null)
}

/// The request that begins a move.
pub(crate) fn begin(workspace: &str, region: &str) -> Request {
    Request { method: "POST", body: json!({"region": region}), ..state(workspace) }
}

/// Repeats a request until it succeeds, or until the object that it creates exists. Returns the last body.
pub(crate) async fn insist(client: &dyn Client, daemon: &str, request: Request) -> Result<Value> {
    let end = Instant::now() + PATIENCE;
    loop {
        let last = match client.request(daemon, request.clone()).await {
            Ok(answer) if answer.status < 300 || answer.body["reason"] == "AlreadyExists" => return Ok(answer.body),
            Ok(answer) => words(&answer),
            Err(error) => error.to_string(),
        };
        if Instant::now() > end {
            bail!("{daemon}: {} {} fails for {} s: {last}", request.method, request.path, PATIENCE.as_secs());
        }
        sleep(PAUSE).await;
    }
}

/// Creates a workspace below `root` in a daemon's region, and waits until all daemons serve it. It has no selector,
/// which would keep it there.
pub(crate) async fn create(client: &dyn Client, daemon: &str, name: &str) -> Result<()> {
    insist(client, daemon, Request::new("POST", clusters::path("root"), clusters::workspace(name, None))).await?;
    let namespace = format!("/clusters/root:{name}/api/v1/namespaces/default");
    for target in client.targets() {
        insist(client, &target.name, Request::new("GET", namespace.as_str(), Value::Null)).await?;
    }
    Ok(())
}

/// Lets the clients work for a moment, moves the workspace to any other region, and records that as one operation.
pub(crate) async fn move_on(driver: &mut Driver<'_>, patience: Duration) -> Outcome {
    let rest = Duration::from_millis(driver.random.range(200, 700));
    driver.run.pause(rest).await;
    driver.hop();
    let mut call = Call { f: MOVE, ..Call::default() };
    driver.begin(&mut call);
    let outcome = match relocate(driver, Instant::now() + patience).await {
        Ok(value) => Outcome::Ok { value, revision: None },
        Err(outcome) => outcome,
    };
    driver.end(&call, outcome.clone());
    outcome
}

async fn relocate(driver: &mut Driver<'_>, end: Instant) -> Result<Value, Outcome> {
    let before = judged(driver.send(state(WORKSPACE)).await, Effect::Read)?.body;
    let others: Vec<String> = regions(driver.run).into_iter().filter(|region| before["region"] != *region).collect();
    let to = driver.random.pick(&others).cloned().unwrap_or_default();
    let (mut copying_ns, mut error) = (driver.run.recorder.now_ns(), None);
    let begun = judged(driver.send(begin(WORKSPACE, &to)).await, Effect::Write)?.body;
    let mut now = begun.clone();
    while now["epoch"].as_u64() <= begun["epoch"].as_u64() && begun["phase"] != "Settled" {
        if now["phase"] == "Withdrawn" || Instant::now() > end || !driver.run.goes_on() {
            return Err(Outcome::Info { error: format!("the move to {to} has not ended: {now}") });
        }
        sleep(POLL_EVERY).await;
        let sent_ns = driver.run.recorder.now_ns();
        match judged(driver.send(state(WORKSPACE)).await, Effect::Read) {
            Ok(answer) => now = answer.body,
            Err(failure) => {
                error = Some(format!("{failure:?}"));
                driver.hop();
                continue;
            }
        }
        if now["phase"] == "Copying" {
            copying_ns = sent_ns;
        }
    }
    if now["epoch"] == before["epoch"] {
        error = Some(format!("the move to {to} is settled, and the epoch has not risen: {now}"));
    }
    Ok(json!({"region": now["region"], "epoch": now["epoch"], "copying_ns": copying_ns, "error": error}))
}

/// Keeps a watch of a workspace that does not move, and records each of its ends as a failure.
async fn stand_by(driver: &mut Driver<'_>, number: u64) {
    let (run, number) = (driver.run, usize::try_from(number).unwrap_or(0));
    let paths = clusters::paths(run, BYSTANDER);
    let cluster = &paths[number % paths.len()];
    let path = format!("{}?watch=true&timeoutSeconds=86400", objects::path(cluster));
    while run.goes_on() {
        let targets = run.client.targets();
        driver.go_to(&targets[(number + number / paths.len()) % targets.len()]);
        let mut call = Call { f: BYSTANDER, value: json!(cluster), ..Call::default() };
        driver.begin(&mut call);
        let outcome = match hold(run, &driver.daemon().name, &path).await {
            Ok(()) => Outcome::Ok { value: json!(cluster), revision: None },
            Err(why) => Outcome::Fail { error: format!("the watch of {cluster} ended: {why}") },
        };
        driver.end(&call, outcome);
        run.pause(PAUSE * 5).await;
    }
}

/// Reads a watch until the run ends.
async fn hold(run: &Run, daemon: &str, path: &str) -> Result<(), String> {
    let mut events = match run.client.watch(daemon, path).await.map_err(|error| error.to_string())? {
        Opened::Stream(events) => events,
        Opened::Refused(answer) => return Err(words(&answer)),
    };
    while run.goes_on() {
        match timeout(PAUSE, events.next()).await {
            Ok(Ok(Some(event))) if event["type"] == "ERROR" || event["type"] == "DELETED" => {
                return Err(event.to_string());
            }
            Ok(Ok(None)) => return Err("the daemon closed it".to_owned()),
            Ok(Err(error)) => return Err(error.to_string()),
            Ok(Ok(Some(_))) | Err(_) => {}
        }
    }
    Ok(())
}
