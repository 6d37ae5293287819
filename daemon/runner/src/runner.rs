//! The loop around every reconciler.

use std::future::pending;
use std::sync::Arc;
use std::time::Duration;

use hanse_store::watch_hub::WatchHub;
use tokio::sync::watch;

use crate::metrics::RunnerMetrics;
use crate::reconciler::{ReconcileError, Reconciler};

/// The wait after the first failure. Each further failure in a row doubles it.
const BACKOFF_MIN: Duration = Duration::from_millis(200);
const BACKOFF_MAX: Duration = Duration::from_secs(10);
const UNREACHABLE_BACKOFF_MAX: Duration = Duration::from_secs(1);

/// Runs the reconcilers of one group.
#[derive(Clone)]
pub struct Runner {
    /// Publishes the group's changes.
    pub hub: Arc<WatchHub>,
    /// True while this daemon leads the group.
    pub leadership: watch::Receiver<bool>,
    /// Turns true when the daemon stops.
    pub stop: watch::Receiver<bool>,
    /// Counts the steps.
    pub metrics: Arc<RunnerMetrics>,
}

impl Runner {
    /// Creates and drives a reconciler in each term that this daemon leads. Returns when the daemon stops.
    pub async fn run<R: Reconciler>(self, create: impl Fn() -> R) {
        self.while_leading(|| self.drive(create())).await;
    }

    /// Starts `term` whenever this daemon becomes the leader, and drops it when the daemon loses the leadership. Returns
    /// when the daemon stops. `term` calls [`Runner::drive`] for a set of reconcilers that changes.
    pub async fn while_leading<F: Future<Output = ()>>(&self, term: impl Fn() -> F) {
        let mut leadership = self.leadership.clone();
        let terms = async {
            while leadership.wait_for(|leads| *leads).await.is_ok() {
                let work = async {
                    term().await;
                    pending().await
                };
                tokio::select! {
                    biased;
                    lost = leadership.wait_for(|leads| !*leads) => if lost.is_err() { return },
                    () = work => {}
                }
            }
        };
        let mut stop = self.stop.clone();
        tokio::select! {
            biased;
            _ = stop.wait_for(|stop| *stop) => {}
            () = terms => {}
        }
    }

    /// Runs the steps of a reconciler until the future is dropped.
    pub async fn drive<R: Reconciler>(&self, mut reconciler: R) {
        let counts = self.metrics.of(R::NAME);
        let mut backoff = BACKOFF_MIN;
        loop {
            match reconciler.reconcile().await {
                Ok(wake) => {
                    counts.done.count();
                    backoff = BACKOFF_MIN;
                    wake.wait(&self.hub).await;
                }
                Err(error) => {
                    counts.failed.count();
                    let reconciler = R::NAME.as_str();
                    match error {
                        ReconcileError::Failed(error) => {
                            tracing::warn!(
                                reconciler,
                                error,
                                ?backoff,
                                "a background step failed, and will be retried"
                            );
                        }
                        ReconcileError::Unreachable(error) => {
                            backoff = backoff.min(UNREACHABLE_BACKOFF_MAX);
                            tracing::debug!(reconciler, error, ?backoff, "a background step waits for another region");
                        }
                    }
                    tokio::time::sleep(backoff).await;
                    backoff = (backoff * 2).min(BACKOFF_MAX);
                }
            }
        }
    }
}

#[cfg(test)]
mod runner_test;
