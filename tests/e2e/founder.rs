//! With the founding region lost for good and its copies expired, nothing is refused that has nothing in that region.
//! `docs/use/access.md` has the same table.

use std::fs;
use std::io::Write;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use bytes::Bytes;
use hanse_tests::client::{Access, Client, certificates};
use hanse_tests::export::{self, BINDINGS};
use hanse_tests::federation::Federation;
use http::Method;
use serde_json::{Value, json};

use crate::members::{typed, until};
use crate::{configmap, eventually, runtime, workspace};

const ROOT: &str = "/clusters/root";
/// In `eu`.
const ACME: &str = "/clusters/root:acme";
/// In `us`.
const SHOP: &str = "/clusters/root:acme:shop";
/// In `us`.
const DEPOT: &str = "/clusters/root:depot";
const CHILDREN: &str = "/apis/tenancy.kcp.io/v1alpha1/workspaces";
const TYPES: &str = "/apis/tenancy.kcp.io/v1alpha1/workspacetypes";
const MAPS: &str = "/api/v1/namespaces/default/configmaps";
const TOKEN: &str = "/api/v1/namespaces/default/serviceaccounts/default/token";
const APIS: &str = "/apis/apis.kcp.io/v1alpha1";
/// Each user's token is the user's name.
const USERS: &str = "\ntenant,tenant,tenant\nprovider,provider,provider\nreader,reader,reader\nscraper,scraper,scraper,system:monitoring\n";
/// How long a request that is to be allowed may fail first: a new region needs a moment, and so does a new export.
const PATIENCE: Duration = Duration::from_secs(30);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Expected {
    Allowed,
    /// 503: the request addresses something that lives in the lost region.
    Lost,
    /// 503: the request rests on a grant that was copied from the lost region.
    Expired,
}

/// A user at one daemon.
struct Actor {
    name: &'static str,
    client: Client,
}

impl Actor {
    fn new(name: &'static str, daemon: &Access, token: &str) -> Result<Self> {
        Ok(Self { name, client: Client::new(Access { token: Some(token.to_owned()), ..daemon.clone() })? })
    }
}

/// Prints each row, and keeps the wrong ones.
#[derive(Default)]
struct Table {
    wrong: Vec<String>,
}

impl Table {
    fn note(&mut self, who: &str, does: &str, expected: Expected, problem: Option<String>) {
        let row = format!("{who:<14} {does:<58} {expected:?}");
        println!("{row}{}", if problem.is_some() { "   WRONG" } else { "" });
        self.wrong.extend(problem.map(|problem| format!("{row}, but: {problem}")));
    }

    async fn get(&mut self, who: &Actor, does: &str, path: &str, expected: Expected) {
        self.request(who, does, (Method::GET, path, Bytes::new()), expected).await;
    }

    async fn post(&mut self, who: &Actor, does: &str, (path, body): (&str, Value), expected: Expected) {
        self.request(who, does, (Method::POST, path, body.to_string().into()), expected).await;
    }

