//! Writes the status of each mounted cluster into its ClusterMount and its Workspace. The runner runs it on the group's
//! leader. Requests do not depend on it.
//!
//! The parent's home writes the ClusterMount. After a move the Workspace can have another home, which then follows the
//! published copy of the ClusterMount.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use futures_util::{StreamExt, stream};
use hanse_base::clock::Clock;
use hanse_base::id::ClusterId;
use hanse_base::net::BoxFuture;
use hanse_base::random::Random;
use hanse_runner::reconciler::{ReconcileError, Reconciler, ReconcilerName};
use hanse_runner::wake::{Changes, Wake};
use hanse_schema::time::unix_ms;
use hanse_schema::value::{items, text};
use hanse_store::key::Key;
use hanse_store::state::State;
use hanse_store::transit::Transit;
use hanse_store::txn::{Operation, Outcome, Precondition, Txn};
use hanse_store::workspace::{PHASE_LABEL, WORKSPACES};
use hanse_tunnel::message::TEXT_CHARS_MAX;
use serde_json::{Value, json};

use super::by_url;
use super::egress_checks::EgressChecks;
use super::object::{self, Agent, Mount, READY_CONDITION, reference, time};
use super::presence::Presence;
use super::tunnels::Tunnels;
use hanse_api_egress::Egress;
use hanse_api_http::federation::Federation;
use hanse_api_kinds::crds::CrdCache;
use hanse_api_kinds::stored_object::{draft, parsed, set_label};
use hanse_api_publication::copy;
use hanse_api_publication::excerpt::{MOUNTS, scope};

/// The least time between two steps, and the polling interval for agents that are not connected to this daemon.
const INTERVAL: Duration = Duration::from_secs(2);
/// `lastContact` of a connected agent is written this often.
const CONTACT_INTERVAL_MS: u64 = 60_000;
const AT_ONCE_MAX: usize = 64;
/// The phase of a ClusterMount whose object does not exist.
pub(crate) const NOT_FOUND: &str = "Unknown";

/// Writes the status of mounts.
///
/// Commits and the tunnels of this daemon wake it. Other daemons do not announce their tunnels, so it polls them while
/// an agent is not connected here.
pub struct MountReconciler {
    tunnels: Arc<Tunnels>,
    federation: Arc<dyn Federation>,
    clock: Arc<dyn Clock>,
    random: Arc<dyn Random>,
    /// Its own, with only the kinds that mounts name.
    crds: CrdCache,
    checks: EgressChecks,
    /// The mounts that were not ready in the last step.
    failing: BTreeSet<Key>,
}

/// The result of comparing every mount with its agent.
#[derive(Default)]
struct Plan {
    txns: Vec<Txn>,
    /// The next step must follow without an event.
    polls: bool,
}

impl MountReconciler {
    /// Creates the reconciler for one term.
    #[must_use]
    pub fn new(
        tunnels: Arc<Tunnels>,
        federation: Arc<dyn Federation>,
        clock: Arc<dyn Clock>,
        random: Arc<dyn Random>,
        egress: Arc<dyn Egress>,
    ) -> Self {
        let checks = EgressChecks::new(egress);
        Self { tunnels, federation, clock, random, crds: CrdCache::default(), checks, failing: BTreeSet::new() }
    }

    async fn step(&mut self) -> Result<Wake, ReconcileError> {
        let home = Arc::clone(self.federation.local());
        let state = home.read_local();
        let seen = state.revision();
        let mounts = scope(MOUNTS, None);
        let has_mounts = state.list(&mounts, None).any(|(key, _)| state.cluster(&key.cluster()).is_some());
        let tunnel_changed = self.tunnels.changed();
        let Plan { mut txns, mut polls } = self.plan(&state).await;
        txns.extend(rows_apart(&state, self.clock.wall_ms()));
        let copy = |checks: &mut _| by_url::copies(&state, &self.crds, checks, &*self.random, self.clock.wall_ms());
        let (mut copies, has_objects) = copy(&mut self.checks);
        if self.checks.round().await {
            // The round may have left some URLs to the next step.
            polls = true;
            (copies, _) = copy(&mut self.checks);
        }
        txns.extend(copies);
        drop(state);
        let outcomes: Vec<_> =
            stream::iter(txns).map(|txn| home.submit(txn)).buffer_unordered(AT_ONCE_MAX).collect().await;
        let is_refused = outcomes.iter().any(|outcome| matches!(outcome, Ok(Outcome::Refused(_))));
        outcomes.into_iter().try_for_each(|outcome| outcome.map(drop))?;
        if !has_mounts && !has_objects {
            let scopes = vec![mounts, scope(&copy::stored_as(MOUNTS), None), Transit::scope(), scope(WORKSPACES, None)];
            let (timeout, changes) = (is_refused.then_some(INTERVAL), Some(Changes::In(scopes, seen)));
            return Ok(Wake { pause: INTERVAL, timeout, changes, signal: None });
        }
        // A refusal needs no retry: the commit that broke the precondition wakes the next step.
        // Half the interval, so that `lastContact` is never older than one and a half.
        let timeout = if polls { INTERVAL } else { Duration::from_millis(CONTACT_INTERVAL_MS / 2) };
        Ok(Wake {
            pause: INTERVAL,
            timeout: Some(timeout),
            changes: Some(Changes::Any(seen)),
            signal: Some(tunnel_changed),
        })
    }

