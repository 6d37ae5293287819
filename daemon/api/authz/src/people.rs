//! Authenticates the federation's users and issuers with the policy of `root`. So a region believes only the home of
//! `root` about them. While that is away, they count as long as its grants do, unless they outlast the copy.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};

use hanse_base::id::Revision;
use hanse_base::net::BoxFuture;
use hanse_schema::people::{digits, named_by};
use hanse_schema::{metadata, value::text};
use hanse_store::published::{ISSUERS, USERS};
use serde_json::Value;
use sha2::{Digest, Sha256};
use tokio::sync::Semaphore;
use tokio::time::timeout;

use crate::policies::{Freshness, HOME_TIMEOUT, RbacCache};
use crate::policy::Policy;
use hanse_api_authn::directory::{self, Directory, SOURCE};
use hanse_api_authn::oidc::stored::{self, StoredIssuer};
use hanse_api_authn::token::TokenError;
use hanse_api_authn::user::User;
use hanse_api_egress::Caller;
use hanse_api_http::federation::locate::root;
use hanse_api_http::status::ApiError;
use hanse_api_publication::removal::{self, is_removed};
use hanse_api_publication::{copy, revoked_name, stay};

/// The most unknown tokens for which a daemon asks the home at once. It rejects further ones by its copy.
const ASKING_MAX: usize = 64;

/// The users and issuers as one daemon knows them.
pub struct People {
    policies: Arc<RbacCache>,
    /// Whether a copy of any age decides while the home of `root` is away.
    outlast_copy: bool,
    caller: Caller,
    /// By the object's name.
    compiled: Mutex<BTreeMap<String, Arc<StoredIssuer>>>,
    asking: Semaphore,
}

impl People {
    /// Creates the directory. Only administrators write issuers, so it calls them as it calls those of the daemon's file.
    pub fn new(policies: Arc<RbacCache>, outlast_copy: bool) -> Self {
        let (compiled, asking) = (Mutex::default(), Semaphore::new(ASKING_MAX));
        Self { policies, outlast_copy, caller: Caller::of_operator(), compiled, asking }
    }

    /// The local policy of `root`, however old.
    pub fn held(&self) -> Arc<Policy> {
        self.policies.held(&self.policies.federation.local().read_local(), &root())
    }

    /// The policy of `root` from its home, or else the local one, however old.
    pub async fn newest(&self) -> Arc<Policy> {
        self.current(Freshness::Newest, self.outlast_copy).await.unwrap_or_else(|_| self.held())
    }

