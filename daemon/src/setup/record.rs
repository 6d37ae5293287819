//! `up.toml`, and the names, ids and ports of the daemons that follow from it.
//!
//! The daemons of `--regions` come first, then those of `--stretched`, then the standbys. The two flags therefore move
//! no other daemon's port.

use std::collections::BTreeSet;
use std::fmt;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::path::Path;

use hanse_base::id::{DaemonId, RegionName};
use hanse_base::random::{Random, SystemRandom};
use hanse_store::roster::VOTERS_MAX;
use serde::{Deserialize, Serialize};

use crate::config::DAEMON_ID_MAX;
use crate::setup::prepare::{DEFAULT_PORT_BASE, Options, PrepareError, check_regions};

/// `up.toml`: the parameters that the directory was created with.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Record {
    pub(super) federation: String,
    pub(super) regions: Vec<RegionName>,
    daemons: usize,
    port_base: u16,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    address: Option<IpAddr>,
    ids: Vec<u64>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    stretched: Option<RegionName>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    standbys: Vec<Standby>,
}

/// A learner that `--standby REGION=SITE` asks for.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Standby {
    pub(super) region: RegionName,
    pub(super) site: String,
}

impl fmt::Display for Standby {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}={}", self.region, self.site)
    }
}

/// A daemon's place in the federation, before it has an id and ports.
struct Place<'a> {
    region: &'a RegionName,
    /// `None` at the site with the region's name.
    site: Option<&'a str>,
    is_learner: bool,
}

/// One daemon as the record lays it out.
pub(super) struct Plan {
    pub(super) name: String,
    pub(super) region: RegionName,
    pub(super) daemon: DaemonId,
    pub(super) api: SocketAddr,
    pub(super) peers: SocketAddr,
    /// The API's address at the region's first daemon.
    pub(super) shared: SocketAddr,
    /// The site of a daemon that `--stretched` or `--standby` has added.
    pub(super) site: Option<String>,
    pub(super) is_learner: bool,
}

impl Record {
    pub(super) fn new(options: &Options) -> Result<Self, PrepareError> {
        let regions =
            options.regions.clone().unwrap_or_else(|| DEFAULT_REGIONS.iter().map(|name| region(name)).collect());
        let daemons = options.daemons.unwrap_or(1);
        let port_base = options.port_base.unwrap_or(DEFAULT_PORT_BASE);
        let mut record = Self {
            federation: SystemRandom.text(b"abcdefghijklmnopqrstuvwxyz0123456789", 8),
            regions,
            daemons,
            port_base,
            address: options.address,
            ids: Vec::new(),
            stretched: options.stretched.clone(),
            standbys: options.standbys.clone(),
        };
        record.check_added().map_err(PrepareError::Sites)?;
        let count = record.places().len();
        let most = usize::from(u16::MAX) - (PORTS_EACH * (count - 1) + 1);
        if usize::from(port_base) > most {
            return Err(PrepareError::PortBase { port_base, daemons: count, most });
        }
        let mut ids = BTreeSet::new();
        while ids.len() < count {
            ids.insert(1 + SystemRandom.number() % DAEMON_ID_MAX);
        }
        record.ids = ids.into_iter().collect();
        Ok(record)
    }

    /// Checks the invariants that [`Record::plans`] relies on.
    pub(super) fn check(&self) -> Result<(), String> {
        let count = self.regions.len().saturating_mul(self.daemons);
        if count == 0 || count > MEMBERS_OF_UP_MAX {
            return Err("regions times daemons is out of range".to_owned());
        }
        self.check_added()?;
        let count = self.places().len();
        if self.ids.len() != count {
            return Err("there is not one id for each daemon".to_owned());
        }
        if usize::from(self.port_base) + PORTS_EACH * (count - 1) + 1 > usize::from(u16::MAX) {
            return Err("port_base is too large".to_owned());
        }
        Ok(())
    }

