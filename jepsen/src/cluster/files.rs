//! The files of a cluster. `hansed up --prepare-only` writes them, and this module rewrites their addresses to those of
//! the network namespaces.

use std::fs;
use std::net::{Ipv4Addr, SocketAddr, TcpListener, UdpSocket};
use std::path::PathBuf;
use std::process::{Command, Stdio};

use anyhow::{Context, Result, ensure};

use crate::cluster::{Plan, STRETCHED, Shape};
use crate::doctor::NetKind;
use crate::ground::{Ground, ip};

/// The addresses and directories of all daemons.
#[derive(Debug, Clone)]
pub struct Layout {
    /// The daemons, region by region.
    pub places: Vec<DaemonLocation>,
}

/// The address and directory of one daemon.
#[derive(Debug, Clone)]
pub struct DaemonLocation {
    /// `<region>-<n>`.
    pub name: String,
    /// The region.
    pub region: String,
    /// The site, which has the name of a region of the plan.
    pub site: String,
    /// Its host.
    pub address: Ipv4Addr,
    /// Port of the API.
    pub port: u16,
    /// Its directory.
    pub directory: PathBuf,
}

impl DaemonLocation {
    /// Host and port of its API.
    #[must_use]
    pub fn api(&self) -> SocketAddr {
        (self.address, self.port).into()
    }

    /// Host and port of its peer listener.
    #[must_use]
    pub fn peers(&self) -> SocketAddr {
        (self.address, self.port + 1).into()
    }

    /// The mount point of its disk.
    #[must_use]
    pub fn data(&self) -> PathBuf {
        self.directory.join("data")
    }

    /// Its configuration file.
    #[must_use]
    pub fn config(&self) -> PathBuf {
        self.directory.join("hansed.toml")
    }
}

impl Layout {
    /// Writes the files.
    ///
    /// # Errors
    /// `hansed up --prepare-only` fails, or its files are not understood.
    pub fn make(plan: &Plan) -> Result<Self> {
        let ports = ports(plan)?;
        let mut layout = Self::planned(plan);
        match plan.net {
            NetKind::Loopback => prepare(plan, ports)?,
            NetKind::Switch => layout.make_apart(plan, ports)?,
        }
        for place in &mut layout.places {
            place.port = api_port(place)?;
        }
        Ok(layout)
    }

    /// The daemons of a plan. Their ports are 0 until `hansed up` has chosen them.
    fn planned(plan: &Plan) -> Self {
        let place = |(number, region): (usize, &str), daemon: usize, site: &str| {
            let address = match plan.net {
                NetKind::Switch => Self::daemon_address(number, daemon),
                NetKind::Loopback => Ipv4Addr::LOCALHOST,
            };
            let name = format!("{region}-{}", daemon + 1);
            let directory = plan.directory.join(&name);
            DaemonLocation { name, region: region.to_owned(), site: site.to_owned(), address, port: 0, directory }
        };
        let mut places = Vec::new();
        for (number, region) in plan.regions.iter().enumerate() {
            places.extend((0..plan.daemons).map(|daemon| place((number, region.as_str()), daemon, region.as_str())));
        }
        match (plan.shape, plan.regions.as_slice()) {
            (Shape::Stretched, sites) => {
                for (daemon, site) in sites.iter().enumerate() {
                    places.push(place((sites.len(), STRETCHED), daemon, site.as_str()));
                }
            }
            (Shape::Standby, [region, site, ..]) => {
                places.push(place((0, region.as_str()), plan.daemons, site.as_str()));
            }
            (Shape::Standbys, [site, regions @ ..]) => {
                for (number, region) in regions.iter().enumerate() {
                    places.push(place((number + 1, region.as_str()), plan.daemons, site.as_str()));
                }
            }
            (Shape::Plain | Shape::Standby | Shape::Standbys, _) => {}
        }
        Self { places }
    }

    /// The address and directory for a daemon that joins a region later. `number` is the count of daemon numbers
    /// already used.
    ///
    /// # Errors
    /// There is no such region, or no place is left.
    pub fn another(plan: &Plan, region: &str, number: usize) -> Result<DaemonLocation> {
        ensure!(number < DAEMONS_MAX, "{DAEMONS_MAX} daemons have been there: no address is left");
        let place = plan.regions.iter().position(|other| other == region);
        let place = place.with_context(|| format!("no region {region}"))?;
        let (address, port) = match plan.net {
            NetKind::Switch => (Self::daemon_address(place, number), FIRST_PORT),
            NetKind::Loopback => (Ipv4Addr::LOCALHOST, free_ports(LATER_PORTS + u16::try_from(number * 10)?, 10)?),
        };
        let name = format!("{region}-{}", number + 1);
        let (region, site) = (region.to_owned(), region.to_owned());
        Ok(DaemonLocation { directory: plan.directory.join(&name), name, region, site, address, port })
    }

