//! One daemon process, which the harness starts, kills, pauses and powers off.

use std::fs::{self, OpenOptions};
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus, Stdio};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use rustix::process::{Pid, Signal, kill_process};

use crate::clock::WallClock;
use crate::cluster::files::DaemonLocation;
use crate::disk::image::Loss;
use crate::disk::mount::Disk;
use crate::ground::Ground;
use crate::random::Random;

/// One daemon.
pub struct Member {
    /// Its address and directory.
    pub place: DaemonLocation,
    /// Its FUSE disk, if it has one.
    pub disk: Option<Arc<Disk>>,
    /// Its wall clock, if that can be skewed.
    clock: Option<WallClock>,
    ground: Arc<Ground>,
    program: PathBuf,
    process: Mutex<Process>,
}

#[derive(Default)]
struct Process {
    child: Option<Child>,
    paused: bool,
    /// The harness sent SIGTERM, so an exit is expected.
    stopping: bool,
    /// It is never started again.
    retired: bool,
    /// The executable that replaced its first one.
    installed: Option<PathBuf>,
}

impl Process {
    /// Returns the child while it runs. After it exits its pid may be reused and must not be signalled.
    fn running(&mut self) -> Option<&Child> {
        let child = self.child.as_mut()?;
        matches!(child.try_wait(), Ok(None)).then_some(&*child)
    }
}

impl Member {
    /// A daemon that is not running yet.
    #[must_use]
    pub fn new(place: DaemonLocation, ground: Arc<Ground>, disk: Option<Arc<Disk>>, program: PathBuf) -> Self {
        Self { place, disk, clock: None, ground, program, process: Mutex::default() }
    }

    /// Gives the daemon a wall clock that can be skewed.
    #[must_use]
    pub fn with_clock(mut self, clock: Option<WallClock>) -> Self {
        self.clock = clock;
        self
    }

    /// Returns a replacement for this retired daemon, with the same name, host and disk.
    #[must_use]
    pub fn heir(&self) -> Self {
        Self::new(self.place.clone(), Arc::clone(&self.ground), self.disk.clone(), self.program.clone())
            .with_clock(self.clock.clone())
    }

    /// Sets the executable for the next start.
    pub fn install(&self, program: PathBuf) {
        self.process().installed = Some(program);
    }

    fn process(&self) -> MutexGuard<'_, Process> {
        self.process.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Starts the daemon, unless it is running or retired. A daemon that exited by itself starts only after
    /// [`Member::reap`], so that its exit is recorded before it serves again.
    ///
    /// # Errors
    /// The process cannot be started.
    pub fn start(&self) -> Result<()> {
        let mut process = self.process();
        // `stop` may have timed out before the process exited.
        if process.stopping && process.running().is_none() {
            process.child = None;
        }
        if process.child.is_some() || process.retired {
            return Ok(());
        }
        let log = OpenOptions::new().create(true).append(true).open(self.log_path())?;
        // It must not outlive the harness, even one that is killed.
        let mut command = Command::new("setpriv");
        command.args(["--pdeathsig", "KILL"]).arg(process.installed.as_ref().unwrap_or(&self.program));
        command.arg("run").arg("--config").arg(self.place.directory.join("hansed.toml"));
        command.stdin(Stdio::null()).stdout(log.try_clone()?).stderr(log);
        // Use a separate process group: when the harness's shell exits, the kernel sends SIGHUP to every group that has
        // a stopped process.
        command.process_group(0);
        if let Some(clock) = &self.clock {
            clock.apply(&mut command);
        }
        // The child inherits the network namespace of the thread that spawns it.
        let child = self.ground.run(move || command.spawn());
        process.child = Some(child.context("`setpriv` cannot be run: install util-linux")?);
        (process.paused, process.stopping) = (false, false);
        Ok(())
    }

    /// Sends SIGKILL and waits for the exit.
    ///
    /// # Errors
    /// The process cannot be killed or awaited.
    pub fn kill(&self) -> Result<()> {
        self.end(&mut self.process())
    }

    /// Sends SIGKILL and prevents any restart.
    ///
    /// # Errors
    /// The process cannot be killed or awaited.
    pub fn retire(&self) -> Result<()> {
        let mut process = self.process();
        process.retired = true;
        self.end(&mut process)
    }

    /// Deletes the daemon's files and the contents of its disk, but keeps its log. The daemon must be retired, because
    /// it loses its identity.
    ///
    /// # Errors
    /// The daemon is not retired, or a file cannot be deleted.
    pub fn wipe(&self) -> Result<()> {
        ensure!(self.process().retired, "{} may be started again", self.place.name);
        let data = self.place.data();
        for entry in fs::read_dir(&self.place.directory)? {
            let path = entry?.path();
            if path != data && path != self.log_path() {
                remove(&path)?;
            }
        }
        for entry in fs::read_dir(&data)? {
            remove(&entry?.path())?;
        }
        // A loss of power must not bring them back.
        fs::File::open(&data)?.sync_all()?;
        Ok(())
    }

