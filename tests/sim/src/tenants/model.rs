//! A model of the objects that must exist and of the users' read access, derived only from requests and their
//! responses.
//!
//! A request whose outcome is unknown may take effect at any later time. The model then allows both outcomes
//! permanently.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// The id of a logical cluster.
pub type Id = String;

/// All workspaces whose creation was acknowledged.
#[derive(Debug, Clone, Default)]
pub struct Model {
    /// By id.
    pub workspaces: BTreeMap<Id, Workspace>,
    /// The regions that are lost for good, and since when.
    pub lost_regions: BTreeMap<usize, Duration>,
    /// The FederationUsers whose creation was acknowledged, oldest first.
    pub people: Vec<Person>,
    /// The requests of `hanse revoke --all`, oldest first.
    pub revoked_names: Vec<RevokedName>,
    /// What has become of the objects of `root`.
    pub root: Root,
    /// Every living region knows all changes that were acknowledged up to this time.
    pub shared_until: Duration,
    /// The time of the last restore, takeover or loss, until the regions have had the time to compare themselves.
    pub unsettled_since: Option<Duration>,
    /// The regions that have lost their states since then. Their trees may still be old.
    pub struck: BTreeSet<usize>,
}

/// The objects of `root`.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Root {
    /// Its region has never begun empty.
    #[default]
    Intact,
    /// Its region has begun empty, and no request has tried to restore it.
    Lost,
    /// A request may have restored it, or accepted the loss.
    Unsure,
    /// A request has done so, at this time.
    Restored(Duration),
}

/// One request of `hanse revoke --all`.
#[derive(Debug, Clone)]
pub struct RevokedName {
    /// Its subject.
    pub user: &'static str,
    /// The time when it was sent.
    pub begun: Duration,
    /// The time when it has ended.
    pub ended: Duration,
    /// Whether every region has done its part, by right clocks. Otherwise it may also end later grants.
    pub is_complete: bool,
    /// Whether its record has the right time, and cannot have been lost with a region's state.
    pub is_recorded: bool,
}

/// One FederationUser.
#[derive(Debug, Clone)]
pub struct Person {
    /// Its name, which a later one may have, too.
    pub name: String,
    /// Its token.
    pub token: String,
    /// Its uid.
    pub uid: String,
    /// The time when its creation was acknowledged.
    pub added: Duration,
    /// Whether a removal of unknown outcome has named it, or a restore may have lost it.
    pub is_unsure: bool,
    /// The time since which the home of `root` lacks it, while the other regions had it. It can be taken back.
    pub lost: Option<Duration>,
    /// Its first acknowledged removal.
    pub removal: Option<Removal>,
}

/// The removal of a FederationUser.
#[derive(Debug, Clone)]
pub struct Removal {
    /// The time when it was acknowledged.
    pub at: Duration,
    /// The regions that certainly have its record. Without any, the user may be back.
    pub holders: BTreeSet<usize>,
}

impl Person {
    /// Whether its token must count.
    #[must_use]
    pub fn is_welcome(&self) -> bool {
        !self.is_unsure && self.removal.is_none() && self.lost.is_none()
    }

    /// Whether its token must not count, and `hanse user restore` must take it back.
    #[must_use]
    pub fn is_lost(&self) -> bool {
        !self.is_unsure && self.removal.is_none() && self.lost.is_some()
    }
}

/// One workspace.
#[derive(Debug, Clone, Default)]
pub struct Workspace {
    /// Its home.
    pub region: usize,
    /// Whether it may move to another region: it has no selector, and has not moved. So a late request moves nothing.
    pub may_move: bool,
    /// Its position in the order of creation. It moves only under older workspaces, so that no two moves close a cycle.
    pub rank: usize,
    /// Its parent after the last acknowledged creation or move.
    pub parent: Id,
    /// Its name in that parent.
    pub name: String,
    /// Whether the regions have agreed on that place, and no request has named the workspace since. It must then keep
    /// the place, whatever is restored.
    pub holds_place: bool,
    /// All parents that it has ever had, or may have had.
    pub former_parents: BTreeSet<Id>,
    /// Possible parents from moves of unknown outcome.
    pub unsure_parents: BTreeSet<Id>,
    /// Whether a deletion request named it, or one of its ancestors at that time.
    pub is_ordered: bool,
    /// Whether that deletion may also take later descendants: its time is unknown, or its region uses an older format.
    pub order_is_open: bool,
    /// Whether its region was restored from a backup that is older than it.
    pub is_lost: bool,
    /// Whether it was restored under its own id. A stale replica then has its tombstone.
    pub is_revived: bool,
    /// Whether its home has had its tombstone, and has not lost its state since.
    pub was_buried: bool,
    /// Whether its home has forgotten that tombstone.
    pub is_forgotten: bool,
    /// Whether it was restored as a drill or from one, or has begun below one.
    pub is_drill: bool,
    /// Whether it has an export that claims Secrets.
    pub provides: bool,
    /// Its Secrets.
    pub secrets: BTreeSet<String>,
    /// The providers that were chosen for it, by a binding or by its type.
    pub chosen: BTreeSet<Id>,
    /// Its ClusterRoleBindings, by name.
    pub grants: BTreeMap<String, Grant>,
    /// The time since which it is inactive.
    pub inactive_since: Option<Duration>,
    /// Whether a request that makes it active or inactive has an unknown outcome.
    pub activity_is_unsure: bool,
    /// Whether it is active in the state that its region has begun from, which has yet to be compared.
    pub awaits_deactivation: bool,
}

