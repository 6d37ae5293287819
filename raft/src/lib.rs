//! Raft groups whose commands are opaque bytes: a crash-safe log, snapshots, batched proposals, linearizable reads,
//! membership changes. openraft provides the consensus algorithm.
//!
//! Promise: a command that [`group::Group::propose`] acknowledges is durable on a majority, and this crate never loses
//! it or applies it twice. After [`group::Group::read_index`] a reader sees every write that was acknowledged before.
//! Corrupt data on disk is never served: the error names the file and the offset.
//!
//! The crate knows bytes, groups and daemons. It must not know Kubernetes, QUIC or the tree.
//!
//! ```text
//! propose ─▶ propose::run ─▶ (frame::Forward ─▶ leader's serve) ─▶ openraft ─▶ storage ─▶ log ─▶ writer ─▶ disk
//!                                                                    │
//! read_index ─▶ read::run ─▶ read::index ─▶ openraft, a witness      ├─▶ network ─▶ Net ─▶ followers' serve
//!                                                                    └─▶ state ─▶ Machine ─▶ outcome, publish
//! ```
//!
//! One thread writes the log, with one append and one fsync for all queued entries. Each record has a checksum, a
//! sequence number, and the sequence number that was known to be synced when it was written. With these, recovery tells
//! a torn tail, which it truncates, from damage to acknowledged data, which it refuses.
//!
//! Reading order:
//! - the API: [`machine`] and [`config`] (supplied by the user), [`group`] (returned to the user), [`directories`];
//! - the write path: `propose`, `replica`, `storage`, `log`, `fetch`, `log::writer`, `record`, `segment`;
//! - crash recovery: `recover`;
//! - the state machine and its snapshots: `state`, `snapshots`, `snapshot_file`;
//! - between daemons: `frame`, `network`, `serve`;
//! - background tasks: `maintenance`, `disk_watch`; timing: `distance`, `pace`;
//! - membership changes: `membership`; metrics: `measure`.

pub mod config;
pub mod directories;
pub mod error;
pub mod group;
pub mod machine;
pub mod measure;
pub mod propose;
pub mod restore;
pub mod status;

mod codec;
mod consensus;
mod disk_watch;
mod distance;
mod encoding;
mod entry_times;
mod fetch;
mod frame;
mod log;
mod maintenance;
mod membership;
mod network;
mod pace;
mod read;
mod record;
mod recover;
mod replica;
mod segment;
mod serve;
mod snapshot_file;
mod snapshots;
mod state;
mod storage;
mod work;

#[cfg(feature = "fuzzing")]
#[doc(hidden)]
pub mod fuzzing;

#[cfg(test)]
mod frame_test;
#[cfg(test)]
mod group_test;
#[cfg(test)]
mod log_test;
#[cfg(test)]
mod replicas_test;
#[cfg(test)]
mod restore_test;
#[cfg(test)]
mod testing;
