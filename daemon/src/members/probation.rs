//! Decides when leadership returns to the preferred site. Every handover holds writes up for a moment, so a voter there
//! must first keep up for a while: a site that comes and goes does not move the leadership back and forth.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use hanse_base::id::{DaemonId, LogIndex};

use crate::members::step::{LeaderView, Step};

/// What a leader outside the preferred site has seen of the voters there. Times are monotonic.
#[derive(Debug, Default)]
pub(crate) struct Probation {
    /// The voters that could have led at every look since a time, and the end of the leader's log at that time.
    able: BTreeMap<DaemonId, (Duration, Option<LogIndex>)>,
    /// No handover begins before this time.
    resume: Duration,
}

impl Probation {
    /// Takes one look, and returns the voter to hand over to now.
    pub(crate) fn look(&mut self, view: &LeaderView<'_>, last: Option<LogIndex>, now: Duration) -> Option<DaemonId> {
        let able = view.preferred.iter().filter(|daemon| view.can_lead(**daemon).is_ok());
        self.able = able.map(|daemon| (*daemon, self.able.get(daemon).copied().unwrap_or((now, last)))).collect();
        let mut steady = BTreeSet::new();
        for (daemon, (since, last_then)) in &self.able {
            // A voter that takes no entries still responds and, in a quiet region, hardly lags.
            let matched = view.followers.get(daemon).and_then(|follower| follower.matched);
            if now >= *since + STEADY && matched >= *last_then {
                steady.insert(*daemon);
            }
        }
        let is_free = now >= self.resume && matches!(view.step(), Step::Done | Step::Wait(_));
        view.successor(&steady, view.preferred).filter(|_| is_free)
    }

    /// Forgets the looks so far, because no more follow for a while.
    pub(crate) fn end(&mut self) {
        self.able.clear();
    }

    /// Notes that a handover has failed.
    pub(crate) fn fail(&mut self, now: Duration) {
        self.resume = now + AFTER_FAILURE;
    }
}

/// How long a voter must have been able to lead.
const STEADY: Duration = Duration::from_secs(5);
/// The pause after a handover that has failed.
const AFTER_FAILURE: Duration = Duration::from_secs(20);

#[cfg(test)]
mod tests {
    use std::collections::{BTreeMap, BTreeSet};
    use std::time::Duration;

    use hanse_base::id::{DaemonId, LogIndex};
    use hanse_raft::status::FollowerStatus;
    use hanse_store::roster::Roster;

    use super::Probation;
    use crate::members::step::LeaderView;
    use crate::testing::member;

    /// The first second at which daemon 1 hands over to the preferred daemon 2. The log ends at 7. `seen` tells for
    /// each second whether daemon 2 is live, and where its log ends.
    fn handover(mut probation: Probation, seen: impl Fn(u64) -> (bool, u64)) -> Option<u64> {
        let roster = Roster::new(1, vec![member(1, "a"), member(2, "b")]).unwrap();
        (0..60).find(|second| {
            let (is_live, matched) = seen(*second);
            let status = FollowerStatus {
                matched: Some(LogIndex(matched)),
                lag: 7 - matched,
                lag_age: Duration::ZERO,
                heard: None,
                is_live,
            };
            let view = LeaderView {
                me: DaemonId(1),
                roster: &roster,
                voter_sets: &[BTreeSet::from([DaemonId(1), DaemonId(2)])],
                learners: &BTreeSet::new(),
                followers: &BTreeMap::from([(DaemonId(2), status)]),
                preferred: &BTreeSet::from([DaemonId(2)]),
                unfit: &BTreeMap::new(),
            };
            probation.look(&view, Some(LogIndex(7)), Duration::from_secs(*second)) == Some(DaemonId(2))
        })
    }

    #[test]
    fn leadership_returns_only_to_a_voter_that_has_kept_up_for_a_while() {
        assert_eq!(handover(Probation::default(), |_| (true, 7)), Some(5));
        assert_eq!(handover(Probation::default(), |second| (second >= 10, 7)), Some(15), "it returns");
        assert_eq!(handover(Probation::default(), |second| (!second.is_multiple_of(5), 7)), None, "it flaps");
        assert_eq!(handover(Probation::default(), |_| (true, 6)), None, "it takes no entries");
        let mut failed = Probation::default();
        failed.fail(Duration::ZERO);
        assert_eq!(handover(failed, |_| (true, 7)), Some(20));
    }
}
