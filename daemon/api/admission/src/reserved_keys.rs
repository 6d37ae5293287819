//! The labels and annotations in kcp's domains that a server reads or writes, and the users allowed to set them.
//!
//! Every other key belongs to users, even in `kcp.io`, because kcp's own tools use that domain. List here every key
//! that this server starts to use; `tests/tidy.rs` checks for missing ones.

use hanse_schema::export::conversion::PRESERVED;

use hanse_api_authn::user::User;
use hanse_api_kinds::logical_cluster::BYTES_MAX;

/// Whether the user is forbidden to change a label or annotation. Callers skip this check for `system:masters`.
pub fn is_reserved(user: &User, key: &str) -> bool {
    if key == BYTES_MAX || is_among(key, &OF_ADMINISTRATORS) {
        return !user.is_administrator();
    }
    is_among(key, &OF_HANSE) || is_among(key, &OF_KCP)
}

/// Whether the key is in one of kcp's domains, and means something to a server.
pub fn is_system_key(key: &str) -> bool {
    [&OF_HANSE[..], &OF_KCP, &OF_ADMINISTRATORS, &OPEN].iter().any(|keys| is_among(key, keys))
        || key.split_once('/').is_some_and(|(domain, _)| domain == PRESERVED)
}

/// An entry that ends with `/` matches all keys of its domain.
fn is_among(key: &str, entries: &[&str]) -> bool {
    entries.iter().any(|entry| if entry.ends_with('/') { key.starts_with(entry) } else { key == *entry })
}

/// Keys that only this server sets.
const OF_HANSE: [&str; 10] = [
    "core.kcp.io/shard",
    "core.kcp.io/shard-representation",
    "initializer.internal.kcp.io/",
    "internal.tenancy.kcp.io/cluster",
    "internal.tenancy.kcp.io/shard",
    "internal.tenancy.kcp.io/type",
    "internal.tenancy.kcp.io/type-cluster",
    "tenancy.kcp.io/phase",
    "tenancy.kcp.io/workspace",
    "terminator.internal.kcp.io/",
];
/// Further keys that kcp's server reads or writes (its `pkg`, `config/helpers` and `sdk/apis`). kcp's clients trust them.
const OF_KCP: [&str; 22] = [
    "apis.kcp.io/bound-crd",
    "apis.kcp.io/identity",
    "apis.kcp.io/schema-cluster",
    "apis.kcp.io/schema-name",
    "apis.kcp.io/schema-storage",
    "bootstrap.kcp.io/battery",
    "bootstrap.kcp.io/create-only",
    "cache.kcp.io/original-resource-UID",
    "cache.kcp.io/original-resource-version",
    "cache.kcp.io/resource-kind",
    "cache.kcp.io/resource-scope",
    "crd.kcp.io/partial-metadata",
    "experimental.authorization.kcp.io/original-groups",
    "experimental.authorization.kcp.io/original-username",
    "experimental.tenancy.kcp.io/default-api-binding-lifecycle",
    "experimental.tenancy.kcp.io/mount",
    "internal.apis.kcp.io/resource-bindings",
    "internal.kcp.io/migrating",
    "internal.kcp.io/replicate",
    "internal.kcp.io/validate-name",
    "kcp.io/shard",
    "shardpaths.kcp.io/rejected",
];
/// Keys that administrators may set, and no tenant.
const OF_ADMINISTRATORS: [&str; 4] = [
    "core.kcp.io/inactive",
    "core.kcp.io/max-total-objects",
    "experimental.core.kcp.io/unschedulable",
    "internal.kcp.io/inactive",
];
/// Keys that users may send. The server overwrites them, checks them elsewhere, or treats them as the user's setting.
const OPEN: [&str; 11] = [
    "apiexports.apis.kcp.io/skip-endpointslice",
    "apis.v1alpha2.kcp.io/",
    "authorization.kcp.io/required-groups",
    "claimed.internal.apis.kcp.io/",
    "experimental.quota.kcp.io/cluster-scoped",
    "experimental.tenancy.kcp.io/is-mount",
    "experimental.tenancy.kcp.io/owner",
    "extra.apis.kcp.io/",
    "internal.apis.kcp.io/export",
    "kcp.io/cluster",
    "kcp.io/path",
];
