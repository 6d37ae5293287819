//! A user with a kubeconfig, `hanse` and kubectl, beside one federation that loses a region at the end.

use std::io::{BufRead, BufReader, Write};
use std::net::TcpListener;

use anyhow::{Result, ensure};
use hanse_tests::agent::Agent;
use hanse_tests::binary::binary;
use hanse_tests::cluster::Clusters;
use hanse_tests::federation::Federation;
use hanse_tests::needs;

use crate::runtime;
use crate::shell::{Shell, Step, fails, works};

/// `config FILE CLUSTER USER` writes a kubeconfig for `eu` by hand, from fields in YAML.
const FUNCTIONS: &str = r#"
exec 2>&1
data=$(dirname "$KUBECONFIG"); ca="certificate-authority: $data/pki/api-ca.crt"; admin="token: $(head -1 "$data/pki/tokens.csv" | cut -d, -f1)"
config() { printf '%s\n' "current-context: c" "contexts: [{name: c, context: {cluster: c, user: u}}]" \
  "clusters: [{name: c, cluster: {server: '$SERVER/clusters/root', $2}}]" "users: [{name: u, user: {$3}}]" >"$1"; }
await() { until "$@" >/dev/null 2>&1; do sleep 0.1; done; }
export KUBECONFIG=$PWD/admin
"#;

const REGIONS: &[Step] = &[
    works(
        r#"printf '%s\n' ann-token,ann,1 carol-token,oidc:carol@example.com,2 >>"$data/pki/tokens.csv"
           config admin "$ca" "$admin"; config ann "$ca" "token: ann-token"; config open "insecure-skip-tls-verify: true" "$admin"
           await sh -c 'hanse kubeconfig update | grep ^us'; hanse ws create acme --region us; hanse grant ann cluster-admin acme"#,
        &["ann has the role"],
    ),
    works(
        "export KUBECONFIG=ann; await hanse ws tree; hanse kubeconfig update; await kubectl --context us auth whoami; kubectl config get-contexts -o name",
        &["eu ", "added", "us ", "added", "c\neu\nus\n"],
    ),
    works(
        r#"config learner "$ca" "$admin"; hanse ws acme --kubeconfig learner; hanse ws :root --kubeconfig open"#,
        &[],
    ),
    fails("hanse kubeconfig update --kubeconfig open", &["has no authority"]),
    works(
        r#"cp admin before; (eval "$(hanse ws --shell acme)"; cd /; hanse ws --via us; kubectl config view --minify; hanse ws ..)
           hanse ws; cmp admin before && ! grep -r token .kube/cache/hanse"#,
        &["in this shell, the current workspace is root:acme", "/clusters/root:acme", "is root\n", "is root\n"],
    ),
    fails("hanse ws --via mars", &["take one of eu, us"]),
];

const WORKSPACES: &[Step] = &[
    works(
        "hanse ws create root:a; hanse ws create a:b; hanse ws rename a:b c; hanse ws ls a; hanse ws ls a -o json",
        &[
            "root:a:b is Ready",
            "root:a:b is now root:a:c",
            "PHASE",
            "c      universal   eu       Ready",
            r#""name": "c""#,
        ],
    ),
    fails("hanse ws delete a", &["such as c", "--recursive"]),
    fails(
        "hanse ws delete :root || hanse ws create a:.. || hanse ws rename a x:y",
        &["root stays", "no new", "no name"],
    ),
    works("hanse ws delete a --recursive; ! kubectl get ws a", &["root:a is deleted", "not found"]),
    works(
        "hanse ws create root; hanse grant ann view root:root; hanse ws ls :root:root --kubeconfig ann; hanse ws delete root:root",
        &["root:root is Ready", "you may not list", "root:root ", "root:root is deleted"],
    ),
];

const HOMES: &[Step] = &[
    works(
        r#"config carol "$ca" "token: carol-token"; export KUBECONFIG=carol; hanse ws '~'; hanse ws create lab --region us --enter; hanse ws
           hanse ws :user:oidc:carol@example.com:lab; kubectl create configmap a; hanse ws ..; hanse ws tree .; hanse ws delete lab"#,
        &[
            "is user:oidc:carol@example.com\n",
            "example.com:lab\n",
            "example.com:lab\n",
            "example.com:lab\n",
            "created",
            "(user:oidc:carol@example.com)",
            "  lab",
            "is deleted",
        ],
    ),
    works("hanse ws ls homes", &["<user:oidc:carol@example.com>"]),
    fails("hanse ws :user:oidc:carol@example.com --kubeconfig ann", &["you may not enter it"]),
];

const PIPELINES: &[Step] = &[
    works(
        "hanse ws create ci --region us; hanse kubeconfig --service-account deploy --role edit -w ci >ci; hanse ws move ci --to :root:cd
         export KUBECONFIG=ci; kubectl config current-context; kubectl create configmap a; await kubectl --context eu get configmap a",
        &["created the service account", "has the role edit", "lasts until 20", "us\n", "configmap/a created"],
    ),
    fails("kubectl --kubeconfig ci -s $SERVER/clusters/root:acme get configmaps", &["Forbidden"]),
    works(
        "hanse kubeconfig --service-account deploy -w cd --no-expiry -o json >forever; export KUBECONFIG=forever
         kubectl delete secret --all; kubectl get configmaps; :",
        &["delete the Secret deploy-token-", "deleted", "Unauthorized"],
    ),
    works(
        "for name in deploy typo; do hanse kubeconfig --service-account $name --role edti -w cd; done
         kubectl -s $SERVER/clusters/root:cd get serviceaccounts -o jsonpath='<{.items[*].metadata.name}>'",
        &["no ClusterRole edti", "no ClusterRole edti", "<default deploy>"],
    ),
    fails("hanse kubeconfig --service-account deploy --kubeconfig ann", &["forbidden"]),
];

