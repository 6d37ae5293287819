//! The federation's users and issuers. They are objects in `root`, which this crate reaches through [`Directory`].

use std::sync::Arc;

use hanse_base::net::BoxFuture;
use hanse_schema::metadata;
use hanse_schema::people::digits;
use hanse_schema::time::{Moment, Precision};
use hanse_schema::value::{text, texts};
use serde_json::Value;
use sha2::{Digest, Sha256};

use crate::external;
use crate::token::TokenError;
use crate::user::User;

/// Key of `extra`: the uid of the FederationUser or FederationIssuer that has authenticated the user.
pub const SOURCE: &str = "authentication.hanse.dev/source";
/// Key of `extra`: the time at which a FederationUser's token ends.
pub const EXPIRES: &str = "authentication.hanse.dev/expires";

/// Authenticates the tokens of FederationUsers and FederationIssuers.
pub trait Directory: Send + Sync {
    /// The token's user, or the reason for rejecting it. `None` if the token names no such user or issuer.
    /// `replaces_file_token` says that the token file has a user of the name in the token.
    fn user<'a>(
        &'a self,
        token: &'a str,
        replaces_file_token: bool,
        now_ms: u64,
    ) -> BoxFuture<'a, Option<Result<Arc<User>, TokenError>>>;

    /// Whether the token with this SHA-256 was ended, by a removal or a rotation.
    fn has_ended(&self, token_hash: &[u8; 32]) -> bool;

    /// The time up to which the certificates that workspaces have signed for this name are void.
    fn certificates_ended_ms(&self, name: &str) -> Option<u64>;
}

/// Whether a FederationUser has this token. It compares hashes, so its time reveals nothing of the token.
pub fn has_token(object: &Value, token: &str) -> bool {
    object["spec"]["tokenHash"] == digits(&Sha256::digest(token))
}

/// The user of a FederationUser's token.
///
/// # Errors
/// The token is another one, or has expired. Only its holder learns the latter.
pub fn user(object: &Value, token: &str, now_ms: u64) -> Result<User, TokenError> {
    if !has_token(object, token) {
        return Err(TokenError::Unknown);
    }
    let (spec, uid) = (&object["spec"], metadata::uid(object));
    let mut user = external::user(metadata::name(object), uid, texts(&spec["groups"]).into_iter());
    user.extra.insert(SOURCE.to_owned(), vec![uid.to_owned()]);
    let expires = text(&spec["expires"]);
    if !expires.is_empty() {
        user.extra.insert(EXPIRES.to_owned(), vec![expires.to_owned()]);
    }
    match end_ms(&user) {
        Some(end_ms) if end_ms <= now_ms => Err(TokenError::Ended(format!("the token has expired at {expires}"))),
        _ => Ok(user),
    }
}

/// The time at which a FederationUser's token ends. An unreadable one has passed.
pub fn end_ms(user: &User) -> Option<u64> {
    let moment = Moment::parse(user.extra(EXPIRES).first()?, Precision::Seconds);
    Some(moment.ok().and_then(|moment| u64::try_from(moment.unix_ms()).ok()).unwrap_or(0))
}
