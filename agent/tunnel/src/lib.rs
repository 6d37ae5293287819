//! The protocol between a daemon and the agent of a cluster.
//!
//! The agent opens every connection, to the API's port, below `/clusters/<id>/agents/<name>/`:
//!
//! ```text
//! POST register   a signing request and the names of its clusters; the response has the certificate
//! GET  control    upgraded: lines of JSON. The agent reports on its clusters; the daemon asks for data connections
//! GET  data       upgraded: HTTP/1.1 with the roles reversed, one request at a time
//! ```
//!
//! The crate knows neither sockets nor Kubernetes' objects. Reading order: [`message`], [`control`], [`headers`],
//! [`request_target`], [`short_reads`], [`splice`].

pub mod control;
pub mod headers;
pub mod message;
pub mod request_target;
pub mod short_reads;
pub mod splice;
