//! `hanse region drain`: cordons a region, and moves its workspaces to other regions.
//!
//! The command keeps no state. The admin socket tells what is left, and the API moves it.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use clap::Args;
use hanse_schema::value::{items, text};
use serde_json::{Value, json};

use crate::client::{Client, ClientError};
use crate::kube::{Kube, escaped, unless};
use crate::output::{self, lines};
use crate::tree::{Resident, Tree};
use crate::ws::progress::Progress;
use crate::ws::relocation::{Order, catch_interrupts};

const SHARDS: &str = "/services/admin/apis/core.kcp.io/v1alpha1/shards";
const CORDON: &str = "experimental.core.kcp.io/unschedulable";
const ROOT: &str = "root";
/// The most workspaces that move at a time.
const MOVES_MAX: usize = 32;
/// The command gives up after this many sound workspaces in a row have failed: the others would, too.
const FAILURES_MAX: usize = 64;
/// The most failures that the text shows.
const SHOWN_MAX: usize = 20;
/// A Shard changes with each new workspace, so a write of it can conflict.
const WRITES_MAX: usize = 20;

#[derive(Debug, Clone, Args)]
#[command(after_help = "Examples:
  hanse region drain eu
  hanse region drain eu --to us --unpin
  hanse region drain eu --undo     it takes new workspaces again")]
pub(crate) struct Evacuation {
    /// The region
    name: String,
    /// Move all to this region [default: the emptiest that survive the same]
    #[arg(long, value_name = "REGION")]
    to: Option<String>,
    /// Remove the spec.location of workspaces that it keeps from moving
    #[arg(long)]
    unpin: bool,
    /// Only end the cordon; no workspace moves back
    #[arg(long, conflicts_with_all = ["to", "unpin"])]
    undo: bool,
    #[command(flatten)]
    kube: Kube,
}

/// What the moves of one command have come to.
#[derive(Default)]
struct Tally {
    /// The number of workspaces of each target, with those that are on their way.
    loads: BTreeMap<String, u64>,
    /// The number of workspaces that have arrived in each target.
    moved: BTreeMap<String, u64>,
    /// The ids that need no further attempt.
    tried: BTreeSet<String>,
    /// The error of each id that stays.
    failures: BTreeMap<String, ClientError>,
    failures_in_a_row: usize,
    warnings: BTreeSet<String>,
}

/// The state that the moves of one command share.
struct Run<'a> {
    asked: &'a Evacuation,
    tally: Mutex<Tally>,
    is_interrupted: Arc<AtomicBool>,
}

impl Evacuation {
    pub(crate) fn run(&self, client: &Client, as_json: bool) -> Result<String, ClientError> {
        let (name, regions) = (&self.name, client.ask(&json!({"request": "regions"}))?);
        let regions = items(&regions["regions"]);
        if !regions.iter().any(|region| region["region"] == *name) {
            return Err(ClientError::Refused(format!("there is no region {name}: look at `hanse region`")));
        }
        self.expect_one_federation(client)?;
        if self.undo {
            self.cordon(false)?;
            let data = json!({"region": name, "cordoned": false});
            return Ok(if as_json { format!("{data:#}\n") } else { format!("region {name} takes workspaces again\n") });
        }
        let loads = targets(items(&self.kube.get(SHARDS)?["items"]), regions, name, self.to.as_deref())
            .map_err(ClientError::Refused)?;
        self.cordon(true)?;
        let is_interrupted =
            catch_interrupts().map_err(|error| ClientError::Refused(format!("Ctrl-C cannot be caught: {error}")))?;
        let run = Run { asked: self, tally: Mutex::new(Tally { loads, ..Tally::default() }), is_interrupted };
        // Each pass also finds the workspaces whose creation was under way at the cordon.
        loop {
            let left = Tree::fetch(client, ROOT)?.residents(name);
            let fresh: Vec<&Resident> = left.iter().filter(|one| !run.tally().tried.contains(&one.id)).collect();
            if fresh.is_empty() || run.is_stopped() {
                return self.report(&run.tally(), &left, as_json);
            }
            run.pass(&fresh);
        }
    }

    /// Checks that the kubeconfig leads to the federation of the admin socket. A daemon of 0.2.0 does not tell.
    fn expect_one_federation(&self, client: &Client) -> Result<(), ClientError> {
        let of_socket = client.ask(&json!({"request": "status"}))?["federation"].take();
        let of_api = self.kube.get("/admin/status").unwrap_or_default()["federation"].take();
        if of_api.is_null() || of_api == of_socket {
            return Ok(());
        }

        Err(ClientError::Refused(format!(
            "the kubeconfig leads to federation {} at {}, and the admin socket to federation {}: give a --kubeconfig and a \
             --data-dir of the same one",
            text(&of_api),
            self.kube.reached()?.server().0,
            text(&of_socket)
        )))
    }

