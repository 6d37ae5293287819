//! The discovery and OpenAPI documents of a logical cluster.
//!
//! A catalogue is a function of its kinds, and is cheap to create and to keep. Documents are built on first request.
//! Those that describe only built-in kinds are shared by all logical clusters. OpenAPI documents live in a cache of
//! limited size.

use std::sync::{Arc, LazyLock};

use hanse_schema::kind::Kind;
use hanse_schema::kinds::KINDS;
use hanse_schema::kinds::workload::PLACEHOLDERS;

use crate::discovery::{self, Discovery};
use crate::openapi::{self, CustomKind, OpenApi};
use crate::outline::Schemas;
use hanse_api_http::body::Response;
use hanse_api_http::status::ApiError;

/// The documents of one set of kinds, built-in and custom.
#[derive(Debug)]
pub struct Catalogue {
    discovery: Discovery,
    openapi: OpenApi,
}

impl Catalogue {
    /// Creates a catalogue of the built-in kinds and these custom kinds, in any order. A built-in kind hides a custom
    /// kind with the same group, version and plural.
    #[must_use]
    pub(crate) fn new(custom: &[CustomKind]) -> Self {
        let kinds: Vec<Arc<Kind>> = custom.iter().map(|defined| Arc::clone(&defined.kind)).collect();
        let built_in = &*BUILT_IN;
        Self { discovery: built_in.discovery.with(&kinds), openapi: built_in.openapi.with(custom) }
    }

    /// The catalogue of the built-in kinds, shared by all logical clusters without custom kinds.
    #[must_use]
    pub(crate) fn built_in() -> Arc<Self> {
        Arc::clone(&BUILT_IN)
    }

    /// The catalogue of a virtual workspace that serves one of kcp's kinds.
    pub fn of_only(plural: &str) -> Arc<Self> {
        let kinds: Vec<Arc<Kind>> = KINDS.iter().filter(|kind| kind.plural == plural).cloned().collect();
        Arc::new(Self::of_some(&kinds, &[]))
    }

    /// The catalogue of a virtual workspace that serves one of kcp's kinds for reading, without subresources.
    pub fn of_read_only(plural: &str) -> Arc<Self> {
        let kinds = KINDS.iter().filter(|kind| kind.plural == plural).map(|kind| Arc::new(kind.read_only()));
        Arc::new(Self::of_some(&kinds.collect::<Vec<_>>(), &[]))
    }

    /// The catalogue of a virtual workspace. Its OpenAPI describes the built-in groups that it serves as a whole.
    pub(crate) fn of_some(built_in: &[Arc<Kind>], custom: &[CustomKind]) -> Self {
        let kinds: Vec<Arc<Kind>> =
            built_in.iter().chain(custom.iter().map(|defined| &defined.kind)).cloned().collect();
        Self { discovery: Discovery::new(&kinds), openapi: BUILT_IN.openapi.only(built_in, custom) }
    }

    /// Responds to a discovery GET.
    ///
    /// # Errors
    /// [`ApiError::NoSuchPath`] for a group or version that is not served, [`ApiError::NotAcceptable`].
    pub fn discovery(
        &self,
        place: discovery::DiscoveryTarget<'_>,
        accept: Option<&[u8]>,
        if_none_match: Option<&[u8]>,
    ) -> Result<Response, ApiError> {
        self.discovery.respond(place, accept, if_none_match)
    }

    /// Responds to an OpenAPI GET. `schemas` must be those of this catalogue's CRDs.
    ///
    /// With thousands of CRDs this can take seconds, so async callers run it on a blocking thread.
    ///
    /// # Errors
    /// As [`Catalogue::discovery`].
    pub fn openapi(
        &self,
        place: openapi::OpenApiTarget<'_>,
        schemas: &Schemas,
        accept: Option<&[u8]>,
        if_none_match: Option<&[u8]>,
    ) -> Result<Response, ApiError> {
        self.openapi.respond(place, schemas, accept, if_none_match)
    }
}

static BUILT_IN: LazyLock<Arc<Catalogue>> = LazyLock::new(|| {
    Arc::new(Catalogue {
        discovery: Discovery::new(&[&KINDS[..], &PLACEHOLDERS].concat()),
        openapi: OpenApi::built_in(),
    })
});

#[cfg(test)]
mod catalogue_test;
