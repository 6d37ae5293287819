//! The semantics of objects: the kinds that the API serves, their fields, and everything derived from them.
//!
//! Promise: pure functions on JSON values. Nothing here reads a clock, a file or a key, and nothing knows revisions:
//! the caller passes times and stored objects. `hanse` links this crate too, so it checks files as the daemon does.
//!
//! Must not know: HTTP, the store, workspaces' paths, users.
//!
//! ```text
//! body ──decode──▶ object ──default──▶ ──for_create / for_update──▶ ──apply (managedFields)──▶ ──validate──▶ stored
//!                    ▲                                                                            │
//!        patch ──────┘ redecode                                 table, selector, protobuf, convert ◀──┘
//!
//! CRD ──validate──▶ ──status──▶ stored ──compile──▶ structural schema ──▶ the kind, as if it were built in
//! ```
//!
//! # Custom resources
//!
//! A logical cluster serves the built-in kinds, which are tables of data, and the kinds of its CRDs. There is no
//! registry beside the state: a CRD is an ordinary stored object.
//!
//! 1. When a CRD is written, `crd::validate` checks it, including its CEL rules and their estimated costs.
//!    `crd::status` computes its accepted names and conditions from it and the other CRDs of the logical
//!    cluster. The API server commits the write only if none of those has changed, so a CRD is established in the
//!    commit that stores it.
//! 2. `crd::compile` compiles a stored CRD and its rules. The API server finds the result by the CRD's key and
//!    revision, and shares it between CRDs of equal content. Verbs see a `Kind`, whether it is built in or not.
//! 3. `structural::decode` reads a request body: it prunes unknown fields and applies defaults. `structural::object`
//!    validates values, then lists, then CEL rules, which run under a cost budget. `structural::ratchet` lets values
//!    pass that an update leaves unchanged.
//! 4. The object is stored in the storage version, by that version's schema. The API server returns the stored bytes to
//!    a request for that version, provided that the CRD has not been written since and that the last writer knew the
//!    CRD (controllers do not). Otherwise it builds the served object, with the CRD's conversion webhook if there is
//!    one.
//! 5. Discovery and OpenAPI documents are functions of the kinds. The API server builds them on demand and caches them
//!    by content.
//!
//! A finalizer keeps a deleted CRD until a controller has deleted its instances.
//!
//! # Field ownership
//!
//! Every write goes through `apply::managed`, which maintains `metadata.managedFields`. Server-side apply is
//! `Writer::apply`. It works on field sets (`apply::set`), guided by the kind's shape, which built-in tables and
//! structural schemas provide alike. A table of cases generated with upstream's libraries checks that the results equal
//! upstream's. Controllers write under upstream's manager names.
//!
//! # Reading order
//!
//! [`field`] (descriptors) and `types` (their tables), [`kind`] and [`kinds`] (the served kinds), [`decode`] and
//! [`protobuf`], [`mod@default`], [`validate`] with [`metadata`] and [`cause`], [`patch`], [`apply`] (server-side apply
//! and managed fields), [`selector`], [`table`], [`openapi`]. For custom resources: [`crd`] (CRDs), then
//! [`structural`] (their schemas) and [`export`]. CEL rules and quantities are in [`hanse_cel`].
//!
//! Deliberately absent: code for one kind where a table suffices, and a public `format` module. Finding CRDs, caching
//! compiled ones and calling their webhooks are the API server's tasks.

pub use hanse_cel::quantity;

pub mod field;
pub mod types;

pub mod structural;

pub mod crd;
pub mod export;

pub mod kind;
pub mod kinds;

pub mod apply;
pub mod convert;
pub mod decode;
pub mod json;
pub mod protobuf;

pub mod cause;
pub mod default;
mod format;
pub mod metadata;
pub mod validate;

pub mod openapi;
pub mod patch;
pub mod people;
pub mod quota;
pub mod selector;
pub mod table;
pub mod time;
pub mod value;
pub mod workspace_mark;
