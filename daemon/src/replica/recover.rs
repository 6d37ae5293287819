//! `hansed recover`: restarts a region that has permanently lost the majority of its voters, from the disk of one
//! stopped daemon. It differs from a restore only in the source of the state.

use std::collections::BTreeMap;
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::sync::{Arc, OnceLock};

use futures_util::future::join_all;
use hanse_base::clock::Clock;
use hanse_base::id::{DaemonId, GroupId, LogIndex, RegionName, Revision, Term};
use hanse_base::random::Random;
use hanse_raft::config::GroupConfig;
use hanse_raft::restore::{Remains, salvage};
use hanse_store::machine::Machine;
use hanse_store::roster::Roster;
use hanse_store::state::State;
use hanse_usage::quoted;

use crate::config::{Config, group_of};
use crate::process::lock::ProcessLock;
use crate::replica::encrypted_disk::EncryptedDisk;
use crate::replica::first_start::holds_log;
use crate::replica::home::StoreMachine;
use crate::replica::lineage;
use crate::replica::notice::{Notice, knock};
use crate::replica::restore::{End, RestoreError, StagedData, disk, none_runs, stage, what_next};
use crate::replica::succession::Succession;
use crate::replica::swap;

/// Flags of `hansed recover`.
#[derive(Debug, clap::Args)]
#[command(after_help = EXAMPLES)]
pub(crate) struct RecoverArgs {
    /// Configuration of the stopped daemon whose disk the region is to begin anew from
    #[arg(long, value_name = "FILE")]
    pub(crate) config: PathBuf,
    /// Begin the region anew. Without it, what the disk holds is shown, and nothing is changed
    #[arg(long)]
    pub(crate) force: bool,
    /// The highest resourceVersion of the region that any client may have seen, if the clock of this machine is not to be
    /// trusted
    #[arg(long, value_name = "REVISION", default_value_t = 0)]
    pub(crate) above: u64,
}

const EXAMPLES: &str = "Examples:
  hansed recover --config /etc/hanse/hansed.toml            what this daemon's disk holds, to compare with others
  hansed recover --config /etc/hanse/hansed.toml --force    begin the region anew from it
  hansed run --config /etc/hanse/hansed.toml

For a region that has lost the majority of its voters, and will not get them back: while it may, start them instead, and nothing \
is lost. Stop all that is left of the region first. Of several disks, take the one whose last entry has the highest term, and of \
those the highest index. What was acknowledged by others, and has not reached this disk, is lost; what was written here and never \
acknowledged may take effect. The daemon is the region's only member then; the others join it anew, in new directories. Its old \
data is kept beside the new. Clients that watch are told to list again. docs/operate/members.md tells the rest.";

/// Prints what the daemon's disk holds and, with `--force`, restarts the region from it.
///
/// # Errors
/// A [`RestoreError`] if this or another daemon of the region still runs, the disk holds no usable data, or writing
/// fails.
pub(crate) async fn recover(
    args: &RecoverArgs,
    config: &Config,
    clock: &dyn Clock,
    random: &dyn Random,
) -> Result<(), RestoreError> {
    let _lock = ProcessLock::take(&config.pid_file)?;
    swap::resume(&config.data)?;
    let output = || disk(Path::new("the standard output"));
    let data = left(config).await?;
    let (term, index) = data.last;
    tell(config, &data.lineage, &data.remains, term, index, &data.state).map_err(output())?;
    if !args.force {
        return ask(config).map_err(output());
    }
    none_runs(config, &data.state).await?;
    let neighbours = if data.state.is_drill() { BTreeMap::new() } else { data.state.membership().neighbours().clone() };
    let (anew, aside) = data.replace(config, Revision(args.above), Vec::new(), clock, random).await?;
    let untold = announce(config, &neighbours, anew.notice.as_ref().filter(|notice| notice.has_seal())).await;
    if !untold.is_empty() {
        let line = "these regions learn of the recovery later, and may use the old daemons until then";
        writeln!(io::stdout(), "{line}: {}", untold.join(", ")).map_err(output())?;
    }
    tell_done(config, &anew, &aside).map_err(output())
}

/// Sends the notice to all daemons of the other regions: the old side may still run, and their writes to it are lost.
/// Returns the regions of which no daemon has responded.
async fn announce(config: &Config, regions: &BTreeMap<RegionName, Roster>, notice: Option<&Notice>) -> Vec<String> {
    let tell = async |(region, roster): (&RegionName, &Roster)| {
        let members = roster.members.iter().filter(|_| notice.is_some());
        let responses = join_all(members.map(|member| knock(config, member.peers, notice))).await;
        responses.iter().all(Result::is_err).then(|| region.to_string())
    };
    join_all(regions.iter().map(tell)).await.into_iter().flatten().collect()
}

