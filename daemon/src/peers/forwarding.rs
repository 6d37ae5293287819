//! Forwards requests to another region: chooses the daemon, retries, and classifies failures.
//!
//! Any reachable daemon of a region can serve a request; the one with the shortest round-trip time is tried first.
//! While nothing has been sent, the next daemon is tried. Once a request may have arrived, it is retried only if it is
//! read-only. [`REACH_MAX`] bounds the time until a request is sent.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use futures_util::stream;
use hanse_api_http::body::{Body, BodyError};
use hanse_api_http::federation::{ForwardError, ForwardedRequest, ForwardedResponse, NameReservation};
use hanse_api_http::limits::FORWARDED_HEADER_BYTES_MAX;
use hanse_base::id::{DaemonId, GroupId, RegionName};
use hanse_base::mutant::Mutant;
use hanse_sync::error::LinkError;
use hanse_sync::mesh::{LinkState, LinkStatus};
use hanse_sync::stream::{ReceiveHalf, Stream};
use hanse_sync::stream_kind::StreamKind;
use hanse_sync::transport::Transport;
use tokio::time::{Instant, timeout_at};

use crate::config::names::with_names;
use crate::config::{Config, region_of};
use crate::peers::directory::Directories;
use crate::peers::fence::Fence;
use crate::peers::long_stream::Stalls;
use crate::peers::name_messages::{self, ReserveRequest};

/// The client for requests to other regions.
#[derive(Clone)]
pub(crate) struct Forwarding {
    mesh: Arc<dyn Transport>,
    config: Arc<Config>,
    fence: Arc<Fence>,
    stalls: Stalls,
    refusals: Refusals,
}

/// The time at which each daemon last refused a request. A daemon that is shutting down refuses all requests and is
/// then tried last, because a request in flight when its link closes has an unknown outcome.
#[derive(Clone, Default)]
struct Refusals(Arc<Mutex<BTreeMap<DaemonId, Instant>>>);

impl Refusals {
    fn note(&self, daemon: DaemonId) {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).insert(daemon, Instant::now());
    }

    fn recent(&self) -> BTreeMap<DaemonId, Instant> {
        let mut all = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        all.retain(|_, at| at.elapsed() < REFUSAL_KEPT);
        all.clone()
    }
}

/// The progress of a failed attempt.
enum AttemptError {
    /// Nothing has arrived.
    NotSent(String),
    /// The request may have arrived.
    Sent(String),
}

impl Forwarding {
    /// Creates a client that sends over `mesh`.
    pub(crate) fn new(mesh: Arc<dyn Transport>, config: Arc<Config>, fence: Arc<Fence>) -> Self {
        Self { mesh, config, fence, stalls: Stalls::default(), refusals: Refusals::default() }
    }

    /// The federation's members.
    pub(crate) fn directories(&self) -> &Directories {
        &self.fence.directories
    }

    /// The links between the daemons.
    pub(crate) fn mesh(&self) -> &dyn Transport {
        &*self.mesh
    }

    /// The fence between the lineages of a region.
    pub(crate) fn fence(&self) -> &Arc<Fence> {
        &self.fence
    }

    /// The links to all daemons that no notice has fenced. The mesh drops the others a moment later.
    fn links(&self) -> Vec<LinkStatus> {
        let mut links = self.mesh.links();
        links.retain(|link| !self.fence.fences(&link.peer.id()) || Mutant::ForwardsToFenced.lives());
        links
    }

    /// Whether a daemon of the region has a link to this one.
    pub(crate) fn reaches(&self, region: &RegionName) -> bool {
        *region == self.config.region
            || self.links().iter().any(|link| link.peer.region == *region && is_connected(&link.state))
    }

    /// The region's daemons, nearest first: connected ones by round-trip time, then those that refused recently, then
    /// those being dialed, then the rest. Excludes this daemon.
    pub(crate) fn nearest(&self, region: &RegionName, stream_kind: StreamKind) -> Vec<DaemonId> {
        let mut links: Vec<LinkStatus> = self.links();
        links.retain(|link| link.peer.region == *region);
        let refusals = self.refusals.recent();
        links.sort_by_key(|link| rank(state_for(link, stream_kind), refusals.get(&link.peer.daemon).copied()));
        links.into_iter().map(|link| link.peer.daemon).collect()
    }