    /// Checks `--stretched` and `--standby` against the regions.
    fn check_added(&self) -> Result<(), String> {
        if let Some(name) = &self.stretched {
            check_regions(std::slice::from_ref(name)).map_err(|why| format!("--stretched {name}: {why}"))?;
            if self.regions.contains(name) {
                return Err(format!(
                    "--stretched {name}: it adds a region, and {name} is one already: take another name"
                ));
            }
            if self.regions.len() > VOTERS_MAX {
                return Err(format!(
                    "--stretched {name}: a region has at most {VOTERS_MAX} voters, one at each site: give at most {VOTERS_MAX} --regions"
                ));
            }
        }
        if self.standbys.len() > STANDBYS_MAX {
            return Err(format!("give --standby at most {STANDBYS_MAX} times"));
        }
        for standby in &self.standbys {
            if !self.regions.contains(&standby.region) {
                return Err(format!(
                    "--standby {standby}: name one of the regions {} before the =",
                    join(&self.regions)
                ));
            }
            if standby.site == standby.region.as_str() {
                return Err(format!("--standby {standby}: it would be lost with its region: name another site"));
            }
        }
        // Regions and added daemons each have a context of their name in the kubeconfig.
        let places = self.places();
        let mut added =
            (self.regions.len() * self.daemons..places.len()).map(|position| daemon_name(&places, position));
        match added.find(|added| places.iter().any(|place| place.region.as_str() == added.as_str())) {
            Some(name) => Err(format!("{name} would be the name of a region and of a daemon: rename that region")),
            None => Ok(()),
        }
    }

    pub(super) fn compare(&self, directory: &Path, options: &Options) -> Result<(), PrepareError> {
        let differs = |flag: &'static str, recorded: String, wished: String| {
            Err(PrepareError::Differs { directory: directory.to_owned(), flag, recorded, wished })
        };
        if let Some(regions) = options.regions.as_ref().filter(|regions| **regions != self.regions) {
            return differs("--regions", join(&self.regions), join(regions));
        }
        if let Some(daemons) = options.daemons.filter(|daemons| *daemons != self.daemons) {
            return differs("--daemons", self.daemons.to_string(), daemons.to_string());
        }
        if let Some(port_base) = options.port_base.filter(|port_base| *port_base != self.port_base) {
            return differs("--port-base", self.port_base.to_string(), port_base.to_string());
        }
        if let Some(address) = options.address.filter(|address| *address != self.address()) {
            return differs("--address", self.address().to_string(), address.to_string());
        }
        let without = |flag: &'static str| Err(PrepareError::Without { directory: directory.to_owned(), flag });
        match (&self.stretched, &options.stretched) {
            (None, Some(_)) => return without("--stretched"),
            (Some(recorded), Some(wished)) if recorded != wished => {
                return differs("--stretched", recorded.to_string(), wished.to_string());
            }
            _ => {}
        }
        if !options.standbys.is_empty() && options.standbys != self.standbys {
            if self.standbys.is_empty() {
                return without("--standby");
            }
            return differs("--standby", join(&self.standbys), join(&options.standbys));
        }
        Ok(())
    }

    pub(super) fn address(&self) -> IpAddr {
        self.address.unwrap_or(IpAddr::V4(Ipv4Addr::LOCALHOST))
    }

    /// All daemons, in the order of their ports.
    pub(super) fn plans(&self) -> Vec<Plan> {
        let places = self.places();
        let port = |position: usize, offset: usize| {
            let port = usize::from(self.port_base) + PORTS_EACH * position + offset;
            SocketAddr::from((self.address(), u16::try_from(port).expect("the record was checked for it")))
        };
        places
            .iter()
            .zip(&self.ids)
            .enumerate()
            .map(|(position, (place, id))| Plan {
                name: daemon_name(&places, position),
                region: place.region.clone(),
                daemon: DaemonId(*id),
                api: port(position, 0),
                peers: port(position, 1),
                shared: port(places.iter().take_while(|other| other.region != place.region).count(), 0),
                site: place.site.map(str::to_owned),
                is_learner: place.is_learner,
            })
            .collect()
    }

    fn places(&self) -> Vec<Place<'_>> {
        let mut places = Vec::new();
        for region in &self.regions {
            places.extend((0..self.daemons).map(|_| Place { region, site: None, is_learner: false }));
        }
        if let Some(region) = &self.stretched {
            places.extend(self.regions.iter().map(|site| Place {
                region,
                site: Some(site.as_str()),
                is_learner: false,
            }));
        }
        for Standby { region, site } in &self.standbys {
            places.push(Place { region, site: Some(site.as_str()), is_learner: true });
        }
        places
    }
}

