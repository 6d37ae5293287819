//! Which kinds a logical cluster serves, in which versions, and how it shows their objects.
//!
//! Reading order: [`definitions`](self), `view` with `conversion`, [`table`], `catalogue` with [`discovery`] and [`openapi`].

pub mod cluster_lock;
pub mod stored_object;

pub mod binding;
pub mod conversion;
pub mod conversion_memo;
pub mod definitions;
pub mod flow_control;
pub mod logical_cluster;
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
