//! Gives the exports of a copy identities of their own, so that no claim on the original's resources covers the copy's,
//! and the copy does not hold the original's key.
//!
//! An identity stays if its Secret is not where the server puts one, or if the backup shows that another provider shares
//! it. Its owner has then chosen it.

use std::collections::{BTreeMap, BTreeSet};

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use hanse_api_kinds::permission_claim::identity_hash;
use hanse_api_publication::excerpt::EXPORTS;
use hanse_base::id::ClusterId;
use hanse_schema::export::{BINDINGS, CACHED_RESOURCES};
use hanse_schema::value::{items, text};
use hanse_store::key::Key;
use serde_json::Value;

use super::digest;

/// The identities of a backup.
#[derive(Debug, Default)]
pub struct Identities {
    /// The providers that use each hash.
    providers: BTreeMap<String, BTreeSet<String>>,
    /// The Secrets that may hold a key: their logical cluster, and the key in base64.
    keys: Vec<(ClusterId, String)>,
}

impl Identities {
    /// Looks at one object of the backup.
    pub fn note(&mut self, key: &Key, bytes: &[u8]) {
        let is_key = key.resource() == "secrets" && key.namespace() == "kcp-system";
        if !is_key && ![EXPORTS, BINDINGS, CACHED_RESOURCES].contains(&key.resource()) {
            return;
        }
        let object: Value = hanse_schema::json::parse(bytes).unwrap_or_default();
        let status = &object["status"];
        if is_key {
            self.keys.push((key.cluster(), text(&object["data"]["key"]).to_owned()));
        }
        let own = status.get("identityHash").map(|hash| (hash, key.cluster_str()));
        let provider = text(&status["apiExportClusterName"]);
        let bound = items(&status["boundResources"]).iter().map(|bound| (&bound["schema"]["identityHash"], provider));
        for (hash, provider) in bound.chain(own) {
            self.providers.entry(text(hash).to_owned()).or_default().insert(provider.to_owned());
        }
    }

    /// The new key for each old key, and the new hash for each old hash. Leaves out the logical clusters in `kept`.
    #[must_use]
    pub fn renewed(&self, seed: &ClusterId, kept: &BTreeSet<ClusterId>) -> BTreeMap<String, String> {
        let mut renewed = BTreeMap::new();
        for (cluster, encoded) in self.keys.iter().filter(|(cluster, _)| !kept.contains(cluster)) {
            let Some(old) = STANDARD.decode(encoded).ok().filter(|old| !old.is_empty()) else { continue };
            let hash = identity_hash(&old);
            if self.providers.get(&hash).is_some_and(|all| all.iter().all(|provider| provider == cluster.as_str())) {
                let new = STANDARD.encode(digest(&[b"identity", seed.as_str().as_bytes(), &old]));
                renewed.insert(hash, identity_hash(new.as_bytes()));
                renewed.insert(encoded.clone(), STANDARD.encode(new));
            }
        }
        renewed
    }
}
