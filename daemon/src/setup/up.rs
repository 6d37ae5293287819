//! `hansed up`: a whole federation on one machine, for trying, developing and testing.

use std::collections::BTreeSet;
use std::fmt::Display;
use std::io::{self, Write};
use std::net::IpAddr;
use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::Args;
use hanse_base::id::RegionName;
use hanse_store::sites::Survival;
use hanse_usage::quoted;
use tokio::signal::unix::{Signal, SignalKind, signal};
use tokio::task::JoinSet;
use tokio::time::{Instant, MissedTickBehavior, interval, sleep};

use crate::process::privacy;
use crate::setup::machine::{parse_host, parse_name};
use crate::setup::prepare::{DEFAULT_PORT_BASE, Options, PrepareError, PreparedDirectory, check_regions, prepare};
use crate::setup::probe::Probe;
use crate::setup::record::Standby;
use crate::setup::supervise::Daemons;
use crate::setup::{balancer, joined, sites};

/// Flags of `hansed up`.
#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub(crate) struct UpArgs {
    /// Regions of the federation, separated by commas; the first is the home of the workspace `root` [default: eu,us,ap]
    #[arg(long, value_name = "NAMES", value_delimiter = ',', value_parser = parse_region)]
    regions: Option<Vec<RegionName>>,
    /// Daemons of each region: 1, 3 or 5; a region of three survives the loss of one [default: 1]
    #[arg(long, value_name = "N", value_parser = parse_daemons)]
    daemons: Option<usize>,
    /// Add a region with one voter at the site of each other region; with three sites it survives the loss of one
    #[arg(long, value_name = "NAME", value_parser = parse_region)]
    stretched: Option<RegionName>,
    /// Give a region a standby at another site: a daemon without a vote, which can take the region over; may be repeated
    #[arg(long = "standby", value_name = "REGION=SITE", value_parser = parse_standby)]
    standbys: Vec<Standby>,
    /// Where keys, configuration, logs and data are kept; run again on the same directory, everything is still there
    #[arg(long, value_name = "DIR", default_value = "hanse-data", env = "HANSE_DATA_DIR")]
    data_dir: PathBuf,
    /// Daemon i listens on P + 10 i (Kubernetes API, TCP) and P + 10 i + 1 (peers, UDP). A region of several has one address, two ports above its first [default: 6443]
    #[arg(long, value_name = "P", value_parser = clap::value_parser!(u16).range(1..))]
    port_base: Option<u16>,
    /// This machine's address, for daemons that clients and daemons on other machines are to reach [default: 127.0.0.1]
    #[arg(long, value_name = "HOST", value_parser = parse_address)]
    address: Option<IpAddr>,
    /// Make or complete the directory and stop: daemons are then started with `hansed run`
    #[arg(long)]
    prepare_only: bool,
}

const EXAMPLES: &str = "Examples:
  hansed up                      three regions (eu, us, ap) of one daemon each
  hansed up --regions local      one region, one daemon
  hansed up --daemons 3          three regions of three daemons each
  hansed up --stretched world    also a region world, with a voter at each of the sites eu, us and ap
  hansed up --standby eu=us      also a standby of eu at the site us
  hansed up --data-dir b --port-base 7443      a second federation

When it says `ready`:
  export KUBECONFIG=$PWD/hanse-data/kubeconfig
  kubectl get workspaces
  kubectl --context us get workspaces
  hanse status
  hanse console

Ctrl-C ends all daemons. The data stays in the directory.";

