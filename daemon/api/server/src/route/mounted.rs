//! Proxies a request for a mounted cluster into the agent's tunnel, or forwards it to a daemon that holds one. A mount
//! without an agent leads to its URL, or to the workspace that its URL names.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::{FutureExt, StreamExt, stream};
use hanse_base::id::ClusterId;
use hanse_delivery::errand::{self, ERRAND, Errand};
use hanse_store::home::Home;
use hanse_tunnel::headers::{CLUSTER, ROLE, ROLES, USER, passing, stays_below};
use hanse_tunnel::request_target::RequestTarget;
use http::header::{CONTENT_LENGTH, COOKIE, LOCATION, UPGRADE};
use http::{HeaderValue, Method, StatusCode};
use http_body_util::{BodyExt, Full};
use serde_json::json;

use crate::route::authenticated_request::AuthenticatedRequest;
use crate::route::inactive::{self, MOUNT_PAGE};
use hanse_api_authn::user::{ACCOUNT_PREFIX, ORIGIN};
use hanse_api_authn::user::{SCOPES, User};
use hanse_api_authz::decision::{NO_ENTRY, Rights};
use hanse_api_authz::identity::global_name;
use hanse_api_authz::rule::Action;
use hanse_api_context::services::Services;
use hanse_api_egress::endpoint::Endpoint;
use hanse_api_http::body::{Body, BodyError, Response};
use hanse_api_http::federation::envelope::{all_headers, forwarded_response};
use hanse_api_http::federation::locate::look;
use hanse_api_http::federation::{ForwardError, ForwardedRequest, Purpose};
use hanse_api_http::limits::HEADERS_MAX;
use hanse_api_http::request::{Request, Target};
use hanse_api_http::response::json_page;
use hanse_api_http::status::ApiError;
use hanse_api_mount::by_url::{self, Destination};
use hanse_api_mount::direct::{self, DirectError};
use hanse_api_mount::object::{Mount, is_mounted};
use hanse_api_mount::ordered::OrderedCluster;
use hanse_api_mount::presence::Presence;
use hanse_api_mount::redirect;
use hanse_api_mount::tunnel::SendError;
use hanse_api_mount::watch::whole_events;

/// The grace period for a response in flight when the daemon stops.
const STOP_TIMEOUT: Duration = Duration::from_secs(2);
/// The most mounts that a request follows to other workspaces.
const MOUNTS_FOLLOWED_MAX: usize = 4;

/// The way into a mounted cluster.
enum Way {
    /// Through the agent of this mount: into its own cluster, or on into one that was ordered there.
    Agent(Box<Mount>, Option<Box<OrderedCluster>>),
    Url(Box<Endpoint>),
}

/// An authorized request for a mounted cluster.
struct MountRequest<'a> {
    services: &'a Services,
    authenticated: AuthenticatedRequest<'a>,
    cluster: &'a ClusterId,
    /// The workspace, as the client names it.
    path: String,
    /// Path and query at the cluster.
    target: String,
    body: Bytes,
    is_watch: bool,
}

/// Parses a request. One for a mount whose URL names a workspace becomes a request for that workspace, which then
/// authorizes the user as if the client had named it.
///
/// # Errors
/// As [`Request::parse`].
pub(crate) fn parse(home: &dyn Home, method: &Method, path: &str, query: &str) -> Result<Request, ApiError> {
    let mounted = |path: &str| Request::mounted(path, query, |text| is_mounted(&home.read_local(), text));
    let Some(first) = mounted(path) else { return Request::parse(method, path, query) };
    let mut next = followed(home, &first);
    for _ in 0..MOUNTS_FOLLOWED_MAX {
        let Some(path) = next else { break };
        let Some(request) = mounted(&path) else { return Request::parse(method, &path, query) };
        next = followed(home, &request);
        if next.is_none() {
            return Ok(request);
        }
    }
    Ok(first)
}

/// The path of a request in the workspace that its mount leads to.
fn followed(home: &dyn Home, request: &Request) -> Option<String> {
    let (Target::Cluster(text), state) = (&request.target, home.read_local()) else { return None };
    let cluster = look(&state, text)?.cluster;
    let Destination::Workspace(name) = by_url::destination(&state, &cluster)?.ok()? else { return None };
    let is_open = !inactive::is_offline(&state, &cluster) && !inactive::is_deleted(&state, &cluster);
    is_open.then(|| format!("/clusters/{name}{}", request.rest))
}

