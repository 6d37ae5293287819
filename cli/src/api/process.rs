//! The controller process of one consumer: started with its own kubeconfig, restarted with a back-off, stopped with its
//! process group.

use std::io::{self, Write};
use std::process::{ExitStatus, Stdio};
use std::sync::Arc;
use std::time::{Duration, Instant};

use rustix::process::{Pid, Resource, Rlimit, Signal, kill_process_group, prlimit};
use serde_json::Value;
use tokio::io::{AsyncBufReadExt, AsyncRead, AsyncReadExt, BufReader};
use tokio::process::Command;
use tokio::sync::{Semaphore, oneshot};
use tokio::task::JoinSet;
use tokio::time::timeout;

use super::reaper::{GRACE, Reaper};
use crate::output::{lines, show};

/// The minimum and maximum back-off before a restart. It doubles each time, and resets after a process has run for
/// longer than the maximum.
const BACK_OFF: [Duration; 2] = [Duration::from_secs(1), Duration::from_secs(60)];
/// Longer log lines are split.
const LINE_BYTES_MAX: u64 = 64 << 10;

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Consumer {
    /// The path of the consumer's workspace, or its logical cluster id if the path is unknown or ambiguous.
    pub(super) path: String,
    /// The URL at which the provider sees the consumer as a cluster.
    pub(super) url: String,
}

pub(super) struct Program {
    pub(super) command: Vec<String>,
    /// The provider's kubeconfig.
    pub(super) config: Value,
    pub(super) places: Semaphore,
    pub(super) memory_mib_max: Option<u32>,
    pub(super) reaper: Reaper,
}

impl Program {
    /// Keeps a process running for the consumer until `stopped` fires.
    pub(super) async fn keep(self: Arc<Self>, consumer: Consumer, mut stopped: oneshot::Receiver<()>) {
        if self.places.available_permits() == 0 {
            log(&consumer.path, "waits: raise --max-processes");
        }
        let _place = tokio::select! {
            biased;
            _ = &mut stopped => return,
            place = self.places.acquire() => place,
        };
        let mut pause = Duration::ZERO;
        loop {
            let begun = Instant::now();
            let why = match self.once(&consumer, &mut stopped).await {
                Ok(None) => break,
                Ok(Some(status)) => format!("ended with {status}"),
                Err(error) => format!("{} cannot be run: {error}", self.command[0]),
            };
            pause =
                if begun.elapsed() > BACK_OFF[1] { BACK_OFF[0] } else { (pause * 2).clamp(BACK_OFF[0], BACK_OFF[1]) };
            log(&consumer.path, &format!("{why}; again in {pause:?}"));
            if timeout(pause, &mut stopped).await.is_ok() {
                break;
            }
        }
        log(&consumer.path, "stopped");
    }

    /// Runs the process once. Returns `None` if `stopped` ended it.
    async fn once(&self, consumer: &Consumer, stopped: &mut oneshot::Receiver<()>) -> io::Result<Option<ExitStatus>> {
        // tempfile creates the file with mode 0600, and removes it on drop.
        let (mut file, mut config) = (tempfile::NamedTempFile::new_in(self.reaper.directory())?, self.config.clone());
        config
            .pointer_mut("/clusters/0/cluster/server")
            .into_iter()
            .for_each(|server| *server = consumer.url.as_str().into());
        file.write_all(config.to_string().as_bytes())?;
        let mut child = Command::new(&self.command[0])
            .args(
                self.command[1..]
                    .iter()
                    .map(|argument| argument.replace("{kubeconfig}", &file.path().to_string_lossy())),
            )
            .env("KUBECONFIG", file.path())
            .env("HANSE_WORKSPACE", &consumer.path)
            .stdin(Stdio::null())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .process_group(0)
            .kill_on_drop(true)
            .spawn()?;
        let pid = child.id().and_then(|id| Pid::from_raw(id.try_into().ok()?)).ok_or(io::ErrorKind::NotFound)?;
        let _watched = self.reaper.watch(pid);
        if let bytes @ Some(_) = self.memory_mib_max.map(|mib| u64::from(mib) << 20) {
            prlimit(Some(pid), Resource::Data, Rlimit { current: bytes, maximum: bytes })?;
        }
        log(&consumer.path, "started");
        let mut logs = JoinSet::new();
        logs.spawn(copy(consumer.path.clone(), child.stdout.take()));
        logs.spawn(copy(consumer.path.clone(), child.stderr.take()));
        let status = tokio::select! {
            status = child.wait() => Some(status?),
            _ = stopped => None,
        };
        // The group may be empty by now. Its pipes close when its last process ends.
        kill_process_group(pid, Signal::TERM).ok();
        if timeout(GRACE, async { tokio::join!(child.wait(), logs.join_all()) }).await.is_err() {
            kill_process_group(pid, Signal::KILL).ok();
        }
        Ok(status)
    }
}

async fn copy(workspace: String, pipe: Option<impl AsyncRead + Unpin>) {
    let Some(mut pipe) = pipe.map(BufReader::new) else { return };
    let mut line = Vec::new();
    while let Ok(1..) = (&mut pipe).take(LINE_BYTES_MAX).read_until(b'\n', &mut line).await {
        drop(show(&format!("{workspace} | {}\n", String::from_utf8_lossy(&line).trim_end())));
        line.clear();
    }
}

/// Logs a line of the supervisor. Ignores write errors, so that the controllers keep running.
pub(super) fn log(about: &str, what: &str) {
    drop(show(&lines(&[format!("{about}: {what}")])));
}
