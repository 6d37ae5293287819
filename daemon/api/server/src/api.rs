//! The API server, one for each daemon. It serves requests from clients ([`Api::answer`]) and requests that other
//! daemons forward here ([`Api::answer_carried`]).

use std::panic::AssertUnwindSafe;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, OnceLock};

use futures_util::FutureExt;
use hanse_api_mount::reconciler::MountReconciler;
use hanse_base::clock::Clock;
use hanse_base::id::GroupId;
use hanse_base::pulse::Pulse;
use hanse_base::random::Random;
use hanse_metrics::exposition::Exposition;
use hanse_store::txn::NewWorkspace;
use http::header::CONNECTION;
use tokio::sync::watch;

use crate::access_log::{self, Answered, LineLimit, RequestInfo};
use crate::audit::Audit;
use crate::audit::record::{Arrival, Record, Source};
use crate::fairness::{Class, Fairness, Shares};
use crate::health::Check;
use crate::host_name;
use crate::internal;
use crate::pages;
use crate::route;
use crate::route::authorization::Permit;
use crate::route::inquiry::Inquiry;
use crate::route::token_user;
use crate::websocket::Handshake;
use hanse_api_admission::Admission;
use hanse_api_authn::authenticate::{Authenticator, Holder};
use hanse_api_authn::certificate::ClientCertificate;
use hanse_api_authn::user::User;
use hanse_api_authz::policies::Policies;
use hanse_api_authz::workspace_issuers::WorkspaceIssuers;
use hanse_api_context::metrics::{Counted, Metrics, Origin};
use hanse_api_context::services::{Services, Slot};
use hanse_api_egress::Egress;
use hanse_api_export::reconciler::ExportReconciler;
use hanse_api_http::answer;
use hanse_api_http::body::{Answer, Body};
use hanse_api_http::federation::envelope::{all_headers, received_headers};
use hanse_api_http::federation::{Carried, CarriedAnswer, Federation, Proof, Purpose};
use hanse_api_http::headers::AUDIT_ID;
use hanse_api_http::limits::{REQUEST_PATIENCE, REQUESTS_RESERVED, TARGET_BYTES_MAX, WorkspaceLimits};
use hanse_api_http::request::Probe;
use hanse_api_http::request::{Request, RequestKind};
use hanse_api_http::request_body::RequestBody;
use hanse_api_http::status::Failure;
use hanse_api_kinds::definitions::Definitions;
use hanse_api_mount::seats::Seats;
use hanse_api_mount::tunnels::Tunnels;
use hanse_api_publication::lag::Lags;
use hanse_api_publication::region_keys::RegionKeys;
use hanse_api_workspace::arrival;

/// Marks a request whose connection is one of those reserved for health probes and administrators.
#[derive(Clone, Copy)]
pub(super) struct Reserved;

/// The configuration of the API server.
pub struct ApiConfig {
    /// Scheme, host and port that clients of this region use, without a slash at the end.
    pub url: String,
    /// The CA certificates with which clients verify this API, in PEM, for the ConfigMap `kube-root-ca.crt` of each
    /// namespace; empty if unknown.
    pub root_ca: String,
    /// The commit of the program and its time, for `/version`.
    pub commit: (&'static str, &'static str),
    /// Each workspace has the host name `<id>.<domain>`.
    pub domain: Option<String>,
    /// The operator's limits for workspaces.
    pub workspaces: WorkspaceLimits,
    /// The client for outgoing webhook calls.
    pub egress: Arc<dyn Egress>,
    /// Authenticates clients.
    pub authenticator: Authenticator,
    /// The limits for each workspace and user.
    pub fairness: Shares,
    /// The daemon's health checks, in addition to the server's own.
    pub checks: Vec<Check>,
}

/// The API server of one daemon.
pub struct Api {
    services: Arc<Services>,
    admission: Admission,
    domain: Option<String>,
    /// Becomes true once, when the server stops. Connections then close too.
    stopping: watch::Sender<bool>,
    line_limit: LineLimit,
    fairness: Fairness,
    audit: OnceLock<Arc<Audit>>,
    /// A heartbeat of the listener's loop.
    pulse: Pulse,
    /// Writes the metrics of the rest of the daemon.
    surroundings: OnceLock<Surroundings>,
    /// The liveness checks.
    live: Vec<Check>,
    /// The readiness checks: the daemon's, and that the server is not stopping.
    ready: Vec<Check>,
}

