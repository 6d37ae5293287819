//! The annotations of an APIBinding whose objects are delivered.
//!
//! An agent must not conclude a deletion from an absence: a workspace that was restored from a backup lacks namespaces
//! that nobody deleted. So the binding records the namespaces that were delivered. A restore takes the record back
//! together with the namespaces. The daemon turns a recorded namespace that is gone into an explicit order.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use serde_json::Value;

/// The name of the binding's cluster in the export's plan. The consumer may set it.
pub const CLUSTER: &str = "compute.hanse.dev/cluster";
/// The beginning of the consumer's namespaces in that cluster. Only the agent sets it.
pub const PREFIX: &str = "compute.hanse.dev/prefix";
/// The [`Record`]. Only the agent sets it. A binding that is being deleted stays until the agent has emptied it.
pub const RECORD: &str = "compute.hanse.dev/namespaces";
/// The [`Leaving`] of a binding that moves to another cluster.
pub const LEAVING: &str = "compute.hanse.dev/leaving";
/// With the value `true`, the deletion of the binding deletes nothing in the cluster.
pub const KEEP: &str = "compute.hanse.dev/keep";
/// The name of a cluster. A move away from it may delete what exists only there. The consumer sets it, and the move's end
/// removes it.
pub const DISCARD: &str = "compute.hanse.dev/discard";
/// The condition of a binding that says whether its cluster answers.
pub const CLUSTER_REACHABLE: &str = "ClusterReachable";
/// The most namespaces that one binding delivers to.
pub const NAMESPACES_MAX: usize = 1_000;

/// The consumer's namespaces that have one in the cluster, each with the uid of that one. The uid keeps an order that
/// a restore has brought back from hitting a newer namespace of the same name.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Record {
    /// The logical cluster that it was written for. It does not count in a restored copy, which has another id.
    pub consumer: String,
    /// The namespaces that exist.
    pub delivered: BTreeMap<String, String>,
    /// The namespaces that the consumer has deleted, and that the agent has still to delete.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub deleted: BTreeMap<String, String>,
    /// The uids of the deleted bindings whose objects and namespaces this one has taken over.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub predecessors: BTreeSet<String>,
    /// For each namespace, hashes of the names of its workloads' inputs. One that stands here and is absent was deleted.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub inputs: BTreeMap<String, BTreeSet<String>>,
}

impl Record {
    /// The record of a binding in the logical cluster `consumer`.
    #[must_use]
    pub fn of(binding: &Value, consumer: &str) -> Option<Self> {
        let record: Self = serde_json::from_str(crate::annotation(binding, RECORD)?).ok()?;
        (record.consumer == consumer).then_some(record)
    }

    /// Whether the binding has no namespace in its cluster.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.delivered.is_empty() && self.deleted.is_empty()
    }
}

/// The cluster that a binding has had before, while its copies still run there.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct Leaving {
    /// Its name in the plan.
    pub cluster: String,
    /// The binding's record of that cluster.
    pub record: Record,
    /// Whether the new cluster is ready. This orders the deletion of the old namespaces.
    pub is_released: bool,
    /// The Services and Ingresses that had an outside address there, as `<plural>/<namespace>/<name>`. The release waits until
    /// the new cluster has given each one.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub addressed: BTreeSet<String>,
    /// What the old cluster's agent has found only there, after the release. It deletes nothing without [`DISCARD`].
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub leftovers: Vec<String>,
}

impl Leaving {
    /// Reads the annotation of a binding.
    #[must_use]
    pub fn any(binding: &Value) -> Option<Self> {
        serde_json::from_str(crate::annotation(binding, LEAVING)?).ok()
    }
}

/// Whether a move away from a cluster may delete what exists only there.
#[must_use]
pub fn discards(binding: &Value, cluster: &str) -> bool {
    crate::annotation(binding, DISCARD) == Some(cluster)
}

/// Whether the provider has declared a binding's cluster lost.
#[must_use]
pub fn is_lost(binding: &Value) -> bool {
    crate::plan::Plan::of(binding).is_some_and(|plan| plan.has_lost(crate::annotation(binding, CLUSTER)))
}

/// Whether everything in the cluster stays when the binding goes.
#[must_use]
pub fn keeps(binding: &Value) -> bool {
    crate::annotation(binding, KEEP) == Some("true")
}
