//! Hanse beside a real kube-apiserver: the same credentials, the same metrics, and one as the other's issuer.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io::{BufRead, BufReader, Read, Write};
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use hanse_tests::client::{Access, Client};
use hanse_tests::federation::Federation;
use hanse_tests::needs;
use hanse_tests::upstream::{Process, Upstream};
use http::Method;
use serde_json::{Value, json};

use crate::identity::{reconfigure, until};
use crate::{WORKSPACES, eventually, runtime, workspace};

fn write_issuers(path: &Path, jwt: &Value) -> Result<()> {
    let file = json!({"apiVersion": "apiserver.config.k8s.io/v1", "kind": "AuthenticationConfiguration", "jwt": jwt});
    Ok(fs::write(path, file.to_string())?)
}

/// `tests/go/credentials/forms.go` has the forms and the right answers. With `--nocapture`, the test prints them.
#[test]
#[ignore = "needs Go and kube-apiserver"]
fn tokens_and_certificates_get_the_answers_of_kube_apiserver() -> Result<()> {
    needs::programs(&["go"])?;
    let mut federation = Federation::up("eu,us", 1)?;
    let directory = federation.path().to_owned();
    let mut go = Command::new("go");
    go.current_dir(hanse_tests::binary::project().join("tests/go")).args(["run", "./credentials"]);
    let mut process = Process(go.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn()?);
    let mut output = BufReader::new(process.0.stdout.take().context("the output is piped")?);
    let mut text = String::new();
    output.read_line(&mut text)?;
    let files: Value = serde_json::from_str(&text)?;
    write_issuers(&directory.join("oidc.yaml"), &files["jwt"])?;
    fs::write(directory.join("webhook.yaml"), files["webhook"].to_string())?;
    let mut authorities = File::options().append(true).open(directory.join("pki/client-ca.crt"))?;
    authorities.write_all(files["clientCA"].as_str().context("an authority")?.as_bytes())?;
    let settings = "[api]\nauthentication_config = \"../oidc.yaml\"\ntoken_webhook = \"../webhook.yaml\"\n";
    reconfigure(&mut federation, "[api]\n", settings)?;
    let flags = "--authentication-config oidc.yaml --client-ca-file pki/client-ca.crt \
                 --authentication-token-webhook-config-file webhook.yaml --authentication-token-webhook-version v1";
    let upstream = runtime()?.block_on(async {
        eventually("us forwards to root", &federation.client("us-1")?, crate::CONFIGMAPS, |_| true).await?;
        Upstream::start(&federation, flags).await
    })?;
    let servers = [
        ("kube-apiserver", upstream.access, ""),
        ("Hanse", federation.access("eu-1")?, "/clusters/root"),
        ("through another region", federation.access("us-1")?, "/clusters/root"),
    ];
    let servers = servers.map(
        |(name, access, path)| json!({"name": name, "url": format!("https://{}{path}", access.address), "admin": access.token}),
    );
    writeln!(process.0.stdin.take().context("the input is piped")?, "{}", json!(servers))?;
    text.clear();
    output.read_to_string(&mut text)?;
    println!("{text}");
    ensure!(process.0.wait()?.success() && text.ends_with(", 0 wrong answers\n"), "an answer is wrong");
    ensure!(federation.panics()?.is_empty(), "{:?}", federation.panics()?);
    Ok(())
}

/// Creates a workspace as `docs/use/issuer.md` says, and returns its issuer.
async fn issuing(admin: &Client, name: &str, base: &str) -> Result<String> {
    admin.post(WORKSPACES, &workspace(name, None)).await?.ok()?;
    let below = format!("/clusters/root:{name}");
    let account = format!("{below}/api/v1/namespaces/default/serviceaccounts/default");
    eventually("the workspace is ready", admin, &account, |_| true).await?;
    let patch = json!({"metadata": {"annotations": {"hanse.dev/issuer-base": base}}}).to_string();
    let path = format!("{below}/apis/core.kcp.io/v1alpha1/logicalclusters/cluster");
    admin.request(Method::PATCH, &path, "application/merge-patch+json", patch.into()).await?.ok()?;
    let binding = json!({
        "metadata": {"name": "public-keys"}, "subjects": [{"kind": "Group", "name": "system:unauthenticated"}],
        "roleRef": {"kind": "ClusterRole", "name": "system:service-account-issuer-discovery"},
    });
    admin.post(&format!("{below}/apis/rbac.authorization.k8s.io/v1/clusterrolebindings"), &binding).await?.ok()?;
    let (path, is_own) = (format!("{below}/.well-known/openid-configuration"), |page: &Value| {
        page["issuer"].as_str().is_some_and(|issuer| issuer.starts_with(base))
    });
    let page = eventually("this region knows the issuer", admin, &path, is_own).await?;
    Ok(page["issuer"].as_str().context("an issuer")?.to_owned())
}

