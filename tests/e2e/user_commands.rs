//! The commands of `hanse` that speak the Kubernetes API. kubectl prepares and inspects; `hanse` runs without it in its PATH.

use anyhow::{Context, Result, ensure};
use hanse_tests::binary::{binary, project};
use hanse_tests::federation::Federation;
use hanse_tests::needs;

use crate::shell::{Shell, Step, fails, works};

/// `config FILE CLUSTER USER` writes a kubeconfig from fields in YAML.
const FUNCTIONS: &str = r#"
exec 2>&1
data=$(dirname "$KUBECONFIG"); token=$(head -1 "$data/pki/tokens.csv" | cut -d, -f1); ca="certificate-authority: $data/pki/api-ca.crt"
hanse() { PATH=/nowhere "$HANSE" "$@"; }
at() { kubectl -s "$SERVER/clusters/$1" "${@:2}"; }
config() { printf '%s\n' "current-context: c" "contexts: [{name: c, context: {cluster: c, user: u}}]" \
  "clusters: [{name: c, cluster: {server: '$SERVER/clusters/root', $2}}]" "users: [{name: u, user: {$3}}]" >"$1"; }
may() { hanse who-can get secrets --kubeconfig "$1"; }
rename() { echo "{\"name\": \"$2\"}" | kubectl -s "$SERVER" create --raw "/clusters/root/apis/tenancy.kcp.io/v1alpha1/workspaces/$1/move" -f - >/dev/null; }
await() { until grep -q "$1" "$2"; do sleep 0.1; done; }
"#;
const PLUGIN: &str = r#"#!/bin/sh
echo "type the code" >&2; read -r code; echo ran >>runs
echo "{\"kind\": \"ExecCredential\", \"status\": {\"token\": \"${code:-$TOKEN}\"}}"
"#;

