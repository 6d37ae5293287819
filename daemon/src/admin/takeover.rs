//! Decides whether this daemon may take its region over, from the status of all daemons that respond.

use std::collections::BTreeSet;

use hanse_base::id::DaemonId;
use hanse_store::format;
use serde::Serialize;

use crate::status::{DaemonStatus, FederationStatus};

/// A program that reads this format understands notices.
const FORMAT_WITH_NOTICES: u8 = 5;

/// What a takeover by this daemon would do.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub(crate) struct Plan {
    /// This daemon.
    pub(crate) name: String,
    pub(crate) region: String,
    /// It has all writes up to this revision.
    pub(crate) revision: u64,
    /// The time since it last heard another daemon lead; `None` if it has not since its start.
    pub(crate) leader_heard_ms: Option<u64>,
    /// Whether the daemons that respond include a voter of every majority, so that it has all acknowledged writes.
    pub(crate) loses_nothing: bool,
    /// The voters that do not respond.
    pub(crate) lost_voters: Vec<String>,
    /// The daemons that follow it into the new lineage.
    pub(crate) followers: Vec<String>,
    #[serde(skip)]
    pub(crate) follower_ids: Vec<DaemonId>,
    /// The other regions of which no daemon responds.
    pub(crate) unreachable: Vec<String>,
    /// The other regions with a daemon whose version does not fence the old daemons.
    pub(crate) outdated: Vec<String>,
}

/// Plans a takeover by the daemon that has collected the statuses.
///
/// # Errors
/// The old region may still write, or another daemon has a longer log. The message says what to do.
pub(crate) fn plan(statuses: &FederationStatus, region: &str, leader_heard_ms: Option<u64>) -> Result<Plan, String> {
    let daemons = statuses.regions.iter().find(|it| it.region == region).map_or(&[][..], |it| &it.daemons);
    let Some(own) = daemons.iter().find(|daemon| daemon.name == statuses.asked) else {
        return Err(format!(
            "{} is no daemon of region {region}: type this at a daemon of it that is left",
            statuses.asked
        ));
    };
    if own.voters.is_empty() {
        return Err(format!(
            "{} has never caught up with region {region}: type this at another daemon of it, or see \"The successor is lost, too\" in docs/operate/disaster.md",
            own.name
        ));
    }
    let (voters, learners): (Vec<_>, Vec<_>) = daemons.iter().partition(|daemon| own.voters.contains(&daemon.daemon));
    let (live, lost): (Vec<&DaemonStatus>, Vec<_>) = voters.into_iter().partition(|voter| voter.reachable);
    if 2 * live.len() > own.voters.len() {
        return Err(format!(
            "region {region} needs no takeover: a majority of its voters responds ({}); look at `hanse status`",
            names(&live).join(", ")
        ));
    }
    none_reaches(statuses, region, &lost)?;
    witnesses_have_responded(statuses, own, region)?;
    // A version that does not report the term of its last entry is compared by the index alone.
    let end = |daemon: &DaemonStatus| (daemon.last_log_term.or(own.last_log_term), daemon.last_log);
    let longest = daemons.iter().filter(|daemon| daemon.reachable && daemon.removed.is_none()).max_by_key(|it| end(it));
    if let Some(better) = longest.filter(|daemon| end(daemon) > end(own)) {
        return Err(format!("{0} has a longer log than {1}: type this at {0}", better.name, own.name));
    }
    // A learner beside a lost voter may hold writes that are to be saved from its disk.
    let lost_sites: BTreeSet<_> = lost.iter().map(|voter| &voter.site).collect();
    let standbys = learners.into_iter().filter(|learner| learner.reachable || !lost_sites.contains(&learner.site));
    let followers: Vec<_> = standbys.chain(live.iter().copied()).filter(|it| it.daemon != own.daemon).collect();
    let away = statuses.regions.iter().filter(|other| !other.reachable);
    let is_old = |it: &DaemonStatus| it.reachable && it.reads_format.unwrap_or(format::FIRST) < FORMAT_WITH_NOTICES;
    let outdated = statuses.regions.iter().filter(|other| other.region != region && other.daemons.iter().any(is_old));
    Ok(Plan {
        name: own.name.clone(),
        region: region.to_owned(),
        revision: own.revision.unwrap_or_default(),
        leader_heard_ms,
        loses_nothing: 2 * live.len() >= own.voters.len(),
        lost_voters: names(&lost),
        followers: names(&followers),
        follower_ids: followers.iter().map(|follower| DaemonId(follower.daemon)).collect(),
        unreachable: away.map(|other| other.region.clone()).collect(),
        outdated: outdated.map(|other| other.region.clone()).collect(),
    })
}

