//! The base crate: the ids that several crates share, and the traits through which they reach the outside world.
//!
//! Promise: everything here is plain data or a trait; nothing here knows Kubernetes, Raft, QUIC or automerge. Outside
//! `main`, only the real implementations ([`clock::SystemClock`], [`random::SystemRandom`], [`disk::RealDisk`]) call
//! the operating system for time, randomness and files on behalf of `raft`, `store` and `sync`. The simulation supplies
//! its own implementations.
//!
//! Reading order: [`id`], then the interfaces [`clock`], [`random`], [`disk`], [`net`], [`pulse`].

pub mod id;

pub mod clock;
pub mod disk;
pub mod mutant;
pub mod net;
pub mod pulse;
pub mod random;