    /// Runs `hansed join` with a token, as an operator would; that writes the configuration. A retry after an
    /// interruption counts as the same joiner.
    ///
    /// # Errors
    /// The join fails or times out. The error gives the reason.
    pub async fn join(&self, token: &str) -> Result<()> {
        let place = &self.place;
        let mut command = tokio::process::Command::new(&self.program);
        command.args(["join", "--token", token, "--name", &place.name]).arg("--data-dir").arg(&place.directory);
        command.args(["--api-listen", &place.api().to_string(), "--peers-listen", &place.peers().to_string()]);
        self.complete("join", command, JOIN_MAX).await
    }

    /// Runs `hansed lost` on the stopped daemon, which writes its files to `directory`.
    ///
    /// # Errors
    /// The command fails or times out. The error gives the reason.
    pub async fn lost(&self, directory: &Path) -> Result<()> {
        let mut command = tokio::process::Command::new(&self.program);
        command.arg("lost").arg("--config").arg(self.place.config()).arg("--to").arg(directory);
        self.complete("lost", command, LOST_MAX).await
    }

    /// Runs a verb of `hansed` to its end, in the daemon's network namespace.
    async fn complete(&self, verb: &str, mut command: tokio::process::Command, patience: Duration) -> Result<()> {
        command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::piped()).kill_on_drop(true);
        let runtime = tokio::runtime::Handle::current();
        let child = self.ground.run(move || {
            let _entered = runtime.enter();
            command.spawn()
        });
        let output = tokio::time::timeout(patience, child?.wait_with_output()).await;
        let output = output.with_context(|| format!("hansed {verb} does not end"))??;
        let said = String::from_utf8_lossy(&output.stderr).into_owned();
        ensure!(output.status.success(), "hansed {verb}: {}", said.lines().last().unwrap_or_default());
        Ok(())
    }

    fn end(&self, process: &mut Process) -> Result<()> {
        process.paused = false;
        let Some(mut child) = process.child.take() else { return Ok(()) };
        child.kill()?;
        // A process blocked on a stalled disk exits only when the disk resumes. None of its code runs again.
        if let Some(disk) = &self.disk {
            disk.go_on();
        }
        child.wait()?;
        Ok(())
    }

    /// Sends SIGTERM and waits for the graceful exit.
    ///
    /// # Errors
    /// The process does not exit within the timeout.
    pub fn stop(&self, patience: Duration) -> Result<()> {
        let told = {
            let mut process = self.process();
            let Some(child) = process.running() else { return Ok(()) };
            let told = Pid::from_child(child);
            kill_process(told, Signal::TERM)?;
            process.stopping = true;
            told
        };
        let begin = Instant::now();
        // Wait outside the lock. Otherwise all callers would block, including clients whose requests the daemon is
        // draining.
        while !self.has_ended(told)? {
            ensure!(begin.elapsed() < patience, "{} does not end on SIGTERM", self.place.name);
            std::thread::sleep(Duration::from_millis(2));
        }
        Ok(())
    }

    fn has_ended(&self, told: Pid) -> Result<bool> {
        let mut process = self.process();
        // The daemon may have been restarted meanwhile.
        let Some(child) = process.child.as_mut().filter(|child| Pid::from_child(child) == told) else {
            return Ok(true);
        };
        if child.try_wait()?.is_none() {
            return Ok(false);
        }
        (process.child, process.stopping) = (None, false);
        Ok(true)
    }

    /// SIGSTOP.
    ///
    /// # Errors
    /// It does not run.
    pub fn pause(&self) -> Result<()> {
        let mut process = self.process();
        let child = process.running().with_context(|| format!("{} does not run", self.place.name))?;
        kill_process(Pid::from_child(child), Signal::STOP)?;
        process.paused = true;
        Ok(())
    }

    /// SIGCONT, if it runs.
    ///
    /// # Errors
    /// The signal cannot be sent.
    pub fn go_on(&self) -> Result<()> {
        let mut process = self.process();
        process.paused = false;
        if let Some(child) = process.running() {
            kill_process(Pid::from_child(child), Signal::CONT)?;
        }
        Ok(())
    }

    /// Skews or resets its wall clock. Takes libfaketime's syntax.
    ///
    /// # Errors
    /// The daemon uses the host's clock.
    pub fn set_clock(&self, wrong: &str) -> Result<()> {
        self.clock.as_ref().with_context(|| format!("{} has the machine's clock", self.place.name))?.set(wrong)
    }

    /// Simulates a power loss: kills the process and drops its disk's unsynced changes. Returns the number of these
    /// changes.
    ///
    /// # Errors
    /// The daemon has no FUSE disk, or cannot be killed.
    pub fn lose_power(&self, loss: Loss, random: &mut Random) -> Result<usize> {
        let disk = self.disk.as_ref().with_context(|| format!("{} has a plain disk", self.place.name))?;
        // Hold the lock, so that the daemon cannot be restarted in between.
        let mut process = self.process();
        self.end(&mut process)?;
        Ok(disk.lose(loss, random))
    }

    /// Whether the process is running and is neither paused nor stopping.
    #[must_use]
    pub fn answers(&self) -> bool {
        let mut process = self.process();
        process.running().is_some() && !process.paused && !process.stopping
    }

    /// Returns the exit status if the process exited by itself since its start. It can then be started again.
    pub fn reap(&self) -> Option<ExitStatus> {
        let mut process = self.process();
        if process.stopping {
            return None;
        }
        let status = process.child.as_mut()?.try_wait().ok().flatten()?;
        process.child = None;
        Some(status)
    }

    /// Its admin socket.
    #[must_use]
    pub fn admin_socket(&self) -> PathBuf {
        self.place.directory.join("admin.sock")
    }

    fn log_path(&self) -> PathBuf {
        self.place.directory.join("hansed.log")
    }

    /// Its log.
    #[must_use]
    pub fn log(&self) -> String {
        fs::read_to_string(self.log_path()).unwrap_or_default()
    }

    /// The last lines of its log.
    #[must_use]
    pub fn log_end(&self) -> String {
        let log = self.log();
        let lines: Vec<&str> = log.lines().collect();
        lines[lines.len().saturating_sub(LOG_LINES)..].join("\n")
    }
}