fn way(home: &dyn Home, cluster: &ClusterId) -> Result<Way, String> {
    let state = home.read_local();
    match by_url::destination(&state, cluster).transpose()? {
        None => Mount::of(&state, cluster).map(|mount| Way::Agent(Box::new(mount), None)),
        Some(Destination::Ordered(ordered)) => Ok(Way::Agent(Box::new(ordered.host(&state)?), Some(ordered))),
        Some(Destination::Server(endpoint)) => Ok(Way::Url(endpoint)),
        Some(Destination::Workspace(_)) => {
            Err(format!("its URL leads in a circle, or through more than {MOUNTS_FOLLOWED_MAX} mounts"))
        }
    }
}

/// The highest role of a user in a mounted workspace.
///
/// # Errors
/// 403: the user may not enter the workspace, or it is inactive.
pub(super) fn role(
    rights: &Rights<'_>,
    authenticated: &AuthenticatedRequest<'_>,
) -> Result<Option<&'static str>, ApiError> {
    if !rights.may_enter() {
        return Err(authenticated.refused(NO_ENTRY));
    }
    if authenticated.request.rest != MOUNT_PAGE {
        rights.expect_active(&Action::of(&authenticated.request))?;
    }
    Ok(ROLES.into_iter().rfind(|role| rights.has_role(role)))
}

/// The response to another daemon when this one holds no tunnel and has done nothing.
pub(super) fn not_here() -> Response {
    let mut response = Response::new(Body::empty());
    *response.status_mut() = StatusCode::MISDIRECTED_REQUEST;
    response
}

pub(super) async fn respond(
    services: &Services,
    mut authenticated: AuthenticatedRequest<'_>,
    cluster: &ClusterId,
) -> Result<Response, ApiError> {
    let Request { target: Target::Cluster(path), rest, raw_query, .. } = &authenticated.request else {
        return Err(ApiError::NoSuchPath);
    };
    if rest == MOUNT_PAGE {
        return Ok(json_page(json!({"cluster": cluster}).to_string().into()));
    }
    if !stays_below(rest) {
        return Err(ApiError::BadRequest("the path must not hold `..`".to_owned()));
    }
    // The tunnel speaks HTTP/1.1.
    if authenticated.headers.len() > HEADERS_MAX {
        return Err(ApiError::TooManyHeaders);
    }
    let path = path.as_str().to_owned();
    if inactive::is_deleted(&services.federation.local().read_local(), cluster) {
        return Err(authenticated.refused("the workspace is being deleted"));
    }
    let way = match way(&**services.federation.local(), cluster) {
        Ok(way) => way,
        Err(_) if authenticated.forwarded => return Ok(not_here()),
        Err(why) => return Err(away(&path, &why)),
    };
    let permit = services.concurrency.take(cluster, &shown_name(&authenticated.user, cluster))?;
    let target = if raw_query.is_empty() { rest.clone() } else { format!("{rest}?{raw_query}") };
    let is_watch = Request::parse(&authenticated.method, rest, raw_query).is_ok_and(|request| request.is_watch());
    let mut headers = passing(&authenticated.headers);
    headers.remove(CONTENT_LENGTH);
    authenticated.headers = headers.into();
    let body = authenticated.body.read().await?;
    let entering = MountRequest { services, authenticated, cluster, path, target, body, is_watch };
    let response = match &way {
        Way::Url(endpoint) => Box::pin(entering.at_url(endpoint)).await?,
        Way::Agent(mount, ordered) => match entering.here(mount, ordered.as_deref()).await? {
            Some(response) => response,
            None if entering.authenticated.forwarded => return Ok(not_here()),
            None => entering.elsewhere(mount).await?,
        },
    };
    Ok(entering.finished(response).map(|body| body.holding(permit)))
}

