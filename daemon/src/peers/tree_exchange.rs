//! Replicates the tree between regions.
//!
//! While this daemon leads its group, it pulls the documents of every other group: one session for each, with any
//! reachable daemon of that region. It proposes the changes as `MergeChanges`, so that the region stores them as
//! durably as its own writes. A new session starts from the cursor in the group's state. Any replica can serve a
//! session.
//!
//! ```text
//!   other region's replica                             this region's leader
//!   Source: State::changes ─ session (StreamKind::Tree) ─► follow ──► Home::submit(MergeChanges)
//! ```
//!
//! After a restore, other regions' copies of this group's documents may be newer than its own. The restored group
//! restarts its documents under a higher generation, and serves them to a region only after it has read that region's
//! copy: see [`crate::peers::lineage_check`].

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};
use std::convert::Infallible;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use bytes::Bytes;
use futures_util::FutureExt;
use hanse_base::clock::Clock;
use hanse_base::id::{DaemonId, GroupId, RegionName};
use hanse_base::mutant::Mutant;
use hanse_base::net::BoxFuture;
use hanse_base::random::Random;
use hanse_runner::runner::Runner;
use hanse_store::home::Home;
use hanse_store::state::State;
use hanse_store::txn::{Operation, Outcome, Txn};
use hanse_store::watch_hub::WatchHub;
use hanse_sync::cursor::{Changes, Cursor, Position};
use hanse_sync::message::{BATCH_BYTES_MAX, CHANGES_MAX, Notice};
use hanse_sync::session::{Batch, Beat, ChangeSource, Pulled, Puller, SessionError};
use hanse_sync::stream_kind::StreamKind;
use hanse_tree::batch::{ChangeLog, NewChange};
use hanse_tree::document::DocumentId;
use hanse_tree::documents::{Documents, ROWS_PER_DOCUMENT_MAX};
use tokio::task::{AbortHandle, JoinSet};
use tokio::time::{Instant, sleep};

use crate::config::{group_of, region_of};
use crate::peers::fence::unfenced;
use crate::peers::forwarding::Forwarding;
use crate::peers::lineage_check::LineageCheck;
use crate::peers::roster_exchange;
use crate::status::Lag;

/// Pulls the documents of all other groups.
pub(crate) struct TreePuller {
    /// The local group.
    pub(crate) home: Arc<dyn Home>,
    /// The client for other regions.
    pub(crate) forwarding: Forwarding,
    /// Supplies the timestamps of transactions.
    pub(crate) clock: Arc<dyn Clock>,
    /// For jitter.
    pub(crate) random: Arc<dyn Random>,
    /// The replication progress for each other group.
    pub(crate) contacts: Contacts,
    /// Compares a new lineage with a group, before the first session.
    pub(crate) lineage_check: Arc<LineageCheck>,
    /// The local region.
    pub(crate) region: RegionName,
    /// The region that founded the federation.
    pub(crate) founder: RegionName,
}

/// This group's lag behind each other group. Clones share the state.
#[derive(Debug, Clone, Default)]
pub(crate) struct Contacts(Arc<Mutex<BTreeMap<GroupId, Contact>>>, Arc<AtomicU64>);

/// The entry of one group, which its task writes. An aborted task can run on for a moment; its entry is no longer
/// listed by then, so it changes nothing that anybody reads.
#[derive(Debug, Clone, Default)]
struct Contact(Arc<Mutex<Progress>>);

#[derive(Debug, Clone, Copy, Default)]
struct Progress {
    /// The number of changes known to be missing; `None` without a session.
    behind: Option<u64>,
    /// When the last session ended.
    heard: Option<Instant>,
}

impl Contact {
    fn progress(&self) -> Progress {
        *self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn heard(&self, behind: u64) {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).behind = Some(behind);
    }

    fn lost(&self) {
        let mut progress = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if progress.behind.take().is_some() {
            progress.heard = Some(Instant::now());
        }
    }
}

