//! Decides the leader's next step in reconciling Raft's membership with the roster. The decision is a pure function of
//! the leader's view and keeps no state, so that any leader can continue at any point where another stopped.
//!
//! In this order: finish an interrupted joint configuration; add missing members as learners; promote learners that
//! have caught up; demote voters; remove learners that are not in the roster. Promotions precede demotions. Each step
//! changes one voter, and never leaves the live voters short of a majority of the new set. A leader that is to be
//! demoted transfers leadership first.

use std::collections::{BTreeMap, BTreeSet};

use hanse_base::id::DaemonId;
use hanse_raft::status::{FollowerStatus, GroupStatus};
use hanse_store::roster::Roster;

/// A leader's view of its group.
#[derive(Debug, Clone, Copy)]
pub(crate) struct LeaderView<'a> {
    /// The leader itself.
    pub(crate) me: DaemonId,
    /// The desired membership.
    pub(crate) roster: &'a Roster,
    /// Raft's voters: two sets during a joint configuration.
    pub(crate) voter_sets: &'a [BTreeSet<DaemonId>],
    /// Members without a vote.
    pub(crate) learners: &'a BTreeSet<DaemonId>,
    /// The replication status of the other members.
    pub(crate) followers: &'a BTreeMap<DaemonId, FollowerStatus>,
    /// The desired voters at the region's preferred site.
    pub(crate) preferred: &'a BTreeSet<DaemonId>,
    /// The voters that were asked and cannot lead, each with its reason.
    pub(crate) unfit: &'a BTreeMap<DaemonId, String>,
}

/// One safe step.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Step {
    /// Make exactly these the voters.
    SetVoters(BTreeSet<DaemonId>),
    /// Add a learner.
    Add(DaemonId),
    /// Transfer leadership to this voter.
    HandOver(DaemonId),
    /// Remove a learner.
    Remove(DaemonId),
    /// A desired change is not possible yet, for this reason.
    Wait(String),
    /// Raft's membership matches the roster.
    Done,
}

impl<'a> LeaderView<'a> {
    /// Builds the view from Raft's status and the roster, without a preferred site.
    pub(crate) fn of(status: &'a GroupStatus, roster: &'a Roster) -> Self {
        static NOBODY: BTreeSet<DaemonId> = BTreeSet::new();
        static UNASKED: BTreeMap<DaemonId, String> = BTreeMap::new();
        let GroupStatus { daemon, voter_sets, learners, followers, .. } = status;
        Self { me: *daemon, roster, voter_sets, learners, followers, preferred: &NOBODY, unfit: &UNASKED }
    }

    /// The same view with the desired voters at the preferred site.
    pub(crate) fn preferring(self, preferred: &'a BTreeSet<DaemonId>) -> Self {
        Self { preferred, ..self }
    }

    /// The same view with the voters that cannot lead.
    pub(crate) fn avoiding(self, unfit: &'a BTreeMap<DaemonId, String>) -> Self {
        Self { unfit, ..self }
    }

    /// Whether the preferred site has desired voters, and `daemon` is none of them.
    pub(crate) fn prefers_others_to(&self, daemon: DaemonId) -> bool {
        !self.preferred.is_empty() && !self.preferred.contains(&daemon)
    }

    /// Decides the next step.
    pub(crate) fn step(&self) -> Step {
        let [voters] = self.voter_sets else {
            // The leader that started the joint configuration is gone. Its second phase is the same for any leader.
            return self.voter_sets.last().map_or(Step::Done, |target| Step::SetVoters(target.clone()));
        };
        let is_held = |daemon: &DaemonId| voters.contains(daemon) || self.learners.contains(daemon);
        let missing = self.roster.members.iter().map(|member| member.daemon).find(|daemon| !is_held(daemon));
        if let Some(daemon) = missing {
            return Step::Add(daemon);
        }
        let desired: BTreeSet<DaemonId> = self.roster.voters().map(|member| member.daemon).collect();
        let mut obstacle = None;
        for step in [self.promote(voters, &desired), self.demote(voters, &desired)].into_iter().flatten() {
            match step {
                Step::Wait(why) => obstacle = obstacle.or(Some(why)),
                step => return step,
            }
        }
        let is_member = |daemon: &DaemonId| self.roster.member(*daemon).is_some();
        let gone = self.learners.iter().find(|daemon| !is_member(daemon));
        match (gone, obstacle) {
            (Some(gone), _) => Step::Remove(*gone),
            (None, Some(why)) => Step::Wait(why),
            (None, None) => Step::Done,
        }
    }