    /// Forwards a request to a group's region. Implements [`hanse_api_http::federation::Federation::forward`].
    pub(crate) async fn forward(
        &self,
        to: &GroupId,
        request: ForwardedRequest,
    ) -> Result<ForwardedResponse, ForwardError> {
        let region = region_of(to);
        let head = request.encode_head().map_err(|error| unreachable(&region, error.to_string()))?;
        let deadline = Instant::now() + REACH_MAX;
        let changes_nothing = matches!(request.method.as_str(), "GET" | "HEAD");
        let mut why = String::from("it has no other daemon");
        for daemon in self.nearest(&region, StreamKind::Forward) {
            match self.attempt(daemon, &head, &request, deadline).await {
                Ok(response) => return Ok(response),
                Err(AttemptError::NotSent(reason)) => why = reason,
                Err(AttemptError::Sent(reason)) if changes_nothing => why = reason,
                Err(AttemptError::Sent(why)) => return Err(ForwardError::Unknown { region, why }),
            }
            if Instant::now() >= deadline {
                break;
            }
        }
        Err(unreachable(&region, why))
    }

    /// The connected daemons of these regions, nearest first. Implements
    /// [`hanse_api_http::federation::Federation::daemons`].
    pub(crate) fn linked(&self, regions: &[RegionName]) -> Vec<(RegionName, DaemonId)> {
        let mut links = self.links();
        links.retain(|link| regions.contains(&link.peer.region) && is_connected(&link.state));
        let refusals = self.refusals.recent();
        links.sort_by_key(|link| rank(&link.bulk, refusals.get(&link.peer.daemon).copied()));
        links.into_iter().map(|link| (link.peer.region, link.peer.daemon)).collect()
    }

    /// Forwards a request to one daemon. Implements [`hanse_api_http::federation::Federation::forward_to`].
    pub(crate) async fn forward_to(
        &self,
        (region, daemon): (RegionName, DaemonId),
        request: ForwardedRequest,
    ) -> Result<ForwardedResponse, ForwardError> {
        let head = request.encode_head().map_err(|error| unreachable(&region, error.to_string()))?;
        self.attempt(daemon, &head, &request, Instant::now() + REACH_MAX).await.map_err(|failure| match failure {
            AttemptError::NotSent(why) => ForwardError::Unreachable { region, why },
            AttemptError::Sent(why) => ForwardError::Unknown { region, why },
        })
    }

    /// Implements [`hanse_api_http::federation::Federation::reserve_name`]. A reservation for the same id is
    /// idempotent, so every daemon of the region is tried.
    pub(crate) async fn reserve_name(&self, question: &ReserveRequest) -> Result<NameReservation, ForwardError> {
        let region = region_of(&question.group);
        let request = question.encode();
        let deadline = Instant::now() + REACH_MAX;
        let mut failure = unreachable(&region, String::from("it has no other daemon"));
        for daemon in self.nearest(&region, StreamKind::Names) {
            let left = deadline.saturating_duration_since(Instant::now());
            failure = match self.mesh.call(daemon, StreamKind::Names, request.clone(), left).await {
                Ok(response) => match name_messages::decode_response(&response) {
                    Ok(Ok(reserved)) => return Ok(reserved),
                    Ok(Err(why)) => unreachable(&region, why),
                    Err(error) => unreachable(&region, error.to_string()),
                },
                Err(error) if error.nothing_done() => unreachable(&region, self.describe(daemon, &error)),
                Err(error) => ForwardError::Unknown { region: region.clone(), why: self.describe(daemon, &error) },
            };
            if Instant::now() >= deadline {
                break;
            }
        }
        Err(failure)
    }

    /// A daemon's name.
    pub(crate) fn name(&self, daemon: DaemonId) -> String {
        let directory = self.directories().now();
        directory.member(daemon).map_or_else(|| "a daemon".to_owned(), |member| member.name.clone())
    }

    /// Replaces daemon ids in a message with names, using [`with_names`].
    pub(crate) fn named(&self, text: &str) -> String {
        let directory = self.directories().now();
        with_names(text, |daemon| Some(&directory.member(daemon)?.name))
    }

    /// Formats a link error with daemon names instead of ids.
    fn describe(&self, daemon: DaemonId, error: &LinkError) -> String {
        let name = self.name(daemon);
        match error {
            LinkError::Unreachable { why, .. } | LinkError::NoResponse { why, .. } => format!("{name}: {why}"),
            LinkError::Refused { why, .. } => format!("{name}: {why}"),
            other => self.named(&format!("{name}: {other}")),
        }
    }

