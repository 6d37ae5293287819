//! Fault injection. A nemesis installs one fault at a time and heals it. Several run concurrently, each at its own
//! pace, so that their faults overlap.
//!
//! In the history each fault is `start-<name>`, whose outcome record names the fault and its targets, and
//! `stop-<name>`.

pub mod churn;
pub mod clock;
pub mod disk;
pub mod membership;
pub mod network;
pub mod process;
pub mod site;

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use anyhow::Result;
use serde_json::json;
use tokio::sync::watch;

use crate::client::HttpClient;
use crate::cluster::Cluster;
use crate::cluster::member::Member;
use crate::disk::mount::Faults;
use crate::doctor::{DiskKind, NetKind};
use crate::history::{Kind, Recorder};
use crate::port::BoxFuture;
use crate::random::Random;

/// A fault injector.
pub trait Nemesis: Send {
    /// Installs a fault that it chooses.
    fn install<'a>(&'a mut self, arena: &'a mut Arena) -> BoxFuture<'a, Result<Landing>>;

    /// Removes the fault. Called after every `install`, even a failed one.
    fn heal<'a>(&'a mut self, arena: &'a mut Arena) -> BoxFuture<'a, Result<()>>;
}

/// The context in which a nemesis runs.
pub struct Arena {
    /// The cluster.
    pub cluster: Arc<Cluster>,
    /// The workloads' client, which must learn of daemons that join and leave.
    pub client: Arc<HttpClient>,
    /// The source of its random choices.
    pub random: Random,
}

/// The result of installing a fault.
#[derive(Debug, Clone)]
pub enum Landing {
    /// The fault is active.
    Installed {
        /// A short description of the fault.
        fault: String,
        /// The daemons that it concerns.
        targets: Vec<String>,
        /// The fault disables a leader, which forces an election if it lasts.
        leader: bool,
    },
    /// The fault had no target: there is no leader, or the daemon is already dead.
    Skipped {
        /// The reason.
        why: String,
    },
}

/// A named nemesis.
#[derive(Debug, Clone, Copy)]
pub struct Entry {
    /// Its name on the command line.
    pub name: &'static str,
    /// A one-line description.
    pub about: &'static str,
    /// The harness feature that it needs.
    pub needs: Need,
    /// Whether a daemon may legitimately exit, in an orderly way, under this fault. No fault excuses a crash.
    pub ends_daemons: bool,
    make: fn() -> Box<dyn Nemesis>,
}

/// A harness feature that a nemesis needs.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Need {
    /// It works everywhere.
    Nothing,
    /// The switch.
    Switch,
    /// The harness' disk.
    Disk,
    /// Wall clocks that can be skewed.
    Clocks,
}

