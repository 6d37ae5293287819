//! `jepsen moves --crash`: a region is killed or taken over at each step of a move.
//!
//! Each case moves a new workspace from `us` to `ap`, which have a standby each. Its parent is in `eu`. A takeover uses
//! up a standby, so every takeover is the last case of a cluster of its own. Several clusters run at a time, because
//! they mostly wait.

mod steps;
mod witness;

use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail, ensure};
use serde_json::Value;
use tokio::task::JoinSet;
use tokio::time::sleep;

use self::steps::Step;
use self::witness::{Witness, has_door};
use super::ballast::Ballast;
use crate::client::HttpClient;
use crate::cluster::{Cluster, Plan, Shape};
use crate::load::listed;
use crate::nemesis::heal_all;
use crate::nemesis::membership::hanse_within;
use crate::port::{Client, Request};
use crate::random::Random;
use crate::run::{READY_MAX, region_names};
use crate::verdict::Status;
use crate::workload::clusters::{PATIENCE, PAUSE};
use crate::workload::moves::{begin, create, insist, state};

/// A region, by its part in the move.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Party {
    role: &'static str,
    region: &'static str,
    voter: &'static str,
    /// That of the parent does not exist.
    standby: &'static str,
}

const PARENT: Party = Party { role: "parent", region: "eu", voter: "eu-1", standby: "" };
const SOURCE: Party = Party { role: "source", region: "us", voter: "us-1", standby: "us-2" };
const TARGET: Party = Party { role: "target", region: "ap", voter: "ap-1", standby: "ap-2" };

/// Clusters that run at a time.
const CLUSTERS: usize = 4;
/// The attempts to hold a move in one step.
const ATTEMPTS_MAX: usize = 4;
/// A cluster begins kills at random times until it has run for this long.
const RANDOM_MAX: Duration = Duration::from_secs(30);
/// Enough that a daemon can be stopped before the copy ends.
const BALLAST_BYTES: u64 = 6 << 20;
/// For the steps after the copy, which is then one page.
const LIGHT_BYTES: u64 = 64 << 10;

/// One fault in one move.
#[derive(Debug, Clone, Copy)]
struct Case {
    /// `None` is a random time.
    step: Option<Step>,
    victim: Party,
    is_takeover: bool,
}

/// The result of one case.
#[derive(Debug)]
pub(crate) struct Row {
    /// Unproven if the step was not reached.
    pub(crate) status: Status,
    /// The cells below [`HEAD`].
    pub(crate) cells: Vec<String>,
}

/// The columns of a [`Row`].
pub(crate) const HEAD: [&str; 5] = ["STEP", "FAULT", "SERVED BY", "VERDICT", "END"];

/// Runs all cases, in clusters below the plan's directory. Calls `told` after each cluster.
///
/// # Errors
/// A cluster does not start.
pub(crate) async fn run(plan: Plan, mut told: impl FnMut(&[Row])) -> Result<Vec<Row>> {
    let all: Vec<(Step, Party)> = Step::ALL.into_iter().flat_map(|step| [(step, SOURCE), (step, TARGET)]).collect();
    let mut rows = Vec::new();
    for batch in all.chunks(CLUSTERS) {
        // All have their ports before a daemon is killed.
        let mut scenes = Vec::new();
        for &(step, victim) in batch {
            let name = format!("{}-{}", step.name(), victim.role);
            let (directory, random) = (plan.directory.join(&name), Random::of(plan.seed, &name));
            let plan = Plan { regions: region_names(3), daemons: 1, shape: Shape::Standbys, directory, ..plan.clone() };
            let cluster = tokio::task::spawn_blocking(move || Cluster::start(plan)).await??;
            let client = Arc::new(cluster.client()?);
            cluster.ready(&client, READY_MAX).await?;
            scenes.push((Scene { cluster, client, random, rows: Vec::new() }, step, victim));
        }
        let mut running = JoinSet::new();
        for (scene, step, victim) in scenes {
            running.spawn(Box::pin(scene.play(step, victim)));
        }
        while let Some(ended) = running.join_next().await {
            let ended = ended.context("a cluster's task failed")?;
            told(&ended);
            rows.extend(ended);
        }
    }
    Ok(rows)
}

/// One cluster, and the results of its cases.
struct Scene {
    cluster: Cluster,
    client: Arc<HttpClient>,
    random: Random,
    rows: Vec<Row>,
}

