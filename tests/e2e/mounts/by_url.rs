//! Mounts that name an object with a URL and a phase, as in kcp.

use std::fs;
use std::sync::Arc;

use anyhow::{Context, Result, ensure};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use hanse_tests::agent::hanse;
use hanse_tests::client::{Access, Client};
use hanse_tests::cluster::Clusters;
use hanse_tests::federation::Federation;
use rustls_pki_types::PrivateKeyDer;
use serde_json::{Value, json};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinSet;

use super::{MOUNTS, PODS, served};
use crate::{WORKSPACES, configmap, eventually, runtime, workspace};

const BOATS: &str = "/clusters/root/apis/harbour.example.com/v1/namespaces/default/boats";
const MAPS: &str = "api/v1/namespaces/default/configmaps";

/// Puts TLS in front of the stand-in. Returns a status that leads there.
async fn with_tls(clusters: &Clusters, tasks: &mut JoinSet<()>) -> Result<Value> {
    let own = rcgen::generate_simple_self_signed(["127.0.0.1".to_owned()])?;
    let key = PrivateKeyDer::Pkcs8(own.signing_key.serialize_der().into());
    let tls =
        rustls::ServerConfig::builder().with_no_client_auth().with_single_cert(vec![own.cert.der().clone()], key)?;
    let (acceptor, listener) =
        (tokio_rustls::TlsAcceptor::from(Arc::new(tls)), TcpListener::bind("127.0.0.1:0").await?);
    let (url, plain) = (format!("https://{}/prod", listener.local_addr()?), clusters.address);
    tasks.spawn(async move {
        let mut connections = JoinSet::new();
        while let Ok((stream, _)) = listener.accept().await {
            let accepted = acceptor.accept(stream);
            connections.spawn(async move {
                tokio::io::copy_bidirectional(&mut accepted.await?, &mut TcpStream::connect(plain).await?).await
            });
        }
    });
    Ok(json!({"phase": "Ready", "URL": url, "caBundle": STANDARD.encode(own.cert.pem())}))
}

/// Defines the kind, and mounts the Boat `cog` as `root:prod`, at home in this region.
async fn mount(admin: &Client, region: &str) -> Result<Value> {
    let schema = json!({"openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": true}});
    let crd = json!({"metadata": {"name": "boats.harbour.example.com"}, "spec": {
        "group": "harbour.example.com", "scope": "Namespaced", "names": {"plural": "boats", "kind": "Boat"},
        "versions": [{"name": "v1", "served": true, "storage": true, "schema": schema}],
    }});
    admin.post("/clusters/root/apis/apiextensions.k8s.io/v1/customresourcedefinitions", &crd).await?.ok()?;
    eventually("boats are served", admin, BOATS, |_| true).await?;
    let mut prod = workspace("prod", Some(region));
    prod["spec"]["mount"]["ref"] =
        json!({"apiVersion": "harbour.example.com/v1", "kind": "Boat", "namespace": "default", "name": "cog"});
    admin.post(WORKSPACES, &prod).await?.ok()
}

async fn set_status(admin: &Client, status: &Value) -> Result<()> {
    let boat =
        json!({"apiVersion": "harbour.example.com/v1", "kind": "Boat", "metadata": {"name": "cog"}, "status": status});
    let path = format!("{BOATS}/cog?fieldManager=test");
    admin
        .request(http::Method::PATCH, &path, "application/apply-patch+yaml", boat.to_string().into())
        .await?
        .ok()
        .map(drop)
}

/// Waits for the phase, and for words in the condition.
async fn shows(client: &Client, phase: &str, words: &str) -> Result<()> {
    let is_shown = |own: &Value| {
        let mut conditions = own["status"]["conditions"].as_array().into_iter().flatten();
        own["status"]["phase"] == phase
            && conditions.any(|own| own["type"] == "WorkspaceMountReady" && own.to_string().contains(words))
    };
    eventually(words, client, &format!("{WORKSPACES}/prod"), is_shown).await.map(drop)
}

