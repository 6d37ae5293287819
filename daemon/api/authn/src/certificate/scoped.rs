//! Client certificates that are valid in one logical cluster, issued for approved CertificateSigningRequests (RFC 5280,
//! section 4.1).
//!
//! The service account key signs them. That key is not an authority in `client_ca`, so a daemon without support for
//! these certificates rejects them.

use std::ops::Range;
use std::sync::Arc;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use hanse_base::id::ClusterId;
use hanse_schema::people::BACKDATE_S;
use rustls::server::ParsedCertificate;
use sha2::{Digest, Sha256};
use time::OffsetDateTime;
use x509_parser::pem::parse_x509_pem;
use x509_parser::prelude::{FromDer, GeneralName, X509Certificate, X509CertificationRequest};
use yasna::models::{GeneralizedTime, ObjectIdentifier, UTCTime};
use yasna::{Tag, construct_der};

use super::{VerifiedChain, has_signed, user_of, validity};
use crate::token::{HomeKeys, Issuer};
use crate::user::{CERTIFIED_BY, MASTERS, SCOPES};

/// Issues a PEM certificate with the subject and public key of a PEM signing request. Copies nothing else from the
/// request.
///
/// # Errors
/// A message for the requester: the request is malformed, its subject is not allowed, or signing failed.
pub fn issue(issuer: &Issuer, cluster: &ClusterId, request: &[u8], valid_s: Range<u64>) -> Result<String, String> {
    let (_, pem) = parse_x509_pem(request).or(Err("the request must be PEM"))?;
    let (_, request) = X509CertificationRequest::from_der(&pem.contents).or(Err("the request must be PKCS#10"))?;
    let info = &request.certification_request_info;
    if request.verify_signature().is_err() && !has_signed(&info.subject_pki, info.raw, &request.signature_value.data) {
        let kinds = "RSA of 2048 bits or more, P-256, P-384, P-521 or Ed25519";
        return Err(format!("the request must be signed by its own key: {kinds}"));
    }
    let user = user_of(&info.subject).ok_or("the subject must have a common name, which is the user's name")?;
    // An approver is shown one name only.
    if info.subject.iter_common_name().count() > 1 {
        return Err("the subject has several common names: write only the user's name".to_owned());
    }
    let groups = info.subject.iter_organization().filter_map(|group| group.as_str().ok());
    if let Some(name) = groups.chain([&*user.name]).find(|name| is_reserved(name)) {
        return Err(format!("{name:?} is reserved for the platform: remove it from the subject"));
    }
    let serial = Sha256::new().chain_update(&pem.contents).chain_update(format!("{cluster} {valid_s:?}")).finalize();
    let algorithm = sequence(&[&oid(&ECDSA_WITH_SHA256)]);
    let body = sequence(&[
        &explicit(0, &yasna::encode_der(&VERSION_3)),
        &construct_der(|der| der.write_bigint_bytes(&serial[..16], true)),
        &algorithm,
        &issuer_name(),
        &sequence(&[&time(valid_s.start)?, &time(valid_s.end)?]),
        info.subject.as_raw(),
        info.subject_pki.raw,
        &explicit(3, &extensions(cluster)),
    ]);
    let signature =
        issuer.keys.load().signing.sign_certificate(&body).ok_or("the server has no randomness: ask again")?;
    let signature = construct_der(|der| der.write_bitvec_bytes(signature.as_ref(), signature.as_ref().len() * 8));
    let lines: Vec<String> =
        sequence(&[&body, &algorithm, &signature]).chunks(48).map(|line| STANDARD.encode(line)).collect();
    Ok(format!("-----BEGIN CERTIFICATE-----\n{}\n-----END CERTIFICATE-----\n", lines.join("\n")))
}

/// The hash of the public key of a PEM signing request, if its subject consists of exactly this common name.
pub fn requested_key(request: &[u8], name: &str) -> Option<String> {
    let (_, pem) = parse_x509_pem(request).ok()?;
    let info = X509CertificationRequest::from_der(&pem.contents).ok()?.1.certification_request_info;
    let is_named = info.subject.iter_attributes().count() == 1 && user_of(&info.subject)?.name == name;
    is_named.then(|| format!("{:x}", Sha256::digest(info.subject_pki.raw)))
}

/// The hash of the key of a chain's leaf.
pub fn certified_key(chain: &[Vec<u8>]) -> Option<String> {
    Some(format!("{:x}", Sha256::digest(X509Certificate::from_der(chain.first()?).ok()?.1.public_key().raw)))
}

/// The time at which a certificate was issued that is valid from this second on.
pub(crate) const fn issued_ms(valid_from_s: u64) -> u64 {
    valid_from_s.saturating_add(BACKDATE_S).saturating_mul(1_000)
}

