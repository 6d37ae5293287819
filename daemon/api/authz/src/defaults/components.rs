//! The default roles of Kubernetes' components. Hanse runs none of them, so no default binding refers to these roles,
//! but users' manifests do.

use super::{AUTHORIZATION, CERTIFICATES, READ, WRITE, named, on};
use crate::rule::Rule;

const LEASES: &str = "coordination.k8s.io";
const RESOURCE: &str = "resource.k8s.io";
const STORAGE: &str = "storage.k8s.io";

pub(super) fn roles() -> Vec<(&'static str, Vec<Rule>)> {
    let request = |kind| vec![on("create", CERTIFICATES, kind)];
    let volumes = |volumes, claims| {
        vec![
            on(volumes, "", "persistentvolumes"),
            on(claims, "", "persistentvolumeclaims"),
            on(READ, STORAGE, "storageclasses"),
        ]
    };
    let provisioner = volumes("get list watch create delete", "get list watch update");
    let proxier = vec![
        on("list watch", "", "endpoints services"),
        on(READ, "", "nodes"),
        on("list watch", "networking.k8s.io", "servicecidrs"),
        on("list watch", "discovery.k8s.io", "endpointslices"),
        events(),
    ];
    let kubelet_api = "nodes/configz nodes/healthz nodes/log nodes/metrics nodes/pods nodes/proxy nodes/stats";
    vec![
        (
            "system:certificates.k8s.io:certificatesigningrequests:nodeclient",
            request("certificatesigningrequests/nodeclient"),
        ),
        (
            "system:certificates.k8s.io:certificatesigningrequests:selfnodeclient",
            request("certificatesigningrequests/selfnodeclient"),
        ),
        ("system:heapster", vec![on(READ, "", "events namespaces nodes pods"), on(READ, "extensions", "deployments")]),
        ("system:kube-aggregator", vec![on(READ, "", "endpoints services")]),
        ("system:kube-controller-manager", controller_manager()),
        ("system:kube-dns", vec![on("list watch", "", "endpoints services")]),
        ("system:kube-scheduler", scheduler()),
        ("system:kubelet-api-admin", vec![on("get list watch proxy", "", "nodes"), on("*", "", kubelet_api)]),
        ("system:node", node()),
        ("system:node-problem-detector", vec![on("get", "", "nodes"), on("patch", "", "nodes/status"), events()]),
        ("system:node-proxier", proxier),
        ("system:persistent-volume-provisioner", [provisioner, vec![on("watch", "", "events"), events()]].concat()),
        ("system:volume-scheduler", volumes("get list watch patch update", "get list watch patch update")),
    ]
}

fn events() -> Rule {
    Rule { groups: vec![String::new(), "events.k8s.io".to_owned()], ..on("create patch update", "", "events") }
}

/// The rules for a component that authenticates its own clients and uses leader election.
fn server(name: &str, on_its_lease: &str) -> Vec<Rule> {
    vec![
        events(),
        on("create", "authentication.k8s.io", "tokenreviews"),
        on("create", AUTHORIZATION, "subjectaccessreviews"),
        on("create", LEASES, "leases"),
        named(on(on_its_lease, LEASES, "leases"), name),
    ]
}

fn controller_manager() -> Vec<Rule> {
    let own = vec![
        on("list watch", "*", "*"),
        on("get", "", "configmaps namespaces"),
        on("get create update", "", "secrets serviceaccounts"),
        on("delete", "", "secrets"),
        on("create", "", "serviceaccounts/token"),
    ];
    [server("kube-controller-manager", "get update"), own].concat()
}

fn scheduler() -> Vec<Rule> {
    let own = vec![
        on(&[READ, WRITE].join(" "), LEASES, "leasecandidates"),
        on(READ, "", "namespaces nodes persistentvolumeclaims persistentvolumes pods replicationcontrollers services"),
        on("delete", "", "pods"),
        on("create", "", "bindings pods/binding"),
        on("patch update", "", "pods/status"),
        on("update", "", "pods/finalizers"),
        on(READ, "apps", "replicasets statefulsets"),
        on(READ, "extensions", "replicasets"),
        on(READ, "policy", "poddisruptionbudgets"),
        on(READ, STORAGE, "csidrivers csinodes csistoragecapacities volumeattachments"),
        on(READ, RESOURCE, "deviceclasses resourceslices"),
        on("get list watch patch update", RESOURCE, "resourceclaims resourceclaims/status"),
    ];
    [server("kube-scheduler", "get list watch update"), own].concat()
}

fn node() -> Vec<Rule> {
    vec![
        on("create", "authentication.k8s.io", "tokenreviews"),
        on("create", AUTHORIZATION, "localsubjectaccessreviews subjectaccessreviews"),
        on(READ, "", "configmaps nodes pods secrets services"),
        on(
            "get",
            "",
            "endpoints persistentvolumeclaims persistentvolumeclaims/status persistentvolumes serviceaccounts",
        ),
        on("create", "", "events nodes pods pods/eviction serviceaccounts/token"),
        on("patch update", "", "events nodes nodes/status persistentvolumeclaims/status pods/status"),
        on("delete", "", "pods"),
        on("get list watch create", CERTIFICATES, "certificatesigningrequests"),
        on("get create patch update delete", LEASES, "leases"),
        on("get create patch update delete", STORAGE, "csinodes"),
        on(READ, STORAGE, "csidrivers"),
        on("get", STORAGE, "volumeattachments"),
        on(READ, "node.k8s.io", "runtimeclasses"),
        on("get", RESOURCE, "resourceclaims"),
        on("deletecollection", RESOURCE, "resourceslices"),
    ]
}
