//! Admission attributes: one operation on one object, with its user, resource and namespace.

use std::sync::Arc;

use hanse_schema::kind::{Kind, Shape, Subresource};
use hanse_schema::kinds::KINDS;
use hanse_schema::metadata;
use hanse_store::key::{Key, NAMESPACES};
use hanse_store::object::Object;
use hanse_store::state::State;
use serde_json::{Map, Value, json};

use crate::write_rules;
use hanse_api_context::Context;
use hanse_api_http::status::{ApiError, Subject};
use hanse_api_publication::copy::Origin;

/// The type of an admission operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Action {
    Create,
    Update,
    Delete,
}

impl Action {
    /// The name used in rules and AdmissionReviews.
    pub(crate) const fn as_str(self) -> &'static str {
        match self {
            Self::Create => "CREATE",
            Self::Update => "UPDATE",
            Self::Delete => "DELETE",
        }
    }

    const fn options_kind(self) -> &'static str {
        match self {
            Self::Create => "CreateOptions",
            Self::Update => "UpdateOptions",
            Self::Delete => "DeleteOptions",
        }
    }
}

/// A write under admission. The objects are in the representation that the verbs use.
#[derive(Clone, Debug)]
pub struct Operation {
    pub(crate) action: Action,
    /// The new object; null for a deletion.
    pub object: Value,
    /// The existing object; null for a creation.
    pub old: Value,
    /// The options of a deletion; null for other operations, whose options are read from the query.
    pub options: Value,
    /// Whether the write is only checked, and not stored.
    pub dry_run: bool,
}

impl Operation {
    /// A CREATE operation.
    pub fn create(object: Value, dry_run: bool) -> Self {
        Self { action: Action::Create, object, old: Value::Null, options: Value::Null, dry_run }
    }

    /// An UPDATE operation.
    pub fn update(object: Value, old: Value, dry_run: bool) -> Self {
        Self { action: Action::Update, object, old, options: Value::Null, dry_run }
    }

    /// A DELETE operation.
    pub fn delete(old: Value, options: Value, dry_run: bool) -> Self {
        Self { action: Action::Delete, object: Value::Null, old, options, dry_run }
    }
}

/// One operation, as rules, reviews and expressions see it.
pub(crate) struct Attributes<'a> {
    pub(crate) context: &'a Context<'a>,
    /// The logical cluster whose policies and webhooks run.
    pub(crate) origin: Origin,
    pub(crate) action: Action,
    /// Empty until a generated name is known, and for each object of a `deletecollection`.
    pub(crate) name: String,
    /// The namespace. For a Namespace, its own name.
    pub(crate) namespace: String,
    /// The Namespace object.
    pub(crate) namespace_object: Option<Arc<Object>>,
    /// The other served versions of the resource, and other resources that serve the same objects.
    pub(crate) equivalents: Vec<Arc<Kind>>,
    /// `CreateOptions`, `UpdateOptions` or `DeleteOptions`.
    pub(crate) options: Value,
    pub(crate) dry_run: bool,
}

impl<'a> Attributes<'a> {
    /// Collects the attributes of an operation.
    ///
    /// # Errors
    /// The group is unavailable, or the namespace of a new object is missing or terminating.
    pub(crate) async fn of(
        context: &'a Context<'a>,
        origin: Origin,
        operation: &Operation,
        state: &State,
    ) -> Result<Self, ApiError> {
        let name = context.path.name.clone().unwrap_or_else(|| metadata::name(&operation.object).to_owned());
        let is_namespace = write_rules::is_namespace(context.kind);
        let namespace = match &context.path.namespace {
            _ if is_namespace => name.clone(),
            Some(namespace) => namespace.clone(),
            None => String::new(),
        };
        let attributes = Self {
            namespace_object: namespace_object(context, state, &namespace).await?,
            equivalents: equivalents(context, state),
            options: options(context, operation),
            context,
            origin,
            action: operation.action,
            name,
            namespace,
            dry_run: operation.dry_run,
        };
        if operation.action == Action::Create && !is_namespace {
            attributes.expect_live_namespace()?;
        }
        Ok(attributes)
    }

    /// Upstream's NamespaceLifecycle plugin runs first, so no webhook is called for an object that cannot be created.
    /// The transaction checks the namespace again at commit.
    fn expect_live_namespace(&self) -> Result<(), ApiError> {
        if !self.context.kind.namespaced {
            return Ok(());
        }
        match &self.namespace_object {
            None => Err(ApiError::NotFound(Subject::new("", NAMESPACES, &self.namespace))),
            Some(object) if object.deleting() => Err(write_rules::terminating(self.subject(), &self.namespace)),
            Some(_) => Ok(()),
        }
    }

