//! The finding about a daemon that is short of memory.

use crate::status::{DaemonStatus, Finding, Severity};

const REMEDY: &str = "find the largest workspaces with `hanse top`; delete there, or move one away with `hanse ws move`; \
                      or raise its limit and restart it: see docs/operate/memory.md";

/// `None` while the daemon's memory is ample.
pub(super) fn finding(about: &str, daemon: &DaemonStatus) -> Option<Finding> {
    let (severity, refused) = match daemon.memory_level.as_deref()? {
        "low" => (Severity::Warning, "tenants that have used their share of the rest are"),
        "exhausted" => (Severity::Error, "its region takes no new workspaces, and all growth is"),
        _ => return None,
    };
    let (used, limit) = (daemon.memory_used_bytes? >> 20, daemon.memory_limit_bytes? >> 20);
    let what = format!("it is short of memory ({used} of {limit} MiB used): {refused} refused with 507");
    Some(Finding { severity, about: about.to_owned(), what, remedy: REMEDY.to_owned() })
}

#[cfg(test)]
mod tests {
    use super::finding;
    use crate::status::{DaemonStatus, Severity};

    #[test]
    fn each_level_has_its_severity() {
        for (level, severity) in
            [("ample", None), ("low", Some(Severity::Warning)), ("exhausted", Some(Severity::Error))]
        {
            let daemon = DaemonStatus {
                memory_limit_bytes: Some(512 << 20),
                memory_used_bytes: Some(400 << 20),
                memory_level: Some(level.to_owned()),
                ..DaemonStatus::default()
            };
            let found = finding("daemon eu-1", &daemon);
            assert!(found.iter().all(|found| found.what.contains("400 of 512 MiB")));
            assert_eq!(found.map(|found| found.severity), severity);
        }
    }
}
