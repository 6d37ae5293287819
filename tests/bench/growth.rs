//! Measures whether one more object costs more among many: the daemon's CPU, with its background work, among 100, 1,000
//! and 10,000 of the same kind in one workspace.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::fs;
use std::io::Write;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use futures_util::future::try_join_all;
use hanse_tests::client::{Access, Client};
use hanse_tests::export::{BINDINGS, binding, collection, export, schema};
use hanse_tests::federation::Federation;
use serde_json::{Value, json};

use crate::ratio;

const SIZES: [usize; 3] = [100, 1_000, 10_000];
/// The last so many objects up to each size are measured, one at a time.
const SAMPLES: usize = 50;
/// The others are created so many at a time.
const LANES: usize = 8;
/// The background work is done when the daemon uses less than this many nanoseconds in a [`PAUSE`].
const QUIET_NS: u64 = 4_000_000;
const PAUSE: Duration = Duration::from_millis(200);
const PATIENCE: Duration = Duration::from_secs(300);
const DAEMON: &str = "local-1";

/// A row of the table.
#[derive(Clone, Copy)]
enum Row {
    RoleBinding,
    Export,
    Binding,
    Definition,
    FirstRequest,
    Access,
}

/// The daemon of one row, and its users.
struct Rig {
    federation: Federation,
    admin: Client,
    /// Administers the workspace `root:tenant`.
    tenant: Client,
    /// May enter three workspaces.
    visitor: Client,
}

pub(crate) async fn growth() -> Result<()> {
    println!("{:<32}{}  last/first", "server CPU in ms, among", SIZES.map(|size| format!("{size:>9}")).concat());
    for (title, row) in [
        ("ClusterRoleBinding, by a tenant", Row::RoleBinding),
        ("APIExport with its schema", Row::Export),
        ("APIBinding", Row::Binding),
        ("CustomResourceDefinition", Row::Definition),
        ("first request for its kind", Row::FirstRequest),
        ("/access/workspaces", Row::Access),
    ] {
        let (rig, mut costs, mut done) = (Rig::start().await?, [0.0; 3], 0);
        for (cost, size) in costs.iter_mut().zip(SIZES) {
            *cost = rig.measure(row, done, size).await.with_context(|| format!("{title} among {size}"))?;
            done = size;
        }
        println!("{title:<32}{}{:>12.1}", costs.map(|cost| format!("{cost:>9.2}")).concat(), costs[2] / costs[0]);
    }
    Ok(())
}

impl Rig {
    async fn start() -> Result<Self> {
        let federation = Federation::up("local", 1)?;
        let access = federation.access(DAEMON)?;
        let mut tokens = fs::OpenOptions::new().append(true).open(federation.path().join("pki/tokens.csv"))?;
        tokens.write_all(b"token-of-the-tenant,tenant,,staff\ntoken-of-the-visitor,visitor,,staff\n")?;
        let user = |name: &str| Client::new(Access { token: Some(format!("token-of-the-{name}")), ..access.clone() });
        let (tenant, visitor) = (user("tenant")?, user("visitor")?);
        let (admin, start) = (Client::new(access)?, Instant::now());
        workspace(&admin, "tenant").await?;
        grant(&admin, "tenant", "tenant", "cluster-admin").await?;
        while !tenant.get("/clusters/root:tenant/api/v1/namespaces").await?.status.is_success() {
            ensure!(start.elapsed() < PATIENCE, "the token file is not read again");
            tokio::time::sleep(PAUSE).await;
        }
        Ok(Self { federation, admin, tenant, visitor })
    }

    /// Grows a row from `done` objects to `size`. Returns the milliseconds of one request at that size.
    async fn measure(&self, row: Row, done: usize, size: usize) -> Result<f64> {
        try_join_all((done..done + LANES).map(async |first| {
            for number in (first..size).step_by(LANES) {
                self.prepare(row, number).await?;
                if number < size - SAMPLES && !matches!(row, Row::FirstRequest | Row::Access) {
                    self.request(row, number).await?;
                }
            }
            anyhow::Ok(())
        }))
        .await?;
        if matches!(row, Row::Access) {
            // Any user's first request indexes the bindings that were written since the last, once for all users.
            self.request(row, 0).await?;
        }
        let before = self.quiet().await?;
        for number in size - SAMPLES..size {
            self.request(row, number).await?;
        }
        Ok(ratio(used(&before, &self.quiet().await?), SAMPLES * 1_000_000))
    }

