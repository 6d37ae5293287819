//! Cluster, agent and region fail in turn while teams change their orders. The cluster's audit log must show no deletion
//! that nobody has ordered, and both sides must agree again after each fault. Each team also has a Deployment, whose pod
//! must outlive every fault.
//!
//! It runs the first faults once. `HANSE_FAULTS` gives another number; with `--nocapture` it prints the time to agreement.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail, ensure};
use hanse_tests::agent::Agent;
use hanse_tests::client::Client;
use hanse_tests::delivery::{BOATS, PUBLISH, Rig, boat, boats_in};
use hanse_tests::federation::Federation;
use hanse_tests::relay::Relay;
use http::Method;
use rustix::process::Signal;
use serde_json::{Value, json};
use tokio::sync::watch;
use tokio::task::{JoinSet, block_in_place};
use tokio::time::sleep;

use crate::runtime;

/// `base` stays in `us`, `shop` moves, and `lab` is deleted and restored.
const TEAMS: [&str; 3] = ["base", "shop", "lab"];
const FAULTS: [&str; 15] = [
    "agent replaced",
    "workspace moved",
    "region restored",
    "workspace restored",
    "cluster restored",
    "agent frozen beside a spare",
    "cluster cut off",
    "cluster killed",
    "cluster's mount moved",
    "agent cut off",
    "agent killed",
    "agent restored",
    "region cut off",
    "region killed",
    "provider's region killed",
];
/// The first faults are those after which something is absent.
const FAULTS_BY_DEFAULT: usize = 6;
const WEB: &str = "/apis/apps/v1/namespaces/default/deployments/web";
/// How long a fault lasts, and how long the teams write before it.
const SPELL: Duration = Duration::from_millis(1_500);
const AUDIT: &str = r#"{"apiVersion": "audit.k8s.io/v1", "kind": "Policy", "omitStages": ["RequestReceived"],
    "rules": [{"level": "Metadata", "verbs": ["delete", "deletecollection"]}]}"#;

/// The teams' changes during one fault. No name is used twice.
#[derive(Default)]
struct Changes {
    count: usize,
    /// Beginnings of `<namespace in the cluster>/<name>/` whose deletion was requested.
    ordered: BTreeSet<String>,
    /// The boats among these whose deletion was acknowledged.
    deleted: BTreeSet<String>,
}

struct Scene {
    rig: Rig,
    to_cluster: Relay,
    /// In the order `eu`, `us`, `ap`.
    to_regions: Vec<Relay>,
}

impl Scene {
    async fn start() -> Result<Self> {
        let mut federation = Federation::up("eu,us,ap", 1)?;
        federation.split().await?;
        fs::write(federation.path().join("audit.json"), AUDIT)?;
        let mut rig = Rig::start(federation, "--audit-policy-file audit.json --audit-log-path kube.audit").await?;
        rig.cluster.run_pods(&rig.federation)?;
        let (to_cluster, mut to_regions) = (Relay::to(vec![rig.cluster.access.address.clone()]).await?, Vec::new());
        for daemon in ["eu-1", "us-1", "ap-1"] {
            to_regions.push(Relay::to(vec![rig.federation.access(daemon)?.address]).await?);
        }
        let mut scene = Self { rig, to_cluster, to_regions };
        scene.replace_agent().await?;
        scene.rig.give_ownership()?;
        scene.run(&format!("shows Ready kubectl get clustermount kube && {PUBLISH} && team base us --accept all"))?;
        scene.run("team shop ap --accept all && team lab ap --accept all")?;
        scene.run("hanse api publish -w :root:provider --from root:kube --export compute --workloads")?;
        for team in TEAMS {
            scene.run(&format!(
                "shows 'is bound' hanse api bind -w :root:{team} root:provider:compute --accept all && at {team} create deployment web --image one
                 shows Running at {team} get pods"
            ))?;
        }
        Ok(scene)
    }

    fn run(&self, line: &str) -> Result<String> {
        block_in_place(|| self.rig.run(line))
    }

    async fn new_agent(&self, flags: &[&str]) -> Result<Agent> {
        let servers = self.to_regions.iter().flat_map(|relay| ["--server", &relay.url]);
        let clusters = self.rig.cluster.kubeconfig(&self.to_cluster.url).to_string();
        let agent = Agent::start(
            &self.rig.federation,
            "agent",
            &clusters,
            &servers.chain(flags.iter().copied()).collect::<Vec<_>>(),
        )?;
        agent.says("offers root:kube", 1).await?;
        Ok(agent)
    }

