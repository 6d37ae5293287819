//! The publications of a logical cluster that moves. A *stay* is its time at one home, and has an epoch.
//!
//! 1. A group publishes only what it serves. So the copies of a former home keep the last state of that stay.
//! 2. A home publishes an arrival as a whole. The mirror then stores a *mark* with the epoch in that copy.
//! 3. Readers use the latest stay that is whole here: at home, in a parcel, or in a marked copy. The first stay needs
//!    no mark.
//! 4. An earlier stay is deleted only then. A source keeps its parcel for that long, too.
//!
//! The age and the lag that count are always those of the home's copy, because only the home can revoke.

use std::sync::Arc;
use std::time::Duration;

use hanse_base::id::{ClusterId, Epoch, GroupId, Revision};
use hanse_store::event_kind::EventKind;
use hanse_store::history::Event;
use hanse_store::home::{Home, HomeError};
use hanse_store::key::Key;
use hanse_store::record;
use hanse_store::state::State;
use hanse_store::transit::{Phase, Transit};
use hanse_store::txn::Operation;
use tokio::time::Instant;

use crate::copy;
use hanse_api_kinds::logical_cluster::{self, LOGICAL_CLUSTERS};

const STAYS: &str = "stays";
const FIRST: Epoch = Epoch(1);
/// The longest wait for a logical cluster that is about to arrive.
const OPEN_WAIT: Duration = Duration::from_secs(1);

/// The stay whose publications this group uses.
#[derive(Debug, Clone, Copy)]
pub struct Stay<'a> {
    /// The group whose copy has them; `None` if they are the logical cluster's own objects.
    pub copy: Option<&'a GroupId>,
    /// Whether it is the stay at the present home. An earlier one may lack a revocation.
    pub is_current: bool,
    /// Whether this group has no whole stay, and at most a part of the present one.
    pub(crate) is_partial: bool,
    epoch: Epoch,
}

impl<'a> Stay<'a> {
    /// Finds the latest whole stay. A logical cluster without a known home counts as local.
    pub fn of(state: &'a State, cluster: &ClusterId) -> Self {
        let is_other = |group: &&GroupId| *group != state.group();
        let current = |copy, epoch| Self { copy, is_current: true, is_partial: false, epoch };
        if let Some(own) = state.cluster(cluster) {
            return current(None, own.epoch);
        }
        let home = state.home_of(cluster);
        let (Some(home), Some(node), Some(custody)) = (home, state.tree().get(cluster), state.custody(cluster)) else {
            return current(home.filter(is_other), state.epoch(cluster));
        };
        let due = Epoch(node.row.epoch.0.saturating_add(u64::from(*home != node.owner)));
        let copy = Some(home).filter(is_other);
        // Lost content has no arrival to wait for.
        if copy.is_some() && mark(state, home, cluster).unwrap_or(FIRST) >= due || state.is_content_lost(cluster) {
            return current(copy, due);
        }
        let earlier = |copy, epoch| Self { copy, is_current: false, is_partial: false, epoch };
        let homes = || custody.former.iter().chain(&custody.previous).chain([&node.owner, home]).filter(is_other);
        let marked = homes().filter_map(|group| Some((mark(state, group, cluster)?, group)));
        let marked = marked.filter(|(epoch, _)| *epoch <= due).max();
        let parcel = state.transit(cluster).filter(|transit| matches!(transit.phase, Phase::Left | Phase::Received));
        match (marked, parcel) {
            (marked, Some(parcel)) if marked.is_none_or(|(epoch, _)| epoch <= parcel.epoch) => {
                earlier(None, parcel.epoch)
            }
            (Some((epoch, group)), _) => earlier(Some(group), epoch),
            (None, _) => {
                let first = homes().find(|group| has_any(state, group, cluster)).or_else(|| homes().next_back());
                Self { is_partial: first == Some(home), ..earlier(first, FIRST) }
            }
        }
    }
}

/// The other group that decides about a logical cluster: its home, or the home before while it is on its way here.
pub fn authority<'a>(state: &'a State, cluster: &ClusterId) -> Option<&'a GroupId> {
    state.home_of(cluster).filter(|home| *home != state.group()).or_else(|| Stay::of(state, cluster).copy)
}

/// The keys that are written when this group begins to use another stay of a logical cluster.
pub fn witnesses(state: &State, cluster: &ClusterId) -> Vec<Key> {
    let marks = state.others().filter_map(|group| mark_key(group, cluster));
    marks.chain(state.workspace_key(cluster).cloned()).chain(logical_cluster::key(cluster)).collect()
}

