//! The Kubernetes API, as the user of the kubeconfig. kubectl makes the requests and edits the kubeconfig: so every way to log in
//! that it knows works here, too.

use std::io::Write;
use std::process::{Command, Stdio};

use serde_json::Value;

use crate::client::ClientError;
use crate::output::printable;

/// Which kubeconfig and context are meant.
#[derive(Debug, Clone, Default, clap::Args)]
pub(crate) struct Kubectl {
    /// The kubeconfig [default: as kubectl finds it]
    #[arg(long, global = true, value_name = "FILE")]
    kubeconfig: Option<String>,
    /// The context that gives the region, the user and the current workspace [default: the current one]
    #[arg(long, global = true, value_name = "NAME")]
    context: Option<String>,
}

/// A context of the kubeconfig.
#[derive(Debug, Clone)]
pub(crate) struct Context {
    /// Its cluster, as the kubeconfig has it.
    pub(crate) cluster: Value,
    pub(crate) user: String,
    pub(crate) namespace: String,
}

impl Context {
    /// The server without its path, and the workspace that the path names.
    pub(crate) fn server(&self) -> (&str, Option<&str>) {
        let server = self.cluster["server"].as_str().unwrap_or_default().trim_end_matches('/');
        match (server.split_once("/services/"), server.split_once("/clusters/")) {
            (Some((host, _)), _) => (host, None),
            (None, Some((host, path))) => (host, path.split('/').next()),
            (None, None) => (server, None),
        }
    }
}

impl Kubectl {
    /// The same kubeconfig with another context.
    pub(crate) fn with_context(&self, name: &str) -> Self {
        Self { context: Some(name.to_owned()), ..self.clone() }
    }

    /// A kubeconfig with the context that is meant and its credentials, and nothing else.
    pub(crate) fn config(&self) -> Result<Value, ClientError> {
        let text = self.run(&["config", "view", "--minify", "--flatten", "--output=json"], "");
        let text =
            text.map_err(|error| ClientError::Refused(format!("{error}: set KUBECONFIG, or give --kubeconfig FILE")))?;
        Ok(serde_json::from_str(&text)?)
    }

    /// The context that is meant.
    pub(crate) fn context(&self) -> Result<Context, ClientError> {
        let config = self.config()?;
        let named = |field: &str| config["contexts"][0]["context"][field].as_str().unwrap_or_default().to_owned();
        Ok(Context {
            cluster: config["clusters"][0]["cluster"].clone(),
            user: named("user"),
            namespace: named("namespace"),
        })
    }

    /// Writes a context, with a cluster of the same name.
    pub(crate) fn set_context(&self, name: &str, context: &Context) -> Result<(), ClientError> {
        self.run(&["config", "set-cluster", name], "")?;
        self.run(&["config", "delete-cluster", name], "")?;
        for (field, value) in
            context.cluster.as_object().into_iter().flatten().filter(|(field, _)| *field != "extensions")
        {
            let value = value.as_str().map_or_else(|| value.to_string(), str::to_owned);
            self.run(&["config", "set", "--", &format!("clusters.{name}.{field}"), &value], "")?;
        }
        let (user, namespace) = (format!("--user={}", context.user), format!("--namespace={}", context.namespace));
        self.run(&["config", "set-context", name, &format!("--cluster={name}"), &user, &namespace], "").map(drop)
    }

    /// GET of a path at the host.
    pub(crate) fn get(&self, path: &str) -> Result<Value, ClientError> {
        Ok(serde_json::from_str(&self.run(&["get", PATIENCE, "--raw", path], "")?)?)
    }

    /// POST to a path at the host.
    pub(crate) fn post(&self, path: &str, body: &Value) -> Result<Value, ClientError> {
        Ok(serde_json::from_str(&self.run(&["create", PATIENCE, "--raw", path, "--filename=-"], &body.to_string())?)?)
    }

    /// PUT of an object that was read from a collection, or POST of a new one.
    pub(crate) fn store(&self, collection: &str, object: &Value) -> Result<Value, ClientError> {
        if object["metadata"]["resourceVersion"].is_null() {
            return self.post(collection, object);
        }
        let path = format!("{collection}/{}", escaped(object["metadata"]["name"].as_str().unwrap_or_default()));
        Ok(serde_json::from_str(
            &self
                .run(&["replace", PATIENCE, "--validate=false", "--raw", &path, "--filename=-"], &object.to_string())?,
        )?)
    }

    /// DELETE of a path at the host.
    pub(crate) fn delete(&self, path: &str) -> Result<(), ClientError> {
        self.run(&["delete", PATIENCE, "--raw", path], "").map(drop)
    }

    /// What kubectl prints.
    pub(crate) fn run(&self, arguments: &[&str], input: &str) -> Result<String, ClientError> {
        let flags = [("kubeconfig", &self.kubeconfig), ("context", &self.context)];
        let mut command = Command::new("kubectl");
        command
            .args(flags.iter().filter_map(|(flag, value)| Some(format!("--{flag}={}", value.as_ref()?))))
            .args(arguments);
        let stdin = if input.is_empty() { Stdio::inherit() } else { Stdio::piped() };
        let mut child = command
            .stdin(stdin)
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .spawn()
            .map_err(ClientError::NoKubectl)?;
        // A kubectl that ends before it reads says why.
        drop(child.stdin.take().map(|mut stdin| stdin.write_all(input.as_bytes())));
        let output = child.wait_with_output().map_err(ClientError::NoKubectl)?;
        for warning in String::from_utf8_lossy(&output.stderr).lines().filter(|line| line.starts_with("Warning: ")) {
            drop(writeln!(std::io::stderr(), "{}", printable(warning)));
        }
        if output.status.success() {
            return Ok(String::from_utf8_lossy(&output.stdout).into_owned());
        }
        let said = String::from_utf8_lossy(&output.stderr);
        // The form of `StandardErrorMessage` in k8s.io/kubectl/pkg/cmd/util.
        Err(match said.split_once("Error from server (").and_then(|(_, rest)| rest.split_once("): ")) {
            Some((reason, message)) => {
                ClientError::Status { reason: reason.to_owned(), message: message.trim().to_owned() }
            }
            None => ClientError::Refused(said.trim().trim_start_matches("error: ").to_owned()),
        })
    }
}

/// `None` in place of a `Status` with this reason.
pub(crate) fn unless<T>(wanted: &str, answer: Result<T, ClientError>) -> Result<Option<T>, ClientError> {
    match answer {
        Err(ClientError::Status { reason, .. }) if reason == wanted => Ok(None),
        answer => answer.map(Some),
    }
}

/// A text as one segment of a path, or as one value of a query.
pub(crate) fn escaped(text: &str) -> String {
    let escape = |byte: u8| {
        if byte.is_ascii_alphanumeric() || b"-_.:".contains(&byte) {
            char::from(byte).into()
        } else {
            format!("%{byte:02X}")
        }
    };
    text.bytes().map(escape).collect::<Vec<String>>().concat()
}

const PATIENCE: &str = "--request-timeout=60s";
