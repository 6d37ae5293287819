//! The audit event of one request. It is filled in while the request is handled, and logged at each stage.

use std::net::IpAddr;
use std::sync::Arc;

use bytes::Bytes;
use hanse_base::clock::Clock;
use hanse_base::id::ClusterId;
use hanse_schema::time::{Moment, Precision};
use hanse_store::state::State;
use http::{HeaderMap, Method};
use serde_json::{Value, json};

use super::policy::{Attributes, Detail, Level, Stage, namespace_of};
use super::{Audit, Overflow, body};
use crate::route::authorization::{Permit, RouteTarget};
use hanse_api_authn::user::User;
use hanse_api_context::annotations::Annotations;
use hanse_api_context::services::Services;
use hanse_api_http::body::{Body, Response};
use hanse_api_http::headers::AUDIT_ID;
use hanse_api_http::request::{Request, RequestKind, ResourcePath, Target, Verb};
use hanse_api_http::request_body::RequestBody;
use hanse_api_http::status::ApiError;

/// A request as received.
pub(crate) struct Arrival<'a> {
    pub(crate) method: &'a Method,
    /// Path and query.
    pub(crate) target: &'a str,
    pub(crate) headers: &'a HeaderMap,
    pub(crate) source: Source,
    pub(crate) wall_ms: u64,
}

/// The source of a request.
#[derive(Clone, Copy)]
pub(crate) enum Source {
    Client(Option<IpAddr>),
    Daemon,
}

/// The audit record of one request. Logs its last stage on drop, so a client that disconnects does not escape the log.
pub(crate) struct Record {
    audit: Arc<Audit>,
    clock: Arc<dyn Clock>,
    detail: Detail,
    resource: Option<ResourcePath>,
    is_admin: bool,
    event: Value,
    last_stage: Stage,
    /// `None` for a secret, which an annotation could quote.
    pub(crate) annotations: Option<Annotations>,
}

impl Record {
    /// Logs the stage `RequestReceived`. `user` is `None` if authentication failed. Returns `None` for a request that
    /// the policy omits.
    ///
    /// # Errors
    /// 503: a sink's queue is half full under [`Overflow::Refuse`].
    pub(crate) fn begin(
        audit: &Arc<Audit>,
        services: &Services,
        arrival: &Arrival<'_>,
        user: Option<&User>,
    ) -> Result<Option<Box<Self>>, ApiError> {
        let (path, query) = arrival.target.split_once('?').unwrap_or((arrival.target, ""));
        let request = Request::parse(arrival.method, path, query).ok();
        let kind = request.as_ref().map(|request| &request.kind);
        let resource = if let Some(RequestKind::Resource(resource)) = kind { Some(resource) } else { None };
        let (method, unknown) = (arrival.method.as_str().to_ascii_lowercase(), User::default());
        let attributes = Attributes {
            user: user.unwrap_or(&unknown),
            verb: resource.map_or(&*method, |resource| resource.verb.as_str()),
            path: request.as_ref().map_or(path, |request| &request.rest),
            resource,
        };
        let Some(mut detail) = audit.policy.detail(&attributes) else { return Ok(None) };
        if audit.overflow == Overflow::Refuse && audit.queues.iter().any(|queue| queue.is_half_full()) {
            return match kind {
                // The operator needs these to see what is wrong, and a restart would lose the queue.
                Some(RequestKind::Health(..) | RequestKind::Metrics) => Ok(None),
                _ => Err(ApiError::Unavailable("the audit log cannot be written, please try again".to_owned())),
            };
        }
        let is_secret = resource.is_some_and(body::is_secret);
        if is_secret {
            detail.level = Level::Metadata;
        }
        let mut record = Box::new(Self {
            audit: Arc::clone(audit),
            clock: Arc::clone(&services.clock),
            event: first_event(arrival, &attributes, detail.level),
            detail,
            resource: resource.cloned(),
            is_admin: kind == Some(&RequestKind::Admin),
            last_stage: Stage::ResponseComplete,
            annotations: (!is_secret).then(Annotations::default),
        });
        let state = services.federation.local().read_local();
        if let Some(Request { target: Target::Cluster(text), .. }) = &request
            && let Some(cluster) = text.id().or_else(|| state.resolve(text.as_str()))
        {
            record.locate(&state, &cluster);
        }
        record.log(Stage::RequestReceived);
        record.event["responseStatus"] = ApiError::Timeout("the client left before the answer".to_owned()).to_json();
        Ok(Some(record))
    }