/// Makes this daemon, which has just stopped, its region's only member. Returns the place of its old data.
///
/// # Errors
/// The disk holds no usable data, or writing fails.
pub(crate) async fn take_over(
    config: &Config,
    followers: Vec<DaemonId>,
    clock: &dyn Clock,
    random: &dyn Random,
) -> Result<PathBuf, RestoreError> {
    Ok(left(config).await?.replace(config, Revision(0), followers, clock, random).await?.1)
}

/// The data of a region that survives on one disk.
struct SurvivingData {
    /// Its former Raft group.
    lineage: GroupId,
    remains: Remains,
    last: (Term, LogIndex),
    state: State,
    /// The revision at the last entry that is known to be committed. The old leader may have replaced later entries.
    committed: Revision,
}

impl SurvivingData {
    /// Begins a new lineage from this data, and moves the old files aside.
    async fn replace(
        self,
        config: &Config,
        above: Revision,
        followers: Vec<DaemonId>,
        clock: &dyn Clock,
        random: &dyn Random,
    ) -> Result<(StagedData, PathBuf), RestoreError> {
        let end = End { term: self.remains.term, index: self.last.1, above, newest: None };
        let succession = Succession { lineage: Some(self.lineage), kept: self.committed, followers, was_member: true };
        let anew = stage(config, self.state, end, succession, clock, random).await?;
        let aside = anew.take_place(&config.data)?;
        Ok((anew, aside))
    }
}

/// Reads all that the daemon's disk holds.
async fn left(config: &Config) -> Result<SurvivingData, RestoreError> {
    let place = &config.data;
    let nothing = || RestoreError::Nothing { path: place.clone() };
    if !holds_log(place)? {
        return Err(nothing());
    }
    let lineage = lineage::read(config)?;
    let voters = std::iter::once(config.daemon).collect();
    let group = GroupConfig::new(lineage.clone(), config.daemon, place.clone(), voters);
    let machine = Machine::new(group_of(&config.region));
    let hub = Arc::clone(machine.hub());
    let disk = EncryptedDisk::of(config)?;
    // A file that the keys cannot open must not be mistaken for a damaged one.
    disk.outdated(place)?;
    let committed = OnceLock::new();
    let at_commit = || {
        committed.get_or_init(|| hub.view().revision());
    };
    let remains = salvage(&group, Arc::new(disk), StoreMachine(machine), at_commit).await?;
    let state = State::clone(&hub.view());
    // A log without a region's description belongs to a group that was never bootstrapped, or to a joiner that has
    // received nothing.
    let last = remains.last.filter(|_last| state.region().is_some()).ok_or_else(nothing)?;
    let committed = *committed.get().unwrap_or(&Revision(0));
    Ok(SurvivingData { lineage, remains, last, state, committed })
}

fn tell(
    config: &Config,
    lineage: &GroupId,
    remains: &Remains,
    term: Term,
    index: LogIndex,
    state: &State,
) -> io::Result<()> {
    let mut out = io::stdout().lock();
    let committed = remains.committed.map_or(0, |index| index.0);
    writeln!(
        out,
        "the disk of {} holds region {} (lineage {lineage}) up to the entry of term {term}, index {index}",
        config.own().name,
        config.region
    )?;
    writeln!(
        out,
        "revision {}, {} workspaces, {} objects; known to be committed up to index {committed}",
        state.revision(),
        state.clusters().count(),
        state.objects()
    )
}

fn ask(config: &Config) -> io::Result<()> {
    let mut out = io::stdout().lock();
    writeln!(
        out,
        "nothing was changed: compare with the region's other disks, of which the one with the highest term, then the highest index, \
         has lost least"
    )?;
    writeln!(
        out,
        "what others have acknowledged and this disk does not hold would be lost for good; if they do not come back, type: hansed \
         recover --config {} --force",
        quoted(&config.path)
    )
}

fn tell_done(config: &Config, anew: &StagedData, aside: &Path) -> io::Result<()> {
    let mut out = io::stdout().lock();
    writeln!(
        out,
        "recovered region {} with {} as its only member; it goes on at revision {} (lineage {})",
        config.region,
        config.own().name,
        anew.revision,
        anew.lineage
    )?;
    writeln!(out, "the old data is kept in {}: it is never to be started again", aside.display())?;
    what_next(config, &mut out)
}
