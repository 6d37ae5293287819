//! Packs a logical cluster into a parcel, and unpacks one. Neither touches any object but the doors.

use std::sync::Arc;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use hanse_base::id::{ClusterId, Epoch, GroupId, Revision, is_segment};
use hanse_tree::packed::Packed;
use hanse_tree::row::{Custody, FORMER_MAX, Row, RowError};
use serde::{Deserialize, Serialize};

use crate::apply::{Steps, malformed};
use crate::key::Key;
use crate::record;
use crate::reservation::Reservation;
use crate::restored::cluster_of;
use crate::state::{ROOT, State};
use crate::transit::{DOORS, PARCEL_PREFIX, Phase, scope};
use crate::txn::Refusal;

/// The object of a parcel that holds what is no object at home.
#[derive(Debug, Serialize, Deserialize)]
struct Label {
    /// The source's last row, encoded, in base64.
    row: String,
    /// The names that are reserved below the logical cluster: for which id, and since when.
    reservations: Vec<(String, ClusterId, u64)>,
}

fn label_key(id: &ClusterId) -> Key {
    Key::new(&format!("{PARCEL_PREFIX}labels"), id, "", "label").expect("constants that follow the grammar")
}

impl State {
    /// The last row of a logical cluster of which this group has a whole parcel.
    pub(crate) fn parcel_row(&self, id: &ClusterId) -> Option<Row> {
        let label: Label = record::decode(self.get(&label_key(id))?)?;
        Row::decode(&STANDARD.decode(label.row).ok()?).ok()
    }
}

