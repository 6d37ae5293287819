//! The values of authorization checks, and the authorizer that decides them.

use std::fmt;
use std::sync::Arc;

/// Decides whether a user may perform an action. The caller of the evaluation supplies it.
pub trait Authorizer: Send + Sync {
    /// Decides one authorization check.
    fn authorize(&self, question: &Question) -> Decision;
}

/// The attributes of one authorization check.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Question {
    /// The subject: namespace and name of a service account, or `None` for the user of the request.
    pub service_account: Option<(Box<str>, Box<str>)>,
    /// The verb.
    pub verb: Box<str>,
    /// The resource or path that the verb applies to.
    pub target: Target,
}

/// The target of an authorization check.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Target {
    /// A non-resource path.
    Path(Box<str>),
    /// Resources, in any version.
    Resource(ResourceTarget),
}

/// The resource attributes of a check. An empty field does not restrict: all names, all namespaces.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ResourceTarget {
    /// API group.
    pub group: Box<str>,
    /// Name of the resource, in the plural.
    pub resource: Box<str>,
    /// Subresource.
    pub subresource: Box<str>,
    /// Namespace.
    pub namespace: Box<str>,
    /// Name of the object.
    pub name: Box<str>,
    /// The field selector as the expression gives it; not validated.
    pub field_selector: Box<str>,
    /// The label selector as the expression gives it; not validated.
    pub label_selector: Box<str>,
}

/// The result of an authorization check.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Decision {
    /// Whether the action is allowed.
    pub allowed: bool,
    /// The authorizer's reason.
    pub reason: Box<str>,
    /// The error that occurred during the decision, if any.
    pub error: Option<Box<str>>,
}

/// The request's user or a service account, with the authorizer that decides for it.
#[derive(Clone)]
pub struct Subject {
    pub(crate) authorizer: Arc<dyn Authorizer>,
    pub(crate) service_account: Option<(Box<str>, Box<str>)>,
}

/// An authorization check of a non-resource path, before its verb is given.
#[derive(Debug)]
pub struct PathCheck {
    pub(crate) subject: Arc<Subject>,
    pub(crate) path: Box<str>,
}

/// An authorization check in an API group, before its resource is given.
#[derive(Debug)]
pub struct GroupCheck {
    pub(crate) subject: Arc<Subject>,
    pub(crate) group: Box<str>,
}

/// An authorization check of resources, before its verb is given.
#[derive(Clone, Debug)]
pub struct ResourceCheck {
    pub(crate) subject: Arc<Subject>,
    pub(crate) target: ResourceTarget,
}

impl fmt::Debug for Subject {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_struct("Subject").field("service_account", &self.service_account).finish_non_exhaustive()
    }
}