/// Waits until a request gets 503 with these words.
async fn is_away(client: &Client, words: &str) -> Result<()> {
    for _ in 0..300 {
        let answer = client.get(PODS).await?;
        if answer.status == 503 && answer.json()["message"].to_string().contains(words) {
            return Ok(());
        }
        tokio::time::sleep(std::time::Duration::from_millis(100)).await;
    }
    anyhow::bail!("{words}: {:?}", client.get(PODS).await?)
}

async fn the_server_gets_no_credentials_and_a_viewer_only_reads(federation: &Federation) -> Result<()> {
    let user = |token: &str| Client::new(Access { token: Some(token.to_owned()), ..federation.access("us-1")? });
    ensure!(hanse(federation)?.args(["grant", "vera", "view", "prod"]).output()?.status.success());
    let viewer = [user("of-vera")?];
    served(&viewer).await?;
    let sent = [("cookie", "a=of-vera"), ("x-remote-user", "admin"), ("proxy-authorization", "of-vera")];
    let headers = viewer[0].request_with(http::Method::GET, &sent, PODS).await?.ok()?["headers"].to_string();
    ensure!(
        !headers.contains("of-vera") && !headers.contains("authorization") && !headers.contains("admin"),
        "{headers}"
    );
    ensure!(headers.contains("x-remote-user: vera"), "{headers}");
    ensure!(viewer[0].post(PODS, &json!({})).await?.status == 403);
    ensure!(user("of-sam")?.get(PODS).await?.status == 403);
    ensure!(viewer[0].watch(&format!("{PODS}?watch")).await?.next().await?.is_some());
    let moved = viewer[0].get(&format!("{PODS}?location=/prod/apis")).await?;
    ensure!(moved.headers.get("location").is_some_and(|to| to == "/clusters/root:prod/apis"), "{moved:?}");
    Ok(())
}

/// The parent is at home in `eu`, and the workspace in `us`.
#[test]
fn a_mount_follows_its_object_to_a_server_and_to_another_workspace() -> Result<()> {
    let federation = &Federation::up("eu,us", 1)?;
    let tokens = federation.path().join("pki/tokens.csv");
    fs::write(&tokens, fs::read_to_string(&tokens)? + "of-vera,vera,1\nof-sam,sam,2\n")?;
    runtime()?.block_on(async {
        let (clusters, mut tasks) = (Clusters::start()?, JoinSet::new());
        let clients @ [eu, us] = &[federation.client("eu-1")?, federation.client("us-1")?];
        ensure!(mount(eu, "us").await?["status"]["phase"] == "Unavailable");
        shows(eu, "Unavailable", "MountObjectNotFound").await?;
        ensure!(eu.post(&format!("/clusters/root:prod/{MAPS}"), &configmap("early", "")).await?.status == 503);
        set_status(eu, &json!({"phase": "Ready", "URL": format!("http://{}", clusters.address)})).await?;
        shows(eu, "Unavailable", "'https' is the only").await?;

        let mut status = with_tls(&clusters, &mut tasks).await?;
        set_status(eu, &status).await?;
        shows(eu, "Ready", "True").await?;
        served(clients).await?;
        eu.post(PODS, &json!({})).await?.ok()?;
        super::limits::long_heads_reach_the_cluster(us, "x-long").await?;
        the_server_gets_no_credentials_and_a_viewer_only_reads(federation).await?;
        status["caBundle"] = "".into();
        set_status(eu, &status).await?;
        is_away(us, "certificate").await?;

        us.post(WORKSPACES, &workspace("other", Some("us"))).await?.ok()?;
        let other = us.get(&format!("{WORKSPACES}/other")).await?.ok()?;
        us.post(&format!("/clusters/root:other/{MAPS}"), &configmap("theirs", "")).await?.ok()?;
        set_status(eu, &json!({"phase": "Ready", "URL": other["spec"]["URL"]})).await?;
        for (client, name) in [(eu, "from-eu"), (us, "from-us")] {
            eventually("it leads there", client, &format!("/clusters/root:prod/{MAPS}/theirs"), |_| true).await?;
            client.post(&format!("/clusters/root:prod/{MAPS}"), &configmap(name, "")).await?.ok()?;
            client.get(&format!("/clusters/root:other/{MAPS}/{name}")).await?.ok()?;
        }
        let viewer = Client::new(Access { token: Some("of-vera".to_owned()), ..federation.access("us-1")? })?;
        ensure!(viewer.get(&format!("/clusters/root:prod/{MAPS}")).await?.status == 403, "the destination decides");

        let own = other["spec"]["URL"].as_str().context("a URL")?.replace(":other", ":prod");
        set_status(eu, &json!({"phase": "Ready", "URL": own})).await?;
        is_away(us, "circle").await?;
        set_status(eu, &json!({"phase": "Connecting", "URL": other["spec"]["URL"]})).await?;
        shows(eu, "Unavailable", "MountObjectNotReady").await?;
        is_away(us, "is not Ready").await?;
        eu.delete(&format!("{WORKSPACES}/prod")).await?.ok()?;
        eventually("the copy goes", eu, MOUNTS, |list| list["items"] == json!([])).await?;
        ensure!(federation.panics()?.is_empty());
        Ok(())
    })
}

