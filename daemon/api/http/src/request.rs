//! The URL grammar: method, path and query become a [`Request`]. Pure; it never panics, whatever it is given.
//!
//! ```text
//! /clusters/<path | id | *>/<kubernetes path>      below a logical cluster
//! /services/{initializing,terminating}workspaces/<cluster>:<type>/clusters/...
//! /services/apiexport/<cluster id>/<export>/clusters/...
//! /services/replication/<cluster id>/<slice of a cached resource>/clusters/...
//! /services/apiresourceschema/<cluster id>[/clusters/<the same | *>]/<kubernetes path>
//! /services/admin[/clusters/<any>]/<kubernetes path>   the regions, as Shards
//! /<kubernetes path>                               at the host: discovery, OpenAPI, version, health
//! ```

mod cluster_text;
mod probe;

use std::borrow::Cow;

use hanse_base::id::ClusterId;

use crate::lifecycle::{Lifecycle, STAGES};
use crate::query::{Plus, Query, percent_decode};
use crate::status::ApiError;
pub use cluster_text::ClusterText;
pub use probe::Probe;

/// The scope that a path addresses.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Target {
    /// The host itself.
    Host,
    /// A logical cluster, by id or by workspace path. Not resolved yet.
    Cluster(ClusterText),
    /// All logical clusters of the group: `/clusters/*`.
    Wildcard,
}

/// The Kubernetes verb of a resource request.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Verb {
    /// Read one object.
    Get,
    /// Read many.
    List,
    /// Follow changes.
    Watch,
    /// Create one.
    Create,
    /// Replace one.
    Update,
    /// Change parts of one.
    Patch,
    /// Remove one.
    Delete,
    /// Remove many.
    DeleteCollection,
}

impl Verb {
    /// The word that RBAC and messages use.
    #[must_use]
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Get => "get",
            Self::List => "list",
            Self::Watch => "watch",
            Self::Create => "create",
            Self::Update => "update",
            Self::Patch => "patch",
            Self::Delete => "delete",
            Self::DeleteCollection => "deletecollection",
        }
    }

    /// Whether the verb is read-only.
    #[must_use]
    pub fn reads(self) -> bool {
        matches!(self, Self::Get | Self::List | Self::Watch)
    }
}

/// A resource request as parsed from the path. The resource may not exist.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ResourcePath {
    /// API group, empty for core.
    pub group: String,
    /// API version.
    pub version: String,
    /// Plural name.
    pub resource: String,
    /// The namespace, where the path has one.
    pub namespace: Option<String>,
    /// The object, where the path has one.
    pub name: Option<String>,
    /// The subresource, which follows the object's name.
    pub subresource: Option<String>,
    /// The verb.
    pub verb: Verb,
}

/// A discovery endpoint.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum DiscoveryPath {
    /// `/`: the list of served paths.
    Index,
    /// `/api`: versions of the core group, or all of it (aggregated).
    Core,
    /// `/apis`: groups, or all of them (aggregated).
    Groups,
    /// `/apis/<group>`.
    Group(String),
    /// `/api/<version>` (group empty) or `/apis/<group>/<version>`: the resources.
    Version(String, String),
}

/// An OpenAPI endpoint.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum OpenApiPath {
    /// `/openapi/v2`.
    V2,
    /// `/openapi/v3`: the index.
    V3Index,
    /// `/openapi/v3/api/<version>` (group empty) or `/openapi/v3/apis/<group>/<version>`.
    V3(String, String),
    /// `/openapi/v3/` and `api`, `apis`, `apis/<group>` or `version`.
    V3Outline(String),
}

/// An OpenID Connect Discovery endpoint, for verifying service account tokens.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum OpenIdPath {
    /// `/.well-known/openid-configuration`.
    Configuration,
    /// `/openid/v1/jwks`: the public keys.
    Keys,
}

