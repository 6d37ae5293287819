//! `jepsen takeover`: a region loses its voter, its standby takes over, and the old daemon comes back.
//!
//! The steps are recorded in the history, and [`crate::check::takeover`] judges it.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail, ensure};
use serde_json::{Value, json};
use tokio::task::JoinSet;

use crate::check::takeover::{FENCED, LOST, TAKEOVER};
use crate::cluster::member::Member;
use crate::history::Kind;
use crate::nemesis::Entry;
use crate::nemesis::membership::hanse_within;
use crate::nemesis::site::names;
use crate::net::rule::Rule;
use crate::port::{Client, NoAnswer, Request, Run};
use crate::run::{READY_MAX, Stage, milliseconds_since};
use crate::workload::clusters;

/// The region that is taken over: the first, which holds `root`.
pub(super) const REGION: &str = "eu";
const VOTER: &str = "eu-1";
const STANDBY: &str = "eu-2";
const COMMAND: [&str; 4] = ["region", "takeover", REGION, "--yes"];

/// Creates `count` workspaces in the region, and waits until every daemon, and so the standby, knows them.
pub(super) async fn prepare(stage: &Stage, run: &Arc<Run>, count: usize) -> Result<()> {
    let mut makers = JoinSet::new();
    for first in 0..MAKERS {
        let run = Arc::clone(run);
        makers.spawn(async move {
            for number in (first..count).step_by(MAKERS) {
                clusters::make_one(&run, "root", &format!("tenant-{number}"), REGION).await?;
            }
            anyhow::Ok(())
        });
    }
    while let Some(made) = makers.join_next().await {
        made??;
    }
    stage.cluster.converged(READY_MAX).await.map(drop)
}

