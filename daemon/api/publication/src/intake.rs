//! Turns a page of publications into writes to the copy. No item blocks the others: an object that does not fit is
//! omitted and marked.
//!
//! A copy takes everything up to its limit, while the daemon has room. Beyond that it has a *reserve* of an eighth of
//! the limit, which an item of rank `n` may fill to one `n`th.
//!
//! | an item that | gets into the reserve |
//! | --- | --- |
//! | deletes, or adds no bytes | needs no space |
//! | adds up to [`COPY_SLACK_BYTES`] | always |
//! | adds more | if it is of a small tenant, and neither the disk is low nor the memory exhausted |

use std::collections::{BTreeMap, BTreeSet};

use hanse_base::id::{ClusterId, GroupId};
use hanse_base::mutant::Mutant;
use hanse_store::format;
use hanse_store::growth::COPY_SLACK_BYTES;
use hanse_store::home::MemoryLevel;
use hanse_store::key::Key;
use hanse_store::object::{Draft, OVERHEAD_BYTES};
use hanse_store::state::State;
use hanse_store::txn::Operation;
use serde_json::json;

use crate::copy;
use crate::excerpt::{CACHE_ENTRIES, CLUSTER_ROLE_BINDINGS, SCHEMAS, published, short_binding};
use crate::message::{Item, PublicationError};
use crate::rank::{BEST, LARGE};
use hanse_api_http::federation::Federation;

/// The most markers of single objects in one copy, and in one of its logical clusters. Beyond either, one marker
/// represents all further objects of a resource in a logical cluster.
const MARKS_MAX: u64 = 10_000;
const CLUSTER_MARKS_MAX: u64 = 16;
/// The bytes of a marker. Markers take no space from objects.
const MARK_BYTES: u64 = 35;
/// The copies of all regions together may take this part of the daemon's memory.
const MEMORY_DIVISOR: u64 = 8;
const RESERVE_DIVISOR: u64 = 8;
/// A small tenant publishes at most a quarter of the reserve, within these bounds.
const SMALL_BYTES_MIN: u64 = 16 << 10;
const SMALL_BYTES_MAX: u64 = 4 << 20;

/// What a follower remembers about the space of its copy.
pub(super) struct Space {
    bytes_max: u64,
    /// The size of the copy when the daemon ran out of room. The reserve then begins there.
    full_at: Option<u64>,
    /// Whether a commit has failed since then. Low memory can hide a low disk.
    has_failed: bool,
    /// For each rank, the least growth that was omitted since the last list began.
    pub(super) wanted: BTreeMap<u8, u64>,
}

impl Space {
    pub(super) fn new(bytes_max: u64) -> Self {
        Self { bytes_max, full_at: None, has_failed: false, wanted: BTreeMap::new() }
    }

    /// The most that a small tenant publishes.
    pub(super) fn small_bytes(&self, federation: &dyn Federation) -> u64 {
        (self.limit(federation) / RESERVE_DIVISOR / 4).clamp(SMALL_BYTES_MIN, SMALL_BYTES_MAX)
    }

    pub(super) fn note_failure(&mut self) {
        self.has_failed = true;
    }

    /// Measures the space for one page.
    pub(super) fn intake<'a>(
        &'a mut self,
        federation: &dyn Federation,
        state: &'a State,
        group: &'a GroupId,
    ) -> Intake<'a> {
        let (has_room, memory) = (federation.local().has_room(), federation.local().memory());
        let (limit, object_bytes) = (self.limit(federation), if memory.limit.is_some() { OVERHEAD_BYTES } else { 0 });
        let usage = state.usage(&copy::place(group));
        let marks = copy::left_out(state, group) * (MARK_BYTES + object_bytes);
        let used = (usage.bytes + usage.objects * object_bytes).saturating_sub(marks);
        self.full_at = (!has_room).then_some(self.full_at.unwrap_or(used));
        self.has_failed &= !has_room;
        Intake {
            state,
            group,
            limit,
            reserve_from: self.full_at.map_or(limit, |full_at| full_at.min(limit)),
            has_room,
            may_grow: has_room || memory.level == MemoryLevel::Low && !self.has_failed,
            object_bytes,
            used,
            wanted: &mut self.wanted,
        }
    }

    fn limit(&self, federation: &dyn Federation) -> u64 {
        let Some(memory) = federation.local().memory().limit else { return self.bytes_max };
        let copies = federation.regions().iter().filter(|region| !region.local).count().max(1) as u64;
        self.bytes_max.min(memory / MEMORY_DIVISOR / copies)
    }
}

/// A copy and its space.
pub(super) struct Intake<'a> {
    state: &'a State,
    group: &'a GroupId,
    limit: u64,
    reserve_from: u64,
    has_room: bool,
    /// Whether the group commits an object that adds more than [`COPY_SLACK_BYTES`].
    may_grow: bool,
    /// The overhead of an object. It counts if the daemon's memory has a limit.
    object_bytes: u64,
    used: u64,
    wanted: &'a mut BTreeMap<u8, u64>,
}

/// The writes that result from a page.
#[derive(Default)]
pub(super) struct PageChanges {
    pub(super) operations: Vec<Operation>,
    /// The keys of the page's objects and markers.
    pub(super) keys: Vec<Key>,
    /// The new markers of each logical cluster.
    marks: BTreeMap<ClusterId, BTreeSet<Key>>,
}

