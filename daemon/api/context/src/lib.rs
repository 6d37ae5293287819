//! One request for a resource of a logical cluster that is at home here: what every verb needs to know of it.

pub mod annotations;
pub mod metrics;
pub mod refusal_warnings;
pub mod services;

use std::sync::Arc;

use hanse_base::id::ClusterId;
use hanse_schema::kind::{Kind, Part};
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
use hanse_api_http::status::{Failure, Subject};
use hanse_api_kinds::binding::Claim;
use hanse_api_kinds::conversion::Converter;
use hanse_api_kinds::view::View;

/// A request, understood and permitted, at the right place.
pub struct Context<'a> {
    pub services: &'a Arc<Services>,
    pub home: &'a Arc<dyn Home>,
    /// The logical cluster; `None` for a wildcard request.
    pub cluster: Option<&'a ClusterId>,
    pub kind: &'a Arc<Kind>,
    pub part: Part,
    /// How its objects are read and written in the version of the request.
    pub view: View,
    pub path: &'a ResourcePath,
    pub query: &'a Query,
    pub headers: &'a HeaderMap,
    pub user: &'a User,
    pub purpose: &'a Purpose,
    /// `None` where the request is not audited.
    pub annotations: Option<&'a Annotations>,
    pub warnings: &'a RefusalWarnings,
    /// For a provider's request: what he may do here, in place of the workspace's roles.
    pub claim: Option<&'a Claim>,
}

impl Context<'_> {
    /// The same request at another path of another logical cluster.
    pub fn at<'b>(&'b self, cluster: &'b ClusterId, path: &'b ResourcePath) -> Context<'b> {
        Context { cluster: Some(cluster), path, view: self.view.clone(), ..*self }
    }

    /// Where the kind's objects are stored.
    pub fn storage(&self) -> String {
        self.kind.storage_name()
    }

    /// Hides from a provider what his claim does not open.
    pub fn expect_visible(&self, key: &Key, object: &Object) -> Result<(), Failure> {
        match self.claim {
            Some(claim) if !claim.opens(key, object) => Err(Failure::NotFound(self.subject(key.name()))),
            _ => Ok(()),
        }
    }

    /// The key of an object of the request's kind, logical cluster and namespace.
    pub fn key(&self, name: &str) -> Result<Key, Failure> {
        let missing = || Failure::NotFound(self.subject(name));
        let cluster = self.cluster.ok_or_else(missing)?;
        let namespace = self.path.namespace.as_deref().unwrap_or_default();
        Key::new(&self.storage(), cluster, namespace, name).ok().ok_or_else(missing)
    }

    /// The name in the path; verbs on one object have one.
    pub fn name(&self) -> Result<&str, Failure> {
        self.path.name.as_deref().ok_or(Failure::MethodNotServed)
    }

    /// The range that a list or watch covers.
    pub fn scope(&self) -> Scope {
        Scope { resource: self.storage(), cluster: self.cluster.cloned(), namespace: self.path.namespace.clone() }
    }

    /// What a `Status` about an object of the request says that it is about.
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
