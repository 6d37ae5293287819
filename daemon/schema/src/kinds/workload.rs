//! Kubernetes' workload kinds. A workspace gets their structure from a cluster, by an export. Only what no OpenAPI
//! document has stands here: the columns of their tables, and the names under which they are listed while absent.

use std::sync::{Arc, LazyLock};

use serde_json::json;

use super::{age, column, name, wide};
use crate::crd::compile::Crd;
use crate::kind::{Cell, Column, Kind, Text};
use crate::table::workload_cells as cells;

/// Group, plural, kind, short name, and whether it is in the category `all`. These are the kinds that `kubectl get all`
/// and `kubectl apply --prune` list.
const ABSENT: [(&str, &str, &str, &str, bool); 13] = [
    ("", "endpoints", "Endpoints", "ep", false),
    ("", "persistentvolumeclaims", "PersistentVolumeClaim", "pvc", false),
    ("", "persistentvolumes", "PersistentVolume", "pv", false),
    ("", "pods", "Pod", "po", true),
    ("", "replicationcontrollers", "ReplicationController", "rc", true),
    ("", "services", "Service", "svc", true),
    ("apps", "daemonsets", "DaemonSet", "ds", true),
    ("apps", "deployments", "Deployment", "deploy", true),
    ("apps", "replicasets", "ReplicaSet", "rs", true),
    ("apps", "statefulsets", "StatefulSet", "sts", true),
    ("batch", "cronjobs", "CronJob", "cj", true),
    ("batch", "jobs", "Job", "", true),
    ("networking.k8s.io", "ingresses", "Ingress", "ing", false),
];

/// Read-only kinds without objects. Each stands in wherever no CRD or binding serves its resource, because kubectl and
/// k9s fail without them.
pub static PLACEHOLDERS: LazyLock<Vec<Arc<Kind>>> = LazyLock::new(|| {
    let placeholder = |(group, plural, kind, short, is_in_all): (&str, &str, &str, &'static str, bool)| {
        let names =
            json!({"plural": plural, "singular": kind.to_lowercase(), "kind": kind, "listKind": format!("{kind}List")});
        let scope = if kind == "PersistentVolume" { "Cluster" } else { "Namespaced" };
        let version =
            json!({"name": "v1", "served": true, "storage": true, "schema": {"openAPIV3Schema": {"type": "object"}}});
        let crd = Crd::compile(&json!({"group": group, "names": names, "scope": scope, "versions": [version]})).ok()?;
        let short_names = Vec::from_iter((!short.is_empty()).then_some(Text::Borrowed(short)));
        let categories = Vec::from_iter(is_in_all.then_some(Text::Borrowed("all")));
        Some(Arc::new(Kind { short_names, categories, ..crd.kinds().first()?.read_only() }))
    };
    ABSENT.into_iter().filter_map(placeholder).collect()
});

/// The columns that kubectl shows for a kind in a real cluster. `None` for any other kind.
pub(crate) fn columns(group: &str, kind: &str) -> Option<Vec<Column>> {
    let made = |title, make| column(title, "As in Kubernetes.", Cell::Made(make));
    let counted = |title, make| Column { cell_type: "integer".into(), ..made(title, make) };
    let more = |title, make| wide(title, "As in Kubernetes.", Cell::Made(make));
    let of_pods = || {
        vec![more("Containers", cells::containers), more("Images", cells::images), more("Selector", cells::selector)]
    };
    let (before, after) = match (group, kind) {
        ("apps", "Deployment") => (
            vec![
                made("Ready", cells::ready),
                counted("Up-to-date", cells::updated),
                counted("Available", cells::available),
            ],
            of_pods(),
        ),
        ("apps", "StatefulSet") => (vec![made("Ready", cells::ready)], of_pods()[..2].to_vec()),
        ("apps", "DaemonSet") => (daemon_set(), of_pods()),
        ("batch", "Job") => (
            vec![
                made("Status", cells::job_status),
                made("Completions", cells::completions),
                made("Duration", cells::duration),
            ],
            of_pods(),
        ),
        ("batch", "CronJob") => (cron_job(), of_pods()),
        ("", "Service") => {
            let addresses = [made("Cluster-IP", cells::cluster_ip), made("External-IP", cells::external_ip)];
            let kind = column("Type", "As in Kubernetes.", Cell::Text(&["spec", "type"]));
            (
                [&[kind], &addresses[..], &[made("Port(s)", cells::ports)]].concat(),
                vec![more("Selector", cells::selector)],
            )
        }
        ("networking.k8s.io", "Ingress") => {
            let class = made("Class", |ingress, _| cells::or(&ingress["spec"]["ingressClassName"], "<none>"));
            (
                vec![
                    class,
                    made("Hosts", cells::hosts),
                    made("Address", cells::address),
                    made("Ports", cells::ingress_ports),
                ],
                Vec::new(),
            )
        }
        ("networking.k8s.io", "NetworkPolicy") => (vec![made("Pod-Selector", cells::selector)], Vec::new()),
        ("policy", "PodDisruptionBudget") => {
            let least = made("Min Available", |budget, _| cells::or(&budget["spec"]["minAvailable"], "N/A"));
            let most = made("Max Unavailable", |budget, _| cells::or(&budget["spec"]["maxUnavailable"], "N/A"));
            (
                vec![
                    least,
                    most,
                    counted("Allowed Disruptions", |budget, _| cells::count(budget, "disruptionsAllowed")),
                ],
                Vec::new(),
            )
        }
        ("autoscaling", "HorizontalPodAutoscaler") => (autoscaler(), Vec::new()),
        ("", "PersistentVolumeClaim") => {
            (claim(), vec![more("VolumeMode", |claim, _| cells::or(&claim["spec"]["volumeMode"], "<unset>"))])
        }
        _ => return None,
    };
    Some([vec![name()], before, vec![age()], after].concat())
}

