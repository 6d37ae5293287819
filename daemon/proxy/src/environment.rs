//! Chooses the environment's proxy by Go's rules (golang.org/x/net/http/httpproxy).

use std::net::IpAddr;

use http::Uri;
use ipnet::IpNet;

use crate::port;

/// The proxy for a server; `None` to dial it directly.
#[must_use]
pub fn of_environment(server: &Uri) -> Option<String> {
    let variable = |name: &str| {
        let names = [name.to_owned(), name.to_lowercase()];
        names.iter().filter_map(|name| std::env::var(name).ok()).find(|value| !value.is_empty())
    };
    variable(if server.scheme_str() == Some("http") { "HTTP_PROXY" } else { "HTTPS_PROXY" })
        .filter(|_| !is_direct(server, &variable("NO_PROXY").unwrap_or_default()))
}

/// Whether Go would bypass the environment's proxy: for loopback, and for hosts that match `NO_PROXY`.
fn is_direct(server: &Uri, no_proxy: &str) -> bool {
    let host = server.host().unwrap_or_default().trim_matches(['[', ']']).to_lowercase();
    let address = host.parse().ok().map(|address: IpAddr| address.to_canonical());
    let matches = |entry: &str| {
        if let Ok(network) = entry.parse::<IpNet>() {
            return address.is_some_and(|address| network.contains(&address));
        }
        let (name, own_port) = match entry.rsplit_once(':') {
            Some((name, own_port)) if entry.parse::<IpAddr>().is_err() => (name, own_port),
            _ => (entry, ""),
        };
        let is_named = match (address, name.trim_matches(['[', ']']).parse::<IpAddr>()) {
            (Some(address), Ok(named)) => address == named.to_canonical(),
            (None, Err(_)) => is_in_domain(&host, name),
            _ => false,
        };
        entry == "*" || (is_named && (own_port.is_empty() || own_port == port(server).to_string()))
    };
    host == "localhost"
        || address.is_some_and(|address| address.is_loopback())
        || no_proxy.to_lowercase().split(',').map(str::trim).any(matches)
}

/// `example.net` names itself and its subdomains. `.example.net` and `*.example.net` name only the subdomains.
fn is_in_domain(host: &str, name: &str) -> bool {
    match name.strip_prefix("*.").or_else(|| name.strip_prefix('.')) {
        Some(domain) => host.ends_with(&format!(".{domain}")),
        None => !name.is_empty() && (host == name || host.ends_with(&format!(".{name}"))),
    }
}

#[cfg(test)]
mod tests {
    #[test]
    fn no_proxy_is_compared_with_the_server_as_go_does() {
        for (server, no_proxy, is_direct) in [
            ("127.0.0.1:6443", "", true),
            ("[::1]:6443", "", true),
            ("eu.example.net", "", false),
            ("eu.example.net.", ",", false),
            ("eu.example.net", "other, Example.net,", true),
            ("eu.example.net", "ample.net", false),
            ("eu.example.net", "*.example.net", true),
            ("eu.example.net", "*example.net", false),
            ("example.net", ".example.net", false),
            ("eu.example.net:6443", "eu.example.net:6443", true),
            ("eu.example.net", "eu.example.net:6443", false),
            ("eu.example.net", "example.net:443", true),
            ("eu.example.net", "10.0.0.0/8,:443", false),
            ("10.1.2.3", "10.0.0.0/8", true),
            ("10.1.2.3", "10.9.9.9/8", true),
            ("10.1.2.3", "a,*", true),
            ("10.1.2.3", "10.1.2.4", false),
            ("10.1.2.3", ".2.3", false),
            ("10.1.2.3:6443", "10.1.2.3:6443", true),
            ("[fd00::1]", "fd00:0::1", true),
            ("[fd00::1]", "[fd00::1]:443", true),
            ("[fd00::1]", "[fd00::1]:444", false),
            ("[fd00::1]", "fd00::/8", true),
        ] {
            let url = format!("https://{server}").parse().unwrap();
            assert_eq!(super::is_direct(&url, no_proxy), is_direct, "{server} {no_proxy}");
        }
    }
}
