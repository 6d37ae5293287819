//! Reset fields: the fields that a write to a resource or subresource cannot change, and so does not own.
//!
//! Source: `GetResetFields` of upstream's strategies.

use super::set::Set;
use crate::kind::{Kind, Subresource};

/// Returns the fields for [`super::Writer::ignored`]: those that a write to `part` preserves, except for a few kinds
/// where upstream differs.
#[must_use]
pub fn ignored(kind: &Kind, part: Subresource) -> Set {
    let exception =
        EXCEPTIONS.iter().find(|(group, name, of, _)| (*group, *name, *of) == (&kind.group, &kind.kind, part));
    if let Some((_, _, _, paths)) = exception {
        return Set::of_names(paths);
    }
    let kept = kind.keeps.iter().filter(|(of, _)| *of == part).flat_map(|(_, names)| names.iter());
    let paths: Vec<[&str; 1]> = kept.map(|name| [*name]).collect();
    let paths: Vec<&[&str]> = paths.iter().map(<[&str; 1]>::as_slice).collect();
    Set::of_names(&paths)
}

/// Group, kind, subresource, and the paths that a write to it does not own.
type Exception = (&'static str, &'static str, Subresource, &'static [&'static [&'static str]]);

const EXCEPTIONS: &[Exception] = &[
    ("", "Namespace", Subresource::Object, &[&["status"]]),
    ("certificates.k8s.io", "CertificateSigningRequest", Subresource::Status, &[&["spec"], &["status", "conditions"]]),
    (
        "certificates.k8s.io",
        "CertificateSigningRequest",
        Subresource::Approval,
        &[&["spec"], &["status", "certificate"]],
    ),
];
