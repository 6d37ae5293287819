//! The API server, one for each daemon. It serves requests from clients ([`Api::respond`]) and requests that other
//! daemons forward here ([`Api::serve_forwarded`]).

mod background;
mod counting;
pub mod people;
pub mod revocation;
mod rounds;

use std::panic::AssertUnwindSafe;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, OnceLock};

use futures_util::FutureExt;
use hanse_base::clock::Clock;
use hanse_base::id::GroupId;
use hanse_base::pulse::Pulse;
use hanse_base::random::Random;
use hanse_metrics::exposition::Exposition;
use hanse_store::txn::NewWorkspace;
use hanse_tunnel::request_target::RequestTarget;
use http::header::CONNECTION;
use tokio::sync::watch;

use crate::access_log::{self, CompletedRequest, LineLimit, RequestInfo};
use crate::audit::Audit;
use crate::audit::record::{Arrival, Record};
use crate::config::ApiConfig;
use crate::console;
use crate::fairness::{Class, Fairness};
use crate::health::Check;
use crate::host_name;
use crate::internal;
use crate::pages;
use crate::route;
use crate::route::admin::{self, AdminHandler};
use crate::route::attribution::Attribution;
use crate::route::authenticated_request::AuthenticatedRequest;
use crate::route::authorization::{Permit, RouteTarget};
use crate::route::token_user;
use hanse_api_admission::Admission;
use hanse_api_authn::authenticate::{Authenticator, Holder};
use hanse_api_authn::certificate::ClientCertificate;
use hanse_api_authn::user::User;
use hanse_api_authz::people::People;
use hanse_api_authz::policies::RbacCache;
use hanse_api_authz::workspace_issuers::WorkspaceIssuers;
use hanse_api_context::metrics::{Metrics, Origin, RequestLabels};
use hanse_api_context::services::{ConcurrencyPermit, Services};
use hanse_api_context::traffic::Traffic;
use hanse_api_egress::waits;
use hanse_api_http::body::{Body, Response};
use hanse_api_http::federation::envelope::all_headers;
use hanse_api_http::federation::{ClientCredentials, Federation, ForwardedRequest, ForwardedResponse};
use hanse_api_http::headers::AUDIT_ID;
use hanse_api_http::limits::{REQUEST_TIMEOUT, REQUESTS_RESERVED};
use hanse_api_http::memory;
use hanse_api_http::request::Probe;
use hanse_api_http::request::{Request, RequestKind};
use hanse_api_http::request_body::RequestBody;
use hanse_api_http::response;
use hanse_api_http::status::ApiError;
use hanse_api_kinds::crds::CrdCache;
use hanse_api_mount::concurrency_limit::ConcurrencyLimit;
use hanse_api_mount::tunnels::Tunnels;
use hanse_api_publication::region_keys::RegionKeys;
use hanse_api_workspace::restore::signer::Signer;
use hanse_api_workspace::{arrival, distrust};

/// Marks a request whose connection is one of those reserved for health probes and administrators.
#[derive(Clone, Copy)]
pub(super) struct ReservedConnection;

/// Marks a request at the host name of a workspace.
#[derive(Clone, Copy)]
struct OwnHostName;

/// The API server of one daemon.
pub struct Api {
    pub(crate) services: Arc<Services>,
    admission: Admission,
    domain: Option<String>,
    /// Becomes true once, when the server stops. Connections then close too.
    stopping: watch::Sender<bool>,
    /// True while a new lineage holds its requests: see [`Api::hold`].
    is_held: watch::Sender<bool>,
    line_limit: LineLimit,
    fairness: Fairness,
    audit: OnceLock<Arc<Audit>>,
    /// A heartbeat of the listener's loop.
    pulse: Pulse,
    /// Writes the metrics of the rest of the daemon.
    daemon_metrics: OnceLock<MetricsWriter>,
    /// Serves `/admin`.
    admin: OnceLock<Box<dyn AdminHandler>>,
    /// The liveness checks.
    live: Vec<Check>,
    /// The readiness checks: the daemon's, and that the server is not stopping.
    ready: Vec<Check>,
}

