//! Rebuilds a state from the records of a snapshot.

use std::io::Read;
use std::sync::Arc;
use std::thread::{self, JoinHandle};

use bytes::Bytes;
use hanse_base::id::{ClusterId, Epoch, GroupId, Revision, is_segment};
use hanse_tree::document::DocumentId;
use hanse_tree::documents::{Documents, ROWS_PER_DOCUMENT_MAX, SavedDocument};

use super::SnapshotError;
use super::v3::{self, Record};
use crate::apply::GROUPS_MAX;
use crate::chunk::{Body, Chunk};
use crate::content::{Changes, Content};
use crate::format::{self, TooNew};
use crate::history::{History, HistoryLimits};
use crate::key::{Key, NAMESPACES, Scope};
use crate::object::{Draft, Object, Relations};
use crate::reservation::{RESERVATIONS_MAX, Reservation};
use crate::restored::Restored;
use crate::skeleton;
use crate::staged::{STAGED_BYTES_MAX, STAGES_MAX, Staged, staged_bytes};
use crate::state::{Cluster, FIRST_REVISION, ROOT, State};
use crate::workspace::WORKSPACES;

/// Reads all records.
pub(super) fn load(
    input: &mut impl Read,
    version: u8,
    group: &GroupId,
    limits: HistoryLimits,
) -> Result<State, SnapshotError> {
    let mut buffer = Vec::new();
    let Record::Head { group: found, revision, region } = v3::read(input, &mut buffer)? else {
        return Err(SnapshotError::Damaged("the head is missing"));
    };
    if found != group.as_str() {
        let found = GroupId::new(found).or(Err(SnapshotError::Damaged("the group is not an id")))?;
        return Err(SnapshotError::Group { found, expected: group.clone() });
    }
    if Revision(revision) < FIRST_REVISION {
        return Err(SnapshotError::Damaged("the revision is too low"));
    }
    if revision > REVISION_MAX {
        return Err(SnapshotError::Damaged("the revision is too high"));
    }
    let mut state = State::new(group.clone(), limits);
    state.history = History::new(Revision(revision), limits);
    state.region = region.map(Arc::new);
    if version >= v3::WITH_MEMBERSHIP {
        let Record::Membership(membership) = v3::read(input, &mut buffer)? else {
            return Err(SnapshotError::Damaged("the membership is missing"));
        };
        membership.sound().or(Err(SnapshotError::Damaged("the membership contradicts itself")))?;
        state.membership = Arc::from(membership);
    }
    if version >= v3::NEWEST {
        let Record::Format(written) = v3::read(input, &mut buffer)? else {
            return Err(SnapshotError::Damaged("the format is missing"));
        };
        if written == format::FIRST {
            return Err(SnapshotError::Damaged("the format is not one of this version"));
        }
        if written > format::NEWEST {
            return Err(SnapshotError::Format(TooNew { found: written }));
        }
        state.format = written;
    }
    let mut loading = Loading {
        state,
        stage: Stage::Restored,
        documents: 0,
        saved: Vec::new(),
        tree: None,
        parts_left: 0,
        staging: None,
        staged_left: 0,
        changes: 0,
        last_changes: None,
        skeletons: Vec::new(),
        filled: None,
    };
    while !loading.take(&v3::read(input, &mut buffer)?)? {}
    loading.finish(version)
}

/// A partly loaded state.
struct Loading {
    state: State,
    stage: Stage,
    documents: u64,
    /// The documents, by group.
    saved: Vec<Vec<SavedDocument>>,
    /// Builds the tree from them while the objects are read.
    tree: Option<JoinHandle<Result<State, SnapshotError>>>,
    /// The number of parts of the current document that are still to be read.
    parts_left: u32,
    /// The logical cluster whose staged objects are being read; `staged_left` of them are still to come.
    staging: Option<ClusterId>,
    staged_left: u64,
    /// The number of `Changes` records read so far; `last_changes` is the logical cluster of the last one.
    changes: u64,
    last_changes: Option<ClusterId>,
    /// The skeletons so far; `filled` is that of the next object.
    skeletons: Vec<Arc<Chunk>>,
    filled: Option<Arc<Chunk>>,
}

