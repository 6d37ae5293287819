//! The audit log: events of `audit.k8s.io/v1` about the requests that a policy selects.
//!
//! Promise: no request waits for a disk or a webhook, the queues are bounded, and no event holds a Secret or a token.
//!
//! ```text
//! request ──► Record (policy, stages, bodies) ──► one Queue for each Sink ──► file, webhook
//! ```

pub mod policy;

mod body;
pub(crate) mod record;

pub mod queue;
pub mod webhook;

use std::sync::Arc;

use hanse_metrics::exposition::Exposition;
use serde::Deserialize;
use tokio::sync::watch;

use policy::Policy;
use queue::{Queue, Sink};

/// The audit log of one daemon.
pub struct Audit {
    policy: Policy,
    queues: Vec<Queue>,
    overflow: Overflow,
}

/// The behaviour when a sink falls behind.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Overflow {
    /// Events that do not fit into its queue are dropped and counted.
    #[default]
    Drop,
    /// Requests that would be logged get 503 while its queue is half full. The other half is for requests in flight.
    /// Events that the sink rejects stay in the queue.
    Refuse,
}

impl Audit {
    /// Creates the log. Events reach the sinks only while [`Audit::run`] runs.
    #[must_use]
    pub fn new(policy: Policy, sinks: Vec<Box<dyn Sink>>, overflow: Overflow) -> Self {
        let queues = sinks.into_iter().map(|sink| Queue::new(sink, overflow == Overflow::Refuse)).collect();
        Self { policy, queues, overflow }
    }

    /// Delivers events until `stop` is set, then flushes the queues.
    pub async fn run(self: Arc<Self>, stop: watch::Receiver<bool>) {
        futures_util::future::join_all(self.queues.iter().map(|queue| queue.deliver(stop.clone()))).await;
    }

    pub(crate) fn write_metrics(&self, out: &mut Exposition) {
        self.queues.iter().for_each(|queue| queue.write_metrics(out));
    }
}
