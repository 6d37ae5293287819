//! Structural schemas: compiles the schema of a CustomResourceDefinition, and decodes, prunes, defaults and validates
//! custom resources with it.
//!
//! ```text
//! CRD ──check──▶ ──build──▶ Schema
//! body ──decode (prune, coerce, default)──▶ object ──object::create / update──▶ stored ──decode::restore──▶ object
//! ```
//!
//! Validation checks values, then list types, then CEL rules. On update, ratcheting tolerates invalid values that did
//! not change. The rules are compiled with the CRD and run under a cost budget.
//!
//! Reading order: [`schema`] with [`json_type`] and [`validation`] (the compiled schema), [`mod@format`] and
//! [`pattern`] (string checks), [`rule`]; `props`, `check` and [`build`] (compilation); [`decode`] with
//! [`prune`](mod@prune), [`default`] and `object_meta`; [`object`] with `validate`, `list` and `ratchet`;
//! [`jsonpath`].

pub mod json_type;
pub mod schema;
pub mod validation;

pub mod format;
pub mod pattern;
pub mod rule;

pub mod build;
pub(crate) mod check;
pub(crate) mod props;

pub mod decode;
pub mod default;
pub(crate) mod object_meta;
pub mod prune;

pub(crate) mod list;
pub mod object;
pub(crate) mod ratchet;
pub(crate) mod validate;

pub mod jsonpath;

pub(crate) mod field_path;
pub(crate) mod path;
pub(crate) mod words;

#[cfg(test)]
mod hostile_test;