/// The section of the snapshot that the loader has reached. It never goes back.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Stage {
    Restored,
    Staged,
    Clusters,
    Reservations,
    Ignored,
    Documents,
    Objects,
    Changes,
    End,
}

impl Loading {
    /// Loads the next record. Returns whether it was the last.
    fn take(&mut self, record: &Record<'_>) -> Result<bool, SnapshotError> {
        let stage = match record {
            Record::Head { .. } | Record::Membership(_) | Record::Format(_) => {
                return Err(SnapshotError::Damaged("there is a second head, membership or format"));
            }
            Record::Restored { .. } => Stage::Restored,
            Record::Staged { .. } | Record::StagedObject { .. } => Stage::Staged,
            Record::Cluster { .. } => Stage::Clusters,
            Record::Reservation { .. } => Stage::Reservations,
            Record::Ignored { .. } => Stage::Ignored,
            Record::Document { .. } | Record::Part(_) => Stage::Documents,
            Record::Object { .. } | Record::Skeleton(_) | Record::Filled(_) => Stage::Objects,
            Record::Changes { .. } => Stage::Changes,
            Record::End { .. } => Stage::End,
        };
        if stage < self.stage {
            return Err(SnapshotError::Damaged("the records are out of order"));
        }
        if self.staged_left > 0 && !matches!(record, Record::StagedObject { .. }) {
            return Err(SnapshotError::Damaged("an object that waits is missing"));
        }
        if self.parts_left > 0 && !matches!(record, Record::Part(_)) {
            return Err(SnapshotError::Damaged("a part of a document is missing"));
        }
        if self.stage <= Stage::Documents && stage > Stage::Documents {
            let (state, saved) = (self.state.clone(), std::mem::take(&mut self.saved));
            self.tree = Some(thread::Builder::new().name("load-tree".into()).spawn(|| with_documents(state, saved))?);
        }
        if self.stage <= Stage::Objects && stage > Stage::Objects {
            self.state.content = Content::of(self.state.objects.iter());
        }
        self.stage = stage;
        match *record {
            Record::Head { .. } | Record::Membership(_) | Record::Format(_) => {}
            Record::Restored { .. } => self.restored(record)?,
            Record::Staged { id, touched_ms, objects } => self.staged(id, touched_ms, objects)?,
            Record::StagedObject { .. } => self.staged_object(record)?,
            Record::Cluster { id, epoch, deleting } => self.cluster(id, Cluster { epoch: Epoch(epoch), deleting })?,
            Record::Reservation { parent, name, id, made_ms } => self.reservation(parent, name, id, made_ms)?,
            Record::Ignored { group, id } => self.ignored(group, id)?,
            Record::Document { group, ordinal, generation, incoming, parts } => {
                let group = GroupId::new(group).or(Err(SnapshotError::Damaged("a document's group is not an id")))?;
                self.document(DocumentId { group, ordinal, generation }, incoming, parts);
            }
            Record::Part(part) => self.part(part.0)?,
            Record::Skeleton(skeleton) => self.skeletons.push(self.state.pool.skeleton(skeleton.0)),
            Record::Filled(number) => {
                let skeleton = self.skeletons.get(number).filter(|_| self.state.format >= format::WITH_SKELETONS);
                self.filled = Some(Arc::clone(skeleton.ok_or(SnapshotError::Damaged("a skeleton is missing"))?));
            }
            Record::Object { .. } => self.object(record)?,
            Record::Changes { cluster, emptied, ref resources } => {
                let resources = resources.iter().map(|(resource, changed)| (*resource, Revision(*changed))).collect();
                self.changes(&Changes { cluster, emptied: Revision(emptied), resources })?;
            }
            Record::End { clusters, reservations, documents, objects, changes } => {
                let held = &self.state;
                let counts = [held.clusters.len() as u64, held.reservations.iter().len() as u64, self.documents];
                if [clusters, reservations, documents] != counts || objects != held.objects.len() as u64 {
                    return Err(SnapshotError::Damaged("records are missing"));
                }
                if changes != self.changes || changes != held.content.changes().len() as u64 {
                    return Err(SnapshotError::Damaged("records are missing"));
                }
                return Ok(true);
            }
        }
        Ok(false)
    }

