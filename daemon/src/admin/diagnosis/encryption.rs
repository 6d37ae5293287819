//! The finding about a daemon that stores in plain text what its region encrypts elsewhere.

use crate::status::{Finding, RegionStatus, Severity};

const REMEDY: &str = "set `encryption_keys` in its `[disk]`, and restart it: see docs/operate/encryption.md";

/// One finding for each daemon without encryption, if another daemon of the region has it.
pub(super) fn findings(region: &RegionStatus) -> impl Iterator<Item = Finding> {
    let encrypting = region.daemons.iter().find(|daemon| daemon.encrypts == Some(true));
    let plain = region.daemons.iter().filter(|daemon| daemon.encrypts == Some(false));
    plain.filter_map(move |daemon| {
        let what = format!(
            "it does not encrypt its data at rest, and {} does: its disk has all Secrets of region {} in plain text",
            encrypting?.name, region.region
        );
        let about = format!("daemon {}", daemon.name);
        Some(Finding { severity: Severity::Warning, about, what, remedy: REMEDY.to_owned() })
    })
}

#[cfg(test)]
mod tests {
    use super::findings;
    use crate::status::{DaemonStatus, RegionStatus};

    #[test]
    fn only_a_daemon_that_is_known_to_differ_is_named() {
        let named = |settings: &[Option<bool>]| {
            let daemon = |(number, encrypts): (u8, &Option<bool>)| DaemonStatus {
                name: format!("eu-{number}"),
                encrypts: *encrypts,
                ..DaemonStatus::default()
            };
            let region = RegionStatus { daemons: (1..).zip(settings).map(daemon).collect(), ..RegionStatus::default() };
            findings(&region).map(|finding| finding.about).collect::<Vec<_>>()
        };
        assert_eq!(named(&[Some(true), Some(false), None]), ["daemon eu-2"]);
        assert!(named(&[Some(false), Some(false)]).is_empty());
        assert!(named(&[Some(true), Some(true)]).is_empty());
    }
}
