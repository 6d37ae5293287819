//! The sites at which a region's daemons stand, and what the region therefore survives.
//!
//! A *site* is a place that can be lost as a whole. A *standby* is a daemon at another site than a majority of the
//! voters. A daemon that names no site stands at the site with its region's name.

use std::collections::{BTreeMap, BTreeSet};

use hanse_base::id::DaemonId;
use serde::{Deserialize, Serialize};

use crate::key::{Key, Scope};
use crate::record;
use crate::roster::Roster;
use crate::state::State;

/// The sites of one region's daemons, as its group [records](crate::record) them.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Sites {
    /// The site of each daemon that has named one.
    pub daemons: BTreeMap<DaemonId, String>,
    /// The site whose voters lead while they can.
    pub preferred: Option<String>,
    /// Whether the founder or an administrator has decided `preferred`, possibly as none.
    pub is_preference_set: bool,
    /// The members that vote in Raft and are meant to, as the leader last saw them.
    pub voters: BTreeSet<DaemonId>,
}

impl Sites {
    /// The key of the record.
    #[must_use]
    pub fn key() -> Key {
        record::key("sites", "own")
    }

    /// The scope in which the record changes.
    #[must_use]
    pub fn scope() -> Scope {
        record::scope("sites")
    }

    /// The sites of the group's own region.
    #[must_use]
    pub fn of(state: &State) -> Self {
        state.get(&Self::key()).and_then(|object| record::decode(object)).unwrap_or_default()
    }

    /// The site of a daemon of `region`.
    #[must_use]
    pub fn site<'a>(&'a self, daemon: DaemonId, region: &'a str) -> &'a str {
        self.daemons.get(&daemon).map_or(region, String::as_str)
    }

    /// The sites at which daemons have said that they stand.
    #[must_use]
    pub fn names(&self) -> BTreeSet<&str> {
        self.daemons.values().map(String::as_str).collect()
    }

    /// The members of `region` that are meant to vote and stand at its preferred site.
    #[must_use]
    pub fn preferred_voters(&self, roster: &Roster, region: &str) -> BTreeSet<DaemonId> {
        let voters = roster.voters().map(|member| member.daemon);
        voters.filter(|daemon| self.preferred.as_deref() == Some(self.site(*daemon, region))).collect()
    }

    /// What the region survives for certain.
    ///
    /// Once the record exists, every daemon enters its site as soon as it has caught up. So a learner without an entry
    /// may hold nothing, and does not count. A voter without one may stand anywhere, and counts for the site with the
    /// most voters.
    #[must_use]
    pub fn survival(&self) -> Survival {
        let sites = |votes: bool| -> Vec<&str> {
            let daemons = self.daemons.iter().filter(|(daemon, _)| self.voters.contains(*daemon) == votes);
            daemons.map(|(_, site)| site.as_str()).collect()
        };
        let mut voters = sites(true);
        let largest = voters.iter().copied().max_by_key(|site| voters.iter().filter(|other| *other == site).count());
        let Some(largest) = largest else { return Survival::Zone };
        voters.resize(self.voters.len(), largest);
        Survival::of(&voters, &sites(false))
    }

    /// A site at which no daemon `holds` something, in a region whose takeover could lose it then.
    pub fn site_without(&self, holds: impl Fn(DaemonId) -> bool) -> Option<&str> {
        let has = |site: &&str| self.daemons.iter().any(|(daemon, at)| at == site && holds(*daemon));
        self.names().into_iter().find(|site| !has(site)).filter(|_| self.survival() == Survival::Standby)
    }
}

/// What happens to a region when its most important site is lost.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Survival {
    /// All daemons stand at one site: only a backup brings the region back.
    Zone,
    /// One site has at least half of the voters, and another has a daemon that can take over.
    Standby,
    /// No site has half of the voters: writing goes on.
    Region,
}

impl Survival {
    /// Derives it from the site of each voter and of each learner.
    #[must_use]
    pub fn of(voters: &[&str], learners: &[&str]) -> Self {
        let has_half = |site: &&str| 2 * voters.iter().filter(|other| *other == site).count() >= voters.len();
        if !voters.is_empty() && !voters.iter().any(has_half) {
            Self::Region
        } else if voters.iter().chain(learners).collect::<BTreeSet<_>>().len() > 1 {
            Self::Standby
        } else {
            Self::Zone
        }
    }
}

#[cfg(test)]
mod tests {
    use hanse_base::id::DaemonId;

    use super::{Sites, Survival};

    #[test]
    fn a_region_survives_only_if_no_site_has_half_of_its_voters() {
        for (voters, learners, survival) in [
            (&[][..], &[][..], Survival::Zone),
            (&["eu"], &[], Survival::Zone),
            (&["eu", "eu", "eu"], &["eu"], Survival::Zone),
            (&["eu"], &["us"], Survival::Standby),
            (&["eu", "us"], &["ap"], Survival::Standby),
            (&["eu", "eu", "us"], &[], Survival::Standby),
            (&["eu", "eu", "us", "ap"], &[], Survival::Standby),
            (&["eu", "us", "ap"], &[], Survival::Region),
            (&["eu", "eu", "us", "us", "ap"], &[], Survival::Region),
        ] {
            assert_eq!(Survival::of(voters, learners), survival, "{voters:?} and {learners:?}");
        }
    }

    #[test]
    fn a_daemon_that_has_not_named_its_site_adds_no_safety() {
        for (named, voters, survival) in [
            (&[][..], &[][..], Survival::Zone),
            (&["eu", "us", "ap"], &[1, 2, 3], Survival::Region),
            (&["eu", "us", "ap"], &[1, 2], Survival::Standby),
            (&["eu", "us"], &[1, 2, 3], Survival::Standby),
            (&["eu"], &[1, 2, 3], Survival::Zone),
            (&["us"], &[2], Survival::Zone),
        ] {
            let sites = Sites {
                daemons: (1..).map(DaemonId).zip(named.iter().map(|site: &&str| (*site).to_owned())).collect(),
                voters: voters.iter().copied().map(DaemonId).collect(),
                ..Sites::default()
            };
            assert_eq!(sites.survival(), survival, "{named:?}, of which {voters:?} vote");
        }
    }
}
