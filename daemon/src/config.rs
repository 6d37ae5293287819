//! `hansed.toml`: a daemon's identity, its listeners, and the other members of the federation.
//!
//! Unknown fields are rejected. Every error names the file, the line and what to write instead.

pub(crate) mod address;
pub(crate) mod audit;
mod file;
pub(crate) mod names;
mod path;
mod timing;
mod workspaces;

use std::collections::BTreeSet;
use std::fmt;
use std::fs;
use std::io;
use std::net::SocketAddr;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::time::Duration;

use hanse_api_egress::address::AddressRules;
use hanse_api_http::limits::WorkspaceLimits;
use hanse_api_server::fairness::Shares;
use hanse_base::id::{DaemonId, GroupId, RegionName};
use serde::Deserialize;

use crate::config::address::Lookup;
use crate::config::file::File;
use crate::config::timing::Timing;

/// The validated configuration of one daemon. Paths are absolute if it was read from a file.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Config {
    /// The path of the configuration file.
    pub(crate) path: PathBuf,
    /// Id of the federation: part of every peer certificate, so that two federations never talk to each other.
    pub(crate) federation: String,
    /// The region that this daemon belongs to.
    pub(crate) region: RegionName,
    /// The place that can be lost as a whole, and at which this daemon stands. By default it has the region's name.
    pub(crate) site: String,
    /// This daemon's id, generated once together with its data directory.
    pub(crate) daemon: DaemonId,
    /// Whether the daemon has joined an existing group: it starts empty and waits to be added.
    pub(crate) joined: bool,
    /// The newest format that the daemon reads. No configuration key sets it; the simulation lowers it to emulate an
    /// older version.
    pub(crate) reads_format: u8,
    /// Whether the daemon's data is a drill. No configuration key sets it: see [`crate::replica::drill`].
    pub(crate) is_drill: bool,
    /// The home region of the logical cluster `root`.
    pub(crate) founder: RegionName,
    /// Raft's log and snapshots.
    pub(crate) data: PathBuf,
    /// The admin socket.
    pub(crate) admin_socket: PathBuf,
    /// The file that the running daemon holds locked, so that it does not run twice.
    pub(crate) pid_file: PathBuf,
    /// The log format.
    pub(crate) log_format: LogFormat,
    /// The Kubernetes API's listener.
    pub(crate) api: Api,
    /// The listener for other daemons.
    pub(crate) peers: Peers,
    /// The daemons that the file lists, in file order and including this one: the founders of the local region, and
    /// initial contacts. The current membership is in the group's state.
    pub(crate) members: Vec<Member>,
    /// Those of `members` that begin without a vote.
    pub(crate) learners: BTreeSet<DaemonId>,
    /// The addresses at which webhooks may be called.
    pub(crate) egress: AddressRules,
    /// Limits that apply to each workspace.
    pub(crate) workspaces: WorkspaceLimits,
    /// The audit log, if configured.
    pub(crate) audit: Option<audit::Audit>,
    /// The fairness limits of one workspace and one user.
    pub(crate) fairness: Shares,
    /// Raft's timing.
    pub(crate) raft: Timing,
    /// Bytes of the data's file system that stay free: see [`crate::process::disk_space`].
    pub(crate) disk_reserve_bytes: u64,
    /// The most memory that the daemon should use: see [`crate::process::memory`].
    pub(crate) memory_bytes: Option<u64>,
    /// The keys that log and snapshots are encrypted with.
    pub(crate) encryption_keys: Option<PathBuf>,
}

/// The Kubernetes API's listener.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Api {
    /// TCP address.
    pub(crate) listen: SocketAddr,
    /// The region's external address, the same for all of its daemons, without a trailing slash.
    pub(crate) url: String,
    /// Each workspace has the host name `<id>.<domain>`.
    pub(crate) domain: Option<String>,
    /// Server certificate chain, PEM.
    pub(crate) certificate: PathBuf,
    /// Its key, PEM.
    pub(crate) key: PathBuf,
    /// Authority of client certificates, PEM.
    pub(crate) client_ca: PathBuf,
    /// The other regions through which those certificates are accepted; `None` for all.
    pub(crate) client_certificates_through: Option<Vec<RegionName>>,
    /// Bearer tokens in the format of kube-apiserver's token file.
    pub(crate) tokens: PathBuf,
    /// Kubernetes' AuthenticationConfiguration: the OIDC issuers.
    pub(crate) authentication_config: Option<PathBuf>,
    /// A kubeconfig that names the webhook for all other tokens.
    pub(crate) token_webhook: Option<PathBuf>,
    /// The CA bundle with which clients verify the server certificate, PEM. Published in every namespace as
    /// `kube-root-ca.crt`.
    pub(crate) ca: Option<PathBuf>,
    /// The signing key of service account tokens, PEM; the same in all daemons of the region. Without it no tokens are
    /// issued.
    pub(crate) service_account_key: Option<PathBuf>,
    /// The issuer of those tokens; the same in all daemons of the federation.
    pub(crate) service_account_issuer: String,
}