    async fn replace_agent(&mut self) -> Result<()> {
        self.rig.agent = None;
        let token =
            self.run("rm -f agent.json; hanse agent invite agent --under root --regions eu,us,ap 2>/dev/null")?;
        self.rig.agent = Some(self.new_agent(&["--token", token.trim()]).await?);
        self.run("cp agent.json agent.backup").map(drop)
    }

    /// Returns when all has returned, with the deletions that the fault itself has ordered.
    async fn suffer(&mut self, fault: &str, round: usize) -> Result<Option<&'static str>> {
        let other = |regions: [&'static str; 2]| regions[round % 2];
        match fault {
            "cluster cut off" => cut(&[&self.to_cluster]).await,
            "cluster killed" => {
                self.rig.cluster.server = None;
                self.rig.cluster.resume().await?;
            }
            "cluster's mount moved" => {
                drop(self.run(&format!("hanse ws move :root:kube --unpin --region {}", other(["ap", "eu"])))?)
            }
            "cluster restored" => {
                let data = self.rig.cluster.kill().display().to_string();
                self.run(&format!("cp -a '{data}' etcd.backup"))?;
                self.rig.cluster.resume().await?;
                sleep(SPELL * 2).await;
                self.rig.cluster.kill();
                self.run(&format!("rm -r '{data}' && mv etcd.backup '{data}'"))?;
                self.rig.cluster.resume().await?;
                self.rig.cluster.start_controllers()?;
            }
            "agent cut off" => cut(&self.to_regions.iter().chain([&self.to_cluster]).collect::<Vec<_>>()).await,
            "agent killed" | "agent restored" => {
                self.rig.agent = None;
                sleep(SPELL).await;
                self.run(if fault == "agent restored" { "cp agent.backup agent.json" } else { "true" })?;
                self.rig.agent = Some(self.new_agent(&[]).await?);
            }
            "agent frozen beside a spare" => {
                let spare = self.new_agent(&[]).await?;
                let frozen = self.rig.agent.take().context("an agent runs")?;
                frozen.signal(Signal::STOP)?;
                spare.says("this process delivers", 1).await?;
                sleep(SPELL).await;
                frozen.signal(Signal::CONT)?;
                sleep(SPELL).await;
                self.rig.agent = Some(spare);
            }
            "agent replaced" => self.replace_agent().await?,
            "workspace moved" => {
                drop(self.run(&format!("hanse ws move :root:shop --unpin --region {}", other(["us", "ap"])))?)
            }
            "workspace restored" => {
                self.run("hanse backup workspace root:lab --data-dir . --region ap --to lab.backup && hanse ws delete :root:lab --timeout 2m")?;
                self.run(
                    "hanse restore workspace --data-dir . --region ap --from lab.backup --to root:lab && rm lab.backup",
                )?;
                return Ok(Some("lab-"));
            }
            _ => self.suffer_in_region(fault).await?,
        }
        Ok(None)
    }

    async fn suffer_in_region(&mut self, fault: &str) -> Result<()> {
        if fault == "region cut off" {
            ["eu", "ap"].iter().try_for_each(|other| self.rig.federation.cut("us", other, true))?;
            cut(&[&self.to_regions[1]]).await;
            return ["eu", "ap"].iter().try_for_each(|other| self.rig.federation.cut("us", other, false));
        }
        let (daemon, is_lost) =
            (if fault == "provider's region killed" { "eu-1" } else { "us-1" }, fault == "region restored");
        if is_lost {
            self.run("hanse backup region --data-dir . --region us --to us.backup")?;
            sleep(SPELL).await;
        }
        self.rig.federation.kill(daemon)?;
        sleep(SPELL).await;
        if is_lost {
            self.run("rm -r us-1/data && hansed restore --from us.backup --config us-1/hansed.toml && rm us.backup")?;
        }
        self.rig.federation.start(daemon)?;
        self.rig.federation.ready(daemon).await
    }

    /// Takes the deletions of the export's user from the audit log, each as `<namespace>/<name>/<resource>`.
    fn deletions(&self, read: &mut usize) -> Result<Vec<String>> {
        let log = fs::read_to_string(self.rig.federation.path().join("kube.audit"))?;
        let new = log.lines().skip(std::mem::replace(read, log.lines().count()));
        let events = new.filter_map(|line| serde_json::from_str::<Value>(line).ok());
        let own = events.filter(|event| text(&event["impersonatedUser"]["username"]).starts_with("hanse-export:"));
        Ok(own
            .map(|event| ["namespace", "name", "resource"].map(|part| text(&event["objectRef"][part])).join("/"))
            .collect())
    }
}

fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}

/// The connections that are open meanwhile stay dead, as behind a firewall that has forgotten them.
async fn cut(relays: &[&Relay]) {
    for is_cut in [true, false] {
        for relay in relays {
            relay.cut.send_replace(is_cut);
        }
        sleep(SPELL * 2 * u32::from(is_cut)).await;
    }
}

