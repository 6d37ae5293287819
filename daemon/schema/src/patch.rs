//! Applies JSON patches, merge patches and strategic merge patches to a stored object.
//!
//! Only [`strategic`] depends on the kind: it reads the descriptors. The result is not validated; the caller passes it
//! to [`decode_result`].

pub mod error;
pub mod json_patch;
pub mod merge_patch;
pub mod strategic;

use serde_json::Value;

use crate::cause::quote;
use crate::decode::object::redecode;
use crate::decode::{DecodeError, Decoded, FieldValidation, in_version, parse};
use crate::kind::Kind;
use error::PatchError;

/// The types of patches that are served.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PatchType {
    /// `application/json-patch+json`
    Json,
    /// `application/merge-patch+json`
    Merge,
    /// `application/strategic-merge-patch+json`
    Strategic,
}

impl PatchType {
    /// The type with this content type, which has no parameters.
    #[must_use]
    pub fn from_content_type(content_type: &str) -> Option<Self> {
        [Self::Json, Self::Merge, Self::Strategic].into_iter().find(|patch| patch.content_type() == content_type)
    }

    /// The content type of a request with such a patch.
    #[must_use]
    pub const fn content_type(self) -> &'static str {
        match self {
            Self::Json => "application/json-patch+json",
            Self::Merge => "application/merge-patch+json",
            Self::Strategic => "application/strategic-merge-patch+json",
        }
    }

    /// The patch types that a kind accepts: those of [`PatchType::of`], and strategic merge patches for the kinds of
    /// Kubernetes that a CRD defines. OpenAPI must not offer the latter, or kubectl would compute them from a schema
    /// without merge keys.
    #[must_use]
    pub fn accepted(kind: &Kind) -> &'static [Self] {
        if strategic::by_name::covers(kind) { &[Self::Json, Self::Merge, Self::Strategic] } else { Self::of(kind) }
    }

    /// The patch types that OpenAPI offers for a kind, in upstream's order.
    #[must_use]
    pub const fn of(kind: &Kind) -> &'static [Self] {
        if kind.strategic_patch { &[Self::Json, Self::Merge, Self::Strategic] } else { &[Self::Json, Self::Merge] }
    }
}

/// A patch as it was sent.
#[derive(Clone, Debug, PartialEq)]
pub struct Parsed {
    /// Its type.
    pub patch_type: PatchType,
    /// The patch.
    pub patch: Value,
    /// The patch's own duplicate and unknown fields.
    warnings: Vec<String>,
    validation: FieldValidation,
}

/// Parses the body of a patch.
///
/// # Errors
/// The JSON is malformed, or a JSON patch is no list of operations.
pub fn parse_body(patch_type: PatchType, body: &[u8], validation: FieldValidation) -> Result<Parsed, PatchError> {
    let is_checked = validation != FieldValidation::Ignore;
    let malformed = |message: String| {
        PatchError::Malformed(match patch_type {
            PatchType::Merge => format!("error decoding patch: {message}"),
            PatchType::Json if is_checked => format!("error decoding patch: {message}"),
            PatchType::Json | PatchType::Strategic => message,
        })
    };
    let (patch, duplicates) = parse(body).map_err(malformed)?;
    let mut warnings: Vec<String> =
        duplicates.iter().filter(|_| is_checked).map(|path| format!("duplicate field {}", quote(path))).collect();
    if patch_type == PatchType::Json && is_checked {
        let unknown = json_patch::unknown_fields(&patch).map_err(malformed)?;
        warnings.extend(unknown.iter().map(|path| format!("unknown field {}", quote(path))));
        warnings.iter_mut().for_each(|warning| warning.insert_str(0, "json patch "));
    }
    Ok(Parsed { patch_type, patch, warnings, validation })
}

/// Decodes the result of a patch. The warnings are those of the patch, and then those of the result.
///
/// # Errors
/// The result is no object of the kind, or validation is strict and there is a warning.
pub fn decode_result(kind: &Kind, patched: &Value, parsed: &Parsed) -> Result<Decoded, DecodeError> {
    let is_strict = parsed.validation == FieldValidation::Strict;
    let mut decoded = redecode(kind, patched, if is_strict { FieldValidation::Warn } else { parsed.validation })?;
    // Upstream's patches write the keys of an object in alphabetical order.
    if kind.custom().is_none() {
        decoded.warnings.sort();
    }
    decoded.warnings.splice(..0, parsed.warnings.iter().cloned());
    if is_strict && !decoded.warnings.is_empty() {
        let why = format!("strict decoding error: {}", decoded.warnings.join(", "));
        return Err(DecodeError::Strict { what: in_version(&kind.kind, &kind.version, &kind.kind), why });
    }
    Ok(decoded)
}

/// Applies a patch to an object of this kind, in the served version.
///
/// # Errors
/// The patch is malformed, is too large, or does not apply to the object.
pub fn apply(kind: &Kind, object: &Value, parsed: &Parsed) -> Result<Value, PatchError> {
    match parsed.patch_type {
        PatchType::Json => json_patch::apply(object, &parsed.patch),
        PatchType::Merge => merge_patch::apply(object, &parsed.patch),
        PatchType::Strategic => match (kind.descriptor(), kind.custom().map(|custom| &*custom.patch_strategies)) {
            (Some(descriptor), _) => strategic::apply(descriptor, object, &parsed.patch),
            _ if !strategic::by_name::covers(kind) => {
                Err(PatchError::Malformed(format!("{} has no strategic merge patch", kind.kind)))
            }
            (_, Some(listed)) if listed.is_object() => strategic::apply_listed(listed, object, &parsed.patch),
            _ => strategic::apply_by_name(&kind.kind, object, &parsed.patch),
        },
    }
}

#[cfg(test)]
mod patch_test;
