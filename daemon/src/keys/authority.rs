//! The certificate authorities for peer links: the federation's root and the authority of each region.
//!
//! ```text
//!   root (offline)  ──►  authority of a region  ──►  daemons of the region
//!                        spiffe://F/region/R         spiffe://F/region/R/daemon/N
//! ```
//!
//! No daemon needs the root's key; it is used only to found a region and to renew a region's authority. The daemons of
//! a region hold its authority's key, with which they sign joining daemons and renew their own certificates. The
//! authority alone decides a certificate's content: from a signing request it takes only the public key and the proof
//! of possession.

use std::fs;
use std::net::IpAddr;
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use hanse_base::id::{DaemonId, RegionName};
use hanse_sync::identity::{end_of, peer_of_chain};
use hanse_sync::peer::{PeerId, authority_uri};
use rcgen::{
    BasicConstraints, CertificateParams, CertificateSigningRequestParams, DistinguishedName, DnType,
    ExtendedKeyUsagePurpose, IsCa, Issuer, KeyPair, KeyUsagePurpose, PublicKeyData, SanType,
};
use rustls_pki_types::pem::PemObject;
use rustls_pki_types::{CertificateDer, CertificateSigningRequestDer};
use sha2::{Digest, Sha256};
use x509_parser::certificate::X509Certificate;
use x509_parser::extensions::GeneralName;
use x509_parser::parse_x509_certificate;

use crate::keys::pki::{
    PUBLIC, PkiError, SECRET, SERVER_LIFE, exists, load_issuer, make, make_self_signed, read_file, write_file,
};

/// The root of a federation, with its key.
pub(crate) struct Root {
    certificate_pem: String,
    issuer: Issuer<'static, KeyPair>,
}

/// The intermediate CA that signs the daemons of a region.
pub(crate) struct RegionAuthority {
    federation: String,
    region: RegionName,
    certificate_pem: String,
    issuer: Issuer<'static, KeyPair>,
}

impl Root {
    /// Reads `<directory>/root.crt` and `root.key`, or creates both if both are missing.
    ///
    /// # Errors
    /// A [`PkiError`] if a file cannot be read or written or is damaged, if only the key is left, or if signing fails.
    pub(crate) fn load_or_make(directory: &Path) -> Result<Self, PkiError> {
        let (certificate, key) = (directory.join(ROOT_CERTIFICATE), directory.join(ROOT_KEY));
        let params = authority_params(ROOT_NAME, AUTHORITIES_BELOW_ROOT, ROOT_LIFE);
        make_self_signed(&certificate, &key, ROOT_NAME, &params)?;
        let (certificate_pem, issuer) = load_issuer(&certificate, &key)?;
        Ok(Self { certificate_pem, issuer })
    }

    /// Its certificate, PEM.
    pub(crate) fn certificate_pem(&self) -> &str {
        &self.certificate_pem
    }

    /// Issues a new authority for a region. Returns its certificate and its key, PEM.
    ///
    /// # Errors
    /// [`PkiError::Make`].
    pub(crate) fn found(&self, federation: &str, region: &RegionName) -> Result<(String, String), PkiError> {
        let name = format!("hanse authority of region {region}");
        let made = || {
            let pair = KeyPair::generate()?;
            let mut params = authority_params(&name, 0, AUTHORITY_LIFE);
            params.use_authority_key_identifier_extension = true;
            params.subject_alt_names = vec![SanType::URI(authority_uri(federation, region).try_into()?)];
            Ok((params.signed_by(&pair, &self.issuer)?.pem(), pair.serialize_pem()))
        };
        made().map_err(|source| make(&name, source))
    }
}

impl RegionAuthority {
    /// The paths of a region's authority in a directory: its certificate and its key.
    pub(crate) fn paths(directory: &Path, region: &RegionName) -> (PathBuf, PathBuf) {
        (directory.join(format!("region-{region}.crt")), directory.join(format!("region-{region}.key")))
    }

