//! The further rights and limits of an export of workloads.

use serde_json::{Value, json};

use super::manifests::{RBAC, on, rule};
use super::{Consent, USED_BY};

const READ: &[&str] = &["get", "list", "watch"];
const ALL: &[&str] = &["get", "list", "watch", "create", "update", "patch", "delete"];

/// What a user can ask of a pod.
pub(crate) const POD_SUBRESOURCES: [&str; 6] =
    ["log", "exec", "attach", "portforward", "ephemeralcontainers", "eviction"];

/// The most that a consumer's Role gives a service account in its namespace: group, resources and verbs. Whoever writes
/// endpoints can lead an ingress controller into another namespace.
pub(crate) const ACCOUNT_RIGHTS: [(&str, &[&str], &[&str]); 9] = [
    ("", &["configmaps", "secrets", "pods", "services", "persistentvolumeclaims", "events"], ALL),
    ("", &["endpoints", "serviceaccounts", "pods/log"], READ),
    ("", &["pods/exec"], &["get", "create"]),
    ("apps", &["deployments", "statefulsets", "deployments/scale", "statefulsets/scale"], ALL),
    ("apps", &["replicasets", "daemonsets"], READ),
    ("batch", &["jobs", "cronjobs"], ALL),
    ("coordination.k8s.io", &["leases"], ALL),
    ("discovery.k8s.io", &["endpointslices"], READ),
    ("networking.k8s.io", &["ingresses"], READ),
];

/// What Pod Security lets pass, and what reaches beyond a namespace.
const LIMITS: [(&str, &str); 4] = [
    (
        "request.resource.resource != 'services' || !has(object.spec.externalIPs)",
        "spec.externalIPs would take the traffic of others",
    ),
    (
        "request.operation != 'CREATE' && request.resource.resource == 'pods' || !has(variables.pod.nodeName)",
        "nodeName would bypass the scheduler",
    ),
    (
        "!has(variables.pod.priorityClassName) || !variables.pod.priorityClassName.startsWith('system-')",
        "the system's priorities would evict the pods of others",
    ),
    (
        "variables.claims.all(claim, !has(claim.spec.volumeName) && !has(claim.spec.selector))",
        "a claim may not choose a volume, which could hold the data of others",
    ),
];

/// The claims and the templates of claims whose volume a write could choose. An empty `volumeName` can be set later.
const CLAIMS: &str = "request.resource.resource == 'persistentvolumeclaims' ? \
    (request.operation == 'CREATE' || has(object.spec.volumeName) && !has(oldObject.spec.volumeName) ? [object] : []) : \
    (has(object.spec.volumeClaimTemplates) ? object.spec.volumeClaimTemplates : []) + \
    (has(variables.pod.volumes) ? variables.pod.volumes : []).filter(volume, has(volume.ephemeral)).map(volume, volume.ephemeral.volumeClaimTemplate)";

impl Consent {
    /// Whether the orders are Kubernetes' own workload kinds.
    #[must_use]
    pub fn has_workloads(&self) -> bool {
        !self.asked.is_empty()
    }

    /// The rules in the export's own namespaces. A cluster lets the agent hand out only rights that it has.
    pub(super) fn rules_for_workloads(&self) -> Vec<Value> {
        let streams = POD_SUBRESOURCES.map(|own| format!("pods/{own}"));
        let own = [
            rule("", &streams.each_ref().map(String::as_str), &["get", "create", "update", "patch"]),
            rule("", &["resourcequotas", "limitranges"], &["list", "delete"]),
            rule("", &["pods"], &["deletecollection"]),
            rule("apps", &["replicasets"], &["delete"]),
            rule("", &["serviceaccounts"], &["create", "patch", "delete"]),
            rule(RBAC, &["roles", "rolebindings"], &["get", "list", "create", "patch", "delete"]),
        ];
        let of_kinds =
            self.orders.iter().map(|own| on(own, &["update"])).chain(self.asked.iter().map(|own| on(own, READ)));
        of_kinds
            .chain(own)
            .chain(ACCOUNT_RIGHTS.map(|(group, resources, verbs)| rule(group, resources, verbs)))
            .collect()
    }

    /// The admission policy for what the agent, or an account of a consumer, writes in a namespace of the export.
    pub(super) fn limits_of_workloads(&self) -> Value {
        let resources = [
            "pods",
            "services",
            "persistentvolumeclaims",
            "deployments",
            "statefulsets",
            "daemonsets",
            "jobs",
            "cronjobs",
        ];
        let writes = json!({"apiGroups": ["", "apps", "batch"], "apiVersions": ["*"], "operations": ["CREATE", "UPDATE"], "resources": resources});
        let is_own = format!(
            "request.userInfo.username == {} || request.userInfo.username.startsWith('system:serviceaccount:' + request.namespace + ':')",
            json!(self.user())
        );
        let pod = "has(object.spec.jobTemplate) ? object.spec.jobTemplate.spec.template.spec : has(object.spec.template) ? object.spec.template.spec : object.spec";
        json!({
            "failurePolicy": "Fail",
            "matchConstraints": {"resourceRules": [writes], "namespaceSelector": {"matchExpressions": [{"key": format!("{USED_BY}{}", self.key()), "operator": "Exists"}]}},
            "matchConditions": [{"name": "consumer", "expression": is_own}],
            "variables": [{"name": "pod", "expression": pod}, {"name": "claims", "expression": CLAIMS}],
            "validations": LIMITS.map(|(expression, message)| json!({"expression": expression, "message": message, "reason": "Forbidden"})),
        })
    }
}
