//! The annotation of an APIExport that names its clusters. Every region has a copy, and so has every binding.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use serde_json::Value;

/// The annotation's key. Daemons publish all annotations of its domain.
pub const PLAN: &str = "extra.apis.kcp.io/hanse-delivery";

/// The provider's side of a delivery. It grants nothing in a cluster: that takes the consent of the cluster's owner.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Plan {
    /// The clusters, by the names among which a binding chooses.
    pub clusters: BTreeMap<String, Destination>,
    /// The names of the clusters that were taken out as lost. Nothing waits for their agents.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub lost: BTreeSet<String>,
    /// The resources that consumers write, as `<plural>.<group>`.
    pub orders: Vec<String>,
    /// The resources that the operator makes, and that consumers only read.
    pub products: Vec<String>,
    /// The API groups whose requests pass through to the cluster.
    pub actions: Vec<String>,
    /// The resources that are asked of the cluster and never stored, such as pods. Only an export of workloads has any.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub asked: Vec<String>,
    /// The resource whose objects yield a kubeconfig, and appear as mounted workspaces.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub mounts: Option<String>,
}

/// One cluster of a [`Plan`].
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Destination {
    /// The id of the mounted workspace. It stays through renames, and passes to no other cluster.
    pub mount: String,
    /// The regions whose new bindings get this cluster. Empty: those that no other cluster names.
    pub regions: Vec<String>,
    /// Its version of Kubernetes at the last publication. Only an export of workloads has it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub version: Option<String>,
}

impl Plan {
    /// Reads the plan of an export or a binding. `None` if there is none, or it is malformed.
    #[must_use]
    pub fn of(object: &Value) -> Option<Self> {
        serde_json::from_str(crate::annotation(object, PLAN)?).ok()
    }

    /// The clusters for a binding that names none, the best first.
    pub fn default_clusters<'a>(&'a self, region: &'a str) -> impl Iterator<Item = &'a str> {
        let named = self.clusters.iter().filter(move |(_, cluster)| cluster.regions.iter().any(|own| own == region));
        let any = self.clusters.iter().filter(|(_, cluster)| cluster.regions.is_empty());
        named.chain(any).map(|(name, _)| name.as_str())
    }

    /// Whether the orders are Kubernetes' own workload kinds.
    #[must_use]
    pub fn has_workloads(&self) -> bool {
        !self.asked.is_empty()
    }

    /// Whether a resource, as `<plural>.<group>`, is asked of the cluster.
    #[must_use]
    pub fn asks_for(&self, resource: &str) -> bool {
        self.asked.iter().any(|own| own == resource)
    }

    /// Whether the provider has declared the cluster with this name lost.
    #[must_use]
    pub fn has_lost(&self, cluster: Option<&str>) -> bool {
        cluster.is_some_and(|cluster| self.lost.contains(cluster))
    }

    /// The names of the clusters, for a message.
    #[must_use]
    pub fn cluster_names(&self) -> String {
        self.clusters.keys().map(String::as_str).collect::<Vec<_>>().join(", ")
    }

    /// The ordered or produced resource with this plural, in any group.
    #[must_use]
    pub fn resource_named(&self, plural: &str) -> Option<&str> {
        let mut all = self.orders.iter().chain(&self.products).map(String::as_str);
        all.find(|resource| resource.split('.').next() == Some(plural))
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_region_gets_the_cluster_that_names_it_or_else_one_that_names_none() {
        let plan = |clusters: Value| {
            Plan::of(&json!({"metadata": {"annotations": {PLAN: json!({"clusters": clusters}).to_string()}}})).unwrap()
        };
        let both = plan(json!({"any": {}, "prod-us": {"regions": ["us", "ca"]}}));
        assert_eq!(Vec::from_iter(both.default_clusters("us")), ["prod-us", "any"]);
        assert_eq!(Vec::from_iter(both.default_clusters("eu")), ["any"]);
        assert_eq!(plan(json!({"prod-us": {"regions": ["us"]}})).default_clusters("eu").next(), None);
    }
}
