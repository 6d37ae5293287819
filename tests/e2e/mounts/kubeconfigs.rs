//! The agent takes the kubeconfigs that kubectl takes. The cluster is a real kube-apiserver.

use std::fs::{self, File};
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail, ensure};
use futures_util::future::try_join_all;
use hanse_tests::agent::Agent;
use hanse_tests::binary::binary;
use hanse_tests::client::Client;
use hanse_tests::federation::Federation;
use hanse_tests::needs;
use hanse_tests::relay::Relay;
use rustix::process::{Pid, Signal, kill_process_group};
use serde_json::{Value, json};

use crate::{eventually, runtime};

const PORTS: [&str; 8] = ["API", "ETCD", "PEER", "PLAIN", "PROXY", "TLS_PROXY", "SOCKS", "ISSUER"];

/// The processes of `kubeconfigs/cluster.sh`. They are killed with this value.
struct Cluster {
    directory: PathBuf,
    /// As [`PORTS`].
    ports: Vec<String>,
    group: Child,
}

impl Cluster {
    fn start(federation: &Federation) -> Result<Self> {
        needs::programs(&["kubectl", "openssl", "python3"])?;
        let programs = needs::cluster_programs(&["etcd", "kube-apiserver"])?;
        let directory = tempfile::tempdir_in(federation.path())?.keep();
        fs::write(directory.join("fronts.py"), include_str!("kubeconfigs/fronts.py"))?;
        let ports = PORTS.iter().map(|_| Ok(federation.spare_address()?.port().to_string()));
        let (ports, log) = (ports.collect::<Result<Vec<_>>>()?, File::create(directory.join("log"))?);
        let mut start = shell(&directory, &ports, include_str!("kubeconfigs/cluster.sh"));
        let group = start.env("PROGRAMS", programs).process_group(0).stdout(log.try_clone()?).stderr(log).spawn()?;
        let (mut cluster, began) = (Self { directory, ports, group }, Instant::now());
        while !cluster.directory.join("ready").exists() {
            if began.elapsed() > Duration::from_secs(240) || cluster.group.try_wait()?.is_some() {
                bail!("the cluster does not start:\n{}", fs::read_to_string(cluster.directory.join("log"))?);
            }
            std::thread::sleep(Duration::from_millis(100));
        }
        Ok(cluster)
    }
}

impl Drop for Cluster {
    fn drop(&mut self) {
        kill_process_group(Pid::from_child(&self.group), Signal::KILL).unwrap_or_default();
        drop(self.group.wait());
    }
}

/// A shell without the machine's proxies and kubeconfig.
fn shell(directory: &Path, ports: &[String], script: &str) -> Command {
    let mut bash = Command::new("bash");
    bash.args(["-c", script]).current_dir(directory).stdin(Stdio::null()).env_clear();
    bash.envs(std::env::vars_os().filter(|(name, _)| name == "PATH" || name == "HANSE_OTHER_KUBECTL"));
    bash.env("HOME", directory).envs(PORTS.iter().zip(ports));
    bash
}

#[test]
#[ignore = "needs kubectl, openssl, python3 and the programs of a cluster"]
fn the_agent_takes_and_refuses_the_same_kubeconfigs_as_kubectl() -> Result<()> {
    let (federation, forms) = (Federation::up("eu", 1)?, include_str!("kubeconfigs/forms.sh"));
    let cluster = Cluster::start(&federation)?;
    let output = shell(&cluster.directory, &cluster.ports, forms).env("HANSE", binary("hanse")?).output()?;
    let (table, mut wrong) = (String::from_utf8(output.stdout)?, Vec::new());
    println!("{:54} {:48} the agent", "form", "kubectl");
    for row in table.lines() {
        let cells = <[&str; 6]>::try_from(Vec::from_iter(row.split('\t')));
        let [expected, form, kubectl, kubectl_said, agent, agent_said] = cells.ok().with_context(|| row.to_owned())?;
        println!("{form:54} {kubectl:7} {kubectl_said:40.40} {agent:7} {agent_said:.110}");
        if kubectl != expected || agent != expected {
            wrong.push(row);
        }
    }
    let is_whole = table.lines().count() == forms.matches("\nform ").count() && output.stderr.is_empty();
    ensure!(is_whole && wrong.is_empty(), "{wrong:#?}\n{}", String::from_utf8_lossy(&output.stderr));
    Ok(())
}