/// Runs the steps, with the first nemesis. Returns a sentence about the commands.
pub(super) async fn perform(stage: &Stage, nemeses: &[&'static Entry]) -> Result<String> {
    let cluster = &stage.cluster;
    let entry = nemeses.first().copied().context("no nemesis loses the voter: give --nemesis")?;
    let mut injector = stage.injector(entry);
    let (old, standby) = (cluster.member(VOTER)?, cluster.member(STANDBY)?);
    let matrix = &cluster.switch.as_ref().context("links are cut in the switch only: give --net switch")?.matrix;
    tokio::time::sleep(BEFORE).await;

    // The standby falls behind, so that the takeover loses writes. The third site still reaches the voter.
    let links = cluster.links_between(&[VOTER.to_owned()], &names(&cluster.members_at(&standby.place.site)));
    let lag = matrix.lay(links.into_iter().map(|link| (link, Rule::cut())).collect());
    tokio::time::sleep(LAG).await;
    let Err(refusal) = hanse_within(cluster, &standby, &COMMAND, TAKEOVER_MAX).await else {
        bail!("{STANDBY} took over while another region reached {VOTER}");
    };

    injector.install().await?;
    // The end of the run must neither start the old daemon nor wait for it.
    cluster.let_go(&old);
    let taken = take_over(stage, &standby).await;
    if taken.is_err() {
        // Without a takeover it is still the region.
        cluster.take_in(Arc::clone(&old));
    }
    let taken = taken?;
    tokio::time::sleep(APART).await;

    matrix.lift(lag);
    let ran_on = old.answers();
    let healed = Instant::now();
    injector.heal().await?;
    // A daemon that starts must not serve at all. One that ran on has to hear of the takeover first.
    if ran_on {
        stops_serving(stage).await?;
    }
    stage.recorder.nemesis(Kind::Info, FENCED, json!({"after_ms": milliseconds_since(healed)}));
    tokio::time::sleep(WATCHED).await;

    stage.client.remove(VOTER);
    if let Some(status) = old.reap() {
        ensure!(matches!(status.code(), Some(0 | 1)), "{VOTER} crashed ({status}):\n{}", old.log_end());
    }
    let stopping = Arc::clone(&old);
    tokio::task::spawn_blocking(move || stopping.stop(READY_MAX)).await??;
    let directory = cluster.plan.directory.join("lost");
    old.lost(&directory).await?;
    let files = read_names(&directory)?;
    stage.recorder.nemesis(Kind::Info, LOST, json!(files));
    Ok(format!("{taken}; while {VOTER} was in reach it said: {refusal:#}"))
}

/// Repeats the command until it succeeds: it refuses until all regions have noticed that the voter is gone.
async fn take_over(stage: &Stage, standby: &Member) -> Result<String> {
    stage.recorder.nemesis(Kind::Invoke, TAKEOVER, json!({"old": VOTER, "standby": STANDBY}));
    let begin = Instant::now();
    let mut refusals = 0_u64;
    while let Err(error) = hanse_within(&stage.cluster, standby, &COMMAND, TAKEOVER_MAX).await {
        ensure!(begin.elapsed() < TAKEOVER_MAX, "no takeover within {} s: {error:#}", TAKEOVER_MAX.as_secs());
        refusals += 1;
        tokio::time::sleep(AGAIN_AFTER).await;
    }
    stage.recorder.nemesis(Kind::Info, TAKEOVER, json!({"refusals": refusals}));
    Ok(format!("the command succeeded after {} ms and {refusals} refusals", milliseconds_since(begin)))
}

/// Waits until the old daemon refuses a read of `root`.
async fn stops_serving(stage: &Stage) -> Result<()> {
    let begin = Instant::now();
    loop {
        let request = Request::new("GET", "/clusters/root/api/v1/namespaces/default", Value::Null);
        let may_serve = match stage.client.request(VOTER, request).await {
            Ok(answer) => answer.status == 200,
            Err(why) => matches!(why, NoAnswer::Unknown(_)),
        };
        if !may_serve {
            return Ok(());
        }
        ensure!(begin.elapsed() < FENCE_MAX, "{VOTER} still serves {} s after it was healed", FENCE_MAX.as_secs());
        tokio::time::sleep(AGAIN_AFTER).await;
    }
}

/// The names in each YAML file of a directory. A directory that does not exist has no files.
fn read_names(directory: &Path) -> Result<BTreeMap<String, Vec<String>>> {
    let mut files = BTreeMap::new();
    if !directory.exists() {
        return Ok(files);
    }
    for entry in std::fs::read_dir(directory)? {
        let entry = entry?;
        let path = entry.path();
        if path.extension().is_some_and(|extension| extension == "yaml") {
            let text = std::fs::read_to_string(&path).with_context(|| path.display().to_string())?;
            files.insert(entry.file_name().to_string_lossy().into_owned(), names_in(&text));
        }
    }
    Ok(files)
}

/// The values of the key `name` in YAML of block style. The workload's objects have it in their metadata only.
fn names_in(yaml: &str) -> Vec<String> {
    let fields = yaml.lines().filter_map(|line| line.split_once(':'));
    let bare = |text: &str| text.trim().trim_matches(['"', '\'']).to_owned();
    fields.filter(|(key, _)| bare(key) == "name").map(|(_, value)| bare(value)).collect()
}

/// Clients that create the workspaces.
const MAKERS: usize = 16;
/// The load before the first cut.
const BEFORE: Duration = Duration::from_secs(2);
/// How long the standby has not heard the voter when it first tries to take over.
const LAG: Duration = Duration::from_secs(5);
/// How long the old daemon stays away after the takeover.
const APART: Duration = Duration::from_secs(3);
/// How long clients go on asking the old daemon. Longer than a starting daemon waits for answers before it serves.
const WATCHED: Duration = Duration::from_secs(12);
const TAKEOVER_MAX: Duration = Duration::from_secs(60);
const FENCE_MAX: Duration = Duration::from_secs(30);
const AGAIN_AFTER: Duration = Duration::from_millis(100);

#[cfg(test)]
mod tests {
    use super::names_in;

    #[test]
    fn a_name_counts_only_as_the_name_of_an_object() {
        let yaml = "# deleted: name: t3\nmetadata:\n  name: t1\n  namespace: default\n---\nmetadata:\n  name: \"t2\"\n";
        assert_eq!(names_in(yaml), ["t1", "t2"]);
    }
}