/// The listener for other daemons.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Peers {
    /// UDP address.
    pub(crate) listen: SocketAddr,
    /// This daemon's certificate and that of its region's authority, PEM.
    pub(crate) certificate: PathBuf,
    /// The key of this daemon's certificate, PEM.
    pub(crate) key: PathBuf,
    /// Root of the federation, PEM.
    pub(crate) ca: PathBuf,
    /// The authority that signs the certificates of the region's daemons, if this daemon has it.
    pub(crate) authority: Option<AuthorityFiles>,
    /// The lifetime of the certificates that it signs for this daemon.
    pub(crate) certificate_life: Duration,
}

/// A region's authority.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct AuthorityFiles {
    /// Its certificate, PEM.
    pub(crate) certificate: PathBuf,
    /// Its key, PEM.
    pub(crate) key: PathBuf,
}

/// One daemon of the federation.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Member {
    /// Its id.
    pub(crate) daemon: DaemonId,
    /// Its region.
    pub(crate) region: RegionName,
    /// Its human-readable name.
    pub(crate) name: String,
    /// The address at which other daemons reach its QUIC port.
    pub(crate) peers: SocketAddr,
    /// Its own API address.
    pub(crate) api: String,
}

/// The log format.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum LogFormat {
    /// One line of text for each event.
    #[default]
    Text,
    /// One JSON object for each event.
    Json,
}

/// An unusable configuration file. The message gives the location and what to write instead.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub(crate) struct ConfigError {
    path: PathBuf,
    line: Option<usize>,
    why: String,
}

impl fmt::Display for ConfigError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.path.display())?;
        if let Some(line) = self.line {
            write!(f, ":{line}")?;
        }
        write!(f, ": {}", self.why)
    }
}

impl Config {
    /// Reads and validates a file.
    ///
    /// # Errors
    /// The file cannot be read, is not TOML of this schema, or contradicts itself.
    pub(crate) fn load(path: &Path) -> Result<Self, ConfigError> {
        let unreadable = |error: io::Error| ConfigError {
            path: path.to_owned(),
            line: None,
            why: format!("cannot be read: {error}: give the path of a hansed.toml"),
        };
        // Absolute, so that no path in it depends on the working directory.
        let path = std::path::absolute(path).map_err(unreadable)?;
        let Ok(text) = String::from_utf8(fs::read(&path).map_err(unreadable)?) else {
            return Err(ConfigError { path, line: None, why: "it is not UTF-8: save it in that encoding".to_owned() });
        };
        Self::parse_with(&text, &path, address::SYSTEM)
    }

    /// Validates a text as the content of the file at `path`, without any I/O.
    ///
    /// # Errors
    /// As for [`Config::load`].
    pub(crate) fn parse(text: &str, path: &Path) -> Result<Self, ConfigError> {
        Self::parse_with(text, path, |_| Ok(Vec::new()))
    }

    /// Like [`Config::parse`], but resolves host names with `lookup`.
    pub(crate) fn parse_with(text: &str, path: &Path, lookup: Lookup) -> Result<Self, ConfigError> {
        let at = |span: Option<Range<usize>>, why: String| ConfigError {
            path: path.to_owned(),
            line: span.map(|span| 1 + text.get(..span.start).unwrap_or(text).matches('\n').count()),
            why,
        };
        let file: File = toml::from_str(text).map_err(|error| {
            // The parser's message may span several lines; this program's messages take one.
            let why = error.message().lines().map(str::trim).collect::<Vec<_>>().join(", ");
            let is_bare =
                ["invalid boolean", "invalid float", "invalid integer"].iter().any(|words| why.starts_with(words));
            at(error.span(), if is_bare { format!("{why}: if it is a text, put it in double quotes") } else { why })
        })?;
        let directory = path.parent().unwrap_or(Path::new(""));
        file.check(directory, lookup)
            .map(|config| Self { path: path.to_owned(), ..config })
            .map_err(|(span, why)| at(span, why))
    }