impl Contacts {
    /// The lag behind each group, for `hanse status`.
    pub(crate) fn lag(&self) -> Vec<Lag> {
        let contacts = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let milliseconds = |heard: Instant| u64::try_from(heard.elapsed().as_millis()).unwrap_or(u64::MAX);
        contacts
            .iter()
            .map(|(group, contact)| (group, contact.progress()))
            .map(|(group, progress)| Lag {
                group: group.to_string(),
                behind: progress.behind,
                // An open session detects silence within seconds.
                last_contact_ms: if progress.behind.is_some() { Some(0) } else { progress.heard.map(milliseconds) },
            })
            .collect()
    }

    /// The number of other groups' changes merged through this daemon since it started.
    pub(crate) fn merges(&self) -> u64 {
        self.1.load(Ordering::Relaxed)
    }

    fn merged(&self, changes: u64) {
        self.1.fetch_add(changes, Ordering::Relaxed);
    }

    /// Lists a group, with a new entry.
    fn add(&self, group: &GroupId) -> Contact {
        let contact = Contact::default();
        self.0.lock().unwrap_or_else(PoisonError::into_inner).insert(group.clone(), contact.clone());
        contact
    }

    fn forget(&self, group: &GroupId) {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).remove(group);
    }

    fn clear(&self) {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).clear();
    }
}

/// Clears the contacts at the end of a term: only a leader has any.
struct TermContacts(Contacts);

impl Drop for TermContacts {
    fn drop(&mut self) {
        self.0.clear();
    }
}

impl TreePuller {
    /// Pulls from all other groups, as they join and leave, whenever this daemon leads its own.
    pub(crate) async fn run(self, runner: Runner) {
        let puller = Arc::new(self);
        runner.while_leading(|| Arc::clone(&puller).follow_all()).await;
    }

    /// Keeps one task for each other group in the directory, until the future is dropped.
    async fn follow_all(self: Arc<Self>) {
        let _contacts = TermContacts(self.contacts.clone());
        let mut sessions = JoinSet::new();
        let mut changes = self.forwarding.directories().changes();
        let mut followed: BTreeMap<GroupId, AbortHandle> = BTreeMap::new();
        loop {
            changes.mark_unchanged();
            let directory = self.forwarding.directories().now();
            let own = self.home.group();
            let desired: BTreeSet<GroupId> =
                directory.regions().iter().map(group_of).filter(|group| group != own).collect();
            followed.retain(|group, session| {
                let stays = desired.contains(group);
                if !stays {
                    session.abort();
                    self.contacts.forget(group);
                }
                stays
            });
            for group in desired {
                if let Entry::Vacant(place) = followed.entry(group) {
                    let contact = self.contacts.add(place.key());
                    let session = sessions.spawn(Arc::clone(&self).follow(place.key().clone(), contact));
                    place.insert(session);
                }
            }
            // Reap finished tasks, so that they do not accumulate.
            while sessions.try_join_next().is_some() {}
            if changes.changed().await.is_err() {
                std::future::pending::<()>().await;
            }
        }
    }

    /// Runs sessions with one group, one after another. Never returns.
    async fn follow(self: Arc<Self>, group: GroupId, contact: Contact) {
        let region = region_of(&group);
        let (mut failures, mut relayed) = (0_u32, BTreeSet::new());
        loop {
            for daemon in self.forwarding.nearest(&region, StreamKind::Tree) {
                let began = Instant::now();
                let Err(why) = self.session(&group, daemon, &contact).await;
                contact.lost();
                tracing::debug!(%group, %daemon, why, "a tree session has ended");
                if began.elapsed() > SETTLED {
                    failures = 0;
                }
            }
            failures = failures.saturating_add(1);
            self.relay(&group, failures, &mut relayed).await;
            self.pause(&group, failures).await;
        }
    }

    /// Backs off exponentially, for at most a second. Returns early when a link to the region comes back.
    async fn pause(&self, group: &GroupId, failures: u32) {
        let region = region_of(group);
        let longest = PAUSE_MIN.saturating_mul(1 << failures.min(16)).min(PAUSE_MAX);
        let least = longest / 2;
        let spread = u64::try_from(least.as_millis()).unwrap_or(0).max(1);
        let pause = least + Duration::from_millis(self.random.number() % spread);
        let until = Instant::now() + pause;
        let was_reachable = self.forwarding.reaches(&region);
        while Instant::now() < until {
            sleep(LOOK_EVERY.min(pause)).await;
            if !was_reachable && self.forwarding.reaches(&region) {
                return;
            }
        }
    }

