//! Authenticates requests by client certificate or bearer token (token file, service account, OIDC, directory,
//! webhook). A request without credentials is `system:anonymous`.

use std::fmt;
use std::sync::Arc;

use arc_swap::{ArcSwap, ArcSwapOption};
use hanse_base::id::{ClusterId, GroupId};
use hanse_schema::people::named_by;
use http::header::{AUTHORIZATION, HeaderMap};
use rustls::server::danger::ClientCertVerifier;
use tokio::sync::Notify;

use crate::certificate::{self, ClientCertificate, VerifiedChain, scoped};
use crate::directory::Directory;
use crate::fingerprint::{self, Fingerprints};
use crate::oidc::AuthenticationConfiguration;
use crate::oidc::key_set::KeySet;
use crate::oidc::login::LoginIssuer;
use crate::token::{Bearer, Issuer, PublicKeys, TokenError};
use crate::token_file::TokenTable;
use crate::token_webhook::TokenWebhook;
use crate::user::User;
use hanse_api_http::federation::{ClientCredentials, Secret};
use hanse_api_http::status::ApiError;

/// The result of authenticating credentials.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Holder {
    /// A fully authenticated user.
    Known(Arc<User>),
    /// A service account token with a valid signature. Only the account's home knows whether the account exists.
    Account(Box<Bearer>),
    /// A token that the daemon's own authenticators reject, with the reason. An OIDC issuer of the requested workspace
    /// may still accept it.
    Stranger(Secret, TokenError),
}

/// Turns credentials into users.
pub struct Authenticator {
    tokens: ArcSwap<TokenTable>,
    /// Verifies client certificates.
    clients: Option<Arc<dyn ClientCertVerifier>>,
    /// Signs and checks tokens of service accounts.
    issuer: Option<Arc<Issuer>>,
    of_home: Box<KeyLookup>,
    /// The regions trusted to forward requests that use client certificates; `None` for all.
    believed: Option<Vec<GroupId>>,
    configuration: ArcSwapOption<AuthenticationConfiguration>,
    reconfigured: Notify,
    directory: Option<Arc<dyn Directory>>,
    webhook: ArcSwapOption<TokenWebhook>,
    anonymous: Arc<User>,
}

type KeyLookup = dyn Fn(&ClusterId) -> Vec<Arc<PublicKeys>> + Send + Sync;

impl Authenticator {
    /// `clients` verifies client certificates; without it no certificate is accepted.
    #[must_use]
    pub fn new(tokens: TokenTable, clients: Option<Arc<dyn ClientCertVerifier>>) -> Self {
        Self {
            tokens: ArcSwap::from_pointee(tokens),
            clients,
            issuer: None,
            believed: None,
            of_home: Box::new(|_| Vec::new()),
            configuration: ArcSwapOption::empty(),
            reconfigured: Notify::new(),
            directory: None,
            webhook: ArcSwapOption::empty(),
            anonymous: Arc::new(User::anonymous()),
        }
    }

    /// Enables issuing and accepting service account tokens.
    #[must_use]
    pub fn with_issuer(self, issuer: Arc<Issuer>) -> Self {
        Self { issuer: Some(issuer), ..self }
    }

    /// Accepts forwarded client certificates only from these other regions.
    #[must_use]
    pub fn believing(self, regions: Vec<GroupId>) -> Self {
        Self { believed: Some(regions), ..self }
    }

    /// Whether `region` is trusted to forward requests that use client certificates.
    pub fn believes(&self, region: &GroupId) -> bool {
        self.believed.as_ref().is_none_or(|believed| believed.contains(region))
    }

    /// Also accepts tokens and certificates that a logical cluster's home, or a former one, has signed for it.
    pub fn with_home_keys(self, of_home: Box<KeyLookup>) -> Self {
        Self { of_home, ..self }
    }

    /// Also accepts the tokens of the federation's users and issuers.
    #[must_use]
    pub fn with_directory(self, directory: Arc<dyn Directory>) -> Self {
        Self { directory: Some(directory), ..self }
    }

    /// Replaces the users of the token file.
    pub fn set_tokens(&self, tokens: TokenTable) {
        self.tokens.store(Arc::new(tokens));
    }

    /// Replaces the OIDC issuers, and the rule for requests without credentials.
    pub fn set_configuration(&self, mut configuration: AuthenticationConfiguration) {
        if let Some(previous) = &*self.configuration.load() {
            configuration.jwt.inherit_keys(&previous.jwt);
        }
        self.configuration.store(Some(Arc::new(configuration)));
        self.reconfigured.notify_one();
    }

    /// Waits for [`Authenticator::set_configuration`], unless that was called since the last wait. For one waiter.
    pub async fn reconfigured(&self) {
        self.reconfigured.notified().await;
    }

