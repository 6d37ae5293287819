//! Authenticates and serves a request, and does both again if a move makes the response void: see [`Passage`].
//!
//! All rounds share one audit event. Each takes its own permits, and holds none while it waits for an arrival.

use std::sync::Arc;

use hanse_base::id::{ClusterId, GroupId};
use hanse_tunnel::request_target::RequestTarget;
use http::HeaderMap;

use crate::access_log::RequestInfo;
use crate::api::Api;
use crate::audit::record::{Arrival, Source};
use crate::route::authenticated_request::AuthenticatedRequest;
use crate::route::authorization::believe;
use crate::route::passage::Passage;
use crate::route::people;
use crate::websocket::Handshake;
use hanse_api_authn::authenticate::Holder;
use hanse_api_authn::certificate::ClientCertificate;
use hanse_api_authn::user::User;
use hanse_api_context::metrics::apiserver::labels::ApiserverLabels;
use hanse_api_context::refusal_warnings::RefusalWarnings;
use hanse_api_http::body::Response;
use hanse_api_http::federation::envelope::received_headers;
use hanse_api_http::federation::locate::root;
use hanse_api_http::federation::{ClientCredentials, ForwardedRequest, Purpose, moving};
use hanse_api_http::limits::{ATTEMPTS_MAX, HEADERS_MAX};
use hanse_api_http::request::{Request, RequestKind, Target};
use hanse_api_http::request_body::RequestBody;
use hanse_api_http::status::ApiError;

/// The parts of a request that are the same in each round.
struct Received<'a> {
    arrival: Arrival<'a>,
    headers: &'a Arc<HeaderMap>,
    path: &'a str,
    query: &'a str,
    sender: Sender<'a>,
}

