//! Tests the state machine's guarantees through its public API.

#![allow(clippy::unwrap_used, reason = "a test that cannot go on fails by it, in its helpers too")]

mod act;
mod adoption;
mod budget;
mod charge;
mod deletion;
mod determinism;
mod format;
mod golden;
mod growth;
mod handover;
mod members;
mod operations;
mod ownership;
mod past;
mod reserve;
mod restored;
mod revival;
mod rig;
mod snapshot;
mod staged;
mod tombstone;
mod tree;
mod waiting;
mod yielding;
