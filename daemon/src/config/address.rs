//! `HOST:PORT` addresses, where the host may be a DNS name. A name is resolved once, when the daemon starts.

use std::io;
use std::net::{SocketAddr, ToSocketAddrs};
use std::str::FromStr;

use toml::Spanned;

use super::ConfigProblem;

/// Resolves `NAME:PORT`.
pub(crate) type Lookup = fn(&str) -> io::Result<Vec<SocketAddr>>;
/// The system's resolver. Blocks.
pub(crate) const SYSTEM: Lookup = |text| text.to_socket_addrs().map(Iterator::collect);

/// An address as written, and resolved.
#[derive(Debug, Clone)]
pub(crate) struct Address {
    pub(crate) text: String,
    pub(crate) socket: SocketAddr,
}

impl FromStr for Address {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        Ok(Self { text: text.to_owned(), socket: resolve(text, SYSTEM)? })
    }
}

pub(super) fn socket(text: &Spanned<String>, lookup: Lookup) -> Result<SocketAddr, ConfigProblem> {
    resolve(text.as_ref(), lookup).map_err(|why| (Some(text.span()), why))
}

/// Picks the lowest of several addresses, IPv4 first, so that all machines pick the same one.
fn resolve(text: &str, lookup: Lookup) -> Result<SocketAddr, String> {
    if let Ok(socket) = text.parse() {
        return Ok(socket);
    }
    let is_name = |host: &str| matches!(host.try_into(), Ok(rustls_pki_types::ServerName::DnsName(_)));
    let Some((host, _)) = text.split_once(':').filter(|(host, port)| is_name(host) && port.parse::<u16>().is_ok())
    else {
        return Err(format!(
            "{text:?} is no address: write HOST:PORT, such as eu-1.example.net:6443, 192.0.2.1:6443 or [::]:6443"
        ));
    };
    let found = lookup(text).and_then(|all| all.into_iter().min().ok_or_else(|| io::ErrorKind::NotFound.into()));
    found.map_err(|error| {
        format!("{host} has no address ({error}): add it to DNS or /etc/hosts, or write an IP address")
    })
}
