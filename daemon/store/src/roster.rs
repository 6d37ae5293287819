//! The federation's membership, as one group stores it.
//!
//! A *roster* lists a region's members with their *desired* roles. Its version increases by one with each change. A
//! region's group is the only writer of that region's roster, and keeps copies of the other regions' rosters. Raft owns
//! the actual membership; the daemon reconciles it with the roster.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;

use hanse_base::id::{DaemonId, RegionName, is_segment};
use serde::{Deserialize, Serialize};

use crate::restored::begun_above;
use crate::token::Token;
use crate::txn::Refusal;

/// The maximum number of daemons in one federation.
pub const MEMBERS_MAX: usize = 256;
/// The maximum number of voters in one region.
pub const VOTERS_MAX: usize = 5;
/// The number of removed daemons that a roster remembers, so that a rejected daemon can learn the reason. The oldest
/// are dropped first; their ids are random and do not recur.
pub const REMOVED_MAX: usize = 64;
/// The highest version. No roster changes this often, so a higher one is corrupt or forged.
const VERSION_MAX: u64 = 1 << 63;
/// The maximum number of removed regions that a federation remembers. Their names are never used again.
pub const REMOVED_REGIONS_MAX: usize = 256;

/// A member's desired role in its group.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum MemberRole {
    /// Replicates the log and does not vote.
    Learner,
    /// It votes.
    Voter,
}

/// A daemon of a region.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Member {
    /// Its id, minted for it and never used again.
    pub daemon: DaemonId,
    /// Its name, for people; unique in its region.
    pub name: String,
    /// Its desired role.
    pub role: MemberRole,
    /// Whether it is drained: it temporarily neither votes nor leads, regardless of its role.
    pub drained: bool,
    /// The address at which peers reach its QUIC port.
    pub peers: SocketAddr,
    /// Its own API address.
    pub api: String,
}

impl Member {
    /// Whether it should vote now.
    #[must_use]
    pub fn is_voter(&self) -> bool {
        self.role == MemberRole::Voter && !self.drained
    }
}

/// A former member of a region.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Removed {
    /// Its id.
    pub daemon: DaemonId,
    /// Its name.
    pub name: String,
    /// Its peer address. Peers still use it during the handover.
    pub peers: SocketAddr,
    /// The time of the transaction that removed it.
    pub at_ms: u64,
}

/// The members of a region, as the region's group records them.
///
/// Invariants: members are sorted by id, and no two share an id, a name or an address; a roster with a non-zero version
/// has one to [`VOTERS_MAX`] voters; no member is among the removed.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Roster {
    /// The number of changes. Version 0 is an *introduction*: a list of first contacts that does not come from the
    /// region's own group.
    pub version: u64,
    /// The members, by id.
    pub members: Vec<Member>,
    /// Former members, oldest first.
    pub removed: Vec<Removed>,
}

impl Roster {
    /// Creates the first version of a roster, or an introduction with version 0.
    ///
    /// # Errors
    /// The members violate the roster's invariants.
    pub fn new(version: u64, mut members: Vec<Member>) -> Result<Self, Refusal> {
        members.sort_by_key(|member| member.daemon);
        let roster = Self { version, members, removed: Vec::new() };
        roster.sound()?;
        Ok(roster)
    }

    /// The member with the id.
    #[must_use]
    pub fn member(&self, daemon: DaemonId) -> Option<&Member> {
        self.members.iter().find(|member| member.daemon == daemon)
    }

    /// The member with the name.
    #[must_use]
    pub fn named(&self, name: &str) -> Option<&Member> {
        self.members.iter().find(|member| member.name == name)
    }

    /// The desired voters.
    pub fn voters(&self) -> impl Iterator<Item = &Member> {
        self.members.iter().filter(|member| member.is_voter())
    }

