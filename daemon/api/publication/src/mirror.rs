//! Maintains the copy of one other group's publications: lists them, then follows changes from a cursor. The runner
//! runs it on the group's leader.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use hanse_base::clock::Clock;
use hanse_base::id::{ClusterId, Epoch, GroupId, Revision};
use hanse_base::net::BoxFuture;
use hanse_runner::reconciler::{ReconcileError, Reconciler, ReconcilerName};
use hanse_runner::wake::Wake;
use hanse_store::format;
use hanse_store::key::Key;
use hanse_store::object::Draft;
use hanse_store::state::State;
use hanse_store::txn::{Operation, Outcome, Precondition, Txn};
use serde_json::json;
use tokio::time::Instant;

use crate::copy;
use crate::excerpt::{JOURNAL_HEADER, PUBLISHED};
use crate::intake::Space;
pub use crate::message::PublicationError;
use crate::message::{Item, Page, PublicationRequest, Rest, ask};
use crate::rank::BEST;
use crate::region_keys;
use crate::stay::{self, Stay};
use hanse_api_http::federation::Federation;
use hanse_api_http::limits::WorkspaceLimits;

/// The interval at which a commit confirms an unchanged copy. Shortened to a quarter of the copy's maximum age if that
/// is less.
const CONFIRM_EVERY: Duration = Duration::from_secs(300);
/// The pause between requests, so that a burst of changes takes few commits.
const GATHER: Duration = Duration::from_millis(50);
/// The timeout of a response, in addition to its long-poll wait.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(60);
/// The interval for checking for free space while objects are omitted.
const ROOM_EVERY: Duration = Duration::from_secs(2);
/// The interval for listing while objects are omitted and none would fit. A marker of many objects outlives them.
const RELIST_EVERY: Duration = Duration::from_secs(3600);
/// The pause after a list, for each [`RELIST_OBJECTS`] objects in it, before free space causes another. Changes arrive
/// meanwhile.
const RELIST_PAUSE: Duration = Duration::from_secs(10);
const RELIST_OBJECTS: usize = 2_000;
/// The most deletions or marks in one transaction, and logical clusters in one question.
const BATCH_MAX: usize = 1_000;
/// The least time between two searches for the publications that moves have made obsolete.
const SWEEP_EVERY: Duration = Duration::from_secs(30);
/// The time for which the copy of a removed region keeps the logical clusters that still seem to be at home there. A
/// region that was away may learn of the removal before it learns of their moves.
const STRANDED_KEPT: Duration = Duration::from_secs(5);
/// The interval for checking whether the rest of a removed region's copy is still in use.
const REMOVAL_EVERY: Duration = Duration::from_secs(1);

/// The last item of a page of a list.
type ListPosition = Option<(String, ClusterId, String)>;

/// Follows one group.
pub struct PublicationMirror {
    federation: Arc<dyn Federation>,
    clock: Arc<dyn Clock>,
    group: GroupId,
    confirm_every: Duration,
    space: Space,
    /// The revision that the copy has reached, if it is ahead of the stored cursor.
    position: Option<Revision>,
    /// The rest of the page that has reached `position`.
    rest: Option<Rest>,
    /// The revision up to which changes have had their chance to come ahead of the cursor.
    seen: Option<Revision>,
    /// Whether the source of the last changes sends any ahead, and this group's format. The copy's content depends on
    /// both.
    versions: Option<(bool, u8)>,
    listed: Instant,
    /// The earliest time at which free space causes a list.
    relist_from: Instant,
    /// Whether the last step succeeded.
    is_following: bool,
    created: Instant,
    swept: Option<Instant>,
}

impl PublicationMirror {
    /// Creates a follower that resumes from the stored cursor.
    #[must_use]
    pub fn new(
        federation: Arc<dyn Federation>,
        clock: Arc<dyn Clock>,
        group: GroupId,
        limits: WorkspaceLimits,
    ) -> Self {
        let confirm_every = CONFIRM_EVERY.min(limits.copy_age_max / 4);
        Self {
            federation,
            clock,
            group,
            confirm_every,
            space: Space::new(limits.copy_bytes_max),
            position: None,
            rest: None,
            seen: None,
            versions: None,
            listed: Instant::now(),
            relist_from: Instant::now(),
            is_following: false,
            created: Instant::now(),
            swept: None,
        }
    }

