//! Client certificates. The TLS handshake proves only that the client holds the certificate's key. The chain is verified afterwards,
//! so a client with an unknown or expired certificate gets 401, on which it renews, and may use other credentials.

pub mod scoped;
pub mod version1;

use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use hanse_base::id::ClusterId;
use rustls::client::danger::HandshakeSignatureValid;
use rustls::server::ParsedCertificate;
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::{DigitallySignedStruct, DistinguishedName, Error, SignatureScheme};
use rustls_pki_types::{CertificateDer, UnixTime};
use x509_parser::prelude::{ASN1Time, FromDer, SubjectPublicKeyInfo, X509Certificate, X509Name};

use crate::external;
use crate::user::User;

/// The certificate chain of a connection, with the result of its verification after the handshake.
#[derive(Debug, Clone)]
pub struct ClientCertificate {
    pub(super) chain: Arc<Vec<Vec<u8>>>,
    /// `None` when the chain did not verify.
    pub(super) verified: Option<VerifiedChain>,
}

impl ClientCertificate {
    /// When the chain expires, in seconds since 1970, if one of the operator's authorities has signed it. Tenants choose
    /// the life of the others.
    pub fn end_s(&self) -> Option<u64> {
        self.verified.as_ref().filter(|verified| verified.signer.is_none()).map(|verified| verified.valid_s.end)
    }
}

/// The identity and validity of a verified chain.
#[derive(Debug, Clone)]
pub(super) struct VerifiedChain {
    pub(super) user: Arc<User>,
    /// The period in which all certificates of the chain are valid, in seconds since 1970.
    pub(super) valid_s: Range<u64>,
    /// The logical cluster of a [`scoped`] certificate, and the id of its signing key. Removing that key invalidates
    /// the certificate.
    pub(super) signer: Option<(ClusterId, String)>,
}

/// Verifies a chain, and reads the user (common name) and the groups (organizations) of its leaf.
pub(super) fn verify(authorities: &dyn ClientCertVerifier, chain: &[Vec<u8>], now_ms: u64) -> Option<VerifiedChain> {
    let certificates: Vec<_> = chain.iter().map(|der| CertificateDer::from(der.as_slice())).collect();
    let (leaf, intermediates) = certificates.split_first()?;
    let now = UnixTime::since_unix_epoch(Duration::from_millis(now_ms));
    let verified = authorities.verify_client_cert(leaf, intermediates, now);
    verified.inspect_err(|why| tracing::debug!(%why, "a client certificate does not verify")).ok()?;
    let (_, leaf) = X509Certificate::from_der(leaf).ok()?;
    Some(VerifiedChain { user: Arc::new(user_of(leaf.subject())?), valid_s: validity(chain), signer: None })
}

/// Of several common names the last one counts, as in Go's `pkix.Name`.
fn user_of(subject: &X509Name<'_>) -> Option<User> {
    let name = subject.iter_common_name().last()?.as_str().ok().filter(|name| !name.is_empty())?;
    let groups = subject.iter_organization().filter_map(|group| group.as_str().ok()).map(str::to_owned);
    Some(external::user(name, "", groups))
}

/// Whether the key has signed the message, with any of the algorithms for certificates. Each takes only its own type of
/// key.
fn has_signed(key: &SubjectPublicKeyInfo<'_>, message: &[u8], signature: &[u8]) -> bool {
    let key = &key.subject_public_key.data;
    hanse_trust::algorithms::ALL.iter().any(|algorithm| algorithm.verify_signature(key, message, signature).is_ok())
}

/// The period in which all of these certificates are valid. Empty if one cannot be parsed.
fn validity(chain: &[Vec<u8>]) -> Range<u64> {
    chain.iter().fold(0..u64::MAX, |valid, certificate| {
        let Ok((_, certificate)) = X509Certificate::from_der(certificate) else { return 0..0 };
        let own = certificate.validity();
        let seconds = |time: ASN1Time| u64::try_from(time.timestamp()).unwrap_or(0);
        // `not_after` is inclusive.
        valid.start.max(seconds(own.not_before))..valid.end.min(seconds(own.not_after) + 1)
    })
}

/// The listener's verifier: asks for a certificate, accepts any chain, and checks that the client holds the key.
#[derive(Debug)]
pub struct KeyPossession {
    authorities: Arc<dyn ClientCertVerifier>,
    /// Some clients present a certificate only if the server names its issuer.
    issuers: Vec<DistinguishedName>,
}

impl KeyPossession {
    /// Creates a verifier that asks clients for a certificate of `authorities` or of the issuer of scoped certificates.
    pub fn new(authorities: Arc<dyn ClientCertVerifier>) -> Self {
        let issuers = [authorities.root_hint_subjects(), &[scoped::issuer_name().into()]].concat();
        Self { authorities, issuers }
    }
}

impl ClientCertVerifier for KeyPossession {
    fn client_auth_mandatory(&self) -> bool {
        false
    }

    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        &self.issuers
    }

    fn verify_client_cert(
        &self,
        _: &CertificateDer<'_>,
        _: &[CertificateDer<'_>],
        _: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        Ok(ClientCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        leaf: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.authorities
            .verify_tls12_signature(message, leaf, signature)
            .or_else(|error| excuse_unreadable(leaf, error))
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        leaf: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.authorities
            .verify_tls13_signature(message, leaf, signature)
            .or_else(|error| excuse_unreadable(leaf, error))
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.authorities.supported_verify_schemes()
    }
}

/// A leaf that neither rustls nor [`version1`] can parse never verifies, so its key needs no proof.
fn excuse_unreadable(leaf: &CertificateDer<'_>, error: Error) -> Result<HandshakeSignatureValid, Error> {
    let is_readable = ParsedCertificate::try_from(leaf).is_ok() || version1::parsed(leaf).is_some();
    if is_readable { Err(error) } else { Ok(HandshakeSignatureValid::assertion()) }
}
