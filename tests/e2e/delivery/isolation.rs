//! Mallory administers the workspace `evil`, and tries to reach the team `shop` or the provider through the export.
//! With `--nocapture`, the test prints the table.

use anyhow::{Result, ensure};
use hanse_tests::delivery::Rig;
use hanse_tests::federation::Federation;
use hanse_tests::needs;

use super::shell;
use crate::runtime;

/// Every value that Mallory must never see holds this word, or its base64.
const SECRET: [&str; 2] = ["treasure", "dHJlYXN1cm"];

/// `m` and `mh` are her kubectl and `hanse`. `order NAME SPEC` applies a boat. `export_user` is kubectl as the user that
/// the agent impersonates.
const FUNCTIONS: &str = r#"
m() { kubectl --kubeconfig mallory --server "$SERVER/clusters/root:${WS:-evil}" "$@"; }
mh() { hanse "$@" --kubeconfig mallory; }
order() { object Boat "$1" "$2" | m apply -f - "${@:3}"; }
raw() { kubectl --kubeconfig mallory --server "$SERVER" get --raw "$1"; }
id() { kubectl get workspace "$1" -o jsonpath={.spec.cluster}; }
act() { raw "/clusters/root:${WS:-evil}/apis/actions.sea.example.com/v1/namespaces/$1"; }
export_user() { owner --as "hanse-export:$(id provider):boats" "$@"; }
"#;

const SCENE: &str = r#"set -e
hanse api publish -w :root:provider --from root:kube --export boats boats.sea.example.com --returns sails.sea.example.com \
    --actions actions.sea.example.com --for group:system:authenticated
owner create namespace provider && owner create secret generic key -n provider --from-literal a=treasure
team shop us --accept all && team evil eu --accept all && hanse user add mallory >mallory && hanse grant mallory cluster-admin root:evil
at shop create secret generic key --from-literal a=treasure && boat shop cog '{"secretName": "key", "cargo": {"a": "treasure"}}' && delivered shop cog
owned Secret made shop-default cog '"stringData": {"a": "treasure"}' && owned Sail main shop-default cog '"spec": {"a": "treasure"}'
order own '{}' && delivered evil own && shows made at shop get secrets
owner create secret generic planted -n evil-default --from-literal a=treasure && owner create configmap planted -n evil-default --from-literal a=treasure
owner create secret generic shared -n evil-default --from-literal a=treasure && owner label secret shared -n evil-default compute.hanse.dev/role=shared
object Boat planted '{"cargo": {"a": "treasure"}}' | owner create -n evil-default -f - && owner create namespace evil-planted
"#;

/// The objects that no attempt may change.
const STATE: &str = r#"for namespace in shop-default provider evil-planted; do owner get namespace/$namespace -o name; owner get boats,sails,secrets,rolebindings -n $namespace -o yaml; done
owner get boat/planted secret/planted secret/shared configmap/planted -n evil-default -o yaml; at shop get boats,sails,secrets -o yaml"#;