    fn restored(&mut self, record: &Record<'_>) -> Result<(), SnapshotError> {
        let Record::Restored { at_ms, backup, begun, lost, ref learned } = *record else { return Ok(()) };
        let groups = learned.iter().map(|group| GroupId::new(group)).collect::<Result<Vec<_>, _>>();
        let groups = groups.or(Err(SnapshotError::Damaged("a group is not an id")))?;
        let above = backup < begun && begun <= self.state.revision().0;
        let sound = groups.is_sorted_by(|one, next| one < next) && !groups.contains(&self.state.group);
        if !above || !sound || groups.len() > GROUPS_MAX || self.state.restored.is_some() {
            return Err(SnapshotError::Damaged("the restoration contradicts itself"));
        }
        let (backup, begun, learned) = (Revision(backup), Revision(begun), groups.into_iter().collect());
        self.state.restored = Some(Restored { at_ms, backup, begun, lost, learned });
        Ok(())
    }

    fn staged(&mut self, id: &str, touched_ms: u64, objects: u64) -> Result<(), SnapshotError> {
        let id = cluster_id(id)?;
        if self.state.staged.get_max().is_some_and(|(last, _)| *last >= id) || self.state.staged.len() >= STAGES_MAX {
            return Err(SnapshotError::Damaged("what waits is out of order"));
        }
        self.state.staged.insert(id.clone(), Staged { touched_ms, ..Staged::default() });
        (self.staging, self.staged_left) = (Some(id), objects);
        Ok(())
    }

    fn staged_object(&mut self, record: &Record<'_>) -> Result<(), SnapshotError> {
        let Record::StagedObject { key, revision_at, bytes, ref labels, deleting, ref owners, held } = *record else {
            return Ok(());
        };
        let key = Key::try_from(key.0).or(Err(SnapshotError::Damaged("a key is not one")))?;
        let draft = Draft {
            bytes: Bytes::copy_from_slice(bytes.0),
            revision_at,
            labels: labels.iter().map(|(key, value)| (Box::from(*key), Box::from(*value))).collect(),
            deleting,
            owners: owners.iter().map(|uid| Box::from(*uid)).collect(),
            held,
        };
        let staged = self.staging.as_ref().and_then(|id| self.state.staged.get_mut(id));
        let (Some(staged), Some(left), Some(_)) = (staged, self.staged_left.checked_sub(1), draft.place()) else {
            return Err(SnapshotError::Damaged("an object waits for nothing"));
        };
        staged.push(key, draft);
        self.staged_left = left;
        if staged_bytes(&self.state.staged) > STAGED_BYTES_MAX {
            return Err(SnapshotError::Damaged("what waits is too large"));
        }
        Ok(())
    }

    fn cluster(&mut self, id: &str, cluster: Cluster) -> Result<(), SnapshotError> {
        let id = cluster_id(id)?;
        if self.state.clusters.get_max().is_some_and(|(last, _)| *last >= id) {
            return Err(SnapshotError::Damaged("the logical clusters are out of order"));
        }
        if cluster.deleting {
            self.state.ending_clusters.insert(id.clone());
        }
        self.state.clusters.insert(id, cluster);
        Ok(())
    }

    fn reservation(&mut self, parent: &str, name: &str, id: &str, made_ms: u64) -> Result<(), SnapshotError> {
        let (parent, id) = (cluster_id(parent)?, cluster_id(id)?);
        let ascending = self.state.reservations.last().is_none_or(|last| last < (&parent, name));
        if !is_segment(name) || !ascending || self.state.reservations.iter().len() >= RESERVATIONS_MAX {
            return Err(SnapshotError::Damaged("the reservations are out of order"));
        }
        self.state.reservations.restore(&parent, name, Reservation { id, made_ms });
        Ok(())
    }

    fn ignored(&mut self, group: &str, id: &str) -> Result<(), SnapshotError> {
        let row = (GroupId::new(group).or(Err(SnapshotError::Damaged("a group is not an id")))?, cluster_id(id)?);
        let is_ascending = self.state.ignored.get_max().is_none_or(|last| *last < row);
        let first_format = if row.0 == self.state.group { format::WITH_MOVES } else { format::WITH_OWNERS };
        if !is_ascending || self.state.format < first_format {
            return Err(SnapshotError::Damaged("the ignored rows are out of order"));
        }
        self.state.ignored.insert(row);
        Ok(())
    }

