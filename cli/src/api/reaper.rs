//! A second process that stops the controllers of `hanse api run` and removes their kubeconfigs, if that is killed.
//!
//! It owns the directory of the kubeconfigs, and reads from a pipe which process groups exist. The kernel closes the pipe
//! however the supervisor ends. A parent-death signal would reach neither the controllers' own children nor the files.

use std::collections::BTreeSet;
use std::fs::Permissions;
use std::io::{self, BufRead, BufReader, Write};
use std::os::unix::fs::PermissionsExt;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use rustix::process::{Pid, Signal, kill_process_group, test_kill_process_group};
use tokio::signal::unix::{SignalKind, signal};

/// Between SIGTERM and SIGKILL.
pub(super) const GRACE: Duration = Duration::from_secs(10);
const LOOK_EVERY: Duration = Duration::from_millis(50);

/// The supervisor's handle. Dropping it ends the reaper.
pub(super) struct Reaper {
    process: Child,
    directory: PathBuf,
}

/// A process group that the reaper stops, until this is dropped.
pub(super) struct Watched<'a> {
    reaper: &'a Reaper,
    group: Pid,
}

impl Reaper {
    /// Starts the reaper, and waits until it is ready.
    pub(super) fn start() -> io::Result<Self> {
        // Under this name and in its own group, it outlives a signal to all that are called hanse, or to the whole job.
        let mut process = Command::new("/proc/self/exe")
            .arg0("reaper")
            .args(["api", "reap"])
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .process_group(0)
            .spawn()?;
        let mut line = String::new();
        BufReader::new(process.stdout.take().ok_or(io::ErrorKind::BrokenPipe)?).read_line(&mut line)?;
        let reaper = Self { process, directory: line.trim_end_matches('\n').into() };
        if line.is_empty() { Err(io::Error::other("the reaper has ended at its start")) } else { Ok(reaper) }
    }

    /// A directory for the owner only, which the reaper removes.
    pub(super) fn directory(&self) -> &Path {
        &self.directory
    }

    pub(super) fn watch(&self, group: Pid) -> Watched<'_> {
        self.send('+', group);
        Watched { reaper: self, group }
    }

    /// Ignores errors: without a reaper, the controllers keep running.
    fn send(&self, sign: char, group: Pid) {
        if let Some(mut pipe) = self.process.stdin.as_ref() {
            drop(pipe.write_all(format!("{sign}{}\n", group.as_raw_nonzero()).as_bytes()));
        }
    }
}

impl Drop for Reaper {
    fn drop(&mut self) {
        // This closes the pipe first.
        drop(self.process.wait());
    }
}

impl Drop for Watched<'_> {
    fn drop(&mut self) {
        self.reaper.send('-', self.group);
    }
}

/// The reaper's own work. Prints the directory, and returns after the end of the standard input.
pub(super) fn run() -> io::Result<()> {
    // A service manager sends SIGTERM to all processes of the service. A registered signal ends no process.
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    let _ignored = runtime.block_on(async { signal(SignalKind::terminate()) })?;
    let directory = tempfile::Builder::new().prefix("hanse-").permissions(Permissions::from_mode(0o700)).tempdir()?;
    writeln!(io::stdout(), "{}", directory.path().display())?;
    let mut groups = BTreeSet::new();
    for line in io::stdin().lines().map_while(Result::ok) {
        match line.parse::<i32>() {
            // To the kernel, the group 1 means every process.
            Ok(group @ 2..) => groups.insert(group),
            Ok(group @ ..0) => groups.remove(&group.saturating_neg()),
            _ => false,
        };
    }
    drop(directory);
    stop(groups.into_iter().filter_map(Pid::from_raw).collect());
    Ok(())
}

fn stop(mut groups: Vec<Pid>) {
    let deadline = Instant::now() + GRACE;
    groups.retain(|group| kill_process_group(*group, Signal::TERM).is_ok());
    while !groups.is_empty() && Instant::now() < deadline {
        std::thread::sleep(LOOK_EVERY);
        groups.retain(|group| test_kill_process_group(*group).is_ok());
    }
    for group in groups {
        kill_process_group(group, Signal::KILL).ok();
    }
}
