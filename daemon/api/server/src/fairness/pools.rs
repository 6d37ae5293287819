//! The memory of requests and of watches. Each has a pool of its own, so that neither starves the other.

use std::sync::Arc;

use hanse_api_http::body::Response;
use hanse_api_http::limits::ConnectionLimits;
use hanse_api_http::memory::{Charge, Part, Pool};
use hanse_api_http::status::ApiError;

use super::class::{Class, Level};
use super::flow::Flow;

pub(super) struct Pools {
    requests: Arc<Pool>,
    watches: Arc<Pool>,
    /// What a watch counts as that has a connection to itself. The shares of the pool then also share the connections.
    connection_bytes: usize,
}

impl Pools {
    pub(super) fn new(memory_limit: u64) -> Self {
        let connections = ConnectionLimits::default().within_memory(Some(memory_limit)).max;
        Self {
            connection_bytes: (Part::Watches.of(memory_limit) / connections).max(WATCH_BYTES),
            requests: Pool::new(Part::Requests.of(memory_limit), "requests and unread responses"),
            watches: Pool::new(Part::Watches.of(memory_limit), "watches"),
        }
    }

    /// Reserves what every request or watch needs.
    pub(super) fn admit(&self, class: &Class<'_>, user: &Flow, workspace: &Flow) -> Result<Charge, ApiError> {
        let (charge, bytes) = if class.is_watch {
            let bytes = if class.is_http1 { self.connection_bytes } else { WATCH_BYTES };
            (self.watches.charge(&user.watch_memory, &workspace.watch_memory), bytes)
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

#[cfg(test)]
mod tests {
    use hanse_api_authn::user::User;
    use hanse_api_http::limits::ConnectionLimits;

    use super::{Class, Level, Pools};
    use crate::fairness::Shares;
    use crate::fairness::flow::Flows;

    #[test]
    fn the_watches_of_one_user_leave_most_connections_to_the_others() {
        let (limit, sender) = (512 << 20, User::default());
        let class = Class {
            level: Level::Ordinary,
            cluster: None,
            sender: &sender,
            is_lease: false,
            is_watch: true,
            is_http1: true,
            head_bytes: 0,
        };
        let (pools, (user, workspace, _)) = (Pools::new(limit), Flows::default().of(&class, &Shares::default()));
        let admitted = Vec::from_iter(std::iter::from_fn(|| pools.admit(&class, &user, &workspace).ok()));
        assert_eq!(admitted.len(), ConnectionLimits::default().within_memory(Some(limit)).max / 3);
    }
}
