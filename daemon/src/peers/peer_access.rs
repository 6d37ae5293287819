//! Authorization of peers: classifies another daemon, and decides which stream kinds it may open.
//!
//! The mesh accepts the daemons that [`guests`] and the directory allow. [`PeerAccess`] is evaluated again for each
//! stream against the current state, so that a peer that has been removed since its link opened is not served.
//!
//! Guests let a daemon that was away learn of new members from those members themselves, and vote for them.

use hanse_base::id::DaemonId;
use hanse_raft::group::Group;
use hanse_store::state::State;
use hanse_sync::peer::{Guests, PeerId};
use hanse_sync::stream_kind::StreamKind;

use crate::config::Config;

/// The relation of another daemon to this one, according to the current state.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum PeerAccess {
    /// A member of the local region, or a removed one that is still in Raft's configuration.
    Member,
    /// A daemon of the local region that the state does not list, or not yet.
    Guest,
    /// A daemon of another region.
    Foreign,
    /// A daemon of the local region that is neither a member nor accepted as a guest.
    Stranger,
}

impl PeerAccess {
    /// Classifies an authenticated peer.
    pub(crate) fn of(peer: &PeerId, config: &Config, state: &State, group: &Group) -> Self {
        Self::told(peer, config, state, |daemon| group.names(daemon))
    }

    /// Whether the peer may open streams of this kind. A guest may use Raft, so that this daemon can catch up from it
    /// and learn that it is a member, and may query the status. Daemons of one region need nothing else from each other
    /// until then.
    pub(crate) const fn may_open(self, stream_kind: StreamKind) -> bool {
        match stream_kind {
            StreamKind::Raft | StreamKind::RaftUpload => matches!(self, Self::Member | Self::Guest),
            StreamKind::Forward | StreamKind::Tree | StreamKind::Names => matches!(self, Self::Member | Self::Foreign),
            StreamKind::Status => matches!(self, Self::Member | Self::Guest | Self::Foreign),
        }
    }

    fn told(peer: &PeerId, config: &Config, state: &State, is_in_raft: impl Fn(DaemonId) -> bool) -> Self {
        let daemon = peer.daemon;
        if peer.region != config.region {
            return Self::Foreign;
        }
        let is_member = match state.membership().roster() {
            Some(roster) if roster.removed.iter().any(|removed| removed.daemon == daemon) => is_in_raft(daemon),
            Some(roster) => roster.member(daemon).is_some(),
            None => config.members_of(&config.region).any(|member| member.daemon == daemon),
        };
        if is_member {
            // Fast path for nearly every stream: skips building the set of guests.
            return Self::Member;
        }
        match guests(state) {
            Guests::AllBut(removed) if !removed.contains(&daemon) => Self::Guest,
            Guests::AllBut(_) | Guests::Nobody => Self::Stranger,
        }
    }
}

/// The daemons that this daemon accepts although its state does not list them.
///
/// A daemon that was down or has just joined has an old roster. The current leader may be in no roster that it has
/// seen, and must still be able to reach it. Daemons that the roster lists as removed are refused. The roster forgets
/// the oldest after [`hanse_store::roster::REMOVED_MAX`] removals. That outlasts a certificate of one day, but not one
/// of a year, nor a daemon that keeps running and renews its own. Such a daemon is accepted again as a guest, and Raft
/// lets it change nothing.
///
/// A daemon of a group that this one has replaced is also a guest. Its Raft messages belong to another lineage and are
/// ignored ([`crate::replica::lineage`]), but it learns that it has been replaced.
pub(crate) fn guests(state: &State) -> Guests {
    let roster = state.membership().roster();
    Guests::AllBut(roster.iter().flat_map(|roster| &roster.removed).map(|removed| removed.daemon).collect())
}

#[cfg(test)]
mod tests {
    use hanse_base::id::{DaemonId, RegionName, Revision};
    use hanse_store::home::Home;
    use hanse_store::roster::{Member, MemberRole, MembershipChange};
    use hanse_store::state::State;
    use hanse_store::txn::{Operation, Outcome};
    use hanse_sync::peer::{Guests, PeerId};
    use hanse_sync::stream_kind::StreamKind;

