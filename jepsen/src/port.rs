//! The interface between the harness and the workloads.

use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use serde_json::Value;
use tokio::sync::watch;

use crate::history::{Op, Recorder};
use crate::verdict::Verdict;

/// A boxed future, so that traits with async methods are dyn-compatible.
pub type BoxFuture<'a, T> = Pin<Box<dyn Future<Output = T> + Send + 'a>>;

/// A workload: the clients' operations, and the rules that their history must satisfy.
///
/// The harness calls `setup` on a healthy cluster and runs [`Workload::concurrency`] loops of `operate` while the
/// nemesis injects faults. Then it stops the loops, heals everything, waits until every daemon is ready, calls
/// `finish`, and checks the history.
pub trait Workload: Send + Sync {
    /// Its name on the command line.
    fn name(&self) -> &'static str;

    /// The number of concurrent loops.
    fn concurrency(&self) -> u64;

    /// Creates the workspaces and initial objects that the operations need. Its requests are not in the history unless
    /// it records them.
    fn setup<'a>(&'a self, run: &'a Run) -> BoxFuture<'a, anyhow::Result<()>>;

    /// Runs one loop: sends and records operations one after the other, until [`Run::goes_on`] returns false.
    fn operate<'a>(&'a self, run: &'a Run, place: u64) -> BoxFuture<'a, ()>;

    /// Does the final reads after everything is healed, and records them too. It may and should retry.
    fn finish<'a>(&'a self, run: &'a Run) -> BoxFuture<'a, anyhow::Result<()>>;

    /// Checks whether the rules held and whether the history is rich enough to show that. A pure function of the
    /// history, so that a stored history can be checked again.
    fn check(&self, history: &[Op]) -> Verdict;
}

/// State shared by the loops of one run.
pub struct Run {
    /// The client of the daemons.
    pub client: Arc<dyn Client>,
    /// Records the operations.
    pub recorder: Arc<Recorder>,
    /// Seeds all random choices; use `Random::of(seed, ..)`.
    pub seed: u64,
    /// The most operations per second of all loops together. A loop that is ahead waits.
    pub rate: f64,
    /// The region of all the workload's workspaces. Without one, each region has some.
    pub home: Option<String>,
    /// True from the moment when loops should end.
    pub stop: watch::Receiver<bool>,
}

impl Run {
    /// Whether loops should go on.
    #[must_use]
    pub fn goes_on(&self) -> bool {
        !*self.stop.borrow()
    }

    /// Waits, but not beyond the end of the run.
    pub async fn pause(&self, duration: Duration) {
        let mut stop = self.stop.clone();
        // Either may come first: the timer or the end of the run.
        tokio::select! {
            () = tokio::time::sleep(duration) => {}
            _ = stop.wait_for(|stop| *stop) => {}
        }
    }
}

/// A daemon as a workload sees it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Target {
    /// Its name, `eu-1`.
    pub name: String,
    /// Its region.
    pub region: String,
}

/// One request of the Kubernetes API.
#[derive(Debug, Clone, PartialEq)]
pub struct Request {
    /// `GET`, `POST`, `PUT`, `PATCH`, `DELETE`.
    pub method: &'static str,
    /// Path and query, from `/clusters/...` on.
    pub path: String,
    /// The body; null is none. A `PATCH` is a JSON merge patch.
    pub body: Value,
    /// The request fails if no response arrives within this time.
    pub timeout: Duration,
}

impl Request {
    /// A request with the usual timeout.
    #[must_use]
    pub fn new(method: &'static str, path: impl Into<String>, body: Value) -> Self {
        Self { method, path: path.into(), body, timeout: Self::TIMEOUT }
    }

    /// Long enough for an election, and short enough that a dead daemon does not block a loop.
    pub const TIMEOUT: Duration = Duration::from_secs(5);
}

/// A complete response.
#[derive(Debug, Clone, PartialEq)]
pub struct Answer {
    /// The HTTP status.
    pub status: u16,
    /// The body as JSON; null if it is not JSON.
    pub body: Value,
}

/// The reason why there is no response.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum NoAnswer {
    /// The request never left: no connection. It certainly had no effect.
    NotSent(String),
    /// It may have had an effect: timeout, broken connection.
    Unknown(String),
}

impl std::fmt::Display for NoAnswer {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::NotSent(why) => write!(f, "not sent: {why}"),
            Self::Unknown(why) => write!(f, "no answer: {why}"),
        }
    }
}

/// A client of the daemons. It sends each request once and never retries.
pub trait Client: Send + Sync {
    /// All daemons. A nemesis may add and remove some.
    fn targets(&self) -> Vec<Target>;

    /// Sends one request to one daemon.
    fn request<'a>(&'a self, daemon: &'a str, request: Request) -> BoxFuture<'a, Result<Answer, NoAnswer>>;

    /// Opens a watch. A response other than 200 is returned as [`Opened::Refused`].
    fn watch<'a>(&'a self, daemon: &'a str, path: &'a str) -> BoxFuture<'a, Result<Opened, NoAnswer>>;
}

/// The result of opening a watch.
pub enum Opened {
    /// Events will come.
    Stream(Box<dyn Events>),
    /// The server refused it.
    Refused(Answer),
}

/// The events of one watch.
pub trait Events: Send {
    /// The next event, `{"type": .., "object": ..}`; `Ok(None)` at the end of the stream.
    fn next(&mut self) -> BoxFuture<'_, Result<Option<Value>, NoAnswer>>;
}
