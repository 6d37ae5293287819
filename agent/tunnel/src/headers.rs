//! The tunnel's own headers, and the filter for the headers of clients and clusters. Both daemon and agent apply the
//! filter.

use http::header::{CONNECTION, SEC_WEBSOCKET_PROTOCOL, UPGRADE};
use http::{HeaderMap, HeaderName, HeaderValue};

/// Identifies one agent process, so that the daemon can match its control and data connections.
pub const INSTANCE: HeaderName = HeaderName::from_static("hanse-instance");
/// The agent's cluster that a request is for.
pub const CLUSTER: HeaderName = HeaderName::from_static("hanse-cluster");
/// The user who sends the request.
pub const USER: HeaderName = HeaderName::from_static("hanse-user");
/// The highest of [`ROLES`] that the user has; absent if the user has none.
pub const ROLE: HeaderName = HeaderName::from_static("hanse-role");
/// Each role includes those before it.
pub const ROLES: [&str; 4] = ["view", "edit", "admin", "cluster-admin"];

/// The longest head of a request or response on a data connection, or from a cluster. It has room for the tunnel's own
/// headers beside the 1 MiB of a client.
pub const HEAD_BYTES_MAX: u32 = (1 << 20) + (64 << 10);
/// The most header lines of such a head. It is the most for which [`HeaderMap`] cannot be made to panic by names that
/// collide: a fifth of its 32,768 places.
pub const HEADERS_MAX: usize = 6_500;

/// RFC 9110, section 7.6.1.
const HOP_BY_HOP: [&str; 7] = ["connection", "keep-alive", "te", "trailer", "transfer-encoding", "upgrade", "expect"];
/// Name prefixes of the headers that state a request's user or origin.
const IDENTITY: [&str; 8] =
    ["authorization", "proxy-", "impersonate-", "x-remote-", "hanse-", "x-forwarded-", "x-real-ip", "forwarded"];
/// A token as a subprotocol (k8s.io/apiserver/pkg/authentication/request/websocket).
const BEARER_PROTOCOL: &str = "base64url.bearer.authorization.k8s.io.";

/// Returns the headers to forward to the next hop. Only Kubernetes' two upgrade protocols pass: `h2c` would smuggle
/// requests past every check.
#[must_use]
pub fn passing(headers: &HeaderMap) -> HeaderMap {
    let words = |name| {
        headers.get_all(name).iter().flat_map(|value| value.to_str().unwrap_or_default().split(',')).map(str::trim)
    };
    let mut passing = HeaderMap::new();
    for (name, value) in headers {
        let text = name.as_str();
        let stays = HOP_BY_HOP.contains(&text) || IDENTITY.iter().any(|start| text.starts_with(start));
        if !stays && text != "host" && name != SEC_WEBSOCKET_PROTOCOL {
            passing.append(name, value.clone());
        }
    }
    words(CONNECTION).for_each(|name| drop(passing.remove(name)));
    let protocols: Vec<_> = words(SEC_WEBSOCKET_PROTOCOL).filter(|word| !word.starts_with(BEARER_PROTOCOL)).collect();
    if let (false, Ok(value)) = (protocols.is_empty(), protocols.join(", ").try_into()) {
        passing.insert(SEC_WEBSOCKET_PROTOCOL, value);
    }
    let asked = |known: &&str| words(UPGRADE).any(|word| word.eq_ignore_ascii_case(known));
    if let Some(protocol) = ["websocket", "SPDY/3.1"].into_iter().find(asked) {
        upgrade(&mut passing, protocol);
    }
    passing
}

/// Sets the headers that request or confirm an upgrade.
pub fn upgrade(headers: &mut HeaderMap, protocol: &'static str) {
    headers.insert(CONNECTION, HeaderValue::from_static("Upgrade"));
    headers.insert(UPGRADE, HeaderValue::from_static(protocol));
}

/// Whether a path, with or without a query, is free of path traversal: it cannot escape a prefix that is put before it.
#[must_use]
pub fn stays_below(target: &str) -> bool {
    let path = target.split(['?', '#']).next().unwrap_or_default().to_ascii_lowercase();
    let decoded = path.replace("%2e", ".").replace("%2f", "/").replace("%5c", "/");
    path.starts_with('/') && decoded.split(['/', '\\']).all(|segment| segment != "..")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn identity_and_the_matters_of_one_connection_do_not_pass() {
        let map = |text: &str| -> HeaderMap {
            let pairs = text.split('|').filter_map(|pair| pair.split_once(": "));
            pairs.map(|(name, value)| (name.parse().unwrap(), value.parse().unwrap())).collect()
        };
        for (sent, left) in [
            (
                "Accept: a|Accept: b|Authorization: x|Impersonate-Extra-A: x|X-Remote-Group: x|Hanse-Role: admin",
                "Accept: a|Accept: b",
            ),
            (
                "Connection: Upgrade, Mine, Impersonate-User|Mine: x|Upgrade: WebSocket",
                "Connection: Upgrade|Upgrade: websocket",
            ),
            ("Connection: Upgrade|Upgrade: h2c|Host: x", ""),
            ("Sec-WebSocket-Protocol: base64url.bearer.authorization.k8s.io.eA, v5", "Sec-WebSocket-Protocol: v5"),
        ] {
            assert_eq!(passing(&map(sent)), map(left), "{sent}");
        }
    }

    #[test]
    fn no_path_climbs() {
        assert_eq!(["/", "/a..b/c?path=/../x"].map(stays_below), [true; 2]);
        assert_eq!(["/..", "/a/%2E%2e/b", "/..%2Fb", "https://host/", "a", "/..?x"].map(stays_below), [false; 6]);
    }
}
