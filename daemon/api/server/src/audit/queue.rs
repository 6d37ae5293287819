//! The event queue of one sink. Delivers batches at least once and in order, except for events that the sink rejects.

use std::collections::VecDeque;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use bytes::Bytes;
use hanse_api_http::memory::Part;
use hanse_base::net::BoxFuture;
use hanse_metrics::exposition::Exposition;
use hanse_metrics::metric::Metric;
use tokio::sync::watch;
use tokio::time::Instant;

/// A destination for audit events.
pub trait Sink: Send + Sync {
    /// Its label in metrics and logs.
    fn name(&self) -> &'static str;

    /// Writes a batch of events. Each is one line of JSON, including its line feed.
    ///
    /// # Errors
    /// [`SinkError`]: the sink is unavailable, or rejects the batch.
    fn write(&self, lines: Vec<Bytes>) -> BoxFuture<'_, Result<(), SinkError>>;
}

/// A sink did not accept a batch.
#[derive(Debug, thiserror::Error)]
pub enum SinkError {
    /// The sink may accept the batch later.
    #[error("{0}")]
    Unavailable(String),
    /// The sink rejects the batch, or the format of the request.
    #[error("{0}")]
    Rejected(String),
}

pub(super) struct Queue {
    sink: Box<dyn Sink>,
    /// Whether events that the sink rejects are kept for another attempt.
    keeps_rejected: bool,
    backlog: Mutex<Backlog>,
}

#[derive(Default)]
struct Backlog {
    /// A batch stays here until the sink has accepted it.
    lines: VecDeque<Bytes>,
    /// Events that a working sink has rejected one by one. They do not hold up the others.
    rejected: VecDeque<Bytes>,
    /// The time of the next retry of `rejected`; `None` means immediately.
    retry_at: Option<Instant>,
    /// The total size of `lines` and `rejected`.
    bytes: usize,
    written: u64,
    dropped: u64,
}

/// The capacity of a queue in this process.
fn bytes_max() -> usize {
    QUEUE_BYTES_MAX.min(Part::Buffer.bytes())
}

impl Backlog {
    /// Removes the oldest events.
    fn remove(&mut self, count: usize) -> &mut Self {
        self.bytes -= self.lines.drain(..count).map(|line| line.len()).sum::<usize>();
        self
    }
}

impl Queue {
    pub(super) fn new(sink: Box<dyn Sink>, keeps_rejected: bool) -> Self {
        Self { sink, keeps_rejected, backlog: Mutex::default() }
    }

    pub(super) fn push(&self, line: Bytes) {
        let mut backlog = self.backlog();
        if backlog.bytes + line.len() > bytes_max() {
            backlog.dropped += 1;
        } else {
            backlog.bytes += line.len();
            backlog.lines.push_back(line);
        }
    }

    pub(super) fn is_half_full(&self) -> bool {
        self.backlog().bytes > bytes_max() / 2
    }

    pub(super) async fn deliver(&self, mut stop: watch::Receiver<bool>) {
        let (mut pause, mut is_stopping) = (BATCH_INTERVAL, false);
        while !is_stopping {
            is_stopping = tokio::time::timeout(pause, stop.wait_for(|stop| *stop)).await.is_ok();
            let works = self.flush().await;
            if works {
                self.retry_rejected().await;
            }
            pause = if works { BATCH_INTERVAL } else { (pause * 2).min(RETRY_INTERVAL_MAX) };
        }
    }

    pub(super) fn write_metrics(&self, out: &mut Exposition) {
        let (backlog, sink) = (self.backlog(), self.sink.name());
        out.sample(&EVENTS, &[sink, "written"], backlog.written);
        out.sample(&EVENTS, &[sink, "dropped"], backlog.dropped);
        out.sample(&QUEUED, &[sink], backlog.bytes as u64);
    }

    /// Writes what is queued at this moment. False when the sink is unavailable.
    async fn flush(&self) -> bool {
        let (mut left, mut count_max) = (self.backlog().lines.len(), usize::MAX);
        while left > 0 {
            let batch = self.batch(left.min(count_max));
            let count = batch.len();
            match self.write(batch).await {
                Ok(()) => {
                    self.backlog().remove(count).written += count as u64;
                    count_max = count_max.saturating_mul(2);
                }
                Err(SinkError::Unavailable(_)) => return false,
                Err(SinkError::Rejected(_)) if !self.keeps_rejected => {
                    self.backlog().remove(count).dropped += count as u64
                }
                // One event, or the size of the batch, may be the reason.
                Err(SinkError::Rejected(_)) if count > 1 => {
                    count_max = count / 2;
                    continue;
                }
                // A sink that rejects an empty batch rejects everything.
                Err(SinkError::Rejected(_)) if self.sink.write(Vec::new()).await.is_err() => return false,
                Err(SinkError::Rejected(_)) => {
                    let mut backlog = self.backlog();
                    let line = backlog.lines.pop_front();
                    backlog.rejected.extend(line);
                }
            }
            left -= count;
        }
        true
    }

    /// Sends rejected events again, until the sink rejects one. That one goes to the end.
    async fn retry_rejected(&self) {
        loop {
            let line = {
                let backlog = self.backlog();
                backlog.rejected.front().filter(|_| backlog.retry_at.is_none_or(|at| at <= Instant::now())).cloned()
            };
            let Some(line) = line else { return };
            let (bytes, written) = (line.len(), self.write(vec![line]).await);
            let mut backlog = self.backlog();
            if written.is_ok() {
                backlog.rejected.pop_front();
                backlog.bytes -= bytes;
                backlog.written += 1;
            } else {
                backlog.rejected.rotate_left(1);
                backlog.retry_at = Some(Instant::now() + RETRY_INTERVAL_MAX);
            }
        }
    }

    /// The oldest events, as many as fit into a batch.
    fn batch(&self, count_max: usize) -> Vec<Bytes> {
        let (mut batch, mut bytes) = (Vec::new(), 0);
        for line in self.backlog().lines.iter().take(count_max) {
            if bytes > 0 && bytes + line.len() > BATCH_BYTES_MAX {
                break;
            }
            bytes += line.len();
            batch.push(line.clone());
        }
        batch
    }

    async fn write(&self, batch: Vec<Bytes>) -> Result<(), SinkError> {
        self.sink.write(batch).await.inspect_err(|error| {
            let is_dropped = matches!(error, SinkError::Rejected(_)) && !self.keeps_rejected;
            let fate = if is_dropped { "dropped" } else { "kept for another attempt" };
            tracing::warn!(sink = self.sink.name(), %error, "audit events are not written: they are {fate}");
        })
    }

    fn backlog(&self) -> MutexGuard<'_, Backlog> {
        self.backlog.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Events that would exceed this queue size are dropped.
const QUEUE_BYTES_MAX: usize = 32 << 20;
/// A larger event is a batch of its own.
const BATCH_BYTES_MAX: usize = 512 << 10;
const BATCH_INTERVAL: Duration = Duration::from_millis(100);
const RETRY_INTERVAL_MAX: Duration = Duration::from_secs(10);

const EVENTS: Metric =
    Metric::counter("hanse_audit_events_total", &["sink", "outcome"], "Audit events that were `written` or `dropped`");
const QUEUED: Metric =
    Metric::gauge("hanse_audit_queued_bytes", &["sink"], "Audit events that wait for the `file` or the `webhook`");
/// The audit log's metrics, for the reference page.
pub const METRICS: [&Metric; 2] = [&EVENTS, &QUEUED];
