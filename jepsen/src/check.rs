//! Checkers: pure functions from a history to a [`crate::verdict::Check`], each with evidence.
//!
//! Reading order: [`pair`] (pairs records into operations); [`linear`] (the search), [`object`] (the model of one
//! object), [`linearizable`] (applies both to a history, with `shrink` for evidence); [`order`] (a logical cluster as a
//! whole); [`backwards`]; [`set`]; [`watch`]; [`tree`]; [`takeover`]; [`moves`].

pub mod pair;

pub mod linear;
pub mod linearizable;
pub mod object;
pub(crate) mod shrink;

pub mod backwards;
pub mod gap;
pub mod moves;
pub mod order;
pub mod set;
pub mod takeover;
pub mod tree;
pub mod watch;

#[cfg(test)]
mod linear_test;
#[cfg(test)]
pub(crate) mod register_sample;
#[cfg(test)]
pub(crate) mod sample;
