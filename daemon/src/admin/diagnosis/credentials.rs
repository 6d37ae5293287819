//! The findings about daemons that disagree about who may log in, and about issuers that they cannot reach.

use std::collections::{BTreeMap, BTreeSet};

use crate::status::{DaemonStatus, Finding, RegionStatus, Severity};

const DIFFERS: &str = "give every daemon of every region the same tokens, authentication_config, token_webhook and \
                       users_outlast_copy; or use `hanse user add` and `hanse issuer add`, which need no files";
const UNREACHED: &str =
    "look at the issuer, and at its URL and authority; a daemon uses the keys that it has until it restarts";
/// The most names in one list of a finding.
const NAMED_MAX: usize = 4;

/// One finding for each way in which the daemons are divided, and one for each error of an issuer.
pub(super) fn findings(regions: &[RegionStatus]) -> Vec<Finding> {
    let daemons = || regions.iter().flat_map(|region| &region.daemons);
    let mut unreached = BTreeMap::<_, Vec<&str>>::new();
    for daemon in daemons() {
        daemon.issuer_errors.iter().for_each(|error| unreached.entry(error).or_default().push(&daemon.name));
    }
    let unreached = unreached.into_iter().map(|((url, why), names)| {
        warning(format!("issuer {url}"), format!("{} cannot fetch its keys: {why}", listed(&names)), UNREACHED)
    });
    disagreements(&daemons().collect::<Vec<_>>()).chain(unreached).collect()
}

/// An older daemon tells nothing, and is left out.
fn disagreements(daemons: &[&DaemonStatus]) -> impl Iterator<Item = Finding> + use<> {
    let told: Vec<_> =
        daemons.iter().filter_map(|daemon| Some((&*daemon.name, daemon.credentials.as_ref()?))).collect();
    let mut divisions = BTreeMap::<String, Vec<String>>::new();
    for subject in told.iter().flat_map(|(_, all)| all.keys()).collect::<BTreeSet<_>>() {
        let mut camps = BTreeMap::<Option<&String>, Vec<&str>>::new();
        told.iter().for_each(|(name, all)| camps.entry(all.get(subject)).or_default().push(name));
        if camps.len() < 2 {
            continue;
        }
        let lacking = camps.remove(&None).map(|names| format!("missing on {}", listed(&names)));
        let mut having: Vec<String> = camps.values().map(|names| listed(names)).collect();
        having.sort();
        let having = match having.as_slice() {
            [only] => format!("set on {only}"),
            all => format!("set in one way on {}", all.join(", and in another on ")),
        };
        let division = [having].into_iter().chain(lacking).collect::<Vec<_>>().join("; ");
        divisions.entry(division).or_default().push(subject.clone());
    }
    divisions.into_iter().map(|(division, subjects)| {
        let what = format!("the daemons disagree about {}: {division}", listed(&subjects));
        warning("credential files".to_owned(), what, DIFFERS)
    })
}

fn warning(about: String, what: String, remedy: &str) -> Finding {
    Finding { severity: Severity::Warning, about, what, remedy: remedy.to_owned() }
}

fn listed(names: &[impl AsRef<str>]) -> String {
    let first = names.iter().take(NAMED_MAX).map(AsRef::as_ref).collect::<Vec<_>>().join(", ");
    if names.len() > NAMED_MAX { format!("{first} and {} more", names.len() - NAMED_MAX) } else { first }
}

#[cfg(test)]
mod tests {
    use super::findings;
    use crate::status::{DaemonStatus, RegionStatus};

    fn daemon(name: &str, credentials: &[(&str, &str)]) -> DaemonStatus {
        let credentials = credentials.iter().map(|(what, digest)| ((*what).to_owned(), (*digest).to_owned()));
        DaemonStatus { name: name.to_owned(), credentials: Some(credentials.collect()), ..DaemonStatus::default() }
    }

    fn found(daemons: Vec<DaemonStatus>) -> Vec<String> {
        let regions = [RegionStatus { daemons, ..RegionStatus::default() }];
        findings(&regions).into_iter().map(|finding| finding.what).collect()
    }

    #[test]
    fn each_division_is_one_finding() {
        let older = DaemonStatus { name: "ap-1".to_owned(), ..DaemonStatus::default() };
        let all = [("admin", "0"), ("alice", "1"), ("bob", "2"), ("sso", "3")];
        assert!(found(vec![daemon("eu-1", &all), daemon("eu-2", &all), older]).is_empty());
        assert_eq!(
            found(vec![daemon("eu-1", &all), daemon("eu-2", &all), daemon("us-1", &[("admin", "0"), ("sso", "4")])]),
            [
                "the daemons disagree about sso: set in one way on eu-1, eu-2, and in another on us-1",
                "the daemons disagree about alice, bob: set on eu-1, eu-2; missing on us-1",
            ]
        );
    }

    #[test]
    fn an_issuer_is_named_once_for_all_daemons_with_the_same_error() {
        let failing = |number: u8| DaemonStatus {
            issuer_errors: [("https://login".to_owned(), "refused".to_owned())].into(),
            ..daemon(&format!("eu-{number}"), &[])
        };
        assert_eq!(
            found((1..=6).map(failing).collect()),
            ["eu-1, eu-2, eu-3, eu-4 and 2 more cannot fetch its keys: refused"]
        );
    }
}