/// Writes the metrics of the rest of the daemon. Called for each scrape of `/metrics`, so it must not block.
pub(crate) type MetricsWriter = Box<dyn Fn(&mut Exposition) + Send + Sync>;

impl Api {
    /// Creates a server that can serve requests at once.
    #[must_use]
    pub fn new(
        config: ApiConfig,
        federation: Arc<dyn Federation>,
        clock: Arc<dyn Clock>,
        random: Arc<dyn Random>,
    ) -> Arc<Self> {
        let stopping = watch::Sender::new(false);
        let stops = stopping.subscribe();
        let shutdown = Check::new("shutdown", move || {
            if *stops.borrow() { Err("the server is shutting down".to_owned()) } else { Ok(()) }
        });
        let is_held = watch::Sender::new(false);
        let ready =
            [Check::ping(), shutdown, revocation::is_compared(&is_held)].into_iter().chain(config.checks).collect();
        let region_keys = Arc::new(RegionKeys::default());
        let (keys, home) = (Arc::clone(&region_keys), Arc::clone(federation.local()));
        let fairness = Fairness::new(config.fairness).within(federation.local().memory().limit);
        let policies =
            Arc::new(RbacCache::new(Arc::clone(&federation), Arc::clone(&clock), config.workspaces.copy_age_max));
        let people = Arc::new(People::new(Arc::clone(&policies), config.workspaces.users_outlast_copy));
        let services = Services {
            policies,
            workspaces: config.workspaces,
            workspace_issuers: WorkspaceIssuers::new(Arc::clone(&config.egress)),
            url: config.url,
            commit: config.commit,
            root_ca: config.root_ca,
            egress: config.egress,
            authenticator: config
                .authenticator
                .with_directory(Arc::<People>::clone(&people))
                .with_home_keys(Box::new(move |cluster| keys.of_cluster(&home.read_local(), cluster))),
            people,
            region_keys,
            source_index: Default::default(),
            tunnels: Arc::new(Tunnels::new(Arc::clone(federation.local()), Arc::clone(&clock))),
            concurrency: ConcurrencyLimit::default(),
            federation,
            clock,
            random,
            crds: CrdCache::default(),
            metrics: Metrics::default(),
            traffic: Traffic::default(),
            provider_watches: Arc::default(),
            creating_crd: tokio::sync::Mutex::default(),
            closing: watch::Sender::new(false),
            requests: AtomicUsize::new(0),
            watches: AtomicUsize::new(0),
        };
        Arc::new(Self {
            services: Arc::new(services),
            admission: Admission::default(),
            domain: config.domain,
            stopping,
            is_held,
            line_limit: LineLimit::default(),
            audit: OnceLock::new(),
            fairness,
            pulse: Pulse::default(),
            daemon_metrics: OnceLock::new(),
            admin: OnceLock::new(),
            live: vec![Check::ping()],
            ready,
        })
    }

    /// Ends all watches cleanly and rejects new requests with 503. Requests in flight continue.
    pub fn close(&self) {
        self.stopping.send_replace(true);
        self.services.closing.send_replace(true);
    }

    /// Like [`Api::close`], for a daemon that was removed from its region, whose state grows stale. It still serves
    /// readiness probes, which the daemon's own checks fail.
    pub fn retire(&self) {
        self.services.closing.send_replace(true);
    }

    /// Whether requests are refused.
    #[must_use]
    pub fn is_closed(&self) -> bool {
        *self.services.closing.borrow()
    }