impl MountRequest<'_> {
    /// Sends the request to a server that gets none of the client's credentials. It cannot verify who the user is, so
    /// the user's role decides here.
    async fn at_url(&self, endpoint: &Endpoint) -> Result<Response, ApiError> {
        match self.role().await? {
            None => return Err(self.authenticated.refused("this mount needs the role view")),
            Some("view") if !self.can_be_repeated() => {
                return Err(self.authenticated.refused("in this mount, the role view only reads"));
            }
            Some(_) => {}
        }
        let mut request = self.request()?;
        request.headers_mut().remove(COOKIE);
        request.headers_mut().insert("x-remote-user", self.user_name()?);
        match direct::send(&*self.services.egress, endpoint, request).await {
            // Passed on, it would make the user log in again.
            Ok(response) if response.status() == StatusCode::UNAUTHORIZED => {
                Err(away(&self.path, "its server asks for credentials, and Hanse sends none"))
            }
            Ok(response) => self.located(response),
            Err(DirectError::NotSent(why)) => Err(away(&self.path, &why)),
            Err(DirectError::NoResponse) if self.can_be_repeated() => {
                Err(away(&self.path, "its server has not responded"))
            }
            Err(DirectError::NoResponse) => Err(self.no_response()),
        }
    }

    /// Sends the request through a local tunnel. Returns `None` if none accepts it.
    async fn here(&self, mount: &Mount, ordered: Option<&OrderedCluster>) -> Result<Option<Response>, ApiError> {
        // The second attempt is for an agent process that has replaced the first.
        for _ in 0..2 {
            let Some(tunnel) = self.services.tunnels.best(&mount.agent.id, &mount.name) else { break };
            let given_up = async {
                tunnel.lost().await;
                // This daemon is stopping, and the agent can still respond.
                if *self.services.closing.borrow() {
                    std::future::pending::<()>().await;
                }
            };
            match tunnel.send(self.for_agent(mount, ordered).await?, given_up).await {
                Ok(response) if self.is_watch => {
                    return self.located(response.map(|body| body.until(tunnel.lost()))).map(Some);
                }
                Ok(response) => return self.located(response).map(Some),
                Err(SendError::NoResponse) if !self.can_be_repeated() => return Err(self.no_response()),
                Err(_) => {}
            }
        }
        Ok(None)
    }

    /// Tries the daemons of the agent's regions in turn, starting with the one that served last.
    async fn elsewhere(&self, mount: &Mount) -> Result<Response, ApiError> {
        let (Services { federation, tunnels, .. }, agent) = (self.services, &mount.agent);
        let (mut daemons, last) = (federation.daemons(&agent.regions), tunnels.holders.get(&agent.id));
        daemons.sort_by_key(|(_, daemon)| Some(*daemon) != last);
        for (region, daemon) in daemons {
            let request = ForwardedRequest {
                method: self.authenticated.method.to_string(),
                target: format!("/clusters/{}{}", self.path, self.target),
                headers: all_headers(&self.authenticated.headers),
                body: self.body.clone(),
                credentials: self.authenticated.credentials.clone(),
                purpose: Purpose::Plain,
            };
            match federation.forward_to((region, daemon), request).await {
                Ok(response) if response.status != StatusCode::MISDIRECTED_REQUEST => {
                    tunnels.holders.put(agent.id.clone(), daemon);
                    return Ok(forwarded_response(response));
                }
                Err(ForwardError::Unknown { .. }) if !self.can_be_repeated() => return Err(self.no_response()),
                _ => {}
            }
        }
        let lost_ms = Presence::of(tunnels, &**federation, agent).await.lost_ms;
        Err(away(&self.path, &agent.absence(lost_ms.max(mount.last_contact_ms))))
    }

    /// Builds the agent's request, with headers for the user and role.
    async fn for_agent(
        &self,
        mount: &Mount,
        ordered: Option<&OrderedCluster>,
    ) -> Result<http::Request<Full<Bytes>>, ApiError> {
        let (role, mut request) = (self.role().await?, self.request()?);
        let cluster = HeaderValue::from_str(&mount.name).map_err(|error| ApiError::BadRequest(error.to_string()))?;
        let (user, headers) = (self.user_name()?, request.headers_mut());
        headers.insert(CLUSTER, cluster);
        let Some(OrderedCluster { export, consumer, namespace, name, .. }) = ordered else {
            headers.insert(USER, user);
            headers.extend(role.map(|role| (ROLE, HeaderValue::from_static(role))));
            return Ok(request);
        };
        let (user, role) = (shown_name(&self.authenticated.user, self.cluster), role.map(str::to_owned));
        let purpose = errand::Purpose::Enter { namespace: namespace.clone(), name: name.clone(), user, role };
        let errand = Errand { export: export.clone(), consumer: consumer.to_string(), purpose };
        headers.insert(ERRAND, errand.header().ok_or_else(|| away(&self.path, "its URL is malformed"))?);
        Ok(request)
    }

    /// The client's request, with the headers that may pass.
    fn request(&self) -> Result<http::Request<Full<Bytes>>, ApiError> {
        let target = RequestTarget::parse(self.target.as_bytes());
        let mut built = http::Request::new(Full::new(self.body.clone()));
        target.ok_or_else(|| ApiError::BadRequest("the URL is malformed".to_owned()))?.put(&mut built);
        *built.method_mut() = self.authenticated.method.clone();
        *built.headers_mut() = http::HeaderMap::clone(&self.authenticated.headers);
        Ok(built)
    }

    /// The home decides the role while it is reachable.
    async fn role(&self) -> Result<Option<&'static str>, ApiError> {
        let user = &self.authenticated.user;
        match user.is_administrator() {
            true => Ok(ROLES.last().copied()),
            false => {
                self.services.policies.decide(self.cluster, user, |rights| role(rights, &self.authenticated)).await
            }
        }
    }

    fn user_name(&self) -> Result<HeaderValue, ApiError> {
        let name = shown_name(&self.authenticated.user, self.cluster);
        // Header values lose surrounding spaces, which would turn one user name into another.
        let value = HeaderValue::from_str(&name).ok().filter(|_| name.trim() == name);
        value.ok_or_else(|| self.authenticated.refused("this name cannot be passed to a cluster"))
    }

    /// Keeps a redirect inside the cluster. Clients follow one with their credentials for Hanse (as in CVE-2022-3172).
    fn located(&self, mut response: Response) -> Result<Response, ApiError> {
        let Some(location) = response.headers_mut().remove(LOCATION) else { return Ok(response) };
        let (root, path) = (format!("/clusters/{}", self.path), &self.authenticated.request.rest);
        let inside =
            str::from_utf8(location.as_bytes()).ok().and_then(|location| redirect::inside(&root, path, location));
        match inside.and_then(|location| location.try_into().ok()) {
            Some(location) => drop(response.headers_mut().insert(LOCATION, location)),
            None if response.status().is_redirection() => {
                return Err(ApiError::ForbiddenPath(format!(
                    "cluster {} redirects to a place outside of it",
                    self.path
                )));
            }
            None => {}
        }
        Ok(response)
    }

    /// Ends the response when the daemon stops, or when the workspace becomes inactive or is deleted. A watch ends
    /// cleanly. Any other body ends with an error, so that it does not look complete.
    fn finished(&self, response: Response) -> Response {
        let mut closing = self.services.closing.subscribe();
        let closed = async move { drop(closing.wait_for(|closing| *closing).await) };
        let offline =
            inactive::ended(Arc::clone(self.services.federation.local()), self.cluster.clone(), inactive::is_deleted);
        match response.status() {
            StatusCode::OK if self.is_watch => whole_events(response).map(|body| body.until(closed).until(offline)),
            StatusCode::SWITCHING_PROTOCOLS => response.map(|body| body.until(closed).until(offline)),
            _ => response.map(|body| {
                let mut chunks = body.into_data_stream().take_until(Box::pin(async {
                    let why = tokio::select! {
                        () = offline => "the workspace is inactive or deleted",
                        () = closed.then(|()| tokio::time::sleep(STOP_TIMEOUT)) => "the server is shutting down",
                    };
                    Err(BodyError(why.to_owned()))
                }));
                Body::stream(stream::poll_fn(move |context| {
                    chunks.poll_next_unpin(context).map(|chunk| chunk.or_else(|| chunks.take_result()))
                }))
            }),
        }
    }

    /// Whether the request is safe to retry. An upgrade runs a command, whatever its method.
    fn can_be_repeated(&self) -> bool {
        matches!(self.authenticated.method, Method::GET | Method::HEAD)
            && !self.authenticated.headers.contains_key(UPGRADE)
    }

    fn no_response(&self) -> ApiError {
        let path = &self.path;
        ApiError::Timeout(format!(
            "the way to cluster {path} broke: the change may have happened or may still happen; read before trying again"
        ))
    }
}

fn away(path: &str, why: &str) -> ApiError {
    ApiError::OutOfReach(format!("cluster {path} is out of reach: {why}"))
}

/// The user name that the cluster sees. Tenants choose the names of their workspaces' own users, so these names are
/// qualified with the workspace.
fn shown_name(user: &User, cluster: &ClusterId) -> String {
    match user.extra(SCOPES) {
        _ if user.name.starts_with(ACCOUNT_PREFIX) && !user.extra(ORIGIN).is_empty() => {
            global_name(user, cluster.as_str())
        }
        [] => user.name.clone(),
        scopes => format!("{}:{}", scopes.join(":"), user.name),
    }
}