/// The endpoint that the path addresses within its target.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum RequestKind {
    /// Objects.
    Resource(ResourcePath),
    /// API discovery.
    Discovery(DiscoveryPath),
    /// OpenAPI schemas.
    OpenApi(OpenApiPath),
    /// OpenID Connect Discovery for service account tokens.
    OpenId(OpenIdPath),
    /// A health probe: one check by name, or all.
    Health(Probe, Option<String>),
    /// `/access/workspaces`: the workspaces that the sender may access.
    MyWorkspaces,
    /// `/access/exports`: the exports that the sender may bind or serve.
    MyExports,
    /// `/access/tree`: the workspaces that the sender may access, as a tree.
    MyTree,
    /// `/access/consumers`: the bindings of an export that the sender serves, in all regions.
    MyConsumers,
    /// `/access/regions`: the addresses of the federation's regions.
    Regions,
    /// `/access/login`: the issuers at which a user can log in.
    Login,
    /// `/access/who-can`: the subjects to which a logical cluster's bindings grant a permission.
    WhoCan,
    /// `/access/bindings`: the APIBindings of a logical cluster whose resources the user may list.
    MyBindings,
    /// `/move`: creates, gets or deletes the move of a logical cluster to another region.
    Move(Verb),
    /// `/budget`: the budgets that a logical cluster draws on, and their use.
    Budget,
    /// The version of the API.
    Version,
    /// `/top`: the largest or busiest workspaces of a subtree.
    Top,
    /// `/metrics`: the daemon's metrics.
    Metrics,
    /// `/admin/<name>`: a command of the federation's administrators. [`Request::rest`] names it.
    Admin,
    /// `/access/agents`: the data for an agent's invitation.
    AgentPlace,
    /// `/agents/<name>/…`: a request from a cluster's agent.
    Agent(String, AgentVerb),
    /// Anything below the path of a mounted cluster.
    Mounted,
}

impl RequestKind {
    /// Whether this is a query that checks the RBAC of each workspace itself.
    #[must_use]
    pub fn spans_workspaces(&self) -> bool {
        matches!(self, Self::MyWorkspaces | Self::MyExports | Self::MyTree | Self::MyConsumers)
    }
}

/// An agent's request in the protocol of `hanse_tunnel`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum AgentVerb {
    /// Join, renew, offer.
    Register,
    /// Open the control connection.
    Control,
    /// Open a data connection.
    Data,
}

/// An APIExport: its logical cluster and its name.
pub type ExportName = (ClusterId, String);

/// A request with its path and query parsed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Request {
    /// The virtual workspace of an initializer or terminator, if the path has one.
    pub lifecycle: Option<Lifecycle>,
    /// The export whose virtual workspace the path addresses, if any.
    pub export: Option<ExportName>,
    /// Whether that is the virtual workspace of one cached resource. `export` then has the name of its endpoint slice.
    pub is_for_cache: bool,
    /// Whether the path addresses the virtual workspace of the schemas that the target has bound.
    pub is_for_schemas: bool,
    /// The identity hash after the resource name, as in `widgets:<hash>`.
    pub identity: Option<String>,
    /// The addressed logical cluster, wildcard or host.
    pub target: Target,
    /// The addressed endpoint.
    pub kind: RequestKind,
    /// The parameters.
    pub query: Query,
    /// The raw path below the target, which a forwarded request repeats. Begins with `/`.
    pub rest: String,
    /// The raw query, without `?`.
    pub raw_query: String,
}

/// The logical cluster that `/services/admin` maps to. Each region has its own.
pub const ADMIN_CLUSTER: &str = "system:shards";
/// The URL prefix of the virtual workspaces of exports.
pub const EXPORT_SERVICE: &str = "/services/apiexport/";
/// The URL prefix of the virtual workspaces of cached resources.
pub const CACHE_SERVICE: &str = "/services/replication/";
/// The URL prefix of the virtual workspaces of bound schemas.
const SCHEMA_SERVICE: &str = "/services/apiresourceschema/";