/// All nemeses.
pub const ALL: &[Entry] = &[
    Entry {
        name: "kill",
        about: "kill -9 of a leader or of any daemon, and a start some seconds later",
        needs: Need::Nothing,
        ends_daemons: false,
        make: || Box::new(process::Kill::default()),
    },
    Entry {
        name: "kill-region",
        about: "kill -9 of all daemons of a region at once",
        needs: Need::Nothing,
        ends_daemons: false,
        make: || Box::new(process::KillRegion::default()),
    },
    Entry {
        name: "kill-site",
        about: "kill -9 of all daemons at a site at once",
        needs: Need::Nothing,
        ends_daemons: false,
        make: || Box::new(site::KillSite::default()),
    },
    Entry {
        name: "cut-site",
        about: "a site reaches no other, and keeps its own clients",
        needs: Need::Switch,
        ends_daemons: false,
        make: || Box::new(site::CutSite::default()),
    },
    Entry {
        name: "restart",
        about: "SIGTERM of one daemon after the other, as in an upgrade",
        needs: Need::Nothing,
        ends_daemons: false,
        make: || Box::new(process::Restart::default()),
    },
    Entry {
        name: "upgrade",
        about: "one daemon after the other gets the new version, then that of --previous again",
        needs: Need::Nothing,
        ends_daemons: false,
        make: || Box::new(process::Upgrade::default()),
    },
    Entry {
        name: "pause",
        about: "SIGSTOP of a leader or of any daemon, SIGCONT some seconds later",
        needs: Need::Nothing,
        ends_daemons: false,
        make: || Box::new(process::Pause::default()),
    },
    Entry {
        name: "partition",
        about: "cuts: halves, a leader alone, a leader that hears nobody or that nobody hears, a ring, a region from the others",
        needs: Need::Switch,
        ends_daemons: false,
        make: || Box::new(network::Partition::default()),
    },
    Entry {
        name: "slow",
        about: "delay and jitter, or little bandwidth, on some links",
        needs: Need::Switch,
        ends_daemons: false,
        make: || Box::new(network::Slow::default()),
    },
    Entry {
        name: "loss",
        about: "packets are lost, doubled, overtaken, damaged",
        needs: Need::Switch,
        ends_daemons: false,
        make: || Box::new(network::Lossy::default()),
    },
    Entry {
        name: "membership",
        about: "a daemon is drained and its vote given back, leadership is handed over: with the commands of an operator",
        needs: Need::Nothing,
        ends_daemons: false,
        make: || Box::new(membership::Membership::default()),
    },
    Entry {
        name: "churn",
        about: "members come and go, in turns: one joins, one loses its disk and another joins in its place, one is removed, alive or killed",
        needs: Need::Nothing,
        ends_daemons: false,
        make: || Box::new(churn::Churn::default()),
    },
    Entry {
        name: "clock",
        about: "a wall clock, a leader's first of all, that jumps by seconds or by an hour, or runs fast or slow",
        needs: Need::Clocks,
        ends_daemons: false,
        make: || Box::new(clock::Clock::default()),
    },
    Entry {
        name: "power",
        about: "loss of power of one daemon: what was not synced is lost, torn or reordered",
        needs: Need::Disk,
        ends_daemons: false,
        make: || Box::new(disk::Power::one()),
    },
    Entry {
        name: "power-region",
        about: "loss of power of all daemons of a region at once",
        needs: Need::Disk,
        ends_daemons: false,
        make: || Box::new(disk::Power::region()),
    },
    Entry {
        name: "stall",
        about: "a disk, a leader's first of all, that stands still or takes long to sync",
        needs: Need::Disk,
        // A daemon resumes its role when the disk responds again.
        ends_daemons: false,
        make: || Box::new(disk::Stall::default()),
    },
    Entry {
        name: "io-error",
        about: "a sync that fails once; the daemon has to stop",
        needs: Need::Disk,
        ends_daemons: true,
        make: || Box::new(disk::IoError::default()),
    },
    Entry {
        name: "full",
        about: "a disk that takes nothing more",
        needs: Need::Disk,
        ends_daemons: true,
        make: || Box::new(disk::Full::default()),
    },
];

/// Finds a nemesis by name.
#[must_use]
pub fn by_name(name: &str) -> Option<&'static Entry> {
    ALL.iter().find(|entry| entry.name == name)
}

impl Entry {
    /// Returns the reason and the remedy if the nemesis cannot work with this network and disk.
    #[must_use]
    pub fn lacks(&self, net: NetKind, disk: DiskKind) -> Option<String> {
        let why = match self.needs {
            Need::Switch if net != NetKind::Switch => "it takes --net switch: see `jepsen doctor`".to_owned(),
            Need::Disk if disk != DiskKind::Fuse => "it takes --disk fuse: see `jepsen doctor`".to_owned(),
            Need::Clocks => crate::clock::library().err()?.to_string(),
            Need::Nothing | Need::Switch | Need::Disk => return None,
        };
        Some(format!("{} cannot work here: {why}", self.name))
    }
}

/// Counters of one nemesis.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, serde::Serialize)]
pub struct Tally {
    /// Faults that were installed.
    pub installed: u64,
    /// Faults that disabled a leader.
    pub leaders: u64,
    /// Faults that had no target.
    pub skipped: u64,
    /// Faults whose installation has an unknown outcome.
    pub indeterminate: u64,
}

/// The counters of all nemeses.
pub type Tallies = Arc<Mutex<BTreeMap<&'static str, Tally>>>;

/// A nemesis whose faults are counted and recorded in the history.
pub struct Injector {
    name: &'static str,
    nemesis: Box<dyn Nemesis>,
    arena: Arena,
    recorder: Arc<Recorder>,
    tallies: Tallies,
}

impl Injector {
    /// Makes the nemesis of an entry.
    #[must_use]
    pub fn new(entry: &Entry, arena: Arena, recorder: Arc<Recorder>, tallies: Tallies) -> Self {
        // Create the entry, so that an idle nemesis appears in the report.
        note(&tallies, entry.name, |_| ());
        Self { name: entry.name, nemesis: (entry.make)(), arena, recorder, tallies }
    }

