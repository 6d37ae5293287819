//! The type of a fuzz target, and the list of all targets.

/// A decoder of untrusted bytes.
pub struct Target {
    /// The name of its folder in `corpus`, and the argument of `tests/fuzz/run`.
    pub name: &'static str,
    /// Decodes the bytes and returns whether they were accepted. Panics if a property is violated.
    pub run: fn(&[u8]) -> bool,
    /// Returns the seed inputs, some of which are valid.
    pub seeds: fn() -> Vec<Vec<u8>>,
}

/// Finds a target by name.
#[must_use]
pub fn named(name: &str) -> Option<&'static Target> {
    all().find(|target| target.name == name)
}

/// Returns all targets, by crate.
pub fn all() -> impl Iterator<Item = &'static Target> {
    let rooms = [
        crate::raft::TARGETS,
        crate::sync::TARGETS,
        crate::tree::TARGETS,
        crate::store::TARGETS,
        crate::handover::TARGETS,
        crate::schema::TARGETS,
        crate::custom::TARGETS,
        crate::api::TARGETS,
        crate::daemon::TARGETS,
    ];
    rooms.into_iter().flatten()
}