    /// Reads a region's authority from the directory. Issues a new one if it is missing, was signed by another root, is
    /// not valid yet or expires soon.
    ///
    /// # Errors
    /// A [`PkiError`] if a file cannot be read or written or is damaged, or if signing fails.
    pub(crate) fn load_or_make(
        root: &Root,
        directory: &Path,
        federation: &str,
        region: &RegionName,
    ) -> Result<Self, PkiError> {
        let (certificate, key) = Self::paths(directory, region);
        if exists(&certificate)? && exists(&key)? {
            let kept = Self::load(&certificate, &key, federation, region)?;
            let is_valid =
                time_left(&kept.certificate_pem) > AUTHORITY_RENEW_BEFORE && !begins_later(&kept.certificate_pem);
            if is_valid && kept.is_signed_by(root) {
                return Ok(kept);
            }
        }
        let (certificate_pem, key_pem) = root.found(federation, region)?;
        write_file(&key, key_pem.as_bytes(), SECRET)?;
        write_file(&certificate, certificate_pem.as_bytes(), PUBLIC)?;
        Self::load(&certificate, &key, federation, region)
    }

    /// Reads an authority and checks that it belongs to the region.
    ///
    /// # Errors
    /// A [`PkiError`] if a file cannot be read, is damaged, or holds another authority.
    pub(crate) fn load(
        certificate: &Path,
        key: &Path,
        federation: &str,
        region: &RegionName,
    ) -> Result<Self, PkiError> {
        let (certificate_pem, issuer) = load_issuer(certificate, key)?;
        let uri = authority_uri(federation, region);
        if !names(&certificate_pem, &uri) {
            let why = format!("it is not the authority {uri}");
            return Err(PkiError::Damaged { path: certificate.to_owned(), why });
        }
        Ok(Self { federation: federation.to_owned(), region: region.clone(), certificate_pem, issuer })
    }

    /// Issues a chain for a daemon of the region from its signing request, DER. The request proves possession of the
    /// key; its other fields are ignored.
    ///
    /// # Errors
    /// The request cannot be read, or its signature is not by its key.
    pub(crate) fn sign_request(&self, request: &[u8], daemon: DaemonId, life: Duration) -> Result<String, PkiError> {
        let what = format!("daemon {daemon}");
        let request = CertificateSigningRequestParams::from_der(&CertificateSigningRequestDer::from(request));
        let request = request.map_err(|source| make(&what, source))?;
        self.sign(&request.public_key, daemon, life, SystemTime::now())
    }

    /// Issues a chain for the daemon of the region that has this key, PEM: the daemon's certificate, then the
    /// authority's. It expires after `life`, or with the authority if that is sooner.
    ///
    /// # Errors
    /// [`PkiError::Make`].
    pub(crate) fn sign_key(&self, key_pem: &str, daemon: DaemonId, life: Duration) -> Result<String, PkiError> {
        self.sign_key_at(key_pem, daemon, life, SystemTime::now())
    }

    /// Like [`RegionAuthority::sign_key`], with `now` as the current time.
    ///
    /// # Errors
    /// [`PkiError::Make`].
    pub(crate) fn sign_key_at(
        &self,
        key_pem: &str,
        daemon: DaemonId,
        life: Duration,
        now: SystemTime,
    ) -> Result<String, PkiError> {
        let pair = KeyPair::from_pem(key_pem).map_err(|source| make(&format!("daemon {daemon}"), source))?;
        self.sign(&pair, daemon, life, now)
    }