/// The workspace of one case.
#[derive(Clone)]
struct Subject {
    path: String,
    id: String,
}

impl Scene {
    /// Runs the cases of one step and one victim, up to the first that fails.
    async fn play(mut self, step: Step, victim: Party) -> Vec<Row> {
        let begun = Instant::now();
        let kill = |victim: Party| Case { step: Some(step), victim, is_takeover: false };
        let victims = if victim == SOURCE { vec![SOURCE, PARENT] } else { vec![victim] };
        for victim in victims {
            self.insist(kill(victim)).await;
        }
        loop {
            let victim = self.random.pick(&[SOURCE, TARGET, PARENT]).copied().unwrap_or(victim);
            if self.case(Case { step: None, ..kill(victim) }).await == Status::Failed || begun.elapsed() > RANDOM_MAX {
                break;
            }
        }
        self.insist(Case { is_takeover: true, ..kill(victim) }).await;
        self.rows
    }

    /// Repeats a case until it reaches its step. The last attempt decides.
    async fn insist(&mut self, case: Case) {
        for attempt in 1..=ATTEMPTS_MAX {
            if self.case(case).await != Status::Unproven {
                return;
            }
            if let Some(row) = self.rows.last_mut().filter(|_| attempt < ATTEMPTS_MAX) {
                row.status = Status::Ok;
            }
        }
    }

    /// Runs one case and adds its row, unless an earlier one has failed.
    async fn case(&mut self, case: Case) -> Status {
        if self.rows.iter().any(|row| row.status == Status::Failed) {
            return Status::Failed;
        }
        let (step, fault) =
            (case.step.map_or("random", Step::name), if case.is_takeover { "takeover" } else { "kill" });
        let (status, verdict, owner, end) = match Box::pin(self.suffer(case)).await {
            Ok((true, owner, end)) => (Status::Ok, "ok", owner, end),
            Ok((false, owner, end)) => (Status::Unproven, "step missed", owner, end),
            Err(error) => {
                let logs = self.cluster.plan.directory.display();
                (Status::Failed, "FAILED", "", format!("{error:#}; the logs are in {logs}"))
            }
        };
        let fault = format!("{fault} of the {}", case.victim.role);
        self.rows.push(Row { status, cells: vec![step.to_owned(), fault, owner.to_owned(), verdict.to_owned(), end] });
        status
    }

    /// Returns whether the step was reached, who served the workspace at the fault, and how the move ended.
    async fn suffer(&mut self, case: Case) -> Result<(bool, &'static str, String)> {
        let (name, client) = (format!("case-{}", self.rows.len()), Arc::clone(&self.client) as Arc<dyn Client>);
        let path = format!("root:{name}");
        create(&*client, SOURCE.voter, &name).await?;
        let bytes = if matches!(case.step, None | Some(Step::Copying)) { BALLAST_BYTES } else { LIGHT_BYTES };
        let ballast = Ballast::new(self.cluster.plan.seed, &path, bytes);
        ballast.fill(&client, SOURCE.voter).await?;
        let before = insist(&*client, SOURCE.voter, state(&path)).await?;
        ensure!(before["region"] == SOURCE.region, "{path} was not created in {}: {before}", SOURCE.region);
        let subject = Subject { path, id: before["id"].as_str().context("a move tells no id")?.to_owned() };
        let witness = Witness::start(&self.client, &subject);
        witness.written().await.context("before the move")?;

        let order = begin(&subject.path, TARGET.region);
        // The source refuses a move while it has no link to the target.
        let rehearsal = Request { path: format!("{}?dryRun=All", order.path), ..order.clone() };
        insist(&*client, SOURCE.voter, rehearsal).await?;
        if let Some(step) = case.step {
            self.prepare(step)?;
        }
        insist(&*client, SOURCE.voter, order).await?;
        let is_reached = if let Some(step) = case.step {
            self.reach(step, &subject).await?
        } else {
            let most_ms = 50_u64 << self.random.below(6);
            sleep(Duration::from_millis(self.random.below(most_ms))).await;
            true
        };
        let owner = self.owner(&subject).await?;
        if !is_reached {
            // A standby that was stopped in vain lacks writes, which a takeover may lose.
            self.release()?;
        } else if case.is_takeover {
            self.take_over(case.victim, owner == Some(case.victim), &subject, &witness).await?;
        } else {
            self.kill(case.victim).await?;
        }

        let ended = self.ended(&subject).await?;
        let has_moved = ended["region"] == TARGET.region;
        let is_forgettable = case.is_takeover && case.victim == SOURCE;
        ensure!(has_moved || ended["phase"] == "Withdrawn" || is_forgettable, "the move was forgotten: {ended}");
        witness.written().await.context("after the move")?;
        let writes = self.verify(&subject, witness, has_moved).await?;
        ballast.verify(&*client, PARENT.voter).await?;
        let end = if has_moved { "moved" } else { "stayed" };
        Ok((is_reached, owner.map_or("nobody", |owner| owner.role), format!("{end}, with all {writes} writes")))
    }

