//! The replicated state machine of a group.
//!
//! Promise: [`machine::Machine`] is deterministic. The same commands in the same order give the same bytes on every
//! replica: no clock, no randomness, no I/O, no iteration over hash maps.
//!
//! The crate must not know HTTP, Raft, tokio, disks or peers.
//!
//! ```text
//! Txn bytes ──► machine ──► apply ──► State (objects, counts, owners, history, tree, clusters) ──► WatchHub
//!                              └─────► Outcome bytes
//! ```
//!
//! The whole state is in memory; there is no key-value store below it. [`state::State`] is an immutable snapshot made
//! of persistent maps. The applier builds the next one, which shares its structure with the last, and publishes it. A
//! reader holds a state for as long as it likes, without a lock.
//!
//! An object is stored as JSON with its `resourceVersion`, and GET, LIST and all watchers share those bytes. Objects of
//! 8 KiB and more are deduplicated by content-defined chunking (`chunk`). The small objects that every workspace has
//! share a template (`skeleton`).
//!
//! Each event takes the group's next revision. The window of recent events (`history`) lets watches resume, and lets
//! `continue` and `Exact` rebuild a list at a past revision (`past`).
//!
//! Reading order: [`key`], [`object`], [`format`](mod@format), [`txn`], [`state`] with [`owned`], `apply`, [`machine`],
//! [`watch_hub`], [`home`].

mod chunk;
mod encode;
pub mod event_kind;
pub mod format;
pub mod key;
pub mod object;
mod skeleton;
pub mod txn;

mod content;
pub mod history;
pub mod index;
pub mod owned;
mod past;
mod reservation;
pub mod roster;
pub mod state;
pub mod token;

pub mod adoption;
mod apply;
pub mod backup;
pub mod budget;
pub mod deletion;
pub mod drill;
pub mod growth;
pub mod handover;
mod invariants;
mod ownership;
mod projection;
pub mod published;
pub mod record;
pub mod restored;
pub mod sites;
pub mod staged;
mod tenancy;
pub mod tombstone;
pub mod transit;
pub mod workspace;
pub mod yielding;

pub mod line;
pub mod machine;
pub mod snapshot;

pub mod home;
pub mod memory;
pub mod watch_hub;
