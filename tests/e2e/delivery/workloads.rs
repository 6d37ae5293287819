//! Kubernetes' workload kinds in a workspace: `docs/use/workloads.md`, rule by rule. The cluster has its real controllers
//! and scheduler, and KWOK plays its node. `tour` has Helm, and a move that ends.

mod attempts;
mod generated;
mod oracle;

use std::process::Command;

use anyhow::{Result, ensure};
use hanse_tests::agent::Agent;
use hanse_tests::binary::project;
use hanse_tests::delivery::Rig;
use hanse_tests::federation::Federation;
use hanse_tests::needs;
use hanse_tests::upstream::Upstream;

use super::shell;
use crate::runtime;
use crate::shell::{Step, fails, works};

/// `a` is Alice's kubectl, and `there` that of the owner in her namespace. `pods SPEC` prints a pod template with further
/// fields, and `deployment NAME SPEC` a manifest.
const FUNCTIONS: &str = r#"
a() { kubectl --kubeconfig alice "$@"; }
there() { owner -n shop-default "$@"; }
second() { kubectl --kubeconfig second.kubeconfig -n shop-default "$@"; }
pods() { echo "template: {metadata: {labels: {app: $1}}, spec: {containers: [{name: main, image: one, $3}], $2}}"; }
deployment() { echo "!!map {apiVersion: apps/v1, kind: Deployment, metadata: {name: $1}, spec: {selector: {matchLabels: {app: $1}}, $(pods "$@")}}"; }
finish() { for pod in $(there get pods -l job-name=$1 -o name); do there patch $pod --subresource status -p '{"status": {"phase": "Succeeded"}}'; done; }
give_address() { $1 patch ingress web --subresource status -p '{"status": {"loadBalancer": {"ingress": [{"ip": "192.0.2.1"}]}}}'; }
may() { there auth can-i --as system:serviceaccount:shop-default:app "$@"; }
"#;

const WITHOUT_COMPUTE: &[Step] = &[
    works(
        "hanse user add alice >alice && hanse ws create :root:shop --region us && hanse grant alice cluster-admin root:shop && hanse ws --kubeconfig alice :root:shop",
        &[],
    ),
    works(
        "a get all && a cluster-info && a get pods -A --field-selector status.phase=Running",
        &["No resources found", "is running at"],
    ),
    works(
        "a create configmap one --dry-run=client -o yaml | a label --local -f - a=b -o yaml | a apply --prune -l a=b -f -",
        &["configmap/one created"],
    ),
    fails("a run one --image one", &["this workspace has no compute for pods", "--workloads"]),
    fails("deployment one | a apply --server-side -f -", &["this workspace has no compute for deployments"]),
];