    async fn request(&mut self, who: &Actor, does: &str, request: (Method, &str, Bytes), expected: Expected) {
        let (method, path, body) = request;
        let end = Instant::now() + PATIENCE;
        loop {
            let problem = match who.client.request(method.clone(), path, "application/json", body.clone()).await {
                Ok(answer) => {
                    let message = answer.json()["message"].as_str().unwrap_or_default().to_owned();
                    let is_right = match expected {
                        Expected::Allowed => answer.status.is_success(),
                        Expected::Lost => answer.status == 503 && message.contains("eu"),
                        Expected::Expired => answer.status == 503 && message.contains("copy of its access rules"),
                    };
                    (!is_right).then(|| format!("{}: {message}", answer.status))
                }
                Err(error) => Some(format!("{error:#}")),
            };
            if problem.is_none() || expected != Expected::Allowed || !self.wrong.is_empty() || Instant::now() > end {
                return self.note(who.name, does, expected, problem);
            }
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
    }

    /// Types a command that is to succeed, and returns what it prints.
    fn command(&mut self, federation: &Federation, does: &str, program: &str, line: &str) -> Result<String> {
        let (is_done, out, err) = typed(program, federation, line)?;
        self.note("administrator", does, Expected::Allowed, (!is_done).then_some(err));
        Ok(out)
    }
}

fn of_type(name: &str, of_type: &str) -> Value {
    json!({"metadata": {"name": name}, "spec": {"type": {"name": of_type}}})
}

/// A WorkspaceType that extends `universal`.
fn workspace_type(name: &str) -> Value {
    json!({"metadata": {"name": name}, "spec": {"extend": {"with": [{"name": "universal", "path": "root"}]}}})
}

/// `eu` and `us`, with the users and the lowest age limit.
async fn start() -> Result<Federation> {
    let mut federation = Federation::up("eu,us", 1)?;
    federation.stop()?;
    let limit = "\n[workspaces]\ncopy_age_s_max = 4\n";
    for (file, text) in [("pki/tokens.csv", USERS), ("eu-1/hansed.toml", limit), ("us-1/hansed.toml", limit)] {
        fs::OpenOptions::new().append(true).open(federation.path().join(file))?.write_all(text.as_bytes())?;
    }
    federation.start("eu-1")?;
    federation.start("us-1")?;
    federation.ready("eu-1").await?;
    federation.ready("us-1").await?;
    Ok(federation)
}

/// Creates the workspaces, the grants, and in `root` a type and an export. Returns the id of `depot`.
async fn furnish(eu: &Client, us: &Client) -> Result<String> {
    eu.post(&format!("{ROOT}{CHILDREN}"), &workspace("acme", Some("eu"))).await?.ok()?;
    eventually("us reaches acme", us, &format!("{ACME}{MAPS}"), |_| true).await?;
    us.post(&format!("{ACME}{CHILDREN}"), &workspace("shop", Some("us"))).await?.ok()?;
    let depot = us.post(&format!("{ROOT}{CHILDREN}"), &workspace("depot", Some("us"))).await?.ok()?;
    for (place, user, role) in [
        (SHOP, "tenant", "cluster-admin"),
        (DEPOT, "tenant", "cluster-admin"),
        (DEPOT, "provider", "cluster-admin"),
        (ACME, "tenant", "cluster-admin"),
        (ROOT, "tenant", "cluster-admin"),
        (ROOT, "provider", "cluster-admin"),
        (ROOT, "reader", "system:kcp:metrics-reader"),
    ] {
        let binding = json!({
            "metadata": {"name": user}, "roleRef": {"kind": "ClusterRole", "name": role},
            "subjects": [{"kind": "User", "name": user}],
        });
        us.post(&format!("{place}/apis/rbac.authorization.k8s.io/v1/clusterrolebindings"), &binding).await?.ok()?;
    }
    eu.post(&format!("{ROOT}{TYPES}"), &workspace_type("project")).await?.ok()?;
    let schema = export::schema(eu, "Ship", &["port"]).await?;
    export::export(eu, "ships", &[schema], &Value::Null).await?;
    us.post(&format!("{SHOP}{BINDINGS}"), &export::binding("ships")).await?.ok()?;
    eventually("shop has ships", us, &export::collection("acme:shop", "Ship"), |_| true).await?;
    Ok(depot["spec"]["cluster"].as_str().context("a workspace has an id")?.to_owned())
}

async fn tenants(table: &mut Table, us: &Access) -> Result<()> {
    use Expected::{Allowed, Expired, Lost};
    let (who, below) = (&Actor::new("tenant", us, "tenant")?, &format!("{SHOP}{CHILDREN}"));
    table.post(who, "writes in a live workspace", (&format!("{SHOP}{MAPS}"), configmap("a", "1")), Allowed).await;
    table.get(who, "discovers its APIs", &format!("{SHOP}/apis"), Allowed).await;
    table.get(who, "discovers the APIs of the host", "/apis", Allowed).await;
    table.get(who, "asks which workspaces are open", "/access/workspaces", Allowed).await;
    table.post(who, "gets a service account's token", (&format!("{SHOP}{TOKEN}"), json!({"spec": {}})), Allowed).await;
    let ships = export::collection("acme:shop", "Ship");
    table.post(who, "uses a lost provider's API", (&ships, export::object("Ship", "cog")), Allowed).await;

    table.post(who, "creates a workspace below a live parent", (below, workspace("a", None)), Allowed).await;
    table.post(who, "creates one of a built-in type by name", (below, of_type("b", "universal")), Allowed).await;
    let types = format!("{SHOP}{TYPES}");
    table.post(who, "defines a type that extends a built-in one", (&types, workspace_type("lab")), Allowed).await;
    table.post(who, "creates a workspace of that type", (below, of_type("c", "lab")), Allowed).await;
    table.post(who, "renames a workspace", (&format!("{below}/a/move"), json!({"name": "d"})), Allowed).await;
    let order = json!({"parent": "root:depot"});
    table.post(who, "moves it to another live parent", (&format!("{below}/d/move"), order), Allowed).await;
    table.request(who, "deletes a workspace", (Method::DELETE, &format!("{below}/b"), Bytes::new()), Allowed).await;

    let lost = &format!("{ACME}{CHILDREN}");
    table.get(who, "reads in a lost workspace", &format!("{ACME}{MAPS}"), Lost).await;
    table.get(who, "lists the children of a lost workspace", lost, Expired).await;
    table.post(who, "creates a workspace below a lost parent", (lost, workspace("e", None)), Expired).await;
    table.post(who, "uses a type of a lost workspace", (below, of_type("f", "project")), Expired).await;
    let bindings = format!("{DEPOT}{BINDINGS}");
    table.post(who, "binds an export of a lost workspace", (&bindings, export::binding("ships")), Expired).await;
    table.get(who, "asks for the home workspace", &format!("{ROOT}{CHILDREN}/~"), Expired).await;
    Ok(())
}

async fn providers(table: &mut Table, us: &Access, depot: &str) -> Result<()> {
    use Expected::{Allowed, Expired};
    let (who, tenant) = (&Actor::new("provider", us, "provider")?, &Actor::new("tenant", us, "tenant")?);
    let name = "v1.boats.sea.example.com";
    let schema = json!({"metadata": {"name": name}, "spec": {
        "group": "sea.example.com", "scope": "Namespaced", "names": {"plural": "boats", "kind": "Boat"},
        "versions": [{"name": "v1", "served": true, "storage": true, "schema": {"type": "object"}}],
    }});
    let schemas = format!("{DEPOT}{APIS}/apiresourceschemas");
    table.post(who, "stores a schema in a live workspace", (&schemas, schema), Allowed).await;
    let boats = json!({"metadata": {"name": "boats"}, "spec": {"latestResourceSchemas": [name]}});
    table.post(who, "exports it", (&format!("{DEPOT}{APIS}/apiexports"), boats), Allowed).await;
    let mut binding = export::binding("boats");
    binding["spec"]["reference"]["export"]["path"] = "root:depot".into();
    table.post(tenant, "binds that export", (&format!("{SHOP}{BINDINGS}"), binding), Allowed).await;
    let boats = export::collection("acme:shop", "Boat");
    table.post(tenant, "uses it", (&boats, export::object("Boat", "yawl")), Allowed).await;
    let content = |provider: &str, name: &str| {
        format!("/services/apiexport/{provider}/{name}/clusters/*/apis/sea.example.com/v1/{name}")
    };
    table.get(who, "serves its consumers", &content(depot, "boats"), Allowed).await;
    table.get(who, "serves an export of a lost workspace", &content("root", "ships"), Expired).await;
    Ok(())
}

async fn administrators(table: &mut Table, federation: &Federation, us: &Access) -> Result<()> {
    use Expected::{Allowed, Expired, Lost};
    let (scraper, reader) = (Actor::new("monitoring", us, "scraper")?, Actor::new("monitoring", us, "reader")?);
    table.get(&scraper, "reads metrics in the group system:monitoring", "/metrics", Allowed).await;
    table.get(&reader, "reads metrics by a binding in root", "/metrics", Expired).await;
    let who = &Actor { name: "administrator", client: Client::new(us.clone())? };
    let lost = &format!("{ACME}{CHILDREN}");
    table.get(who, "lists the children of a lost workspace", lost, Allowed).await;
    table.post(who, "creates a workspace below a lost parent", (lost, workspace("g", None)), Allowed).await;
    table.get(who, "reads Shards", &format!("{ROOT}/apis/core.kcp.io/v1alpha1/shards"), Allowed).await;
    table.get(who, "reads in a lost workspace", &format!("{ROOT}{MAPS}"), Lost).await;
    let line = "--socket us-1/admin.sock backup workspace root:acme:g --to g.backup";
    table.command(federation, "backs up a live workspace", "hanse", line)?;
    let line = "--socket us-1/admin.sock restore workspace --from g.backup --to root:acme:again";
    table.command(federation, "restores it below a lost parent", "hanse", line)?;
    Ok(())
}

/// `ap` joins through `us`. It can never reach `eu`, which owns `acme` on the path to `shop`.
async fn new_region(table: &mut Table, federation: &mut Federation) -> Result<()> {
    use Expected::Allowed;
    let config: toml::Table = fs::read_to_string(federation.path().join("us-1/hansed.toml"))?.parse()?;
    let id = config.get("federation").and_then(toml::Value::as_str).context("a federation")?;
    let line = format!("authority --root-dir pki --federation {id} --region ap --out ap.pem");
    table.command(federation, "signs the authority of a new region", "hansed", &line)?;
    let line = "--socket us-1/admin.sock token create --new-region ap";
    let token = table.command(federation, "creates its token", "hanse", line)?;
    let (api, peers) = (federation.spare_address()?, federation.spare_address()?);
    let place = format!("--name ap-1 --data-dir ap-1 --api-listen {api} --peers-listen {peers}");
    table.command(federation, "lets it join", "hansed", &format!("join --token {token} --authority ap.pem {place}"))?;
    federation.start("ap-1")?;

    let ca = certificates(&fs::read(federation.path().join("ap-1/api-ca.crt"))?)?;
    let ap = Access { ca, ..federation.access("ap-1")? };
    let (scraper, who) = (&Actor::new("monitoring", &ap, "scraper")?, &Actor::new("tenant", &ap, "tenant")?);
    table.get(scraper, "finds the new region ready", "/readyz", Allowed).await;
    table.get(scraper, "reads its metrics", "/metrics", Allowed).await;
    table.get(who, "follows a path through a lost workspace there", &format!("{SHOP}{MAPS}/a"), Allowed).await;
    let below = format!("{SHOP}{CHILDREN}");
    table.post(who, "creates a workspace in the new region", (&below, workspace("far", Some("ap"))), Allowed).await;
    table.post(who, "creates one below that", (&format!("{SHOP}:far{CHILDREN}"), workspace("h", None)), Allowed).await;
    let at_us = &Actor::new("tenant", &federation.access("us-1")?, "tenant")?;
    table.get(at_us, "reaches it through the old region", &format!("{SHOP}:far:h{MAPS}"), Allowed).await;
    Ok(())
}

#[test]
#[ignore = "slow: waits for the age limit of copies, and for a region to join"]
fn with_the_founder_gone_for_good_only_what_lives_there_or_rests_on_its_grants_is_refused() -> Result<()> {
    let runtime = runtime()?;
    let mut federation = runtime.block_on(start())?;
    let (us, mut table) = (federation.access("us-1")?, Table::default());
    let (at_eu, at_us) = (federation.client("eu-1")?, federation.client("us-1")?);
    let depot = runtime.block_on(furnish(&at_eu, &at_us))?;
    let reader = Actor::new("monitoring", &us, "reader")?;
    runtime.block_on(eventually("the grant in root holds in us", &reader.client, "/metrics", |_| true))?;

    federation.kill("eu-1")?;
    until("the copy of eu expires", || Ok(runtime.block_on(reader.client.get("/metrics"))?.status == 503))?;

    runtime.block_on(tenants(&mut table, &us))?;
    runtime.block_on(providers(&mut table, &us, &depot))?;
    runtime.block_on(administrators(&mut table, &federation, &us))?;
    let joined = runtime.block_on(new_region(&mut table, &mut federation));
    ensure!(table.wrong.is_empty(), "{} wrong rows:\n{}", table.wrong.len(), table.wrong.join("\n"));
    joined?;
    ensure!(federation.panics()?.is_empty(), "{:?}", federation.panics()?);
    federation.stop()
}
