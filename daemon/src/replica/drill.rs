//! The daemon of a drill: a restored region that tests a backup, and can never replace the living one.
//!
//! The state records that it is a drill, so a recovery or a backup of it is one, too. No lineage of such a state gets a
//! notice. A file beside the log repeats the mark, because a daemon opens its links before it has read its state. With
//! that file, the daemon knows no other daemon, accepts none, and calls no server of a tenant.

use std::io;
use std::net::Ipv4Addr;
use std::path::{Path, PathBuf};

use hanse_api_egress::address::AddressRules;
use hanse_store::state::State;
use hanse_store::txn::{Operation, Refusal, Txn};
use hanse_store::{drill, format};

use crate::config::Config;
use crate::keys::pki::{PkiError, SECRET, exists, write_file};

/// The file in the data directory.
pub(crate) const FILE: &str = "drill";

/// The state is a drill, and its file was removed.
#[derive(Debug, thiserror::Error)]
#[error(
    "the data is that of a drill, which never joins a federation, and {} is missing: create that file to go on with the \
     drill; to restore the region, move the data away and restore a backup of the living region",
    .0.display()
)]
pub(crate) struct UnmarkedDrill(PathBuf);

/// Makes the state of a backup that of a drill. A program that knows no drills cannot read its format.
///
/// # Errors
/// The state refuses the record.
pub(crate) fn marked(state: &State) -> Result<State, Refusal> {
    let roster = state.membership().roster().map_or(0, |roster| roster.version);
    let operations = vec![Operation::RaiseFormat { to: format::WITH_DRILLS, roster }, drill::mark_region()];
    state.rehearsed(Txn { time_ms: 0, preconditions: Vec::new(), operations })
}

/// Durably marks a data directory.
///
/// # Errors
/// The file cannot be written.
pub(crate) fn write(data: &Path) -> Result<(), PkiError> {
    write_file(&data.join(FILE), b"This data is a drill: see `hansed restore --drill`.\n", SECRET)
}

/// The configuration with which the daemon runs: an isolated one if its data is a drill.
///
/// # Errors
/// The data directory cannot be read.
pub(crate) fn isolated(config: Config) -> Result<Config, PkiError> {
    Ok(if exists(&config.data.join(FILE))? { isolate(config) } else { config })
}

/// The configuration of a drill's daemon.
pub(crate) fn isolate(mut config: Config) -> Config {
    let own = config.daemon;
    config.members.retain(|member| member.daemon == own);
    config.learners.clear();
    config.joined = false;
    // The living daemons may dial the configured port, which may have been that of one of them.
    config.peers.listen = (Ipv4Addr::LOCALHOST, 0).into();
    config.egress = AddressRules::closed();
    config.is_drill = true;
    config
}

/// Checks that the daemon of a drill has started as one.
///
/// # Errors
/// It has not.
pub(crate) fn expect_isolated(config: &Config, state: &State) -> Result<(), UnmarkedDrill> {
    if state.is_drill() && !config.is_drill { Err(UnmarkedDrill(config.data.join(FILE))) } else { Ok(()) }
}

/// Prints the next steps after the restore or the recovery of a drill.
pub(crate) fn explain(out: &mut dyn io::Write) -> io::Result<()> {
    writeln!(
        out,
        "this is a drill: it talks to no other daemon, serves no agent and no provider, and calls no webhook\n\
         it can never replace the living region; when you are done, stop it and delete its data"
    )
}