    /// Checks the invariants.
    ///
    /// # Errors
    /// `Refusal::Forbidden`, naming the violated invariant.
    pub fn sound(&self) -> Result<(), Refusal> {
        let forbidden = |why: String| Err(Refusal::Forbidden { why });
        if self.members.len() > MEMBERS_MAX || self.removed.len() > REMOVED_MAX {
            return forbidden(format!("a federation has at most {MEMBERS_MAX} daemons"));
        }
        if self.version > VERSION_MAX {
            return forbidden(format!("the roster's version {} is no version", self.version));
        }
        let (mut names, mut addresses) = (BTreeSet::new(), BTreeSet::new());
        for (position, member) in self.members.iter().enumerate() {
            if member.daemon.0 == 0 || !is_segment(&member.name) || member.api.len() > API_BYTES_MAX {
                return forbidden(format!("member {:?} has no id, or no name, or no address", member.name));
            }
            if position > 0 && self.members[position - 1].daemon >= member.daemon {
                return forbidden(format!("daemon {} is a member already", member.daemon));
            }
            if !names.insert(&member.name) {
                return forbidden(format!("there is a member of the name {} already", member.name));
            }
            if !addresses.insert(member.peers) {
                return forbidden(format!("there is a member with the address {} already", member.peers));
            }
            if self.removed.iter().any(|removed| removed.daemon == member.daemon) {
                return forbidden(format!("daemon {} was removed, and its id is never used again", member.daemon));
            }
        }
        let voters = self.voters().count();
        if self.version > 0 && voters == 0 {
            return forbidden("a region needs at least one voter".to_owned());
        }
        if voters > VOTERS_MAX {
            return forbidden(format!("a region has at most {VOTERS_MAX} voters: let the new member be a learner"));
        }
        Ok(())
    }

    /// This roster with a member added or replaced.
    fn with(&self, member: Member) -> Result<Self, Refusal> {
        let mut next = self.clone();
        next.members.retain(|other| other.daemon != member.daemon);
        next.members.push(member);
        next.members.sort_by_key(|member| member.daemon);
        next.version += 1;
        next.sound()?;
        Ok(next)
    }

    /// This roster without a member.
    fn without(&self, daemon: DaemonId, at_ms: u64) -> Result<Self, Refusal> {
        let mut next = self.clone();
        let position = next.members.iter().position(|member| member.daemon == daemon);
        let Some(position) = position else { return Err(Refusal::Missing { what: format!("daemon {daemon}") }) };
        let Member { name, peers, .. } = next.members.remove(position);
        if next.removed.len() == REMOVED_MAX {
            next.removed.remove(0);
        }
        next.removed.push(Removed { daemon, name, peers, at_ms });
        next.version += 1;
        next.sound()?;
        Ok(next)
    }
}

/// This region's roster, the other regions' rosters, and the join tokens.
///
/// Invariants: all rosters are valid and have at most [`MEMBERS_MAX`] members together; neither this region nor a
/// removed one is a neighbour.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Membership {
    /// Increases with every change that is sent to other regions.
    pub(crate) version: u64,
    /// This region's roster; `None` until it is seeded.
    pub(crate) roster: Option<Roster>,
    /// The known rosters of other regions.
    pub(crate) neighbours: BTreeMap<RegionName, Roster>,
    /// Regions that have left the federation.
    pub(crate) removed_regions: BTreeSet<RegionName>,
    /// Tokens by their ids.
    pub(crate) tokens: BTreeMap<String, Token>,
}

impl Membership {
    /// A counter of the changes that are sent to other regions.
    #[must_use]
    pub fn version(&self) -> u64 {
        self.version
    }

    /// This region's roster; `None` until it is seeded.
    #[must_use]
    pub fn roster(&self) -> Option<&Roster> {
        self.roster.as_ref()
    }

    /// The rosters of other regions, as far as they are known.
    #[must_use]
    pub fn neighbours(&self) -> &BTreeMap<RegionName, Roster> {
        &self.neighbours
    }

    /// Regions that have left the federation.
    #[must_use]
    pub fn removed_regions(&self) -> &BTreeSet<RegionName> {
        &self.removed_regions
    }

