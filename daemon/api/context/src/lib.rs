//! The context of one resource request at the home of its logical cluster, and the services that the request may use.
//!
//! A `Context` holds everything that admission and the verbs need to know about a request that has been authorized and
//! routed. `Services` holds the state that all requests of a daemon share, including the API's metrics.
//!
//! This crate must not know the verbs, admission or routing: they depend on it.
//!
//! Reading order: `Context`, `services`, `annotations`, `refusal_warnings`, `metrics`, `traffic`, `provider_watches`.

pub mod annotations;
pub mod metrics;
pub mod provider_watches;
pub mod refusal_warnings;
pub mod services;
pub mod traffic;

use std::sync::Arc;

use hanse_base::id::ClusterId;
use hanse_schema::kind::{Kind, Subresource};
use hanse_schema::time::{Moment, Precision};
use hanse_store::home::Home;
use hanse_store::key::{Key, Scope};
use hanse_store::object::Object;
use http::HeaderMap;

use crate::annotations::Annotations;
use crate::refusal_warnings::RefusalWarnings;
use crate::services::Services;
use hanse_api_authn::user::User;
use hanse_api_http::federation::Purpose;
use hanse_api_http::query::Query;
use hanse_api_http::request::ResourcePath;
use hanse_api_http::status::{ApiError, Subject};
use hanse_api_kinds::binding::Claim;
use hanse_api_kinds::conversion::Converter;
use hanse_api_kinds::view::View;

/// A parsed and authorized request, routed to the daemon that serves it.
pub struct Context<'a> {
    /// The state that all requests of this daemon share.
    pub services: &'a Arc<Services>,
    /// The group that serves the request's reads and writes.
    pub home: &'a Arc<dyn Home>,
    /// The logical cluster; `None` for a wildcard request.
    pub cluster: Option<&'a ClusterId>,
    /// The kind that the path addresses.
    pub kind: &'a Arc<Kind>,
    /// The part of the object that the path addresses.
    pub subresource: Subresource,
    /// Reads and writes the kind's objects in the request's API version.
    pub view: View,
    /// The resource, namespace and name from the URL.
    pub path: &'a ResourcePath,
    /// The parsed query parameters.
    pub query: &'a Query,
    /// The request's HTTP headers.
    pub headers: &'a HeaderMap,
    /// The user that the request runs as, after impersonation.
    pub user: &'a User,
    /// The operation that a forwarding daemon requests; `Plain` for an ordinary request.
    pub purpose: &'a Purpose,
    /// `None` if the request is not audited.
    pub annotations: Option<&'a Annotations>,
    /// Collects the warnings to send if the request is refused.
    pub warnings: &'a RefusalWarnings,
    /// For a provider's request: the permission claim that replaces the workspace's RBAC.
    pub claim: Option<&'a Claim>,
}

impl Context<'_> {
    /// The same request, for another logical cluster and path.
    pub fn at<'b>(&'b self, cluster: &'b ClusterId, path: &'b ResourcePath) -> Context<'b> {
        Context { cluster: Some(cluster), path, view: self.view.clone(), ..*self }
    }

    /// The storage name of the kind.
    pub fn storage(&self) -> String {
        self.kind.storage_name()
    }

    /// Returns 404 to a provider for an object that its claim does not cover.
    pub fn expect_visible(&self, key: &Key, object: &Object) -> Result<(), ApiError> {
        match self.claim {
            Some(claim) if !claim.opens(key, object) => Err(ApiError::NotFound(self.subject(key.name()))),
            _ => Ok(()),
        }
    }

    /// The key of an object of the request's kind, logical cluster and namespace.
    pub fn key(&self, name: &str) -> Result<Key, ApiError> {
        let missing = || ApiError::NotFound(self.subject(name));
        if let Some(cache) = &self.view.cache {
            return cache.key(name).ok_or_else(missing);
        }
        let cluster = self.cluster.ok_or_else(missing)?;
        let namespace = self.path.namespace.as_deref().unwrap_or_default();
        Key::new(&self.storage(), cluster, namespace, name).ok().ok_or_else(missing)
    }

    /// The object's name from the path. Every single-object verb has one.
    pub fn name(&self) -> Result<&str, ApiError> {
        match self.path.name.as_deref().ok_or(ApiError::MethodNotServed)? {
            name if name.contains('%') => {
                Err(ApiError::BadRequest(format!("Name parameter invalid: {name:?}: may not contain '%'")))
            }
            name => Ok(name),
        }
    }

    /// The range that a list or watch covers.
    pub fn scope(&self) -> Scope {
        if let Some(cache) = &self.view.cache {
            return Scope::clone(cache);
        }
        Scope { resource: self.storage(), cluster: self.cluster.cloned(), namespace: self.path.namespace.clone() }
    }

    /// The subject of a `Status` about the named object.
    pub fn subject(&self, name: &str) -> Subject {
        Subject::new(&self.kind.group, &self.kind.plural, name)
    }

    /// A header's bytes.
    pub fn header(&self, name: http::header::HeaderName) -> Option<&[u8]> {
        self.headers.get(name).map(http::HeaderValue::as_bytes)
    }

    /// Converts custom resources between their versions.
    pub fn converter(&self) -> Converter {
        Converter::new(&self.services.egress, &self.services.random, self.cluster)
    }

    /// The wall clock.
    pub fn now_ms(&self) -> u64 {
        self.services.clock.wall_ms()
    }

    /// The wall clock as a `metav1.Time`.
    pub fn now_text(&self) -> String {
        Moment::from_unix_ms(self.now_ms()).format(Precision::Seconds)
    }
}
