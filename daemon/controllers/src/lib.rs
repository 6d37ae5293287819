//! The background controllers: cascading deletion, garbage collection, expiry of old objects, and reconciliation of
//! derived state.
//!
//! Promise: the daemon that leads the group completes every operation that a request has started (such as the
//! acknowledged deletion of a namespace or workspace), across any crashes. Every transaction has the revisions that it
//! was planned on as preconditions, so a duplicate or late one has no effect. An idle group costs nothing: each group
//! has one task, which sleeps until the group's state changes, and no task runs per namespace or workspace. The group's
//! events enqueue work, and a new leader scans the store's indexes once.
//!
//! The crate must not know HTTP, Raft, tokio or links. It reaches a group only through [`hanse_store::home::Home`], and
//! time only through `Clock`. `hanse_runner` owns the loop: leadership, wake-up and retry. Each term starts with a new
//! [`run::Controllers`].
//!
//! ```text
//!               state, time                    transactions
//! Runner ──► run ─────────► work_queue (plans) ───────────► run ──► Home::submit
//!                            ├─ triggers, initial_scan: find work           │
//!                            ├─ namespace, workspace, crd                   │
//!                            ├─ collector (owners and dependents)           │
//!                            ├─ quota, role, namespace_defaults             │
//!                            ├─ cluster_path, crd_naming                    │
//!                            └─ expiry, signing, staged ◄─ outcomes ────────┘
//! ```
//!
//! The work queue ([`work_queue`]) is pure: the same states and times give the same transactions. [`run`] does the I/O
//! of one step.
//!
//! Reading order: [`run`], [`work_queue`], [`task`], `triggers`, `initial_scan`, `arrival`, `sweep`, `namespace`,
//! `workspace`, `collector`, then the others.

pub mod controller_metrics;
pub mod run;
pub mod settings;

pub mod task;
pub mod work_queue;

mod namespace;
mod workspace;

mod arrival;
mod initial_scan;
mod triggers;

mod certificate;
mod cluster_path;
mod collector;
mod crd;
mod crd_naming;
mod misplaced;
mod namespace_defaults;
mod phase;
mod quota;
mod reference;
mod removal;
mod role;
mod signing;

mod expiry;
mod remaining;
mod staged;
mod sweep;

mod batch;
mod managed;
mod object;

#[cfg(test)]
mod rig_test;