    /// Records the authorization decision and the impersonated user, if any.
    pub(crate) fn authorized(&mut self, services: &Services, permit: &Result<Permit, ApiError>, user: &User) {
        // A request that a move has overtaken is authorized again.
        if let Some(annotations) = self.event.get_mut("annotations").and_then(Value::as_object_mut) {
            annotations.retain(|key, _| !key.starts_with("authorization.k8s.io/") && key != "hanse.dev/forwarded-to");
        }
        let place = permit.as_ref().map(Permit::target);
        if let Ok(RouteTarget::Here(located) | RouteTarget::Elsewhere(located)) = place {
            self.locate(&services.federation.local().read_local(), &located.cluster);
        }
        match place {
            Ok(RouteTarget::Elsewhere(located)) => {
                self.annotate("hanse.dev/forwarded-to", located.group.as_str());
                // The home logs the bodies. This daemon has not authorized the client.
                self.detail.level = Level::Metadata;
            }
            Ok(_) => self.annotate("authorization.k8s.io/decision", "allow"),
            Err(failure) if failure.code() == 403 => {
                self.annotate("authorization.k8s.io/decision", "forbid");
                self.annotate("authorization.k8s.io/reason", cut(&failure.message()));
            }
            Err(_) => {}
        }
        let user = user.to_json();
        if user != self.event["user"] {
            self.event["impersonatedUser"] = user;
        }
    }

    /// Reads the body of an authorized write if the audit level requires it, and puts it back into the request.
    pub(crate) async fn read_request(&mut self, request: &mut RequestBody) -> Result<(), ApiError> {
        if self.detail.level >= Level::Request && self.resource.as_ref().is_some_and(|path| !path.verb.reads()) {
            let bytes = request.read().await?;
            if self.fits(bytes.len() as u64)
                && let Some(object) = self.object(&bytes)
            {
                self.event["requestObject"] = object;
            }
            *request = RequestBody::Whole(bytes);
        }
        Ok(())
    }

    /// Takes the name of an object that could not be created from the request, if the verb has read its body.
    pub(crate) fn name_from(&mut self, request: &RequestBody) {
        if let (Some(path), RequestBody::Whole(bytes)) = (&self.resource, request)
            && path.verb == Verb::Create
            && path.name.is_none()
            && let Some(Value::String(name)) = body::name(path, bytes)
            && !name.is_empty()
        {
            self.event["objectRef"]["name"] = cut(&name).into();
        }
    }

    pub(crate) fn panicked(&mut self) {
        self.last_stage = Stage::Panic;
    }

    /// Records the response. The record of a watch, or of an administrator's transfer, lives until its stream ends.
    pub(crate) fn finish(mut self: Box<Self>, response: Result<Response, ApiError>) -> Result<Response, ApiError> {
        let response = response.inspect_err(|failure| {
            let mut status =
                json!({"metadata": {}, "status": "Failure", "reason": failure.reason(), "code": failure.code()});
            if !self.resource.as_ref().is_some_and(body::is_secret) {
                status["message"] = cut(&failure.message()).into();
            }
            self.event["responseStatus"] = status;
        })?;
        self.event["responseStatus"] = json!({"metadata": {}, "code": response.status().as_u16()});
        let is_transfer = self.is_admin && response.status() == http::StatusCode::SWITCHING_PROTOCOLS;
        Ok(match self.resource.as_ref().map(|path| path.verb) {
            verb if is_transfer || verb == Some(Verb::Watch) => {
                self.log(Stage::ResponseStarted);
                response.map(|stream| stream.holding(self))
            }
            Some(verb) if verb == Verb::Create || self.detail.level == Level::RequestResponse => {
                response.map(|body| self.read_response(body))
            }
            _ => response,
        })
    }

