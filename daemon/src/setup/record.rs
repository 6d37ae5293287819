//! `up.toml`, and the names, ids and ports of the daemons that follow from it.

use std::collections::BTreeSet;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::path::Path;

use hanse_base::id::{DaemonId, RegionName};
use hanse_base::random::{Random, SystemRandom};
use serde::{Deserialize, Serialize};

use crate::config::DAEMON_ID_MAX;
use crate::setup::prepare::{DEFAULT_PORT_BASE, Options, PrepareError};

/// `up.toml`: the parameters that the directory was created with.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Record {
    pub(super) federation: String,
    pub(super) regions: Vec<RegionName>,
    pub(super) daemons: usize,
    port_base: u16,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    address: Option<IpAddr>,
    ids: Vec<u64>,
}

/// One daemon as the record lays it out.
pub(super) struct Plan {
    pub(super) name: String,
    pub(super) region: RegionName,
    pub(super) daemon: DaemonId,
    pub(super) api: SocketAddr,
    pub(super) peers: SocketAddr,
    /// The region's address.
    pub(super) shared: SocketAddr,
}

impl Record {
    pub(super) fn new(options: &Options) -> Result<Self, PrepareError> {
        let regions =
            options.regions.clone().unwrap_or_else(|| DEFAULT_REGIONS.iter().map(|name| region(name)).collect());
        let daemons = options.daemons.unwrap_or(1);
        let port_base = options.port_base.unwrap_or(DEFAULT_PORT_BASE);
        let count = regions.len() * daemons;
        let most = usize::from(u16::MAX) - (PORTS_EACH * (count - 1) + 1);
        if usize::from(port_base) > most {
            return Err(PrepareError::PortBase { port_base, daemons: count, most });
        }
        let mut ids = BTreeSet::new();
        while ids.len() < count {
            ids.insert(1 + SystemRandom.number() % DAEMON_ID_MAX);
        }
        let federation = SystemRandom.text(b"abcdefghijklmnopqrstuvwxyz0123456789", 8);
        Ok(Self { federation, regions, daemons, port_base, address: options.address, ids: ids.into_iter().collect() })
    }

    /// Checks the invariants that [`Record::plans`] relies on.
    pub(super) fn check(&self) -> Result<(), &'static str> {
        let count = self.regions.len().saturating_mul(self.daemons);
        if count == 0 || count > MEMBERS_OF_UP_MAX {
            return Err("regions times daemons is out of range");
        }
        if self.ids.len() != count {
            return Err("there is not one id for each daemon");
        }
        if usize::from(self.port_base) + PORTS_EACH * (count - 1) + 1 > usize::from(u16::MAX) {
            return Err("port_base is too large");
        }
        Ok(())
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
        Ok(())
    }

    pub(super) fn address(&self) -> IpAddr {
        self.address.unwrap_or(IpAddr::V4(Ipv4Addr::LOCALHOST))
    }

    pub(super) fn plans(&self) -> Vec<Plan> {
        let places = self.regions.iter().flat_map(|region| (0..self.daemons).map(move |number| (region, number)));
        let port = |position: usize, offset: usize| {
            let port = usize::from(self.port_base) + PORTS_EACH * position + offset;
            SocketAddr::from((self.address(), u16::try_from(port).expect("the record was checked for it")))
        };
        places
            .zip(&self.ids)
            .enumerate()
            .map(|(position, ((region, number), id))| Plan {
                name: format!("{region}-{}", number + 1),
                region: region.clone(),
                daemon: DaemonId(*id),
                api: port(position, 0),
                peers: port(position, 1),
                shared: port(position - number, 0),
            })
            .collect()
    }
}

fn region(name: &str) -> RegionName {
    RegionName::new(name).expect("the default names follow the grammar")
}

fn join(regions: &[RegionName]) -> String {
    regions.iter().map(RegionName::as_str).collect::<Vec<_>>().join(",")
}

const DEFAULT_REGIONS: [&str; 3] = ["eu", "us", "ap"];
/// The distance between the ports of consecutive daemons.
const PORTS_EACH: usize = 10;
const MEMBERS_OF_UP_MAX: usize = 80;
