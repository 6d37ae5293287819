//! Orders that an agent delivers to a real kube-apiserver: 100 in 10 workspaces, and then 10,000 in 1,000. And the
//! rollout of 1,000 Deployments.

use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use futures_util::{StreamExt, TryStreamExt, stream};
use hanse_tests::client::{Client, Watch};
use hanse_tests::delivery::{BOATS, PUBLISH, Rig, boat, boats_in};
use hanse_tests::federation::Federation;
use http::Method;
use serde_json::{Value, json};
use tokio::time::sleep;

use crate::{micros, ratio};

const WORKSPACES: [usize; 2] = [10, 1_000];
const ORDERS_EACH: usize = 10;
const SAMPLES: usize = 200;
/// Longer than the surveys that follow a change.
const SETTLING: Duration = Duration::from_secs(20);
const IDLE: Duration = Duration::from_secs(30);
const AUDIT: &str = r#"{"apiVersion": "audit.k8s.io/v1", "kind": "Policy", "omitStages": ["ResponseStarted", "ResponseComplete"],
    "rules": [{"level": "Metadata", "users": ["agent"]}]}"#;

pub(crate) async fn delivery() -> Result<()> {
    let federation = Federation::up("eu", 1)?;
    std::fs::write(federation.path().join("audit.json"), AUDIT)?;
    let mut rig =
        Rig::start(federation, "--audit-policy-file audit.json --audit-log-path kube.audit --audit-log-maxsize 0")
            .await?;
    rig.start_agent().await?;
    rig.give_ownership()?;
    rig.run(PUBLISH)?;
    let (hanse, cluster) = (Arc::new(rig.federation.client("eu-1")?), rig.owner()?);
    let claims = ["secrets", "configmaps", "events"].map(
        |resource| json!({"resource": resource, "verbs": ["*"], "state": "Accepted", "selector": {"matchAll": true}}),
    );
    let spec = json!({"reference": {"export": {"path": "root:provider", "name": "boats"}}, "permissionClaims": claims});
    let mut made = 0;
    for workspaces in WORKSPACES {
        let begun = Instant::now();
        let teams = stream::iter(made..workspaces).map(|number| team(&hanse, number, &spec));
        teams.buffer_unordered(8).try_collect::<()>().await?;
        await_copies(&cluster, workspaces * ORDERS_EACH).await?;
        println!(
            "{} orders in {workspaces} workspaces; the new ones took {:.1?}",
            workspaces * ORDERS_EACH,
            begun.elapsed()
        );
        made = workspaces;
        sleep(SETTLING).await;
        idle(&rig).await?;
        latencies(&hanse, &cluster, workspaces).await?;
    }
    rig.agent = None;
    let (begun, before) = (Instant::now(), requests(&rig)?);
    rig.start_agent().await?;
    change(&hanse, &mut watch_from_now(&cluster, BOATS).await?, (made - 1, SAMPLES)).await?;
    println!("  a restarted agent delivers a change after {:.1?}", begun.elapsed());
    sleep(SETTLING).await;
    println!("  and has sent {} requests after {:.0?}", requests(&rig)? - before, begun.elapsed());
    idle(&rig).await
}

/// Counts the writes of the region by its revision. Each Deployment has one pod, on a node that KWOK plays.
pub(crate) async fn workloads() -> Result<()> {
    const COUNT: usize = 1_000;
    const DEPLOYMENTS: &str = "/clusters/root:shop/apis/apps/v1/namespaces/default/deployments";
    let mut rig = Rig::start(Federation::up("eu", 1)?, "").await?;
    rig.cluster.run_pods(&rig.federation)?;
    rig.start_agent().await?;
    rig.give_ownership()?;
    rig.run("hanse api publish --from root:kube --export compute --workloads && hanse ws create shop && hanse api bind -w :root:shop root:compute --accept all")?;
    let hanse = &rig.federation.client("eu-1")?;
    let revision = || async {
        let page = hanse.get(&format!("{DEPLOYMENTS}?limit=1")).await?.ok()?;
        anyhow::Ok(page["metadata"]["resourceVersion"].as_str().unwrap_or_default().parse::<u64>()?)
    };
    for image in ["one", "two"] {
        let (begun, before) = (Instant::now(), revision().await?);
        let applies = stream::iter(0..COUNT).map(|number| async move {
            let (labels, path) = (json!({"app": format!("d{number}")}), format!("{DEPLOYMENTS}/d{number}?fieldManager=bench"));
            let template = json!({"metadata": {"labels": labels}, "spec": {"containers": [{"name": "main", "image": image}]}});
            let object = json!({"apiVersion": "apps/v1", "kind": "Deployment", "spec": {"selector": {"matchLabels": labels}, "template": template}});
            hanse.request(Method::PATCH, &path, "application/apply-patch+yaml", object.to_string().into()).await?.ok().map(drop)
        });
        applies.buffer_unordered(8).try_collect::<()>().await?;
        let is_done = |own: &Value| {
            let status = &own["status"];
            status["observedGeneration"] == own["metadata"]["generation"]
                && ["replicas", "updatedReplicas", "readyReplicas"].iter().all(|count| status[count] == 1)
        };
        while !hanse.get(DEPLOYMENTS).await?.ok()?["items"].as_array().is_some_and(|all| all.iter().all(is_done)) {
            ensure!(begun.elapsed() < Duration::from_secs(1_200), "the rollout does not end");
            sleep(Duration::from_secs(3)).await;
        }
        let took = begun.elapsed();
        sleep(SETTLING).await;
        let events = rig.run("at shop get events -o name | wc -l")?;
        let writes = ratio(revision().await? - before, COUNT);
        println!(
            "{COUNT} Deployments of image {image}: {took:.0?}, {writes:.1} writes each; {} events in all",
            events.trim()
        );
    }
    Ok(())
}