    /// The region that serves the workspace, among those whose voter is not stopped.
    async fn owner(&self, subject: &Subject) -> Result<Option<Party>> {
        for party in [SOURCE, TARGET] {
            if self.cluster.member(party.voter)?.answers()
                && has_door(&self.client, party.voter, &subject.id).await == Some(true)
            {
                return Ok(Some(party));
            }
        }
        Ok(None)
    }

    /// Kills all daemons of a region, lets the others go on without it, and starts it again.
    async fn kill(&mut self, victim: Party) -> Result<()> {
        for member in self.cluster.members_of(victim.region) {
            member.kill()?;
        }
        self.release()?;
        sleep(Duration::from_millis(self.random.range(100, 1_500))).await;
        heal_all(&self.cluster)
    }

    /// Kills a region's voter, has its standby take over, and starts the old voter again.
    async fn take_over(&self, victim: Party, serves: bool, subject: &Subject, witness: &Witness) -> Result<()> {
        let (old, standby) = (self.cluster.member(victim.voter)?, self.cluster.member(victim.standby)?);
        // A takeover may lose the writes that the standby lacks. With none of those, any loss is the move's.
        let quiet = witness.quiet().await;
        let (acknowledged, begun) = (witness.acknowledged(), Instant::now());
        while serves && standby.answers() {
            if listed(&self.client, victim.standby, &subject.path).await?.is_superset(&acknowledged) {
                break;
            }
            ensure!(begun.elapsed() < PATIENCE, "{} does not catch up", victim.standby);
            sleep(PAUSE).await;
        }
        old.kill()?;
        drop(quiet);
        self.cluster.let_go(&old);
        self.release()?;
        let command = ["region", "takeover", victim.region, "--yes"];
        while let Err(error) = hanse_within(&self.cluster, &standby, &command, PATIENCE).await {
            ensure!(begun.elapsed() < PATIENCE, "no takeover within {} s: {error:#}", PATIENCE.as_secs());
            sleep(PAUSE * 3).await;
        }
        old.start()
    }

    /// Continues all stopped daemons.
    fn release(&self) -> Result<()> {
        self.cluster.members().iter().try_for_each(|member| member.go_on())
    }

    /// Waits until no move is under way, and returns its state.
    async fn ended(&self, subject: &Subject) -> Result<Value> {
        let begun = Instant::now();
        loop {
            let now = insist(&*self.client, PARENT.voter, state(&subject.path)).await?;
            if now["phase"] == "Settled" || now["phase"] == "Withdrawn" {
                return Ok(now);
            }
            ensure!(begun.elapsed() < PATIENCE, "the move has not ended after {} s: {now}", PATIENCE.as_secs());
            sleep(PAUSE).await;
        }
    }

    /// Checks that there was one owner, and that all daemons list every acknowledged write. Returns their number.
    async fn verify(&self, subject: &Subject, witness: Witness, has_moved: bool) -> Result<usize> {
        self.cluster.ready(&self.client, READY_MAX).await?;
        let acknowledged = witness.end().await?;
        for member in self.cluster.members() {
            let daemon = &member.place.name;
            let found = listed(&self.client, daemon, &subject.path).await?;
            if let Some(lost) = acknowledged.difference(&found).next() {
                bail!("{daemon} lacks the acknowledged write {lost}");
            }
        }
        if has_moved {
            // The source takes it back only when it has discarded its parcel.
            insist(&*self.client, PARENT.voter, begin(&subject.path, SOURCE.region)).await?;
            let back = self.ended(subject).await.context("on the way back")?;
            ensure!(back["region"] == SOURCE.region, "it does not move back: {back}");
        }
        match self.cluster.panics().first() {
            Some(panic) => bail!("{panic}"),
            None => Ok(acknowledged.len()),
        }
    }
}
