//! `hansed restore`: begins a region again whose daemons are all lost. Its state is a backup's, or empty. Its daemon has
//! an existing configuration, or is set up on a new machine with the federation's root key.

use std::io::{self, Write};
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, bail, ensure};
use clap::Args;
use hanse_api_workspace::restore::grants::Grants;
use hanse_backup::head::Head;
use hanse_base::clock::SystemClock;
use hanse_base::id::{DaemonId, LogIndex, RegionName, Revision, Term, is_segment};
use hanse_base::random::{Random, SystemRandom};
use hanse_store::roster::VOTERS_MAX;
use hanse_store::state::State;
use rustls_pki_types::CertificateDer;
use rustls_pki_types::pem::PemObject;

use crate::config::{CERTIFICATE_LIFE, Config, DAEMON_ID_MAX, Member, group_of, region_of};
use crate::keys::authority::{RegionAuthority, Root};
use crate::keys::key_files;
use crate::keys::pki::{SECRET, exists, write_file};
use crate::members::empty_start::{distinct, empty_state};
use crate::members::join::Contact;
use crate::process::log;
use crate::replica::bootstrap::founders;
use crate::replica::drill;
use crate::replica::first_start::MARK;
use crate::replica::notice::Notice;
use crate::replica::restore::{self as data, End};
use crate::setup::config_text::{self, Membership};
use crate::setup::machine::{Machine, MachineArgs};
use crate::setup::restore_keys::{self, RestoreKeys};
use crate::setup::survey::{Consent, Findings, Survey};
use crate::setup::up::parse_region;

/// Flags of `hansed restore`.
#[derive(Debug, Args)]
#[command(after_help = EXAMPLES, mut_arg("address", |address| address.required_unless_present("config")))]
pub(crate) struct RestoreArgs {
    /// A file that `hanse backup region` has written
    #[arg(long, value_name = "FILE", required_unless_present = "empty")]
    from: Option<PathBuf>,
    /// Begin without a backup: all objects of the region are lost
    #[arg(long, conflicts_with = "from")]
    empty: bool,
    /// Configuration of a lost daemon, beside its keys; its data directory must be empty [default: set up a new daemon]
    #[arg(long, value_name = "FILE", conflicts_with_all = ["MachineArgs", "root_dir", "region"])]
    config: Option<PathBuf>,
    /// For a new daemon: the directory with the federation's root.crt and root.key
    #[arg(long, value_name = "DIR", default_value = "/etc/hanse/admin")]
    root_dir: PathBuf,
    /// For a new daemon without a backup: the region
    #[arg(long, value_parser = parse_region)]
    region: Option<RegionName>,
    /// A copy of the hansed.toml of a running daemon in another region: it tells where the federation is
    #[arg(long, value_name = "FILE")]
    like: Option<PathBuf>,
    /// The highest resourceVersion of the region that any client may have seen, if the clock of this machine is not to be
    /// trusted
    #[arg(long, value_name = "REVISION", default_value_t = 0)]
    above: u64,
    /// Restore although no other region responds. If the region is alive after all, this replaces it at the first contact
    #[arg(long)]
    alone: bool,
    /// Restore although another region still reaches a daemon of this one, does not know this one, or none responds
    #[arg(long)]
    force: bool,
    /// Test the backup: the region talks to no other daemon, starts nothing anywhere, and can never replace the living one
    #[arg(long, conflicts_with_all = ["empty", "like"])]
    drill: bool,
    #[command(flatten)]
    machine: MachineArgs,
}

impl RestoreArgs {
    const fn consent(&self) -> Consent {
        match (self.force, self.alone) {
            (true, _) => Consent::Anything,
            (false, true) => Consent::Silence,
            (false, false) => Consent::Nothing,
        }
    }

    /// Reads the backup, if there is one. With `--drill`, its state becomes that of a drill.
    fn backup(&self, config: Option<&Config>) -> Result<Option<(Head, State)>> {
        let Some(from) = &self.from else { return Ok(None) };
        let (head, state) = data::read(from, config)?;
        ensure!(
            self.drill || !state.is_drill(),
            "{} is the backup of a drill, which never becomes a living region: give --drill, or take a backup of the \
             living region",
            from.display()
        );
        Ok(Some((head, if self.drill { drill::marked(&state)? } else { state })))
    }
}

