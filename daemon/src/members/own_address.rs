//! Publishes this daemon's addresses from its configuration file in the roster, where the other daemons learn them.
//!
//! The addresses are the only part of the roster that each daemon sets for itself. A daemon that has moved can still
//! reach the others, which have not, and so can commit the change. The same holds for a daemon that was down while
//! others moved.

use std::sync::Arc;
use std::time::Duration;

use hanse_store::roster::{Member, Membership, MembershipChange};
use hanse_store::txn::{Outcome, Refusal};
use tokio::sync::watch;
use tokio::time::sleep;

use crate::config::Config;
use crate::members::verbs::Verbs;

/// Keeps this daemon's addresses in the roster equal to those in its configuration.
pub(crate) struct OwnAddress {
    /// This daemon.
    pub(crate) config: Arc<Config>,
    /// Changes the roster.
    pub(crate) verbs: Arc<Verbs>,
}

impl OwnAddress {
    /// Runs until `stop` is set.
    pub(crate) async fn run(self, mut stop: watch::Receiver<bool>) {
        let (home, mut said) = (&self.verbs.home, None);
        loop {
            let membership = Arc::clone(home.read_local().membership());
            let Some(change) = moved(&self.config, &membership) else {
                tokio::select! {
                    _ = stop.wait_for(|stop| *stop) => return,
                    _ = home.hub().membership_changed(&membership) => continue,
                }
            };
            let hindrance = match self.verbs.change(change).await {
                Ok(Outcome::Done { .. }) => {
                    let own = self.config.own();
                    tracing::info!(peers = %own.peers, api = %own.api, "the region knows this daemon's new addresses");
                    None
                }
                // The roster has changed, and this replica has not applied that yet.
                Ok(Outcome::Refused(Refusal::Changed { .. })) => None,
                Ok(Outcome::Refused(refusal)) => Some(refusal.to_string()),
                Err(why) => Some(why),
            };
            if let Some(why) = hindrance.filter(|why| said.as_ref() != Some(why)) {
                tracing::warn!(why, "the region does not know this daemon's new addresses yet");
                said = Some(why);
            }
            tokio::select! {
                _ = stop.wait_for(|stop| *stop) => return,
                () = sleep(PAUSE) => {}
            }
        }
    }
}

/// The change that the roster needs; `None` if it is up to date or does not list this daemon.
fn moved(config: &Config, membership: &Membership) -> Option<MembershipChange> {
    let roster = membership.roster()?;
    let (known, own) = (roster.member(config.daemon)?, config.own());
    let member = Member { peers: own.peers, api: own.api.clone(), ..known.clone() };
    (member != *known).then_some(MembershipChange::PutMember { version: roster.version, member })
}

/// Pause between attempts.
const PAUSE: Duration = Duration::from_secs(1);

#[cfg(test)]
mod tests {
    use hanse_store::home::Home;
    use hanse_store::roster::{Member, MembershipChange};
    use hanse_store::txn::{Operation, Outcome};

    use super::moved;
    use crate::replica::bootstrap::founders;
    use crate::testing::{config, group, txn};

    #[test]
    fn a_daemon_that_has_moved_tells_where_it_is_and_changes_nothing_else_of_the_roster() {
        let (mut config, eu) = (config(), group("eu"));
        assert_eq!(moved(&config, eu.read_local().membership()), None, "there is no roster yet");
        let change = |change| {
            assert!(matches!(eu.apply(&[txn(Operation::Membership(change))])[..], [Outcome::Done { .. }]));
        };
        let members = founders(config.members.iter().filter(|member| member.region == config.region));
        change(MembershipChange::Seed { members: members.clone(), neighbours: vec![] });
        assert_eq!(moved(&config, eu.read_local().membership()), None, "it is where it was");
        let other = Member { name: "eu-2".into(), daemon: hanse_base::id::DaemonId(9), ..members[0].clone() };
        let other = Member { peers: "10.0.0.2:6444".parse().unwrap(), ..other };
        change(MembershipChange::PutMember { version: 1, member: other.clone() });
        change(MembershipChange::PutMember { version: 2, member: Member { drained: true, ..members[0].clone() } });
        let own = config.members.iter_mut().find(|member| member.daemon == config.daemon).unwrap();
        (own.peers, own.api) = ("10.0.0.9:6444".parse().unwrap(), "https://10.0.0.9:6443".into());
        let expected = Member { drained: true, peers: own.peers, api: own.api.clone(), ..members[0].clone() };
        change(moved(&config, eu.read_local().membership()).unwrap());
        assert_eq!(eu.read_local().membership().roster().unwrap().members, [expected, other]);
        assert_eq!(moved(&config, eu.read_local().membership()), None);
        change(MembershipChange::RemoveMember { version: 4, daemon: config.daemon });
        assert_eq!(moved(&config, eu.read_local().membership()), None, "it was removed");
    }
}
