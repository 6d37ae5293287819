//! The patch strategies of the kinds of Kubernetes that a workspace defines by a CRD, such as Deployment.
//!
//! kubectl knows these kinds, and sends them strategic merge patches whatever OpenAPI says. A CRD's schema has no merge
//! keys. In these groups nearly every field name has one strategy, so the name decides. The strategies are those of
//! `api/openapi-spec/v3` in Kubernetes 1.36. A schema that comes from a cluster brings its own ([`super::listed`]).

use crate::field::PatchStrategy;
use crate::kind::Kind;

/// The lists whose merge key is `name`.
const BY_NAME: [&str; 10] = [
    "containers",
    "drivers",
    "env",
    "ephemeralContainers",
    "imagePullSecrets",
    "initContainers",
    "resourceClaimStatuses",
    "resourceClaims",
    "schedulingGates",
    "volumes",
];

/// Whether a CRD or an export defines the kind in a group of Kubernetes that is not built in.
pub(crate) fn covers(kind: &Kind) -> bool {
    const WITHOUT_DOT: [&str; 6] = ["", "apps", "autoscaling", "batch", "extensions", "policy"];
    const IN_K8S_IO: [&str; 6] = ["discovery", "networking", "node", "resource", "scheduling", "storage"];
    kind.custom().is_some()
        && (WITHOUT_DOT.contains(&&*kind.group)
            || kind.group.strip_suffix(".k8s.io").is_some_and(|start| IN_K8S_IO.contains(&start)))
}

/// The part of an object that a field is in, as far as that changes the strategy.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Place {
    Service,
    DisruptionBudget,
    Container,
    Other,
}

impl Place {
    /// The place of a whole object of this kind.
    pub(super) fn of(kind: &str) -> Self {
        match kind {
            "Service" => Self::Service,
            "PodDisruptionBudget" => Self::DisruptionBudget,
            _ => Self::Other,
        }
    }

    /// The place of a field's value, or of its items.
    pub(super) fn inside(self, name: &str) -> Self {
        match name {
            "spec" => self,
            "containers" | "initContainers" | "ephemeralContainers" => Self::Container,
            _ => Self::Other,
        }
    }

    /// Whether a patch replaces the object in this field as a whole.
    pub(super) fn replaces(self, name: &str) -> bool {
        self == Self::DisruptionBudget && name == "selector"
    }

    /// The strategy of the list in this field.
    pub(super) fn strategy(self, name: &str) -> PatchStrategy<'static> {
        PatchStrategy::MergeBy(match name {
            "finalizers" | "podCIDRs" => return PatchStrategy::MergeScalars,
            _ if BY_NAME.contains(&name) => "name",
            "addresses" | "conditions" => "type",
            "hostAliases" | "hostIPs" | "podIPs" => "ip",
            "ownerReferences" | "reservedFor" => "uid",
            "ports" if self == Self::Container => "containerPort",
            "ports" if self == Self::Service => "port",
            "topologySpreadConstraints" => "topologyKey",
            "volumeDevices" => "devicePath",
            "volumeMounts" => "mountPath",
            _ => return PatchStrategy::Replace,
        })
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use crate::patch::strategic::apply_by_name;

    #[test]
    fn containers_and_their_ports_are_merged_and_other_lists_replaced() {
        let deployment = |containers: Value| json!({"spec": {"template": {"spec": {"containers": containers}}}});
        let stored = deployment(json!([
            {"name": "a", "image": "1", "args": ["x"], "ports": [{"containerPort": 80}]}, {"name": "b"}, {"name": "c"},
        ]));
        let patch = deployment(json!([
            {"name": "a", "args": ["y"], "ports": [{"containerPort": 81}]}, {"name": "b", "$patch": "delete"},
        ]));
        let expected = deployment(json!([
            {"name": "a", "image": "1", "args": ["y"], "ports": [{"containerPort": 81}, {"containerPort": 80}]},
            {"name": "c"},
        ]));
        assert_eq!(apply_by_name("Deployment", &stored, &patch).unwrap(), expected);
    }

    #[test]
    fn the_kind_decides_about_ports_and_selectors() {
        let stored = json!({"spec": {"ports": [{"port": 80, "name": "web"}], "selector": {"a": "1"}}});
        let patch = json!({"spec": {"ports": [{"port": 80, "nodePort": 1}], "selector": {"b": "2"}}});
        let merged = json!({"ports": [{"port": 80, "name": "web", "nodePort": 1}], "selector": {"a": "1", "b": "2"}});
        assert_eq!(apply_by_name("Service", &stored, &patch).unwrap()["spec"], merged);
        assert_eq!(apply_by_name("PodDisruptionBudget", &stored, &patch).unwrap(), patch);
    }
}