const EXAMPLES: &str = "Examples:
  hansed restore --from eu.backup --root-dir admin --address eu-4.example.net
  hansed restore --from eu.backup --config /etc/hanse/hansed.toml
  hansed restore --drill --from eu.backup --root-dir admin --address 127.0.0.1:7443 --data-dir drill
  hansed restore --empty --region eu --like us-1.toml --root-dir admin --address eu-4.example.net

For a region that has lost all of its daemons. Where the disk of one is whole, `hansed recover` may bring back more. Stop what \
may be left of them first, and never start their old data directories again. The restored daemon is the region's only member; \
the others join it anew. What came after the backup is lost, except for what other regions know. Newer workspaces come \
back with the condition ContentLost, and newer names and revocations count: `hanse review` lists them. Clients that watch are told to list \
again. After an interruption, type the same command again. docs/operate/backup.md tells the rest.";

/// Restores a region, and prints what has changed and the next commands.
///
/// # Errors
/// The flags, the backup or the keys do not fit together, a daemon of the region still runs, a file cannot be written,
/// or the service does not start. The message says what to do.
pub(crate) async fn restore(args: &RestoreArgs) -> Result<()> {
    let like = args.like.as_deref().map(Config::load).transpose()?;
    match &args.config {
        Some(path) => Box::pin(with_configuration(args, path, like.as_ref())).await,
        None => Box::pin(on_new_machine(args, like.as_ref())).await,
    }
}

async fn with_configuration(args: &RestoreArgs, path: &Path, like: Option<&Config>) -> Result<()> {
    let config = Config::load(path)?;
    log::start(config.log_format)?;

    check_like(like, &config.federation)?;
    let _lock = data::claim(&config)?;
    let backup = args.backup(Some(&config))?;
    let listed = like.into_iter().chain([&config]).flat_map(|file| &file.members).cloned();
    let known = listed.chain(backup.iter().flat_map(|(_, state)| neighbours(state)));
    let is_removed = |region| backup.iter().any(|(_, state)| state.is_removed(&group_of(region)));
    let known: Vec<Member> = known.filter(|member| !args.drill && member.region != config.region).collect();
    let others = distinct(known.iter().filter(|member| !is_removed(&member.region)).cloned());
    let (federation, roots) = (config.federation.as_str(), key_files::roots(&config)?);
    let findings =
        Survey { federation, region: &config.region, roots, others: &others, consent: args.consent() }.run().await?;
    let report = Box::pin(write_data(args, &config, backup, like, findings.notice)).await?;
    writeln!(io::stdout(), "{report}")?;
    Ok(data::what_next(&config, &mut io::stdout())?)
}

async fn on_new_machine(args: &RestoreArgs, like: Option<&Config>) -> Result<()> {
    let backup = args.backup(None)?;
    let mut lost = LostRegion::of(args.region.as_ref(), backup.as_ref(), like)?;
    if args.drill {
        (lost.others, lost.url) = (Vec::new(), None);
    }
    let machine = args.machine.clone().machine(|_| format!("{}-1", lost.region))?;
    let url = machine.founding_url()?;
    let begun = earlier_attempt(&machine, &lost)?;
    let root = load_root(&args.root_dir)?;
    let findings = survey(args, &root, &lost).await?;
    let doubt = (!findings.has_response && !lost.others.is_empty())
        .then(|| "no other region has responded from here: look at `hanse status` after the start".to_owned());
    if begun.is_none() {
        machine.prepare()?;
    }
    let (federation, region) = (lost.federation.as_str(), &lost.region);
    let keys = RestoreKeys {
        root: &root,
        root_dir: &args.root_dir,
        keys: machine.keys(),
        federation,
        region,
        url,
        is_drill: args.drill,
    };
    let (authority, changes) = keys.provide(lost.region == lost.founder)?;
    let config = match begun {
        Some(config) => config,
        None => configure(&machine, &lost, &authority, like)?,
    };
    log::start(config.log_format)?;
    let lock = data::claim(&config)?;
    let report = Box::pin(write_data(args, &config, backup, like, findings.notice)).await?;
    drop(lock);
    machine.hand_over()?;
    let moved = lost.url.iter().filter(|before| *before != url);
    let moved = moved.map(|before| format!("the region is at {url}, and no longer at {before}: change kubeconfigs"));
    let (name, path) = (&machine.name, machine.config.display());
    writeln!(io::stdout(), "{report}\n{name} is configured in {path}. For clients:")?;
    for line in moved.chain(changes).chain(doubt) {
        writeln!(io::stdout(), "  - {line}")?;
    }
    let next = machine.start()?.unwrap_or_else(|| "hanse status".to_owned());
    if args.drill {
        writeln!(io::stdout(), "next: {next}")?;
        return Ok(drill::explain(&mut io::stdout())?);
    }
    Ok(writeln!(
        io::stdout(),
        "next: {next}\nthen let other daemons join it (hanse token create, hansed join), and move {} offline again",
        args.root_dir.join("root.key").display()
    )?)
}

