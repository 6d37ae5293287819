//! Users whom a source outside the daemon names: a file, a certificate, an identity provider.

use std::ops::Range;

use sha2::{Digest, Sha256};

use crate::user::User;
use hanse_api_http::cache::Cache;

/// An authenticated user, without the groups that only the server may give.
pub(super) fn user(name: &str, uid: &str, groups: impl Iterator<Item = String>) -> User {
    User::authenticated(name, uid, groups.filter(|group| !SERVER_GROUPS.iter().any(|prefix| group.starts_with(prefix))))
}

/// Recent answers about tokens, each with the time in which it counts. Keeps hashes, never a token.
pub(super) struct Answers<T>(Cache<[u8; 32], (T, Range<u64>)>);

impl<T: Clone> Answers<T> {
    pub(super) fn new() -> Self {
        Self(Cache::new(ANSWERS_CACHED))
    }

    pub(super) fn get(&self, question: &str, now_ms: u64) -> Option<T> {
        self.0
            .get(&Sha256::digest(question).into())
            .filter(|(_, valid_ms)| valid_ms.contains(&now_ms))
            .map(|(answer, _)| answer)
    }

    pub(super) fn put(&self, question: &str, answer: T, valid_ms: Range<u64>) {
        self.0.put(Sha256::digest(question).into(), (answer, valid_ms));
    }
}

/// Requests that wait for one identity provider. Nobody has authenticated them yet; above it they get 401.
pub(super) const WAITING_MAX: usize = 1_024;
/// Above it, answers that were not used lately are dropped.
const ANSWERS_CACHED: usize = 4_096;
/// kcp's virtual workspaces give these to initializers and terminators.
const SERVER_GROUPS: [&str; 2] = ["system:kcp:initializer:", "system:kcp:terminator:"];
