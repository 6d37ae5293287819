//! `hansed`: the daemon of Hanse, and `hansed up`, which runs a whole federation of daemons on one machine.
//!
//! Promise: this is the only crate that knows both Raft and the Kubernetes API. It sends Raft's frames over sync's
//! links, implements `store::Home` on Raft and `api::Federation` on links, and owns everything that a process needs:
//! configuration, keys, signals, the admin socket. It must not know what a Kubernetes object means.
//!
//! Folders are layers: each uses only those below it (`tests/tidy.rs` checks the order). Start reading at `node`, which
//! wires a daemon, and continue with `run`, `replica` and `peers`.
//!
//! ```text
//! command      the command line
//! setup        `hansed up`, `hansed join`: directories, keys, kubeconfig; the processes of `up`
//! run, embed   a process from its start to its last task; a daemon without sockets, for simulations
//! node         builds every component of a daemon once, for both
//! admin        requests of `hanse`: status and diagnosis, metrics, debug, backups
//! members      region membership: roster, joining, leaving, the reconciler of voters
//! peers        requests between daemons and their authorization: Raft, trees, forwarded requests, names
//! replica      the group on this disk: first start, lineage, restore, recover
//! keys         authorities and certificates, and their renewal
//! status       the status types that daemons report
//! process      the process and its machine: lock, service manager, watchdog, disk space
//! config       `hansed.toml`
//! ```

mod config;
mod process;
mod status;

mod keys;
pub mod replica;

mod peers;

mod members;

mod admin;

mod node;

pub mod embed;
mod run;
mod setup;

pub mod command;

#[cfg(feature = "fuzzing")]
#[doc(hidden)]
pub mod fuzzing;

#[cfg(test)]
mod testing;
