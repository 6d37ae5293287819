//! The findings about restores: a drill, a `root` that has lost its objects, and a lineage that replaced a running one.

use std::collections::BTreeMap;

use super::span;
use crate::status::{Displacement, Finding, RegionStatus, Severity};

const DRILL: &str = "it is a drill: it reaches no other region, and serves no agent and no provider";
const ROOT_LOST: &str =
    "it has lost its objects (ContentLost), with the federation's users, issuers, grants, types and exports";

pub(super) fn findings(regions: &[RegionStatus], now_ms: u64) -> Vec<Finding> {
    let mut found = Vec::new();
    let mut displacements: BTreeMap<&str, &Displacement> = BTreeMap::new();

    for region in regions {
        let Some(newest) = region.newest() else { continue };
        if newest.recovery.is_drill {
            found.push(Finding {
                severity: Severity::Warning,
                about: format!("region {}", region.region),
                what: DRILL.to_owned(),
                remedy: "when you are done, stop it and delete its data".to_owned(),
            });
        }
        if newest.recovery.is_root_lost {
            found.push(lost_root());
        }
        // Several regions may be witnesses. The names of a region's lineages sort by age.
        for displacement in &newest.recovery.displacements {
            let latest = displacements.entry(&displacement.region).or_insert(displacement);
            if displacement.lineage > latest.lineage {
                *latest = displacement;
            }
        }
    }

    found.extend(displacements.into_values().map(|displacement| displaced(displacement, now_ms)));
    found
}

fn lost_root() -> Finding {
    let remedy = "type `hanse restore workspace --from FILE --to root` with a backup of root, or of a region that held it; \
                  without one, accept the loss with `hanse restore workspace --empty --to root`";
    let about = "workspace root".to_owned();
    Finding { severity: Severity::Error, about, what: ROOT_LOST.to_owned(), remedy: remedy.to_owned() }
}

fn displaced(Displacement { region, successor, daemon, at_ms, .. }: &Displacement, now_ms: u64) -> Finding {
    let ago = span(now_ms.saturating_sub(*at_ms));
    Finding {
        severity: Severity::Warning,
        about: format!("region {region}"),
        what: format!("{ago} ago, the lineage of {successor} replaced one that was still serving at {daemon}"),
        remedy: format!(
            "if that was a mistake, stop both, and type `hansed recover --force` at {daemon}; otherwise save the writes that \
             only {daemon} has with `hansed lost`"
        ),
    }
}