    /// Creates what the request with this number needs.
    async fn prepare(&self, row: Row, number: usize) -> Result<()> {
        match row {
            Row::Binding => self.request(Row::Export, number).await?,
            Row::FirstRequest => self.request(Row::Definition, number).await?,
            Row::Access => {
                let name = format!("w{number}");
                workspace(&self.admin, &name).await?;
                if number < 3 {
                    grant(&self.admin, &name, "visitor", "cluster-admin").await?;
                }
            }
            Row::RoleBinding | Row::Export | Row::Definition => {}
        }
        Ok(())
    }

    /// What a row measures.
    async fn request(&self, row: Row, number: usize) -> Result<()> {
        let (admin, name, kind) = (&self.admin, format!("n{number}"), format!("Kind{number}"));
        match row {
            Row::RoleBinding => grant(&self.tenant, "tenant", &name, "view").await?,
            Row::Export => {
                let schemas = [schema(admin, &kind, &["port"]).await?];
                export(admin, &name, &schemas, &Value::Null).await?;
            }
            Row::Binding => {
                let made = admin.post(&format!("/clusters/root:tenant{BINDINGS}"), &binding(&name)).await?.ok()?;
                ensure!(made["status"]["phase"] == "Bound", "{made}");
            }
            Row::Definition => {
                let path = "/clusters/root:tenant/apis/apiextensions.k8s.io/v1/customresourcedefinitions";
                admin.post(path, &definition(&kind)).await?.ok()?;
            }
            Row::FirstRequest => {
                admin.get(&collection("tenant", &kind)).await?.ok()?;
            }
            Row::Access => {
                let open = self.visitor.get("/access/workspaces").await?.ok()?.to_string();
                ensure!(open.contains("w2"), "{open}");
            }
        }
        Ok(())
    }

    /// Waits until the daemon's background work is done, and returns its [`Rig::cpu`].
    async fn quiet(&self) -> Result<BTreeMap<OsString, u64>> {
        let start = Instant::now();
        loop {
            let before = self.cpu()?;
            tokio::time::sleep(PAUSE).await;
            let after = self.cpu()?;
            if used(&before, &after) < QUIET_NS {
                return Ok(after);
            }
            ensure!(start.elapsed() < PATIENCE, "the daemon stays busy");
        }
    }

    /// The nanoseconds that each thread of the daemon has run. The clock ticks of [`Federation::cpu`] are too coarse for
    /// so few requests.
    fn cpu(&self) -> Result<BTreeMap<OsString, u64>> {
        let threads = fs::read_dir(format!("/proc/{}/task", self.federation.pid(DAEMON)?.as_raw_nonzero()))?;
        let read = |thread: fs::DirEntry| {
            let times = fs::read_to_string(thread.path().join("schedstat")).ok()?;
            Some((thread.file_name(), times.split(' ').next()?.parse::<u64>().ok()?))
        };
        let all: BTreeMap<OsString, u64> = threads.flatten().filter_map(read).collect();
        ensure!(!all.is_empty(), "this part needs a kernel with /proc/PID/schedstat");
        Ok(all)
    }
}

fn used(before: &BTreeMap<OsString, u64>, after: &BTreeMap<OsString, u64>) -> u64 {
    after.iter().map(|(thread, run)| run.saturating_sub(before.get(thread).copied().unwrap_or(0))).sum()
}

async fn workspace(client: &Client, name: &str) -> Result<()> {
    let path = "/clusters/root/apis/tenancy.kcp.io/v1alpha1/workspaces";
    client.post(path, &json!({"metadata": {"name": name}})).await?.ok()?;
    Ok(())
}

async fn grant(client: &Client, workspace: &str, user: &str, role: &str) -> Result<()> {
    let path = format!("/clusters/root:{workspace}/apis/rbac.authorization.k8s.io/v1/clusterrolebindings");
    let binding = json!({
        "metadata": {"name": user}, "subjects": [{"kind": "User", "name": user}],
        "roleRef": {"kind": "ClusterRole", "name": role},
    });
    client.post(&path, &binding).await?.ok()?;
    Ok(())
}

/// A small definition, so that the cost of its schema does not hide that of the others.
fn definition(kind: &str) -> Value {
    let plural = format!("{}s", kind.to_lowercase());
    let version =
        json!({"name": "v1", "served": true, "storage": true, "schema": {"openAPIV3Schema": {"type": "object"}}});
    json!({
        "metadata": {"name": format!("{plural}.sea.example.com")},
        "spec": {
            "group": "sea.example.com", "scope": "Namespaced", "names": {"plural": plural, "kind": kind},
            "versions": [version],
        },
    })
}
