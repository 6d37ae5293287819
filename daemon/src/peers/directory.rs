//! This daemon's current view of the federation's members: the single source of the peers to dial, query and forward
//! to.
//!
//! The group's state is authoritative. The configuration's members are the seed: they apply until the state has a
//! roster, and for regions that the state does not know. [`Directories`] is read without a lock and replaced when the
//! state changes.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::sync::Arc;

use arc_swap::ArcSwap;
use hanse_base::id::{DaemonId, RegionName};
use hanse_store::roster::{self, Membership, Removed, Roster};
use hanse_sync::peer::Peer;
use tokio::sync::watch;

use crate::config::{Config, Member};
use crate::replica::notice::{Notice, Notices};

/// An immutable snapshot of the federation's members.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Directory {
    /// Every daemon, this one included while it is a member; by region, then by name.
    pub(crate) members: Vec<Member>,
    /// The local region's roster, once the group has one.
    pub(crate) roster: Option<Roster>,
    /// Set once this daemon has left its group: the roster lists it as removed, and it is no longer a voter in Raft.
    /// Until then its log may be the only complete one, and it has to hand over.
    pub(crate) removed: Option<Removed>,
    regions: BTreeSet<RegionName>,
}

impl Directory {
    /// Merges the configuration and the state. `voters` are Raft's current voters.
    pub(crate) fn new(config: &Config, membership: &Membership, voters: &BTreeSet<DaemonId>) -> Self {
        let mut by_region: BTreeMap<RegionName, Vec<Member>> = BTreeMap::new();
        for member in &config.members {
            if !membership.removed_regions().contains(&member.region) {
                by_region.entry(member.region.clone()).or_default().push(member.clone());
            }
        }
        for (region, roster) in membership.neighbours() {
            by_region.insert(region.clone(), members_of(region, roster));
        }
        if let Some(roster) = membership.roster() {
            by_region.insert(config.region.clone(), members_of(&config.region, roster));
        }
        if config.is_drill {
            by_region.retain(|region, _| *region == config.region);
        }
        // A region stays listed while its last member is being replaced.
        let regions = by_region.keys().cloned().chain([config.region.clone()]).collect();
        drop_doubles(&config.region, membership, &mut by_region);
        for members in by_region.values_mut() {
            members.sort_by(|a, b| natural(&a.name).cmp(&natural(&b.name)));
        }
        let roster = membership.roster().cloned();
        let removed = roster
            .as_ref()
            .filter(|_| !voters.contains(&config.daemon))
            .and_then(|roster| roster.removed.iter().find(|removed| removed.daemon == config.daemon).cloned());
        Self { members: by_region.into_values().flatten().collect(), roster, removed, regions }
    }

    /// Applies the notices that the state does not reflect yet. A follower without a roster learns its leader from one.
    pub(crate) fn with_notices(mut self, config: &Config, membership: &Membership, notices: &Notices) -> Self {
        for (region, notice) in notices.iter().filter(|(region, _)| self.regions.contains(*region)) {
            let known =
                if *region == config.region { membership.roster() } else { membership.neighbours().get(region) };
            let successor = notice.statement.member.daemon;
            if notice.is_ahead_of(membership) {
                self.members.retain(|member| member.region != *region);
            } else if known.is_some_and(|roster| roster.version > 0) {
                continue;
            }
            if self.members.iter().all(|member| member.daemon != successor) {
                self.members.extend(members_of(region, &notice.roster()));
            }
        }
        self.members.sort_by(|a, b| a.region.cmp(&b.region));
        self
    }

    /// A daemon's entry.
    pub(crate) fn member(&self, daemon: DaemonId) -> Option<&Member> {
        self.members.iter().find(|member| member.daemon == daemon)
    }

    /// All regions, sorted by name.
    pub(crate) fn regions(&self) -> &BTreeSet<RegionName> {
        &self.regions
    }

