//! A FederationIssuer, compiled.

use std::sync::Arc;

use hanse_api_egress::Caller;
use hanse_schema::metadata;
use serde_json::Value;

use super::login::LoginIssuer;
use super::{JwtAuthenticator, JwtIssuer, claims, spec};
use crate::directory::SOURCE;
use crate::external::ResultCache;
use crate::jws::Compact;
use crate::user::User;

/// One issuer of the federation.
pub struct StoredIssuer {
    /// The object that it was compiled from.
    pub object: Arc<Value>,
    /// Its entry for `hanse login`.
    pub login: Option<LoginIssuer>,
    /// Verifies its tokens.
    pub jwt: JwtAuthenticator,
}

impl StoredIssuer {
    /// Compiles the object. It keeps the keys of `previous` if the issuer is the same.
    ///
    /// # Errors
    /// A message that begins with the path of the invalid field, below `spec`.
    pub fn new(object: Arc<Value>, previous: Option<&Self>, caller: &Caller) -> Result<Self, String> {
        let entry: spec::Jwt = serde_path_to_error::deserialize(&object["spec"]).map_err(|error| error.to_string())?;
        let login = entry.login.as_ref().map(|login| LoginIssuer::new(&entry.issuer, login)).transpose()?;
        let mut jwt = JwtAuthenticator { issuers: vec![JwtIssuer::new(entry, caller)?], verified: ResultCache::new() };
        if let Some(previous) = previous {
            jwt.inherit_keys(&previous.jwt);
        }
        Ok(Self { object, login, jwt })
    }

    /// As [`JwtAuthenticator::user`].
    pub async fn user(&self, token: &str, now_ms: u64) -> Option<Result<User, String>> {
        Some(self.jwt.user(token, now_ms).await?.map(|user| {
            let mut user = User::clone(&user);
            user.extra.insert(SOURCE.to_owned(), vec![metadata::uid(&self.object).to_owned()]);
            user
        }))
    }
}

/// The unverified issuer that a token names; `None` if it is no JWT.
pub fn named_by(token: &str) -> Option<String> {
    claims::issuer(&Compact::new(token)?)
}
