//! Under a memory cap, tenants fill a region in every way: each is refused, no daemon of any region ends, a quiet tenant
//! goes on, and deleting frees the room.
//!
//! `HANSE_MEMORY_CAP` is the cap in bytes. Without it the cap is 300 MB on two cores, only the first way fills it, and a
//! small budget ends the others, which would take a debug build many minutes.

use std::cell::Cell;
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use bytes::Bytes;
use futures_util::future::try_join_all;
use hanse_tests::client::{Access, Client};
use hanse_tests::federation::Federation;
use hanse_tests::tenant;
use http::Method;
use serde_json::{Value, json};

use crate::identity::until;
use crate::{WORKSPACES, configmap, eventually, runtime};

const DAEMONS: [&str; 2] = ["eu-1", "us-1"];
const REFUSALS: [u16; 4] = [403, 413, 429, 507];
const MAPS: &str = "/api/v1/namespaces/default/configmaps";
const SCHEMAS: &str = "/apis/apis.kcp.io/v1alpha1/apiresourceschemas";
const EXPORTS: &str = "/apis/apis.kcp.io/v1alpha1/apiexports";
const CRDS: &str = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions";
const ROLES: &str = "/apis/rbac.authorization.k8s.io/v1/clusterroles";
const CHILDREN: &str = "/apis/tenancy.kcp.io/v1alpha1/workspaces";
const LARGE: usize = 900_000;