const KINDS: &[Step] = &[
    works(
        "owner create -f - <<<'!!map {apiVersion: apiextensions.k8s.io/v1, kind: CustomResourceDefinition, metadata: {name: pods.metrics.k8s.io, annotations: {api-approved.kubernetes.io: unapproved}},
             spec: {group: metrics.k8s.io, scope: Namespaced, names: {plural: pods, singular: podmetrics, kind: PodMetrics}, versions: [{name: v1beta1, served: true, storage: true,
             schema: {openAPIV3Schema: {type: object, x-kubernetes-preserve-unknown-fields: true}}}]}}' && shows PodMetrics owner get --raw /openapi/v3/apis/metrics.k8s.io/v1beta1 >/dev/null",
        &[],
    ),
    fails("hanse api publish --from root:kube --export compute --workloads boats.sea.example.com", &["either workloads or the kinds of an operator"]),
    // A watch from before the binding must not stay silent.
    works(
        "timeout 80 kubectl --kubeconfig alice get pods -w >early 2>&1 &
         hanse api publish --from root:kube --export compute --workloads --for group:system:authenticated && shows 'is bound' hanse api bind --kubeconfig alice root:compute --accept all && wait && cat early",
        &["serves it", "begin with shop-", "served from elsewhere"],
    ),
    fails("a create -f - <<<'!!map {apiVersion: apps/v1, kind: DaemonSet, metadata: {name: all}}'", &["no compute for daemonsets"]),
    works("a get pods && a explain deployment.spec.replicas", &["No resources found in default", "Number of desired pods"]),
    works("KUBECONFIG=alice ./typed", &["created with 1 replica and RollingUpdate", "2 have the new image", "the Job is suspended", "the Job is gone"]),
    works(
        "deployment web '' 'env: [{name: A, value: a}, {name: B, value: b}], resources: {requests: {cpu: 0.1}}' | a apply -f - && a rollout status deploy/web
         deployment web '' 'env: [{name: B, value: b}]' >web.yaml && a apply -f web.yaml && a apply -f web.yaml && a rollout status deploy/web && there get deploy web -o jsonpath='[{..env[*].name}]'",
        &["web configured", "web unchanged", "[B]"],
    ),
    works(
        "kubectl get apiresourceschemas -o json | grep -o 'patch-strategies.*' | tr -d '\\\\' | grep -o '\"volumeMounts\":{[^}]*}' | sort -u",
        &[r#""volumeMounts":{"$merge":"mountPath"}"#],
    ),
    works("deployment nulls 'affinity: {podAffinity: null}' | a apply --server-side -f - && a delete deploy nulls", &["serverside-applied"]),
    works("a scale deploy/web --replicas 2 && shows 2/2 a get deploy web && a rollout history deploy/web && a describe deploy web", &["1  ", "2  ", "NewReplicaSet:   web-"]),
    works(
        "a expose deploy web --port 80 --type NodePort && shows 80:3 a get service web && spec() { \"$1\" get service web -o jsonpath='{.spec.clusterIP} {..nodePort}'; }
         [[ $(spec a) == $(spec there) ]] && a patch service web -p '{\"spec\": {\"ports\": [{\"name\": \"a\", \"port\": 80}, {\"name\": \"b\", \"port\": 81}]}}'
         shows 81:3 a get service web && [[ $(spec a) == $(spec there) ]] && shows web- a get endpointslices",
        &[],
    ),
    works("a create ingress web --rule a.test/=web:80 && a create pdb web --selector app=web --min-available 1 && shows '1  ' a get pdb web && a get ingress", &["a.test"]),
    // No metrics exist here, so the autoscaler only keeps its bounds.
    works(
        "a create -f - <<<'!!map {apiVersion: autoscaling/v2, kind: HorizontalPodAutoscaler, metadata: {name: web},
             spec: {minReplicas: 3, maxReplicas: 4, scaleTargetRef: {apiVersion: apps/v1, kind: Deployment, name: web}}}'
         shows 3/3 a get deploy web && a set env deploy/web C=c && a rollout status deploy/web &&
         a scale deploy/web --replicas 4 && shows 3/3 a get deploy web && a delete hpa web && a scale deploy/web --replicas 1 && shows 1/1 there get deploy web",
        &[],
    ),
];

const ALONG: &[Step] = &[
    works(
        "a create secret generic key --from-literal a=1 && a create serviceaccount app && a create role app --verb get,update --resource configmaps,namespaces
         a create rolebinding app --role app --serviceaccount default:app && deployment app 'serviceAccountName: app' 'envFrom: [{secretRef: {name: key}}]' | a apply -f -
         a rollout status deploy/app && there get secret key -o name && may update configmaps && ! may update namespaces && shows RightsReduced a get events",
        &["secret/key", "yes", "no"],
    ),
    works("a delete rolebinding app && shows no may update configmaps && gone there get role app", &[]),
    works("a delete deploy app && a delete secret/key serviceaccount/app && gone there get secret key && gone there get serviceaccount app", &[]),
    // A Job runs once, also if its copy is lost.
    works(
        "a create job once --image one && shows once- a get pods && finish once && a wait --for condition=Complete job/once && there delete job once
         a label job once a=b && a create job brief --image one --dry-run=client -o json | a patch --local -f - -p '{\"spec\": {\"ttlSecondsAfterFinished\": 1}}' -o json | a create -f -
         shows brief- a get pods && finish brief && gone a get job brief && gone there get job brief && ! there get job once && a get job once",
        &["Complete"],
    ),
    // What a StatefulSet or a CronJob makes is shown, and can be deleted.
    works(
        "a apply -f - <<<\"!!map {apiVersion: apps/v1, kind: StatefulSet, metadata: {name: db}, spec: {selector: {matchLabels: {app: db}}, $(pods db),
             volumeClaimTemplates: [{metadata: {name: data}, spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}}]}}\"
         shows Pending a get pvc data-db-0 && shows FailedScheduling a describe pod db-0",
        &[],
    ),
    works(
        "a create cronjob nightly --image one --schedule '0 0 1 1 *' && shows nightly there get cronjobs -o name && there create job made --from cronjob/nightly
         shows Running a get job made && a delete cronjob nightly && gone a get job made && gone there get job made",
        &[],
    ),
];