/// An agent runs with the context `prod` of the file `clusters`.
const MOUNTS: &[Step] = &[
    fails(
        "hanse agent --kubeconfig clusters --under root --dry-run",
        &["root:fronted", "root:prod", "v1.2.3", "root:spare", "fronted: it ignores impersonation"],
    ),
    works(
        "hanse agent --kubeconfig clusters --context spare --dry-run -o yaml; ! test -e hanse-agent.json",
        &["name: spare"],
    ),
    fails("hanse agent --kubeconfig clusters --context other --dry-run", &[r#"no context "other""#]),
    works(
        "await kubectl get ws prod; kubectl get clustermounts -o jsonpath='<{.items[*].metadata.name}>'",
        &["<prod>"],
    ),
    works(r#"hanse ws ls; hanse ws tree; hanse tree --data-dir "$data""#, &["<mount>", "prod (mount)", "prod (mount)"]),
    fails("hanse who-can list nodes -w prod", &["decides by its own bindings"]),
    works(
        "for role in view edit cluster-admin; do hanse grant ann $role prod; done; hanse who-can access / -w prod",
        &["role view in root:prod\nWarning: ann may run pods", "--group hanse:cluster-admin", " ann "],
    ),
    fails(
        "hanse ws ls prod || hanse kubeconfig --service-account a -w prod",
        &["has no workspaces", "tokens do not pass"],
    ),
];

/// `eu` is dead.
const WITHOUT_EU: &[Step] = &[
    works(
        "export KUBECONFIG=learner; hanse ws create late; hanse ws --via us; kubectl get ws late",
        &[
            "region eu does not answer",
            "`hanse ws --via us`",
            "root:acme:late is Ready in region us",
            "is root:acme",
            "late",
        ],
    ),
    works("export KUBECONFIG=ann; hanse ws :root:acme; kubectl create configmap kept", &["using region us", "created"]),
    works(r#"hanse ws tree --kubeconfig "$data/kubeconfig""#, &["using region us", "acme"]),
    fails("hanse ws --via eu --kubeconfig ann", &["no response from"]),
    fails("hanse ws tree --kubeconfig open", &["no response from"]),
    // The kubeconfig lists `us`, whose certificate this authority has not signed.
    fails(
        r#"kubectl config set-cluster c --certificate-authority "$data/pki/client-ca.crt"; hanse ws tree"#,
        &["no response from"],
    ),
];

/// Types a line with the kubeconfig `dying`. Its own server is ready, takes one request, and dies without a response.
fn type_at_a_dying_region(shell: &Shell, federation: &Federation, line: &str) -> Result<String> {
    let listener = TcpListener::bind("127.0.0.1:0")?;
    let (own, us) = (listener.local_addr()?, federation.access("us-1")?.address);
    std::thread::spawn(move || -> Result<()> {
        let take = |listener: &TcpListener| -> Result<_> {
            let stream = listener.accept()?.0;
            BufReader::new(&stream).lines().map_while(Result::ok).find(String::is_empty);
            Ok(stream)
        };
        take(&listener)?.write_all(b"HTTP/1.1 200 OK\r\nconnection: close\r\ncontent-length: 0\r\n\r\n")?;
        let _unanswered = take(&listener)?;
        drop(listener);
        Ok(())
    });
    let list = format!("{{learnedFrom: 'http://{own}', regions: [{{name: us, server: 'https://{us}'}}]}}");
    let cluster = format!("$ca, extensions: [{{name: hanse.dev/regions, extension: {list}}}]");
    shell.type_line(
        &format!(r#"SERVER=http://{own} config dying "{cluster}" "$admin"; {line} --kubeconfig dying; :"#),
        false,
    )
}

#[test]
#[ignore = "needs kubectl"]
fn one_kubeconfig_serves_a_user_and_outlives_its_region() -> Result<()> {
    needs::programs(&["kubectl"])?;
    let mut federation = Federation::up("eu,us", 1)?;
    let first = format!("PATH='{}':$PATH{FUNCTIONS}", binary("")?.display());
    let runtime = runtime()?;
    let clusters = runtime.block_on(async { Clusters::start() })?;
    let contexts = clusters.kubeconfig(&["fronted", "prod", "spare"]);
    let _agent = Agent::start(&federation, "a", &contexts, &["--context", "prod"])?;
    let shell = Shell::new(&federation, &[("clusters", &contexts)])?.beginning_with(first);
    shell.run_all(REGIONS)?;
    shell.run_all(WORKSPACES)?;
    shell.run_all(HOMES)?;
    shell.run_all(PIPELINES)?;
    shell.run_all(MOUNTS)?;
    let written = type_at_a_dying_region(&shell, &federation, "hanse ws create twice")?;
    ensure!(written.contains("may have been made") && !written.contains("using region"), "{written}");
    let read = type_at_a_dying_region(&shell, &federation, "hanse ws tree")?;
    ensure!(read.contains("using region us") && read.contains("acme") && !read.contains("twice"), "{read}");
    federation.kill("eu-1")?;
    shell.run_all(WITHOUT_EU)?;
    ensure!(federation.panics()?.is_empty(), "{:?}", federation.panics()?);
    Ok(())
}