async fn list(client: &Client, path: &str) -> Result<Vec<Value>> {
    Ok(client.get(path).await?.ok()?["items"].as_array().cloned().unwrap_or_default())
}

fn place(object: &Value) -> (&str, &str) {
    (text(&object["metadata"]["namespace"]), text(&object["metadata"]["name"]))
}

/// One team changes its orders, and its operator their status, until it is told to stop. Any request may fail.
async fn work(team: &'static str, clients: Arc<[Client; 2]>, seed: usize, stop: watch::Receiver<bool>) -> Changes {
    let ([hanse, cluster], base, mut changes) = (&*clients, format!("/clusters/root:{team}"), Changes::default());
    let mut random = seed;
    while !*stop.borrow() {
        sleep(Duration::from_millis(60)).await;
        random = random.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        let Ok(boats) = list(hanse, &format!("{base}{BOATS}")).await else { continue };
        let (draw, new) = ((random >> 33) % 20, format!("n{seed}-{}", changes.count));
        let (namespace, name) = boats.get((random >> 40) % boats.len().max(1)).map(place).unwrap_or_default();
        let (path, copy) = (format!("{base}{}/{name}", boats_in(namespace)), format!("{team}-{namespace}"));
        let merge = |client, path: String, patch: Value| async move {
            Client::request(client, Method::PATCH, &path, "application/merge-patch+json", patch.to_string().into())
                .await
        };
        changes.count += 1;
        match if name.is_empty() { 1 } else { draw } {
            0 => {
                drop(hanse.post(&format!("{base}/api/v1/namespaces"), &json!({"metadata": {"name": new}})).await);
                drop(hanse.post(&format!("{base}{}", boats_in(&new)), &boat(&new, &json!({"size": 1}))).await);
            }
            1..=5 if boats.len() < 30 => {
                drop(
                    hanse
                        .post(&format!("{base}/api/v1/namespaces/default/secrets"), &json!({"metadata": {"name": new}}))
                        .await,
                );
                drop(
                    hanse
                        .post(
                            &format!("{base}{}", boats_in("default")),
                            &boat(&new, &json!({"size": 1, "secretName": new})),
                        )
                        .await,
                );
            }
            6..=11 if namespace != "default" => {
                changes.ordered.insert(format!("{copy}/"));
                drop(hanse.delete(&format!("{base}/api/v1/namespaces/{namespace}")).await);
            }
            6..=9 => {
                changes.ordered.insert(format!("{copy}/{name}/"));
                if hanse.delete(&path).await.is_ok_and(|answer| answer.status.is_success()) {
                    changes.deleted.insert(format!("{copy}/{name}/"));
                }
            }
            15 => drop(
                merge(hanse, format!("{base}{WEB}"), json!({"spec": {"revisionHistoryLimit": changes.count}})).await,
            ),
            10..=14 => drop(merge(hanse, path, json!({"spec": {"size": changes.count}})).await),
            _ => drop(
                merge(cluster, format!("{}/{name}/status", boats_in(&copy)), json!({"status": {"phase": new}})).await,
            ),
        }
    }
    changes
}

/// Fails with the first difference between the workspaces and the cluster. Returns the number of orders.
async fn compare([hanse, cluster]: &[Client; 2], deleted: &BTreeSet<String>) -> Result<usize> {
    let by_place = |all: Vec<Value>| -> BTreeMap<String, Value> {
        all.into_iter().map(|own| (format!("{}/{}/", place(&own).0, place(&own).1), own)).collect()
    };
    let (copies, secrets) = (by_place(list(cluster, BOATS).await?), by_place(list(cluster, "/api/v1/secrets").await?));
    if let Some(left) = deleted.iter().find(|own| copies.contains_key(*own) || secrets.contains_key(*own)) {
        bail!("{left} was deleted, and is still in the cluster");
    }
    let mut orders = 0;
    for team in TEAMS {
        let base = format!("/clusters/root:{team}");
        let binding = hanse.get(&format!("{base}/apis/apis.kcp.io/v1alpha2/apibindings/boats")).await?.ok()?;
        let record = &binding["metadata"]["annotations"]["compute.hanse.dev/namespaces"];
        ensure!(!text(record).contains("deleted"), "{team} has ordered a namespace deleted: {record}");
        let (web, copy) =
            (hanse.get(&format!("{base}{WEB}")).await?.ok()?, WEB.replace("default", &format!("{team}-default")));
        let copy = cluster.get(&copy).await?.ok()?;
        ensure!(
            web["spec"] == copy["spec"] && copy["status"]["readyReplicas"] == 1,
            "the Deployment differs:\n{web}\n{copy}"
        );
        let inputs = by_place(list(hanse, &format!("{base}/api/v1/secrets")).await?);
        for (place, order) in by_place(list(hanse, &format!("{base}{BOATS}")).await?) {
            let (there, delivered) = (format!("{team}-{place}"), &order["status"]["conditions"][0]);
            let copy = copies.get(&there).with_context(|| format!("{there} is not in the cluster: {order}"))?;
            let is_same = order["metadata"]["deletionTimestamp"].is_null()
                && (&delivered["status"], &delivered["observedGeneration"])
                    == (&json!("True"), &order["metadata"]["generation"])
                && (&order["spec"], &order["status"]["phase"]) == (&copy["spec"], &copy["status"]["phase"])
                && (secrets.contains_key(&there) || !inputs.contains_key(&place));
            ensure!(is_same, "{there} differs:\n{order}\n{copy}");
            orders += 1;
        }
    }
    Ok(orders)
}

