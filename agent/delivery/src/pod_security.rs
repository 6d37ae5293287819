//! The levels of Kubernetes' Pod Security admission.

/// The label of a namespace with the level that its pods must meet.
pub const ENFORCE: &str = "pod-security.kubernetes.io/enforce";
/// The label with the level below which a workload gets a warning. Only its pods are refused.
pub const WARN: &str = "pod-security.kubernetes.io/warn";
/// The levels, the loosest first.
pub const LEVELS: [&str; 3] = ["privileged", "baseline", "restricted"];

/// Whether a level is stricter than another. A text that is no level is the loosest.
#[must_use]
pub fn is_stricter(level: &str, than: &str) -> bool {
    let rank = |level: &str| LEVELS.iter().position(|known| *known == level);
    rank(level) > rank(than)
}
