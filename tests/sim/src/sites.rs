//! Federations whose first region stands at several sites. Only the command line chooses one, so a seed without it
//! draws the same as if there were none.

use crate::dice::Dice;
use crate::plan::Plan;

/// The sites at which voters stand. The standby stands at the next one.
pub const MAIN_SITES: usize = 3;

/// One-way delays. The round trips between the main sites take 40, 80 and 120 ms. The standby is far from the other
/// regions, so that much can happen while its notice is on the way.
const DISTANCES_MS: [[u64; 4]; 4] = [[0, 20, 40, 40], [20, 0, 60, 100], [40, 60, 0, 100], [40, 100, 100, 0]];

/// The sites of the first region.
#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
pub enum Layout {
    /// Its voters stand at three sites, and whole sites are lost
    Stretched,
    /// Its voters stand at one site, and a standby at another takes over
    Standby,
}

/// Adapts a drawn plan to a layout. `voters` fixes the number of the first region's voters.
#[must_use]
pub fn spread(mut plan: Plan, layout: Layout, voters: Option<usize>) -> Plan {
    let mut dice = Dice::new(plan.seed).fork("sites");
    (plan.layout, plan.tenants) = (Some(layout), false);
    plan.weather.distances_ms = Some(DISTANCES_MS);
    // The product's defaults.
    plan.raft_ms = (100, 400, 800);
    match layout {
        Layout::Stretched => {
            let voters = voters.unwrap_or_else(|| *dice.pick(&[3, 3, 5]));
            plan.regions = if plan.regions.len() > 1 { vec![voters, 1] } else { vec![voters] };
        }
        Layout::Standby => {
            let voters = voters.unwrap_or_else(|| *dice.pick(&[1, 1, 3]));
            plan.regions = vec![voters + 1, *dice.pick(&[1, 1, 3]), *dice.pick(&[1, 1, 3])];
            // The fence promises nothing about a daemon that a notice cannot reach in time. So a link is either cut or
            // prompt here.
            let weather = &mut plan.weather;
            (weather.late_per_million, weather.deaths_are_noticed) = (0, true);
            weather.loss_per_million = weather.loss_per_million.min(10_000);
            plan.disk.slow_ms_max = plan.disk.slow_ms_max.min(50);
            // The previous release knows no notices.
            plan.older_per_million = 0;
        }
    }
    plan
}