    /// Reads the response body for `responseObject`, and for the name of a new object, which may appear only there.
    fn read_response(&mut self, response: Body) -> Body {
        let Some(length) = http_body::Body::size_hint(&response).exact() else { return response };
        let is_shown = self.detail.level == Level::RequestResponse && self.fits(length);
        let is_new = self.resource.as_ref().is_some_and(|path| path.verb == Verb::Create && path.name.is_none());
        if !is_shown && !is_new {
            return response;
        }
        let bytes = match response.into_bytes() {
            Ok(bytes) => bytes,
            Err(stream) => return stream,
        };
        if is_new && let Some(name) = self.resource.as_ref().and_then(|path| body::name(path, &bytes)) {
            self.event["objectRef"]["name"] = name;
        }
        if is_shown && let Some(object) = self.object(&bytes) {
            self.event["responseObject"] = object;
        }
        Body::whole(bytes)
    }

    fn fits(&mut self, bytes: u64) -> bool {
        if bytes > BODY_BYTES_MAX {
            self.annotate("audit.k8s.io/truncated", "true");
        }
        bytes <= BODY_BYTES_MAX
    }

    fn object(&mut self, bytes: &[u8]) -> Option<Value> {
        let mut object = body::shown(self.resource.as_ref()?, bytes)?;
        if self.detail.omit_managed_fields {
            body::remove_managed_fields(&mut object);
        }
        // YAML aliases can make the object larger than the body that was sent.
        self.fits(object.to_string().len() as u64).then_some(object)
    }

    fn locate(&mut self, state: &State, cluster: &ClusterId) {
        self.annotate("kcp.io/cluster", cluster.as_str());
        self.annotate("tenancy.kcp.io/workspace", cluster.as_str());
        self.annotate("kcp.io/path", state.tree().path(cluster).as_deref().unwrap_or(cluster.as_str()));
    }

    fn annotate(&mut self, key: &str, value: &str) {
        self.event["annotations"][key] = value.into();
    }

    fn log(&mut self, stage: Stage) {
        if !self.detail.omit_stages.contains(&stage) {
            self.event["stage"] = json!(stage);
            self.event["stageTimestamp"] = timestamp(self.clock.wall_ms()).into();
            // Without spare capacity: the queues count lengths.
            let line = Bytes::from(format!("{}\n", self.event).into_bytes().into_boxed_slice());
            self.audit.queues.iter().for_each(|queue| queue.push(line.clone()));
        }
    }
}

impl Drop for Record {
    fn drop(&mut self) {
        for (key, value) in self.annotations.as_ref().map(Annotations::take).unwrap_or_default() {
            self.annotate(&key, &value);
        }
        self.log(self.last_stage);
    }
}

fn first_event(arrival: &Arrival<'_>, request: &Attributes<'_>, level: Level) -> Value {
    let header = |name| arrival.headers.get(name).and_then(|value| value.to_str().ok()).map_or("", cut);
    let mut event = json!({
        "kind": "Event", "apiVersion": "audit.k8s.io/v1", "level": level, "auditID": header(AUDIT_ID), "stage": Stage::RequestReceived,
        "requestURI": arrival.target, "verb": request.verb, "user": request.user.to_json(),
        "userAgent": header(http::header::USER_AGENT), "requestReceivedTimestamp": timestamp(arrival.wall_ms),
    });
    match arrival.source {
        Source::Client(address) => event["sourceIPs"] = json!(address.as_slice()),
        Source::Daemon => event["annotations"]["hanse.dev/forwarded"] = "true".into(),
    }
    if let Some(path) = request.resource {
        let fields = [
            ("resource", Some(&*path.resource)),
            ("namespace", namespace_of(path)),
            ("name", path.name.as_deref()),
            ("apiGroup", Some(&*path.group).filter(|group| !group.is_empty())),
            ("apiVersion", Some(&*path.version)),
            ("subresource", path.subresource.as_deref()),
        ];
        event["objectRef"] = fields.into_iter().filter_map(|(field, text)| Some((field, text?))).collect();
    }
    event
}

fn timestamp(wall_ms: u64) -> String {
    Moment::from_unix_ms(wall_ms).format(Precision::Micros)
}

fn cut(text: &str) -> &str {
    text.char_indices().nth(TEXT_CHARACTERS_MAX).map_or(text, |(end, _)| &text[..end])
}

/// A larger body is left out, and the event is marked as truncated.
const BODY_BYTES_MAX: u64 = 256 << 10;
/// A longer message or user agent is truncated.
const TEXT_CHARACTERS_MAX: usize = 1_024;