    /// Pulls from one daemon until the session ends, and returns the reason.
    async fn session(&self, group: &GroupId, daemon: DaemonId, contact: &Contact) -> Result<Infallible, String> {
        // A linearizable read contains everything that this group has merged, so nothing is requested twice.
        let view = self.home.read_linearizable().await.map_err(|error| error.to_string())?;
        if view.must_learn_from(group) {
            Box::pin(self.lineage_check.compare(group, daemon)).await.map_err(|error| error.to_string())?;
        }
        let stream = self.forwarding.mesh().open(daemon, StreamKind::Tree).await.map_err(|error| error.to_string())?;
        let held = cursor_of(&view.cursor(group));
        let puller = Puller::start(stream, group.clone(), held, 0, Beat::default()).await;
        let mut puller = puller.map_err(|error| error.to_string())?;
        // A notice is sent once. Its removals count as soon as its sender is known to own `root`.
        let (mut ahead, mut unbelieved) = (None, None);
        let owns_root = || self.home.read_local().owner_of_root() == Some(group);
        loop {
            if let Some(notice) = unbelieved.take_if(|_| owns_root()) {
                self.take_news(group, daemon, &notice).await?;
            }
            let pulled = match ahead.take() {
                Some(pulled) => pulled,
                None => puller.next().await,
            };
            match pulled {
                Ok(Pulled::Changes(mut changes)) => {
                    ahead = gather(&mut puller, &mut changes);
                    contact.heard(changes.changes.len() as u64);
                    self.merge(group, &region_of(group), daemon, changes).await?;
                    contact.heard(0);
                }
                Ok(Pulled::Notice(notice)) => {
                    let is_believed = owns_root();
                    self.take_news(group, daemon, &notice).await?;
                    unbelieved = (!is_believed).then_some(notice);
                }
                Ok(Pulled::CaughtUp { heads }) => contact.heard(missing(&heads, puller.cursor())),
                Err(error) => return Err(error.to_string()),
            }
        }
    }

    /// Commits the membership changes in another region's notice.
    async fn take_news(&self, group: &GroupId, daemon: DaemonId, notice: &Notice) -> Result<(), String> {
        let view = self.home.read_local();
        let of_root = view.owner_of_root().map_or_else(|| self.founder.clone(), region_of);
        let regions = (&self.region, &of_root);
        for change in roster_exchange::news(view.membership(), regions, group, notice)? {
            let txn = Txn {
                time_ms: self.clock.wall_ms(),
                preconditions: vec![unfenced(&view, &region_of(group), daemon)?],
                operations: vec![Operation::Membership(change)],
            };
            match self.home.submit(txn).await.map_err(|error| error.to_string())? {
                Outcome::Done { .. } => tracing::info!(%group, "a region says who belongs to it"),
                Outcome::Refused(refusal) => tracing::warn!(%group, %refusal, "a region's news are not taken in"),
            }
        }
        Ok(())
    }

    /// Commits changes of a group's documents that a daemon of the region `from` has sent.
    pub(super) async fn merge(
        &self,
        group: &GroupId,
        from: &RegionName,
        daemon: DaemonId,
        changes: Changes,
    ) -> Result<(), String> {
        let is_checked = !Mutant::MergesFromFenced.lives();
        let preconditions =
            if is_checked { vec![unfenced(&self.home.read_local(), from, daemon)?] } else { Vec::new() };
        match self.home.submit(Txn { preconditions, ..merge_of(group, &changes, self.clock.wall_ms()) }).await {
            Ok(Outcome::Done { .. }) => {
                self.contacts.merged(changes.changes.len() as u64);
                Ok(())
            }
            Ok(Outcome::Refused(refusal)) => {
                tracing::error!(%group, %refusal, "changes of a group's documents cannot be merged");
                Err(refusal.to_string())
            }
            Err(error) => Err(error.to_string()),
        }
    }
}

