//! Prepares the directory of `hansed up` before any daemon starts.
//!
//! Every file is created once and kept: a second run on the same directory gives the same federation, and a run after
//! an interruption completes the work. `up.toml` is written first and records the parameters that the other files
//! derive from.

use std::collections::BTreeSet;
use std::fs;
use std::io;
use std::net::{IpAddr, SocketAddr, TcpListener, UdpSocket};
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};

use hanse_base::id::RegionName;

use crate::config::{Config, ConfigError, PID_FILE};
use crate::keys::api_certificate;
use crate::keys::authority::{RegionAuthority, Root, forget_flat_authority};
use crate::keys::pki::{
    Authority, PUBLIC, PkiError, SECRET, SHARD_ADMIN_GROUP, SHARD_ADMIN_USER, Subject, Tokens, exists,
    make_signing_key, read_file, write_file,
};
use crate::process::lock::{LockError, ProcessLock};
use crate::setup::balancer;
use crate::setup::kubeconfig::Kubeconfig;
use crate::setup::record::{Plan, Record, Standby};

/// The options from the command line. An omitted option comes from the directory, or else from the defaults.
#[derive(Debug, Clone)]
pub(crate) struct Options {
    /// Regions; the first founds the federation.
    pub(crate) regions: Option<Vec<RegionName>>,
    /// Daemons of each region.
    pub(crate) daemons: Option<usize>,
    /// First port.
    pub(crate) port_base: Option<u16>,
    /// The address that the daemons listen on.
    pub(crate) address: Option<IpAddr>,
    /// A further region, with one voter at the site of each of `regions`.
    pub(crate) stretched: Option<RegionName>,
    /// Learners at other sites; empty if omitted.
    pub(crate) standbys: Vec<Standby>,
    /// Whether the daemons are started here and now, so that their ports have to be free.
    pub(crate) starts: bool,
}

/// A directory that is locked by this process and ready to start daemons from.
pub(crate) struct PreparedDirectory {
    /// The directory, absolute.
    pub(crate) directory: PathBuf,
    /// The daemons in the order of their ports.
    pub(crate) daemons: Vec<Config>,
    /// The kubeconfig.
    pub(crate) kubeconfig: PathBuf,
    /// The administrator's token.
    pub(crate) token: String,
    /// Held until this is dropped.
    _lock: ProcessLock,
}

