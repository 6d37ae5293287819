//! CustomResourceDefinitions (`apiextensions.k8s.io/v1`): defaulting, validation, status and compilation.
//!
//! ```text
//! decoded CRD ──default──▶ ──validate──▶ ──status──▶ stored ──compile──▶ Crd
//! ```
//!
//! Validation includes the CEL rules and their costs. The status is a function of the CRD and of the other CRDs in its
//! logical cluster, so a CRD can become established in the commit that stores it.
//!
//! Upstream stores and validates CRDs in an internal version, which moves the settings that all versions share to the
//! top of `spec`. Its messages use the field paths of that version (`spec.validation.openAPIV3Schema`), and so do the
//! messages here.

mod approval;
pub mod compile;
pub mod default;
mod kinds;
pub mod name;
pub mod status;
pub mod validate;

pub(crate) mod bundle;
pub(crate) mod internal;