    /// Serves a client's request. Never fails: every error becomes a response.
    pub async fn respond(
        self: &Arc<Self>,
        request: http::Request<RequestBody>,
        certificate: Option<&ClientCertificate>,
    ) -> Response {
        let begun = self.services.clock.monotonic();
        let (mut parts, mut body) = request.into_parts();
        let mut target = RequestTarget::of(&parts.uri, &parts.extensions);
        if let Some(named) = self.domain.as_ref().and_then(|domain| host_name::addressed(&parts, &target, domain)) {
            target = host_name::entered(&self.services.federation.local().read_local(), &named).unwrap_or(named);
            parts.extensions.insert(OwnHostName);
        }
        let version = parts.version;
        self.services.metrics.request_bytes.add(body.announced());
        let mut audit_id = self.audit_id(parts.headers.get(AUDIT_ID));
        parts.headers.insert(AUDIT_ID, audit_id.clone());
        let method = parts.method.clone();
        let work = async {
            let mut info = RequestInfo::new();
            info.is_reserved = parts.extensions.get::<ReservedConnection>().is_some();
            info.is_http1 = version < http::Version::HTTP_2;
            let response = self.serve_client(parts, &target, &mut body, certificate, &mut info).await;
            let (code, took) = (response.status().as_u16(), self.services.clock.monotonic().saturating_sub(begun));
            self.services.metrics.sized(http_body::Body::size_hint(response.body()).exact());
            let (origin, path) = (Origin::Client, target.split().0);
            self.note_certificate(certificate);
            self.note(&CompletedRequest { origin, method: &method, path, info: &info, code, took }, response)
        };
        let mut response = access_log::ID.scope(audit_id.clone(), waits::scope(work)).await;
        // Keeps the id out of HPACK's table (RFC 7541 §6.2.3), where it would evict headers that do repeat.
        audit_id.set_sensitive(true);
        response.headers_mut().insert(AUDIT_ID, audit_id);
        if !body.pass_over(response.status()).await && version < http::Version::HTTP_2 {
            response.headers_mut().insert(CONNECTION, http::HeaderValue::from_static("close"));
        }
        response
    }

    async fn serve_client(
        self: &Arc<Self>,
        parts: http::request::Parts,
        target: &RequestTarget,
        body: &mut RequestBody,
        certificate: Option<&ClientCertificate>,
        info: &mut RequestInfo,
    ) -> Response {
        let accept_encoding = parts.headers.get(http::header::ACCEPT_ENCODING).cloned();
        let accept = parts.headers.get(http::header::ACCEPT).cloned();
        let pretty = response::wants_pretty(target.split().1, &parts.headers);
        let head_only = parts.method == http::Method::HEAD;
        let (shares_origin, path) = (parts.extensions.get::<OwnHostName>().is_none(), target.split().0);
        let response = match shares_origin.then(|| console::intercept(&self.services, &parts, path)).flatten() {
            Some(response) => response,
            None => self.attempt(parts, target, body, certificate, info).await,
        };
        let mut response = info.audited(response).unwrap_or_else(|failure| {
            info.failed(response::failure(&failure, accept.as_ref().map(http::HeaderValue::as_bytes), pretty))
        });
        response::finish(&mut response);
        if shares_origin && !hanse_console::has(path) {
            console::confine(&self.services, &mut response);
        }
        if head_only {
            return response.map(|_| Body::empty());
        }
        memory::charge_body(response::compressed(accept_encoding, response).await)
    }

