//! One run: a cluster, a workload, nemeses and the verdict.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::process::ExitStatus;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

use anyhow::{Context, Result};
use serde::Serialize;
use serde_json::json;
use tokio::sync::watch;
use tokio::task::JoinSet;

use crate::check::gap::{Gap, availability};
use crate::client::HttpClient;
use crate::cluster::{Cluster, Plan, Programs, Shape};
use crate::doctor::{DiskKind, NetKind};
use crate::drill::Drill;
use crate::drill::sites::{self, Round};
use crate::history::{Kind, Op, Process, Recorder};
use crate::nemesis::{self, Arena, Entry, Injector, Need, Tallies, Tally};
use crate::port::{Client, Run, Workload};
use crate::random::Random;
use crate::report::Report;
use crate::verdict::{Check, Status, Verdict};

/// The options of a run.
#[derive(Debug, Clone)]
pub struct Wish {
    /// The workload's name.
    pub workload: String,
    /// The nemeses that inject faults.
    pub nemeses: Vec<&'static Entry>,
    /// The fixed sequence in which they do so. Without one, they work side by side until the time limit.
    pub drill: Option<Drill>,
    /// How many regions.
    pub regions: usize,
    /// How many daemons in each.
    pub daemons: usize,
    /// The time for which the nemeses run. It is extended somewhat if they have not yet installed the required faults.
    pub time_limit: Duration,
    /// Seeds all random choices.
    pub seed: u64,
    /// Operations in a second, at most.
    pub rate: f64,
    /// The network.
    pub net: NetKind,
    /// The disks.
    pub disk: DiskKind,
    /// The directory for the history, the report and the logs.
    pub out: PathBuf,
    /// The executables under test.
    pub programs: Programs,
}

impl Wish {
    /// The command that repeats it.
    #[must_use]
    pub fn reproduce(&self) -> String {
        let nemeses: Vec<&str> = self.nemeses.iter().map(|entry| entry.name).collect();
        let nemesis = if nemeses.is_empty() { "none".to_owned() } else { nemeses.join(",") };
        if let Some(drill) = self.drill {
            let (verb, rate, seed) = (drill.command(&self.workload), self.rate, self.seed);
            let faults = if nemeses.is_empty() { String::new() } else { format!(" --nemesis {nemesis}") };
            return format!("cargo run --release -p jepsen -- {verb}{faults} --rate {rate} --seed {seed}");
        }
        format!(
            "cargo run --release -p jepsen -- run --workload {} --nemesis {nemesis} --regions {} --daemons {} --time-limit {} --rate {} --seed {}",
            self.workload,
            self.regions,
            self.daemons,
            self.time_limit.as_secs(),
            self.rate,
            self.seed
        )
    }
}

/// The result of a run.
#[derive(Debug, Clone, Serialize)]
pub struct Outcome {
    /// The workload.
    pub workload: String,
    /// The counters of each nemesis.
    pub faults: BTreeMap<String, Tally>,
    /// Client operations that succeeded.
    pub ok: u64,
    /// Client operations that definitely failed.
    pub fail: u64,
    /// Client operations with an unknown outcome.
    pub info: u64,
    /// Groups' elections during the run.
    pub elections: u64,
    /// The longest time in which clients tried to write to a logical cluster and no write succeeded.
    pub write_gap_ms: u64,
    /// The same for reads.
    pub read_gap_ms: u64,
    /// The lost sites of `jepsen sites`.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub rounds: Vec<Round>,
    /// The results of all checks.
    pub verdict: Verdict,
    /// The worst status among the checks.
    pub status: Status,
    /// The command that repeats the run.
    pub reproduce: String,
    /// The directory with the history, the report and the logs.
    pub out: PathBuf,
}