    /// Daemons whose address in the configuration differs from that in the state. The state is normally right; the
    /// configuration is right only if all daemons moved before they could publish their new addresses.
    pub(crate) fn elsewhere(&self, config: &Config) -> BTreeMap<DaemonId, SocketAddr> {
        let differs = |seed: &&Member| self.member(seed.daemon).is_some_and(|member| member.peers != seed.peers);
        let others = config.members.iter().filter(|seed| seed.daemon != config.daemon);
        others.filter(differs).map(|seed| (seed.daemon, seed.peers)).collect()
    }

    /// The peers to dial and to accept: every other member, and members removed from the local region that are still in
    /// Raft's configuration (`in_raft`), because those may have to hand over.
    pub(crate) fn peers(&self, config: &Config, in_raft: &BTreeSet<DaemonId>) -> Vec<Peer> {
        let members = self.members.iter().map(|member| Peer {
            daemon: member.daemon,
            region: member.region.clone(),
            address: member.peers,
        });
        let leaving = self.roster.iter().flat_map(|roster| &roster.removed);
        let leaving = leaving.filter(|removed| in_raft.contains(&removed.daemon)).map(|removed| Peer {
            daemon: removed.daemon,
            region: config.region.clone(),
            address: removed.peers,
        });
        members.chain(leaving).filter(|peer| peer.daemon != config.daemon).collect()
    }
}

/// Holds the current [`Directory`]. Clones share it.
#[derive(Debug, Clone)]
pub(crate) struct Directories {
    now: Arc<ArcSwap<Directory>>,
    changes: Arc<watch::Sender<u64>>,
    notices: Arc<watch::Sender<Notices>>,
}

impl Directories {
    /// Starts with the members of the configuration.
    pub(crate) fn new(config: &Config) -> Self {
        let seed = Directory::new(config, &Membership::default(), &BTreeSet::new());
        Self {
            now: Arc::new(ArcSwap::from_pointee(seed)),
            changes: Arc::new(watch::Sender::new(0)),
            notices: Arc::default(),
        }
    }

    /// The current directory.
    pub(crate) fn now(&self) -> Arc<Directory> {
        self.now.load_full()
    }

    /// Publishes a directory. Returns whether it differs from the previous one.
    pub(crate) fn show(&self, directory: Directory) -> bool {
        let differs = **self.now.load() != directory;
        if differs {
            self.now.store(Arc::new(directory));
            self.changes.send_modify(|changes| *changes = changes.wrapping_add(1));
        }
        differs
    }

    /// Keeps a notice, if it is the newest of its region. Returns whether it is.
    pub(crate) fn add_notice(&self, notice: &Notice) -> bool {
        self.notices.send_if_modified(|notices| {
            let region = &notice.statement.region;
            let is_news = notices.get(region).is_none_or(|known| notice.is_newer_than(known));
            if is_news {
                notices.insert(region.clone(), notice.clone());
            }
            is_news
        })
    }

    /// Subscribes to the notices.
    pub(crate) fn notices(&self) -> watch::Receiver<Notices> {
        self.notices.subscribe()
    }

    /// Whether the region has begun anew.
    pub(crate) fn has_notice(&self, region: &RegionName) -> bool {
        self.notices.borrow().contains_key(region)
    }

    /// Whether a daemon of another region belongs to a lineage that a notice has replaced.
    pub(crate) fn is_fenced(&self, region: &RegionName, daemon: DaemonId, membership: &Membership) -> bool {
        self.notices.borrow().get(region).is_some_and(|notice| notice.fences(daemon, membership))
    }

    /// Subscribes to changes of the directory.
    pub(crate) fn changes(&self) -> watch::Receiver<u64> {
        self.changes.subscribe()
    }
}

