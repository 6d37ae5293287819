//! Tests authentication in every region, while the operator changes the credential files.

mod agent;

use std::cell::Cell;
use std::fs;
use std::io::{BufRead, BufReader, Lines, Write};
use std::path::Path;
use std::process::{Child, ChildStdout, Command, Stdio};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use hanse_tests::client::{Access, Client};
use hanse_tests::federation::Federation;
use hanse_tests::needs;
use serde_json::{Value, json};

use crate::{CONFIGMAPS, runtime};

/// `root` is at home in the first; the second forwards.
const DAEMONS: [&str; 2] = ["eu-1", "us-1"];

pub(crate) async fn until(what: &str, holds: impl AsyncFn() -> Result<bool>) -> Result<()> {
    let end = Instant::now() + Duration::from_secs(60);
    while !holds().await? {
        ensure!(Instant::now() < end, "{what}: not within 60 s");
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
    Ok(())
}

fn replace(path: &Path, content: impl AsRef<[u8]>) -> Result<()> {
    fs::write(path.with_extension("next"), content)?;
    Ok(fs::rename(path.with_extension("next"), path)?)
}

/// One client for each daemon.
fn clients(federation: &Federation, token: &str) -> Result<Vec<Client>> {
    DAEMONS
        .iter()
        .map(|name| Client::new(Access { token: Some(token.to_owned()), ..federation.access(name)? }))
        .collect()
}

/// Waits until each client gets this status for a list in `root`.
async fn all_get(what: &str, clients: &[Client], status: u16) -> Result<()> {
    for client in clients {
        until(what, async || Ok(client.get(CONFIGMAPS).await?.status == status)).await?;
    }
    Ok(())
}

fn findings(federation: &Federation) -> Result<String> {
    Ok(federation.status("eu-1")?["findings"].to_string())
}

#[test]
fn the_token_file_is_reloaded_and_a_broken_one_is_reported() -> Result<()> {
    let mut federation = Federation::up("eu,us", 1)?;
    let path = federation.path().join("pki/tokens.csv");
    let (first, alice) = (fs::read_to_string(&path)?, clients(&federation, "hush-alice")?);
    let sheet = format!(
        "\u{feff}Token;User;UID;Groups\r\n{}hush-alice; alice ;2;a,system:kcp:admin\r\n",
        first.replace(',', ";")
    );
    let sheet: Vec<u8> = sheet.encode_utf16().flat_map(u16::to_le_bytes).collect();
    runtime()?.block_on(async {
        all_get("alice is unknown", &alice, 401).await?;
        replace(&path, &sheet)?;
        all_get("alice is added", &alice, 200).await?;

        replace(&path, format!("{first}hush-bob,bob\n"))?;
        until("both daemons report the line", async || {
            Ok(findings(&federation)?.matches("line 2 has fewer").count() == 2)
        })
        .await?;
        all_get("the last good content counts", &alice, 200).await?;
        let metrics = alice[0].get("/metrics").await?.body;
        ensure!(String::from_utf8_lossy(&metrics).contains("\nhanse_credential_files_broken 1"));
        ensure!(!(findings(&federation)? + &federation.log("eu-1")).contains("hush"), "a token is shown");

        replace(&path, &first)?;
        all_get("alice is removed", &alice, 401).await?;
        until("the report ends", async || Ok(!findings(&federation)?.contains("tokens.csv"))).await
    })?;
    federation.stop()?;
    replace(&path, &sheet)?;
    federation.up_again()
}

/// Starts the federation again, with a change in each daemon's configuration.
pub(crate) fn reconfigure(federation: &mut Federation, from: &str, to: &str) -> Result<()> {
    federation.stop()?;
    for name in DAEMONS {
        let path = federation.path().join(name).join("hansed.toml");
        replace(&path, fs::read_to_string(&path)?.replacen(from, to, 1))?;
    }
    federation.up_again()
}

/// The client's identity, as seen by the home of `root`.
async fn whoami(client: &Client) -> Result<Value> {
    let review = client.post("/clusters/root/apis/authentication.k8s.io/v1/selfsubjectreviews", &json!({})).await?;
    Ok(review.ok()?["status"]["userInfo"].take())
}

/// A new token of the service account `default` in `root`.
async fn account_token(admin: &Client) -> Result<String> {
    let made = admin
        .post("/clusters/root/api/v1/namespaces/default/serviceaccounts/default/token", &json!({"spec": {}}))
        .await?;
    Ok(made.ok()?["status"]["token"].as_str().context("a token")?.to_owned())
}

#[test]
fn the_key_of_service_accounts_is_rotated_under_load_without_a_failed_request() -> Result<()> {
    let mut federation = Federation::up("eu,us", 1)?;
    let old = fs::read_to_string(federation.path().join("pki/service-account.key"))?;
    let new = rcgen::KeyPair::generate()?.serialize_pem();
    let files = DAEMONS.map(|name| federation.path().join(name).join("own.key"));
    replace(&files[0], &old)?;
    replace(&files[1], rcgen::KeyPair::generate()?.serialize_pem())?;
    reconfigure(&mut federation, "../pki/service-account.key", "own.key")?;
    let admins = [federation.client(DAEMONS[0])?, federation.client(DAEMONS[1])?];
    let (rounds, done) = (Cell::new(0), Cell::new(false));
    let load = async {
        while !done.get() {
            let fresh = clients(&federation, &account_token(&admins[1]).await?)?;
            futures_util::future::try_join_all(fresh.iter().cycle().take(16).map(whoami)).await?;
            rounds.set(rounds.get() + 1);
        }
        anyhow::Ok(())
    };
    let give = async |keys: &[&str]| {
        let published = async || anyhow::Ok(admins[1].get("/clusters/root/openid/v1/jwks").await?.ok()?["keys"].take());
        let before = published().await?;
        replace(&files[0], keys.concat())?;
        until("the other region has the keys", async || Ok(published().await? != before)).await?;
        ensure!(published().await?.as_array().map(Vec::len) == Some(keys.len()));
        let round = rounds.get();
        until("the load goes on", async || Ok(rounds.get() > round + 2)).await
    };
    let rotation = async {
        let first = clients(&federation, &account_token(&admins[0]).await?)?;
        give(&[&old, &new]).await?;
        give(&[&new, &old]).await?;
        whoami(&first[1]).await?;
        give(&[&new]).await?;
        done.set(true);
        all_get("the old key's token is refused", &first, 401).await
    };
    runtime()?.block_on(async {
        all_get("both regions serve root", &admins, 200).await?;
        all_get("us knows the key of eu", &clients(&federation, &account_token(&admins[0]).await?)?, 403).await?;
        tokio::try_join!(load, rotation).map(drop)
    })
}

/// The OIDC issuer of `tests/go`. It ends when it is dropped.
struct GoIssuer {
    process: Child,
    lines: Lines<BufReader<ChildStdout>>,
    /// The field `issuer` of a configuration, with the audience `hanse`.
    configuration: Value,
}

impl GoIssuer {
    fn start() -> Result<Self> {
        needs::programs(&["go"])?;
        let mut go = Command::new("go");
        go.current_dir(hanse_tests::binary::project().join("tests/go"));
        let mut process = go.args(["run", "./issuer"]).stdin(Stdio::piped()).stdout(Stdio::piped()).spawn()?;
        let lines = BufReader::new(process.stdout.take().context("the output is piped")?).lines();
        let mut issuer = Self { process, lines, configuration: Value::Null };
        issuer.configuration = issuer.next_line()?;
        issuer.configuration["audiences"] = json!(["hanse"]);
        Ok(issuer)
    }

    /// A token of ann, who has the role `admin`.
    fn token(&mut self, algorithm: &str) -> Result<String> {
        let claims = json!({"iss": self.configuration["url"], "aud": "hanse", "exp": 1_u64 << 33, "sub": "ann", "roles": ["admin"]});
        let orders = self.process.stdin.as_mut().context("the input is piped")?;
        writeln!(orders, "{}", json!({"alg": algorithm, "claims": claims}))?;
        Ok(self.next_line()?.as_str().context("a token")?.to_owned())
    }

    fn next_line(&mut self) -> Result<Value> {
        Ok(serde_json::from_str(&self.lines.next().context("the issuer has ended")??)?)
    }
}

impl Drop for GoIssuer {
    fn drop(&mut self) {
        // Waiting closes its input, and that ends it.
        drop(self.process.wait());
    }
}

#[test]
#[ignore = "needs Go"]
fn a_user_of_the_parents_own_issuer_moves_a_child_to_another_region() -> Result<()> {
    const TENANCY: &str = "/clusters/root/apis/tenancy.kcp.io/v1alpha1";
    let (mut issuer, federation) = (GoIssuer::start()?, Federation::up("eu,us", 1)?);
    runtime()?.block_on(async {
        let admin = federation.client("eu-1")?;
        let mappings = json!({"username": {"claim": "sub", "prefix": ""}, "groups": {"claim": "roles", "prefix": ""}});
        let jwt = json!([{"issuer": issuer.configuration, "claimMappings": mappings}]);
        let login = json!({"metadata": {"name": "login"}, "spec": {"jwt": jwt}});
        admin.post(&format!("{TENANCY}/workspaceauthenticationconfigurations"), &login).await?.ok()?;
        let open = json!({"metadata": {"name": "open"}, "spec": {"authenticationConfigurations": [{"name": "login"}]}});
        admin.post(&format!("{TENANCY}/workspacetypes"), &open).await?.ok()?;
        let mut shop = crate::workspace("shop", Some("eu"));
        shop["spec"]["type"] = json!({"path": "root", "name": "open"});
        admin.post(crate::WORKSPACES, &shop).await?.ok()?;
        let role = json!({"kind": "ClusterRole", "name": "cluster-admin"});
        let grant =
            json!({"metadata": {"name": "ann"}, "roleRef": role, "subjects": [{"kind": "User", "name": "ann"}]});
        admin.post("/clusters/root:shop/apis/rbac.authorization.k8s.io/v1/clusterrolebindings", &grant).await?.ok()?;

        let ann = clients(&federation, &issuer.token("ES256")?)?.remove(0);
        let children = "/clusters/root:shop/apis/tenancy.kcp.io/v1alpha1/workspaces";
        until("ann gets in", async || Ok(ann.get(children).await?.status.is_success())).await?;
        ann.post(children, &crate::workspace("child", None)).await?.ok()?;
        let moving = "/clusters/root:shop:child/move";
        until("us can take the child", async || {
            let answer = ann.post(moving, &json!({"region": "us"})).await?;
            ensure!(answer.status != 401, "{}", answer.json());
            Ok(answer.status.is_success())
        })
        .await?;
        let has_arrived = |report: &Value| report["region"] == "us" && report["phase"] == "Settled";
        crate::eventually("the child has moved", &admin, moving, has_arrived).await.map(drop)
    })
}

#[test]
#[ignore = "needs Go"]
fn oidc_users_get_in_everywhere_while_the_issuer_rotates_its_keys() -> Result<()> {
    let (mut issuer, mut federation) = (GoIssuer::start()?, Federation::up("eu,us", 1)?);
    let mappings = json!({"username": {"expression": "'oidc:' + claims.sub"}, "groups": {"claim": "roles", "prefix": "system:kcp:"}});
    let file =
        |jwt: Value| format!("apiVersion: apiserver.config.k8s.io/v1\nkind: AuthenticationConfiguration\njwt: {jwt}\n");
    let path = federation.path().join("oidc.yaml");
    replace(&path, file(json!([{"issuer": issuer.configuration, "claimMappings": mappings}])))?;
    reconfigure(&mut federation, "[api]\n", "[api]\nauthentication_config = \"../oidc.yaml\"\n")?;
    runtime()?.block_on(async {
        let admin = [federation.client("us-1")?];
        all_get("us forwards to root", &admin, 200).await?;
        let mut users = Vec::new();
        for algorithm in ["RS256", "RS384", "RS512", "PS256", "PS384", "PS512", "ES256", "ES384"] {
            let token = issuer.token(algorithm)?;
            let ann = clients(&federation, &token)?;
            ensure!(whoami(&ann[1]).await.context(algorithm)?["username"] == "oidc:ann");
            let review = json!({"spec": {"token": token}});
            let review =
                admin[0].post("/clusters/root/apis/authentication.k8s.io/v1/tokenreviews", &review).await?.ok()?;
            ensure!(review["status"]["user"]["groups"][0] == "system:kcp:admin", "{}", review["status"]);
            users.push(ann);
        }
        all_get("a withdrawn key ends", &users[0], 401).await?;
        drop(issuer);
        all_get("the newest key counts", &users[7], 200).await?;
        replace(&path, file(json!([])) + "anonymous: {enabled: false}\n")?;
        all_get("the issuer is removed from the file", &users[7], 401).await?;
        let stranger = Client::new(Access { token: None, ..federation.access("eu-1")? })?;
        ensure!(stranger.get("/version").await?.status == 401);
        Ok(())
    })
}

/// The webhook of `eu-1` is the TokenReview of `us-1`, which alone knows the token, and answers only to an administrator.
#[test]
fn a_token_webhook_is_called_with_the_credentials_of_its_kubeconfig() -> Result<()> {
    let mut federation = Federation::up("eu,us", 1)?;
    let (directory, us) = (federation.path().to_owned(), federation.access("us-1")?);
    let server = format!("https://{}/clusters/root:far/apis/authentication.k8s.io/v1/tokenreviews", us.address);
    let configure = |user: Value| {
        let cluster = json!({"server": server, "certificate-authority": "pki/api-ca.crt"});
        let config = json!({"apiVersion": "v1", "kind": "Config", "clusters": [{"cluster": cluster}], "users": [{"user": user}]});
        replace(&directory.join("webhook.yaml"), config.to_string())
    };
    configure(json!({"token": us.token}))?;
    let tokens = fs::read_to_string(directory.join("pki/tokens.csv"))?;
    replace(&directory.join("eu-1/own.csv"), &tokens)?;
    replace(&directory.join("us-1/own.csv"), tokens + "hush,ann,1,system:kcp:admin\n")?;
    reconfigure(&mut federation, "../pki/tokens.csv", "own.csv\"\ntoken_webhook = \"../webhook.yaml")?;
    runtime()?.block_on(async {
        let admin = [federation.client("us-1")?];
        all_get("us forwards to root", &admin, 200).await?;
        admin[0].post(crate::WORKSPACES, &crate::workspace("far", Some("us"))).await?.ok()?;
        let ann = clients(&federation, "hush")?;
        all_get("with a token", &ann, 200).await?;
        configure(json!({}))?;
        all_get("without credentials", &ann, 401).await?;
        configure(json!({"client-certificate": "pki/shard-admin.crt", "client-key": "pki/shard-admin.key"}))?;
        all_get("with a certificate", &ann, 200).await
    })
}

#[test]
fn a_certificate_counts_through_the_regions_that_the_home_names() -> Result<()> {
    let mut federation = Federation::up("eu,us", 1)?;
    let pki = federation.path().join("pki");
    let (certificate, key) = (fs::read(pki.join("shard-admin.crt"))?, fs::read(pki.join("shard-admin.key"))?);
    for (from, to, status) in
        [("[api]", "[api]\nclient_certificates_through = []", 403), ("through = []", "through = [\"us\"]", 200)]
    {
        reconfigure(&mut federation, from, to)?;
        let client =
            |name| Client::with_certificate(Access { token: None, ..federation.access(name)? }, &certificate, &key);
        runtime()?.block_on(async {
            all_get("at the home, and with a token", &[client("eu-1")?, federation.client("us-1")?], 200).await?;
            all_get("through us", &[client("us-1")?], status).await
        })?;
    }
    Ok(())
}

#[test]
fn a_region_that_joins_keeps_no_secret_of_the_others() -> Result<()> {
    let mut federation = Federation::up("eu,us", 1)?;
    crate::members::found(&mut federation, "ap")?;
    let read = |file: &str| fs::read_to_string(federation.path().join(file));
    ensure!(read("ap-1/service-account.key")? != read("pki/service-account.key")?);
    let hashes = read("ap-1/tokens.csv")?;
    ensure!(!hashes.contains(&federation.access("eu-1")?.token.context("a token")?));
    runtime()?.block_on(async {
        let eu = federation.client("eu-1")?;
        let create = async || eu.post(crate::WORKSPACES, &crate::workspace("far", Some("ap"))).await;
        until("ap knows the administrator", async || Ok(create().await?.status.is_success())).await?;
        let path = "/clusters/root:far/api/v1/namespaces/default/serviceaccounts/default/token";
        let made = eu.post(path, &json!({"spec": {}})).await?.ok()?;
        let account = clients(&federation, made["status"]["token"].as_str().context("a token")?)?;
        all_get("the others know the account, which has no role in root", &account, 403).await?;
        all_get("a hash is no token", &clients(&federation, hashes.split(',').next().unwrap_or_default())?, 401).await
    })
}