/// Executes a run.
///
/// # Errors
/// The harness itself fails: the cluster does not start, or the workload cannot be set up. Failures of the product are
/// reported in the outcome.
pub async fn run(wish: &Wish) -> Result<Outcome> {
    let workload = crate::workload::by_name(&wish.workload).with_context(|| {
        let names: Vec<&str> = crate::workload::all().iter().map(|workload| workload.name()).collect();
        format!("there is no workload {}: take one of {}", wish.workload, names.join(", "))
    })?;
    let stage = Stage::open(wish, workload.concurrency()).await?;
    let (stop, stopped) = watch::channel(false);
    let shared = Arc::new(Run {
        client: Arc::clone(&stage.client) as Arc<dyn Client>,
        recorder: Arc::clone(&stage.recorder),
        seed: wish.seed,
        rate: wish.rate,
        home: wish.drill.and_then(Drill::home).map(str::to_owned),
        stop: stopped,
    });
    workload.setup(&shared).await.context("the workload cannot be set up")?;
    if let Some(drill) = wish.drill {
        Box::pin(drill.prepare(&stage, &shared)).await.context("the drill cannot be prepared")?;
    }
    let before = stage.cluster.terms().await;
    let workload: Arc<dyn Workload> = Arc::from(workload);
    let mut loops = JoinSet::new();
    for place in 0..workload.concurrency() {
        let (workload, shared) = (Arc::clone(&workload), Arc::clone(&shared));
        loops.spawn(async move { workload.operate(&shared, place).await });
    }
    let mut checks = stage.break_things(wish, &shared).await?;
    // Keep the workload running, so that the history shows the recovery too.
    tokio::time::sleep(AFTERMATH).await;
    stop.send_replace(true);
    while let Some(ended) = loops.join_next().await {
        ended.context("a loop of the workload failed")?;
    }
    // Only after the writes stop: the daemons are queried one after the other, and a changing tree would never match.
    checks.push(stage.converge().await);
    let recovered = checks.iter().all(|check| check.status != Status::Failed);
    if recovered && let Err(error) = workload.finish(&shared).await {
        checks.push(Check::new("finish", Status::Failed, format!("final reads are impossible: {error:#}")));
    }
    let after = stage.cluster.terms().await;
    let terms = after.iter().map(|(region, term)| term.saturating_sub(*before.get(region).unwrap_or(term)));
    // A takeover skips at least a million terms.
    let elections = terms.map(|terms| if terms >= 1 << 20 { 1 } else { terms }).sum();
    checks.extend(stage.look_around(wish, elections));
    let history = stage.recorder.history();
    drop(stage);
    conclude(wish, workload.as_ref(), history, elections, checks)
}

/// Daemons that exited by themselves: the exit status and a description.
type Ends = Arc<Mutex<Vec<(ExitStatus, String)>>>;

/// The resources of a run in progress.
pub(crate) struct Stage {
    pub(crate) client: Arc<HttpClient>,
    pub(crate) recorder: Arc<Recorder>,
    pub(crate) cluster: Arc<Cluster>,
    tallies: Tallies,
    ends: Ends,
}

impl Stage {
    async fn open(wish: &Wish, concurrency: u64) -> Result<Self> {
        let directory = wish.out.join("cluster");
        let plan = Plan {
            regions: region_names(wish.regions),
            daemons: wish.daemons,
            shape: wish.drill.map_or(Shape::Plain, Drill::shape),
            net: wish.net,
            disk: wish.disk,
            clocks: wish.nemeses.iter().any(|entry| entry.needs == Need::Clocks),
            seed: wish.seed,
            directory,
            programs: wish.programs.clone(),
        };
        let cluster = Arc::new(tokio::task::spawn_blocking(move || Cluster::start(plan)).await??);
        let client = Arc::new(cluster.client()?);
        cluster.ready(&client, READY_MAX).await?;
        let recorder = Arc::new(Recorder::new(concurrency));
        Ok(Self { client, recorder, cluster, tallies: Tallies::default(), ends: Arc::default() })
    }

    /// Makes a nemesis that works on this cluster.
    pub(crate) fn injector(&self, entry: &Entry) -> Injector {
        let random = Random::of(self.cluster.plan.seed, &format!("nemesis {}", entry.name));
        let arena = Arena { cluster: Arc::clone(&self.cluster), client: Arc::clone(&self.client), random };
        Injector::new(entry, arena, Arc::clone(&self.recorder), Arc::clone(&self.tallies))
    }

    /// Runs the nemeses side by side for the time limit.
    async fn rage(&self, wish: &Wish) -> Result<()> {
        let (stop, stopped) = watch::channel(false);
        let mut nemeses = JoinSet::new();
        for entry in &wish.nemeses {
            nemeses.spawn(nemesis::rage(self.injector(entry), stopped.clone()));
        }
        tokio::time::sleep(wish.time_limit).await;
        overtime(wish, &self.tallies).await;
        stop.send_replace(true);
        while let Some(ended) = nemeses.join_next().await {
            ended.context("a nemesis failed")?;
        }
        Ok(())
    }

