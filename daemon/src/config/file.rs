//! The schema of `hansed.toml`, and its validation into a [`Config`].

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::time::Duration;

use hanse_api_egress::address::{AddressRules, Network};
use hanse_api_http::limits::WorkspaceLimits;
use hanse_api_server::fairness::Shares;
use hanse_base::id::{DaemonId, RegionName, is_segment};
use serde::Deserialize;
use toml::Spanned;

use super::address::{Lookup, socket};
use super::path::NonEmptyPath;
use super::timing::{FileTiming, Timing, check_timing};
use super::workspaces::{self, FileWorkspaces};
use super::{
    Api, AuthorityFiles, CERTIFICATE_LIFE, Config, ConfigProblem, DAEMON_ID_MAX, LogFormat, MEMBERS_MAX, Member,
    PID_FILE, Peers, audit,
};

/// With a shorter lifetime, a busy machine could miss the renewal.
const CERTIFICATE_LIFE_MIN: Duration = Duration::from_secs(5);
const CERTIFICATE_LIFE_MAX: Duration = Duration::from_secs(400 * 24 * 3600);
/// With less, an empty daemon could be short of memory.
const MEMORY_MB_MIN: u32 = 64;

/// The file's schema, before validation.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct File {
    federation: Spanned<String>,
    region: RegionName,
    site: Option<Spanned<String>>,
    daemon: Spanned<u64>,
    #[serde(default)]
    joined: bool,
    founder: Spanned<RegionName>,
    #[serde(default)]
    founder_removed: bool,
    #[serde(default = "default_data")]
    data: NonEmptyPath,
    #[serde(default = "default_admin_socket")]
    admin_socket: NonEmptyPath,
    #[serde(default = "default_pid_file")]
    pid_file: NonEmptyPath,
    #[serde(default)]
    log_format: LogFormat,
    memory_mb: Option<Spanned<u32>>,
    api: FileApi,
    peers: FilePeers,
    member: Vec<Spanned<FileMember>>,
    #[serde(default)]
    egress: FileEgress,
    #[serde(default)]
    fairness: Shares,
    audit: Option<Spanned<audit::FileAudit>>,
    #[serde(default)]
    workspaces: FileWorkspaces,
    #[serde(default)]
    raft: Option<Spanned<FileTiming>>,
    #[serde(default)]
    disk: FileDisk,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields, default)]
struct FileDisk {
    reserve_mb: u32,
    encryption_keys: Option<NonEmptyPath>,
}

impl Default for FileDisk {
    fn default() -> Self {
        Self { reserve_mb: DISK_RESERVE_MB, encryption_keys: None }
    }
}

/// Enough for a few snapshots of a small state, and for the log while they are written.
const DISK_RESERVE_MB: u32 = 128;

/// Addresses and networks, `10.0.0.0/8` for instance.
#[derive(Deserialize, Default)]
#[serde(deny_unknown_fields, default)]
struct FileEgress {
    allow: Vec<Spanned<String>>,
    deny: Vec<Spanned<String>>,
}