const ASKED: &[Step] = &[
    works(
        "timeout 50 kubectl --kubeconfig alice get pods -A -w >watched & a create namespace new && a create configmap own -n new
         a run bare -n new --image one --overrides '{\"spec\": {\"volumes\": [{\"name\": \"own\", \"configMap\": {\"name\": \"own\"}}]}}'
         a wait -n new --for condition=Ready pod/bare && owner get configmap own -n shop-new -o name && shows bare cat watched && kill %1 && a get pods -A",
        &["configmap/own", "default  ", "new  "],
    ),
    works("a label pod bare -n new a=b && a logs -n new bare && a exec -i -n new bare -- head -n 1 <<<hello", &["the shop is open", "hello"]),
    works(
        "timeout 50 kubectl --kubeconfig alice port-forward -n new bare :80 >forwarded & port=$(shows Forwarding cat forwarded | grep -om1 ':[0-9][0-9][0-9]*')
         curl -s http://127.0.0.1$port/version; kill %1",
        &["etcdserver"],
    ),
    // KWOK sends what the pod's file gains.
    works(
        "say() { echo '2026-01-01T00:00:01.000000000Z stdout F a customer' >>\"$HERE/pod.txt\"; cat attached; }
         timeout 50 kubectl --kubeconfig alice attach -n new bare >attached & shows 'a customer' say && { kill %1; true; }",
        &[],
    ),
    // A CRD stands in for metrics-server.
    works(
        "for namespace in shop-new default; do owner create -n $namespace -f - <<<'!!map {apiVersion: metrics.k8s.io/v1beta1, kind: PodMetrics, metadata: {name: bare},
             containers: [{name: main, usage: {cpu: 7m, memory: 9Mi}}]}'; done; a top pods -A | tee used && [[ $(wc -l <used) == 2 ]]",
        &["new ", "7m", "9Mi"],
    ),
    fails("a scale replicasets -l app=web --replicas 5", &[]),
    works("a delete namespace new --wait=false && gone owner get pod bare -n shop-new", &[]),
];

/// The second cluster has no scheduler, so nothing becomes ready there.
const MOVING: &[Step] = &[
    fails("hanse api bind --kubeconfig alice root:compute --cluster second", &["the data of volumes cannot move", "default/data-db-0"]),
    works("a delete statefulset db && a delete pvc data-db-0 && gone there get pvc data-db-0 && gone a get pvc data-db-0", &[]),
    fails(
        "hanse api bind --kubeconfig alice root:compute --cluster second",
        &["exist only in cluster kube", "delete them: Secret default/planted, Pod default/safe. Save"],
    ),
    works(
        "there get pods -l app=web -o name >before && hanse api bind --kubeconfig alice root:compute --cluster second --force
         shows deployment.apps/web kubectl --kubeconfig second.kubeconfig get deployments -n shop-default -o name && shows 0/1 a get deploy web && hanse api status --kubeconfig alice",
        &["is leaving cluster kube, where all runs on until second is ready"],
    ),
    works(
        "hanse api bind --kubeconfig alice root:compute --cluster kube && shows 1/1 a get deploy web
         shows Terminating kubectl --kubeconfig second.kubeconfig get namespace shop-default && there get pods -l app=web -o name | diff - before",
        &[],
    ),
    works("give_address there && shows 192.0.2.1 a get ingress web", &[]),
];

