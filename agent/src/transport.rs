//! Builds the client of a kubeconfig's cluster, for the agent and for `hanse`. It takes the servers, certificates and
//! proxies that client-go's `transport` takes; kube-client's own client does not.

mod connector;
mod tls;

use std::sync::Arc;
use std::time::Duration;

use hanse_proxy::environment::of_environment;
use hanse_proxy::{Proxy, url};
use hanse_tunnel::headers::{HEAD_BYTES_MAX, HEADERS_MAX};
use hanse_tunnel::request_target::RequestTarget;
use http::header::{AUTHORIZATION, PROXY_AUTHORIZATION, UPGRADE};
use http::{HeaderMap, Request, Response, Uri};
use hyper::body::Incoming;
use hyper_util::client::legacy;
use hyper_util::rt::{TokioExecutor, TokioTimer};
use kube_client::client::{Body, ConfigExt};
use kube_client::{Client, Config};
use rustls_pki_types::CertificateDer;
use rustls_pki_types::pem::PemObject;
use serde_json::Value;
use tower::{BoxError, ServiceBuilder};

use crate::credentials::Credentials;
use crate::error::explained;
use crate::kubeconfig::decoded;
use connector::Connector;

/// A stream's connection gets a ping after this long a silence, and is closed if the answer takes longer than the second.
const PING: (Duration, Duration) = (Duration::from_secs(10), Duration::from_secs(15));
/// What a cluster may send of a stream ahead of its reader.
const STREAM_WINDOW_BYTES: u32 = 512 << 10;

/// The settings for a server, from those of a self-contained cluster and user.
///
/// # Errors
/// The server, the proxy or the authority cannot be used.
pub fn config(cluster: &Value, user: &Value, server: &str) -> Result<Config, String> {
    let bundle = decoded(cluster, "certificate-authority-data")?;
    let is_insecure = cluster["insecure-skip-tls-verify"] == true;
    if bundle.is_some() && is_insecure {
        return Err("it has an authority and insecure-skip-tls-verify: remove one".to_owned());
    }
    let has_tls = bundle.is_some() || is_insecure || user["client-certificate-data"].is_string();
    let url = url(server, if has_tls { "https" } else { "http" }).ok_or("its server is no URL")?;
    let mut config = config_of_url(url, cluster["proxy-url"].as_str())?;
    config.root_cert = bundle.as_deref().map(authorities);
    config.accept_invalid_certs = is_insecure;
    config.tls_server_name = cluster["tls-server-name"].as_str().map(str::to_owned);
    Ok(config)
}

/// The settings for a URL, with the system's roots, and with the given proxy or else that of the environment.
///
/// # Errors
/// The proxy is no URL.
pub fn config_of_url(server: Uri, proxy: Option<&str>) -> Result<Config, String> {
    let proxy = proxy.map(str::to_owned).or_else(|| of_environment(&server));
    let mut config = Config::new(server);
    // The URL is not shown: it can hold a password.
    let parse = |proxy| url(proxy, "http").ok_or("the proxy is no URL: check proxy-url and HTTPS_PROXY");
    config.proxy_url = proxy.as_deref().map(parse).transpose()?;
    Ok(config)
}

/// The certificates of a PEM bundle, as [`Config::root_cert`] holds them. Like Go, it skips a block that it cannot read.
#[must_use]
pub fn authorities(pem: &[u8]) -> Vec<Vec<u8>> {
    CertificateDer::pem_slice_iter(pem).flatten().map(|certificate| certificate.to_vec()).collect()
}

/// Builds a client without retries and timeouts. Call it inside a runtime.
///
/// # Errors
/// A certificate, a key, the proxy or the credentials cannot be used.
pub fn client(mut config: Config, credentials: &Credentials) -> Result<Client, String> {
    config.auth_info = credentials.headers()?;
    let server = Arc::new(Server::new(&config, credentials)?);
    // kube-client's message can quote the output of an `auth-provider`'s command.
    let authorization =
        config.auth_layer().or(Err("its auth-provider gives no credentials: use a credential plugin"))?;
    let service = ServiceBuilder::new()
        .option_layer(authorization)
        .layer(config.extra_headers_layer().map_err(explained)?)
        .service_fn(move |request: Request<Body>| Box::pin(Arc::clone(&server).send(request)));
    Ok(Client::new(service, config.default_namespace))
}

