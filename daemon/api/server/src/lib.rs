//! The API server of a daemon: turns HTTP requests into transactions, and events into watch responses.
//!
//! Promise: the server authenticates and authorizes a request, and routes it to the home of its logical cluster. There
//! the request becomes a transaction on [`hanse_store::home::Home`], or a read of a consistent state. Every error is a
//! `metav1.Status` with Kubernetes' wording.
//!
//! This crate holds the listener, TLS, fairness, routing, the audit and access logs, health and metrics. It is the top
//! of the API's crates, each of which uses only those below it:
//!
//! ```text
//! server       connections, routing, audit
//! workspace    writes of Workspaces: placement, names, rows of the tree, restored contents
//! verbs        the Kubernetes verbs and their shared write path
//! admission    the server's own rules, policies, webhooks, quotas
//! export       APIExports and APIBindings
//! context      the context of a request, and the services that it may use
//! mount        mounted clusters: their objects, tunnels and status
//! authz        authorization: RBAC, kcp's layers, impersonation
//! publication  copies of other regions' access rules, types and exports
//! kinds        served kinds, version conversion, discovery, OpenAPI, tables
//! authn        authentication, and the files that an operator writes
//! http         URLs, bodies, responses, `Status`; limits, cache, the port to other regions
//! egress       the outbound HTTPS client
//! ```
//!
//! It must not know Raft, QUIC or disks. It reaches its group through `Home` and other regions through
//! [`hanse_api_http::federation::Federation`]. The daemon implements both, and tests fake them.
//!
//! Reading order: [`listener`], [`api`], `route` (serves a request here or forwards it), [`fairness`], [`audit`],
//! [`access_log`], [`health`], `pages`.

pub mod access_log;
mod activity;
pub mod api;
pub mod config;
mod console;
pub mod fairness;
mod heads;
pub mod health;
mod host_name;
mod internal;
pub mod listener;
mod pages;
mod socket;
mod tcp;
mod top;
mod websocket;
mod window_updates;

pub mod audit;
pub mod route;
