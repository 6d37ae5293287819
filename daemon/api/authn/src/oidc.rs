//! ID tokens of OpenID Connect, by Kubernetes' AuthenticationConfiguration.
//!
//! ```text
//! token ──► its issuer ──► signature (`key_set`) ──► audience, time (`claims`) ──► rules and mappings (`mapping`) ──► User
//! ```
//!
//! Source: k8s.io/apiserver v0.36, plugin/pkg/authenticator/token/oidc and pkg/apis/apiserver/validation.

mod claims;
mod distributed;
mod key;
pub mod key_set;
pub mod login;
mod mapping;
mod rsa;
pub(crate) mod spec;
pub mod stored;

use std::sync::Arc;

use crate::config_file::{self, FileError};
use crate::external::{ResultCache, weight};
use crate::fingerprint::{self, Fingerprints};
use crate::jws::Compact;
use crate::user::User;
use distributed::{ClaimFetcher, ClaimSource};
use hanse_api_egress::Caller;
use key_set::KeySet;
use login::LoginIssuer;
use mapping::Mapping;

/// The operator's AuthenticationConfiguration, compiled.
pub struct AuthenticationConfiguration {
    pub(super) jwt: JwtAuthenticator,
    pub(super) login_issuers: Vec<LoginIssuer>,
    pub(super) fingerprints: Fingerprints,
    anonymous: Option<spec::Anonymous>,
}

impl AuthenticationConfiguration {
    /// Parses the file. `own_issuer` is the issuer of service account tokens, so no entry may have its URL.
    ///
    /// # Errors
    /// A message that names the invalid field.
    pub fn parse(text: &str, own_issuer: &str, caller: &Caller) -> Result<Self, FileError> {
        let spec::File { jwt, anonymous } = config_file::document(text, "AuthenticationConfiguration", &VERSIONS)?;
        if anonymous.as_ref().is_some_and(|anonymous| !anonymous.enabled && !anonymous.conditions.is_empty()) {
            return Err(FileError("anonymous.conditions: remove them, or write `enabled: true`".to_owned()));
        }
        let login_issuers = login::advertised(&jwt).map_err(FileError)?;
        let of_issuers = jwt.iter().map(|entry| fingerprint::of("the issuer", &entry.issuer.url, entry));
        let of_anonymous = anonymous.iter().map(|rule| fingerprint::of("anonymous requests", "", rule));
        let fingerprints = of_issuers.chain(of_anonymous).collect();
        let jwt = JwtAuthenticator::new(jwt, own_issuer, caller).map_err(FileError)?;
        let parsed = Self { jwt, login_issuers, fingerprints, anonymous };
        if !parsed.login_issuers.is_empty() && !parsed.admits_anonymous(login::PATH) {
            let path = login::PATH;
            return Err(FileError(format!(
                "anonymous: `login` needs `enabled: true` and the condition {{path: {path}}}"
            )));
        }
        Ok(parsed)
    }

    pub(super) fn admits_anonymous(&self, path: &str) -> bool {
        self.anonymous.as_ref().is_none_or(|spec::Anonymous { enabled, conditions }| {
            *enabled && (conditions.is_empty() || conditions.iter().any(|condition| condition.path == path))
        })
    }
}

/// Verifies the tokens of a list of issuers, which an operator or a tenant configures. Fetches an issuer's keys on
/// first use.
pub struct JwtAuthenticator {
    issuers: Vec<JwtIssuer>,
    verified: ResultCache<Arc<User>>,
}

struct JwtIssuer {
    spec: spec::Issuer,
    keys: Arc<KeySet>,
    distributed: ClaimFetcher,
    mapping: Mapping,
}

