//! Supervises the daemon processes that `hansed up` has started: reports their exits and stops them.
//!
//! Each daemon runs in its own process group, so that Ctrl-C reaches only the parent, which stops its children
//! gracefully. Each child holds the read end of a pipe whose write end the parent holds: when the parent exits for any
//! reason, the pipe closes and the child stops. A child that exits is reported, never restarted. A daemon that was
//! restarted by hand is detected by its lock, and stopped with the others.

use std::fs::{self, File};
use std::io::{self, Read, Seek, SeekFrom};
use std::path::{Path, PathBuf};
use std::process::{ExitStatus, Stdio};
use std::time::Duration;

use hanse_usage::quoted;
use rustix::process::{Pid, Signal, kill_process};
use tokio::process::{Child, ChildStdin, Command};
use tokio::sync::mpsc;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, timeout_at};

use crate::config::{Config, PID_FILE};
use crate::process::lock::ProcessLock;
use crate::setup::prepare::LOG_FILE;

/// All daemons of one directory.
pub(crate) struct Daemons {
    executable: PathBuf,
    daemons: Vec<Daemon>,
    /// One task for each running child; returns the child's position and exit status.
    children: JoinSet<(usize, io::Result<ExitStatus>)>,
}

struct Daemon {
    config: Config,
    directory: PathBuf,
    state: State,
}

enum State {
    /// The child runs. Signals go through its task, which knows whether the process is still ours to signal.
    Child { signals: mpsc::Sender<Signal>, _alive: ChildStdin },
    /// The child has exited, and the daemon has not been restarted.
    Ended,
    /// The daemon has been restarted by hand.
    ByHand(Pid),
}

/// The exit of a child.
pub(crate) struct ChildExit {
    /// The daemon's index.
    pub(crate) position: usize,
    /// `exit status: 1`, or `signal: 9 (SIGKILL)`.
    pub(crate) how: String,
}

impl Daemons {
    /// Starts one child for each configuration.
    ///
    /// # Errors
    /// A log file cannot be opened or a process cannot be started. Children that were started are killed when this is
    /// dropped.
    pub(crate) fn start(executable: &Path, configs: Vec<Config>) -> io::Result<Self> {
        let mut daemons = Vec::with_capacity(configs.len());
        let mut children = JoinSet::new();
        for (position, config) in configs.into_iter().enumerate() {
            let directory = config.path.parent().map(Path::to_owned).unwrap_or_default();
            let mut child = spawn(executable, &config, &directory)
                .map_err(|error| io::Error::new(error.kind(), format!("daemon {}: {error}", config.own().name)))?;
            let alive = child.stdin.take().ok_or_else(|| io::Error::other("the child has no pipe"))?;
            let (signals, orders) = mpsc::channel(SIGNALS_MAX);
            children.spawn(async move { (position, attend(child, orders).await) });
            daemons.push(Daemon { config, directory, state: State::Child { signals, _alive: alive } });
        }
        Ok(Self { executable: executable.to_owned(), daemons, children })
    }

    /// The configuration of a daemon.
    pub(crate) fn config(&self, position: usize) -> &Config {
        &self.daemons[position].config
    }

    /// How many daemons there are.
    pub(crate) fn count(&self) -> usize {
        self.daemons.len()
    }

    /// Waits until a child exits. Never returns if none is running.
    pub(crate) async fn ended(&mut self) -> ChildExit {
        loop {
            match self.children.join_next().await {
                Some(Ok((position, status))) => {
                    self.daemons[position].state = State::Ended;
                    let how = status.map_or_else(|error| error.to_string(), |status| status.to_string());
                    return ChildExit { position, how };
                }
                // A task that attends a child neither panics nor is cancelled while this lives.
                Some(Err(_)) => {}
                None => std::future::pending().await,
            }
        }
    }

    /// Detects daemons that were restarted by hand or have exited again. Returns a line for each change.
    pub(crate) fn notice(&mut self) -> Vec<String> {
        let mut lines = Vec::new();
        for daemon in &mut self.daemons {
            let name = &daemon.config.own().name;
            let holder = ProcessLock::holder(&daemon.directory.join(PID_FILE)).ok().flatten();
            match (&daemon.state, holder) {
                (State::Ended, Some(pid)) => {
                    lines.push(format!(
                        "{name} runs again as process {}, started by hand; it will be ended with the others",
                        pid.as_raw_pid()
                    ));
                    daemon.state = State::ByHand(pid);
                }
                (State::ByHand(_), None) => {
                    lines.push(format!("{name} has ended again"));
                    daemon.state = State::Ended;
                }
                (State::ByHand(old), Some(pid)) if *old != pid => daemon.state = State::ByHand(pid),
                _ => {}
            }
        }
        lines
    }

    /// The report on a daemon that has exited: the last lines of its log, and the command that restarts it.
    pub(crate) fn obituary(&self, ended: &ChildExit) -> String {
        let daemon = &self.daemons[ended.position];
        let log = daemon.directory.join(LOG_FILE);
        let mut text = format!("{} has ended: {}\n", daemon.config.own().name, ended.how);
        let lines = last_lines(&log);
        if !lines.is_empty() {
            text.push_str(&format!("  last lines of {}:\n", log.display()));
            lines.iter().for_each(|line| text.push_str(&format!("    {line}\n")));
        }
        let (executable, config) = (quoted(&self.executable), quoted(&daemon.config.path));
        text.push_str(&format!("  it is not restarted; start it again with:\n    {executable} run --config {config}"));
        text
    }

