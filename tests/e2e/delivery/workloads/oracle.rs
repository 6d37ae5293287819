//! Sends each change both through a workspace and directly to its cluster, and compares the two objects in the cluster.

use anyhow::Result;
use hanse_tests::delivery::Rig;
use hanse_tests::federation::Federation;

use super::{FUNCTIONS, WITHOUT_COMPUTE, shell};
use crate::runtime;
use crate::shell::{Step, fails, works};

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
    // No apply can carry a list that has one key twice. Each manifest also drops a field of the one before.
    works(
        "set -e; for env in '{name: A, value: a}, {name: A, value: b}' '{name: A, value: c}, {name: A, value: d}' '{name: B}'; do
           deployment twice \"nodeSelector: {k$RANDOM: v}\" \"env: [$env]\" | both ${verb:-create} -f -; agree deploy/twice; verb=replace
         done",
        &["hides previous definition"],
    ),
    works(
        "deployment unnamed \"imagePullSecrets: [{name: ''}]\" | a apply -f - && shows 'has no name' a get deploy unnamed -o jsonpath='{..message}'",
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

/// The manifest names no replicas, or an autoscaler that is made in the cluster sets them.
const CONTROLLERS: &[Step] = &[
    works(
        "set -e; deployment free | a apply --server-side -f -; a wait --for condition=Delivered deploy/free; there scale deploy free --replicas 3
         shows 3/3 a get deploy free; deployment free '' 'args: [new]' | a apply --server-side -f -; shows '3 [\"new\"]' there get deploy free -o jsonpath='{.spec.replicas} {..args}'
         a scale deploy free --replicas 2; shows 2/2 there get deploy free; there scale deploy free --replicas 0; shows 2/2 there get deploy free",
        &[],
    ),
    works(
        "set -e; there autoscale deploy free --min 4 --max 5; shows 4/4 a get deploy free; there delete hpa free; a delete deploy free",
        &[],
    ),
];

const LIMITS: &[Step] = &[
    works(
        "set -e; a create namespace small; s() { a -n small \"$@\"; }; s create quota q --hard pods=1,services.loadbalancers=0,requests.cpu=1
         s create -f - <<<'!!map {apiVersion: v1, kind: LimitRange, metadata: {name: r}, spec: {limits: [{type: Container, defaultRequest: {cpu: 250m}}]}}'
         ! s create service loadbalancer first --tcp 80 -v 6 || false; s run one --image one; ! s run two --image one || false
         shows 'pods: 1/1, requests.cpu: 250m/1' s get quota q; s delete quota q; shows created s run two --image one",
        &["403 Forbidden", "requested: services.loadbalancers=1", "requested: pods=1"],
    ),
    // The agent reports a quota's use, and changes nothing else of it.
    works(
        r#"set -e; a -n small create quota q --hard pods=9
           agent() { as_agent /services/apiexport/root/compute/clusters/$(kubectl get workspace shop -o jsonpath={.spec.cluster}) -n small "$@"; }
           agent patch quota q --type merge -p '{"metadata": {"finalizers": ["a.b/c"]}, "spec": {"hard": {"pods": "99"}}}'
           agent patch quota q --subresource status --type merge -p '{"status": {"hard": {"pods": "99"}}}' -o jsonpath='{.status}' | { ! grep 99; }
           ! agent apply --server-side -f - <<<'!!map {apiVersion: v1, kind: ResourceQuota, metadata: {name: new}}' || false
           a -n small get quota -o jsonpath='[{..spec.hard.pods}{..finalizers}] [{..metadata.name}]'; a -n small delete quota q"#,
        &["resourcequota/q patched", "Forbidden", "[9] [q]"],
    ),
    works(
        "set -e; a label namespace small pod-security.kubernetes.io/enforce=restricted; try() { a -n small run $RANDOM --image one; }
         shows enforce=restricted owner get namespace shop-small --show-labels
         shows 'violates PodSecurity \"restricted' try; a label namespace small pod-security.kubernetes.io/enforce-; shows created try; a delete namespace small --wait=false",
        &[],
    ),
];

/// `owned KIND NAME OWNER FIELDS` prints a manifest whose owner is an object of the workspace.
const OWNERS: &str = r#"
owned() {
    a get $3 -o json | jq "{apiVersion: \"v1\", kind: \"$1\", metadata: {name: \"$2\", ownerReferences: [{apiVersion, kind, name: .metadata.name, uid: .metadata.uid}]}, $4}"
}
bare='spec: {containers: [{name: "main", image: "one"}]}'
"#;

const DELETIONS: &[Step] = &[
    works(
        "set -e; deployment swap | both apply -f -; agree deploy/swap; a wait --for condition=Delivered deploy/swap
         deployment swap | sed 's/app: swap/app: other/g' | both apply --force -f -; agree deploy/swap",
        &["swap configured"],
    ),
    // A finalizer stands in for a container that is slow to stop.
    works(
        r#"set -e; deployment slow | a apply -f -; pod=$(shows pod/slow- there get pods -l app=slow -o name)
           there patch $pod -p '{"metadata": {"finalizers": ["example.com/slow"]}}'; a delete deploy slow --cascade=foreground --wait=false
           shows Deleting a get deploy slow -o jsonpath='{..reason}'; shows Z there get $pod -o jsonpath='{.metadata.deletionTimestamp}'
           there get deploy slow; there patch $pod -p '{"metadata": {"finalizers": null}}'; gone a get deploy slow"#,
        &[],
    ),
    works(
        "set -e; deployment left | a apply -f -; set=$(shows /left- a get replicasets -l app=left -o name); a delete deploy left --cascade=orphan
         a delete $set; gone there get $set",
        &[],
    ),
    // The ConfigMap whose owner does not exist shows that the workspace's collector has had its turn.
    works(
        "set -e; a run build --image one; owned ConfigMap of-pod pod/build 'data: {}' | a create -f -
         owned ConfigMap of-nobody secret/pull 'data: {}' | jq '.metadata.ownerReferences[0].name = \"none\"' | a create -f -
         gone a get configmap of-nobody; a get configmap of-pod",
        &["will outlast its owner, the Pod build"],
    ),
    works(
        r#"set -e; owned Pod of-secret secret/pull "$bare" | a create -f -; owned Pod of-service service/web "$bare" | a create -f -
           uid() { "$1" get $2 -o jsonpath="{.metadata.$3uid}"; }
           [[ $(uid there pod/of-service 'ownerReferences[0].') == $(uid there service/web) && -z $(uid there pod/of-secret 'ownerReferences[0].') ]]
           [[ $(uid a pod/of-service 'ownerReferences[0].') == $(uid a service/web) && $(uid a pod/of-secret 'ownerReferences[0].') == $(uid a secret/pull) ]]
           a delete service web; gone a get pod of-service; a get pod of-secret"#,
        &["will outlast its owner, the Secret pull"],
    ),
];

const EVERYDAY: &[Step] = &[
    // KWOK would start the pod without its ConfigMap, so no node fits.
    works(
        r#"set -e; a run early --image one --overrides '{"spec": {"nodeSelector": {"a": "b"}, "volumes": [{"name": "late", "configMap": {"name": "late"}}]}}'
           sleep 2; a create configmap late; shows configmap/late there get configmap late -o name"#,
        &[],
    ),
    works(
        "set -e; a create namespace lab; a run elsewhere -n lab --image one; selected() { echo \"<$(a get pods -A --field-selector metadata.name!=x,$1 -o name)>\"; }
         shows '<pod/elsewhere>' selected metadata.namespace=lab; selected metadata.namespace!=default; selected metadata.namespace=shop-lab",
        &["<pod/elsewhere>\n<pod/elsewhere>\n<>"],
    ),
    works(
        "set -e; a create configmap unnamed; a create configmap read; a label configmap read compute.hanse.dev/deliver=true app=a
         shows configmap/read there get configmaps -l app=a -o name; a delete configmap read; gone there get configmap read; gone there get configmap unnamed",
        &[],
    ),
    works(
        "set -e; shows Scheduled a describe pod elsewhere -n lab; a get pod elsewhere -n lab -o json | jq '.metadata.labels.b = \"c\"' | a replace -f -
         a create --raw /clusters/root:shop/api/v1/namespaces/lab/pods/elsewhere/eviction -f - <<<'{\"apiVersion\": \"policy/v1\", \"kind\": \"Eviction\", \"metadata\": {\"name\": \"elsewhere\", \"namespace\": \"lab\"}}'
         gone a get pod elsewhere -n lab",
        &["replaced"],
    ),
    // kubectl sends the copy in protobuf, and it names an account of its own namespace.
    works(
        r#"set -e; a create serviceaccount app; a run own --image one --overrides '{"spec": {"serviceAccountName": "app"}}'
           a debug own --copy-to twin --image two; there get pod twin -o jsonpath='{.spec.serviceAccountName} {.spec.containers[*].image}'"#,
        &["app one two"],
    ),
    works(
        "a get priorityclasses && a get storageclasses,ingressclasses,runtimeclasses && ! a delete priorityclass system-node-critical && hanse api status --kubeconfig alice",
        &["system-node-critical", "only reads this kind", "was published with Kubernetes v1."],
    ),
    works("a create rolebinding viewer --clusterrole view --serviceaccount default:app", &["gets the ClusterRole view only in this workspace"]),
    // No controller provisions or resizes a volume here, so the owner binds the claim, and the test ends at its request.
    works(
        r#"set -e; owner create -f - <<<'!!map {apiVersion: storage.k8s.io/v1, kind: StorageClass, metadata: {name: grows}, provisioner: example.com/none, allowVolumeExpansion: true}'
           size='storageClassName: grows, accessModes: [ReadWriteOnce]'
           a apply -f - <<<"!!map {apiVersion: apps/v1, kind: StatefulSet, metadata: {name: db}, spec: {selector: {matchLabels: {app: db}}, $(pods db),
             volumeClaimTemplates: [{metadata: {name: data}, spec: {$size, resources: {requests: {storage: 1Gi}}}}]}}"
           shows Pending a get pvc data-db-0; ! a patch pvc data-db-0 -p '{"spec": {"volumeName": "other"}}' || false
           owner create -f - <<<"!!map {apiVersion: v1, kind: PersistentVolume, metadata: {name: disk}, spec: {$size, capacity: {storage: 1Gi}, hostPath: {path: /disk},
             claimRef: {namespace: shop-default, name: data-db-0}}}"
           shows Bound a get pvc data-db-0; a patch pvc data-db-0 -p '{"spec": {"resources": {"requests": {"storage": "2Gi"}}}}'
           for side in there a; do shows 2Gi $side get pvc data-db-0 -o jsonpath='{.spec.resources.requests.storage}'; done"#,
        &["may not choose a volume"],
    ),
    fails(
        "deployment chooser 'volumes: [{name: a, ephemeral: {volumeClaimTemplate: {spec: {volumeName: disk, accessModes: [ReadWriteOnce], resources: {requests: {storage: 1}}}}}}]' | a apply -f -",
        &["may not choose a volume"],
    ),
    // The cluster demands a label of each new namespace. The template gives it, and can take it away again.
    works(
        r#"set -e; policy='apiVersion: admissionregistration.k8s.io/v1, metadata: {name: owned}'
           owner create -f - <<<"!!map {$policy, kind: ValidatingAdmissionPolicy, spec: {validations: [{expression: 'has(object.metadata.labels.owner)'}],
             matchConstraints: {resourceRules: [{apiGroups: [''], apiVersions: [v1], operations: [CREATE], resources: [namespaces]}]}}}"
           owner create -f - <<<"!!map {$policy, kind: ValidatingAdmissionPolicyBinding, spec: {policyName: owned, validationActions: [Deny]}}"
           shows denied owner create namespace unowned --dry-run=server
           publish() { echo "!!map {apiVersion: v1, kind: Namespace, metadata: {labels: {$1}}}" >template.yaml; hanse api publish --from root:kube --export compute --template template.yaml; }
           publish 'owner: platform'; a create namespace labelled; deployment one | a apply -n labelled -f -; a wait -n labelled --for condition=Delivered deploy/one
           publish ''; shows '<>' owner get namespace shop-labelled -o jsonpath='<{.metadata.labels.owner}>'"#,
        &[],
    ),
];

