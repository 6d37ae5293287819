//! Measures how far a copy lags behind its home. Each daemon measures this independently.
//!
//! The leader maintains the copy, and it can be stuck: behind a tenant's bulk writes, or on a disk that accepts no log
//! entry. It then cannot commit that fact either. So every daemon asks each other group for the revision of its last
//! published change, and compares that with the cursor in its own replica. This costs one open request for each group,
//! and two small messages a second while the group changes.

use std::collections::{BTreeMap, VecDeque};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use hanse_base::id::{GroupId, Revision};
use hanse_store::state::State;
use tokio::time::{Instant, sleep, timeout};

use crate::copy;
use crate::message::{PublicationError, PublicationRequest, ask};
use hanse_api_http::federation::Federation;

/// A change usually arrives within this time. After it the copy counts as behind.
pub const GRACE: Duration = Duration::from_secs(1);
/// The pause between requests.
const PAUSE: Duration = Duration::from_millis(500);
/// The long-poll wait of a request while nothing changes, and the additional timeout of its response.
const WAIT: Duration = Duration::from_secs(5);
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(2);
/// Maximum pending changes tracked for one group. Above it, later changes are merged into the last entry.
const PENDING_MAX: usize = 64;

/// One daemon's knowledge of the latest changes of all other groups.
#[derive(Default)]
pub struct Lags(Mutex<BTreeMap<GroupId, GroupLag>>);

#[derive(Default)]
struct GroupLag {
    /// Whether the last request got a response.
    is_current: bool,
    /// Changes not yet seen in the copy, oldest first.
    pending: VecDeque<PendingRevision>,
}

struct PendingRevision {
    revision: Revision,
    heard: Instant,
    /// The end of the grace period. A change made during an interruption may be of any age, and gets none.
    overdue: Instant,
}

impl Lags {
    /// The time for which the copy has lacked a change that this daemon knows of.
    #[must_use]
    pub fn lag(&self, state: &State, group: &GroupId) -> Duration {
        let all = self.all();
        all.get(group)
            .and_then(|heard| heard.lacked(state, group))
            .map_or(Duration::ZERO, |first| first.heard.elapsed())
    }

    /// Whether the copy lacks a change beyond its grace period, or the group did not respond to the last poll.
    pub fn is_behind(&self, state: &State, group: &GroupId) -> bool {
        let is_overdue = |first: &PendingRevision| first.overdue <= Instant::now();
        self.all()
            .get(group)
            .is_some_and(|heard| !heard.is_current || heard.lacked(state, group).is_some_and(is_overdue))
    }

    /// Polls one group until the future is dropped.
    pub async fn watch(&self, federation: &dyn Federation, group: GroupId) {
        self.all().entry(group.clone()).or_default();
        let mut known = None;
        loop {
            let wait = if known.is_some() { WAIT } else { Duration::ZERO };
            let wait_ms = u64::try_from(wait.as_millis()).unwrap_or(u64::MAX);
            let question = PublicationRequest::Head { known: known.unwrap_or_default(), wait_ms };
            let response = timeout(wait + RESPONSE_TIMEOUT, ask(federation, &group, &question)).await;
            let pause = if matches!(response, Ok(Err(PublicationError::Refused(_)))) { WAIT } else { PAUSE };
            known = response.ok().and_then(Result::ok).map(|page| page.revision);
            self.all()
                .entry(group.clone())
                .or_default()
                .note(known, position(&federation.local().read_local(), &group));
            sleep(pause).await;
        }
    }

    fn all(&self) -> MutexGuard<'_, BTreeMap<GroupId, GroupLag>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl GroupLag {
    fn note(&mut self, head: Option<Revision>, copied: Revision) {
        let was_current = std::mem::replace(&mut self.is_current, head.is_some());
        let Some(revision) = head else { return };
        // A restored group can have a lower head revision than before.
        self.pending.retain(|pending| pending.revision > copied && pending.revision <= revision);
        let is_full = self.pending.len() >= PENDING_MAX;
        match self.pending.back_mut() {
            Some(last) if is_full || last.revision == revision => last.revision = revision,
            _ if revision > copied => {
                let heard = Instant::now();
                self.pending.push_back(PendingRevision {
                    revision,
                    heard,
                    overdue: if was_current { heard + GRACE } else { heard },
                });
            }
            _ => {}
        }
    }

    fn lacked(&self, state: &State, group: &GroupId) -> Option<&PendingRevision> {
        self.pending.front()?;
        let copied = position(state, group);
        self.pending.iter().find(|pending| pending.revision > copied)
    }
}

fn position(state: &State, group: &GroupId) -> Revision {
    copy::cursor(state, group).map(|cursor| cursor.revision).unwrap_or_default()
}