type Make = fn(&serde_json::Value, i64) -> serde_json::Value;

fn of_cells<const N: usize>(all: [(&'static str, Make); N]) -> Vec<Column> {
    all.into_iter().map(|(title, make)| column(title, "As in Kubernetes.", Cell::Made(make))).collect()
}

fn daemon_set() -> Vec<Column> {
    let counts = of_cells([
        ("Desired", |set, _| cells::count(set, "desiredNumberScheduled")),
        ("Current", |set, _| cells::count(set, "currentNumberScheduled")),
        ("Ready", |set, _| cells::count(set, "numberReady")),
        ("Up-to-date", |set, _| cells::count(set, "updatedNumberScheduled")),
        ("Available", |set, _| cells::count(set, "numberAvailable")),
    ]);
    let counts = counts.into_iter().map(|own| Column { cell_type: "integer".into(), ..own });
    counts.chain(of_cells([("Node Selector", cells::node_selector)])).collect()
}

fn cron_job() -> Vec<Column> {
    of_cells([
        ("Schedule", |job, _| cells::or(&job["spec"]["schedule"], "")),
        ("Timezone", |job, _| cells::or(&job["spec"]["timeZone"], "<none>")),
        ("Suspend", |job, _| if job["spec"]["suspend"] == true { "True" } else { "False" }.into()),
        ("Active", |job, _| job["status"]["active"].as_array().map_or(0, Vec::len).to_string().into()),
        ("Last Schedule", cells::last_schedule),
    ])
}

fn autoscaler() -> Vec<Column> {
    of_cells([
        ("Reference", cells::scale_target),
        ("Targets", cells::targets),
        ("MinPods", |scaler, _| cells::or(&scaler["spec"]["minReplicas"], "<unset>")),
        ("MaxPods", |scaler, _| cells::or(&scaler["spec"]["maxReplicas"], "0")),
        ("Replicas", |scaler, _| cells::or(&scaler["status"]["currentReplicas"], "0")),
    ])
}

fn claim() -> Vec<Column> {
    of_cells([
        ("Status", cells::claim_phase),
        ("Volume", |claim, _| cells::or(&claim["spec"]["volumeName"], "")),
        ("Capacity", |claim, _| cells::or(&claim["status"]["capacity"]["storage"], "")),
        ("Access Modes", cells::access_modes),
        ("StorageClass", |claim, _| cells::or(&claim["spec"]["storageClassName"], "")),
        ("VolumeAttributesClass", |claim, _| cells::or(&claim["spec"]["volumeAttributesClassName"], "<unset>")),
    ])
}

#[cfg(test)]
mod tests {
    use serde_json::Value;

    use super::*;
    use crate::table;

    fn row(group: &str, kind: &str, object: &Value) -> String {
        let kind = Kind { columns: columns(group, kind).unwrap(), ..Kind::clone(&PLACEHOLDERS[0]) };
        let cells = table::cells(&kind, object, 90_000).into_iter().skip(1);
        let shown = cells.map(|cell| cell.as_str().map_or_else(|| cell.to_string(), str::to_owned));
        shown.filter(|cell| cell != "<unknown>").collect::<Vec<_>>().join(" | ")
    }

    #[test]
    fn every_absent_kind_has_a_placeholder() {
        assert_eq!(PLACEHOLDERS.len(), ABSENT.len());
    }

    #[test]
    fn rows_read_as_those_of_kubernetes() {
        let pods = json!({"spec": {"containers": [{"name": "a", "image": "i"}, {"name": "b", "image": "j"}]}});
        let spec = json!({"replicas": 3, "template": pods, "selector": {"matchLabels": {"app": "web"}}});
        let deployment = json!({"spec": spec, "status": {"readyReplicas": 2, "updatedReplicas": 3}});
        assert_eq!(row("apps", "Deployment", &deployment), "2/3 | 3 | 0 | a,b | i,j | app=web");
        let status = json!({"succeeded": 1, "startTime": "1970-01-01T00:00:10Z", "completionTime": "1970-01-01T00:00:15Z", "conditions": [{"type": "Complete", "status": "True"}]});
        assert_eq!(
            row("batch", "Job", &json!({"spec": {"template": pods}, "status": status})),
            "Complete | 1/1 | 5s | a,b | i,j | <none>"
        );
        let ports = json!([{"port": 80, "nodePort": 30080, "protocol": "TCP"}, {"port": 53, "protocol": "UDP"}]);
        let service = json!({"spec": {"type": "LoadBalancer", "clusterIP": "10.0.0.1", "ports": ports, "selector": {"app": "web"}}});
        assert_eq!(row("", "Service", &service), "LoadBalancer | 10.0.0.1 | <pending> | 80:30080/TCP,53/UDP | app=web");
        let metric = json!({"type": "Resource", "resource": {"name": "cpu", "target": {"averageUtilization": 80}}});
        let scaler = json!({"spec": {"scaleTargetRef": {"kind": "Deployment", "name": "web"}, "maxReplicas": 5, "metrics": [metric]}});
        assert_eq!(
            row("autoscaling", "HorizontalPodAutoscaler", &scaler),
            "Deployment/web | cpu: <unknown>/80% | <unset> | 5 | 0"
        );
        let ingress = json!({"spec": {"tls": [{}], "rules": [{"host": "a"}, {}]}, "status": {"loadBalancer": {"ingress": [{"hostname": "lb"}]}}});
        assert_eq!(row("networking.k8s.io", "Ingress", &ingress), "<none> | a | lb | 80, 443");
    }
}
