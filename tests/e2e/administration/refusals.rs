//! Calls every route of `/admin` as everybody who is no administrator, and prints the refusals.

use std::fs;

use anyhow::{Context, Result, ensure};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use hanse_tests::client::{Access, Client};
use hanse_tests::federation::Federation;
use http::Method;
use rcgen::{CertificateParams, DistinguishedName, DnType, ExtendedKeyUsagePurpose, Issuer, KeyPair, SanType};
use serde_json::{Value, json};

use crate::{WORKSPACES, eventually, workspace};

/// Lines of the token file. Only `olga` is an administrator.
pub(super) const TOKENS: &str =
    "alice-secret,alice,1\ntina-secret,tina,2\nrita-secret,rita,3\nolga-secret,olga,4,system:kcp:admin\n";
const READS: [&str; 7] = ["version", "status", "tree", "explain", "members", "backup", "people"];
const CHANGES: [&str; 10] = [
    "promote",
    "demote",
    "remove",
    "transfer",
    "send-parcel",
    "drop-parcel",
    "restore",
    "release",
    "add-person",
    "remove-person",
];
const AS_ADMINISTRATOR: &[(&str, &str)] = &[("impersonate-user", "olga"), ("impersonate-group", "system:kcp:admin")];
const REQUESTS: &str = "/clusters/root/apis/certificates.k8s.io/v1/certificatesigningrequests";

struct Caller<'a> {
    who: &'a str,
    client: &'a Client,
    headers: &'a [(&'a str, &'a str)],
    /// The path before `/admin`.
    place: &'a str,
}

impl<'a> Caller<'a> {
    fn new(who: &'a str, client: &'a Client) -> Self {
        Self { who, client, headers: &[], place: "" }
    }

    /// Each route with its status. The unknown parameter lets no admitted request change anything.
    async fn call_all(&self) -> Result<Vec<(String, u16)>> {
        let routes = READS.map(|name| (Method::GET, name)).into_iter().chain(CHANGES.map(|name| (Method::POST, name)));
        let mut rows = Vec::new();
        for (method, name) in routes {
            let path = format!("{}/admin/{name}", self.place);
            let answer = self.client.request_with(method.clone(), self.headers, &format!("{path}?unknown=1")).await?;
            rows.push((format!("{method} {path}"), answer.status.as_u16()));
        }
        Ok(rows)
    }

    async fn expect_refusals(&self, status: u16) -> Result<()> {
        for (route, found) in self.call_all().await? {
            println!("| {:<52} | {route:<42} | {found} |", self.who);
            ensure!(found == status, "{} gets {found} for {route}", self.who);
        }
        Ok(())
    }
}

/// Makes a user `cluster-admin` of a workspace.
async fn grant(admin: &Client, path: &str, name: &str) -> Result<()> {
    let (role, user) = (json!({"kind": "ClusterRole", "name": "cluster-admin"}), json!({"kind": "User", "name": name}));
    let binding = json!({"metadata": {"name": name}, "roleRef": role, "subjects": [user]});
    let bindings = format!("/clusters/{path}/apis/rbac.authorization.k8s.io/v1/clusterrolebindings");
    admin.post(&bindings, &binding).await?.ok().map(drop)
}

fn subject(group: &str) -> CertificateParams {
    let mut params = CertificateParams::default();
    params.distinguished_name.push(DnType::CommonName, "agent");
    params.distinguished_name.push(DnType::OrganizationName, group);
    params
}

/// Asks `root` for a certificate, and approves that. Returns the request's final status.
async fn signing(admin: &Client, key: &KeyPair, group: &str) -> Result<Value> {
    let request = STANDARD.encode(subject(group).serialize_request(key)?.pem()?);
    let spec =
        json!({"request": request, "signerName": "kubernetes.io/kube-apiserver-client", "usages": ["client auth"]});
    let path = format!("{REQUESTS}/{group}");
    let mut object = admin.post(REQUESTS, &json!({"metadata": {"name": group}, "spec": spec})).await?.ok()?;
    object["status"] = json!({"conditions": [{"type": "Approved", "status": "True"}]});
    admin.put(&format!("{path}/approval"), &object).await?.ok()?;
    let has_ended =
        |own: &Value| own["status"]["certificate"].is_string() || own["status"]["conditions"][1].is_object();
    Ok(eventually(group, admin, &path, has_ended).await?["status"].take())
}

