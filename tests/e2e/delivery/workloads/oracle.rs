//! Sends each change both through a workspace and directly to its cluster, and compares the two objects in the cluster.

use anyhow::Result;
use hanse_tests::delivery::Rig;
use hanse_tests::federation::Federation;

use super::{FUNCTIONS, WITHOUT_COMPUTE, shell};
use crate::runtime;
use crate::shell::{Step, works};

/// `both ARGUMENTS…` is kubectl in both places. `agree KIND/NAME` waits until the specs agree, but for the addresses and
/// node ports that the cluster assigns.
const COMPARISON: &str = r#"
both() { input=$(cat); a "$@" <<<"$input" && owner -n direct "$@" <<<"$input"; }
spec() { "$@" -o json | jq -S '.spec | del(.clusterIP, .clusterIPs) | (.. | objects | select(has("nodePort")).nodePort) = "assigned"'; }
agree() {
    for _ in $(seq 100); do diff <(spec there get $1) <(spec owner -n direct get $1) >difference 2>&1 && return; sleep 0.2; done
    cat difference; return 1
}
"#;

const CHANGES: &[Step] = &[
    works(
        "hanse api publish --from root:kube --export compute --workloads --for group:system:authenticated && shows 'is bound' hanse api bind --kubeconfig alice root:compute --accept all
         owner create namespace direct && a create secret docker-registry pull --docker-username a --docker-password b",
        &[],
    ),
    works(
        "deployment web 'imagePullSecrets: [{name: pull}]' 'resources: {requests: {cpu: 0.1}}' | both apply -f - && agree deploy/web && there get secret pull -o name",
        &["secret/pull"],
    ),
    works(
        r#"both patch deploy web -p '{"spec": {"template": {"spec": {"imagePullSecrets": [{"name": "second"}], "serviceAccountName": "default"}}}}' </dev/null && agree deploy/web"#,
        &[],
    ),
    works(
        r#"set -e; both create service clusterip web --tcp 80,81 </dev/null; agree service/web
           for type in LoadBalancer NodePort ClusterIP NodePort; do
             both patch service web -p '{"spec": {"type": "'$type'"}}' </dev/null; agree service/web
             shows "$(there get service web -o jsonpath='<{..nodePort}>')" a get service web -o jsonpath='<{..nodePort}>'
           done"#,
        &[],
    ),
];

#[test]
#[ignore = "needs kubectl, jq and the programs of docs/tour/programs"]
fn a_cluster_gets_the_same_objects_through_a_workspace_as_directly() -> Result<()> {
    hanse_tests::needs::programs(&["jq"])?;
    let runtime = runtime()?;
    let mut rig = runtime.block_on(Rig::start(Federation::up("eu,us", 1)?, ""))?;
    runtime.block_on(rig.start_agent())?;
    rig.give_ownership()?;

    let shell = shell(&rig, &format!("{FUNCTIONS}{COMPARISON}"))?;
    shell.run_all(&WITHOUT_COMPUTE[..1])?;
    shell.run_all(CHANGES)
}