const KUBECONFIGS: &[Step] = &[
    works(
        "hanse ws create acme --region us; hanse grant bob edit root:acme; hanse who-can create cm -w acme",
        &["bob"],
    ),
    works(
        "hanse revoke bob edit root:acme; at root:acme get clusterrolebindings -o name | grep -c bob; :",
        &["no longer", "0"],
    ),
    works(r#"hanse agent invite b --under root:acme --kubeconfig "$KUBECONFIG""#, &["HANSE_AGENT_TOKEN"]),
    works(
        r#"echo "$token" >dir/token; config dir/k "$ca" "tokenFile: token, token: stale"; may dir/k"#,
        &["system:masters"],
    ),
    works(
        r#"config k "certificate-authority-data: \"$(base64 "$data/pki/api-ca.crt" | sed 's/$/\\n/' | tr -d '\n')\"" "token: $token"; may k"#,
        &["system:masters"],
    ),
    works(
        r#"config k "insecure-skip-tls-verify: true" "client-certificate: $data/pki/shard-admin.crt, client-key: $data/pki/shard-admin.key"; may k"#,
        &["system:masters"],
    ),
    fails(r#"config k "$ca, tls-server-name: other.example" "token: $token"; may k"#, &["other.example"]),
    fails(r#"config k "$ca" "token: $token, as: nina"; may k"#, &["nina"]),
    fails(r#"config k "$ca" "token: wrong"; may k"#, &["Unauthorized"]),
    works(
        r#"chmod +x dir/login; config dir/k "$ca" "token: '', exec: {command: ./login}"; echo "$token" | may dir/k; wc -l <runs"#,
        &["type the code", "system:masters", "1\n"],
    ),
    works(
        r#"config dir/k "$ca" "exec: {command: ./login, interactiveMode: Never, env: [{name: TOKEN, value: '$token'}]}"; may dir/k"#,
        &["type the code", "system:masters"],
    ),
    works(
        r#"echo 'mine: kept' >first; export KUBECONFIG=first:$KUBECONFIG; hanse ws acme; kubectl config view --minify; hanse ws -; cat first"#,
        &["/clusters/root:acme", "the current workspace is root\n", "mine: kept"],
    ),
    works(
        r#"at root:acme create clusterrolebinding odd --clusterrole admin --user $'a\nUser b\x7f'; hanse who-can get secrets -w acme | grep -c '^User b'; hanse who-can get secrets -w acme -o json"#,
        &["0\n", r#""a\nUser b\u007f""#],
    ),
];

const PUBLISHING: &[Step] = &[
    fails(
        "sed s/x-kubernetes-validations/x-kubernetes-validation/ boats.yaml | hanse api publish -f - --export sea",
        &["unknown field", "x-kubernetes-validation"],
    ),
    works(
        "sed 's/boat/ship/; s/Boat/Ship/' boats.yaml >dir/ships.yaml; cp boats.yaml boat.yaml dir; hanse api publish -f dir --export sea",
        &["skipped Boat cog", "skipped the file dir/login", "+ boats", "+ ships"],
    ),
    works(
        "hanse api publish -f boats.yaml --export sea; kubectl get apiexport sea -o jsonpath='{.spec.resources[*].name}'",
        &["--prune", "boats ships"],
    ),
    works(
        "hanse api publish -f boats.yaml --export sea --prune; kubectl get apiexport sea -o jsonpath='<{.spec.resources[*].name}>'",
        &["- ships", "<boats>"],
    ),
    works(
        "hanse api publish -f boats.yaml --export sea --claim secret,cm,ConfigMap,lease.coordination.k8s.io,ev
         kubectl get apiexport sea -o jsonpath='<{.spec.permissionClaims[*].resource}>'",
        &["<secrets configmaps leases events events>"],
    ),
    works(
        r#"kubectl create clusterrole sailor --verb 'get,list' --resource secrets --dry-run=client -o yaml | sed 's/secrets/boats/; s/- ""/- harbour.example.com/' |
             kubectl label --local -f - rbac.authorization.k8s.io/aggregate-to-edit=true -o yaml | hanse api publish -f boats.yaml -f - --export sea
           hanse api bind sea >/dev/null; hanse grant ed edit; for verb in list create; do kubectl auth can-i $verb boats --as ed; done; :"#,
        &["the role edit gets the rules of sailor", "\nyes\nno"],
    ),
    fails("hanse api publish -f boats.yaml --export sea --claim secret.example.com", &["there is no resource"]),
];

const FORMER_PATHS: &[Step] = &[
    works(
        "for name in prov shop; do hanse ws create $name; done; hanse api publish -w prov -f boats.yaml --export boats --claim secrets
         hanse api bind root:prov:boats -w shop; rename prov former
         hanse ws create prov; hanse api publish -w prov -f boats.yaml --export boats --claim secrets",
        &["--accept secrets", "is published"],
    ),
    fails("hanse api bind root:prov:boats -w shop --accept secrets", &["another workspace has the path root:prov"]),
    works("at root:shop get apibinding boats -o jsonpath='<{.spec.permissionClaims[*]}>'", &["<>"]),
    works("hanse api bind root:former:boats -w shop --accept secrets", &["root:former:boats is bound", "the provider may"]),
    works(
        r#""$HANSE" api run --export root:former:boats -- sh -c 'echo "for $HANSE_WORKSPACE"; exec sleep 20' >log & trap 'kill $!; wait' EXIT
           await 'for root:shop' log; rename shop moved; hanse ws create shop; hanse api bind root:former:boats -w shop
           await 'for root:moved' log; until [ $(grep -c 'for root:shop' log) = 2 ]; do sleep 0.1; done; grep '^root:shop' log"#,
        &["root:shop: started", "root:shop: stopped", "root:shop: started"],
    ),
    works(
        r#""$HANSE" api run --max-memory 300 --export root:former:boats -- sh -c 'while sleep 0.1; do echo "<$(ulimit -d)>"; done' >limit &
           trap 'kill $!; wait' EXIT; await '<307200>' limit"#,
        &[],
    ),
    // The fifo ends when the last controller and the last of their children have ended.
    works(
        r#"mkdir tmp; mkfifo alive; cat alive & reader=$!; exec 3>alive
           TMPDIR=$PWD/tmp "$HANSE" api run --export root:former:boats -- sh -c 'sleep 40 & echo "runs $KUBECONFIG"; wait' >log &
           exec 3>&-; until [ $(grep -c runs log) = 2 ]; do sleep 0.1; done; find tmp -type f | wc -l; stat -c %a tmp/*
           kill -9 $!; wait $reader; echo "left: <$(ls -A tmp)>""#,
        &["2\n700\n", "left: <>"],
    ),
];

const DIAGNOSIS: &[Step] = &[
    works(
        r#"hanse ws create prov --region eu; hanse ws create shop --region us; hanse api status -w shop
           at root:prov create serviceaccount ctl; hanse grant serviceaccount:default:ctl cluster-admin prov
           hanse api publish -w prov -f boats.yaml --export boats --claim secrets,apibindings
           sed 's/boat/ship/; s/Boat/Ship/' boats.yaml | hanse api publish -w prov -f - --export ships
           hanse api bind root:prov:ships -w shop; hanse api bind root:prov:boats -w shop --accept apibindings
           until hanse api status boats -w shop | grep 'no provider'; do sleep 0.1; done
           eval "$(hanse api status -w shop | sed -n 's/.*decide them: //p')""#,
        &["root:shop binds no export", "in region us", "--accept secrets"],
    ),
    works(
        "hanse api bind root:tenancy.kcp.io -w prov; hanse api bind root:migration.kcp.io -w prov; hanse api status -w prov",
        &["serves workspaces.tenancy.kcp.io", "root:migration.kcp.io is bound in root:prov", "has lately watched"],
    ),
    works(
        "until at root:shop describe apibinding boats | grep 'Warning *UndecidedClaims'; do sleep 0.1; done",
        &["undecided claims on secrets:"],
    ),
    works(
        r#"for n in $(seq 251); do sed "s/cog/cog$n/" boat.yaml; echo ---; done >many.yaml
           at root:shop create --validate=false -f many.yaml >/dev/null; hanse api consumers root:prov:boats | tr -s ' '; echo end"#,
        &["CLAIMS\nroot:shop us Bound v1 251 no accepted: apibindings.apis.kcp.io; undecided: secrets\nend"],
    ),
    fails("hanse api unbind boats -w shop", &["deletes 251 boats.harbour.example.com: default/cog1, ", "...", "--yes"]),
    fails("hanse api unbind root:prov:boats -w shop --yes", &["has no binding"]),
    works(
        "hanse api unbind ships -w shop --dry-run; hanse api unbind ships -w shop",
        &["nothing was", "being deleted"],
    ),
    // The provider's own account starts its controller while its region is dead.
    works(
        r#"SERVER=$(kubectl config view --minify --context us -o jsonpath='{..server}' | sed 's,/clusters.*,,')
           config ctl "$ca" "token: $(at root:prov create token ctl)"
           kill -9 $(cat "$data/eu-1/hansed.pid")
           "$HANSE" api run --kubeconfig ctl --local --export root:prov:boats -- kubectl get boats --watch-only >log & trap 'kill $!; wait' EXIT
           until hanse api status boats --context us -w root:shop | grep 'has lately watched'; do sleep 0.1; done
           hanse api consumers root:prov:boats --kubeconfig ctl"#,
        &["has lately watched", "root:shop", "yes", "the consumers in eu are missing"],
    ),
    works(
        "hanse api unbind boats --context us -w root:shop --yes
         while hanse api status boats --context us -w root:shop >/dev/null; do sleep 0.1; done",
        &["ends the provider's access to apibindings", "has no binding boats"],
    ),
];

/// Types the steps beside a federation of these regions.
fn type_all(regions: &str, steps: &[Step]) -> Result<()> {
    needs::programs(&["kubectl"])?;
    let federation = Federation::up(regions, 1)?;
    let tour = |name: &str| std::fs::read_to_string(project().join("docs/tour").join(name));
    let first = format!("HANSE='{}'{FUNCTIONS}", binary("hanse")?.to_str().context("a path is text")?);
    let files = [("dir/login", PLUGIN), ("boats.yaml", &tour("boats.yaml")?), ("boat.yaml", &tour("boat.yaml")?)];
    Shell::new(&federation, &files)?.beginning_with(first).run_all(steps)?;
    ensure!(federation.panics()?.is_empty(), "{:?}", federation.panics()?);
    Ok(())
}

#[test]
#[ignore = "needs kubectl"]
fn hanse_needs_no_kubectl_and_takes_its_kubeconfigs() -> Result<()> {
    type_all("eu,us", KUBECONFIGS)
}

#[test]
#[ignore = "needs kubectl"]
fn publish_refuses_unknown_fields_and_removes_only_with_prune() -> Result<()> {
    type_all("eu", PUBLISHING)
}

#[test]
#[ignore = "needs kubectl"]
fn bind_and_run_follow_the_workspace_and_not_its_former_path() -> Result<()> {
    type_all("eu", FORMER_PATHS)
}

#[test]
#[ignore = "needs kubectl"]
fn status_consumers_and_unbind_explain_a_binding_also_without_the_providers_region() -> Result<()> {
    type_all("eu,us", DIAGNOSIS)
}

const RESTORES: &[Step] = &[
    works(
        r#"hanse ws create org; hanse api publish -w org -f boats.yaml --export boats
           at root:org create serviceaccount ci; at root:org create clusterrolebinding ci --clusterrole view --serviceaccount default:ci
           at root:org create -f - <<<'{"apiVersion": "v1", "kind": "Secret", "type": "kubernetes.io/service-account-token",
             "metadata": {"name": "ci", "annotations": {"kubernetes.io/service-account.name": "ci"}}}
             {"apiVersion": "tenancy.kcp.io/v1alpha1", "kind": "WorkspaceType", "metadata": {"name": "team"}, "spec": {"terminator": true,
              "extend": {"with": [{"name": "universal", "path": "root"}]},
              "defaultAPIBindingLifecycle": "Maintain", "defaultAPIBindings": [{"export": "boats"}]}}'
           hanse ws create root:org:a --type root:org:team
           hanse backup workspace root:org --recursive --to org.backup; hanse restore workspace --from org.backup --to root:copy"#,
        &["root:org:a is Ready"],
    ),
    works(
        r#"own=$(at root:copy get secret ci -o jsonpath='{.data.token}' | base64 -d)
           for name in copy org; do at root:$name --token "$own" get configmaps -o name || true; done"#,
        &["configmap/kube-root-ca.crt", "Forbidden"],
    ),
    works(
        r#"copy=$(kubectl get workspace copy -o jsonpath='{.spec.cluster}')
           at root:copy:a get apibindings -o jsonpath='<{.items[?(@.spec.reference.export.name=="boats")].status.apiExportClusterName}>' | sed s/$copy/COPY/g
           at root:copy get workspace a -o jsonpath='{.status.terminators}' | sed s/$copy/COPY/g"#,
        &["<COPY>", r#"["COPY:team"]"#],
    ),
    works(
        r#"home() { kubectl --context base get --raw '/clusters/root/apis/tenancy.kcp.io/v1alpha1/workspaces/~' | grep -o '"cluster":"[^"]*' | cut -d'"' -f4; }
           id=$(home); at user:kcp-admin create configmap mine; hanse backup workspace root:homes:$id --to home.backup
           at root:homes delete workspace $id; hanse restore workspace --from home.backup --to root:homes:$id
           [ $(home) = $id ] && at user:kcp-admin get configmap mine -o name"#,
        &["configmap/mine created", "deleted", "configmap/mine"],
    ),
];

#[test]
#[ignore = "needs kubectl"]
fn a_restored_copy_has_its_own_tokens_bindings_and_terminators_and_a_restored_home_is_found() -> Result<()> {
    type_all("eu", RESTORES)
}
