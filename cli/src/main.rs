//! `hanse`: the admin CLI.
//!
//! It speaks the admin protocol over a daemon's Unix socket: one line of JSON to the daemon, one line back. That daemon
//! collects all information about other daemons. The CLI knows nothing of the daemon's internals, but links the schema
//! crate, so that it validates files as the daemon does. On another machine, [`remote`] sends some of these requests
//! through the API.
//!
//! The commands for users ([`ws`], [`grant`], [`who_can`], [`api`]) speak the Kubernetes API instead, through [`kube`],
//! over the agent's transport.
//!
//! Reading order: [`client`], [`status`], [`tree`], [`explain`], [`members`], [`token`], [`region`], [`backup`],
//! [`restore`], [`table`].

mod agent;
#[cfg(test)]
mod answers_test;
mod api;
mod backup;
mod client;
mod completion;
mod console;
mod debug;
mod desktop;
mod distrust;
mod evacuation;
mod explain;
mod grant;
mod holdings;
mod kube;
mod kubeconfig;
mod kubeconfig_command;
mod local_federation;
mod login;
mod members;
mod output;
mod people;
mod region;
mod remote;
mod restore;
mod review;
mod revoke;
mod status;
mod survival;
mod table;
mod takeover;
mod token;
mod top;
mod tree;
mod who_can;
mod workspace_path;
mod ws;
mod yaml;

use std::ffi::OsString;
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use clap::parser::ValueSource;
use clap::{CommandFactory, FromArgMatches, Parser, Subcommand};
use clap_complete::Shell;
use hanse_usage::{INSTALLED, STATE_DIRECTORY};
use serde_json::{Value, json};

use crate::backup::BackupCommand;
use crate::client::{Client, ClientError};
use crate::output::{Form, printable};
use crate::restore::RestoreCommand;
use crate::status::Status;
use crate::tree::Tree;

/// Manages a Hanse federation: its regions, daemons, backups and users; its workspaces, grants, APIs and mounted clusters.
#[derive(Debug, Parser)]
#[command(name = "hanse", version = hanse_usage::VERSION, max_term_width = 100, after_help = EXAMPLES, arg_required_else_help = true)]
#[command(mut_subcommands = remote::with_flags)]
struct Arguments {
    /// Admin socket of the daemon to ask
    #[arg(long, global = true, help_heading = "Global options", value_name = "PATH", env = "HANSE_SOCKET")]
    socket: Option<PathBuf>,
    /// Directory of `hansed up`, or of one daemon: the first daemon in it that answers is asked. Overrides HANSE_SOCKET. Without ./hanse-data, the installed daemon is asked. A KUBECONFIG of another federation goes before both defaults
    #[arg(
        long,
        global = true,
        help_heading = "Global options",
        value_name = "DIR",
        env = "HANSE_DATA_DIR",
        default_value = "hanse-data"
    )]
    data_dir: PathBuf,
    /// Form of the answer
    #[arg(short, long, global = true, help_heading = "Global options", value_enum, default_value_t = Form::Table)]
    output: Form,
    #[command(subcommand)]
    command: Command,
    /// Set if the command goes through the API.
    #[arg(skip)]
    remote: Option<remote::Remote>,
    /// Set if no admin socket may be used, because `KUBECONFIG` names another federation than the default directory.
    #[arg(skip)]
    conflict: Option<String>,
    /// Whether the command line has `--data-dir` or `--socket`, and no flag for a kubeconfig.
    #[arg(skip)]
    is_socket_typed: bool,
}

