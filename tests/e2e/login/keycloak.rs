//! `hanse login` and a daemon's console against Keycloak, with Chromium as the browser. The client's settings are those of `docs/use/login.md`.

use std::fs::{self, File};
use std::io::{BufRead, BufReader};
use std::net::SocketAddr;
use std::path::Path;
use std::process::{Child, Command, Stdio};

use anyhow::{Context, Result, ensure};
use hanse_tests::agent::Agent;
use hanse_tests::binary::{binary, project};
use hanse_tests::cluster::Clusters;
use hanse_tests::federation::Federation;
use hanse_tests::needs;
use rcgen::{BasicConstraints, CertificateParams, CertifiedIssuer, DnType, IsCa, KeyPair};
use rustix::process::{Pid, Signal, kill_process};

use super::chromium::Chromium;
use crate::identity::reconfigure;
use crate::shell::{Shell, Step, fails, works};

/// A loaded machine starts Keycloak within this time.
const STEP_TIMEOUT_S: u32 = 400;

/// `keycloak METHOD PATH [BODY]` calls the admin API. `expire` makes `hanse` believe that its token has ended.
const FUNCTIONS: &str = r#"
exec 2>&1
admin=$KUBECONFIG; data=$(dirname "$admin"); unset KUBECONFIG; export BROWSER=true
sum=$(sha256sum <"$data/pki/api-ca.crt" | cut -d' ' -f1); cache=.kube/cache/hanse-login
await() { until "$@" >/dev/null 2>&1; do sleep 0.2; done; }
kubectl() { command "${HANSE_OTHER_KUBECTL:-kubectl}" "$@"; }
expire() { sed -i -E 's/"(renew|end)_s":[0-9]+/"\1_s":0/g' $cache/*.json; }
issuer() { curl -sS --fail-with-body --cacert "$data/issuer-ca.crt" "$KEYCLOAK$1" "${@:2}"; }
master() { issuer /realms/master/protocol/openid-connect/token -d 'grant_type=password&client_id=admin-cli&username=admin&password=hush'; }
keycloak() { issuer "/admin/realms$2" -X "$1" --oauth2-bearer "$(master | jq -r .access_token)" -H content-type:application/json ${3:+-d "$3"}; }
events() { echo "<$(keycloak GET "/acme/events?type=$1" | jq length)>"; }
user() { keycloak GET "/acme/users?username=$1" | jq -r '.[0].id'; }
"#;

/// The realm ends a login whose refresh token it sees twice. Its first token is short-lived.
const REALM: Step = works(
    r#"set -e; await master
       keycloak POST '' '{"realm": "acme", "enabled": true, "groups": [{"name": "dev"}], "revokeRefreshToken": true,
         "accessTokenLifespan": 15, "oauth2DevicePollingInterval": 1, "eventsEnabled": true,
         "enabledEventTypes": ["REFRESH_TOKEN", "REFRESH_TOKEN_ERROR"]}'
       keycloak POST /acme/clients @client.json
       for name in carol dave; do keycloak POST /acme/users "$(jq -n --arg name $name '{username: $name, enabled: true,
         email: "\($name)@example.com", emailVerified: true, firstName: $name, lastName: "Example", groups: ["dev"],
         credentials: [{type: "password", value: "hush"}]}')"; done"#,
    &[],
);

const GRANT: Step = works(
    r#"export KUBECONFIG=$admin; await sh -c 'hanse kubeconfig update | grep ^us'
       hanse ws create acme --region us; hanse grant group:oidc:dev edit acme"#,
    &["has the role edit"],
);

/// carol has logged in.
const RENEWALS: &[Step] = &[
    works(
        r#"keycloak PUT /acme '{"accessTokenLifespan": 3600}'; first=$(jq -r .tokens.id_token $cache/*.json)
           is_refused() { curl -sk --oauth2-bearer "$first" $SERVER/access/login | grep Unauthorized; }; await is_refused
           for n in 1 2 3 4 5 6; do kubectl create configmap c$n & done; wait
           kubectl get configmaps -o jsonpath='{.items[*].metadata.name}'; events REFRESH_TOKEN"#,
        &["c1 c2 c3 c4 c5 c6", "<1>"],
    ),
    // This renewal needs the rotated refresh token.
    works(
        "expire; kubectl auth whoami; events REFRESH_TOKEN; events REFRESH_TOKEN_ERROR",
        &["oidc:carol@example.com", "oidc:dev", "<2>", "<0>"],
    ),
    fails(
        "keycloak DELETE /acme/users/$(user carol)/consents/hanse; expire; kubectl get configmaps",
        &["hanse: your login cannot be renewed: the issuer responds with invalid_grant", "type `hanse login`"],
    ),
];

/// dave has logged in.
const ENDS: &[Step] = &[
    works("expire; kubectl auth whoami; kubectl get configmap c1", &["oidc:dave@example.com", "c1"]),
    fails(
        r#"enable() { keycloak PUT /acme/users/$(user dave) "{\"enabled\": $1}"; }
           enable false; expire; kubectl get configmaps; status=$?; enable true; exit $status"#,
        &["hanse: your login cannot be renewed", "disabled"],
    ),
    fails(
        "kubectl get configmap c2; cp $cache/*.json .; hanse logout -o json; kubectl get configmaps",
        &["c2", r#""revoked": true"#, "hanse: you are not logged in: type `hanse login`"],
    ),
    fails("mv ????????????????.json $cache; expire; kubectl get configmaps", &["invalid_grant", "type `hanse login`"]),
];

/// A Keycloak whose database is in memory. It ends with this value.
struct Keycloak(Child);

impl Keycloak {
    /// Writes a private authority, a certificate and the log into the directory.
    fn start(directory: &Path, address: SocketAddr) -> Result<Self> {
        let mut params = CertificateParams::default();
        params.distinguished_name.push(DnType::CommonName, "the issuer's authority");
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        let (authority, key) = (CertifiedIssuer::self_signed(params, KeyPair::generate()?)?, KeyPair::generate()?);
        let certificate = CertificateParams::new([address.ip().to_string()])?.signed_by(&key, &authority)?;
        fs::write(directory.join("issuer-ca.crt"), authority.pem())?;
        fs::write(directory.join("issuer.crt"), certificate.pem())?;
        fs::write(directory.join("issuer.key"), key.serialize_pem())?;
        let (mut command, log) = (Command::new(needs::keycloak()?), File::create(directory.join("keycloak.txt"))?);
        command.args(["start", "--optimized", "--cache=local", "--http-host", &address.ip().to_string()]);
        command.args(["--https-port", &address.port().to_string(), "--hostname", &format!("https://{address}")]);
        command.arg("--https-certificate-file").arg(directory.join("issuer.crt"));
        command.arg("--https-certificate-key-file").arg(directory.join("issuer.key"));
        command.env("KC_BOOTSTRAP_ADMIN_USERNAME", "admin").env("KC_BOOTSTRAP_ADMIN_PASSWORD", "hush");
        // The optimizing compiler costs more than it gains in so short a run.
        super::without_dbus(&mut command, directory).env("JAVA_OPTS_APPEND", "-XX:TieredStopAtLevel=1");
        Ok(Self(command.stdin(Stdio::null()).stdout(log.try_clone()?).stderr(log).spawn()?))
    }
}

impl Drop for Keycloak {
    /// The script passes this signal on to Java, and waits for it.
    fn drop(&mut self) {
        if kill_process(Pid::from_child(&self.0), Signal::TERM).is_ok() {
            drop(self.0.wait());
        }
    }
}

/// Types a login. `in_browser` gets the last word of each of the first `lines` lines that `hanse` prints.
fn log_in(shell: &Shell, line: &str, lines: usize, in_browser: impl Fn(&[String]) -> Result<()>) -> Result<String> {
    let mut login = shell.command(&format!("exec {line}")).stdout(Stdio::piped()).spawn()?;
    let mut printed = BufReader::new(login.stdout.take().context("the output is piped")?).lines().map_while(Result::ok);
    let first: Vec<String> = printed.by_ref().take(lines).collect();
    println!("$ {line}\n{}", first.join("\n"));
    ensure!(first.len() == lines, "the login has ended");
    let words: Vec<String> = first.iter().filter_map(|line| line.rsplit(' ').next().map(str::to_owned)).collect();
    let browsed = in_browser(&words);
    if browsed.is_err() {
        kill_process(Pid::from_child(&login), Signal::TERM)?;
    }
    let (rest, status) = (printed.collect::<Vec<_>>().join("\n"), login.wait()?);
    println!("{rest}");
    browsed?;
    ensure!(status.success(), "{line} ends with {status}");
    Ok(rest)
}

fn sign_in(browser: &Chromium, name: &str) -> Result<()> {
    browser.fill("username", name)?;
    browser.fill("password", "hush")?;
    browser.submit()
}

/// Gives the daemons the page's entry for the issuer, with the issuer's address and authority.
fn trust(federation: &mut Federation, entry: &str, address: SocketAddr) -> Result<()> {
    let authority = serde_json::to_string(&fs::read_to_string(federation.path().join("issuer-ca.crt"))?)?;
    let entry = entry.replace("login.example.com", &address.to_string());
    let entry = entry.replace("audiences:", &format!("certificateAuthority: {authority}, audiences:"));
    let file = format!("apiVersion: apiserver.config.k8s.io/v1\nkind: AuthenticationConfiguration\njwt:{entry}");
    fs::write(federation.path().join("oidc.yaml"), file)?;
    reconfigure(federation, "[api]\n", "[api]\nauthentication_config = \"../oidc.yaml\"\n")
}

/// The page's tokens are short-lived, so it must renew them to show what comes later.
fn use_the_console(federation: &Federation, shell: &Shell, browser: &Chromium) -> Result<()> {
    let access = federation.access("eu-1")?;
    let home = format!("https://{}/console/", access.address);
    shell.run(&works(r#"keycloak PUT /acme '{"accessTokenLifespan": 20}'"#, &[]))?;
    browser.visit(&format!("{home}?state=forged&code=forged"))?;
    browser.await_text("this tab has not begun that login")?;
    browser.visit(&format!("{home}#/workspaces?search=root:acme"))?;
    browser.press("Log in at")?;
    sign_in(browser, "carol")?;
    browser.await_text("1 workspace")?;
    browser.await_text("oidc:carol@example.com")?;
    shell.run(&works(
        "before=$(events REFRESH_TOKEN); renewed() { [[ $(events REFRESH_TOKEN) != $before ]]; }; await renewed
         export KUBECONFIG=$admin; hanse ws create :root:acme:later; hanse grant group:oidc:dev view root:acme:later",
        &[],
    ))?;
    browser.await_text("root:acme:later")?;
    let kept = browser.evaluate("JSON.stringify([localStorage, sessionStorage, document.cookie, location.href])")?;
    let kept = kept.as_str().context("it is text")?;
    ensure!(!kept.contains("eyJ") && kept.contains("/console/#/workspaces?search=root:acme"), "{kept}");
    browser.reload()?;
    browser.await_text("root:acme:later")?;
    browser.press("Log out")?;
    browser.await_text("Log in at")?;

    // The header stands for a client certificate, which a browser would send by itself.
    let runtime = crate::runtime()?;
    let clusters = runtime.block_on(async { Clusters::start() })?;
    let _agent = Agent::start(federation, "agent", &clusters.kubeconfig(&["prod"]), &[])?;
    shell.run(&works("export KUBECONFIG=$admin; await sh -c 'kubectl get clustermount prod | grep Ready'", &[]))?;
    browser.send_header("authorization", &format!("Bearer {}", access.token.unwrap_or_default()))?;
    browser.visit(&format!("https://{}/clusters/root:prod/any?page", access.address))?;
    browser.await_text("a tenant")?;
    let seen = browser.evaluate("[document.title, origin]")?;
    ensure!(seen == serde_json::json!(["still", "null"]), "{seen}");
    Ok(())
}

#[test]
#[ignore = "needs Keycloak, Chromium, kubectl, curl and jq"]
fn people_log_in_at_keycloak_by_a_browser_by_a_device_code_and_in_the_console() -> Result<()> {
    needs::programs(&["chromedriver", "curl", "java", "jq", "kubectl"])?;
    let page = fs::read_to_string(project().join("docs/use/login.md"))?;
    let example = |language| page.split("```").find_map(|block| block.strip_prefix(language)).context("an example");
    let mut federation = Federation::up("eu,us", 1)?;
    let address = federation.spare_address()?;
    let _keycloak = Keycloak::start(federation.path(), address)?;
    let first = format!("PATH='{}':$PATH KEYCLOAK=https://{address}{FUNCTIONS}", binary("")?.display());
    let server = federation.access("eu-1")?.address;
    let client = example("json")?.replace("eu.example.net:6443", &server);
    let shell = Shell::new(&federation, &[("client.json", &client)])?;
    let shell = shell.beginning_with(first).with_timeout_s(STEP_TIMEOUT_S);
    let log = federation.path().join("keycloak.txt");
    shell.run(&REALM).with_context(|| fs::read_to_string(log).unwrap_or_default())?;
    trust(&mut federation, example("yaml")?, address)?;
    shell.run(&GRANT)?;
    let browser = Chromium::start(federation.spare_address()?)?;

    let printed = log_in(&shell, "hanse login $SERVER/clusters/root:acme --fingerprint $sum", 2, |words| {
        browser.visit(&words[1])?;
        sign_in(&browser, "carol")?;
        browser.await_text("return to your terminal")
    })?;
    ensure!(printed.contains("you are oidc:carol@example.com"));
    shell.run_all(RENEWALS)?;

    let printed = log_in(&shell, "hanse login --method device", 3, |words| {
        browser.visit(&words[1])?;
        browser.fill("device_user_code", &words[2])?;
        browser.submit()?;
        sign_in(&browser, "dave")?;
        browser.await_text("Grant Access")?;
        browser.submit()?;
        browser.await_text("Device Login Successful")
    })?;
    ensure!(printed.contains("you are oidc:dave@example.com"));
    shell.run_all(ENDS)?;
    use_the_console(&federation, &shell, &browser)?;
    ensure!(federation.panics()?.is_empty(), "{:?}", federation.panics()?);
    Ok(())
}
