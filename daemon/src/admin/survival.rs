//! What each region survives, and how far its standbys are behind: for `hanse status`, `hanse explain` and the metrics.
//!
//! The daemons of a region that responds are the source. For a region that does not, it is the local copy of its Shard.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use hanse_api_kinds::shard::{self, SHARDS, SITES};
use hanse_api_publication::copy;
use hanse_base::id::GroupId;
use hanse_schema::metadata;
use hanse_store::sites::{Sites, Survival};
use hanse_store::state::State;
use serde_json::Value;

use crate::admin::diagnosis::span;
use crate::members::verbs::leader_in;
use crate::status::{DaemonStatus, Note, RegionStatus, Standby};

/// Fills in the region's sites, what it survives and its standbys, and the sites of daemons that have named none.
pub(crate) fn describe(region: &mut RegionStatus, state: &State) {
    if region.reachable {
        from_daemons(region);
    } else if let Some(shard) = published_shard(state, &region.group) {
        from_shard(region, &shard);
    }
}

/// The sites of the local region's daemons, as its group has recorded them.
pub(crate) fn recorded(state: &State) -> BTreeMap<u64, String> {
    Sites::of(state).daemons.into_iter().map(|(daemon, site)| (daemon.0, site)).collect()
}

/// The voters of a region, according to the responding daemon with the newest state.
pub(crate) fn voters(region: &RegionStatus) -> &[u64] {
    let informed = region.daemons.iter().filter(|daemon| !daemon.voters.is_empty());
    informed
        .max_by_key(|daemon| (daemon.term, daemon.applied))
        .map(|daemon| daemon.voters.as_slice())
        .unwrap_or_default()
}

/// The notes of `hanse status`. Each line fits into 80 columns. `copy_age_max` is given if the federation has users or
/// issuers that end with the copy of `root`.
pub(crate) fn notes(regions: &[RegionStatus], copy_age_max: Option<Duration>) -> Vec<Note> {
    let exposed =
        |region: &&RegionStatus| region.founder && region.reachable && region.survives == Some(Survival::Zone);
    let note = |region: &RegionStatus| Note {
        about: format!("region {}", region.region),
        what: "it holds `root`, and has only one site".to_owned(),
        remedy: "give it a standby at another site: `hanse explain root` says how".to_owned(),
    };
    let mut all: Vec<Note> = regions.iter().filter(exposed).map(note).collect();
    let home = regions.iter().find(|region| region.founder && region.survives != Some(Survival::Region));
    if let (Some(home), Some(limit), 2..) = (home, copy_age_max, regions.len()) {
        let limit = span(u64::try_from(limit.as_millis()).unwrap_or(u64::MAX));
        all.push(Note {
            about: format!("region {}", home.region),
            what: format!("without it, users and issuers count for {limit} at most"),
            remedy: "`users_outlast_copy = true` in [api] of each daemon removes this limit".to_owned(),
        });
    }
    all
}

fn from_daemons(region: &mut RegionStatus) {
    let mut by_age: Vec<&DaemonStatus> = region.daemons.iter().collect();
    by_age.sort_by_key(|daemon| daemon.applied);
    // The newest record wins, and a daemon's own word wins over any record.
    let mut named: BTreeMap<u64, String> = BTreeMap::new();
    for daemon in by_age {
        named.extend(daemon.recorded_sites.clone());
    }
    named.extend(region.daemons.iter().filter_map(|daemon| Some((daemon.daemon, daemon.site.clone()?))));
    let default = region.region.clone();
    let site = |daemon: u64| named.get(&daemon).unwrap_or(&default).as_str();
    for daemon in &mut region.daemons {
        daemon.site = Some(site(daemon.daemon).to_owned());
    }
    let all: BTreeSet<&str> = region.daemons.iter().map(|daemon| site(daemon.daemon)).collect();
    region.sites = all.into_iter().map(str::to_owned).collect();

    let voting = voters(region).to_vec();
    let of_voters: Vec<&str> = voting.iter().map(|daemon| site(*daemon)).collect();
    let learners = region.daemons.iter().filter(|daemon| !voting.contains(&daemon.daemon));
    let of_learners: Vec<&str> = learners.map(|daemon| site(daemon.daemon)).collect();
    region.survives = (!voting.is_empty()).then(|| Survival::of(&of_voters, &of_learners));
    if region.survives == Some(Survival::Standby) {
        region.standbys = standbys(region, &of_voters);
    }
}

/// The daemons outside the site with the most voters. Of two such sites, the standbys are at the one that does not
/// lead, or at the one that is left.
fn standbys(region: &RegionStatus, of_voters: &[&str]) -> Vec<Standby> {
    let leader = leader_in(region);
    let is_at = |daemon: &DaemonStatus, site: &str| daemon.site.as_deref() == Some(site);
    let main = of_voters.iter().copied().max_by_key(|&site| {
        let votes = of_voters.iter().filter(|other| **other == site).count();
        let is_lost = !region.daemons.iter().any(|daemon| daemon.reachable && is_at(daemon, site));
        (votes, leader.is_some_and(|leader| is_at(leader, site)), is_lost, Reverse(site))
    });
    let standby = |daemon: &DaemonStatus| {
        let follower = leader.and_then(|leader| leader.followers.iter().find(|one| one.daemon == daemon.daemon));
        let (up, lag, heard_ms) = match follower {
            Some(follower) => (follower.is_live, Some(follower.lag), follower.heard_ms),
            None if leader.is_some_and(|leader| leader.daemon == daemon.daemon) => (true, Some(0), Some(0)),
            None => (daemon.reachable, None, None),
        };
        let lag_ms = follower.map_or(lag, |follower| follower.lag_ms);
        Standby { name: daemon.name.clone(), site: daemon.site.clone().unwrap_or_default(), up, lag, lag_ms, heard_ms }
    };
    region.daemons.iter().filter(|daemon| daemon.site.as_deref() != main).map(standby).collect()
}

