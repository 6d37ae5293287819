//! The command line of `hansed`.

use std::io::{self, Write};
use std::path::PathBuf;
use std::process::ExitCode;
use std::time::Duration;

use clap::{Args, CommandFactory, Parser, Subcommand};
use clap_complete::Shell;
use hanse_base::clock::SystemClock;
use hanse_base::random::SystemRandom;
use hanse_usage::INSTALLED;
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

use crate::config::Config;
use crate::process::{log, privacy, threads};
use crate::replica::lost::{LostArgs, lost};
use crate::replica::recover;
use crate::replica::recover::RecoverArgs;
use crate::run;
use crate::setup::init::{InitArgs, init};
use crate::setup::join::{AuthorityArgs, JoinArgs};
use crate::setup::restore::RestoreArgs;
use crate::setup::up::UpArgs;
use crate::setup::{join, restore, up};

/// Hanse's daemon: a Kubernetes-style control plane of regions that need no centre.
#[derive(Debug, Parser)]
#[command(name = "hansed", version = hanse_usage::VERSION, max_term_width = 100, arg_required_else_help = true, after_help = EXAMPLES)]
struct Arguments {
    #[command(subcommand)]
    command: Command,
}

#[derive(Debug, Subcommand)]
enum Command {
    /// Run a whole federation on this machine: for trying, developing and testing
    Up(UpArgs),
    /// Run one daemon in the foreground: what systemd runs
    Run(RunArgs),
    /// Test a configuration and the files that it names, without a start
    Check {
        /// The configuration
        #[arg(default_value = INSTALLED)]
        file: PathBuf,
        /// For root: test with the rights of this user [default: the owner of `data`, or of its parent]
        #[arg(long, value_name = "NAME")]
        user: Option<String>,
    },
    /// Found a federation: make keys and a configuration, and start its first daemon on this machine
    Init(InitArgs),
    /// Join a federation by a token of `hanse token create`, and start the daemon on this machine
    Join(JoinArgs),
    /// Make the authority of a new region, with the federation's root
    Authority(AuthorityArgs),
    /// Begin a region again, from a backup or empty, when all of its daemons are lost
    Restore(RestoreArgs),
    /// Begin a region again from one daemon's disk, when the majority of its voters is lost for good
    Recover(RecoverArgs),
    /// Write what only an old daemon's disk holds, after its region has gone on without it
    Lost(LostArgs),
    /// Show the version
    Version,
    #[command(hide = true)]
    Manual(hanse_usage::Manual),
    /// Write completions for a shell to the standard output
    Completions {
        /// The shell
        shell: Shell,
    },
}

/// Flags of `hansed run`.
#[derive(Debug, Args)]
#[command(after_help = RUN_EXAMPLES)]
struct RunArgs {
    /// The daemon's configuration; paths in it are relative to its directory
    #[arg(long, value_name = "FILE")]
    config: PathBuf,
    /// Stop when the standard input closes: a daemon must not outlive the `hansed up` that started it
    #[arg(long, hide = true)]
    stop_with_stdin: bool,
}

const EXAMPLES: &str = "Examples:
  hansed up                      three regions on this machine
  hansed init --region eu --address eu-1.example.net
  source <(hansed completions bash)

Exit codes: 0 stopped by a signal, 1 failed with a reason, 2 wrong usage.
Logging: HANSE_LOG=debug, or HANSE_LOG=info,hanse_raft=debug (the form of tracing's EnvFilter).";

const RUN_EXAMPLES: &str = "Examples:
  hansed run --config hanse-data/eu-1/hansed.toml
  HANSE_LOG=debug hansed run --config /etc/hanse/hansed.toml

The daemon logs to the standard error. It stops in order on SIGTERM or SIGINT.";

/// Runs the command line of `hansed` and returns the exit code.
#[must_use]
pub fn main() -> ExitCode {
    let synonyms: [(_, &[_]); 4] =
        [("serve", &["run", "up"]), ("server", &["run", "up"]), ("start", &["run", "up"]), ("validate", &["check"])];
    let arguments = Arguments::try_parse().unwrap_or_else(|error| hanse_usage::advise(error, &synonyms).exit());
    match start(arguments.command) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            // A failed write to stderr cannot be reported anywhere.
            drop(writeln!(io::stderr(), "hansed: {}", one_line(&error)));
            ExitCode::FAILURE
        }
    }
}

