//! Which kinds a logical cluster serves, in which versions, and how it shows their objects.
//!
//! Reading order: [`definitions`](self), `view` with `conversion`, [`table`], `catalogue` with [`discovery`] and [`openapi`].

pub(crate) mod cluster_lock;
pub(crate) mod stored_object;

pub(crate) mod binding;
pub(crate) mod conversion;
pub(crate) mod conversion_memo;
pub(crate) mod definitions;
pub(crate) mod flow_control;
pub(crate) mod logical_cluster;
pub(crate) mod reference;
pub(crate) mod scale;
pub(crate) mod shard;
pub(crate) mod table;
pub(crate) mod view;
pub(crate) mod workspace_type;

pub(crate) mod catalogue;
pub(crate) mod discovery;
pub(crate) mod document;
pub(crate) mod openapi;