impl Steps<'_> {
    /// Stops serving a logical cluster, and names its heir.
    pub(crate) fn leave(&mut self, id: &ClusterId, heir: &GroupId) -> Result<(), Refusal> {
        self.pack(with_heir(self.row_at_home(id)?, heir))
    }

    /// The row of a logical cluster at home here. `root` has none before its first move.
    pub(super) fn row_at_home(&self, id: &ClusterId) -> Result<Row, Refusal> {
        match self.state.tree.get(id) {
            Some(node) => Ok(Row::clone(&node.row)),
            None if id.as_str() == ROOT => Ok(Row {
                id: id.clone(),
                epoch: Epoch(1),
                version: 0,
                placements: Vec::new(),
                deleted: false,
                content: Packed::default(),
                custody: None,
            }),
            None => Err(Refusal::NotHome { cluster: id.clone() }),
        }
    }

    /// Makes a parcel of a logical cluster at home here, and writes its row, which names an heir.
    pub(super) fn pack(&mut self, row: Row) -> Result<(), Refusal> {
        let id = row.id.clone();
        at_target(&row, &self.state.group).map_err(|error| too_large(&error))?;
        self.state.clusters.remove(&id);
        self.state.ending_clusters.remove(&id);
        self.state.doomed.remove(&id);
        for door in DOORS {
            self.rename(&id, door, &format!("{PARCEL_PREFIX}{door}"))?;
        }
        let reserved = self.state.reservations.below(&id);
        let reservations = reserved.map(|(name, held)| (name.to_owned(), held.id.clone(), held.made_ms)).collect();
        self.put_label(&row, reservations)?;
        self.write(row)?;
        let changed = self.state.follow_heirs(&[id]);
        self.state.project(changed);
        Ok(())
    }

    /// Replaces the row in a whole parcel. One that would be too large at the target stays as it is.
    pub(crate) fn relabel(&mut self, row: &Row) -> Result<(), Refusal> {
        let (_, Label { reservations, .. }) = self.label(&row.id)?;
        let source = self.state.transit(&row.id).filter(|_| row.heir() == Some(&self.state.group));
        let source = source.map_or_else(|| self.state.group.clone(), |transit| transit.peer);
        if at_target(row, &source).is_ok() { self.put_label(row, reservations) } else { Ok(()) }
    }

    fn put_label(&mut self, row: &Row, reservations: Vec<(String, ClusterId, u64)>) -> Result<(), Refusal> {
        let encoded = row.encode().map_err(|error| too_large(&error))?;
        let key = label_key(&row.id);
        let draft = record::draft(&key, &Label { row: STANDARD.encode(encoded), reservations });
        self.state.put_object(key, draft)
    }

    /// Checks that the objects are a parcel for this group from this epoch, so that [`Steps::open`] cannot fail.
    pub(super) fn expect_parcel(&self, id: &ClusterId, epoch: Epoch, from: &GroupId) -> Result<Phase, Refusal> {
        let (row, _) = self.label(id)?;
        let fits = at_target(&row, from).is_ok();
        let is_whole = row.epoch == epoch && row.heir() == Some(&self.state.group) && fits;
        if is_whole {
            Ok(Phase::Received)
        } else {
            Err(malformed("the parcel is for another group or epoch, or its row is too large"))
        }
    }

    fn label(&self, id: &ClusterId) -> Result<(Row, Label), Refusal> {
        let label: Option<Label> = self.state.get(&label_key(id)).and_then(|object| record::decode(object));
        let read = |label: Label| Some((Row::decode(&STANDARD.decode(&label.row).ok()?).ok()?, label));
        let sound = |(row, _): &(Row, Label)| {
            row.id == *id && !row.deleted && (id.as_str() == ROOT) == row.placements.is_empty()
        };
        label.and_then(read).filter(sound).ok_or_else(|| malformed("the parcel has no label"))
    }

    /// Serves a parcel at an epoch. `from` is its source, unless that is this group.
    pub(super) fn open(&mut self, id: &ClusterId, epoch: Epoch, from: Option<&GroupId>) -> Result<(), Refusal> {
        let (row, label) = self.label(id)?;
        self.state.remove_object(&label_key(id));
        for door in DOORS.into_iter().rev() {
            self.rename(id, &format!("{PARCEL_PREFIX}{door}"), door)?;
        }
        for (name, child, made_ms) in label.reservations {
            if is_segment(&name) && self.state.tree.child(id, &name).is_none() {
                self.state.reservations.hold(id, &name, Reservation { id: child, made_ms: made_ms.min(self.time_ms) });
            }
        }
        self.own(arrived(&row, epoch, from, self.state.revision().0))
    }

    /// Writes a row of this group that counts from now on, and serves its logical cluster if the row says so.
    pub(crate) fn own(&mut self, row: Row) -> Result<(), Refusal> {
        row.encode().map_err(|error| Refusal::Malformed { why: error.to_string() })?;
        let id = row.id.clone();
        if !row.deleted && row.heir().is_none() {
            let cluster = cluster_of(&row);
            self.state.clusters.insert(id.clone(), cluster);
            self.state.ending_clusters.extend(cluster.deleting.then(|| id.clone()));
        }
        let mut changed = self.state.believe(self.state.group.clone(), row.clone());
        changed.merge(self.state.follow_heirs(std::slice::from_ref(&id)));
        changed.nodes.insert(id);
        self.state.project(changed);
        self.rows.push(row);
        Ok(())
    }

    /// Gives all objects of a resource another resource name.
    fn rename(&mut self, id: &ClusterId, from: &str, to: &str) -> Result<(), Refusal> {
        let scope = scope(from, id);
        let objects: Vec<_> =
            self.state.list(&scope, None).map(|(key, object)| (key.clone(), object.draft())).collect();
        for (key, draft) in objects {
            self.state.remove_object(&key);
            let renamed = Key::new(to, id, key.namespace(), key.name()).map_err(|error| malformed(error.0))?;
            self.state.put_object(renamed, draft)?;
        }
        Ok(())
    }
}

/// The next version of a row, which names an heir.
pub(crate) fn with_heir(row: Row, heir: &GroupId) -> Row {
    let custody = Custody { heir: Some(heir.clone()), ..row.custody.as_deref().cloned().unwrap_or_default() };
    Row { version: row.version.saturating_add(1), custody: Some(Arc::new(custody)), ..row }
}

/// The largest encoding of the row that a parcel's target writes. It has one more former home, and must fit, too.
fn at_target(row: &Row, source: &GroupId) -> Result<Vec<u8>, RowError> {
    arrived(row, Epoch(u64::MAX), Some(source), u64::MAX).encode()
}

fn too_large(error: &RowError) -> Refusal {
    Refusal::Forbidden { why: error.to_string() }
}

/// The row of a logical cluster at the home that opens its parcel.
fn arrived(row: &Row, epoch: Epoch, from: Option<&GroupId>, revision: u64) -> Row {
    let mut former = row.custody.as_ref().map(|custody| custody.former.clone()).unwrap_or_default();
    former.retain(|group| Some(group) != from);
    former.extend(from.cloned());
    former.drain(..former.len().saturating_sub(FORMER_MAX));
    let custody = Custody { heir: None, arrived: Revision(revision), previous: from.cloned(), former };
    Row { epoch, version: row.version.saturating_add(1), custody: Some(Arc::new(custody)), ..row.clone() }
}
