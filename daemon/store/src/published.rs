//! The resources of tenants that other regions copy. Their bytes count against the budget for published bytes.
//! Replicas must agree on that count, so a change of [`OF_ALL`] or [`OF_PROVIDERS`] needs a new [format](crate::format).

/// The storage name of ClusterRoleBindings.
pub const CLUSTER_ROLE_BINDINGS: &str = "clusterrolebindings.rbac.authorization.k8s.io";
/// The storage name of ClusterRoles.
pub const CLUSTER_ROLES: &str = "clusterroles.rbac.authorization.k8s.io";
/// The storage name of APIExports. They make a logical cluster a provider.
pub const EXPORTS: &str = "apiexports.apis.kcp.io";
/// The storage name of APIResourceSchemas.
pub const SCHEMAS: &str = "apiresourceschemas.apis.kcp.io";
/// The storage name of APIConversions.
pub const CONVERSIONS: &str = "apiconversions.apis.kcp.io";
/// The storage name of ClusterAgents.
pub const AGENTS: &str = "clusteragents.mounts.hanse.dev";
/// The storage name of ClusterMounts.
pub const MOUNTS: &str = "clustermounts.mounts.hanse.dev";
/// The storage name of WorkspaceAuthenticationConfigurations.
pub const AUTHENTICATIONS: &str = "workspaceauthenticationconfigurations.tenancy.kcp.io";
/// The storage name of WorkspaceTypes.
pub const WORKSPACE_TYPES: &str = "workspacetypes.tenancy.kcp.io";
/// The storage name of ServiceAccounts.
pub const SERVICE_ACCOUNTS: &str = "serviceaccounts";
/// The storage name of FederationUsers.
pub const USERS: &str = "federationusers.authentication.hanse.dev";
/// The storage name of FederationIssuers.
pub const ISSUERS: &str = "federationissuers.authentication.hanse.dev";
/// The storage name of ClusterCachedResourceEndpointSlices.
pub const CACHE_SLICES: &str = "clustercachedresourceendpointslices.cache.kcp.io";
/// The resource of the objects that cached resources publish. Each cache has a namespace. No URL names this resource.
pub const CACHE_ENTRIES: &str = "cached/entries";
/// The resource of the headers of complete caches. It sorts after [`CACHE_ENTRIES`], so a list sends the entries first.
pub const CACHE_HEADERS: &str = "cached/headers";

/// The resources that only `root` publishes. They are no tenant's, and have limits of their own.
pub const PEOPLE: [&str; 2] = [ISSUERS, USERS];
/// The resources that every logical cluster publishes.
pub const OF_ALL: [&str; 11] = [
    CACHE_ENTRIES,
    CACHE_HEADERS,
    EXPORTS,
    CONVERSIONS,
    SCHEMAS,
    AGENTS,
    MOUNTS,
    CLUSTER_ROLE_BINDINGS,
    CLUSTER_ROLES,
    AUTHENTICATIONS,
    WORKSPACE_TYPES,
];
/// The resources that only logical clusters with an export publish.
pub const OF_PROVIDERS: [&str; 8] = [
    CACHE_SLICES,
    "mutatingadmissionpolicies.admissionregistration.k8s.io",
    "mutatingadmissionpolicybindings.admissionregistration.k8s.io",
    "mutatingwebhookconfigurations.admissionregistration.k8s.io",
    "validatingadmissionpolicies.admissionregistration.k8s.io",
    "validatingadmissionpolicybindings.admissionregistration.k8s.io",
    "validatingwebhookconfigurations.admissionregistration.k8s.io",
    SERVICE_ACCOUNTS,
];
