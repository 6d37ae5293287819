//! The protocol: URLs, queries, bodies, media types, answers and errors, without any object's meaning.
//!
//! Reading order: [`request`], [`query`], [`negotiate`], [`body`], [`status`], `answer`.

pub mod body;
pub mod lifecycle;
pub mod negotiate;
pub mod piece;
pub mod query;
pub mod request;
pub mod request_body;
mod schema_errors;
pub mod status;

pub mod answer;
mod compress;
pub mod derived;
pub mod headers;
pub mod indent;
pub mod version;
pub mod yaml;

pub mod cache;
pub mod federation;
pub mod limits;