/// The reason why the directory cannot be used. Each message says what to do.
#[derive(Debug, thiserror::Error)]
pub(crate) enum PrepareError {
    /// Another `hansed up` is using it.
    #[error("directory {directory} is in use by process {pid}: stop that `hansed up`, or give another --data-dir", directory = directory.display())]
    InUse {
        /// The directory.
        directory: PathBuf,
        /// The process.
        pid: i32,
    },
    /// A daemon of the directory was started by hand and still runs.
    #[error("daemon {name} already runs as process {pid}: stop it (kill {pid}), then try again")]
    Running {
        /// The daemon.
        name: String,
        /// Its process.
        pid: i32,
    },
    /// The directory holds another federation than the command line asks for.
    #[error("directory {directory} was made with {flag} {recorded}, not {wished}: leave {flag} out, or give another --data-dir", directory = directory.display())]
    Differs {
        /// The directory.
        directory: PathBuf,
        /// The flag.
        flag: &'static str,
        /// The value that the directory was created with.
        recorded: String,
        /// The requested value.
        wished: String,
    },
    /// The command line asks for daemons that the directory does not have.
    #[error("directory {directory} was made without {flag}: leave {flag} out, give another --data-dir, or delete the directory to begin afresh", directory = directory.display())]
    Without {
        /// The directory.
        directory: PathBuf,
        /// The flag.
        flag: &'static str,
    },
    /// `--stretched` or `--standby` does not fit the regions.
    #[error("{0}")]
    Sites(String),
    /// A port is taken.
    #[error("port {address} ({protocol}) of daemon {name} cannot be used: {source}: {advice}")]
    Port {
        /// The daemon.
        name: String,
        /// Its address.
        address: SocketAddr,
        /// TCP or UDP.
        protocol: &'static str,
        /// The I/O error.
        source: io::Error,
        /// The remedy.
        advice: &'static str,
    },
    /// The last daemon would get a port above 65535.
    #[error("--port-base {port_base} leaves no room for {daemons} daemons: give one of at most {most}")]
    PortBase {
        /// The requested first port.
        port_base: u16,
        /// How many daemons.
        daemons: usize,
        /// The largest that fits.
        most: usize,
    },
    /// Nearly no space is left.
    #[error("the disk of {directory} has {free_mib} MiB left, less than {FREE_MIB_MIN}: free some space, or give another --data-dir", directory = directory.display())]
    DiskFull {
        /// The directory.
        directory: PathBuf,
        /// The free space.
        free_mib: u64,
    },
    /// A file or directory cannot be created.
    #[error("{path} cannot be written: {source}: correct the permissions, free some space, or give another --data-dir", path = path.display())]
    Disk {
        /// The path.
        path: PathBuf,
        /// The I/O error.
        source: io::Error,
    },
    /// The path of an admin socket exceeds the system's limit.
    #[error("the path {path} is too long for a socket ({SOCKET_PATH_BYTES_MAX} bytes at most): give a shorter --data-dir", path = path.display())]
    SocketPath {
        /// The path.
        path: PathBuf,
    },
    /// `up.toml` cannot be read.
    #[error("{path} is damaged: {why}: restore it from a backup, or give another --data-dir", path = path.display())]
    Record {
        /// The file.
        path: PathBuf,
        /// The defect.
        why: String,
    },
    /// A configuration from before regions had authorities, which has been edited and cannot be migrated.
    #[error("{path} believes {ca} under [peers], and not {root}, which this directory's daemons are signed under: write ca = \"../pki/root.crt\", authority_certificate = \"../pki/region-{region}.crt\" and authority_key = \"../pki/region-{region}.key\" there", path = path.display(), ca = ca.display(), root = root.display())]
    Unsigned {
        /// The configuration.
        path: PathBuf,
        /// The CA file that it names.
        ca: PathBuf,
        /// The root that it should name.
        root: PathBuf,
        /// The daemon's region.
        region: RegionName,
    },
    /// A daemon's configuration cannot be used.
    #[error(transparent)]
    Config(#[from] ConfigError),
    /// Keys or certificates cannot be created or used.
    #[error(transparent)]
    Pki(#[from] PkiError),
}

/// Locks the directory and creates the files that are missing in it.
///
/// # Errors
/// A [`PrepareError`] if the directory is in use, damaged, unwritable or at odds with the options, or a port is taken.
/// Nothing is recorded until the ports have been found free.
pub(crate) fn prepare(directory: &Path, options: &Options) -> Result<PreparedDirectory, PrepareError> {
    make_directory(directory)?;
    let directory =
        directory.canonicalize().map_err(|source| PrepareError::Disk { path: directory.to_owned(), source })?;
    let lock = ProcessLock::take(&directory.join("up.lock")).map_err(|error| match error {
        LockError::Held { pid, .. } => PrepareError::InUse { directory: directory.clone(), pid },
        LockError::Disk { path, source } => PrepareError::Disk { path, source },
    })?;
    check_disk(&directory)?;
    let record = Record::load_or_make(&directory, options)?;
    let pki = Pki::load_or_make(&directory)?;
    let mut daemons = Vec::new();
    let regions: Vec<RegionName> = record.plans().into_iter().map(|plan| plan.region).collect();
    for mut plan in record.plans() {
        let has_several = regions.iter().filter(|region| **region == plan.region).count() > 1;
        // Daemons that are only prepared run without `hansed up`, and so without its balancer.
        if options.starts && has_several {
            plan.shared.set_port(plan.shared.port() + balancer::PORT_OFFSET);
        }
        let calls_here = options.starts && record.address().is_loopback();
        daemons.push(make_daemon(&directory, &record, &plan, calls_here, &pki)?);
    }
    for config in daemons.iter().filter(|_| options.starts) {
        check_ports(config.own().name.as_str(), config.api.listen, config.peers.listen, ADVICE_KEPT)?;
    }
    forget_flat_authority(&pki.directory)?;
    let kubeconfig = make_kubeconfig(&directory, &record, &daemons, &pki)?;
    Ok(PreparedDirectory { directory, daemons, kubeconfig, token: pki.tokens.kcp_admin, _lock: lock })
}

struct Pki {
    /// The CA bundle with which clients verify the API, PEM.
    api_ca: String,
    /// Signs the API's certificates in directories of earlier versions; elsewhere the regions' authorities do.
    api: Option<Authority>,
    root: Root,
    clients: Authority,
    tokens: Tokens,
    directory: PathBuf,
}

impl Record {
    fn load_or_make(directory: &Path, options: &Options) -> Result<Self, PrepareError> {
        let path = directory.join("up.toml");
        match fs::read_to_string(&path) {
            Ok(text) => {
                let damaged = |why: String| PrepareError::Record { path: path.clone(), why };
                let record: Self = toml::from_str(&text).map_err(|error| damaged(error.message().to_owned()))?;
                record.check().map_err(damaged)?;
                record.compare(directory, options)?;
                for plan in record.plans().into_iter().filter(|_| options.starts) {
                    let pid_path = directory.join(&plan.name).join(PID_FILE);
                    let holder = ProcessLock::lasting_holder(&pid_path)
                        .map_err(|source| PrepareError::Disk { path: pid_path, source })?;
                    if let Some(pid) = holder {
                        return Err(PrepareError::Running { name: plan.name, pid: pid.as_raw_pid() });
                    }
                }
                Ok(record)
            }
            Err(error) if error.kind() == io::ErrorKind::NotFound => {
                let record = Self::new(options)?;
                for plan in record.plans().into_iter().filter(|_| options.starts) {
                    check_ports(&plan.name, plan.api, plan.peers, ADVICE_NEW)?;
                }
                let text = toml::to_string(&record)
                    .map_err(|error| PrepareError::Record { path: path.clone(), why: error.to_string() })?;
                let head = "# Made by `hansed up`: what this directory was made from. The identities of the daemons hang on it.\n";
                write_file(&path, format!("{head}{text}").as_bytes(), SECRET)?;
                Ok(record)
            }
            Err(source) => Err(PrepareError::Disk { path, source }),
        }
    }
}

impl Pki {
    fn load_or_make(directory: &Path) -> Result<Self, PrepareError> {
        let directory = directory.join("pki");
        make_directory(&directory)?;
        make_signing_key(&directory.join("service-account.key"))?;
        let root = Root::load_or_make(&directory)?;
        let (certificate, key) = (directory.join("api-ca.crt"), directory.join("api-ca.key"));
        if !exists(&certificate)? {
            write_file(&certificate, root.certificate_pem().as_bytes(), PUBLIC)?;
        }
        let api_ca = read_file(&certificate)?;
        let is_of_its_own = api_ca != root.certificate_pem() && exists(&key)?;
        let api = if is_of_its_own { Some(Authority::load(&certificate, &key)?) } else { None };
        Ok(Self {
            api_ca,
            api,
            root,
            clients: Authority::load_or_make(&directory, "client-ca", "hanse client authority")?,
            tokens: Tokens::load_or_make(&directory.join("tokens.csv"))?,
            directory,
        })
    }
}

/// Creates or completes one daemon's directory. With `calls_here`, a newly written configuration allows webhook calls
/// to this machine.
fn make_daemon(
    directory: &Path,
    record: &Record,
    plan: &Plan,
    calls_here: bool,
    pki: &Pki,
) -> Result<Config, PrepareError> {
    let home = directory.join(&plan.name);
    make_directory(&home)?;
    let path = home.join(CONFIG_FILE);
    if !path.try_exists().map_err(|source| PrepareError::Disk { path: path.clone(), source })? {
        write_file(&path, render(record, plan, calls_here).as_bytes(), SECRET)?;
    }
    let mut config = Config::load(&path)?;
    if config.api.service_account_key.is_none() && name_signing_key(&path)? {
        config = Config::load(&path)?;
    }
    if config.peers.authority.is_none() && name_authority(&path, &config.region)? {
        config = Config::load(&path)?;
    }
    let root = pki.directory.join("root.crt");
    if config.peers.ca.canonicalize().ok() != root.canonicalize().ok() {
        let (ca, region) = (config.peers.ca, config.region);
        return Err(PrepareError::Unsigned { path, ca, root, region });
    }
    if config.admin_socket.as_os_str().len() > SOCKET_PATH_BYTES_MAX {
        return Err(PrepareError::SocketPath { path: config.admin_socket });
    }
    let authority = RegionAuthority::load_or_make(&pki.root, &pki.directory, &config.federation, &config.region)?;
    authority.provide(&config.peers.certificate, &config.peers.key, config.daemon, config.peers.certificate_life)?;
    match &pki.api {
        Some(api) => {
            let subject = Subject::Server { name: &plan.name, address: config.api.listen.ip() };
            drop(api.load_or_issue(&config.api.certificate, &config.api.key, &subject)?);
        }
        None => drop(api_certificate::take_own(&config)?),
    }
    Ok(config)
}

/// Adds the service account signing key to a configuration that predates it. Returns whether it did; a file with
/// another layout is left unchanged.
fn name_signing_key(path: &Path) -> Result<bool, PrepareError> {
    const SECTION: &str = "\n[api]\n";
    let text = fs::read_to_string(path).map_err(|source| PrepareError::Disk { path: path.to_owned(), source })?;
    if !text.contains(SECTION) {
        return Ok(false);
    }
    let named = text.replacen(SECTION, &format!("{SECTION}{SIGNING_KEY}\n"), 1);
    write_file(path, named.as_bytes(), SECRET)?;
    Ok(true)
}

/// Replaces the single peer CA of earlier versions with the root and the region's authority. Returns whether it did; a
/// file with another layout is left unchanged.
fn name_authority(path: &Path, region: &RegionName) -> Result<bool, PrepareError> {
    let text = fs::read_to_string(path).map_err(|source| PrepareError::Disk { path: path.to_owned(), source })?;
    let named = text.replacen(FLAT_AUTHORITY, &authority_lines(region), 1);
    if named == text {
        return Ok(false);
    }
    write_file(path, named.as_bytes(), SECRET)?;
    Ok(true)
}

/// The lines that name the federation's root and the region's authority.
fn authority_lines(region: &RegionName) -> String {
    format!(
        r#"ca = "../pki/root.crt"
authority_certificate = "../pki/region-{region}.crt"
authority_key = "../pki/region-{region}.key""#
    )
}

fn make_kubeconfig(directory: &Path, record: &Record, daemons: &[Config], pki: &Pki) -> Result<PathBuf, PrepareError> {
    let (certificate, key) = (pki.directory.join("shard-admin.crt"), pki.directory.join("shard-admin.key"));
    let subject = Subject::Client { user: SHARD_ADMIN_USER, group: SHARD_ADMIN_GROUP };
    let shard_admin = pki.clients.load_or_issue(&certificate, &key, &subject)?;
    let mut regions: Vec<(String, String)> = Vec::new();
    for config in daemons {
        if !regions.iter().any(|(region, _)| region == config.region.as_str()) {
            regions.push((config.region.to_string(), config.api.url.clone()));
        }
    }
    // A daemon at another site can be asked directly, whatever has become of its region's address.
    let at_sites = record.plans().into_iter().zip(daemons).filter(|(plan, _)| plan.site.is_some());
    let at_sites: Vec<_> = at_sites.map(|(plan, config)| (plan.name, config.own().api.clone())).collect();
    let kubeconfig = Kubeconfig {
        regions: &regions,
        daemons: &at_sites,
        authority_pem: &pki.api_ca,
        token: &pki.tokens.kcp_admin,
        shard_admin: Some(&shard_admin),
        is_drill: false,
    };
    let path = directory.join(KUBECONFIG);
    if !fs::read_to_string(&path).is_ok_and(|text| kubeconfig.is_served_by(&text)) {
        write_file(&path, kubeconfig.render().as_bytes(), SECRET)?;
    }
    Ok(path)
}

/// Renders a daemon's configuration file, with comments.
fn render(record: &Record, plan: &Plan, calls_here: bool) -> String {
    let Plan { name, region, daemon, api, peers, shared, site, .. } = plan;
    let site = site.as_ref().map(|site| format!("site = \"{site}\"\n")).unwrap_or_default();
    let federation = &record.federation;
    let founder = record.regions.first().map_or("", RegionName::as_str);
    let authority = authority_lines(region);
    let egress = if calls_here { EGRESS } else { "" };
    let mut text = format!(
        r#"# Daemon {name}. Made by `hansed up`; start it by hand with: hansed run --config hansed.toml
federation = "{federation}"
region = "{region}"
{site}daemon = {daemon}
founder = "{founder}"
data = "data"
admin_socket = "admin.sock"

[api]
listen = "{api}"
url = "https://{shared}"
certificate = "api.crt"
key = "api.key"
client_ca = "../pki/client-ca.crt"
tokens = "../pki/tokens.csv"
ca = "../pki/api-ca.crt"
{SIGNING_KEY}
users_outlast_copy = true

[peers]
listen = "{peers}"
certificate = "peer.crt"
key = "peer.key"
{authority}
{egress}
# Every daemon of the federation, this one included.
"#
    );
    for member in record.plans() {
        let Plan { name, region, daemon, api, peers, is_learner, .. } = member;
        text.push_str(&format!(
            "[[member]]\ndaemon = {daemon}\nregion = \"{region}\"\nname = \"{name}\"\npeers = \"{peers}\"\napi = \"https://{api}\"\n"
        ));
        if is_learner {
            text.push_str("learner = true\n");
        }
    }
    text
}

fn make_directory(path: &Path) -> Result<(), PrepareError> {
    fs::DirBuilder::new()
        .recursive(true)
        .mode(0o700)
        .create(path)
        .map_err(|source| PrepareError::Disk { path: path.to_owned(), source })
}

fn check_disk(directory: &Path) -> Result<(), PrepareError> {
    let disk = |source: io::Error| PrepareError::Disk { path: directory.to_owned(), source };
    let space = rustix::fs::statvfs(directory).map_err(|error| disk(error.into()))?;
    let free_mib = space.f_bavail.saturating_mul(space.f_frsize) >> 20;
    if free_mib < FREE_MIB_MIN {
        return Err(PrepareError::DiskFull { directory: directory.to_owned(), free_mib });
    }
    // Space that cannot be used (a quota, a file system mounted read-only) shows when something is written.
    let probe = directory.join("up.probe");
    write_file(&probe, &[0; 4096], SECRET)?;
    fs::remove_file(&probe).map_err(disk)
}

fn check_ports(name: &str, api: SocketAddr, peers: SocketAddr, advice: &'static str) -> Result<(), PrepareError> {
    let taken = |address: SocketAddr, protocol: &'static str| {
        move |source: io::Error| PrepareError::Port { name: name.to_owned(), address, protocol, source, advice }
    };
    TcpListener::bind(api).map_err(taken(api, "TCP"))?;
    UdpSocket::bind(peers).map_err(taken(peers, "UDP"))?;
    Ok(())
}

/// Validates the regions from the command line.
///
/// # Errors
/// There are none or too many, or a name is repeated, reserved or too long.
pub(crate) fn check_regions(regions: &[RegionName]) -> Result<(), String> {
    if regions.is_empty() || regions.len() > REGIONS_OF_UP_MAX {
        return Err(format!("give 1 to {REGIONS_OF_UP_MAX} regions"));
    }
    let mut seen = BTreeSet::new();
    for region in regions {
        if !seen.insert(region) {
            return Err(format!("region {region} is given twice"));
        }
        if RESERVED.contains(&region.as_str()) || region.as_str().len() > REGION_BYTES_MAX {
            return Err(format!("a region cannot be called {region}: take another, short name"));
        }
    }
    Ok(())
}

const KUBECONFIG: &str = "kubeconfig";
/// The file of a daemon's configuration.
pub(crate) const CONFIG_FILE: &str = "hansed.toml";
/// The file for a daemon's output.
pub(crate) const LOG_FILE: &str = "hansed.log";
/// Kubernetes' usual port.
pub(crate) const DEFAULT_PORT_BASE: u16 = 6443;
/// Allows trying webhooks that run on the same machine.
const EGRESS: &str = r#"
# Webhooks on this machine may be called; without this, only those elsewhere.
[egress]
allow = ["127.0.0.0/8", "::1"]
"#;
/// The line that names the key for service accounts' tokens.
const SIGNING_KEY: &str = r#"service_account_key = "../pki/service-account.key""#;
/// The line that [`authority_lines`] replaces in configurations from before regions had authorities.
const FLAT_AUTHORITY: &str = r#"ca = "../pki/peer-ca.crt""#;
/// Names of the kubeconfig's other contexts, and of directories beside the daemons'.
const RESERVED: [&str; 4] = ["root", "base", "shard-base", "pki"];
const REGION_BYTES_MAX: usize = 32;
const REGIONS_OF_UP_MAX: usize = 16;
/// Less than this and the first snapshots would fill the disk.
const FREE_MIB_MIN: u64 = 64;
/// `sun_path` has 108 bytes, the last of which is zero; four are reserved for the socket's temporary name.
const SOCKET_PATH_BYTES_MAX: usize = 103;
const ADVICE_NEW: &str = "give another --port-base, or stop what listens there";
const ADVICE_KEPT: &str =
    "stop what listens there, or change the port in the daemon's hansed.toml and in all [[member]] entries";

#[cfg(test)]
mod tests {
    use std::fs;
    use std::net::TcpListener;
    use std::path::Path;

