//! Maintains the copy of one other group's publications: lists them, then follows changes from a cursor. The runner
//! runs it on the group's leader.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use hanse_base::clock::Clock;
use hanse_base::id::{GroupId, Revision};
use hanse_base::net::BoxFuture;
use hanse_runner::reconciler::{ReconcileError, Reconciler, ReconcilerName};
use hanse_runner::wake::Wake;
use hanse_store::key::Key;
use hanse_store::object::Draft;
use hanse_store::state::State;
use hanse_store::txn::{Operation, Outcome, Precondition, Txn};
use serde_json::json;

use crate::copy;
use crate::excerpt::PUBLISHED;
use crate::intake::Intake;
pub use crate::message::PublicationError;
use crate::message::{Page, PublicationRequest, ask};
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
const DELETIONS_MAX: usize = 1_000;

/// Follows one group.
pub struct PublicationMirror {
    federation: Arc<dyn Federation>,
    clock: Arc<dyn Clock>,
    group: GroupId,
    confirm_every: Duration,
    bytes_max: u64,
    /// The revision that the copy has reached, if it is ahead of the stored cursor.
    position: Option<Revision>,
    /// Whether the last step succeeded.
    is_following: bool,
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
            bytes_max: limits.copy_bytes_max,
            position: None,
            is_following: false,
        }
    }

    /// After a start or a failure, confirms the copy at once and compares it with a full list: the other region may
    /// have been restored meanwhile, and may have given the cursor's revision to another change.
    async fn follow(&mut self) -> Result<(), PublicationError> {
        if std::mem::take(&mut self.is_following) {
            self.step(self.confirm_every).await?;
        } else {
            self.step(Duration::ZERO).await?;
            self.compare().await?;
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
        let lacks_objects = copy::left_out(&state, &self.group) > 0;
        let can_be_completed = lacks_objects && self.intake(&state).has_room();
        drop(state);
        let Some(cursor) = cursor.filter(|cursor| cursor.resources == *PUBLISHED && !can_be_completed) else {
            self.position = None;
            return self.list(&fence).await;
        };
        let wait = if lacks_objects { wait.min(ROOM_EVERY) } else { wait };
        let after = self.position.take().unwrap_or(cursor.revision);
        let wait_ms = u64::try_from(wait.as_millis()).unwrap_or(u64::MAX);
        let page = match self.ask(&PublicationRequest::Changes { after, wait_ms }, wait).await {
            Err(PublicationError::Expired) => return self.list(&fence).await,
            page => page?,
        };
        let mut operations = self.intake(&*self.state().await?).take(&page.items)?.operations;
        let now_ms = self.clock.wall_ms();
        // Store the cursor even if the items change nothing: each daemon compares it with the group's last change.
        if !page.items.is_empty() || Duration::from_millis(now_ms.abs_diff(cursor.confirmed_ms)) >= self.confirm_every {
            operations.extend(self.cursor(page.revision, if page.more { cursor.confirmed_ms } else { now_ms }));
        }
        self.commit(&fence, operations).await?;
        self.position = Some(page.revision);
        Ok(())
    }

    /// Lists everything, and commits the differences.
    async fn compare(&mut self) -> Result<(), PublicationError> {
        self.position = None;
        let fence = self.fence(&*self.state().await?);
        self.list(&fence).await
    }

    /// Removes the copy of a group that has left the federation.
    ///
    /// # Errors
    /// The local group is unavailable.
    pub async fn forget(&self) -> Result<(), PublicationError> {
        let fence = self.fence(&*self.state().await?);
        self.keep_only(&fence, &BTreeSet::new()).await?;
        self.commit(&fence, vec![Operation::Delete(copy::cursor_key(&self.group))]).await
    }

    /// Copies everything, page by page. The cursor is the first page's revision, so later changes are replayed.
    async fn list(&self, fence: &Precondition) -> Result<(), PublicationError> {
        let begun_ms = self.clock.wall_ms();
        let (mut after, mut first, mut listed) = (None, None, BTreeSet::new());
        loop {
            let mut page = self.ask(&PublicationRequest::List { after }, Duration::ZERO).await?;
            let revision = *first.get_or_insert(page.revision);
            let taken = self.intake(&*self.state().await?).take(&page.items)?;
            self.commit(fence, taken.operations).await?;
            listed.extend(taken.keys);
            after = page.items.pop().filter(|_| page.more).map(|item| (item.resource, item.cluster, item.name));
            if after.is_none() {
                self.keep_only(fence, &listed).await?;
                return self.commit(fence, self.cursor(revision, begun_ms).into_iter().collect()).await;
            }
        }
    }

    async fn keep_only(&self, fence: &Precondition, kept: &BTreeSet<Key>) -> Result<(), PublicationError> {
        let (state, place, cursor) = (self.state().await?, copy::place(&self.group), copy::cursor_key(&self.group));
        let gone = state.cluster_content(&place, None).filter(|key| **key != cursor && !kept.contains(*key));
        let deletions: Vec<Operation> = gone.cloned().map(Operation::Delete).collect();
        for part in deletions.chunks(DELETIONS_MAX) {
            self.commit(fence, part.to_vec()).await?;
        }
        Ok(())
    }

    fn intake<'a>(&'a self, state: &'a State) -> Intake<'a> {
        let disk_has_room = self.federation.local().has_room();
        Intake { state, group: &self.group, bytes_max: self.bytes_max, disk_has_room }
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
            self.0.forget().await.map_err(|error| {
                ReconcileError::Failed(format!("the copy of the removed region {} stays: {error}", self.0.group))
            })?;
            Ok(Wake::default())
        })
    }
}
