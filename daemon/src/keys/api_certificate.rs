//! Issues and renews the API's serving certificate, if Hanse manages it. Each daemon's certificate names that daemon's
//! address.
//!
//! The region's authority signs it. Clients trust it only if the file `[api] ca` contains the federation's root.
//! Without that root this module signs nothing, and it never renews a certificate from another issuer.

use std::net::IpAddr;

use rcgen::KeyPair;
use rustls::client::verify_server_name;
use rustls::server::ParsedCertificate;
use rustls_pki_types::pem::PemObject;
use rustls_pki_types::{CertificateDer, DnsName, ServerName};
use x509_parser::parse_x509_certificate;

use crate::config::Config;
use crate::keys::authority::{RegionAuthority, begins_later, time_left};
use crate::keys::pki::{MADE_HERE, PUBLIC, PkiError, SECRET, SERVER_LIFE, exists, make, read_file, write_file};

/// Issues a joining daemon its own certificate, unless the one that it received from another daemon covers its address.
/// Returns a warning if a certificate is needed and cannot be issued.
///
/// # Errors
/// A [`PkiError`] if a file cannot be read or written, or signing fails.
pub(crate) fn take_own(config: &Config) -> Result<Option<String>, PkiError> {
    let given = kept(config)?;
    let unnamed = unnamed_address(config, &given);
    if unnamed.is_none() && (names_all(config, &given) || !is_made_here(&given)) {
        return Ok(None);
    }
    let Some(authority) = trusted_authority(config)? else {
        let (certificate, key) = (config.api.certificate.display(), config.api.key.display());
        return Ok(unnamed.map(|address| format!(
            "the API's certificate does not name {address}, and clients refuse it there: put one that names it, and its key, in the \
             places of {certificate} and {key}"
        )));
    };
    let key = KeyPair::generate().map_err(|source| make(&config.own().name, source))?.serialize_pem();
    write_file(&config.api.key, key.as_bytes(), SECRET)?;
    sign(config, &authority, &key).map(|()| None)
}

/// Signs a new certificate for the same key if there is none, or if Hanse issued the current one and it expires soon or
/// does not name this daemon's address. Returns whether it signed one.
///
/// # Errors
/// A [`PkiError`] if a file cannot be read or written, or signing fails.
pub(crate) fn renew(config: &Config) -> Result<bool, PkiError> {
    let kept = kept(config)?;
    let is_good = time_left(&kept) > SERVER_LIFE / 3 && !begins_later(&kept) && names_all(config, &kept);
    if is_good || !kept.is_empty() && !is_made_here(&kept) {
        return Ok(false);
    }
    let Some(authority) = trusted_authority(config)? else { return Ok(false) };
    sign(config, &authority, &read_file(&config.api.key)?).map(|()| true)
}

/// Whether [`renew`] would sign a missing certificate.
///
/// # Errors
/// A [`PkiError`] if a file of the authorities cannot be used.
pub(crate) fn can_sign(config: &Config) -> Result<bool, PkiError> {
    Ok(trusted_authority(config)?.is_some())
}

/// Returns the host that clients connect to (the region's, or else this daemon's own) if the PEM certificate does not
/// name it.
pub(crate) fn unnamed_address(config: &Config, certificate_pem: &str) -> Option<String> {
    let host = shared_name(config).or_else(|| own_name(config)).unwrap_or_else(|| address(config).into());
    (!is_for(certificate_pem, &host)).then(|| host.to_str().into_owned())
}

/// The hosts that a certificate issued by Hanse names, besides loopback and the workspaces' wildcard.
fn hosts(config: &Config) -> impl Iterator<Item = ServerName<'static>> {
    [Some(address(config).into()), own_name(config), shared_name(config)].into_iter().flatten()
}

fn names_all(config: &Config, certificate_pem: &str) -> bool {
    let workspace = config.api.domain.as_ref().and_then(|domain| ServerName::try_from(format!("root.{domain}")).ok());
    hosts(config).chain(workspace).all(|host| is_for(certificate_pem, &host))
}

