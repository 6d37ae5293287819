//! One machine of the federation: its disk, its clocks and its process, which has its own runtime.
//!
//! Killing the process drops the runtime, so none of its tasks continues. A paused machine gets no time. When it
//! resumes, its clock jumps and all overdue timers fire at once.

use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use hanse_base::id::{DaemonId, GroupId};
use hanse_raft::status::{Leadership, LogPosition};
use hansed::embed::UnsealedNotice;
use tokio::runtime::Runtime;
use tokio::sync::mpsc;
use tokio::time::Instant;

use crate::clock::Skew;
use crate::dice::Dice;
use crate::disk::SimDisk;
use crate::wire::{Arrived, End, Wire};

/// The configuration of a machine, independent of its process.
#[derive(Debug, Clone)]
pub struct Spec {
    /// Its endpoint on the network.
    pub end: End,
    /// Its region, by number.
    pub region: usize,
    /// The daemon's id.
    pub daemon: DaemonId,
    /// The daemon's group.
    pub group: GroupId,
    /// Its Raft group, which changes with a restore or a takeover.
    pub lineage: GroupId,
    /// The notice of its takeover, kept apart from the disk.
    pub notice: Option<UnsealedNotice>,
    /// The newest format that the installed program reads.
    pub reads_format: u8,
    /// The log position that the last process recorded, kept apart from the disk.
    pub position: Option<LogPosition>,
}

/// The status that a process reports to the simulation.
#[derive(Debug, Default)]
pub struct Outlook {
    /// The leader, as the process sees it.
    pub leadership: Leadership,
    /// Its log position at the start, and its latest one.
    pub positions: Option<(LogPosition, LogPosition)>,
    /// The reason why the process exited by itself, if it did.
    pub ended: Option<Ended>,
}

/// The reason why a process exited.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Ended {
    /// It refused to start and reported damaged data on disk.
    Damaged(String),
    /// It could not start for another reason.
    NotStarted(String),
    /// Its group has stopped.
    Failed(String),
}

/// An [`Outlook`] shared by a process and its machine.
pub type Window = Arc<Mutex<Outlook>>;

/// A machine.
pub struct Machine {
    /// Its configuration.
    pub spec: Spec,
    /// Its disk.
    pub disk: SimDisk,
    /// The skew of its wall clock.
    pub skew: Skew,
    /// The drift of its clock, in parts per million.
    pub drift_ppm: i64,
    process: Option<Process>,
    /// The generation of its process, counted from 1.
    life: u64,
    is_paused: bool,
    dice: Dice,
}

struct Process {
    runtime: Runtime,
    inbox: mpsc::Sender<Arrived>,
    window: Window,
    start: Instant,
    /// The time that the process's clock should have reached.
    local: Duration,
    /// Time that has passed while the machine was paused.
    owed: Duration,
}

/// The resources with which a process starts.
pub struct Birth {
    /// The machine.
    pub spec: Spec,
    /// Its disk, as this process sees it.
    pub disk: SimDisk,
    /// The wall clock's error.
    pub skew: Skew,
    /// The simulation time of its start.
    pub started: Duration,
    /// The network.
    pub wire: Wire,
    /// Its incoming calls.
    pub inbox: mpsc::Receiver<Arrived>,
    /// The shared cell in which it reports its status.
    pub window: Window,
    /// Its randomness.
    pub dice: Dice,
}

impl Machine {
    /// A machine on which nothing runs.
    #[must_use]
    pub fn new(spec: Spec, disk: SimDisk, drift_ppm: i64, dice: Dice) -> Self {
        Self { spec, disk, skew: Skew::default(), drift_ppm, process: None, life: 0, is_paused: false, dice }
    }