    /// Replaces the webhook that reviews all other tokens.
    pub fn set_webhook(&self, webhook: TokenWebhook) {
        self.webhook.store(Some(Arc::new(webhook)));
    }

    /// The issuer of service account tokens, if the daemon has a signing key.
    #[must_use]
    pub fn issuer(&self) -> Option<&Arc<Issuer>> {
        self.issuer.as_ref()
    }

    /// Authenticates a request on a connection. As upstream, a certificate takes precedence over a token, and a
    /// certificate that has expired since the handshake is no longer valid. Invalid credentials are rejected even if
    /// the request could be made anonymously.
    ///
    /// # Errors
    /// 401: the certificate is invalid and there is no bearer token, or the `Authorization` header is not text.
    pub async fn user(
        &self,
        headers: &HeaderMap,
        certificate: Option<&ClientCertificate>,
        now_ms: u64,
    ) -> Result<(Holder, ClientCredentials), ApiError> {
        if let Some(certificate) = certificate
            && let Some(user) = self.certificate_user(certificate, now_ms)
        {
            let credentials = ClientCredentials::Certificate(certificate.chain.as_ref().clone());
            return Ok((Holder::Known(user), credentials));
        }
        let nobody = || match certificate {
            Some(_) => Err(ApiError::Unauthorized),
            None => Ok((self.nobody(), ClientCredentials::Anonymous)),
        };
        let Some(header) = headers.get(AUTHORIZATION) else { return nobody() };
        let text = str::from_utf8(header.as_bytes()).or(Err(ApiError::Unauthorized))?.trim();
        match text.split_once(' ') {
            Some((scheme, token)) if scheme.eq_ignore_ascii_case("bearer") => {
                // As upstream, further words are ignored.
                let token = token.trim().split(' ').next().unwrap_or_default();
                Ok((self.holder(token, now_ms).await, ClientCredentials::Token(Secret::new(token))))
            }
            // Other schemes are ignored, as upstream.
            _ => nobody(),
        }
    }

    /// Verifies the chain that a client presented in its handshake. `None` if it presented none.
    pub fn certificate(&self, chain: Vec<Vec<u8>>, now_ms: u64) -> Option<ClientCertificate> {
        (!chain.is_empty()).then(|| ClientCertificate { verified: self.verify(&chain, now_ms), chain: Arc::new(chain) })
    }

    /// The user of a connection's certificate. A chain that did not verify, or has an expired certificate, is verified
    /// again: it may have become valid, or the expired certificate may be unnecessary.
    fn certificate_user(&self, certificate: &ClientCertificate, now_ms: u64) -> Option<Arc<User>> {
        match &certificate.verified {
            Some(verified) if self.still_holds(verified, now_ms) => Some(Arc::clone(&verified.user)),
            _ => self.verify(&certificate.chain, now_ms).map(|verified| verified.user),
        }
    }

    /// Authenticates a bearer token and returns the audiences among `desired` for which it is valid. `None` requests the
    /// audience of the API itself.
    ///
    /// # Errors
    /// The reason for rejecting the token.
    pub async fn holder_of(
        &self,
        token: &str,
        desired: Option<&[String]>,
        now_ms: u64,
    ) -> Result<(Holder, Vec<String>), TokenError> {
        let own: Vec<String> = self.issuer.iter().map(|issuer| issuer.audience().to_owned()).collect();
        // As upstream, tokens of the file and of OIDC are for the API itself.
        let for_api = desired.is_none_or(|desired| desired.iter().any(|audience| own.contains(audience)));
        if for_api && let Some(user) = self.file_user(token)? {
            return Ok((Holder::Known(user), own));
        }
        let desired = desired.unwrap_or(&own);
        let mut of_account = None;
        if let Some(issuer) = self.issuer.as_ref().filter(|issuer| issuer.is_named_by(token)) {
            match issuer.verify(token, desired, now_ms, &self.of_home) {
                Ok(bearer) => {
                    let audiences = bearer.audiences.clone();
                    return Ok((Holder::Account(Box::new(bearer)), audiences));
                }
                Err(why) if issuer.is_default_of(token) => return Err(why),
                // A workspace, of this federation or another, may be configured as an OIDC issuer.
                Err(why) => of_account = Some(why),
            }
        }
        let why = match (self.person(token, now_ms).await, of_account) {
            (Some(Ok(user)), _) if for_api => return Ok((Holder::Known(user), own)),
            (Some(Ok(_)), _) => return Err(TokenError::Unknown),
            // As upstream, the webhook may know a token that its issuer's entry refuses, such as one for another audience.
            (Some(Err(why @ TokenError::Oidc(_))), _) => Some(why),
            (None, why @ (None | Some(TokenError::Signature | TokenError::Unknown))) => why,
            (Some(Err(why)), _) | (None, Some(why)) => return Err(why),
        };
        let Some(webhook) = self.webhook.load_full() else { return Err(why.unwrap_or(TokenError::Unknown)) };
        let reviewed = Box::pin(webhook.user(token, desired, &own, now_ms)).await;
        reviewed.map(|(user, audiences)| (Holder::Known(user), audiences)).map_err(|last| why.unwrap_or(last))
    }

