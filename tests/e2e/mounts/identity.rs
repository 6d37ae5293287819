//! As whom a request reaches a cluster, and who counts as its agent.

use std::fs;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use hanse_tests::agent::{Agent, hanse};
use hanse_tests::client::{Access, Client};
use hanse_tests::cluster::Clusters;
use hanse_tests::federation::Federation;
use hanse_tests::tenant;
use rcgen::{CertificateParams, DnType, KeyPair};
use serde_json::{Value, json};

use super::{PODS, expect_away, served};
use crate::{WORKSPACES, eventually, runtime};

const DAEMONS: [&str; 3] = ["eu-1", "us-1", "ap-1"];
const TOKENS: &str = "viewer,viewer,1\neditor,editor,2\nadmin,admin,3\nowner,owner,4\nguest,guest,5\nstranger,stranger,6\n\
    member,member,7,\"staff,system:nodes\"\nscheduler,system:kube-scheduler,8\nmimic,mimic,9,hanse:admin\nzoe,Zoë Ó,10,staff\n";
const GRANTS: [&str; 9] = [
    "viewer view prod",
    "editor edit prod",
    "admin admin prod",
    "owner cluster-admin prod",
    "guest system:kcp:workspace:access prod",
    "group:staff view prod",
    "system:kube-scheduler view prod",
    "mimic view prod",
    "stranger cluster-admin test",
];
const VIEWER: &str = "hanse:viewer hanse:view";
/// Token, path below `/clusters/root:`, a header; the names that the cluster sees, or the code of the refusal.
const CASES: &[(&str, &str, &str, &str)] = &[
    ("viewer", "prod/api", "", VIEWER),
    ("editor", "prod/api", "", "hanse:editor hanse:view hanse:edit"),
    ("admin", "prod/api", "", "hanse:admin hanse:view hanse:edit hanse:admin"),
    ("owner", "prod/api", "", "hanse:owner hanse:view hanse:edit hanse:admin hanse:cluster-admin"),
    ("guest", "prod/api", "", "hanse:guest"),
    ("member", "prod/api", "", "hanse:member hanse:view"),
    ("scheduler", "prod/api", "", "hanse:system:kube-scheduler hanse:view"),
    ("mimic", "prod/api", "", "hanse:mimic hanse:view"),
    ("zoe", "prod/api", "", "hanse:Zoë Ó hanse:view"),
    ("stranger", "prod/api", "", "403"),
    ("stranger", "prod/version", "", "403"),
    ("stranger", "prod/access/mount", "", "403"),
    ("owner", "test/api", "", "403"),
    ("", "prod/api", "", "403"),
    ("", "prod/healthz", "", "403"),
    ("unknown", "prod/api", "", "401"),
    ("of-the-cluster", "prod/api", "", "401"),
    ("viewer", "prod/api", "impersonate-user: admin", "403"),
    ("owner", "prod/api", "impersonate-user: system:admin", "403"),
    ("viewer", "prod/api", "impersonate-group: system:masters", "400"),
    ("viewer", "prod/api", "impersonate-uid: 0", "400"),
    ("viewer", "prod/api", "impersonate-extra-scopes: all", "400"),
    ("viewer", "prod/api", "x-remote-user: admin", VIEWER),
    ("viewer", "prod/api", "x-remote-group: system:masters", VIEWER),
    ("viewer", "prod/api", "x-remote-extra-a: b", VIEWER),
    ("viewer", "prod/api", "x-forwarded-for: 192.0.2.1", VIEWER),
    ("viewer", "prod/api", "proxy-authorization: Bearer x", VIEWER),
    ("viewer", "prod/api", "sec-websocket-protocol: base64url.bearer.authorization.k8s.io.eA", VIEWER),
    ("viewer", "prod/api", "hanse-user: owner", VIEWER),
    ("guest", "prod/api", "hanse-role: admin", "hanse:guest"),
    ("viewer", "prod/api", "hanse-cluster: test", VIEWER),
    ("viewer", "prod/../test/api", "", "400"),
    ("viewer", "prod/%2e%2e%2ftest/api", "", "400"),
    ("viewer", "prod/metrics", "", VIEWER),
    ("viewer", "prod/api/v1/namespaces/a/services/b/proxy/c//d%2Fe", "", VIEWER),
    ("viewer", "prod/api?location=/apis", "", "307 /clusters/root:prod/apis"),
    ("viewer", "prod/api?location=https://example.com/", "", "403"),
    ("viewer", "prod/api?location=/../root/api", "", "403"),
    // A workspace of his own that refers to another's mount.
    ("stranger", "squatter/api", "", "503"),
];

fn typed(federation: &Federation, line: &str) -> Result<String> {
    let output = hanse(federation)?.args(line.split(' ')).output()?;
    ensure!(output.status.success(), "hanse {line}: {}", String::from_utf8_lossy(&output.stderr));
    Ok(String::from_utf8(output.stdout)?.trim().to_owned())
}