async fn team(hanse: &Client, number: usize, binding: &Value) -> Result<()> {
    let base = format!("/clusters/root:t{number}");
    hanse
        .post(
            "/clusters/root/apis/tenancy.kcp.io/v1alpha1/workspaces",
            &json!({"metadata": {"name": format!("t{number}")}}),
        )
        .await?
        .ok()?;
    let binding = json!({"metadata": {"name": "boats"}, "spec": binding});
    hanse.post(&format!("{base}/apis/apis.kcp.io/v1alpha2/apibindings"), &binding).await?.ok()?;
    for order in 0..ORDERS_EACH {
        let spec = json!({"size": 0, "cargo": {"text": "x".repeat(700)}});
        hanse.post(&format!("{base}{}", boats_in("default")), &boat(&format!("b{order}"), &spec)).await?.ok()?;
    }
    Ok(())
}

async fn await_copies(cluster: &Client, wanted: usize) -> Result<()> {
    for _ in 0..600 {
        let page = cluster.get(&format!("{BOATS}?limit=1")).await?.ok()?;
        if page["metadata"]["remainingItemCount"] == wanted - 1 {
            return Ok(());
        }
        sleep(Duration::from_secs(1)).await;
    }
    anyhow::bail!("the cluster has not got {wanted} copies")
}

/// All that the agent has sent, its probes included.
fn requests(rig: &Rig) -> Result<u64> {
    Ok(rig.run("wc -l <kube.audit")?.trim().parse()?)
}

async fn idle(rig: &Rig) -> Result<()> {
    let before = requests(rig)?;
    sleep(IDLE).await;
    let rate = ratio(requests(rig)? - before, usize::try_from(IDLE.as_secs())?);
    let id = rig.agent.as_ref().context("the agent runs")?.id();
    let memory =
        rig.run(&format!("awk '/VmRSS|VmHWM/ {{ printf \"%s %d MiB  \", $1, $2 / 1024 }}' /proc/{id}/status"))?;
    let watches = rig
        .run("owner get --raw /metrics | awk '/^apiserver_longrunning_requests.*WATCH/ { n += $2 } END { print n }'")?;
    println!(
        "  idle: {rate:.1} requests/s to the cluster, which has {} watches in all; agent {memory}",
        watches.trim()
    );
    Ok(())
}

async fn watch_from_now(client: &Client, path: &str) -> Result<Watch> {
    let page = client.get(&format!("{path}?limit=1")).await?.ok()?;
    client
        .watch(&format!(
            "{path}?watch=true&resourceVersion={}",
            page["metadata"]["resourceVersion"].as_str().unwrap_or("0")
        ))
        .await
}

async fn merge(client: &Client, path: &str, patch: &Value) -> Result<()> {
    client.request(Method::PATCH, path, "application/merge-patch+json", patch.to_string().into()).await?.ok().map(drop)
}

async fn until(watch: &mut Watch, is_meant: impl Fn(&Value) -> bool) -> Result<()> {
    while !is_meant(&watch.next_within(Duration::from_secs(120)).await?.context("the watch has ended")?["object"]) {}
    Ok(())
}

/// Changes an order of a team, and waits until the cluster has the change.
async fn change(hanse: &Client, copies: &mut Watch, (team, sample): (usize, usize)) -> Result<()> {
    let (path, size) = (format!("/clusters/root:t{team}{}/b0", boats_in("default")), team * 1_000 + sample + 1);
    merge(hanse, &path, &json!({"spec": {"size": size}})).await?;
    until(copies, |copy| copy["spec"]["size"] == size).await
}

/// Each time begins before the request that makes the change, and ends with the event on the other side.
async fn latencies(hanse: &Client, cluster: &Client, workspaces: usize) -> Result<()> {
    let (mut copies, mut times) = (watch_from_now(cluster, BOATS).await?, [const { Vec::new() }; 3]);
    for sample in 0..SAMPLES {
        let team = sample * 37 % workspaces;
        let (orders, name) =
            (format!("/clusters/root:t{team}{}", boats_in("default")), format!("s{workspaces}-{sample}"));
        let mut watched = watch_from_now(hanse, &orders).await?;
        let mut begun = Instant::now();
        let mut note = |at: usize| times[at].push(micros(std::mem::replace(&mut begun, Instant::now()).elapsed()));
        change(hanse, &mut copies, (team, sample)).await?;
        note(0);
        merge(
            cluster,
            &format!("{}/b1/status", boats_in(&format!("t{team}-default"))),
            &json!({"status": {"phase": name}}),
        )
        .await?;
        until(&mut watched, |order| order["status"]["phase"] == name).await?;
        note(1);
        hanse.post(&orders, &boat(&name, &json!({}))).await?.ok()?;
        until(&mut copies, |copy| copy["metadata"]["name"] == name).await?;
        note(2);
        ensure!(hanse.delete(&format!("{orders}/{name}")).await?.status.is_success());
        sleep(Duration::from_millis(100)).await;
    }
    for (what, mut times) in
        ["a change to the cluster", "a status back", "a new order to the cluster"].into_iter().zip(times)
    {
        times.sort_unstable();
        println!(
            "  {what:<28} p50 {:>5.1} ms   p99 {:>6.1} ms",
            ratio(times[SAMPLES / 2], 1_000),
            ratio(times[SAMPLES * 99 / 100], 1_000)
        );
    }
    Ok(())
}