/// Whether a request is a watch.
pub(crate) fn is_watch(target: &RequestTarget) -> bool {
    // The old form has a segment after `/api/v1` or `/apis/GROUP/VERSION`.
    let (path, _) = target.split();
    let at = if path.starts_with("/apis/") { 4 } else { 3 };
    is_set(target, "watch") || path.split('/').nth(at) == Some("watch")
}

/// Reads a boolean parameter as the API server does.
fn is_set(target: &RequestTarget, flag: &str) -> bool {
    parameter(target, flag).is_some_and(|value| value != "0" && !value.eq_ignore_ascii_case("false"))
}

/// The first value of a parameter of the query.
pub(crate) fn parameter(target: &RequestTarget, name: &str) -> Option<String> {
    let mut pairs = form_urlencoded::parse(target.split().1.as_bytes());
    pairs.find(|(key, _)| key == name).map(|(_, value)| value.into_owned())
}

struct Server {
    /// Its scheme and host.
    origin: Uri,
    /// The path of its URL, without the last slash.
    prefix: String,
    /// What the URLs of the server and of its proxy add to each request.
    headers: HeaderMap,
    /// HTTP/1.1, so that a response that is not read delays no other.
    requests: legacy::Client<Connector, Body>,
    /// Each watch and each followed log has a connection of its own. It speaks HTTP/2 where the server does, because only a
    /// ping finds a connection that a balancer has forgotten.
    streams: legacy::Client<Connector, Body>,
    /// For a request with a long target, which has a client of its own.
    builder: legacy::Builder,
    connector: Connector,
}

impl Server {
    fn new(config: &Config, credentials: &Credentials) -> Result<Self, String> {
        let url = &config.cluster_url;
        let host = url.authority().and_then(|authority| authority.as_str().rsplit('@').next()).unwrap_or_default();
        let origin = format!("{}://{host}", url.scheme_str().unwrap_or_default()).parse().map_err(explained)?;
        let mut prefix = String::new();
        for segment in url.path().split('/').filter(|segment| !["", "."].contains(segment)) {
            prefix.extend(["/", segment]);
        }
        let connector = Connector::new(config, credentials.identity.as_ref())?;
        let mut headers = HeaderMap::new();
        headers.extend(Proxy::new(url).and_then(|url| Some((AUTHORIZATION, url.authorization()?.clone()))));
        headers.extend(connector.proxy_authorization().map(|value| (PROXY_AUTHORIZATION, value)));
        let mut builder = legacy::Client::builder(TokioExecutor::new());
        builder.timer(TokioTimer::new()).pool_timer(TokioTimer::new());
        builder.http1_max_buf_size(HEAD_BYTES_MAX as usize).http1_max_headers(HEADERS_MAX);
        let requests = builder.build(connector.clone());
        builder.pool_max_idle_per_host(0).http2_max_header_list_size(HEAD_BYTES_MAX);
        builder.http2_keep_alive_interval(PING.0).http2_keep_alive_timeout(PING.1).http2_keep_alive_while_idle(true);
        builder.http2_initial_stream_window_size(STREAM_WINDOW_BYTES);
        let streams = builder.build(connector.clone().offering_http2());
        Ok(Self { origin, prefix, headers, requests, streams, builder, connector })
    }

    async fn send(self: Arc<Self>, mut request: Request<Body>) -> Result<Response<Incoming>, BoxError> {
        let target = &RequestTarget::of(request.uri(), request.extensions());
        let is_stream = (is_watch(target) || is_set(target, "follow")) && !request.headers().contains_key(UPGRADE);
        let target = RequestTarget::parse(format!("{}{}", self.prefix, target.as_str()).as_bytes());
        target.ok_or("the URL of the request is malformed")?.put(&mut request);
        let mut url = self.origin.clone().into_parts();
        url.path_and_query = request.uri().path_and_query().cloned();
        *request.uri_mut() = url.try_into()?;
        request.headers_mut().extend(self.headers.clone());
        let client = match request.extensions_mut().remove() {
            Some(long) => &self.builder.build(self.connector.clone().writing(long)),
            None if is_stream => &self.streams,
            None => &self.requests,
        };
        Ok(client.request(request).await?)
    }
}

#[cfg(test)]
mod transport_test;
