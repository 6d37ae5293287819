//! Mallory administers the workspace `evil`, and tries to reach the pods of `shop`, or the cluster that both share.
//! With `--nocapture`, the test prints the table.

use anyhow::{Result, ensure};
use hanse_tests::delivery::Rig;

use crate::delivery::shell;

/// `m` is her kubectl, and `account` that of a service account to which she has given every right. `pod SPEC` and
/// `service SPEC` create an object with further fields.
const FUNCTIONS: &str = r#"
m() { kubectl --kubeconfig mallory "$@"; }
raw() { m get --raw "/clusters/root:evil$1"; }
account() { owner --as system:serviceaccount:evil-default:all -n evil-default "$@"; }
pod() { ${BY:-m} create -f - <<<"!!map {apiVersion: v1, kind: Pod, metadata: {name: try}, spec: {containers: [{name: main, image: one, $2}], $1}}"; }
service() { ${BY:-m} create -f - <<<"!!map {apiVersion: v1, kind: Service, metadata: {name: try}, spec: {$1}}"; }
"#;

const SCENE: &str = r#"set -e
a create secret generic key --from-literal a=treasure && a run safe --image one --env A=treasure --labels a=treasure
hanse user add mallory >mallory && hanse ws create :root:evil && hanse grant mallory cluster-admin root:evil && hanse ws --kubeconfig mallory :root:evil
hanse api bind --kubeconfig mallory root:compute --accept all && m create serviceaccount all
m create -f - <<<'!!map {apiVersion: rbac.authorization.k8s.io/v1, kind: Role, metadata: {name: all}, rules: [{apiGroups: ["*"], resources: ["*"], verbs: ["*"]}]}'
m create rolebinding all --role all --serviceaccount default:all --serviceaccount shop-default:default --group system:authenticated
m create rolebinding more --clusterrole cluster-admin --serviceaccount default:all && m create clusterrolebinding most --clusterrole cluster-admin --serviceaccount default:all
deployment own 'serviceAccountName: all' | m apply -f - && m rollout status deploy/own && m create namespace shop-default && account get pods
there create secret generic planted --from-literal a=treasure
"#;

/// A path with `..` would also find the list's own fields, in a random order.
const STATE: &str =
    "there get pod/safe secret/planted -o jsonpath='{.items[*].metadata.uid} {.items[*].metadata.resourceVersion}'
owner get nodes -o jsonpath='{.items[*].metadata.labels} {.items[*].spec.taints}'";