/// Pulls the copy of this group's documents that a daemon of another region holds, and the heads that it reports.
pub(super) async fn pull_copy(
    forwarding: &Forwarding,
    daemon: DaemonId,
    own: &GroupId,
) -> Result<(Documents, hanse_tree::batch::Cursor), String> {
    let stream = forwarding.mesh().open(daemon, StreamKind::Tree).await.map_err(|error| error.to_string())?;
    let puller = Puller::start(stream, own.clone(), Cursor::default(), 0, Beat::default()).await;
    let mut puller = puller.map_err(|error| error.to_string())?;
    let mut copy = Documents::new(own.clone(), ROWS_PER_DOCUMENT_MAX);
    let mut bytes = 0;
    let heads = loop {
        let changes = match puller.next().await.map_err(|error| error.to_string())? {
            Pulled::Changes(changes) => changes,
            Pulled::CaughtUp { heads } => break held(&Cursor::new(heads)),
            Pulled::Notice(_) => continue,
        };
        bytes += changes.changes.iter().map(Bytes::len).sum::<usize>();
        if bytes > COPY_BYTES_MAX {
            return Err(format!("its copy of our documents has more than {COPY_BYTES_MAX} bytes"));
        }
        let id = DocumentId { group: own.clone(), ordinal: changes.document, generation: changes.generation };
        // The session counts from 0, the documents from 1.
        for (sequence, change) in (changes.first_sequence.saturating_add(1)..).zip(&changes.changes) {
            copy.merge(&id, sequence, change).map_err(|error| error.to_string())?;
        }
    };
    Ok((copy, heads))
}

/// Builds the transaction that merges changes of another group's document.
fn merge_of(group: &GroupId, changes: &Changes, time_ms: u64) -> Txn {
    let document = DocumentId { group: group.clone(), ordinal: changes.document, generation: changes.generation };
    // The session counts from 0, the documents from 1.
    let sequence = changes.first_sequence.saturating_add(1);
    // Slices of a frame would keep the whole frame alive in the log's cache.
    let changes = changes.changes.iter().map(|change| Bytes::copy_from_slice(change)).collect();
    let operations = vec![Operation::MergeChanges { document, sequence, changes }];
    Txn { time_ms, preconditions: Vec::new(), operations }
}

/// Appends changes of the same document that have already arrived, so that many small changes cost one transaction.
/// Returns a received item that does not fit the batch.
pub(super) fn gather(puller: &mut Puller, changes: &mut Changes) -> Option<Result<Pulled, SessionError>> {
    loop {
        let bytes: usize = changes.changes.iter().map(Bytes::len).sum();
        if bytes >= MERGE_BYTES_MAX || changes.changes.len() >= MERGE_CHANGES_MAX {
            return None;
        }
        match puller.next().now_or_never()? {
            Ok(Pulled::Changes(more)) if (more.document, more.generation) == (changes.document, changes.generation) => {
                changes.changes.extend(more.changes);
            }
            other => return Some(other),
        }
    }
}

/// Serves the local group's documents to other groups, from this replica.
pub(crate) struct Source {
    hub: Arc<WatchHub>,
}

impl Source {
    /// Serves from the hub's state.
    pub(crate) fn new(hub: Arc<WatchHub>) -> Self {
        Self { hub }
    }

    fn next(&self, cursor: &Cursor) -> Vec<NewChange> {
        let view = self.hub.view();
        view.changes().changes_after(&held(cursor), BATCH_BYTES_MAX, CHANGES_MAX).changes
    }
}

impl ChangeSource for Source {
    fn changes_after(&self, cursor: &Cursor) -> Batch {
        let mut changes = self.next(cursor);
        if Mutant::SourceSkips.lives() && changes.len() > 1 {
            drop(changes.remove(0));
        }
        let heads = || cursor_of(&self.hub.view().changes().cursor()).positions().collect();
        batch(changes).unwrap_or_else(|| Batch::CaughtUp { heads: heads() })
    }

    fn notice_after(&self, version: u64) -> Option<Notice> {
        roster_exchange::notice(self.hub.view().membership(), version)
    }

    fn more<'a>(&'a self, cursor: &'a Cursor, notice: u64) -> BoxFuture<'a, ()> {
        Box::pin(async move {
            loop {
                // Read before the view, so that a change between the two reads is not missed.
                let seen = self.hub.documents();
                let membership = Arc::clone(self.hub.view().membership());
                if !self.next(cursor).is_empty() || (membership.roster().is_some() && membership.version() > notice) {
                    return;
                }
                tokio::select! {
                    _ = self.hub.documents_changed(seen) => {}
                    _ = self.hub.membership_changed(&membership) => {}
                }
            }
        })
    }
}

