//! The authorization attributes of a request, and their matching against a `PolicyRule`
//! (k8s.io/kubernetes/pkg/apis/rbac/v1/evaluation_helpers.go).

use hanse_schema::cause::quote;
use hanse_schema::value::{items, texts};
use serde_json::Value;

use hanse_api_http::request::{Request, RequestKind, Verb};
use hanse_api_http::status::{ApiError, Subject};

/// The API group of roles and bindings.
pub const RBAC: &str = "rbac.authorization.k8s.io";
/// The API group of workspaces and their types.
pub const TENANCY: &str = "tenancy.kcp.io";

/// A verb on a resource or on a path. An empty namespace or name stands for all.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Action<'a> {
    /// The RBAC verb, such as `get` or `escalate`.
    pub verb: &'a str,
    /// The API group; empty for the core group.
    pub group: &'a str,
    /// The resource's plural name.
    pub resource: &'a str,
    /// The subresource; empty for the object itself.
    pub subresource: &'a str,
    /// The namespace; empty for all namespaces or a cluster-scoped resource.
    pub namespace: &'a str,
    /// The object's name; empty for a collection.
    pub name: &'a str,
    /// Set for a non-resource URL.
    pub path: Option<&'a str>,
}

impl<'a> Action<'a> {
    /// An action on a resource at the cluster scope.
    pub fn new(verb: &'a str, group: &'a str, resource: &'a str, name: &'a str) -> Self {
        Self { verb, group, resource, name, ..Self::default() }
    }

    /// Binding an APIExport.
    pub fn bind(export: &'a str) -> Self {
        Self::new("bind", "apis.kcp.io", "apiexports", export)
    }

    /// An action on a non-resource URL.
    pub fn on_path(verb: &'a str, path: &'a str) -> Self {
        Self { verb, path: Some(path), ..Self::default() }
    }

    /// Derives the action of a request, like k8s.io/apiserver's `RequestInfo`.
    pub fn of(request: &'a Request) -> Self {
        let path = match &request.kind {
            RequestKind::Resource(path) => path,
            RequestKind::Move(Verb::Create) => return Self::on_path("post", &request.rest),
            RequestKind::Move(Verb::Delete) => return Self::on_path("delete", &request.rest),
            _ => return Self::on_path("get", &request.rest),
        };
        let named = path.name.as_deref();
        let lists = matches!(path.verb, Verb::List | Verb::Watch);
        let selected = || selected_name(request.query.text("fieldSelector")).filter(|_| lists);
        // A request for a Namespace object is authorized within that namespace.
        let own = named.filter(|_| path.group.is_empty() && path.resource == "namespaces");
        Self {
            subresource: path.subresource.as_deref().unwrap_or_default(),
            namespace: path.namespace.as_deref().or(own).unwrap_or_default(),
            ..Self::new(path.verb.as_str(), &path.group, &path.resource, named.or_else(selected).unwrap_or_default())
        }
    }

    /// Builds the 403 for a user who may not perform this action, with upstream's message.
    pub fn refused(&self, user: &str, reason: &str) -> ApiError {
        let (user, verb) = (quote(user), self.verb);
        if let Some(path) = self.path {
            return ApiError::ForbiddenPath(format!("User {user} cannot {verb} path {}: {reason}", quote(path)));
        }
        let slash = if self.subresource.is_empty() { "" } else { "/" };
        let (resource, group) = (quote(&[self.resource, slash, self.subresource].concat()), quote(self.group));
        let place = match self.namespace {
            "" => "at the cluster scope".to_owned(),
            namespace => format!("in the namespace {}", quote(namespace)),
        };
        let why = format!("User {user} cannot {verb} resource {resource} in API group {group} {place}: {reason}");
        ApiError::forbidden(Subject::new(self.group, self.resource, self.name), why)
    }
}

/// The single name that a field selector matches. A selector with escapes is treated as matching all names.
fn selected_name(selector: &str) -> Option<&str> {
    let name = selector.split(',').find_map(|term| term.strip_prefix("metadata.name="))?;
    let name = name.strip_prefix('=').unwrap_or(name);
    (!selector.contains('\\') && !name.contains('=')).then_some(name)
}

const FIELDS: [&str; 5] = ["verbs", "apiGroups", "resources", "resourceNames", "nonResourceURLs"];

/// A `PolicyRule`.
#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Rule {
    /// The allowed verbs; `*` matches all.
    pub verbs: Vec<String>,
    /// The rule's `apiGroups`; `*` matches all.
    pub groups: Vec<String>,
    /// Plural names, each with an optional `/subresource`; `*` matches all.
    pub resources: Vec<String>,
    /// The rule's `resourceNames`; an empty list matches all.
    pub names: Vec<String>,
    /// The rule's `nonResourceURLs`; a final `*` matches any suffix.
    pub paths: Vec<String>,
}

impl Rule {
    /// Parses a JSON list of rules. Malformed input grants nothing.
    pub fn list(rules: &Value) -> Vec<Self> {
        let rule = |rule: &Value| {
            let [verbs, groups, resources, names, paths] = FIELDS.map(|field| texts(&rule[field]));
            Self { verbs, groups, resources, names, paths }
        };
        items(rules).iter().map(rule).collect()
    }

    /// Serializes the rule as it appears in a role.
    pub fn to_json(&self) -> Value {
        let Self { verbs, groups, resources, names, paths } = self;
        let fields = FIELDS.into_iter().zip([verbs, groups, resources, names, paths]);
        fields.filter(|(_, list)| !list.is_empty()).map(|(name, list)| (name, Value::from(list.clone()))).collect()
    }

    /// Whether the rule grants the action. Ignores the namespace, which the binding restricts.
    pub fn grants(&self, action: &Action<'_>) -> bool {
        let has = |list: &[String], desired: &str| list.iter().any(|own| own == "*" || own == desired);
        if let Some(path) = action.path {
            let is_prefix = |own: &str| own.ends_with('*') && path.starts_with(own.trim_end_matches('*'));
            return self.paths.iter().any(|own| own == path || is_prefix(own)) && has(&self.verbs, action.verb);
        }
        let is_resource = |own: &String| match action.subresource {
            _ if own == "*" => true,
            "" => own == action.resource && !own.contains('/'),
            desired => own
                .split_once('/')
                .is_some_and(|(resource, part)| part == desired && (resource == "*" || resource == action.resource)),
        };
        has(&self.groups, action.group)
            && has(&self.verbs, action.verb)
            && self.resources.iter().any(is_resource)
            && (self.names.is_empty() || self.names.iter().any(|name| name == action.name))
    }
}