    /// After a start or a failure, confirms the copy at once and compares it with a full list: the other region may
    /// have been restored meanwhile, and may have given the cursor's revision to another change.
    async fn follow(&mut self) -> Result<(), PublicationError> {
        if std::mem::take(&mut self.is_following) {
            self.step(self.confirm_every).await?;
        } else {
            self.step(Duration::ZERO).await?;
            // A step that leaves no position was a list itself.
            if self.position.is_some() {
                self.compare().await?;
            }
        }
        self.is_following = true;
        Ok(())
    }

    fn failure(&self, error: &PublicationError) -> ReconcileError {
        let message = format!("the publications of {} are not copied: {error}", self.group);
        match error {
            PublicationError::Refused(_) => ReconcileError::Failed(message),
            PublicationError::Expired | PublicationError::Unavailable(_) => ReconcileError::Unreachable(message),
        }
    }

    /// Copies the next changes, or relists everything. Waits at most `wait` for a change.
    ///
    /// # Errors
    /// The publishing group or the local group is unavailable, or the request was rejected. The copy's age is not
    /// reset.
    pub async fn step(&mut self, wait: Duration) -> Result<(), PublicationError> {
        let state = self.state().await?;
        let (cursor, fence) = (copy::cursor(&state, &self.group), self.fence(&state));
        let lacks_objects = copy::lacks_objects(&state, &self.group);
        let can_be_completed = lacks_objects
            && Instant::now() >= self.relist_from
            && (self.space.intake(&*self.federation, &state, &self.group).can_take_more()
                || self.listed.elapsed() >= RELIST_EVERY);
        let (obsolete, own_format) = (self.obsolete(&state), state.format());
        drop(state);
        self.delete(&fence, obsolete).await?;
        let Some(cursor) = cursor.filter(|cursor| cursor.resources == *PUBLISHED && !can_be_completed) else {
            return self.list(&fence).await;
        };
        let wait = if lacks_objects { wait.min(ROOM_EVERY) } else { wait };
        let after = self.position.take().unwrap_or(cursor.revision);
        let wait_ms = u64::try_from(wait.as_millis()).unwrap_or(u64::MAX);
        let (rest, seen) = (self.rest.take(), self.seen.or(Some(after)));
        let is_rest = rest.is_some();
        let question =
            PublicationRequest::Changes { after, wait_ms, small_bytes: Some(self.small_bytes()), seen, rest };
        let page = match self.ask(&question, wait).await {
            Err(PublicationError::Expired) => return self.list(&fence).await,
            page => page?,
        };
        let versions = (page.newest.is_some(), own_format);
        if self.versions.replace(versions).is_some_and(|before| before != versions) {
            return self.list(&fence).await;
        }
        let state = self.state().await?;
        let operations = self.changes(&state, &page)?;
        drop(state);
        let Some(mut operations) = operations else { return self.list(&fence).await };
        let now_ms = self.clock.wall_ms();
        // Store the cursor even if the items change nothing: each daemon compares it with the group's last change.
        let is_due = Duration::from_millis(now_ms.abs_diff(cursor.confirmed_ms)) >= self.confirm_every;
        if !page.items.is_empty() || page.withheld || is_rest || is_due {
            operations.extend(self.cursor(page.revision, if page.more { cursor.confirmed_ms } else { now_ms }));
        }
        self.commit(&fence, operations).await.inspect_err(|_| self.space.note_failure())?;
        (self.position, self.seen, self.rest) = (Some(page.revision), page.newest, page.rest);
        Ok(())
    }