    /// The last line that a daemon has logged.
    pub(crate) fn last_line(&self, position: usize) -> Option<String> {
        last_lines(&self.daemons[position].directory.join(LOG_FILE)).pop()
    }

    /// Ends all daemons: SIGTERM, and SIGKILL to those that still run after `timeout` or once `hurry` is done.
    pub(crate) async fn stop(&mut self, timeout: Duration, hurry: impl Future<Output = ()>) {
        self.notice();
        self.signal(Signal::TERM);
        let deadline = Instant::now() + timeout;
        tokio::select! {
            () = self.all_ended(deadline) => {}
            () = hurry => {}
        }
        self.signal(Signal::KILL);
        self.all_ended(Instant::now() + KILLED_WITHIN).await;
    }

    fn signal(&self, signal: Signal) {
        for daemon in &self.daemons {
            match &daemon.state {
                // A full queue holds the same signals already.
                State::Child { signals, .. } => drop(signals.try_send(signal)),
                // The process may have exited since it was detected; then there is nothing to stop.
                State::ByHand(pid) => kill_process(*pid, signal).unwrap_or_default(),
                State::Ended => {}
            }
        }
    }

    async fn all_ended(&mut self, deadline: Instant) {
        while !self.children.is_empty() {
            if timeout_at(deadline, self.ended()).await.is_err() {
                return;
            }
        }
        while self.daemons.iter().any(|daemon| matches!(daemon.state, State::ByHand(_))) && Instant::now() < deadline {
            self.notice();
            sleep(POLL).await;
        }
    }
}

fn spawn(executable: &Path, config: &Config, directory: &Path) -> io::Result<Child> {
    let log = directory.join(LOG_FILE);
    if fs::metadata(&log).is_ok_and(|log| log.len() > LOG_BYTES_MAX) {
        fs::rename(&log, directory.join(format!("{LOG_FILE}.1")))?;
    }
    let log = fs::OpenOptions::new().create(true).append(true).open(&log)?;
    Command::new(executable)
        .arg("run")
        .arg("--config")
        .arg(&config.path)
        .arg("--stop-with-stdin")
        .current_dir(directory)
        .stdin(Stdio::piped())
        .stdout(log.try_clone()?)
        .stderr(log)
        .process_group(0)
        .kill_on_drop(true)
        .spawn()
}

/// Waits for a child and forwards signals to it. Only this task uses the pid, so it never signals a recycled one.
async fn attend(mut child: Child, mut orders: mpsc::Receiver<Signal>) -> io::Result<ExitStatus> {
    loop {
        tokio::select! {
            status = child.wait() => return status,
            Some(signal) = orders.recv() => {
                let pid = child.id().and_then(|id| i32::try_from(id).ok()).and_then(Pid::from_raw);
                if let Some(pid) = pid {
                    // The child may have just exited; the next iteration sees that.
                    kill_process(pid, signal).unwrap_or_default();
                }
            }
        }
    }
}

/// The last lines of a file, without reading all of it. Empty if it cannot be read.
fn last_lines(path: &Path) -> Vec<String> {
    let read = || -> io::Result<Vec<String>> {
        let mut file = File::open(path)?;
        let length = file.seek(SeekFrom::End(0))?;
        file.seek(SeekFrom::Start(length.saturating_sub(TAIL_BYTES)))?;
        let mut bytes = Vec::new();
        file.take(TAIL_BYTES).read_to_end(&mut bytes)?;
        let text = String::from_utf8_lossy(&bytes);
        let lines: Vec<&str> = text.lines().filter(|line| !line.trim().is_empty()).collect();
        Ok(lines[lines.len().saturating_sub(TAIL_LINES)..].iter().map(|line| (*line).to_owned()).collect())
    };
    read().unwrap_or_default()
}

/// Polling interval for processes that are not children.
const POLL: Duration = Duration::from_millis(20);
/// How long a killed process may take to exit. Beyond that it is stuck in the kernel, and waiting does not help.
const KILLED_WITHIN: Duration = Duration::from_secs(2);
const SIGNALS_MAX: usize = 4;
const TAIL_LINES: usize = 5;
const TAIL_BYTES: u64 = 8 * 1024;
/// A longer log is renamed to `hansed.log.1` when its daemon starts.
const LOG_BYTES_MAX: u64 = 16 * 1024 * 1024;

#[cfg(test)]
mod tests {
    use super::{TAIL_LINES, last_lines};

    #[test]
    fn the_last_lines_of_a_long_log_are_found_without_reading_all_of_it() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("hansed.log");
        assert!(last_lines(&path).is_empty());
        let log: String = (0..10_000).map(|number| format!("line {number}\n\n")).collect();
        std::fs::write(&path, log).unwrap();
        let lines = last_lines(&path);
        assert_eq!((lines.len(), lines.last().unwrap().as_str()), (TAIL_LINES, "line 9999"));
    }
}
