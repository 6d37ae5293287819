//! Fair queuing: keeps one workspace, or one user in it, from starving the others.
//!
//! ```text
//! request ──► user's permit ──► workspace's permit ──► workspace's CPU rate limit ──► priority level's permit
//! ```
//! One request of each user waits at the workspace, and one of each workspace at the priority level. All queues are
//! FIFO, so users and workspaces take turns however many requests each has sent.
//!
//! Concurrency limits bound the requests that wait for a disk, a webhook or another region. Most reads never wait, so
//! no concurrency limit would slow a flood of them. The rate limit does, by charging their CPU time.
//!
//! Memory is shared by the same users and workspaces (`pools`). A request takes its part before it queues.

mod class;
mod flow;
mod pools;
mod shown;

use std::num::NonZeroU16;
use std::sync::Arc;
use std::time::Duration;

use futures_util::FutureExt;
use hanse_metrics::counter::Counter;
use hanse_metrics::exposition::Exposition;
use hanse_metrics::histogram::Histogram;
use hanse_metrics::metric::Metric;
use serde::Deserialize;
use tokio::sync::{Semaphore, SemaphorePermit};
use tokio::time::Instant;

pub(crate) use class::Class;
use flow::{Flow, Flows};
use hanse_api_http::body::Response;
use hanse_api_http::memory;
use hanse_api_http::status::ApiError;
use pools::Pools;

/// The limits for one workspace, and for one user in it, at one daemon: `[fairness]` in the configuration.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Shares {
    workspace_requests_max: NonZeroU16,
    user_requests_max: NonZeroU16,
    workspace_watches_max: NonZeroU16,
    user_watches_max: NonZeroU16,
    /// The share of one core, enforced while other workspaces are active.
    workspace_cpu_percent: NonZeroU16,
}

impl Default for Shares {
    fn default() -> Self {
        let number = |number| NonZeroU16::new(number).expect("no default is zero");
        Self {
            workspace_requests_max: number(128),
            user_requests_max: number(64),
            workspace_watches_max: number(8_192),
            user_watches_max: number(4_096),
            workspace_cpu_percent: number(25),
        }
    }
}

/// The queues of one daemon.
pub(crate) struct Fairness {
    shares: Shares,
    flows: Flows,
    /// The concurrency limits, indexed by `class::Level`.
    levels: [Semaphore; 4],
    /// Bounds the requests that wait behind another one of their workspace.
    queue: Semaphore,
    waits: Histogram,
    refused: [Counter; 3],
    /// `None` if the daemon knows no limit of its memory.
    pools: Option<Pools>,
}

/// The reason for a 429.
#[derive(Clone, Copy)]
enum Refusal {
    QueueFull,
    TimedOut,
    Watches,
}

impl Fairness {
    pub(crate) fn new(shares: Shares) -> Self {
        Self {
            shares,
            flows: Flows::default(),
            levels: class::SEATS.map(Semaphore::new),
            queue: Semaphore::new(QUEUED_MAX),
            waits: Histogram::of_durations(),
            refused: Default::default(),
            pools: None,
        }
    }

    /// Also shares the parts of this memory limit that are for requests and watches.
    pub(crate) fn within(self, memory_limit: Option<u64>) -> Self {
        Self { pools: memory_limit.map(Pools::new), ..self }
    }

    /// Runs `work` once the request has its permits. A watch holds them until its stream starts.
    ///
    /// # Errors
    /// 429 before the work has started, or the work's own error.
    pub(crate) async fn run(
        &self,
        class: &Class<'_>,
        mut work: impl Future<Output = Result<Response, ApiError>> + Unpin,
    ) -> Result<Response, ApiError> {
        let (user, workspace, is_contended) = self.flows.of(class, &self.shares);
        let watch = |flow: &Flow| {
            Arc::clone(&flow.watches).try_acquire_owned().ok().ok_or_else(|| self.refuse(Refusal::Watches))
        };
        let watches = if class.is_watch { Some((watch(&user)?, watch(&workspace)?)) } else { None };
        let reserved = self.pools.as_ref().map(|pools| pools.admit(class, &user, &workspace)).transpose()?;
        let charge = |cost: Duration| {
            if is_contended {
                workspace.charge(cost * 100 / u32::from(self.shares.workspace_cpu_percent.get()));
            }
        };
        let concurrency = || async {
            let _user_turn = user.turn.lock().await;
            let of_user = user.concurrency.acquire().await.ok();
            let _workspace_turn = workspace.turn.lock().await;
            let of_workspace = workspace.concurrency.acquire().await.ok();
            workspace.paced().await;
            charge(REQUEST_COST);
            [of_user, of_workspace, self.levels[class.level as usize].acquire().await.ok()]
        };
        let _permits = match self.at_once(class, &user, &workspace) {
            Some(concurrency) => {
                charge(REQUEST_COST);
                concurrency
            }
            None => Box::pin(self.queued(&user, &workspace, concurrency())).await.map_err(|why| self.refuse(why))?,
        };
        // Charge each poll at once, so that a client cannot avoid the cost by disconnecting.
        let metered = std::future::poll_fn(|context| {
            let began = is_contended.then(Instant::now);
            let polled = work.poll_unpin(context);
            began.into_iter().for_each(|began| charge(began.elapsed()));
            polled
        });
        let mut response = memory::scope(reserved.clone(), metered).await?;
        if let (Some(pools), Some(reserved)) = (&self.pools, reserved) {
            response = pools.keep(class, (&user, &workspace), reserved, response);
        }
        charge(Duration::from_nanos(http_body::Body::size_hint(response.body()).lower().saturating_mul(BYTE_COST_NS)));
        Ok(match watches {
            Some(watches) => {
                response.map(|stream| stream.holding((watches, Arc::clone(&user), Arc::clone(&workspace))))
            }
            None => response,
        })
    }