/// Serves a snapshot of the local copy of another group's documents: to that group after it was restored from a backup,
/// and to a region that has never reached it.
pub(crate) struct CopySource {
    log: ChangeLog,
    heads: Cursor,
}

impl CopySource {
    /// Serves the state's copy of the owner's documents. The heads also include generations that arrived incompletely,
    /// because the owner must not reuse them.
    pub(crate) fn new(view: &State, owner: &GroupId) -> Self {
        Self { log: view.copy_of(owner), heads: cursor_of(&view.cursor(owner)) }
    }
}

impl ChangeSource for CopySource {
    fn changes_after(&self, cursor: &Cursor) -> Batch {
        let changes = self.log.changes_after(&held(cursor), BATCH_BYTES_MAX, CHANGES_MAX).changes;
        batch(changes).unwrap_or_else(|| Batch::CaughtUp { heads: self.heads.positions().collect() })
    }

    fn notice_after(&self, _version: u64) -> Option<Notice> {
        None
    }

    fn more<'a>(&'a self, _cursor: &'a Cursor, _notice: u64) -> BoxFuture<'a, ()> {
        Box::pin(std::future::pending())
    }
}

/// Converts the session's cursor to the tree's.
fn held(cursor: &Cursor) -> hanse_tree::batch::Cursor {
    hanse_tree::batch::Cursor::new(
        cursor.positions().map(|at| (at.document, at.generation, at.next_sequence.saturating_add(1))),
    )
}

/// Batches the leading changes that belong to one document.
fn batch(changes: Vec<NewChange>) -> Option<Batch> {
    let mut changes = changes.into_iter().peekable();
    let first = changes.next()?;
    let document = first.document.clone();
    let mut batch = Changes {
        document: document.ordinal,
        generation: document.generation,
        // The documents count from 1, the session from 0.
        first_sequence: first.sequence.saturating_sub(1),
        changes: vec![first.bytes],
    };
    while let Some(change) = changes.next_if(|change| change.document == document) {
        batch.changes.push(change.bytes);
    }
    Some(Batch::Changes(batch))
}

/// Converts the tree's cursor to the session's: the documents count from 1, the session from 0.
pub(super) fn cursor_of(held: &hanse_tree::batch::Cursor) -> Cursor {
    Cursor::new(held.positions().map(|(document, generation, next)| Position {
        document,
        generation,
        next_sequence: next.saturating_sub(1),
    }))
}

/// The number of changes between the cursor and the heads.
fn missing(heads: &[Position], held: &Cursor) -> u64 {
    heads
        .iter()
        .map(|head| {
            let held = held.position(head.document);
            let from = if held.generation == head.generation { held.next_sequence } else { 0 };
            head.next_sequence.saturating_sub(from)
        })
        .sum()
}