    /// Injects the faults, heals everything and waits for recovery.
    async fn break_things(&self, wish: &Wish, run: &Run) -> Result<Vec<Check>> {
        let mut supervision = JoinSet::new();
        supervision.spawn(supervise(Arc::clone(&self.cluster), Arc::clone(&self.recorder), Arc::clone(&self.ends)));
        let mut checks = match wish.drill {
            Some(drill) => Box::pin(drill.perform(self, run, &wish.nemeses)).await,
            None => {
                self.rage(wish).await?;
                Vec::new()
            }
        };
        self.recorder.nemesis(Kind::Invoke, "heal", json!(null));
        let cluster = Arc::clone(&self.cluster);
        tokio::task::spawn_blocking(move || nemesis::heal_all(&cluster)).await??;
        self.recorder.nemesis(Kind::Info, "heal", json!(null));
        let recovery = match self.cluster.ready(&self.client, RECOVERY_MAX).await {
            Ok(took) => Check::new(
                "recovery",
                Status::Ok,
                format!("every daemon was ready {:.1} s after the last fault", took.as_secs_f64()),
            ),
            Err(error) => Check::new("recovery", Status::Failed, format!("{error:#}")),
        };
        checks.push(recovery);
        Ok(checks)
    }

    /// Waits until all daemons hold the same tree.
    async fn converge(&self) -> Check {
        match self.cluster.converged(CONVERGENCE_MAX).await {
            Ok(took) => {
                let summary =
                    format!("all daemons held the same tree {:.1} s after the last write", took.as_secs_f64());
                Check::new("convergence", Status::Ok, summary)
            }
            Err(error) => Check::new("convergence", Status::Failed, format!("{error:#}")),
        }
    }

    /// The harness' own checks, beside those of the client history: panics, exits of daemons, and fault coverage.
    fn look_around(&self, wish: &Wish, elections: u64) -> Vec<Check> {
        let panics = self.cluster.panics();
        let panics = match panics.first() {
            None => Check::new("panics", Status::Ok, "no panic in a log".to_owned()),
            Some(first) => Check::new("panics", Status::Failed, format!("{} panics in logs: {first}", panics.len())),
        };
        let may_give_up = wish.nemeses.iter().any(|entry| entry.ends_daemons);
        let tallies = self.tallies.lock().unwrap_or_else(PoisonError::into_inner);
        vec![
            panics,
            judge_ends(&self.ends.lock().unwrap_or_else(PoisonError::into_inner), may_give_up),
            coverage(wish, &tallies, elections),
        ]
    }
}

/// Checks whether the daemons that exited by themselves were allowed to.
fn judge_ends(ends: &[(ExitStatus, String)], may_give_up: bool) -> Check {
    let count = ends.len();
    let wrong = ends.iter().find(|(status, _)| !may_give_up || status.code() != Some(GAVE_UP));
    let (status, summary) = match (wrong, ends.first()) {
        (Some((_, words)), _) => (Status::Failed, format!("{count} daemons ended by themselves: {words}")),
        (None, Some((_, words))) => (Status::Ok, format!("{count} daemons gave up, as they should: {words}")),
        (None, None) => (Status::Ok, "no daemon ended by itself".to_owned()),
    };
    Check::new("ends", status, summary)
}

/// Extends the run, up to a limit, until the nemeses have installed the required faults. They choose at random, so a
/// short run would sometimes prove too little.
async fn overtime(wish: &Wish, tallies: &Tallies) {
    let lacks = || lack(wish, &tallies.lock().unwrap_or_else(PoisonError::into_inner)).is_some();
    let end = tokio::time::Instant::now() + OVERTIME_MAX;
    while lacks() && tokio::time::Instant::now() < end {
        tokio::time::sleep(OVERTIME_STEP).await;
    }
}

/// Whether a nemesis of this run targets leaders, and regions have other daemons to elect.
fn hunts(wish: &Wish) -> bool {
    wish.daemons > 1 && wish.nemeses.iter().any(|entry| HUNTERS.contains(&entry.name))
}

/// Describes the faults that the nemeses should have injected and did not.
fn lack(wish: &Wish, tallies: &BTreeMap<&'static str, Tally>) -> Option<String> {
    if let Some((name, _)) = tallies.iter().find(|(_, tally)| tally.installed == 0) {
        return Some(format!("{name} installed no fault"));
    }
    let spares_leaders = tallies.values().all(|tally| tally.leaders == 0);
    (hunts(wish) && spares_leaders).then(|| "no fault took away a leader".to_owned())
}

/// Checks that the nemeses installed the required faults.
fn coverage(wish: &Wish, tallies: &BTreeMap<&'static str, Tally>, elections: u64) -> Check {
    let installed: u64 = tallies.values().map(|tally| tally.installed).sum();
    let leaders: u64 = tallies.values().map(|tally| tally.leaders).sum();
    let (status, summary) = if let Some(lack) = lack(wish, tallies) {
        (Status::Unproven, lack)
    } else if hunts(wish) && elections == 0 {
        (Status::Unproven, format!("{leaders} faults took away a leader, and nobody was elected"))
    } else {
        (Status::Ok, format!("{installed} faults, {leaders} of which took away a leader; {elections} elections"))
    };
    Check::new("faults", status, summary)
}