#[test]
#[ignore = "needs kube-apiserver"]
fn a_cluster_trusts_the_accounts_of_one_workspace_also_after_its_move() -> Result<()> {
    let federation = Federation::up("eu,us", 1)?;
    runtime()?.block_on(async {
        let (eu, access) = (federation.client("eu-1")?, federation.access("eu-1")?);
        let base = format!("https://{}", access.address);
        let (url, _) = (issuing(&eu, "shop", &base).await?, issuing(&eu, "rival", &base).await?);
        let (stranger, keys) =
            (Client::new(Access { token: None, ..access })?, format!("{}/openid/v1/jwks", &url[base.len()..]));
        eventually("anybody reads the keys", &stranger, &keys, |_| true).await?;
        let authority = fs::read_to_string(federation.path().join("pki/api-ca.crt"))?;
        let issuer = json!({"url": url, "audiences": ["cluster"], "certificateAuthority": authority});
        let jwt = json!([{"issuer": issuer, "claimMappings": {"username": {"claim": "sub", "prefix": "shop:"}}}]);
        write_issuers(&federation.path().join("oidc.yaml"), &jwt)?;
        let upstream = Upstream::start(&federation, "--authentication-config oidc.yaml").await?;
        let user_of = async |name: &str| {
            let path = format!("/clusters/root:{name}/api/v1/namespaces/default/serviceaccounts/default/token");
            let made = eu.post(&path, &json!({"spec": {"audiences": ["cluster"]}})).await?.json();
            let token = made["status"]["token"].as_str().map(str::to_owned);
            let client = Client::new(Access { token, ..upstream.access.clone() })?;
            let answer = client.post("/apis/authentication.k8s.io/v1/selfsubjectreviews", &json!({})).await?;
            anyhow::Ok((answer.status.as_u16(), answer.json()["status"]["userInfo"]["username"].clone()))
        };
        let trusted = (201, json!("shop:system:serviceaccount:default:default"));
        until("the cluster knows the account", async || Ok(user_of("shop").await? == trusted)).await?;
        ensure!(user_of("rival").await?.0 == 401, "the same account of another workspace gets in");
        let home = |shop: &Value| shop["metadata"]["labels"]["region"].clone();
        let region = if home(&eu.get(&format!("{WORKSPACES}/shop")).await?.ok()?) == "eu" { "us" } else { "eu" };
        eu.post("/clusters/root:shop/move", &json!({"region": region})).await?.ok()?;
        let is_moved = |shop: &Value| home(shop) == region;
        eventually("it has moved", &eu, &format!("{WORKSPACES}/shop"), is_moved).await?;
        eu.post(&format!("{WORKSPACES}/shop/move"), &json!({"name": "store"})).await?.ok()?;
        until("the cluster still knows it", async || Ok(user_of("store").await? == trusted)).await?;
        eventually("anybody still reads the keys", &stranger, &keys, |_| true).await.map(drop)
    })
}

/// Uses every verb on LimitRanges, which neither server writes by itself.
async fn use_limit_ranges(client: &Client, below: &str) -> Result<()> {
    let (all, some) = (format!("{below}/api/v1/limitranges"), format!("{below}/api/v1/namespaces/default/limitranges"));
    let (one, object) =
        (format!("{some}/a"), json!({"apiVersion": "v1", "kind": "LimitRange", "metadata": {"name": "a"}}));
    let mut watch = client.watch(&format!("{some}?watch=1&resourceVersion=0&timeoutSeconds=2")).await?;
    for (method, path, media_type) in [
        (Method::POST, format!("{some}?dryRun=All"), "json"),
        (Method::POST, some.clone(), "json"),
        (Method::POST, some.clone(), "json"),
        (Method::PUT, one.clone(), "json"),
        (Method::PATCH, one.clone(), "merge-patch+json"),
        (Method::PATCH, format!("{one}?fieldManager=a"), "apply-patch+yaml"),
    ] {
        client.request(method, &path, &format!("application/{media_type}"), object.to_string().into()).await?;
    }
    for path in [&one, &format!("{some}/absent"), &some, &all, &format!("{all}?fieldSelector=metadata.name%3Da")] {
        client.get(path).await?;
    }
    client.delete(&one).await?.ok()?;
    client.delete(&some).await?.ok()?;
    while watch.next_within(Duration::from_secs(30)).await?.is_some() {}
    Ok(())
}

/// The names and labels of the series about those requests. kube-apiserver watches LimitRanges itself, and it alone
/// measures the size of a whole watch.
async fn series(client: &Client) -> Result<BTreeSet<String>> {
    const NAMES: [&str; 8] = [
        "request_total",
        "request_duration_seconds",
        "request_sli_duration_seconds",
        "response_sizes",
        "longrunning_requests",
        "watch_events_",
        "current_inflight_requests",
        "client_certificate_expiration_seconds",
    ];
    let text = String::from_utf8(client.get("/metrics").await?.body.to_vec())?;
    let all = text.lines().filter_map(|line| Some(line.strip_prefix("apiserver_")?.rsplit_once(' ')?.0));
    let chosen = all.filter(|series| {
        NAMES.iter().any(|name| series.starts_with(name))
            && (series.contains(r#"resource="limitranges""#) || !series.contains("resource="))
            && !series.contains(r#"scope="cluster",subresource="",verb="WATCH""#)
            && !(series.starts_with("response_sizes") && series.contains("WATCH"))
    });
    Ok(chosen.map(str::to_owned).collect())
}

#[test]
#[ignore = "needs kube-apiserver"]
fn the_same_requests_give_the_series_that_kube_apiserver_has() -> Result<()> {
    let federation = Federation::up("eu", 1)?;
    runtime()?.block_on(async {
        let upstream = Upstream::start(&federation, "").await?;
        let (theirs, ours) = (Client::new(upstream.access.clone())?, federation.client("eu-1")?);
        tokio::try_join!(use_limit_ranges(&theirs, ""), use_limit_ranges(&ours, "/clusters/root"))?;
        let both = async || anyhow::Ok((series(&theirs).await?, series(&ours).await?));
        let agreed = until("the series agree", async || both().await.map(|(theirs, ours)| theirs == ours)).await;
        let (theirs, ours) = both().await?;
        let (missing, further): (Vec<_>, Vec<_>) =
            (theirs.difference(&ours).collect(), ours.difference(&theirs).collect());
        agreed.with_context(|| format!("missing: {missing:#?}\nfurther: {further:#?}"))?;
        println!("{} series agree", ours.len());
        ensure!(ours.len() > 500, "{ours:#?}");
        Ok(())
    })
}
