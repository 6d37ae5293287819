//! Restarts a group from a backup: moves its revision above any that clients have seen, and learns from other regions
//! about the workspaces that were created after the backup.
//!
//! Other regions have copies of the group's documents that are newer than the backup. If the restored group continued
//! its documents, it would write different changes under sequence numbers that are already used. So it restarts each
//! document under a higher generation, and a copy that sees the new generation replaces the whole document. That would
//! lose the rows that only the copies have. Therefore the restored group sends its documents to another group only
//! after it has examined that group's copy. A row that the backup lacks is kept, and marked as a workspace whose
//! content is lost. A row that it has yields to a newer name: see [`crate::yielding`].

use std::sync::Arc;

use bytes::Bytes;
use hanse_base::id::{Epoch, GroupId, RegionName, Revision};
use hanse_tree::batch::{Cursor, DOCUMENTS_MAX};
use hanse_tree::documents::Documents;
use hanse_tree::history::{Mark, Relation};
use hanse_tree::row::{Placement, Row};
use imbl::OrdSet;
use serde::{Deserialize, Serialize};

use crate::apply::{GROUPS_MAX, Steps, malformed};
use crate::format;
use crate::history::History;
use crate::reservation::Reservations;
use crate::roster::Member;
use crate::state::{Cluster, ROOT, State};
use crate::txn::Refusal;
use crate::workspace::{is_deleting, lost};

/// The record of a group's restore from a backup, and of its progress in learning from other groups.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Restored {
    /// The time of the restore, in milliseconds since 1970.
    pub at_ms: u64,
    /// The backup's revision. All changes up to it are present; all changes between it and [`Restored::begun`] are
    /// lost.
    pub backup: Revision,
    /// The revision at which the group restarted.
    pub begun: Revision,
    /// The number of workspaces that only other groups knew.
    pub lost: u64,
    /// The groups whose copies of this group's documents have been examined.
    pub(crate) learned: OrdSet<GroupId>,
}

/// One part of another group's copy of this group's documents. The first part has the copy's position. The next parts
/// have its rows, document by document. The last part has no rows.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Learned {
    /// The group that has the copy.
    pub group: GroupId,
    /// Rows of the last document in `seen`, encoded by [`Row::encode`]. Rows that this group already knows change
    /// nothing.
    #[serde(deserialize_with = "crate::txn::bounded")]
    pub rows: Vec<Bytes>,
    /// The copy's position: the ordinal, generation and next sequence of each document.
    #[serde(deserialize_with = "crate::txn::bounded")]
    pub seen: Vec<(u32, u32, u64)>,
    /// Whether this is the last part.
    pub whole: bool,
}

impl Learned {
    /// Splits a copy that was pulled from a group into parts that each fit in a transaction. `heads` is the position
    /// that the group reports. It may be ahead of `copy`, which shows nothing of a generation that the group has
    /// received only in part. The rows that `own` has forgotten are left out.
    #[must_use]
    pub fn parts(own: &State, group: &GroupId, copy: &Documents, heads: &Cursor) -> Vec<Self> {
        let part = |rows, seen| Self { group: group.clone(), rows, seen, whole: false };
        let mut parts = vec![part(Vec::new(), heads.positions().collect())];
        for document in copy.documents() {
            let seen = vec![(document.id().ordinal, document.id().generation, document.next_sequence())];
            let (mut rows, mut bytes) = (Vec::new(), 0);
            for row in document.rows().filter(|row| !own.has_forgotten(row)) {
                // A document's row was decoded before, so it is within its limits.
                let Ok(row) = row.encode() else { continue };
                bytes += row.len();
                rows.push(Bytes::from(row));
                if bytes >= PART_BYTES || rows.len() == PART_ROWS {
                    parts.push(part(std::mem::take(&mut rows), seen.clone()));
                    bytes = 0;
                }
            }
            if !rows.is_empty() {
                parts.push(part(rows, seen));
            }
        }
        parts.push(Self { whole: true, ..part(Vec::new(), Vec::new()) });
        parts
    }
}

/// The maximum number of rows in one part. A part also ends once it has `PART_BYTES`.
const PART_ROWS: usize = 1_000;
const PART_BYTES: usize = 1 << 20;
/// A restarted group derives its counters from the seconds since 1970, with about a million steps for each second.
pub(crate) const STEPS_PER_SECOND: u64 = 1 << 20;
/// If the clock is behind the known value of a counter, the counter restarts this far above that value.
const STEPS_MARGIN: u64 = 1 << 32;
/// A copy with more extra documents than this cannot come from this group: they would hold millions of workspaces
/// created since the backup.
const DOCUMENTS_AHEAD_MAX: usize = 1_024;
/// A copy with a higher generation cannot come from this group: a generation takes at least 64 KiB of changes.
const GENERATION_MAX: u32 = 1 << 30;

