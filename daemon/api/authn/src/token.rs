//! Service account tokens. A token is valid only in the account's own logical cluster, and only while the account
//! exists.
//!
//! The home of a logical cluster signs its tokens, and every region verifies them with that home's public keys. Only
//! the home knows whether the account still exists. A daemon that serves the request there looks the account up; a
//! daemon that forwards the request leaves that check to the home.
//!
//! ```text
//! text ──► Issuer::verify (signature, time, audience) ──► Bearer ──► account (ServiceAccount, Secret) ──► User
//! ```
//!
//! A token is a secret: no part of it appears in a log, an error or `Debug` output. Sources: KEP-1205, RFC 7519,
//! k8s.io/kubernetes/pkg/serviceaccount; kcp adds the claim `kubernetes.io/clusterName`.
//!
//! Reading order: `claims`, `signer`, `keys`, [`Issuer`], `account`, `page`, [`workspace_issuer`].

pub mod account;
mod claims;
mod keys;
pub mod page;
mod signer;
pub mod workspace_issuer;

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

use arc_swap::ArcSwap;
use hanse_base::id::ClusterId;
use tokio::sync::watch;

use crate::config_file::FileError;
use crate::jws::{Compact, TOKEN_BYTES_MAX};
use crate::user::User;
use hanse_api_http::status::ApiError;

pub use claims::Reference;
use claims::{Audiences, Claims, Private};
use keys::Keys;
pub use keys::PublicKeys;
pub use signer::KeyRefused;
use signer::Signer;

/// Signs tokens and checks them. The same in all daemons of a region.
pub struct Issuer {
    /// The default `iss` of tokens, and the audience of the API itself.
    name: String,
    pub(super) keys: ArcSwap<Keys>,
    published: watch::Sender<String>,
}

/// Looks up the keys published by a logical cluster's home and former homes in other regions. They are accepted in
/// addition to the local keys.
pub(crate) type HomeKeys<'a> = &'a (dyn Fn(&ClusterId) -> Vec<Arc<PublicKeys>> + Send + Sync);

/// The contents of a token to be issued.
pub struct Grant<'a> {
    /// The logical cluster of the service account.
    pub cluster: &'a ClusterId,
    /// The namespace of the service account.
    pub namespace: &'a str,
    /// The service account that the token authenticates.
    pub account: Reference,
    /// The Secret that the token is bound to. Deleting it invalidates the token.
    pub secret: Option<Reference>,
    /// The audiences for which the token is valid.
    pub audiences: Vec<String>,
    /// Chosen at random.
    pub id: String,
    /// Seconds since the epoch.
    pub issued: u64,
    /// The lifetime; `None` for a token that is valid as long as its Secret exists.
    pub seconds: Option<u64>,
}

/// The reason for rejecting a token, with upstream's messages. Never contains the token.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum TokenError {
    /// No authenticator recognizes the token.
    #[error("invalid bearer token")]
    Unknown,
    /// The check of an OIDC token failed, for the given reason.
    #[error("oidc: {0}")]
    Oidc(String),
    /// A FederationUser's token was valid once.
    #[error("{0}")]
    Ended(String),
    /// This region's copy of the federation's users and issuers may not decide, for the given reason.
    #[error("the token cannot be verified: {0}")]
    Unverifiable(String),
    /// The call to the token webhook failed, or its response is unusable.
    #[error("the token webhook gave no usable answer")]
    Webhook,
    /// No known key verifies the signature.
    #[error("invalid signature")]
    Signature,
    /// The token's audiences (first) include none of the accepted ones (second).
    #[error("token audiences {0:?} is invalid for the target audiences {1:?}")]
    Audience(Vec<String>, Vec<String>),
    /// The `exp` claim is in the past.
    #[error("service account token has expired")]
    Expired,
    /// The `nbf` claim is in the future.
    #[error("service account token is not valid yet")]
    NotYet,
    /// The `iat` claim is in the future.
    #[error("service account token is issued in the future")]
    Future,
    /// The named service account does not exist.
    #[error("serviceaccounts {0:?} not found")]
    Missing(String),
    /// The service account was recreated: its uid (first) differs from the token's (second).
    #[error("service account UID ({0}) does not match claim ({1})")]
    Replaced(String, String),
    /// The named service account has been deleted.
    #[error("service account {0} has been deleted")]
    Deleted(String),
    /// The token's Secret is missing or has been deleted.
    #[error("service account token has been invalidated")]
    Invalidated,
    /// The token's Secret holds a different token.
    #[error("token does not match server's copy")]
    Overwritten,
    /// The Secret was recreated: its uid (first) differs from the token's (second).
    #[error("secret UID ({0}) does not match service account secret ref claim ({1})")]
    SecretReplaced(String, String),
}