#[derive(Clone, Copy)]
enum Sender<'a> {
    Client(Option<&'a ClientCertificate>),
    Daemon { from: &'a GroupId, credentials: &'a ClientCredentials, purpose: &'a Purpose },
}

type Identified = (Request, Arc<User>, ClientCredentials);

impl Api {
    pub(super) async fn attempt(
        self: &Arc<Self>,
        mut parts: http::request::Parts,
        target: &RequestTarget,
        body: &mut RequestBody,
        certificate: Option<&ClientCertificate>,
        info: &mut RequestInfo,
    ) -> Result<Response, ApiError> {
        if parts.headers.keys_len() > HEADERS_MAX {
            return Err(ApiError::TooManyHeaders);
        }
        let handshake = Handshake::of(&mut parts.headers);
        let headers = &Arc::new(std::mem::take(&mut parts.headers));
        let (path, query) = target.split();
        let request = self.parse(&parts.method, path, query);
        let handshake =
            handshake.filter(|_| request.as_ref().is_ok_and(|request| request.is_watch() && !request.is_tunneled()));
        let (source, wall_ms) = (Source::Client(parts.extensions.get().copied()), self.services.clock.wall_ms());
        let arrival = Arrival { method: &parts.method, target: target.as_str(), headers, source, wall_ms };
        let received = Received { arrival, headers, path, query, sender: Sender::Client(certificate) };
        match (self.rounds(&received, request, body, info).await, handshake) {
            (Ok(response), Some(handshake)) if response.status().is_success() => handshake.accept(response),
            (response, _) => response,
        }
    }

    pub(super) async fn attempt_forwarded(
        self: &Arc<Self>,
        from: &GroupId,
        forwarded: ForwardedRequest,
        info: &mut RequestInfo,
    ) -> Result<Response, ApiError> {
        let ForwardedRequest { method, target, headers, body, credentials, purpose } = forwarded;
        let method = http::Method::from_bytes(method.as_bytes()).or(Err(ApiError::MethodNotServed))?;
        let (path, query) = target.split_once('?').unwrap_or((&target, ""));
        let request = self.parse(&method, path, query);
        let mut headers = received_headers(&headers, request.as_ref().ok());
        // A tunnel would pass the header on to the mounted cluster.
        if !request.as_ref().is_ok_and(Request::is_tunneled) {
            moving::note_sender(&mut headers, from);
        }
        let (headers, wall_ms) = (&Arc::new(headers), self.services.clock.wall_ms());
        let arrival = Arrival { method: &method, target: &target, headers, source: Source::Daemon, wall_ms };
        let sender = Sender::Daemon { from, credentials: &credentials, purpose: &purpose };
        let received = Received { arrival, headers, path, query, sender };
        self.rounds(&received, request, &mut RequestBody::Whole(body), info).await
    }

    async fn rounds(
        self: &Arc<Self>,
        received: &Received<'_>,
        mut request: Result<Request, ApiError>,
        body: &mut RequestBody,
        info: &mut RequestInfo,
    ) -> Result<Response, ApiError> {
        let (home, mut is_audited) = (&**self.services.federation.local(), false);
        for round in 1..=ATTEMPTS_MAX {
            let identified = self.authenticate(received, request, info).await;
            // The audit event must not begin without its user only because the account was on its way.
            let is_void = identified.as_ref().is_err_and(|failure| info.passage.voids_failure(home, failure));
            if !is_audited && (!is_void || round == ATTEMPTS_MAX) {
                is_audited = true;
                self.begin_audit(&received.arrival, info)?;
            }
            if !is_void {
                let authenticated = self.authenticated(received, identified?, body, info)?;
                let user = Arc::clone(&authenticated.user);
                let response = self.guarded(authenticated, info).await;
                let attribution = info.attribution.take();
                if !info.passage.voids(home, &response) {
                    if let Some(attribution) = attribution {
                        attribution.count(&self.services, response.as_ref().err());
                        if let (Some(record), Err(_)) = (&mut info.record, &response) {
                            record.name_from(body);
                        }
                    }
                    return Ok(response?.map(|body| people::until_removed(&self.services, &user, body)));
                }
            }
            (info.passage, info.warnings) = (Passage::default(), RefusalWarnings::default());
            request = self.parse(received.arrival.method, received.path, received.query);
        }
        Err(moving::interrupted())
    }

    async fn authenticate(
        &self,
        received: &Received<'_>,
        request: Result<Request, ApiError>,
        info: &mut RequestInfo,
    ) -> Result<Identified, ApiError> {
        let (home, authenticator) = (self.services.federation.local(), &self.services.authenticator);
        let Arrival { method, headers, wall_ms, .. } = received.arrival;
        if let Ok(request) = &request {
            info.labels = ApiserverLabels::of(request, headers);
            let from = if let Sender::Daemon { from, .. } = received.sender { Some(from) } else { None };
            if !matches!(request.kind, RequestKind::Health(..)) {
                self.await_comparison(from).await?;
            }
            info.passage.enter(home, (method, request), from).await?;
        }
        let (holder, credentials) = match received.sender {
            Sender::Client(certificate) => {
                let (holder, credentials) = authenticator.user(headers, certificate, wall_ms).await?;
                if credentials == ClientCredentials::Anonymous && !authenticator.admits_anonymous(received.path) {
                    return Err(ApiError::Unauthorized);
                }
                (holder, credentials)
            }
            Sender::Daemon { credentials, .. } => {
                (authenticator.forwarded_user(credentials, wall_ms).await?, credentials.clone())
            }
        };
        if let Ok(request) = &request
            && let Some(id) = deciding(&holder, request)
        {
            info.passage.enter_as(&**home, request, &id).await?;
        }
        let (request, user) = self.identify(holder, &credentials, request, info).await?;
        Ok((request, user, credentials))
    }

    fn authenticated<'b>(
        &self,
        received: &Received<'_>,
        (request, user, credentials): Identified,
        body: &'b mut RequestBody,
        info: &RequestInfo,
    ) -> Result<AuthenticatedRequest<'b>, ApiError> {
        if let (Sender::Daemon { from, .. }, ClientCredentials::Certificate(_)) = (received.sender, &credentials) {
            // A former home must not lend its standing to the region before it.
            let before = moving::senders(received.headers).filter_map(|region| GroupId::new(region).ok());
            for region in before.chain([from.clone()]) {
                believe(&self.services, &region, &request, &user)?;
            }
        }
        let (purpose, forwarded) = match received.sender {
            Sender::Client(_) => (Purpose::Plain, false),
            Sender::Daemon { purpose, .. } => (purpose.clone(), true),
        };
        Ok(AuthenticatedRequest {
            method: received.arrival.method.clone(),
            request,
            headers: Arc::clone(received.headers),
            body,
            user,
            credentials,
            purpose,
            forwarded,
            ledger: info.passage.ledger(),
            annotations: None,
            warnings: info.warnings.clone(),
        })
    }
}

/// The logical cluster that decides about the sender, besides those in the request's path.
fn deciding(holder: &Holder, request: &Request) -> Option<ClusterId> {
    match holder {
        Holder::Account(bearer) => Some(bearer.cluster().clone()),
        Holder::Known(user) if request.target == Target::Host && !user.is_administrator() => Some(root()),
        Holder::Known(_) | Holder::Stranger(..) => None,
    }
}