    /// Promotes a desired voter that has caught up.
    fn promote(&self, voters: &BTreeSet<DaemonId>, desired: &BTreeSet<DaemonId>) -> Option<Step> {
        let mut waits = None;
        for daemon in desired.difference(voters) {
            let next: BTreeSet<DaemonId> = voters.iter().chain([daemon]).copied().collect();
            match self.keeps_up(*daemon).and_then(|()| self.can_elect(&next)) {
                Ok(()) => return Some(Step::SetVoters(next)),
                Err(why) => waits = Some(why),
            }
        }
        waits.map(Step::Wait)
    }

    /// Demotes a voter that is not desired. The leader itself comes last, and transfers leadership first.
    fn demote(&self, voters: &BTreeSet<DaemonId>, desired: &BTreeSet<DaemonId>) -> Option<Step> {
        let mut surplus: Vec<DaemonId> = voters.difference(desired).copied().collect();
        // Unreachable voters first: demoting one of them makes the remaining set safer.
        surplus.sort_by_key(|daemon| (*daemon == self.me, self.is_live(*daemon), *daemon));
        let daemon = *surplus.first()?;
        if daemon == self.me {
            return Some(match self.successor(voters, desired) {
                Some(successor) => Step::HandOver(successor),
                None => Step::Wait(format!("no voter can take over from {} yet", self.name(daemon))),
            });
        }
        let next: BTreeSet<DaemonId> = voters.iter().filter(|voter| **voter != daemon).copied().collect();
        Some(match self.can_elect(&next) {
            Ok(()) => Step::SetVoters(next),
            Err(why) => Step::Wait(why),
        })
    }

    /// The best successor of this leader: a fit voter that stays a voter. One at the preferred site comes first, then
    /// the one that lags least.
    pub(crate) fn successor(&self, voters: &BTreeSet<DaemonId>, desired: &BTreeSet<DaemonId>) -> Option<DaemonId> {
        let able = |daemon: &&DaemonId| **daemon != self.me && self.is_fit(**daemon).is_ok();
        let rank = |daemon: &DaemonId| (self.prefers_others_to(*daemon), self.lag(*daemon), *daemon);
        voters.intersection(desired).filter(able).copied().min_by_key(rank)
    }

    /// Checks that `daemon` could take over leadership at once.
    ///
    /// # Errors
    /// It is drained, has no vote, is unreachable, lags or is unfit. The message gives the reason and any remedy.
    pub(crate) fn can_lead(&self, daemon: DaemonId) -> Result<(), String> {
        let name = self.name(daemon);
        match self.roster.member(daemon) {
            Some(member) if member.drained => {
                Err(format!("{name} is drained, and does not lead: `hanse drain {name} --undo` ends that"))
            }
            Some(member) if !member.is_voter() => {
                Err(format!("{name} has no vote: `hanse members promote {name}` gives it one"))
            }
            _ if !self.voter_sets.iter().all(|voters| voters.contains(&daemon)) => {
                Err(format!("{name} has no vote yet: wait until it has caught up"))
            }
            _ => self.is_fit(daemon),
        }
    }

    /// Checks that a daemon keeps up, and has given no reason against leading.
    fn is_fit(&self, daemon: DaemonId) -> Result<(), String> {
        match self.unfit.get(&daemon) {
            Some(why) => Err(format!("{} cannot lead ({why}): look at `hanse status`", self.name(daemon))),
            None => self.keeps_up(daemon),
        }
    }

    /// Checks that a daemon is live and nearly caught up.
    fn keeps_up(&self, daemon: DaemonId) -> Result<(), String> {
        let (name, lag) = (self.name(daemon), self.lag(daemon));
        if !self.is_live(daemon) {
            return Err(format!("{name} has not been heard"));
        }
        if lag > LAG_ENTRIES_MAX { Err(format!("{name} is {lag} entries behind")) } else { Ok(()) }
    }

