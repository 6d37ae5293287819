//! The memory of requests and of watches. Each has a pool of its own, so that neither starves the other.

use std::sync::Arc;

use hanse_api_http::body::Response;
use hanse_api_http::memory::{Charge, Part, Pool};
use hanse_api_http::status::ApiError;

use super::class::{Class, Level};
use super::flow::Flow;

pub(super) struct Pools {
    requests: Arc<Pool>,
    watches: Arc<Pool>,
}

impl Pools {
    pub(super) fn new(memory_limit: u64) -> Self {
        Self {
            requests: Pool::new(Part::Requests.of(memory_limit), "requests and unread responses"),
            watches: Pool::new(Part::Watches.of(memory_limit), "watches"),
        }
    }

    /// Reserves what every request or watch needs.
    pub(super) fn admit(&self, class: &Class<'_>, user: &Flow, workspace: &Flow) -> Result<Charge, ApiError> {
        let (charge, bytes) = if class.is_watch {
            (self.watches.charge(&user.watch_memory, &workspace.watch_memory), WATCH_BYTES)
        } else {
            (self.request(user, workspace), REQUEST_BYTES)
        };
        charge.grow(bytes + class.head_bytes).map(|()| charge)
    }

    /// Hands the charge to the response. One that is no stream carries it as an extension until it is compressed.
    pub(super) fn keep(
        &self,
        class: &Class<'_>,
        (user, workspace): (&Flow, &Flow),
        charge: Charge,
        mut response: Response,
    ) -> Response {
        if http_body::Body::size_hint(response.body()).exact().is_some() {
            response.extensions_mut().insert(charge);
            return response;
        }
        let unread = self.request(user, workspace);
        let upstream = if class.level == Level::Forwarded { LINK_BYTES } else { 0 };
        // Only a watch keeps its charge: a stream that counted against its own pace could wait for itself.
        let kept = class.is_watch.then_some(charge);
        response.map(|stream| unread.paced(stream, upstream, class.is_watch).holding(kept))
    }

    /// Opens an empty charge in the pool of requests.
    pub(super) fn request(&self, user: &Flow, workspace: &Flow) -> Charge {
        self.requests.charge(&user.request_memory, &workspace.request_memory)
    }

    /// Reserves the buffers of a request to a mounted cluster. Any of these may stay open, so they count as watches.
    pub(super) fn admit_mounted(&self, class: &Class<'_>, user: &Flow, workspace: &Flow) -> Result<Charge, ApiError> {
        let charge = self.watches.charge(&user.watch_memory, &workspace.watch_memory);
        charge.grow(MOUNTED_BYTES + class.head_bytes).map(|()| charge)
    }

    pub(super) fn refusals(&self) -> u64 {
        self.requests.refusals() + self.watches.refusals()
    }
}

/// A request's task, headers and stream.
const REQUEST_BYTES: usize = 32 << 10;
/// An idle watch.
const WATCH_BYTES: usize = 12 << 10;
/// An idle request to a mounted cluster, with its connection to the agent.
const MOUNTED_BYTES: usize = 32 << 10;
/// What the link from another region buffers for a response that is not read: the window of a stream.
const LINK_BYTES: usize = 1 << 20;
