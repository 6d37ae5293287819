//! `hansed init`: sets up the first daemon of a federation on a real machine. It keeps every existing file, so it can
//! be repeated.

use std::fs;
use std::io::{self, Write};
use std::os::unix::fs::DirBuilderExt;
use std::path::Path;
use std::time::{Duration, Instant};

use anyhow::{Result, bail, ensure};
use clap::Args;
use hanse_base::id::{DaemonId, RegionName};
use hanse_base::random::{Random, SystemRandom};
use hanse_usage::quoted;
use serde_json::json;
use sha2::{Digest, Sha256};

use crate::config::{CERTIFICATE_LIFE, Config, DAEMON_ID_MAX};
use crate::keys::authority::{RegionAuthority, Root};
use crate::keys::pki::{
    Authority, PUBLIC, SECRET, SHARD_ADMIN_GROUP, SHARD_ADMIN_USER, Subject, Tokens, exists, make_signing_key,
    read_file, write_file,
};
use crate::setup::admin_socket::ask;
use crate::setup::config_text::{self, Membership};
use crate::setup::kubeconfig::Kubeconfig;
use crate::setup::machine::{ADMIN, Machine, MachineArgs};
use crate::setup::prepare::check_regions;
use crate::setup::up::parse_region;

/// Timeout from the start of the service until its region has a leader and can create a token.
const TOKEN_TIMEOUT: Duration = Duration::from_secs(30);

/// Flags of `hansed init`.
#[derive(Debug, Args)]
#[command(after_help = "Examples:
  hansed init --region eu --address eu-1.example.net
  hansed init --region eu --address 192.0.2.1 --region-address eu.example.net

Type it once for a federation. All other daemons and regions use `hansed join`.")]
pub(crate) struct InitArgs {
    /// The first region, which holds the workspace `root`
    #[arg(long, value_parser = parse_region)]
    region: RegionName,
    #[command(flatten)]
    machine: MachineArgs,
}

/// Creates the missing files, starts the daemon, and prints the next commands.
///
/// # Errors
/// The flags conflict with an existing installation, a file cannot be written, or the service does not start. The
/// message says what to do.
pub(crate) fn init(InitArgs { region, machine }: InitArgs) -> Result<()> {
    check_regions(std::slice::from_ref(&region)).map_err(anyhow::Error::msg)?;
    let machine = machine.machine(|_| format!("{region}-1"))?;
    let url = machine.founding_url()?;
    let config = if machine.config.exists() { Config::load(&machine.config)? } else { found(&machine, &region, url)? };
    let (own, path) = (config.own(), machine.config.display());
    ensure!(
        (&config.region, &own.name, &own.api) == (&region, &machine.name, &machine.api)
            && machine.url.iter().all(|url| *url == config.api.url),
        "{path} is that of {} at {}, in region {} at {}, and stays: edit it, or give another --data-dir",
        own.name,
        own.api,
        config.region,
        config.api.url
    );
    ensure!(
        machine.site.iter().all(|site| *site == config.site),
        "{path} has the site {}, and stays: edit `site` there",
        config.site
    );
    machine.hand_over()?;
    let (first, token) = match machine.start()? {
        Some(command) => (format!("Start it:\n  {command}"), "TOKEN".to_owned()),
        None => (format!("It runs as {}.service.", machine.unit()), join_token(&config.admin_socket)?),
    };
    let hanse = machine.hanse();
    let admin = machine.keys().join(ADMIN);
    Ok(writeln!(
        io::stdout(),
        "{name} of region {region} is configured in {path}. {first}

Use it, here or with a copy of the kubeconfig:
  kubectl --kubeconfig {admin}/kubeconfig get workspaces
  {hanse} status

Add a machine. `{hanse} token create --role voter` makes a token for each:
  hansed join --address HOST --token {token}

{admin} holds the federation's root key. Only new regions need it: move it offline.",
        name = own.name,
        admin = quoted(&admin)
    )?)
}

fn found(machine: &Machine, region: &RegionName, url: &str) -> Result<Config> {
    machine.prepare()?;
    let (keys, admin) = (machine.keys(), machine.keys().join(ADMIN));
    fs::DirBuilder::new().recursive(true).mode(0o700).create(&admin)?;
    let root = Root::load_or_make(&admin)?;
    // Derived from the root, so that a repeated run gets the same id.
    let federation = &format!("{:x}", Sha256::digest(root.certificate_pem()))[..8];
    let authority = RegionAuthority::load_or_make(&root, &admin, federation, region)?;
    let clients = Authority::load_or_make(&admin, "client-ca", "hanse client authority")?;
    let (certificate, key) = RegionAuthority::paths(&admin, region);
    for (original, name, mode) in [
        (admin.join("root.crt"), "root.crt", PUBLIC),
        (admin.join("root.crt"), "api-ca.crt", PUBLIC),
        (admin.join("client-ca.crt"), "client-ca.crt", PUBLIC),
        (certificate, "region.crt", PUBLIC),
        (key, "region.key", SECRET),
    ] {
        write_new(&keys.join(name), &read_file(&original)?, mode)?;
    }
    make_signing_key(&keys.join("service-account.key"))?;
    let subject = Subject::Client { user: SHARD_ADMIN_USER, group: SHARD_ADMIN_GROUP };
    clients.load_or_issue(&admin.join("shard-admin.crt"), &admin.join("shard-admin.key"), &subject)?;
    let kubeconfig = Kubeconfig {
        regions: &[(region.to_string(), url.to_owned())],
        daemons: &[],
        authority_pem: root.certificate_pem(),
        token: &Tokens::load_or_make(&keys.join("tokens.csv"))?.kcp_admin,
        shard_admin: None,
        is_drill: false,
    };
    let path = admin.join("kubeconfig");
    if !read_file(&path).is_ok_and(|text| kubeconfig.is_served_by(&text)) {
        write_new(&path, &kubeconfig.render(), SECRET)?;
    }
    let daemon = 1 + SystemRandom.number() % DAEMON_ID_MAX;
    authority.provide(&machine.state.join("peer.crt"), &keys.join("peer.key"), DaemonId(daemon), CERTIFICATE_LIFE)?;
    let issuer = &format!("https://hanse.{federation}");
    config_text::write(
        machine,
        &Membership {
            federation,
            region,
            founder: region,
            daemon,
            joined: false,
            url,
            issuer,
            users_outlast_copy: true,
            others: &[],
        },
    )
}

pub(super) fn write_new(path: &Path, text: &str, mode: u32) -> Result<()> {
    if !exists(path)? {
        write_file(path, text.as_bytes(), mode)?;
    }
    ensure!(read_file(path)? == text, "{} belongs to another installation: move it away first", path.display());
    Ok(())
}

/// Creates a join token, like `hanse token create --role voter --ttl 1h`.
fn join_token(socket: &Path) -> Result<String> {
    let request = json!({"request": "grant", "role": "voter", "ttl_ms": hanse_store::token::TOKEN_MS_MAX});
    let end = Instant::now() + TOKEN_TIMEOUT;
    loop {
        let response = ask(socket, &request, TOKEN_TIMEOUT).unwrap_or_else(|error| json!({"error": error.to_string()}));
        match response["token"].as_str() {
            Some(token) => return Ok(token.to_owned()),
            None if Instant::now() > end => {
                bail!("the daemon makes no token: {}: see `hanse status`", response["error"])
            }
            None => std::thread::sleep(Duration::from_millis(100)),
        }
    }
}