#[test]
fn a_mount_reaches_only_what_egress_allows_and_an_ordinary_workspace_stays_one() -> Result<()> {
    let mut federation = Federation::up("eu", 1)?;
    runtime()?.block_on(async {
        federation.split().await?;
        federation.terminate("eu-1")?;
        let file = federation.path().join("eu-1/hansed.toml");
        fs::write(&file, fs::read_to_string(&file)?.replace(r#"allow = ["127.0.0.0/8", "::1"]"#, ""))?;
        federation.start("eu-1")?;
        federation.ready("eu-1").await?;
        let (admin, clusters, mut tasks) = (federation.client("eu-1")?, Clusters::start()?, JoinSet::new());
        let prod = mount(&admin, "eu").await?;
        set_status(&admin, &with_tls(&clusters, &mut tasks).await?).await?;
        shows(&admin, "Unavailable", "[egress] rules forbid").await?;
        is_away(&admin, "[egress] rules forbid").await?;
        // The rules do not apply to a workspace of the federation, though it has such an address.
        let other = admin.post(WORKSPACES, &workspace("other", None)).await?.ok()?;
        set_status(&admin, &json!({"phase": "Ready", "URL": other["spec"]["URL"]})).await?;
        shows(&admin, "Ready", "True").await?;

        // As release 0.2.0 has stored it: with the reference, and without the mark.
        admin.post(WORKSPACES, &workspace("old", None)).await?.ok()?;
        let (path, patch) = (format!("{WORKSPACES}/old"), json!({"spec": {"mount": prod["spec"]["mount"]}}));
        admin
            .request(http::Method::PATCH, &path, "application/merge-patch+json", patch.to_string().into())
            .await?
            .ok()?;
        set_status(&admin, &json!({"phase": "Connecting"})).await?;
        shows(&admin, "Unavailable", "MountObjectNotReady").await?;
        ensure!(admin.get(&path).await?.ok()?["status"]["phase"] == "Ready");
        admin.post(&format!("/clusters/root:old/{MAPS}"), &configmap("kept", "")).await?.ok().map(drop)
    })
}

#[test]
#[ignore = "needs kubectl"]
fn long_urls_of_kubectl_reach_the_server_of_a_mount() -> Result<()> {
    hanse_tests::needs::programs(&["kubectl"])?;
    let (federation, runtime, mut tasks) = (Federation::up("eu,us", 1)?, runtime()?, JoinSet::new());
    let _clusters = runtime.block_on(async {
        let (clusters, clients) = (Clusters::start()?, [federation.client("eu-1")?, federation.client("us-1")?]);
        mount(&clients[0], "us").await?;
        set_status(&clients[0], &with_tls(&clusters, &mut tasks).await?).await?;
        served(&clients).await.map(|()| clusters)
    })?;
    ["eu-1", "us-1"].iter().try_for_each(|daemon| super::limits::long_urls_reach_the_cluster(&federation, daemon))
}
