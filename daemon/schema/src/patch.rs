//! Applies JSON patches, merge patches and strategic merge patches to a stored object.
//!
//! Only [`strategic`] depends on the kind: it reads the descriptors. The result is not validated; the caller passes it
//! to [`crate::decode::object::redecode`].

pub mod error;
pub mod json_patch;
pub mod merge_patch;
pub mod strategic;

use serde_json::Value;

use crate::cause::quote;
use crate::decode::{FieldValidation, parse};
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

    /// The patch types that a kind accepts, in upstream's order.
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
    /// Texts for `Warning` headers about duplicate keys.
    pub warnings: Vec<String>,
}

/// Parses the body of a patch.
///
/// # Errors
/// The JSON is malformed, or it has duplicate keys and validation is strict.
pub fn parse_body(patch_type: PatchType, body: &[u8], validation: FieldValidation) -> Result<Parsed, PatchError> {
    let (patch, duplicates) = parse(body).map_err(|message| {
        PatchError::Malformed(match patch_type {
            PatchType::Merge => format!("error decoding patch: {message}"),
            PatchType::Json | PatchType::Strategic => message,
        })
    })?;
    let prefix = if patch_type == PatchType::Json { "json patch " } else { "" };
    let warnings: Vec<String> = match validation {
        FieldValidation::Ignore => Vec::new(),
        FieldValidation::Warn | FieldValidation::Strict => {
            duplicates.iter().map(|path| format!("{prefix}duplicate field {}", quote(path))).collect()
        }
    };
    if validation == FieldValidation::Strict && !warnings.is_empty() {
        return Err(PatchError::Malformed(format!("strict decoding error: {}", warnings.join(", "))));
    }
    Ok(Parsed { patch_type, patch, warnings })
}

/// Applies a patch to an object of this kind, in the served version.
///
/// # Errors
/// The patch is malformed, is too large, or does not apply to the object.
pub fn apply(kind: &Kind, object: &Value, parsed: &Parsed) -> Result<Value, PatchError> {
    match parsed.patch_type {
        PatchType::Json => json_patch::apply(object, &parsed.patch),
        PatchType::Merge => merge_patch::apply(object, &parsed.patch),
        PatchType::Strategic => match kind.descriptor() {
            Some(descriptor) => strategic::apply(descriptor, object, &parsed.patch),
            None => Err(PatchError::Malformed(format!("{} has no strategic merge patch", kind.kind))),
        },
    }
}

#[cfg(test)]
mod patch_test;
