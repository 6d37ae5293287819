//! Exports whose objects an agent delivers to a real kube-apiserver: `docs/use/delivery.md`, rule by rule.
//! kubectl plays the operator here. `tour` has the real cert-manager.

mod faults;
mod isolation;
mod operators;
mod workloads;

use anyhow::{Result, ensure};
use hanse_tests::delivery::Rig;
use hanse_tests::federation::Federation;

use crate::runtime;
use crate::shell::{Shell, Step, fails, works};

fn shell(rig: &Rig, functions: &str) -> Result<Shell> {
    Ok(Shell::new(&rig.federation, &[])?
        .beginning_with(format!("exec 2>&1\n{}{functions}\n", rig.prelude()?))
        .with_timeout_s(90))
}

const FUNCTIONS: &str = r#"publish() { hanse api publish -w :root:provider --from root:kube "$@"; }"#;

const PUBLISHING: &[Step] = &[
    fails("publish --export boats boats.sea.example.com", &["you may not read", "hanse:cluster-admin", "--print-consent"]),
    works("owner create clusterrole crds --verb get --resource crds && owner create clusterrolebinding crds --clusterrole crds --group hanse:view", &[]),
    fails("hanse api publish --from root:provider --export boats boats.sea.example.com", &["root:provider is no mounted cluster"]),
    fails("publish --export boats ships.sea.example.com", &["has no CustomResourceDefinition ships.sea.example.com"]),
    fails("publish --export boats harbours.sea.example.com", &["harbours.sea.example.com is not namespaced"]),
    fails("publish --export boats", &["name the CustomResourceDefinitions"]),
    // Whoever administers the mount in Hanse does not own the cluster.
    fails("publish --export boats boats.sea.example.com", &["you may not consent to an export in root:kube"]),
    fails("at provider get apiexport boats", &["NotFound"]),
    works(
        "echo '{apiVersion: v1, kind: Namespace, metadata: {labels: {tier: gold}}}' >template.yaml; echo --- >>template.yaml
         owner create quota small --hard secrets=20 --dry-run=client -o yaml >>template.yaml
         set -- --export boats boats.sea.example.com --returns sails.sea.example.com --template template.yaml
         publish \"$@\" --print-consent | owner apply -f - && publish \"$@\"",
        &["+ boats.sea.example.com", "+ sails.sea.example.com", "= the consent of root:kube", "the agent of root:kube serves it"],
    ),
    works(
        r#"owner patch crd boats.sea.example.com --type json -p '[{"op": "add", "path": "/spec/versions/0/schema/openAPIV3Schema/properties/spec/properties/flag", "value": {"type": "string"}}]'
           publish --export boats"#,
        &["~ boats.sea.example.com", "+ v1: spec.flag", "= sails.sea.example.com"],
    ),
];

const NAMESPACES: &[Step] = &[
    works("team shop us --accept all", &["delivers to cluster kube, where its namespaces begin with shop-"]),
    works("team shop-eu eu", &["begin with shopeu-"]),
    works("team kube2 eu && team a-b eu && team a eu", &["begin with kube2-", "begin with a-b-"]),
    works("hanse api status -w :root:a -o json | grep prefix | grep -v '\"a-\"'", &[]),
    works("boat shop one '{}' --dry-run=server && ! owner get namespace shop-default", &["NotFound"]),
    works(
        "boat shop one '{\"size\": 1}' && delivered shop one && why shop boat/one",
        &["Applied: in namespace shop-default of cluster kube"],
    ),
    works(
        "owner get namespace shop-default --show-labels; owner get quota -n shop-default",
        &["compute.hanse.dev/consumer=", "tier=gold", "small"],
    ),
    works(
        "at shop create namespace shop-web && boat shop two '{}' -n shop-web && shows two owner get boats -n shop-web",
        &[],
    ),
    works(
        "at shop create namespace web && ! boat shop two '{}' -n web",
        &["would be shop-web, which stands for your namespace shop-web"],
    ),
    works(
        "owner create namespace shop-old && at shop create namespace old && ! boat shop two '{}' -n old",
        &["which Hanse has not made"],
    ),
    works(
        "n=$(printf 'n%.0s' {1..60}) && at shop create namespace $n && ! boat shop two '{}' -n $n",
        &["which is too long"],
    ),
    works(
        "object Boat theirs | owner create -n shop-default -f - && ! boat shop theirs",
        &["Boat shop-default/theirs that Hanse has not made"],
    ),
    // An empty namespace stays.
    works("at shop delete boat two -n shop-web && sleep 3 && owner get namespace shop-web", &["Active"]),
    works("at shop delete namespace shop-web && gone owner get namespace shop-web", &[]),
    // A rename keeps the prefix, and the old name does not get it again.
    works(
        "boat kube2 a && hanse ws move :root:kube2 --to :root:tea && shows 'workspace: root:tea' owner get namespace kube2-default -o yaml && team kube2 eu | grep 'begin with kube2[^-]'",
        &[],
    ),
    works(
        "owner delete rolebindings --all -n shop-default && boat shop again && delivered shop again && at shop delete boat again",
        &[],
    ),
];