/// One ClusterRoleBinding to `cluster-admin`.
#[derive(Debug, Clone)]
pub struct Grant {
    /// Its subject.
    pub user: &'static str,
    /// Whether its creation was acknowledged. Otherwise it may take effect after any revocation.
    pub is_sure: bool,
    /// The time when its revocation was acknowledged.
    pub revoked: Option<Duration>,
    /// Whether a revocation was ever requested, or the workspace has been without the grant. Otherwise it must exist.
    pub may_be_gone: bool,
    /// Whether the state that its region has begun from has it, and has yet to be compared.
    pub awaits_revocation: bool,
}

impl Grant {
    /// A grant that nobody has revoked.
    #[must_use]
    pub const fn new(user: &'static str, is_sure: bool) -> Self {
        Self { user, is_sure, revoked: None, may_be_gone: !is_sure, awaits_revocation: false }
    }
}

impl Workspace {
    /// Returns the time since which it has certainly been inactive.
    #[must_use]
    pub fn surely_inactive_since(&self) -> Option<Duration> {
        self.inactive_since.filter(|_| !self.activity_is_unsure && !self.awaits_deactivation)
    }

    /// Brings back the grants of a backup, and revokes those that it lacks. A revocation up to `shared_until` holds.
    fn restore_grants(&mut self, saved: Option<&Self>, now: Duration, shared_until: Duration) {
        for (name, grant) in &mut self.grants {
            let old = saved.and_then(|saved| saved.grants.get(name)).filter(|old| old.revoked.is_none());
            grant.may_be_gone |= old.is_none_or(|old| old.may_be_gone);
            grant.awaits_revocation = old.is_some() && grant.revoked.is_some_and(|at| at < shared_until);
            grant.revoked = match old {
                Some(_) => grant.awaits_revocation.then_some(now),
                None => grant.revoked.or(Some(now)),
            };
        }
    }

    /// The same workspace, where no other region's knowledge can be relied on.
    #[must_use]
    pub fn without_witnesses(&self) -> Self {
        let mut alone = Self { holds_place: false, awaits_deactivation: false, ..self.clone() };
        alone.inactive_since = self.inactive_since.filter(|_| !self.awaits_deactivation);
        for grant in alone.grants.values_mut().filter(|grant| grant.awaits_revocation) {
            (grant.revoked, grant.awaits_revocation) = (None, false);
        }
        alone
    }

    fn parents(&self) -> impl Iterator<Item = &Id> {
        std::iter::once(&self.parent).chain(&self.unsure_parents)
    }
}

impl Model {
    /// The workspaces that must exist with their Secrets.
    pub fn whole(&self) -> impl Iterator<Item = (&Id, &Workspace)> {
        let is_whole =
            |one: &Workspace| !one.is_ordered && !one.is_lost && !self.lost_regions.contains_key(&one.region);
        self.workspaces.iter().filter(move |(_, one)| is_whole(one))
    }

    /// Whether a workspace is known, and a drill.
    #[must_use]
    pub fn is_drill(&self, id: &str) -> bool {
        self.workspaces.get(id).is_some_and(|one| one.is_drill)
    }

    /// The path of a workspace, while it has one.
    #[must_use]
    pub fn path(&self, id: &str) -> Option<String> {
        let Some(one) = self.workspaces.get(id) else { return (id == "root").then(|| id.to_owned()) };
        Some(format!("{}:{}", self.path(&one.parent)?, one.name)).filter(|_| !one.is_ordered)
    }

    /// Records that the deletion of a workspace was requested, or may have been.
    pub fn order(&mut self, id: &str, is_open: bool) {
        let mut named = BTreeSet::from([id.to_owned()]);
        while let Some((child, _)) = self
            .workspaces
            .iter()
            .find(|(child, one)| !named.contains(*child) && one.parents().any(|parent| named.contains(parent)))
        {
            named.insert(child.clone());
        }
        for (_, one) in self.workspaces.iter_mut().filter(|(id, _)| named.contains(*id)) {
            (one.is_ordered, one.order_is_open) = (true, one.order_is_open || is_open);
        }
    }

