//! The `auth-provider` named `oidc` (client-go's `plugin/pkg/client/auth/oidc`).
//!
//! kube-client's own needs an ID token and a client secret, and knows neither the issuer's authority nor proxies. Renewed
//! tokens stay in memory: the kubeconfig is not written.

use std::path::Path;
use std::sync::PoisonError;
use std::time::Duration;

use base64::Engine;
use base64::engine::general_purpose::{STANDARD, URL_SAFE_NO_PAD};
use futures_util::FutureExt;
use http::header::{AUTHORIZATION, CONTENT_TYPE};
use http::{Request, Uri};
use http_body_util::{BodyExt, Limited};
use jiff::Timestamp;
use serde_json::{Value, json};

use super::Credentials;
use super::cache::{CredentialCache, Issued, RefreshToken};
use crate::error::explained;
use crate::kubeconfig::{self, text};
use crate::transport;

/// A token is renewed this long before its end, so that it does not expire on its way.
const MARGIN: Duration = Duration::from_secs(10);
const RESPONSE_BYTES_MAX: usize = 4 << 20;

/// The ID token of the provider's `config`, or a renewed one.
pub(super) async fn issued(config: &Value, cache: &CredentialCache, is_refused: bool) -> Result<Issued, String> {
    if let Some(stored) = of_token(text(&config["id-token"])).filter(|stored| stored.expires > Some(Timestamp::now())) {
        return Ok(stored);
    }
    let renewed = cache.get(config.to_string(), is_refused, |newest| renew(config.clone(), newest).boxed()).await;
    renewed.map_err(|why| format!("its id-token cannot be renewed: {why}"))
}

fn of_token(token: &str) -> Option<Issued> {
    let claims = URL_SAFE_NO_PAD.decode(token.split('.').nth(1)?.trim_end_matches('=')).ok()?;
    let seconds = serde_json::from_slice::<Value>(&claims).ok()?["exp"].as_f64()?;
    let end = Timestamp::UNIX_EPOCH.checked_add(Duration::try_from_secs_f64(seconds).ok()?.saturating_sub(MARGIN));
    Some(Issued { token: Some(token.to_owned()), identity: None, expires: Some(end.unwrap_or(Timestamp::MAX)) })
}

async fn renew(config: Value, newest: RefreshToken) -> Result<Issued, String> {
    let kept = newest.lock().unwrap_or_else(PoisonError::into_inner).clone();
    let refresh_token = kept.unwrap_or_else(|| text(&config["refresh-token"]).to_owned());
    if refresh_token.is_empty() {
        return Err("there is no refresh-token".to_owned());
    }
    let issuer = text(&config["idp-issuer-url"]).trim_end_matches('/');
    let discovery =
        ask(&config, Request::get(format!("{issuer}/.well-known/openid-configuration")), String::new()).await?;
    let post =
        || Request::post(text(&discovery["token_endpoint"])).header(CONTENT_TYPE, "application/x-www-form-urlencoded");
    let (id, secret) = (escaped(text(&config["client-id"])), escaped(text(&config["client-secret"])));
    let form = format!("grant_type=refresh_token&refresh_token={}", escaped(&refresh_token));
    // RFC 6749, 2.3.1, has two places for the client's secret, and an issuer may know only one.
    let basic = format!("Basic {}", STANDARD.encode(format!("{id}:{secret}")));
    let mut tokens = ask(&config, post().header(AUTHORIZATION, basic), form.clone()).await;
    if tokens.is_err() {
        let secret = if secret.is_empty() { secret } else { format!("&client_secret={secret}") };
        tokens = ask(&config, post(), format!("{form}&client_id={id}{secret}")).await;
    }
    let tokens = tokens?;
    if let Some(next) = tokens["refresh_token"].as_str().filter(|next| !next.is_empty()) {
        *newest.lock().unwrap_or_else(PoisonError::into_inner) = Some(next.to_owned());
    }
    of_token(text(&tokens["id_token"])).ok_or_else(|| "the issuer's response has no ID token".to_owned())
}

fn escaped(text: &str) -> String {
    form_urlencoded::byte_serialize(text.as_bytes()).collect()
}

/// Sends a request with a whole URL to the issuer.
async fn ask(config: &Value, request: http::request::Builder, body: String) -> Result<Value, String> {
    let request = request.body(body.into_bytes().into()).map_err(explained)?;
    let url: &Uri = request.uri();
    let (scheme, host) = url.scheme().zip(url.authority()).ok_or("the issuer has no URL")?;
    let mut issuer = json!({"certificate-authority-data": text(&config["idp-certificate-authority-data"])});
    if let Some(path) = config["idp-certificate-authority"].as_str().filter(|path| !path.is_empty()) {
        issuer["certificate-authority"] = path.into();
    }
    // client-go takes this path as relative to the working directory.
    let issuer = kubeconfig::self_contained_cluster(Path::new(""), issuer).map_err(explained)?;
    let settings = transport::config(&issuer, &Value::Null, &format!("{scheme}://{host}"))?;
    let response = transport::client(settings, &Credentials::default())?.send(request).await.map_err(explained)?;
    if !response.status().is_success() {
        return Err(format!("the issuer responds with {}", response.status()));
    }
    let body = Limited::new(response.into_body(), RESPONSE_BYTES_MAX).collect().await;
    let body = body.map_err(|error| explained(&*error))?.to_bytes();
    serde_json::from_slice(&body).or(Err("the issuer's response is not JSON".to_owned()))
}
