//! The sites in the administrator's commands: choosing the preferred site, and the warning before a region becomes less
//! safe.

use std::collections::BTreeSet;

use hanse_base::id::DaemonId;
use hanse_store::roster::{MemberRole, Roster};
use hanse_store::sites::{Sites, Survival};
use hanse_store::txn::Outcome;
use serde_json::{Value, json};

use crate::members::site_keeper::write;
use crate::members::verbs::{ATTEMPTS_MAX, Verbs, no_roster};
use crate::status::FederationStatus;

impl Verbs {
    /// Sets the site whose voters lead, or with `None` lets any voter lead.
    ///
    /// # Errors
    /// No voter stands at the site, the region has no leader, or the commit fails.
    pub(crate) async fn prefer(&self, site: Option<String>, statuses: &FederationStatus) -> Result<Value, String> {
        self.leader(statuses)?;
        let region = self.config.region.as_str();
        for _ in 0..ATTEMPTS_MAX {
            let state = self.home.read_linearizable().await.map_err(|error| error.to_string())?;
            let stored = Sites::of(&state);
            if let Some(site) = &site {
                has_voter(&stored, state.membership().roster().ok_or_else(no_roster)?, region, site)?;
            }
            let response = json!({"region": region, "preferred": site, "changed": stored.preferred != site});
            let sites = Sites { preferred: site.clone(), is_preference_set: true, ..stored };
            let outcome = self.home.submit(write(&state, &sites, self.clock.wall_ms())).await;
            // A refusal means that a daemon has written the record meanwhile.
            if matches!(outcome.map_err(|error| error.to_string())?, Outcome::Done { .. }) {
                tracing::info!(?site, "an administrator sets the preferred site");
                return Ok(response);
            }
        }
        Err("the region's sites are changed by somebody else all the time: try again".to_owned())
    }
}

/// Checks that a voter stands at a site. A drained one counts, because it comes back.
fn has_voter(sites: &Sites, roster: &Roster, region: &str, site: &str) -> Result<(), String> {
    let voters = roster.members.iter().filter(|member| member.role == MemberRole::Voter);
    let known: BTreeSet<&str> = voters.map(|member| sites.site(member.daemon, region)).collect();
    if known.contains(site) {
        return Ok(());
    }
    let remedy = match roster.members.iter().find(|member| sites.site(member.daemon, region) == site) {
        Some(learner) => format!("`hanse members promote {}` makes one", learner.name),
        None => format!("choose one of {}", known.into_iter().collect::<Vec<_>>().join(", ")),
    };
    Err(format!("region {region} has no voter at the site {site}: {remedy}"))
}

/// A warning if a change of one member lowers what the region survives. `votes` is whether the member votes afterwards;
/// `None` if it is removed.
pub(crate) fn lowered(before: &Sites, region: &str, daemon: DaemonId, votes: Option<bool>) -> Option<String> {
    let mut after = before.clone();
    after.voters.remove(&daemon);
    after.voters.extend((votes == Some(true)).then_some(daemon));
    if votes.is_none() {
        after.daemons.remove(&daemon);
    }
    match after.survival() {
        survival if survival >= before.survival() => None,
        Survival::Zone => Some(format!(
            "all daemons of region {region} now stand at one site, and only a backup outlives its loss: \
             `hansed join --site SITE` adds a daemon elsewhere"
        )),
        Survival::Standby | Survival::Region => Some(format!(
            "one site now has at least half of the voters of region {region}, and its loss stops all writes until \
             `hanse region takeover`: look at `hanse members`, and spread the votes over three sites"
        )),
    }
}

/// A warning for a voter's token, if there are sites at which a further voter lowers what the region survives. The region
/// learns a daemon's site only after that daemon has started, so the join itself cannot warn.
pub(crate) fn lowered_by_joining(before: &Sites, region: &str) -> Option<String> {
    // No daemon has this id.
    let joiner = DaemonId(0);
    let lowers = |site: &&str| {
        let mut after = before.clone();
        after.daemons.insert(joiner, (*site).to_owned());
        after.voters.insert(joiner);
        after.survival() < before.survival()
    };
    let sites: Vec<&str> = before.names().into_iter().filter(lowers).collect();
    (!sites.is_empty()).then(|| {
        format!(
            "if this voter joins at {}, that site has at least half of the voters of region {region}, and its loss \
             stops all writes until `hanse region takeover`: give `hansed join` another --site, or add a further voter \
             elsewhere",
            sites.join(" or ")
        )
    })
}

#[cfg(test)]
mod tests {
    use hanse_base::id::DaemonId;
    use hanse_store::roster::{Member, MemberRole, Roster};
    use hanse_store::sites::Sites;

    use super::{has_voter, lowered, lowered_by_joining};
    use crate::testing::member;

    /// Daemons from 1 on at these sites. The first `voters` of them vote.
    fn sites(names: &[&str], voters: u64) -> Sites {
        Sites {
            daemons: (1..).map(DaemonId).zip(names.iter().map(|site| (*site).to_owned())).collect(),
            voters: (1..=voters).map(DaemonId).collect(),
            ..Sites::default()
        }
    }

    #[test]
    fn only_a_change_that_lowers_what_a_region_survives_is_warned_of() {
        let (stretched, with_standby) = (sites(&["eu", "us", "ap", "eu"], 3), sites(&["eu", "us"], 1));
        let warning =
            |sites: &Sites, daemon: u64, votes| lowered(sites, "r", DaemonId(daemon), votes).unwrap_or_default();
        assert!(warning(&stretched, 3, Some(false)).contains("half of the voters"));
        assert!(warning(&stretched, 3, None).contains("half of the voters"));
        assert!(warning(&stretched, 4, Some(true)).contains("half of the voters"), "two of four are at one site");
        assert!(warning(&with_standby, 2, None).contains("only a backup"));
        assert_eq!(warning(&stretched, 4, None), "");
        assert_eq!(warning(&with_standby, 2, Some(true)), "");
        assert_eq!(warning(&Sites::default(), 1, None), "");
    }

    #[test]
    fn a_voters_token_names_the_sites_that_would_get_half_of_the_voters() {
        let warning = |names: &[&str], voters: u64| lowered_by_joining(&sites(names, voters), "r").unwrap_or_default();
        assert!(warning(&["eu", "us", "ap", "sa"], 3).contains("joins at ap or eu or us, that"), "sa has no voter");
        assert!(warning(&["eu", "eu", "us", "us", "ap"], 5).contains("joins at eu or us, that"));
        assert_eq!(warning(&["eu", "us", "ap", "sa"], 4), "");
        assert_eq!(warning(&["eu", "us"], 1), "");
        assert_eq!(warning(&[], 0), "");
    }

    #[test]
    fn only_a_site_with_a_voter_can_be_preferred() {
        let standby = Member { role: MemberRole::Learner, ..member(2, "eu-2") };
        let roster = Roster::new(1, vec![member(1, "eu-1"), standby]).unwrap();
        let prefer = |site: &str| has_voter(&sites(&["eu", "us"], 1), &roster, "eu", site);
        assert_eq!(prefer("eu"), Ok(()));
        assert!(prefer("us").unwrap_err().ends_with("`hanse members promote eu-2` makes one"));
        assert!(prefer("ap").unwrap_err().ends_with("choose one of eu"));
    }
}
