//! Runs the background work of a group's leader.
//!
//! A controller implements [`reconciler::Reconciler`]: one step, which returns the conditions for the next step. The
//! [`runner::Runner`] owns the loop around it: leadership, wake-up, retry with back-off, logging and metrics.
//!
//! Promise: a reconciler runs only while this daemon leads, and each term starts with a new one. The runner retries,
//! logs and counts every failed step. A reconciler that waits for a change holds no timer.
//!
//! The crate must not know Kubernetes, HTTP or Raft.
//!
//! Reading order: [`reconciler`], [`wake`], [`runner`], [`metrics`].

pub mod metrics;
pub mod reconciler;
pub mod runner;
pub mod wake;