    /// Writes the files inside a namespace that has all addresses, so that they can be bound meanwhile.
    fn make_apart(&self, plan: &Plan, ports: u16) -> Result<()> {
        let ground = Ground::isolated("prepare")?;
        let (plan, mut places) = (plan.clone(), self.places.clone());
        ground.run(move || {
            for place in &places {
                ip(&["addr", "add", &format!("{}/32", place.address), "dev", "lo"])?;
            }
            prepare(&plan, ports)?;
            for place in &mut places {
                place.port = api_port(place)?;
            }
            for place in &places {
                let path = place.config();
                let mut text = fs::read_to_string(&path).with_context(|| path.display().to_string())?;
                for other in &places {
                    for port in [other.port, other.port + 1] {
                        let (from, to) = (format!("127.0.0.1:{port}\""), format!("{}:{port}\"", other.address));
                        text = text.replace(&from, &to);
                    }
                }
                ensure!(!text.contains("127.0.0.1:"), "{} names addresses that are not known", path.display());
                fs::write(&path, text)?;
                // These are for the old address; the next `prepare` issues new ones.
                for file in ["api.crt", "api.key"] {
                    fs::remove_file(place.directory.join(file)).with_context(|| format!("{}: {file}", place.name))?;
                }
            }
            prepare(&plan, ports)
        })
    }

    /// The IP address of a daemon.
    #[must_use]
    pub fn daemon_address(region: usize, daemon: usize) -> Ipv4Addr {
        let byte = |number: usize| u8::try_from(number + 1).unwrap_or(u8::MAX);
        Ipv4Addr::new(10, byte(region), byte(daemon), 1)
    }

    /// The IP address of a region's clients.
    #[must_use]
    pub fn client_address(region: usize) -> Ipv4Addr {
        Ipv4Addr::new(10, u8::try_from(region + 1).unwrap_or(u8::MAX), 200, 1)
    }
}

fn prepare(plan: &Plan, ports: u16) -> Result<()> {
    let shape = match (plan.shape, plan.regions.as_slice()) {
        (Shape::Stretched, _) => vec![format!("--stretched={STRETCHED}")],
        (Shape::Standby, [region, site, ..]) => vec![format!("--standby={region}={site}")],
        (Shape::Standbys, [site, regions @ ..]) => {
            regions.iter().map(|region| format!("--standby={region}={site}")).collect()
        }
        (Shape::Plain | Shape::Standby | Shape::Standbys, _) => Vec::new(),
    };
    let output = Command::new(plan.programs.first())
        .args(["up", "--prepare-only", "--regions", &plan.regions.join(",")])
        .args(["--daemons", &plan.daemons.to_string(), "--port-base", &ports.to_string()])
        .args(shape)
        .arg("--data-dir")
        .arg(&plan.directory)
        .stdin(Stdio::null())
        .output()
        .with_context(|| format!("{} cannot be run", plan.programs.first().display()))?;
    ensure!(output.status.success(), "hansed up --prepare-only: {}", String::from_utf8_lossy(&output.stderr).trim());
    Ok(())
}

/// Reads the port of a daemon's API from its configuration.
fn api_port(place: &DaemonLocation) -> Result<u16> {
    let path = place.config();
    let text =
        fs::read_to_string(&path).with_context(|| format!("`hansed up --prepare-only` made no {}", path.display()))?;
    let config: toml::Table = toml::from_str(&text)?;
    let listen = config.get("api").and_then(|api| api.get("listen")).and_then(toml::Value::as_str);
    let listen: SocketAddr = listen.with_context(|| format!("{} has no api.listen", path.display()))?.parse()?;
    Ok(listen.port())
}

/// Picks the base port. In namespaces all ports are free; on the host, free ones must be found.
fn ports(plan: &Plan) -> Result<u16> {
    if plan.net == NetKind::Switch {
        return Ok(FIRST_PORT);
    }
    free_ports(FOUNDERS_PORTS, u16::try_from(Layout::planned(plan).places.len() * 10)?)
}

/// Finds a range of `span` ports on this host in which every tenth port and its successor are free. Returns the first
/// port.
fn free_ports(first: u16, span: u16) -> Result<u16> {
    let offset = u16::try_from(std::process::id() % 89)? * 110;
    for attempt in 0..200_u16 {
        let base = first + (offset + attempt * 130) % PORTS;
        let free = (0..span).step_by(10).all(|step| {
            TcpListener::bind((Ipv4Addr::LOCALHOST, base + step)).is_ok()
                && UdpSocket::bind((Ipv4Addr::LOCALHOST, base + step + 1)).is_ok()
        });
        if free {
            return Ok(base);
        }
    }
    anyhow::bail!("no free ports from {first} on")
}

const FIRST_PORT: u16 = 6443;
/// Port ranges on the host, below the ephemeral ports. Founding daemons and later joiners have separate ranges, so that
/// a joiner does not take the ports of a daemon that is down.
const FOUNDERS_PORTS: u16 = 21_000;
const LATER_PORTS: u16 = 8_000;
/// Both ranges end below the ports of `tests/harness/ports.rs`.
const PORTS: u16 = 5_000;
/// The most daemon addresses in a region. They lie below the address of its clients.
const DAEMONS_MAX: usize = 190;