fn own_name(config: &Config) -> Option<ServerName<'static>> {
    DnsName::try_from(host_of(&config.own().api).to_owned()).ok().map(ServerName::DnsName)
}

fn kept(config: &Config) -> Result<String, PkiError> {
    if exists(&config.api.certificate)? { read_file(&config.api.certificate) } else { Ok(String::new()) }
}

fn is_for(certificate_pem: &str, name: &ServerName<'_>) -> bool {
    let ders = ders(certificate_pem);
    ders.first()
        .and_then(|der| ParsedCertificate::try_from(der).ok())
        .is_some_and(|it| verify_server_name(&it, name).is_ok())
}

fn sign(config: &Config, authority: &RegionAuthority, key_pem: &str) -> Result<(), PkiError> {
    let mut addresses = vec![IpAddr::from([127, 0, 0, 1]), IpAddr::from([0, 0, 0, 0, 0, 0, 0, 1])];
    let mut names = vec!["localhost".to_owned()];
    for host in hosts(config) {
        match host {
            ServerName::IpAddress(address) => addresses.push(address.into()),
            name => names.push(name.to_str().into_owned()),
        }
    }
    names.extend(config.api.domain.iter().map(|domain| format!("*.{domain}")));
    addresses.sort_unstable();
    addresses.dedup();
    names.dedup();
    let chain = authority.sign_server(key_pem, &config.own().name, &addresses, names)?;
    write_file(&config.api.certificate, chain.as_bytes(), PUBLIC)
}

/// The region's authority, if clients that verify with `[api] ca` trust it.
fn trusted_authority(config: &Config) -> Result<Option<RegionAuthority>, PkiError> {
    let (Some(files), Some(ca)) = (&config.peers.authority, &config.api.ca) else { return Ok(None) };
    let authority = RegionAuthority::load(&files.certificate, &files.key, &config.federation, &config.region)?;
    let is_trusted = ders(&read_file(ca)?).iter().any(|above| authority.is_below(above));
    Ok(is_trusted.then_some(authority))
}

/// This daemon's IP address. Falls back to its peer address if the API listens on all addresses.
fn address(config: &Config) -> IpAddr {
    let listens = config.api.listen.ip();
    if listens.is_unspecified() { config.own().peers.ip() } else { listens }
}

/// The host of the region's URL, which all of its daemons serve. `None` if that host belongs to another daemon.
fn shared_name(config: &Config) -> Option<ServerName<'static>> {
    let is_others = |host: &str| {
        let others = config.members.iter().filter(|member| member.daemon != config.daemon);
        others.into_iter().any(|member| host_of(&member.api) == host)
    };
    let host = host_of(&config.api.url);
    if is_others(host) { None } else { ServerName::try_from(host.to_owned()).ok() }
}

/// The host of a URL, without the brackets of an IPv6 address.
pub(crate) fn host_of(url: &str) -> &str {
    let rest = url.split_once("://").map_or(url, |(_, rest)| rest);
    let authority = rest.split('/').next().unwrap_or(rest);
    match authority.strip_prefix('[') {
        Some(address) => address.split(']').next().unwrap_or(address),
        None => authority.rsplit_once(':').map_or(authority, |(host, _port)| host),
    }
}

/// Whether one of Hanse's authorities has signed it.
fn is_made_here(certificate_pem: &str) -> bool {
    let ders = ders(certificate_pem);
    let Some(Ok((_, parsed))) = ders.first().map(|der| parse_x509_certificate(der)) else { return false };
    let issuer = parsed.issuer().iter_common_name().next().and_then(|name| name.as_str().ok());
    issuer.is_some_and(|issuer| issuer.starts_with(MADE_HERE))
}