    /// The writes for a page of changes. An arrival replaces all that the copy has of its logical cluster. `None` if
    /// that is too much for one transaction.
    fn changes(&mut self, state: &State, page: &Page) -> Result<Option<Vec<Operation>>, PublicationError> {
        let taken = self.space.intake(&*self.federation, state, &self.group).take(&page.items, false)?;
        let (place, kept) = (copy::place(&self.group), taken.keys.iter().collect::<BTreeSet<_>>());
        let mut replacing = Vec::new();
        for (cluster, epoch) in &page.arrivals {
            let held = state.namespace_content(&place, cluster.as_str(), None);
            let gone = held.filter(|key| !kept.contains(key) && !stay::is_mark(key));
            replacing.extend(gone.cloned().map(Operation::Delete));
            replacing.extend(stay::put_mark(&self.group, cluster, *epoch));
        }
        Ok((replacing.len() <= BATCH_MAX).then(|| taken.operations.into_iter().chain(replacing).collect()))
    }

    /// The keys of the stays that later ones have replaced, if it is time to look for them.
    fn obsolete(&mut self, state: &State) -> Vec<Key> {
        if self.swept.is_some_and(|at| at.elapsed() < SWEEP_EVERY) || !stay::has_seen_moves(state) {
            return Vec::new();
        }
        self.swept = Some(Instant::now());
        stay::obsolete_keys(state, &self.group)
    }

    /// The keys that the copy has of the selected logical clusters. The cursor is of none.
    fn keys_of(&self, state: &State, selects: impl Fn(&ClusterId) -> bool) -> Vec<Key> {
        let place = copy::place(&self.group);
        let keys = state.cluster_content(&place, None);
        keys.filter(|key| ClusterId::new(key.namespace()).is_ok_and(|cluster| selects(&cluster))).cloned().collect()
    }

    /// Lists everything, and commits the differences.
    async fn compare(&mut self) -> Result<(), PublicationError> {
        let fence = self.fence(&*self.state().await?);
        self.list(&fence).await
    }

    /// Removes the copy of a group that has left the federation, and records its keys. Returns false while a part must
    /// stay: that of a logical cluster which has moved away, and of which this group has no later stay yet.
    ///
    /// Its journal of revocations stays for good, because the backups of its workspaces can still be restored. One that
    /// lacks entries loses its header.
    ///
    /// # Errors
    /// The local group is unavailable.
    pub async fn forget(&self) -> Result<bool, PublicationError> {
        let (state, group) = (self.state().await?, &self.group);
        let has_moves = state.format() >= format::WITH_MOVES;
        let keeps_stranded = has_moves && state.is_removed(group) && self.created.elapsed() < STRANDED_KEPT;
        let is_used = |cluster: &ClusterId| {
            Stay::of(&state, cluster).copy == Some(group) && (keeps_stranded || state.home_of(cluster) != Some(group))
        };
        let (is_done, mut gone) = (self.keys_of(&state, is_used).is_empty(), self.keys_of(&state, |id| !is_used(id)));
        let (journal, is_whole) = (copy::journal(group), copy::has_whole_journal(&state, group));
        gone.retain(|key| !journal.contains(key) || (!is_whole && key.name() == JOURNAL_HEADER));
        let (fence, keys) = (self.fence(&state), region_keys::keep(&state, group).filter(|_| has_moves));
        let cursor = Some(copy::cursor_key(group)).filter(|key| state.get(key).is_some());
        drop(state);
        self.commit(&fence, keys.into_iter().collect()).await?;
        self.delete(&fence, gone).await?;
        self.delete(&fence, cursor.into_iter().collect()).await?;
        Ok(is_done)
    }