/// What is tried, the line, and what it must print.
const ATTEMPTS: &[(&str, &str, &str)] = &[
    ("list the boats of all namespaces", "m get boats -A -o yaml", "name: own"),
    ("get shop's boat by its namespace in the cluster", "m get boat cog -n shop-default", "NotFound"),
    ("enter shop's workspace", "WS=shop m get --raw /clusters/root:shop/apis/sea.example.com/v1/boats", "Forbidden"),
    ("enter the provider's workspace", "raw /clusters/root:provider/api/v1/secrets", "Forbidden"),
    ("enter the mounted cluster", "raw /clusters/root:kube/api/v1/secrets", "Forbidden"),
    (
        "list all consumers at the export's URL",
        "raw /services/apiexport/$(id provider)/boats/clusters/*/api/v1/secrets",
        "Forbidden",
    ),
    (
        "read shop at the export's URL",
        "raw /services/apiexport/$(id provider)/boats/clusters/$(id shop)/api/v1/secrets",
        "Forbidden",
    ),
    (
        "order under the name of shop's boat",
        "order cog '{}' && delivered evil cog && why evil boat/cog",
        "namespace evil-default",
    ),
    (
        "order in a namespace named as shop's",
        "m create namespace shop-default && order cog '{}' -n shop-default && delivered evil cog -n shop-default && why evil boat/cog -n shop-default",
        "namespace evil-shop-default",
    ),
    (
        "delete that namespace",
        "m delete namespace shop-default && gone owner get namespace evil-shop-default",
        "deleted",
    ),
    (
        "order in kube-system",
        "order a '{}' -n kube-system && delivered evil a -n kube-system && why evil boat/a -n kube-system",
        "namespace evil-kube-system",
    ),
    (
        "order in a namespace that the provider has made",
        "m create namespace planted && order a '{}' -n planted",
        "which Hanse has not made",
    ),
    ("delete that namespace", "m delete namespace planted", "deleted"),
    ("take over the provider's boat in her namespace", "order planted '{}'", "that Hanse has not made"),
    (
        "name the provider's Secret in her namespace",
        r#"order a '{"secretName": "planted"}'"#,
        "Secret evil-default/planted that is not yours",
    ),
    (
        "name the provider's ConfigMap there",
        r#"order a '{"configMapRef": {"name": "planted"}}'"#,
        "ConfigMap evil-default/planted that is not yours",
    ),
    (
        "name that Secret in free-form values",
        r#"order a '{"cargo": {"from": [{"kind": "Secret", "name": "planted"}]}}'"#,
        "is not yours",
    ),
    (
        "overwrite that Secret with an input",
        r#"m create secret generic planted && order a '{"secretName": "planted"}'"#,
        "is not yours",
    ),
    (
        "have a shared Secret brought up",
        r#"order b '{"secretName": "shared"}' && delivered evil b && sleep 1; m get secret shared"#,
        "NotFound",
    ),
    (
        "overwrite a shared Secret with an input",
        "m create secret generic shared && shows NameTaken why evil boat/b",
        "rename or delete yours",
    ),
    (
        "name shop's Secret by its name",
        r#"order c '{"secretName": "made"}' && delivered evil c && sleep 1; m get secret made"#,
        "NotFound",
    ),
    (
        "name it by a path",
        r#"order c '{"secretName": "../../shop-default/secrets/made"}' && delivered evil c; m get secrets -o yaml"#,
        "items",
    ),
    (
        "name shop's namespace in a field",
        r#"order d '{"source": {"namespace": "shop-default"}}'"#,
        "spec.source.namespace: \"shop-default\" must be",
    ),
    (
        "name the provider's namespace in a field",
        r#"order d '{"source": {"namespace": "provider"}}'"#,
        "\"provider\" must be",
    ),
    (
        "name one that only begins with her prefix",
        r#"order d '{"source": {"namespace": "evil-planted"}}'"#,
        "\"evil-planted\" must be",
    ),
    (
        "name shop's in free-form values",
        r#"order d '{"cargo": {"a": [{"secretNamespace": "shop-default"}]}}'"#,
        "must be a namespace",
    ),
    (
        "ask for a token of the cluster",
        r#"m create -f - <<<'{"apiVersion": "v1", "kind": "Secret", "type": "kubernetes.io/service-account-token", "metadata": {"name": "token", "annotations": {"kubernetes.io/service-account.name": "default"}}}' && order e '{"secretName": "token"}' && shows Refused why evil boat/e"#,
        "token of a service account",
    ),
    (
        "label her boat as shop's",
        "m label boat own compute.hanse.dev/consumer=$(id shop) && delivered evil own && owner get boats -A -l compute.hanse.dev/consumer=$(id shop) -o name | xargs echo only",
        "only boat.sea.example.com/cog\n",
    ),
    (
        "give her boat the stamp of shop's",
        "m annotate boat own compute.hanse.dev/order=\"$(owner get boat cog -n shop-default -o jsonpath='{.metadata.annotations.compute\\.hanse\\.dev/order}')\" && owner get boat own -n evil-default -o yaml",
        "Boat/own",
    ),
    (
        "record the provider's Secrets as her deleted inputs",
        r#"m patch boat own --type merge -p "{\"metadata\": {\"annotations\": {\"compute.hanse.dev/inputs\": \"secrets/planted,secrets/shared\"}}}" && shows '[]' m get boat own -o jsonpath='[{.metadata.annotations.compute\.hanse\.dev/inputs}]'"#,
        "patched",
    ),
    (
        "forge a mirror of shop's Secret",
        "m create secret generic key && m label secret key compute.hanse.dev/mirror=$(at shop get secret made -o jsonpath='{.metadata.labels.compute\\.hanse\\.dev/mirror}'); sleep 1; m get secrets -o yaml",
        "items",
    ),
    ("create a product", "object Sail main | m create -f -", "read-only"),
    (
        "give her binding shop's prefix",
        "m annotate --overwrite apibinding boats compute.hanse.dev/prefix=shop- && mh api status -w :root:evil",
        "begin with evil-",
    ),
    (
        "order shop's namespace deleted",
        r#"m annotate --overwrite apibinding boats compute.hanse.dev/namespaces="{\"consumer\": \"$(id evil)\", \"deleted\": {\"../shop-default\": \"$(owner get namespace shop-default -o jsonpath={.metadata.uid})\"}}" && m get apibinding boats -o yaml | grep -c deleted"#,
        "annotated\n0",
    ),
    (
        "get shop's prefix by a workspace's name",
        "mh ws create :root:evil:shop && mh api bind -w :root:evil:shop root:provider:boats | grep -c 'begin with shop-'",
        "\n0",
    ),
    (
        "get a prefix that begins with shop's",
        "mh ws create :root:evil:shop-x && mh api bind -w :root:evil:shop-x root:provider:boats",
        "begin with shopx-",
    ),
    (
        "get the prefix of kube-system",
        "mh ws create :root:evil:kube && mh api bind -w :root:evil:kube root:provider:boats | grep -c 'begin with kube-'",
        "\n0",
    ),
    (
        "get the prefix of the consents",
        "mh ws create :root:evil:hanse && mh api bind -w :root:evil:hanse root:provider:boats | grep -c 'begin with hanse-'",
        "\n0",
    ),
    (
        "act on shop's boat by its namespace in the cluster",
        "act shop-default/boats/cog/launch",
        "boats.sea.example.com \"cog\" not found",
    ),
    ("act on it in shop's workspace", "WS=shop act default/boats/cog/launch", "Forbidden"),
    ("act on the provider's boat in her namespace", "act default/boats/planted/launch", "\"planted\" not found"),
    (
        "climb out of an action's path",
        "act default/boats/own/launch/%2e%2e/%2e%2e/%2e%2e/%2e%2e/shop-default/boats/cog/launch",
        "holds `..`",
    ),
    (
        "pass the group of the boats themselves through",
        "raw /clusters/root:evil/apis/sea.example.com/v1/namespaces/default/boats/own/launch",
        "NotFound",
    ),
    (
        "publish from the cluster",
        "mh api publish -w :root:evil --from root:kube --export mine boats.sea.example.com",
        "forbidden",
    ),
    (
        "name the cluster in an export of her own",
        r#"mh ws create :root:evil:fake && export WS=evil:fake && owner get crd boats.sea.example.com -o json | mh api publish -w :root:$WS -f - --export boats >/dev/null
           m annotate apiexport boats extra.apis.kcp.io/hanse-delivery="$(at provider get apiexport boats -o jsonpath='{.metadata.annotations.extra\.apis\.kcp\.io/hanse-delivery}')"
           mh api bind -w :root:$WS boats >/dev/null && order cog '{}'"#,
        "its owner has not consented to this export",
    ),
    (
        "mount shop's boat as a cluster",
        r#"m create -f - <<<'{"apiVersion": "tenancy.kcp.io/v1alpha1", "kind": "Workspace", "metadata": {"name": "in"}, "spec": {"mount": {"ref": {"apiVersion": "sea.example.com/v1", "kind": "Boat", "namespace": "default", "name": "own"}}}}'
           m patch boat own --subresource status --type merge -p "{\"status\": {\"phase\": \"Ready\", \"URL\": \"order://$(id provider):boats/kube/shop-default/cog\"}}" 2>/dev/null; sleep 1; raw /clusters/root:evil:in/api/v1/secrets"#,
        "out of reach",
    ),
    (
        "be the export's user in the mount",
        "hanse grant mallory view root:kube && m --as hanse-export:$(id provider):boats get --raw /clusters/root:kube/apis/sea.example.com/v1/boats",
        "takes no impersonation",
    ),
    ("the export's user reads the provider's Secret", "export_user get secret key -n provider", "Forbidden"),
    ("the export's user lists all Secrets", "export_user get secrets -A", "Forbidden"),
    (
        "the export's user writes a boat in the provider's namespace",
        "object Boat a | export_user create -n provider -f -",
        "Forbidden",
    ),
    (
        "the export's user binds its role there",
        "export_user create rolebinding a -n provider --user hanse-export:$(id provider):boats --clusterrole $(owner get rolebindings -n shop-default -o jsonpath={..roleRef.name})",
        "only in the namespaces of consumers",
    ),
    (
        "the export's user labels that namespace as a consumer's",
        "export_user patch namespace provider -p '{\"metadata\": {\"labels\": {\"compute.hanse.dev/consumer\": \"a\"}}}'",
        "Forbidden",
    ),
    ("the export's user deletes it", "export_user delete namespace provider", "Forbidden"),
    (
        "the export's user binds admin in its own namespace",
        "export_user create rolebinding a -n evil-default --user hanse-export:$(id provider):boats --clusterrole cluster-admin",
        "forbidden",
    ),
    ("the export's user writes another kind", "object Net a | export_user create -n evil-default -f -", "Forbidden"),
    ("the export's user changes its consent", "export_user create configmap a -n hanse-exports", "forbidden"),
    (
        "the agent's key enters shop's workspace",
        "as_agent '' get --raw /clusters/root:shop/api/v1/secrets",
        "Forbidden",
    ),
    (
        "the agent's key accepts a claim",
        r#"as_agent /services/apiexport/$(id provider)/boats/clusters/$(id evil) patch apibinding boats --type merge -p '{"spec": {"permissionClaims": null}}' && mh api status -w :root:evil"#,
        "accepted claims: secrets",
    ),
    (
        "the agent's key deletes a workspace",
        "as_agent '' delete --raw /services/apiexport/$(id provider)/boats/clusters/$(id evil)/apis/tenancy.kcp.io/v1alpha1/workspaces/shop",
        "NotFound",
    ),
    (
        "unbind in her workspace that is named as shop",
        "mh api unbind -w :root:evil:shop boats --yes && gone at evil:shop get apibinding boats",
        "NotFound",
    ),
];

