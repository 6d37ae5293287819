//! Requests to an OIDC issuer: HTTPS only, without the kubeconfig's credentials, without redirects and retries.

use std::time::Duration;

use hanse_agent::credentials::Credentials;
use hanse_agent::error::explained;
use hanse_agent::transport;
use http::header::{ACCEPT, CONTENT_TYPE};
use http::{Request, StatusCode, Uri};
use serde_json::Value;

use super::connection::{self, block_on};
use super::exchange::transfer;

const TIMEOUT: Duration = Duration::from_secs(30);
const RESPONSE_BYTES_MAX: usize = 1 << 20;

/// Posts a form, or gets the URL if there is none. `authority` is PEM, or empty for the system's roots. Returns null for
/// a body that is not JSON.
pub(crate) fn request(url: &str, authority: &str, form: Option<String>) -> Result<(StatusCode, Value), String> {
    let send = || {
        let target: Uri = url.parse().map_err(explained)?;
        let host = target.authority().filter(|_| target.scheme_str() == Some("https")).ok_or("it is not HTTPS")?;
        let mut config = transport::config_of_url(format!("https://{host}").parse().map_err(explained)?, None)?;
        config.root_cert = (!authority.is_empty()).then(|| transport::authorities(authority.as_bytes()));
        let client = connection::client(config, &Credentials::default())?;
        let path = target.path_and_query().map_or("/", |path| path.as_str());
        let builder = match form {
            Some(_) => Request::post(path).header(CONTENT_TYPE, "application/x-www-form-urlencoded"),
            None => Request::get(path),
        };
        let (builder, body) = (builder.header(ACCEPT, super::JSON), form.unwrap_or_default().into_bytes());
        block_on(Box::pin(async {
            let response = tokio::time::timeout(TIMEOUT, transfer(&client, builder, body, RESPONSE_BYTES_MAX)).await;
            response.or(Err(format!("timeout after {TIMEOUT:?}")))?.map_err(|silence| silence.why)
        }))
    };
    let response = send().map_err(|why: String| format!("no response from {url}: {why}"))?;
    Ok((response.status(), serde_json::from_slice(response.body()).unwrap_or_default()))
}