impl FileEgress {
    fn rules(self) -> Result<AddressRules, ConfigProblem> {
        let networks = |list: Vec<Spanned<String>>| {
            let network = |text: Spanned<String>| {
                let span = text.span();
                text.into_inner().parse::<Network>().map_err(|error| (Some(span), error.to_string()))
            };
            list.into_iter().map(network).collect::<Result<Vec<_>, _>>()
        };
        Ok(AddressRules::new(networks(self.allow)?, networks(self.deny)?))
    }
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct FileApi {
    listen: Spanned<String>,
    url: Spanned<String>,
    domain: Option<Spanned<String>>,
    certificate: NonEmptyPath,
    key: NonEmptyPath,
    client_ca: NonEmptyPath,
    client_certificates_through: Option<Vec<RegionName>>,
    tokens: NonEmptyPath,
    token_webhook: Option<NonEmptyPath>,
    #[serde(default)]
    users_outlast_copy: bool,
    authentication_config: Option<NonEmptyPath>,
    #[serde(default)]
    ca: Option<NonEmptyPath>,
    #[serde(default)]
    service_account_key: Option<NonEmptyPath>,
    #[serde(default)]
    service_account_issuer: Option<Spanned<String>>,
}

impl FileApi {
    fn check(self, directory: &Path, federation: &str, lookup: Lookup) -> Result<Api, ConfigProblem> {
        Ok(Api {
            listen: socket(&self.listen, lookup)?,
            url: check_url(&self.url)?,
            domain: self.domain.map(|domain| workspaces::check_domain(domain, self.url.as_ref())).transpose()?,
            certificate: directory.join(self.certificate),
            key: directory.join(self.key),
            client_ca: directory.join(self.client_ca),
            client_certificates_through: self.client_certificates_through,
            tokens: directory.join(self.tokens),
            authentication_config: self.authentication_config.map(|file| directory.join(file)),
            token_webhook: self.token_webhook.map(|file| directory.join(file)),
            ca: self.ca.map(|ca| directory.join(ca)),
            service_account_key: self.service_account_key.map(|key| directory.join(key)),
            service_account_issuer: match &self.service_account_issuer {
                Some(issuer) => check_issuer(issuer)?,
                None => format!("https://hanse.{federation}"),
            },
        })
    }
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct FilePeers {
    listen: Spanned<String>,
    certificate: NonEmptyPath,
    key: NonEmptyPath,
    ca: NonEmptyPath,
    #[serde(default)]
    authority_certificate: Option<Spanned<NonEmptyPath>>,
    #[serde(default)]
    authority_key: Option<Spanned<NonEmptyPath>>,
    #[serde(default)]
    certificate_life_s: Option<Spanned<u64>>,
}

impl FilePeers {
    fn check(self, directory: &Path, lookup: Lookup) -> Result<Peers, ConfigProblem> {
        let authority = match (self.authority_certificate, self.authority_key) {
            (Some(certificate), Some(key)) => Some(AuthorityFiles {
                certificate: directory.join(certificate.into_inner()),
                key: directory.join(key.into_inner()),
            }),
            (None, None) => None,
            (Some(one), None) | (None, Some(one)) => {
                let why = "authority_certificate and authority_key belong together: write both or none".to_owned();
                return Err((Some(one.span()), why));
            }
        };
        Ok(Peers {
            listen: socket(&self.listen, lookup)?,
            certificate: directory.join(self.certificate),
            key: directory.join(self.key),
            ca: directory.join(self.ca),
            authority,
            certificate_life: self.certificate_life_s.map_or(Ok(CERTIFICATE_LIFE), check_life)?,
        })
    }
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct FileMember {
    daemon: u64,
    region: RegionName,
    name: String,
    peers: Spanned<String>,
    api: String,
    #[serde(default)]
    learner: bool,
}

fn default_data() -> NonEmptyPath {
    NonEmptyPath("data".into())
}

fn default_admin_socket() -> NonEmptyPath {
    NonEmptyPath("admin.sock".into())
}

fn default_pid_file() -> NonEmptyPath {
    NonEmptyPath(PID_FILE.into())
}

impl File {
    pub(super) fn check(self, directory: &Path, lookup: Lookup) -> Result<Config, ConfigProblem> {
        if !is_segment(self.federation.as_ref()) {
            let why = format!("federation {:?}: write lower case letters, digits and '-'", self.federation.as_ref());
            return Err((Some(self.federation.span()), why));
        }
        let daemon = *self.daemon.as_ref();
        let daemon_span = self.daemon.span();
        let users_outlast_copy = self.api.users_outlast_copy;
        let api = self.api.check(directory, self.federation.as_ref(), lookup)?;
        let learners = check_learners(&self.member)?;
        let members = check_members(self.member, lookup)?;
        let egress = self.egress.rules()?;
        let raft = match self.raft {
            Some(timing) => check_timing(timing)?,
            None => Timing::default(),
        };
        let Some(own) = members.iter().find(|member| member.daemon.0 == daemon) else {
            let why = format!("daemon {daemon} is not among the members: add a [[member]] with daemon = {daemon}");
            return Err((Some(daemon_span), why));
        };
        if own.region != self.region {
            let why = format!(
                "daemon {daemon} is a member of region {}, not of {}: write one of them in both places",
                own.region, self.region
            );
            return Err((Some(daemon_span), why));
        }
        if !self.founder_removed && !members.iter().any(|member| member.region == *self.founder.as_ref()) {
            let regions: BTreeSet<&str> = members.iter().map(|member| member.region.as_str()).collect();
            let regions = regions.into_iter().collect::<Vec<_>>().join(", ");
            return Err((
                Some(self.founder.span()),
                format!("founder {:?} has no member: write one of {regions}", self.founder.as_ref()),
            ));
        }
        Ok(Config {
            path: PathBuf::new(),
            federation: self.federation.into_inner(),
            site: self.site.map_or_else(|| Ok(self.region.to_string()), check_site)?,
            region: self.region,
            daemon: DaemonId(daemon),
            joined: self.joined,
            reads_format: hanse_store::format::NEWEST,
            is_drill: false,
            founder: self.founder.into_inner(),
            data: directory.join(self.data),
            admin_socket: directory.join(self.admin_socket),
            pid_file: directory.join(self.pid_file),
            log_format: self.log_format,
            memory_bytes: self.memory_mb.as_ref().map(check_memory).transpose()?,
            api,
            peers: self.peers.check(directory, lookup)?,
            members,
            learners,
            egress,
            fairness: self.fairness,
            audit: self.audit.map(|given| audit::check(given, directory)).transpose()?,
            raft,
            workspaces: WorkspaceLimits { users_outlast_copy, ..self.workspaces.check()? },
            encryption_keys: self.disk.encryption_keys.map(|keys| directory.join(keys)),
            disk_reserve_bytes: u64::from(self.disk.reserve_mb) << 20,
        })
    }
}

fn check_memory(megabytes: &Spanned<u32>) -> Result<u64, ConfigProblem> {
    match *megabytes.get_ref() {
        given if given >= MEMORY_MB_MIN => Ok(u64::from(given) << 20),
        given => Err((
            Some(megabytes.span()),
            format!("memory_mb = {given}: write at least {MEMORY_MB_MIN}, or remove the key"),
        )),
    }
}

fn check_site(site: Spanned<String>) -> Result<String, ConfigProblem> {
    if is_segment(site.as_ref()) {
        return Ok(site.into_inner());
    }
    Err((Some(site.span()), format!("site {:?}: write lower case letters, digits and '-'", site.as_ref())))
}

/// Returns the learners. Each needs a voter in its region, or nobody would found the group that it waits for.
fn check_learners(entries: &[Spanned<FileMember>]) -> Result<BTreeSet<DaemonId>, ConfigProblem> {
    let mut learners = BTreeSet::new();
    for entry in entries.iter().filter(|entry| entry.get_ref().learner) {
        let FileMember { daemon, region, .. } = entry.get_ref();
        if !entries.iter().map(Spanned::get_ref).any(|other| other.region == *region && !other.learner) {
            let why = format!("region {region} has only learners: add its voters, or remove learner = true");
            return Err((Some(entry.span()), why));
        }
        learners.insert(DaemonId(*daemon));
    }
    Ok(learners)
}

fn check_life(seconds: Spanned<u64>) -> Result<Duration, ConfigProblem> {
    let life = Duration::from_secs(*seconds.as_ref());
    if CERTIFICATE_LIFE_MIN <= life && life <= CERTIFICATE_LIFE_MAX {
        return Ok(life);
    }
    let (min, max) = (CERTIFICATE_LIFE_MIN.as_secs(), CERTIFICATE_LIFE_MAX.as_secs());
    Err((Some(seconds.span()), format!("certificate_life_s = {}: write a number from {min} to {max}", life.as_secs())))
}

fn check_url(url: &Spanned<String>) -> Result<String, ConfigProblem> {
    let text = url.as_ref().as_str();
    let host = text.strip_prefix("https://").unwrap_or_default();
    if host.is_empty() || host.contains(['/', '?', '#', ' ', '@']) {
        let why = format!("url {text:?}: write https://HOST:PORT, without a path or a slash at the end");
        return Err((Some(url.span()), why));
    }
    Ok(text.to_owned())
}

/// As upstream requires: token verifiers discover the keys below this URL.
fn check_issuer(issuer: &Spanned<String>) -> Result<String, ConfigProblem> {
    let text = issuer.as_ref().as_str();
    let rest = text.strip_prefix("https://").unwrap_or_default();
    if rest.is_empty() || rest.contains(|c: char| matches!(c, '?' | '#') || c.is_whitespace() || c.is_control()) {
        let why = format!("service_account_issuer {text:?}: write a URL that begins with https://, without ? and #");
        return Err((Some(issuer.span()), why));
    }
    Ok(text.to_owned())
}

fn check_members(entries: Vec<Spanned<FileMember>>, lookup: Lookup) -> Result<Vec<Member>, ConfigProblem> {
    if entries.len() > MEMBERS_MAX {
        let why = format!("{} members are more than {MEMBERS_MAX}: remove some", entries.len());
        return Err((entries.last().map(Spanned::span), why));
    }
    let mut members: Vec<Member> = Vec::with_capacity(entries.len());
    for entry in entries {
        let span = entry.span();
        let entry = entry.into_inner();
        let wrong = |why: String| Err((Some(span.clone()), why));
        if entry.daemon == 0 || entry.daemon > DAEMON_ID_MAX {
            return wrong(format!("daemon {}: write a number from 1 to {DAEMON_ID_MAX}", entry.daemon));
        }
        if !is_segment(&entry.name) {
            return wrong(format!("member name {:?}: write lower case letters, digits and '-'", entry.name));
        }
        let peers = socket(&entry.peers, lookup)?;
        if peers.port() == 0 {
            return wrong(format!("member {}: peers has port 0: write the port that others reach", entry.name));
        }
        for other in &members {
            let twice = if other.daemon.0 == entry.daemon {
                format!("daemon = {}", entry.daemon)
            } else if other.name == entry.name {
                format!("name = {:?}", entry.name)
            } else if other.peers == peers {
                format!("peers = \"{peers}\"")
            } else {
                continue;
            };
            return wrong(format!(
                "members {:?} and {:?} both have {twice}: remove or change one",
                other.name, entry.name
            ));
        }
        members.push(Member {
            daemon: DaemonId(entry.daemon),
            region: entry.region,
            name: entry.name,
            peers,
            api: entry.api,
        });
    }
    Ok(members)
}
