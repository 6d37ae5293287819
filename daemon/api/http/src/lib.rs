//! The HTTP protocol of the Kubernetes API: URLs, queries, bodies, media types, responses and errors.
//!
//! Promise: a URL is parsed into a typed request, and request bodies are read within limits. Every error becomes a
//! `metav1.Status` with Kubernetes' wording. A response shares the stored bytes of objects, and copies them only into
//! the chunk that is being sent.
//!
//! It must not know the meaning of any object, nor authentication, authorization or routing.
//!
//! Reading order: [`request`], [`query`], [`negotiate`], [`body`], [`status`], `response`.

pub mod body;
pub mod chunk;
pub mod lifecycle;
pub mod negotiate;
pub mod query;
pub mod request;
pub mod request_body;
mod schema_errors;
pub mod status;

mod compress;
pub mod derived;
pub mod headers;
pub mod indent;
pub mod response;
pub mod version;
pub mod yaml;

pub mod cache;
pub mod federation;
pub mod limits;
