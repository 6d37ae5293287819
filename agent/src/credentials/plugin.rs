//! Runs a credential plugin (client.authentication.k8s.io, and client-go's `plugin/pkg/client/auth/exec`).

use std::io::IsTerminal;
use std::os::unix::fs::PermissionsExt;
use std::path::PathBuf;
use std::process::Stdio;

use futures_util::FutureExt;
use jiff::Timestamp;
use serde_json::{Value, json};
use serde_saphyr::DuplicateKeyPolicy;
use tokio::io::AsyncReadExt;
use tokio::process::Command;

use super::cache::{CredentialCache, Issued};
use super::key_pair;
use crate::kubeconfig::{extension, items, text};
use crate::yaml;

const OUTPUT_BYTES_MAX: u64 = 4 << 20;
/// Go writes this for a time that is not set, and reads it so.
const NO_TIME: &str = "0001-01-01T00:00:00Z";
const CLUSTER_FIELDS: [&str; 6] = [
    "server",
    "tls-server-name",
    "insecure-skip-tls-verify",
    "certificate-authority-data",
    "proxy-url",
    "disable-compression",
];

/// The credentials of a user's `exec`.
pub(super) async fn issued(
    exec: &Value,
    cluster: &Value,
    cache: &CredentialCache,
    is_refused: bool,
) -> Result<Issued, String> {
    let info = exec_info(exec, cluster);
    cache.get(format!("{exec}{info}"), is_refused, move |_| fetch(exec.clone(), info).boxed()).await
}

async fn fetch(exec: Value, info: Value) -> Result<Issued, String> {
    let failed = |why: &str| format!("its credential plugin {} {}", text(&exec["command"]), why.trim_end());
    let printed = run(&exec, &info).await.map_err(|why| failed(&why))?;
    let documents = yaml::documents(&printed, DuplicateKeyPolicy::LastWins).unwrap_or_default();
    let status = documents.iter().find_map(|credential| credential.get("status"));
    let status = status.ok_or_else(|| failed("has printed no ExecCredential with a status"))?;
    let field = |name: &str| status[name].as_str().filter(|text| !text.is_empty());
    let issued = Issued {
        token: field("token").map(str::to_owned),
        identity: key_pair(field("clientCertificateData").map(Vec::from), field("clientKeyData").map(Vec::from))?,
        expires: field("expirationTimestamp")
            .filter(|end| *end != NO_TIME)
            .and_then(|end| end.parse::<Timestamp>().ok()),
    };
    if issued.token.is_none() && issued.identity.is_none() {
        return Err(failed("gives neither a token nor a certificate"));
    }
    Ok(issued)
}

/// Returns the plugin's output. The plugin inherits the terminal for its prompts.
async fn run(exec: &Value, info: &Value) -> Result<String, String> {
    let mut child = Command::new(program(text(&exec["command"])))
        .args(items(&exec["args"]).iter().map(text))
        .envs(items(&exec["env"]).iter().map(|variable| (text(&variable["name"]), text(&variable["value"]))))
        .env("KUBERNETES_EXEC_INFO", info.to_string())
        .stdin(if exec["interactiveMode"] == "Never" { Stdio::null() } else { Stdio::inherit() })
        .stdout(Stdio::piped())
        .kill_on_drop(true)
        .spawn()
        .map_err(|error| format!("cannot be run: {error}\n{}", text(&exec["installHint"])))?;
    let mut printed = Vec::new();
    if let Some(output) = child.stdout.take() {
        output.take(OUTPUT_BYTES_MAX).read_to_end(&mut printed).await.map_err(|error| error.to_string())?;
    }
    let status = child.wait().await.map_err(|error| error.to_string())?;
    if !status.success() {
        return Err(format!("has failed with {status}"));
    }
    Ok(yaml::read_text(printed.as_slice()).unwrap_or_default())
}

/// Looks a command up in this process's `PATH`, as Go does. Rust would use the `PATH` of the plugin's `env`.
fn program(command: &str) -> PathBuf {
    let directories = std::env::var_os("PATH").filter(|_| !command.contains('/')).unwrap_or_default();
    let can_run = |path: &PathBuf| {
        path.is_absolute() && path.metadata().is_ok_and(|file| file.is_file() && file.permissions().mode() & 0o111 != 0)
    };
    let found = std::env::split_paths(&directories).map(|directory| directory.join(command)).find(can_run);
    found.unwrap_or_else(|| command.into())
}

/// The plugin's input, an `ExecCredential` with a `spec`.
fn exec_info(exec: &Value, cluster: &Value) -> Value {
    let is_interactive = exec["interactiveMode"] != "Never" && std::io::stdin().is_terminal();
    let mut info =
        json!({"kind": "ExecCredential", "apiVersion": exec["apiVersion"], "spec": {"interactive": is_interactive}});
    if exec["provideClusterInfo"] == true {
        info["spec"]["cluster"] =
            CLUSTER_FIELDS.into_iter().filter_map(|field| Some((field, cluster.get(field)?.clone()))).collect();
        let own = extension(cluster, "client.authentication.k8s.io/exec");
        if !own.is_null() {
            info["spec"]["cluster"]["config"] = own.clone();
        }
    }
    info
}
