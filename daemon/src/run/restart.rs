//! Replaces the data of a daemon that has stopped, and starts it again in the same process.
//!
//! The program executes itself anew. It keeps its process id and standard streams, so neither systemd nor `hansed up`
//! sees it end, and none of the old state stays in memory.

use std::io;
use std::os::unix::process::CommandExt;
use std::path::PathBuf;
use std::process::Command;
use std::sync::mpsc;
use std::time::Duration;

use hanse_base::clock::SystemClock;
use hanse_base::random::SystemRandom;

use crate::config::Config;
use crate::peers::fence::Restart;
use crate::process::notify::{Progress, notify};
use crate::replica::{recover, succession};

/// Tells the new program that its service manager counts it as running already.
const RESTARTED: &str = "HANSE_RESTARTED";
const ALIVE_EVERY: Duration = Duration::from_secs(1);

/// Feeds the service manager's watchdog until it is dropped. Replaying a log can take longer than that watchdog waits.
pub(super) struct KeepAlive {
    _running: mpsc::SyncSender<()>,
}

impl KeepAlive {
    pub(super) fn start() -> Option<Self> {
        let (running, dropped) = mpsc::sync_channel(1);
        let feed = move || loop {
            notify(Progress::Alive);
            if dropped.recv_timeout(ALIVE_EVERY) != Err(mpsc::RecvTimeoutError::Timeout) {
                return;
            }
        };
        std::thread::Builder::new().name("keep-alive".to_owned()).spawn(feed).ok()?;
        Some(Self { _running: running })
    }

    /// For the start that follows [`execute`].
    pub(super) fn after_restart() -> Option<Self> {
        std::env::var_os(RESTARTED).and_then(|_| Self::start())
    }
}

/// After a failed takeover the daemon keeps its old data, unless the swap was committed: the next start finishes that.
///
/// # Errors
/// A follower cannot move its data aside. Another start would only try the same again.
pub(super) async fn replace_data(config: &Config, reason: Restart) -> io::Result<()> {
    notify(Progress::Status("begins a new lineage of its region"));
    match reason {
        Restart::TakeOver(followers) => {
            match recover::take_over(config, followers, &SystemClock::default(), &SystemRandom).await {
                Ok(aside) => {
                    tracing::warn!(region = %config.region, old_data = %aside.display(), "this daemon takes its region over")
                }
                Err(error) => tracing::error!(%error, "the takeover has failed"),
            }
        }
        Restart::Follow(notice) => match succession::follow(config, &notice) {
            Ok(aside) => tracing::warn!(
                leader = notice.statement.member.name,
                old_data = %aside.display(),
                "another daemon has taken the region over, and this one follows it"
            ),
            Err(error) => return Err(io::Error::other(error)),
        },
    }
    Ok(())
}

/// Executes this program again. Returns only if that fails.
pub(super) fn execute() -> io::Error {
    // After an upgrade of the package the program's path leads to another file, or to none.
    let program = std::env::current_exe().ok().filter(|path| path.exists());
    let mut arguments = std::env::args_os();
    let mut command = Command::new(program.unwrap_or_else(|| PathBuf::from("/proc/self/exe")));
    command.arg0(arguments.next().unwrap_or_default()).args(arguments).env(RESTARTED, "1").exec()
}