    /// Installs a fault.
    ///
    /// # Errors
    /// It is unknown whether the fault is there.
    pub async fn install(&mut self) -> Result<Landing> {
        let start = format!("start-{}", self.name);
        self.recorder.nemesis(Kind::Invoke, &start, json!(null));
        let landing = self.nemesis.install(&mut self.arena).await;
        let (kind, value) = match &landing {
            Ok(Landing::Installed { fault, targets, leader }) => {
                note(&self.tallies, self.name, |tally| {
                    tally.installed += 1;
                    tally.leaders += u64::from(*leader);
                });
                (Kind::Info, json!({"outcome": "installed", "fault": fault, "targets": targets, "leader": leader}))
            }
            Ok(Landing::Skipped { why }) => {
                note(&self.tallies, self.name, |tally| tally.skipped += 1);
                (Kind::Fail, json!({"outcome": "skipped", "why": why}))
            }
            Err(error) => {
                note(&self.tallies, self.name, |tally| tally.indeterminate += 1);
                (Kind::Info, json!({"outcome": "indeterminate", "why": format!("{error:#}")}))
            }
        };
        self.recorder.nemesis(kind, &start, value);
        landing
    }

    /// Removes the fault.
    ///
    /// # Errors
    /// It is unknown whether the fault is gone.
    pub async fn heal(&mut self) -> Result<()> {
        let end = format!("stop-{}", self.name);
        self.recorder.nemesis(Kind::Invoke, &end, json!(null));
        let healed = self.nemesis.heal(&mut self.arena).await;
        let value = match &healed {
            Ok(()) => json!({"outcome": "healed"}),
            Err(error) => json!({"outcome": "indeterminate", "why": format!("{error:#}")}),
        };
        self.recorder.nemesis(Kind::Info, &end, value);
        healed
    }
}

/// Runs one nemesis until the run ends, and heals its faults.
pub async fn rage(mut injector: Injector, mut stop: watch::Receiver<bool>) {
    loop {
        let calm = Duration::from_millis(injector.arena.random.range(CALM_MS.0, CALM_MS.1));
        if !pause(&mut stop, calm).await {
            return;
        }
        if matches!(injector.install().await, Ok(Landing::Skipped { .. })) {
            continue;
        }
        let hold = Duration::from_millis(injector.arena.random.range(HOLD_MS.0, HOLD_MS.1));
        // Hold the fault even if the run ends meanwhile: if it healed at once, it would count as a lost leader without
        // causing an election.
        tokio::time::sleep(hold).await;
        // A failure is in the history, and the end of the run heals everything.
        injector.heal().await.ok();
    }
}

fn note(tallies: &Tallies, name: &'static str, change: impl FnOnce(&mut Tally)) {
    change(tallies.lock().unwrap_or_else(PoisonError::into_inner).entry(name).or_default());
}

/// Sleeps. Returns whether the run continues.
async fn pause(stop: &mut watch::Receiver<bool>, duration: Duration) -> bool {
    tokio::time::timeout(duration, stop.wait_for(|stop| *stop)).await.is_err()
}

/// Heals every fault and starts every stopped daemon. Daemons that exited by themselves are left to the supervisor.
///
/// # Errors
/// A daemon cannot be started.
pub fn heal_all(cluster: &Cluster) -> Result<()> {
    if let Some(switch) = &cluster.switch {
        switch.matrix.heal();
    }
    for member in cluster.members() {
        if let Some(disk) = &member.disk {
            disk.set(Faults::default());
            disk.limit(u64::MAX);
        }
        member.go_on()?;
        member.start()?;
    }
    Ok(())
}

impl Arena {
    /// Picks a random region.
    pub fn region(&mut self) -> String {
        self.random.pick(&self.cluster.plan.regions).cloned().unwrap_or_default()
    }

    /// Picks a victim: usually a region's leader, otherwise any running daemon. Also returns whether it is a leader.
    pub async fn victim(&mut self) -> Option<(Arc<Member>, bool)> {
        let region = self.region();
        if self.random.chance(LEADER_CHANCE)
            && let Some(leader) = self.cluster.leader(&region).await
        {
            return Some((leader, true));
        }
        let running: Vec<Arc<Member>> = self.cluster.members().into_iter().filter(|member| member.answers()).collect();
        let member = self.random.pick(&running).map(Arc::clone)?;
        let leader = self.cluster.leader(&member.place.region).await;
        let leads = leader.is_some_and(|leader| leader.place.name == member.place.name);
        Some((member, leads))
    }
}

/// Whether the daemon's region has other daemons, which could elect a new leader.
fn has_heirs(cluster: &Cluster, member: &Member) -> bool {
    cluster.members_of(&member.place.region).len() > 1
}

/// The pause between two faults of one nemesis.
const CALM_MS: (u64, u64) = (1_000, 3_500);
/// The duration of a fault.
const HOLD_MS: (u64, u64) = (1_500, 5_000);
/// The probability of targeting a leader.
const LEADER_CHANCE: f64 = 0.7;
