//! The name, addresses and directories of a new daemon, for `hansed init` and `hansed join`.

use std::fs;
use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, TcpListener, UdpSocket};
use std::os::unix::fs::{DirBuilderExt, MetadataExt, PermissionsExt, chown};
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, Result, anyhow, ensure};
use clap::Args;
use hanse_base::id::is_segment;
use hanse_usage::{INSTALLED, STATE_DIRECTORY, quoted};
use rustls_pki_types::ServerName;

use crate::config::address::Address;
use crate::keys::api_certificate::host_of;
use crate::process::owner;
use crate::replica::lineage;
use crate::setup::prepare::{CONFIG_FILE, DEFAULT_PORT_BASE};

/// The directory beside the first daemon's configuration for files that belong to the administrator, not to the daemon.
pub(super) const ADMIN: &str = "admin";
/// The address that Debian's `/etc/hosts` assigns to the machine's own name.
const OWN_NAME: Ipv4Addr = Ipv4Addr::new(127, 0, 1, 1);

#[derive(Debug, Clone, Args)]
pub(super) struct MachineArgs {
    /// Where clients and other daemons reach this machine: a name or an IP address. It uses TCP port 6443 and the next one for UDP
    #[arg(long, value_name = "HOST[:PORT]", value_parser = parse_host, required_unless_present = "api_listen")]
    address: Option<Address>,
    /// The name that leads to all daemons of the region [default: the address of its first daemon]
    #[arg(long, value_name = "HOST[:PORT]", alias = "api-url", value_parser = parse_url)]
    region_address: Option<String>,
    /// The daemon's name [default: the first part of --address, followed by --instance]
    #[arg(long)]
    name: Option<String>,
    /// Where this machine stands: a place that can be lost as a whole, such as a data centre [default: the region's name]
    #[arg(long, value_name = "NAME", value_parser = parse_name)]
    site: Option<String>,
    /// Set up a further daemon on this machine: hansed@NAME.service, with /etc/hanse-NAME and /var/lib/hanse-NAME. Give it another port with --address
    #[arg(long, value_name = "NAME", value_parser = parse_name, conflicts_with = "data_dir")]
    instance: Option<String>,
    /// Keep everything in this directory, and start nothing [default: /etc/hanse and /var/lib/hanse]
    #[arg(long, value_name = "DIR")]
    data_dir: Option<PathBuf>,
    /// Do not enable and start hansed.service
    #[arg(long)]
    no_start: bool,
    /// Where the API listens
    #[arg(long, value_name = "HOST:PORT", help_heading = "Other ports")]
    api_listen: Option<Address>,
    /// Where it listens for other daemons (UDP)
    #[arg(long, value_name = "HOST:PORT", help_heading = "Other ports")]
    peers_listen: Option<Address>,
    /// Where others reach that port
    #[arg(long, value_name = "HOST:PORT", help_heading = "Other ports")]
    advertise_peers: Option<Address>,
}

pub(super) struct Machine {
    pub(super) name: String,
    /// The site, if given.
    pub(super) site: Option<String>,
    /// The daemon's own URL; `url` is its region's, if given.
    pub(super) api: String,
    pub(super) url: Option<String>,
    pub(super) peers: Address,
    pub(super) api_listen: SocketAddr,
    pub(super) peers_listen: SocketAddr,
    /// The configuration file. The keys are in the same directory.
    pub(super) config: PathBuf,
    /// The directory for the files that the daemon writes.
    pub(super) state: PathBuf,
    /// The instance of `hansed@.service`, for a further daemon of the machine.
    instance: Option<String>,
    starts: bool,
}