/// Keeps each daemon in one region only, even if several rosters list it: the local region wins, then the first by
/// name.
fn drop_doubles(own: &RegionName, membership: &Membership, by_region: &mut BTreeMap<RegionName, Vec<Member>>) {
    let removed = membership.roster().into_iter().flat_map(|roster| &roster.removed).map(|removed| removed.daemon);
    let ours = by_region.get(own).into_iter().flatten().map(|member| member.daemon);
    let mut taken: BTreeSet<DaemonId> = removed.chain(ours).collect();
    for (_, members) in by_region.iter_mut().filter(|(region, _)| *region != own) {
        members.retain(|member| taken.insert(member.daemon));
    }
}

/// Converts a roster's members to the configuration's member type.
fn members_of(region: &RegionName, roster: &Roster) -> Vec<Member> {
    let member = |member: &roster::Member| Member {
        daemon: member.daemon,
        region: region.clone(),
        name: member.name.clone(),
        peers: member.peers,
        api: member.api.clone(),
    };
    roster.members.iter().map(member).collect()
}

/// Orders `eu-2` before `eu-10`.
fn natural(name: &str) -> (&str, u64, &str) {
    let digits = name.bytes().rev().take_while(u8::is_ascii_digit).count();
    let (stem, number) = name.split_at(name.len() - digits);
    (stem, number.parse().unwrap_or(u64::MAX), number)
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use hanse_base::id::{DaemonId, RegionName};
    use hanse_store::home::Home;
    use hanse_store::roster::{Member, MemberRole, MembershipChange, Roster};
    use hanse_store::txn::{Operation, Outcome, Txn};

    use super::{Directories, Directory, natural};
    use crate::replica::bootstrap::founders;
    use crate::testing::{config, group};

    fn changed(home: &hanse_store::memory::MemoryHome, change: MembershipChange) {
        let txn = Txn { time_ms: 1, preconditions: vec![], operations: vec![Operation::Membership(change)] };
        assert!(matches!(home.apply(&[txn])[..], [Outcome::Done { .. }]));
    }

    #[test]
    fn the_state_wins_over_the_file_and_the_file_stands_in_for_what_the_state_does_not_know() {
        let (config, eu) = (config(), group("eu"));
        let names =
            |directory: &Directory| directory.members.iter().map(|member| member.name.clone()).collect::<Vec<_>>();
        let seed = Directory::new(&config, eu.read_local().membership(), &BTreeSet::new());
        assert_eq!(names(&seed), ["eu-1", "us-1"]);
        let members = founders(config.members.iter().filter(|member| member.region == config.region));
        changed(&eu, MembershipChange::Seed { members, neighbours: vec![] });
        let us = RegionName::new("us").unwrap();
        let member = |number: u64, name: &str| Member {
            daemon: DaemonId(number),
            name: name.into(),
            role: MemberRole::Voter,
            drained: false,
            peers: format!("127.0.0.1:{}", 7000 + number).parse().unwrap(),
            api: String::new(),
        };
        let roster = Roster::new(4, vec![member(10, "us-10"), member(9, "us-9")]).unwrap();
        changed(&eu, MembershipChange::SetNeighbour { region: us.clone(), roster });
        changed(&eu, MembershipChange::PutMember { version: 1, member: member(20, "eu-2") });
        let directory = Directory::new(&config, eu.read_local().membership(), &BTreeSet::new());
        assert_eq!(names(&directory), ["eu-1", "eu-2", "us-9", "us-10"]);
        assert!(directory.elsewhere(&config).is_empty(), "nobody whom both know has moved");
        let mut edited = config.clone();
        edited
            .members
            .push(crate::config::Member { region: us.clone(), ..directory.member(DaemonId(9)).unwrap().clone() });
        assert!(directory.elsewhere(&edited).is_empty());
        edited.members.last_mut().unwrap().peers = "10.0.0.9:6444".parse().unwrap();
        edited.members[0].peers = "10.0.0.1:6444".parse().unwrap();
        assert_eq!(directory.elsewhere(&edited), [(DaemonId(9), "10.0.0.9:6444".parse().unwrap())].into());
        changed(&eu, MembershipChange::RemoveMember { version: 2, daemon: DaemonId(20) });
        changed(&eu, MembershipChange::RemoveRegion { region: us.clone() });
        let directory = Directory::new(&config, eu.read_local().membership(), &BTreeSet::new());
        assert_eq!(names(&directory), ["eu-1"]);
        assert!(!directory.regions().contains(&us), "the file does not bring back who was removed");
        let peers = |in_raft: &[u64]| {
            let in_raft: BTreeSet<_> = in_raft.iter().copied().map(DaemonId).collect();
            directory.peers(&config, &in_raft).into_iter().map(|peer| peer.daemon.0).collect::<Vec<_>>()
        };
        assert_eq!(peers(&[config.daemon.0, 20]), [20], "who leaves is reached until it has handed over");
        assert!(peers(&[config.daemon.0]).is_empty());
        let directories = Directories::new(&config);
        let mut changes = directories.changes();
        assert!(directories.show(directory.clone()) && !directories.show(directory));
        assert!(changes.has_changed().unwrap());
        changes.mark_unchanged();
    }

    #[test]
    fn a_daemon_that_was_removed_belongs_to_its_group_until_raft_counts_on_its_vote_no_more() {
        let (config, eu) = (config(), group("eu"));
        let own = founders(config.members.iter().filter(|member| member.region == config.region));
        let heir = Member { daemon: DaemonId(20), name: "eu-2".into(), ..own[0].clone() };
        let heir = Member { peers: "127.0.0.1:7020".parse().unwrap(), ..heir };
        changed(&eu, MembershipChange::Seed { members: [own, vec![heir]].concat(), neighbours: vec![] });
        changed(&eu, MembershipChange::RemoveMember { version: 1, daemon: config.daemon });
        let removed = |voters: &[u64]| {
            let voters = voters.iter().copied().map(DaemonId).collect();
            Directory::new(&config, eu.read_local().membership(), &voters).removed.map(|removed| removed.name)
        };
        assert_eq!(removed(&[config.daemon.0, 20]), None, "it may hold what the other lacks");
        assert_eq!(removed(&[20]).as_deref(), Some("eu-1"));
    }

    #[test]
    fn a_daemon_that_two_regions_name_is_listed_once_and_as_the_own_regions_if_it_is() {
        let (config, eu) = (config(), group("eu"));
        let own = founders(config.members.iter().filter(|member| member.region == config.region));
        let other = |number: u64| Member {
            daemon: DaemonId(number),
            name: format!("d{number}"),
            peers: format!("127.0.0.1:{}", 7000 + number).parse().unwrap(),
            ..own[0].clone()
        };
        let neighbour =
            |name: &str, ids: &[u64]| (RegionName::new(name).unwrap(), ids.iter().copied().map(other).collect());
        let neighbours = vec![neighbour("ap", &[config.daemon.0, 20, 30, 31]), neighbour("us", &[31, 32])];
        changed(&eu, MembershipChange::Seed { members: [own.clone(), vec![other(20)]].concat(), neighbours });
        changed(&eu, MembershipChange::RemoveMember { version: 1, daemon: DaemonId(20) });
        let directory = Directory::new(&config, eu.read_local().membership(), &BTreeSet::new());
        assert_eq!(directory.member(config.daemon).unwrap().region, config.region);
        let peers = directory.peers(&config, &BTreeSet::from([DaemonId(20)]));
        let peers: Vec<_> = peers.iter().map(|peer| (peer.daemon.0, peer.region.as_str())).collect();
        assert_eq!(peers, [(30, "ap"), (31, "ap"), (32, "us"), (20, "eu")]);
    }

    #[test]
    fn names_are_ordered_by_their_numbers() {
        let mut names = ["eu-10", "eu-2", "eu", "ap-3"];
        names.sort_by_key(|name| natural(name));
        assert_eq!(names, ["ap-3", "eu", "eu-2", "eu-10"]);
    }
}
