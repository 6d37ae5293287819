//! The command lines of `jepsen sites`, `jepsen takeover` and `jepsen moves`.

use std::time::Duration;

use anyhow::{Result, bail};
use clap::Args;

use super::{GroundArgs, describe, parse_nemeses, say};
use crate::doctor::{DiskKind, NetKind};
use crate::drill::{Drill, SITES, crash};
use crate::run::{self, Wish};
use crate::table;
use crate::verdict::Status;
use crate::workload::{moves, takeover};

#[derive(Args)]
pub(super) struct SitesArgs {
    /// How often a site is lost
    #[arg(long, default_value_t = 30)]
    rounds: usize,
    /// The workload: see `jepsen list`
    #[arg(long, default_value = "register")]
    workload: String,
    /// How a site is lost; several take turns
    #[arg(long, value_delimiter = ',', default_values = NEMESES, value_parser = NEMESES)]
    nemesis: Vec<String>,
    #[command(flatten)]
    common: DrillArgs,
}

#[derive(Args)]
pub(super) struct TakeoverArgs {
    /// Workspaces that the region has beforehand
    #[arg(long, default_value_t = 20)]
    workspaces: usize,
    /// How its voter is lost
    #[arg(long, default_value = "kill-site", value_parser = NEMESES)]
    nemesis: String,
    #[command(flatten)]
    common: DrillArgs,
}

#[derive(Args)]
pub(super) struct MovesArgs {
    /// How often the workspace moves
    #[arg(long, default_value_t = 100)]
    moves: usize,
    /// Fill it first with this many bytes of random objects
    #[arg(long, default_value_t = 0)]
    bytes: u64,
    /// Kill or take over a region at each step of a move, in place of that
    #[arg(long, conflicts_with_all = ["moves", "bytes", "rate"])]
    crash: bool,
    #[command(flatten)]
    common: DrillArgs,
}

#[derive(Args)]
struct DrillArgs {
    /// Operations of the workload in a second, at most
    #[arg(long, default_value_t = 100.0)]
    rate: f64,
    #[command(flatten)]
    ground: GroundArgs,
}

const NEMESES: [&str; 2] = ["kill-site", "cut-site"];

impl SitesArgs {
    pub(super) async fn run(self) -> Result<Status> {
        let folder = format!("sites-{}", self.workload);
        self.common.run(Drill::Sites { rounds: self.rounds }, self.workload, &self.nemesis, &folder).await
    }
}

impl TakeoverArgs {
    pub(super) async fn run(self) -> Result<Status> {
        let folder = run::folder(takeover::NAME, &[self.nemesis.as_str()]);
        let drill = Drill::Takeover { workspaces: self.workspaces };
        self.common.run(drill, takeover::NAME.to_owned(), &[self.nemesis], &folder).await
    }
}

impl MovesArgs {
    pub(super) async fn run(mut self) -> Result<Status> {
        // The other disks are in memory, and no fault here needs them.
        self.common.ground.disk = self.common.ground.disk.or(Some(DiskKind::Directory));
        if self.crash {
            return crash_moves(self.common.ground).await;
        }
        let drill = Drill::Moves { moves: self.moves, bytes: self.bytes };
        self.common.run(drill, moves::OF_DRILL.to_owned(), &[], moves::OF_DRILL).await
    }
}

async fn crash_moves(mut ground: GroundArgs) -> Result<Status> {
    ground.net = ground.net.or(Some(NetKind::Loopback));
    let chosen = ground.choose("crash")?;
    let seed = chosen.seed;
    let rows = crash::run(chosen.plan(1), |rows| {
        if let Some(last) = rows.last() {
            say(&format!("{} cases, up to: {}", rows.len(), last.cells.join(", ")));
        }
    })
    .await?;
    let status = rows.iter().map(|row| row.status).max().unwrap_or(Status::Unproven);
    let cells: Vec<Vec<String>> = rows.into_iter().map(|row| row.cells).collect();
    say(table::render(&crash::HEAD, &cells).trim_end());
    say(&format!("{}: {} cases; seed {seed}", table::verdict(status), cells.len()));
    Ok(status)
}

impl DrillArgs {
    async fn run(self, drill: Drill, workload: String, nemeses: &[String], folder: &str) -> Result<Status> {
        let nemeses = parse_nemeses(nemeses)?;
        let chosen = self.ground.choose(folder)?;
        if let Some(why) = drill.lacks(chosen.net) {
            bail!(why);
        }
        let wish = Wish {
            workload,
            nemeses,
            drill: Some(drill),
            regions: SITES,
            daemons: 1,
            time_limit: Duration::ZERO,
            seed: chosen.seed,
            rate: self.rate,
            net: chosen.net,
            disk: chosen.disk,
            out: chosen.out,
            programs: chosen.programs,
        };
        let outcome = run::run(&wish).await?;
        describe(&outcome);
        Ok(outcome.status)
    }
}

#[cfg(test)]
mod tests {
    use clap::Parser;

    use crate::command::{Arguments, Verb};
    use crate::drill::Drill;

    #[test]
    fn the_command_that_repeats_a_drill_is_understood() {
        let parse = |drill: Drill| {
            let line = format!("jepsen {}", drill.command("set"));
            Arguments::try_parse_from(line.split(' ')).unwrap().verb
        };
        let Verb::Sites(sites) = parse(Drill::Sites { rounds: 4 }) else { panic!("another verb") };
        assert_eq!((sites.rounds, sites.workload.as_str()), (4, "set"));
        assert_eq!(sites.nemesis, ["kill-site", "cut-site"]);
        let Verb::Takeover(takeover) = parse(Drill::Takeover { workspaces: 7 }) else { panic!("another verb") };
        assert_eq!(takeover.workspaces, 7);
        let Verb::Moves(moves) = parse(Drill::Moves { moves: 3, bytes: 9 }) else { panic!("another verb") };
        assert_eq!((moves.moves, moves.bytes, moves.crash), (3, 9, false));
    }
}
