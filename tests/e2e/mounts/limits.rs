//! Long URLs and headers, on every way that a request takes.

use std::time::{Duration, Instant};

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

async fn long_heads_reach_the_cluster(client: &Client) -> Result<()> {
    let long = client.get(&format!("{PODS}/{}", "x".repeat(65_000))).await?.ok()?;
    ensure!(long["path"].as_str().is_some_and(|path| path.len() > 65_000));
    let cookie = "c".repeat(1_000_000);
    let echo = client.get_with(("cookie", &cookie), PODS).await?.ok()?;
    ensure!(echo["headers"].as_array().is_some_and(|lines| lines.contains(&json!(format!("cookie: {cookie}")))));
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
            long_heads_reach_the_cluster(client).await?;
            redirects_stay_inside(client).await?;
        }
        ensure!(federation.panics()?.is_empty());
        Ok(())
    })
}

#[test]
#[ignore = "needs kubectl"]
fn kubectl_learns_at_once_that_its_url_is_too_long() -> Result<()> {
    needs::programs(&["kubectl"])?;
    let federation = Federation::up("eu", 1)?;
    for without_http2 in ["", "true"] {
        let (began, selector) = (Instant::now(), ["a=b"; 9_000].join(","));
        let mut kubectl = std::process::Command::new("kubectl");
        kubectl
            .env("KUBECONFIG", kubeconfig(&federation))
            .env("HOME", federation.path())
            .env("DISABLE_HTTP2", without_http2);
        let output = kubectl.args(["get", "configmaps", "--request-timeout=40s", "-l", &selector]).output()?;
        let said = String::from_utf8_lossy(&output.stderr);
        ensure!(said.contains("status code 414") && began.elapsed() < Duration::from_secs(30), "{said:.300}");
    }
    Ok(())
}
