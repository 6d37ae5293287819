//! Replaces the data of a daemon that has stopped, and starts it again in the same process.
//!
//! The program executes itself anew. It keeps its process id and standard streams, so neither systemd nor `hansed up`
//! sees it end, and none of the old state stays in memory.

use std::io;
use std::os::unix::process::CommandExt;
use std::path::PathBuf;
use std::process::Command;

use hanse_base::clock::SystemClock;
use hanse_base::random::SystemRandom;

use crate::config::Config;
use crate::peers::fence::Restart;
use crate::process::notify::{Progress, notify};
use crate::replica::{recover, succession};

/// Returns only if the daemon cannot go on. After a failed takeover it starts again with its old data.
pub(super) async fn restart(config: &Config, reason: Restart) -> io::Error {
    notify(Progress::Status("begins a new lineage of its region"));
    notify(Progress::Alive);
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
            // Another start would only try the same again.
            Err(error) => return io::Error::other(error),
        },
    }
    notify(Progress::Alive);
    // After an upgrade of the package the program's path leads to another file, or to none.
    let program = std::env::current_exe().ok().filter(|path| path.exists());
    let mut arguments = std::env::args_os();
    let mut command = Command::new(program.unwrap_or_else(|| PathBuf::from("/proc/self/exe")));
    command.arg0(arguments.next().unwrap_or_default()).args(arguments).exec()
}
