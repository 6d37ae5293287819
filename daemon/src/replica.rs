//! The region's group on this daemon's disk: as the API's home while it runs, before its first start, and when it begins anew.
//!
//! Reading order: [`home`], `bootstrap`; `first_start`, `log_position`, `divergence`, `lineage`; `restore`, `recover`.

pub(crate) mod bootstrap;
pub(crate) mod divergence;
pub(crate) mod encrypted_disk;
pub(crate) mod first_start;
pub mod home;
pub(crate) mod leadership;
pub(crate) mod lineage;
pub(crate) mod log_position;
pub(crate) mod recover;
pub(crate) mod restore;
pub(crate) mod workspace_tree;