    /// This daemon's entry among the members.
    ///
    /// # Panics
    /// Never: [`Config::parse`] refuses a file without it.
    pub(crate) fn own(&self) -> &Member {
        self.member(self.daemon).expect("the file was refused if this daemon were not a member")
    }

    /// A daemon's entry.
    pub(crate) fn member(&self, daemon: DaemonId) -> Option<&Member> {
        self.members.iter().find(|member| member.daemon == daemon)
    }

    /// The daemons of one region, in the order of the file.
    pub(crate) fn members_of<'a>(&'a self, region: &'a RegionName) -> impl Iterator<Item = &'a Member> + 'a {
        self.members.iter().filter(move |member| member.region == *region)
    }

    /// The daemons of the local region that the file lists with a vote, in the order of the file.
    pub(crate) fn voters(&self) -> impl Iterator<Item = &Member> {
        self.members_of(&self.region).filter(|member| !self.learners.contains(&member.daemon))
    }

    /// All regions, sorted by name.
    pub(crate) fn regions(&self) -> BTreeSet<RegionName> {
        self.members.iter().map(|member| member.region.clone()).collect()
    }
}

/// The regional group of a region: a region starts with one group, which has its name.
///
/// # Panics
/// Never: both names follow one grammar.
pub(crate) fn group_of(region: &RegionName) -> GroupId {
    GroupId::new(region.as_str()).expect("regions and groups are named by one grammar")
}

/// The region of a regional group.
///
/// # Panics
/// Never: both names follow one grammar.
pub(crate) fn region_of(group: &GroupId) -> RegionName {
    RegionName::new(group.as_str()).expect("regions and groups are named by one grammar")
}

/// The largest daemon id: it is a number in JSON, where larger ones lose digits.
pub(crate) const DAEMON_ID_MAX: u64 = (1 << 53) - 1;
/// The most daemons in one federation; more would need another discovery mechanism.
pub(crate) const MEMBERS_MAX: usize = 256;
/// Default lifetime of a peer certificate. Short, so that a stolen one soon becomes useless.
pub(crate) const CERTIFICATE_LIFE: Duration = Duration::from_secs(24 * 3600);

/// The default name of the file that a running daemon holds locked.
pub(crate) const PID_FILE: &str = "hansed.pid";

/// A validation error: its span in the text and its message.
type ConfigProblem = (Option<Range<usize>>, String);

#[cfg(test)]
mod reference_test;

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::{Config, Timing, group_of};

    const GOOD: &str = r#"federation = "a1b2c3d4"
