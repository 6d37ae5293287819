//! Requests between daemons, and their authorization: Raft's frames, trees, forwarded requests, name reservations,
//! rosters.
//!
//! Access is looked up in the current state for every stream, so a removed daemon is cut off at once. Raft streams are
//! accepted only within a region. Changes of a tree document are accepted only from its owner's region, except for
//! a first copy ([`tree_relay`]). A forwarded request includes the client's own credentials (a token or a certificate
//! chain), and the home authenticates and authorizes it again. The home trusts the forwarding daemon in one point: that
//! the client proved possession of its certificate's private key.
//!
//! Reading order: [`directory`], [`peer_access`], [`peer_server`]; [`forwarding`], [`federation_impl`];
//! [`tree_exchange`], [`tree_history`], [`tree_relay`], [`roster_exchange`]; [`name_messages`], [`name_reservation`];
//! [`fence`], [`notice_exchange`].

pub(crate) mod directory;
mod displacement;
pub(crate) mod federation_impl;
pub(crate) mod fence;
pub(crate) mod forwarding;
pub(crate) mod lineage_check;
mod long_stream;
pub(crate) mod name_messages;
pub(crate) mod name_reservation;
pub(crate) mod notice_exchange;
pub(crate) mod peer_access;
pub(crate) mod peer_server;
pub(crate) mod publications;
pub(crate) mod region_removal;
pub(crate) mod rooms;
pub(crate) mod roster_exchange;
pub(crate) mod tombstone_collector;
pub(crate) mod tree_exchange;
pub(crate) mod tree_history;
pub(crate) mod tree_relay;