fn start(command: Command) -> anyhow::Result<()> {
    if matches!(command, Command::Run(_) | Command::Restore(_) | Command::Recover(_)) {
        privacy::restrict_new_files();
    }
    match command {
        Command::Up(args) => {
            let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
            runtime.block_on(up::up(args))?;
        }
        Command::Run(args) => {
            // With transparent huge pages, the allocator's many half-used pages take 2 MiB each, which doubles the
            // memory of an idle daemon. A kernel that lacks the flag only costs memory.
            rustix::thread::disable_transparent_huge_pages(true).unwrap_or_default();
            // Each watch of a mounted cluster needs a socket, and a shell's soft limit is 1,024.
            let maximum = getrlimit(Resource::Nofile).maximum;
            setrlimit(Resource::Nofile, Rlimit { current: maximum, maximum }).unwrap_or_default();
            let config = Config::load(&args.config)?;
            log::start(config.log_format)?;
            let runtime = threads::runtime(threads::workers())?;
            let ended = runtime.block_on(run::run(config, args.stop_with_stdin));
            // A blocking call that still waits for the disk must not hold the process up.
            runtime.shutdown_timeout(Duration::from_secs(1));
            ended?;
        }
        Command::Join(args) => {
            let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
            runtime.block_on(join::join(args))?;
        }
        Command::Init(args) => init(args)?,
        Command::Check { file, user } => writeln!(io::stdout(), "{}", run::check::check(&file, user.as_deref())?)?,
        Command::Manual(manual) => write!(io::stdout(), "{}", manual.run(Arguments::command())?)?,
        Command::Authority(args) => join::authority(&args)?,
        Command::Restore(args) => {
            let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(1).enable_all().build()?;
            runtime.block_on(restore::restore(&args))?;
        }
        Command::Recover(args) => {
            let config = Config::load(&args.config)?;
            log::start(config.log_format)?;
            let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(1).enable_all().build()?;
            runtime.block_on(recover::recover(&args, &config, &SystemClock::default(), &SystemRandom))?;
        }
        Command::Lost(args) => {
            let config = Config::load(&args.config)?;
            let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(1).enable_all().build()?;
            runtime.block_on(lost(&args, &config, &mut io::stdout()))?;
        }
        Command::Version => writeln!(io::stdout(), "hansed {}", hanse_usage::VERSION)?,
        Command::Completions { shell } => {
            let mut script = Vec::new();
            clap_complete::generate(shell, &mut Arguments::command(), "hansed", &mut script);
            io::stdout().write_all(&script)?;
        }
    }
    Ok(())
}

/// Formats an error on one line, because supervisors show one line. This program's errors include their sources in
/// their own messages.
fn one_line(error: &anyhow::Error) -> String {
    error.to_string().split_whitespace().collect::<Vec<_>>().join(" ")
}

#[cfg(test)]
mod tests {
    use clap::{CommandFactory, Parser};

    use super::{Arguments, one_line};

    #[test]
    fn the_command_line_is_consistent() {
        Arguments::command().debug_assert();
        for wrong in [
            &["hansed"][..],
            &["hansed", "run"],
            &["hansed", "restore", "--config", "a"],
            &["hansed", "restore", "--from", "a"],
            &["hansed", "restore", "--from", "a", "--empty", "--config", "a"],
            &["hansed", "restore", "--from", "a", "--config", "a", "--name", "a"],
            &["hansed", "up", "--daemons", "2"],
            &["hansed", "up", "--regions", "EU"],
            &["hansed", "up", "--standby", "eu"],
        ] {
            assert_eq!(Arguments::try_parse_from(wrong).unwrap_err().exit_code(), 2, "{wrong:?}");
        }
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
    fn an_error_is_one_line() {
        let error = anyhow::anyhow!("c: a\n  b");
        assert_eq!(one_line(&error), "c: a b");
    }
}