region = "eu"
daemon = 7
founder = "eu"
data = "data"
admin_socket = "admin.sock"
[api]
listen = "127.0.0.1:6443"
url = "https://127.0.0.1:6443"
certificate = "api.crt"
key = "api.key"
client_ca = "../pki/client-ca.crt"
tokens = "../pki/tokens.csv"
[peers]
listen = "127.0.0.1:6444"
certificate = "peer.crt"
key = "peer.key"
ca = "/pki/root.crt"
[[member]]
daemon = 7
region = "eu"
name = "eu-1"
peers = "127.0.0.1:6444"
api = "https://127.0.0.1:6443"
[[member]]
daemon = 8
region = "us"
name = "us-1"
peers = "127.0.0.1:6454"
api = "https://127.0.0.1:6453"
"#;

    fn parse(text: &str) -> Result<Config, String> {
        Config::parse(text, Path::new("d/hansed.toml")).map_err(|error| error.to_string())
    }

    #[test]
    fn a_file_gives_paths_relative_to_itself() {
        let config = parse(GOOD).unwrap();
        assert_eq!(config.api.client_ca, Path::new("d/../pki/client-ca.crt"));
        assert_eq!(config.peers.ca, Path::new("/pki/root.crt"));
        assert_eq!(config.own().name, "eu-1");
        assert_eq!(config.raft, Timing::default());
        assert!(!config.joined);
        assert_eq!(
            config.regions().iter().map(|region| group_of(region).to_string()).collect::<Vec<_>>(),
            ["eu", "us"]
        );
        assert_eq!(config.members_of(&config.region).count(), 1);
    }

    #[test]
    fn tokens_are_signed_where_there_is_a_key_and_are_from_the_same_issuer_in_all_regions() {
        let config = parse(GOOD).unwrap();
        assert_eq!(
            (config.api.service_account_key, &*config.api.service_account_issuer),
            (None, "https://hanse.a1b2c3d4")
        );
        let keys =
            "[api]\nservice_account_key = \"../pki/sa.key\"\nservice_account_issuer = \"https://tokens.example\"\n";
        let config = parse(&GOOD.replacen("[api]\n", keys, 1)).unwrap();
        assert_eq!(config.api.service_account_key.as_deref(), Some(Path::new("d/../pki/sa.key")));
        assert_eq!(config.api.service_account_issuer, "https://tokens.example");
    }

    #[test]
    fn the_site_is_the_region_unless_the_file_names_one() {
        assert_eq!(parse(GOOD).unwrap().site, "eu");
        assert_eq!(parse(&format!("site = \"paris\"\n{GOOD}")).unwrap().site, "paris");
    }

    #[test]
    fn a_learner_is_a_member_and_no_voter() {
        let learner = "[[member]]\ndaemon = 9\nregion = 'eu'\nname = 'eu-2'\npeers = '127.0.0.1:6464'\napi = 'a'\n";
        let config = parse(&format!("{GOOD}{learner}learner = true\n")).unwrap();
        assert_eq!(config.members_of(&config.region).count(), 2);
        assert_eq!(config.voters().map(|member| member.daemon.0).collect::<Vec<_>>(), [7]);
    }

    #[test]
    fn raft_timing_that_is_left_out_follows_the_heartbeat() {
        let config = parse(&format!("{GOOD}[raft]\nheartbeat_ms = 100\n")).unwrap();
        assert_eq!(config.raft, Timing { heartbeat_ms: 100, election_ms_min: 300, election_ms_max: 600 });
    }

    #[test]
    fn an_error_names_the_line_and_what_to_write() {
        let cases = [
            ("region = \"eu\"", "region = \"EU\"", "d/hansed.toml:2: ", "lower case"),
            ("data = \"data\"", "site = \"Paris\"", "d/hansed.toml:5: ", "lower case"),
            ("daemon = 8", "daemon = 8\nlearner = true", "d/hansed.toml:25: ", "region us has only learners"),
            ("data = \"data\"", "dta = \"data\"", "d/hansed.toml:5: ", "unknown field"),
            ("data = \"data\"", "data = \"\"", "d/hansed.toml:5: ", "the path is empty"),
            ("daemon = 7\nfounder", "daemon = 9\nfounder", "d/hansed.toml:3: ", "add a [[member]] with daemon = 9"),
            ("founder = \"eu\"", "founder = \"ap\"", "d/hansed.toml:4: ", "write one of eu, us"),
            (
                "url = \"https://127.0.0.1:6443\"",
                "url = \"https://127.0.0.1:6443/\"",
                "d/hansed.toml:9: ",
                "without a path",
            ),
            ("[api]\n", "[api]\nservice_account_issuer = \"hanse\"\n", "d/hansed.toml:8: ", "begins with https://"),
            ("listen = \"127.0.0.1:6444\"", "listen = \"6444\"", "d/hansed.toml:15: ", "write HOST:PORT"),
            ("name = \"us-1\"", "name = \"eu-1\"", "d/hansed.toml:25: ", "both have name"),
            ("daemon = 8", "daemon = 0", "d/hansed.toml:25: ", "write a number from 1"),
            ("daemon = 8", "daemon = -8", "d/hansed.toml:26: ", "u64"),
            ("federation = \"a1b2c3d4\"", "federation = \"a/b\"", "d/hansed.toml:1: ", "lower case"),
            ("[peers]\n", "[peers]\ncertificate_life_s = 4\n", "d/hansed.toml:15: ", "write a number from 5 to"),
            (
                "key = \"peer.key\"",
                "key = \"peer.key\"\nauthority_key = \"a.key\"",
                "d/hansed.toml:18: ",
                "write both or none",
            ),
            ("founder = \"eu\"\n", "", "d/hansed.toml:1: ", "missing field `founder`"),
            ("[[member]]", "[audit]\npolicy = \"p\"\n[[member]]", "d/hansed.toml:19: ", "write file, webhook or both"),
            ("[[member]]", "[raft]\nheartbeat_ms = 1\n[[member]]", "d/hansed.toml:19: ", "10 <= heartbeat_ms"),
        ];
        for (from, to, place, word) in cases {
            assert!(GOOD.contains(from), "{from}");
            let error = parse(&GOOD.replacen(from, to, 1)).unwrap_err();
            assert!(error.starts_with(place) && error.contains(word), "{to:?}: {error}");
            assert!(!error.contains('\n'), "{error}");
        }
    }
}
