//! Sends requests of the admin protocol to `/admin/<request>` of the API, as the user of a kubeconfig.

use std::os::unix::net::UnixStream;

use clap::error::ErrorKind;
use clap::parser::ValueSource;
use clap::{ArgMatches, Args, Command, FromArgMatches};
use http::Method;
use serde_json::Value;

use crate::client::ClientError;
use crate::kube::{Kube, admin, escaped, unless};

/// The commands whose requests the API serves.
const COMMANDS: [&str; 8] = ["status", "tree", "explain", "members", "backup", "restore", "user", "issuer"];

/// A client of `/admin`.
#[derive(Debug, Clone)]
pub(crate) struct Remote {
    kube: Kube,
    /// The URL of the region that must get the requests.
    server: Option<String>,
}

/// Adds `--kubeconfig` and `--context` to each of [`COMMANDS`].
pub(crate) fn with_flags(command: Command) -> Command {
    if !COMMANDS.contains(&command.get_name()) {
        return command;
    }
    let flags = Kube::augment_args(Command::new("flags"));
    command.args(flags.get_arguments().map(|flag| flag.clone().help_heading("Through the API, as an administrator")))
}

impl Remote {
    /// Chooses the API if a flag asks for it, or if there is a kubeconfig and nothing local. A local directory counts
    /// also while its daemons are stopped: a command for them must not reach another federation.
    pub(crate) fn chosen(matches: &ArgMatches, is_local: bool) -> Result<Option<Self>, clap::Error> {
        let Some((_, own)) = matches.subcommand().filter(|(name, _)| COMMANDS.contains(name)) else { return Ok(None) };
        let is_typed = |matches: &ArgMatches, names: [&str; 2]| {
            names.iter().any(|name| matches.value_source(name) == Some(ValueSource::CommandLine))
        };
        let (kube, is_asked) = (Kube::from_arg_matches(own)?, is_typed(own, ["kubeconfig", "context"]));
        if is_asked && is_typed(matches, ["socket", "data_dir"]) {
            let why = "--kubeconfig and --context cannot be used with --socket or --data-dir";
            return Err(clap::Error::raw(ErrorKind::ArgumentConflict, why));
        }
        Ok((is_asked || !is_local && kube.context().is_ok()).then_some(Self { kube, server: None }))
    }

    /// Sends a request, and returns the response.
    pub(crate) fn ask(&self, request: &Value, is_question: bool) -> Result<Value, ClientError> {
        let path = path(request);
        self.served(match &self.server {
            None if is_question => self.kube.get(&path),
            Some(server) if is_question => self.kube.get_at(server, &path),
            _ => admin::post(&self.kube, &self.server()?, &path),
        })
    }

    /// Starts a transfer. The stream has the bytes that the admin socket would have.
    pub(crate) fn open(&self, request: &Value) -> Result<UnixStream, ClientError> {
        let method = if request["request"] == "backup" { Method::GET } else { Method::POST };
        self.served(admin::upgrade(&self.kube, &self.server()?, method, &path(request)))
    }

    /// A client for the named region, or else for that of the context.
    pub(crate) fn of_region(&self, region: Option<&str>) -> Result<Self, ClientError> {
        let at = |server: String| Self { server: Some(server), kube: self.kube.clone() };
        let Some(region) = region else { return Ok(at(self.server()?)) };
        let is_at =
            |server: &str| self.served(self.kube.get_at(server, "/admin/version")).map(|own| own["region"] == region);
        // The context may know a better address of its own region than the Shard does.
        let own = self.server()?;
        let unknown = match is_at(&own) {
            Ok(true) => return Ok(at(own)),
            Ok(false) => ClientError::Refused(format!("there is no region {region}: look at `hanse status`")),
            Err(error) => error,
        };
        let shard = self.kube.get(&format!("/clusters/root/apis/core.kcp.io/v1alpha1/shards/{}", escaped(region)));
        let Some(server) = shard.ok().and_then(|shard| shard["spec"]["baseURL"].as_str().map(str::to_owned)) else {
            return Err(unknown);
        };
        if !is_at(&server)? {
            return Err(ClientError::Refused(format!("{server} is not region {region}: give its --context")));
        }
        Ok(at(server))
    }

    /// A client for the context's region if that is ready, or else for another one.
    pub(crate) fn anywhere(&self) -> Result<Self, ClientError> {
        Ok(Self { server: Some(self.kube.reached()?.server().0.to_owned()), kube: self.kube.clone() })
    }

    fn server(&self) -> Result<String, ClientError> {
        self.server.clone().map_or_else(|| Ok(self.kube.context()?.server().0.to_owned()), Ok)
    }

    /// Explains a 404. `/admin` reports an unknown workspace or member with 400.
    fn served<T>(&self, response: Result<T, ClientError>) -> Result<T, ClientError> {
        let Some(response) = unless("NotFound", response)? else {
            return Err(ClientError::Refused(format!(
                "{} takes no administrative commands: it is older than Hanse 0.3.0, or no Hanse; type this on a daemon's machine",
                self.server()?
            )));
        };
        Ok(response)
    }
}

fn path(request: &Value) -> String {
    let query = parameters("", request).join("&");
    let name = request["request"].as_str().unwrap_or_default();
    format!("/admin/{name}{}{query}", if query.is_empty() { "" } else { "?" })
}

/// One `name=value` for each plain value. The items of a list repeat its name.
fn parameters(name: &str, value: &Value) -> Vec<String> {
    match value {
        _ if name == "request" || value.is_null() => Vec::new(),
        Value::Object(fields) => fields.iter().flat_map(|(name, value)| parameters(name, value)).collect(),
        Value::Array(items) => items.iter().flat_map(|item| parameters(name, item)).collect(),
        Value::String(text) => vec![format!("{name}={}", escaped(text))],
        plain => vec![format!("{name}={plain}")],
    }
}
