//! The storage layout and the age of a group's copy of another group's publications.
//!
//! The copy of `<resource>` in `<cluster>` of `<group>` is stored under the resource `published/<resource>`, which no
//! URL can name, in the logical cluster `system:published:<group>` and the namespace `<cluster>`. An object that was
//! omitted for lack of space has a marker there instead, under the resource `published/left-out`.
//!
//! The entries of each cache get a resource of their own, so that they form one scope, with their own names.

use std::time::Duration;

use hanse_base::id::{ClusterId, GroupId, Revision};
use hanse_store::growth::COPY_PREFIX;
use hanse_store::key::{Key, Scope};
use hanse_store::record;
use hanse_store::state::State;
use serde::Deserialize;

use crate::excerpt::{self, CACHE_ENTRIES, CACHE_HEADERS, CACHE_SLICES, CONVERSIONS, DECIDING, JOURNAL, SCHEMAS};
use crate::stay::Stay;
use hanse_api_kinds::binding::hashed;

const CURSORS: &str = "published/cursors";
const LEFT_OUT: &str = "left-out";
const OF_CACHES: [&str; 3] = [CACHE_ENTRIES, CACHE_HEADERS, CACHE_SLICES];
const WITHOUT_GRANTS: [&str; 5] = [SCHEMAS, CONVERSIONS, CACHE_ENTRIES, CACHE_HEADERS, CACHE_SLICES];

/// The progress of a copy.
#[derive(Debug, Clone, Deserialize)]
pub(crate) struct Cursor {
    /// A revision of the publishing group.
    pub(crate) revision: Revision,
    /// When the copy was last known to be complete, by the wall clock of this group's leader.
    pub(crate) confirmed_ms: u64,
    /// The resources that the writer has copied. A daemon version with a different list relists.
    pub(crate) resources: Vec<String>,
}

/// The time since the copy was last confirmed; `None` if there is no complete copy. A clock that was set back makes a
/// copy look fresh only while it shows about the time of that confirmation.
#[must_use]
pub fn age(state: &State, group: &GroupId, now_ms: u64) -> Option<Duration> {
    Some(Duration::from_millis(now_ms.abs_diff(confirmed_ms(state, group)?)))
}

/// When the group last confirmed the copy, in milliseconds since 1970.
#[must_use]
pub fn confirmed_ms(state: &State, group: &GroupId) -> Option<u64> {
    cursor(state, group).map(|cursor| cursor.confirmed_ms)
}

/// Whether a list of the group's publications was ever completed here.
#[must_use]
pub fn exists(state: &State, group: &GroupId) -> bool {
    state.get(&cursor_key(group)).is_some()
}

/// The group's revision up to which the copy has all its changes.
#[must_use]
pub fn revision(state: &State, group: &GroupId) -> Option<Revision> {
    cursor(state, group).map(|cursor| cursor.revision)
}

/// The groups of which a copy exists.
#[must_use]
pub fn groups(state: &State) -> Vec<GroupId> {
    let all = Scope { resource: CURSORS.to_owned(), cluster: None, namespace: None };
    state.list(&all, None).filter_map(|(key, _)| GroupId::new(key.name()).ok()).collect()
}

/// The copy of a group's journal of revocations.
#[must_use]
pub fn journal(group: &GroupId) -> Scope {
    scope(group, JOURNAL, Some(&record::cluster()))
}

/// Whether no entry of a group's journal was omitted for lack of space.
#[must_use]
pub fn has_whole_journal(state: &State, group: &GroupId) -> bool {
    left_out_of(state, group, &record::cluster()) == 0 && state.get(&overflow_key(group)).is_none()
}

/// The removed regions of whose copy more is left than the journal.
#[must_use]
pub fn of_removed_regions(state: &State) -> Vec<GroupId> {
    let removed = state.membership().removed_regions().iter().filter_map(|region| GroupId::new(region.as_str()).ok());
    removed.filter(|group| state.usage(&place(group)).objects > state.count(&journal(group))).collect()
}

/// Whether the copy lacks an object that the group still publishes.
pub(crate) fn lacks_objects(state: &State, group: &GroupId) -> bool {
    let has_left = |cluster: ClusterId| state.custody(&cluster).is_some() && state.home_of(&cluster) != Some(group);
    let marks = scope(group, LEFT_OUT, None);
    state.list(&marks, None).any(|(key, _)| !ClusterId::new(key.namespace()).is_ok_and(has_left))
}

/// The number of objects omitted from the copy for lack of space. Many of one logical cluster count as a few.
#[must_use]
pub fn left_out(state: &State, group: &GroupId) -> u64 {
    state.count(&scope(group, LEFT_OUT, None))
}

/// The number of markers of one logical cluster.
pub fn left_out_of(state: &State, group: &GroupId, cluster: &ClusterId) -> u64 {
    state.count(&scope(group, LEFT_OUT, Some(cluster)))
}

/// The logical cluster of one of the omitted objects.
#[must_use]
pub fn first_left_out(state: &State, group: &GroupId) -> Option<ClusterId> {
    let marks = scope(group, LEFT_OUT, None);
    let mut clusters = state.list(&marks, None).filter_map(|(key, _)| ClusterId::new(key.namespace()).ok());
    clusters.find(|cluster| *cluster != place(group))
}

