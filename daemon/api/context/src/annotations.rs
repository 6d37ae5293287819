//! Annotations that policies and webhooks add to a request's audit event.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};

/// Shared between admission, which adds, and the audit record, which reads.
#[derive(Debug, Clone, Default)]
pub struct Annotations(Arc<Mutex<BTreeMap<String, String>>>);

impl Annotations {
    /// Adds an annotation. As upstream, the first value of a key wins. Tenants choose the keys, so keys with the
    /// server's own prefixes are dropped.
    pub fn add(&self, key: String, value: String) {
        let mut all = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let is_foreign = key.split_once('/').is_some_and(|(prefix, _)| !OWN_PREFIXES.contains(&prefix));
        if is_foreign && all.len() < ANNOTATIONS_MAX && key.len() + value.len() <= ANNOTATION_BYTES_MAX {
            all.entry(key).or_insert(value);
        }
    }

    /// Removes and returns the annotations collected so far.
    pub fn take(&self) -> BTreeMap<String, String> {
        std::mem::take(&mut self.0.lock().unwrap_or_else(PoisonError::into_inner))
    }
}

const OWN_PREFIXES: [&str; 5] = ["kcp.io", "tenancy.kcp.io", "hanse.dev", "audit.k8s.io", "authorization.k8s.io"];
const ANNOTATIONS_MAX: usize = 64;
/// Fits a policy's 10 KiB value and its key.
const ANNOTATION_BYTES_MAX: usize = 11 << 10;
