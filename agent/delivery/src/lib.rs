//! What daemons, agents and `hanse` agree on for an export whose objects are delivered to a real cluster.
//!
//! ```text
//!  consumer's workspace                            cluster
//!  order    default/www  ── agent applies ──────►  copy     shop-default/www
//!  input    a Secret that the order names ──────►
//!  mirror   ◄───────────────────────────────────   product  what the operator made for the copy
//! ```
//! All state is in labels and annotations, so a daemon of an earlier release stores and publishes it unchanged. The
//! crate does no I/O. Reading order: [`plan`] on the export, [`record`] on the binding, [`order`], [`errand`], [`dns`],
//! [`pod_security`].

pub mod dns;
pub mod errand;
pub mod order;
pub mod plan;
pub mod pod_security;
pub mod record;

use serde_json::Value;

/// The domain of all labels and annotations of delivery, with its slash.
pub const DOMAIN: &str = "compute.hanse.dev/";

/// An annotation of an object.
#[must_use]
pub fn annotation<'a>(object: &'a Value, key: &str) -> Option<&'a str> {
    object["metadata"]["annotations"][key].as_str()
}
