//! The events that wait for one sink, and their delivery in batches: in order, and at least once.

use std::collections::VecDeque;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use bytes::Bytes;
use hanse_base::net::BoxFuture;
use hanse_metrics::exposition::Exposition;
use hanse_metrics::metric::Metric;
use tokio::sync::watch;

/// Where events go.
pub trait Sink: Send + Sync {
    /// Its label in metrics and logs.
    fn name(&self) -> &'static str;

    /// Takes events. Each is one line of JSON with its line feed.
    ///
    /// # Errors
    /// See [`SinkError`].
    fn write(&self, lines: Vec<Bytes>) -> BoxFuture<'_, Result<(), SinkError>>;
}

/// A sink has not taken a batch.
#[derive(Debug, thiserror::Error)]
pub enum SinkError {
    /// It may take the batch later.
    #[error("{0}; the events are kept for another attempt")]
    Unavailable(String),
    /// It will never take this batch.
    #[error("{0}; the events are dropped")]
    Rejected(String),
}

pub(super) struct Queue {
    sink: Box<dyn Sink>,
    backlog: Mutex<Backlog>,
}

#[derive(Default)]
struct Backlog {
    /// A batch stays here until the sink has taken it.
    lines: VecDeque<Bytes>,
    bytes: usize,
    written: u64,
    dropped: u64,
}

impl Queue {
    pub(super) fn new(sink: Box<dyn Sink>) -> Self {
        Self { sink, backlog: Mutex::default() }
    }

    pub(super) fn push(&self, line: Bytes) {
        let mut backlog = self.backlog();
        if backlog.bytes + line.len() > QUEUE_BYTES_MAX {
            backlog.dropped += 1;
        } else {
            backlog.bytes += line.len();
            backlog.lines.push_back(line);
        }
    }

    pub(super) fn is_half_full(&self) -> bool {
        self.backlog().bytes > QUEUE_BYTES_MAX / 2
    }

    pub(super) async fn deliver(&self, mut stop: watch::Receiver<bool>) {
        let (mut pause, mut is_stopping) = (BATCH_INTERVAL, false);
        while !is_stopping {
            is_stopping = tokio::time::timeout(pause, stop.wait_for(|stop| *stop)).await.is_ok();
            pause = if self.flush().await { BATCH_INTERVAL } else { (pause * 2).min(RETRY_INTERVAL_MAX) };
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
        let mut left = self.backlog().lines.len();
        while left > 0 {
            let (mut batch, mut bytes) = (Vec::new(), 0);
            for line in self.backlog().lines.iter().take(left) {
                if bytes > 0 && bytes + line.len() > BATCH_BYTES_MAX {
                    break;
                }
                bytes += line.len();
                batch.push(line.clone());
            }
            let count = batch.len();
            let written = self.sink.write(batch).await;
            let written = written
                .inspect_err(|error| tracing::warn!(sink = self.sink.name(), %error, "audit events are not written"));
            let mut backlog = self.backlog();
            match written {
                Ok(()) => backlog.written += count as u64,
                Err(SinkError::Rejected(_)) => backlog.dropped += count as u64,
                Err(SinkError::Unavailable(_)) => return false,
            }
            backlog.lines.drain(..count);
            backlog.bytes -= bytes;
            left -= count;
        }
        true
    }

    fn backlog(&self) -> MutexGuard<'_, Backlog> {
        self.backlog.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Above it events are dropped.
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