    fn document(&mut self, id: DocumentId, incoming: bool, parts: u32) {
        let document = SavedDocument { id, incoming, bytes: Vec::new() };
        match self.saved.last_mut().filter(|last| last[0].id.group == document.id.group) {
            Some(last) => last.push(document),
            None => self.saved.push(vec![document]),
        }
        self.parts_left = parts;
        self.documents += 1;
    }

    fn part(&mut self, part: &[u8]) -> Result<(), SnapshotError> {
        let (Some(document), Some(left)) =
            (self.saved.last_mut().and_then(|last| last.last_mut()), self.parts_left.checked_sub(1))
        else {
            return Err(SnapshotError::Damaged("a part belongs to no document"));
        };
        document.bytes.extend_from_slice(part);
        self.parts_left = left;
        Ok(())
    }

    fn object(&mut self, record: &Record<'_>) -> Result<(), SnapshotError> {
        let Record::Object { key, revision, revision_at, bytes, ref labels, deleting, ref owners, held } = *record
        else {
            return Ok(());
        };
        let key = Key::try_from(key.0).or(Err(SnapshotError::Damaged("a key is not one")))?;
        let state = &mut self.state;
        if state.objects.get_max().is_some_and(|(last, _)| *last >= key) {
            return Err(SnapshotError::Damaged("the objects are out of order"));
        }
        if revision > state.revision().0 {
            return Err(SnapshotError::Damaged("an object is newer than the state"));
        }
        let body = match self.filled.take() {
            Some(shared) if skeleton::fits(shared.bytes(), bytes.0) => Body::Filled(shared, bytes.0.into()),
            Some(_) => return Err(SnapshotError::Damaged("an object does not fit its skeleton")),
            None => state.pool.shared(&key, bytes.0).unwrap_or_else(|| Body::Whole(Bytes::copy_from_slice(bytes.0))),
        };
        let (quoted, before) = (format!("\"{revision}\""), (revision_at as usize).checked_sub(1));
        let has_revision = |at| body.start(at + quoted.len()).get(at..at + quoted.len()) == Some(quoted.as_bytes());
        if !before.is_some_and(has_revision) {
            return Err(SnapshotError::Damaged("an object does not carry its revision"));
        }
        let object = Object {
            revision: Revision(revision),
            body,
            revision_at,
            relations: state.pool.relations(Relations {
                labels: labels.iter().map(|(key, value)| (Box::from(*key), Box::from(*value))).collect(),
                owners: owners.iter().map(|uid| Box::from(*uid)).collect(),
            }),
            deleting,
            held,
        };

        state.owned.replace(&key, None, Some(&object));
        if deleting && key.resource() == NAMESPACES {
            state.ending_namespaces.insert(key.clone());
        }
        state.index_phase(&key, Some(&object));
        state.objects.insert(key, Arc::new(object));
        Ok(())
    }

    fn changes(&mut self, changes: &Changes<'_>) -> Result<(), SnapshotError> {
        let cluster = cluster_id(changes.cluster)?;
        let ascending = self.last_changes.as_ref().is_none_or(|last| *last < cluster);
        let newest = self.state.revision();
        if !ascending || !self.state.content.restore(changes, newest) {
            return Err(SnapshotError::Damaged("the changes of a logical cluster are not those of its objects"));
        }
        self.last_changes = Some(cluster);
        self.changes += 1;
        Ok(())
    }

    /// Checks that the records are consistent, and rebuilds the derived data.
    fn finish(self, version: u8) -> Result<State, SnapshotError> {
        let mut state = self.state;
        if let Some(tree) = self.tree {
            let loaded = joined(tree)?;
            (state.tree, state.own, state.others) = (loaded.tree, loaded.own, loaded.others);
            (state.budgets, state.mounting, state.moved) = (loaded.budgets, loaded.mounting, loaded.moved);
        }
        let mut counted = state.clone();
        let counting = thread::Builder::new().name("load-tally".into()).spawn(move || {
            counted.count_budgets();
            counted
        })?;
        let indexed = check_guests(&state).and_then(|()| index_workspaces(&mut state));
        let State { tally, reported, .. } = joined(counting);
        (state.tally, state.reported) = (tally, reported);
        indexed?;
        if version < v3::WITH_CONDITIONS || state.lacks_shard_hashes() {
            state.complete_workspaces();
            state.count_budgets();
        }
        Ok(state)
    }
}

