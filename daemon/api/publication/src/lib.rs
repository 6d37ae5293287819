//! Publications: the few objects that other regions need while their home is unreachable, copied into every region.
//!
//! They are a logical cluster's access rules (ClusterRoles and their bindings), WorkspaceTypes, exports with the
//! schemas that they name, the admission policies and webhooks of providers, mounts, the users and issuers of `root`,
//! cached resources, and each region's Shard with its public keys. `excerpt` has the exact list.
//!
//! Promise: each group is the only writer of its publications. The leader of every other group lists them, follows
//! their changes with a cursor, and commits them as ordinary objects of a `system:` logical cluster. So a copy is as
//! durable as the region that holds it, and a region can corrupt only the copies of its own logical clusters. Every
//! daemon can determine whether a copy is too old, behind or incomplete.
//!
//! [`mirror`] has the reconcilers that maintain and remove copies. `hanse_runner` runs them while this daemon leads,
//! and retries a failed step.
//!
//! It must not know how the copies are used: authorization, admission and exports read them.
//!
//! Tenants share a copy fairly: `pages` sends small changes ahead of bulk, and `intake` keeps a reserve for small
//! tenants.
//!
//! Reading order: `excerpt`, `parameters`, `index`, `message`, `rank`, `pages`, `source`, [`copy`], [`stay`], `intake`,
//! [`mirror`], [`lag`], `region_keys`, [`removal`], [`revoked_name`].

pub mod excerpt;
pub mod index;
pub mod message;
mod pages;
pub mod parameters;
mod rank;
pub mod source;

pub mod copy;
mod intake;
pub mod lag;
pub mod mirror;
pub mod region_keys;
pub mod removal;
pub mod revoked_name;
pub mod stay;