    /// Copies everything, page by page. The cursor is the first page's revision, so later changes are replayed. When a
    /// page ends in a worse rank than all before, the rest of the better ranks is fetched first.
    async fn list(&mut self, fence: &Precondition) -> Result<(), PublicationError> {
        let begun_ms = self.clock.wall_ms();
        (self.position, self.rest, self.listed) = (None, None, Instant::now());
        self.space.wanted.clear();
        let (mut after, mut first, mut listed, mut stays) = (None, None, BTreeSet::new(), Vec::new());
        let position = |item: Item| (item.resource, item.cluster, item.name);
        let mut worst = BEST;
        loop {
            let mut page = self.list_page(fence, after, None, &mut listed).await?;
            let revision = *first.get_or_insert(page.revision);
            stays.append(&mut page.arrivals);
            let Some(last) = page.items.pop().filter(|_| page.more) else {
                let pauses = u32::try_from(listed.len() / RELIST_OBJECTS).unwrap_or(u32::MAX);
                self.complete(fence, listed, stays, revision).await?;
                self.relist_from = Instant::now() + RELIST_EVERY.min(RELIST_PAUSE * pauses);
                self.seen = Some(revision);
                return self.commit(fence, self.cursor(revision, begun_ms).into_iter().collect()).await;
            };
            let rank = last.rank;
            after = Some(position(last));
            let mut ahead = after.clone().filter(|_| rank > worst);
            worst = worst.max(rank);
            while ahead.is_some() {
                let mut page = self.list_page(fence, ahead, Some(rank), &mut listed).await?;
                ahead = page.items.pop().filter(|_| page.more).map(position);
            }
        }
    }

    /// Copies a page of a list. Unless it is the last, also copies one page of the newest changes, so that small ones
    /// do not wait for the end of the list.
    async fn list_page(
        &mut self,
        fence: &Precondition,
        after: ListPosition,
        before_rank: Option<u8>,
        listed: &mut BTreeSet<Key>,
    ) -> Result<Page, PublicationError> {
        let small_bytes = Some(self.small_bytes());
        let page = self.ask(&PublicationRequest::List { after, small_bytes, before_rank }, Duration::ZERO).await?;
        listed.extend(self.store(fence, &page.items, true).await?);
        let after = self.seen.map_or(page.revision, |seen| seen.min(page.revision));
        self.seen = Some(after);
        if page.more && after < page.revision {
            // A request without a wait would get all parameters.
            let question =
                PublicationRequest::Changes { after, wait_ms: 1, small_bytes, seen: Some(after), rest: None };
            match self.ask(&question, Duration::ZERO).await {
                Err(PublicationError::Expired) => self.seen = Some(page.revision),
                changes => {
                    let changes = changes?;
                    listed.extend(self.store(fence, &changes.items, false).await?);
                    self.seen = changes.newest.or(Some(changes.revision));
                }
            }
        }
        Ok(page)
    }

    /// Commits items without a cursor. Returns the keys of their objects and markers.
    async fn store(
        &mut self,
        fence: &Precondition,
        items: &[Item],
        is_list: bool,
    ) -> Result<Vec<Key>, PublicationError> {
        let state = self.state().await?;
        let taken = self.space.intake(&*self.federation, &state, &self.group).take(items, is_list)?;
        drop(state);
        self.commit(fence, taken.operations).await.inspect_err(|_| self.space.note_failure())?;
        Ok(taken.keys)
    }

    /// Ends a list that began at `since`: deletes what it lacks, and marks the stays that it has as a whole. Leaves out
    /// the logical clusters that have left the group, or have arrived during the list.
    async fn complete(
        &self,
        fence: &Precondition,
        mut listed: BTreeSet<Key>,
        mut stays: Vec<(ClusterId, Epoch)>,
        since: Revision,
    ) -> Result<(), PublicationError> {
        let (state, place) = (self.state().await?, copy::place(&self.group));
        listed.extend(stays.iter().filter_map(|(cluster, _)| stay::mark_key(&self.group, cluster)));
        listed.insert(copy::cursor_key(&self.group));
        stays.retain(|(cluster, epoch)| stay::mark(&state, &self.group, cluster) != Some(*epoch));
        let mut gone: Vec<Key> =
            state.cluster_content(&place, None).filter(|key| !listed.contains(*key)).cloned().collect();
        drop(state);
        let mut doubtful: BTreeSet<ClusterId> = stays.iter().map(|(cluster, _)| cluster.clone()).collect();
        doubtful.extend(gone.iter().filter_map(|key| ClusterId::new(key.namespace()).ok()));
        let (doubtful, mut unsettled) = (Vec::from_iter(doubtful), BTreeSet::<ClusterId>::new());
        for part in doubtful.chunks(BATCH_MAX) {
            match self.ask(&PublicationRequest::Unsettled { clusters: part.to_vec(), since }, Duration::ZERO).await {
                // A version without moves.
                Err(PublicationError::Refused(_)) => break,
                page => unsettled.extend(page?.unsettled),
            }
        }
        gone.retain(|key| !unsettled.contains(key.namespace()));
        stays.retain(|(cluster, _)| !unsettled.contains(cluster));
        self.delete(fence, gone).await?;
        for part in stays.chunks(BATCH_MAX) {
            let marks: Vec<Operation> =
                part.iter().filter_map(|(cluster, epoch)| stay::put_mark(&self.group, cluster, *epoch)).collect();
            self.commit(fence, marks).await?;
        }
        Ok(())
    }