    fn sign(
        &self,
        key: &impl PublicKeyData,
        daemon: DaemonId,
        life: Duration,
        now: SystemTime,
    ) -> Result<String, PkiError> {
        let name = format!("daemon {daemon}");
        let made = || {
            let peer = PeerId { daemon, region: self.region.clone() };
            let begin = now - CLOCK_ALLOWANCE;
            let mut params = params(&name, begin, now + life.min(time_left(&self.certificate_pem)));
            params.use_authority_key_identifier_extension = true;
            params.key_usages = vec![KeyUsagePurpose::DigitalSignature];
            params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ServerAuth, ExtendedKeyUsagePurpose::ClientAuth];
            params.subject_alt_names = vec![SanType::URI(peer.uri(&self.federation).try_into()?)];
            Ok(params.signed_by(key, &self.issuer)?.pem())
        };
        let certificate = made().map_err(|source| make(&name, source))?;
        Ok(format!("{certificate}{}", self.certificate_pem))
    }

    /// Signs a text. The seal is a chain, PEM: a certificate whose name is the text's digest, then the authority's. That
    /// certificate names no daemon and no host, and nobody keeps its key.
    ///
    /// # Errors
    /// [`PkiError::Make`].
    pub(crate) fn seal(&self, text: &str) -> Result<String, PkiError> {
        let made = || {
            let now = SystemTime::now();
            Ok(params(&seal_name(text), now, now).signed_by(&KeyPair::generate()?, &self.issuer)?.pem())
        };
        let certificate = made().map_err(|source| make("a seal", source))?;
        Ok(format!("{certificate}{}", self.certificate_pem))
    }

    /// Issues an API serving chain for the daemon of the region that has this key, PEM. It is valid for the addresses
    /// and names, for clients that trust the federation's root.
    ///
    /// # Errors
    /// [`PkiError::Make`].
    pub(crate) fn sign_server(
        &self,
        key_pem: &str,
        daemon: &str,
        addresses: &[IpAddr],
        names: Vec<String>,
    ) -> Result<String, PkiError> {
        let made = || {
            let key = KeyPair::from_pem(key_pem)?;
            let now = SystemTime::now();
            let end = now + SERVER_LIFE.min(time_left(&self.certificate_pem));
            let mut params = params(daemon, now - DAY, end);
            params.use_authority_key_identifier_extension = true;
            params.key_usages = vec![KeyUsagePurpose::DigitalSignature];
            params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ServerAuth];
            params.subject_alt_names = addresses.iter().copied().map(SanType::IpAddress).collect();
            for name in names {
                params.subject_alt_names.push(SanType::DnsName(name.try_into()?));
            }
            Ok(params.signed_by(&key, &self.issuer)?.pem())
        };
        let certificate = made().map_err(|source| make(daemon, source))?;
        Ok(format!("{certificate}{}", self.certificate_pem))
    }

    /// Ensures a daemon's key and certificate at the two paths. Keeps a certificate that this authority signed and that
    /// has a third of `life` left. Generates the key once and keeps it.
    ///
    /// # Errors
    /// A [`PkiError`] if a file cannot be read or written, or signing fails.
    pub(crate) fn provide(
        &self,
        certificate: &Path,
        key: &Path,
        daemon: DaemonId,
        life: Duration,
    ) -> Result<(), PkiError> {
        if !exists(key)? || KeyPair::from_pem(&read_file(key)?).is_err() {
            let pair = KeyPair::generate().map_err(|source| make(&format!("daemon {daemon}"), source))?;
            write_file(key, pair.serialize_pem().as_bytes(), SECRET)?;
        }
        let key_pem = read_file(key)?;
        if exists(certificate)? && self.is_good(&read_file(certificate)?, &key_pem, daemon, life / 3) {
            return Ok(());
        }
        let chain = self.sign_key(&key_pem, daemon, life)?;
        write_file(certificate, chain.as_bytes(), PUBLIC)
    }

    /// Whether a chain names the daemon, matches its key, comes from this authority, and is valid now and for `left`.
    fn is_good(&self, chain_pem: &str, key_pem: &str, daemon: DaemonId, left: Duration) -> bool {
        let (chain, own) = (ders(chain_pem), ders(&self.certificate_pem));
        let Ok(key) = KeyPair::from_pem(key_pem) else { return false };
        let of_key = chain.first().is_some_and(|der| {
            parse_x509_certificate(der)
                .is_ok_and(|(_, parsed)| *parsed.public_key().subject_public_key.data == *key.public_key_raw())
        });
        let peer = PeerId { daemon, region: self.region.clone() };
        of_key
            && chain.get(1) == own.first()
            && peer_of_chain(&chain, &self.federation).is_ok_and(|named| named == peer)
            && time_left(chain_pem) > left
            && !begins_later(chain_pem)
    }

    fn is_signed_by(&self, root: &Root) -> bool {
        matches!(&ders(&root.certificate_pem)[..], [root] if self.is_below(root))
    }

    /// Whether the key of the certificate `above`, DER, has signed this authority.
    pub(crate) fn is_below(&self, above: &[u8]) -> bool {
        let own = ders(&self.certificate_pem);
        let [own] = &own[..] else { return false };
        let (Ok((_, own)), Ok((_, above))) = (parse_x509_certificate(own), parse_x509_certificate(above)) else {
            return false;
        };
        own.verify_signature(Some(above.public_key())).is_ok()
    }
}