impl Arguments {
    /// Parses a command line. An explicit `--data-dir` overrides a socket from the environment.
    fn read(mut command: clap::Command, line: impl IntoIterator<Item = OsString>) -> Result<Self, clap::Error> {
        let matches = command.try_get_matches_from_mut(line)?;
        let mut arguments = Self::from_arg_matches(&matches).map_err(|error| error.format(&mut command))?;
        let is_typed = |name: &str| matches.value_source(name) == Some(ValueSource::CommandLine);
        if is_typed("data_dir") && !is_typed("socket") {
            arguments.socket = None;
        }
        let is_default = matches.value_source("data_dir") == Some(ValueSource::DefaultValue);
        if is_default && !arguments.data_dir.exists() && Path::new(STATE_DIRECTORY).exists() {
            arguments.data_dir = STATE_DIRECTORY.into();
        }
        // The package makes the state directory also on a machine that runs no daemon.
        let is_unused =
            arguments.data_dir == Path::new(STATE_DIRECTORY) && matches!(Path::new(INSTALLED).try_exists(), Ok(false));
        let (is_given, is_found) =
            (!is_default || arguments.socket.is_some(), arguments.data_dir.exists() && !is_unused);
        if is_found && !is_given {
            arguments.conflict = local_federation::conflict(&arguments.data_dir);
        }
        let typed = remote::Typed::of(&matches);
        arguments.is_socket_typed = typed.socket && !typed.kubeconfig;
        let is_local = is_given || (is_found && arguments.conflict.is_none());
        arguments.remote = remote::Remote::chosen(&matches, is_local).map_err(|error| error.format(&mut command))?;
        Ok(arguments)
    }

    /// Refuses a command that would change the kubeconfig's federation, although `--data-dir` names another one.
    fn check_data_dir(&self) -> Result<(), ClientError> {
        let follows_kubeconfig = match &self.command {
            Command::Revoke(revoke) => !revoke.all,
            command => matches!(command, Command::Ws(_) | Command::Grant(_) | Command::Api(_)),
        };
        let is_ignored = follows_kubeconfig && self.is_socket_typed && self.socket.is_none();
        let refusal = is_ignored.then(|| local_federation::ignored(&self.data_dir)).flatten();
        refusal.map_or(Ok(()), |why| Err(ClientError::Refused(why)))
    }
}

