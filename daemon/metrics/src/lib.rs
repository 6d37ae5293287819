//! A daemon's metrics: counters, histograms, and their Prometheus text exposition.
//!
//! Promise: incrementing a counter costs one atomic addition, and an observation two. Neither locks, allocates or looks
//! up a string. The series of a metric are fixed at compile time by enums and tables. No user-chosen name ever becomes
//! a label, so the cardinality has a bound that does not depend on the stored data.
//!
//! The crate must not know what is counted, or how the text is served.
//!
//! ```text
//! crates ──► Counter, Histogram (atomics)      scrape ──► Exposition ──► Prometheus' text format, version 0.0.4
//! ```
//!
//! `prometheus-client` is not used: its histograms take a lock for each observation, and its families one for each
//! look-up.
//!
//! Reading order: [`metric`], [`counter`], [`histogram`], [`exposition`].

pub mod counter;
pub mod exposition;
pub mod histogram;
pub mod metric;