    /// A mount must fail in two steps before its status changes, so an agent that reconnects at once causes no write.
    async fn plan(&mut self, state: &State) -> Plan {
        let mut by_agent = BTreeMap::<_, Vec<_>>::new();
        for (key, stored) in state.list(&scope(MOUNTS, None), None) {
            if state.cluster(&key.cluster()).is_none() {
                continue;
            }
            let Some(mount) = parsed(&stored.bytes()).ok().filter(|mount| !by_url::is_copy(mount)) else { continue };
            let agent = (key.cluster(), text(&mount["spec"]["agent"]).to_owned());
            by_agent.entry(agent).or_default().push((key.clone(), stored.revision(), mount));
        }
        let failed = std::mem::take(&mut self.failing);
        let (tunnels, federation) = (&*self.tunnels, &*self.federation);
        let presences = stream::iter(by_agent).map(|((cluster, name), mounts)| async move {
            let Some(agent) = Agent::get(state, &cluster, &name) else { return (Presence::default(), false, mounts) };
            let is_remote = tunnels.up(&agent.id).is_empty();
            (Presence::of(tunnels, federation, &agent).await, is_remote, mounts)
        });
        let mut presences = presences.buffer_unordered(AT_ONCE_MAX);
        let mut plan = Plan::default();
        while let Some((presence, is_remote, mounts)) = presences.next().await {
            plan.polls |= is_remote;
            for (key, revision, mount) in mounts {
                let Ok(id) = ClusterId::new(text(&mount["spec"]["cluster"])) else { continue };
                let time_ms = self.clock.wall_ms();
                let status = status(state, &key, &id, &mount["status"], &presence, time_ms);
                if status["phase"] != "Ready" && self.failing.insert(key.clone()) && !failed.contains(&key) {
                    plan.polls = true;
                    continue;
                }
                let operations = operations(state, &key, &id, mount, status, time_ms);
                if !operations.is_empty() {
                    plan.txns.push(Txn { time_ms, preconditions: vec![Precondition::At(key, revision)], operations });
                }
            }
        }
        plan
    }
}

impl Reconciler for MountReconciler {
    const NAME: ReconcilerName = ReconcilerName::Mounts;

    fn reconcile(&mut self) -> BoxFuture<'_, Result<Wake, ReconcileError>> {
        Box::pin(self.step())
    }
}

/// Updates the mounted Workspaces at home here whose parent is not, from the status of their ClusterMounts.
fn rows_apart(state: &State, time_ms: u64) -> Vec<Txn> {
    let copies = scope(&copy::stored_as(MOUNTS), None);
    let original = |key: &Key| {
        let parent = ClusterId::new(copy::original(key).1).ok().filter(|parent| state.cluster(parent).is_none())?;
        Key::new(MOUNTS, &parent, "", key.name()).ok()
    };
    let keys: BTreeSet<Key> = state.list(&copies, None).filter_map(|(key, _)| original(key)).collect();
    let update = |key: &Key| {
        let mount = object::get(state, MOUNTS, &key.cluster(), key.name())?;
        let id = ClusterId::new(text(&mount["spec"]["cluster"])).ok()?;
        let status = mount.get("status").filter(|status| status["phase"].is_string())?;
        Some(Txn { time_ms, preconditions: Vec::new(), operations: vec![row(state, key, &id, status, time_ms)?] })
    };
    keys.iter().filter_map(update).collect()
}

/// Whether the workspace that a mount names refers back to it. Otherwise the mount neither reveals nor changes that
/// workspace.
fn is_mutual(state: &State, (key, id): (&Key, &ClusterId)) -> bool {
    reference(state, id).is_some_and(|(parent, name)| parent == key.cluster() && name == key.name())
}

