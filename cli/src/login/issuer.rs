//! An OIDC issuer: its discovery document, and the requests of a public client to it.

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use sha2::{Digest, Sha256};

use super::tokens::Tokens;
use crate::kube::web;

#[derive(Serialize, Deserialize)]
pub(super) struct Issuer {
    pub(super) registration: Registration,
    pub(super) endpoints: Endpoints,
}

/// An issuer and a client of it, as the server advertises them.
#[derive(Clone, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Registration {
    pub(super) url: String,
    #[serde(rename = "clientID")]
    pub(super) client_id: String,
    pub(super) scopes: Vec<String>,
    /// PEM; empty for the system's roots.
    #[serde(default)]
    pub(super) certificate_authority: String,
}

/// Fields of the discovery document.
#[derive(Serialize, Deserialize)]
pub(super) struct Endpoints {
    pub(super) authorization_endpoint: Option<String>,
    pub(super) device_authorization_endpoint: Option<String>,
    token_endpoint: String,
    revocation_endpoint: Option<String>,
}

#[derive(Debug, thiserror::Error)]
pub(super) enum IssuerError {
    /// An error response of OAuth. The same request would get it again, unless it belongs to a device's polling.
    #[error("the issuer responds with {code}{}", if description.is_empty() { String::new() } else { format!(" ({description})") })]
    Refused { code: String, description: String },
    /// The issuer is out of reach, or has a fault. The caller may retry.
    #[error("{0}")]
    Unavailable(String),
}

impl Issuer {
    /// Fetches the discovery document (OpenID Connect Discovery 1.0, section 4).
    pub(super) fn discover(registration: Registration) -> Result<Self, String> {
        let url = format!("{}/.well-known/openid-configuration", registration.url.trim_end_matches('/'));
        let (status, document) = web::request(&url, &registration.certificate_authority, None)?;
        if !status.is_success() || document["issuer"] != registration.url {
            return Err(format!("{url} ({status}) does not describe that issuer: tell your administrator"));
        }
        let endpoints = Endpoints::deserialize(document).map_err(|error| format!("{url}: {error}"))?;
        Ok(Self { registration, endpoints })
    }

    /// The parameters with which a login begins: the scopes, and the challenge of PKCE (RFC 7636).
    pub(super) fn parameters(&self, verifier: &str, others: &[(&str, &str)]) -> String {
        let (scope, challenge) = (self.registration.scopes.join(" "), URL_SAFE_NO_PAD.encode(Sha256::digest(verifier)));
        let own = [("scope", &*scope), ("code_challenge", &*challenge), ("code_challenge_method", "S256")];
        self.form(&[&own[..], others].concat())
    }

    /// Asks the token endpoint.
    pub(super) fn grant(&self, fields: &[(&str, &str)]) -> Result<Value, IssuerError> {
        self.post(&self.endpoints.token_endpoint, self.form(fields))
    }

    /// Revokes the refresh token (RFC 7009). Returns whether there is one.
    pub(super) fn revoke(&self, tokens: &Tokens) -> Result<bool, String> {
        let Some(token) = &tokens.refresh_token else { return Ok(false) };
        let endpoint = self.endpoints.revocation_endpoint.as_ref().ok_or("the issuer offers no revocation")?;
        let form = self.form(&[("token", token), ("token_type_hint", "refresh_token")]);
        self.post(endpoint, form).map(|_| true).map_err(|error| error.to_string())
    }

    pub(super) fn post(&self, url: &str, form: String) -> Result<Value, IssuerError> {
        let response = web::request(url, &self.registration.certificate_authority, Some(form));
        let (status, body) = response.map_err(IssuerError::Unavailable)?;
        match body["error"].as_str() {
            Some(code) if !status.is_server_error() => Err(IssuerError::Refused {
                code: code.to_owned(),
                description: body["error_description"].as_str().unwrap_or_default().replace('\n', " "),
            }),
            None if status.is_success() => Ok(body),
            _ => Err(IssuerError::Unavailable(format!("{url} responds with {status}"))),
        }
    }

    fn form(&self, fields: &[(&str, &str)]) -> String {
        let mut form = form_urlencoded::Serializer::new(String::new());
        form.append_pair("client_id", &self.registration.client_id).extend_pairs(fields).finish()
    }
}
