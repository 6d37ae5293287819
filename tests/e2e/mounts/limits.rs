//! Long URLs and headers, on every way that a request takes.

use anyhow::{Result, ensure};
use hanse_tests::agent::Agent;
use hanse_tests::client::Client;
use hanse_tests::cluster::Clusters;
use hanse_tests::federation::{Federation, kubeconfig};
use hanse_tests::needs;
use http::Method;
use serde_json::json;

use super::{PODS, served};
use crate::{CONFIGMAPS, runtime};

pub(super) async fn long_heads_reach_the_cluster(client: &Client, header: &str) -> Result<()> {
    let long = client.get(&format!("{PODS}/{}", "x".repeat(65_000))).await?.ok()?;
    ensure!(long["path"].as_str().is_some_and(|path| path.len() > 65_000));
    let value = "c".repeat(1_000_000);
    let echo = client.get_with((header, &value), PODS).await?.ok()?;
    ensure!(echo["headers"].as_array().is_some_and(|lines| lines.contains(&json!(format!("{header}: {value}")))));
    let names: Vec<String> = (0..7_000).map(|number| format!("x-{number}")).collect();
    let distinct: Vec<(&str, &str)> = names.iter().map(|name| (name.as_str(), "v")).collect();
    let echo = client.request_with(Method::GET, &distinct[..6_000], PODS).await?.ok()?;
    ensure!(echo["headers"].as_array().is_some_and(|lines| lines.len() > 6_000));
    for headers in [distinct, vec![("x", "v"); 7_000]] {
        let refused = client.request_with(Method::GET, &headers, PODS).await?;
        ensure!(refused.status == 431 && refused.json()["message"].to_string().contains("6400"), "{refused:?}");
    }
    let padded = client.get(&format!("{PODS}?padding")).await?;
    ensure!(padded.status == 200 && padded.headers.get_all("x-padding").iter().count() == 200, "{}", padded.status);
    Ok(())
}

async fn redirects_stay_inside(client: &Client) -> Result<()> {
    let page = "/api/v1/namespaces/a/services/b/proxy/";
    for (path, location, passed) in [
        (page, "login", Some("login")),
        (page, "./login", Some("./login")),
        (page, "?page=2", Some("?page=2")),
        (page, "../../../../../../../../root/api", None),
        (page, "//other.invalid/", None),
        ("", "login", Some("/clusters/root:prod/login")),
    ] {
        let answer = client.get(&format!("/clusters/root:prod{path}?location={location}")).await?;
        let given = answer.headers.get("location").map(http::HeaderValue::to_str).transpose()?;
        ensure!(given == passed && answer.status == if passed.is_some() { 307 } else { 403 }, "{location}: {answer:?}");
    }
    Ok(())
}

/// The home, the agent's other region, and a third.
#[test]
fn long_heads_and_relative_redirects_pass_in_every_region() -> Result<()> {
    let federation = Federation::up("eu,us,ap", 1)?;
    runtime()?.block_on(async {
        let clusters = Clusters::start()?;
        let clients = &[federation.client("eu-1")?, federation.client("us-1")?, federation.client("ap-1")?];
        let _agent = Agent::start(&federation, "a", &clusters.kubeconfig(&["prod"]), &[])?;
        served(clients).await?;
        let groups: Vec<String> = (0..10_000).map(|number| format!("group-{number:030}")).collect();
        let mut names = vec![("impersonate-user", "alice"), ("impersonate-group", "system:kcp:admin")];
        names.extend(groups.iter().map(|group| ("impersonate-group", group.as_str())));
        for client in clients {
            client.get(&format!("{CONFIGMAPS}?labelSelector={}", ["a%3Db"; 8_000].join("%2C"))).await?.ok()?;
            client.get_with(("user-agent", &"u".repeat(1_000_000)), CONFIGMAPS).await?.ok()?;
            client.request_with(Method::GET, &names, CONFIGMAPS).await?.ok()?;
            long_heads_reach_the_cluster(client, "cookie").await?;
            redirects_stay_inside(client).await?;
        }
        ensure!(federation.panics()?.is_empty());
        Ok(())
    })
}

/// Runs kubectl at a daemon over HTTP/2 and over HTTP/1.1, and returns what both print.
fn kubectl(federation: &Federation, daemon: &str, workspace: &str, arguments: &[&str]) -> Result<String> {
    let server = format!("--server=https://{}{workspace}", federation.access(daemon)?.address);
    let [http2, http1] = ["", "true"].map(|without_http2| {
        let mut kubectl = std::process::Command::new("kubectl");
        kubectl.env("KUBECONFIG", kubeconfig(federation)).env("HOME", federation.path());
        let output = kubectl.env("DISABLE_HTTP2", without_http2).arg(&server).args(arguments).output()?;
        ensure!(output.status.success(), "{:.300}", String::from_utf8_lossy(&output.stderr));
        Ok(String::from_utf8(output.stdout)?)
    });
    let http2 = http2?;
    ensure!(http2 == http1?, "the protocols differ");
    Ok(http2)
}

/// The URL is longer than the HTTP library holds.
pub(super) fn long_urls_reach_the_cluster(federation: &Federation, daemon: &str) -> Result<()> {
    let target = format!("{PODS}/a/exec?{}", ["command=echo"; 9_000].join("&"));
    let line = kubectl(federation, daemon, "", &["get", "--raw", &target])?;
    ensure!(line == format!("GET /prod{} HTTP/1.1\r\n", target.replace("/clusters/root:prod", "")), "{line:.300}");
    Ok(())
}

#[test]
#[ignore = "needs kubectl"]
fn long_urls_of_kubectl_pass_in_every_region() -> Result<()> {
    needs::programs(&["kubectl"])?;
    let (federation, runtime) = (Federation::up("eu,us,ap", 1)?, runtime()?);
    let clusters = runtime.block_on(async { Clusters::start() })?;
    let _agent = Agent::start(&federation, "a", &clusters.kubeconfig(&["prod"]), &[])?;
    runtime.block_on(async {
        let clients = &[federation.client("eu-1")?, federation.client("us-1")?, federation.client("ap-1")?];
        for name in ["first", "last", "other"] {
            let map = json!({"metadata": {"name": name, "labels": {"a": name}}});
            clients[0].post(CONFIGMAPS, &map).await?.ok()?;
        }
        served(clients).await
    })?;
    // An argument may have 128 KiB. Each comma takes three bytes of the URL.
    let values: Vec<String> = (0..20_000).map(|number| number.to_string()).collect();
    let selector = format!("a in (first,{},last)", values.join(","));
    for daemon in ["eu-1", "us-1", "ap-1"] {
        let names = kubectl(&federation, daemon, "/clusters/root", &["get", "configmaps", "-oname", "-l", &selector])?;
        ensure!(names == "configmap/first\nconfigmap/last\n", "{names}");
        long_urls_reach_the_cluster(&federation, daemon)?;
    }
    ensure!(federation.panics()?.is_empty());
    Ok(())
}
