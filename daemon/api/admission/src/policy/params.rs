//! The parameters of a policy: objects of a kind that the policy names, chosen by its binding.

use std::sync::Arc;

use hanse_schema::cause::aggregate;
use hanse_schema::convert::from_stored;
use hanse_schema::metadata;
use hanse_schema::selector::label::Selector;
use hanse_store::key::Scope;
use hanse_store::state::State;
use serde::Deserialize;
use serde_json::Value;

use crate::attributes::Attributes;
use hanse_api_export::cache::source::CacheSource;
use hanse_api_http::memory::{reserve_call, tree_bytes};
use hanse_api_http::status::ApiError;
use hanse_api_kinds::crds::ServedKind;
use hanse_api_kinds::stored_object::parsed;
use hanse_api_kinds::view::View;
use hanse_api_publication::parameters::{self, Parameters};

/// The kind of the parameters.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct ParamKind {
    pub(crate) group: String,
    pub(crate) version: String,
    pub(crate) kind: String,
}

/// A binding's `paramRef`, which selects the parameters.
#[derive(Debug)]
pub(crate) struct ParamRef {
    name: String,
    namespace: String,
    selector: Option<Result<Selector, String>>,
    /// Whether a request is refused when there are none.
    denies: bool,
    /// The parameters that the provider's region selected, if this binding is a published copy.
    copy: Option<Parameters>,
}

/// The location of a policy's parameters.
pub(crate) enum Source {
    /// In this group, as objects of this kind.
    Stored(ServedKind),
    /// In the published copies of the policy's bindings.
    Copied,
}

/// Why a binding's policy cannot be evaluated.
pub(crate) enum Failure {
    /// The policy's `failurePolicy` decides.
    Misconfigured(String),
    /// Memory is lacking. The request is refused, or a user could evade a policy by filling his own share.
    Refused(ApiError),
}

impl From<String> for Failure {
    fn from(why: String) -> Self {
        Self::Misconfigured(why)
    }
}

impl From<ApiError> for Failure {
    fn from(failure: ApiError) -> Self {
        match failure {
            ApiError::TooLarge(_) | ApiError::TooManyRequests(_) => Self::Refused(failure),
            other => Self::Misconfigured(other.message()),
        }
    }
}

impl ParamKind {
    /// Reads `paramKind`.
    pub(crate) fn of(kind: Option<&Value>) -> Option<Self> {
        let kind = kind.filter(|kind| kind.is_object())?;
        let text = |field: &str| kind.get(field).and_then(Value::as_str).unwrap_or_default();
        let (group, version) = text("apiVersion").split_once('/').unwrap_or(("", text("apiVersion")));
        Some(Self { group: group.to_owned(), version: version.to_owned(), kind: text("kind").to_owned() })
    }
}

impl ParamRef {
    /// Reads the `paramRef` of a binding.
    pub(crate) fn of(binding: &Value) -> Option<Self> {
        let reference = binding["spec"].get("paramRef").filter(|reference| reference.is_object())?;
        let text = |field: &str| reference.get(field).and_then(Value::as_str).unwrap_or_default().to_owned();
        let selector = reference.get("selector").filter(|selector| selector.is_object());
        let selector =
            selector.map(|selector| Selector::from_object(selector, "").map_err(|causes| aggregate(&causes)));
        let denies = text("parameterNotFoundAction") == "Deny";
        let copy = Parameters::deserialize(&binding[parameters::FIELD]).ok();
        Some(Self { name: text("name"), namespace: text("namespace"), selector, denies, copy })
    }

    /// The namespace of the parameters for a request; empty for a kind without namespaces.
    fn namespace<'a>(&'a self, namespaced: bool, attributes: &'a Attributes<'_>) -> Result<&'a str, String> {
        match (namespaced, self.namespace.as_str(), attributes.namespace.as_str()) {
            (false, "", _) => Ok(""),
            (false, ..) => Err("paramRef.namespace must not be provided for a cluster-scoped `paramKind`".to_owned()),
            (true, "", "") => {
                Err("cannot use namespaced paramRef in policy binding that matches cluster-scoped resources".to_owned())
            }
            (true, "", own) => Ok(own),
            (true, chosen, _) => Ok(chosen),
        }
    }
}