fn published_shard(state: &State, group: &str) -> Option<Value> {
    let key = copy::key(&GroupId::new(group).ok()?, SHARDS, &shard::cluster(), group)?;
    serde_json::from_slice(&state.get(&key)?.bytes()).ok()
}

fn from_shard(region: &mut RegionStatus, shard: &Value) {
    let labels = &shard["metadata"]["labels"];
    region.survives = Some(match (labels["survives"].as_str(), labels["standby"].as_str()) {
        (Some("region"), _) => Survival::Region,
        (_, Some("true")) => Survival::Standby,
        _ => Survival::Zone,
    });
    let listed = metadata::annotation(shard, SITES).unwrap_or_default();
    region.sites = listed.split(',').map(str::trim).filter(|site| !site.is_empty()).map(str::to_owned).collect();
    if let [only] = region.sites.as_slice() {
        for daemon in &mut region.daemons {
            daemon.site = Some(only.clone());
        }
    }
}

#[cfg(test)]
mod tests {
    use hanse_store::sites::Survival;
    use serde_json::json;

    use super::{from_daemons, from_shard, notes};
    use crate::status::{DaemonStatus, Follower, RegionStatus, Standby};

    /// The founding region `eu`, with one daemon at each of these sites. `eu-1` leads, and the first `voters` vote.
    fn region(sites: &[&str], voters: u64) -> RegionStatus {
        let follower = |daemon| Follower { daemon, lag: 7, lag_ms: Some(7), heard_ms: Some(30), is_live: true };
        let daemon = |(id, site): (u64, &&str)| DaemonStatus {
            name: format!("eu-{id}"),
            daemon: id,
            site: Some((*site).to_owned()),
            recorded_sites: (1..).zip(sites.iter().map(|site| (*site).to_owned())).collect(),
            reachable: true,
            leader: Some(1),
            voters: (1..=voters).collect(),
            followers: if id == 1 { (2..=sites.len() as u64).map(follower).collect() } else { Vec::new() },
            ..DaemonStatus::default()
        };
        RegionStatus {
            region: "eu".to_owned(),
            founder: true,
            reachable: true,
            daemons: (1_u64..).zip(sites).map(daemon).collect(),
            ..RegionStatus::default()
        }
    }

    fn silence(daemon: &mut DaemonStatus) {
        *daemon = DaemonStatus { name: daemon.name.clone(), daemon: daemon.daemon, ..DaemonStatus::default() };
    }

    fn standby(name: &str, site: &str, lag: Option<u64>, heard_ms: Option<u64>) -> Standby {
        Standby { name: name.to_owned(), site: site.to_owned(), up: true, lag, lag_ms: lag, heard_ms }
    }

    #[test]
    fn standbys_are_the_daemons_outside_the_site_of_most_voters() {
        let behind = |name: &str, site: &str| vec![standby(name, site, Some(7), Some(30))];
        let cases = [
            (region(&["eu", "eu"], 1), Survival::Zone, vec![]),
            (region(&["eu", "eu", "us"], 1), Survival::Standby, behind("eu-3", "us")),
            (region(&["us", "eu"], 2), Survival::Standby, behind("eu-2", "eu")),
            (region(&["us", "eu", "eu"], 3), Survival::Standby, vec![standby("eu-1", "us", Some(0), Some(0))]),
            (region(&["eu", "us", "ap"], 3), Survival::Region, vec![]),
        ];
        for (mut region, survival, standbys) in cases {
            from_daemons(&mut region);
            assert_eq!((region.survives, &region.standbys), (Some(survival), &standbys), "{region:?}");
            assert_eq!(notes(&[region], None).len(), usize::from(survival == Survival::Zone));
        }
    }

    #[test]
    fn the_site_of_a_silent_daemon_comes_from_the_others_and_what_is_left_is_the_standby() {
        let mut region = region(&["west", "east"], 2);
        silence(&mut region.daemons[0]);
        from_daemons(&mut region);
        assert_eq!(region.daemons[0].site.as_deref(), Some("west"));
        assert_eq!(region.sites, ["east", "west"]);
        assert_eq!(region.standbys, [standby("eu-2", "east", None, None)]);
    }

    #[test]
    fn a_daemon_of_an_older_version_stands_at_the_site_of_its_regions_name() {
        let mut region = region(&["other"], 1);
        region.daemons[0].site = None;
        region.daemons[0].recorded_sites.clear();
        from_daemons(&mut region);
        assert_eq!(region.daemons[0].site.as_deref(), Some("eu"));
    }

    #[test]
    fn a_region_that_is_away_is_described_by_its_shard() {
        let cases = [
            (json!({"survives": "zone"}), "west", Survival::Zone, Some("west")),
            (json!({"survives": "zone", "standby": "true"}), "eu,us", Survival::Standby, None),
            (json!({"survives": "region"}), "ap,eu,us", Survival::Region, None),
        ];
        for (labels, sites, survival, site) in cases {
            let mut region = region(&["eu"], 1);
            silence(&mut region.daemons[0]);
            let shard = json!({"metadata": {"labels": labels, "annotations": {"hanse.dev/sites": sites}}});
            from_shard(&mut region, &shard);
            assert_eq!((region.survives, region.daemons[0].site.as_deref()), (Some(survival), site));
            assert_eq!(region.sites.join(","), sites);
        }
    }
}