    /// Serves a request that a daemon of `from` forwarded here because this group is the home. The request is
    /// authenticated and authorized again. It is forwarded further only if its workspace has moved; at any other wrong
    /// home it gets 503 with `Retry-After`.
    pub async fn serve_forwarded(self: &Arc<Self>, from: &GroupId, forwarded: ForwardedRequest) -> ForwardedResponse {
        if let Some(response) = internal::respond(&self.services, from, &forwarded).await {
            return response;
        }
        let named = forwarded.headers.iter().find(|(name, _)| name == http::header::ACCEPT.as_str());
        let accept = named.map(|(_, value)| value.clone());
        let begun = self.services.clock.monotonic();
        let named = forwarded.headers.iter().find(|(name, _)| name == AUDIT_ID.as_str());
        let audit_id = named.and_then(|(_, value)| http::HeaderValue::from_str(value).ok());
        let audit_id = self.audit_id(audit_id.as_ref());
        let method = http::Method::from_bytes(forwarded.method.as_bytes()).unwrap_or_default();
        let path = forwarded.target.split('?').next().unwrap_or_default().to_owned();
        let work = async {
            let mut info = RequestInfo::new();
            let response = self.attempt_forwarded(from, forwarded, &mut info).await;
            let accept = accept.as_ref().map(String::as_bytes);
            let response = info
                .audited(response)
                .unwrap_or_else(|failure| info.failed(response::failure(&failure, accept, false)));
            let (code, took) = (response.status().as_u16(), self.services.clock.monotonic().saturating_sub(begun));
            let (method, path, info, origin) = (&method, path.as_str(), &info, Origin::Daemon);
            self.note(&CompletedRequest { origin, method, path, info, code, took }, response)
        };
        let response = access_log::ID.scope(audit_id, waits::scope(work)).await;
        let (head, body) = memory::charge_body(response).into_parts();
        ForwardedResponse { status: head.status.as_u16(), headers: all_headers(&head.headers), body }
    }

    fn parse(&self, method: &http::Method, path: &str, query: &str) -> Result<Request, ApiError> {
        route::mounted::parse(&**self.services.federation.local(), method, path, query)
    }

    /// Determines the request's user. A service account's token also selects the logical cluster of a request at the
    /// host.
    async fn identify(
        &self,
        holder: Holder,
        credentials: &ClientCredentials,
        request: Result<Request, ApiError>,
        info: &mut RequestInfo,
    ) -> Result<(Request, Arc<User>), ApiError> {
        if matches!(holder, Holder::Stranger(..)) && request.is_err() {
            return Err(ApiError::Unauthorized);
        }
        // Log the user of a malformed request, too.
        let mut request = request.inspect_err(|_| {
            if let Holder::Known(user) = &holder {
                info.user = Some(Arc::clone(user));
            }
        })?;
        info.counted = RequestLabels::of(&request);
        let user = match holder {
            Holder::Known(user) => user,
            Holder::Stranger(token, why) => Box::pin(token_user::of_workspace(&self.services, &token, &request))
                .await
                .map_err(|refusal| token_user::explained(refusal, &why, &info.warnings))?,
            Holder::Account(bearer) => token_user::user(&self.services, &bearer, &mut request, credentials).await?,
        };
        info.user = Some(Arc::clone(&user));
        Ok((request, user))
    }

    fn begin_audit(&self, arrival: &Arrival<'_>, info: &mut RequestInfo) -> Result<(), ApiError> {
        if let Some(audit) = self.audit.get() {
            info.record = Record::begin(audit, &self.services, arrival, info.user.as_deref())?;
        }
        Ok(())
    }

