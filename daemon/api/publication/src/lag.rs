//! How far a copy is behind its home, as each daemon finds out for itself.
//!
//! The leader copies, and it can be stuck: behind a tenant's bulk, or on a disk that takes no entry. It then cannot commit that
//! fact either. So every daemon asks each other group for the revision of its last published change, and compares that with the
//! cursor in its own replica. This costs one open request for each group, and two small messages a second while the group changes.

use std::collections::{BTreeMap, VecDeque};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use hanse_base::id::{GroupId, Revision};
use hanse_store::state::State;
use tokio::time::{Instant, sleep, timeout};

use crate::copy;
use crate::message::{PublicationError, Question, ask};
use hanse_api_http::federation::Federation;

/// A change usually arrives within this time. After it the copy counts as behind.
pub const GRACE: Duration = Duration::from_secs(1);
/// Between two requests.
const PAUSE: Duration = Duration::from_millis(500);
/// How long the group holds a request while nothing changes, and how long its response may take beyond that.
const WAIT: Duration = Duration::from_secs(5);
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(2);
/// Changes of one group that are remembered. Above it the last one stands for those after it.
const PENDING_MAX: usize = 64;

/// What one daemon knows of the last changes of all other groups.
#[derive(Default)]
pub struct Lags(Mutex<BTreeMap<GroupId, Heard>>);

#[derive(Default)]
struct Heard {
    /// Whether the last request got a response.
    is_current: bool,
    /// Changes that the copy has lacked, oldest first.
    pending: VecDeque<Pending>,
}

struct Pending {
    revision: Revision,
    heard: Instant,
    /// A change that was made during a break may be of any age, and gets no grace.
    overdue: Instant,
}

impl Lags {
    /// For how long the copy has lacked a change that this daemon has heard of.
    #[must_use]
    pub fn lag(&self, state: &State, group: &GroupId) -> Duration {
        let all = self.all();
        all.get(group)
            .and_then(|heard| heard.lacked(state, group))
            .map_or(Duration::ZERO, |first| first.heard.elapsed())
    }

    /// Whether the copy lacks a change beyond its grace, or the group does not say how far it is.
    pub fn is_behind(&self, state: &State, group: &GroupId) -> bool {
        let is_overdue = |first: &Pending| first.overdue <= Instant::now();
        self.all()
            .get(group)
            .is_some_and(|heard| !heard.is_current || heard.lacked(state, group).is_some_and(is_overdue))
    }

    /// Asks one group, until it is dropped.
    pub async fn watch(&self, federation: &dyn Federation, group: GroupId) {
        self.all().entry(group.clone()).or_default();
        let mut known = None;
        loop {
            let wait = if known.is_some() { WAIT } else { Duration::ZERO };
            let wait_ms = u64::try_from(wait.as_millis()).unwrap_or(u64::MAX);
            let question = Question::Head { known: known.unwrap_or_default(), wait_ms };
            let response = timeout(wait + RESPONSE_TIMEOUT, ask(federation, &group, &question)).await;
            let pause = if matches!(response, Ok(Err(PublicationError::Refused(_)))) { WAIT } else { PAUSE };
            known = response.ok().and_then(Result::ok).map(|page| page.revision);
            self.all().entry(group.clone()).or_default().note(known, position(&federation.local().view(), &group));
            sleep(pause).await;
        }
    }

    fn all(&self) -> MutexGuard<'_, BTreeMap<GroupId, Heard>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Heard {
    fn note(&mut self, head: Option<Revision>, copied: Revision) {
        let was_current = std::mem::replace(&mut self.is_current, head.is_some());
        let Some(revision) = head else { return };
        // A group that was put back has a lower head than before.
        self.pending.retain(|pending| pending.revision > copied && pending.revision <= revision);
        let is_full = self.pending.len() >= PENDING_MAX;
        match self.pending.back_mut() {
            Some(last) if is_full || last.revision == revision => last.revision = revision,
            _ if revision > copied => {
                let heard = Instant::now();
                self.pending.push_back(Pending {
                    revision,
                    heard,
                    overdue: if was_current { heard + GRACE } else { heard },
                });
            }
            _ => {}
        }
    }

    fn lacked(&self, state: &State, group: &GroupId) -> Option<&Pending> {
        self.pending.front()?;
        let copied = position(state, group);
        self.pending.iter().find(|pending| pending.revision > copied)
    }
}

fn position(state: &State, group: &GroupId) -> Revision {
    copy::cursor(state, group).map(|cursor| cursor.revision).unwrap_or_default()
}