    /// Whether the other regions would give their copies of `root` to a new lineage. They give none while it is lost.
    #[must_use]
    pub fn has_witnesses_of_root(&self) -> bool {
        match self.root {
            Root::Intact => true,
            Root::Lost | Root::Unsure => false,
            Root::Restored(at) => at < self.shared_until,
        }
    }

    /// Extends the open deletions to their new descendants.
    pub fn extend_open_orders(&mut self) {
        let open = self.workspaces.iter().filter(|(_, one)| one.order_is_open).map(|(id, _)| id.clone());
        open.collect::<Vec<_>>().iter().for_each(|id| self.order(id, true));
    }

    /// Records the restore of a deleted workspace under its own id, at a parent and name. Unless that is sure, the
    /// workspace may exist or not from now on.
    pub fn revive(&mut self, id: &str, saved: &Workspace, place: (Id, String), now: Duration, is_sure: bool) {
        let Some(one) = self.workspaces.get_mut(id) else { return };
        one.restore_grants(Some(saved), now, Duration::ZERO);
        (one.parent, one.name) = place;
        one.former_parents.insert(one.parent.clone());
        one.unsure_parents.clear();
        (one.holds_place, one.awaits_deactivation) = (false, false);
        (one.was_buried, one.is_forgotten) = (false, false);
        (one.secrets, one.provides) = (saved.secrets.clone(), saved.provides);
        one.inactive_since = saved.inactive_since.map(|_| now);
        (one.is_ordered, one.order_is_open, one.is_lost, one.is_revived) = (!is_sure, !is_sure, false, true);
        self.extend_open_orders();
    }

    /// Records that the regions have had the time to learn of all changes up to `until`.
    pub fn share(&mut self, until: Duration) {
        if self.unsettled_since.is_some_and(|since| since >= until) {
            return;
        }
        self.shared_until = until;
        if self.unsettled_since.take().is_some() {
            self.struck.clear();
            for one in self.workspaces.values_mut() {
                one.awaits_deactivation = false;
                one.grants.values_mut().for_each(|grant| grant.awaits_revocation = false);
            }
        }
    }

    /// The same model, where no region's knowledge of another can be relied on.
    #[must_use]
    pub fn without_witnesses(&self) -> Self {
        let workspaces = self.workspaces.iter().map(|(id, one)| (id.clone(), one.without_witnesses())).collect();
        Self { workspaces, shared_until: Duration::ZERO, ..self.clone() }
    }

    /// Records that a region's state is lost. If the last such loss has not been compared yet, the two regions may
    /// have been the only witnesses of each other.
    pub fn strike(&mut self, now: Duration) {
        for revoked in &mut self.revoked_names {
            revoked.is_recorded &= self.unsettled_since.is_none() && revoked.ended < self.shared_until;
        }
        if self.unsettled_since.is_some() {
            *self = self.without_witnesses();
        }
        self.unsettled_since = Some(now);
    }

    /// Records that a region continues from the state that it had when the model was `then`. Changes only what
    /// `docs/operate/review.md` documents: what the other regions know of refusals and places stays.
    pub fn restore(&mut self, region: usize, then: &Self, now: Duration) {
        if region == 0 {
            self.root = then.root;
        }
        for (id, one) in self.workspaces.iter_mut().filter(|(_, one)| one.region == region) {
            // The copies of a deleted workspace are gone, and the journal promises nothing beside full copies.
            let shared_until = if one.is_ordered { Duration::ZERO } else { self.shared_until };
            let before = then.workspaces.get(id).filter(|before| !before.is_lost);
            one.restore_grants(before, now, shared_until);
            (one.was_buried, one.is_forgotten) = (false, false);
            // Its row comes from the backup or from some region's copy, so any former parent is possible.
            if before.is_none_or(|before| before.parent != one.parent) || !one.holds_place {
                one.unsure_parents.extend(one.former_parents.iter().cloned());
            }
            let Some(before) = before else {
                (one.is_lost, one.provides, one.inactive_since) = (true, false, None);
                continue;
            };

            (one.secrets, one.provides, one.is_lost) = (before.secrets.clone(), before.provides, false);
            let stays_inactive = one.inactive_since.is_some_and(|since| since < shared_until);
            one.awaits_deactivation = stays_inactive && before.inactive_since.is_none();
            one.inactive_since = (stays_inactive || before.inactive_since.is_some()).then_some(now);
        }
        self.extend_open_orders();
    }
}
