//! The first state of a region that begins again without a backup: `hansed restore --empty`.

use anyhow::{Result, ensure};
use hanse_base::id::RegionName;
use hanse_store::machine::Machine as StateMachine;
use hanse_store::roster::{MembershipChange, VOTERS_MAX};
use hanse_store::state::State;
use hanse_store::txn::{Operation, Region, Txn};

use crate::config::{Config, Member, group_of};
use crate::members::format;
use crate::replica::bootstrap::founders;

/// The state of a region that knows only its name and whom to ask. Its roster lists the former daemons, so that the
/// restore refuses while one of them runs. The bootstrap founds `root`, and the tree comes from the other regions.
pub(crate) fn empty_state(config: &Config, like: Option<&Config>) -> Result<State> {
    let listed = like.into_iter().chain([config]).flat_map(|file| &file.members);
    let known = distinct(listed.filter(|member| member.daemon != config.daemon).cloned());
    let of = |region: &RegionName| founders(known.iter().filter(|member| member.region == *region).take(VOTERS_MAX));
    let mut regions = config.regions();
    regions.extend(like.into_iter().flat_map(Config::regions));
    regions.remove(&config.region);
    ensure!(
        !regions.is_empty(),
        "no daemon of another region is known: copy the hansed.toml of one that runs, and give it with --like"
    );
    let neighbours = regions.iter().map(|region| (region.clone(), of(region))).collect();
    let former = of(&config.region);
    let members = if former.is_empty() { founders(std::iter::once(config.own())) } else { former };
    let region =
        Region { name: config.region.clone(), url: config.api.url.clone(), founder: group_of(&config.founder) };
    let operations = vec![
        Operation::Describe(region),
        Operation::Membership(MembershipChange::Seed { members, neighbours }),
        // The first rows of other regions already fall under the newest rules.
        Operation::RaiseFormat { to: format::allowed(config), roster: 1 },
    ];
    let machine = StateMachine::new(group_of(&config.region));
    Ok(machine.state().rehearsed(Txn { time_ms: 0, preconditions: Vec::new(), operations })?)
}

/// The first member with each id, name and address: a configuration and a roster allow each only once.
pub(crate) fn distinct(members: impl Iterator<Item = Member>) -> Vec<Member> {
    let mut kept: Vec<Member> = Vec::new();
    for one in members {
        if !kept.iter().any(|other| other.daemon == one.daemon || other.name == one.name || other.peers == one.peers) {
            kept.push(one);
        }
    }
    kept
}

#[cfg(test)]
mod tests {
    use hanse_base::id::{DaemonId, RegionName};

    use super::empty_state;
    use crate::testing::config;

    #[test]
    fn an_empty_region_knows_its_neighbours_and_its_former_daemons() {
        // As after `hansed init`, the configuration lists nobody else.
        let mut alone = config();
        alone.members.truncate(1);
        (alone.daemon, alone.members[0].daemon) = (DaemonId(9), DaemonId(9));
        let error = empty_state(&alone, None).unwrap_err().to_string();
        assert!(error.contains("--like"), "{error}");
        let state = empty_state(&alone, Some(&config())).unwrap();
        state.check();
        assert_eq!(state.format(), hanse_store::format::NEWEST);
        assert_eq!(state.region().unwrap().founder.as_str(), "eu");
        let membership = state.membership();
        assert_eq!(membership.roster().unwrap().members[0].daemon, DaemonId(7));
        assert_eq!(membership.neighbours()[&RegionName::new("us").unwrap()].members[0].daemon, DaemonId(8));
    }
}
