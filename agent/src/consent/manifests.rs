//! The objects that a cluster's owner creates to consent to an export.
//!
//! In the whole cluster, the export's user only reads namespaces and the published kinds. It creates a namespace, binds
//! its own role there, and gets all other rights from that role. RBAC cannot confine these two steps, so an admission
//! policy does.

use serde_json::{Value, json};

use super::{CONSUMER, Consent, DATA_KEY, NAMESPACE, READER, Resource, TEMPLATE_KINDS};

pub(crate) const RBAC: &str = "rbac.authorization.k8s.io";
const ADMISSION: &str = "admissionregistration.k8s.io/v1";
/// The label by which an owner finds all objects of a consent.
const OF_CONSENT: &str = "compute.hanse.dev/consent";
const READ: [&str; 3] = ["get", "list", "watch"];

impl Consent {
    /// The objects that all consents of a cluster share, each with its resource.
    #[must_use]
    pub fn shared_manifests() -> Vec<(&'static str, Value)> {
        let namespace = json!({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": NAMESPACE}});
        let rules = [rule("", &["configmaps"], &READ)];
        [vec![("namespaces", namespace)], granted(Some(NAMESPACE), READER, READER, &rules)].concat()
    }

    /// The objects of this consent, in the order of their creation. The limits come before the rights, and the agent
    /// begins with the last one.
    #[must_use]
    pub fn manifests(&self) -> Vec<(&'static str, Value)> {
        let (name, user) = (format!("hanse-export:{}", self.key()), self.user());
        let in_own = ("clusterroles", role(None, &self.role(), &self.rules_in_own_namespaces()));
        let leases = [rule("coordination.k8s.io", &["leases"], &["get", "list", "watch", "create", "update"])];
        let config_map = json!({
            "apiVersion": "v1", "kind": "ConfigMap", "metadata": {"namespace": NAMESPACE, "name": self.key()},
            "data": {DATA_KEY: format!("{:#}\n", json!(self))},
        });
        let mut all = [
            self.policy(),
            vec![in_own],
            granted(None, &name, &user, &self.rules_everywhere()),
            granted(Some(NAMESPACE), &name, &user, &leases),
            vec![("configmaps", config_map)],
        ]
        .concat();
        all.iter_mut().for_each(|(_, object)| object["metadata"]["labels"] = json!({OF_CONSENT: self.key()}));
        all
    }

    fn rules_everywhere(&self) -> Vec<Value> {
        let mut bind = rule(RBAC, &["clusterroles"], &["bind"]);
        bind["resourceNames"] = json!([self.role()]);
        let own = [
            rule("", &["namespaces"], &["get", "list", "watch", "create"]),
            rule(RBAC, &["rolebindings"], &["create"]),
            bind,
        ];
        let readable = self.orders.iter().chain(&self.products).chain(&self.classes);
        readable.map(|resource| on(resource, &READ)).chain(own).collect()
    }

    fn rules_in_own_namespaces(&self) -> Vec<Value> {
        let mut rules: Vec<Value> = self.orders.iter().map(|own| on(own, &["create", "patch", "delete"])).collect();
        rules.push(rule("", &["secrets", "configmaps"], &["get", "list", "create", "patch", "delete"]));
        rules.push(rule("", &["events"], &["list"]));
        rules.push(rule("", &["namespaces"], &["patch", "delete"]));
        for [api_version, _, plural] in TEMPLATE_KINDS {
            let group = api_version.split_once('/').map_or("", |(group, _)| group);
            rules.push(rule(group, &[plural], &["create", "patch", "deletecollection"]));
        }
        let mut leave = rule(RBAC, &["rolebindings"], &["delete"]);
        leave["resourceNames"] = json!([self.role()]);
        rules.push(leave);
        rules.extend(
            self.actions.iter().map(|group| rule(group, &["*"], &["get", "create", "update", "patch", "delete"])),
        );
        if self.has_workloads() {
            rules.extend(self.rules_for_workloads());
        }
        rules
    }

    fn policy(&self) -> Vec<(&'static str, Value)> {
        let (name, user) = (format!("hanse-export-{}", self.key()), json!(self.user()));
        let writes = |group: &str, resource: &str, operations: &[&str]| json!({"apiGroups": [group], "apiVersions": ["*"], "operations": operations, "resources": [resource]});
        let of_accounts = "object.roleRef.kind == 'Role' && object.subjects.all(s, s.kind == 'ServiceAccount' && s.namespace == request.namespace)";
        let has_consumer = |of: &str| format!("has({of}.metadata.labels) && '{CONSUMER}' in {of}.metadata.labels");
        let is_own = format!(
            "request.resource.resource == 'namespaces' ? {} : {} && (object.subjects.all(s, s.kind == 'User' && s.name == {user}) || {})",
            has_consumer("object"),
            has_consumer("namespaceObject"),
            if self.has_workloads() { of_accounts } else { "false" },
        );
        let spec = json!({
            "failurePolicy": "Fail",
            "matchConstraints": {"resourceRules": [writes("", "namespaces", &["CREATE"]), writes(RBAC, "rolebindings", &["CREATE", "UPDATE"])]},
            "matchConditions": [{"name": "export", "expression": format!("request.userInfo.username == {user}")}],
            "validations": [{"expression": is_own, "message": "an export has rights only in the namespaces of consumers"}],
        });
        let limits =
            self.has_workloads().then(|| bound_policy(&format!("{name}-workloads"), &self.limits_of_workloads()));
        [bound_policy(&name, &spec), limits.unwrap_or_default()].concat()
    }

    /// The RoleBinding that the agent creates in each of the export's namespaces.
    pub(crate) fn role_binding(&self, namespace: &str) -> Value {
        binding(Some(namespace), &self.role(), "ClusterRole", &self.user())
    }
}

fn bound_policy(name: &str, spec: &Value) -> Vec<(&'static str, Value)> {
    let object = |kind: &str, spec: &Value| json!({"apiVersion": ADMISSION, "kind": kind, "metadata": {"name": name}, "spec": spec});
    let binding = json!({"policyName": name, "validationActions": ["Deny"]});
    vec![
        ("validatingadmissionpolicies", object("ValidatingAdmissionPolicy", spec)),
        ("validatingadmissionpolicybindings", object("ValidatingAdmissionPolicyBinding", &binding)),
    ]
}

pub(super) fn rule(group: &str, resources: &[&str], verbs: &[&str]) -> Value {
    json!({"apiGroups": [group], "resources": resources, "verbs": verbs})
}

pub(super) fn on(resource: &Resource, verbs: &[&str]) -> Value {
    rule(&resource.group, &[&resource.plural], verbs)
}

/// A role and its binding to a user: in a namespace, or in the whole cluster.
fn granted(namespace: Option<&str>, name: &str, user: &str, rules: &[Value]) -> Vec<(&'static str, Value)> {
    let (roles, bindings, kind) = match namespace {
        Some(_) => ("roles", "rolebindings", "Role"),
        None => ("clusterroles", "clusterrolebindings", "ClusterRole"),
    };
    vec![(roles, role(namespace, name, rules)), (bindings, binding(namespace, name, kind, user))]
}

fn role(namespace: Option<&str>, name: &str, rules: &[Value]) -> Value {
    let mut role = of_rbac(namespace, "Role", name);
    role["rules"] = rules.into();
    role
}

fn binding(namespace: Option<&str>, name: &str, role_kind: &str, user: &str) -> Value {
    let mut binding = of_rbac(namespace, "RoleBinding", name);
    binding["roleRef"] = json!({"apiGroup": RBAC, "kind": role_kind, "name": name});
    binding["subjects"] = json!([{"apiGroup": RBAC, "kind": "User", "name": user}]);
    binding
}

fn of_rbac(namespace: Option<&str>, kind: &str, name: &str) -> Value {
    let (kind, metadata) = match namespace {
        Some(namespace) => (kind.to_owned(), json!({"namespace": namespace, "name": name})),
        None => (format!("Cluster{kind}"), json!({"name": name})),
    };
    json!({"apiVersion": format!("{RBAC}/v1"), "kind": kind, "metadata": metadata})
}