    use hanse_base::id::RegionName;

    use super::{Options, Standby, check_regions, prepare};

    fn regions(names: &[&str]) -> Vec<RegionName> {
        names.iter().map(|name| RegionName::new(name).unwrap()).collect()
    }

    /// A block of free ports; taken from the system, so that tests can run side by side.
    fn free_port() -> u16 {
        loop {
            let port = TcpListener::bind("127.0.0.1:0").unwrap().local_addr().unwrap().port();
            if port < 60_000
                && [1, 10, 11].iter().all(|more| std::net::UdpSocket::bind(("127.0.0.1", port + more)).is_ok())
            {
                return port;
            }
        }
    }

    fn options(port_base: Option<u16>) -> Options {
        Options { regions: Some(regions(&["eu", "us"])), port_base, ..again() }
    }

    fn again() -> Options {
        Options {
            regions: None,
            daemons: None,
            port_base: None,
            address: None,
            stretched: None,
            standbys: Vec::new(),
            starts: true,
        }
    }

    fn refusal(directory: &Path, options: &Options) -> String {
        prepare(directory, options).err().unwrap().to_string()
    }

    #[test]
    fn a_directory_is_made_once_and_kept() {
        let parent = tempfile::tempdir().unwrap();
        let directory = parent.path().join("a/b");
        let first = prepare(&directory, &options(Some(free_port()))).unwrap();
        let text = |path: &str| fs::read_to_string(directory.join(path)).unwrap();
        let before = (text("eu-1/hansed.toml"), text("us-1/peer.key"), text("kubeconfig"), text("up.toml"));
        assert_eq!(first.daemons.len(), 2);
        assert_eq!(first.daemons[1].founder.as_str(), "eu");
        assert_eq!(first.daemons[1].members, first.daemons[0].members);
        drop(first);
        fs::remove_file(directory.join("us-1/hansed.toml")).unwrap();
        let again = again();
        let second = prepare(&directory, &again).unwrap();
        assert_eq!(second.daemons[1].own().name, "us-1");
        assert_eq!(before, (text("eu-1/hansed.toml"), text("us-1/peer.key"), text("kubeconfig"), text("up.toml")));
    }

