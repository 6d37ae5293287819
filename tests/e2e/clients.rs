//! The libraries that controllers are written with: client-go's typed, dynamic and metadata clients, its informers, and
//! controller-runtime with a leader, a reconciler and webhooks; kube-rs with a reflector and a controller. All under load, with
//! the daemon killed and started again.
//!
//! Helm and the clients of Python and JavaScript are in `tests/clients`.
//! `tests/go` and `tests/kube` hold the programs; here they are built, run, and their wishes for a restart are granted. Those
//! of Go run under load for `HANSE_CLIENTS_SECONDS` in each scenario that has one, 9 by default.

use std::io::{BufRead, BufReader, Write};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::Mutex;
use std::sync::mpsc::{Receiver, RecvTimeoutError, sync_channel};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail, ensure};
use hanse_tests::binary::project;
use hanse_tests::federation::Federation;
use hanse_tests::needs;
use hanse_tests::tenant;
use serde_json::json;

use crate::{eventually, runtime};

const SCENARIOS: [&str; 7] = ["openapi", "typed", "dynamic", "informers", "conflict", "webhook", "manager"];
const DAEMON: &str = "eu-1";
/// How long a program may take beside its time under load, on a busy machine.
const PATIENCE: Duration = Duration::from_secs(240);

/// Runs a command that fetches or builds a program. It yields the processor to the daemons of other tests.
fn prepare(directory: &Path, words: &[&str]) -> Result<()> {
    // Several tests need one program, and neither Go nor pip guards its output against a second run.
    static PREPARING: Mutex<()> = Mutex::new(());
    let _alone = PREPARING.lock();
    let output = Command::new("nice").args(words).current_dir(directory).output()?;
    ensure!(
        output.status.success(),
        "`{}` fails:
{}",
        words.join(" "),
        String::from_utf8_lossy(&output.stderr)
    );
    Ok(())
}

fn go_program() -> Result<PathBuf> {
    needs::programs(&["go"])?;
    let program = concat!(env!("CARGO_TARGET_TMPDIR"), "/go-clients");
    prepare(&project().join("tests/go"), &["go", "build", "-o", program, "."])?;
    Ok(program.into())
}

/// The program with kube-rs. Cargo downloads its crates, which are not among those of the project.
fn kube_program() -> Result<PathBuf> {
    let cargo = std::env::var("CARGO").unwrap_or_else(|_| "cargo".to_owned());
    let target = concat!(env!("CARGO_TARGET_TMPDIR"), "/kube");
    prepare(&project().join("tests/kube"), &[&cargo, "build", "--quiet", "--locked", "--target-dir", target])?;
    Ok(Path::new(target).join("debug/hanse-tests-kube"))
}

/// The running program; it ends with this value.
struct Clients(Child);

impl Drop for Clients {
    fn drop(&mut self) {
        // It may have ended already.
        self.0.kill().ok();
        self.0.wait().ok();
    }
}

impl Clients {
    fn start(command: &mut Command) -> Result<(Self, Receiver<String>)> {
        let mut child = command
            // client-go's own check: after each streamed list a classic one must say the same.
            .env("KUBE_WATCHLIST_INCONSISTENCY_DETECTOR", "true")
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .spawn()?;
        let output = child.stdout.take().context("the output is piped")?;
        let (line_out, lines) = sync_channel(64);
        std::thread::spawn(move || {
            for line in BufReader::new(output).lines().map_while(Result::ok) {
                if line_out.send(line).is_err() {
                    break;
                }
            }
        });
        Ok((Self(child), lines))
    }

    fn go_on(&mut self) -> Result<()> {
        let input = self.0.stdin.as_mut().context("the input is piped")?;
        writeln!(input, "restarted")?;
        Ok(input.flush()?)
    }
}

fn restart(federation: &mut Federation) -> Result<()> {
    federation.kill(DAEMON)?;
    federation.start(DAEMON)?;
    runtime()?.block_on(federation.ready(DAEMON))
}