/// Locates the parameters. Returns `None` for a policy without `paramKind`.
///
/// # Errors
/// There is no such kind.
pub(crate) fn find(
    attributes: &Attributes<'_>,
    state: &State,
    kind: Option<&ParamKind>,
) -> Result<Option<Source>, String> {
    let (Some(kind), cluster) = (kind, &attributes.origin.cluster) else { return Ok(None) };
    if attributes.origin.elsewhere.is_some() {
        return Ok(Some(Source::Copied));
    }
    let ParamKind { group, version, kind } = kind;
    let found = attributes.context.services.crds.by_kind(state, cluster, group, version, kind);
    let version = if group.is_empty() { format!("/{version}") } else { format!("{group}/{version}") };
    let absent = || format!("failed to find resource referenced by paramKind: '{version}, Kind={kind}'");
    found.map(Source::Stored).map(Some).ok_or_else(absent)
}

/// Returns the parameters; the policy is evaluated once with each. Without `paramKind` or `paramRef`, returns a single
/// null.
///
/// # Errors
/// `paramRef` cannot be resolved, or selects nothing while `parameterNotFoundAction` is `Deny`. Memory is lacking.
pub(crate) async fn collect(
    attributes: &Attributes<'_>,
    state: &State,
    source: Option<&Source>,
    reference: Option<&ParamRef>,
) -> Result<Vec<Value>, Failure> {
    let (Some(source), Some(reference)) = (source, reference) else { return Ok(vec![Value::Null]) };
    let params = match source {
        Source::Stored(found) => stored(attributes, state, found, reference).await?,
        Source::Copied => copied(attributes, reference)?,
    };
    if params.is_empty() && reference.denies {
        return Err("no params found for policy binding with `Deny` parameterNotFoundAction".to_owned().into());
    }
    Ok(params)
}

fn copied(attributes: &Attributes<'_>, reference: &ParamRef) -> Result<Vec<Value>, String> {
    match &reference.copy {
        None => Err("the provider's region has not published the parameters yet".to_owned()),
        Some(Parameters::Withheld(why)) => Err(why.clone()),
        Some(Parameters::Selected { namespaced, objects }) => {
            let namespace = reference.namespace(*namespaced, attributes)?;
            let objects = objects.iter().filter_map(|object| parsed(object.as_bytes()).ok());
            Ok(objects.filter(|object| metadata::namespace(object) == namespace).collect())
        }
    }
}

async fn stored(
    attributes: &Attributes<'_>,
    state: &State,
    found: &ServedKind,
    reference: &ParamRef,
) -> Result<Vec<Value>, Failure> {
    let (kind, cluster) = (&found.kind, &attributes.origin.cluster);
    let namespace = reference.namespace(kind.namespaced, attributes)?;
    let scope = match CacheSource::of_kind(attributes.context.services, state, found)? {
        Some(source) => source.entries,
        None => {
            let namespace = kind.namespaced.then(|| namespace.to_owned());
            Scope { resource: kind.storage_name(), cluster: Some(cluster.clone()), namespace }
        }
    };
    let mut objects = Vec::new();
    match &reference.selector {
        None if reference.name.is_empty() => return Err("one of name or selector must be provided".to_owned().into()),
        Some(_) if !reference.name.is_empty() => {
            return Err("paramRef.name and paramRef.selector are mutually exclusive".to_owned().into());
        }
        None => {
            objects.extend(scope.key(&reference.name).and_then(|key| state.get(&key)).map(Arc::clone));
        }
        Some(selector) => {
            let selector = selector.as_ref().map_err(String::clone)?;
            let chosen = state.list(&scope, None).map(|(_, object)| object).filter(|object| {
                let labels = object.labels();
                selector.matches_with(|key| labels.iter().find(|(own, _)| **own == *key).map(|(_, value)| &**value))
            });
            objects.extend(chosen.map(Arc::clone));
        }
    }
    let view = View::new(found.clone(), attributes.context.converter());
    let mut params = Vec::with_capacity(objects.len());
    for object in objects {
        reserve_call(tree_bytes(&object.text()))?;
        let value = view.value(&object).await?;
        params.push(from_stored(kind, value));
    }
    Ok(params)
}