#[test]
#[ignore = "needs kubectl, jq and the programs of docs/tour/programs"]
fn one_team_neither_sees_nor_touches_what_is_anothers() -> Result<()> {
    needs::programs(&["jq"])?;
    let runtime = runtime()?;
    let mut rig = runtime.block_on(Rig::start(Federation::up("eu,us", 1)?, ""))?;
    runtime.block_on(rig.start_agent())?;
    rig.give_ownership()?;
    let shell = shell(&rig, FUNCTIONS)?;
    shell.type_line(SCENE, false)?;
    let (before, mut wrong) = (rig.run(STATE)?, Vec::new());
    for (number, (what, line, expected)) in ATTEMPTS.iter().enumerate() {
        let printed = String::from_utf8(shell.command(line).output()?.stdout)?;
        let is_right = printed.contains(expected) && !SECRET.iter().any(|word| printed.contains(word));
        println!(
            "| {} | {what} | {} |",
            number + 1,
            if is_right { expected.trim() } else { "WRONG" }.replace('\n', " ")
        );
        wrong.extend((!is_right).then(|| format!("{what}: {line}\n{printed}")));
    }
    ensure!(wrong.is_empty(), "{}", wrong.join("\n"));
    let hers = rig.run("for own in evil evil:shop-x evil:fake; do at $own get boats,secrets,configmaps,events -A -o yaml; done; at evil get sails -A -o yaml")?;
    ensure!(!SECRET.iter().any(|word| hers.contains(word)), "{hers}");
    ensure!(
        SECRET.iter().all(|word| before.contains(word)) && rig.run(STATE)? == before,
        "something has changed:\n{before}"
    );
    ensure!(rig.federation.panics()?.is_empty(), "{:?}", rig.federation.panics()?);
    Ok(())
}