/// Both clusters have a node now. The move begins while the old cluster's agent is down, and the team's region restarts.
const MOVING_ON: &[Step] = &[
    works(
        "hanse api bind --kubeconfig alice root:compute --cluster second && shows Running second get pods -l app=web",
        &[],
    ),
    works(
        "there get pods -l app=web -o name | diff - before && hanse api status --kubeconfig alice",
        &["is leaving cluster kube", "new addresses, as to ingresses/default/web"],
    ),
];
const HELD: &[Step] = &[
    works(
        "shows 1/1 a get deploy web && hanse api status --kubeconfig alice && give_address second",
        &["until second is ready"],
    ),
    works(
        "shows 'exist only there' hanse api status --kubeconfig alice && there get secret planted && hanse api bind --kubeconfig alice root:compute --cluster second --force",
        &["Secret default/planted, Pod default/safe"],
    ),
];
const MOVED: &[Step] = &[works(
    "second get pods -l app=web -o name >moved && gone owner get namespace shop-default && shows 1/1 a get deploy web && a get pods -l app=web -o name | diff - moved",
    &[],
)];

/// The team has a volume claim, and is deleting a Service, when the second cluster and its agent are lost for good.
const BEFORE_LOSS: &[Step] = &[works(
    "set -e; a apply -f - <<<\"!!map {apiVersion: apps/v1, kind: StatefulSet, metadata: {name: db}, spec: {selector: {matchLabels: {app: db}}, $(pods db),
       volumeClaimTemplates: [{metadata: {name: data}, spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}}]}}\"
     shows Pending a get pvc data-db-0; hanse ws create :root:other; hanse api bind -w :root:other root:compute --accept all --cluster second
     deployment web | at other apply -f -; at other wait --for condition=Delivered deploy/web",
    &[],
)];
const LOST: &[Step] = &[
    works(
        "set -e; shows 'cluster second has been away since 2' hanse api status --kubeconfig alice; hanse ws create :root:late --region eu
         hanse api bind -w :root:late root:compute; shows 'away since 2' a get deploy web -o jsonpath='{..message}'; a get events | grep ClusterAway",
        &["delivers to cluster kube"],
    ),
    works("a delete service web --wait=false && a get service web && ! a delete pvc data-db-0", &["out of reach"]),
    works("hanse api publish --from root:second --export compute --withdraw --force", &["second is declared lost"]),
    works(
        "gone a get service web && shows ClusterLost a get deploy web -o jsonpath='{..reason}' && hanse api status --kubeconfig alice",
        &["has declared the cluster second lost"],
    ),
    fails("hanse api bind --kubeconfig alice root:compute --cluster kube", &["delete the PersistentVolumeClaims"]),
    works(
        "set -e; a delete pvc data-db-0; hanse api bind --kubeconfig alice root:compute --cluster kube; shows 1/1 there get deploy web
         a wait --for condition=Delivered deploy/web; hanse api status --kubeconfig alice | tee status; ! grep leaving status",
        &["delivers to cluster kube"],
    ),
    works("kubectl delete workspace other && gone kubectl get workspace other", &[]),
];

