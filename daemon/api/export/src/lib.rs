//! APIExports and APIBindings: APIs that one workspace provides and others bind.
//!
//! ```text
//! APIExport + schemas ──publication──► every group ──► one bound CRD for each resource ◄── status of its APIBindings
//! ```
//! Exports and their schemas are publications, so every region has a copy. The same holds for the policies, parameters
//! and webhooks of the provider's workspace. From the copy, each group builds one bound CRD for each exported resource:
//! an object in the shape of a CustomResourceDefinition, compiled and served as one. A binding's status names the bound
//! CRDs that its workspace serves. All bindings of an export in a group share them, so they change schema in one
//! commit.
//!
//! Objects are stored by resource, identity and provider, so the objects of all consumers form one key range and one
//! watch topic. Claimed objects have a label, so they enter and leave a provider's watch through ordinary events.
//!
//! Every status is a function of the group's own state. The write path (`write`) computes it for the object that it
//! commits. The [`reconciler`] recomputes it when something else changes. `hanse_runner` runs the reconciler while this
//! daemon leads, and retries a failed step.
//!
//! This crate must not know the verbs or routing: they call it.
//!
//! Reading order: `changes` with `dependency`, `offer`, `crd` with `breakage`, `shortage` and `transfer`, `claims`,
//! `presence`, `binding`, `events`, `identity`, `endpoints`, `write`, [`reconciler`] with `work`, [`cache`],
//! [`delivery`].

mod changes;
mod dependency;
pub mod system;

pub mod offer;

pub mod bound_schemas;
pub mod breakage;
pub mod crd;
mod shortage;
pub mod transfer;

pub mod claims;
pub mod presence;

mod binding;
pub mod cache;
pub mod defaults;
pub mod delivery;
mod endpoints;
mod events;
mod identity;
pub mod maximum;
pub mod review;
mod unbinding;
mod work;

pub mod reconciler;
pub mod write;
