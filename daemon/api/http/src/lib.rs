//! The HTTP protocol of the Kubernetes API: URLs, queries, bodies, media types, responses and errors.
//!
//! Promise: a URL is parsed into a typed request, and request bodies are read within limits. Every error becomes a
//! `metav1.Status` with Kubernetes' wording. A response shares the stored bytes of objects, and copies them only into
//! the chunk that is being sent.
//!
//! The crate also holds four modules that the other API crates share. [`limits`] has the server's limits. [`cache`] is
//! a bounded cache. [`memory`] bounds what is not stored data. [`federation`] is the port to other regions, with the
//! encoding of forwarded requests.
//!
//! It must not know the meaning of any object, nor authentication, authorization or routing.
//!
//! Reading order: [`request`], [`query`], [`negotiate`], [`body`], [`status`], [`response`]; then [`limits`],
//! [`cache`], [`federation`].

pub mod blocking;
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
pub mod memory;