/// Restarts daemons that exited by themselves, as systemd does.
async fn supervise(cluster: Arc<Cluster>, recorder: Arc<Recorder>, ends: Ends) {
    loop {
        tokio::time::sleep(SUPERVISION).await;
        for member in cluster.members() {
            let Some(status) = member.reap() else { continue };
            let end = format!("{} ended by itself ({status})", member.place.name);
            recorder.nemesis(Kind::Info, "ended", json!({"daemon": member.place.name, "how": end}));
            let reason = member.log_end().lines().last().unwrap_or_default().to_owned();
            ends.lock().unwrap_or_else(PoisonError::into_inner).push((status, format!("{end}: {reason}")));
            tokio::time::sleep(RESTART_AFTER).await;
            if let Err(error) = member.start() {
                recorder.nemesis(Kind::Info, "ended", json!({"error": format!("{error:#}")}));
            }
        }
    }
}

/// Checks the history and writes the results and the report.
fn conclude(
    wish: &Wish,
    workload: &dyn Workload,
    history: Vec<Op>,
    elections: u64,
    mut checks: Vec<Check>,
) -> Result<Outcome> {
    checks.splice(0..0, workload.check(&history).checks);
    let verdict = Verdict { checks };
    let count =
        |kind: Kind| history.iter().filter(|op| op.process != Process::NEMESIS && op.kind == kind).count() as u64;
    let availability = availability(&history);
    let outcome = Outcome {
        workload: wish.workload.clone(),
        faults: faults(wish, &history),
        ok: count(Kind::Ok),
        fail: count(Kind::Fail),
        info: count(Kind::Info),
        elections,
        write_gap_ms: gap_ms(availability.write),
        read_gap_ms: gap_ms(availability.read),
        rounds: sites::rounds(&history),
        status: verdict.status(),
        verdict,
        reproduce: wish.reproduce(),
        out: wish.out.clone(),
    };
    write_down(wish, &history, &outcome)?;
    Ok(outcome)
}

fn gap_ms(gap: Option<Gap>) -> u64 {
    u64::try_from(gap.unwrap_or_default().length().as_millis()).unwrap_or(u64::MAX)
}

/// Derives the counters from the history, so that a stored history yields them too.
fn faults(wish: &Wish, history: &[Op]) -> BTreeMap<String, Tally> {
    let mut faults: BTreeMap<String, Tally> =
        wish.nemeses.iter().map(|entry| (entry.name.to_owned(), Tally::default())).collect();
    for op in history.iter().filter(|op| op.process == Process::NEMESIS && op.kind != Kind::Invoke) {
        let Some(tally) = op.f.strip_prefix("start-").and_then(|name| faults.get_mut(name)) else { continue };
        match op.value.get("outcome").and_then(serde_json::Value::as_str) {
            Some("installed") => {
                tally.installed += 1;
                tally.leaders += u64::from(op.value["leader"] == true);
            }
            Some("skipped") => tally.skipped += 1,
            _ => tally.indeterminate += 1,
        }
    }
    faults
}

fn write_down(wish: &Wish, history: &[Op], outcome: &Outcome) -> Result<()> {
    std::fs::write(wish.out.join("results.json"), serde_json::to_vec_pretty(outcome)?)?;
    let nemeses: Vec<&str> = wish.nemeses.iter().map(|entry| entry.name).collect();
    let title = format!("{} x {} ({}x{})", wish.workload, nemeses.join(", "), wish.regions, wish.daemons);
    let facts = [
        ("repeat it".to_owned(), wish.reproduce()),
        ("ground".to_owned(), format!("net {:?}, disk {:?}", wish.net, wish.disk).to_lowercase()),
        ("elections".to_owned(), outcome.elections.to_string()),
        ("files".to_owned(), wish.out.display().to_string()),
    ];
    Report { title: &title, facts: &facts, history, verdict: &outcome.verdict }.write(&wish.out)
}

/// The name of a run's directory. It is short because it contains sockets, whose paths are limited to 103 bytes.
#[must_use]
pub fn folder(workload: &str, nemeses: &[&str]) -> String {
    match nemeses {
        [] => workload.to_owned(),
        [only] => format!("{workload}-{only}"),
        [first, others @ ..] => format!("{workload}-{first}+{}", others.len()),
    }
}

