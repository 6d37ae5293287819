//! Exchanges membership between regions, as a notice in every tree session.
//!
//! A region is authoritative only for itself: its roster is accepted only from its own daemons. Its entries for other
//! regions are introductions, which count only for regions that the receiver does not know. The removal of a region is
//! accepted only from the owner of `root`. Regions that joined later record it too, so that the name is never reused. A
//! region cannot claim another region's daemons as its own, nor use up the federation's limit on members.

use std::collections::BTreeMap;

use bytes::Bytes;
use hanse_base::id::{DaemonId, GroupId, RegionName};
use hanse_store::roster::{Membership, MembershipChange, REMOVED_REGIONS_MAX, Roster};
use hanse_sync::message::Notice;
use serde::{Deserialize, Serialize};

use crate::config::region_of;

mod v1 {
    use super::{Deserialize, RegionName, Roster, Serialize};

    #[derive(Serialize, Deserialize)]
    pub(super) struct Rosters {
        pub(super) roster: Roster,
        pub(super) introductions: Vec<(RegionName, Roster)>,
        pub(super) removed: Vec<RegionName>,
    }
}

/// The local region's notice, if its membership is newer than the version `known` to the receiver.
///
/// # Panics
/// Never: serializing rosters to memory cannot fail.
pub(crate) fn notice(membership: &Membership, known: u64) -> Option<Notice> {
    let version = membership.version();
    let roster = membership.roster().filter(|_| version > known)?.clone();
    let introduction = |(region, roster): (&RegionName, &Roster)| {
        // Roles and removed members are accepted only from the region itself.
        let members = roster.members.iter().take(CONTACTS_MAX).cloned().collect();
        (region.clone(), Roster { version: 0, members, removed: Vec::new() })
    };
    let introductions = membership.neighbours().iter().map(introduction).collect();
    let removed = membership.removed_regions().iter().cloned().collect();
    let rosters = v1::Rosters { roster, introductions, removed };
    let bytes = postcard::to_extend(&rosters, vec![VERSION]).expect("rosters can be written to memory");
    Some(Notice { version, bytes: Bytes::from(bytes) })
}

/// Computes the changes that another group's notice makes to the local membership. Each is submitted separately.
///
/// # Errors
/// The notice cannot be decoded.
pub(crate) fn news(
    membership: &Membership,
    (own, of_root): (&RegionName, &RegionName),
    from: &GroupId,
    notice: &Notice,
) -> Result<Vec<MembershipChange>, String> {
    let unreadable = || "a notice cannot be read: is the other region of another version?".to_owned();
    let Some((&VERSION, rest)) = notice.bytes.split_first() else { return Err(unreadable()) };
    let Ok((rosters, [])) = postcard::take_from_bytes::<v1::Rosters>(rest) else { return Err(unreadable()) };
    let region = region_of(from);
    let (mut changes, mut owners) = (Vec::new(), owners(own, membership));
    let mut take = |region: RegionName, roster: Roster, members_max: usize| {
        let is_foreign = |daemon: &DaemonId| owners.get(daemon).is_some_and(|owner| *owner != region);
        let mut daemons = roster.members.iter().map(|member| member.daemon);
        if roster.members.len() > members_max || daemons.any(|daemon| is_foreign(&daemon)) {
            tracing::warn!(%from, %region, "a roster names too many daemons, or one of another region: it is not taken in");
            return;
        }
        owners.extend(roster.members.iter().map(|member| (member.daemon, region.clone())));
        changes.push(MembershipChange::SetNeighbour { region, roster });
    };
    let known = |region: &RegionName| membership.neighbours().get(region);
    if known(&region).is_none_or(|known| known.version < rosters.roster.version) && rosters.roster.version > 0 {
        take(region.clone(), rosters.roster, REGION_MEMBERS_MAX);
    }
    for (other, roster) in rosters.introductions {
        let is_news = other != *own && other != region && known(&other).is_none();
        if is_news && !membership.removed_regions().contains(&other) {
            take(other, Roster { version: 0, ..roster }, CONTACTS_MAX);
        }
    }
    if region == *of_root {
        let held = membership.removed_regions();
        let gone = rosters.removed.into_iter().filter(|gone| !held.contains(gone) && gone != of_root && gone != own);
        for region in gone.take(REMOVED_REGIONS_MAX.saturating_sub(held.len())) {
            // Only a known region can be removed, so add it first. Its empty roster gives no daemon to dial meanwhile.
            if known(&region).is_none() {
                changes.push(MembershipChange::SetNeighbour { region: region.clone(), roster: Roster::default() });
            }
            changes.push(MembershipChange::RemoveRegion { region });
        }
    }
    Ok(changes)
}

