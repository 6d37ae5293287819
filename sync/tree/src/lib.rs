//! The workspace tree as a CRDT.
//!
//! Promise: the tree is a pure function of the rows of all groups. Replicas that hold the same rows, received in any
//! order, compute the same tree: it has no cycles, sibling names are unique, and no workspace is lost. Every group is
//! the only writer of its own documents, so a broken or hostile group can corrupt only its own rows.
//!
//! Must not know: I/O, clocks, randomness, sessions, Kubernetes, and the meaning of a row's content.
//!
//! ```text
//!   put(row), commit() ──> Documents ──> NewChange ──> other groups' copies: merge() ──> rows
//!   (own group)              │ rows                                                        │
//!                            └──────────────> Tree: put(group, row) <──────────────────────┘
//!                                              └──> Changed: the affected nodes
//! ```
//!
//! A document is an automerge document: a map with one register of bytes for each workspace. It is held as the chain of
//! its changes, in automerge's own encoding, and not as a loaded automerge object. With one writer, the last change of
//! a register is its value, so reading, writing and merging need no more, and the cost of a creation does not grow with
//! the document. [`document::Document::automerge`] returns the loaded object, and tests check that both agree.
//! The changes are compressed in memory, and the rows of the tree point into them ([`packed`]).
//!
//! A group's rows are split over documents of bounded size. A document's changes are numbered, so the sync state is a
//! cursor. `structure` orders all placements (creations, renames, moves) and drops those that would close a cycle.
//! `name` gives a contested name to one node, and derived names to the others.
//!
//! Reading order: [`row`], [`document`], [`documents`], [`batch`], [`tree`].

pub mod packed;
pub mod row;

mod change;
pub mod document;
mod log;

pub mod batch;
pub mod documents;
pub mod history;

mod name;
mod structure;
pub mod tree;