impl MachineArgs {
    /// Fills in the defaults. `unnamed` names a daemon that has an IP address only.
    pub(super) fn machine(self, unnamed: impl FnOnce(IpAddr) -> String) -> Result<Machine> {
        let api = self.address.clone().or_else(|| self.api_listen.clone()).context("give --address")?;
        let (host, _) = api.text.rsplit_once(':').unwrap_or_default();
        let port = self.peers_listen.as_ref().map(|own| own.socket.port()).or(api.socket.port().checked_add(1));
        let port = port.context("the next port is for other daemons: give a lower one")?;
        let peers = self.advertise_peers.or_else(|| self.peers_listen.clone().filter(|_| self.address.is_none()));
        let peers =
            peers.unwrap_or_else(|| Address { text: format!("{host}:{port}"), socket: (api.socket.ip(), port).into() });
        let (text, socket) = (&peers.text, peers.socket);
        ensure!(
            !socket.ip().is_unspecified() && socket.port() != 0,
            "others cannot reach {text}: say where they do with --address HOST or --advertise-peers HOST:PORT"
        );
        let is_name = |address: &Address| address.text.parse::<SocketAddr>().is_err();
        ensure!(
            !is_name(&peers) || socket.ip() != OWN_NAME,
            "{text} is {OWN_NAME} here, which others cannot reach: give the name its real address in /etc/hosts"
        );
        let label = host.split('.').next().filter(|_| is_name(&api)).map(str::to_ascii_lowercase);
        // The machine's first daemon has the plain label, and a name occurs once in a federation.
        let suffix = self.instance.as_ref().map(|instance| format!("-{instance}")).unwrap_or_default();
        let label = label.map(|label| format!("{label}{suffix}"));
        let name = self.name.or(label).unwrap_or_else(|| unnamed(socket.ip()));
        ensure!(is_segment(&name), "name {name:?}: write lower case letters, digits and '-' with --name");
        // Listen on all addresses for a name, whose address can change, and for an address behind NAT, which is not
        // local.
        let api_listen = self.api_listen.map_or_else(
            || match api.socket.ip() {
                own if own.is_loopback() || !is_name(&api) && UdpSocket::bind((own, 0)).is_ok() => api.socket,
                IpAddr::V4(_) => (Ipv4Addr::UNSPECIFIED, api.socket.port()).into(),
                IpAddr::V6(_) => (Ipv6Addr::UNSPECIFIED, api.socket.port()).into(),
            },
            |given| given.socket,
        );
        let directory = self.data_dir.map(std::path::absolute).transpose()?;
        let keys = directory.clone().unwrap_or_else(|| format!("/etc/hanse{suffix}").into());
        Ok(Machine {
            name,
            site: self.site,
            instance: self.instance,
            api: format!("https://{}", api.text),
            url: self.region_address,
            peers,
            api_listen,
            peers_listen: self.peers_listen.map_or_else(|| (api_listen.ip(), port).into(), |given| given.socket),
            config: keys.join(CONFIG_FILE),
            // As sd_booted(3).
            starts: directory.is_none() && !self.no_start && Path::new("/run/systemd/system").is_dir(),
            state: directory.unwrap_or_else(|| format!("{STATE_DIRECTORY}{suffix}").into()),
        })
    }
}

impl Machine {
    /// The directory of the configuration and the keys.
    pub(super) fn keys(&self) -> &Path {
        self.config.parent().unwrap_or(&self.state)
    }

    /// The name of the daemon's unit, without `.service`.
    pub(super) fn unit(&self) -> String {
        self.instance.as_ref().map_or_else(|| "hansed".to_owned(), |instance| format!("hansed@{instance}"))
    }

    /// The command `hanse`, with the flag that makes it ask this daemon.
    pub(super) fn hanse(&self) -> String {
        if self.keys() == self.state || self.instance.is_some() {
            format!("hanse --data-dir {}", quoted(&self.state))
        } else {
            "hanse".to_owned()
        }
    }

    /// The URL of a region that this daemon founds.
    pub(super) fn founding_url(&self) -> Result<&str> {
        let url = self.url.as_ref().unwrap_or(&self.api);
        let is_any = host_of(url).parse().is_ok_and(|address: IpAddr| address.is_unspecified());
        ensure!(
            !is_any,
            "clients cannot reach {}: say where they do with --address HOST or --api-url https://HOST:PORT",
            self.api_listen
        );
        Ok(url)
    }

    /// Creates the directories. Fails if they hold another daemon's data.
    pub(super) fn prepare(&self) -> Result<()> {
        for directory in [self.keys(), &self.state] {
            let is_new = !directory.exists();
            let made = fs::DirBuilder::new().recursive(true).mode(0o700).create(directory);
            made.and_then(|()| Ok(rustix::fs::access(directory, rustix::fs::Access::WRITE_OK)?)).map_err(|error| {
                anyhow!("{} cannot be written: {error}: use sudo, or give another --data-dir", directory.display())
            })?;
            if is_new {
                owner::give_to_owner_of_directory(directory)?;
            }
        }
        if self.instance.is_some() {
            self.prepare_instance()?;
        }
        let data = self.state.join("data");
        // An interrupted attempt may have left the lineage file there.
        let is_harmless = |entry: fs::DirEntry| {
            [lineage::FILE, "lost+found"].iter().any(|name| entry.file_name().to_string_lossy().starts_with(name))
        };
        let is_free = match fs::read_dir(&data) {
            Ok(mut entries) => entries.all(|entry| entry.is_ok_and(is_harmless)),
            Err(error) => error.kind() == io::ErrorKind::NotFound,
        };
        ensure!(is_free, "{} is the data of another daemon: move it away first", data.display());
        Ok(())
    }

