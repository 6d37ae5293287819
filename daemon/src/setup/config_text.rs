//! Renders the commented `hansed.toml` of `hansed init` and `hansed join`.

use std::io::{self, Write};

use hanse_base::id::RegionName;

use crate::config::{Config, address};
use crate::keys::api_certificate;
use crate::keys::pki::{SECRET, write_file};
use crate::members::join::Contact;
use crate::setup::machine::Machine;

const USERS_OUTLAST_COPY: &str =
    "# The federation's users and issuers stay valid while the region of `root` is away.\nusers_outlast_copy = true\n";

/// A daemon's identity within its federation.
pub(super) struct Membership<'a> {
    pub(super) federation: &'a str,
    pub(super) region: &'a RegionName,
    pub(super) founder: &'a RegionName,
    pub(super) daemon: u64,
    /// False for the first daemon of a region, which founds its group.
    pub(super) joined: bool,
    pub(super) url: &'a str,
    pub(super) issuer: &'a str,
    /// The federation's value of the key of this name.
    pub(super) users_outlast_copy: bool,
    pub(super) others: &'a [Contact],
}

/// Signs the API's certificate, and writes the configuration last: a daemon without one has not joined.
pub(super) fn write(machine: &Machine, membership: &Membership<'_>) -> anyhow::Result<Config> {
    let text = render(machine, membership);
    let config = Config::parse_with(&text, &machine.config, address::SYSTEM)?;
    if let Some(missing) = api_certificate::take_own(&config)? {
        writeln!(io::stderr(), "{missing}")?;
    }
    write_file(&machine.config, text.as_bytes(), SECRET)?;
    machine.hand_over()?;
    Ok(config)
}

fn render(machine: &Machine, membership: &Membership<'_>) -> String {
    let Membership { federation, region, founder, daemon, joined, url, issuer, others, .. } = membership;
    let Machine { name, api_listen, peers_listen, .. } = machine;
    let state = if machine.keys() == machine.state { String::new() } else { format!("{}/", machine.state.display()) };
    let line = |key: &str, file: &str| {
        if machine.keys().join(file).exists() { format!("{key} = \"{file}\"\n") } else { String::new() }
    };
    let (ca, signing) = (line("ca", "api-ca.crt"), line("service_account_key", "service-account.key"));
    // Without the key, programs that do not know it can read the file.
    let site = machine.site.as_ref().map(|site| format!("\n# Where this daemon stands.\nsite = \"{site}\"\n"));
    let site = site.unwrap_or_default();
    let outlast = if membership.users_outlast_copy { USERS_OUTLAST_COPY } else { "" };
    let is_listed = founder == region || others.iter().any(|other| other.region == **founder);
    let removed = if is_listed { "" } else { "founder_removed = true\n" };
    let mut text = format!(
        r#"# Daemon {name}. After a change, type `hansed check` and restart it. docs/reference/configuration.md has every key.

# Who this daemon is. Do not change these.
federation = "{federation}"
region = "{region}"
daemon = {daemon}
joined = {joined}
founder = "{founder}"
{removed}{site}
# Every write waits for the disk of `data`.
data = "{state}data"
admin_socket = "{state}admin.sock"
pid_file = "{state}hansed.pid"

[api]
listen = "{api_listen}"
# Where clients reach the region: the same in all its daemons.
url = "{url}"
# The daemon renews a certificate that Hanse has signed.
certificate = "{state}api.crt"
key = "api.key"
{ca}# Who gets in. The daemon reloads the tokens when the file changes.
client_ca = "client-ca.crt"
tokens = "tokens.csv"
# authentication_config = "oidc.yaml"
{signing}service_account_issuer = "{issuer}"
{outlast}
# Other daemons, over UDP.
[peers]
listen = "{peers_listen}"
certificate = "{state}peer.crt"
key = "peer.key"
ca = "root.crt"
authority_certificate = "region.crt"
authority_key = "region.key"

# This daemon, and those that it asks first. `hanse members` shows who belongs to the federation now.
"#
    );
    let others =
        others.iter().map(|other| (&other.daemon, &other.region, &other.name, other.peers.to_string(), &other.api));
    for (daemon, region, name, peers, api) in
        [(daemon, *region, name, machine.peers.text.clone(), &machine.api)].into_iter().chain(others)
    {
        let [name, api] = [name, api].map(|text| toml::Value::from(text.as_str()));
        text.push_str(&format!(
            "[[member]]\ndaemon = {daemon}\nregion = \"{region}\"\nname = {name}\npeers = \"{peers}\"\napi = {api}\n"
        ));
    }
    text
}