/// Writes the metrics of the rest of the daemon. Called for each scrape of `/metrics`, so it must not block.
pub(crate) type Surroundings = Box<dyn Fn(&mut Exposition) + Send + Sync>;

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
        let ready = [Check::ping(), shutdown].into_iter().chain(config.checks).collect();
        let region_keys = Arc::new(RegionKeys::new());
        let (keys, home) = (Arc::clone(&region_keys), Arc::clone(federation.local()));
        let services = Services {
            policies: Policies::new(Arc::clone(&federation), Arc::clone(&clock), config.workspaces.copy_age_max),
            workspaces: config.workspaces,
            workspace_issuers: WorkspaceIssuers::new(Arc::clone(&config.egress)),
            url: config.url,
            commit: config.commit,
            root_ca: config.root_ca,
            egress: config.egress,
            authenticator: config
                .authenticator
                .with_home_keys(Box::new(move |cluster| keys.of_cluster(&home.view(), cluster))),
            region_keys,
            tunnels: Arc::new(Tunnels::new(Arc::clone(federation.local()), Arc::clone(&clock))),
            seats: Seats::default(),
            federation,
            clock,
            random,
            definitions: Definitions::new(),
            metrics: Metrics::new(),
            closing: watch::Sender::new(false),
            requests: AtomicUsize::new(0),
            watches: AtomicUsize::new(0),
        };
        Arc::new(Self {
            services: Arc::new(services),
            admission: Admission::new(),
            domain: config.domain,
            stopping,
            line_limit: LineLimit::default(),
            audit: OnceLock::new(),
            fairness: Fairness::new(config.fairness),
            pulse: Pulse::default(),
            surroundings: OnceLock::new(),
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
    pub async fn answer(
        self: &Arc<Self>,
        request: http::Request<RequestBody>,
        certificate: Option<&ClientCertificate>,
    ) -> Answer {
        let begun = self.services.clock.monotonic();
        let (mut parts, mut body) = request.into_parts();
        if let Some(uri) = self.domain.as_ref().and_then(|domain| host_name::addressed(&parts, domain)) {
            parts.uri = host_name::entered(&self.services.federation.local().view(), &uri).unwrap_or(uri);
        }
        let version = parts.version;
        self.services.metrics.request_bytes.add(body.announced());
        let mut audit_id = self.audit_id(parts.headers.get(AUDIT_ID));
        parts.headers.insert(AUDIT_ID, audit_id.clone());
        let (method, uri) = (parts.method.clone(), parts.uri.clone());
        let work = async {
            let mut info = RequestInfo::new();
            info.is_reserved = parts.extensions.get::<Reserved>().is_some();
            let answer = self.answer_client(parts, &mut body, certificate, &mut info).await;
            let (code, took) = (answer.status().as_u16(), self.services.clock.monotonic().saturating_sub(begun));
            self.services.metrics.sized(http_body::Body::size_hint(answer.body()).exact());
            let (origin, path) = (Origin::Client, uri.path());
            self.note(&Answered { origin, method: &method, path, info: &info, code, took });
            answer
        };
        let mut answer = access_log::ID.scope(audit_id.clone(), work).await;
        // Keeps the id out of HPACK's table (RFC 7541 §6.2.3), where it would evict headers that do repeat.
        audit_id.set_sensitive(true);
        answer.headers_mut().insert(AUDIT_ID, audit_id);
        if !body.pass_over(answer.status()).await && version < http::Version::HTTP_2 {
            answer.headers_mut().insert(CONNECTION, http::HeaderValue::from_static("close"));
        }
        answer
    }

    async fn answer_client(
        self: &Arc<Self>,
        parts: http::request::Parts,
        body: &mut RequestBody,
        certificate: Option<&ClientCertificate>,
        info: &mut RequestInfo,
    ) -> Answer {
        let accept_encoding = parts.headers.get(http::header::ACCEPT_ENCODING).cloned();
        let accept = parts.headers.get(http::header::ACCEPT).cloned();
        let pretty = answer::wants_pretty(&parts);
        let head_only = parts.method == http::Method::HEAD;
        let answer = self.attempt(parts, body, certificate, info).await;
        let mut answer = info.audited(answer).unwrap_or_else(|failure| {
            info.warnings.attached_to(answer::failure(
                &failure,
                accept.as_ref().map(http::HeaderValue::as_bytes),
                pretty,
            ))
        });
        answer::finish(&mut answer);
        if head_only {
            return answer.map(|_| Body::empty());
        }
        answer::compressed(accept_encoding, answer).await
    }

    /// Counts and logs a completed request.
    fn note(&self, answered: &Answered<'_>) {
        self.services.metrics.answered(answered.origin, answered.info.counted, answered.code, answered.took);
        if !answered.log(&self.line_limit, self.services.clock.monotonic()) {
            self.services.metrics.lines_held_back.count();
        }
    }

    async fn attempt(
        self: &Arc<Self>,
        mut parts: http::request::Parts,
        body: &mut RequestBody,
        certificate: Option<&ClientCertificate>,
        info: &mut RequestInfo,
    ) -> Result<Answer, Failure> {
        let handshake = Handshake::of(&mut parts.headers);
        let (path, query) = (parts.uri.path(), parts.uri.query().unwrap_or_default());
        if path.len() + query.len() > TARGET_BYTES_MAX {
            return Err(Failure::TargetTooLong);
        }
        let (authenticator, wall_ms) = (&self.services.authenticator, self.services.clock.wall_ms());
        let identify = async {
            let (holder, proof) = authenticator.user(&parts.headers, certificate, wall_ms).await?;
            if proof == Proof::Anonymous && !authenticator.admits_anonymous(path) {
                return Err(Failure::Unauthorized);
            }
            Ok((self.identify(holder, &proof, self.parse(&parts.method, path, query), info).await?, proof))
        };
        let identified = identify.await;
        let target = parts.uri.path_and_query().map_or(path, |target| target.as_str());
        let source = Source::Client(parts.extensions.get().copied());
        self.begin_audit(&Arrival { method: &parts.method, target, headers: &parts.headers, source, wall_ms }, info)?;
        let ((request, user), proof) = identified?;
        let (method, headers) = (parts.method, parts.headers);
        let handshake = handshake.filter(|_| request.is_watch() && !request.is_tunneled());
        let purpose = Purpose::Plain;
        let inquiry = Inquiry {
            method,
            request,
            headers,
            body,
            user,
            proof,
            purpose,
            carried: false,
            annotations: None,
            warnings: info.warnings.clone(),
        };
        match (self.guarded(inquiry, info).await, handshake) {
            (Ok(answer), Some(handshake)) if answer.status().is_success() => handshake.accept(answer),
            (answer, _) => answer,
        }
    }

    /// Serves a request that a daemon of `from` forwarded here because this group is the home. The request is
    /// authenticated and authorized again, and never forwarded further: at the wrong home it gets 503 with
    /// `Retry-After`.
    pub async fn answer_carried(self: &Arc<Self>, from: &GroupId, carried: Carried) -> CarriedAnswer {
        if let Some(answer) = internal::answer(&self.services, from, &carried).await {
            return answer;
        }
        let named = carried.headers.iter().find(|(name, _)| name == http::header::ACCEPT.as_str());
        let accept = named.map(|(_, value)| value.clone());
        let begun = self.services.clock.monotonic();
        let named = carried.headers.iter().find(|(name, _)| name == AUDIT_ID.as_str());
        let audit_id = named.and_then(|(_, value)| http::HeaderValue::from_str(value).ok());
        let audit_id = self.audit_id(audit_id.as_ref());
        let method = http::Method::from_bytes(carried.method.as_bytes()).unwrap_or_default();
        let path = carried.target.split('?').next().unwrap_or_default().to_owned();
        let work = async {
            let mut info = RequestInfo::new();
            let answer = self.attempt_carried(from, carried, &mut info).await;
            let accept = accept.as_ref().map(String::as_bytes);
            let answer = info
                .audited(answer)
                .unwrap_or_else(|failure| info.warnings.attached_to(answer::failure(&failure, accept, false)));
            let (code, took) = (answer.status().as_u16(), self.services.clock.monotonic().saturating_sub(begun));
            let (method, path, info, origin) = (&method, path.as_str(), &info, Origin::Daemon);
            self.note(&Answered { origin, method, path, info, code, took });
            answer
        };
        let answer = access_log::ID.scope(audit_id, work).await;
        let (head, body) = answer.into_parts();
        CarriedAnswer { status: head.status.as_u16(), headers: all_headers(&head.headers), body }
    }

    async fn attempt_carried(
        self: &Arc<Self>,
        from: &GroupId,
        carried: Carried,
        info: &mut RequestInfo,
    ) -> Result<Answer, Failure> {
        let method = http::Method::from_bytes(carried.method.as_bytes()).or(Err(Failure::MethodNotServed))?;
        let (path, query) = carried.target.split_once('?').unwrap_or((&carried.target, ""));
        let request = self.parse(&method, path, query);
        let (headers, wall_ms) =
            (received_headers(&carried.headers, request.as_ref().ok()), self.services.clock.wall_ms());
        let identify = async {
            let holder = self.services.authenticator.carried_user(&carried.proof, wall_ms).await?;
            self.identify(holder, &carried.proof, request, info).await
        };
        let identified = identify.await;
        let (target, source) = (&carried.target, Source::Daemon);
        self.begin_audit(&Arrival { method: &method, target, headers: &headers, source, wall_ms }, info)?;
        let (request, user) = identified?;
        if matches!(carried.proof, Proof::Certificate(_)) {
            route::authorization::believe(&self.services, from, &request, &user)?;
        }
        let (body, proof, purpose) = (&mut RequestBody::Whole(carried.body), carried.proof, carried.purpose);
        self.guarded(
            Inquiry {
                method,
                request,
                headers,
                body,
                user,
                proof,
                purpose,
                carried: true,
                annotations: None,
                warnings: info.warnings.clone(),
            },
            info,
        )
        .await
    }

    fn parse(&self, method: &http::Method, path: &str, query: &str) -> Result<Request, Failure> {
        let mounted = Request::mounted(path, query, |text| {
            hanse_api_mount::object::is_mounted(&self.services.federation.local().view(), text)
        });
        mounted.map_or_else(|| Request::parse(method, path, query), Ok)
    }

    /// Determines the request's user. A service account's token also selects the logical cluster of a request at the
    /// host.
    async fn identify(
        &self,
        holder: Holder,
        proof: &Proof,
        request: Result<Request, Failure>,
        info: &mut RequestInfo,
    ) -> Result<(Request, Arc<User>), Failure> {
        if matches!(holder, Holder::Stranger(_)) && request.is_err() {
            return Err(Failure::Unauthorized);
        }
        // Log the user of a malformed request, too.
        let mut request = request.inspect_err(|_| {
            if let Holder::Known(user) = &holder {
                info.user = Some(Arc::clone(user));
            }
        })?;
        info.counted = Counted::of(&request);
        let user = match holder {
            Holder::Known(user) => user,
            Holder::Stranger(token) => Box::pin(token_user::of_workspace(&self.services, &token, &request)).await?,
            Holder::Account(bearer) => token_user::user(&self.services, &bearer, &mut request, proof).await?,
        };
        info.user = Some(Arc::clone(&user));
        Ok((request, user))
    }

    fn begin_audit(&self, arrival: &Arrival<'_>, info: &mut RequestInfo) -> Result<(), Failure> {
        if let Some(audit) = self.audit.get() {
            info.record = Record::begin(audit, &self.services, arrival, info.user.as_deref())?;
        }
        Ok(())
    }

    /// Applies the concurrency limit and the timeout to a request. A panic fails only this request.
    async fn guarded(self: &Arc<Self>, inquiry: Inquiry<'_>, info: &mut RequestInfo) -> Result<Answer, Failure> {
        let health = matches!(inquiry.request.kind, RequestKind::Health(..));
        if *self.services.closing.borrow() && !health {
            let why = if *self.stopping.borrow() {
                "the server is shutting down, please try again"
            } else {
                "the server belongs to its region no more, please ask another one"
            };
            return Err(Failure::Unavailable(why.to_owned()));
        }
        let watch = inquiry.request.is_watch();
        let wanted = if watch { None } else { inquiry.request.query.timeout()? };
        let patience = wanted.map_or(REQUEST_PATIENCE, |wanted| wanted.min(REQUEST_PATIENCE));
        let reads = matches!(inquiry.method, http::Method::GET | http::Method::HEAD);
        let reserve = if Class::is_exempt(&inquiry) { REQUESTS_RESERVED } else { 0 };
        if info.is_reserved && reserve == 0 {
            return Err(Failure::Unavailable("the server has too many connections, please try again".to_owned()));
        }
        let _slot =
            if watch || inquiry.request.is_tunneled() { None } else { Some(Slot::request(&self.services, reserve)?) };
        let work = AssertUnwindSafe(Box::pin(self.dispatch(inquiry, info))).catch_unwind();
        let ended = tokio::time::timeout(patience, work).await;
        match ended {
            Ok(Ok(answer)) => answer,
            Ok(Err(_)) => {
                self.services.metrics.panics.count();
                if let Some(record) = &mut info.record {
                    record.panicked();
                }
                tracing::error!("a request panicked");
                Err(Failure::Internal("the request could not be completed; this is a bug".to_owned()))
            }
            Err(_) if reads => Err(Failure::Timeout("the request was not answered in time".to_owned())),
            Err(_) => Err(Failure::Timeout(
                "the request was not answered in time: the change may have happened or may still happen; read before trying again"
                    .to_owned(),
            )),
        }
    }

    /// Authorizes a request, then passes it through the fairness queues.
    async fn dispatch(&self, mut inquiry: Inquiry<'_>, info: &mut RequestInfo) -> Result<Answer, Failure> {
        let sender = (!Class::is_exempt(&inquiry)).then(|| Arc::clone(&inquiry.user));
        let permit = route::authorization::authorize(&self.services, &mut inquiry).await;
        if let Some(record) = &mut info.record {
            record.authorized(&self.services, &permit, &inquiry.user);
            inquiry.annotations.clone_from(&record.annotations);
        }
        let permit = permit?;
        let class = sender.as_ref().map(|sender| Class::of(&inquiry, sender, permit.place()));
        let work = std::pin::pin!(self.perform(inquiry, permit, info));
        match class {
            Some(class) => self.fairness.run(&class, work).await,
            None => work.await,
        }
    }

    /// Serves the pages about the server itself, and routes everything else.
    async fn perform(&self, inquiry: Inquiry<'_>, permit: Permit, info: &mut RequestInfo) -> Result<Answer, Failure> {
        if let Some(record) = &mut info.record {
            record.read_request(inquiry.body).await?;
        }
        if !pages::has(&inquiry.request.kind) {
            return route::route(&self.services, &self.admission, inquiry, permit).await;
        }
        match &inquiry.request.kind {
            RequestKind::Health(probe, name) => {
                pages::health(self.checks(*probe), *probe, name.as_deref(), &inquiry.request)
            }
            RequestKind::Metrics => Ok(pages::metrics(self.metrics())),
            _ => pages::page(&self.services, &inquiry.request, permit.place()),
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

    /// Runs the parent's policies and webhooks on a workspace that is being restored. Returns the content of its row.
    ///
    /// # Errors
    /// They deny the workspace, or cannot be run.
    pub async fn admit_restored(&self, new: &NewWorkspace) -> Result<bytes::Bytes, Failure> {
        Box::pin(arrival::admit_restored(&self.services, &self.admission, new)).await
    }

    /// The reconciler of exports and bindings, for the group's leader to run.
    #[must_use]
    pub fn export_reconciler(&self) -> ExportReconciler {
        ExportReconciler::new(Arc::clone(&self.services))
    }

    /// The lag of the copies of other groups' publications. Every daemon runs [`Lags::watch`] for each of those groups.
    #[must_use]
    pub fn lags(&self) -> &Arc<Lags> {
        &self.services.policies.lags
    }

    /// The reconciler of mounted clusters, for the group's leader to run.
    #[must_use]
    pub fn mount_reconciler(&self) -> MountReconciler {
        let Services { tunnels, federation, clock, .. } = &*self.services;
        MountReconciler::new(Arc::clone(tunnels), Arc::clone(federation), Arc::clone(clock))
    }

    /// Adds the metrics of the rest of the daemon to `/metrics`. Only the first call has an effect.
    pub fn surround(&self, surroundings: Surroundings) {
        self.surroundings.get_or_init(|| surroundings);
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
        hanse_api_mount::write_metrics(&mut out, &self.services.tunnels, &self.services.seats);
        if let Some(surroundings) = self.surroundings.get() {
            surroundings(&mut out);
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