fn ders(pem: &str) -> Vec<CertificateDer<'static>> {
    CertificateDer::pem_slice_iter(pem.as_bytes()).filter_map(Result::ok).collect()
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::path::Path;

    use super::{host_of, renew, take_own, unnamed_address};
    use crate::config::{AuthorityFiles, Config};
    use crate::keys::authority::{RegionAuthority, Root};
    use crate::keys::pki::{Authority, Subject, read_file};
    use crate::testing::config;

    /// The second daemon of a region, with the certificate of the first. `trusted` are the authorities that clients know.
    fn second(directory: &Path, trusted: &[&str]) -> Config {
        let (at, mut config) = (|name: &str| directory.join(name), config());
        let root = Root::load_or_make(directory).unwrap();
        RegionAuthority::load_or_make(&root, directory, &config.federation, &config.region).unwrap();
        let (certificate, key) = RegionAuthority::paths(directory, &config.region);
        config.peers.authority = Some(AuthorityFiles { certificate, key });
        let api = Authority::load_or_make(directory, "own-ca", "hanse API authority").unwrap();
        (config.api.certificate, config.api.key) = (at("api.crt"), at("api.key"));
        let first = Subject::Server { name: "eu-1", address: "192.0.2.1".parse().unwrap() };
        api.load_or_issue(&config.api.certificate, &config.api.key, &first).unwrap();
        let known: String = trusted.iter().map(|name| read_file(&at(name)).unwrap()).collect();
        fs::write(at("ca.crt"), known).unwrap();
        config.api.ca = Some(at("ca.crt"));
        config.api.listen = "192.0.2.2:6443".parse().unwrap();
        config.api.url = "https://192.0.2.1:6443".to_owned();
        let mut other = config.own().clone();
        (other.daemon, other.api) = (hanse_base::id::DaemonId(99), config.api.url.clone());
        config.members.push(other);
        config
    }

    #[test]
    fn a_daemon_that_joins_gets_a_certificate_for_its_own_address_that_clients_believe() {
        let directory = tempfile::tempdir().unwrap();
        let mut config = second(directory.path(), &["own-ca.crt", "root.crt"]);
        let shown = |config: &Config| read_file(&config.api.certificate).unwrap();
        let (copied, key) = (shown(&config), read_file(&config.api.key).unwrap());
        assert_eq!(unnamed_address(&config, &copied), "192.0.2.2".parse().ok());
        assert_eq!(take_own(&config).unwrap(), None);
        let own = shown(&config);
        assert_eq!(unnamed_address(&config, &own), None);
        assert_ne!(read_file(&config.api.key).unwrap(), key, "the key of another daemon is not kept");
        assert!(!renew(&config).unwrap() && shown(&config) == own);
        // It moves.
        config.api.listen = "192.0.2.3:6443".parse().unwrap();
        assert!(renew(&config).unwrap() && unnamed_address(&config, &shown(&config)).is_none());
        // All daemons of the region share one name.
        config.api.url = "https://eu.example.com:6443".to_owned();
        assert_eq!(unnamed_address(&config, &shown(&config)).as_deref(), Some("eu.example.com"));
        assert!(renew(&config).unwrap() && unnamed_address(&config, &shown(&config)).is_none());
    }

    #[test]
    fn nothing_is_signed_that_clients_would_not_believe_or_that_somebody_else_has_made() {
        let directory = tempfile::tempdir().unwrap();
        let config = second(directory.path(), &["own-ca.crt"]);
        let copied = read_file(&config.api.certificate).unwrap();
        let missing = take_own(&config).unwrap().unwrap();
        assert!(missing.contains("does not name 192.0.2.2") && missing.contains("api.crt"), "{missing}");
        assert!(!renew(&config).unwrap());
        assert_eq!(read_file(&config.api.certificate).unwrap(), copied);
        let directory = tempfile::tempdir().unwrap();
        let config = second(directory.path(), &["root.crt"]);
        let others = Authority::load_or_make(directory.path(), "corporate", "corporate authority").unwrap();
        let made = others.issue(&Subject::Server { name: "x", address: "192.0.2.1".parse().unwrap() }).unwrap();
        fs::write(&config.api.certificate, &made.certificate_pem).unwrap();
        assert!(!renew(&config).unwrap());
    }

    #[test]
    fn the_host_of_an_url_is_found() {
        for (url, host) in [
            ("https://192.0.2.1:6443", "192.0.2.1"),
            ("https://eu.example.com", "eu.example.com"),
            ("https://[2001:db8::1]:6443/x", "2001:db8::1"),
        ] {
            assert_eq!(host_of(url), host);
        }
    }
}