impl Request {
    /// Parses a method, a path and a query (without `?`).
    ///
    /// # Errors
    /// 400 for a malformed path or query, 404 for an unknown path, 405 for an unsupported method, 501 for `/metrics`
    /// below `/clusters/`.
    pub fn parse(method: &http::Method, path: &str, query: &str) -> Result<Self, ApiError> {
        let raw_query = query.to_owned();
        let query = Query::parse(query)?;
        let (lifecycle, path) = split_lifecycle(path)?;
        let is_for_cache = path.starts_with(CACHE_SERVICE);
        let (export, path) = split_export(path)?;
        let is_for_schemas = path.starts_with(SCHEMA_SERVICE);
        let (target, rest) = match path.strip_prefix("/services/admin") {
            Some(rest) => (Target::Cluster(ClusterText::new(ADMIN_CLUSTER)?), split_target(rest)?.1),
            None if is_for_schemas => split_schemas(path)?,
            None => split_target(path)?,
        };
        let rest = if rest.is_empty() { "/" } else { rest };
        let segments = segments_of(rest)?;
        let segments: Vec<&str> = segments.iter().map(AsRef::as_ref).collect();
        let mut kind = kind_of(method, &target, &segments, &query)?;
        let is_api = matches!(kind, RequestKind::Resource(_) | RequestKind::Discovery(_) | RequestKind::OpenApi(_));
        if is_for_schemas && !is_api && kind != RequestKind::Version {
            return Err(ApiError::NoSuchPath);
        }
        let mut identity = None;
        if let RequestKind::Resource(path) = &mut kind
            && let Some(colon) = path.resource.find(':')
        {
            identity = Some(path.resource.split_off(colon + 1));
            path.resource.pop();
        }
        Ok(Self {
            lifecycle,
            export,
            is_for_cache,
            is_for_schemas,
            identity,
            target,
            kind,
            query,
            rest: rest.to_owned(),
            raw_query,
        })
    }

    /// Builds an opaque request if the path names a mounted cluster. `/access/who-can`, `/move` and `/budget` are
    /// excepted, because this server serves them.
    pub fn mounted(path: &str, query: &str, is_mounted: impl Fn(&ClusterText) -> bool) -> Option<Self> {
        let (target, rest) = split_target(path).ok()?;
        (matches!(&target, Target::Cluster(text) if is_mounted(text))
            && !matches!(rest, "/access/who-can" | "/move" | "/budget"))
        .then(|| Self {
            lifecycle: None,
            export: None,
            is_for_cache: false,
            is_for_schemas: false,
            identity: None,
            target,
            kind: RequestKind::Mounted,
            query: Query::default(),
            rest: if rest.is_empty() { "/" } else { rest }.to_owned(),
            raw_query: query.to_owned(),
        })
    }

    /// Whether the request uses a tunnel. Tunnels have separate limits, so that a slow cluster holds no permit of a
    /// workspace's concurrency limit.
    pub fn is_tunneled(&self) -> bool {
        matches!(self.kind, RequestKind::Mounted | RequestKind::Agent(_, AgentVerb::Control | AgentVerb::Data))
    }

    /// The part of the path before `/clusters/`.
    pub fn service(&self) -> String {
        if let Some((cluster, name)) = &self.export {
            let prefix = if self.is_for_cache { CACHE_SERVICE } else { EXPORT_SERVICE };
            return format!("{prefix}{cluster}/{name}");
        }
        if let (true, Target::Cluster(consumer)) = (self.is_for_schemas, &self.target) {
            return format!("{SCHEMA_SERVICE}{}", consumer.as_str());
        }
        self.lifecycle
            .as_ref()
            .map(|lifecycle| [lifecycle.stage.prefix, &lifecycle.of_type].concat())
            .unwrap_or_default()
    }

    /// Whether the request is a watch, whose response is an open-ended stream.
    #[must_use]
    pub fn is_watch(&self) -> bool {
        matches!(&self.kind, RequestKind::Resource(path) if path.verb == Verb::Watch)
    }
}

/// Takes the virtual workspace of an initializer or a terminator off the path.
fn split_lifecycle(path: &str) -> Result<(Option<Lifecycle>, &str), ApiError> {
    let Some((stage, rest)) = STAGES.iter().find_map(|stage| Some((stage, path.strip_prefix(stage.prefix)?))) else {
        return Ok((None, path));
    };
    let (of_type, rest) = rest.split_at(rest.find("/clusters/").ok_or(ApiError::NoSuchPath)?);
    Ok((Some(Lifecycle { stage, of_type: ClusterText::new(&decode_segment(of_type)?)?.as_str().to_owned() }), rest))
}

