//! Describes the subresources of a kind, for discovery and for OpenAPI documents.

use crate::field::TypeDescriptor;
use crate::kind::{Subresource, Verb};
use crate::types::{authentication, autoscaling};

/// The verbs of a subresource, and the kind of its requests and responses.
#[derive(Clone, Copy, Debug)]
pub struct Face {
    /// The supported verbs, in alphabetical order.
    pub verbs: &'static [Verb],
    /// The kind of requests and responses, if it differs from the resource's.
    pub other: Option<Other>,
}

/// A kind that exists in a subresource only.
#[derive(Clone, Copy, Debug)]
pub struct Other {
    /// API group.
    pub group: &'static str,
    /// Version.
    pub version: &'static str,
    /// The fields; the kind has the type's name.
    pub descriptor: &'static TypeDescriptor,
}

/// The description of a subresource; `None` for the object itself.
#[must_use]
pub fn face(part: Subresource) -> Option<Face> {
    let (verbs, other) = match part.segment()? {
        "finalize" => (&[Verb::Update][..], None),
        "scale" => {
            (READ_AND_WRITE, Some(Other { group: "autoscaling", version: "v1", descriptor: &autoscaling::SCALE }))
        }
        "token" => {
            let descriptor = &authentication::TOKEN_REQUEST;
            (&[Verb::Create][..], Some(Other { group: "authentication.k8s.io", version: "v1", descriptor }))
        }
        _ => (READ_AND_WRITE, None),
    };
    Some(Face { verbs, other })
}

const READ_AND_WRITE: &[Verb] = &[Verb::Get, Verb::Patch, Verb::Update];
