//! `jepsen sites`: a stretched region loses a whole site, again and again.
//!
//! The workload's clients hop between daemons and wait at lost ones, so their history overstates the gap. A [`Load`]
//! beside them measures it.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail, ensure};
use serde::{Deserialize, Serialize};

use crate::cluster::STRETCHED;
use crate::cluster::status::{self, Daemon};
use crate::gap::{longest, quantile};
use crate::history::{Kind, Op, Process};
use crate::load::{Load, Write, listed};
use crate::nemesis::site::names;
use crate::nemesis::{Entry, Injector, Landing};
use crate::port::{Request, Run};
use crate::run::{READY_MAX, Stage};
use crate::verdict::{Check, Status};
use crate::workload::clusters;

/// One lost site, and what the clients at the other sites saw.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Round {
    /// A short description of the fault.
    pub fault: String,
    /// The site led the stretched region.
    pub leader: bool,
    /// The longest time in which no daemon at one surviving site acknowledged a write.
    pub site_gap_ms: u64,
    /// The longest time in which one surviving daemon acknowledged none.
    pub daemon_gap_ms: u64,
}

/// The rounds that a history records.
#[must_use]
pub fn rounds(history: &[Op]) -> Vec<Round> {
    let records = history.iter().filter(|op| op.process == Process::NEMESIS && op.f == ROUND);
    records.filter_map(|op| serde_json::from_value(op.value.clone()).ok()).collect()
}

/// Creates the workspace of the load.
pub(super) async fn prepare(run: &Run) -> Result<()> {
    clusters::make(run, LOAD).await
}

/// The path of the workspace that [`prepare`] creates.
fn workspace() -> String {
    format!("root:{LOAD}-{STRETCHED}")
}