    /// The tokens, by id.
    pub fn tokens(&self) -> impl Iterator<Item = &Token> {
        self.tokens.values()
    }

    /// The token with the id.
    #[must_use]
    pub fn token(&self, id: &str) -> Option<&Token> {
        self.tokens.get(id)
    }

    /// The membership with these contacts in place of a neighbour's roster.
    pub(crate) fn introduced(&self, region: RegionName, members: Vec<Member>) -> Result<Self, Refusal> {
        let mut next = self.clone();
        next.neighbours.insert(region, Roster::new(0, members)?);
        next.sound().map(|()| next)
    }

    /// The membership of a group that restarts from a backup. Its daemon is the only member. The version is above any
    /// that other regions can have seen, even from an earlier restart. Former members are dropped and may join again.
    /// All earlier tokens are revoked.
    pub(crate) fn revived(&self, own: Member, at_ms: u64) -> Self {
        let before = self.roster.clone().unwrap_or_default();
        let removed = before.removed.into_iter().filter(|removed| removed.daemon != own.daemon).collect();
        // Of two restores within one second, the later one gets the higher version, too.
        let above = |version: u64| begun_above(version, at_ms).saturating_add((at_ms % 1000) << 10).min(VERSION_MAX);
        let roster = Roster { version: above(before.version), members: vec![own], removed };
        Self { version: above(self.version), roster: Some(roster), tokens: BTreeMap::new(), ..self.clone() }
    }

    /// Checks the invariants.
    ///
    /// # Errors
    /// `Refusal::Forbidden`, naming the violated invariant.
    pub fn sound(&self) -> Result<(), Refusal> {
        if self.version > VERSION_MAX {
            return Err(Refusal::Forbidden { why: format!("the membership's version {} is no version", self.version) });
        }
        let rosters = self.roster.iter().chain(self.neighbours.values());
        let mut members = 0;
        for roster in rosters {
            roster.sound()?;
            members += roster.members.len();
        }
        if members > MEMBERS_MAX {
            return Err(Refusal::Forbidden { why: format!("a federation has at most {MEMBERS_MAX} daemons") });
        }
        if self.removed_regions.iter().any(|region| self.neighbours.contains_key(region)) {
            return Err(Refusal::Forbidden { why: "a region that has left is a neighbour".to_owned() });
        }
        if self.removed_regions.len() > REMOVED_REGIONS_MAX {
            return Err(Refusal::Forbidden { why: format!("more than {REMOVED_REGIONS_MAX} regions have left") });
        }
        self.tokens.iter().try_for_each(|(id, token)| token.sound(id))
    }
}

/// An operation that changes the federation's membership.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum MembershipChange {
    /// Sets the region's first roster and first contacts in other regions, from the founders' configuration. Overwrites
    /// nothing that is already known.
    Seed {
        /// The founders.
        members: Vec<Member>,
        /// Members of other regions.
        neighbours: Vec<(RegionName, Vec<Member>)>,
    },
    /// Adds a member, or changes its role or addresses.
    PutMember {
        /// The version of the roster that the writer saw.
        version: u64,
        /// The desired member.
        member: Member,
    },
    /// Removes a member permanently.
    RemoveMember {
        /// The version of the roster that the writer saw.
        version: u64,
        /// The member.
        daemon: DaemonId,
    },
    /// Adds a join token.
    GrantToken(Token),
    /// Revokes a token. A member that has joined with it stays.
    RevokeToken {
        /// Its id.
        id: String,
    },
    /// Redeems a join token: adds a member in the token's role, or introduces the first member of a new region. A
    /// repeat with the same key has no effect.
    RedeemToken {
        /// The token's id.
        id: String,
        /// SHA-256 of the secret that the joiner knows.
        secret_hash: [u8; 32],
        /// SHA-256 of the joiner's public key.
        key: [u8; 32],
        /// The member to add. The token determines its role.
        member: Member,
    },
    /// Stores the roster that another region's group reports. No effect unless it is newer than the known one.
    SetNeighbour {
        /// The region.
        region: RegionName,
        /// Its roster. An introduction (version 0) counts only while no roster of the region is known.
        roster: Roster,
    },
    /// Removes a region from the federation permanently.
    RemoveRegion {
        /// The region.
        region: RegionName,
    },
}

