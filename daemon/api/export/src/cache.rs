//! Cached resources: objects of a provider's workspace that all its consumers read, in their own regions.
//!
//! ```text
//! objects ──reconciler──► entries + header ──publication──► every group ◄── slice ◄── export ◄── a consumer's read
//! ```
//! For each ClusterCachedResource, the leader maintains a *cache* in the same logical cluster: one *entry* for each
//! selected object, and a *header* once all entries are there. Both are publications, so they count against the
//! provider's budgets, move with its workspace, and outlive the absence of its region.
//!
//! All consumers of a region read the same entries. Nothing is stored for a consumer.
//!
//! Reading order: `header`, `plan`, `replication`, [`reconciler`], [`source`], `status`, `admission`.

pub(crate) mod admission;
mod header;
mod plan;
pub mod reconciler;
mod replication;
pub mod source;
pub(crate) mod status;