/// Takes the virtual workspace of an export or of a cached resource off the path.
fn split_export(path: &str) -> Result<(Option<ExportName>, &str), ApiError> {
    let Some(rest) = path.strip_prefix(EXPORT_SERVICE).or(path.strip_prefix(CACHE_SERVICE)) else {
        return Ok((None, path));
    };
    let (cluster, rest) = rest.split_once('/').ok_or(ApiError::NoSuchPath)?;
    let (name, rest) = rest.split_at(rest.find('/').ok_or(ApiError::NoSuchPath)?);
    let cluster = ClusterId::new(cluster).ok().ok_or_else(|| {
        ApiError::BadRequest(
            "take the URL of an export from its APIExportEndpointSlice: it has the id of a logical cluster, not a path"
                .to_owned(),
        )
    })?;
    let is_name = hanse_cel::name::dns_subdomain(name).is_empty();
    if is_name && rest.starts_with("/clusters/") {
        Ok((Some((cluster, name.to_owned())), rest))
    } else {
        Err(ApiError::NoSuchPath)
    }
}

/// Takes the virtual workspace of bound schemas off the path. Its consumer is the target.
fn split_schemas(path: &str) -> Result<(Target, &str), ApiError> {
    let rest = path.strip_prefix(SCHEMA_SERVICE).ok_or(ApiError::NoSuchPath)?;
    let (consumer, rest) = rest.split_at(rest.find('/').unwrap_or(rest.len()));
    let consumer = Target::Cluster(ClusterText::new(ClusterId::new(consumer).or(Err(ApiError::NoSuchPath))?.as_str())?);
    match split_target(rest)? {
        (named @ Target::Cluster(_), _) if named != consumer => Err(ApiError::NoSuchPath),
        (_, rest) => Ok((consumer, rest)),
    }
}

/// Takes `/clusters/<text>` off the path.
fn split_target(path: &str) -> Result<(Target, &str), ApiError> {
    let Some(rest) = path.strip_prefix("/clusters/") else {
        return Ok((Target::Host, path));
    };
    let end = rest.find('/').unwrap_or(rest.len());
    let (text, rest) = rest.split_at(end);
    let text = decode_segment(text)?;
    if rest == "/clusters" || rest.starts_with("/clusters/") {
        return Err(ApiError::NoSuchPath);
    }
    let target = if text == "*" { Target::Wildcard } else { Target::Cluster(ClusterText::new(&text)?) };
    Ok((target, rest))
}

/// Splits a path at its slashes and decodes each segment. Allows a trailing slash, but no empty segment.
fn segments_of(path: &str) -> Result<Vec<Cow<'_, str>>, ApiError> {
    let Some(path) = path.strip_prefix('/') else {
        return Err(ApiError::NoSuchPath);
    };
    let path = path.strip_suffix('/').unwrap_or(path);
    if path.is_empty() {
        return Ok(Vec::new());
    }
    path.split('/').map(|part| if part.is_empty() { Err(ApiError::NoSuchPath) } else { decode_segment(part) }).collect()
}

/// Percent-decodes one path segment.
fn decode_segment(part: &str) -> Result<Cow<'_, str>, ApiError> {
    let decoded = percent_decode(part, Plus::IsPlus)
        .ok_or_else(|| ApiError::BadRequest("the path is not valid percent-encoded UTF-8".to_owned()))?;
    if decoded.contains(['\0', '/']) {
        return Err(ApiError::BadRequest("a part of the path holds a zero byte or an encoded slash".to_owned()));
    }
    Ok(decoded)
}