/// A token with a valid signature, time and audience. The existence of its account has not been checked yet.
#[derive(Clone, PartialEq, Eq)]
pub struct Bearer {
    claims: Arc<Claims>,
    cluster: ClusterId,
    /// The token's audiences that the verifier also requested.
    pub audiences: Vec<String>,
}

impl Issuer {
    /// An issuer of this name, an `https` URL, that signs with a PKCS#8 key (DER) on P-256.
    ///
    /// # Errors
    /// The key cannot be used.
    pub fn new(name: &str, pkcs8: &[u8]) -> Result<Self, KeyRefused> {
        let keys = Keys::new(Signer::new(pkcs8)?, Vec::new());
        let published = watch::Sender::new(keys.public.text());
        Ok(Self { name: name.to_owned(), keys: ArcSwap::from_pointee(keys), published })
    }

    /// Replaces the keys with those of a PEM file. The first signs, and all verify.
    ///
    /// # Errors
    /// A key is unusable. The current keys remain in use.
    pub fn set_keys(&self, pem: &str) -> Result<(), FileError> {
        self.keys.store(Arc::new(Keys::parse(pem)?));
        self.published.send_replace(self.public_keys().text());
        Ok(())
    }

    /// Subscribes to the public keys, in the encoding that the region publishes.
    #[must_use]
    pub fn published(&self) -> watch::Receiver<String> {
        self.published.subscribe()
    }

    /// Returns the current public keys, which verify this issuer's tokens.
    pub fn public_keys(&self) -> Arc<PublicKeys> {
        Arc::clone(&self.keys.load().public)
    }

    /// The ids of the keys, that of the signing key first.
    #[must_use]
    pub fn key_ids(&self) -> Vec<String> {
        self.public_keys().all().map(|key| key.id.clone()).collect()
    }

    /// The audience of the API itself, which is the default audience of tokens.
    pub fn audience(&self) -> &str {
        &self.name
    }

    /// Issues a token.
    ///
    /// # Errors
    /// 413 if the token is too large for a header, 500 if the system's random number generator fails.
    pub fn sign(&self, grant: Grant<'_>) -> Result<String, ApiError> {
        self.sign_as(None, grant)
    }

    /// Like [`Issuer::sign`], in the name of the workspace's own issuer if it has one.
    ///
    /// # Errors
    /// The same.
    pub fn sign_as(&self, own: Option<String>, grant: Grant<'_>) -> Result<String, ApiError> {
        let claims = Claims {
            issuer: own.unwrap_or_else(|| self.name.clone()),
            subject: user_name(grant.namespace, &grant.account.name),
            audiences: Audiences::Many(grant.audiences),
            expires: grant.seconds.map(|seconds| grant.issued.saturating_add(seconds)),
            issued: grant.issued,
            not_before: grant.issued,
            id: grant.id,
            private: Private {
                cluster: grant.cluster.to_string(),
                namespace: grant.namespace.to_owned(),
                account: grant.account,
                secret: grant.secret,
            },
        };
        let failed = || ApiError::Internal("failed to generate token".to_owned());
        let payload = serde_json::to_vec(&claims).ok().ok_or_else(failed)?;
        let token = self.keys.load().signing.sign(&payload).ok_or_else(failed)?;
        if token.len() > TOKEN_BYTES_MAX {
            let bytes = token.len();
            return Err(ApiError::TooLarge(format!("the token would have {bytes} bytes, limit is {TOKEN_BYTES_MAX}")));
        }
        Ok(token)
    }

    /// Signs an arbitrary payload.
    #[cfg(feature = "fuzzing")]
    pub fn sign_payload(&self, payload: &[u8]) -> Option<String> {
        self.keys.load().signing.sign(payload)
    }

    /// Whether the token's unverified `iss` claim names this issuer, or has the form of a workspace's own.
    pub fn is_named_by(&self, token: &str) -> bool {
        named_issuer(token).is_some_and(|url| url == self.name || workspace_issuer::cluster_of(&url).is_some())
    }

    /// Whether the token's unverified `iss` claim is the default one, which no OIDC issuer may have.
    pub(crate) fn is_default_of(&self, token: &str) -> bool {
        named_issuer(token).is_some_and(|url| url == self.name)
    }