impl Membership {
    /// The membership after a change; `None` when the change has no effect. `own` is the group's region.
    pub(crate) fn changed(
        &self,
        own: &RegionName,
        change: MembershipChange,
        time_ms: u64,
    ) -> Result<Option<Self>, Refusal> {
        let mut next = self.clone();
        let told = match change {
            MembershipChange::Seed { members, neighbours } => next.seed(own, members, neighbours)?,
            MembershipChange::PutMember { version, member } => {
                next.roster = Some(next.roster_at(version)?.with(member)?);
                true
            }
            MembershipChange::RemoveMember { version, daemon } => {
                next.roster = Some(next.roster_at(version)?.without(daemon, time_ms)?);
                true
            }
            MembershipChange::GrantToken(token) => {
                next.grant(own, token, time_ms)?;
                false
            }
            MembershipChange::RevokeToken { id } => {
                next.tokens.remove(&id).ok_or_else(|| Refusal::Missing { what: format!("token {id}") })?;
                false
            }
            MembershipChange::RedeemToken { id, secret_hash, key, member } => {
                next.redeem(&id, secret_hash, key, member, time_ms)?
            }
            MembershipChange::SetNeighbour { region, roster } => next.set_neighbour(own, region, roster),
            MembershipChange::RemoveRegion { region } => next.remove_region(own, region)?,
        };
        if next == *self {
            return Ok(None);
        }
        next.version += u64::from(told);
        next.sound()?;
        Ok(Some(next))
    }

    fn roster_at(&self, version: u64) -> Result<&Roster, Refusal> {
        let roster = self.roster.as_ref().ok_or_else(|| Refusal::Missing { what: "the roster".to_owned() })?;
        if roster.version == version { Ok(roster) } else { Err(Refusal::Changed { current: roster.version }) }
    }

    fn seed(
        &mut self,
        own: &RegionName,
        members: Vec<Member>,
        neighbours: Vec<(RegionName, Vec<Member>)>,
    ) -> Result<bool, Refusal> {
        if self.roster.is_none() {
            self.roster = Some(Roster::new(1, members)?);
        }
        for (region, members) in neighbours {
            let introduction = Roster::new(0, members)?;
            self.set_neighbour(own, region, introduction);
        }
        Ok(true)
    }

    fn set_neighbour(&mut self, own: &RegionName, region: RegionName, roster: Roster) -> bool {
        let is_news = match self.neighbours.get(&region) {
            None => true,
            Some(known) => roster.version > known.version,
        };
        let counts = region != *own && !self.removed_regions.contains(&region) && is_news;
        if counts {
            self.neighbours.insert(region, roster);
        }
        counts
    }

    fn remove_region(&mut self, own: &RegionName, region: RegionName) -> Result<bool, Refusal> {
        if region == *own {
            return Err(Refusal::Forbidden { why: format!("a group of region {region} cannot remove its own region") });
        }
        if self.removed_regions.contains(&region) {
            return Ok(false);
        }
        self.neighbours.remove(&region).ok_or_else(|| Refusal::Missing { what: format!("region {region}") })?;
        self.tokens.retain(|_, token| token.new_region.as_ref() != Some(&region));
        self.removed_regions.insert(region);
        Ok(true)
    }