fn kind_of(method: &http::Method, target: &Target, segments: &[&str], query: &Query) -> Result<RequestKind, ApiError> {
    let page = match segments {
        [] => RequestKind::Discovery(DiscoveryPath::Index),
        ["api"] => RequestKind::Discovery(DiscoveryPath::Core),
        ["apis"] => RequestKind::Discovery(DiscoveryPath::Groups),
        ["apis", group] => RequestKind::Discovery(DiscoveryPath::Group((*group).to_owned())),
        ["api", version] => RequestKind::Discovery(DiscoveryPath::Version(String::new(), (*version).to_owned())),
        ["apis", group, version] => {
            RequestKind::Discovery(DiscoveryPath::Version((*group).to_owned(), (*version).to_owned()))
        }
        ["api", version, rest @ ..] => return resource(method, "", version, rest, query).map(RequestKind::Resource),
        ["apis", group, version, rest @ ..] => {
            return resource(method, group, version, rest, query).map(RequestKind::Resource);
        }
        ["openapi", "v2"] => RequestKind::OpenApi(OpenApiPath::V2),
        ["openapi", "v3"] => RequestKind::OpenApi(OpenApiPath::V3Index),
        ["openapi", "v3", "api", version] => {
            RequestKind::OpenApi(OpenApiPath::V3(String::new(), (*version).to_owned()))
        }
        ["openapi", "v3", "apis", group, version] => {
            RequestKind::OpenApi(OpenApiPath::V3((*group).to_owned(), (*version).to_owned()))
        }
        ["openapi", "v3", page @ ("api" | "apis" | "version")] => {
            RequestKind::OpenApi(OpenApiPath::V3Outline((*page).to_owned()))
        }
        ["openapi", "v3", "apis", group] => RequestKind::OpenApi(OpenApiPath::V3Outline(format!("apis/{group}"))),
        [".well-known", "openid-configuration"] => RequestKind::OpenId(OpenIdPath::Configuration),
        ["openid", "v1", "jwks"] => RequestKind::OpenId(OpenIdPath::Keys),
        ["access", "workspaces"] => RequestKind::MyWorkspaces,
        ["access", "exports"] => RequestKind::MyExports,
        ["access", "tree"] => RequestKind::MyTree,
        ["access", "consumers"] => RequestKind::MyConsumers,
        ["access", "regions"] => RequestKind::Regions,
        ["access", "login"] if *target == Target::Host => RequestKind::Login,
        ["access", "agents"] => RequestKind::AgentPlace,
        ["access", "who-can"] => RequestKind::WhoCan,
        ["access", "bindings"] if matches!(target, Target::Cluster(_)) => RequestKind::MyBindings,
        ["budget"] if matches!(target, Target::Cluster(_)) => RequestKind::Budget,
        ["move"] if matches!(target, Target::Cluster(_)) => {
            return match method.as_str() {
                "GET" => Ok(RequestKind::Move(Verb::Get)),
                "POST" => Ok(RequestKind::Move(Verb::Create)),
                "DELETE" => Ok(RequestKind::Move(Verb::Delete)),
                _ => Err(ApiError::MethodNotServed),
            };
        }
        ["agents", name, "register"] if method == http::Method::POST => {
            return Ok(RequestKind::Agent((*name).to_owned(), AgentVerb::Register));
        }
        ["agents", name, "control"] => RequestKind::Agent((*name).to_owned(), AgentVerb::Control),
        ["agents", name, "data"] => RequestKind::Agent((*name).to_owned(), AgentVerb::Data),
        ["top"] if matches!(target, Target::Cluster(_)) => RequestKind::Top,
        ["version"] => RequestKind::Version,
        ["healthz", check @ ..] => return health(Probe::Healthz, check),
        ["livez", check @ ..] => return health(Probe::Livez, check),
        ["readyz", check @ ..] => return health(Probe::Readyz, check),
        ["admin", _] if *target == Target::Host && method == http::Method::POST => return Ok(RequestKind::Admin),
        ["admin", _] if *target == Target::Host => RequestKind::Admin,
        ["metrics"] if *target == Target::Host => RequestKind::Metrics,
        ["metrics"] => {
            return Err(ApiError::NotImplemented("metrics are served at the host only".to_owned()));
        }
        _ => return Err(ApiError::NoSuchPath),
    };
    if matches!(*method, http::Method::GET | http::Method::HEAD) { Ok(page) } else { Err(ApiError::MethodNotServed) }
}