    /// Applies the concurrency limit and the timeout to a request. A panic fails only this request.
    async fn guarded(
        self: &Arc<Self>,
        authenticated: AuthenticatedRequest<'_>,
        info: &mut RequestInfo,
    ) -> Result<Response, ApiError> {
        let health = matches!(authenticated.request.kind, RequestKind::Health(..));
        if *self.services.closing.borrow() && !health {
            let why = if *self.stopping.borrow() {
                "the server is shutting down, please try again"
            } else if authenticated.request.kind == RequestKind::Admin {
                // 410, because `hanse members remove` waits for this.
                return Err(ApiError::Expired("this daemon has left its region: ask another one".to_owned()));
            } else {
                "the server belongs to its region no more, please ask another one"
            };
            return Err(ApiError::Unavailable(why.to_owned()));
        }
        let watch = authenticated.request.is_watch();
        let desired = if watch { None } else { authenticated.request.query.timeout()? };
        let timeout = desired.map_or(REQUEST_TIMEOUT, |desired| desired.min(REQUEST_TIMEOUT));
        let reads = matches!(authenticated.method, http::Method::GET | http::Method::HEAD);
        let reserve = if Class::is_exempt(&authenticated) { REQUESTS_RESERVED } else { 0 };
        if info.is_reserved && reserve == 0 {
            return Err(ApiError::Unavailable("the server has too many connections, please try again".to_owned()));
        }
        let _slot = if watch || authenticated.request.is_tunneled() {
            None
        } else {
            Some((
                ConcurrencyPermit::request(&self.services, reserve)?,
                (!reads).then(|| self.services.metrics.apiserver.writing()),
            ))
        };
        let work = AssertUnwindSafe(Box::pin(self.dispatch(authenticated, info))).catch_unwind();
        let ended = tokio::time::timeout(timeout, work).await;
        match ended {
            Ok(Ok(response)) => response,
            Ok(Err(_)) => {
                self.services.metrics.panics.count();
                if let Some(record) = &mut info.record {
                    record.panicked();
                }
                tracing::error!("a request panicked");
                Err(ApiError::Internal("the request could not be completed; this is a bug".to_owned()))
            }
            Err(_) if reads => Err(ApiError::Timeout("the request was not answered in time".to_owned())),
            Err(_) => Err(ApiError::Timeout(
                "the request was not answered in time: the change may have happened or may still happen; read before trying again"
                    .to_owned(),
            )),
        }
    }

    /// Authorizes a request, then passes it through the fairness queues.
    async fn dispatch(
        &self,
        mut authenticated: AuthenticatedRequest<'_>,
        info: &mut RequestInfo,
    ) -> Result<Response, ApiError> {
        let is_mounted =
            matches!(authenticated.request.kind, RequestKind::Mounted) && !authenticated.user.is_administrator();
        let sender = (is_mounted || !Class::is_exempt(&authenticated)).then(|| Arc::clone(&authenticated.user));
        let permit = route::authorization::authorize(&self.services, &mut authenticated).await;
        if let Some(record) = &mut info.record {
            record.authorized(&self.services, &permit, &authenticated.user);
            authenticated.annotations.clone_from(&record.annotations);
        }
        let permit = permit.inspect_err(|refusal| info.labels = info.labels.filter(|_| refusal.code() != 403))?;
        let is_forwarded = matches!(permit.target(), RouteTarget::Elsewhere(_));
        info.attribution = Attribution::of(&authenticated, permit.target());
        if let RouteTarget::Here(located) = permit.target() {
            info.passage.confirm(&**self.services.federation.local(), &authenticated.request, &located.cluster)?;
        }
        let class = sender.as_ref().map(|sender| Class::of(&authenticated, sender, permit.target(), info.is_http1));
        let response = {
            let work = std::pin::pin!(self.perform(authenticated, permit, info));
            match &class {
                Some(class) if is_mounted => self.fairness.run_mounted(class, work).await,
                Some(class) => self.fairness.run(class, work).await,
                None => work.await,
            }
        };
        if response.is_err() {
            info.failure_charge = class.and_then(|class| self.fairness.failure_charge(&class));
        } else if is_forwarded {
            info.labels = None;
        }
        response
    }

    /// Serves the pages about the server itself, and routes everything else.
    async fn perform(
        &self,
        authenticated: AuthenticatedRequest<'_>,
        permit: Permit,
        info: &mut RequestInfo,
    ) -> Result<Response, ApiError> {
        if let Some(record) = &mut info.record {
            record.read_request(authenticated.body).await?;
        }
        if authenticated.request.kind == RequestKind::Admin {
            let handler = self.admin.get().ok_or(ApiError::NoSuchPath)?;
            return Box::pin(admin::respond(&self.services, &**handler, &authenticated)).await;
        }
        if !pages::has(&authenticated.request.kind) {
            return route::route(&self.services, &self.admission, authenticated, permit).await;
        }
        match &authenticated.request.kind {
            RequestKind::Health(probe, name) => {
                pages::health(self.checks(*probe), *probe, name.as_deref(), &authenticated.request)
            }
            RequestKind::Metrics => Ok(pages::metrics(self.metrics())),
            _ => pages::page(&self.services, &authenticated.request, permit.target()),
        }
    }