/// The certificate that `root` would sign if it did not refuse the group.
fn unchecked(federation: &Federation, key: &KeyPair, group: &str) -> Result<String> {
    let signing_key = KeyPair::from_pem(&fs::read_to_string(federation.path().join("pki/service-account.key"))?)?;
    let (mut signer, mut params) = (CertificateParams::default(), subject(group));
    signer.distinguished_name = DistinguishedName::new();
    signer.distinguished_name.push(DnType::CommonName, "hanse workspaces");
    params.subject_alt_names.push(SanType::URI("urn:hanse:cluster:root".try_into()?));
    params.extended_key_usages.push(ExtendedKeyUsagePurpose::ClientAuth);
    Ok(params.signed_by(key, &Issuer::new(signer, signing_key))?.pem())
}

async fn certificates_are_refused(federation: &Federation, admin: &Client) -> Result<()> {
    let key = KeyPair::generate()?;
    let status = signing(admin, &key, "agents").await?;
    let mut certificates = vec![("agents", STANDARD.decode(status["certificate"].as_str().context("a certificate")?)?)];
    for group in ["system:masters", "system:kcp:admin"] {
        let status = signing(admin, &key, group).await?;
        ensure!(status["certificate"].is_null() && status["conditions"][1]["type"] == "Failed", "{status}");
        certificates.push((group, unchecked(federation, &key, group)?.into_bytes()));
    }
    for (group, certificate) in certificates {
        let access = Access { token: None, ..federation.access("eu-1")? };
        let client = Client::with_certificate(access, &certificate, key.serialize_pem().as_bytes())?;
        client.get("/clusters/root/api/v1/secrets").await?.ok().context("the certificate counts in root")?;
        Caller::new(&format!("a certificate of root with O={group}"), &client).expect_refusals(403).await?;
    }
    Ok(())
}

/// The roles of `root` decide about the other paths at the host, so most callers are `cluster-admin` there.
pub(super) async fn only_administrators_pass(federation: &Federation) -> Result<()> {
    let admin = federation.client("eu-1")?;
    let with = |token: Option<&str>| Client::new(Access { token: token.map(Into::into), ..federation.access("eu-1")? });
    admin.post(WORKSPACES, &workspace("own", Some("eu"))).await?.ok()?;
    eventually("own", &admin, &format!("{WORKSPACES}/own"), |own| own["status"]["phase"] == "Ready").await?;
    grant(&admin, "root:own", "tina").await?;
    for name in ["rita", "agent", "system:serviceaccount:default:default"] {
        grant(&admin, "root", name).await?;
    }
    let tokens = "/clusters/root/api/v1/namespaces/default/serviceaccounts/default/token";
    let issued = admin.post(tokens, &json!({"spec": {}})).await?.ok()?;
    let (anonymous, account) = (with(None)?, with(issued["status"]["token"].as_str())?);
    let [alice, tina, rita, olga] = ["alice", "tina", "rita", "olga"].map(|name| with(Some(&format!("{name}-secret"))));
    let (alice, tina, rita, olga) = (alice?, tina?, rita?, olga?);
    for (client, path) in [(&tina, "root:own"), (&rita, "root"), (&account, "root")] {
        client.get(&format!("/clusters/{path}/api/v1/secrets")).await?.ok()?;
    }
    for (route, status) in Caller::new("an administrator", &olga).call_all().await? {
        ensure!(status == 400, "an administrator gets {status} for {route}");
    }
    println!("| {:<52} | {:<42} | status |", "who", "route");
    for caller in [
        Caller::new("anonymous", &anonymous),
        Caller::new("an ordinary user", &alice),
        Caller::new("the cluster-admin of a tenant's workspace", &tina),
        Caller::new("a cluster-admin of root", &rita),
        Caller::new("a service account that is cluster-admin of root", &account),
        Caller { headers: AS_ADMINISTRATOR, ..Caller::new("the tenant as an administrator", &tina) },
        Caller { headers: AS_ADMINISTRATOR, ..Caller::new("a cluster-admin of root as an administrator", &rita) },
        Caller { headers: AS_ADMINISTRATOR, ..Caller::new("an administrator as another one", &admin) },
        Caller { headers: &[("impersonate-user", "alice")], ..Caller::new("an administrator as a user", &olga) },
    ] {
        caller.expect_refusals(403).await?;
    }
    Caller { place: "/clusters/root:own", ..Caller::new("the tenant in her workspace", &tina) }
        .expect_refusals(404)
        .await?;
    certificates_are_refused(federation, &admin).await
}