/// Runs a program to its end, with a restart of the daemon whenever it asks for one. It must tell of these scenarios, in this
/// order, and ask for as many restarts.
fn run(command: &mut Command, federation: &mut Federation, scenarios: &[&str], restarts: usize) -> Result<()> {
    let (mut clients, lines) = Clients::start(command)?;
    let end = Instant::now() + PATIENCE + 4 * Duration::from_secs(seconds()?);
    let (mut passed, mut failed, mut granted) = (Vec::new(), Vec::new(), 0);
    loop {
        match lines.recv_timeout(end.saturating_duration_since(Instant::now())) {
            Ok(line) if line == "restart" => {
                restart(federation)?;
                granted += 1;
                clients.go_on()?;
            }
            Ok(line) => {
                println!("{line}");
                match line.strip_prefix("ok ").and_then(|rest| rest.split(' ').next()) {
                    Some(scenario) => passed.push(scenario.to_owned()),
                    None => failed.push(line),
                }
            }
            Err(RecvTimeoutError::Disconnected) => break,
            Err(RecvTimeoutError::Timeout) => bail!("no end in sight after {passed:?}"),
        }
    }
    ensure!(failed.is_empty(), "{failed:?}\n{}", federation.log(DAEMON));
    ensure!(passed == scenarios && granted == restarts, "{passed:?} with {granted} restarts");
    ensure!(federation.panics()?.is_empty(), "{:?}", federation.panics()?);
    Ok(())
}

/// How long the programs of Go write in a scenario.
fn seconds() -> Result<u64> {
    match std::env::var("HANSE_CLIENTS_SECONDS") {
        Ok(text) => text.parse().context("HANSE_CLIENTS_SECONDS is a number of seconds"),
        Err(_) => Ok(9),
    }
}

#[test]
#[ignore = "needs Go"]
fn clients_of_go_lose_nothing_under_a_restart() -> Result<()> {
    let program = go_program()?;
    let mut federation = Federation::up("eu", 1)?;
    let mut command = Command::new(program);
    command.arg("-kubeconfig").arg(federation.path().join("kubeconfig"));
    command.arg("-duration").arg(format!("{}s", seconds()?));
    run(&mut command, &mut federation, &SCENARIOS, 2)?;
    federation.stop()
}

#[test]
#[ignore = "needs Go"]
fn a_controller_of_all_consumers_misses_no_event_under_a_restart() -> Result<()> {
    let program = go_program()?;
    let mut federation = Federation::up("eu", 1)?;
    let mut command = Command::new(program);
    command.args(["-only=provider", "-kubeconfig"]).arg(federation.path().join("kubeconfig"));
    run(&mut command, &mut federation, &["provider"], 1)?;
    federation.stop()
}

#[test]
#[ignore = "needs Go"]
fn a_controller_misses_and_finalizes_nothing_while_its_consumer_and_its_provider_move() -> Result<()> {
    let program = go_program()?;
    let mut federation = Federation::up("eu,us", 1)?;
    let mut command = Command::new(program);
    command.args(["-only=moves", "-kubeconfig"]).arg(federation.path().join("kubeconfig"));
    run(&mut command, &mut federation, &["moves"], 0)?;
    federation.stop()
}

#[test]
#[ignore = "needs the network, for the crates of kube-rs"]
fn controllers_of_kube_rs_lose_nothing_under_a_restart() -> Result<()> {
    let program = kube_program()?;
    let mut federation = Federation::up("eu", 1)?;
    let mut command = Command::new(program);
    command.arg(federation.path().join("kubeconfig"));
    run(&mut command, &mut federation, &["kube-rs"], 1)?;
    federation.stop()
}

/// Makes a workspace in `eu`, and a kubeconfig of its administrating service account for another daemon.
async fn account_kubeconfig(federation: &Federation, daemon: &str) -> Result<PathBuf> {
    let (account, place) =
        (tenant::create(&federation.access(DAEMON)?, daemon).await?, format!("/clusters/root:{daemon}"));
    eventually("the region reaches it", &federation.client(daemon)?, &format!("{place}/api/v1/namespaces"), |_| true)
        .await?;
    let server = format!("https://{}{place}", federation.access(daemon)?.address);
    let config = json!({
        "apiVersion": "v1", "kind": "Config", "current-context": "c",
        "clusters": [{"name": "c", "cluster": {"server": server, "certificate-authority": federation.path().join("pki/api-ca.crt")}}],
        "users": [{"name": "c", "user": {"token": account.token}}],
        "contexts": [{"name": "c", "context": {"cluster": "c", "user": "c"}}],
    });
    let path = federation.path().join("account");
    std::fs::write(&path, config.to_string())?;
    Ok(path)
}

