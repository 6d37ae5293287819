//! Fills the token Secrets of a copy anew: the tokens in the backup open the original.

use std::fmt;
use std::sync::Arc;

use hanse_api_authn::token::{Grant, Issuer, Reference};
use hanse_api_context::services::Services;
use hanse_base::id::ClusterId;
use hanse_schema::default::account_token::{self, ACCOUNT, ACCOUNT_UID};
use hanse_schema::metadata;
use serde_json::Value;

/// Signs the tokens of a copy. Without a key, it leaves the Secrets without a token.
#[derive(Default)]
pub struct Signer {
    issuer: Option<Arc<Issuer>>,
    root_ca: String,
    now_ms: u64,
}

impl fmt::Debug for Signer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Signer(..)")
    }
}

impl Signer {
    /// Uses the daemon's key.
    #[must_use]
    pub fn of(services: &Services) -> Self {
        Self { issuer: services.issuer().cloned(), root_ca: services.root_ca.clone(), now_ms: services.clock.wall_ms() }
    }

    /// Replaces the token of a Secret that has its new uids.
    pub(super) fn fill(&self, secret: &mut Value, cluster: &ClusterId) {
        let [name, uid] =
            [ACCOUNT, ACCOUNT_UID].map(|key| metadata::annotation(secret, key).unwrap_or_default().to_owned());
        let token = self.issuer.as_ref().and_then(|issuer| {
            let own = Reference { name: metadata::name(secret).to_owned(), uid: metadata::uid(secret).to_owned() };
            let grant = Grant {
                cluster,
                namespace: metadata::namespace(secret),
                account: Reference { name, uid: uid.clone() },
                id: own.uid.clone(),
                secret: Some(own),
                audiences: vec![issuer.audience().to_owned()],
                issued: self.now_ms / 1_000,
                seconds: None,
            };
            issuer.sign(grant).ok()
        });
        account_token::fill(secret, &uid, &token.unwrap_or_default(), &self.root_ca);
    }
}