/// The user of a PEM certificate from [`issue`], and the time of its issue. `None` if it has expired.
pub fn holder(pem: &[u8], now_ms: u64) -> Option<(String, u64)> {
    let (_, pem) = parse_x509_pem(pem).ok()?;
    let name = user_of(pem.parse_x509().ok()?.subject())?.name;
    let valid_s = validity(&[pem.contents]);
    (now_ms / 1_000 < valid_s.end).then_some((name, issued_ms(valid_s.start)))
}

/// Verifies a certificate from [`issue`], and returns its user scoped to its logical cluster.
pub(crate) fn verify(issuer: &Issuer, chain: &[Vec<u8>], now_ms: u64, of_home: HomeKeys<'_>) -> Option<VerifiedChain> {
    let der = chain.first()?;
    // The handshake proves the key only of a certificate that rustls can parse.
    ParsedCertificate::try_from(&der.as_slice().into()).ok()?;
    let (_, leaf) = X509Certificate::from_der(der).ok()?;
    let [GeneralName::URI(uri)] = leaf.subject_alternative_name().ok()??.value.general_names[..] else { return None };
    let cluster = ClusterId::new(uri.strip_prefix(CLUSTER_URI)?).ok()?;
    let valid_s = Some(validity(std::slice::from_ref(der))).filter(|valid_s| valid_s.contains(&(now_ms / 1_000)))?;
    let keys: Vec<_> = std::iter::once(issuer.public_keys()).chain(of_home(&cluster)).collect();
    let key = keys
        .iter()
        .flat_map(|keys| keys.all())
        .find(|key| key.has_signed_certificate(leaf.tbs_certificate.as_ref(), &leaf.signature_value.data))?;
    // A certificate with several common names may still be valid, and only its first name was checked when it was issued.
    let mut user = user_of(leaf.subject()).filter(|user| !is_reserved(&user.name))?;
    user.extra.insert(SCOPES.to_owned(), vec![format!("cluster:{cluster}")]);
    if !user.name.starts_with(OF_HANSE) {
        user.extra.insert(CERTIFIED_BY.to_owned(), vec![cluster.to_string()]);
    }
    Some(VerifiedChain { user: Arc::new(user), valid_s, signer: Some((cluster, key.id.clone())) })
}

fn is_reserved(name: &str) -> bool {
    name == MASTERS || RESERVED.iter().any(|prefix| name.starts_with(prefix))
}

pub(super) fn issuer_name() -> Vec<u8> {
    let name = sequence(&[&oid(&COMMON_NAME), &construct_der(|der| der.write_utf8_string("hanse workspaces"))]);
    sequence(&[&construct_der(|der| der.write_set_of(|set| set.next().write_der(&name)))])
}

fn extensions(cluster: &ClusterId) -> Vec<u8> {
    let extension =
        |id: &[u64], item: &[u8]| sequence(&[&oid(id), &construct_der(|der| der.write_bytes(&sequence(&[item])))]);
    let uri = format!("{CLUSTER_URI}{cluster}");
    let uri = construct_der(|der| der.write_tagged_implicit(Tag::context(6), |der| der.write_bytes(uri.as_bytes())));
    sequence(&[&extension(&EXTENDED_KEY_USAGE, &oid(&CLIENT_AUTH)), &extension(&SUBJECT_ALTERNATIVE_NAME, &uri)])
}

fn time(seconds: u64) -> Result<Vec<u8>, &'static str> {
    let time = i64::try_from(seconds).ok().and_then(|seconds| OffsetDateTime::from_unix_timestamp(seconds).ok());
    let time = time.ok_or("the server's clock is wrong")?;
    Ok(match UTCTime::from_datetime_opt(time) {
        Some(before_2050) => yasna::encode_der(&before_2050),
        None => yasna::encode_der(&GeneralizedTime::from_datetime(time)),
    })
}

fn sequence(parts: &[&[u8]]) -> Vec<u8> {
    construct_der(|der| der.write_sequence(|items| parts.iter().for_each(|part| items.next().write_der(part))))
}

fn explicit(tag: u64, inner: &[u8]) -> Vec<u8> {
    construct_der(|der| der.write_tagged(Tag::context(tag), |der| der.write_der(inner)))
}

fn oid(id: &[u64]) -> Vec<u8> {
    yasna::encode_der(&ObjectIdentifier::from_slice(id))
}

/// Prefixes of users and groups that kcp gives a meaning across logical clusters.
const RESERVED: [&str; 2] = ["system:kcp:", "system:cluster:"];
/// The prefix of the users that Hanse itself names. The agent of a mounted cluster gets such a certificate without an
/// approval, and must not enter the workspace with it.
const OF_HANSE: &str = "system:hanse:";
const CLUSTER_URI: &str = "urn:hanse:cluster:";
const VERSION_3: u32 = 2;
const ECDSA_WITH_SHA256: [u64; 7] = [1, 2, 840, 10_045, 4, 3, 2];
const COMMON_NAME: [u64; 4] = [2, 5, 4, 3];
const SUBJECT_ALTERNATIVE_NAME: [u64; 4] = [2, 5, 29, 17];
const EXTENDED_KEY_USAGE: [u64; 4] = [2, 5, 29, 37];
const CLIENT_AUTH: [u64; 9] = [1, 3, 6, 1, 5, 5, 7, 3, 2];