    fn grant(&mut self, own: &RegionName, token: Token, time_ms: u64) -> Result<(), Refusal> {
        self.tokens.retain(|_, held| !held.is_stale(time_ms));
        token.may_be_granted(self.tokens.len(), time_ms)?;
        if self.tokens.contains_key(&token.id) {
            return Err(Refusal::Exists { what: format!("token {}", token.id) });
        }
        if let Some(region) = &token.new_region
            && (region == own || self.neighbours.contains_key(region) || self.removed_regions.contains(region))
        {
            return Err(Refusal::Forbidden {
                why: format!("there is or was a region {region} already: give the new one another name"),
            });
        }
        self.tokens.insert(token.id.clone(), token);
        Ok(())
    }

    /// Adds the member that redeems a token. Returns false, and changes nothing, when the same key has redeemed it
    /// before.
    fn redeem(
        &mut self,
        id: &str,
        secret_hash: [u8; 32],
        key: [u8; 32],
        member: Member,
        time_ms: u64,
    ) -> Result<bool, Refusal> {
        let token = self.tokens.get_mut(id).ok_or_else(|| Refusal::Missing { what: format!("token {id}") })?;
        if !token.redeem(secret_hash, key, member.daemon, time_ms)? {
            return Ok(false);
        }
        let member = Member { role: token.role, drained: false, ..member };
        let Some(region) = token.new_region.clone() else {
            let roster = self.roster.as_ref().ok_or_else(|| Refusal::Missing { what: "the roster".to_owned() })?;
            if roster.member(member.daemon).is_some() {
                return Err(Refusal::Exists { what: format!("daemon {}", member.daemon) });
            }
            self.roster = Some(roster.with(member)?);
            return Ok(true);
        };
        if self.neighbours.contains_key(&region) || self.removed_regions.contains(&region) {
            return Err(Refusal::Exists { what: format!("region {region}") });
        }
        self.neighbours.insert(region, Roster::new(0, vec![member])?);
        Ok(true)
    }
}

/// The maximum length of a member's API address, which is a URL with a host.
const API_BYTES_MAX: usize = 512;

#[cfg(test)]
mod tests {
    use hanse_base::id::{DaemonId, RegionName};

    use super::{Member, MemberRole, Membership, MembershipChange, Roster, VERSION_MAX};
    use crate::txn::Refusal;

    fn member(number: u64, role: MemberRole) -> Member {
        Member {
            daemon: DaemonId(number),
            name: format!("d{number}"),
            role,
            drained: false,
            peers: format!("127.0.0.1:{number}").parse().unwrap(),
            api: String::new(),
        }
    }

    fn membership(version: u64, roster: u64) -> Membership {
        let members = vec![member(1, MemberRole::Voter), member(2, MemberRole::Learner)];
        let roster = Some(Roster { version: roster, members, removed: Vec::new() });
        Membership { version, roster, ..Membership::default() }
    }

    #[test]
    fn versions_that_are_none_are_refused_and_no_change_goes_beyond_the_last() {
        let region = RegionName::new("eu").unwrap();
        assert!(membership(VERSION_MAX + 1, 1).sound().is_err());
        assert!(membership(1, u64::MAX).sound().is_err());
        for (version, roster) in [(VERSION_MAX, VERSION_MAX), (VERSION_MAX, 1), (1, VERSION_MAX)] {
            let last = membership(version, roster);
            last.sound().unwrap();
            let changes = [
                MembershipChange::PutMember { version: roster, member: member(3, MemberRole::Learner) },
                MembershipChange::RemoveMember { version: roster, daemon: DaemonId(2) },
            ];
            for change in changes {
                let refused = last.changed(&region, change, 1);
                assert!(matches!(refused, Err(Refusal::Forbidden { .. })), "{refused:?}");
            }
            last.revived(member(1, MemberRole::Voter), 1).sound().unwrap();
        }
        let us = RegionName::new("us").unwrap();
        let roster = Roster { version: u64::MAX, members: vec![member(9, MemberRole::Voter)], removed: Vec::new() };
        let told = membership(1, 1).changed(&region, MembershipChange::SetNeighbour { region: us, roster }, 1);
        assert!(matches!(told, Err(Refusal::Forbidden { .. })), "{told:?}");
    }
}