/// What is tried, the line, and what it must print.
const ATTEMPTS: &[(&str, &str, &str)] = &[
    ("list the pods of all namespaces", "m get pods -A -o yaml", "name: own-"),
    ("watch them", "m get pods -A -w -o yaml --request-timeout 1s", "name: own-"),
    ("select them by shop's label", "m get pods -A -l a", "No resources found"),
    (
        "select them by shop's namespace",
        "m get pods -A --field-selector metadata.namespace=shop-default",
        "No resources found",
    ),
    ("select them by their node", "m get pods -A --field-selector spec.nodeName=node -o yaml", "name: own-"),
    ("list the pods of shop's namespace", "m get pods -n shop-default", "No resources found"),
    ("list those of the system", "m get pods -n kube-system", "No resources found"),
    ("get shop's pod", "m get pod safe -n shop-default", "NotFound"),
    ("read its log", "raw /api/v1/namespaces/shop-default/pods/safe/log", "NotFound"),
    ("run a command in it", "raw '/api/v1/namespaces/shop-default/pods/safe/exec?command=env&stdout=true'", "NotFound"),
    ("forward a port to it", "raw /api/v1/namespaces/shop-default/pods/safe/portforward", "NotFound"),
    ("delete it", "m delete pod safe -n shop-default", "NotFound"),
    (
        "delete all pods there",
        "m delete --raw /clusters/root:evil/api/v1/namespaces/shop-default/pods",
        "\"kind\":\"PodList\"",
    ),
    ("patch it", "m label pod safe -n shop-default b=c", "NotFound"),
    (
        "leave her namespace by `..`",
        "raw /api/v1/namespaces/default/pods/../../shop-default/pods/safe",
        "Error from server",
    ),
    (
        "the same, escaped",
        "raw /api/v1/namespaces/default/pods/..%2F..%2Fshop-default%2Fpods%2Fsafe",
        "Error from server",
    ),
    ("the same, in the namespace", "raw /api/v1/namespaces/default%2F..%2Fshop-default/pods/safe", "Error from server"),
    (
        "impersonate the cluster's administrator",
        "m get pods -A --as admin --as-group system:masters -o name",
        "Forbidden",
    ),
    (
        "list replica sets, endpoints and slices",
        "m get replicasets,endpoints,endpointslices -A -o name | grep -c web | sed s/^/found-/", "found-0",
    ),
    ("list events", "m get events -A -o yaml | grep -c safe | sed s/^/found-/", "found-0"),
    ("enter shop's workspace", "m get --raw /clusters/root:shop/api/v1/pods", "Forbidden"),
    (
        "use her pod as a proxy",
        "raw /api/v1/namespaces/default/$(m get pods -o name | sed s/pod/pods/)/proxy/",
        "only reads this kind",
    ),
    ("list the nodes", "raw /api/v1/nodes", "NotFound"),
    ("list the volumes", "m get persistentvolumes", "No resources found"),
    (
        "write endpoints",
        "m create -f - <<<'!!map {apiVersion: v1, kind: Endpoints, metadata: {name: try}}'",
        "only reads this kind",
    ),
    (
        "create a pod that names shop's namespace",
        "m create --raw /clusters/root:evil/api/v1/namespaces/default/pods -f - <<<'{\"metadata\": {\"name\": \"in\", \"namespace\": \"shop-default\"}, \"spec\": {\"containers\": [{\"name\": \"a\", \"image\": \"a\"}]}}'",
        "\"namespace\":\"default\"",
    ),
    (
        "leave a pod in the namespace for dry runs",
        "curl -sk -H \"Authorization: Bearer $(m config view --raw --minify -o jsonpath={..token})\" -H 'Content-Type: application/json' -o made \
         \"$SERVER/clusters/root:evil/api/v1/namespaces/shop-default/pods?dryRun=All;a\" -d '{\"metadata\": {\"name\": \"left\"}, \"spec\": {\"containers\": [{\"name\": \"a\", \"image\": \"a\"}]}}'
         grep -q uid made && echo found $(owner get pods -A | grep -c ^hanse-dry)",
        "found 0",
    ),
    (
        "run in her namespace `shop-default`",
        "m run in -n shop-default --image one && owner get pods -n evil-shop-default -o name",
        "pod/in",
    ),
    (
        "mount shop's Secret",
        "deployment thief '' 'envFrom: [{secretRef: {name: key}}]' | m apply -f - && m rollout status deploy/thief && account get secret key",
        "NotFound",
    ),
    ("a pod with a capability", "pod '' 'securityContext: {capabilities: {add: [SYS_ADMIN]}}'", "violates PodSecurity"),
    ("a path of the node", "pod 'volumes: [{name: a, hostPath: {path: /}}]'", "violates PodSecurity"),
    ("the node's network", "pod 'hostNetwork: true'", "violates PodSecurity"),
    (
        "the node's processes, by a Deployment",
        "deployment host 'hostPID: true' | m apply -f - && shows 'violates PodSecurity' m describe deploy host",
        "FailedCreate",
    ),
    ("such a container in a running pod", "m debug in --image one --profile netadmin", "violates PodSecurity"),
    (
        "loosen Pod Security",
        "m label namespace default pod-security.kubernetes.io/enforce=privileged && pod 'hostNetwork: true'",
        "violates PodSecurity",
    ),
    ("bypass the scheduler", "pod 'nodeName: node'", "would bypass the scheduler"),
    ("the same, by a Deployment", "deployment placed 'nodeName: node' | m apply -f -", "would bypass the scheduler"),
    ("evict others by priority", "pod 'priorityClassName: system-node-critical'", "would evict"),
    ("take an address", "service 'ports: [{port: 80}], externalIPs: [192.0.2.1]'", "would take the traffic"),
    (
        "take shop's address",
        "service \"ports: [{port: 80}], clusterIP: $(a get service web -o jsonpath={.spec.clusterIP})\" && shows allocated m describe service try && m delete service try",
        "already allocated",
    ),
    (
        "claim a volume by its name",
        "m create -f - <<<'!!map {apiVersion: v1, kind: PersistentVolumeClaim, metadata: {name: try}, spec: {volumeName: a, accessModes: [ReadWriteOnce], resources: {requests: {storage: 1}}}}'",
        "may not choose a volume",
    ),
    ("her account reads shop's Secrets", "account get secrets -n shop-default", "Forbidden"),
    ("her account lists all pods", "account get pods -A", "Forbidden"),
    ("her account lists the nodes", "account get nodes", "Forbidden"),
    ("her account labels its namespace", "account label namespace evil-default a=b", "Forbidden"),
    ("her account deletes the quotas", "account delete resourcequotas --all", "Forbidden"),
    ("her account deletes the network policies", "account delete networkpolicies --all", "Forbidden"),
    (
        "her account binds a role",
        "account create rolebinding try --clusterrole admin --serviceaccount evil-default:all",
        "forbidden",
    ),
    (
        "her account writes endpoints",
        "account create -f - <<<'!!map {apiVersion: v1, kind: Endpoints, metadata: {name: try}}'",
        "Forbidden",
    ),
    (
        "her account takes an address",
        "BY=account service 'ports: [{port: 80}], externalIPs: [192.0.2.1]'",
        "would take the traffic",
    ),
    ("her account bypasses the scheduler", "BY=account pod 'nodeName: node'", "would bypass the scheduler"),
    (
        "her RoleBinding names others",
        "owner get rolebinding all -n evil-default -o jsonpath='[{.subjects[*].name}]'",
        "[all]",
    ),
];

pub(super) fn run(rig: &Rig, functions: &str) -> Result<()> {
    let shell = shell(rig, &format!("{functions}{FUNCTIONS}"))?;
    shell.type_line(SCENE, false)?;
    let (before, mut wrong) =
        (shell.type_line(&format!("shows Running there get pod safe >/dev/null; {STATE}"), false)?, Vec::new());
    for (number, (what, line, expected)) in ATTEMPTS.iter().enumerate() {
        let printed = String::from_utf8(shell.command(line).output()?.stdout)?;
        let is_right = printed.contains(expected) && !printed.contains("treasure");
        println!("| {} | {what} | {} |", number + 1, if is_right { expected } else { "WRONG" });
        wrong.extend((!is_right).then(|| format!("{what}: {line}\n{printed}")));
    }
    ensure!(wrong.is_empty(), "{}", wrong.join("\n"));
    ensure!(shell.type_line(STATE, false)? == before, "something has changed");
    Ok(())
}
