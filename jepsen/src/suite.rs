//! `jepsen suite`: a fixed matrix of workloads and nemeses, within a budget of time.

use std::path::Path;
use std::time::{Duration, Instant};

use anyhow::Result;

use crate::cluster::Programs;
use crate::doctor::{DiskKind, NetKind};
use crate::drill::{Drill, SITES};
use crate::nemesis::{self, Entry};
use crate::run::{Outcome, Wish, folder};

/// One cell of the matrix.
#[derive(Debug, Clone, Copy)]
pub struct Cell {
    workload: &'static str,
    nemeses: &'static [&'static str],
    regions: usize,
    daemons: usize,
    drill: Option<Drill>,
}

const fn cell(workload: &'static str, nemeses: &'static [&'static str], regions: usize, daemons: usize) -> Cell {
    Cell { workload, nemeses, regions, daemons, drill: None }
}

const fn drill(workload: &'static str, nemeses: &'static [&'static str], drill: Drill) -> Cell {
    Cell { workload, nemeses, regions: SITES, daemons: 1, drill: Some(drill) }
}

/// The matrix, in the order of execution. The most important cells come first, in case the budget is short.
pub const MATRIX: &[Cell] = &[
    cell("register", &["kill"], 1, 3),
    cell("register", &["partition"], 1, 3),
    cell("register", &["pause"], 1, 3),
    cell("register", &["power-region"], 1, 3),
    cell("set", &["power", "partition"], 1, 3),
    cell("set", &["kill-region"], 3, 1),
    cell("watch", &["kill", "partition"], 1, 3),
    cell("register", &["churn"], 1, 3),
    cell("names", &["partition", "kill"], 3, 1),
    cell("tree", &["partition", "kill"], 3, 1),
    drill("register", &["kill-site", "cut-site"], Drill::Sites { rounds: 4 }),
    drill("takeover", &["kill-site"], Drill::Takeover { workspaces: 20 }),
    drill("takeover", &["cut-site"], Drill::Takeover { workspaces: 20 }),
    cell("move", &["partition", "kill"], 3, 1),
    cell("register", &["loss", "slow"], 3, 1),
    cell("register", &["stall"], 1, 3),
    cell("register", &["membership", "kill"], 1, 3),
    cell("set", &["io-error", "kill"], 1, 3),
    cell("watch", &["pause", "power"], 1, 3),
    cell("tree", &["loss", "kill-region"], 3, 1),
    cell("register", &["clock", "kill"], 1, 3),
    cell("set", &["restart"], 1, 3),
    cell("watch", &["membership", "partition"], 1, 3),
    cell("set", &["churn", "kill"], 1, 3),
    cell("tree", &["churn"], 3, 1),
    cell("names", &["clock"], 3, 1),
    cell("watch", &["churn", "partition"], 1, 3),
    cell("register", &["partition", "kill", "pause", "power"], 3, 3),
];

impl Cell {
    /// The nemeses.
    #[must_use]
    pub fn entries(&self) -> Vec<&'static Entry> {
        self.nemeses.iter().filter_map(|name| nemesis::by_name(name)).collect()
    }

    /// `register × kill,partition (1×3)`.
    #[must_use]
    pub fn title(&self) -> String {
        format!("{} x {} ({}x{})", self.workload, self.nemeses.join(","), self.regions, self.daemons)
    }
}

/// Settings shared by all cells.
pub struct Terms<'a> {
    /// The time for the whole suite.
    pub budget: Duration,
    /// Seeds all random choices; each cell has its own stream.
    pub seed: u64,
    /// The network.
    pub net: NetKind,
    /// The disks.
    pub disk: DiskKind,
    /// The parent of each cell's directory.
    pub out: &'a Path,
    /// The executables under test.
    pub programs: &'a Programs,
}

/// The result of one cell.
#[derive(Debug)]
pub enum CellResult {
    /// The cell ran.
    Ran(Box<Outcome>),
    /// The cell did not run: this machine lacks something, or the budget was spent.
    Skipped(String),
    /// The harness failed.
    Harness(String),
}

/// Runs the matrix. Calls `told` after each cell.
///
/// # Errors
/// None: a failure is reported as the result of its cell.
pub async fn run(terms: &Terms<'_>, mut told: impl FnMut(&Cell, &CellResult)) -> Result<Vec<(Cell, CellResult)>> {
    let begin = Instant::now();
    let mut results = Vec::new();
    // Evaluate this once, because a missing tool may be installed during the run.
    let obstacle = |cell: &Cell| {
        let of_drill = cell.drill.and_then(|drill| drill.lacks(terms.net));
        of_drill.or_else(|| cell.entries().iter().find_map(|entry| entry.lacks(terms.net, terms.disk)))
    };
    let obstacles: Vec<Option<String>> = MATRIX.iter().map(obstacle).collect();
    let mut left = obstacles.iter().filter(|obstacle| obstacle.is_none()).count();
    for ((number, cell), obstacle) in (0_u64..).zip(MATRIX).zip(obstacles) {
        let remaining = terms.budget.saturating_sub(begin.elapsed());
        let share = remaining / u32::try_from(left.max(1)).unwrap_or(1);
        let result = if let Some(why) = obstacle {
            CellResult::Skipped(why)
        } else if share < OVERHEAD + LIMIT_MIN && remaining < OVERHEAD + LIMIT_MIN {
            left -= 1;
            CellResult::Skipped("the budget is spent".to_owned())
        } else {
            left -= 1;
            let wish = Wish {
                workload: cell.workload.to_owned(),
                nemeses: cell.entries(),
                drill: cell.drill,
                regions: cell.regions,
                daemons: cell.daemons,
                time_limit: share.saturating_sub(OVERHEAD).clamp(LIMIT_MIN, LIMIT_MAX),
                seed: terms.seed.wrapping_add(number),
                rate: RATE,
                net: terms.net,
                disk: terms.disk,
                out: terms.out.join(format!("{:02}-{}", number + 1, folder(cell.workload, cell.nemeses))),
                programs: terms.programs.clone(),
            };
            match crate::run::run(&wish).await {
                Ok(outcome) => CellResult::Ran(Box::new(outcome)),
                Err(error) => CellResult::Harness(format!("{error:#}; repeat it with: {}", wish.reproduce())),
            }
        };
        told(cell, &result);
        results.push((*cell, result));
    }
    Ok(results)
}

/// Operations in a second.
const RATE: f64 = 100.0;
/// The time that a run needs beyond its time limit: files, start, healing, final reads, checks.
const OVERHEAD: Duration = Duration::from_secs(25);
const LIMIT_MIN: Duration = Duration::from_secs(20);
const LIMIT_MAX: Duration = Duration::from_secs(120);