#[derive(Debug, Subcommand)]
enum Command {
    /// Show regions and daemons: leaders, terms, logs, trees, how far each lags, what is out of reach
    ///
    /// Below the tables stands what is wrong (no quorum, a stalled or full disk, links that are down in one direction,
    /// clocks apart, certificates about to end), each with what to do.
    ///
    /// The exit code is 0 when every daemon has answered and every group has a leader, 3 when something is out of reach,
    /// without a leader or broken, 1 when no daemon could be asked. Warnings alone do not change it.
    #[command(
        after_help = "Examples:\n  hanse status\n  hanse status -o json | jq '.regions[].daemons[] | {name, role, applied}'\n  hanse --data-dir /var/lib/hanse status"
    )]
    Status,
    /// Show the workspace tree as the asked daemon holds it
    #[command(after_help = "Examples:\n  hanse tree\n  hanse tree root:org\n  hanse tree -o json")]
    Tree {
        /// Path or id of the workspace to begin with
        #[arg(default_value = "root")]
        path: String,
    },
    /// Show where a workspace lives, what it survives, and what it needs from other regions
    ///
    /// It also shows how far each standby is behind, and the commands that let the workspace survive more. Any daemon
    /// explains any workspace. While the workspace's region is down, its providers are unknown.
    #[command(after_help = "Examples:\n  hanse explain root\n  hanse explain root:org:shop -o json")]
    Explain {
        /// Path or id of the workspace
        path: String,
    },
    /// Show the daemons of the federation, and change those of a region: promote, demote, remove, transfer-leader
    ///
    /// A member's ROLE is what it is wanted to be; its STATE is what it is. The region's leader brings them together, one
    /// safe step after another, whatever happens meanwhile: a command records the change, and waits for it.
    #[command(after_help = "Examples:
  hanse members
  hanse members promote eu-2
  hanse members remove eu-3 --timeout 10m
  hanse members -o json | jq '.members[] | {name, role, raft, lag}'")]
    Members {
        #[command(subcommand)]
        verb: Option<members::Verb>,
    },
    /// Make, show and revoke tokens that let daemons join
    Token {
        #[command(subcommand)]
        verb: token::Verb,
    },
    /// Show the regions of the federation, or drain or remove one
    #[command(after_help = "Examples:\n  hanse region\n  hanse region remove ap")]
    Region {
        #[command(subcommand)]
        verb: Option<region::Verb>,
    },
    /// Drain a daemon for maintenance: it gives up leadership and its vote
    ///
    /// It goes on following, and serves requests. `--undo` gives its vote back. Refused when the voters that are left and
    /// alive would be no majority.
    #[command(after_help = "Examples:
  hanse drain eu-2 && ssh eu-2 reboot
  hanse drain eu-2 --undo")]
    Drain {
        /// The daemon
        name: String,
        /// Undrain it: give its vote back
        #[arg(long)]
        undo: bool,
        #[command(flatten)]
        patience: members::Patience,
    },
    /// Show what the asked daemon knows of its own parts, as JSON: group, log, links, tree, watchers, controllers, tasks
    ///
    /// Bounded, and without secrets or names of workspaces, users and objects: it can be shown to others.
    #[command(
        after_help = "Examples:\n  hanse debug\n  hanse --data-dir /var/lib/hanse debug | jq '.peers[] | {name, control}'"
    )]
    Debug,
    /// Back up a region or a workspace into a file, or show what is in one
    Backup {
        #[command(subcommand)]
        command: BackupCommand,
        /// Print errors only
        #[arg(short, long, global = true)]
        quiet: bool,
    },
    /// Restore a workspace from a backup. (A region is restored by `hansed restore`.)
    Restore {
        #[command(subcommand)]
        command: RestoreCommand,
    },
    /// Show what a region has found in the other regions after a restore or a takeover, and confirm it
    ///
    /// The region has repeated the revocations and renames that the others knew of. What it could not decide is left to
    /// you. `hanse status` warns until you confirm.
    #[command(after_help = "Examples:\n  hanse review --region eu\n  hanse review --region eu --confirm")]
    Review(review::ReviewCommand),
    /// Add, list, rotate and remove the users whose tokens count in every region
    User {
        #[command(subcommand)]
        verb: people::user::Verb,
    },
    /// Add, list and remove the OIDC issuers whose tokens count in every region
    Issuer {
        #[command(subcommand)]
        verb: people::issuer::Verb,
    },
    /// Log in at the federation's OIDC issuer, and write a kubeconfig that renews itself
    Login(login::Login),
    /// End the login of a context: revoke its refresh token, and delete its tokens
    Logout(login::Logout),
    /// The credential plugin of `hanse login`: prints a token for kubectl
    #[command(hide = true)]
    Credential { id: String },
    /// Enter, show, create and delete workspaces, as the user of your kubeconfig
    Ws(ws::Ws),
    /// Print a kubeconfig for CI or GitOps, or keep a context for each region in your own
    Kubeconfig(kubeconfig_command::KubeconfigCommand),
    /// Give a user or a group a role in a workspace, and access to it
    #[command(
        after_help = "Examples:\n  hanse grant alice edit root:acme:shop\n  hanse grant group:support view -n orders"
    )]
    Grant(grant::Grant),
    /// Take back what `hanse grant` has given, or all that a name holds
    #[command(after_help = "Examples:\n  hanse revoke alice edit root:acme:shop\n  hanse revoke alice --all")]
    Revoke(revoke::Revoke),
    /// Show whom the bindings of a workspace grant a verb. They need access to it, too: `hanse who-can access /`
    #[command(
        after_help = "Examples:\n  hanse who-can create secrets -w root:acme\n  hanse who-can use workspacetypes/team"
    )]
    WhoCan(who_can::WhoCan),
    /// Show the largest or busiest workspaces of a subtree, as the user of your kubeconfig
    ///
    /// Requests and refusals are those of the last five minutes. A refusal is one by a budget, a quota, a concurrency
    /// limit, or for lack of disk or memory.
    #[command(after_help = "Examples:\n  hanse top :root --subtrees\n  hanse top root:acme --by requests --limit 5")]
    Top(top::Top),
    /// Show the platform in a browser, as the user of your kubeconfig
    ///
    /// It prints the address of the page, and serves it on this machine until Ctrl-C. The page changes nothing. Whoever
    /// has the address and reaches this machine's loopback can read what you can.
    #[command(after_help = "Examples:\n  hanse console\n  hanse console --context us --port 8800 --no-open")]
    Console(console::Console),
    /// Offer an API to other workspaces, bind one, or run a controller for each of its consumers
    Api(api::Api),
    /// Offer Kubernetes clusters as workspaces
    Agent(agent::Agent),
    /// Show the version of this program and of the asked daemon
    Version,
    #[command(hide = true)]
    Manual(hanse_usage::Manual),
    /// The names that the last word of a line can become, for shells
    #[command(hide = true)]
    Complete { line: String },
    /// Write completions for a shell to the standard output
    #[command(after_help = "Example:\n  source <(hanse completions bash)")]
    Completions {
        /// The shell
        shell: Shell,
    },
}