    /// The user of a token of the file. A rotation ends it in every daemon, whatever the files say.
    fn file_user(&self, token: &str) -> Result<Option<Arc<User>>, TokenError> {
        let Some((hash, user)) = self.tokens.load().user(token) else { return Ok(None) };
        if self.directory.as_ref().is_some_and(|directory| directory.has_ended(&hash)) {
            return Err(TokenError::Ended("the token was ended".to_owned()));
        }
        Ok(Some(user))
    }

    /// The token file's content.
    pub fn tokens(&self) -> Arc<TokenTable> {
        self.tokens.load_full()
    }

    /// The user of a token that names an issuer of the file, or a user or an issuer of the federation.
    async fn person(&self, token: &str, now_ms: u64) -> Option<Result<Arc<User>, TokenError>> {
        if let Some(configuration) = self.configuration.load_full()
            && let Some(user) = Box::pin(configuration.jwt.user(token, now_ms)).await
        {
            return Some(user.map_err(TokenError::Oidc));
        }
        let replaces_file_token = named_by(token).is_some_and(|name| self.tokens.load().has_name(name));
        self.directory.as_ref()?.user(token, replaces_file_token, now_ms).await
    }

    /// The issuers to advertise to `hanse login`: those of the file, and those of the federation that have another URL.
    pub fn login_issuers(&self, of_federation: impl Iterator<Item = LoginIssuer>) -> Vec<LoginIssuer> {
        let mut all = self.configuration.load().as_ref().map(|file| file.login_issuers.clone()).unwrap_or_default();
        for issuer in of_federation {
            if all.iter().all(|known| known.url != issuer.url) {
                all.push(issuer);
            }
        }
        all
    }

    /// The fingerprints of the files in force.
    pub fn fingerprints(&self) -> Fingerprints {
        let mut all = self.tokens.load().fingerprints();
        all.extend(self.configuration.load().iter().flat_map(|file| file.fingerprints.clone()));
        // Each region may have its own replica of the webhook.
        all.extend(self.webhook.load().is_some().then(|| fingerprint::of("the token webhook", "", &())));
        all
    }

    /// Whether the last review by the token webhook got no usable answer.
    pub fn is_webhook_failing(&self) -> bool {
        self.webhook.load().as_ref().is_some_and(|webhook| webhook.is_failing())
    }

    /// The keys of the file's issuers.
    pub fn key_sets(&self) -> Vec<Arc<KeySet>> {
        self.configuration.load().iter().flat_map(|file| file.jwt.key_sets()).collect()
    }

    /// Whether a request without credentials may go on to authorization.
    pub fn admits_anonymous(&self, path: &str) -> bool {
        self.configuration.load().as_ref().is_none_or(|configuration| configuration.admits_anonymous(path))
    }

    async fn holder(&self, token: &str, now_ms: u64) -> Holder {
        self.holder_of(token, None, now_ms).await.map(|(holder, _)| holder).unwrap_or_else(|why| {
            tracing::debug!(%why, "a token is refused");
            Holder::Stranger(Secret::new(token), why)
        })
    }

    fn nobody(&self) -> Holder {
        Holder::Known(Arc::clone(&self.anonymous))
    }

    /// Authenticates a forwarded request. The home verifies the client's credentials again.
    ///
    /// # Errors
    /// 401: the certificate chain does not verify.
    pub async fn forwarded_user(&self, credentials: &ClientCredentials, now_ms: u64) -> Result<Holder, ApiError> {
        match credentials {
            ClientCredentials::Anonymous => Ok(self.nobody()),
            ClientCredentials::Token(token) => Ok(self.holder(token.expose(), now_ms).await),
            ClientCredentials::Certificate(chain) => {
                self.verify(chain, now_ms).map(|verified| Holder::Known(verified.user)).ok_or(ApiError::Unauthorized)
            }
        }
    }

    fn verify(&self, chain: &[Vec<u8>], now_ms: u64) -> Option<VerifiedChain> {
        let scoped = self.issuer.as_ref().and_then(|issuer| scoped::verify(issuer, chain, now_ms, &self.of_home));
        let verified = scoped.or_else(|| certificate::verify(self.clients.as_deref()?, chain, now_ms));
        verified.filter(|verified| !self.is_ended(verified))
    }