    /// The subresource, empty for the object itself.
    pub(crate) fn subresource(&self) -> &'static str {
        self.context.subresource.segment().unwrap_or_default()
    }

    /// The group, version and kind of the request body when the request is addressed to `kind`.
    pub(crate) fn sent_kind<'k>(&self, kind: &'k Kind) -> [&'k str; 3] {
        match self.context.subresource {
            Subresource::Scale => return ["autoscaling", "v1", "Scale"],
            Subresource::Token => return ["authentication.k8s.io", "v1", "TokenRequest"],
            _ => {}
        }
        [&kind.group, &kind.version, &kind.kind]
    }

    /// Whether the object is a `v1` Namespace.
    pub(crate) fn is_namespace(&self) -> bool {
        write_rules::is_namespace(self.context.kind)
    }

    /// The subject of an error, with upstream's fallback name for an unnamed object.
    pub(crate) fn subject(&self) -> Subject {
        self.subject_of(&Value::Null)
    }

    /// Like [`Attributes::subject`], but falls back to the name or `generateName` of `object`.
    pub(crate) fn subject_of(&self, object: &Value) -> Subject {
        let name = [&*self.name, metadata::name(object), metadata::generate_name(object), "Unknown"];
        self.context.subject(name.into_iter().find(|name| !name.is_empty()).unwrap_or_default())
    }

    /// The AdmissionRequest for a review or for CEL's `request`, in the `matched` version of the resource. Omits `uid`,
    /// `object` and `oldObject`.
    pub(crate) fn request(&self, matched: &Kind) -> Map<String, Value> {
        let kind = |kind: &Kind| {
            let [group, version, kind] = self.sent_kind(kind);
            json!({"group": group, "version": version, "kind": kind})
        };
        let resource = |kind: &Kind| json!({"group": kind.group, "version": kind.version, "resource": kind.plural});
        let mut request = Map::new();
        let mut put = |name: &str, value: Value| {
            if value != "" {
                request.insert(name.to_owned(), value);
            }
        };
        put("kind", kind(matched));
        put("resource", resource(matched));
        put("subResource", Value::from(self.subresource()));
        put("requestKind", kind(self.context.kind));
        put("requestResource", resource(self.context.kind));
        put("requestSubResource", Value::from(self.subresource()));
        put("name", Value::from(self.name.as_str()));
        put("namespace", Value::from(self.namespace.as_str()));
        put("operation", Value::from(self.action.as_str()));
        put("userInfo", self.context.user.to_json());
        put("dryRun", Value::from(self.dry_run));
        put("options", self.options.clone());
        request
    }
}

async fn namespace_object(
    context: &Context<'_>,
    state: &State,
    namespace: &str,
) -> Result<Option<Arc<Object>>, ApiError> {
    let Some(cluster) = context.cluster.filter(|_| !namespace.is_empty()) else { return Ok(None) };
    let Ok(key) = Key::new(NAMESPACES, cluster, "", namespace) else { return Ok(None) };
    match state.get(&key) {
        Some(object) => Ok(Some(Arc::clone(object))),
        // The local replica may not have it yet.
        None => Ok(context.home.read_linearizable().await?.get(&key).cloned()),
    }
}

fn equivalents(context: &Context<'_>, state: &State) -> Vec<Arc<Kind>> {
    let all = match (&context.kind.shape, context.cluster) {
        (Shape::Structural(_), Some(cluster)) => {
            context.services.crds.versions(state, cluster, &context.kind.group, &context.kind.plural)
        }
        _ => KINDS.iter().filter(|kind| kind.storage == context.kind.storage).cloned().collect(),
    };
    let is_other = |kind: &Arc<Kind>| (&kind.group, &kind.version) != (&context.kind.group, &context.kind.version);
    let has_part = |kind: &Arc<Kind>| {
        context.subresource == Subresource::Object || kind.subresources.contains(&context.subresource)
    };
    all.into_iter().filter(|kind| is_other(kind) && has_part(kind)).collect()
}

fn options(context: &Context<'_>, operation: &Operation) -> Value {
    let mut options = json!({"kind": operation.action.options_kind(), "apiVersion": "meta.k8s.io/v1"});
    if let Value::Object(given) = &operation.options {
        for (name, value) in given.iter().filter(|(name, _)| !matches!(name.as_str(), "kind" | "apiVersion")) {
            options[name] = value.clone();
        }
        return options;
    }
    if operation.dry_run {
        options["dryRun"] = json!(["All"]);
    }
    for name in ["fieldManager", "fieldValidation"] {
        if let Some(value) = context.query.get(name).filter(|value| !value.is_empty()) {
            options[name] = Value::from(value);
        }
    }
    options
}