fn client(federation: &Federation, daemon: &str, token: &str) -> Result<Client> {
    Client::new(Access {
        token: Some(token.to_owned()).filter(|token| !token.is_empty()),
        ..federation.access(daemon)?
    })
}

/// At the home, at the agent's other region, and at a third. Any header that is not expected shows among the names.
async fn check(
    federation: &Federation,
    case @ (token, path, header, expected): (&str, &str, &str, &str),
) -> Result<()> {
    for daemon in DAEMONS {
        let header = header.split_once(": ").unwrap_or(("accept", "*/*"));
        let answer = client(federation, daemon, token)?.get_with(header, &format!("/clusters/root:{path}")).await?;
        let (echo, usual) = (answer.json(), ["accept:", "host:", "audit-id:", "authorization: Bearer of-the-cluster"]);
        let seen: Vec<&str> = match echo["headers"].as_array() {
            Some(lines) => {
                ensure!(echo["path"] == format!("/{path}"), "{echo}");
                let lines = lines
                    .iter()
                    .filter_map(Value::as_str)
                    .filter(|line| !usual.iter().any(|usual| line.starts_with(usual)));
                lines
                    .map(|line| line.trim_start_matches("impersonate-user: ").trim_start_matches("impersonate-group: "))
                    .collect()
            }
            None => [answer.status.as_str()]
                .into_iter()
                .chain(answer.headers.get("location").and_then(|to| to.to_str().ok()))
                .collect(),
        };
        ensure!(seen.join(" ") == expected, "{case:?} at {daemon}: {answer:?}");
    }
    Ok(())
}

#[test]
#[ignore = "slow: a long table through three regions"]
fn a_cluster_sees_the_person_and_the_granted_role_whatever_the_client_sends() -> Result<()> {
    let federation = &Federation::up("eu,us,ap", 1)?;
    let tokens = federation.path().join("pki/tokens.csv");
    fs::write(&tokens, fs::read_to_string(&tokens)? + TOKENS)?;
    runtime()?.block_on(async {
        let (clusters, administrator) = (Clusters::start()?, federation.client("eu-1")?);
        let agent = Agent::start(federation, "a", &clusters.kubeconfig(&["prod", "test", "fronted"]), &[])?;
        agent.says("connected to", 2).await?;
        agent.says("it ignores impersonation", 1).await?;
        agent.says("--clusterrole cluster-admin --group hanse:cluster-admin", 1).await?;
        let fronted = administrator.get("/clusters/root:fronted/api").await?;
        ensure!(fronted.status == 503, "{fronted:?}");
        let prod = administrator.get(&format!("{WORKSPACES}/prod")).await?.ok()?;
        administrator
            .post(WORKSPACES, &json!({"metadata": {"name": "squatter"}, "spec": {"mount": prod["spec"]["mount"]}}))
            .await?
            .ok()?;
        let account = tenant::create(&federation.access("eu-1")?, "ci").await?.token.context("a token")?;
        for grant in ["stranger cluster-admin squatter"].iter().chain(&GRANTS) {
            typed(federation, &format!("grant {grant}"))?;
        }
        for daemon in DAEMONS {
            served(&[client(federation, daemon, "mimic")?]).await?;
        }
        for case in CASES {
            check(federation, *case).await?;
        }
        let ci = administrator.get(&format!("{WORKSPACES}/ci")).await?.ok()?;
        let name =
            format!("system:kcp:serviceaccount:{}:default:default", ci["spec"]["cluster"].as_str().context("an id")?);
        for (command, token, expected) in [
            ("grant viewer edit prod", "viewer", "hanse:viewer hanse:view hanse:edit"),
            ("revoke viewer edit prod", "viewer", VIEWER),
            ("revoke viewer view prod", "viewer", "403"),
            ("revoke group:staff view prod", "member", "403"),
            ("grant viewer cluster-admin root", "viewer", "403"),
            ("grant serviceaccount:default:default view prod", &account, "403"),
            (&format!("grant {name} view prod"), &account, &format!("hanse:{name} hanse:view")),
        ] {
            typed(federation, command)?;
            check(federation, (token, "prod/api", "", expected)).await?;
        }
        administrator.delete("/clusters/root:ci/api/v1/namespaces/default/serviceaccounts/default").await?.ok()?;
        check(federation, (&account, "prod/api", "", "401")).await?;
        ensure!(
            typed(federation, "grant guest edit prod -n shop")
                .is_err_and(|error| error.to_string().contains("is a mounted cluster"))
        );
        ensure!(typed(federation, "who-can access / -w prod")?.contains("editor"));
        Ok(())
    })
}

fn stored(federation: &Federation, name: &str, field: &str) -> Result<String> {
    let identity: Value = serde_json::from_slice(&fs::read(federation.path().join(format!("{name}.json")))?)?;
    Ok(identity.pointer(field).and_then(Value::as_str).context("an identity has it")?.to_owned())
}

