//! The roles and bindings that every logical cluster has without storing them.
//!
//! They grant the same permissions as in Kubernetes 1.36 and kcp (plugin/pkg/auth/authorizer/rbac/bootstrappolicy;
//! kcp's pkg/authorization/bootstrap and config/root). The roles `system:controller:*` are omitted because Hanse does
//! not run those controllers. Workload resources are included because a workspace can define such kinds.

mod components;

use std::collections::HashMap;
use std::sync::LazyLock;

use hanse_store::state::ROOT;
use serde_json::{Value, json};

use crate::role::{AGGREGATED, RoleBinding};
use crate::rule::{RBAC, Rule, TENANCY};
use hanse_api_authn::user::{AUTHENTICATED, KCP_ADMIN, MASTERS};

/// kcp's group with access to every logical cluster.
pub(crate) const CLUSTER_ADMINS: &str = "system:kcp:logical-cluster-admin";
const EXTERNAL_ADMINS: &str = "system:kcp:external-logical-cluster-admin";
const BOOTSTRAPPERS: &str = "system:kcp:tenancy:workspace-bootstrapper";
/// Groups with rights in all logical clusters. They need no required groups, and only their members may impersonate them.
pub const GLOBAL_GROUPS: [&str; 5] = [MASTERS, KCP_ADMIN, CLUSTER_ADMINS, EXTERNAL_ADMINS, BOOTSTRAPPERS];

pub(crate) const READ: &str = "get list watch";
pub(crate) const WRITE: &str = "create update patch delete deletecollection";
const AUTHORIZATION: &str = "authorization.k8s.io";
const CERTIFICATES: &str = "certificates.k8s.io";

/// The rules of a default ClusterRole.
pub fn role(name: &str) -> Option<&'static [Rule]> {
    ROLES.get(name).map(Vec::as_slice)
}

/// The names of the default ClusterRoles, in any order.
pub fn names() -> impl Iterator<Item = &'static str> {
    ROLES.keys().copied()
}

static ROLES: LazyLock<HashMap<&str, Vec<Rule>>> =
    LazyLock::new(|| [of_kubernetes(), components::roles(), of_kcp()].concat().into_iter().collect());

/// A default ClusterRole as an object with these rules. Its labels and its aggregation rule are upstream's.
pub fn object<'a>(name: &str, rules: impl IntoIterator<Item = &'a Rule>) -> Value {
    let label = |role: &str| format!("{RBAC}/aggregate-to-{role}");
    let mut role = json!({
        "kind": "ClusterRole", "apiVersion": format!("{RBAC}/v1"),
        "metadata": {"name": name, "labels": {"kubernetes.io/bootstrapping": "rbac-defaults"}},
        "rules": rules.into_iter().map(Rule::to_json).collect::<Value>(),
    });
    let rank = AGGREGATED.iter().position(|aggregated| *aggregated == name);
    if let Some(target) = name.strip_prefix("system:aggregate-to-").or_else(|| AGGREGATED.get(rank? + 1).copied()) {
        role["metadata"]["labels"][label(target)] = "true".into();
    }
    if rank.is_some() {
        role["aggregationRule"] = json!({"clusterRoleSelectors": [{"matchLabels": {label(name): "true"}}]});
    }
    role
}

/// All default ClusterRoles as objects, for the role aggregation controller. An aggregated role follows the roles that
/// it includes.
#[must_use]
pub fn objects() -> Vec<Value> {
    let mut names: Vec<&str> = names().collect();
    names.sort_by_key(|name| (AGGREGATED.iter().position(|aggregated| aggregated == name), *name));
    names.into_iter().map(|name| object(name, &ROLES[name])).collect()
}

/// The rules of a default Role. There is only one; Helm charts of API servers and webhooks bind it.
pub(crate) fn namespaced_role(namespace: &str, name: &str) -> Option<&'static [Rule]> {
    static RULES: LazyLock<[Rule; 1]> =
        LazyLock::new(|| [named(on(READ, "", "configmaps"), "extension-apiserver-authentication")]);
    ((namespace, name) == ("kube-system", "extension-apiserver-authentication-reader")).then(|| RULES.as_slice())
}

/// Whether a stored RBAC object with this name replaces a default one.
pub fn is_replaced_by(cluster: &str, resource: &str, namespace: &str, name: &str) -> bool {
    match resource {
        "clusterroles" => role(name).is_some(),
        "roles" => namespaced_role(namespace, name).is_some(),
        "clusterrolebindings" => cluster == ROOT && OF_ROOT.iter().any(|binding| binding.name == name),
        _ => false,
    }
}

/// A default binding of `root` as an object.
pub fn root_binding(name: &str) -> Option<Value> {
    let binding = OF_ROOT.iter().find(|binding| binding.name == name)?;
    let subjects = binding.subjects().map(|(kind, name)| json!({"kind": kind, "apiGroup": RBAC, "name": name}));
    Some(json!({
        "kind": "ClusterRoleBinding", "apiVersion": format!("{RBAC}/v1"), "metadata": {"name": name},
        "subjects": Value::from_iter(subjects),
        "roleRef": {"apiGroup": RBAC, "kind": "ClusterRole", "name": binding.role},
    }))
}