    /// Checks that the live voters of a set are a majority of it.
    ///
    /// # Errors
    /// They are not. The message names the unreachable voters.
    pub(crate) fn can_elect(&self, voters: &BTreeSet<DaemonId>) -> Result<(), String> {
        let silent: Vec<String> =
            voters.iter().filter(|daemon| !self.is_live(**daemon)).map(|daemon| self.name(*daemon)).collect();
        let live = voters.len() - silent.len();
        if live > voters.len() / 2 {
            return Ok(());
        }
        Err(format!(
            "only {live} of {} voters would be there, which is no majority ({} not heard)",
            voters.len(),
            silent.join(", ")
        ))
    }

    /// Whether the leader has heard from a daemon recently.
    pub(crate) fn is_live(&self, daemon: DaemonId) -> bool {
        daemon == self.me || self.followers.get(&daemon).is_some_and(|follower| follower.is_live)
    }

    fn lag(&self, daemon: DaemonId) -> u64 {
        if daemon == self.me { 0 } else { self.followers.get(&daemon).map_or(u64::MAX, |follower| follower.lag) }
    }

    fn name(&self, daemon: DaemonId) -> String {
        let removed = || self.roster.removed.iter().find(|removed| removed.daemon == daemon).map(|it| &it.name);
        let name = self.roster.member(daemon).map(|member| &member.name).or_else(removed);
        name.cloned().unwrap_or_else(|| format!("daemon {daemon}"))
    }
}

/// A learner that lags by at most this many entries is promoted: it catches up before its vote is needed.
const LAG_ENTRIES_MAX: u64 = 256;

#[cfg(test)]
mod tests {
    use std::collections::{BTreeMap, BTreeSet};
    use std::time::Duration;

    use hanse_base::id::{DaemonId, LogIndex};
    use hanse_raft::status::FollowerStatus;
    use hanse_store::roster::{Member, MemberRole, Removed, Roster};

    use super::{LAG_ENTRIES_MAX, LeaderView, Step};

    /// A roster from `1v 2l 3d -4`: voter, learner, drained voter, removed.
    fn roster(text: &str) -> Roster {
        let mut roster = Roster { version: 1, ..Roster::default() };
        for word in text.split_whitespace() {
            let peers = "127.0.0.1:1".parse().unwrap();
            if let Some(gone) = word.strip_prefix('-') {
                let daemon = DaemonId(gone.parse().unwrap());
                roster.removed.push(Removed { daemon, name: format!("d{gone}"), peers, at_ms: 0 });
                continue;
            }
            let (number, kind) = word.split_at(word.len() - 1);
            roster.members.push(Member {
                daemon: DaemonId(number.parse().unwrap()),
                name: format!("d{number}"),
                role: if kind == "l" { MemberRole::Learner } else { MemberRole::Voter },
                drained: kind == "d",
                peers,
                api: String::new(),
            });
        }
        roster
    }

    fn set(text: &str) -> BTreeSet<DaemonId> {
        text.split_whitespace().map(|number| DaemonId(number.parse().unwrap())).collect()
    }

    /// Followers from `2 3- 4+`: heard and caught up, not heard, heard and far behind.
    fn followers(text: &str) -> BTreeMap<DaemonId, FollowerStatus> {
        let follower = |word: &str| {
            let number = word.trim_end_matches(['-', '+']);
            let is_live = !word.ends_with('-');
            let heard = Some(if is_live { Duration::from_millis(20) } else { Duration::from_secs(60) });
            let lag = if word.ends_with('+') { LAG_ENTRIES_MAX + 1 } else { 3 };
            let status = FollowerStatus { matched: Some(LogIndex(7)), lag, lag_age: Duration::ZERO, heard, is_live };
            (DaemonId(number.parse().unwrap()), status)
        };
        text.split_whitespace().map(follower).collect()
    }

    /// The next step of daemon 1, which leads.
    fn step(desired: &str, voters: &str, learners: &str, seen: &str) -> Step {
        let sets: Vec<_> = voters.split('|').map(set).collect();
        let (roster, learners, followers) = (roster(desired), set(learners), followers(seen));
        let view = LeaderView {
            me: DaemonId(1),
            roster: &roster,
            voter_sets: &sets,
            learners: &learners,
            followers: &followers,
            preferred: &BTreeSet::new(),
            unfit: &BTreeMap::new(),
        };
        view.step()
    }