/// The value at which an externally visible counter continues after a restart at `at_ms`. It is above `known`, and
/// depends on the clock alone if that is above `known`. So a later restart is above every value that an earlier one has
/// issued, whichever backups they used. A margin on top of the clock would put the earlier restart above those that
/// follow soon.
pub(crate) fn begun_above(known: u64, at_ms: u64) -> u64 {
    let by_clock = (at_ms / 1000).saturating_mul(STEPS_PER_SECOND);
    if by_clock > known { by_clock } else { known.saturating_add(STEPS_MARGIN) }
}

/// The earliest time at which the clock alone puts a restarted group's revisions and roster above `known`.
#[must_use]
pub const fn time_above_ms(known: u64) -> u64 {
    (known / STEPS_PER_SECOND + 1).saturating_mul(1000)
}

impl State {
    /// Replaces the daemons that the state of a backup knows of another region, until that region sends its roster.
    ///
    /// # Errors
    /// `Refusal::Forbidden` if the daemons make no roster.
    pub fn introduce(&mut self, region: RegionName, members: Vec<Member>) -> Result<(), Refusal> {
        self.membership = Arc::new(self.membership.introduced(region, members)?);
        Ok(())
    }

    /// Turns the state of a backup into that of a restarted group. The new revision is above `above`. It is also above
    /// every revision that the group may have issued since the backup, provided that the clock is not behind the
    /// previous restart. Clients that watch or paginate from an older revision must list again.
    ///
    /// The objects keep their revisions. The daemon `own` becomes the region's only member.
    pub fn revive(&mut self, at_ms: u64, above: Revision, own: Member) {
        let backup = self.revision();
        let begun = Revision(begun_above(backup.0.max(above.0), at_ms));
        self.history = History::new(begun, self.history.limits());
        self.reservations = Reservations::default();
        self.staged.clear();
        self.membership = Arc::new(self.membership.revived(own, at_ms));
        self.restored = Some(Restored { at_ms, backup, begun, lost: 0, learned: OrdSet::new() });
        let changes = self.own.restart_above(&[]);
        self.share_own(&changes);
    }

    /// The record of the group's restore; `None` if it was never restored from a backup.
    #[must_use]
    pub fn restored(&self) -> Option<&Restored> {
        self.restored.as_ref()
    }

    /// Whether this group must examine another group's copy of its documents before that group may pull them.
    #[must_use]
    pub fn must_learn_from(&self, group: &GroupId) -> bool {
        self.restored.as_ref().is_some_and(|restored| !restored.learned.contains(group))
    }

    /// The marks that identify the history of this group's copy of another group's documents.
    #[must_use]
    pub fn marks(&self, owner: &GroupId) -> Vec<Mark> {
        self.others.get(owner).map(Documents::marks).unwrap_or_default()
    }

    /// The relation of a copy with these marks to this group's own documents.
    #[must_use]
    pub fn relation(&self, copy: &[Mark]) -> Relation {
        self.own.relation(copy)
    }

    /// Checks the invariants of the restore record.
    pub(crate) fn check_restored(&self) {
        let Some(restored) = &self.restored else { return };
        assert!(restored.backup < restored.begun && restored.begun <= self.revision(), "a restored group stands above");
        assert!(!restored.learned.contains(&self.group) && restored.learned.len() <= GROUPS_MAX);
    }

    /// Atomically merges one part of another group's copy of this group's documents.
    pub(crate) fn learn(&mut self, learned: &Learned, time_ms: u64) -> Result<(), Refusal> {
        let Some(restored) = self.restored.clone() else {
            return Err(malformed("this group was not restored from a backup"));
        };
        if learned.group == self.group || restored.learned.len() >= GROUPS_MAX {
            return Err(malformed("the copy is not another group's, or there are too many groups"));
        }
        if restored.learned.contains(&learned.group) {
            return Ok(());
        }
        let lost = self.salvage(learned, (restored.at_ms, time_ms))?;
        // The group pulls next. It may know an arrival that the backup lacked, and must not see the epoch before it.
        if learned.whole && self.format >= format::WITH_RESTATED_MOVES {
            let changes = self.own.restate(|row| row.custody.is_some());
            self.share_own(&changes);
            self.restarted |= !changes.is_empty();
        }
        if let Some(restored) = &mut self.restored {
            restored.lost += lost;
            if learned.whole {
                restored.learned.insert(learned.group.clone());
            }
        }
        Ok(())
    }