/// Refuses while any daemon has a link to a voter that does not respond here. That voter may lead, or have a longer log.
/// This daemon's list of members may be old, so a daemon that only other regions know counts as a voter.
fn none_reaches(statuses: &FederationStatus, region: &str, lost: &[&DaemonStatus]) -> Result<(), String> {
    let all = || statuses.regions.iter().flat_map(|it| it.daemons.iter().map(move |daemon| (&it.region, daemon)));
    for (witness_region, witness) in all() {
        for link in witness.links.iter().filter(|link| link.state == "connected") {
            let known = all().map(|(_, daemon)| daemon).find(|daemon| daemon.daemon == link.daemon);
            let may_vote = lost.iter().any(|voter| voter.daemon == link.daemon)
                || witness_region != region
                    && link.region.as_deref() == Some(region)
                    && known.is_none_or(|daemon| !daemon.reachable);
            if may_vote {
                let name = known.map_or_else(|| format!("daemon {}", link.daemon), |daemon| daemon.name.clone());
                return Err(format!(
                    "{0} still reaches {name}, so the region may still write: repair the link between {1} and {name}, \
                     or stop {name} and type this again",
                    witness.name, statuses.asked
                ));
            }
        }
    }
    Ok(())
}

/// Refuses while another region is connected and silent: it may reach the voters.
fn witnesses_have_responded(statuses: &FederationStatus, own: &DaemonStatus, region: &str) -> Result<(), String> {
    let silent = statuses.regions.iter().filter(|other| other.region != region && !other.reachable);
    let is_linked =
        |other: &&DaemonStatus| own.links.iter().any(|link| link.daemon == other.daemon && link.state == "connected");
    silent.flat_map(|other| &other.daemons).find(is_linked).map_or(Ok(()), |witness| {
        Err(format!(
            "{0} is connected, and has not said in time whether it reaches region {region}: type this again, or stop {0} \
             if it hangs",
            witness.name
        ))
    })
}