fn status(state: &State, key: &Key, id: &ClusterId, old: &Value, presence: &Presence, now_ms: u64) -> Value {
    if !is_mutual(state, (key, id)) {
        return json!({"phase": "Connecting", "message": "no workspace here refers to it"});
    }
    let written_ms = unix_ms(&old["lastContact"]);
    let contact_ms = match presence.report {
        Some(_) => written_ms.filter(|ms| ms.abs_diff(now_ms) < CONTACT_INTERVAL_MS).or(Some(now_ms)),
        None => written_ms.max(presence.lost_ms.map(|ms| ms.min(now_ms))),
    };
    let health = presence.report.as_ref().map(|report| report.get(key.name()));
    let problem = match (Mount::of(state, id), health) {
        (Err(why), _) => Some(why),
        (Ok(mount), None) => Some(mount.agent.absence(contact_ms)),
        (Ok(_), Some(None)) => Some("its agent does not offer it: check the contexts of its kubeconfig".to_owned()),
        (Ok(_), Some(Some(health))) => health.problem.clone(),
    };
    let version = health.flatten().map(|health| &*health.version).filter(|version| !version.is_empty());
    let cut = |text: &str| text.chars().take(TEXT_CHARS_MAX).collect::<String>();
    let fields = [
        (
            "URL",
            state.region().zip(state.tree().path(id)).map(|(region, path)| format!("{}/clusters/{path}", region.url)),
        ),
        ("phase", Some(if problem.is_none() { "Ready" } else { "Connecting" }.to_owned())),
        ("message", problem.as_deref().map(cut)),
        ("version", version.or(old["version"].as_str()).map(cut)),
        ("lastContact", contact_ms.map(time)),
    ];
    fields.into_iter().filter_map(|(field, value)| Some((field, value?))).collect()
}

fn operations(
    state: &State,
    key: &Key,
    id: &ClusterId,
    mut mount: Value,
    status: Value,
    now_ms: u64,
) -> Vec<Operation> {
    if state.tree().get(id).is_some_and(|node| node.row.deleted) && items(&mount["metadata"]["finalizers"]).is_empty() {
        return vec![Operation::Delete(key.clone())];
    }
    let mut operations = Vec::from_iter(row(state, key, id, &status, now_ms));
    if mount["status"] != status {
        mount["status"] = status;
        operations.extend(draft(&mount).map(|draft| Operation::Put(key.clone(), draft)));
    }
    operations
}

/// Phase and condition of the Workspace, as kcp's pkg/reconciler/tenancy/workspacemounts sets them.
pub(crate) fn row(state: &State, key: &Key, id: &ClusterId, status: &Value, now_ms: u64) -> Option<Operation> {
    let row = &state.tree().get(id).filter(|_| state.cluster(id).is_some() && is_mutual(state, (key, id)))?.row;
    let mut workspace = parsed(&row.content.unpack()).ok()?;
    let phase = if status["phase"] == "Ready" { "Ready" } else { "Unavailable" };
    // An agent's messages have times, and would change the row again and again.
    let message = match by_url::is_marked(&workspace) {
        true => text(&status["message"]).to_owned(),
        false => format!("`kubectl describe clustermount {}` says why", key.name()),
    };
    let condition = condition(status, &message, &time(now_ms));
    let (old, mut conditions) =
        (text(&workspace["status"]["phase"]), items(&workspace["status"]["conditions"]).to_vec());
    let had = conditions.extract_if(.., |condition| condition["type"] == READY_CONDITION).last();
    if !["Ready", "Unavailable"].contains(&old)
        || old == phase
            && had.is_some_and(|had| ["status", "message"].iter().all(|field| had[field] == condition[field]))
    {
        return None;
    }
    conditions.push(condition);
    (workspace["status"]["phase"], workspace["status"]["conditions"]) = (phase.into(), conditions.into());
    set_label(&mut workspace, PHASE_LABEL, phase);
    Some(Operation::UpdateWorkspace {
        id: id.clone(),
        version: row.version,
        content: workspace.to_string().into(),
        deleting: false,
    })
}

/// The condition of a Workspace whose ClusterMount has this status.
pub(crate) fn condition(status: &Value, message: &str, now: &str) -> Value {
    if status["phase"] == "Ready" {
        return json!({"type": READY_CONDITION, "status": "True", "lastTransitionTime": now});
    }
    let reason = if status["phase"] == NOT_FOUND { "MountObjectNotFound" } else { "MountObjectNotReady" };
    json!({
        "type": READY_CONDITION, "status": "False", "lastTransitionTime": now, "severity": "Error", "reason": reason, "message": message,
    })
}