/// The reason why a federation did not start.
#[derive(Debug, thiserror::Error)]
pub(crate) enum UpError {
    /// The directory cannot be used.
    #[error(transparent)]
    Prepare(#[from] PrepareError),
    /// A process cannot be started or watched.
    #[error("the daemons cannot be started: {0}: try again, or look at the limits of this user (ulimit -a)")]
    Start(#[from] io::Error),
    /// A daemon ended before it was ready.
    #[error("daemon {name} ended before it was ready ({why}): see {log}", log = log.display())]
    Ended {
        /// The daemon.
        name: String,
        /// The last line of its log, or how it ended.
        why: String,
        /// Its log.
        log: PathBuf,
    },
    /// The members have changed, and the daemons of `hansed up` cannot serve alone.
    #[error("{0}: follow the advice above")]
    Hindered(String),
    /// A daemon did not become ready in time.
    #[error("daemon {name} is not ready after {seconds} s: {why}\n  see {log}", log = log.display())]
    Late {
        /// The daemon.
        name: String,
        /// How long it was given.
        seconds: u64,
        /// Its last response.
        why: String,
        /// Its log.
        log: PathBuf,
    },
}

/// Runs a federation until a signal ends it.
///
/// # Errors
/// The federation cannot be started. All daemons that were started have been stopped.
pub(crate) async fn up(args: UpArgs) -> Result<(), UpError> {
    let UpArgs { regions, daemons, port_base, address, stretched, standbys, .. } = args;
    let options = Options { regions, daemons, port_base, address, stretched, standbys, starts: !args.prepare_only };
    if let Some(Err(why)) = options.regions.as_deref().map(check_regions) {
        clap::Error::raw(clap::error::ErrorKind::ValueValidation, format!("--regions: {why}\n")).exit();
    }
    let prepared = prepare(&args.data_dir, &options)?;
    privacy::repair_shared(&prepared.directory);
    let (count, plural) = (prepared.daemons.len(), if prepared.daemons.len() == 1 { "" } else { "s" });
    say(format_args!("{count} daemon{plural} in {}", prepared.directory.display()));
    sites::warning(&prepared.daemons).iter().for_each(say);
    if args.prepare_only {
        let config = prepared.daemons.first().map_or_else(|| Path::new(""), |config| config.path.as_path());
        say(format_args!(
            "prepared; start each daemon with its own file, for example:\n  hansed run --config {}",
            quoted(config)
        ));
        return Ok(());
    }
    let probe = Probe::new(&std::fs::read(prepared.directory.join("pki/api-ca.crt"))?)?;
    let _balancers = balancer::start(&prepared.daemons, &probe).await?;
    joined::advice(&prepared).iter().for_each(say);
    let mut stops = Stops::new()?;
    let mut daemons = Daemons::start(&std::env::current_exe()?, prepared.daemons.clone())?;
    let started = tokio::select! {
        ready = wait_ready(&mut daemons, &prepared, &probe) => ready.map(|()| true),
        why = joined::hindrance(&prepared) => Err(UpError::Hindered(why)),
        name = stops.next() => { say(format_args!("{name}: ending before all daemons are ready")); Ok(false) }
    };
    if let Ok(true) = started {
        wait_for_labels(&prepared, &probe).await;
        say(format_args!("ready\n\n{}", next_steps(&prepared)));
        watch(&mut daemons, &mut stops).await;
    }
    daemons.stop(STOP_WITHIN, async { say(format_args!("{}: killing what still runs", stops.next().await)) }).await;
    if started.is_ok() {
        say("all daemons have ended");
    }
    started.map(|_| ())
}

/// Waits until every daemon is ready and can serve a request for `root`, except those that their region has left behind.
async fn wait_ready(daemons: &mut Daemons, prepared: &PreparedDirectory, probe: &Probe) -> Result<(), UpError> {
    let start = Instant::now();
    let mut waiting = JoinSet::new();
    let mut behind = BTreeSet::new();
    for position in 0..daemons.count() {
        let config = daemons.config(position);
        if let Some(successor) = sites::successor(config, &prepared.daemons) {
            let (name, region, successor) = (&config.own().name, &config.region, &successor.own().name);
            say(format_args!("  {name:<12} not waited for: region {region} has begun anew at {successor}"));
            behind.insert(position);
            continue;
        }
        let (probe, address, token) = (probe.clone(), daemons.config(position).api.listen, prepared.token.clone());
        waiting.spawn(async move {
            responses(&probe, address, "/readyz", None, start).await.map_err(|why| (position, why))?;
            responses(&probe, address, ROOT_PATH, Some(token), start).await.map_err(|why| (position, why))?;
            Ok::<usize, (usize, String)>(position)
        });
    }
    let has_sites = sites::are_in_use(&prepared.daemons);
    let log = |daemons: &Daemons, position: usize| {
        daemons.config(position).path.with_file_name(crate::setup::prepare::LOG_FILE)
    };
    loop {
        tokio::select! {
            biased;
            ended = daemons.ended() => {
                if behind.contains(&ended.position) {
                    complain(&daemons.obituary(&ended));
                    continue;
                }
                let name = daemons.config(ended.position).own().name.clone();
                let why = daemons.last_line(ended.position).unwrap_or(ended.how);
                return Err(UpError::Ended { name, why, log: log(daemons, ended.position) });
            }
            done = waiting.join_next() => match done {
                Some(Ok(Ok(position))) => {
                    let config = daemons.config(position);
                    let (name, seconds) = (&config.own().name, start.elapsed().as_secs_f64());
                    let site = if has_sites { format!("   site {}", config.site) } else { String::new() };
                    say(format_args!("  {name:<12} ready after {seconds:.2} s   https://{}{site}", config.api.listen));
                }
                Some(Ok(Err((position, why)))) => {
                    let name = daemons.config(position).own().name.clone();
                    let why = daemons.last_line(position).map_or_else(|| why.clone(), |line| format!("{why}\n  it logged: {line}"));
                    return Err(UpError::Late { name, seconds: READY_WITHIN.as_secs(), why, log: log(daemons, position) });
                }
                Some(Err(error)) => return Err(UpError::Start(io::Error::other(error))),
                None => return Ok(()),
            }
        }
    }
}

/// Waits until the Shards say what the regions survive, so that `hanse ws create --survives` works at once. Gives up
/// soon, because the members may have changed since the directory was made.
async fn wait_for_labels(prepared: &PreparedDirectory, probe: &Probe) {
    let (Some(first), end) = (prepared.daemons.first(), Instant::now() + LABELS_WITHIN) else { return };
    for region in first.regions() {
        let sites = |is_learner: bool| -> Vec<&str> {
            let daemons = prepared.daemons.iter().filter(|config| config.region == region);
            daemons
                .filter(|config| config.learners.contains(&config.daemon) == is_learner)
                .map(|config| config.site.as_str())
                .collect()
        };
        let label = match Survival::of(&sites(false), &sites(true)) {
            Survival::Zone => continue,
            Survival::Standby => r#""standby":"true""#,
            Survival::Region => r#""survives":"region""#,
        };
        while Instant::now() < end {
            let (probe, address, token) = (probe.clone(), first.api.listen, prepared.token.clone());
            let path = format!("/clusters/root/apis/core.kcp.io/v1alpha1/shards/{region}");
            let asked = tokio::task::spawn_blocking(move || probe.get(address, &path, Some(&token))).await;
            if matches!(asked, Ok(Ok((200, shard))) if shard.contains(label)) {
                break;
            }
            sleep(Duration::from_millis(50)).await;
        }
    }
}

/// Polls until the response is 200. On timeout returns the last response as the error.
async fn responses(
    probe: &Probe,
    address: std::net::SocketAddr,
    path: &'static str,
    token: Option<String>,
    start: Instant,
) -> Result<(), String> {
    let mut pause = Duration::from_millis(10);
    loop {
        let (probe, token) = (probe.clone(), token.clone());
        let asked = tokio::task::spawn_blocking(move || probe.get(address, path, token.as_deref())).await;
        let why = match asked {
            Ok(Ok((200, _))) => return Ok(()),
            Ok(Ok((status, line))) => {
                let refusal: serde_json::Value = serde_json::from_str(&line).unwrap_or_default();
                format!("{path} answers {status} {:.200}", refusal["message"].as_str().unwrap_or(&line))
            }
            Ok(Err(error)) => format!("{path}: {error}"),
            Err(error) => format!("{path}: {error}"),
        };
        if start.elapsed() > READY_WITHIN {
            return Err(why);
        }
        sleep(pause).await;
        pause = (pause * 2).min(Duration::from_millis(100));
    }
}

/// Reports what happens to the daemons, until a signal.
async fn watch(daemons: &mut Daemons, stops: &mut Stops) {
    let mut look = interval(LOOK_EVERY);
    look.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        tokio::select! {
            name = stops.next() => {
                say(format_args!("{name}: ending all daemons"));
                return;
            }
            ended = daemons.ended() => complain(&daemons.obituary(&ended)),
            _ = look.tick() => daemons.notice().iter().for_each(say),
        }
    }
}

/// The signals that end `hansed up`.
struct Stops {
    interrupt: Signal,
    terminate: Signal,
    hangup: Signal,
}

impl Stops {
    fn new() -> io::Result<Self> {
        Ok(Self {
            interrupt: signal(SignalKind::interrupt())?,
            terminate: signal(SignalKind::terminate())?,
            hangup: signal(SignalKind::hangup())?,
        })
    }

