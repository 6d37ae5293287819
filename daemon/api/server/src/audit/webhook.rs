//! Sends audit events to the operator's webhook, as `EventList`.

use std::sync::Arc;

use bytes::Bytes;
use hanse_base::net::BoxFuture;

use crate::audit::queue::{Sink, SinkError};
use hanse_api_egress::endpoint::Endpoint;
use hanse_api_egress::{Caller, Fault};

/// The audit sink that posts to a webhook.
pub struct Webhook {
    endpoint: Arc<Endpoint>,
    caller: Caller,
}

impl Webhook {
    /// Creates the sink without calling the webhook.
    #[must_use]
    pub fn new(endpoint: Endpoint) -> Self {
        Self { endpoint: Arc::new(endpoint), caller: Caller::of_operator() }
    }
}

impl Sink for Webhook {
    fn name(&self) -> &'static str {
        "webhook"
    }

    fn write(&self, lines: Vec<Bytes>) -> BoxFuture<'_, Result<(), SinkError>> {
        let head = br#"{"kind":"EventList","apiVersion":"audit.k8s.io/v1","metadata":{},"items":["#;
        let items: Vec<&[u8]> = lines.iter().map(|line| line.trim_ascii_end()).collect();
        let list = [&head[..], &items.join(&b','), b"]}"].concat();
        Box::pin(async move {
            self.caller.post(&self.endpoint, list.into()).await.map(drop).map_err(|error| match error.fault {
                Fault::Status(400 | 413 | 422) => SinkError::Rejected(error.to_string()),
                _ => SinkError::Unavailable(error.to_string()),
            })
        })
    }
}