/// Verbs that kubectl users may type, each with the commands to suggest.
const SYNONYMS: [(&str, &[&str]); 3] =
    [("create", &["ws create", "token create"]), ("get", &["tree", "members"]), ("ls", &["ws ls", "tree", "members"])];

const EXAMPLES: &str = "Examples:
  hanse status                     of the federation in ./hanse-data
  hanse --data-dir /tmp/b tree     the workspaces of another one
  hanse status -o json
  hanse backup region --region eu --to eu.backup

Exit codes: 0 done, 1 failed with a reason, 2 wrong usage, 3 (status) something is out of reach or without a leader.";

/// The outcome of a command, which determines the exit code.
enum End {
    Done,
    Degraded,
}

fn main() -> ExitCode {
    let arguments = Arguments::read(Arguments::command(), std::env::args_os())
        .unwrap_or_else(|error| hanse_usage::advise(error, &SYNONYMS).exit());
    match run(&arguments) {
        Ok(End::Done) => ExitCode::SUCCESS,
        Ok(End::Degraded) => ExitCode::from(3),
        Err(error) => {
            // A failed write to stderr cannot be reported.
            drop(writeln!(io::stderr(), "hanse: {}", printable(&error.to_string())));
            ExitCode::FAILURE
        }
    }
}

fn run(arguments: &Arguments) -> Result<End, ClientError> {
    let client = Client::new(arguments.socket.clone(), arguments.data_dir.clone()).or_remote(arguments.remote.clone());
    let client = client.unless(arguments.conflict.clone());
    arguments.check_data_dir()?;
    let form = arguments.output;
    let (as_json, show) = (form.is_data(), |text: &str| output::show(&form.rewritten(text)));
    match &arguments.command {
        Command::Status => {
            let answer = client.ask(&json!({"request": "status"}))?;
            let status: Status = client::read(&answer)?;
            show(&if as_json { pretty(&answer) } else { status.table(form) })?;
            return Ok(if status.is_degraded() { End::Degraded } else { End::Done });
        }
        Command::Tree { path } => {
            let tree = Tree::fetch(&client, path)?;
            show(&if as_json { pretty(&tree.json()) } else { tree.table(form) })?;
        }
        Command::Explain { path } => show(&explain::run(&client, path, as_json)?)?,
        Command::Members { verb } => show(&members::run(&client, verb.as_ref(), form)?)?,
        Command::Token { verb } => show(&token::run(&client, verb, as_json)?)?,
        Command::Region { verb } => show(&region::run(&client, verb.as_ref(), as_json)?)?,
        Command::Drain { name, undo, patience } => {
            show(&members::drain(&client, name, *undo, patience, as_json)?)?;
        }
        Command::Debug => show(&pretty(&debug::in_snake_case(client.ask(&json!({"request": "debug"}))?)))?,
        Command::Backup { command, quiet } => show(&command.run(&client, (!quiet).then_some(form))?)?,
        Command::Restore { command } => show(&command.run(&client, as_json)?)?,
        Command::Review(review) => show(&review.run(&client, as_json)?)?,
        Command::User { verb } => show(&people::user::run(&client, verb, as_json)?)?,
        Command::Issuer { verb } => show(&people::issuer::run(&client, verb, as_json)?)?,
        Command::Login(login) => show(&login.run(as_json)?)?,
        Command::Logout(logout) => show(&logout.run(as_json)?)?,
        Command::Credential { id } => output::show(&login::plugin::run(id)?)?,
        Command::Ws(ws) => show(&ws.run(as_json)?)?,
        Command::Kubeconfig(command) => show(&command.run(as_json)?)?,
        Command::Grant(grant) => show(&grant.grant(as_json)?)?,
        Command::Revoke(revoke) => show(&revoke.run(&client, as_json)?)?,
        Command::WhoCan(question) => show(&question.run(form)?)?,
        Command::Top(top) => show(&top.run(form)?)?,
        Command::Console(console) => console.run()?,
        Command::Api(api) => show(&api.run(as_json)?)?,
        Command::Agent(agent) => show(&agent.run(as_json)?)?,
        Command::Manual(manual) => show(&manual.run(Arguments::command()).map_err(ClientError::Output)?)?,
        Command::Complete { line } => show(&completion::names(client, line)?)?,
        Command::Version => show(&version(&client, as_json))?,
        Command::Completions { shell } => {
            let mut script = Vec::new();
            clap_complete::generate(*shell, &mut Arguments::command(), "hanse", &mut script);
            show(&(String::from_utf8_lossy(&script) + completion::script(*shell)))?;
        }
    }
    Ok(End::Done)
}