/// The namespaces and uids of the pods that are not being deleted.
async fn pods(cluster: &Client) -> Result<BTreeSet<String>> {
    let all =
        list(cluster, "/api/v1/pods").await?.into_iter().filter(|pod| pod["metadata"]["deletionTimestamp"].is_null());
    Ok(all.map(|pod| format!("{}/{}", place(&pod).0, text(&pod["metadata"]["uid"]))).collect())
}

#[test]
#[ignore = "needs kubectl and the programs of docs/tour/programs"]
fn faults_delete_nothing_in_the_cluster_and_both_sides_agree_again() -> Result<()> {
    let count = std::env::var("HANSE_FAULTS").map_or(Ok(FAULTS_BY_DEFAULT), |count| count.parse())?;
    runtime()?.block_on(async {
        let mut scene = Scene::start().await?;
        let timeout = Duration::from_secs(10);
        let clients =
            Arc::new([scene.rig.federation.client("ap-1")?, scene.rig.owner()?].map(|own| own.with_timeout(timeout)));
        let (mut earlier, mut read, mut totals, mut longest) = (BTreeSet::new(), 0, [0; 2], Duration::ZERO);
        for (number, fault) in FAULTS.iter().cycle().take(count).enumerate() {
            let (stop, mut teams, before) = (watch::Sender::new(false), JoinSet::new(), pods(&clients[1]).await?);
            for (index, team) in TEAMS.into_iter().enumerate() {
                teams.spawn(work(team, Arc::clone(&clients), number * TEAMS.len() + index, stop.subscribe()));
            }
            sleep(SPELL).await;
            let own =
                scene.suffer(fault, number / FAULTS.len()).await.with_context(|| format!("fault {number}, {fault}"))?;
            let returned = Instant::now();
            sleep(SPELL / 3).await;
            stop.send_replace(true);
            let (mut ordered, mut deleted) = (BTreeSet::from_iter(own.map(str::to_owned)), BTreeSet::new());
            for changes in teams.join_all().await {
                totals[0] += changes.count;
                ordered.extend(changes.ordered);
                // A restore undoes deletions.
                deleted.extend(
                    changes.deleted.into_iter().filter(|_| !fault.ends_with("restored") || fault.starts_with("agent")),
                );
            }
            let orders = loop {
                match compare(&clients, &deleted).await {
                    Ok(orders) => break orders,
                    Err(difference) => {
                        ensure!(returned.elapsed().as_secs() < 120, "fault {number}, {fault}: {difference:#}")
                    }
                }
                sleep(Duration::from_millis(200)).await;
            };
            let (took, deletions) = (returned.elapsed(), scene.deletions(&mut read)?);
            let lost: Vec<String> = before.difference(&pods(&clients[1]).await?).cloned().collect();
            ensure!(before.len() == TEAMS.len(), "{before:?}");
            for deletion in deletions.iter().chain(&lost) {
                let is_ordered = ordered.iter().chain(&earlier).any(|own| deletion.starts_with(own));
                ensure!(is_ordered, "fault {number}, {fault}: nobody has ordered the deletion of {deletion}");
            }
            // A request that has timed out may take effect later.
            ordered.retain(|own| own.ends_with('/'));
            (earlier, totals[1], longest) = (ordered, totals[1] + deletions.len(), longest.max(took));
            println!("{number:3} {fault}: {orders} orders agree after {took:.1?}");
        }
        println!(
            "{count} faults, {} changes, {} deletions, all ordered; agreement within {longest:.1?}",
            totals[0], totals[1]
        );
        ensure!(totals[1] > 0, "the audit log shows no deletion");
        ensure!(scene.rig.federation.panics()?.is_empty(), "{:?}", scene.rig.federation.panics()?);
        Ok(())
    })
}
