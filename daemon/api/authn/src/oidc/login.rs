//! The issuers that a daemon advertises to `hanse login`. Anybody may read them.

use serde::Serialize;

use super::spec;

/// The path of the page that lists them.
pub(super) const PATH: &str = "/access/login";
/// With these, most issuers give a name and a refresh token.
const DEFAULT_SCOPES: [&str; 3] = ["email", "profile", "offline_access"];

/// An issuer, and the public client with which a user logs in there.
#[derive(Debug, Clone, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct LoginIssuer {
    /// The issuer's URL.
    pub url: String,
    #[serde(rename = "clientID")]
    client_id: String,
    scopes: Vec<String>,
    /// PEM; empty for the system's roots.
    #[serde(skip_serializing_if = "String::is_empty")]
    certificate_authority: String,
}

/// Lists the entries that have the field `login`.
pub(super) fn advertised(entries: &[spec::Jwt]) -> Result<Vec<LoginIssuer>, String> {
    let issuers = entries.iter().enumerate().filter_map(|(index, entry)| {
        let issuer = LoginIssuer::new(&entry.issuer, entry.login.as_ref()?);
        Some(issuer.map_err(|why| format!("jwt[{index}].{why}")))
    });
    issuers.collect()
}

impl LoginIssuer {
    pub(super) fn new(issuer: &spec::Issuer, login: &spec::Login) -> Result<Self, &'static str> {
        if !issuer.audiences.contains(&login.client_id) {
            return Err("login.clientID: write one of issuer.audiences");
        }
        if login.scopes.iter().any(|scope| scope.is_empty() || !scope.bytes().all(|byte| byte.is_ascii_graphic())) {
            return Err("login.scopes: write a list of single words, such as [email, groups, offline_access]");
        }
        if issuer.certificate_authority.contains("PRIVATE KEY") {
            return Err("issuer.certificateAuthority: remove the private key, because `login` publishes this text");
        }
        let mut scopes =
            if login.scopes.is_empty() { DEFAULT_SCOPES.map(str::to_owned).to_vec() } else { login.scopes.clone() };
        scopes.retain(|scope| scope != "openid");
        scopes.insert(0, "openid".to_owned());
        Ok(Self {
            url: issuer.url.clone(),
            client_id: login.client_id.clone(),
            scopes,
            certificate_authority: issuer.certificate_authority.clone(),
        })
    }
}
