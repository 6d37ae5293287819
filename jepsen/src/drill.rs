//! Drills: runs on three sites, whose faults or moves follow a fixed sequence that waits for the cluster at each step.

mod ballast;
pub(crate) mod crash;
mod moves;
pub mod sites;
mod takeover;

use std::sync::Arc;

use anyhow::Result;

use crate::cluster::{STRETCHED, Shape};
use crate::doctor::NetKind;
use crate::nemesis::Entry;
use crate::port::Run;
use crate::run::Stage;
use crate::verdict::{Check, Status};

/// The number of sites of a drill. Each has an ordinary region of one daemon.
pub const SITES: usize = 3;

/// A sequence of faults or moves.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Drill {
    /// A stretched region loses one site after the other.
    Sites {
        /// The number of faults.
        rounds: usize,
    },
    /// The first region loses its voter, and its standby takes over.
    Takeover {
        /// The workspaces that the region has beforehand, beside those of the workload.
        workspaces: usize,
    },
    /// A workspace moves from region to region, without a fault.
    Moves {
        /// The number of moves.
        moves: usize,
        /// The size of the objects that it has beside those of the workload.
        bytes: u64,
    },
}

impl Drill {
    /// Returns the reason and the remedy if it cannot work with this network.
    #[must_use]
    pub fn lacks(self, net: NetKind) -> Option<String> {
        (net != NetKind::Switch && self.shape() != Shape::Plain)
            .then(|| "distant sites take --net switch: see `jepsen doctor`".to_owned())
    }

    pub(crate) fn shape(self) -> Shape {
        match self {
            Self::Sites { .. } => Shape::Stretched,
            Self::Takeover { .. } => Shape::Standby,
            Self::Moves { .. } => Shape::Plain,
        }
    }

    /// The region that holds the workload's workspaces, if one holds all.
    pub(crate) fn home(self) -> Option<&'static str> {
        match self {
            Self::Sites { .. } => Some(STRETCHED),
            Self::Takeover { .. } => Some(takeover::REGION),
            Self::Moves { .. } => None,
        }
    }

    /// The verb of `jepsen` that runs it, with the flags that only this verb has.
    pub(crate) fn command(self, workload: &str) -> String {
        match self {
            Self::Sites { rounds } => format!("sites --workload {workload} --rounds {rounds}"),
            Self::Takeover { workspaces } => format!("takeover --workspaces {workspaces}"),
            Self::Moves { moves, bytes } => format!("moves --moves {moves} --bytes {bytes}"),
        }
    }

    /// Creates the workspaces that it needs, before the workload starts.
    pub(crate) async fn prepare(self, stage: &Stage, run: &Arc<Run>) -> Result<()> {
        match self {
            Self::Sites { .. } => sites::prepare(run).await,
            Self::Takeover { workspaces } => takeover::prepare(stage, run, workspaces).await,
            Self::Moves { bytes, .. } => moves::prepare(run, bytes).await,
        }
    }

    /// Injects the faults. A step that the cluster does not complete ends the drill, with a failed check.
    pub(crate) async fn perform(self, stage: &Stage, run: &Run, nemeses: &[&'static Entry]) -> Vec<Check> {
        let checks = match self {
            Self::Sites { rounds } => sites::perform(stage, nemeses, rounds).await,
            Self::Takeover { .. } => {
                takeover::perform(stage, nemeses).await.map(|summary| vec![Check::new(NAME, Status::Ok, summary)])
            }
            Self::Moves { moves, bytes } => {
                moves::perform(run, moves, bytes).await.map(|summary| vec![Check::new(NAME, Status::Ok, summary)])
            }
        };
        checks.unwrap_or_else(|error| vec![Check::new(NAME, Status::Failed, format!("{error:#}"))])
    }
}

/// The name of the check that says whether all steps were completed.
const NAME: &str = "drill";