impl JwtAuthenticator {
    /// Creates an authenticator for the issuers in `entries`. It fetches their keys through `caller`.
    ///
    /// # Errors
    /// A message that names the problem: too many issuers, an invalid entry, or a URL that repeats or is `own_issuer`.
    pub fn new(entries: Vec<spec::Jwt>, own_issuer: &str, caller: &Caller) -> Result<Self, String> {
        if entries.len() > ISSUERS_MAX {
            return Err(format!("jwt: write at most {ISSUERS_MAX} issuers"));
        }
        let mut issuers: Vec<JwtIssuer> = Vec::new();
        for (index, entry) in entries.into_iter().enumerate() {
            if entry.issuer.url == own_issuer || issuers.iter().any(|other| other.spec.url == entry.issuer.url) {
                return Err(format!(
                    "jwt[{index}].issuer.url: another entry or service_account_issuer has it: name each issuer once"
                ));
            }
            issuers.push(JwtIssuer::new(entry, caller).map_err(|why| format!("jwt[{index}].{why}"))?);
        }
        Ok(Self { issuers, verified: ResultCache::new() })
    }

    /// Keeps the keys of unchanged issuers, so that a reload does not lock out the users of an issuer that is down.
    pub(crate) fn inherit_keys(&mut self, previous: &Self) {
        for issuer in &mut self.issuers {
            if let Some(same) = previous.issuers.iter().find(|other| other.spec == issuer.spec) {
                issuer.keys = Arc::clone(&same.keys);
            }
        }
    }

    /// The keys of each issuer.
    pub fn key_sets(&self) -> Vec<Arc<KeySet>> {
        self.issuers.iter().map(|issuer| Arc::clone(&issuer.keys)).collect()
    }

    /// The token's user, or the reason for rejecting it. `None` if the token names none of these issuers.
    pub async fn user(&self, token: &str, now_ms: u64) -> Option<Result<Arc<User>, String>> {
        if let Some(user) = self.verified.get(token, now_ms) {
            return Some(Ok(user));
        }
        let compact = Compact::new(token)?;
        let url = claims::issuer(&compact)?;
        let issuer = self.issuers.iter().find(|issuer| issuer.spec.url == url)?;
        Some(issuer.user(&compact, now_ms).await.map(|(user, expires_ms)| {
            let user = Arc::new(user);
            let valid_ms = now_ms..expires_ms.min(now_ms.saturating_add(VERIFIED_MS));
            self.verified.put(token, Arc::clone(&user), weight(&user), valid_ms);
            user
        }))
    }
}

impl JwtIssuer {
    fn new(entry: spec::Jwt, caller: &Caller) -> Result<Self, String> {
        let audiences = &entry.issuer.audiences;
        if audiences.is_empty() || audiences.iter().any(String::is_empty) {
            return Err("issuer.audiences: write the client id that tokens have in `aud`".to_owned());
        }
        if !matches!((&*entry.issuer.audience_match_policy, audiences.len()), ("MatchAny", _) | ("", 1)) {
            return Err("issuer.audienceMatchPolicy: write MatchAny".to_owned());
        }
        Ok(Self {
            keys: Arc::new(KeySet::new(&entry.issuer, caller.clone())?),
            distributed: ClaimFetcher::new(),
            mapping: Mapping::new(&entry)?,
            spec: entry.issuer,
        })
    }

    /// The user and the expiry time. A token holds its parsed claims, which can be large, only while it waits for nothing.
    async fn user(&self, token: &Compact<'_>, now_ms: u64) -> Result<(User, u64), String> {
        self.keys.verify(token, now_ms).await?;
        let mut claims = claims::read(token)?;
        let expires_ms = claims::expiry_ms(&claims, &self.spec.audiences, now_ms)?;
        if let Some(name) = self.mapping.groups_claim()
            && let Some(source) = ClaimSource::of(&claims, name)?
        {
            drop(claims);
            let fetched = Box::pin(self.distributed.fetch(self, &source, name, now_ms)).await;
            claims = claims::read(token)?;
            claims[name] = fetched.map_err(|why| format!("the distributed claim {name}: {why}"))?;
        }
        Ok((self.mapping.user(&claims)?, expires_ms))
    }
}

const VERSIONS: [&str; 3] =
    ["apiserver.config.k8s.io/v1", "apiserver.config.k8s.io/v1beta1", "apiserver.config.k8s.io/v1alpha1"];
/// As upstream.
const ISSUERS_MAX: usize = 64;
/// Time for which a verified token is cached.
const VERIFIED_MS: u64 = 10_000;

#[cfg(test)]
mod oidc_test;
