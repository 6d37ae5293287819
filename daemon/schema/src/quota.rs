//! kcp's quota for a whole workspace: a ResourceQuota that counts in all namespaces, and cluster-scoped objects too.

use serde_json::Value;

use crate::metadata;

/// The annotation that asks for it.
pub const CLUSTER_SCOPED: &str = "experimental.quota.kcp.io/cluster-scoped";
/// The only namespace in which the annotation takes effect.
pub const ADMIN_NAMESPACE: &str = "admin";

/// Whether the annotation is true, as Go's `strconv.ParseBool` reads it.
#[must_use]
pub fn is_annotated(quota: &Value) -> bool {
    matches!(metadata::annotation(quota, CLUSTER_SCOPED), Some("1" | "t" | "T" | "true" | "True" | "TRUE"))
}

/// Whether a quota of this namespace counts in the whole workspace.
#[must_use]
pub fn is_cluster_scoped(namespace: &str, quota: &Value) -> bool {
    namespace == ADMIN_NAMESPACE && is_annotated(quota)
}