fn configmaps(workspace: &str) -> String {
    format!("/clusters/root:{workspace}/api/v1/namespaces/kube-system/configmaps")
}

async fn answers(client: &Client, workspace: &str) -> Result<()> {
    eventually(workspace, client, &configmaps(workspace), |list| list["kind"] == "ConfigMapList").await.map(drop)
}

/// Two clusters with one name and one plugin, whose token has less than a minute left; a token file; a cluster behind a
/// relay; and two contexts that cannot work.
fn kubeconfig(cluster: &Cluster, relay: &Relay) -> Result<Value> {
    let at = |name: &str| cluster.directory.join(name);
    let end = Command::new("date").args(["-u", "-d", "59 seconds", "+%FT%TZ"]).output()?.stdout;
    let status = format!(r#""token": "good", "expirationTimestamp": "{}""#, String::from_utf8(end)?.trim());
    let server = |name: &str, url: &str| json!({"name": name, "cluster": {"server": url, "certificate-authority": at("ca.crt")}});
    let contexts = [
        ("arn:aws:eks:eu-west-1:1:cluster/shop", "direct", "plugin"),
        ("arn:aws:eks:us-east-1:1:cluster/shop", "direct", "plugin"),
        ("rotated", "direct", "file"),
        ("relayed", "relayed", "token"),
        ("lost", "none", "token"),
        ("mistyped", "direct", "mistyped"),
    ];
    let contexts =
        contexts.map(|(name, cluster, user)| json!({"name": name, "context": {"cluster": cluster, "user": user}}));
    Ok(json!({
        "clusters": [server("direct", &format!("https://127.0.0.1:{}", cluster.ports[0])), server("relayed", &relay.url)],
        "users": [
            {"name": "plugin", "user": {"exec": {"command": at("login"), "args": [status]}}},
            {"name": "file", "user": {"token": "good", "tokenFile": at("token")}},
            {"name": "token", "user": {"token": "good"}},
            {"name": "mistyped", "user": {"exec": 7, "token": []}},
        ],
        "contexts": contexts,
    }))
}

#[test]
#[ignore = "needs kubectl, openssl, python3 and the programs of a cluster"]
fn a_running_agent_shares_a_plugins_token_follows_a_file_and_ends_a_dead_watch() -> Result<()> {
    let federation = Federation::up("eu", 1)?;
    let cluster = Cluster::start(&federation)?;
    runtime()?.block_on(async {
        let (client, token) = (federation.client("eu-1")?, cluster.directory.join("token"));
        let relay = Relay::to(vec![format!("127.0.0.1:{}", cluster.ports[0])]).await?;
        fs::write(&token, "good\n")?;
        let agent = Agent::start(&federation, "a", &kubeconfig(&cluster, &relay)?.to_string(), &[])?;
        for workspace in ["shop-eu-west-1-1", "shop-us-east-1-1"] {
            answers(&client, workspace).await?;
            let path = configmaps(workspace);
            try_join_all((0..30).map(|_| async { client.get(&path).await?.ok() })).await?;
        }
        ensure!(fs::read_to_string(cluster.directory.join("runs"))? == "ran\n");
        agent.says("its context has no cluster with a server", 1).await?;
        agent.says("mistyped: its agent cannot use it", 1).await?;

        answers(&client, "rotated").await?;
        fs::write(&token, "weak\n")?;
        agent.says("User \"nobody\" cannot impersonate", 1).await?;
        fs::write(&token, "good\n")?;
        answers(&client, "rotated").await?;

        answers(&client, "relayed").await?;
        let mut watch = client.watch(&format!("{}?watch=true", configmaps("relayed"))).await?;
        ensure!(watch.next().await?.is_some());
        super::forget_connections(&relay).await;
        super::ends(&mut watch).await?;
        answers(&client, "relayed").await
    })
}