    use super::{PeerAccess, guests};
    use crate::config::Config;
    use crate::testing::{config, group, txn};

    fn changed(home: &hanse_store::memory::MemoryHome, change: MembershipChange) {
        assert!(matches!(home.apply(&[txn(Operation::Membership(change))])[..], [Outcome::Done { .. }]));
    }

    /// A member of `eu`.
    fn member(number: u64) -> Member {
        Member {
            daemon: DaemonId(number),
            name: format!("eu-{number}"),
            role: MemberRole::Voter,
            drained: false,
            peers: format!("127.0.0.1:{}", 7000 + number).parse().unwrap(),
            api: String::new(),
        }
    }

    /// Classifies daemons of `eu` from the view of a daemon of `eu` with this state, whose Raft configuration lists 5
    /// and 7.
    fn standings(config: &Config, state: &State, daemons: &[u64]) -> Vec<PeerAccess> {
        let access = |number: &u64| {
            let peer = PeerId { daemon: DaemonId(*number), region: config.region.clone() };
            PeerAccess::told(&peer, config, state, |daemon| [5, 7].contains(&daemon.0))
        };
        daemons.iter().map(access).collect()
    }

    #[test]
    fn a_guest_may_speak_raft_and_look_at_the_status_and_a_stranger_nothing() {
        let open = |access: PeerAccess| -> Vec<StreamKind> {
            let stream_kinds = [
                StreamKind::Raft,
                StreamKind::RaftUpload,
                StreamKind::Forward,
                StreamKind::Tree,
                StreamKind::Names,
                StreamKind::Status,
            ];
            stream_kinds.into_iter().filter(|stream_kind| access.may_open(*stream_kind)).collect()
        };
        assert_eq!(open(PeerAccess::Member).len(), 6);
        assert_eq!(
            open(PeerAccess::Foreign),
            [StreamKind::Forward, StreamKind::Tree, StreamKind::Names, StreamKind::Status]
        );
        assert_eq!(open(PeerAccess::Guest), [StreamKind::Raft, StreamKind::RaftUpload, StreamKind::Status]);
        assert_eq!(open(PeerAccess::Stranger), []);
    }

    #[test]
    fn who_is_not_named_is_a_guest_and_who_was_removed_is_a_stranger_once_raft_lets_go_of_it() {
        let (config, eu) = (config(), group("eu"));
        let foreign = PeerId { daemon: DaemonId(8), region: RegionName::new("us").unwrap() };
        assert_eq!(PeerAccess::told(&foreign, &config, &eu.read_local(), |_| true), PeerAccess::Foreign);
        // Before there is a roster, the file says who is a member.
        assert_eq!(standings(&config, &eu.read_local(), &[7, 5]), [PeerAccess::Member, PeerAccess::Guest]);
        let members = [4, 5, 6, 7].map(member).to_vec();
        changed(&eu, MembershipChange::Seed { members, neighbours: vec![] });
        changed(&eu, MembershipChange::RemoveMember { version: 1, daemon: DaemonId(5) });
        changed(&eu, MembershipChange::RemoveMember { version: 2, daemon: DaemonId(6) });
        let expected = [PeerAccess::Member, PeerAccess::Member, PeerAccess::Stranger, PeerAccess::Guest];
        assert_eq!(standings(&config, &eu.read_local(), &[4, 5, 6, 9]), expected);
        assert_eq!(guests(&eu.read_local()), Guests::AllBut([5, 6].map(DaemonId).into()));
    }

    #[test]
    fn who_belonged_to_a_region_before_it_was_restored_is_a_guest_of_it() {
        let (config, eu) = (config(), group("eu"));
        changed(&eu, MembershipChange::Seed { members: [5, 6, 7].map(member).to_vec(), neighbours: vec![] });
        changed(&eu, MembershipChange::RemoveMember { version: 1, daemon: DaemonId(6) });
        let mut restored = (*eu.read_local()).clone();
        restored.revive(1_000, Revision(0), member(7));
        // 9 may have joined after the backup.
        let expected = [PeerAccess::Guest, PeerAccess::Stranger, PeerAccess::Member, PeerAccess::Guest];
        assert_eq!(standings(&config, &restored, &[5, 6, 7, 9]), expected);
    }
}