/// As upstream, a probe takes any method: balancers send OPTIONS, too.
fn health(probe: Probe, check: &[&str]) -> Result<RequestKind, ApiError> {
    match check {
        [] => Ok(RequestKind::Health(probe, None)),
        [check] => Ok(RequestKind::Health(probe, Some((*check).to_owned()))),
        _ => Err(ApiError::NoSuchPath),
    }
}

/// Parses `[watch/][namespaces/<ns>/]<resource>[/<name>[/<subresource>]]`, like k8s.io/apiserver's `RequestInfo`.
fn resource(
    method: &http::Method,
    group: &str,
    version: &str,
    segments: &[&str],
    query: &Query,
) -> Result<ResourcePath, ApiError> {
    let (watch_prefix, segments) = match segments {
        ["watch", rest @ ..] if !rest.is_empty() => (true, rest),
        segments => (false, segments),
    };
    // The subresources of a namespace itself are not resources in it.
    let (namespace, parts) = match segments {
        ["namespaces", _, "status" | "finalize"] => (None, segments),
        ["namespaces", namespace, rest @ ..] if !rest.is_empty() => (Some(*namespace), rest),
        _ => (None, segments),
    };
    let (resource, name, subresource) = match parts {
        [resource] => (*resource, None, None),
        [resource, name] => (*resource, Some(*name), None),
        [resource, name, subresource] => (*resource, Some(*name), Some(*subresource)),
        [resource, name, action, ..] if may_be_action(group, action) => (*resource, Some(*name), Some(*action)),
        _ => return Err(ApiError::NoSuchPath),
    };
    let watch = watch_prefix || query.flag("watch");
    let verb = verb_of(method, name.is_some(), watch, watch_prefix)?;
    let owned = |text: &str| text.to_owned();
    Ok(ResourcePath {
        group: owned(group),
        version: owned(version),
        resource: owned(resource),
        namespace: namespace.map(owned),
        name: name.map(owned),
        subresource: subresource.map(owned),
        verb,
    })
}

impl ResourcePath {
    /// Whether the path has the shape of an action that an export passes to its cluster.
    #[must_use]
    pub fn may_be_action(&self) -> bool {
        self.namespace.is_some() && self.subresource.as_ref().is_some_and(|own| may_be_action(&self.group, own))
    }

    /// Whether a request at the path may go on to a cluster with an upgrade: an action, or a stream of a pod.
    #[must_use]
    pub fn may_upgrade(&self) -> bool {
        self.may_be_action() || self.group.is_empty() && self.resource == "pods" && self.subresource.is_some()
    }
}

/// No kind of a workspace has such a subresource: a custom one has only two, and the built-in ones have other groups.
fn may_be_action(group: &str, subresource: &str) -> bool {
    let is_built_in = !group.contains('.') || group.ends_with(".k8s.io") || group.ends_with(".kcp.io");
    !is_built_in && !matches!(subresource, "status" | "scale")
}

fn verb_of(method: &http::Method, named: bool, watch: bool, watch_prefix: bool) -> Result<Verb, ApiError> {
    match (method.as_str(), named) {
        ("GET", _) if watch_prefix => Ok(Verb::Watch),
        ("GET", true) => Ok(Verb::Get),
        ("GET", false) => Ok(if watch { Verb::Watch } else { Verb::List }),
        _ if watch_prefix => Err(ApiError::MethodNotServed),
        // A POST with a name addresses a subresource. The kind later determines whether that subresource exists.
        ("POST", _) => Ok(Verb::Create),
        // Without a name, the kind decides which error these get.
        ("PUT", _) => Ok(Verb::Update),
        ("PATCH", _) => Ok(Verb::Patch),
        ("DELETE", true) => Ok(Verb::Delete),
        ("DELETE", false) => Ok(Verb::DeleteCollection),
        _ => Err(ApiError::MethodNotServed),
    }
}

