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
//! time and leadership only through [`run::Duty`].
//!
//! ```text
//!            state, time                       transactions
//! hub ──► run ─────────► desk (plans) ───────────────────► run ──► Home::submit
//!                         ├─ notice, survey: find work               │
//!                         ├─ namespace, workspace, definition        │
//!                         ├─ collector (owners and dependents)       │
//!                         ├─ quota, role, essentials, place          │
//!                         └─ expiry, signing, staged ◄─ outcomes ────┘
//! ```
//!
//! The work queue ([`work_queue`]) is pure: the same states and times give the same transactions. The loop in [`run`] does
//! the I/O.
//!
//! Reading order: [`run`], [`work_queue`], [`task`], `triggers` (event triggers), `initial_scan` (initial scan), `sweep`,
//! `namespace`, `workspace`, `collector`, then the others.

pub mod controller_metrics;
pub mod run;
pub mod settings;

pub mod task;
pub mod work_queue;

mod namespace;
mod workspace;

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