/// Whether the region's authority has sealed the text. That authority must be valid now, and signed by one of the roots,
/// DER.
pub(crate) fn is_sealed(text: &str, seal: &str, roots: &[Vec<u8>], federation: &str, region: &RegionName) -> bool {
    let chain = ders(seal);
    let [sealed, authority] = &chain[..] else { return false };
    let (Ok((_, sealed)), Ok((_, authority))) = (parse_x509_certificate(sealed), parse_x509_certificate(authority))
    else {
        return false;
    };
    let has_signed = |root: &Vec<u8>| {
        parse_x509_certificate(root).is_ok_and(|(_, root)| authority.verify_signature(Some(root.public_key())).is_ok())
    };
    let name = sealed.subject().iter_common_name().next().and_then(|name| name.as_str().ok());
    name == Some(seal_name(text).as_str())
        && is_authority(&authority, &authority_uri(federation, region))
        && authority.validity().is_valid()
        && roots.iter().any(has_signed)
        && sealed.verify_signature(Some(authority.public_key())).is_ok()
}

/// No daemon's name has capitals and a colon, so no other certificate can pass for a seal.
fn seal_name(text: &str) -> String {
    format!("Seal: {}", URL_SAFE_NO_PAD.encode(Sha256::digest(text)))
}

/// How long the first of these certificates, PEM, is still valid.
pub(crate) fn time_left(pem: &str) -> Duration {
    let end = end_of(ders(pem).iter().map(AsRef::as_ref));
    end.ok().and_then(|end| end.duration_since(SystemTime::now()).ok()).unwrap_or_default()
}

/// Whether the first of these certificates, PEM, is not valid yet. That happens when the signer's clock was ahead;
/// peers reject the certificate until then.
pub(crate) fn begins_later(pem: &str) -> bool {
    let ders = ders(pem);
    let Some(Ok((_, parsed))) = ders.first().map(|der| parse_x509_certificate(der)) else { return false };
    let begin = u64::try_from(parsed.validity().not_before.timestamp()).unwrap_or(0);
    SystemTime::UNIX_EPOCH + Duration::from_secs(begin) > SystemTime::now()
}

/// Removes the single peer CA of earlier versions, under which any daemon could impersonate any other.
pub(crate) fn forget_flat_authority(directory: &Path) -> Result<(), PkiError> {
    for name in ["peer-ca.key", "peer-ca.crt"] {
        let path = directory.join(name);
        if exists(&path)? {
            fs::remove_file(&path).map_err(|source| PkiError::Disk { path, source })?;
        }
    }
    Ok(())
}

fn ders(pem: &str) -> Vec<CertificateDer<'static>> {
    CertificateDer::pem_slice_iter(pem.as_bytes()).filter_map(Result::ok).collect()
}

/// Whether the first certificate is a CA whose only subject alternative name is this URI.
fn names(pem: &str, uri: &str) -> bool {
    let ders = ders(pem);
    ders.first().is_some_and(|der| parse_x509_certificate(der).is_ok_and(|(_, parsed)| is_authority(&parsed, uri)))
}