    async fn attempt(
        &self,
        daemon: DaemonId,
        head: &bytes::Bytes,
        request: &ForwardedRequest,
        deadline: Instant,
    ) -> Result<ForwardedResponse, AttemptError> {
        let late = |_elapsed| {
            AttemptError::NotSent(format!(
                "{}: it did not take the request within {} ms",
                self.name(daemon),
                REACH_MAX.as_millis()
            ))
        };
        let not_sent = |error: LinkError| {
            if matches!(error, LinkError::Refused { .. }) {
                self.refusals.note(daemon);
            }
            AttemptError::NotSent(self.describe(daemon, &error))
        };
        let opened = timeout_at(deadline, self.mesh.open(daemon, StreamKind::Forward)).await.map_err(late)?;
        let mut stream = opened.map_err(not_sent)?;
        // The home starts only when it has the whole body, which is written last, so a failed write has had no effect.
        stream.write_frame(head.clone()).await.map_err(not_sent)?;
        stream.write_frame(request.body.clone()).await.map_err(not_sent)?;
        if !request.upgrades() {
            stream.finish().map_err(not_sent)?;
        }
        let sent = |error: LinkError| {
            if error.nothing_done() { not_sent(error) } else { AttemptError::Sent(self.describe(daemon, &error)) }
        };
        read_response(stream, self.stalls.clone())
            .await
            .map_err(|error| error.map_or_else(|| AttemptError::Sent("no answer".into()), sent))
    }
}

/// Waits for the response header for as long as the link is up. It needs no timeout: the home bounds its own work, and
/// a silent link is closed within 2 seconds.
async fn read_response(stream: Stream, stalls: Stalls) -> Result<ForwardedResponse, Option<LinkError>> {
    let (mut send, mut receive) = stream.split();
    let head = receive.read_frame(FORWARDED_HEADER_BYTES_MAX).await?.ok_or(None)?;
    let response =
        ForwardedResponse::decode(&head, Body::empty()).map_err(|error| LinkError::Lost { why: error.to_string() })?;
    let body = match response.status {
        101 => Body::upgrade(|client| async move { stalls.bridge(client, &mut send, receive).await }),
        _ => body(receive),
    };
    Ok(ForwardedResponse { body, ..response })
}

/// Wraps the rest of the stream as a body. Dropping it cancels the request at the home.
fn body(receive: ReceiveHalf) -> Body {
    Body::stream(stream::unfold(Some(receive), |receive| async move {
        let mut receive = receive?;
        match receive.read_chunk().await {
            Ok(Some(chunk)) => Some((Ok(chunk), Some(receive))),
            Ok(None) => None,
            Err(error) => Some((Err(BodyError(error.to_string())), None)),
        }
    }))
}

fn unreachable(region: &RegionName, why: String) -> ForwardError {
    ForwardError::Unreachable { region: region.clone(), why }
}

fn state_for(link: &LinkStatus, stream_kind: StreamKind) -> &LinkState {
    match stream_kind.class() {
        hanse_sync::stream_kind::Class::Control => &link.state,
        hanse_sync::stream_kind::Class::Bulk => &link.bulk,
    }
}

fn rank(state: &LinkState, refused: Option<Instant>) -> (u8, Option<Instant>, Duration) {
    match state {
        LinkState::Connected { rtt, .. } => (0, refused, *rtt),
        LinkState::Dialing => (1, None, Duration::ZERO),
        LinkState::Down { .. } => (2, None, Duration::ZERO),
    }
}

/// Whether there is a link now.
pub(crate) fn is_connected(state: &LinkState) -> bool {
    matches!(state, LinkState::Connected { .. })
}

/// The deadline for sending a request; after it the region is reported unreachable.
const REACH_MAX: Duration = Duration::from_millis(1500);
/// How long a refusal is remembered: as long as a graceful shutdown may take.
const REFUSAL_KEPT: Duration = Duration::from_secs(30);

#[cfg(test)]
mod tests {
    use std::time::{Duration, Instant};

    use hanse_sync::mesh::LinkState;

    use super::rank;

    #[test]
    fn the_nearest_daemon_with_a_link_is_asked_first() {
        let connected = |ms| LinkState::Connected { rtt: Duration::from_millis(ms), since: Instant::now() };
        let down = LinkState::Down { why: String::new(), not_a_member: false, since: Instant::now() };
        let mut states = [down, LinkState::Dialing, connected(80), connected(2)];
        states.sort_by_key(|state| rank(state, None));
        assert_eq!(states.iter().map(|state| rank(state, None).0).collect::<Vec<_>>(), [0, 0, 1, 2]);
        assert_eq!(rank(&states[0], None).2, Duration::from_millis(2));
        let refusing = rank(&states[0], Some(Instant::now().into()));
        assert!(rank(&states[1], None) < refusing && refusing < rank(&states[2], None));
    }
}
