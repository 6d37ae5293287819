//! Deterministic simulation: a whole federation in one process, in virtual time, from one seed.
//!
//! Promise: the same seed gives the same run, down to the last message, on any machine. A seed that violates one of the
//! [`invariants`] is reported with the command that repeats it. A run uses no sockets, QUIC or threads.
//!
//! ```text
//! cargo run --release -p hanse-sim -- run --seeds 1000
//!
//! seed ─► plan ─► world ─┬─ machines: a runtime each ─ process (Group, Machine) ─ disk, clock, dice
//!                        ├─ wire: calls in flight, cuts                   └─► observer ─► invariants
//!                        └─ clients ─► history ─► invariants
//!          chaos (faults) ──► world            run: faults, then heal, then compare
//! ```
//!
//! The daemons run the product's own code (`daemon/src/embed.rs`: Raft group, tree sessions, request forwarding,
//! controllers, API) on simulated implementations of the clock, disk, network and randomness traits.
//!
//! - The seed determines sizes, speeds and the clients' operations ([`plan`]), and the faults ([`chaos`]).
//! - Each daemon has its own runtime in virtual time ([`machine`]). A kill drops the runtime, a pause gives it no time,
//!   and its clock may run fast or slow.
//! - The [`disk`] tracks whether each byte and each name is durable. It rolls back operations that a stopped process
//!   may not have issued yet.
//! - Links are the product's streams (`sync/src/pipe.rs`) over a table of cuts ([`wire`]). QUIC itself is not
//!   simulated.
//!
//! Each invariant has its own file. The [`observer`] compares leaders after every step, and logs and states as replicas
//! apply entries. The responses that clients received are checked at the end of a run. With the feature `mutants` the
//! product contains deliberate bugs (`daemon/base/src/mutant.rs`), and `hanse-sim mutants` shows the seed that finds
//! each.
//!
//! A quarter of the seeds run the tenant scenario ([`tenants`]) instead of the other clients: grants, moves, deletions,
//! exports, restores, drills, lost regions and a lost `root`, under the same faults. A model
//! (`tests/sim/src/tenants/model.rs`) states which workspaces and objects must exist and which users may read them. A new
//! feature adds its verb to that scenario. There the rows of deleted workspaces expire within seconds.
//!
//! With `--sites`, the first region stands at several [`sites`]: it is stretched and loses whole sites besides the other
//! faults, or it has a standby that takes it over ([`takeover`]). Beside tenants, that standby lags first.
//!
//! With `--moves`, and in some of the seeds from 13 on, workspaces also move between regions, and tenants' deleted
//! workspaces are restored under their own ids. With a standby, the scenario is then [`handover`]: late steps, and a
//! takeover of the source or the target.
//!
//! With `--budgets`, and in some of the seeds from 13 on, further clients fill the small budgets of subtrees. Only
//! the flag adds them to the scenarios of tenants and of a standby.
//!
//! Reading order: [`run`], [`plan`], [`world`], [`machine`], [`process`]; then [`wire`], [`disk`], [`clock`], [`dice`];
//! [`fault`], [`chaos`], [`client`], [`tenants`], [`sites`], [`takeover`], [`handover`]; [`observer`], [`invariants`].

pub mod run;

pub mod plan;

pub mod world;

pub mod machine;
pub mod message;
pub mod process;

pub mod clock;
pub mod dice;
pub mod disk;
pub mod links;
pub mod trace;
pub mod wire;

pub mod chaos;
pub mod client;
pub mod crowd;
pub mod fault;
pub mod handover;
pub mod history;
pub mod sites;
pub mod takeover;
pub mod tenants;

pub mod invariants;
pub mod observer;