/// `<region>-<n>` for the nth daemon of a region.
fn daemon_name(places: &[Place<'_>], position: usize) -> String {
    let region = places[position].region;
    format!("{region}-{}", places[..=position].iter().filter(|place| place.region == region).count())
}

fn region(name: &str) -> RegionName {
    RegionName::new(name).expect("the default names follow the grammar")
}

fn join(values: &[impl fmt::Display]) -> String {
    values.iter().map(ToString::to_string).collect::<Vec<_>>().join(",")
}

const DEFAULT_REGIONS: [&str; 3] = ["eu", "us", "ap"];
/// The distance between the ports of consecutive daemons.
const PORTS_EACH: usize = 10;
/// The most daemons of `--regions`.
const MEMBERS_OF_UP_MAX: usize = 80;
const STANDBYS_MAX: usize = 16;

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::{Record, STANDBYS_MAX, Standby, region};
    use crate::setup::prepare::Options;

    fn options(regions: &str, stretched: Option<&str>, standbys: &[(&str, &str)]) -> Options {
        let standby = |(name, site): &(&str, &str)| Standby { region: region(name), site: (*site).to_owned() };
        Options {
            regions: Some(regions.split(',').map(region).collect()),
            daemons: None,
            port_base: None,
            address: None,
            stretched: stretched.map(region),
            standbys: standbys.iter().map(standby).collect(),
            starts: false,
        }
    }

    #[test]
    fn added_daemons_follow_the_others_and_are_recorded() {
        let record = Record::new(&options("eu,us", Some("world"), &[("us", "eu"), ("us", "ap")])).unwrap();
        let read: Record = toml::from_str(&toml::to_string(&record).unwrap()).unwrap();
        assert_eq!((read.check(), &read), (Ok(()), &record));
        let mut lines = Vec::new();
        for plan in read.plans() {
            let (site, api, shared) = (plan.site.unwrap_or_default(), plan.api.port(), plan.shared.port());
            lines.push(format!("{} {api} {shared} {site} {}", plan.name, plan.is_learner));
        }
        let expected = [
            "eu-1 6443 6443  false",
            "us-1 6453 6453  false",
            "world-1 6463 6463 eu false",
            "world-2 6473 6463 us false",
            "us-2 6483 6453 eu true",
            "us-3 6493 6453 ap true",
        ];
        assert_eq!(lines, expected);
    }

    #[test]
    fn a_plain_record_has_no_key_that_older_programs_refuse() {
        let text = toml::to_string(&Record::new(&options("eu", None, &[])).unwrap()).unwrap();
        assert!(!text.contains("stretched") && !text.contains("standbys"), "{text}");
    }

    #[test]
    fn sites_that_cannot_be_are_refused() {
        for (options, words) in [
            (options("eu,us", Some("us"), &[]), "us is one already"),
            (options("eu,us", Some("root"), &[]), "cannot be called root"),
            (options("a,b,c,d,e,f", Some("world"), &[]), "give at most 5 --regions"),
            (options("eu,us", Some("world"), &[("world", "ap")]), "name one of the regions eu,us"),
            (options("eu,us", None, &[("eu", "eu")]), "name another site"),
            (options("eu,eu-2", None, &[("eu", "us")]), "eu-2 would be the name of a region and of a daemon"),
            (options("eu", None, &[("eu", "us"); STANDBYS_MAX + 1]), "at most 16 times"),
        ] {
            let refusal = Record::new(&options).unwrap_err().to_string();
            assert!(refusal.contains(words), "{refusal}");
        }
    }

    #[test]
    fn flags_may_be_left_out_later_but_not_changed() {
        let (plain, added) = (options("eu", None, &[]), options("eu", Some("world"), &[("eu", "us")]));
        for (made, wished, words) in [
            (&added, &plain, None),
            (&added, &added, None),
            (&plain, &added, Some("was made without --stretched")),
            (&plain, &options("eu", None, &[("eu", "us")]), Some("was made without --standby")),
            (&added, &options("eu", Some("all"), &[]), Some("--stretched world, not all")),
            (&added, &options("eu", None, &[("eu", "ap")]), Some("--standby eu=us, not eu=ap")),
        ] {
            let refusal = Record::new(made).unwrap().compare(Path::new("d"), wished).err().map(|why| why.to_string());
            assert_eq!(refusal.is_some(), words.is_some(), "{refusal:?}");
            assert!(refusal.unwrap_or_default().contains(words.unwrap_or_default()), "{words:?}");
        }
    }
}
