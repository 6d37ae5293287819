//! Test fixtures for this crate: a disk that can lose and corrupt data, a network that can be partitioned, and a state
//! machine that records every command.

pub(crate) mod disk;
pub(crate) mod machine;
pub(crate) mod net;
pub(crate) mod wait;
