//! Users from sources outside the daemon: a file, a certificate, an identity provider.

use std::ops::Range;

use sha2::{Digest, Sha256};

use crate::user::User;
use hanse_api_http::cache::Cache;

/// Builds an authenticated user, dropping the groups that only the server may assign.
pub(super) fn user(name: &str, uid: &str, groups: impl Iterator<Item = String>) -> User {
    User::authenticated(name, uid, groups.filter(|group| !SERVER_GROUPS.iter().any(|prefix| group.starts_with(prefix))))
}

/// The bytes of a user's texts, for the limit of a cache.
pub(super) fn weight(user: &User) -> usize {
    let texts = user.groups.iter().chain(user.extra.values().flatten()).chain([&user.name, &user.uid]);
    texts.map(|text| size_of::<String>() + text.len()).sum()
}

/// A cache of token authentication results, each with its validity period. Stores hashes, never tokens.
pub(super) struct ResultCache<T>(Cache<[u8; 32], (T, Range<u64>)>);

impl<T: Clone> ResultCache<T> {
    pub(super) fn new() -> Self {
        Self(Cache::new(RESULTS_CACHED))
    }

    pub(super) fn get(&self, question: &str, now_ms: u64) -> Option<T> {
        self.0
            .get(&Sha256::digest(question).into())
            .filter(|(_, valid_ms)| valid_ms.contains(&now_ms))
            .map(|(response, _)| response)
    }

    pub(super) fn put(&self, question: &str, response: T, bytes: usize, valid_ms: Range<u64>) {
        self.0.put_weighted(Sha256::digest(question).into(), (response, valid_ms), bytes);
    }
}

/// Maximum number of requests, all still unauthenticated, that wait for one identity provider. Further ones get 401.
pub(super) const WAITING_MAX: usize = 1_024;
/// Capacity of the result cache. Results not used recently are evicted.
const RESULTS_CACHED: usize = 4_096;
/// Group prefixes that kcp's virtual workspaces assign to initializers and terminators.
const SERVER_GROUPS: [&str; 2] = ["system:kcp:initializer:", "system:kcp:terminator:"];