    async fn next(&mut self) -> &'static str {
        tokio::select! {
            _ = self.interrupt.recv() => "SIGINT",
            _ = self.terminate.recv() => "SIGTERM",
            _ = self.hangup.recv() => "SIGHUP",
        }
    }
}

fn next_steps(prepared: &PreparedDirectory) -> String {
    let mut regions: Vec<&str> = prepared.daemons.iter().map(|config| config.region.as_str()).collect();
    let mut seen = BTreeSet::new();
    regions.retain(|region| seen.insert(*region));
    let other = match regions.get(1) {
        Some(region) => format!(
            "  kubectl --context {region} get workspaces     # the same tree through another region: {}\n",
            regions.join(", ")
        ),
        None => String::new(),
    };
    let kills = if sites::are_in_use(&prepared.daemons) {
        format!("\nTo lose a whole site, type one of these:\n{}", sites::kill_commands(&prepared.daemons))
    } else {
        String::new()
    };
    format!(
        "  export KUBECONFIG={}{}\n  kubectl get workspaces\n{other}  hanse --data-dir {} status\n  # to see it in a browser: hanse console\n{kills}\nCtrl-C ends all daemons; the data stays.",
        quoted(&prepared.kubeconfig),
        path_assignment().unwrap_or_default(),
        quoted(&prepared.directory)
    )
}