    /// Restarts the group's documents above a copy of them, and keeps the rows that only the copy has. Returns the
    /// number of live rows kept.
    pub(crate) fn salvage(&mut self, learned: &Learned, (lost_ms, time_ms): (u64, u64)) -> Result<u64, Refusal> {
        let documents = self.own.documents().count() + DOCUMENTS_AHEAD_MAX;
        let sane = |(ordinal, generation, _): &(u32, u32, u64)| {
            (*ordinal as usize) < documents.min(DOCUMENTS_MAX) && *generation <= GENERATION_MAX
        };
        if !learned.seen.iter().all(sane) {
            return Err(malformed("the copy has documents that this group has never written"));
        }
        let rows = learned.rows.iter().map(|row| Row::decode(row)).collect::<Result<Vec<_>, _>>();
        let rows = rows.map_err(|error| Refusal::Malformed { why: error.to_string() })?;
        if self.format < format::WITH_MOVES && rows.iter().any(|row| row.custody.is_some()) {
            return Err(malformed("a workspace has moved, and this region's upgrade is not finalized"));
        }
        let (rows, lost) = self.keep(rows, (lost_ms, time_ms))?;
        let seen = Cursor::new(learned.seen.iter().copied());
        // Older daemons logged `seen` with the last rows and put those rows in any document with space. Such commands
        // must replay unchanged.
        let document = learned.seen.last().filter(|_| !learned.whole).map(|(ordinal, ..)| *ordinal);
        if document.is_some() {
            self.step_above(&seen);
        }
        for row in rows {
            let put = match document {
                Some(ordinal) => self.own.put_back(ordinal, &row),
                None => self.own.put(&row),
            };
            put.expect("the row's limits were checked when it was made");
        }
        if document.is_none() {
            self.step_above(&seen);
        }
        Ok(lost)
    }

    /// Keeps the rows that this group does not know. Returns the rows to put into its documents, and the number of live
    /// ones.
    fn keep(&mut self, rows: Vec<Row>, (restored_ms, time_ms): (u64, u64)) -> Result<(Vec<Row>, u64), Refusal> {
        let mut count = 0;
        // A row with custody can be refused after earlier ones have changed the state.
        let mut next = self.clone();
        let mut steps = Steps { state: &mut next, time_ms, rows: Vec::new() };
        for row in rows {
            if steps.state.format >= format::WITH_MOVES && steps.keep_custody(&row, restored_ms)? {
                continue;
            }
            let known = steps.state.tree.get(&row.id).is_some() || steps.state.clusters.contains_key(&row.id);
            let Some(last) = row.placements.last().filter(|_| !known && row.id.as_str() != ROOT) else { continue };
            if row.deleted {
                steps.write(row)?;
                continue;
            }
            let row = lost_row(&row, &steps.returning_placements(&row, last), restored_ms);
            steps.state.clusters.insert(row.id.clone(), cluster_of(&row));
            if is_deleting(&row.content.unpack()) {
                steps.state.ending_clusters.insert(row.id.clone());
            }
            steps.write(row)?;
            count += 1;
        }
        let rows = steps.rows;
        *self = next;
        Ok((rows, count))
    }

    /// Restarts the group's documents if a copy has changes of their current generations or of later ones.
    fn step_above(&mut self, seen: &Cursor) {
        let own = self.own.cursor();
        let taken = seen
            .positions()
            .any(|(ordinal, generation, _)| own.get(ordinal).is_none_or(|(held, _)| held <= generation));
        if taken {
            let changes = self.own.restart_above(std::slice::from_ref(seen));
            self.share_own(&changes);
            self.restarted = true;
        }
    }
}

/// The row of a workspace whose content is lost.
fn lost_row(row: &Row, placements: &[Placement], restored_ms: u64) -> Row {
    let with = |content: Bytes| Row {
        id: row.id.clone(),
        epoch: row.epoch,
        version: row.version.saturating_add(1),
        placements: placements.to_vec(),
        deleted: false,
        content: content.into(),
        custody: row.custody.clone(),
    };
    let marked = with(lost(&row.content.unpack(), restored_ms));
    // If the marked row is too large, drop its content and keep the mark.
    if marked.encode().is_ok() { marked } else { with(lost(b"{}", restored_ms)) }
}

pub(crate) fn cluster_of(row: &Row) -> Cluster {
    Cluster { epoch: row.epoch.max(Epoch(1)), deleting: is_deleting(&row.content.unpack()) }
}