/// The objects of one step, each with its collection.
type Step = fn(usize) -> Vec<(&'static str, Value)>;

/// The ways to fill by stored data: a name, the steps at a time, and the step.
const STORED: [(&str, usize, Step); 10] = [
    ("large-objects", 1, |n| vec![(MAPS, configmap(&format!("m{n}"), &noise(n, LARGE)))]),
    ("tiny-objects", 32, |n| vec![(MAPS, configmap(&format!("m{n}"), ""))]),
    ("schemas", 1, |n| vec![(SCHEMAS, schema(n))]),
    ("exported-schemas", 1, |n| vec![(SCHEMAS, schema(n)), (EXPORTS, export(n, n))]),
    ("exports", 1, |n| (n == 0).then(|| (SCHEMAS, schema(0))).into_iter().chain([(EXPORTS, export(n, 0))]).collect()),
    ("crds", 1, |n| vec![(CRDS, crd(n))]),
    ("dense-crds", 1, |n| vec![(CRDS, dense_crd(n))]),
    ("roles", 1, |n| vec![(ROLES, role(n))]),
    ("children", 8, |n| vec![(CHILDREN, child(n, 0))]),
    ("annotated-children", 2, |n| vec![(CHILDREN, child(n, 100_000))]),
];

#[test]
#[ignore = "slow: fills the memory of two daemons"]
fn tenants_that_fill_the_memory_are_refused_and_end_no_daemon() -> Result<()> {
    let given = std::env::var("HANSE_MEMORY_CAP").ok().map(|cap| cap.parse::<u64>()).transpose()?;
    let mut federation = Federation::up("eu,us", 1)?;
    federation.stop()?;
    // The cap counts a stack of 16 MiB for each worker thread. The heap must be the same with any number of cores.
    let workers = std::thread::available_parallelism()?.get().clamp(2, 8) as u64;
    for name in DAEMONS {
        federation.start_within(name, given.unwrap_or(300_000_000 + ((workers - 2) << 24)))?;
    }
    runtime()?.block_on(async {
        try_join_all(DAEMONS.map(|name| federation.ready(name))).await?;
        let is_short = given.is_none();
        let quiet = Tenant::create(&federation, "quiet", false).await?;
        for (way, width, step) in STORED {
            let tenant = Tenant::create(&federation, way, is_short && way != STORED[0].0).await?;
            let mut made = Vec::new();
            observe(&federation, &quiet, way, tenant.fill(width, step, &mut made)).await?;
            tenant.use_kinds(&made).await.with_context(|| format!("using {way}"))?;
            let logs = || DAEMONS.map(|name| federation.log(name)).join("\n");
            tenant.empty(&made).await.with_context(|| format!("deleting {way}\n{}", logs()))?;
            if !is_short {
                // Each way must begin with all the room, or it shows little.
                recovered(&federation).await.with_context(|| format!("after {way}\n{}", logs()))?;
            }
        }
        let tenant = Tenant::create(&federation, "reader", false).await?;
        for number in 0..8 {
            tenant.writes(&configmap(&format!("m{number}"), &noise(number, LARGE))).await?;
        }
        for (way, query) in [("stalled-watches", "?watch=1"), ("unread-lists", "")] {
            for (daemon, access) in DAEMONS.iter().zip(&tenant.access) {
                let (way, path) = (format!("{way} at {daemon}"), tenant.path(&format!("{MAPS}{query}")));
                Box::pin(observe(&federation, &quiet, &way, stall(access, &path, &quiet))).await?;
                let client = Client::new(access.clone())?;
                until("reading works again", async || Ok(client.watch(&path).await.is_ok())).await?;
            }
        }
        observe(&federation, &quiet, "wide-bodies", tenant.send_wide()).await?;
        tenant.writes(&configmap("last", &noise(0, LARGE))).await
    })?;
    ensure!(federation.panics()?.is_empty(), "a daemon has panicked");
    Ok(())
}

/// Waits until no daemon sees a region that is short of memory.
async fn recovered(federation: &Federation) -> Result<()> {
    for name in DAEMONS {
        let client = federation.client(name)?;
        until("all memory is ample again", async || {
            let shards = client.get("/clusters/root/apis/core.kcp.io/v1alpha1/shards").await?.ok()?;
            Ok(!shards.to_string().contains("ShortOfMemory"))
        })
        .await?;
    }
    Ok(())
}

/// Runs one way to its refusal while the quiet tenant works, and prints the outcome.
async fn observe(
    federation: &Federation,
    quiet: &Tenant,
    way: &str,
    fill: impl Future<Output = Result<(u16, usize)>>,
) -> Result<()> {
    let (is_done, mut peaks) = (Cell::new(false), [0_u64; 2]);
    let filling = async {
        let refusal = fill.await;
        is_done.set(true);
        refusal
    };
    let working = async {
        loop {
            let is_last = is_done.get();
            for (peak, name) in peaks.iter_mut().zip(DAEMONS) {
                *peak = federation.resident(name)?.max(*peak);
            }
            quiet.works("meanwhile").await.context("the quiet tenant")?;
            if is_last {
                return anyhow::Ok(());
            }
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
    };
    let outcome = tokio::try_join!(filling, working);
    let logs = || DAEMONS.map(|name| federation.log(name)).join("\n");
    let ((code, count), ()) = outcome.with_context(|| format!("{way}\n{}", logs()))?;
    println!("{way}: {code} after {count}; peak memory: eu {} MiB, us {} MiB", peaks[0] >> 20, peaks[1] >> 20);
    ensure!(REFUSALS.contains(&code), "{way} has ended with {code}");
    Ok(())
}

/// Repeats a GET and reads no response, until one is refused. Returns the refusal's code, and the number of responses.
async fn stall(access: &Access, path: &str, quiet: &Tenant) -> Result<(u16, usize)> {
    let mut unread = Vec::new();
    for _ in 0..100 {
        // A connection has at most 250 streams.
        let client = Client::new(access.clone())?;
        for _ in 0..200 {
            let sent = client.send(Method::GET, path, "", Bytes::new());
            let response = tokio::time::timeout(Duration::from_secs(30), sent).await??;
            if !response.status().is_success() {
                quiet.works("beside").await.context("the quiet tenant")?;
                return Ok((response.status().as_u16(), unread.len()));
            }
            unread.push(response);
        }
    }
    bail!("{} unread responses, and no refusal", unread.len())
}

/// The owner of a workspace below `root`.
struct Tenant {
    base: String,
    /// One for each of [`DAEMONS`].
    access: [Access; 2],
    clients: [Client; 2],
}

impl Tenant {
    async fn create(federation: &Federation, name: &str, has_small_budget: bool) -> Result<Self> {
        let near = tenant::create(&federation.access(DAEMONS[0])?, name).await?;
        let far = Access { token: near.token.clone(), ..federation.access(DAEMONS[1])? };
        if has_small_budget {
            let budgets = json!({"budget.hanse.dev/objects": "300", "budget.hanse.dev/bytes": "3Mi"});
            let patch = json!({"metadata": {"annotations": budgets}}).to_string();
            let (admin, path) = (federation.client(DAEMONS[0])?, format!("{WORKSPACES}/{name}"));
            admin.request(Method::PATCH, &path, "application/merge-patch+json", patch.into()).await?.ok()?;
        }
        let clients = [Client::new(near.clone())?, Client::new(far.clone())?];
        let tenant = Self { base: format!("/clusters/root:{name}"), access: [near, far], clients };
        eventually("us knows the workspace", &tenant.clients[1], &tenant.path(MAPS), |_| true).await?;
        Ok(tenant)
    }

    fn path(&self, below: &str) -> String {
        format!("{}{below}", self.base)
    }

    /// Creates, reads and deletes a small object through each daemon, without a retry.
    async fn works(&self, name: &str) -> Result<()> {
        let path = self.path(&format!("{MAPS}/{name}"));
        for client in &self.clients {
            client.post(&self.path(MAPS), &configmap(name, "small")).await?.ok()?;
            client.get(&path).await?.ok()?;
            client.delete(&path).await?.ok()?;
        }
        Ok(())
    }

    /// Waits until a ConfigMap is accepted.
    async fn writes(&self, object: &Value) -> Result<()> {
        let path = self.path(MAPS);
        until("writing works", async || Ok(self.clients[0].post(&path, object).await?.status.is_success())).await
    }

    /// Takes steps until one is refused. Returns the refusal's code and the number of objects, whose paths go to `made`.
    async fn fill(&self, width: usize, step: Step, made: &mut Vec<String>) -> Result<(u16, usize)> {
        for first in (0..2_000_000).step_by(width) {
            let steps = try_join_all((first..first + width).map(|number| self.create_all(step(number)))).await?;
            let refusal = steps.iter().find_map(|(_, refusal)| *refusal);
            made.extend(steps.into_iter().flat_map(|(paths, _)| paths));
            if let Some(code) = refusal {
                ensure!(!made.is_empty(), "the first object got {code}");
                return Ok((code, made.len()));
            }
        }
        bail!("{} objects, and no refusal", made.len())
    }

    /// Returns the paths of the objects that were created, and the code that refused the next.
    async fn create_all(&self, objects: Vec<(&'static str, Value)>) -> Result<(Vec<String>, Option<u16>)> {
        let mut paths = Vec::new();
        for (collection, object) in objects {
            let answer = self.clients[0].post(&self.path(collection), &object).await?;
            if REFUSALS.contains(&answer.status.as_u16()) {
                return Ok((paths, Some(answer.status.as_u16())));
            }
            answer.ok()?;
            let name = object["metadata"]["name"].as_str().context("a name")?;
            paths.push(self.path(&format!("{collection}/{name}")));
        }
        Ok((paths, None))
    }

    /// Reads discovery, and lists the kind of each CRD among the objects.
    async fn use_kinds(&self, made: &[String]) -> Result<()> {
        self.clients[0].get(&self.path("/apis")).await?.ok()?;
        let start = self.path(&format!("{CRDS}/"));
        for (plural, group) in made.iter().filter_map(|path| path.strip_prefix(&start)?.split_once('.')) {
            self.clients[0].get(&self.path(&format!("/apis/{group}/v1/{plural}"))).await?.ok()?;
        }
        Ok(())
    }

    /// Deletes the objects, and waits until a large one is accepted again.
    async fn empty(&self, made: &[String]) -> Result<()> {
        for some in made.rchunks(8) {
            for answer in try_join_all(some.iter().map(|path| self.clients[0].delete(path))).await? {
                answer.ok()?;
            }
        }
        self.writes(&configmap("again", &noise(0, LARGE))).await?;
        self.clients[0].delete(&self.path(&format!("{MAPS}/again"))).await?.ok().map(drop)
    }

    /// Sends bodies of many tiny keys at once, through both daemons. Returns the last refusal's code, and the number of
    /// bodies that were accepted.
    async fn send_wide(&self) -> Result<(u16, usize)> {
        let (path, mut codes) = (self.path(&format!("{MAPS}?dryRun=All")), Vec::<u16>::new());
        for (keys, at_once) in [(10_000, 32), (90_000, 4)] {
            let data: Value = (0..keys).map(|key: u32| (format!("{key:x}"), "")).collect();
            let object = json!({"metadata": {"name": "wide"}, "data": data});
            let sent = self.clients.iter().cycle().take(at_once).map(|client| client.post(&path, &object));
            codes.extend(try_join_all(sent).await?.iter().map(|answer| answer.status.as_u16()));
        }
        ensure!(codes.iter().all(|code| *code == 201 || REFUSALS.contains(code)), "{codes:?}");
        let refusal = codes.iter().rfind(|code| **code != 201).context("no wide body was refused")?;
        Ok((*refusal, codes.iter().filter(|code| **code == 201).count()))
    }
}

/// Text that shares nothing with that of another seed, so that the store keeps all of it.
pub(crate) fn noise(seed: usize, bytes: usize) -> String {
    let mut state = (seed as u64 + 1).wrapping_mul(0x9e37_79b9_7f4a_7c15);
    let word = |_| {
        state ^= state << 13;
        state ^= state >> 7;
        state ^= state << 17;
        format!("{state:016x}")
    };
    (0..bytes / 16).map(word).collect()
}

fn definition(name: &str, number: usize, schema: &Value) -> Value {
    let (plural, kind) = (format!("a{number}s"), format!("A{number}"));
    let names =
        json!({"plural": plural, "singular": format!("a{number}"), "kind": kind, "listKind": format!("{kind}List")});
    let version = json!({"name": "v1", "served": true, "storage": true, "schema": schema});
    let spec = json!({"group": "example.org", "scope": "Cluster", "names": names, "versions": [version]});
    json!({"metadata": {"name": name}, "spec": spec})
}

fn schema(number: usize) -> Value {
    let schema = json!({"type": "object", "description": noise(number, LARGE)});
    definition(&format!("v1.a{number}s.example.org"), number, &schema)
}

fn crd(number: usize) -> Value {
    let schema = json!({"openAPIV3Schema": {"type": "object", "description": noise(number, LARGE)}});
    definition(&format!("a{number}s.example.org"), number, &schema)
}

/// Its many small properties take about ten times their JSON when they are compiled.
fn dense_crd(number: usize) -> Value {
    let properties: Value =
        (0..2_500).map(|key: u32| (format!("p{number}x{key}"), json!({"type": "string"}))).collect();
    let schema = json!({"openAPIV3Schema": {"type": "object", "properties": properties}});
    definition(&format!("a{number}s.example.org"), number, &schema)
}

fn export(number: usize, schema: usize) -> Value {
    let spec = json!({"latestResourceSchemas": [format!("v1.a{schema}s.example.org")]});
    json!({"metadata": {"name": format!("e{number}")}, "spec": spec})
}

fn role(number: usize) -> Value {
    let rule =
        json!({"apiGroups": [""], "resources": ["secrets"], "verbs": ["get"], "resourceNames": [noise(number, LARGE)]});
    json!({"metadata": {"name": format!("r{number}")}, "rules": [rule]})
}

fn child(number: usize, bytes: usize) -> Value {
    json!({"metadata": {"name": format!("c{number}"), "annotations": {"example.org/text": noise(number, bytes)}}})
}