    /// The objects of a resource that this region knows no removal of.
    pub fn live<'a>(&self, policy: &'a Policy, resource: &str) -> Vec<&'a Arc<Value>> {
        let state = self.policies.federation.local().read_local();
        policy.objects(resource).filter(|object| !removal::has_ended(&state, object)).collect()
    }

    /// The issuers of the local policy, compiled. Forgets all others.
    pub fn issuers(&self) -> Vec<Arc<StoredIssuer>> {
        let policy = self.held();
        let all = self.live(&policy, ISSUERS).into_iter().filter_map(|object| self.compiled(object).ok()).collect();
        let mut compiled = self.compiled.lock().unwrap_or_else(PoisonError::into_inner);
        compiled.retain(|name, _| policy.object(ISSUERS, name).is_some());
        all
    }

    /// Checks a FederationIssuer.
    ///
    /// # Errors
    /// A message that begins with the path of the invalid field, below `spec`.
    pub fn check(&self, object: &Value) -> Result<(), String> {
        StoredIssuer::new(Arc::new(object.clone()), None, &self.caller).map(drop)
    }

    fn compiled(&self, object: &Arc<Value>) -> Result<Arc<StoredIssuer>, String> {
        let mut all = self.compiled.lock().unwrap_or_else(PoisonError::into_inner);
        let (name, before) = (metadata::name(object), all.get(metadata::name(object)));
        if let Some(same) = before.filter(|before| before.object == *object) {
            return Ok(Arc::clone(same));
        }
        let issuer = Arc::new(StoredIssuer::new(Arc::clone(object), before.map(Arc::as_ref), &self.caller)?);
        all.insert(name.to_owned(), Arc::clone(&issuer));
        Ok(issuer)
    }

    /// The policy of `root`, if it may decide. Every request of these users needs it, so a home that is silent delays
    /// them only briefly.
    async fn current(&self, freshness: Freshness, outlasts_copy: bool) -> Result<Arc<Policy>, TokenError> {
        let (root, nobody) = (root(), User::default());
        let view = self.policies.federation.local().read_local();
        let last_copy = stay::authority(&view, &root)
            .filter(|home| outlasts_copy && copy::exists(&view, home) && copy::is_whole(&view, &root));
        if last_copy.is_some_and(|home| !self.policies.reaches(home)) {
            return Ok(self.held());
        }
        let has_last_copy = last_copy.is_some();
        drop(view);

        let policy = timeout(HOME_TIMEOUT, self.policies.of(&root, &nobody, freshness)).await.unwrap_or_else(|_| {
            let view = self.policies.federation.local().read_local();
            let home = stay::authority(&view, &root);
            home.map_or(Ok(()), |home| self.policies.expect_usable(&view, home, &root)).map(|()| self.held())
        });
        match policy {
            Err(ApiError::OutOfReach(_)) if has_last_copy => Ok(self.held()),
            policy => policy.map_err(|why| TokenError::Unverifiable(why.message())),
        }
    }

    /// A token that the local policy lacks may have been added a moment ago.
    async fn of_user(&self, name: &str, token: &str, outlasts_copy: bool, now_ms: u64) -> Result<User, TokenError> {
        if self.has_ended(&Sha256::digest(token).into()) {
            return Err(TokenError::Unknown);
        }
        let is_known = self.held().object(USERS, name).is_some_and(|object| directory::has_token(object, token));
        let _place = if is_known { None } else { Some(self.asking.try_acquire().or(Err(TokenError::Unknown))?) };
        let policy = self.current(if is_known { Freshness::Local } else { Freshness::Newest }, outlasts_copy).await?;
        directory::user(policy.object(USERS, name).ok_or(TokenError::Unknown)?, token, now_ms)
    }

    /// Verifies the token first, so that a stranger causes no request to the home.
    async fn of_issuer(&self, token: &str, now_ms: u64) -> Option<Result<User, TokenError>> {
        let (url, held) = (stored::named_by(token)?, self.held());
        let issuers = self.live(&held, ISSUERS);
        let object = issuers.into_iter().find(|object| text(&object["spec"]["issuer"]["url"]) == url)?;
        let verify = async |object: &Arc<Value>| {
            let issuer = self.compiled(object).map_err(TokenError::Oidc)?;
            issuer.user(token, now_ms).await.ok_or(TokenError::Unknown)?.map_err(TokenError::Oidc)
        };
        let confirm = async {
            let user = verify(object).await?;
            match self.current(Freshness::Local, self.outlast_copy).await?.object(ISSUERS, metadata::name(object)) {
                Some(current) if current == object => Ok(user),
                Some(current) => verify(current).await,
                None => Err(TokenError::Unknown),
            }
        };
        Some(confirm.await)
    }

    /// Whether this region knows that the user, or the user's issuer, has been removed.
    pub fn has_removed(&self, user: &User) -> bool {
        user.extra(SOURCE).iter().any(|uid| is_removed(&self.policies.federation.local().read_local(), uid))
    }
}

impl Directory for People {
    fn has_ended(&self, token_hash: &[u8; 32]) -> bool {
        let state = self.policies.federation.local().read_local();
        state.newest_change(removal::RESOURCE) > Revision(0) && is_removed(&state, &digits(token_hash))
    }

    fn certificates_ended_ms(&self, name: &str) -> Option<u64> {
        revoked_name::times_ms(&self.policies.federation.local().read_local(), name).max()
    }

    /// A token that replaces one of the file needs no other region either.
    fn user<'a>(
        &'a self,
        token: &'a str,
        replaces_file_token: bool,
        now_ms: u64,
    ) -> BoxFuture<'a, Option<Result<Arc<User>, TokenError>>> {
        Box::pin(async move {
            let user = match named_by(token) {
                Some(name) => self.of_user(name, token, self.outlast_copy || replaces_file_token, now_ms).await,
                None => self.of_issuer(token, now_ms).await?,
            };
            Some(
                user.and_then(
                    |user| if self.has_removed(&user) { Err(TokenError::Unknown) } else { Ok(Arc::new(user)) },
                ),
            )
        })
    }
}
