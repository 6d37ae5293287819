//! Disks with realistic failures: an in-memory [`image`] that tracks what was synced, served to a daemon by FUSE
//! ([`mount`]).

pub mod image;
pub mod mount;
