//! Authenticates tokens by sending a TokenReview of `authentication.k8s.io/v1` to the operator's webhook.
//!
//! Source: k8s.io/apiserver v0.36, plugin/pkg/authenticator/token/webhook.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use serde::Deserialize;
use serde_json::{Value, json};
use tokio::sync::Semaphore;

use crate::external::{self, ResultCache, WAITING_MAX, weight};
use crate::token::TokenError;
use crate::user::User;
use hanse_api_egress::Caller;
use hanse_api_egress::endpoint::Endpoint;

/// The webhook client, with a cache of recent responses.
pub struct TokenWebhook {
    endpoint: Arc<Endpoint>,
    caller: Caller,
    accepted: ResultCache<ReviewedUser>,
    /// Separate from `accepted`, so that guessed tokens do not evict users.
    refused: ResultCache<()>,
    waiting: Semaphore,
    /// Whether the last call failed. Only the first of consecutive failures is logged, because unauthenticated clients
    /// can cause calls.
    failing: AtomicBool,
}

/// A user, and the audiences that the webhook has confirmed.
type ReviewedUser = (Arc<User>, Vec<String>);

impl TokenWebhook {
    /// A webhook that has not been called yet.
    #[must_use]
    pub fn new(endpoint: Endpoint, caller: Caller) -> Self {
        Self {
            endpoint: Arc::new(endpoint),
            caller,
            accepted: ResultCache::new(),
            refused: ResultCache::new(),
            waiting: Semaphore::new(WAITING_MAX),
            failing: AtomicBool::new(false),
        }
    }

    pub(super) fn is_failing(&self) -> bool {
        self.failing.load(Ordering::Relaxed)
    }

    /// Returns the token's user, and the audiences among `desired` for which the token is valid. A response without
    /// audiences means `own`, those of the API.
    pub(super) async fn user(
        &self,
        token: &str,
        desired: &[String],
        own: &[String],
        now_ms: u64,
    ) -> Result<ReviewedUser, TokenError> {
        let spec = json!({"token": token, "audiences": desired});
        let review = json!({"apiVersion": "authentication.k8s.io/v1", "kind": "TokenReview", "spec": spec}).to_string();
        let (user, confirmed) = self.interpret(&review, now_ms).await?;
        let confirmed = if confirmed.is_empty() { own } else { &confirmed };
        let shared: Vec<String> = desired.iter().filter(|audience| confirmed.contains(audience)).cloned().collect();
        if shared.is_empty() && !desired.is_empty() { Err(TokenError::Unknown) } else { Ok((user, shared)) }
    }

    async fn interpret(&self, review: &str, now_ms: u64) -> Result<ReviewedUser, TokenError> {
        if let Some(accepted) = self.accepted.get(review, now_ms) {
            return Ok(accepted);
        }
        if self.refused.get(review, now_ms).is_some() {
            return Err(TokenError::Unknown);
        }
        let response = self.call(review).await;
        let was_failing = self.failing.swap(response.is_err(), Ordering::Relaxed);
        match &response {
            Ok(Some(accepted)) => self.accepted.put(
                review,
                accepted.clone(),
                weight(&accepted.0),
                now_ms..now_ms.saturating_add(ACCEPTED_MS),
            ),
            Ok(None) => self.refused.put(review, (), 0, now_ms..now_ms.saturating_add(REFUSED_MS)),
            Err(why) if !was_failing => tracing::warn!(why, "the token webhook fails: its users get 401"),
            Err(_) => {}
        }
        response.or(Err(TokenError::Webhook))?.ok_or(TokenError::Unknown)
    }

    async fn call(&self, review: &str) -> Result<Option<ReviewedUser>, String> {
        let _place = self.waiting.try_acquire().or(Err("too many requests wait for it"))?;
        let body = self.caller.post_retrying(&self.endpoint, review.to_owned().into()).await;
        // The parser's message could quote the token.
        Ok(read(&body.map_err(|error| error.to_string())?).or(Err("its answer is no TokenReview"))?)
    }
}

fn read(body: &[u8]) -> serde_json::Result<Option<ReviewedUser>> {
    #[derive(Deserialize)]
    struct UserInfo {
        username: String,
        uid: Option<String>,
        groups: Option<Vec<String>>,
        extra: Option<BTreeMap<String, Vec<String>>>,
    }
    let status = &serde_json::from_slice::<Value>(body)?["status"];
    if status["authenticated"] != true || status["user"]["username"] == "" {
        return Ok(None);
    }
    let info = UserInfo::deserialize(&status["user"])?;
    let mut user = external::user(&info.username, &info.uid.unwrap_or_default(), info.groups.into_iter().flatten());
    user.extra = info.extra.unwrap_or_default();
    // A warrant adds groups, so it could reintroduce those that only the server may assign.
    user.extra.remove("authorization.kcp.io/warrant");
    Ok(Some((Arc::new(user), Option::deserialize(&status["audiences"])?.unwrap_or_default())))
}

/// Time for which an accepted token is cached.
const ACCEPTED_MS: u64 = 120_000;
/// Time for which a rejected token is cached.
const REFUSED_MS: u64 = 10_000;
