//! Reads ClusterMounts and ClusterAgents from local objects or their published copies.

use hanse_base::id::{ClusterId, RegionName};
use hanse_schema::time::{Moment, Precision, unix_ms};
use hanse_schema::value::{items, text};
use hanse_store::state::State;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use sha2::{Digest, Sha256};

use hanse_api_http::federation::locate::look;
use hanse_api_http::request::ClusterText;
use hanse_api_publication::copy::Origin;
use hanse_api_publication::excerpt::{AGENTS, MOUNTS};

/// The `apiVersion` of ClusterMounts and ClusterAgents.
pub const API_VERSION: &str = "mounts.hanse.dev/v1alpha1";
/// The condition of a mounted Workspace that says whether its cluster answers.
pub const READY_CONDITION: &str = "WorkspaceMountReady";
/// Annotation of a new mounted Workspace: the user who administers it in place of its creator.
pub const OWNER_ANNOTATION: &str = "mounts.hanse.dev/owner";

/// The name of the ClusterMount that a Workspace refers to.
pub fn referred(workspace: &Value) -> Option<&str> {
    let reference = &workspace["spec"]["mount"]["ref"];
    (reference["apiVersion"] == API_VERSION && reference["kind"] == "ClusterMount").then(|| text(&reference["name"]))
}

/// The parent and name of a workspace's ClusterMount. Every request calls this, so it avoids parsing the rows of
/// ordinary workspaces.
pub fn reference(state: &State, cluster: &ClusterId) -> Option<(ClusterId, String)> {
    let node = state.may_be_mount(cluster).then(|| state.tree().get(cluster))??;
    let workspace: Value = serde_json::from_slice(&node.row.content.unpack()).ok()?;
    let name = if crate::by_url::is_marked(&workspace) { cluster.as_str() } else { referred(&workspace)? };
    Some((node.parent.clone()?, name.to_owned()))
}

/// Whether the text is the path of a mounted cluster.
pub fn is_mounted(state: &State, text: &ClusterText) -> bool {
    text.as_str().contains(':') && look(state, text).is_some_and(|located| reference(state, &located.cluster).is_some())
}

/// A ClusterMount, with the agent that serves it.
pub struct Mount {
    /// The name of the ClusterMount, in the parent of the mounted workspace.
    pub name: String,
    /// The ClusterAgent that `spec.agent` names.
    pub agent: Agent,
    /// The ClusterMount's `status.lastContact`, in milliseconds since the epoch.
    pub last_contact_ms: Option<u64>,
}

impl Mount {
    /// The mount of a workspace. Each must refer to the other, because any user who may create a workspace can write a
    /// reference.
    ///
    /// # Errors
    /// A message that names the missing workspace, ClusterMount or agent.
    pub fn of(state: &State, cluster: &ClusterId) -> Result<Self, String> {
        let (parent, name) = reference(state, cluster).ok_or("its workspace does not exist")?;
        let object = get(state, MOUNTS, &parent, &name).filter(|mount| mount["spec"]["cluster"] == cluster.as_str());
        let object = object.ok_or_else(|| {
            format!("its parent has no ClusterMount {name} for this workspace: move it back, or delete it and restart the agent")
        })?;
        let agent = text(&object["spec"]["agent"]);
        let agent = Agent::get(state, &parent, agent)
            .ok_or_else(|| format!("its agent {agent} was removed: `hanse agent invite {agent}` lets it join again"))?;
        Ok(Self { name, agent, last_contact_ms: unix_ms(&object["status"]["lastContact"]) })
    }
}

/// The identity of a joined agent. An agent that rejoins under the same name has a different key.
#[derive(Debug, Clone, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize)]
pub struct AgentId {
    /// The logical cluster that holds the ClusterAgent.
    pub cluster: ClusterId,
    /// The name of the ClusterAgent.
    pub name: String,
    /// The ClusterAgent's `status.keyHash`; empty until the agent has joined.
    pub key_hash: String,
}

/// A ClusterAgent.
pub struct Agent {
    /// The identity under which its tunnels are held.
    pub id: AgentId,
    /// The valid names in `spec.regions`: the regions that the agent connects to.
    pub regions: Vec<RegionName>,
    /// The ClusterAgent as this region holds it.
    pub object: Value,
}

impl Agent {
    /// Reads a ClusterAgent from the local state; `None` if this region holds none of that name.
    pub fn get(state: &State, cluster: &ClusterId, name: &str) -> Option<Self> {
        let object = get(state, AGENTS, cluster, name)?;
        let key_hash = text(&object["status"]["keyHash"]).to_owned();
        let regions =
            items(&object["spec"]["regions"]).iter().filter_map(|name| RegionName::new(text(name)).ok()).collect();
        Some(Self { id: AgentId { cluster: cluster.clone(), name: name.to_owned(), key_hash }, regions, object })
    }

    /// Whether `secret` matches the agent's invitation, and the invitation has not expired.
    pub fn is_invited_by(&self, secret: &str, now_ms: u64) -> bool {
        let spec = &self.object["spec"];
        spec["tokenHash"] == format!("{:x}", Sha256::digest(secret)) && unix_ms(&spec["tokenExpires"]) > Some(now_ms)
    }

    /// This group's region, if the agent may connect to it.
    pub fn local_region(&self, state: &State) -> Option<&RegionName> {
        self.regions.iter().find(|region| region.as_str() == state.group().as_str())
    }

    /// The message for the agent's clusters while no daemon holds its tunnel.
    pub fn absence(&self, last_contact_ms: Option<u64>) -> String {
        let since = last_contact_ms
            .map_or_else(|| "has not connected yet".to_owned(), |ms| format!("was last heard at {}", time(ms)));
        let regions = self.regions.iter().map(RegionName::as_str).collect::<Vec<_>>().join(" or ");
        format!(
            "its agent {:?} {since}: check that `hanse agent` runs, and that it reaches region {regions}",
            self.id.name
        )
    }
}

/// Reads a ClusterMount or a ClusterAgent.
pub fn get(state: &State, resource: &str, cluster: &ClusterId, name: &str) -> Option<Value> {
    serde_json::from_slice(&state.get(&Origin::of(state, cluster).key(resource, name)?)?.bytes()).ok()
}

pub(super) fn time(unix_ms: u64) -> String {
    Moment::from_unix_ms(unix_ms).format(Precision::Seconds)
}
