//! Under a memory cap, four tenants do random things in two regions: no daemon ends, and a quiet tenant is never refused.
//!
//! `HANSE_RANDOM_SECONDS` is the duration, and sets the cap to 600 MB. Without it the tenants work for a minute under a cap
//! that they reach in that time. `HANSE_RANDOM_SEED` changes their choices.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use futures_util::future::try_join_all;
use hanse_tests::client::{Access, Answer, Client};
use hanse_tests::federation::Federation;
use hanse_tests::tenant;
use http::Method;
use serde_json::{Value, json};

use crate::identity::until;
use crate::memory_cap::noise;
use crate::{configmap, runtime, workspace};

const REGIONS: [&str; 2] = ["eu", "us"];
const DAEMONS: [&str; 2] = ["eu-1", "us-1"];
const MAPS: &str = "/api/v1/namespaces/default/configmaps";
const ROLES: &str = "/apis/rbac.authorization.k8s.io/v1/clusterroles";
const CHILDREN: &str = "/apis/tenancy.kcp.io/v1alpha1/workspaces";
const SIZES: [usize; 8] = [16, 1_000, 7_000, 30_000, 200_000, 900_000, 900_000, 900_000];
const ANNOTATION_BYTES_MAX: usize = 200_000;
/// The names that a tenant uses for its objects, its children that move, and its other children.
const OBJECT_NAMES: usize = 400;
const MOVING_NAMES: usize = 3;
const CHILD_NAMES: usize = 60;
const REQUEST_MAX: Duration = Duration::from_secs(120);