/// The program's own version can be shown without any daemon.
fn version(client: &Client, as_json: bool) -> String {
    let own = env!("CARGO_PKG_VERSION");
    let answer = client.ask(&json!({"request": "version"}));
    if as_json {
        return pretty(&json!({"client": own, "daemon": answer.ok()}));
    }
    let daemon = match &answer {
        Ok(answer) => {
            let text = |field: &str| answer.get(field).and_then(Value::as_str).unwrap_or("?").to_owned();
            format!("{} ({})", text("version"), text("name"))
        }
        Err(error) => format!("unknown: {error}"),
    };
    format!("client  {}\ndaemon  {daemon}\n", hanse_usage::VERSION)
}

fn pretty(value: &Value) -> String {
    format!("{value:#}\n")
}

#[cfg(test)]
mod tests {
    use clap::{CommandFactory, Parser};

    use super::{Arguments, Command};
    use crate::output::{printable, write};

    #[test]
    fn the_command_line_is_consistent() {
        Arguments::command().debug_assert();
    }

    #[test]
    fn every_argument_in_the_help_can_be_typed() {
        for lines in hanse_usage::lines_with_each_argument(Arguments::command()) {
            let is_help = |line: &[String]| line.iter().any(|word| word == "--help" || word == "--version");
            let is_read = |line: &Vec<String>| Arguments::try_parse_from(line).is_ok() || is_help(&lines[0]);
            assert!(lines.iter().any(is_read), "{:?}", lines[0]);
        }
    }

    #[test]
    fn what_others_say_does_not_command_the_terminal() {
        assert_eq!(printable("a\tb\nö"), "a\tb\nö");
        assert_eq!(printable("\u{1b}[2Ja\u{9b}\r"), "\\u{1b}[2Ja\\u{9b}\\u{d}");
    }

    #[test]
    fn an_answer_that_cannot_be_written_is_an_error_unless_nobody_reads() {
        let mut full = std::fs::OpenOptions::new().write(true).open("/dev/full").unwrap();
        assert!(write(&mut full, "a token").unwrap_err().to_string().contains("No space left"));
        let (reader, mut writer) = std::io::pipe().unwrap();
        drop(reader);
        assert!(write(&mut writer, "a token").is_ok());
    }

    #[test]
    fn a_directory_that_is_typed_goes_before_a_socket_of_the_environment() {
        let socket = |line: &[&str]| {
            // A variable that is there wherever tests run stands for the real one.
            let command = Arguments::command().mut_arg("socket", |socket| socket.env("PATH"));
            let arguments = Arguments::read(command, line.iter().map(Into::into)).unwrap();
            arguments.socket.map(|path| path.display().to_string())
        };
        assert_eq!(socket(&["hanse", "status"]), std::env::var("PATH").ok());
        assert_eq!(socket(&["hanse", "--data-dir", "d", "status"]), None);
        assert_eq!(socket(&["hanse", "status", "--data-dir", "d"]), None);
        assert_eq!(socket(&["hanse", "--socket", "s", "status", "--data-dir", "d"]), Some("s".to_owned()));
    }

    #[test]
    fn global_flags_stand_before_or_after_the_command() {
        for line in [["hanse", "--socket", "s", "tree", "root:a"], ["hanse", "tree", "root:a", "--socket", "s"]] {
            let arguments = Arguments::try_parse_from(line).unwrap();
            assert_eq!(arguments.socket.unwrap().to_str(), Some("s"));
            assert!(matches!(arguments.command, Command::Tree { path } if path == "root:a"));
        }
    }
}
