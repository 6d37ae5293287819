//! `jepsen`: runs real daemons under real faults and checks the histories that their clients observed.
//!
//! The harness uses only public interfaces: the executables, their configuration files and the HTTP API. It depends on
//! no crate of the product, so that a bug in the product cannot mask itself here.
//!
//! Reading order: [`history`] (the records of a run), [`port`] (the traits between workloads and the harness),
//! [`verdict`] (the results of checkers), [`workload`] and [`check`].
//!
//! ```text
//!   workload ──requests──► client ──► daemons in namespaces ◄── nemesis
//!      │ invoke, ok, fail, info                                    │ install, heal
//!      └──────────────► recorder ◄─────────────────────────────────┘
//!                          └──► history ──► check ──► verdict ──► report
//! ```

pub mod history;
pub mod port;
pub mod verdict;

pub mod check;
pub mod workload;

pub mod recheck;
pub mod report;

pub mod random;

pub mod client;
pub mod clock;
pub mod cluster;
pub mod disk;
pub mod doctor;
pub mod ground;
pub mod net;
pub mod programs;

pub mod nemesis;

pub mod drill;
pub mod gap;
pub mod load;
pub mod power;
pub mod run;
pub mod suite;
pub mod table;

pub mod command;
