//! A virtual machine and a cluster are ordered from stand-ins for KubeVirt and vcluster (`tests/go/operators`).
//!
//! The kinds have schemas that take any field, because no registry has the real ones. `HANSE_REAL_CRDS` names a directory
//! with the real CustomResourceDefinitions of VirtualMachine, VirtualMachineInstance and VCluster, to use in their place.

use std::fs;
use std::process::Command;

use anyhow::{Result, ensure};
use hanse_tests::binary::project;
use hanse_tests::delivery::Rig;
use hanse_tests::federation::Federation;
use hanse_tests::needs;
use hanse_tests::upstream::{Process, Upstream};
use serde_json::{Value, json};

use super::shell;
use crate::runtime;
use crate::shell::{Step, fails, works};

/// Alice's requests enter at `us`, her workspace is in `ap`, and the agent is connected to `eu` and `us`.
const FUNCTIONS: &str = r#"
alice() { kubectl --kubeconfig alice "$@"; }
press() { alice replace --validate=false --raw /clusters/root:shop/apis/subresources.kubevirt.io/v1/namespaces/default/virtualmachines/$1 -f - "${@:2}" <<<{}; }
console() { ./operators console "$1" "$(alice config view --minify -o jsonpath={.clusters[0].cluster.server})" default "$2"; }
vcluster() { alice create -f - <<<"{\"apiVersion\": \"infrastructure.cluster.x-k8s.io/v1alpha1\", \"kind\": \"VCluster\", \"metadata\": {\"name\": \"$1\"}, \"spec\": {}}"; }
"#;

const MACHINE: &str = "apiVersion: kubevirt.io/v1
kind: VirtualMachine
metadata: {name: vm}
spec:
  runStrategy: Halted
  template:
    spec:
      domain: {devices: {disks: [{name: init, disk: {bus: virtio}}]}, memory: {guest: 128Mi}}
      volumes: [{name: init, cloudInitNoCloud: {secretRef: {name: init}}}]
";

const MACHINES: &[Step] = &[
    works(
        "hanse api publish -w :root:provider --from root:kube --export vms virtualmachines.kubevirt.io --returns virtualmachineinstances.kubevirt.io \
         --actions subresources.kubevirt.io --for alice",
        &["returns virtualmachineinstances.kubevirt.io", "passes on requests for subresources.kubevirt.io", "serves it"],
    ),
    works(
        "hanse user add alice >alice && hanse user add viewer >viewer && hanse ws create :root:shop --region ap && hanse grant alice admin root:shop
         hanse grant viewer view root:shop && hanse ws --kubeconfig alice --context us :root:shop && hanse api bind --kubeconfig alice root:provider:vms --accept all",
        &["begin with shop-"],
    ),
    works("alice create secret generic init --from-literal userdata=hello && alice apply -f vm.yaml && shows Stopped alice get vm vm -o yaml", &[]),
    works("owner get secret init -n shop-default -o name && owner wait --for condition=Available apiservice/v1.subresources.kubevirt.io", &[]),
    works("press vm/start && alice get vm vm -o jsonpath={.spec.runStrategy} && shows Running alice get vmi vm -o jsonpath={.status.phase}", &["Always"]),
    works("alice get vm,vmi", &["virtualmachine.kubevirt.io/vm", "virtualmachineinstance.kubevirt.io/vm"]),
    // Her next change does not undo the start.
    works("alice label vm vm team=shop && shows 'shop Always' owner get vm vm -n shop-default -o jsonpath='{.metadata.labels.team} {.spec.runStrategy}'", &[]),
    works("console alice vm", &["shop-default/vm heard hello over [plain.kubevirt.io]"]),
    fails("console viewer vm", &["bad status"]),
    fails("press vm/stop --kubeconfig viewer", &["Forbidden", "virtualmachines/stop"]),
    fails("press other/start", &["virtualmachines.kubevirt.io \"other\" not found"]),
    works("press vm/stop && gone alice get vmi vm && shows Stopped alice get vm vm -o yaml", &[]),
    works("alice delete vm vm && gone owner get vm vm -n shop-default && gone owner get secret init -n shop-default", &[]),
];

