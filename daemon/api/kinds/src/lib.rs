//! The kinds that a logical cluster serves: CRD lookup, version conversion, tables, discovery and OpenAPI.
//!
//! Promise: the served kinds are a function of the state. They are the built-in kinds, those of the logical cluster's
//! CRDs, and those of its APIBindings. There is no registry beside the state: a CRD is an ordinary object, found in the
//! local replica and compiled once for each distinct content. Verbs see a `Kind`, and need not know its origin.
//!
//! A CRD gets its accepted names and conditions in the transaction that stores it, so it is established by that commit.
//! The transaction's preconditions require that no other CRD or APIBinding of the logical cluster has changed.
//!
//! A custom resource is stored in its storage version. A request for that version gets the stored bytes, unless the CRD
//! has changed since or the last writer did not know it, as controllers do not. Otherwise `view` computes the served
//! object, with the conversion webhook if there is one. Discovery and OpenAPI documents are built on demand and cached
//! by content.
//!
//! It must not know users, authorization, admission or routing.
//!
//! Reading order: [`crds`], [`lookup`] with `index`, `view` with `conversion`, [`table`], `catalogue` with
//! [`outline`], [`discovery`] and [`openapi`].

pub mod cluster_lock;
pub mod stored_object;

mod absence;
pub mod binding;
pub mod conversion;
pub mod conversion_memo;
pub mod crds;
pub mod flow_control;
mod index;
pub mod logical_cluster;
pub mod lookup;
pub mod path_reference;
pub mod permission_claim;
pub mod reference;
pub mod scale;
pub mod shard;
pub mod table;
pub mod type_spec;
pub mod view;
pub mod workspace_type;

pub mod catalogue;
pub mod discovery;
mod document;
pub mod openapi;
pub mod outline;