/// Fills the locked data directory. Returns the lines that report it.
async fn write_data(
    args: &RestoreArgs,
    config: &Config,
    backup: Option<(Head, State)>,
    like: Option<&Config>,
    newest: Option<Notice>,
) -> Result<String> {
    let (head, mut state) = match backup {
        Some((head, state)) => (Some(head), state),
        None => (None, empty_state(config, like)?),
    };
    // The backup may know none of that region's present daemons.
    if let Some(like) = like.filter(|like| like.region != config.region) {
        let listed = distinct(std::iter::once(like.own()).chain(like.members_of(&like.region)).cloned());
        let known = neighbours(&state).any(|member| (member.daemon, member.peers) == (like.daemon, like.own().peers));
        if !known {
            state.introduce(like.region.clone(), founders(listed.iter().take(VOTERS_MAX)))?;
        }
    }
    let (term, index) = head.as_ref().map_or((0, 0), |head| (head.term, head.index));
    let end = End { term: Term(term), index: LogIndex(index.max(1)), above: Revision(args.above), newest };
    let access = head.as_ref().map(|head| Grants::of(&state).summary(head.time_ms)).unwrap_or_default();
    let clock = SystemClock::default();
    let begun = Box::pin(data::restore(config, state, end, &clock, &SystemRandom)).await?;
    let region = &config.region;
    Ok(match head {
        Some(Head { revision, workspaces, objects, .. }) if args.drill => format!(
            "restored a drill of region {region} at revision {revision}: {workspaces} workspaces, {objects} objects\n{access}"
        ),
        Some(Head { revision, workspaces, objects, .. }) => format!(
            "restored region {region} at revision {revision}: {workspaces} workspaces, {objects} objects\n\
             it goes on at revision {begun}; what came after the backup is lost\n{access}\n\
             the region itself repeats those that other regions know, at its start: `hanse review` lists them"
        ),
        None => format!(
            "region {region} begins empty at revision {begun}\n\
             its workspaces come back from the other regions without their objects, with the condition ContentLost{}",
            if *region == config.founder {
                "\nroot is founded again with ContentLost, unless it had moved away: `hanse status` tells what to type\n\
                 `hanse user restore` takes back the users and issuers that the other regions hold"
            } else {
                ""
            }
        ),
    })
}

/// The facts about a region and its federation that a new daemon's configuration needs.
struct LostRegion {
    federation: String,
    region: RegionName,
    founder: RegionName,
    /// The region's former URL, if a backup tells it.
    url: Option<String>,
    /// Daemons of the other regions.
    others: Vec<Member>,
}

impl LostRegion {
    fn of(region: Option<&RegionName>, backup: Option<&(Head, State)>, like: Option<&Config>) -> Result<Self> {
        let Some((head, state)) = backup else {
            let (like, region) = like.zip(region).context(
                "without a backup, give --region, and with --like a copy of the hansed.toml of a daemon in another region",
            )?;
            let others = like.members.iter().filter(|member| member.region != *region).cloned().collect();
            let (federation, founder) = (like.federation.clone(), like.founder.clone());
            return Ok(Self { federation, region: region.clone(), founder, url: None, others });
        };
        let own = state.region().filter(|_| is_segment(&head.federation));
        let own = own.context("the backup names no region or no federation: take another one")?;
        ensure!(region.is_none_or(|given| *given == own.name), "the backup is of {}: leave --region out", own.name);
        check_like(like, &head.federation)?;
        let listed = like.into_iter().flat_map(|like| &like.members).filter(|member| member.region != own.name);
        let others = listed.cloned().chain(neighbours(state));
        Ok(Self {
            federation: head.federation.clone(),
            region: own.name.clone(),
            founder: region_of(&own.founder),
            url: Some(own.url.clone()),
            others: distinct(others),
        })
    }
}

