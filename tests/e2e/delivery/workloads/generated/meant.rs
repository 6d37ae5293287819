//! The differences that are meant between a workspace and its cluster.

/// Fields that are neither set nor compared, by the ends of their paths, each with the reason.
pub(super) const FIELDS: [(&str, &str); 8] = [
    ("clusterIP", "the cluster gives each Service its own"),
    ("clusterIPs", "the same"),
    ("nodePort", "the same"),
    ("healthCheckNodePort", "the same"),
    ("controller-uid", "a Job's selector and its pods' labels have its uid"),
    ("batch.kubernetes.io/controller-uid", "the same"),
    ("spec.ttlSecondsAfterFinished", "the agent deletes the Job, which would otherwise run again"),
    ("spec.externalIPs", "the consent refuses it: see the manual's \"A shared cluster\""),
];

/// Words of the refusals that only a workspace gets. The manual's "A shared cluster" has the reasons.
pub(super) const REFUSALS: [&str; 2] = ["would bypass the scheduler", "may not choose a volume"];

/// Words of the refusals that only a cluster gives. A workspace takes a manifest that lacks what the cluster has assigned:
/// its user may not have seen that yet.
pub(super) const LENIENCIES: [&str; 1] = ["spec.selector: Required value"];

pub(super) fn is_ignored(path: &str) -> bool {
    FIELDS.iter().any(|(end, _)| path.strip_suffix(end).is_some_and(|start| start.is_empty() || start.ends_with('.')))
}
