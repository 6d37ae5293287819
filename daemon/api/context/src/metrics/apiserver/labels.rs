//! The labels that kube-apiserver gives a request, with values from fixed lists only.

use hanse_schema::kinds::KINDS;
use http::HeaderMap;
use http::header::CONTENT_TYPE;

use hanse_api_http::request::{DiscoveryPath, Probe, Request, RequestKind, ResourcePath, Verb};

/// A built-in resource, or the one that stands for all others, because tenants invent their names.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct ResourceLabel(pub(super) usize);

impl ResourceLabel {
    /// The label of the resource that a path names.
    pub fn of(path: &ResourcePath) -> Self {
        let place = KINDS.iter().position(|kind| {
            kind.plural == *path.resource && kind.group == *path.group && kind.version == *path.version
        });
        place.map_or_else(Self::other, Self)
    }

    pub(super) fn other() -> Self {
        Self(KINDS.len())
    }

    /// The labels `group`, `resource` and `version`.
    pub(super) fn values(self) -> [&'static str; 3] {
        KINDS.get(self.0).map_or(["other"; 3], |kind| [&*kind.group, &*kind.plural, &*kind.version])
    }
}

/// All labels of a request but its code.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct ApiserverLabels {
    /// `None` for a page. Its path is then the subresource.
    pub(super) resource: Option<ResourceLabel>,
    pub(super) verb: &'static str,
    pub(super) scope: &'static str,
    pub(super) subresource: &'static str,
    pub(super) is_dry_run: bool,
}

impl ApiserverLabels {
    /// `None` for a request that a mounted cluster serves, and for pages that Kubernetes lacks or does not count.
    pub fn of(request: &Request, headers: &HeaderMap) -> Option<Self> {
        let page = match &request.kind {
            RequestKind::Resource(path) => return Some(Self::of_resource(path, request, headers)),
            RequestKind::Health(Probe::Healthz, _) => "/healthz",
            RequestKind::Health(Probe::Livez, _) => "/livez",
            RequestKind::Health(Probe::Readyz, _) => "/readyz",
            RequestKind::Discovery(DiscoveryPath::Core) => "/api",
            RequestKind::Discovery(_) => "/apis",
            RequestKind::OpenApi(_) => "/openapi",
            _ => return None,
        };
        Some(Self { resource: None, verb: "GET", scope: "", subresource: page, is_dry_run: false })
    }

    fn of_resource(path: &ResourcePath, request: &Request, headers: &HeaderMap) -> Self {
        let is_named = path.name.is_some()
            || path.verb == Verb::Create
            || request.query.get("fieldSelector").is_some_and(|fields| fields.starts_with("metadata.name="));
        let is_apply = || headers.get(CONTENT_TYPE).is_some_and(|media| media == "application/apply-patch+yaml");
        let verb = match path.verb {
            Verb::Get | Verb::List if is_named => "GET",
            Verb::Get | Verb::List => "LIST",
            Verb::Watch => "WATCH",
            Verb::Create => "POST",
            Verb::Update => "PUT",
            Verb::Patch if is_apply() => "APPLY",
            Verb::Patch => "PATCH",
            Verb::Delete | Verb::DeleteCollection => "DELETE",
        };
        let scope = match (is_named, &path.namespace) {
            (true, _) => "resource",
            (false, Some(_)) => "namespace",
            (false, None) => "cluster",
        };
        let known = |name: &str| SUBRESOURCES.into_iter().find(|known| *known == name).unwrap_or("other");
        let subresource = path.subresource.as_deref().map_or("", known);
        let is_dry_run = !path.verb.reads() && request.query.get("dryRun").is_some();
        Self { resource: Some(ResourceLabel::of(path)), verb, scope, subresource, is_dry_run }
    }

    /// The labels for a request that has found no room for its own. The verb and the scope stay, which alerts need.
    pub(super) fn folded(self) -> Self {
        match self.resource {
            Some(_) => Self { resource: Some(ResourceLabel::other()), subresource: "", ..self },
            None => self,
        }
    }

    /// The labels `component`, `group`, `resource`, `scope`, `subresource`, `verb` and `version`.
    pub(super) fn values(self) -> [&'static str; 7] {
        let [group, resource, version] = self.resource.map_or([""; 3], ResourceLabel::values);
        let component = if self.resource.is_some() { "apiserver" } else { "" };
        [component, group, resource, self.scope, self.subresource, self.verb, version]
    }
}

const SUBRESOURCES: [&str; 6] = ["status", "scale", "finalize", "token", "approval", "move"];