    fn cordon(&self, is_wanted: bool) -> Result<(), ClientError> {
        for _ in 0..WRITES_MAX {
            let mut shard = self.kube.get(&format!("{SHARDS}/{}", escaped(&self.name)))?;
            if is_cordoned(&shard) == is_wanted {
                return Ok(());
            }
            if is_wanted {
                shard["metadata"]["annotations"][CORDON] = json!("true");
            } else if let Some(annotations) = shard["metadata"]["annotations"].as_object_mut() {
                annotations.remove(CORDON);
            }
            if unless("Conflict", self.kube.store(SHARDS, &shard))?.is_some() {
                return Ok(());
            }
        }
        Err(ClientError::Refused(format!("the Shard {} keeps changing: type the command again", self.name)))
    }

    /// The output. An error if any of the listed workspaces has not moved.
    fn report(&self, tally: &Tally, listed: &[Resident], as_json: bool) -> Result<String, ClientError> {
        let name = &self.name;
        // The asked daemon may not have heard of the last moves.
        let stays = |one: &&Resident| !tally.tried.contains(&one.id) || tally.failures.contains_key(&one.id);
        let left: Vec<&Resident> = listed.iter().filter(stays).collect();
        let failed: Vec<(&str, &ClientError)> =
            left.iter().filter_map(|one| Some((one.path.as_str(), tally.failures.get(&one.id)?))).collect();
        let mut failures: Vec<String> = failed.iter().map(|(path, error)| format!("{path}: {error}")).collect();
        let mut said: Vec<String> =
            tally.moved.iter().map(|(to, count)| format!("{count} workspaces have moved to region {to}")).collect();
        if left.is_empty() {
            said.push(format!("region {name} is empty, and takes no new workspaces"));
            said.push(format!("next: `hanse region remove {name}`, or `hanse region drain {name} --undo`"));
        }
        let data =
            json!({"region": name, "cordoned": true, "moved": tally.moved, "left": left.len(), "failures": failures});
        let shown = if as_json { format!("{data:#}\n") } else { lines(&said) };
        if left.is_empty() {
            return Ok(shown);
        }
        output::show(&shown)?;
        failures.truncate(SHOWN_MAX);
        if failed.len() > SHOWN_MAX {
            failures.push(format!("and {} more, which `-o json` lists", failed.len() - SHOWN_MAX));
        }
        let to = self.to.as_ref().map(|to| format!(" --to {to}")).unwrap_or_default();
        let unpin = if self.unpin || failed.iter().any(|(_, error)| is_pinned(error)) { " --unpin" } else { "" };
        failures.push(format!(
            "{} workspaces are left in region {name}, which stays cordoned: go on with `hanse region drain {name}{to}{unpin}`",
            left.len()
        ));
        Err(ClientError::Refused(failures.join("\nhanse: ")))
    }
}

impl Run<'_> {
    fn tally(&self) -> MutexGuard<'_, Tally> {
        self.tally.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn is_stopped(&self) -> bool {
        self.is_interrupted.load(Ordering::Relaxed) || self.tally().failures_in_a_row >= FAILURES_MAX
    }

    /// Moves the workspaces. `root` goes first and alone: it admits the moves of its children, and selectors name it.
    fn pass(&self, all: &[&Resident]) {
        let progress = Progress::new(all.len());
        let (first, rest) = all.split_at(usize::from(all.first().is_some_and(|one| one.id == ROOT)));
        for part in [first, rest] {
            let next = AtomicUsize::new(0);
            let work = || {
                while let Some(one) = part.get(next.fetch_add(1, Ordering::Relaxed)).filter(|_| !self.is_stopped()) {
                    let ended = self.relocate(one, &progress);
                    self.count(one, ended, &progress);
                }
            };
            std::thread::scope(|scope| {
                for _ in 0..part.len().min(MOVES_MAX) {
                    scope.spawn(work);
                }
            });
        }
        progress.clear();
    }

    /// Offers a workspace to each target, the emptiest first. Unpins it only if none takes it as it is.
    fn relocate(&self, one: &Resident, progress: &Progress) -> Result<Value, ClientError> {
        // Somebody else may have moved it since it was listed, or be moving it.
        let found = self.asked.kube.get(&format!("/clusters/{}/move", one.id))?;
        if found["region"] != self.asked.name {
            return Ok(found);
        }
        if matches!(text(&found["phase"]), "Copying" | "Switching") {
            let order = Order { kube: &self.asked.kube, id: &one.id, to: text(&found["to"]), unpin: false };
            return order.wait(progress, &self.is_interrupted, &found);
        }
        let mut ranked: Vec<(u64, String)> = self.tally().loads.iter().map(|(to, load)| (*load, to.clone())).collect();
        ranked.sort();
        let mut refusal = None;
        for unpin in [false, true].into_iter().filter(|unpin| !unpin || self.asked.unpin) {
            for (_, to) in &ranked {
                let order = Order { kube: &self.asked.kube, id: &one.id, to, unpin };
                match order.begin() {
                    Ok(begun) => {
                        *self.tally().loads.entry(to.clone()).or_default() += 1;
                        return order.wait(progress, &self.is_interrupted, &begun);
                    }
                    // Another reason says more than a selector that was passed over.
                    Err(error) if refusal.as_ref().is_none_or(is_pinned) => refusal = Some(error),
                    Err(_) => {}
                }
            }
        }
        Err(refusal.unwrap_or_else(|| ClientError::Refused("no region takes it".to_owned())))
    }

    fn count(&self, one: &Resident, ended: Result<Value, ClientError>, progress: &Progress) {
        let mut tally = self.tally();
        tally.tried.insert(one.id.clone());
        match ended {
            Ok(report) => {
                *tally.moved.entry(text(&report["region"]).to_owned()).or_default() += 1;
                tally.failures_in_a_row = 0;
                for warning in items(&report["warnings"]).iter().map(text) {
                    if tally.warnings.insert(warning.to_owned()) {
                        progress.say(&format!("Warning: {warning}"));
                    }
                }
            }
            Err(error) => {
                // A refusal of this one workspace says nothing about the next.
                let is_refused = matches!(&error, ClientError::Status { reason, .. } if reason == "Forbidden");
                tally.failures_in_a_row += usize::from(one.is_ready && !is_refused && !is_pinned(&error));
                tally.failures.insert(one.id.clone(), error);
            }
        }
        progress.end(&one.id);
    }
}