/// The assignment that lets a shell find the `hanse` beside this program, unless the `PATH` has that directory.
fn path_assignment() -> Option<String> {
    let program = std::env::current_exe().ok()?;
    let directory = program.parent().filter(|directory| directory.join("hanse").is_file())?;
    let path = std::env::var_os("PATH").unwrap_or_default();
    let is_listed =
        std::env::split_paths(&path).any(|entry| entry.canonicalize().is_ok_and(|entry| entry == directory));
    (!is_listed).then(|| format!(" PATH={}:\"$PATH\"", quoted(directory)))
}

/// A region's name on the command line.
///
/// # Errors
/// The rule that it breaks.
pub(crate) fn parse_region(text: &str) -> Result<RegionName, String> {
    RegionName::new(text).map_err(|error| error.rule.to_owned())
}

fn parse_standby(text: &str) -> Result<Standby, String> {
    let (region, site) = text.split_once('=').ok_or("write REGION=SITE, such as eu=us")?;
    Ok(Standby { region: parse_region(region)?, site: parse_name(site)? })
}

fn parse_address(text: &str) -> Result<IpAddr, String> {
    let address = parse_host(text)?.socket.ip();
    if address.is_unspecified() { Err("others need an address that they reach".to_owned()) } else { Ok(address) }
}

fn parse_daemons(text: &str) -> Result<usize, String> {
    match text {
        "1" => Ok(1),
        "3" => Ok(3),
        "5" => Ok(5),
        _ => Err("a region has 1, 3 or 5 daemons: an even number survives no more than one less".to_owned()),
    }
}

/// Writes a line for the user. A closed output is no reason to end daemons.
fn say(line: impl Display) {
    let mut out = io::stdout().lock();
    drop(writeln!(out, "{line}").and_then(|()| out.flush()));
}

/// Writes a line for the user about something that went wrong.
fn complain(line: &str) {
    drop(writeln!(io::stderr().lock(), "{line}"));
}

/// Timeout from the start of the processes until the last one is ready.
const READY_WITHIN: Duration = Duration::from_secs(30);
const LABELS_WITHIN: Duration = Duration::from_secs(10);
/// The grace period between SIGTERM and SIGKILL.
const STOP_WITHIN: Duration = Duration::from_secs(10);
/// Polling interval for daemons that were started by hand.
const LOOK_EVERY: Duration = Duration::from_millis(500);
/// An object of `root`. Its home serves it; a daemon of another region forwards the request.
const ROOT_PATH: &str = "/clusters/root/api/v1/namespaces/default";
const _: () = assert!(DEFAULT_PORT_BASE == 6443, "the help text names the default");
