//! Writes what is known of each mounted cluster into its ClusterMount and its Workspace. The leader of a group runs it. Requests
//! do not depend on it.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use futures_util::{StreamExt, stream};
use hanse_base::clock::Clock;
use hanse_base::id::ClusterId;
use hanse_schema::value::{items, text};
use hanse_store::key::Key;
use hanse_store::state::State;
use hanse_store::txn::{Operation, Precondition, Txn};
use hanse_store::workspace::PHASE_LABEL;
use hanse_tunnel::message::TEXT_CHARS_MAX;
use serde_json::{Value, json};

use super::object::{Agent, Mount, reference, time, unix_ms};
use super::presence::Presence;
use super::tunnels::Tunnels;
use hanse_api_http::federation::Federation;
use hanse_api_kinds::stored_object::{draft, parsed, set_label};
use hanse_api_publication::excerpt::{MOUNTS, scope};

const INTERVAL: Duration = Duration::from_secs(2);
/// `lastContact` of a connected agent is written this often.
const CONTACT_INTERVAL_MS: u64 = 60_000;
const AT_ONCE_MAX: usize = 64;
const CONDITION: &str = "WorkspaceMountReady";

/// The writer of the status of mounts.
pub struct Reconciler {
    pub tunnels: Arc<Tunnels>,
    pub federation: Arc<dyn Federation>,
    pub clock: Arc<dyn Clock>,
}

impl Reconciler {
    /// Runs until it is dropped. A group without mounts has no timer.
    pub async fn run(self) {
        let (home, mut failing) = (self.federation.local(), BTreeSet::new());
        loop {
            let (state, all) = (home.view(), scope(MOUNTS, None));
            let (is_empty, seen) = (state.list(&all, None).next().is_none(), state.revision());
            let txns = self.round(&state, &mut failing).await;
            drop(state);
            // What is refused is decided again in the next round.
            stream::iter(txns).for_each_concurrent(AT_ONCE_MAX, |txn| async { drop(home.submit(txn).await) }).await;
            if is_empty {
                drop(home.hub().subscribe(all, seen).next().await);
            }
            tokio::time::sleep(INTERVAL).await;
        }
    }

    /// A mount must fail in two rounds before it says so: an agent that connects again at once changes nothing.
    async fn round(&self, state: &State, failing: &mut BTreeSet<Key>) -> Vec<Txn> {
        let mut by_agent = BTreeMap::<_, Vec<_>>::new();
        for (key, stored) in state.list(&scope(MOUNTS, None), None) {
            let Ok(mount) = parsed(&stored.bytes()) else { continue };
            let agent = (key.cluster(), text(&mount["spec"]["agent"]).to_owned());
            by_agent.entry(agent).or_default().push((key.clone(), stored.revision(), mount));
        }
        let asked = stream::iter(by_agent).map(|((cluster, name), mounts)| async move {
            let Some(agent) = Agent::get(state, &cluster, &name) else { return (Presence::default(), mounts) };
            (Presence::of(&self.tunnels, &*self.federation, &agent).await, mounts)
        });
        let (mut answers, failed, mut txns) =
            (asked.buffer_unordered(AT_ONCE_MAX), std::mem::take(failing), Vec::new());
        while let Some((presence, mounts)) = answers.next().await {
            for (key, revision, mount) in mounts {
                let Ok(id) = ClusterId::new(text(&mount["spec"]["cluster"])) else { continue };
                let time_ms = self.clock.wall_ms();
                let status = status(state, (&key, &id), &mount["status"], &presence, time_ms);
                if status["phase"] != "Ready" && failing.insert(key.clone()) && !failed.contains(&key) {
                    continue;
                }
                let operations = operations(state, (&key, &id), mount, status, time_ms);
                if !operations.is_empty() {
                    txns.push(Txn { time_ms, preconditions: vec![Precondition::At(key, revision)], operations });
                }
            }
        }
        txns
    }
}

/// Whether the workspace that a mount names refers to it. Otherwise the mount learns nothing of it, and changes nothing.
fn is_mutual(state: &State, (key, id): (&Key, &ClusterId)) -> bool {
    reference(state, id).is_some_and(|(parent, name)| parent == key.cluster() && name == key.name())
}

fn status(state: &State, (key, id): (&Key, &ClusterId), old: &Value, presence: &Presence, now_ms: u64) -> Value {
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
    (key, id): (&Key, &ClusterId),
    mut mount: Value,
    status: Value,
    now_ms: u64,
) -> Vec<Operation> {
    if state.tree().get(id).is_some_and(|node| node.row.deleted) && items(&mount["metadata"]["finalizers"]).is_empty() {
        return vec![Operation::Delete(key.clone())];
    }
    let mut operations = Vec::from_iter(row(state, (key, id), &status, now_ms));
    if mount["status"] != status {
        mount["status"] = status;
        operations.extend(draft(&mount).map(|draft| Operation::Put(key.clone(), draft)));
    }
    operations
}

/// Phase and condition of the Workspace, as kcp's pkg/reconciler/tenancy/workspacemounts sets them.
fn row(state: &State, (key, id): (&Key, &ClusterId), status: &Value, now_ms: u64) -> Option<Operation> {
    let row = &state.tree().get(id).filter(|_| state.cluster(id).is_some() && is_mutual(state, (key, id)))?.row;
    let mut workspace = parsed(&row.content).ok()?;
    let mut condition = json!({"type": CONDITION, "status": "True", "lastTransitionTime": time(now_ms)});
    let phase = if status["phase"] == "Ready" { "Ready" } else { "Unavailable" };
    if phase != "Ready" {
        (condition["status"], condition["severity"]) = ("False".into(), "Error".into());
        condition["reason"] = "MountObjectNotReady".into();
        condition["message"] = format!("`kubectl describe clustermount {}` says why", key.name()).into();
    }
    let (old, mut conditions) =
        (text(&workspace["status"]["phase"]), items(&workspace["status"]["conditions"]).to_vec());
    let had = conditions.extract_if(.., |condition| condition["type"] == CONDITION).last();
    if !["Ready", "Unavailable"].contains(&old)
        || old == phase && had.is_some_and(|had| had["status"] == condition["status"])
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