    /// Starts a process.
    ///
    /// # Errors
    /// The runtime cannot be built.
    pub fn start<F>(&mut self, wire: &Wire, run: impl FnOnce(Birth) -> F) -> anyhow::Result<()>
    where
        F: Future<Output = ()> + Send + 'static,
    {
        self.life += 1;
        let mut dice = self.dice.fork("life");
        let runtime = runtime(dice.number())?;
        let (sender, inbox) = mpsc::channel(INBOX_MAX);
        let window = Window::default();
        let start = runtime.block_on(async { Instant::now() });
        let birth = Birth {
            spec: self.spec.clone(),
            disk: self.disk.next_life(),
            skew: self.skew.clone(),
            started: wire.now(),
            wire: wire.clone(),
            inbox,
            window: Arc::clone(&window),
            dice,
        };
        wire.begin(self.spec.end, self.life);
        runtime.spawn(run(birth));
        let (local, owed) = (Duration::ZERO, Duration::ZERO);
        self.process = Some(Process { runtime, inbox: sender, window, start, local, owed });
        self.is_paused = false;
        Ok(())
    }

    /// Whether a process runs.
    #[must_use]
    pub const fn is_running(&self) -> bool {
        self.process.is_some()
    }

    /// Whether it is paused.
    #[must_use]
    pub const fn is_paused(&self) -> bool {
        self.is_paused
    }

    /// Pauses or resumes the process.
    pub fn pause(&mut self, is_paused: bool) {
        self.is_paused = is_paused;
    }

    /// Kills the process abruptly.
    pub fn kill(&mut self, wire: &Wire) {
        // Cut off disk and network first, so that the process's destructors have no effect.
        self.disk.kill();
        self.clear(wire);
    }

    /// Kills the process and drops the data that its disk had not made durable.
    pub fn lose_power(&mut self, wire: &Wire) {
        self.disk.lose_power();
        self.clear(wire);
    }

    fn clear(&mut self, wire: &Wire) {
        self.spec.position = self.positions().map(|(_, last)| last).or(self.spec.position);
        wire.end(self.spec.end);
        self.is_paused = false;
        self.process = None;
    }

    /// Delivers a call. Returns false if no process runs or its inbox is full.
    pub fn deliver(&self, arrived: Arrived) -> bool {
        self.process.as_ref().is_some_and(|process| process.inbox.try_send(arrived).is_ok())
    }

    /// Lets the process run for a while.
    pub fn run(&mut self, span: Duration) {
        let (is_paused, drift) = (self.is_paused, self.drift_ppm);
        let Some(process) = &mut self.process else { return };
        let nanos = i128::try_from(span.as_nanos()).unwrap_or(0);
        let nanos = nanos + nanos * i128::from(drift) / 1_000_000;
        let span = Duration::from_nanos(u64::try_from(nanos).unwrap_or(0));
        if is_paused {
            process.owed += span;
            return;
        }
        let owed = std::mem::take(&mut process.owed);
        process.local += span + owed;
        let until = process.start + process.local;
        process.runtime.block_on(async {
            if !owed.is_zero() {
                tokio::time::advance(owed).await;
            }
            tokio::time::sleep_until(until).await;
        });
    }

    /// See [`Outlook::positions`]. `None` until the process takes part in its group.
    #[must_use]
    pub fn positions(&self) -> Option<(LogPosition, LogPosition)> {
        self.process.as_ref()?.window.lock().unwrap_or_else(PoisonError::into_inner).positions
    }

    /// Returns the process's view of the leadership and, if it exited, the reason.
    #[must_use]
    pub fn look(&self) -> Option<(Leadership, Option<Ended>)> {
        let process = self.process.as_ref()?;
        let window = process.window.lock().unwrap_or_else(PoisonError::into_inner);
        Some((window.leadership, window.ended.clone()))
    }
}

/// Builds a runtime in virtual time, whose own random choices the seed determines.
///
/// # Errors
/// The runtime cannot be built.
pub fn runtime(seed: u64) -> anyhow::Result<Runtime> {
    let seed = tokio::runtime::RngSeed::from_bytes(&seed.to_le_bytes());
    Ok(tokio::runtime::Builder::new_current_thread().enable_time().start_paused(true).rng_seed(seed).build()?)
}

/// The most calls queued for a process. Further calls are dropped.
const INBOX_MAX: usize = 1 << 16;