#[test]
#[ignore = "needs Go, and the network for the crates of kube-rs"]
fn serial_the_libraries_work_as_a_service_account_through_every_region() -> Result<()> {
    let (go, kube) = (go_program()?, kube_program()?);
    let mut federation = Federation::up("eu,us,ap", 1)?;
    let scenarios = ["dynamic", "informers", "manager"];
    for daemon in ["eu-1", "us-1", "ap-1"] {
        let mut command = Command::new(&go);
        command.arg("-kubeconfig").arg(federation.path().join("kubeconfig"));
        command.args(["-duration=2s", "-restart=false", "-only", &scenarios.join(",")]);
        command.arg(format!("-account-at=https://{}", federation.access(daemon)?.address));
        run(&mut command, &mut federation, &scenarios, 0)?;
        let kubeconfig = runtime()?.block_on(account_kubeconfig(&federation, daemon))?;
        run(Command::new(&kube).arg(kubeconfig), &mut federation, &["kube-rs"], 1)?;
    }
    federation.stop()
}

/// A folder into which a line has installed packages.
fn installed(name: &str, line: &str) -> Result<PathBuf> {
    let folder = Path::new(env!("CARGO_TARGET_TMPDIR")).join(name);
    std::fs::create_dir_all(&folder)?;
    prepare(&folder, &["timeout", "600", "sh", "-c", line])?;
    Ok(folder)
}

fn python() -> Result<Command> {
    needs::programs(&["python3"])?;
    let folder =
        installed("python", "{ [ -x bin/pip ] || python3 -m venv .; } && bin/pip install -q kubernetes==34.1.0")?;
    Ok(Command::new(folder.join("bin/python")))
}

fn run_alone(command: &mut Command, scenarios: &[&str], restarts: usize) -> Result<()> {
    let mut federation = Federation::up("eu", 1)?;
    command.current_dir(federation.path()).env("KUBECONFIG", federation.path().join("kubeconfig"));
    run(command, &mut federation, scenarios, restarts)
}

#[test]
#[ignore = "needs Python"]
fn the_client_of_python_works_and_keeps_a_quiet_watch() -> Result<()> {
    let mut python = python()?;
    run_alone(python.arg(project().join("tests/clients/python.py")), &["typed", "dynamic", "quiet"], 0)
}

#[test]
#[ignore = "needs Node.js"]
fn the_client_of_javascript_loses_nothing_under_a_restart() -> Result<()> {
    needs::programs(&["node", "npm"])?;
    let line = "npm install --prefix . --ignore-scripts --no-audit @kubernetes/client-node@1.4.0 ws@8";
    let folder = installed("javascript", line)?;
    std::fs::copy(project().join("tests/clients/javascript.mjs"), folder.join("main.mjs"))?;
    run_alone(Command::new("node").arg(folder.join("main.mjs")), &["informer", "websocket"], 1)
}

#[test]
#[ignore = "needs Helm and kubectl"]
fn helm_installs_upgrades_and_rolls_back() -> Result<()> {
    needs::programs(&["kubectl"])?;
    let path = format!("{}:{}", needs::cluster_programs(&["helm"])?.display(), std::env::var("PATH")?);
    let mut helm = Command::new(project().join("tests/clients/helm"));
    run_alone(helm.env("PATH", path), &["install", "upgrade", "rollback", "uninstall"], 0)
}

#[test]
#[ignore = "needs Python and openssl"]
fn answers_are_those_that_were_recorded_of_kube_apiserver() -> Result<()> {
    let mut python = python()?;
    needs::programs(&["openssl"])?;
    python.current_dir(project().join("tests/side-by-side")).env("HANSED", hanse_tests::binary::binary("hansed")?);
    let output = python.args(["compare.py", "--jobs=1", "--replay=answers.json"]).output()?;
    let (said, errors) = (String::from_utf8_lossy(&output.stdout), String::from_utf8_lossy(&output.stderr));
    // The table of all scenarios would push the differences out of sight.
    let differences = said.split("- kube-apiserver, + Hanse").next().unwrap_or_default();
    ensure!(output.status.success(), "{differences}{errors}");
    Ok(())
}