/// A session that lasts this long resets the backoff.
const SETTLED: Duration = Duration::from_secs(5);
/// Pause after the first failure.
const PAUSE_MIN: Duration = Duration::from_millis(50);
const PAUSE_MAX: Duration = Duration::from_secs(1);
/// Polling interval for a region's link during the backoff.
const LOOK_EVERY: Duration = Duration::from_millis(50);
/// Size limit of another group's copy of this group's documents.
const COPY_BYTES_MAX: usize = 1 << 30;
/// Limits on the changes in one transaction.
const MERGE_BYTES_MAX: usize = 1 << 20;
const MERGE_CHANGES_MAX: usize = 2048;

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use hanse_base::id::{Epoch, GroupId};
    use hanse_store::home::Home;
    use hanse_store::txn::Outcome;
    use hanse_sync::cursor::{Cursor, Position};
    use hanse_sync::session::{Batch, ChangeSource};
    use hanse_tree::documents::{Documents, ROWS_PER_DOCUMENT_MAX};
    use hanse_tree::row::Row;

    use super::{Contacts, CopySource, Source, TermContacts, batch, cursor_of, merge_of, missing};
    use crate::testing::{cluster, create, group};

    #[test]
    fn what_a_source_gives_is_what_another_group_can_merge() {
        let (eu, us) = (group("eu"), group("us"));
        let source = Source::new(Arc::clone(eu.hub()));
        let owner = GroupId::new("eu").unwrap();
        for round in 0..3 {
            create(&eu, "root", &format!("w{round}"), &format!("id{round}"));
            let mut batches = 0;
            loop {
                // A session that begins anew, as after every cut, asks from what is held.
                let mut cursor = cursor_of(&us.read_local().cursor(&owner));
                match source.changes_after(&cursor) {
                    Batch::Changes(changes) => {
                        assert!(cursor.advance(&changes).is_ok(), "the changes follow the cursor");
                        let outcomes = us.apply(&[merge_of(&owner, &changes, 1)]);
                        assert!(matches!(outcomes[..], [Outcome::Done { .. }]), "{outcomes:?}");
                        assert_eq!(cursor_of(&us.read_local().cursor(&owner)), cursor);
                        batches += 1;
                    }
                    Batch::CaughtUp { heads } => {
                        assert_eq!(missing(&heads, &cursor), 0);
                        break;
                    }
                }
            }
            assert!(batches > 0);
            assert!(us.read_local().resolve(&format!("root:w{round}")).is_some());
        }
    }

    #[test]
    fn a_copy_tells_of_a_generation_that_has_not_come_whole() {
        let (eu, us) = (group("eu"), group("us"));
        let owner = GroupId::new("eu").unwrap();
        create(&eu, "root", "old", "old");
        let Batch::Changes(changes) = Source::new(Arc::clone(eu.hub())).changes_after(&Cursor::default()) else {
            panic!("there is a change");
        };
        us.apply(&[merge_of(&owner, &changes, 1)]);
        let mut anew = Documents::new(owner.clone(), ROWS_PER_DOCUMENT_MAX);
        for number in 0..2_000 {
            let id = cluster(&format!("w{number}"));
            let (placements, content) = (Vec::new(), b"".into());
            anew.put(&Row { id, epoch: Epoch(1), version: 1, placements, deleted: false, content, custody: None })
                .unwrap();
        }
        let first = batch(vec![anew.restart_above(&[]).remove(0)]);
        let Some(Batch::Changes(first)) = first else { panic!("there is a change") };
        us.apply(&[merge_of(&owner, &first, 1)]);

        let copy = CopySource::new(&us.read_local(), &owner);
        let Batch::Changes(held) = copy.changes_after(&Cursor::default()) else { panic!("there is a change") };
        assert_eq!(held, changes, "what is whole is what it shows");
        let mut cursor = Cursor::default();
        cursor.advance(&held).unwrap();
        let heads = vec![Position { document: 0, generation: 1, next_sequence: 1 }];
        assert_eq!(copy.changes_after(&cursor), Batch::CaughtUp { heads });
    }

    #[test]
    fn changes_that_are_missing_are_counted() {
        let position = |document, generation, next_sequence| Position { document, generation, next_sequence };
        let held = Cursor::new([position(0, 0, 5), position(1, 0, 9)]);
        assert_eq!(missing(&[position(0, 0, 7), position(1, 2, 4), position(2, 0, 1)], &held), 2 + 4 + 1);
    }

    #[test]
    fn a_lost_group_is_known_by_when_it_was_heard_last() {
        let contacts = Contacts::default();
        let group = GroupId::new("us").unwrap();
        let contact = contacts.add(&group);
        contact.lost();
        assert_eq!(contacts.lag()[0].last_contact_ms, None, "never heard");
        contact.heard(3);
        assert_eq!((contacts.lag()[0].behind, contacts.lag()[0].last_contact_ms), (Some(3), Some(0)));
        contact.lost();
        assert!(contacts.lag()[0].behind.is_none() && contacts.lag()[0].last_contact_ms.is_some());
    }

    #[test]
    fn a_session_that_outlasts_its_term_leaves_no_lag() {
        let (contacts, group) = (Contacts::default(), GroupId::new("us").unwrap());
        let late = contacts.add(&group);
        drop(TermContacts(contacts.clone()));
        late.heard(3);
        assert!(contacts.lag().is_empty());
        contacts.add(&group).heard(1);
        late.lost();
        assert_eq!(contacts.lag()[0].behind, Some(1), "the next term has its own entry");
    }
}
