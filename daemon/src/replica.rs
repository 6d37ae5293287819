//! This daemon's replica of the region's group: its role as the API's home, the checks before it starts, and disaster
//! recovery.
//!
//! Before a daemon takes part in Raft, `first_start` finds out whether one without a log is new, and `log_position`
//! checks how far an existing log had come. `divergence` keeps a replica stopped whose group has overwritten entries
//! that it had committed.
//!
//! `restore` turns a region's backup into the data directory of a group with one voter, in a term and at a revision
//! above any that the lost group can have reached. `recover` does the same from the disk of one daemon of a region that
//! has lost its majority. Each such start is a new lineage with a Raft group name of its own, so that replicas of the
//! lost group are ignored. `lost` writes out what only the disk of such a replica holds.
//!
//! Reading order: [`home`], `memory_guard`, `bootstrap`; `first_start`, `log_position`, `divergence`, `lineage`, `notice`; `restore`, `recover`,
//! `swap`.

pub(crate) mod bootstrap;
pub(crate) mod divergence;
pub(crate) mod drill;
pub(crate) mod encrypted_disk;
pub(crate) mod first_start;
pub(crate) mod held_home;
pub mod home;
pub(crate) mod leadership;
pub(crate) mod lineage;
pub(crate) mod log_position;
pub(crate) mod lost;
pub(crate) mod memory_guard;
pub(crate) mod notice;
pub(crate) mod recover;
pub(crate) mod restore;
pub(crate) mod succession;
pub(crate) mod swap;
pub(crate) mod workspace_tree;