    #[test]
    fn added_daemons_have_sites_and_contexts_and_all_files_name_the_learner() {
        let directory = tempfile::tempdir().unwrap();
        let standbys = vec![Standby { region: RegionName::new("eu").unwrap(), site: "ap".to_owned() }];
        let added = Options { stretched: RegionName::new("world").ok(), standbys, starts: false, ..options(None) };
        drop(prepare(directory.path(), &added).unwrap());
        let prepared = prepare(directory.path(), &Options { starts: false, ..again() }).unwrap();
        let sites: Vec<&str> = prepared.daemons.iter().map(|config| config.site.as_str()).collect();
        assert_eq!(sites, ["eu", "us", "eu", "us", "ap"]);
        for config in &prepared.daemons {
            assert!(config.learners.iter().eq([&prepared.daemons[4].daemon]), "{}", config.own().name);
        }
        let text = |path: &str| fs::read_to_string(directory.path().join(path)).unwrap();
        assert!(!text("us-1/hansed.toml").contains("\nsite = "));
        for (context, port) in [("eu", 6443), ("world", 6463), ("world-1", 6463), ("world-2", 6473), ("eu-2", 6483)] {
            let entry =
                format!("- name: \"{context}\"\n  cluster:\n    server: \"https://127.0.0.1:{port}/clusters/root\"");
            assert!(text("kubeconfig").contains(&entry), "{context}");
        }
    }

