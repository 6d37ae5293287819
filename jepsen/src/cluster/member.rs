//! One daemon: a process that is started, killed, paused, and loses its power.

use std::fs::{self, OpenOptions};
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus, Stdio};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use rustix::process::{Pid, Signal, kill_process};

use crate::clock::WallClock;
use crate::cluster::files::Place;
use crate::disk::image::Loss;
use crate::disk::mount::Disk;
use crate::ground::Ground;
use crate::random::Random;

/// One daemon.
pub struct Member {
    /// Where it is.
    pub place: Place,
    /// Its disk, where it is one of ours.
    pub disk: Option<Arc<Disk>>,
    /// Its wall clock, where it may be wrong.
    clock: Option<WallClock>,
    ground: Arc<Ground>,
    program: PathBuf,
    process: Mutex<Process>,
}

#[derive(Default)]
struct Process {
    child: Option<Child>,
    paused: bool,
    /// It was told to end: that it does is no surprise.
    stopping: bool,
    /// It is never started again.
    retired: bool,
    /// The version that was installed over its first one.
    installed: Option<PathBuf>,
}

impl Process {
    /// The child, while it runs. Afterwards its number may be another's, and no signal must be sent there.
    fn running(&mut self) -> Option<&Child> {
        let child = self.child.as_mut()?;
        matches!(child.try_wait(), Ok(None)).then_some(&*child)
    }
}

impl Member {
    /// A daemon that is not running yet.
    #[must_use]
    pub fn new(place: Place, ground: Arc<Ground>, disk: Option<Arc<Disk>>, program: PathBuf) -> Self {
        Self { place, disk, clock: None, ground, program, process: Mutex::default() }
    }

    /// The same daemon, whose wall clock may be wrong.
    #[must_use]
    pub fn with_clock(mut self, clock: Option<WallClock>) -> Self {
        self.clock = clock;
        self
    }

    /// Another daemon in the place of this one, which is retired: of the same name, with its host and its disk.
    #[must_use]
    pub fn heir(&self) -> Self {
        Self::new(self.place.clone(), Arc::clone(&self.ground), self.disk.clone(), self.program.clone())
            .with_clock(self.clock.clone())
    }

    /// Its next start runs this program.
    pub fn install(&self, program: PathBuf) {
        self.process().installed = Some(program);
    }

    fn process(&self) -> MutexGuard<'_, Process> {
        self.process.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Starts it, unless it runs or is retired. One that has ended by itself is started only after [`Member::reap`], so that
    /// its end is known before it serves again.
    ///
    /// # Errors
    /// The process cannot be started.
    pub fn start(&self) -> Result<()> {
        let mut process = self.process();
        // Whoever told it to end may have waited for less time than it took.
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
        // In a group of its own: when the shell ends that the harness was started from, the system hangs up on all of a group in
        // which one is paused.
        command.process_group(0);
        if let Some(clock) = &self.clock {
            clock.apply(&mut command);
        }
        // The child is where the thread is that makes it.
        let child = self.ground.run(move || command.spawn());
        process.child = Some(child.context("`setpriv` cannot be run: install util-linux")?);
        (process.paused, process.stopping) = (false, false);
        Ok(())
    }

    /// kill -9; returns when it is gone.
    ///
    /// # Errors
    /// It survives that.
    pub fn kill(&self) -> Result<()> {
        self.end(&mut self.process())
    }

    /// kill -9, and nobody starts it again.
    ///
    /// # Errors
    /// It survives that.
    pub fn retire(&self) -> Result<()> {
        let mut process = self.process();
        process.retired = true;
        self.end(&mut process)
    }

    /// Deletes its files, and what is on its disk; its log stays. It must be retired: it would not know itself.
    ///
    /// # Errors
    /// The system refuses.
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

    /// Lets it join by a token, with the command of an operator, which writes its configuration. The same again, after an
    /// interruption, is the same joiner.
    ///
    /// # Errors
    /// It is not let in; says why.
    pub async fn join(&self, token: &str) -> Result<()> {
        let place = &self.place;
        let mut command = tokio::process::Command::new(&self.program);
        command.args(["join", "--token", token, "--name", &place.name]).arg("--data-dir").arg(&place.directory);
        command.args(["--api-listen", &place.api().to_string(), "--peers-listen", &place.peers().to_string()]);
        command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::piped()).kill_on_drop(true);
        let runtime = tokio::runtime::Handle::current();
        let child = self.ground.run(move || {
            let _entered = runtime.enter();
            command.spawn()
        });
        let output =
            tokio::time::timeout(JOIN_MAX, child?.wait_with_output()).await.context("hansed join does not end")??;
        let said = String::from_utf8_lossy(&output.stderr).into_owned();
        ensure!(output.status.success(), "hansed join: {}", said.lines().last().unwrap_or_default());
        Ok(())
    }

    fn end(&self, process: &mut Process) -> Result<()> {
        process.paused = false;
        let Some(mut child) = process.child.take() else { return Ok(()) };
        child.kill()?;
        // A process that waits for a stalled disk ends when the disk goes on; nothing of it runs again.
        if let Some(disk) = &self.disk {
            disk.go_on();
        }
        child.wait()?;
        Ok(())
    }

    /// SIGTERM; returns when it has ended in order.
    ///
    /// # Errors
    /// It does not within the time.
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
        // Not under the lock: whoever asks after the daemon meanwhile would wait, clients that it lets finish among them.
        while !self.has_ended(told)? {
            ensure!(begin.elapsed() < patience, "{} does not end on SIGTERM", self.place.name);
            std::thread::sleep(Duration::from_millis(2));
        }
        Ok(())
    }

    fn has_ended(&self, told: Pid) -> Result<bool> {
        let mut process = self.process();
        // Another may have been started in its place meanwhile.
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

    /// Makes its wall clock wrong, or right again, in the words of libfaketime.
    ///
    /// # Errors
    /// Its clock is the machine's.
    pub fn set_clock(&self, wrong: &str) -> Result<()> {
        self.clock.as_ref().with_context(|| format!("{} has the machine's clock", self.place.name))?.set(wrong)
    }

    /// The power goes: the process dies at once, and its disk loses what was not synced. Returns how many changes were lost.
    ///
    /// # Errors
    /// It has no disk that can lose anything, or survives.
    pub fn lose_power(&self, loss: Loss, random: &mut Random) -> Result<usize> {
        let disk = self.disk.as_ref().with_context(|| format!("{} has a plain disk", self.place.name))?;
        // Under the lock, so that nobody starts it in between.
        let mut process = self.process();
        self.end(&mut process)?;
        Ok(disk.lose(loss, random))
    }

    /// Whether it runs and is not paused. One that has ended by itself does not.
    #[must_use]
    pub fn answers(&self) -> bool {
        let mut process = self.process();
        process.running().is_some() && !process.paused && !process.stopping
    }

    /// Says how, if it has ended by itself since it was started; it can be started again then.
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

#[cfg(test)]
mod tests {
    use std::net::Ipv4Addr;
    use std::os::unix::fs::PermissionsExt;
    use std::path::{Path, PathBuf};
    use std::sync::Arc;
    use std::time::{Duration, Instant};

    use super::Member;
    use crate::cluster::files::Place;
    use crate::ground::Ground;

    fn member(directory: &Path, program: PathBuf) -> Member {
        let place = Place {
            name: "eu-1".to_owned(),
            region: "eu".to_owned(),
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
