//! Sends requests of the admin protocol to `/admin/<request>` of the API, as the user of a kubeconfig.

use std::os::unix::net::UnixStream;

use clap::error::ErrorKind;
use clap::parser::ValueSource;
use clap::{ArgMatches, Args, Command, FromArgMatches};
use hanse_schema::value::text;
use http::Method;
use serde_json::{Value, json};

use crate::client::ClientError;
use crate::kube::{Kube, admin, escaped, unless};
use crate::output::say;

/// The commands whose requests the API serves.
const COMMANDS: [&str; 9] = ["status", "tree", "explain", "members", "backup", "restore", "review", "user", "issuer"];

/// A client of `/admin`.
#[derive(Debug, Clone)]
pub(crate) struct Remote {
    kube: Kube,
    /// Set once a region must get all requests: the daemon that has responded at its address.
    daemon: Option<String>,
}

/// The ways to a federation that a command line names itself.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Typed {
    /// `--socket` or `--data-dir`.
    pub(crate) socket: bool,
    /// `--kubeconfig` or `--context`.
    pub(crate) kubeconfig: bool,
}

impl Typed {
    pub(crate) fn of(matches: &ArgMatches) -> Self {
        let has = |names: [&str; 2]| {
            let mut levels = std::iter::successors(Some(matches), |level| Some(level.subcommand()?.1));
            levels.any(|level| {
                // A level also has the values of its subcommands' global flags, but cannot be asked for their source.
                let mut named = level.ids().map(clap::Id::as_str).filter(|id| names.contains(id));
                named.any(|id| {
                    level.try_contains_id(id).is_ok() && level.value_source(id) == Some(ValueSource::CommandLine)
                })
            })
        };
        Self { socket: has(["socket", "data_dir"]), kubeconfig: has(["kubeconfig", "context"]) }
    }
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
        let typed = Typed::of(matches);
        let (own, is_local) = match matches.subcommand() {
            Some((name, own)) if COMMANDS.contains(&name) => (own, is_local),
            // It follows the kubeconfig, as `revoke` does for one grant.
            Some(("revoke", own)) if own.get_flag("all") => (own, typed.socket),
            _ => return Ok(None),
        };

        let kube = Kube::from_arg_matches(own)?;
        if typed.kubeconfig && typed.socket {
            let why = "--kubeconfig and --context cannot be used with --socket or --data-dir";
            return Err(clap::Error::raw(ErrorKind::ArgumentConflict, why));
        }
        Ok((typed.kubeconfig || !is_local && kube.context().is_ok()).then_some(Self { kube, daemon: None }))
    }

    /// Sends a request, and returns the response. Unless a region was chosen, another one replaces a silent one.
    pub(crate) fn ask(&self, request: &Value, is_question: bool) -> Result<Value, ClientError> {
        let path = path(request);
        if !is_question {
            return self.served(self.kube.post(&path, &Value::Null));
        }
        self.served(self.kube.get(&path)).map_err(|error| match error {
            // 410: the daemon has left its region.
            ClientError::Status { reason, message } if reason == "Expired" => {
                ClientError::Gone { daemons: Vec::from_iter(self.daemon.clone()), why: message }
            }
            error => error,
        })
    }

    /// Starts a transfer. The stream has the bytes that the admin socket would have.
    pub(crate) fn open(&self, request: &Value) -> Result<UnixStream, ClientError> {
        let method = if request["request"] == "backup" { Method::GET } else { Method::POST };
        self.served(admin::upgrade(&self.kube, method, &path(request)))
    }

    /// A client for the named region, or else for that of the context. No other region replaces it.
    pub(crate) fn of_region(&self, region: Option<&str>) -> Result<Self, ClientError> {
        let Some(region) = region else {
            return match Self::connect(self.kube.only_at(&self.kube.context()?)) {
                Ok((own, _)) => Ok(own),
                Err(ClientError::NoResponse { server, why }) => Err(ClientError::Refused(format!(
                    "no response from {server}: {why}: this command acts on the context's region; for another one, \
                     give --region NAME; if it has another address now, type `hanse kubeconfig update`"
                ))),
                Err(error) => Err(error),
            };
        };
        // The context may know a better address of its own region than the federation does.
        let (reached, its_region) = Self::connect(self.kube.only_at(&self.kube.reached()?))?;
        if its_region == region {
            return Ok(reached);
        }
        let (named, its_region) = self.connect_to(region)?;
        if its_region != region {
            return Err(ClientError::Refused(format!(
                "the address of region {region} leads to region {its_region}: type `hanse kubeconfig update`, or give \
                 a --context of region {region}"
            )));
        }
        Ok(named)
    }

    /// Connects to a region at the kubeconfig's address, or else at the one that the federation knows now. A takeover or a
    /// restore may have changed it.
    fn connect_to(&self, region: &str) -> Result<(Self, String), ClientError> {
        let noted = self.kube.via(region)?;
        let failure = match Self::connect(noted.clone()) {
            Ok(connected) => return Ok(connected),
            Err(failure) => failure,
        };

        let former = noted.reached()?.server().0.to_owned();
        let mut current = self.kube.regions().unwrap_or_default().into_iter();
        let Some(moved) = current.find(|other| other.name == region && other.server != former) else {
            let ClientError::NoResponse { server, why } = failure else { return Err(failure) };
            let why = format!("{why} (if region {region} has another address now, type `hanse kubeconfig update`)");
            return Err(ClientError::NoResponse { server, why });
        };

        say(&format!(
            "Warning: region {region} is at {} now, and no longer at {former}: type `hanse kubeconfig update`",
            moved.server
        ));
        Self::connect(self.kube.only_at(&self.kube.context()?.at(&moved)?))
    }

    /// Asks the only server of `kube` for its daemon. Also returns that daemon's region.
    fn connect(kube: Kube) -> Result<(Self, String), ClientError> {
        let unnamed = Self { kube, daemon: None };
        let version = unnamed.ask(&json!({"request": "version"}), true)?;
        let [daemon, region] = ["name", "region"].map(|field| text(&version[field]).to_owned());
        Ok((Self { daemon: Some(daemon), ..unnamed }, region))
    }

    /// Explains a 404. `/admin` reports an unknown workspace or member with 400.
    fn served<T>(&self, response: Result<T, ClientError>) -> Result<T, ClientError> {
        let Some(response) = unless("NotFound", response)? else {
            return Err(ClientError::Refused(format!(
                "{} does not take this administrative command: it is an older Hanse, or none; upgrade it, or type this on a daemon's machine",
                self.kube.reached()?.server().0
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
        Value::String(string) => vec![format!("{name}={}", escaped(string))],
        plain => vec![format!("{name}={plain}")],
    }
}