/// Maps each known daemon to its region. Ids are random, so two regions do not generate the same one.
fn owners(own: &RegionName, membership: &Membership) -> BTreeMap<DaemonId, RegionName> {
    let rosters = membership.neighbours().iter().chain(membership.roster().map(|roster| (own, roster)));
    let named = rosters.flat_map(|(region, roster)| roster.members.iter().map(move |member| (member.daemon, region)));
    let removed =
        membership.roster().into_iter().flat_map(|roster| &roster.removed).map(|removed| (removed.daemon, own));
    named.chain(removed).map(|(daemon, region)| (daemon, region.clone())).collect()
}

/// The most daemons of one region that other regions accept: a quarter of the federation's limit.
pub(crate) const REGION_MEMBERS_MAX: usize = 64;
const VERSION: u8 = 1;
/// The most members of another region that an introduction lists.
const CONTACTS_MAX: usize = 5;

#[cfg(test)]
mod tests {
    use hanse_base::id::{GroupId, RegionName};
    use hanse_store::home::Home;
    use hanse_store::memory::MemoryHome;
    use hanse_store::roster::{Member, MemberRole, MembershipChange, Roster};
    use hanse_store::txn::{Operation, Outcome};
    use hanse_sync::message::Notice;
    use proptest::prelude::{any, proptest};

    use super::{news, notice};
    use crate::testing::{group, member, txn};

    fn region(name: &str) -> RegionName {
        RegionName::new(name).unwrap()
    }

    fn apply(home: &MemoryHome, changes: Vec<MembershipChange>) {
        for change in changes {
            let outcomes = home.apply(&[txn(Operation::Membership(change))]);
            assert!(matches!(outcomes[..], [Outcome::Done { .. }]), "{outcomes:?}");
        }
    }

    fn seeded(name: &str, number: u64, neighbours: Vec<(RegionName, Vec<Member>)>) -> std::sync::Arc<MemoryHome> {
        let home = group(name);
        let members = vec![member(number, &format!("{name}-1"))];
        apply(&home, vec![MembershipChange::Seed { members, neighbours }]);
        home
    }

    /// Brings to one group what another tells; how many changes that makes.
    fn tell(from: &MemoryHome, to: &MemoryHome) -> usize {
        let told = notice(from.read_local().membership(), 0).unwrap();
        let own = region(to.group().as_str());
        let changes = news(to.read_local().membership(), (&own, &region("eu")), from.group(), &told).unwrap();
        let count = changes.len();
        apply(to, changes);
        count
    }

