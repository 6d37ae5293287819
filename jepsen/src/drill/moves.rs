//! `jepsen moves`: a workspace moves a number of times under its clients, without a fault.

use std::time::Duration;

use anyhow::{Result, bail};

use super::ballast::Ballast;
use crate::history::Outcome;
use crate::port::{Client, Run};
use crate::workload::clusters::PATIENCE;
use crate::workload::driver::Driver;
use crate::workload::moves::{MOVER, WORKSPACE, move_on};

/// A move that copies fewer bytes in a second fails the run.
const BYTES_PER_SECOND_MIN: u64 = 1 << 20;

/// Fills the workspace.
pub(super) async fn prepare(run: &Run, bytes: u64) -> Result<()> {
    Ballast::new(run.seed, WORKSPACE, bytes).fill(&run.client, &first(&*run.client)).await
}

/// Moves the workspace, and reads its ballast back. Returns a sentence about that.
pub(super) async fn perform(run: &Run, moves: usize, bytes: u64) -> Result<String> {
    let mut driver = Driver::new(run, MOVER, 1);
    for number in 1..=moves {
        match move_on(&mut driver, PATIENCE + Duration::from_secs(bytes / BYTES_PER_SECOND_MIN)).await {
            Outcome::Ok { .. } => {}
            Outcome::Fail { error } | Outcome::Info { error } => bail!("move {number}: {error}"),
        }
    }
    let objects = Ballast::new(run.seed, WORKSPACE, bytes).verify(&*run.client, &first(&*run.client)).await?;
    Ok(format!("{moves} moves, with {bytes} bytes in {objects} further objects that are unchanged"))
}

fn first(client: &dyn Client) -> String {
    client.targets().into_iter().next().map(|target| target.name).unwrap_or_default()
}