fn is_pinned(error: &ClientError) -> bool {
    matches!(error, ClientError::Status { reason, .. } if reason == "Pinned")
}

fn is_cordoned(shard: &Value) -> bool {
    !shard["metadata"]["annotations"][CORDON].is_null()
}

/// The regions that take the workspaces of `from`, each with its number of workspaces.
fn targets(shards: &[Value], regions: &[Value], from: &str, to: Option<&str>) -> Result<BTreeMap<String, u64>, String> {
    let shard_of = |name: &str| shards.iter().find(|shard| shard["metadata"]["name"] == name);
    let survival = |shard: &Value| ["survives", "standby"].map(|key| shard["metadata"]["labels"][key].clone());
    let open: Vec<(&str, &Value)> = regions
        .iter()
        .filter(|region| region["reachable"] == true && region["region"] != from)
        .filter_map(|region| Some((text(&region["region"]), shard_of(text(&region["region"]))?)))
        .filter(|(_, shard)| !is_cordoned(shard))
        .collect();
    let suits = |name: &str, shard: &Value| match to {
        Some(to) => name == to,
        None => shard_of(from).is_some_and(|own| survival(own) == survival(shard)),
    };
    let load = |shard: &Value| text(&shard["status"]["used"]["workspaces"]).parse::<u64>().unwrap_or(0);
    let chosen: BTreeMap<String, u64> = open
        .iter()
        .filter(|(name, shard)| suits(name, shard))
        .map(|(name, shard)| ((*name).to_owned(), load(shard)))
        .collect();
    if !chosen.is_empty() {
        return Ok(chosen);
    }
    let names = open.iter().map(|(name, _)| *name).collect::<Vec<_>>().join(", ");
    Err(match to {
        _ if open.is_empty() => {
            "every other region is cordoned or out of reach, or there is none: look at `kubectl get shards`".to_owned()
        }
        Some(to) => format!("region {to} cannot take the workspaces of {from}: give --to one of {names}"),
        None => format!("no open region survives the same as {from}: give --to one of {names}"),
    })
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::{CORDON, targets};

    #[test]
    fn only_open_regions_that_survive_the_same_are_targets_unless_one_is_named() {
        let all = [("eu", "zone"), ("us", "zone"), ("world", "region"), ("shut", "zone"), ("away", "zone")];
        let shards = all.map(|(name, survives)| {
            let annotations = if name == "shut" { json!({CORDON: "true"}) } else { json!({}) };
            let metadata = json!({"name": name, "labels": {"survives": survives}, "annotations": annotations});
            json!({"metadata": metadata, "status": {"used": {"workspaces": "7"}}})
        });
        let regions = all.map(|(name, _)| json!({"region": name, "reachable": name != "away"}));
        let chosen = |from, to| targets(&shards, &regions, from, to).map(|loads| json!(loads));
        assert_eq!(chosen("eu", None), Ok(json!({"us": 7})));
        assert_eq!(chosen("eu", Some("world")), Ok(json!({"world": 7})));
        assert!(chosen("world", None).unwrap_err().ends_with("give --to one of eu, us"));
        for to in ["eu", "shut", "away", "mars"] {
            assert!(chosen("eu", Some(to)).unwrap_err().ends_with("give --to one of us, world"), "{to}");
        }
    }
}
