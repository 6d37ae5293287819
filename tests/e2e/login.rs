//! `hanse login` against the stand-in issuer of `tests/go/issuer`, with curl as the browser. The stand-in also gives
//! the responses that a real issuer does not. [`keycloak`] has the real one.

mod chromium;
mod keycloak;

use std::fs;
use std::io::{BufRead, BufReader};
use std::path::Path;
use std::process::{Command, Stdio};

use anyhow::{Context, Result, ensure};
use hanse_tests::binary::{binary, project};
use hanse_tests::federation::Federation;
use hanse_tests::needs;
use serde_json::{Value, json};

use crate::identity::reconfigure;
use crate::shell::{Shell, Step, fails, works};
use crate::tour;

/// It first sends a response with a wrong state, as any web page could.
const BROWSER: &str = r#"#!/bin/sh
port=$(echo "$1" | sed -E 's/.*127.0.0.1%3A([0-9]+).*/\1/')
curl -s "http://127.0.0.1:$port/callback?state=other&code=other"
exec curl -skL "$1&user=$WHO"
"#;

/// `due` makes the tokens old enough for a renewal, and `expire` ends them, too.
const FUNCTIONS: &str = r#"
exec 2>&1
admin=$KUBECONFIG; data=$(dirname "$admin"); unset KUBECONFIG DISPLAY WAYLAND_DISPLAY; export BROWSER=$PWD/browser
ca=$data/pki/api-ca.crt; sum=$(sha256sum <"$ca" | cut -d' ' -f1); cache=.kube/cache/hanse-login
await() { until "$@" >/dev/null 2>&1; do sleep 0.1; done; }
due() { sed -i -E 's/"renew_s":[0-9]+/"renew_s":0/' $cache/*.json; }
expire() { due; sed -i -E 's/"end_s":[0-9]+/"end_s":0/' $cache/*.json; }
issuer() { curl -sk "$ISSUER/$1"; }
"#;

const BEFORE: &[Step] = &[
    works(
        r#"chmod +x browser; export KUBECONFIG=$admin; await sh -c 'hanse kubeconfig update | grep ^us'
           hanse ws create acme --region us; hanse grant oidc:carol@example.com edit acme"#,
        &[],
    ),
    fails("hanse login $SERVER --fingerprint $sum", &["offers no login"]),
    works("curl -sk $SERVER/access/login | grep -v regions", &["issuers"]),
    works(
        r#"cp "$data/login.yaml" "$data/oidc.yaml"; await sh -c 'curl -sk $SERVER/access/login | grep clientID'"#,
        &[],
    ),
    fails("hanse login", &["there is no kubeconfig", "hanse login https://"]),
    fails("hanse login $SERVER </dev/null", &["is unknown here", "no terminal"]),
    fails(r#"echo | script -qec "hanse login $SERVER" /dev/null"#, &["Trust it?", "not trusted"]),
    fails("hanse login $SERVER --fingerprint 00", &["another fingerprint"]),
    fails(r#"hanse login $SERVER --certificate-authority "$data/pki/client-ca.crt""#, &["certificate"]),
    fails("WHO=nobody hanse login $SERVER --fingerprint $sum", &["access_denied"]),
    fails("WHO=replayed hanse login $SERVER --fingerprint $sum", &["another issuer, client or login"]),
    fails("WHO=unverified hanse login $SERVER --fingerprint $sum", &["refuses its token"]),
    works("! test -e .kube/config && ! test -e $cache", &[]),
];

/// The page has left a kubeconfig, and has logged out.
const AFTER: &[Step] = &[
    works(
        "unset BROWSER; hanse login; stat -c %a .kube/config $cache $cache/*; ! grep -i 'token\\|eyJ' .kube/config",
        &["WDJB-MJHT", "you are oidc:carol@example.com", "600\n700\n600\n600\n"],
    ),
    works(
        r#"before=$(issuer refreshes)
           for round in 1 2; do expire; seq 6 | xargs -P6 -I{} kubectl get --raw '/version?{}' >/dev/null || exit; done
           echo "<$(($(issuer refreshes) - before))>"; kubectl get configmap orders"#,
        &["<2>", "orders"],
    ),
    works(
        "issuer outage?on=1; due; hanse ws tree; expire; hanse ws tree; issuer outage; hanse ws tree",
        &["Warning: your login cannot be renewed now", "acme", "hanse: your login cannot be renewed now", "null", "acme"],
    ),
    // The issuer refuses the refresh token of a copy that was made before the logout.
    fails(
        "cp $cache/*.json .; hanse logout -o json; mv *.json $cache; expire; kubectl get configmaps",
        &[r#""revoked": true"#, "invalid_grant: type `hanse login`"],
    ),
    // The kubeconfig has the authority. A login at another region replaces the former one.
    works(
        "WHO=dave hanse login $US </dev/null; kubectl --context workspace.kcp.io/current config view --minify | grep -c credential
         kubectl config get-users | wc -l; ls $cache | wc -l; hanse login --context eu -o json",
        &["you are oidc:dave@example.com", "the current one is us\n1\n2\n2\n", r#""user": "oidc:carol@example.com""#],
    ),
    works(
        r#"cp "$admin" own; export KUBECONFIG=own; hanse login $SERVER 2>&1 | tee refusal; grep -c 'Log in' refusal
           cmp "$admin" own && hanse logout
           hanse login $SERVER --prefix me- && kubectl auth whoami && kubectl --context eu auth whoami"#,
        &["has other credentials", "\n0\n", "is not of `hanse login`", "contexts me-eu, me-us", "oidc:carol", "kcp-admin"],
    ),
    works(
        r#"SSL_CERT_FILE=$ca hanse login $SERVER --kubeconfig new/system; hanse login $SERVER --certificate-authority "$ca" --kubeconfig new/file"#,
        &["new/system has the contexts eu, us", "new/file has the contexts eu, us"],
    ),
];

/// `eu`, the home of `root`, is dead.
const WITHOUT_EU: &[Step] = &[works(
    "hanse login --context eu; hanse ws :root:acme; expire; kubectl get configmap orders",
    &["using region us", "you are oidc:carol@example.com", "orders"],
)];

/// Keeps a program away from the machine's D-Bus, which Keycloak and Chromium would probe.
fn without_dbus<'a>(command: &'a mut Command, directory: &Path) -> &'a mut Command {
    let absent = format!("unix:path={}/no-bus", directory.display());
    command.env("DBUS_SYSTEM_BUS_ADDRESS", &absent).env("DBUS_SESSION_BUS_ADDRESS", &absent)
}

/// Types the page's commands at a terminal, and agrees to the question.
fn type_the_page(shell: &Shell) -> Result<()> {
    let steps = tour::steps(&fs::read_to_string(project().join("docs/use/login.md"))?)?;
    ensure!(steps.len() >= 3, "the page has {} steps", steps.len());
    for tour::Step { command, expected } in steps {
        let command = command.replace("https://eu.example.net:6443", "$SERVER");
        let is_refused = expected.iter().any(|line| line.starts_with("hanse: "));
        let printed = shell.type_line(&format!("echo y | script -qec '{command}' /dev/null"), is_refused)?;
        ensure!(tour::first_missing(&expected, &printed).is_none(), "{expected:?} is not in:\n{printed}");
    }
    Ok(())
}

#[test]
#[ignore = "needs Go, kubectl and curl"]
fn a_person_logs_in_and_stays_logged_in() -> Result<()> {
    needs::programs(&["go", "kubectl", "curl"])?;
    let mut go = Command::new("go");
    go.current_dir(project().join("tests/go")).args(["run", "./issuer"]);
    let mut stand_in = go.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn()?;
    let mut federation = Federation::up("eu,us", 1)?;
    let mut lines = BufReader::new(stand_in.stdout.take().context("the output is piped")?).lines();
    let mut issuer: Value = serde_json::from_str(&lines.next().context("the issuer has ended")??)?;
    issuer["audiences"] = json!(["hanse"]);
    for (name, login) in [("oidc.yaml", Value::Null), ("login.yaml", json!({"clientID": "hanse"}))] {
        let mappings = json!({"username": {"claim": "email", "prefix": "oidc:"}});
        let jwt = json!([{"issuer": issuer, "claimMappings": mappings, "login": login}]);
        let file =
            json!({"apiVersion": "apiserver.config.k8s.io/v1", "kind": "AuthenticationConfiguration", "jwt": jwt});
        fs::write(federation.path().join(name), file.to_string())?;
    }
    reconfigure(&mut federation, "[api]\n", "[api]\nauthentication_config = \"../oidc.yaml\"\n")?;
    let (programs, us) = (binary("")?, federation.access("us-1")?.address);
    let first = format!("PATH='{}':$PATH ISSUER={} US=https://{us}{FUNCTIONS}", programs.display(), issuer["url"]);
    let shell = Shell::new(&federation, &[("browser", BROWSER)])?.beginning_with(first);
    shell.run_all(BEFORE)?;
    shell.type_line("await sh -c \"curl -sk $US/access/login | grep clientID\"", false)?;
    type_the_page(&shell)?;
    shell.run_all(AFTER)?;
    federation.kill("eu-1")?;
    shell.run_all(WITHOUT_EU)?;
    ensure!(federation.panics()?.is_empty(), "{:?}", federation.panics()?);
    // The stand-in ends with its input.
    stand_in.wait()?;
    Ok(())
}