#[cfg(test)]
mod tests {
    use super::*;

    fn issuer() -> Issuer {
        Issuer::new("https://hanse.test", &rcgen::KeyPair::generate().unwrap().serialize_der()).unwrap()
    }

    /// It has two organizations, and asks for another logical cluster.
    fn request(group: &str) -> Vec<u8> {
        let mut params = rcgen::CertificateParams::default();
        params.distinguished_name.push(rcgen::DnType::OrganizationName, "agents");
        params.distinguished_name.push(rcgen::DnType::CustomDnType(vec![2, 5, 4, 10]), group);
        params.subject_alt_names.push(rcgen::SanType::URI("urn:hanse:cluster:root".try_into().unwrap()));
        params.serialize_request(&rcgen::KeyPair::generate().unwrap()).unwrap().der().to_vec()
    }

    fn issued(issuer: &Issuer, request: &[u8]) -> Result<Vec<u8>, String> {
        let pem = format!(
            "-----BEGIN CERTIFICATE REQUEST-----\n{}\n-----END CERTIFICATE REQUEST-----\n",
            STANDARD.encode(request)
        );
        let pem = issue(issuer, &ClusterId::new("abc").unwrap(), pem.as_bytes(), 10..3_000_000_000)?;
        Ok(parse_x509_pem(pem.as_bytes()).unwrap().1.contents)
    }

    #[test]
    fn a_certificate_counts_in_its_cluster_its_time_and_its_federation() {
        let own = issuer();
        let chain = [issued(&own, &request("east")).unwrap()];
        let user = verify(&own, &chain, 10_000, &|_| Vec::new()).unwrap().user;
        assert_eq!(user.groups, ["agents", "east", "system:authenticated"]);
        assert_eq!(user.extra[SCOPES], ["cluster:abc"]);
        assert_eq!(user.extra[CERTIFIED_BY], ["abc"]);
        assert!(
            verify(&own, &chain, 9_999, &|_| Vec::new()).is_none()
                && verify(&own, &chain, 3_000_000_001_000, &|_| Vec::new()).is_none()
        );
        assert!(verify(&issuer(), &chain, 10_000, &|_| Vec::new()).is_none());
        assert!(
            verify(&own, &[[&chain[0][..], &[0]].concat()], 10_000, &|_| Vec::new()).is_none(),
            "its key would not be proved"
        );
        for at in 0..chain[0].len() {
            let mut changed = chain.clone();
            changed[0][at] ^= 1;
            assert!(verify(&own, &changed, 10_000, &|_| Vec::new()).is_none(), "byte {at}");
        }
    }

    #[test]
    fn the_certificate_of_a_mounts_agent_gives_no_access() {
        let (own, mut params) = (issuer(), rcgen::CertificateParams::default());
        params.distinguished_name.push(rcgen::DnType::CommonName, "system:hanse:agent:edge");
        let request = params.serialize_request(&rcgen::KeyPair::generate().unwrap()).unwrap();
        let user = verify(&own, &[issued(&own, request.der()).unwrap()], 10_000, &|_| Vec::new()).unwrap().user;
        assert!(user.extra(CERTIFIED_BY).is_empty());
    }

    #[test]
    fn reserved_groups_and_changed_requests_are_refused() {
        let own = issuer();
        for group in ["system:masters", "system:kcp:admin", "system:kcp:initializer:a", "system:cluster:root"] {
            assert!(issued(&own, &request(group)).unwrap_err().contains("reserved"), "{group}");
        }
        let request = request("east");
        // The subject and the key lie in these bytes.
        for at in 10..150 {
            let mut changed = request.clone();
            changed[at] ^= 1;
            assert!(issued(&own, &changed).is_err(), "byte {at}");
        }
    }

    #[test]
    fn of_two_common_names_the_last_counts_and_a_request_with_two_fails() {
        let mut params = rcgen::CertificateParams::default();
        params.distinguished_name.push(rcgen::DnType::CommonName, "Users");
        params.distinguished_name.push(rcgen::DnType::CustomDnType(COMMON_NAME.to_vec()), "alice");
        let key = rcgen::KeyPair::generate().unwrap();
        let certificate = params.self_signed(&key).unwrap();
        assert_eq!(user_of(X509Certificate::from_der(certificate.der()).unwrap().1.subject()).unwrap().name, "alice");
        let request = params.serialize_request(&key).unwrap();
        assert!(issued(&issuer(), request.der()).unwrap_err().contains("several common names"));
    }
}
