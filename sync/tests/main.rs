//! Meshes on real sockets. One executable holds all files, so that it is linked once and their waits overlap.

#![allow(clippy::unwrap_used, reason = "the helpers of a test may panic as the test does")]

mod join;
mod mesh;
mod peers;
mod session;
#[allow(unreachable_pub, reason = "the other modules of this executable use it")]
mod support;