/// Whether the group's own objects of a logical cluster are the only whole publications that it has of it.
pub fn needs_parcel(state: &State, cluster: &ClusterId) -> bool {
    let stay = Stay::of(state, cluster);
    stay.copy.is_none() && !stay.is_current
}

/// A linearizable read that waits a moment for a logical cluster on its way to this group.
///
/// # Errors
/// The group is unavailable.
pub async fn opened(home: &dyn Home, cluster: &ClusterId) -> Result<Arc<State>, HomeError> {
    let is_arriving = |transit: Transit| matches!(transit.phase, Phase::Receiving { .. } | Phase::Received);
    let mut state = home.read_linearizable().await?;
    let end = Instant::now() + OPEN_WAIT;
    while is_away(&state, cluster) && state.transit(cluster).is_some_and(is_arriving) && Instant::now() < end {
        let left = end.saturating_duration_since(Instant::now());
        let Ok(next) = home.read_from(state.revision().next(), left).await else { break };
        state = next;
    }
    Ok(state)
}

/// Whether a logical cluster exists, and this group does not serve it.
pub(crate) fn is_away(state: &State, cluster: &ClusterId) -> bool {
    state.cluster(cluster).is_none()
        && state.home_of(cluster).is_some_and(|home| home != state.group() || state.custody(cluster).is_some())
}

/// Whether a list of this group's publications that began at `since` may lack a part of the logical cluster.
pub(crate) fn is_unsettled(state: &State, cluster: &ClusterId, since: Revision) -> bool {
    let is_new = |arrived: Revision| since < arrived && arrived <= state.revision();
    is_away(state, cluster)
        || state.cluster(cluster).and(state.custody(cluster)).is_some_and(|custody| is_new(custody.arrived))
}

/// The epoch of a logical cluster that is at home here, unless this is its first stay.
pub(crate) fn later_stay(state: &State, cluster: ClusterId) -> Option<(ClusterId, Epoch)> {
    let epoch = state.cluster(&cluster)?.epoch;
    (epoch > FIRST).then_some((cluster, epoch))
}

/// The logical cluster whose arrival an event tells, with its epoch.
pub(crate) fn arrival(state: &State, event: &Event) -> Option<(ClusterId, Epoch)> {
    let opens = event.kind == EventKind::Added && event.key.resource() == LOGICAL_CLUSTERS;
    opens.then(|| later_stay(state, event.key.cluster())).flatten()
}

/// Whether this group has seen any move.
pub(crate) fn has_seen_moves(state: &State) -> bool {
    [copy::stored_as(STAYS), Transit::scope().resource].iter().any(|kind| state.newest_change(kind) > Revision(0))
}

/// The keys of the obsolete stays in a group's copy. Visits only the workspaces that have moved.
pub(crate) fn obsolete_keys(state: &State, group: &GroupId) -> Vec<Key> {
    let place = copy::place(group);
    let mut keys = Vec::new();
    for cluster in state.moved() {
        if has_any(state, group, cluster) && is_obsolete(state, group, cluster) {
            keys.extend(state.namespace_content(&place, cluster.as_str(), None).cloned());
        }
    }
    keys
}

/// Whether a later stay has replaced the one in a group's copy, or the logical cluster was deleted after a move.
fn is_obsolete(state: &State, group: &GroupId, cluster: &ClusterId) -> bool {
    let Some(node) = state.tree().get(cluster).filter(|node| node.row.epoch > FIRST) else { return false };
    let (held, used) = (mark(state, group, cluster).unwrap_or(FIRST), Stay::of(state, cluster));
    if node.row.deleted { held <= node.row.epoch } else { used.copy != Some(group) && held < used.epoch }
}

/// The epoch of the stay that a group's copy has as a whole, unless that is the first.
pub(crate) fn mark(state: &State, group: &GroupId, cluster: &ClusterId) -> Option<Epoch> {
    record::decode(state.get(&mark_key(group, cluster)?)?)
}

pub(crate) fn mark_key(group: &GroupId, cluster: &ClusterId) -> Option<Key> {
    copy::key(group, STAYS, cluster, "stay")
}

pub(crate) fn put_mark(group: &GroupId, cluster: &ClusterId, epoch: Epoch) -> Option<Operation> {
    Some(record::put(&mark_key(group, cluster)?, &epoch))
}

pub(crate) fn is_mark(key: &Key) -> bool {
    copy::original(key).0 == STAYS
}

fn has_any(state: &State, group: &GroupId, cluster: &ClusterId) -> bool {
    let place = copy::place(group);
    let mut keys = state.namespace_content(&place, cluster.as_str(), None);
    keys.next().is_some()
}