const BOTH_WAYS: &[Step] = &[
    fails("boat shop one '{\"size\": -1}'", &["The Boat \"one\" is invalid", "a boat has no negative size"]),
    works("boat shop-eu one '{\"size\": -1}' -v6 2>&1 | grep -m1 -o '422 Unprocessable'; true", &["422"]),
    works(
        "object Boat deep \"{\\\"cargo\\\": $(printf '{\"a\": %.0s' {1..150}) 1 $(printf '}%.0s' {1..150})}\" | at shop create -f -; true",
        &["levels deep"],
    ),
    // The default of `crew` is not the user's, so an autoscaler keeps it. `size` is.
    works(
        r#"owner patch boat one -n shop-default --type merge -p '{"spec": {"crew": 5, "size": 9}}' && at shop label boat one flag=red
           shows 'red 5 1' owner get boat one -n shop-default -o jsonpath='{.metadata.labels.flag} {.spec.crew} {.spec.size}'"#,
        &[],
    ),
    works(
        r#"owner patch boat one -n shop-default --type merge -p '{"spec": {"size": 8}}' && shows '[1]' owner get boat one -n shop-default -o jsonpath='[{.spec.size}]'"#,
        &[],
    ),
    works("boat shop one '{}' && shows '[]' owner get boat one -n shop-default -o jsonpath='[{.spec.size}]'", &[]),
    works(
        r#"status="{\"status\": {\"phase\": \"Afloat\", \"observedGeneration\": $(owner get boat one -n shop-default -o jsonpath={.metadata.generation})}}"
           owner patch boat one -n shop-default --subresource status --type merge -p "$status"
           shows 'Afloat 2 2' at shop get boat one -o jsonpath='{.status.phase} {.status.observedGeneration} {.metadata.generation}'"#,
        &[],
    ),
    works(
        r#"at shop create secret generic key --from-literal a=1 && at shop create secret generic unnamed && at shop create configmap chart --from-literal b=2
           boat shop in '{"secretName": "key", "configMapRef": {"name": "chart"}}' && delivered shop in
           owner get secrets,configmaps -n shop-default -o name | xargs echo all:"#,
        &["all: secret/key configmap/chart\n"],
    ),
    works(
        r#"at shop patch secret key -p '{"stringData": {"a": "2"}}' && shows Mg== owner get secret key -n shop-default -o yaml"#,
        &[],
    ),
    works("owner delete secret key -n shop-default && shows Mg== owner get secret key -n shop-default -o yaml", &[]),
    works("at shop delete secret key && gone owner get secret key -n shop-default", &[]),
    works(
        "at shop delete boat in && gone owner get configmap chart -n shop-default && at shop get configmap chart",
        &[],
    ),
    works(
        r#"owned Secret made shop-default one '"stringData": {"a": "1"}' && owned Sail main shop-default one '"status": {"set": true}'
           owned Secret unnamed shop-default one '"stringData": {"a": "1"}' && owner create secret generic beside -n shop-default
           shows MQ== at shop get secret made -o yaml && shows 'set: true' at shop get sail main -o yaml
           at shop get secrets --no-headers | awk '{printf "%s:%s ", $1, $3}'"#,
        &["made:1 unnamed:0 "],
    ),
    works("owner get boat one -n shop-default -o jsonpath={.spec.crew}", &["5"]),
    fails(r#"at shop patch secret made -p '{"stringData": {"a": "2"}}'"#, &["read-only"]),
    fails("object Sail own | at shop create -f -", &["read-only"]),
    works("at shop delete sail main && shows 'set: true' at shop get sail main -o yaml", &[]),
    works(
        r#"owner patch secret made -n shop-default -p '{"stringData": {"a": "2"}}' && shows Mg== at shop get secret made -o yaml"#,
        &[],
    ),
    works("owner delete sail main -n shop-default && gone at shop get sail main", &[]),
    works(
        r#"uid=$(owner get boat one -n shop-default -o jsonpath={.metadata.uid})
           owner create -n shop-default -f - <<<"--- 
             {apiVersion: v1, kind: Event, metadata: {name: e}, reason: Launched, message: it floats, type: Normal,
             involvedObject: {apiVersion: sea.example.com/v1, kind: Boat, namespace: shop-default, name: one, uid: $uid}}" --validate=false
           shows 'it floats' at shop describe boat one"#,
        &[],
    ),
    // Nothing passes without its claim.
    works(
        r#"at shop-eu create secret generic key && boat shop-eu in '{"secretName": "key"}' && delivered shop-eu in && why shop-eu boat/in
           ! owner get secret key -n shopeu-default && hanse api bind -w :root:shop-eu root:provider:boats --accept secrets
           shows Opaque owner get secret key -n shopeu-default"#,
        &["without the secrets that it names: `hanse api bind --accept secrets` allows them", "NotFound"],
    ),
    // A duplicate of a mirror is the user's own.
    works(
        "at shop get secret made -o json | sed 's/\"name\": \"made\"/\"name\": \"mine\"/; /resourceVersion/d' | at shop create -f - && at shop label secret mine a=b",
        &[],
    ),
    works(
        r#"at shop-eu patch apibinding boats --type json -p '[{"op": "replace", "path": "/spec/permissionClaims/0/selector", "value": {"matchLabels": {"a": "b"}}}]'
           shows '\"secrets/key\":\"\"' owner get boat in -n shopeu-default -o json && owner get secret key -n shopeu-default"#,
        &[],
    ),
];

const DELETION: &[Step] = &[
    works("at shop get boat one -o jsonpath={.metadata.finalizers}; at shop get secrets,namespaces -o jsonpath='[{..metadata.finalizers}]'", &["[\"compute.hanse.dev/delivered\"][]"]),
    works(
        r#"boat shop held && delivered shop held && at shop patch boat held --type json -p '[{"op": "add", "path": "/metadata/finalizers/0", "value": "a.io/b"}]'
           owner patch boat held -n shop-default --type merge -p '{"metadata": {"finalizers": ["c.io/d"]}}' && at shop delete boat held --wait=false
           shows DeletionHeld why shop boat/held && owner get boat held -n shop-default -o jsonpath='[{.metadata.deletionTimestamp}]'"#,
        &["a.io/b", "[]"],
    ),
    works(r#"at shop patch boat held --type json -p '[{"op": "remove", "path": "/metadata/finalizers/0"}]' && shows 'is deleting its copy' why shop boat/held"#, &[]),
    works(r#"owner patch boat held -n shop-default --type merge -p '{"metadata": {"finalizers": null}}' && gone at shop get boat held"#, &[]),
    // An order that is gone without its finalizer has ordered nothing.
    works("boat shop lost && delivered shop lost && owner delete boat lost -n shop-default && shows lost owner get boats -n shop-default", &[]),
    // A restored copy of the workspace is another consumer.
    works(
        "hanse backup workspace root:shop --data-dir . --region us --to shop.backup && hanse restore workspace --data-dir . --from shop.backup --to root:twin --region eu
         shows 'in namespace twin-default' why twin boat/one && hanse ws delete :root:twin && gone owner get namespace twin-default && owner get boat one -n shop-default",
        &[],
    ),
    // A second export shares the consumer's namespace.
    works(
        "owner create clusterrolebinding hanse:cluster-admin --clusterrole cluster-admin --group hanse:cluster-admin && publish --export nets nets.sea.example.com
         shows 'begin with shopeu-' hanse api bind -w :root:shop-eu root:provider:nets && object Net big | at shop-eu create -f - && shows big owner get nets -n shopeu-default
         hanse api unbind -w :root:shop-eu boats --yes && gone at shop-eu get apibinding boats && owner get nets,boats,secrets,quota -n shopeu-default -o name | xargs echo left:",
        &["left: net.sea.example.com/big\n"],
    ),
    works("at shop-eu delete net big && ! hanse api unbind -w :root:shop-eu nets", &["deletes in cluster kube the namespaces for default", "--yes"]),
    works("hanse api unbind -w :root:shop-eu nets --yes && gone owner get namespace shopeu-default", &[]),
    fails("hanse api bind -w :root:shop root:provider:boats --cluster other", &["its objects run in kube, and cannot move"]),
    fails("hanse api bind -w :root:kube2 root:provider:boats --cluster other", &["the export offers kube"]),
    works("boat a-b stays && boat a doomed && delivered a-b stays && delivered a doomed && at shop create namespace late && boat shop late '{}' -n late && delivered shop late -n late && at shop delete boat late -n late", &[]),
    works(
        r#"boat shop parent && delivered shop parent && owned Secret child shop-default parent '"data": {}' && at shop delete boat parent --cascade=orphan
           owner get secret child -n shop-default -o jsonpath='{.metadata.name} [{.metadata.ownerReferences}]'"#,
        &["child []"],
    ),
    // A successor takes over mirrors, inputs and namespaces.
    works(
        r#"team heir eu --accept all && at heir create secret generic key && boat heir a '{"secretName": "key"}' && delivered heir a
           owned Secret made heir-default a '"stringData": {"a": "1"}' && shows MQ== at heir get secret made -o yaml
           publish --export ships --identity-of boats boats.sea.example.com --returns sails.sea.example.com
           hanse api bind -w :root:heir root:provider:ships --accept all; hanse api unbind -w :root:heir boats --yes && gone at heir get apibinding boats
           owner patch secret made -n heir-default -p '{"stringData": {"a": "2"}}' && shows Mg== at heir get secret made -o yaml &&
           at heir delete secret key && gone owner get secret key -n heir-default &&
           hanse api unbind -w :root:heir ships --yes && gone owner get namespace heir-default"#,
        &[],
    ),
];

const WHILE_AWAY: &[Step] = &[
    works(
        "shows 'stored, but not checked or delivered yet: cluster kube is out of reach' boat shop good '{}' --dry-run=server",
        &[],
    ),
    works(
        "boat shop good && boat shop bad '{\"size\": -1}' && why shop boat/bad",
        &["Warning: stored, but not checked", "ClusterAway: cluster kube is out of reach"],
    ),
    works(
        "at shop delete namespace late && object Boat lost | at shop replace -f - && at shop delete boat lost --wait=false && hanse ws delete :root:a --timeout 0s",
        &[],
    ),
    works(
        "hanse api unbind -w :root:a-b boats --keep && gone at a-b get apibinding boats",
        &["leaves everything running in cluster kube"],
    ),
    // Without its finalizer an object is only absent.
    works(
        r#"at shop delete boat one --wait=false && at shop patch boat one --type merge -p '{"metadata": {"finalizers": null}}'"#,
        &[],
    ),
];

const AFTER_RETURN: &[Step] = &[
    works("delivered shop good && shows 'a boat has no negative size' why shop boat/bad && shows 'negative size' at shop get events", &["Refused: ", "Warning   Refused"]),
    works("boat shop bad '{\"size\": 1}' && delivered shop bad", &[]),
    works("gone owner get namespace shop-late && gone owner get boat lost -n shop-default && gone kubectl get workspace a && ! owner get boats -A | grep doomed", &[]),
    works("shows 'it exists only in cluster kube' at shop get events && owner get boat one -n shop-default", &[]),
    works(
        "before=$(owner get boat stays -n a-b-default -o jsonpath={.metadata.uid}) && hanse api bind -w :root:a-b root:provider:boats
         boat a-b stays '{\"size\": 3}' && shows \"$before 3\" owner get boat stays -n a-b-default -o jsonpath='{.metadata.uid} {.spec.size}'",
        &[],
    ),
    works(
        "owner create quota other --hard pods=1 --dry-run=client -o yaml >template.yaml && publish --export boats --template template.yaml
         gone owner get quota small -n shop-default && owner get quota other -n shop-default && shows '[]' owner get namespace shop-default -o jsonpath='[{.metadata.labels.tier}]'",
        &["~ the consent of root:kube", "gives each namespace ResourceQuota other"],
    ),
    works(
        "publish --export boats nets.sea.example.com --prune && at shop delete boat bad && gone owner get boat bad -n shop-default",
        &["- boats.sea.example.com", "the consent keeps boats.sea.example.com while it has copies"],
    ),
    works("publish --export boats --withdraw && shows 'no longer offers the cluster kube' hanse api status -w :root:shop && owner get boat good -n shop-default", &[]),
    works("owner get clusterroles,clusterrolebindings,validatingadmissionpolicies -o name | grep -c 'export.boats'; true", &["0"]),
    works("at provider delete apiexport nets && publish --export nets --withdraw && ! at provider get apiexport nets", &["is withdrawn"]),
];

#[test]
#[ignore = "needs kubectl and the programs of docs/tour/programs"]
fn orders_are_delivered_by_the_rules_of_the_manual() -> Result<()> {
    let runtime = runtime()?;
    let mut rig = runtime.block_on(Rig::start(Federation::up("eu,us", 1)?, ""))?;
    runtime.block_on(rig.start_agent())?;
    let shell = shell(&rig, FUNCTIONS)?;
    shell.run_all(PUBLISHING)?;
    let mut results = vec![shell.run_all(NAMESPACES), shell.run_all(BOTH_WAYS), shell.run_all(DELETION)];
    rig.agent = None;
    results.push(shell.run_all(WHILE_AWAY));
    // A new agent, with a new key.
    let token = rig.run("hanse agent invite agent --under root 2>/dev/null")?;
    runtime.block_on(rig.start_agent_with(&["--token", token.trim()]))?;
    results.push(shell.run_all(AFTER_RETURN));
    let wrong: Vec<String> = results.into_iter().filter_map(|result| Some(format!("{:#}", result.err()?))).collect();
    ensure!(wrong.is_empty(), "{}", wrong.join("\n"));
    ensure!(rig.federation.panics()?.is_empty(), "{:?}", rig.federation.panics()?);
    Ok(())
}
