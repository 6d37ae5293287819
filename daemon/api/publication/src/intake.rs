//! Turns a page of publications into writes to the copy. No item blocks the others: an object that does not fit is
//! omitted and marked.
//!
//! | an item that | needs |
//! | --- | --- |
//! | deletes, or adds no bytes | nothing |
//! | adds up to [`COPY_SLACK_BYTES`] | a copy below its limit plus one eighth |
//! | adds more | a copy below its limit, and free disk space |

use hanse_base::id::GroupId;
use hanse_base::mutant::Mutant;
use hanse_store::growth::COPY_SLACK_BYTES;
use hanse_store::key::Key;
use hanse_store::object::Draft;
use hanse_store::state::State;
use hanse_store::txn::Operation;
use serde_json::json;

use crate::copy;
use crate::excerpt::published;
use crate::message::{Item, PublicationError};

/// Maximum markers in one copy. Above it, one marker represents all further objects, and the copy is not used for
/// authorization.
const MARKS_MAX: u64 = 10_000;

/// A copy and its space limits.
pub(super) struct Intake<'a> {
    pub(super) state: &'a State,
    pub(super) group: &'a GroupId,
    pub(super) bytes_max: u64,
    pub(super) disk_has_room: bool,
}

/// The writes that result from a page.
#[derive(Default)]
pub(super) struct PageChanges {
    pub(super) operations: Vec<Operation>,
    /// The keys of the page's objects and markers.
    pub(super) keys: Vec<Key>,
}

impl Intake<'_> {
    /// Whether an object of any size fits.
    pub(super) fn has_room(&self) -> bool {
        self.disk_has_room && self.bytes() <= self.bytes_max
    }

    /// Computes the writes that update the copy to the items, as far as they fit. Skips resources that only a newer
    /// version publishes.
    pub(super) fn take(&self, items: &[Item]) -> Result<PageChanges, PublicationError> {
        let growth_max = match self.has_room() {
            true => usize::MAX,
            false if self.bytes() <= self.bytes_max + self.bytes_max / 8 => COPY_SLACK_BYTES,
            false => 0,
        };
        let (mut taken, marks) = (PageChanges::default(), copy::left_out(self.state, self.group));
        for (key, item) in items.iter().filter_map(|item| Some((self.key(item)?, item))) {
            let held = self.state.get(&key).map(|object| object.draft());
            let mark = || copy::mark_key(self.group, &item.resource, &item.cluster, &item.name);
            let old_mark = (marks > 0).then(mark).flatten().filter(|mark| self.state.get(mark).is_some());
            // Drop the owner and deletion data, so that no controller acts on a copy.
            let draft = item.object.as_ref().and_then(Draft::of);
            let draft =
                draft.map(|whole| Draft { bytes: whole.bytes, revision_at: whole.revision_at, ..Draft::default() });
            let size = |draft: &Option<Draft>| draft.as_ref().map_or(0, |draft| draft.bytes.len());
            if size(&draft).saturating_sub(size(&held)) > growth_max {
                if Mutant::StaleCopyDecides.lives() {
                    return Err(PublicationError::Unavailable("the copy is full".to_owned()));
                }
                let new_mark =
                    || (marks < MARKS_MAX).then(mark).flatten().unwrap_or_else(|| copy::overflow_key(self.group));
                self.leave_out(key, old_mark.unwrap_or_else(new_mark), &mut taken);
                continue;
            }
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

    /// Marks an object as omitted. Its older version stays, if there is one, so consumers keep the export that they
    /// have bound.
    fn leave_out(&self, key: Key, mark: Key, taken: &mut PageChanges) {
        let draft = Draft::of(&json!({"metadata": {}})).filter(|_| self.state.get(&mark).is_none());
        taken.operations.extend(draft.map(|draft| Operation::Put(mark.clone(), draft)));
        taken.keys.extend([key, mark]);
    }

    fn bytes(&self) -> u64 {
        self.state.usage(&copy::place(self.group)).bytes
    }

    fn key(&self, item: &Item) -> Option<Key> {
        copy::key(self.group, published(&item.resource)?, &item.cluster, &item.name)
    }
}