#[test]
#[ignore = "needs kubectl, curl, Go and the programs of docs/tour/programs"]
fn workloads_run_by_the_rules_of_the_manual() -> Result<()> {
    needs::programs(&["go", "curl"])?;
    let runtime = runtime()?;
    let mut rig = runtime.block_on(Rig::start(Federation::up("eu,us", 1)?, ""))?;
    rig.cluster.run_pods(&rig.federation)?;
    let mut go = Command::new("go");
    go.current_dir(project().join("tests/go")).args(["build", "-o"]).arg(rig.federation.path().join("typed"));
    ensure!(go.arg("./workloads").status()?.success());
    runtime.block_on(rig.start_agent())?;
    rig.give_ownership()?;
    let shell = shell(&rig, FUNCTIONS)?;
    let mut results =
        [WITHOUT_COMPUTE, KINDS, ALONG, ASKED].map(|steps| shell.run_all(steps)).into_iter().collect::<Vec<_>>();
    results.push(attempts::run(&rig, FUNCTIONS));
    let mut second = runtime.block_on(Upstream::named(&rig.federation, "second", ""))?;
    let clusters = second.kubeconfig(&format!("https://{}", second.access.address)).to_string();
    let other_agent = Agent::start(&rig.federation, "other", &clusters, &[])?;
    rig.run(
        "kubectl --kubeconfig second.kubeconfig create clusterrolebinding owner --clusterrole cluster-admin --group hanse:cluster-admin
         shows Ready kubectl get clustermount second && hanse api publish --from root:second --export compute --regions eu",
    )?;
    results.push(shell.run_all(MOVING));
    second.run_pods(&rig.federation)?;
    results.push(shell.run_all(&[works("gone second get namespace shop-default", &[])]));
    rig.agent = None;
    results.push(shell.run_all(MOVING_ON));
    rig.federation.kill("us-1")?;
    rig.federation.start("us-1")?;
    runtime.block_on(rig.federation.ready("us-1"))?;
    runtime.block_on(rig.start_agent())?;
    results.extend([HELD, MOVED, BEFORE_LOSS].map(|steps| shell.run_all(steps)));
    drop((other_agent, second));
    results.push(shell.run_all(LOST));
    let wrong: Vec<String> = results.into_iter().filter_map(|result| Some(format!("{:#}", result.err()?))).collect();
    ensure!(wrong.is_empty(), "{}", wrong.join("\n"));
    ensure!(rig.federation.panics()?.is_empty(), "{:?}", rig.federation.panics()?);
    Ok(())
}

/// The agent delivers the copy, which is restored after the drill. So it has had its chance to deliver the drill.
const DRILL: &[Step] = &[
    works(
        "hanse api publish --from root:kube --export compute --workloads --for group:system:authenticated && shows 'is bound' hanse api bind --kubeconfig alice root:compute --accept all
         deployment web '' '' | a apply -f - && a rollout status deploy/web && hanse backup workspace -q root:shop --to shop.backup",
        &["successfully rolled out"],
    ),
    works(
        "hanse restore workspace --from shop.backup --to root:trial --drill --region us
         trial() { kubectl -s $SERVER/clusters/root:trial \"$@\"; }
         trial get deploy web -o name && deployment more '' '' | trial apply -f - && ! trial get pods",
        &["it is a drill", "deployment.apps/web", "deployment.apps/more created", "which no cluster sees"],
    ),
    works(
        "hanse restore workspace --from shop.backup --to root:twin --copy --region us && shows web owner -n twin-default get deploy >/dev/null
         echo \"<$(owner get deploy -A -o jsonpath='{.items[*].metadata.namespace}')>\"",
        &["the copy will start", "the cluster kube runs its objects: 1 deployments.apps", "root:twin is restored", "<shop-default twin-default>"],
    ),
    works("kubectl delete workspace trial", &["deleted"]),
];

#[test]
#[ignore = "needs kubectl and the programs of docs/tour/programs"]
fn no_cluster_runs_the_workloads_of_a_drill() -> Result<()> {
    let runtime = runtime()?;
    let mut rig = runtime.block_on(Rig::start(Federation::up("eu,us", 1)?, ""))?;
    rig.cluster.run_pods(&rig.federation)?;
    runtime.block_on(rig.start_agent())?;
    rig.give_ownership()?;

    let shell = shell(&rig, FUNCTIONS)?;
    shell.run_all(&WITHOUT_COMPUTE[..1])?;
    shell.run_all(DRILL)
}