/// Whether the copy of a logical cluster has every object that affects authorization. Any missing one could be a
/// revocation.
pub fn is_whole(state: &State, cluster: &ClusterId) -> bool {
    let stay = Stay::of(state, cluster);
    let Some(group) = stay.copy else { return true };
    if stay.is_partial {
        return false;
    }
    let marks = scope(group, LEFT_OUT, Some(cluster));
    let grants_nothing = |key: &Key| WITHOUT_GRANTS.iter().any(|resource| key.name().starts_with(resource));
    left_out(state, group) == 0
        || state.get(&overflow_key(group)).is_none() && state.list(&marks, None).all(|(key, _)| grants_nothing(key))
}

/// The key of an omitted object's marker. With an empty name it represents any number of objects.
pub(crate) fn mark_key(group: &GroupId, resource: &str, cluster: &ClusterId, name: &str) -> Option<Key> {
    key(group, LEFT_OUT, cluster, &format!("{resource}/{}", hashed(name)))
}

/// The key of the overflow marker, which represents omitted objects of any logical cluster.
pub(crate) fn overflow_key(group: &GroupId) -> Key {
    key(group, LEFT_OUT, &place(group), "any").expect("the name of a group is a segment")
}

pub(crate) fn cursor(state: &State, group: &GroupId) -> Option<Cursor> {
    serde_json::from_slice(&state.get(&cursor_key(group))?.bytes()).ok()
}

/// The key of the copy's cursor. Every commit of the mirror demands that the cursor is unchanged.
///
/// # Panics
/// Never: the name of a group is a segment.
pub fn cursor_key(group: &GroupId) -> Key {
    Key::new(CURSORS, &place(group), "", group.as_str()).expect("the name of a group is a segment")
}

/// The logical cluster that holds the copy.
pub(crate) fn place(group: &GroupId) -> ClusterId {
    ClusterId::new(&format!("system:published:{group}")).expect("the name of a group is a segment")
}

/// The copies of a resource, of one logical cluster or of all.
pub fn scope(group: &GroupId, resource: &str, cluster: Option<&ClusterId>) -> Scope {
    Scope { resource: stored_as(resource), cluster: Some(place(group)), namespace: cluster.map(ToString::to_string) }
}

/// The key of one object's copy.
pub fn key(group: &GroupId, resource: &str, cluster: &ClusterId, name: &str) -> Option<Key> {
    if resource == CACHE_ENTRIES {
        let (cache, name) = name.split_once('/')?;
        return entries(group, cluster, cache).key(name);
    }
    Key::new(&stored_as(resource), &place(group), cluster.as_str(), name).ok()
}

fn entries(group: &GroupId, cluster: &ClusterId, cache: &str) -> Scope {
    scope(group, &format!("{CACHE_ENTRIES}/{cache}"), Some(cluster))
}

/// The revision of the copy's last change that affects authorization.
pub fn last_change(state: &State, group: &GroupId) -> Revision {
    let place = place(group);
    DECIDING.iter().map(|resource| state.last_change(&place, &stored_as(resource))).max().unwrap_or_default()
}

/// The storage name under which copies of `resource` are stored.
pub fn stored_as(resource: &str) -> String {
    format!("{COPY_PREFIX}{resource}")
}

/// The local source of one logical cluster's publications: its own objects, or their copies.
#[derive(Debug, Clone)]
pub struct Origin {
    /// The logical cluster that publishes the objects.
    pub cluster: ClusterId,
    /// The group whose copy has them: its home, or during a move a former one. `None` for its own objects.
    pub elsewhere: Option<GroupId>,
}

impl Origin {
    /// Determines the source: see [`Stay::of`]. A logical cluster without a known home counts as local.
    pub fn of(state: &State, cluster: &ClusterId) -> Self {
        Self { cluster: cluster.clone(), elsewhere: Stay::of(state, cluster).copy.cloned() }
    }

    /// The local scope that holds the logical cluster's published objects of `resource`.
    pub fn scope(&self, resource: &str) -> Scope {
        match &self.elsewhere {
            Some(group) => scope(group, resource, Some(&self.cluster)),
            None => excerpt::scope(resource, Some(&self.cluster)),
        }
    }

    /// The local scope that holds the entries of one of the logical cluster's caches.
    pub fn entries(&self, cache: &str) -> Scope {
        match &self.elsewhere {
            Some(group) => entries(group, &self.cluster, cache),
            None => Scope { namespace: Some(cache.to_owned()), ..self.scope(CACHE_ENTRIES) },
        }
    }

    /// Whether a part of the logical cluster's caches may have been omitted for lack of space.
    pub fn lacks_caches(&self, state: &State) -> bool {
        let Some(group) = &self.elsewhere else { return false };
        let marks = scope(group, LEFT_OUT, Some(&self.cluster));
        state.get(&overflow_key(group)).is_some()
            || state.list(&marks, None).any(|(key, _)| OF_CACHES.iter().any(|own| key.name().starts_with(own)))
    }

    /// The local key of one published object; `None` if the names form no valid key.
    pub fn key(&self, resource: &str, name: &str) -> Option<Key> {
        match &self.elsewhere {
            Some(group) => key(group, resource, &self.cluster, name),
            None => Key::new(resource, &self.cluster, "", name).ok(),
        }
    }
}

/// The resource and the logical cluster of an object, or of the original of a copy.
pub fn original(key: &Key) -> (&str, &str) {
    key.resource()
        .strip_prefix(COPY_PREFIX)
        .map_or_else(|| (key.resource(), key.cluster_str()), |resource| (resource, key.namespace()))
}
