//! A CRD's name is the group-resource of its instances. As in kcp, the core group is written `core` there.

/// The core group in a CRD's name. No CRD has a group of this name, which lacks a dot.
const CORE: &str = "core";

/// The name of the CRD that defines a resource. `None` for the group `core`, whose names belong to the core group.
#[must_use]
pub fn of(group: &str, plural: &str) -> Option<String> {
    (group != CORE).then(|| format!("{plural}.{}", if group.is_empty() { CORE } else { group }))
}

/// The group and the plural in a CRD's name.
#[must_use]
pub fn parts(name: &str) -> (&str, &str) {
    let (plural, group) = name.split_once('.').unwrap_or((name, ""));
    (if group == CORE { "" } else { group }, plural)
}

/// The group-resource under which the instances of the CRD with this name are stored.
#[must_use]
pub fn resource(name: &str) -> &str {
    match parts(name) {
        ("", plural) => plural,
        _ => name,
    }
}