    /// Runs a request to a mounted cluster. It takes memory like any other, but no permit, because it may stay open.
    ///
    /// # Errors
    /// 429 before the work has started, or the work's own error.
    pub(crate) async fn run_mounted(
        &self,
        class: &Class<'_>,
        work: impl Future<Output = Result<Response, ApiError>>,
    ) -> Result<Response, ApiError> {
        let Some(pools) = &self.pools else { return work.await };
        let (user, workspace, _) = self.flows.of(class, &self.shares);
        let buffers = pools.admit_mounted(class, &user, &workspace)?;
        let response = memory::scope(Some(pools.request(&user, &workspace)), work).await?;
        let unread = pools.request(&user, &workspace);
        Ok(response.map(|stream| unread.paced(stream, 0, false).holding((buffers, user, workspace))))
    }

    /// Opens a charge for the response to a failed request. A message can quote the whole body.
    pub(crate) fn failure_charge(&self, class: &Class<'_>) -> Option<memory::Charge> {
        let pools = self.pools.as_ref()?;
        let (user, workspace, _) = self.flows.of(class, &self.shares);
        Some(pools.request(&user, &workspace))
    }

    pub(crate) fn write_metrics(&self, out: &mut Exposition) {
        out.histogram(&WAITS, &[], &self.waits.observed());
        for (why, counter) in ["queue-full", "timed-out", "watches"].iter().zip(&self.refused) {
            out.sample(&REFUSED, &[why], counter.value());
        }
        out.sample(&REFUSED, &["memory"], self.pools.as_ref().map_or(0, Pools::refusals));
    }

    /// The fast path: takes the permits if they are free and no request of the workspace waits. It cannot overtake,
    /// because tokio's semaphore gives a freed permit to its waiters first.
    fn at_once<'a>(
        &'a self,
        class: &Class<'_>,
        user: &'a Flow,
        workspace: &'a Flow,
    ) -> Option<[Option<SemaphorePermit<'a>>; 3]> {
        if workspace.queue.available_permits() < flow::WORKSPACE_QUEUED_MAX || !workspace.debt().is_zero() {
            return None;
        }
        let concurrency = [&user.concurrency, &workspace.concurrency, &self.levels[class.level as usize]]
            .map(|concurrency| concurrency.try_acquire().ok());
        concurrency.iter().all(Option::is_some).then_some(concurrency)
    }

    /// Waits for the permits, bounding the queue lengths and the wait.
    async fn queued<T>(
        &self,
        user: &Flow,
        workspace: &Flow,
        concurrency: impl Future<Output = T>,
    ) -> Result<T, Refusal> {
        fn place(queue: &Semaphore) -> Result<SemaphorePermit<'_>, Refusal> {
            queue.try_acquire().or(Err(Refusal::QueueFull))
        }
        let mut concurrency = std::pin::pin!(concurrency);
        if let Some(concurrency) = concurrency.as_mut().now_or_never() {
            return Ok(concurrency);
        }
        // A workspace's first request may wait even where others have filled the daemon's queue.
        let is_behind = workspace.queue.available_permits() < flow::WORKSPACE_QUEUED_MAX;
        let _places =
            (place(&user.queue)?, place(&workspace.queue)?, is_behind.then(|| place(&self.queue)).transpose()?);
        let _wait = hanse_api_egress::waits::begin();
        let began = Instant::now();
        let concurrency = tokio::time::timeout(QUEUE_TIMEOUT, concurrency).await;
        self.waits.observe_duration(began.elapsed());
        concurrency.or(Err(Refusal::TimedOut))
    }

    fn refuse(&self, why: Refusal) -> ApiError {
        self.refused[why as usize].count();
        let Shares { user_watches_max, workspace_watches_max, .. } = self.shares;
        ApiError::TooManyRequests(match why {
            Refusal::Watches => format!(
                "too many watches: a user may have {user_watches_max} and a workspace {workspace_watches_max}, please close some"
            ),
            _ => "too many requests of this user or this workspace, please try again later".to_owned(),
        })
    }
}

/// The maximum number of queued requests; further ones get 429. Together with the permits of all levels it is below
/// `REQUESTS_IN_FLIGHT_MAX`.
const QUEUED_MAX: usize = 1_536;
/// A request that waits longer gets 429.
const QUEUE_TIMEOUT: Duration = Duration::from_secs(15);
/// Charged for the work that is not measured: TLS, HTTP, authentication, replication.
const REQUEST_COST: Duration = Duration::from_micros(100);
/// Charged for each byte of a response.
const BYTE_COST_NS: u64 = 1;

const WAITS: Metric =
    Metric::histogram("hanse_api_queue_wait_seconds", &[], "The wait of requests that could not begin at once");
const REFUSED: Metric = Metric::counter(
    "hanse_api_queue_refusals_total",
    &["why"],
    "Requests that got 429 for a limit of their user or workspace",
);
/// The metrics of fairness, for the reference page.
pub const METRICS: [&Metric; 2] = [&WAITS, &REFUSED];

#[cfg(test)]
mod fairness_test;