    /// Checks that no other daemon has the ports, and gives the directories the owners and modes that the package gives
    /// to those of the machine's first daemon.
    fn prepare_instance(&self) -> Result<()> {
        for (address, error) in [
            (self.api_listen, TcpListener::bind(self.api_listen).err()),
            (self.peers_listen, UdpSocket::bind(self.peers_listen).err()),
        ] {
            ensure!(
                error.is_none_or(|error| error.kind() != io::ErrorKind::AddrInUse),
                "{address} is taken: give this daemon two ports of its own, as with --address HOST:7443"
            );
        }
        let first = fs::metadata(STATE_DIRECTORY).map_err(|error| {
            anyhow!("{STATE_DIRECTORY}: {error}: install the package, or give --data-dir in place of --instance")
        })?;
        owner::give_to_owner_of(Path::new(STATE_DIRECTORY), &self.state)?;
        chown(self.keys(), None, Some(first.gid()))?;
        Ok(fs::set_permissions(self.keys(), fs::Permissions::from_mode(0o750))?)
    }

    /// Gives the files to the daemon's user, who owns the state directory.
    pub(super) fn hand_over(&self) -> io::Result<()> {
        for entry in fs::read_dir(self.keys())?.chain(fs::read_dir(&self.state)?) {
            let path = entry?.path();
            // systemd reads `credentials` as root.
            if ![ADMIN, "credentials"].iter().any(|name| path.ends_with(name)) {
                owner::give_to_owner_of(&self.state, &path)?;
            }
        }
        Ok(())
    }

    /// Starts the service, if it should. Otherwise returns the command that starts the daemon.
    pub(super) fn start(&self) -> Result<Option<String>> {
        let unit = self.unit();
        if !self.starts {
            let by_hand = format!("hansed run --config {}", quoted(&self.config));
            let is_installed = self.config == Path::new(INSTALLED) || self.instance.is_some();
            return Ok(Some(if is_installed {
                format!("systemctl enable --now {unit}    # or: runuser -u hanse -- {by_hand}")
            } else {
                by_hand
            }));
        }
        let status = Command::new("systemctl").args(["enable", "--quiet", "--now", unit.as_str()]).status();
        ensure!(
            status.is_ok_and(|status| status.success()),
            "{unit}.service does not start: see `journalctl -u {unit}`"
        );
        Ok(None)
    }
}

fn with_port(text: &str) -> String {
    match text.trim_matches(['[', ']']).parse::<IpAddr>() {
        Ok(address) => SocketAddr::from((address, DEFAULT_PORT_BASE)).to_string(),
        Err(_) if text.contains(':') => text.to_owned(),
        Err(_) => format!("{text}:{DEFAULT_PORT_BASE}"),
    }
}

/// The name of a site or an instance.
pub(super) fn parse_name(text: &str) -> Result<String, String> {
    is_segment(text).then(|| text.to_owned()).ok_or_else(|| "write lower case letters, digits and '-'".to_owned())
}

/// A host, with or without a port.
pub(super) fn parse_host(text: &str) -> Result<Address, String> {
    with_port(text).parse()
}

/// The name need not be in DNS yet.
fn parse_url(text: &str) -> Result<String, String> {
    let authority =
        text.strip_prefix("https://").map_or_else(|| with_port(text), |rest| rest.trim_end_matches('/').to_owned());
    let is_plain = !authority.contains('@') && authority.parse::<http::uri::Authority>().is_ok();
    let is_valid = is_plain && ServerName::try_from(host_of(&authority)).is_ok();
    is_valid
        .then(|| format!("https://{authority}"))
        .ok_or_else(|| "write a host such as eu.example.net, or https://HOST:PORT".to_owned())
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use clap::Parser;

    use super::{INSTALLED, Machine, MachineArgs};

    #[derive(Parser)]
    struct Line {
        #[command(flatten)]
        machine: MachineArgs,
    }

    fn machine(flags: &[&str]) -> Machine {
        let line = ["hansed", "--no-start", "--address", "localhost:7443"].iter().chain(flags);
        Line::try_parse_from(line).unwrap().machine.machine(|_| String::new()).unwrap()
    }

    #[test]
    fn an_instance_shares_no_name_and_no_directory_with_the_first_daemon() {
        let (first, second) = (machine(&[]), machine(&["--instance", "world"]));
        assert_eq!([first.name.as_str(), second.name.as_str()], ["localhost", "localhost-world"]);
        assert_eq!([first.config.as_path(), first.state.as_path()], [INSTALLED, "/var/lib/hanse"].map(Path::new));
        assert_eq!(
            [second.keys(), second.state.as_path()],
            ["/etc/hanse-world", "/var/lib/hanse-world"].map(Path::new)
        );
        assert_eq!([first.hanse(), second.hanse()], ["hanse", "hanse --data-dir /var/lib/hanse-world"]);
        assert!(second.start().unwrap().unwrap().starts_with("systemctl enable --now hansed@world "));
    }
}
