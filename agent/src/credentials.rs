//! The credentials of a kubeconfig's user, chosen as client-go chooses them.
//!
//! A token file comes first, then a token or a password, then an `auth-provider`. A client certificate goes with any of
//! them. A plugin runs only for a user who has none of these.

pub mod cache;
mod oidc;
mod plugin;

use std::fs::File;
use std::time::Duration;

use jiff::Timestamp;
use kube_client::config::AuthInfo;
use serde_json::{Map, Value};

use crate::error::explained;
use crate::kubeconfig::{decoded, text};
use crate::yaml;
use cache::{CredentialCache, Issued};

/// A token file is read again after this time.
const TOKEN_FILE_AGE_MAX: Duration = Duration::from_secs(60);
/// The fields of a user that kube-client turns into headers.
const HEADER_FIELDS: [&str; 8] =
    ["token", "username", "password", "auth-provider", "as", "as-uid", "as-groups", "as-user-extra"];

/// A client certificate with its chain, and its key. Both are PEM.
#[derive(Clone, PartialEq, Eq)]
pub(crate) struct KeyPair {
    pub(crate) certificates: Vec<u8>,
    pub(crate) key: Vec<u8>,
}

/// What a client shows to a server. The default is nothing.
#[derive(Clone, Default)]
pub struct Credentials {
    headers: Map<String, Value>,
    pub(crate) identity: Option<KeyPair>,
    expires: Option<Timestamp>,
    /// Whether they come from a plugin or an issuer, and are useless once they have expired.
    pub(crate) is_issued: bool,
}

impl Credentials {
    pub(crate) fn of_key_pair(identity: Option<KeyPair>) -> Self {
        Self { identity, ..Self::default() }
    }

    /// Reads the token file, or asks the plugin or the issuer unless the cache has their answer. `cluster` and `user` are
    /// self-contained. `is_refused` says that the server has answered the last credentials with 401.
    ///
    /// # Errors
    /// The user has no usable credentials. The message quotes none, and no output of a plugin.
    pub async fn of(cluster: &Value, user: &Value, cache: &CredentialCache, is_refused: bool) -> Result<Self, String> {
        let identity = key_pair(decoded(user, "client-certificate-data")?, decoded(user, "client-key-data")?)?;
        let headers = HEADER_FIELDS.into_iter().filter_map(|field| Some((field.to_owned(), user.get(field)?.clone())));
        let mut own = Self { headers: headers.collect(), identity, ..Self::default() };
        if let Some(path) = user["tokenFile"].as_str() {
            match read_token(path.to_owned()).await {
                Ok(token) => drop(own.headers.insert("token".to_owned(), token.into())),
                Err(_) if user["token"].is_string() => {}
                Err(why) => return Err(why),
            }
            own.expires = Some(Timestamp::now() + TOKEN_FILE_AGE_MAX);
        }
        if user["username"].is_string() {
            own.headers.entry("password").or_insert_with(|| "".into());
        }
        if own.headers.contains_key("token") || own.headers.contains_key("username") {
            own.headers.shift_remove("auth-provider");
        } else if user["auth-provider"]["name"] == "oidc" {
            own.headers.shift_remove("auth-provider");
            own.take(oidc::issued(&user["auth-provider"]["config"], cache, is_refused).await?);
        } else if user["exec"].is_object() && own.identity.is_none() {
            own.take(plugin::issued(&user["exec"], cluster, cache, is_refused).await?);
        }
        if let Some(token) = own.headers.get_mut("token") {
            *token = text(token).trim().into();
            // kube-client panics on a token that is not a valid header value.
            http::HeaderValue::from_str(text(token))
                .or(Err("its token has a line break or another control character"))?;
        }
        Ok(own)
    }

    /// Whether they may be used without asking [`Self::of`] again.
    pub fn is_current(&self) -> bool {
        self.expires.is_none_or(|end| Timestamp::now() < end)
    }

    /// Whether a server would see no difference.
    pub(crate) fn is_same(&self, other: &Self) -> bool {
        self.headers == other.headers && self.identity == other.identity
    }

    pub(crate) fn headers(&self) -> Result<AuthInfo, &'static str> {
        serde_json::from_value(self.headers.clone().into()).or(Err("a field of its user has the wrong type"))
    }

    fn take(&mut self, issued: Issued) {
        self.headers.extend(issued.token.map(|token| ("token".to_owned(), token.into())));
        self.identity = issued.identity.or_else(|| self.identity.take());
        self.expires = issued.expires;
        self.is_issued = true;
    }
}

async fn read_token(path: String) -> Result<String, String> {
    let read = move || match File::open(&path).and_then(yaml::read_text) {
        Ok(token) if token.trim().is_empty() => Err(format!("its tokenFile {path} is empty")),
        read => read.map_err(|error| format!("its tokenFile {path}: {error}")),
    };
    tokio::task::spawn_blocking(read).await.map_err(explained)?
}

fn key_pair(certificates: Option<Vec<u8>>, key: Option<Vec<u8>>) -> Result<Option<KeyPair>, String> {
    match (certificates, key) {
        (Some(certificates), Some(key)) => Ok(Some(KeyPair { certificates, key })),
        (Some(_), None) => Err("its client certificate has no key".to_owned()),
        (None, _) => Ok(None),
    }
}