fn is_authority(parsed: &X509Certificate<'_>, uri: &str) -> bool {
    let Ok(Some(found)) = parsed.subject_alternative_name() else { return false };
    matches!(&found.value.general_names[..], [GeneralName::URI(found)] if *found == uri) && parsed.is_ca()
}

fn authority_params(common_name: &str, below: u8, life: Duration) -> CertificateParams {
    let now = SystemTime::now();
    let mut params = params(common_name, now - AUTHORITY_CLOCK_ALLOWANCE, now + life);
    params.is_ca = IsCa::Ca(BasicConstraints::Constrained(below));
    params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
    params
}

fn params(common_name: &str, begin: SystemTime, end: SystemTime) -> CertificateParams {
    let mut params = CertificateParams::default();
    params.distinguished_name = DistinguishedName::new();
    params.distinguished_name.push(DnType::CommonName, common_name);
    params.not_before = begin.into();
    params.not_after = end.into();
    params
}

const ROOT_CERTIFICATE: &str = "root.crt";
const ROOT_KEY: &str = "root.key";
const ROOT_NAME: &str = "hanse federation root";
/// Regions' authorities sign daemons, and no further authorities.
const AUTHORITIES_BELOW_ROOT: u8 = 1;
const DAY: Duration = Duration::from_secs(24 * 3600);
const ROOT_LIFE: Duration = Duration::from_secs(3650 * DAY.as_secs());
const AUTHORITY_LIFE: Duration = Duration::from_secs(5 * 365 * DAY.as_secs());
const AUTHORITY_RENEW_BEFORE: Duration = Duration::from_secs(365 * DAY.as_secs());
/// Backdating for machines whose clocks are behind. A daemon whose own clock was ahead signs itself another
/// certificate.
const CLOCK_ALLOWANCE: Duration = Duration::from_secs(300);
/// Backdating of authorities. It is long, because daemons cannot replace an authority that was issued under a clock
/// that was ahead.
const AUTHORITY_CLOCK_ALLOWANCE: Duration = Duration::from_secs(365 * DAY.as_secs());

#[cfg(test)]
mod tests {
    use std::fs;
    use std::time::Duration;

    use hanse_base::id::{DaemonId, RegionName};
    use hanse_sync::identity::peer_of_chain;
    use rcgen::{CertificateParams, KeyPair};

    use super::{DAY, RegionAuthority, Root, ders, time_left};

    const SEVEN: DaemonId = DaemonId(7);

    fn region(name: &str) -> RegionName {
        RegionName::new(name).unwrap()
    }

    #[test]
    fn an_authority_signs_daemons_of_its_region_by_key_or_request() {
        let directory = tempfile::tempdir().unwrap();
        let root = Root::load_or_make(directory.path()).unwrap();
        let eu = RegionAuthority::load_or_make(&root, directory.path(), "fed", &region("eu")).unwrap();
        let key = KeyPair::generate().unwrap();
        // A request may ask for anything: it gets its own name only.
        let greedy = CertificateParams::new(vec!["example.com".to_owned()]).unwrap();
        let request = greedy.serialize_request(&key).unwrap();
        for chain in [
            eu.sign_key(&key.serialize_pem(), SEVEN, DAY).unwrap(),
            eu.sign_request(request.der(), SEVEN, DAY).unwrap(),
        ] {
            let ders = ders(&chain);
            let peer = peer_of_chain(&ders, "fed").unwrap();
            assert_eq!((peer.daemon, peer.region.as_str()), (SEVEN, "eu"));
            assert!(!chain.contains("example.com"));
            assert!(time_left(&chain) <= DAY && time_left(&chain) > DAY / 2);
            assert!(eu.is_good(&chain, &key.serialize_pem(), SEVEN, DAY / 3));
            assert!(!eu.is_good(&chain, &key.serialize_pem(), DaemonId(8), DAY / 3));
            assert!(!eu.is_good(&chain, &key.serialize_pem(), SEVEN, DAY * 2));
            assert!(!eu.is_good(&chain, &KeyPair::generate().unwrap().serialize_pem(), SEVEN, DAY / 3));
        }
        let mut damaged = request.der().to_vec();
        *damaged.last_mut().unwrap() ^= 1;
        assert!(eu.sign_request(&damaged, SEVEN, DAY).is_err(), "the request must be signed by its key");
        assert!(eu.sign_request(b"junk", SEVEN, DAY).is_err());
    }

