//! Keeps the record of the region's [`Sites`], and the leadership at the preferred site.
//!
//! Every daemon enters its own site. The leader enters who votes, because Raft's membership is not part of the state.
//! A region whose daemons all stand at the default site has no record. Only a leader polls, and only while Raft's voters
//! differ from the roster's or while it stands outside the preferred site.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use hanse_base::clock::Clock;
use hanse_base::id::DaemonId;
use hanse_raft::group::Group;
use hanse_raft::status::{GroupStatus, Role};
use hanse_store::home::Home;
use hanse_store::record;
use hanse_store::sites::Sites;
use hanse_store::state::State;
use hanse_store::txn::Txn;
use tokio::sync::watch;
use tokio::time::sleep;

use crate::config::Config;
use crate::members::probation::Probation;
use crate::members::step::LeaderView;

/// The task that every daemon runs for its region's sites.
pub(crate) struct SiteKeeper {
    /// This daemon.
    pub(crate) config: Arc<Config>,
    /// Raft.
    pub(crate) group: Group,
    /// The state that holds the roster and the record.
    pub(crate) home: Arc<dyn Home>,
    /// The time.
    pub(crate) clock: Arc<dyn Clock>,
}

impl SiteKeeper {
    /// Runs until `stop` is set.
    pub(crate) async fn run(self, mut stop: watch::Receiver<bool>) {
        tokio::select! {
            biased;
            _ = stop.wait_for(|stop| *stop) => {}
            () = self.work() => {}
        }
    }

    async fn work(&self) {
        let (hub, mut leadership) = (self.home.hub(), self.group.leadership());
        let (mut probation, mut said) = (Probation::default(), None);
        loop {
            leadership.borrow_and_update();
            let (state, raft) = (self.home.read_local(), self.group.status());
            let membership = Arc::clone(state.membership());
            let mut changes = hub.subscribe(Sites::scope(), state.revision());
            let voter_sets = (raft.role == Role::Leader).then_some(raft.voter_sets.as_slice());
            let polls = match desired(&self.config, &state, voter_sets) {
                Some(sites) => {
                    let why = self.home.submit(write(&state, &sites, self.clock.wall_ms())).await.err();
                    if let Some(why) = why.as_ref().filter(|_| said != why) {
                        tracing::info!(%why, "the region's sites are not recorded yet");
                    }
                    said = why;
                    // After a refusal, the record that another daemon has written arrives and ends the wait.
                    true
                }
                None => self.lead(&state, &raft, &mut probation).await,
            };
            drop(state);
            tokio::select! {
                biased;
                _ = changes.next() => {}
                _ = hub.membership_changed(&membership) => {}
                changed = leadership.changed() => if changed.is_err() { return },
                () = sleep(LOOK_EVERY), if polls => {}
            }
        }
    }

    /// On the leader, hands over to the preferred site when it is time. Returns whether it waits for something in Raft.
    async fn lead(&self, state: &State, raft: &GroupStatus, probation: &mut Probation) -> bool {
        let has_work = raft.role == Role::Leader && state.get(&Sites::key()).is_some();
        let Some(roster) = state.membership().roster().filter(|_| has_work) else {
            probation.end();
            return false;
        };
        let preferred = Sites::of(state).preferred_voters(roster, self.config.region.as_str());
        let view = LeaderView::of(raft, roster).preferring(&preferred);
        if !view.prefers_others_to(raft.daemon) {
            probation.end();
            let voters: BTreeSet<DaemonId> = roster.voters().map(|member| member.daemon).collect();
            return raft.voter_sets != [voters];
        }
        let unfit = self.group.unfit_to_lead(&preferred).await;
        if let Some(to) = probation.look(&view.avoiding(&unfit), raft.last_log, self.clock.monotonic()) {
            probation.end();
            match self.group.transfer_leader(to).await {
                Ok(leader) if preferred.contains(&leader) => tracing::info!(%leader, "the preferred site leads"),
                outcome => {
                    tracing::info!(%to, ?outcome, "the preferred site has not taken the leadership");
                    probation.fail(self.clock.monotonic());
                }
            }
        }
        true
    }
}

/// The transaction that replaces the record of `state`, unless somebody else has changed it since.
pub(crate) fn write(state: &State, sites: &Sites, time_ms: u64) -> Txn {
    let key = Sites::key();
    Txn { time_ms, preconditions: vec![record::unchanged(state, &key)], operations: vec![record::put(&key, sites)] }
}