/// The daemons of the other regions, as a state knows them.
fn neighbours(state: &State) -> impl Iterator<Item = Member> {
    state.membership().neighbours().iter().flat_map(|(region, roster)| {
        roster.members.iter().map(move |member| Member {
            daemon: member.daemon,
            region: region.clone(),
            name: member.name.clone(),
            peers: member.peers,
            api: member.api.clone(),
        })
    })
}

fn check_like(like: Option<&Config>, federation: &str) -> Result<()> {
    let Some(like) = like.filter(|like| like.federation != federation) else { return Ok(()) };
    bail!("{} is of federation {}: give --like a hansed.toml of {federation}", like.path.display(), like.federation)
}

/// The configuration that an earlier run of the same command has written.
fn earlier_attempt(machine: &Machine, lost: &LostRegion) -> Result<Option<Config>> {
    if !exists(&machine.config)? {
        return Ok(None);
    }
    let config = Config::load(&machine.config)?;
    let own = config.own();
    let is_same = exists(&restore_keys::directory(machine.keys()))?
        && (&config.federation, &config.region) == (&lost.federation, &lost.region)
        && (&own.name, &own.api, own.peers) == (&machine.name, &machine.api, machine.peers.socket)
        && config.api.url == machine.founding_url()?;
    ensure!(
        is_same,
        "{} is the configuration of {} at {}, and stays: give it with --config, move it away, or give another --data-dir",
        machine.config.display(),
        own.name,
        own.api
    );
    Ok(Some(config))
}

fn load_root(directory: &Path) -> Result<Root> {
    let key = directory.join("root.key");
    ensure!(
        exists(&key)?,
        "{} is not there: give the directory with the federation's root as --root-dir, or a lost daemon's hansed.toml as --config",
        key.display()
    );
    Ok(Root::load_or_make(directory)?)
}

/// Asks the other regions. Also fails if they would not trust a daemon under this root.
async fn survey(args: &RestoreArgs, root: &Root, lost: &LostRegion) -> Result<Findings> {
    let LostRegion { federation, region, others, .. } = lost;
    let roots = vec![CertificateDer::from_pem_slice(root.certificate_pem().as_bytes())?.to_vec()];
    let findings = Survey { federation, region, roots, others, consent: args.consent() }.run().await?;
    if let Some(error) = findings.distrust.as_ref().filter(|_| !findings.has_response) {
        let directory = args.root_dir.display();
        bail!(
            "{directory} holds another root than that of federation {federation} ({error}): give the right --root-dir"
        );
    }
    Ok(findings)
}

/// Gives the daemon a new id, its certificates and its configuration.
fn configure(
    machine: &Machine,
    lost: &LostRegion,
    authority: &RegionAuthority,
    like: Option<&Config>,
) -> Result<Config> {
    let (keys, daemon) = (machine.keys(), 1 + SystemRandom.number() % DAEMON_ID_MAX);
    authority.provide(&machine.state.join("peer.crt"), &keys.join("peer.key"), DaemonId(daemon), CERTIFICATE_LIFE)?;
    // Without the marker, a start after an interrupted restore would found the region a second time.
    write_file(&keys.join(MARK), b"This daemon starts only from the data that `hansed restore` writes.\n", SECRET)?;
    let contact = |member: &Member| Contact {
        daemon: member.daemon.0,
        region: member.region.clone(),
        name: member.name.clone(),
        peers: member.peers,
        api: member.api.clone(),
    };
    let others: Vec<Contact> = lost.others.iter().map(contact).collect();
    let usual_issuer = format!("https://hanse.{}", lost.federation);
    let membership = Membership {
        federation: &lost.federation,
        region: &lost.region,
        founder: &lost.founder,
        daemon,
        joined: false,
        url: machine.founding_url()?,
        issuer: like.map_or(usual_issuer.as_str(), |like| like.api.service_account_issuer.as_str()),
        users_outlast_copy: like.is_some_and(|like| like.workspaces.users_outlast_copy),
        others: &others,
    };
    config_text::write(machine, &membership)
}