/// The number of responses by action and status code.
type Counts = RefCell<BTreeMap<(&'static str, u16), u64>>;

#[test]
#[ignore = "slow: fills the memory of two daemons"]
fn random_tenants_end_no_daemon_and_a_quiet_one_is_never_refused() -> Result<()> {
    let number = |name: &str| std::env::var(name).ok().map(|text| text.parse::<u64>()).transpose();
    let (seconds, seed) = (number("HANSE_RANDOM_SECONDS")?, number("HANSE_RANDOM_SEED")?.unwrap_or(1));
    let mut federation = Federation::up("eu,us", 1)?;
    federation.stop()?;
    // The cap counts a stack of 16 MiB for each worker thread. The heap must be the same with any number of cores.
    let stacks = (std::thread::available_parallelism()?.get().clamp(2, 8) as u64 - 2) << 24;
    for name in DAEMONS {
        federation.start_within(name, stacks + if seconds.is_some() { 600_000_000 } else { 400_000_000 })?;
    }

    let counts = Counts::default();
    let ran = runtime()?.block_on(async {
        try_join_all(DAEMONS.map(|name| federation.ready(name))).await?;
        let quiet = Tenant::create(&federation, "quiet", 0, seed).await?;
        let mut tenants = Vec::new();
        for number in 0..4 {
            tenants
                .push(Tenant::create(&federation, &format!("t{number}"), number % 2, seed * 4 + number as u64).await?);
        }

        let end = Instant::now() + Duration::from_secs(seconds.unwrap_or(60));
        // On a slow machine the tenants need longer to reach their shares.
        let has_refused = || counts.borrow().keys().any(|(_, code)| *code == 507);
        let goes_on = || Instant::now() < end + if has_refused() { Duration::ZERO } else { Duration::from_secs(600) };
        let busy = try_join_all(tenants.iter_mut().map(|tenant| tenant.act_randomly(&counts, &goes_on)));
        tokio::try_join!(busy, quiet.work_quietly(&federation, &goes_on))?;
        ensure!(has_refused(), "no tenant has reached its share");
        Ok(())
    });

    for ((action, code), count) in counts.borrow().iter() {
        println!("{action}: {count} times {code}");
    }
    ran.with_context(|| DAEMONS.map(|name| federation.log(name)).join("\n\n"))?;
    ensure!(federation.panics()?.is_empty(), "a daemon has panicked");
    Ok(())
}

/// The owner of a workspace below `root`.
struct Tenant {
    base: String,
    /// One for each of [`DAEMONS`].
    clients: Vec<Client>,
    /// A service account has no rights in the children of its workspace, so an administrator fills and moves them.
    administrator: Client,
    random: u64,
}

impl Tenant {
    async fn create(federation: &Federation, name: &str, region: usize, seed: u64) -> Result<Self> {
        let token = tenant::create(&federation.access(DAEMONS[region])?, name).await?.token;
        let (base, mut clients) = (format!("/clusters/root:{name}"), Vec::new());
        for daemon in DAEMONS {
            let client = Client::new(Access { token: token.clone(), ..federation.access(daemon)? })?;
            let maps = format!("{base}{MAPS}");
            until("each region knows the tenant", async || Ok(client.get(&maps).await?.status.is_success())).await?;
            clients.push(client.with_timeout(REQUEST_MAX));
        }

        let administrator = federation.client(DAEMONS[region])?.with_timeout(REQUEST_MAX);
        for number in 0..MOVING_NAMES {
            administrator.post(&format!("{base}{CHILDREN}"), &workspace(&format!("m{number}"), None)).await?.ok()?;
        }
        Ok(Self { base, clients, administrator, random: (seed + 1).wrapping_mul(0x9e37_79b9_7f4a_7c15) })
    }

    fn below(&mut self, bound: usize) -> usize {
        self.random ^= self.random << 13;
        self.random ^= self.random >> 7;
        self.random ^= self.random << 17;
        usize::try_from((self.random >> 32) % bound as u64).unwrap_or(0)
    }

    /// Text of any size. Every second one is the start of a text that all tenants use.
    fn text(&mut self, bytes_max: usize) -> String {
        let seed = if self.below(2) == 0 { 0 } else { self.below(1 << 30) };
        noise(seed, SIZES[self.below(SIZES.len())].min(bytes_max))
    }

    async fn act_randomly(&mut self, counts: &Counts, goes_on: &impl Fn() -> bool) -> Result<()> {
        while goes_on() {
            let (action, answer) = self.act().await.with_context(|| format!("the tenant {}", self.base))?;
            let code = answer.status.as_u16();
            ensure!(![400, 405, 415, 422, 500].contains(&code), "{action}: {}", answer.json());
            *counts.borrow_mut().entry((action, code)).or_default() += 1;
        }
        Ok(())
    }

    async fn act(&mut self) -> Result<(&'static str, Answer)> {
        let (base, client) = (self.base.clone(), self.below(DAEMONS.len()));
        let (object, child) = (format!("c{}", self.below(OBJECT_NAMES)), format!("w{}", self.below(CHILD_NAMES)));
        let moving = format!("{base}:m{}", self.below(MOVING_NAMES));
        Ok(match self.below(100) {
            0..50 => {
                let map = configmap(&object, &self.text(usize::MAX));
                ("write an object", store(&self.clients[client], &format!("{base}{MAPS}"), &map).await?)
            }
            50..58 => ("delete an object", self.clients[client].delete(&format!("{base}{MAPS}/{object}")).await?),
            58..62 => {
                let rule = json!({"verbs": ["get"], "apiGroups": [""], "resources": ["secrets"], "resourceNames": [self.text(usize::MAX)]});
                let role = json!({"metadata": {"name": child}, "rules": [rule]});
                ("write a role", store(&self.clients[client], &format!("{base}{ROLES}"), &role).await?)
            }
            62..82 => {
                let annotations = json!({"example.org/text": self.text(ANNOTATION_BYTES_MAX)});
                let annotated = json!({"metadata": {"name": child, "annotations": annotations}});
                ("annotate a workspace", store(&self.clients[client], &format!("{base}{CHILDREN}"), &annotated).await?)
            }
            82..87 => ("delete a workspace", self.clients[client].delete(&format!("{base}{CHILDREN}/{child}")).await?),
            87..97 => {
                let map = configmap(&format!("c{}", self.below(8)), &self.text(usize::MAX));
                ("write into a child", store(&self.administrator, &format!("{moving}{MAPS}"), &map).await?)
            }
            _ => (
                "move a child",
                self.administrator.post(&format!("{moving}/move"), &json!({"region": REGIONS[client]})).await?,
            ),
        })
    }

    /// Writes and deletes an object and a workspace in each region, without a retry, and watches the daemons' memory.
    async fn work_quietly(&self, federation: &Federation, goes_on: &impl Fn() -> bool) -> Result<()> {
        let (maps, children) = (format!("{}{MAPS}", self.base), format!("{}{CHILDREN}", self.base));
        let (mut rounds, mut peaks) = (0, [0; 2]);
        let mut ticks = tokio::time::interval(Duration::from_secs(1));
        while goes_on() {
            ticks.tick().await;
            let (at, name) = (rounds % DAEMONS.len(), format!("q{rounds}"));
            let (client, quietly) =
                (&self.clients[at], |what: &str| format!("the quiet tenant {what} in round {rounds}"));
            client.post(&maps, &configmap(&name, &noise(rounds, 1_000))).await?.ok().context(quietly("creates"))?;
            store(client, &maps, &configmap(&name, &noise(rounds, 20_000))).await?.ok().context(quietly("updates"))?;
            client.delete(&format!("{maps}/{name}")).await?.ok().context(quietly("deletes"))?;
            if rounds % 5 == 0 {
                client
                    .post(&children, &workspace(&name, Some(REGIONS[at])))
                    .await?
                    .ok()
                    .context(quietly("adds a child"))?;
                client.delete(&format!("{children}/{name}")).await?.ok().context(quietly("deletes a child"))?;
            }

            for (peak, daemon) in peaks.iter_mut().zip(DAEMONS) {
                *peak = federation.resident(daemon)?.max(*peak);
            }
            rounds += 1;
        }
        let [eu, us] = peaks.map(|bytes| bytes >> 20);
        println!("the quiet tenant: {rounds} rounds, no refusal; peak resident memory: eu {eu} MiB, us {us} MiB");
        Ok(())
    }
}

/// Updates an object, or creates it if it does not exist.
async fn store(client: &Client, collection: &str, object: &Value) -> Result<Answer> {
    let path = format!("{collection}/{}", object["metadata"]["name"].as_str().context("a name")?);
    let answer =
        client.request(Method::PATCH, &path, "application/merge-patch+json", object.to_string().into()).await?;
    if answer.status.as_u16() == 404 { client.post(collection, object).await } else { Ok(answer) }
}
