//! Fuzz targets for every decoder that reads from the network or the disk.
//!
//! Promise: no input makes a decoder panic, run long, or use more memory than the input's length explains, and accepted
//! input survives a round trip. A [`target::Target`] is one decoder with the properties that its output must satisfy.
//! The targets use no sockets and no real disks.
//!
//! ```text
//! cargo test --workspace           the corpus, then random mutations of it (tests/replay.rs)
//! tests/fuzz/run <target>|all 30   coverage-guided libFuzzer (libfuzzer/); findings go to corpus/<target>
//! ```
//!
//! `corpus` keeps every input that has ever caused a failure, minimized. The feature `fuzzing` exposes decoders that
//! are private to their crates; no executable of the product enables it.
//!
//! Reading order: [`target`], [`corpus`], [`mutate`]; then the targets, by crate.

pub mod target;

pub mod corpus;
pub mod mutate;

mod disk;
mod input;
mod names;

mod api;
mod api_decoders;
mod custom;
mod daemon;
mod handover;
mod raft;
mod schema;
mod store;
mod sync;
mod tree;