/// The bindings of every logical cluster.
pub(crate) static EVERYWHERE: LazyLock<Vec<RoleBinding>> = LazyLock::new(|| {
    let same = |role, group| binding(role, role, group);
    vec![
        same("cluster-admin", MASTERS),
        binding("system:kcp:admin:cluster-admin", "cluster-admin", KCP_ADMIN),
        same("system:discovery", AUTHENTICATED),
        same("system:basic-user", AUTHENTICATED),
        same("system:public-info-viewer", AUTHENTICATED),
        same("system:monitoring", "system:monitoring"),
        same("system:service-account-issuer-discovery", "system:serviceaccounts"),
        same(CLUSTER_ADMINS, CLUSTER_ADMINS),
        same(EXTERNAL_ADMINS, EXTERNAL_ADMINS),
        same(BOOTSTRAPPERS, BOOTSTRAPPERS),
    ]
});

/// The default bindings of all authenticated users in `root`. A stored ClusterRoleBinding replaces the default of the
/// same name.
pub(crate) static OF_ROOT: LazyLock<Vec<RoleBinding>> = LazyLock::new(|| {
    [
        ("system:kcp:tenancy:authenticated:access", "system:kcp:workspace:access"),
        ("system:kcp:authenticated:tenancy:reader", "system:kcp:tenancy:reader"),
        ("system:kcp:authenticated:universal-workspacetype-use", "system:kcp:universal-workspacetype-use"),
        ("system:kcp:authenticated:apiexport:tenancy:bind", "system:kcp:apiexport:tenancy:bind"),
        ("system:kcp:authenticated:apiexport:topology:bind", "system:kcp:apiexport:topology:bind"),
        ("system:kcp:configured-group:home-clusterworkspace-create", "system:kcp:home-clusterworkspace-create"),
    ]
    .into_iter()
    .map(|(name, role)| binding(name, role, AUTHENTICATED))
    .collect()
});

fn binding(name: &str, role: &str, group: &str) -> RoleBinding {
    RoleBinding { name: name.to_owned(), role: role.to_owned(), groups: vec![group.into()], ..RoleBinding::default() }
}

fn of_kubernetes() -> Vec<(&'static str, Vec<Rule>)> {
    let probes = "/healthz /livez /readyz /version /version/";
    let discovery = "/api /api/* /apis /apis/* /healthz /livez /openapi /openapi/* /readyz /version /version/";
    let admin = vec![
        on("create", AUTHORIZATION, "localsubjectaccessreviews"),
        on(&[READ, WRITE].join(" "), RBAC, "roles rolebindings"),
    ];
    let approver = |signer| vec![named(on("approve", CERTIFICATES, "signers"), signer)];
    vec![
        ("cluster-admin", everything()),
        ("view", view()),
        ("edit", [view(), edit()].concat()),
        ("admin", [view(), edit(), admin.clone()].concat()),
        ("system:aggregate-to-view", view()),
        ("system:aggregate-to-edit", edit()),
        ("system:aggregate-to-admin", admin),
        ("system:public-info-viewer", vec![paths("get", probes)]),
        ("system:discovery", vec![paths("get", discovery)]),
        ("system:monitoring", vec![paths("get", "/metrics /healthz /healthz/* /livez /livez/* /readyz /readyz/*")]),
        (
            "system:basic-user",
            vec![
                on("create", AUTHORIZATION, "selfsubjectaccessreviews selfsubjectrulesreviews"),
                on("create", "authentication.k8s.io", "selfsubjectreviews"),
                paths(
                    "get",
                    "/access/workspaces /access/tree /access/exports /access/consumers /access/bindings /access/who-can \
                     /access/agents /budget",
                ),
            ],
        ),
        (
            "system:auth-delegator",
            vec![
                on("create", "authentication.k8s.io", "tokenreviews"),
                on("create", AUTHORIZATION, "subjectaccessreviews"),
            ],
        ),
        (
            "system:service-account-issuer-discovery",
            vec![
                paths("get", "/.well-known/openid-configuration /.well-known/openid-configuration/"),
                paths("get", "/openid/v1/jwks /openid/v1/jwks/"),
            ],
        ),
        ("system:node-bootstrapper", vec![on("create get list watch", CERTIFICATES, "certificatesigningrequests")]),
        ("system:certificates.k8s.io:kube-apiserver-client-approver", approver("kubernetes.io/kube-apiserver-client")),
        (
            "system:certificates.k8s.io:kube-apiserver-client-kubelet-approver",
            approver("kubernetes.io/kube-apiserver-client-kubelet"),
        ),
        ("system:certificates.k8s.io:kubelet-serving-approver", approver("kubernetes.io/kubelet-serving")),
        ("system:certificates.k8s.io:legacy-unknown-approver", approver("kubernetes.io/legacy-unknown")),
    ]
}

