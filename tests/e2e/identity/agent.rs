//! An agent registers: bootstrap token, signing request, approval, certificate, renewal.

use anyhow::{Context, Result, ensure};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use hanse_tests::client::{Access, Client};
use hanse_tests::federation::Federation;
use serde_json::{Value, json};

use super::{DAEMONS, account_token, all_get, clients, replace, whoami};
use crate::{WORKSPACES, eventually, runtime, workspace};

const REQUESTS: &str = "/clusters/root/apis/certificates.k8s.io/v1/certificatesigningrequests";
const SIGNER: &str = "kubernetes.io/kube-apiserver-client";

async fn grant(admin: &Client, cluster: &str, group: &str, resources: &[&str]) -> Result<()> {
    let base = format!("/clusters/{cluster}/apis/rbac.authorization.k8s.io/v1");
    let rule = json!({"apiGroups": ["*"], "resources": resources, "verbs": ["create", "get", "list"]});
    let role = json!({"metadata": {"name": group}, "rules": [rule, {"nonResourceURLs": ["/"], "verbs": ["access"]}]});
    admin.post(&format!("{base}/clusterroles"), &role).await?.ok()?;
    let (role, subject) = (json!({"kind": "ClusterRole", "name": group}), json!({"kind": "Group", "name": group}));
    let binding = json!({"metadata": {"name": group}, "roleRef": role, "subjects": [subject]});
    admin.post(&format!("{base}/clusterrolebindings"), &binding).await?.ok().map(drop)
}

/// Creates a request, and returns its private key.
async fn request(agent: &Client, name: &str, signer: &str, usage: &str) -> Result<String> {
    let (mut params, key) = (rcgen::CertificateParams::default(), rcgen::KeyPair::generate()?);
    params.distinguished_name.push(rcgen::DnType::CommonName, "agent-1");
    params.distinguished_name.push(rcgen::DnType::OrganizationName, "agents");
    let request = STANDARD.encode(params.serialize_request(&key)?.pem()?);
    let spec = json!({"request": request, "signerName": signer, "usages": [usage], "expirationSeconds": 3_600});
    agent.post(REQUESTS, &json!({"metadata": {"name": name}, "spec": spec})).await?.ok()?;
    Ok(key.serialize_pem())
}

async fn decide(approver: &Client, name: &str, decision: &str) -> Result<Value> {
    let mut request = approver.get(&format!("{REQUESTS}/{name}")).await?.ok()?;
    request["status"] = json!({"conditions": [{"type": decision, "status": "True"}]});
    approver.put(&format!("{REQUESTS}/{name}/approval"), &request).await?.ok()
}

/// One client for each daemon, with a new certificate.
async fn register(federation: &Federation, agent: &Client, name: &str) -> Result<Vec<Client>> {
    let key = request(agent, name, SIGNER, "client auth").await?;
    ensure!(decide(agent, name, "Approved").await.is_err(), "the agent approves its own request");
    decide(&federation.client("eu-1")?, name, "Approved").await?;
    let issued =
        eventually(name, agent, &format!("{REQUESTS}/{name}"), |request| request["status"]["certificate"].is_string())
            .await?;
    let certificate = STANDARD.decode(issued["status"]["certificate"].as_str().context("a certificate")?)?;
    let client = |daemon| {
        Client::with_certificate(Access { token: None, ..federation.access(daemon)? }, &certificate, key.as_bytes())
    };
    DAEMONS.into_iter().map(client).collect()
}

/// Takes every grant of `access` in `root` away from the agent. Its certificate still enters, unless a group is required.
async fn enters_without_a_grant_of_access(admin: &Client, agent: &[Client]) -> Result<()> {
    let rbac = "/clusters/root/apis/rbac.authorization.k8s.io/v1";
    let rule = json!({"apiGroups": [""], "resources": ["configmaps"], "verbs": ["list"]});
    let role = json!({"metadata": {"name": "agents"}, "rules": [rule]});
    admin.put(&format!("{rbac}/clusterroles/agents"), &role).await?.ok()?;
    let (name, role) = ("system:kcp:tenancy:authenticated:access", "system:kcp:workspace:access");
    let nobody = json!({"metadata": {"name": name}, "roleRef": {"kind": "ClusterRole", "name": role}});
    admin.post(&format!("{rbac}/clusterrolebindings"), &nobody).await?.ok()?;
    for client in agent {
        client.get("/clusters/root/api/v1/configmaps").await?.ok()?;
        ensure!(client.get("/clusters/root/api/v1/secrets").await?.status == 403);
    }
    let description = "/clusters/root/apis/core.kcp.io/v1alpha1/logicalclusters/cluster";
    for (groups, status) in [("others", 403), ("agents", 200)] {
        let mut object = admin.get(description).await?.ok()?;
        object["metadata"]["annotations"]["authorization.kcp.io/required-groups"] = groups.into();
        admin.put(description, &object).await?.ok()?;
        ensure!(agent[0].get("/clusters/root/api/v1/configmaps").await?.status == status, "{groups}");
    }
    Ok(())
}

#[test]
fn an_agent_gets_and_renews_a_certificate_that_counts_in_its_workspace_only() -> Result<()> {
    let federation = Federation::up("eu,us", 1)?;
    runtime()?.block_on(async {
        all_get("us forwards to root", &[federation.client("us-1")?], 200).await?;
        let admin = federation.client("eu-1")?;
        admin.post(WORKSPACES, &workspace("other", Some("eu"))).await?.ok()?;
        grant(&admin, "root", "system:serviceaccounts", &["certificatesigningrequests"]).await?;
        grant(&admin, "root", "agents", &["certificatesigningrequests", "configmaps"]).await?;
        grant(&admin, "root:other", "agents", &["configmaps"]).await?;
        let bootstrap = &clients(&federation, &account_token(&admin).await?)?[1];
        request(bootstrap, "pending", SIGNER, "client auth").await?;
        for (name, signer, usage, decision) in [
            ("denied", SIGNER, "client auth", "Denied"),
            ("foreign", "example.com/other", "client auth", "Approved"),
            ("server", SIGNER, "server auth", "Approved"),
        ] {
            request(bootstrap, name, signer, usage).await?;
            decide(&admin, name, decision).await?;
        }
        let failed = |request: &Value| request["status"]["conditions"][1]["type"] == "Failed";
        eventually("a wrong usage", &admin, &format!("{REQUESTS}/server"), failed).await?;

        let first = register(&federation, bootstrap, "first").await?;
        let renewed = register(&federation, &first[1], "renewed").await?;
        all_get("the certificate counts in both regions", &renewed, 200).await?;
        let user = whoami(&renewed[1]).await?;
        ensure!(
            user["username"] == "agent-1" && user["extra"]["authentication.kcp.io/scopes"][0] == "cluster:root",
            "{user}"
        );
        ensure!(renewed[0].get("/clusters/root:other/api/v1/configmaps").await?.status == 403);
        enters_without_a_grant_of_access(&admin, &renewed).await?;
        for name in ["pending", "denied", "foreign", "server"] {
            ensure!(admin.get(&format!("{REQUESTS}/{name}")).await?.ok()?["status"]["certificate"].is_null(), "{name}");
        }
        replace(&federation.path().join("pki/service-account.key"), rcgen::KeyPair::generate()?.serialize_pem())?;
        all_get("open connections end with the signing key", &renewed, 401).await
    })
}