/// Runs `count` rounds, with the nemeses by turns.
pub(super) async fn perform(stage: &Stage, nemeses: &[&'static Entry], count: usize) -> Result<Vec<Check>> {
    let mut injectors: Vec<Injector> = nemeses.iter().map(|entry| stage.injector(entry)).collect();
    ensure!(!injectors.is_empty(), "no nemesis loses a site: give --nemesis");
    let (mut rounds, mut acknowledged) = (Vec::new(), BTreeSet::new());
    settle(stage, &[]).await?;
    for number in 0..count {
        let injector = &mut injectors[number % nemeses.len()];
        let (round, writes) = lose(stage, injector, number).await.with_context(|| format!("round {}", number + 1))?;
        acknowledged.extend(writes.into_iter().filter(|write| write.acknowledged.is_some()).map(|write| write.name));
        rounds.push(round);
    }
    Ok(vec![judge_gaps(&rounds), durable(stage, &acknowledged).await?])
}

/// Loses a site until writes are back, heals it, and waits until the region has settled.
async fn lose(stage: &Stage, injector: &mut Injector, number: usize) -> Result<(Round, Vec<Write>)> {
    let members = stage.cluster.members();
    let daemons = names(&members);
    let load = Load::start(&stage.client, &daemons, &workspace(), &format!("round-{number}"), Request::TIMEOUT);
    written(&load, &daemons, Instant::now()).await.context("before the fault")?;
    let (fault, targets, leader) = match injector.install().await? {
        Landing::Installed { fault, targets, leader } => (fault, targets, leader),
        Landing::Skipped { why } => bail!("no site was lost: {why}"),
    };
    let begin = Instant::now();
    let survivors: BTreeMap<String, String> = members
        .iter()
        .filter(|member| !targets.contains(&member.place.name))
        .map(|member| (member.place.name.clone(), member.place.site.clone()))
        .collect();
    let asked: Vec<String> = survivors.keys().cloned().collect();
    written(&load, &asked, begin).await.with_context(|| fault.clone())?;
    let end = Instant::now();
    injector.heal().await?;
    // The writers at the lost site may wait for their timeout. The region settles meanwhile.
    let (writes, settled) = tokio::join!(load.end(), settle(stage, if leader { &targets[..] } else { &[] }));
    let writes = writes?;
    let (site_gap_ms, daemon_gap_ms) = gaps(&writes, &survivors, begin, end);
    let round = Round { fault, leader, site_gap_ms, daemon_gap_ms };
    stage.recorder.nemesis(Kind::Info, ROUND, serde_json::to_value(&round)?);
    settled?;
    Ok((round, writes))
}

/// Waits until each of these daemons has acknowledged a write that was sent after `since`.
async fn written(load: &Load, daemons: &[String], since: Instant) -> Result<()> {
    while let Some(silent) = daemons.iter().find(|daemon| !load.has_written(daemon, since)) {
        ensure!(since.elapsed() < GAP_MAX, "{silent} acknowledged no write for {} s", GAP_MAX.as_secs());
        tokio::time::sleep(LOOK_EVERY).await;
    }
    Ok(())
}

/// The longest gaps of a site and of a daemon between a fault and its end. `survivors` has the site of each daemon.
fn gaps(writes: &[Write], survivors: &BTreeMap<String, String>, fault: Instant, end: Instant) -> (u64, u64) {
    let timely = || writes.iter().filter(|write| write.acknowledged.is_some_and(|time| time <= end));
    let (mut site_gap_ms, mut daemon_gap_ms) = (0_u64, 0_u64);
    for (daemon, site) in survivors {
        let at_site = timely().filter(|write| survivors.get(&write.daemon) == Some(site));
        site_gap_ms = site_gap_ms.max(longest(at_site, fault, end));
        daemon_gap_ms = daemon_gap_ms.max(longest(timely().filter(|write| write.daemon == *daemon), fault, end));
    }
    (site_gap_ms, daemon_gap_ms)
}

/// Waits until all daemons are ready, all voters have caught up, and the leadership stays where it is.
///
/// `deposed` are the daemons of a site that led until it was lost. If it is the preferred site, it takes the leadership
/// back, and that must not fall into the next round.
async fn settle(stage: &Stage, deposed: &[String]) -> Result<()> {
    stage.cluster.ready(&stage.client, READY_MAX).await?;
    let asked = stage.cluster.members_of(STRETCHED).first().context("the stretched region is empty")?.admin_socket();
    let begin = Instant::now();
    let mut mark = None;
    let mut steady: Option<(u64, Instant)> = None;
    loop {
        let status = status::ask(&asked).await;
        let voters: Vec<&Daemon> = status.iter().flat_map(|status| status.daemons_of(STRETCHED)).collect();
        // The workload goes on writing, so the voters are compared with an earlier state of the region.
        mark = mark.or_else(|| voters.iter().filter_map(|voter| voter.applied).max());
        if let Some((leader, term)) = mark.and_then(|mark| agreed(&voters, mark)) {
            let since = steady.filter(|(known, _)| *known == term).map_or_else(Instant::now, |(_, since)| since);
            if deposed.is_empty() || deposed.contains(&leader) || since.elapsed() >= STEADY {
                return Ok(());
            }
            steady = Some((term, since));
        }
        ensure!(begin.elapsed() < READY_MAX, "the voters have not settled after {} s: {voters:?}", READY_MAX.as_secs());
        tokio::time::sleep(ASK_EVERY).await;
    }
}

/// The leader and its term, if all other voters follow it and all have applied the log up to `mark`.
fn agreed(voters: &[&Daemon], mark: u64) -> Option<(String, u64)> {
    let leader = voters.iter().find(|voter| voter.role.as_deref() == Some("leader"))?;
    let follows = |voter: &&Daemon| {
        let has_role = voter.name == leader.name || voter.role.as_deref() == Some("follower");
        has_role && voter.term == leader.term && voter.applied >= Some(mark)
    };
    let term = leader.term?;
    voters.iter().all(follows).then(|| (leader.name.clone(), term))
}

/// Reports the gaps. They prove nothing unless a fault took away the leader.
fn judge_gaps(rounds: &[Round]) -> Check {
    let figures = |mut gaps_ms: Vec<u64>| {
        gaps_ms.sort_unstable();
        format!("median {} ms, maximum {} ms", quantile(&gaps_ms, 0.5), quantile(&gaps_ms, 1.0))
    };
    let of_leaders: Vec<u64> = rounds.iter().filter(|round| round.leader).map(|round| round.site_gap_ms).collect();
    let leaders = of_leaders.len();
    let summary = format!(
        "{} lost sites: {}; the {leaders} that led: {}; at the slowest daemon: {}",
        rounds.len(),
        figures(rounds.iter().map(|round| round.site_gap_ms).collect()),
        figures(of_leaders),
        figures(rounds.iter().map(|round| round.daemon_gap_ms).collect())
    );
    Check::new("gap", if leaders == 0 { Status::Unproven } else { Status::Ok }, summary)
}

/// Checks that every daemon lists every acknowledged write of the load.
async fn durable(stage: &Stage, acknowledged: &BTreeSet<String>) -> Result<Check> {
    for daemon in names(&stage.cluster.members()) {
        let found = listed(&stage.client, &daemon, &workspace()).await?;
        let lost: Vec<&String> = acknowledged.difference(&found).collect();
        if let Some(first) = lost.first() {
            let summary = format!("{daemon} lacks {} acknowledged writes, for example {first}", lost.len());
            return Ok(Check::new("durable", Status::Failed, summary));
        }
    }
    Ok(Check::new("durable", Status::Ok, format!("{} acknowledged writes, none lost", acknowledged.len())))
}

/// The name of a round's record in the history.
const ROUND: &str = "round";
/// The first part of the name of the load's workspace.
const LOAD: &str = "load";
/// Writes that stand still for longer fail the run.
const GAP_MAX: Duration = Duration::from_secs(30);
/// A leader that has stayed for this long after all voters caught up is taken to stay. A preferred site takes the
/// leadership back after 5 s.
const STEADY: Duration = Duration::from_secs(12);
const LOOK_EVERY: Duration = Duration::from_millis(20);
const ASK_EVERY: Duration = Duration::from_millis(200);

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;
    use std::time::{Duration, Instant};

    use super::{Round, agreed, gaps, judge_gaps};
    use crate::cluster::status::Daemon;
    use crate::load::Write;
    use crate::verdict::Status;

    #[test]
    fn a_gap_is_that_of_the_surviving_site_that_waits_longest() {
        let start = Instant::now();
        let at = |ms: u64| start + Duration::from_millis(ms);
        let mut writes = Vec::new();
        for (daemon, times) in [
            ("eu-1", [0, 4_000, 4_001]),
            ("us-1", [90, 3_090, 9_000]),
            ("world-2", [80, 990, 2_000]),
            ("world-3", [50, 1_550, 2_900]),
        ] {
            writes.extend(times.map(|ms| Write {
                name: String::new(),
                daemon: daemon.to_owned(),
                acknowledged: Some(at(ms)),
                refused: false,
            }));
        }
        let survivors = [("us-1", "us"), ("world-2", "us"), ("world-3", "ap")];
        let survivors = BTreeMap::from(survivors.map(|(daemon, site)| (daemon.to_owned(), site.to_owned())));
        assert_eq!(gaps(&writes, &survivors, at(100), at(3_100)), (1_500, 3_000));
    }

    #[test]
    fn voters_agree_when_all_follow_one_leader_and_have_caught_up() {
        let voter = |name: &str, role: Option<&str>, term: u64, applied: u64| Daemon {
            name: name.to_owned(),
            role: role.map(str::to_owned),
            term: Some(term),
            applied: Some(applied),
            tree: None,
        };
        let leader = voter("world-2", Some("leader"), 3, 120);
        let with = |other: Daemon| agreed(&[&other, &leader], 100);
        assert_eq!(with(voter("world-1", Some("follower"), 3, 100)), Some(("world-2".to_owned(), 3)));
        assert_eq!(with(voter("world-1", Some("follower"), 3, 99)), None);
        assert_eq!(with(voter("world-1", Some("follower"), 2, 100)), None);
        assert_eq!(with(voter("world-1", Some("leader"), 2, 100)), None);
        assert_eq!(with(voter("world-1", None, 3, 100)), None);
        assert_eq!(agreed(&[], 0), None);
    }

    #[test]
    fn gaps_prove_nothing_unless_a_leader_was_lost() {
        let round =
            |leader: bool, site_gap_ms: u64| Round { fault: String::new(), leader, site_gap_ms, daemon_gap_ms: 0 };
        assert_eq!(judge_gaps(&[round(false, 200)]).status, Status::Unproven);
        let check = judge_gaps(&[round(true, 1_900), round(false, 200), round(true, 1_100)]);
        assert_eq!(check.status, Status::Ok);
        assert!(
            check.summary.starts_with("3 lost sites: median 1100 ms, maximum 1900 ms; the 2 "),
            "{}",
            check.summary
        );
    }
}