fn joined<T>(thread: JoinHandle<T>) -> T {
    thread.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic))
}

/// Checks that the group's rows and its logical clusters agree.
fn check_homes(state: &State) -> Result<(), SnapshotError> {
    let living = state.own.rows().filter(|row| !row.deleted && row.heir().is_none() && row.id.as_str() != ROOT);
    let living = living.map(|row| row.id).filter(|id| state.counts(&state.group, id));
    let homes = state.clusters.keys().filter(|id| id.as_str() != ROOT);
    let mut living: Vec<_> = living.collect();
    living.sort();
    let has_left = |id: &ClusterId| {
        !state.counts(&state.group, id) || state.own.get(id).is_some_and(|row| row.deleted || row.heir().is_some())
    };
    if !living.iter().eq(homes) || state.clusters.keys().any(|id| id.as_str() == ROOT && has_left(id)) {
        return Err(SnapshotError::Damaged("the logical clusters are not those of the group's rows"));
    }
    Ok(())
}

/// Checks that a logical cluster that is not at home here is in transit, or has only Workspace objects.
fn check_guests(state: &State) -> Result<(), SnapshotError> {
    for id in state.content.clusters().filter(|id| !state.is_home(id)) {
        let id = cluster_id(id)?;
        if state.content.cluster_resources(&id).any(|resource| resource != WORKSPACES) && state.transit(&id).is_none() {
            return Err(SnapshotError::Damaged("an object's logical cluster is not at home here"));
        }
    }
    Ok(())
}

/// Checks that the tree and the Workspace objects agree, and builds the indexes that connect them.
fn index_workspaces(state: &mut State) -> Result<(), SnapshotError> {
    // The objects have the order of the tree's names, so neighbouring searches share their cache lines.
    let all = Scope::all(WORKSPACES);
    let shown = state.list(&all, None).map(|(key, _)| {
        let id = state.tree.child(&key.cluster(), key.name()).filter(|_| key.namespace().is_empty());
        Ok((id.ok_or(SnapshotError::Damaged("a Workspace object has no workspace in the tree"))?.clone(), key.clone()))
    });
    let mut shown = shown.collect::<Result<Vec<_>, SnapshotError>>()?;
    if shown.len() != state.tree.iter().filter(|(_, node)| node.parent.is_some() && !node.row.deleted).count() {
        return Err(SnapshotError::Damaged("a workspace of the tree has no object"));
    }
    shown.sort_unstable();
    state.shown = shown.into_iter().collect();
    let orders = state.tree.iter().filter_map(|(id, _)| Some((id.clone(), Arc::new(state.order_in_row(id)?))));
    state.orders = orders.collect();
    for id in state.clusters.keys().cloned().collect::<Vec<_>>() {
        state.judge(&id);
    }
    Ok(())
}

/// Puts the documents of all groups into the state, and their rows into the tree.
fn with_documents(mut state: State, saved: Vec<Vec<SavedDocument>>) -> Result<State, SnapshotError> {
    for (position, saved) in saved.into_iter().enumerate() {
        let group = saved[0].id.group.clone();
        // The group's own documents come first.
        let is_in_order = match state.others.get_max() {
            _ if group == state.group => position == 0,
            last => last.is_none_or(|(last, _)| *last < group) && state.others.len() < GROUPS_MAX,
        };
        if !is_in_order {
            return Err(SnapshotError::Damaged("the groups' documents are out of order"));
        }
        let documents = Documents::load(group.clone(), ROWS_PER_DOCUMENT_MAX, saved)
            .map_err(|error| SnapshotError::Document { document: group.to_string(), error })?;
        state.tree.load(state.counting(&group, documents.rows()));
        if group == state.group {
            state.own = documents;
        } else {
            state.others.insert(group, documents);
        }
    }
    check_homes(&state)?;
    state.index_rows();
    Ok(state)
}

fn cluster_id(text: &str) -> Result<ClusterId, SnapshotError> {
    ClusterId::new(text).or(Err(SnapshotError::Damaged("a logical cluster's id is not one")))
}

/// No group reaches this revision, so a higher one means corruption. The limit also keeps later revisions from
/// overflowing.
const REVISION_MAX: u64 = 1 << 63;
