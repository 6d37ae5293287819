//! The process and its machine: what the operating system and the service manager see of a daemon.

pub(crate) mod disk_space;
pub(crate) mod lock;
pub(crate) mod log;
pub(crate) mod notify;
pub(crate) mod owner;
pub(crate) mod privacy;
pub(crate) mod tasks;
pub(crate) mod threads;
pub(crate) mod usage;
pub(crate) mod watchdog;