    /// Checks signature, audience and time, which is everything that does not need the account.
    ///
    /// # Errors
    /// [`TokenError`]: the token is malformed, has an invalid signature, names another issuer or audience, or is outside
    /// its validity period.
    pub fn verify(
        &self,
        token: &str,
        desired: &[String],
        now_ms: u64,
        of_home: HomeKeys<'_>,
    ) -> Result<Bearer, TokenError> {
        let claims = self.public_keys().claims(token).or_else(|refused| {
            let homes = named_cluster(token).map(|cluster| of_home(&cluster)).unwrap_or_default();
            homes.iter().find_map(|keys| keys.claims(token).ok()).ok_or(refused)
        })?;
        let cluster = ClusterId::new(&claims.private.cluster).or(Err(TokenError::Unknown))?;
        if claims.issuer != self.name && workspace_issuer::cluster_of(&claims.issuer) != Some(cluster.as_str()) {
            return Err(TokenError::Unknown);
        }
        let audiences = claims.audiences.among(desired);
        if audiences.is_empty() {
            let Audiences::Many(own) = &claims.audiences else { return Err(TokenError::Unknown) };
            return Err(TokenError::Audience(own.clone(), desired.to_vec()));
        }
        check_time(&claims, now_ms)?;
        Ok(Bearer { claims, cluster, audiences })
    }
}

impl fmt::Debug for Issuer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Issuer").field("name", &self.name).finish_non_exhaustive()
    }
}

fn named_issuer(token: &str) -> Option<String> {
    Compact::new(token)?.issuer()
}

/// The logical cluster in the token's unverified claims.
fn named_cluster(token: &str) -> Option<ClusterId> {
    let claims: Claims = serde_json::from_slice(&Compact::new(token)?.payload()?).ok()?;
    ClusterId::new(&claims.private.cluster).ok()
}

fn check_time(claims: &Claims, now_ms: u64) -> Result<(), TokenError> {
    let ms = |seconds: u64| seconds.saturating_mul(1_000);
    let latest = now_ms.saturating_add(LEEWAY_MS);
    if latest < ms(claims.not_before) {
        Err(TokenError::NotYet)
    } else if claims.expires.is_some_and(|end| now_ms.saturating_sub(LEEWAY_MS) > ms(end)) {
        Err(TokenError::Expired)
    } else if latest < ms(claims.issued) {
        Err(TokenError::Future)
    } else {
        Ok(())
    }
}

impl Bearer {
    /// The logical cluster in which the token is valid.
    pub fn cluster(&self) -> &ClusterId {
        &self.cluster
    }

    /// `<namespace>/<name>` and the uid of its account, unless the token is also bound to a Secret.
    pub fn unbound_account(&self) -> Option<(String, &str)> {
        let Private { namespace, account, secret, .. } = &self.claims.private;
        secret.is_none().then(|| (format!("{namespace}/{}", account.name), &*account.uid))
    }

    /// The account, as a user.
    pub fn user(&self) -> User {
        let Private { cluster, namespace, account, .. } = &self.claims.private;
        let mut extra = BTreeMap::from([(CLUSTER_KEY.to_owned(), vec![cluster.clone()])]);
        if !self.claims.id.is_empty() {
            extra.insert(CREDENTIAL_KEY.to_owned(), vec![format!("JTI={}", self.claims.id)]);
        }
        User {
            name: user_name(namespace, &account.name),
            uid: account.uid.clone(),
            groups: vec![
                "system:serviceaccounts".to_owned(),
                format!("system:serviceaccounts:{namespace}"),
                "system:authenticated".to_owned(),
            ],
            extra,
        }
    }
}

impl fmt::Debug for Bearer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Bearer({} in {})", self.claims.subject, self.cluster)
    }
}

fn user_name(namespace: &str, name: &str) -> String {
    format!("system:serviceaccount:{namespace}:{name}")
}

/// Tolerated clock skew, the same as in upstream's library.
pub(crate) const LEEWAY_MS: u64 = 60_000;
/// Key of a user's `extra`: identifies the token.
pub(super) const CREDENTIAL_KEY: &str = "authentication.kubernetes.io/credential-id";
/// Key of a user's `extra`: the account's logical cluster (kcp).
const CLUSTER_KEY: &str = "authentication.kcp.io/cluster-name";

#[cfg(test)]
mod token_test;
