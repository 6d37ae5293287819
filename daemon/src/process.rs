//! The process and its machine: a daemon's interface to the operating system and the service manager.
//!
//! `disk_space` and `memory` measure what is left, so that growth is rejected in time. `watchdog` aborts the
//! process when one of its loops stops beating. A disk that stalls is Raft's concern (`raft/src/disk_watch.rs`): the
//! replica hands over leadership and stays out of its group until the disk responds. A disk error ends the daemon.

pub(crate) mod account;
pub(crate) mod disk_space;
pub(crate) mod lock;
pub(crate) mod log;
pub(crate) mod memory;
pub(crate) mod notify;
pub(crate) mod owner;
pub(crate) mod privacy;
pub(crate) mod tasks;
pub(crate) mod threads;
pub(crate) mod usage;
pub(crate) mod watchdog;