/// The record that this daemon should write; `None` if there is nothing to write. `voter_sets` are Raft's, on the leader.
fn desired(config: &Config, state: &State, voter_sets: Option<&[BTreeSet<DaemonId>]>) -> Option<Sites> {
    let roster = state.membership().roster().filter(|roster| roster.member(config.daemon).is_some())?;
    if config.site == config.region.as_str() && state.get(&Sites::key()).is_none() {
        return None;
    }
    let stored = Sites::of(state);
    let mut sites = stored.clone();
    sites.daemons.retain(|daemon, _| roster.member(*daemon).is_some());
    let before = sites.daemons.insert(config.daemon, config.site.clone());
    // The preferred site's last daemon has given it another name.
    let is_renamed = before.is_some_and(|old| sites.preferred.as_ref() == Some(&old) && !sites.names().contains(&*old));
    let first = config.members_of(&config.region).next();
    let is_founder = !config.joined && first.is_some_and(|first| first.daemon == config.daemon);
    if is_renamed || (is_founder && !sites.is_preference_set) {
        (sites.preferred, sites.is_preference_set) = (Some(config.site.clone()), true);
    }
    if let Some(sets) = voter_sets {
        let voters = roster.voters().map(|member| member.daemon);
        sites.voters = voters.filter(|daemon| sets.iter().all(|set| set.contains(daemon))).collect();
    }
    (sites != stored).then_some(sites)
}

/// The interval of a leader that waits for something in Raft, and the pause before a failed write is repeated.
const LOOK_EVERY: Duration = Duration::from_millis(500);

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;
    use std::sync::Arc;

    use hanse_base::id::DaemonId;
    use hanse_store::home::Home;
    use hanse_store::memory::MemoryHome;
    use hanse_store::roster::{Member, MembershipChange};
    use hanse_store::sites::{Sites, Survival};
    use hanse_store::txn::{Operation, Outcome};

    use super::{desired, write};
    use crate::config::Config;
    use crate::testing::{config, group, member, txn};

    fn change(home: &MemoryHome, change: MembershipChange) {
        assert!(matches!(home.apply(&[txn(Operation::Membership(change))])[..], [Outcome::Done { .. }]));
    }

    /// The region `eu` with three desired voters: its founder 7, and 11 and 12.
    fn region() -> Arc<MemoryHome> {
        let (home, members) = (group("eu"), vec![member(7, "eu-1"), member(11, "eu-2"), member(12, "eu-3")]);
        change(&home, MembershipChange::Seed { members, neighbours: vec![] });
        home
    }

    /// Lets a daemon write what it wants to. It leads if `voters` are given. Returns whether it has written.
    fn keep(home: &MemoryHome, daemon: u64, site: &str, voters: &[u64]) -> bool {
        let config = Config { daemon: DaemonId(daemon), site: site.to_owned(), ..config() };
        let sets = [voters.iter().copied().map(DaemonId).collect::<BTreeSet<_>>()];
        let state = home.read_local();
        let Some(sites) = desired(&config, &state, (!voters.is_empty()).then_some(&sets[..])) else { return false };
        assert!(matches!(home.apply(&[write(&state, &sites, 1)])[..], [Outcome::Done { .. }]));
        true
    }

    #[test]
    fn the_record_follows_the_daemons_and_their_real_votes() {
        let eu = region();
        let sites = || Sites::of(&eu.read_local());
        assert!(!keep(&eu, 7, "eu", &[7]), "a plain region has no record");
        assert!(!keep(&eu, 13, "us", &[]), "it is no member");
        assert!(keep(&eu, 11, "us", &[]) && keep(&eu, 12, "ap", &[]) && keep(&eu, 7, "eu", &[7, 11]));
        assert_eq!(sites().survival(), Survival::Standby, "12 has not caught up");
        assert!(keep(&eu, 7, "eu", &[7, 11, 12]));
        assert_eq!(sites().survival(), Survival::Region);
        assert!(!keep(&eu, 7, "eu", &[7, 11, 12]) && !keep(&eu, 11, "us", &[]), "it is up to date");

        let drained = Member { drained: true, ..member(7, "eu-1") };
        change(&eu, MembershipChange::PutMember { version: 1, member: drained });
        assert!(keep(&eu, 11, "us", &[7, 11, 12]));
        assert_eq!(sites().survival(), Survival::Standby);
        assert!(sites().preferred_voters(eu.read_local().membership().roster().unwrap(), "eu").is_empty());

        change(&eu, MembershipChange::RemoveMember { version: 2, daemon: DaemonId(7) });
        change(&eu, MembershipChange::RemoveMember { version: 3, daemon: DaemonId(12) });
        assert!(keep(&eu, 11, "us", &[11]));
        assert_eq!((sites().survival(), sites().names()), (Survival::Zone, BTreeSet::from(["us"])));
        assert_eq!(sites().preferred.as_deref(), Some("eu"), "its daemons may return");
    }

    #[test]
    fn the_founder_sets_the_preferred_site_once() {
        let eu = region();
        let preferred = || Sites::of(&eu.read_local()).preferred;
        assert!(keep(&eu, 11, "us", &[]));
        assert_eq!(preferred(), None);
        assert!(keep(&eu, 7, "eu", &[]));
        assert_eq!(preferred().as_deref(), Some("eu"));
        assert!(keep(&eu, 7, "paris", &[]));
        assert_eq!(preferred().as_deref(), Some("paris"), "the site has a new name");
        let state = eu.read_local();
        eu.apply(&[write(&state, &Sites { preferred: None, ..Sites::of(&state) }, 1)]);
        assert!(!keep(&eu, 7, "paris", &[]), "an administrator prefers none");
    }
}
