//! Server-side apply (KEP-555): field ownership, and the merge of an applied object into a stored one.
//!
//! Every write goes through this module, because every object records its field managers in `metadata.managedFields`.
//! The semantics are those of structured-merge-diff, version 6, and of apimachinery's `util/managedfields`. A
//! differential test compares the results with theirs.
//!
//! ```text
//! live ─┐                        ┌─▶ compare ──▶ fields that others lose ─┐
//!       ├─▶ Writer::update ──────┤                                        ├─▶ managedFields of new
//! new  ─┘                        └─▶ fields that the writer owns ─────────┘
//! live ─┐
//!       ├─▶ Writer::apply ─▶ merge ─▶ prune ─▶ compare ─▶ conflicts, or the new object
//! applied
//! ```
//!
//! Reading order: [`path`] and [`set`] (field sets), [`fields`] (their stored encoding), [`shape`] (the type
//! information that merging needs), `typed`, `field_set`, `compare`, `merge`, `remove` (one traversal each),
//! [`update`], then [`managed`].
//!
//! The caller handles defaulting, admission, kind-specific validation and version conversion. Clients extract the
//! fields that a manager owns for themselves.
//!
//! Bounds: each traversal recurses as deep as its value or set. The decoder limits the depth of values, and
//! [`fields::DEPTH_MAX`] that of sets.

pub mod fields;
pub mod path;
pub mod set;
mod value;

mod problem;
pub mod shape;

mod compare;
mod field_set;
mod merge;
mod named;
mod remove;
mod typed;

mod cap;
pub mod configuration;
mod conflict;
mod entry;
mod forget;
mod ignored;
mod last_applied;
pub mod managed;
mod manager;
pub mod name;
mod scale;
pub mod update;

pub use compare::{Comparison, compare};
pub use conflict::{ApplyError, ConflictCause, FIELD_MANAGER_CONFLICT};
pub use entry::{decode as decode_entries, encode as encode_entries};
pub use field_set::field_set;
pub use forget::forget_removed_items;
pub use ignored::ignored;
pub use managed::{Writer, keep_times};
pub use manager::{Identity, Manager, Operation};
pub use merge::merge;
pub use problem::Problems;
pub use remove::remove;
pub use scale::Scaled;
pub use set::Set;
pub use shape::Shape;
pub use typed::{Duplicates, validate};
pub use update::{Force, OneVersion, Versions};

#[cfg(test)]
mod apply_test;
#[cfg(test)]
mod laws_test;
#[cfg(test)]
mod schema_json;
#[cfg(test)]
mod small_test;