    /// The request's id: the one that the client sent if it is safe to log, otherwise a new one.
    fn audit_id(&self, given: Option<&http::HeaderValue>) -> http::HeaderValue {
        let known = given.filter(|id| access_log::is_valid(id)).cloned();
        known.unwrap_or_else(|| {
            let made = http::HeaderValue::from_str(&hanse_api_kinds::stored_object::uuid(&*self.services.random));
            made.unwrap_or(http::HeaderValue::from_static("-"))
        })
    }

    /// Lets every region strike a former home from its workspaces, and returns the result of each.
    ///
    /// # Errors
    /// The federation has never had such a region.
    pub async fn distrust(&self, region: &str) -> Result<serde_json::Value, String> {
        Box::pin(distrust::everywhere(&self.services, region)).await
    }

    /// Runs the parent's policies and webhooks on a workspace that is being restored. Returns the content of its row.
    ///
    /// # Errors
    /// They deny the workspace, or cannot be run.
    pub async fn admit_restored(&self, new: &NewWorkspace) -> Result<bytes::Bytes, ApiError> {
        Box::pin(arrival::admit_restored(&self.services, &self.admission, new)).await
    }

    /// Signs the token Secrets of a workspace that is restored as a copy.
    #[must_use]
    pub fn restore_signer(&self) -> Signer {
        Signer::of(&self.services)
    }

    /// Adds the metrics of the rest of the daemon to `/metrics`. Only the first call has an effect.
    pub fn add_metrics(&self, writer: MetricsWriter) {
        self.daemon_metrics.get_or_init(|| writer);
    }

    /// Serves the administrators' commands at `/admin`. Only the first call has an effect.
    pub fn set_admin(&self, handler: Box<dyn AdminHandler>) {
        self.admin.get_or_init(|| handler);
    }

    /// Enables the audit log. Call it before serving; only the first call has an effect.
    pub fn set_audit(&self, audit: Arc<Audit>) {
        self.audit.get_or_init(|| audit);
    }

    pub(crate) fn is_audited(&self) -> bool {
        self.audit.get().is_some()
    }

    /// The text of `/metrics`.
    #[must_use]
    pub fn metrics(&self) -> String {
        let mut out = Exposition::new();
        self.services.metrics.write(
            &mut out,
            self.services.requests.load(Ordering::Relaxed),
            self.services.watches.load(Ordering::Relaxed),
        );
        if let Some(audit) = self.audit.get() {
            audit.write_metrics(&mut out);
        }
        self.fairness.write_metrics(&mut out);
        self.write_failing(&mut out);
        hanse_api_mount::write_metrics(&mut out, &self.services.tunnels, &self.services.concurrency);
        if let Some(writer) = self.daemon_metrics.get() {
            writer(&mut out);
        }
        out.into_text()
    }

    /// The heartbeat of the listener's loop. It beats at least every
    /// [`PULSE_INTERVAL`](hanse_api_http::limits::PULSE_INTERVAL).
    #[must_use]
    pub fn pulse(&self) -> &Pulse {
        &self.pulse
    }

    /// The numbers of requests and of watches in flight.
    #[must_use]
    pub fn at_work(&self) -> (usize, usize) {
        (self.services.requests.load(Ordering::Relaxed), self.services.watches.load(Ordering::Relaxed))
    }

    /// Authenticates clients. The daemon updates it when the credential files change.
    #[must_use]
    pub fn authenticator(&self) -> &Authenticator {
        &self.services.authenticator
    }

    pub(crate) fn services(&self) -> &Services {
        &self.services
    }

    fn checks(&self, probe: Probe) -> &[Check] {
        if probe == Probe::Livez { &self.live } else { &self.ready }
    }

    /// Turns true when the server stops.
    pub(crate) fn stopping(&self) -> watch::Receiver<bool> {
        self.stopping.subscribe()
    }
}