fn certified(federation: &Federation, daemon: &str, name: &str) -> Result<Client> {
    let (certificate, key) = (stored(federation, name, "/certificate")?, stored(federation, name, "/key")?);
    Client::with_certificate(
        Access { token: None, ..federation.access(daemon)? },
        certificate.as_bytes(),
        key.as_bytes(),
    )
}

fn registration(key: &KeyPair, subject: &[&str]) -> Result<Value> {
    let mut request = CertificateParams::default();
    for (field, name) in [DnType::CommonName, DnType::OrganizationName].into_iter().zip(subject) {
        request.distinguished_name.push(field, *name);
    }
    Ok(json!({"request": request.serialize_request(key)?.pem()?, "clusters": []}))
}

#[test]
#[ignore = "slow: waits for a renewal"]
fn an_agent_joins_once_renews_and_serves_its_own_clusters_only() -> Result<()> {
    let federation = &Federation::up("eu,us,ap", 1)?;
    runtime()?.block_on(async {
        let (clusters, administrator) = (Clusters::start()?, [federation.client("eu-1")?]);
        let start = |name, contexts: &[&str], token: &str| {
            Agent::start(federation, name, &clusters.kubeconfig(contexts), &["--token", token, "--renew-every=1s"])
        };
        let (token, brief) =
            (typed(federation, "agent invite a --regions us,eu")?, typed(federation, "agent invite late --ttl 1s")?);
        let first = start("a", &["prod"], &token)?;
        served(&administrator).await?;
        let certificate = stored(federation, "a", "/certificate")?;
        start("again", &["prod"], &token)?.says("has expired or was used", 1).await?;
        start("late", &["late"], &brief)?.says("has expired or was used", 1).await?;
        start("broken", &["prod"], &token[..80])?.says("this is no token", 1).await?;
        ensure!(certificate != stored(federation, "a", "/certificate")?, "it is not renewed");

        tenant::create(&federation.access("eu-1")?, "ci").await?;
        let rival = start("b", &["prod", "ci", "own"], &typed(federation, "agent invite b")?)?;
        for words in [
            "root:prod is refused: it belongs to the agent a",
            "root:ci is refused: another workspace",
            "offers root:own",
            "connected to",
        ] {
            rival.says(words, 1).await?;
        }
        let (own, other, name) =
            (certified(federation, "eu-1", "a")?, certified(federation, "eu-1", "b")?, "system:hanse:agent:a");
        let (invited, key) = (
            client(federation, "eu-1", &stored(federation, "a", "/invitation/secret")?)?,
            KeyPair::from_pem(&stored(federation, "a", "/key")?)?,
        );
        let at = |verb| format!("/clusters/root/agents/a/{verb}");
        for (what, answer, code) in [
            ("its own key", own.post(&at("register"), &registration(&key, &[name])?).await, 200),
            ("another key", own.post(&at("register"), &registration(&KeyPair::generate()?, &[name])?).await, 401),
            ("another name", own.post(&at("register"), &registration(&key, &["admin"])?).await, 400),
            ("a group", own.post(&at("register"), &registration(&key, &[name, "staff"])?).await, 400),
            ("another agent registers", other.post(&at("register"), &registration(&key, &[name])?).await, 401),
            ("another agent's control", other.get(&at("control")).await, 401),
            ("another agent's data", other.get(&at("data")).await, 401),
            ("an administrator", administrator[0].get(&at("control")).await, 401),
            ("the token as a tunnel", invited.get(&at("control")).await, 401),
            ("the token as a user", invited.get(WORKSPACES).await, 401),
            ("a third region", certified(federation, "ap-1", "a")?.get(&at("control")).await, 403),
            ("the agent in its cluster", own.get(PODS).await, 403),
            ("the agent in its workspace", own.get("/clusters/root/api/v1/secrets").await, 403),
        ] {
            ensure!(answer.as_ref().is_ok_and(|answer| answer.status == code), "{what}: {answer:?}");
        }

        let successor = start("new", &["prod"], &typed(federation, "agent invite a")?)?;
        first.says("cannot connect, and keeps trying: Hanse does not know this agent", 2).await?;
        served(&administrator).await?;
        // The former agent and the rival still run, and both have the context.
        drop(successor);
        expect_away(&administrator, "was last heard").await?;
        let mut watch = administrator[0].watch("/clusters/root:own/api/v1/pods?watch").await?;
        administrator[0].delete("/clusters/root/apis/mounts.hanse.dev/v1alpha1/clusteragents/b").await?.ok()?;
        tokio::time::timeout(Duration::from_secs(20), async { while let Ok(Some(_)) = watch.next().await {} }).await?;
        let says = |mount: &Value| mount["status"]["message"].to_string().contains("was removed");
        eventually("it says why", &administrator[0], &format!("{}/own", super::MOUNTS), says).await.map(drop)
    })
}