/// Returns `count` region names.
#[must_use]
pub fn region_names(count: usize) -> Vec<String> {
    let known = ["eu", "us", "ap"];
    (0..count).map(|number| known.get(number).map_or_else(|| format!("r{number}"), |name| (*name).to_owned())).collect()
}

/// Timeout until a cluster serves its first request. Allows for an unoptimized build on a busy machine.
pub const READY_MAX: Duration = Duration::from_secs(90);
/// The longest that the nemeses run past the time limit.
const OVERTIME_MAX: Duration = Duration::from_secs(30);
const OVERTIME_STEP: Duration = Duration::from_millis(100);
/// Timeout for daemons to be ready again after the last fault.
const RECOVERY_MAX: Duration = Duration::from_secs(60);
/// Timeout for the trees to converge after the last write.
const CONVERGENCE_MAX: Duration = Duration::from_secs(30);
/// How long the workload goes on after everything is healed.
const AFTERMATH: Duration = Duration::from_secs(3);
const SUPERVISION: Duration = Duration::from_millis(300);
const RESTART_AFTER: Duration = Duration::from_secs(1);
/// The exit code of a daemon that reports a fatal error. A panic has another code, and a signal has none.
const GAVE_UP: i32 = 1;
/// Nemeses that target leaders.
const HUNTERS: [&str; 6] = ["kill", "pause", "partition", "power", "restart", "kill-region"];

/// The time since an instant, in whole milliseconds.
#[must_use]
pub fn milliseconds_since(begin: Instant) -> u64 {
    u64::try_from(begin.elapsed().as_millis()).unwrap_or(u64::MAX)
}

#[cfg(test)]
mod tests {
    use std::os::unix::process::ExitStatusExt;
    use std::path::PathBuf;
    use std::process::ExitStatus;
    use std::time::Duration;

    use tokio::time::Instant;

    use super::{OVERTIME_MAX, Wish, coverage, judge_ends, overtime};
    use crate::cluster::Programs;
    use crate::doctor::{DiskKind, NetKind};
    use crate::nemesis::{Tallies, Tally, by_name};
    use crate::verdict::Status;

    fn wish(nemesis: &str) -> Wish {
        Wish {
            workload: "register".to_owned(),
            nemeses: by_name(nemesis).into_iter().collect(),
            drill: None,
            regions: 1,
            daemons: 3,
            time_limit: Duration::from_secs(20),
            seed: 7,
            rate: 100.0,
            net: NetKind::Switch,
            disk: DiskKind::Fuse,
            out: PathBuf::new(),
            programs: Programs { hansed: PathBuf::new(), hanse: PathBuf::new(), previous: None },
        }
    }

    #[tokio::test(start_paused = true)]
    async fn nemeses_go_on_until_they_have_taken_away_a_leader_but_not_for_ever() {
        let (wish, tallies) = (wish("partition"), Tallies::default());
        let tally = |installed: u64, leaders: u64| {
            tallies.lock().unwrap().insert("partition", Tally { installed, leaders, ..Tally::default() });
        };
        let status = |elections: u64| coverage(&wish, &tallies.lock().unwrap(), elections).status;
        let begin = Instant::now();
        tally(4, 0);
        overtime(&wish, &tallies).await;
        assert!(begin.elapsed() >= OVERTIME_MAX, "{:?}", begin.elapsed());
        assert_eq!(status(1), Status::Unproven);

        let begin = Instant::now();
        let hit = async {
            tokio::time::sleep(Duration::from_secs(5)).await;
            tally(5, 1);
        };
        tokio::join!(overtime(&wish, &tallies), hit);
        assert!(begin.elapsed() < Duration::from_secs(6), "{:?}", begin.elapsed());
        assert_eq!((status(1), status(0)), (Status::Ok, Status::Unproven));
    }

    #[test]
    fn a_fault_may_make_a_daemon_give_up_and_never_crash() {
        let end = |status: i32| (ExitStatus::from_raw(status), format!("eu-1 ended with {status}"));
        let (gave_up, panicked, aborted) = (end(1 << 8), end(101 << 8), end(6));
        for (ends, may_give_up, expected) in [
            (vec![], false, Status::Ok),
            (vec![gave_up.clone()], true, Status::Ok),
            (vec![gave_up.clone()], false, Status::Failed),
            (vec![gave_up.clone(), panicked], true, Status::Failed),
            (vec![gave_up, aborted], true, Status::Failed),
        ] {
            let check = judge_ends(&ends, may_give_up);
            assert_eq!(check.status, expected, "{}", check.summary);
        }
    }
}