    fn votes(text: &str) -> Step {
        Step::SetVoters(set(text))
    }

    #[test]
    fn each_scene_has_one_safe_step() {
        let (add, remove, hand) =
            (|n| Step::Add(DaemonId(n)), |n| Step::Remove(DaemonId(n)), |n| Step::HandOver(DaemonId(n)));
        let cases = [
            ("1v", "1", "", "", Step::Done),
            ("1v 2v 3v", "1 2 3", "", "2 3", Step::Done),
            // Growing: follow, catch up, vote.
            ("1v 2v 3v", "1", "", "", add(2)),
            ("1v 2v 3v", "1", "2", "2", add(3)),
            ("1v 2v 3v", "1", "2 3", "2 3", votes("1 2")),
            ("1v 2v 3v", "1", "2 3", "2+ 3", votes("1 3")),
            ("1v 2v 3v", "1 2", "3", "2 3", votes("1 2 3")),
            ("1v 2l", "1", "2", "2", Step::Done),
            // One who is behind or silent waits, and others need not wait for it.
            ("1v 2v", "1", "2", "2+", Step::Wait("d2 is 257 entries behind".into())),
            ("1v 2v", "1", "2", "2-", Step::Wait("d2 has not been heard".into())),
            ("1v 2v 3v 4l", "1 2", "3", "2 3-", add(4)),
            // A change that lost its leader is finished.
            ("1v 2v", "1|1 2", "", "2", votes("1 2")),
            // Shrinking: the silent first, the leader last.
            ("1v 2l 3v", "1 2 3", "", "2 3", votes("1 3")),
            ("1v -2 -3", "1 2 3", "", "2 3-", votes("1 2")),
            ("1v -3", "1", "3", "3", remove(3)),
            ("2v 3v -1", "1 2 3", "", "2 3", hand(2)),
            ("1d 2v 3v", "1 2 3", "", "2- 3", hand(3)),
            ("2v 3v -1", "1 2 3", "", "2- 3-", Step::Wait("no voter can take over from d1 yet".into())),
            // A replacement votes before the one that it replaces loses its vote.
            ("1v 2v 4v -3", "1 2 3", "4", "2 3 4", votes("1 2 3 4")),
            ("1v 2v 4v -3", "1 2 3 4", "", "2 3- 4", votes("1 2 4")),
            // A dead voter that is replaced goes even while its replacement is not there.
            ("1v 2v 4v -3", "1 2 3", "4", "2 3- 4-", votes("1 2")),
        ];
        for (desired, voters, learners, seen, expected) in cases {
            assert_eq!(step(desired, voters, learners, seen), expected, "{desired} / {voters} / {learners} / {seen}");
        }
    }

    #[test]
    fn who_is_to_lead_must_vote_be_there_and_keep_up() {
        let (roster, learners, followers) = (roster("1v 2v 3v 4v 5l 6d 7v"), set("5 6 7"), followers("2 3- 4+ 5 6 7"));
        let sets = [set("1 2 3 4")];
        let view = LeaderView {
            me: DaemonId(1),
            roster: &roster,
            voter_sets: &sets,
            learners: &learners,
            followers: &followers,
            preferred: &BTreeSet::new(),
            unfit: &BTreeMap::new(),
        };
        assert_eq!(view.can_lead(DaemonId(2)), Ok(()));
        let refused = [
            (3, "d3 has not been heard"),
            (4, "d4 is 257 entries behind"),
            (5, "d5 has no vote: `hanse members promote d5` gives it one"),
            (6, "d6 is drained, and does not lead: `hanse drain d6 --undo` ends that"),
            (7, "d7 has no vote yet: wait until it has caught up"),
        ];
        for (daemon, why) in refused {
            assert_eq!(view.can_lead(DaemonId(daemon)), Err(why.to_owned()));
        }
        let unfit = BTreeMap::from([(DaemonId(2), "it is full".to_owned())]);
        let refusal = view.avoiding(&unfit).can_lead(DaemonId(2)).unwrap_err();
        assert_eq!(refusal, "d2 cannot lead (it is full): look at `hanse status`");
    }

