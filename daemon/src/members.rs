//! Membership of the group and of the federation. The roster, which is part of the group's replicated state, holds the
//! desired membership; this module reconciles Raft and the links with it. `[[member]]` in the configuration only seeds
//! the roster.
//!
//! ```text
//! verbs ──► Home::submit(MembershipChange) ──► roster ──► reconciler (leader): step ──► raft::Group
//!                                                 └─────► DirectoryUpdater (every daemon): directory, links
//! ```
//!
//! Admin commands change the roster and nothing else. The leader's next safe step is a pure function of the roster and
//! Raft's status. The state holds join tokens only as hashes. Regions exchange their rosters in tree sessions
//! (`peers/roster_exchange.rs`).
//!
//! Reading order: [`order`], [`step`], [`reconciler`], [`verbs`], [`own_address`], [`mod@format`], [`empty_start`]; sites:
//! [`site_keeper`], [`probation`], [`site_verbs`]; joining: [`join_token`], [`join`], and `setup/join.rs` for the
//! joining side.

pub(crate) mod empty_start;
pub(crate) mod format;
pub(crate) mod join;
pub(crate) mod join_token;
pub(crate) mod order;
pub(crate) mod own_address;
pub(crate) mod probation;
pub(crate) mod reconciler;
pub(crate) mod site_keeper;
pub(crate) mod site_verbs;
pub(crate) mod step;
pub(crate) mod verbs;
