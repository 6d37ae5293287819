//! APIs that one workspace offers and others bind.
//!
//! ```text
//! APIExport + schemas ──publication──► every group ──► one bound definition for each resource ◄── status of its APIBindings
//! ```
//! Every status is a function of the group's own state. The write path (`write`) runs it for the object that it commits, and the
//! leader ([`reconciler`]) runs it again when something else changes. All bindings of an export in a group share its definitions, so
//! they change their schema in one commit.
//!
//! Reading order: `changes`, `offer`, `definition` with `breakage`, `claims`, `binding`, `identity`, `endpoints`, `write`, [`reconciler`].

mod changes;
pub mod system;

pub mod offer;

pub mod breakage;
pub mod definition;

pub mod claims;

mod binding;
pub mod defaults;
mod endpoints;
mod identity;
pub mod maximum;
pub mod review;
mod unbinding;

pub mod reconciler;
pub mod write;
