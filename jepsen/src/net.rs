//! The network between daemons: one interface in each namespace, all served by one thread, the [`switch`].
//!
//! The [`rule`] of a link determines the faults that its packets get. A link is an ordered pair of ports, so it can be
//! cut in one direction only. Each link draws its random choices from its own seeded stream.

pub mod rule;
pub mod switch;
pub mod wire;