impl Intake<'_> {
    /// Whether an omitted object would fit now.
    pub(super) fn can_take_more(&self) -> bool {
        let is_unknown = self.wanted.is_empty() && self.has_room && self.used < self.limit;
        is_unknown || self.wanted.iter().any(|(rank, growth)| self.fits(*rank, *growth))
    }

    /// Computes the writes that update the copy to the items, as far as they fit. Skips resources that only a newer
    /// version publishes. A list also takes the schemas and caches of large tenants out of an overfull copy.
    pub(super) fn take(mut self, items: &[Item], is_list: bool) -> Result<PageChanges, PublicationError> {
        let (mut taken, has_marks) = (PageChanges::default(), copy::left_out(self.state, self.group) > 0);
        let size = |draft: &Option<Draft>| draft.as_ref().map_or(0, |draft| draft.bytes.len() as u64);
        for item in items {
            let Some(key) = self.key(item) else { continue };
            let (held, draft) = (self.state.get(&key).map(|object| object.draft()), self.draft(item));
            let mark = || copy::mark_key(self.group, &item.resource, &item.cluster, &item.name);
            let old_mark = has_marks.then(mark).flatten().filter(|mark| self.state.get(mark).is_some());
            let growth = size(&draft).saturating_sub(size(&held));
            let is_bulk = item.rank == LARGE
                && [SCHEMAS, CACHE_ENTRIES].contains(&&*item.resource)
                && size(&draft) > COPY_SLACK_BYTES as u64;
            if is_list && is_bulk && held.is_some() && self.used > self.limit {
                self.used = self.used.saturating_sub(size(&held) + self.object_bytes);
                taken.operations.push(Operation::Delete(key));
                self.leave_out(item, size(&draft), old_mark, &mut taken);
                continue;
            }
            if growth > 0 && !self.fits(item.rank, growth) {
                if Mutant::StaleCopyDecides.lives() {
                    return Err(PublicationError::Unavailable("the copy is full".to_owned()));
                }
                // Its older version stays, if there is one, so consumers keep the export that they have bound.
                taken.keys.push(key);
                self.leave_out(item, growth, old_mark, &mut taken);
                continue;
            }
            let cost = |draft: &Option<Draft>| size(draft) + u64::from(draft.is_some()) * self.object_bytes;
            self.used = (self.used + cost(&draft)).saturating_sub(cost(&held));
            taken.operations.extend(old_mark.map(Operation::Delete));
            taken.keys.extend(draft.is_some().then(|| key.clone()));
            if draft != held {
                taken.operations.push(match draft {
                    Some(draft) => Operation::Put(key, draft),
                    None => Operation::Delete(key),
                });
            }
        }
        Ok(taken)
    }

    fn fits(&self, rank: u8, growth: u64) -> bool {
        let after = self.used + growth + self.object_bytes;
        let has_reserve = growth <= COPY_SLACK_BYTES as u64 || self.may_grow && (BEST..LARGE).contains(&rank);
        let reserve = self.limit / RESERVE_DIVISOR / u64::from(rank.max(BEST));
        self.has_room && after <= self.limit || has_reserve && after <= self.reserve_from + reserve
    }

    /// Marks an object as omitted.
    fn leave_out(&mut self, item: &Item, growth: u64, old_mark: Option<Key>, taken: &mut PageChanges) {
        let least = self.wanted.entry(item.rank.min(LARGE)).or_insert(growth);
        *least = growth.min(*least);
        let new = taken.marks.entry(item.cluster.clone()).or_default();
        let is_crowded = copy::left_out(self.state, self.group) >= MARKS_MAX
            || copy::left_out_of(self.state, self.group, &item.cluster) + new.len() as u64 >= CLUSTER_MARKS_MAX;
        let name = if is_crowded { "" } else { item.name.as_str() };
        // Markers may take as much memory as the copy. Beyond that one stands for all, and the copy decides nothing.
        let marks_max = MARKS_MAX.max(self.limit / (MARK_BYTES + OVERHEAD_BYTES));
        let has_room =
            |mark: &Key| copy::left_out(self.state, self.group) < marks_max || self.state.get(mark).is_some();
        let mark =
            old_mark.or_else(|| copy::mark_key(self.group, &item.resource, &item.cluster, name).filter(has_room));
        let mark = mark.unwrap_or_else(|| copy::overflow_key(self.group));
        if self.state.get(&mark).is_none() && new.insert(mark.clone()) {
            let draft = Draft::of(&json!({"metadata": {}}));
            taken.operations.extend(draft.map(|draft| Operation::Put(mark.clone(), draft)));
        }
        taken.keys.push(mark);
    }

    /// The object as the copy stores it: without owner and deletion data, so that no controller acts on it.
    fn draft(&self, item: &Item) -> Option<Draft> {
        let object = item.object.as_ref()?;
        // A daemon that reads only earlier formats compares a backup's bindings with their copies as text.
        let is_short = item.resource == CLUSTER_ROLE_BINDINGS && self.state.format() >= format::WITH_BUDGETS;
        let whole = if is_short { Draft::of(&short_binding(object)) } else { Draft::of(object) }?;
        let labels = if item.resource == CACHE_ENTRIES { whole.labels } else { Box::default() };
        Some(Draft { bytes: whole.bytes, revision_at: whole.revision_at, labels, ..Draft::default() })
    }

    /// A list keeps the keys of all objects until it ends, so they share the bytes of the stored ones.
    fn key(&self, item: &Item) -> Option<Key> {
        let key = copy::key(self.group, published(&item.resource)?, &item.cluster, &item.name)?;
        Some(self.state.shared_key(key))
    }
}
