//! What `hansed up` knows and tells about a federation whose regions have daemons at other sites.

use std::collections::BTreeMap;

use hanse_store::sites::Survival;
use hanse_usage::quoted;

use crate::config::Config;
use crate::replica::lineage;

/// Whether any daemon stands at another site than the one with its region's name.
pub(super) fn are_in_use(daemons: &[Config]) -> bool {
    daemons.iter().any(|config| config.site != config.region.as_str())
}

/// The daemon at which the region of `config` has begun a later lineage, as after a takeover. The daemon of `config` may
/// then never be ready again.
///
/// The lineages decide, and not the daemon's own answer: one that was down during the takeover has not heard of it yet.
pub(super) fn successor<'a>(config: &Config, daemons: &'a [Config]) -> Option<&'a Config> {
    let own = lineage::read(config).ok()?;
    // The names of a region's lineages sort in the order of their beginnings.
    let is_later = |other: &&Config| lineage::read(other).is_ok_and(|lineage| lineage > own);
    daemons.iter().filter(|other| other.region == config.region).find(is_later)
}

/// A warning about a stretched region that has too few sites.
pub(super) fn warning(daemons: &[Config]) -> Option<String> {
    let is_voter = |config: &&Config| !config.learners.contains(&config.daemon);
    let region = &daemons.iter().filter(is_voter).find(|config| config.site != config.region.as_str())?.region;
    let voters = daemons.iter().filter(is_voter).filter(|config| config.region == *region);
    let sites: Vec<&str> = voters.map(|config| config.site.as_str()).collect();
    (Survival::of(&sites, &[]) != Survival::Region)
        .then(|| format!("region {region} will not survive the loss of a site: for that, give three --regions or more"))
}

/// For each site, the command that kills all of its daemons.
pub(super) fn kill_commands(daemons: &[Config]) -> String {
    let mut sites: BTreeMap<&str, Vec<String>> = BTreeMap::new();
    for config in daemons {
        sites.entry(config.site.as_str()).or_default().push(quoted(&config.pid_file));
    }
    sites.iter().map(|(site, files)| format!("  kill -9 $(cat {})    # site {site}\n", files.join(" "))).collect()
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::path::Path;

    use hanse_base::id::RegionName;

    use super::{are_in_use, kill_commands, successor, warning};
    use crate::config::{Config, group_of};
    use crate::replica::lineage;
    use crate::setup::prepare::{Options, prepare};
    use crate::setup::record::Standby;

    fn daemons(directory: &Path, regions: &[&str], is_added: bool) -> Vec<Config> {
        let region = |name: &str| RegionName::new(name).unwrap();
        let options = Options {
            regions: Some(regions.iter().copied().map(region).collect()),
            daemons: None,
            port_base: None,
            address: None,
            stretched: is_added.then(|| region("world")),
            standbys: is_added.then(|| Standby { region: region("eu"), site: "us".to_owned() }).into_iter().collect(),
            starts: false,
        };
        prepare(directory, &options).unwrap().daemons
    }

    #[test]
    fn a_stretched_region_with_fewer_than_three_sites_gets_a_warning() {
        for (regions, is_added, warns) in
            [(&["eu", "us"][..], false, false), (&["eu", "us"], true, true), (&["eu", "us", "ap"], true, false)]
        {
            let directory = tempfile::tempdir().unwrap();
            let daemons = daemons(directory.path(), regions, is_added);
            assert_eq!((are_in_use(&daemons), warning(&daemons).is_some()), (is_added, warns), "{regions:?}");
        }
    }

    #[test]
    fn a_site_is_killed_with_the_daemons_of_all_regions_there() {
        let directory = tempfile::tempdir().unwrap();
        let commands = kill_commands(&daemons(directory.path(), &["eu", "us"], true));
        let commands = commands.replace(directory.path().canonicalize().unwrap().to_str().unwrap(), "");
        let expected = "  kill -9 $(cat /eu-1/hansed.pid /world-1/hansed.pid)    # site eu
  kill -9 $(cat /us-1/hansed.pid /world-2/hansed.pid /eu-2/hansed.pid)    # site us
";
        assert_eq!(commands.replace('\'', ""), expected);
    }

    #[test]
    fn only_the_daemons_that_a_later_lineage_has_left_behind_have_a_successor() {
        let directory = tempfile::tempdir().unwrap();
        let daemons = daemons(directory.path(), &["eu", "us"], true);
        let behind = || daemons.iter().map(|config| successor(config, &daemons).is_some()).collect::<Vec<_>>();
        assert_eq!(behind(), [false; 5]);
        let mut before = group_of(&daemons[0].region);
        for (heir, expected) in [(4, [true, false, false, false, false]), (0, [false, false, false, false, true])] {
            let heir = &daemons[heir];
            before = lineage::begin(&heir.region, &before, 1_900_000_000_000, 7);
            fs::create_dir(&heir.data).unwrap();
            lineage::write(&heir.data, &before).unwrap();
            assert_eq!(behind(), expected);
        }
    }
}