    #[test]
    fn regions_hear_of_each_other_by_introduction_and_believe_each_for_itself() {
        let eu = seeded("eu", 1, vec![(region("us"), vec![member(2, "us-1")])]);
        let us = seeded("us", 2, vec![(region("eu"), vec![member(1, "eu-1")])]);
        // A new region that only `eu` has let in.
        let ap = seeded("ap", 3, vec![(region("eu"), vec![member(1, "eu-1")])]);
        let roster = Roster::new(0, vec![member(3, "ap-1")]).unwrap();
        apply(&eu, vec![MembershipChange::SetNeighbour { region: region("ap"), roster }]);
        assert_eq!(tell(&eu, &us), 2, "the roster of eu, and the introduction of ap");
        assert_eq!(us.read_local().membership().neighbours()[&region("ap")].version, 0);
        assert_eq!(tell(&ap, &us), 1);
        assert_eq!(us.read_local().membership().neighbours()[&region("ap")].version, 1, "ap speaks for itself");
        assert_eq!(tell(&eu, &us), 0, "an introduction does not replace it");
        // Only the owner of `root` is believed when it says that another has left.
        apply(&us, vec![MembershipChange::RemoveRegion { region: region("ap") }]);
        tell(&us, &eu);
        assert!(eu.read_local().membership().neighbours().contains_key(&region("ap")));
        apply(&eu, vec![MembershipChange::RemoveRegion { region: region("ap") }]);
        assert_eq!(tell(&eu, &us), 0, "it was gone there already");
        assert_eq!(tell(&us, &eu), 0, "and is not introduced again");
    }

    #[test]
    fn the_name_of_a_region_that_has_left_is_taken_for_those_that_come_later_too() {
        let eu = seeded("eu", 1, vec![(region("ap"), vec![member(3, "ap-1")])]);
        apply(&eu, vec![MembershipChange::RemoveRegion { region: region("ap") }]);
        let sa = seeded("sa", 4, vec![(region("eu"), vec![member(1, "eu-1")])]);
        assert_eq!(tell(&eu, &sa), 3, "the roster of eu, that there was ap, and that it has left");
        let view = sa.read_local();
        let (neighbours, removed) = (view.membership().neighbours(), view.membership().removed_regions());
        assert!(neighbours.keys().eq([&region("eu")]) && removed.iter().eq([&region("ap")]), "{removed:?}");
        assert_eq!(tell(&eu, &sa), 0);
    }

    #[test]
    fn a_region_names_no_daemon_of_another_and_takes_no_more_than_its_share_of_the_room() {
        let eu = || seeded("eu", 1, vec![(region("ap"), vec![member(3, "ap-1")])]);
        let us = |members: Vec<Member>, neighbours| {
            let us = group("us");
            apply(&us, vec![MembershipChange::Seed { members, neighbours }]);
            us
        };
        let own = || member(2, "us-1");
        for stolen in [1, 3] {
            assert_eq!(tell(&us(vec![own(), member(stolen, "us-2")], vec![]), &eu()), 0, "{stolen}");
            let introduced = vec![(region("me"), vec![member(stolen, "me-1")])];
            assert_eq!(tell(&us(vec![own()], introduced), &eu()), 1, "itself, and not who bears the name of {stolen}");
        }
        // Two that were never heard of, and share a daemon.
        let twins = vec![(region("me"), vec![member(9, "me-1")]), (region("sa"), vec![member(9, "sa-1")])];
        let crowd = |count: u64| {
            let learner = |number| Member { role: MemberRole::Learner, ..member(number, &format!("us-{number}")) };
            [vec![own()], (100..100 + count).map(learner).collect()].concat()
        };
        assert_eq!(tell(&us(crowd(64), vec![]), &eu()), 0, "one too many");
        assert_eq!(tell(&us(crowd(63), twins), &eu()), 2, "itself, and one of the twins");
    }

    #[test]
    fn what_is_known_is_not_told_again() {
        let eu = seeded("eu", 1, vec![]);
        let view = eu.read_local();
        let version = view.membership().version();
        assert!(notice(view.membership(), version).is_none());
        assert!(notice(view.membership(), version - 1).is_some());
        assert!(notice(group("us").read_local().membership(), 0).is_none(), "who has no roster says nothing");
    }

    proptest! {
        #[test]
        fn no_bytes_make_a_reader_panic(bytes in any::<Vec<u8>>()) {
            let (eu, us) = (region("eu"), GroupId::new("us").unwrap());
            for bytes in [bytes.clone(), [&[super::VERSION], &bytes[..]].concat()] {
                let told = Notice { version: 1, bytes: bytes.into() };
                drop(news(group("eu").read_local().membership(), (&eu, &eu), &us, &told));
            }
        }
    }
}