/// The Secrets are newer than the backup of the team's region.
const BEFORE_RESTORE: &[Step] = &[works(
    "set -e; a create configmap doomed; a label configmap doomed compute.hanse.dev/deliver=true; shows configmap/doomed there get configmap doomed -o name
     hanse backup region -q --region us --to us.backup; a create secret generic named --from-literal A=1; a set env deploy/web --from secret/named
     a create secret generic labelled; a label secret labelled compute.hanse.dev/deliver=true
     for name in named labelled; do shows secret/$name there get secret $name -o name; done",
    &[],
)];
/// A survey has deleted the ConfigMap, so it has seen that the workspace lacks the Secrets.
const AFTER_RESTORE: &[Step] = &[works(
    "set -e; shows '<>' there get deploy web -o jsonpath='<{..env}>'; ! a get secret named || false
     a delete configmap doomed; gone there get configmap doomed; there get secrets named labelled",
    &[],
)];

#[test]
#[ignore = "needs kubectl, jq and the programs of docs/tour/programs"]
fn a_cluster_gets_the_same_objects_through_a_workspace_as_directly() -> Result<()> {
    hanse_tests::needs::programs(&["jq"])?;
    let runtime = runtime()?;
    let mut rig = runtime.block_on(Rig::start(Federation::up("eu,us", 1)?, ""))?;
    rig.cluster.run_pods(&rig.federation)?;
    runtime.block_on(rig.start_agent())?;
    rig.give_ownership()?;

    let shell = shell(&rig, &format!("{FUNCTIONS}{COMPARISON}{OWNERS}"))?;
    shell.run_all(&WITHOUT_COMPUTE[..1])?;
    let all = [CHANGES, CONTROLLERS, LIMITS, DELETIONS, EVERYDAY, BEFORE_RESTORE];
    all.into_iter().try_for_each(|steps| shell.run_all(steps))?;

    rig.federation.kill("us-1")?;
    rig.run("rm -r us-1/data && hansed restore --from us.backup --config us-1/hansed.toml")?;
    rig.federation.start("us-1")?;
    runtime.block_on(rig.federation.ready("us-1"))?;
    shell.run_all(AFTER_RESTORE)
}
