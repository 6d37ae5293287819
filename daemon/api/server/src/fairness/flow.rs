//! A flow is the queue of one workspace, or of one user in it. A table holds the flows in use.

use std::collections::HashMap;
use std::hash::BuildHasher;
use std::num::NonZeroU16;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use hanse_api_http::memory::Account;
use tokio::sync::Semaphore;
use tokio::time::Instant;

use super::Shares;
use super::class::{Class, Level};

pub(super) struct Flow {
    /// Bounds the waiting requests.
    pub(super) queue: Semaphore,
    /// Held by the request at the front of the queue.
    pub(super) turn: tokio::sync::Mutex<()>,
    pub(super) concurrency: Semaphore,
    pub(super) watches: Arc<Semaphore>,
    /// The memory of its requests and unread responses.
    pub(super) request_memory: Account,
    /// The memory of its watches.
    pub(super) watch_memory: Account,
    /// A leaky bucket: the time at which the flow's CPU share will have covered its usage.
    paid_at: Mutex<Instant>,
}

impl Flow {
    fn new(queued: usize, concurrency: NonZeroU16, watches: NonZeroU16) -> Arc<Self> {
        Arc::new(Self {
            queue: Semaphore::new(queued),
            turn: tokio::sync::Mutex::default(),
            concurrency: Semaphore::new(concurrency.get().into()),
            watches: Arc::new(Semaphore::new(watches.get().into())),
            request_memory: Account::default(),
            watch_memory: Account::default(),
            paid_at: Mutex::new(Instant::now()),
        })
    }

    pub(super) fn charge(&self, time: Duration) {
        let (now, mut paid_at) = (Instant::now(), locked(&self.paid_at));
        *paid_at = (now.max(*paid_at) + time).min(now + DEBT_MAX);
    }

    /// The time until the flow is back within its share.
    pub(super) fn debt(&self) -> Duration {
        locked(&self.paid_at).saturating_duration_since(Instant::now() + BURST)
    }

    /// Waits until the flow is within its share.
    pub(super) async fn paced(&self) {
        let wait = self.debt();
        if !wait.is_zero() {
            tokio::time::sleep(wait).await;
        }
    }
}

#[derive(Default)]
pub(super) struct Flows(Mutex<Table>);

#[derive(Default)]
struct Table {
    /// Keyed by a randomly keyed hash of the flow's identity, so that a look-up allocates nothing.
    flows: HashMap<u64, Arc<Flow>>,
    /// At this size the idle flows are removed.
    sweep_at: usize,
    /// The logical cluster of the last request, and the time of that request.
    last: Option<(u64, Instant)>,
    /// The time of the last request for any other logical cluster.
    other: Option<Instant>,
}

impl Flows {
    /// The flows of the user and of the workspace, and whether another workspace is active.
    pub(super) fn of(&self, class: &Class<'_>, shares: &Shares) -> (Arc<Flow>, Arc<Flow>, bool) {
        let (now, mut table) = (Instant::now(), locked(&self.0));
        if table.flows.len() >= table.sweep_at {
            table.flows.retain(|_, flow| {
                Arc::strong_count(flow) > 1 || flow.request_memory.bytes() > 0 || *locked(&flow.paid_at) > now
            });
            table.sweep_at = 2 * table.flows.len() + IDLE_FLOWS;
        }
        let (hasher, is_forwarded) = (table.flows.hasher(), class.level == Level::Forwarded);
        let cluster = hasher.hash_one(&class.cluster);
        let workspace = hasher.hash_one((cluster, class.level, class.is_lease, is_forwarded.then(|| class.identity())));
        let user = hasher.hash_one((workspace, class.identity()));
        let mut flow = |key, queued, concurrency, watches| {
            Arc::clone(table.flows.entry(key).or_insert_with(|| Flow::new(queued, concurrency, watches)))
        };
        let user = flow(user, USER_QUEUED_MAX, shares.user_requests_max, shares.user_watches_max);
        let workspace =
            flow(workspace, WORKSPACE_QUEUED_MAX, shares.workspace_requests_max, shares.workspace_watches_max);
        if class.cluster.is_some()
            && let Some((last, at)) = table.last.replace((cluster, now))
            && last != cluster
        {
            table.other = Some(at);
        }
        (user, workspace, table.other.is_some_and(|at| now.saturating_duration_since(at) < ACTIVE))
    }
}

fn locked<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

/// The maximum number of waiting requests of one user in one workspace; further ones get 429.
pub(super) const USER_QUEUED_MAX: usize = 256;
/// The maximum number of waiting requests of one workspace; further ones get 429.
pub(super) const WORKSPACE_QUEUED_MAX: usize = 512;
/// A workspace may use its share of this much time in one burst.
const BURST: Duration = Duration::from_secs(1);
/// Caps a flow's debt. Usage is measured as elapsed time, so a stall of the machine is charged too, and must not lock a
/// workspace out.
const DEBT_MAX: Duration = Duration::from_secs(5);
/// A workspace counts as active for this long after a request.
const ACTIVE: Duration = Duration::from_secs(1);
/// The number of idle flows that the table may hold, in addition to one for each flow in use.
const IDLE_FLOWS: usize = 1_024;
