//! The protocol: URLs, queries, bodies, media types, answers and errors, without any object's meaning.
//!
//! Reading order: [`request`], [`query`], [`negotiate`], [`body`], [`status`], `answer`.

pub mod body;
pub mod lifecycle;
pub mod negotiate;
pub(crate) mod piece;
pub mod query;
pub mod request;
pub mod request_body;
mod schema_errors;
pub mod status;

pub(crate) mod answer;
pub mod compress;
pub(crate) mod derived;
pub(crate) mod headers;
pub(crate) mod indent;
pub mod version;
pub mod yaml;
