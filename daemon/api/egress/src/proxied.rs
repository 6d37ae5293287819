//! Opens a connection to a server through the operator's proxy. No error shows the proxy's URL, which may have a
//! password.

use std::sync::Arc;

use hanse_proxy::{Io, Proxy, port};
use http::Uri;
use rustls::ClientConfig;
use tokio_rustls::TlsConnector;

use crate::connect::{resolve_host, tcp};
use crate::{Fault, HttpsEgress};

/// Returns a tunnel to the server. As in Go, a proxy with TLS gets the server's settings.
pub(crate) async fn open(egress: &HttpsEgress, proxy: &str, server: &Uri, tls: &ClientConfig) -> Result<Io, Fault> {
    let host = |url: &Uri| url.host().unwrap_or_default().trim_matches(['[', ']']).to_owned();
    if let Some(address) = host(server).parse().ok().filter(|address| !egress.rules.allow(*address)) {
        return Err(Fault::ForbiddenAddress(address));
    }
    let parsed = hanse_proxy::url(proxy, "http").and_then(|url| Some((Proxy::new(&url)?, url)));
    let (proxy, url) = parsed.ok_or_else(|| failed("HTTPS_PROXY must be a URL with http://, https:// or socks5://"))?;
    let addresses = resolve_host(host(&url), port(&url), &egress.resolutions).await.map_err(failed)?;
    let mut io: Io = Box::new(tcp(&addresses, &egress.rules).await.map_err(failed)?);
    if url.scheme_str() == Some("https") {
        let (mut tls, name) = (tls.clone(), host(&url).try_into().map_err(failed)?);
        tls.alpn_protocols.clear();
        io = Box::new(TlsConnector::from(Arc::new(tls)).connect(name, io).await.map_err(failed)?);
    }
    let address = format!("https://{}:{}", server.host().unwrap_or_default(), port(server));
    proxy.tunnel(io, address.parse().map_err(failed)?).await.map_err(failed)
}

fn failed(why: impl std::fmt::Display) -> Fault {
    Fault::Broken(format!("proxyconnect: {why}"))
}
