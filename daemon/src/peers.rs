//! What daemons ask of each other, and who may: Raft's frames, trees, forwarded requests, names, rosters.
//!
//! Reading order: [`directory`], [`peer_access`], [`peer_server`]; [`forwarding`], [`federation_impl`]; [`tree_exchange`],
//! [`tree_history`], [`roster_exchange`]; [`name_messages`], [`name_reservation`].

pub(crate) mod directory;
pub(crate) mod federation_impl;
pub(crate) mod forwarding;
mod long_stream;
pub(crate) mod name_messages;
pub(crate) mod name_reservation;
pub(crate) mod peer_access;
pub(crate) mod peer_server;
pub(crate) mod publications;
pub(crate) mod roster_exchange;
pub(crate) mod tree_exchange;
pub(crate) mod tree_history;