    #[test]
    fn authorities_are_kept_and_belong_to_one_region_and_root() {
        let directory = tempfile::tempdir().unwrap();
        let at = directory.path();
        let made = |root: &Root| RegionAuthority::load_or_make(root, at, "fed", &region("eu")).unwrap().certificate_pem;
        let root = Root::load_or_make(at).unwrap();
        let first = made(&root);
        assert_eq!(made(&Root::load_or_make(at).unwrap()), first);
        let (certificate, key) = RegionAuthority::paths(at, &region("eu"));
        for (federation, name) in [("fed", "us"), ("other", "eu")] {
            let error = RegionAuthority::load(&certificate, &key, federation, &region(name)).err().unwrap();
            assert!(error.to_string().contains("it is not the authority spiffe://"), "{error}");
        }
        // The root is no authority of a region.
        assert!(RegionAuthority::load(&at.join("root.crt"), &at.join("root.key"), "fed", &region("eu")).is_err());
        let authority = RegionAuthority::load(&certificate, &key, "fed", &region("eu")).unwrap();
        let shown = |root: &Root| ders(&root.certificate_pem)[0].to_vec();
        assert!(authority.is_below(&shown(&root)));
        fs::remove_file(at.join("root.crt")).unwrap();
        fs::remove_file(at.join("root.key")).unwrap();
        let other = Root::load_or_make(at).unwrap();
        assert!(!authority.is_below(&shown(&other)) && !authority.is_below(b"junk"));
        assert_ne!(made(&other), first, "another root needs another authority");
    }

    #[test]
    fn the_key_of_a_root_outlives_its_certificate() {
        let directory = tempfile::tempdir().unwrap();
        let at = |name: &str| directory.path().join(name);
        let first = Root::load_or_make(directory.path()).unwrap();
        let key = fs::read(at("root.key")).unwrap();
        fs::rename(at("root.crt"), at("lost")).unwrap();
        let error = Root::load_or_make(directory.path()).err().unwrap().to_string();
        assert!(error.contains("root.crt is missing") && error.contains("put a copy back"), "{error}");
        assert_eq!(fs::read(at("root.key")).unwrap(), key);
        // The files of a creation that was interrupted before its last step.
        fs::rename(at("lost"), at("root.pending")).unwrap();
        assert_eq!(Root::load_or_make(directory.path()).unwrap().certificate_pem, first.certificate_pem);
    }

    #[test]
    fn a_daemon_keeps_its_key_and_gets_a_new_certificate_in_time() {
        let directory = tempfile::tempdir().unwrap();
        let root = Root::load_or_make(directory.path()).unwrap();
        let eu = RegionAuthority::load_or_make(&root, directory.path(), "fed", &region("eu")).unwrap();
        let (certificate, key) = (directory.path().join("peer.crt"), directory.path().join("peer.key"));
        let provided = |life: Duration| {
            eu.provide(&certificate, &key, SEVEN, life).unwrap();
            (fs::read_to_string(&certificate).unwrap(), fs::read_to_string(&key).unwrap())
        };
        let first = provided(DAY);
        assert_eq!(provided(DAY), first);
        let longer = provided(DAY * 4);
        assert!(longer.0 != first.0 && longer.1 == first.1, "less than a third of four days is left");
        fs::write(&key, "damaged").unwrap();
        assert_ne!(provided(DAY * 4).1, first.1);
    }
}