    #[test]
    fn a_leader_that_goes_hands_over_to_the_preferred_site_if_that_can_lead() {
        let (roster, sets, nobody, preferred) = (roster("1d 2v 3v"), [set("1 2 3")], set(""), set("3"));
        for (seen, unfit, successor) in [("2 3", "", 3), ("2 3-", "", 2), ("2 3+", "", 2), ("2 3", "3", 2)] {
            let unfit = set(unfit);
            let view = LeaderView {
                me: DaemonId(1),
                roster: &roster,
                voter_sets: &sets,
                learners: &nobody,
                followers: &followers(seen),
                preferred: &preferred,
                unfit: &unfit.iter().map(|daemon| (*daemon, "it is full".to_owned())).collect(),
            };
            assert_eq!(view.step(), Step::HandOver(DaemonId(successor)), "{seen}");
        }
    }

    #[test]
    fn no_vote_is_taken_that_the_living_need() {
        let waits = step("1v 2v -3", "1 2 3", "", "2- 3");
        let Step::Wait(why) = waits else { panic!("{waits:?}") };
        assert_eq!(why, "only 1 of 2 voters would be there, which is no majority (d2 not heard)");
        let waits = step("1v 2v 3v 4v", "1 2 3", "4", "2- 3 4");
        assert_eq!(waits, votes("1 2 3 4"), "three of four are a majority");
        assert!(matches!(step("1v 2v 3v 4v", "1 2 3", "4", "2- 3- 4"), Step::Wait(_)), "two of four are none");
    }

    /// From any start to any roster: each step is safe, and the end is reached whatever leader is at work.
    #[test]
    fn every_way_ends_where_it_should_and_never_without_a_majority() {
        let rosters = ["1v", "1v 2v 3v", "1v 2v 3v 4v 5v", "2v 3v 4v -1", "1v 2l 3d 4v 5v", "3v -1 -2", "5v 4v 1l"];
        for start in ["1", "1 2", "1 2 3", "1 2 3 4 5"] {
            for desired in rosters {
                let roster = roster(desired);
                let (mut voters, mut learners, mut me) = (set(start), BTreeSet::new(), DaemonId(1));
                for round in 0.. {
                    assert!(round < 40, "{start} to {desired} does not end");
                    let others = voters.union(&learners).filter(|daemon| **daemon != me);
                    let status = FollowerStatus {
                        matched: Some(LogIndex(1)),
                        lag: 0,
                        lag_age: Duration::ZERO,
                        heard: Some(Duration::ZERO),
                        is_live: true,
                    };
                    let followers: BTreeMap<_, _> = others.map(|daemon| (*daemon, status)).collect();
                    let sets = [voters.clone()];
                    let view = LeaderView {
                        me,
                        roster: &roster,
                        voter_sets: &sets,
                        learners: &learners,
                        followers: &followers,
                        preferred: &BTreeSet::new(),
                        unfit: &BTreeMap::new(),
                    };
                    match view.step() {
                        Step::Add(daemon) => assert!(learners.insert(daemon)),
                        Step::Remove(daemon) => assert!(learners.remove(&daemon)),
                        Step::HandOver(daemon) => {
                            assert!(voters.contains(&daemon) && daemon != me);
                            me = daemon;
                        }
                        Step::SetVoters(next) => {
                            assert_eq!(voters.symmetric_difference(&next).count(), 1, "one at a time");
                            assert!(next.contains(&me), "a leader keeps its vote");
                            learners.extend(voters.difference(&next));
                            learners.retain(|daemon| !next.contains(daemon));
                            voters = next;
                        }
                        Step::Wait(why) => panic!("{start} to {desired} waits: {why}"),
                        Step::Done => break,
                    }
                }
                let desired: BTreeSet<_> = roster.voters().map(|member| member.daemon).collect();
                assert_eq!(voters, desired);
                let all: BTreeSet<_> = roster.members.iter().map(|member| member.daemon).collect();
                assert_eq!(voters.union(&learners).copied().collect::<BTreeSet<_>>(), all);
            }
        }
    }
}