#[cfg(test)]
mod tests {
    use http::Method;
    use proptest::prelude::proptest;

    use super::{DiscoveryPath, OpenApiPath, Probe, Request, RequestKind, Target, Verb};
    use crate::status::ApiError;

    fn parse(method: &str, target: &str) -> Result<Request, ApiError> {
        let (path, query) = target.split_once('?').unwrap_or((target, ""));
        Request::parse(&Method::from_bytes(method.as_bytes()).unwrap(), path, query)
    }

    /// target, then `group/version resource namespace name subresource verb` with `-` for what is absent.
    fn check_resource(line: &str, cluster: &str, expected: &str) {
        let (method, target) = line.split_once(' ').unwrap();
        let request = parse(method, target).unwrap_or_else(|failure| panic!("{line}: {failure:?}"));
        let text = match &request.target {
            Target::Host => "",
            Target::Wildcard => "*",
            Target::Cluster(text) => text.as_str(),
        };
        assert_eq!(text, cluster, "{line}");
        let RequestKind::Resource(path) = request.kind else { panic!("{line}: {:?}", request.kind) };
        let or_dash = |text: Option<String>| text.unwrap_or_else(|| "-".to_owned());
        let shown = format!(
            "{}/{} {} {} {} {} {}",
            path.group,
            path.version,
            path.resource,
            or_dash(path.namespace),
            or_dash(path.name),
            or_dash(path.subresource),
            path.verb.as_str()
        );
        assert_eq!(shown, expected, "{line}");
    }

    #[test]
    fn resources_are_divided_as_kubernetes_divides_them() {
        let table = [
            ("GET /clusters/root/api/v1/configmaps", "root", "/v1 configmaps - - - list"),
            ("GET /clusters/root:a:b/api/v1/configmaps?watch=true", "root:a:b", "/v1 configmaps - - - watch"),
            ("GET /clusters/root%3Aa/api/v1/namespaces/n/configmaps?watch", "root:a", "/v1 configmaps n - - watch"),
            ("GET /clusters/*/api/v1/configmaps?watch=0", "*", "/v1 configmaps - - - list"),
            ("GET /clusters/root/api/v1/watch/namespaces/n/secrets/x", "root", "/v1 secrets n x - watch"),
            ("GET /clusters/root/api/v1/namespaces/n/configmaps/x", "root", "/v1 configmaps n x - get"),
            ("GET /clusters/root/api/v1/namespaces/n/configmaps/a%20b/", "root", "/v1 configmaps n a b - get"),
            ("GET /clusters/root/api/v1/namespaces", "root", "/v1 namespaces - - - list"),
            ("GET /clusters/root/api/v1/namespaces/n", "root", "/v1 namespaces - n - get"),
            ("PUT /clusters/root/api/v1/namespaces/n/finalize", "root", "/v1 namespaces - n finalize update"),
            ("PATCH /clusters/root/api/v1/namespaces/n/status", "root", "/v1 namespaces - n status patch"),
            ("POST /clusters/root/api/v1/namespaces/n/configmaps", "root", "/v1 configmaps n - - create"),
            ("DELETE /clusters/root/api/v1/namespaces/n/configmaps", "root", "/v1 configmaps n - - deletecollection"),
            ("DELETE /clusters/root/api/v1/namespaces/n/configmaps/x", "root", "/v1 configmaps n x - delete"),
            (
                "PUT /clusters/root/apis/tenancy.kcp.io/v1alpha1/workspaces/w/status",
                "root",
                "tenancy.kcp.io/v1alpha1 workspaces - w status update",
            ),
            ("GET /clusters/system:admin/apis/a.b/v1/clusters/x", "system:admin", "a.b/v1 clusters - x - get"),
            ("GET /apis/coordination.k8s.io/v1/leases", "", "coordination.k8s.io/v1 leases - - - list"),
        ];
        for (line, cluster, expected) in table {
            check_resource(line, cluster, expected);
        }
    }

