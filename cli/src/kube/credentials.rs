//! The credentials of a kubeconfig's user, chosen as client-go chooses them.
//!
//! Token files and credential plugins are handled here. kube-client keeps the line end of a token file, runs a plugin several times
//! for one client, and hides its prompts in the mode `Never`.

use std::fs::File;
use std::io::IsTerminal;
use std::process::Stdio;
use std::time::Duration;

use hanse_agent::transport::KeyPair;
use jiff::Timestamp;
use kube_client::config::AuthInfo;
use serde_json::{Value, json};
use serde_saphyr::DuplicateKeyPolicy;
use tokio::io::AsyncReadExt;
use tokio::process::Command;

use super::connection::block_on;
use crate::kubeconfig::{Context, decoded, extension};
use crate::yaml;

/// A token file is read again after this time.
const TOKEN_FILE_AGE_MAX: Duration = Duration::from_secs(60);
/// Long enough for a login in a browser.
const PLUGIN_TIMEOUT: Duration = Duration::from_secs(15 * 60);
const PLUGIN_OUTPUT_BYTES_MAX: u64 = 1 << 20;
/// The fields of a user that kube-client turns into headers.
const HEADER_FIELDS: [&str; 8] =
    ["token", "username", "password", "auth-provider", "as", "as-uid", "as-groups", "as-user-extra"];

#[derive(Clone, Default)]
pub(super) struct Credentials {
    pub(super) user: AuthInfo,
    pub(super) identity: Option<KeyPair>,
    expires: Option<Timestamp>,
}

impl Credentials {
    /// Reads the token file, or runs the plugin of a user who has no other credentials.
    pub(super) fn of(context: &Context) -> Result<Self, String> {
        let (mut user, mut expires) = (context.user.clone(), None);
        let mut identity = key_pair(decoded(&user, "client-certificate-data")?, decoded(&user, "client-key-data")?)?;
        if let Some(path) = context.user["tokenFile"].as_str() {
            match File::open(path).and_then(yaml::read_text) {
                Ok(token) if !token.trim().is_empty() => user["token"] = token.trim().into(),
                _ if user["token"].is_string() => {}
                Ok(_) => return Err(format!("its tokenFile {path} is empty")),
                Err(error) => return Err(format!("its tokenFile {path}: {error}")),
            }
            expires = Some(Timestamp::now() + TOKEN_FILE_AGE_MAX);
        }
        if user["exec"].is_object() && identity.is_none() && user["token"].is_null() && user["username"].is_null() {
            let status = block_on(run_plugin(&user["exec"], &context.cluster))?;
            let text = |field: &str| status[field].as_str().filter(|text| !text.is_empty());
            identity = key_pair(text("clientCertificateData").map(Vec::from), text("clientKeyData").map(Vec::from))?;
            if identity.is_none() && text("token").is_none() {
                return Err("its credential plugin gives neither a token nor a certificate".to_owned());
            }
            user["token"] = text("token").into();
            expires = text("expirationTimestamp").and_then(|moment| moment.parse::<Timestamp>().ok());
        }
        if let Some(token) = user["token"].as_str().map(str::trim) {
            // kube-client panics on a token that is not a valid header value.
            http::HeaderValue::from_str(token).or(Err("its token has a line break or another control character"))?;
            user["token"] = token.into();
        }
        let fields = HEADER_FIELDS.into_iter().filter_map(|field| Some((field, user.get(field)?.clone())));
        let user = serde_json::from_value(fields.collect()).or(Err("a field of its user has the wrong type"))?;
        Ok(Self { user, identity, expires })
    }

    pub(super) fn is_current(&self) -> bool {
        self.expires.is_none_or(|end| Timestamp::now() < end)
    }
}

fn key_pair(certificates: Option<Vec<u8>>, key: Option<Vec<u8>>) -> Result<Option<KeyPair>, String> {
    match (certificates, key) {
        (Some(certificates), Some(key)) => Ok(Some(KeyPair { certificates, key })),
        (Some(_), None) => Err("its client certificate has no key".to_owned()),
        (None, _) => Ok(None),
    }
}

/// Runs a credential plugin, and returns the `status` of the ExecCredential that it prints. The plugin inherits the
/// terminal for its prompts.
async fn run_plugin(exec: &Value, cluster: &Value) -> Result<Value, String> {
    let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
    let list = |field: &str| exec[field].as_array().into_iter().flatten();
    let program = text(&exec["command"]);
    let failed = |why: &dyn std::fmt::Display| format!("its credential plugin {program} {why}");
    let mut child = Command::new(&program)
        .args(list("args").map(text))
        .envs(list("env").map(|variable| (text(&variable["name"]), text(&variable["value"]))))
        .env("KUBERNETES_EXEC_INFO", exec_info(exec, cluster).to_string())
        .stdin(if exec["interactiveMode"] == "Never" { Stdio::null() } else { Stdio::inherit() })
        .stdout(Stdio::piped())
        .kill_on_drop(true)
        .spawn()
        .map_err(|error| failed(&format!("cannot be run: {error}\n{}", text(&exec["installHint"])).trim_end()))?;
    let mut printed = String::new();
    let ended = tokio::time::timeout(PLUGIN_TIMEOUT, async {
        if let Some(output) = child.stdout.take() {
            output.take(PLUGIN_OUTPUT_BYTES_MAX).read_to_string(&mut printed).await?;
        }
        child.wait().await
    });
    let status = ended.await.or(Err(failed(&"has not ended in 15 minutes")))?.map_err(|error| failed(&error))?;
    if !status.success() {
        return Err(failed(&format!("has failed with {status}")));
    }
    let credential =
        yaml::documents(&printed, DuplicateKeyPolicy::LastWins).unwrap_or_default().pop().unwrap_or_default();
    credential.get("status").cloned().ok_or_else(|| failed(&"has printed no ExecCredential with a status"))
}

/// The plugin's input (client.authentication.k8s.io, `ExecCredentialSpec`).
fn exec_info(exec: &Value, cluster: &Value) -> Value {
    let is_interactive = exec["interactiveMode"] != "Never" && std::io::stdin().is_terminal();
    let mut info =
        json!({"kind": "ExecCredential", "apiVersion": exec["apiVersion"], "spec": {"interactive": is_interactive}});
    if exec["provideClusterInfo"] == true {
        let fields = [
            "server",
            "tls-server-name",
            "insecure-skip-tls-verify",
            "certificate-authority-data",
            "proxy-url",
            "disable-compression",
        ];
        info["spec"]["cluster"] =
            fields.into_iter().filter_map(|field| Some((field, cluster.get(field)?.clone()))).collect();
        let own = extension(cluster, "client.authentication.k8s.io/exec");
        if !own.is_null() {
            info["spec"]["cluster"]["config"] = own.clone();
        }
    }
    info
}
