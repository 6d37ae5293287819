//! HTTP to transactions, events to watch answers: the API server of a daemon.
//!
//! Promise: a request is authenticated, authorized and led to the home of its logical cluster; there it becomes one
//! transaction on the port [`hanse_store::home::Home`], or one read of a consistent state. The bytes that are stored are
//! the bytes that are answered. Every error is a `metav1.Status` in Kubernetes' words.
//!
//! It must not know Raft, QUIC, disks or peers: groups are reached through `Home`, other regions through
//! [`federation::Federation`], both of which the daemon implements and tests fake.
//!
//! Folders are floors: each uses only those below it (`tests/tidy.rs` holds the order).
//!
//! ```text
//! server       the listener, connections, TLS, access log, health, metrics
//! audit        the audit log: policy, events, queues
//! route        where a request is answered: here, or in the region of its home
//! workspace    what writes of Workspaces add: placement, names, rows of the tree, restored contents
//! verbs        one file for each verb; all writes take one way
//! admission    who has a say about a write: the server's own rules, policies, webhooks, quotas
//! export       APIExports and APIBindings: what their writes add, and what follows from them later
//! context      what a verb knows of its request, and the services that it may use
//! mount        mounted clusters: their objects, the tunnels to their agents, their status
//! access       whether a user may: RBAC, kcp's layers, impersonation
//! publication  copies of other regions' access rules, types and exports
//! kinds        which kinds there are, their versions, discovery, OpenAPI, tables
//! auth         who is asking
//! federation   the port to other regions, and the form in which requests are forwarded
//! config_file  the files that an operator writes
//! http         URLs, queries, bodies, media types, answers, `Status`, YAML
//! egress       the one way out at a tenant's wish
//! cache        a bounded cache
//! limits       numbers
//! ```

mod route;

pub mod audit;
pub mod server;

#[cfg(feature = "fuzzing")]
#[doc(hidden)]
pub mod fuzzing;
