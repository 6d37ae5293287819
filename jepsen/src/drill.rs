//! Drills: runs on three distant sites, whose faults follow a fixed sequence that waits for the cluster at each step.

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

/// A sequence of faults.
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
}

impl Drill {
    /// Returns the reason and the remedy if drills cannot work with this network.
    #[must_use]
    pub fn lacks(net: NetKind) -> Option<String> {
        (net != NetKind::Switch).then(|| "distant sites take --net switch: see `jepsen doctor`".to_owned())
    }

    pub(crate) fn shape(self) -> Shape {
        match self {
            Self::Sites { .. } => Shape::Stretched,
            Self::Takeover { .. } => Shape::Standby,
        }
    }

    /// The region that holds the workload's workspaces.
    pub(crate) fn home(self) -> &'static str {
        match self {
            Self::Sites { .. } => STRETCHED,
            Self::Takeover { .. } => takeover::REGION,
        }
    }

    /// The verb of `jepsen` that runs it, with the flags that only this verb has.
    pub(crate) fn command(self, workload: &str) -> String {
        match self {
            Self::Sites { rounds } => format!("sites --workload {workload} --rounds {rounds}"),
            Self::Takeover { workspaces } => format!("takeover --workspaces {workspaces}"),
        }
    }

    /// Creates the workspaces that it needs, before the workload starts.
    pub(crate) async fn prepare(self, stage: &Stage, run: &Arc<Run>) -> Result<()> {
        match self {
            Self::Sites { .. } => sites::prepare(run).await,
            Self::Takeover { workspaces } => takeover::prepare(stage, run, workspaces).await,
        }
    }

    /// Injects the faults. A step that the cluster does not complete ends the drill, with a failed check.
    pub(crate) async fn perform(self, stage: &Stage, nemeses: &[&'static Entry]) -> Vec<Check> {
        let checks = match self {
            Self::Sites { rounds } => sites::perform(stage, nemeses, rounds).await,
            Self::Takeover { .. } => {
                takeover::perform(stage, nemeses).await.map(|summary| vec![Check::new(NAME, Status::Ok, summary)])
            }
        };
        checks.unwrap_or_else(|error| vec![Check::new(NAME, Status::Failed, format!("{error:#}"))])
    }
}

/// The name of the check that says whether all steps were completed.
const NAME: &str = "drill";
