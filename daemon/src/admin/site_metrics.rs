//! The metrics of regions, sites and standbys. A scrape asks no other daemon: it uses the local replica and links.

use std::time::Duration;

use hanse_metrics::exposition::Exposition;
use hanse_metrics::metric::Metric;
use hanse_raft::status::{GroupStatus, Role};
use hanse_store::sites::Survival;
use hanse_store::state::State;

use crate::admin::overview::follower;
use crate::admin::survival::{describe, recorded};
use crate::config::{Member, region_of};
use crate::peers::forwarding::Forwarding;
use crate::status::{DaemonStatus, RegionStatus};

/// Writes the metrics of this file.
pub(crate) fn write(out: &mut Exposition, state: &State, raft: &GroupStatus, forwarding: &Forwarding) {
    let (directory, own) = (forwarding.directories().now(), region_of(state.group()));
    for other in directory.regions().iter().filter(|region| **region != own) {
        out.sample(&REACHABLE, &[other.as_str()], u64::from(forwarding.reaches(other)));
    }
    let daemon = |member: &Member| {
        let silent = DaemonStatus { name: member.name.clone(), daemon: member.daemon.0, ..DaemonStatus::default() };
        if member.daemon != raft.daemon {
            return silent;
        }
        DaemonStatus {
            reachable: true,
            leader: raft.leader.map(|leader| leader.0),
            voters: raft.voters.iter().map(|voter| voter.0).collect(),
            followers: raft.followers.iter().map(follower).collect(),
            recorded_sites: recorded(state),
            ..silent
        }
    };
    let daemons = directory.members.iter().filter(|member| member.region == own).map(daemon).collect();
    let mut region = RegionStatus { region: own.to_string(), reachable: true, daemons, ..RegionStatus::default() };
    describe(&mut region, state);
    let Some(survival) = region.survives else { return };
    let survives = match survival {
        Survival::Zone => "zone",
        Survival::Standby => "standby",
        Survival::Region => "region",
    };
    out.sample(&SURVIVES, &[own.as_str(), survives], 1);
    if state.owner_of_root() == Some(state.group()) {
        out.sample(&ROOT_SITES, &[], region.sites.len() as u64);
    }
    if raft.role != Role::Leader {
        return;
    }
    for standby in &region.standbys {
        let labels = [own.as_str(), standby.name.as_str(), standby.site.as_str()];
        out.sample(&STANDBY_UP, &labels, u64::from(standby.up));
        if let Some(lag) = standby.lag {
            out.sample(&STANDBY_LAG, &labels, lag);
        }
        if let Some(lag_ms) = standby.lag_ms {
            out.fraction(&STANDBY_LAG_AGE, &labels, Duration::from_millis(lag_ms).as_secs_f64());
        }
        if let Some(heard_ms) = standby.heard_ms {
            out.fraction(&STANDBY_SILENCE, &labels, Duration::from_millis(heard_ms).as_secs_f64());
        }
    }
}

const REACHABLE: Metric = Metric::gauge(
    "hanse_region_reachable",
    &["region"],
    "1 while this daemon has a link to a daemon of another region",
);
const SURVIVES: Metric = Metric::gauge(
    "hanse_region_survives",
    &["region", "survives"],
    "1 for this daemon's region: `zone` at one site, `standby` if another site can take over, `region` if no site has half of the voters",
);
const ROOT_SITES: Metric =
    Metric::gauge("hanse_root_sites", &[], "Sites of the region that holds `root`; reported by its daemons");
const STANDBY_UP: Metric = Metric::gauge(
    "hanse_standby_up",
    &["region", "name", "site"],
    "1 while a standby answers its leader; reported by the leader",
);
const STANDBY_LAG: Metric = Metric::gauge(
    "hanse_standby_lag_entries",
    &["region", "name", "site"],
    "Log entries that a standby lacks, and that a takeover there would lose",
);
const STANDBY_LAG_AGE: Metric = Metric::gauge(
    "hanse_standby_lag_seconds",
    &["region", "name", "site"],
    "Age of the oldest entry that a standby lacks: a takeover there would lose the writes of this time",
);
const STANDBY_SILENCE: Metric = Metric::gauge(
    "hanse_standby_silence_seconds",
    &["region", "name", "site"],
    "Time since the leader last heard a standby; absent if it has not heard it yet",
);

/// The metrics of this file, for the reference page.
#[cfg(test)]
pub(crate) const METRICS: [&Metric; 7] =
    [&REACHABLE, &SURVIVES, &ROOT_SITES, &STANDBY_UP, &STANDBY_LAG, &STANDBY_LAG_AGE, &STANDBY_SILENCE];