    /// Deletes the marks first, so that no rest of a stay passes for the whole.
    async fn delete(&self, fence: &Precondition, mut keys: Vec<Key>) -> Result<(), PublicationError> {
        keys.sort_by_key(|key| !stay::is_mark(key));
        let deletions: Vec<Operation> = keys.into_iter().map(Operation::Delete).collect();
        for part in deletions.chunks(BATCH_MAX) {
            self.commit(fence, part.to_vec()).await?;
        }
        Ok(())
    }

    fn small_bytes(&self) -> u64 {
        self.space.small_bytes(&*self.federation)
    }

    fn cursor(&self, revision: Revision, confirmed_ms: u64) -> Option<Operation> {
        let cursor =
            json!({"metadata": {}, "revision": revision, "confirmed_ms": confirmed_ms, "resources": *PUBLISHED});
        Some(Operation::Put(copy::cursor_key(&self.group), Draft::of(&cursor)?))
    }

    /// A precondition that the cursor is unchanged. It stops a former leader's late commit from restoring a revoked
    /// binding.
    fn fence(&self, state: &State) -> Precondition {
        let key = copy::cursor_key(&self.group);
        match state.get(&key) {
            Some(cursor) => Precondition::At(key, cursor.revision()),
            None => Precondition::Absent(key),
        }
    }

    async fn ask(&self, question: &PublicationRequest, wait: Duration) -> Result<Page, PublicationError> {
        let response =
            tokio::time::timeout(wait + RESPONSE_TIMEOUT, ask(&*self.federation, &self.group, question)).await;
        response.map_err(|late| PublicationError::Unavailable(late.to_string()))?
    }

    async fn state(&self) -> Result<Arc<State>, PublicationError> {
        self.federation
            .local()
            .read_linearizable()
            .await
            .map_err(|error| PublicationError::Unavailable(error.to_string()))
    }

    async fn commit(&self, fence: &Precondition, operations: Vec<Operation>) -> Result<(), PublicationError> {
        if operations.is_empty() {
            return Ok(());
        }
        let txn = Txn { time_ms: self.clock.wall_ms(), preconditions: vec![fence.clone()], operations };
        match self.federation.local().submit(txn).await {
            Ok(Outcome::Done { .. }) => Ok(()),
            Ok(Outcome::Refused(refusal)) => Err(PublicationError::Unavailable(refusal.to_string())),
            Err(error) => Err(PublicationError::Unavailable(error.to_string())),
        }
    }
}

impl Reconciler for PublicationMirror {
    const NAME: ReconcilerName = ReconcilerName::Publications;

    fn reconcile(&mut self) -> BoxFuture<'_, Result<Wake, ReconcileError>> {
        Box::pin(async {
            self.follow().await.map_err(|error| self.failure(&error))?;
            Ok(Wake::after(GATHER))
        })
    }
}

/// Deletes the copy of a group that has left the federation, and then does nothing.
pub struct CopyRemoval(pub PublicationMirror);

impl Reconciler for CopyRemoval {
    const NAME: ReconcilerName = ReconcilerName::Publications;

    fn reconcile(&mut self) -> BoxFuture<'_, Result<Wake, ReconcileError>> {
        Box::pin(async {
            let is_done = self.0.forget().await.map_err(|error| {
                ReconcileError::Failed(format!("the copy of the removed region {} stays: {error}", self.0.group))
            })?;
            Ok(if is_done { Wake::default() } else { Wake::after(REMOVAL_EVERY) })
        })
    }
}
