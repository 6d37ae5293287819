//! The service account keys. The first signs and all verify, so a key can be rotated while its tokens are in use.

use std::sync::Arc;

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use rustls_pki_types::PrivateKeyDer;
use rustls_pki_types::pem::PemObject;
use sha2::{Digest, Sha256};

use super::TokenError;
use super::claims::Claims;
use super::signer::{PublicKey, Signer};
use crate::config_file::FileError;
use crate::jws::Compact;
use hanse_api_http::cache::Cache;

/// The keys from one version of the key file.
pub(crate) struct Keys {
    pub(crate) signing: Signer,
    pub(crate) public: Arc<PublicKeys>,
}

/// The keys that verify one region's signatures.
pub struct PublicKeys {
    keys: Vec<PublicKey>,
    /// Caches the claims of tokens with a valid signature, by token hash. The cache is dropped with these keys, so no
    /// entry outlives a removed key.
    verified: Cache<[u8; 32], Arc<Claims>>,
}

impl Keys {
    pub(super) fn new(signing: Signer, others: Vec<Signer>) -> Self {
        let keys = [signing.public.clone()].into_iter().chain(others.into_iter().map(|key| key.public));
        Self { signing, public: PublicKeys::new(keys.collect()) }
    }

    pub(super) fn parse(pem: &str) -> Result<Self, FileError> {
        let keys = PrivateKeyDer::pem_slice_iter(pem.as_bytes()).zip(1_usize..).map(|(key, number)| {
            let signer = key.ok().and_then(|key| Signer::new(key.secret_der()).ok());
            signer.ok_or_else(|| FileError(format!("key {number} is no P-256 key in PKCS#8: make one with {MAKE}")))
        });
        let mut keys = keys.collect::<Result<Vec<_>, _>>()?;
        match keys.len() {
            0 => Err(FileError(format!("it holds no private key: make one with {MAKE}"))),
            1..=KEYS_MAX => Ok(Self::new(keys.remove(0), keys)),
            _ => Err(FileError(format!("it holds more than {KEYS_MAX} keys: remove the oldest"))),
        }
    }
}

impl PublicKeys {
    fn new(keys: Vec<PublicKey>) -> Arc<Self> {
        Arc::new(Self { keys, verified: Cache::new(TOKENS_CACHED) })
    }

    /// Parses the output of [`PublicKeys::text`]. A malformed key verifies nothing.
    pub fn parse(text: &str) -> Arc<Self> {
        let points = text.split(',').take(KEYS_MAX).filter_map(|point| URL_SAFE_NO_PAD.decode(point).ok());
        Self::new(points.map(PublicKey::new).collect())
    }

    /// The encoding in which a region publishes the keys.
    pub fn text(&self) -> String {
        self.all().map(|key| URL_SAFE_NO_PAD.encode(&key.point)).collect::<Vec<_>>().join(",")
    }

    pub(crate) fn all(&self) -> impl Iterator<Item = &PublicKey> {
        self.keys.iter()
    }

    /// The claims of a token that one of the keys has signed. The caller checks time and audience.
    pub(super) fn claims(&self, token: &str) -> Result<Arc<Claims>, TokenError> {
        let hash = Sha256::digest(token).into();
        if let Some(claims) = self.verified.get(&hash) {
            return Ok(claims);
        }
        let compact = Compact::new(token).ok_or(TokenError::Unknown)?;
        if !self.all().any(|key| key.has_signed(&compact)) {
            return Err(TokenError::Signature);
        }
        let payload = compact.payload().ok_or(TokenError::Signature)?;
        let claims = Arc::new(serde_json::from_slice(&payload).or(Err(TokenError::Unknown))?);
        if token.len() <= CACHED_TOKEN_BYTES_MAX {
            self.verified.put(hash, Arc::clone(&claims));
        }
        Ok(claims)
    }
}

const MAKE: &str = "`openssl genpkey -algorithm EC -pkeyopt ec_paramgen_curve:P-256`";
/// A token without a key id costs one signature check for each key.
const KEYS_MAX: usize = 8;
/// Capacity of the token cache. An evicted token is verified again.
const TOKENS_CACHED: usize = 8_192;
/// Maximum size of a cached token, because tenants choose their tokens' audiences. A longer token is verified on every
/// use.
const CACHED_TOKEN_BYTES_MAX: usize = 2_048;