    #[test]
    fn a_directory_from_before_service_accounts_had_tokens_gets_a_key() {
        let directory = tempfile::tempdir().unwrap();
        let first = prepare(directory.path(), &options(Some(free_port()))).unwrap();
        let (config, key) =
            (directory.path().join("eu-1/hansed.toml"), directory.path().join("pki/service-account.key"));
        let made = fs::read_to_string(&config).unwrap();
        assert!(made.contains(super::SIGNING_KEY), "{made}");
        let named = first.daemons[0].api.service_account_key.clone();
        drop(first);
        fs::write(&config, made.replace(super::SIGNING_KEY, "# mine")).unwrap();
        fs::remove_file(&key).unwrap();
        let again = again();
        let second = prepare(directory.path(), &again).unwrap();
        assert_eq!(second.daemons[0].api.service_account_key, named);
        assert!(key.exists() && fs::read_to_string(&config).unwrap().contains("# mine"));
    }

    #[test]
    fn a_directory_from_before_regions_had_authorities_is_signed_anew() {
        let directory = tempfile::tempdir().unwrap();
        let at = |path: &str| directory.path().join(path);
        drop(prepare(directory.path(), &options(Some(free_port()))).unwrap());
        let (config, pki) = (at("us-1/hansed.toml"), at("pki"));
        let made = fs::read_to_string(&config).unwrap();
        let lines = super::authority_lines(&RegionName::new("us").unwrap());
        assert!(made.contains(&lines), "{made}");
        // As it was left by an earlier version.
        for file in ["root.crt", "root.key", "region-us.crt", "region-us.key", "region-eu.crt", "region-eu.key"] {
            fs::remove_file(pki.join(file)).unwrap();
        }
        for name in ["eu-1/hansed.toml", "us-1/hansed.toml"] {
            let text = fs::read_to_string(at(name)).unwrap();
            let region = RegionName::new(&name[..2]).unwrap();
            fs::write(at(name), text.replace(&super::authority_lines(&region), super::FLAT_AUTHORITY)).unwrap();
        }
        fs::write(pki.join("peer-ca.crt"), "flat").unwrap();
        fs::write(pki.join("peer-ca.key"), "flat").unwrap();
        let before = fs::read_to_string(at("us-1/peer.crt")).unwrap();
        let again = again();
        let second = prepare(directory.path(), &again).unwrap();
        assert_eq!(fs::read_to_string(&config).unwrap(), made);
        assert_ne!(fs::read_to_string(at("us-1/peer.crt")).unwrap(), before);
        assert!(!pki.join("peer-ca.key").exists() && second.daemons[0].peers.authority.is_some());
        drop(second);
        // A configuration that the user has edited is not rewritten.
        fs::write(&config, made.replace(&lines, r#"ca = "mine.crt""#)).unwrap();
        let error = refusal(directory.path(), &again);
        assert!(error.contains("us-1/hansed.toml believes") && error.contains("region-us.key"), "{error}");
    }

    #[test]
    fn another_federation_than_the_recorded_one_is_refused() {
        let directory = tempfile::tempdir().unwrap();
        drop(prepare(directory.path(), &options(Some(free_port()))).unwrap());
        let other = Options { regions: Some(regions(&["eu", "ap"])), ..again() };
        let error = refusal(directory.path(), &other);
        assert!(error.contains("was made with --regions eu,us, not eu,ap: leave --regions out"), "{error}");
        let other = Options { daemons: Some(3), ..again() };
        assert!(refusal(directory.path(), &other).contains("--daemons 1, not 3"));
        fs::write(directory.path().join("up.toml"), "federation = 3").unwrap();
        assert!(refusal(directory.path(), &options(None)).contains("up.toml is damaged"));
    }

    #[test]
    fn a_port_that_is_taken_is_named_and_nothing_is_recorded() {
        let directory = tempfile::tempdir().unwrap();
        let port = free_port();
        let taken = TcpListener::bind(("127.0.0.1", port + 10)).unwrap();
        let error = refusal(directory.path(), &options(Some(port)));
        let address = taken.local_addr().unwrap();
        assert!(
            error.contains(&format!("port {address} (TCP) of daemon us-1")) && error.contains("--port-base"),
            "{error}"
        );
        assert!(!directory.path().join("up.toml").exists());
        drop(taken);
        prepare(directory.path(), &options(Some(port))).unwrap();
    }

    #[test]
    fn what_is_only_prepared_may_be_for_another_machine_or_beside_daemons_that_run() {
        let directory = tempfile::tempdir().unwrap();
        let taken = TcpListener::bind("127.0.0.1:0").unwrap();
        let address = "192.0.2.7".parse().ok();
        let port_base = taken.local_addr().ok().map(|address| address.port().min(60_000));
        let there = Options { address, port_base, starts: false, ..options(None) };
        let prepared = prepare(directory.path(), &there).unwrap();
        let config = &prepared.daemons[1];
        assert_eq!(config.api.listen.ip().to_string(), "192.0.2.7");
        assert_eq!((config.own().peers.ip(), config.api.url.contains("192.0.2.7:")), (config.api.listen.ip(), true));
        drop(prepared);
        prepare(directory.path(), &Options { starts: false, ..again() }).unwrap();
        let here = Options { address: "127.0.0.1".parse().ok(), ..again() };
        assert!(refusal(directory.path(), &here).contains("--address 192.0.2.7, not 127.0.0.1"));
    }

    #[test]
    fn ports_and_regions_that_cannot_be_are_refused() {
        let directory = tempfile::tempdir().unwrap();
        assert!(refusal(directory.path(), &options(Some(65_530))).contains("at most 65524"));
        for (names, word) in
            [(&[][..], "give 1 to 16"), (&["eu", "eu"], "given twice"), (&["root"], "cannot be called root")]
        {
            assert!(check_regions(&regions(names)).unwrap_err().contains(word), "{names:?}");
        }
        assert!(check_regions(&regions(&["local"])).is_ok());
    }

    #[test]
    fn a_directory_that_cannot_be_written_is_named() {
        let directory = tempfile::tempdir().unwrap();
        let file = directory.path().join("file");
        fs::write(&file, "").unwrap();
        assert!(refusal(&file.join("data"), &options(None)).contains("cannot be written"));
    }
}