    /// Whether a workspace has signed the certificate before its user was removed.
    fn is_ended(&self, verified: &VerifiedChain) -> bool {
        let Some(directory) = self.directory.as_ref().filter(|_| verified.signer.is_some()) else { return false };
        let ended_ms = directory.certificates_ended_ms(&verified.user.name);
        ended_ms.is_some_and(|ended_ms| scoped::issued_ms(verified.valid_s.start) <= ended_ms)
    }

    fn still_holds(&self, verified: &VerifiedChain, now_ms: u64) -> bool {
        let has_key = |(cluster, id): &(ClusterId, String)| {
            let mut keys = self.issuer.iter().map(|issuer| issuer.public_keys()).chain((self.of_home)(cluster));
            keys.any(|keys| keys.all().any(|key| key.id == *id))
        };
        verified.valid_s.contains(&(now_ms / 1_000))
            && verified.signer.as_ref().is_none_or(has_key)
            && !self.is_ended(verified)
    }
}

impl fmt::Debug for Authenticator {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Authenticator").field("tokens", &self.tokens.load()).finish_non_exhaustive()
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt;
    use http::{HeaderMap, HeaderValue};
    use proptest::prelude::proptest;

    use super::{Authenticator, Holder, TokenTable, User};
    use hanse_api_http::federation::{ClientCredentials, Secret};
    use hanse_api_http::status::ApiError;

    const FILE: &str =
        "# comment\n\nabc,kcp-admin,u1,\"system:kcp:admin, team\"\ndef,\"joe \"\"x\"\"\",,\nghi,solo,u3\n";

    fn known(holder: Holder) -> Result<User, ApiError> {
        match holder {
            Holder::Known(user) => Ok(User::clone(&user)),
            Holder::Stranger(..) => Err(ApiError::Unauthorized),
            Holder::Account(bearer) => panic!("{bearer:?}"),
        }
    }

    fn bearer(text: &str) -> HeaderMap {
        HeaderMap::from_iter([(http::header::AUTHORIZATION, HeaderValue::from_str(text).unwrap())])
    }

    #[test]
    fn tokens_are_known_and_others_are_refused() {
        let authenticator = Authenticator::new(TokenTable::parse(FILE).unwrap(), None);
        let user = |headers: &HeaderMap| {
            authenticator
                .user(headers, None, 0)
                .now_or_never()
                .unwrap()
                .and_then(|(holder, credentials)| Ok((known(holder)?, credentials)))
        };
        let (admin, credentials) = user(&bearer("Bearer abc")).unwrap();
        assert_eq!((admin.name.as_str(), admin.uid.as_str()), ("kcp-admin", "u1"));
        assert_eq!(admin.groups, ["system:kcp:admin", "team", "system:authenticated"]);
        assert_eq!(credentials, ClientCredentials::Token(Secret::new("abc")));
        assert_eq!(user(&bearer("bearer  def")).unwrap().0.name, "joe \"x\"");
        assert_eq!(user(&bearer("Bearer abc and more")).unwrap().0.name, "kcp-admin");
        assert_eq!(user(&bearer("Bearer ghi")).unwrap().0.groups, ["system:authenticated"]);
        for bad in ["Bearer nope", "Bearer ab", "Bearer abc,kcp-admin"] {
            assert_eq!(user(&bearer(bad)), Err(ApiError::Unauthorized), "{bad}");
        }
        assert_eq!(user(&bearer("Basic abc")).unwrap().0.name, "system:anonymous");
        assert_eq!(user(&HeaderMap::new()).unwrap().0.groups, ["system:unauthenticated"]);
    }

    #[test]
    fn a_carried_proof_is_checked_again() {
        let authenticator = Authenticator::new(TokenTable::parse(FILE).unwrap(), None);
        let forwarded = |credentials| {
            authenticator.forwarded_user(&credentials, 0).now_or_never().unwrap().and_then(known).map(|user| user.name)
        };
        assert_eq!(forwarded(ClientCredentials::Token(Secret::new("abc"))), Ok("kcp-admin".to_owned()));
        assert_eq!(forwarded(ClientCredentials::Token(Secret::new("x"))), Err(ApiError::Unauthorized));
        assert_eq!(forwarded(ClientCredentials::Anonymous), Ok("system:anonymous".to_owned()));
        assert_eq!(forwarded(ClientCredentials::Certificate(vec![vec![1, 2, 3]])), Err(ApiError::Unauthorized));
    }

    #[test]
    fn tokens_do_not_show() {
        let table = TokenTable::parse(FILE).unwrap();
        assert_eq!(
            format!("{:?}", Authenticator::new(table, None)),
            "Authenticator { tokens: TokenTable(3 tokens), .. }"
        );
    }

    proptest! {
        #[test]
        fn no_token_file_panics(text in "(\\PC|[\",\n]){0,80}") {
            drop(TokenTable::parse(&text));
        }
    }
}