const CLUSTERS: &[Step] = &[
    works(
        "hanse api publish -w :root:provider --from root:kube --export clusters vclusters.infrastructure.cluster.x-k8s.io --for alice \
         --mount-servers $(kubectl --kubeconfig ordered.kubeconfig config view -o jsonpath={..server})
         kubectl --kubeconfig ordered.kubeconfig config view --flatten >yielded && hanse api bind --kubeconfig alice root:provider:clusters --accept all",
        &["mounts clusters at https://", "begin with shop-"],
    ),
    works("vcluster dev && alice wait --for condition=Mounted vcluster/dev --timeout 55s && shows Ready alice get workspace dev", &["<mount>"]),
    works(
        "cp alice inside && shows 'the current workspace is root:shop:dev' hanse ws --kubeconfig inside dev && shows hanse:alice kubectl --kubeconfig inside auth whoami
         kubectl --kubeconfig inside create namespace mine && kubectl --kubeconfig ordered.kubeconfig get namespace mine -o name && ! owner get namespace mine",
        &["hanse:cluster-admin", "namespace/mine\n", "NotFound"],
    ),
    fails("kubectl --kubeconfig viewer get --raw /clusters/root:shop:dev/version --server $SERVER", &["Forbidden"]),
    // The tenant's own Secret goes down in place of the operator's.
    works(
        r#"try() {
               sed "$2" yielded | alice create secret generic $1-kubeconfig --from-file value=/dev/stdin >/dev/null && vcluster $1 >/dev/null
               shows KubeconfigRefused why shop vcluster/$1 && ! alice get workspace $1
           }
           try a 's/token: .*/exec: {apiVersion: client.authentication.k8s.io\/v1, command: touch, args: [ran], interactiveMode: Never}/' &&
           try b 's/token: .*/tokenFile: agent.json/' && try c 's/    server:/    proxy-url: http:\/\/127.0.0.1:1\n&/' &&
           try d "s#server: .*#server: $(owner config view -o jsonpath={..server})#" && [[ ! -e ran ]]"#,
        &["exec names a plugin", "tokenFile names a file", "proxy-url names a proxy", "its server is not among"],
    ),
    works("hanse ws move --kubeconfig alice dev --to :root:shop:test && alice label vcluster dev a=b && shows 'workspace test' why shop vcluster/dev && alice get workspaces -o name", &["workspace.tenancy.kcp.io/test\n"]),
    works("hanse ws move :root:shop --region us --unpin && shows mine kubectl --kubeconfig alice get --raw /clusters/root:shop:test/api/v1/namespaces/mine --server $SERVER", &[]),
    works("alice delete vcluster dev && gone alice get workspace test && gone owner get vcluster dev -n shop-default && gone alice get secret dev-kubeconfig", &[]),
];

fn stand_in(group: &str, version: &str, kind: &str, short: &[&str]) -> Value {
    let plural = format!("{}s", kind.to_lowercase());
    let schema = json!({"openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": true}});
    let subresources = (kind != "VirtualMachineInstance").then(|| json!({"status": {}}));
    json!({
        "apiVersion": "apiextensions.k8s.io/v1", "kind": "CustomResourceDefinition", "metadata": {"name": format!("{plural}.{group}")},
        "spec": {
            "group": group, "scope": "Namespaced", "names": {"plural": plural, "kind": kind, "shortNames": short},
            "versions": [{"name": version, "served": true, "storage": true, "schema": schema, "subresources": subresources}],
        },
    })
}

#[test]
#[ignore = "needs kubectl, Go and the programs of docs/tour/programs"]
fn a_machine_is_ordered_and_started_and_a_cluster_is_ordered_entered_and_deleted() -> Result<()> {
    needs::programs(&["go"])?;
    let runtime = runtime()?;
    let mut rig = runtime.block_on(Rig::start(Federation::up("eu,us,ap", 1)?, ""))?;
    let (directory, _ordered) =
        (rig.federation.path().to_owned(), runtime.block_on(Upstream::named(&rig.federation, "ordered", ""))?);
    let mut go = Command::new("go");
    ensure!(
        go.current_dir(project().join("tests/go"))
            .args(["build", "-o"])
            .arg(&directory)
            .arg("./operators")
            .status()?
            .success()
    );
    let stand_ins = [
        stand_in("kubevirt.io", "v1", "VirtualMachine", &["vm"]),
        stand_in("kubevirt.io", "v1", "VirtualMachineInstance", &["vmi"]),
        stand_in("infrastructure.cluster.x-k8s.io", "v1alpha1", "VCluster", &[]),
    ];
    fs::write(
        directory.join("crds.json"),
        json!({"apiVersion": "v1", "kind": "List", "items": stand_ins}).to_string(),
    )?;
    fs::write(directory.join("vm.yaml"), MACHINE)?;
    rig.run("owner create -f \"${HANSE_REAL_CRDS:-crds.json}\" && owner wait --for condition=Established crds --all")?;
    let mut operators = Command::new(directory.join("operators"));
    let _operators = Process(operators.current_dir(&directory).args(["serve", "kube.kubeconfig", "yielded"]).spawn()?);
    let token = rig.run("hanse agent invite agent --under root --regions eu,us 2>/dev/null")?;
    runtime.block_on(rig.start_agent_with(&["--token", token.trim()]))?;
    rig.give_ownership()?;
    let shell = shell(&rig, FUNCTIONS)?;
    shell.run_all(MACHINES).and(shell.run_all(CLUSTERS))?;
    ensure!(rig.federation.panics()?.is_empty(), "{:?}", rig.federation.panics()?);
    Ok(())
}
