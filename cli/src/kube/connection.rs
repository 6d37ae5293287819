//! Builds a client from a kubeconfig's cluster (URL, CA bundle, proxy), and owns the runtime that drives the
//! connections.

use std::net::IpAddr;
use std::sync::LazyLock;

use hanse_agent::error::explained;
use hanse_agent::transport;
use http::Uri;
use hyper_util::client::proxy::matcher::Matcher;
use kube_client::{Client, Config};
use tokio::runtime::{Builder, Runtime};

use super::credentials::Credentials;
use crate::kubeconfig::{Context, decoded};

/// Builds the client configuration for a server from the settings of a context's cluster.
pub(super) fn config(context: &Context, server: &str) -> Result<Config, String> {
    let cluster = &context.cluster;
    let (bundle, is_insecure) =
        (decoded(cluster, "certificate-authority-data")?, cluster["insecure-skip-tls-verify"] == true);
    if bundle.is_some() && is_insecure {
        return Err("it has an authority and insecure-skip-tls-verify: remove one".to_owned());
    }
    let has_tls = bundle.is_some() || is_insecure || context.user["client-certificate-data"].is_string();
    let url = url(server, if has_tls { "https" } else { "http" })
        .ok_or_else(|| format!("its server {server:?} is no URL"))?;
    let mut config = of_url(url, cluster["proxy-url"].as_str())?;
    config.root_cert = bundle.as_deref().map(transport::authorities);
    if config.root_cert.as_ref().is_some_and(Vec::is_empty) {
        return Err("its authority holds no certificate in PEM".to_owned());
    }
    config.accept_invalid_certs = is_insecure;
    config.tls_server_name = cluster["tls-server-name"].as_str().map(str::to_owned);
    Ok(config)
}

/// Builds the client configuration for a URL, with the system's roots, and with the given proxy or that of the
/// environment.
pub(super) fn of_url(server: Uri, proxy: Option<&str>) -> Result<Config, String> {
    let variable = |name: &str| {
        [name.to_owned(), name.to_lowercase()]
            .iter()
            .filter_map(|name| std::env::var(name).ok())
            .find(|value| !value.is_empty())
    };
    let of_environment = variable(if server.scheme_str() == Some("http") { "HTTP_PROXY" } else { "HTTPS_PROXY" })
        .filter(|_| !is_direct(&server, &variable("NO_PROXY").unwrap_or_default()));
    let mut config = Config::new(server);
    // The URL is not shown: it can hold a password.
    let parse = |proxy| url(proxy, "http").ok_or("the proxy is no URL: check proxy-url and HTTPS_PROXY");
    config.proxy_url = proxy.or(of_environment.as_deref()).map(parse).transpose()?;
    Ok(config)
}

pub(super) fn client(mut config: Config, credentials: Credentials) -> Result<Client, String> {
    config.auth_info = credentials.user;
    block_on(async { transport::client(&config, credentials.identity.as_ref()).map_err(|error| explained(&*error)) })
}

/// Runs a future to completion. Safe to call inside another runtime, as `hanse agent` does.
pub(crate) fn block_on<T: Send>(work: impl Future<Output = Result<T, String>> + Send) -> Result<T, String> {
    static RUNTIME: LazyLock<std::io::Result<Runtime>> =
        LazyLock::new(|| Builder::new_multi_thread().worker_threads(1).enable_all().build());
    let runtime = RUNTIME.as_ref().map_err(ToString::to_string)?;
    let ended = std::thread::scope(|scope| scope.spawn(|| runtime.block_on(work)).join());
    ended.unwrap_or_else(|panic| std::panic::resume_unwind(panic))
}

fn url(text: &str, scheme: &str) -> Option<Uri> {
    let url: Uri = if text.contains("://") { text.parse() } else { format!("{scheme}://{text}").parse() }.ok()?;
    url.host().is_some().then_some(url)
}

/// Whether Go would bypass the environment's proxy: for loopback, and for hosts that match `NO_PROXY`.
fn is_direct(server: &Uri, no_proxy: &str) -> bool {
    let host = server.host().unwrap_or_default().trim_matches(['[', ']']).to_lowercase();
    let port = format!(":{}", server.port_u16().unwrap_or(if server.scheme_str() == Some("http") { 80 } else { 443 }));
    let is_named = |entry: &str| {
        let entry = entry.strip_suffix(&port).filter(|_| entry.parse::<IpAddr>().is_err()).unwrap_or(entry);
        match entry.strip_prefix('*').unwrap_or(entry) {
            "" => entry == "*",
            subdomains if subdomains.starts_with('.') => host.ends_with(&subdomains.to_lowercase()),
            other => Matcher::builder()
                .all("http://proxy")
                .no(other.trim_matches(['[', ']']))
                .build()
                .intercept(server)
                .is_none(),
        }
    };
    host == "localhost"
        || host.parse::<IpAddr>().is_ok_and(|address| address.is_loopback())
        || no_proxy.split(',').map(str::trim).any(is_named)
}

#[cfg(test)]
mod tests {
    #[test]
    fn no_proxy_is_compared_with_the_server_as_go_does() {
        for (server, no_proxy, is_direct) in [
            ("127.0.0.1:6443", "", true),
            ("[::1]:6443", "", true),
            ("eu.example.net", "", false),
            ("eu.example.net", "other, Example.net,", true),
            ("eu.example.net", "*.example.net", true),
            ("example.net", ".example.net", false),
            ("eu.example.net:6443", "eu.example.net:6443", true),
            ("eu.example.net", "eu.example.net:6443", false),
            ("10.1.2.3", "10.0.0.0/8", true),
            ("10.1.2.3", "*", true),
            ("10.1.2.3", "10.1.2.4", false),
        ] {
            assert_eq!(
                super::is_direct(&super::url(server, "https").unwrap(), no_proxy),
                is_direct,
                "{server} {no_proxy}"
            );
        }
    }
}