    #[test]
    fn pages_have_their_kind() {
        let version = |group: &str, version: &str| {
            RequestKind::Discovery(DiscoveryPath::Version(group.to_owned(), version.to_owned()))
        };
        let table = [
            ("/", RequestKind::Discovery(DiscoveryPath::Index)),
            ("/clusters/root", RequestKind::Discovery(DiscoveryPath::Index)),
            ("/clusters/root/", RequestKind::Discovery(DiscoveryPath::Index)),
            ("/api", RequestKind::Discovery(DiscoveryPath::Core)),
            ("/clusters/root/apis/", RequestKind::Discovery(DiscoveryPath::Groups)),
            ("/apis/g", RequestKind::Discovery(DiscoveryPath::Group("g".into()))),
            ("/apis/g/v1", version("g", "v1")),
            ("/api/v1", version("", "v1")),
            ("/openapi/v2", RequestKind::OpenApi(OpenApiPath::V2)),
            ("/clusters/root/openapi/v3", RequestKind::OpenApi(OpenApiPath::V3Index)),
            ("/openapi/v3/api/v1?hash=0", RequestKind::OpenApi(OpenApiPath::V3(String::new(), "v1".into()))),
            ("/openapi/v3/apis/g/v1", RequestKind::OpenApi(OpenApiPath::V3("g".into(), "v1".into()))),
            ("/version", RequestKind::Version),
            ("/healthz", RequestKind::Health(Probe::Healthz, None)),
            ("/readyz/raft?verbose", RequestKind::Health(Probe::Readyz, Some("raft".into()))),
        ];
        for (target, kind) in table {
            assert_eq!(parse("GET", target).unwrap().kind, kind, "{target}");
        }
    }

    #[test]
    fn what_is_outside_the_grammar_is_refused_with_the_right_code() {
        let table = [
            ("GET /clusters/a/clusters/b/api/v1/configmaps", 404),
            ("GET /clusters/a/clusters", 404),
            ("GET /clusters//api", 400),
            ("GET /clusters/A/api", 400),
            ("GET /clusters/a:/api", 400),
            ("GET /clusters/a::b/api", 400),
            ("GET /clusters/a%00/api", 400),
            ("GET /clusters/a%2Fb/api", 400),
            ("GET /clusters/%zz/api", 400),
            ("GET /clusters/root/metrics", 501),
            ("GET /services/apiexport/a/b", 404),
            ("GET /nothing", 404),
            ("GET /clusters/root/api/v1//configmaps", 404),
            ("GET /clusters/root/api/v1/configmaps/a/b/c", 404),
            ("GET /clusters/root/api/v1/configmaps?watch=%zz", 400),
            ("POST /clusters/root/apis", 405),
            ("PUT /clusters/root/api/v1/watch/configmaps", 405),
            ("HEAD /clusters/root/api/v1/configmaps/x", 405),
            ("OPTIONS /clusters/root/api/v1/configmaps/x", 405),
        ];
        for (line, code) in table {
            let (method, target) = line.split_once(' ').unwrap();
            assert_eq!(parse(method, target).map_err(|failure| failure.code()), Err(code), "{line}");
        }
    }

    #[test]
    fn a_watch_is_known_as_one() {
        assert!(parse("GET", "/clusters/root/api/v1/configmaps?watch=1").unwrap().is_watch());
        assert!(!parse("GET", "/clusters/root/api/v1/configmaps/x?watch=1").unwrap().is_watch());
        assert_eq!(Verb::DeleteCollection.as_str(), "deletecollection");
    }

    proptest! {
        #[test]
        fn no_path_and_no_query_panics(path in "(/[a-z%:*.0-9\\PC]{0,12}){0,8}", query in "\\PC{0,60}") {
            for method in ["GET", "POST", "PUT", "PATCH", "DELETE", "HEAD"] {
                drop(Request::parse(&Method::from_bytes(method.as_bytes()).unwrap(), &path, &query));
            }
        }

        #[test]
        fn no_path_below_a_cluster_panics(path in "/clusters/[a-z:%*]{0,9}/(api|apis|openapi|healthz)(/[a-z0-9%.]{0,5}){0,7}") {
            drop(Request::parse(&Method::GET, &path, "watch=1"));
        }
    }
}