fn names(daemons: &[&DaemonStatus]) -> Vec<String> {
    daemons.iter().map(|daemon| daemon.name.clone()).collect()
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::{Plan, plan};

    /// Plans at `eu-3`, where `eu-1` and `eu-2` vote unless the case says otherwise.
    fn planned(eu: [Value; 4], us: Value) -> Result<Plan, String> {
        let daemons: Vec<Value> = (1..)
            .zip(eu)
            .map(|(id, mut daemon): (u64, Value)| {
                (daemon["daemon"], daemon["name"]) = (id.into(), format!("eu-{id}").into());
                daemon["site"] = if id < 3 { "eu" } else { "us" }.into();
                daemon
            })
            .collect();
        let region = |name: &str, daemons: Value| {
            let reachable = name == "eu" || daemons[0]["reachable"] == true;
            json!({"region": name, "group": name, "founder": false, "reachable": reachable, "daemons": daemons})
        };
        let regions = [region("eu", daemons.into()), region("us", Value::Array(vec![us]))];
        let statuses = json!({"federation": "f", "now_ms": 0, "asked": "eu-3", "regions": regions});
        plan(&serde_json::from_value(statuses).unwrap(), "eu", None)
    }

    fn up(voters: &[u64], term: u64, index: u64) -> Value {
        json!({"reachable": true, "voters": voters, "last_log_term": term, "last_log": index, "revision": 40})
    }

    fn us(state: &str) -> Value {
        json!({"name": "us-1", "reachable": true, "links": [{"daemon": 2, "state": state}]})
    }

    #[test]
    fn a_standby_takes_over_when_nobody_reaches_a_voter_and_the_other_follows() {
        let plan = planned([json!({}), json!({}), up(&[1, 2], 3, 50), json!({})], us("down")).unwrap();
        assert_eq!((plan.revision, plan.loses_nothing), (40, false));
        assert_eq!((plan.lost_voters, plan.followers), (vec!["eu-1".into(), "eu-2".into()], vec!["eu-4".into()]));
    }

    #[test]
    fn the_plan_names_the_regions_whose_version_does_not_fence() {
        for (us, expected) in [
            (json!({"reachable": true, "reads_format": 3}), "us"),
            (json!({"reachable": true}), "us"),
            (json!({"reachable": true, "reads_format": hanse_store::format::NEWEST}), ""),
            (json!({"reachable": false}), ""),
        ] {
            let plan = planned([json!({}), json!({}), up(&[1, 2], 3, 50), json!({})], us).unwrap();
            assert_eq!(plan.outdated.join(","), expected);
        }
    }

    #[test]
    fn a_voter_that_the_standby_does_not_know_stops_a_takeover() {
        let own = || [json!({}), json!({}), up(&[1, 2], 3, 50), json!({})];
        let witness = |daemon: u64, region: &str| json!({"name": "us-1", "reachable": true, "links": [{"daemon": daemon, "region": region, "state": "connected"}]});
        assert!(planned(own(), witness(77, "eu")).unwrap_err().contains("us-1 still reaches daemon 77"));
        assert!(planned(own(), witness(4, "eu")).unwrap_err().contains("us-1 still reaches eu-4"));
        assert!(planned(own(), witness(3, "eu")).is_ok() && planned(own(), witness(77, "ap")).is_ok());
    }

    #[test]
    fn a_witness_that_is_connected_must_respond() {
        let with_link = |state: &str| {
            let mut own = up(&[1, 2], 3, 50);
            own["links"] = json!([{"daemon": 9, "state": state}]);
            planned([json!({}), json!({}), own, json!({})], json!({"name": "us-1", "daemon": 9}))
        };
        assert!(with_link("connected").unwrap_err().contains("us-1 is connected, and has not said"));
        assert_eq!(with_link("down").unwrap().unreachable, ["us"]);
    }

    #[test]
    fn half_of_the_voters_lose_nothing() {
        let half = || up(&[1, 2, 3, 4], 3, 50);
        let plan = planned([json!({}), json!({}), half(), half()], us("down")).unwrap();
        assert_eq!((plan.loses_nothing, plan.followers), (true, vec!["eu-4".into()]));
    }

    #[test]
    fn a_takeover_is_refused_while_the_old_side_may_write_or_a_better_log_responds() {
        let own = || up(&[1, 2], 3, 50);
        for (eu, link, why) in [
            ([own(), own(), own(), json!({})], "down", "needs no takeover"),
            ([json!({}), json!({}), own(), json!({})], "connected", "us-1 still reaches eu-2"),
            ([json!({}), json!({}), own(), up(&[1, 2], 3, 51)], "down", "type this at eu-4"),
            ([json!({}), json!({}), own(), up(&[1, 2], 4, 49)], "down", "type this at eu-4"),
            ([json!({}), json!({}), up(&[], 0, 0), json!({})], "down", "never caught up"),
        ] {
            let refusal = planned(eu, us(link)).unwrap_err();
            assert!(refusal.contains(why), "{refusal}");
        }
    }
}