impl Drop for Member {
    fn drop(&mut self) {
        if let Some(disk) = &self.disk {
            disk.set(crate::disk::mount::Faults::default());
        }
        if let Err(error) = self.kill() {
            eprintln!("jepsen: {} cannot be killed: {error:#}", self.place.name);
        }
    }
}

fn remove(path: &Path) -> Result<()> {
    let removed = if path.is_dir() { fs::remove_dir_all(path) } else { fs::remove_file(path) };
    removed.with_context(|| format!("{} cannot be deleted", path.display()))
}

const LOG_LINES: usize = 30;
const JOIN_MAX: Duration = Duration::from_secs(20);
const LOST_MAX: Duration = Duration::from_secs(60);

#[cfg(test)]
mod tests {
    use std::net::Ipv4Addr;
    use std::os::unix::fs::PermissionsExt;
    use std::path::{Path, PathBuf};
    use std::sync::Arc;
    use std::time::{Duration, Instant};

    use super::Member;
    use crate::cluster::files::DaemonLocation;
    use crate::ground::Ground;

    fn member(directory: &Path, program: PathBuf) -> Member {
        let place = DaemonLocation {
            name: "eu-1".to_owned(),
            region: "eu".to_owned(),
            site: "eu".to_owned(),
            address: Ipv4Addr::LOCALHOST,
            port: 0,
            directory: directory.to_owned(),
        };
        Member::new(place, Arc::new(Ground::shared("eu-1").unwrap()), None, program)
    }

    fn wait(what: &str, mut holds: impl FnMut() -> bool) {
        let begin = Instant::now();
        while !holds() {
            assert!(begin.elapsed() < Duration::from_secs(30), "{what}");
            std::thread::sleep(Duration::from_millis(5));
        }
    }

    #[test]
    fn an_end_of_its_own_is_told_once_and_before_the_next_start() {
        let directory = tempfile::tempdir().unwrap();
        let member = member(directory.path(), PathBuf::from("false"));
        member.start().unwrap();
        // Whoever asks whether it answers must not take the end from the one who writes it down.
        wait("it ends at once", || !member.answers());
        member.go_on().unwrap();
        member.start().unwrap();
        assert!(!member.answers(), "its end is not known yet");
        assert_eq!(member.reap().and_then(|status| status.code()), Some(1));
        assert_eq!(member.reap(), None);
        member.start().unwrap();
        wait("it was started again, and ended", || member.reap().is_some());
    }

    #[test]
    fn one_that_ends_later_than_anybody_waited_is_started_again() {
        let directory = tempfile::tempdir().unwrap();
        let program = directory.path().join("slow");
        let script = "#!/bin/sh\ntrap 'sleep 0.3; exit 0' TERM\necho ready\nwhile :; do sleep 0.01; done\n";
        std::fs::write(&program, script).unwrap();
        std::fs::set_permissions(&program, std::fs::Permissions::from_mode(0o700)).unwrap();
        let member = member(directory.path(), program);
        member.start().unwrap();
        wait("it runs", || member.log().contains("ready"));
        assert!(member.stop(Duration::from_millis(10)).is_err());
        wait("it is started again once it has ended", || {
            member.start().unwrap();
            member.answers()
        });
        assert_eq!(member.reap(), None, "it was told to end");
    }
}