fn of_kcp() -> Vec<(&'static str, Vec<Rule>)> {
    let clusters = |verbs| on(verbs, "core.kcp.io", "logicalclusters logicalclusters/status");
    let bind = |export| vec![named(on("bind", "apis.kcp.io", "apiexports"), export)];
    vec![
        ("system:kcp:workspace:access", vec![paths("access", "/")]),
        ("system:kcp:metrics-reader", vec![paths("get", "/metrics")]),
        (
            "system:kcp:tenancy:reader",
            vec![on(READ, TENANCY, "workspaces workspacetypes"), on(READ, "core.kcp.io", "logicalclusters")],
        ),
        (
            "system:kcp:universal-workspacetype-use",
            vec![named(on("use", TENANCY, "workspacetypes"), "universal organization team")],
        ),
        ("system:kcp:apiexport:tenancy:bind", bind("tenancy.kcp.io")),
        ("system:kcp:apiexport:topology:bind", bind("topology.kcp.io")),
        ("system:kcp:home-clusterworkspace-create", vec![named(on("get create", TENANCY, "workspaces"), "~")]),
        (BOOTSTRAPPERS, everything()),
        (CLUSTER_ADMINS, vec![clusters("*"), on("get update delete", TENANCY, "workspaces")]),
        (
            EXTERNAL_ADMINS,
            vec![
                paths("access", "/"),
                clusters("get update delete"),
                on("get update patch delete", TENANCY, "workspaces"),
                on("get", TENANCY, "workspaceauthenticationconfigurations"),
                on("get", "", "serviceaccounts secrets"),
                on("create", AUTHORIZATION, "subjectaccessreviews"),
            ],
        ),
    ]
}

/// Resources that `view` reads with their status, and that `edit` writes without it.
const WORKLOADS: [(&str, &str); 7] = [
    ("", "pods services persistentvolumeclaims replicationcontrollers"),
    ("apps", "daemonsets deployments replicasets statefulsets"),
    ("autoscaling", "horizontalpodautoscalers"),
    ("batch", "cronjobs jobs"),
    ("networking.k8s.io", "ingresses"),
    ("policy", "poddisruptionbudgets"),
    ("resource.k8s.io", "resourceclaims"),
];
/// Resources without a status that `view` reads and `edit` writes.
const PLAIN: [(&str, &str); 5] = [
    ("", "configmaps events serviceaccounts replicationcontrollers/scale"),
    ("apps", "deployments/scale replicasets/scale statefulsets/scale"),
    ("events.k8s.io", "events"),
    ("networking.k8s.io", "networkpolicies"),
    ("resource.k8s.io", "resourceclaimtemplates"),
];

fn view() -> Vec<Rule> {
    let with_status = WORKLOADS.into_iter().chain([("", "namespaces resourcequotas")]).map(|(group, resources)| {
        let resources = resources.split(' ').flat_map(|resource| [resource.to_owned(), format!("{resource}/status")]);
        Rule { resources: resources.collect(), ..on(READ, group, "") }
    });
    let read_only = [
        ("", "bindings endpoints limitranges pods/log"),
        ("apps", "controllerrevisions"),
        ("discovery.k8s.io", "endpointslices"),
    ];
    PLAIN.into_iter().chain(read_only).map(|(group, resources)| on(READ, group, resources)).chain(with_status).collect()
}

fn edit() -> Vec<Rule> {
    let all = [READ, WRITE].join(" ");
    let hidden_from_view = [
        on(&all, "", "secrets pods/attach pods/exec pods/portforward pods/proxy services/proxy"),
        on(&all, "coordination.k8s.io", "leases"),
        on("create", "", "serviceaccounts/token pods/eviction"),
        on("impersonate", "", "serviceaccounts"),
    ];
    PLAIN
        .into_iter()
        .chain(WORKLOADS)
        .map(|(group, resources)| on(WRITE, group, resources))
        .chain(hidden_from_view)
        .collect()
}

/// The rules of `cluster-admin`.
pub(crate) fn everything() -> Vec<Rule> {
    vec![on("*", "*", "*"), paths("*", "*")]
}

pub(crate) fn on(verbs: &str, group: &str, resources: &str) -> Rule {
    Rule { verbs: words(verbs), groups: vec![group.to_owned()], resources: words(resources), ..Rule::default() }
}

fn named(rule: Rule, names: &str) -> Rule {
    Rule { names: words(names), ..rule }
}

fn paths(verbs: &str, paths: &str) -> Rule {
    Rule { verbs: words(verbs), paths: words(paths), ..Rule::default() }
}

fn words(text: &str) -> Vec<String> {
    text.split(' ').map(str::to_owned).collect()
}
