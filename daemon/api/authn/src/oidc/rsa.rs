//! RSA signatures as Go verifies them (RFC 8017).
//!
//! ring verifies the usual ones. It has no keys below 2,048 bits for most algorithms, and only the salt length that
//! RFC 7518 prescribes. Go takes keys from 1,024 bits and any salt, and signs with the longest by default. Those
//! signatures are decoded here. All inputs are public, so the time may depend on them.

use num_bigint::BigUint;
use ring::digest::{self, Algorithm, SHA256, SHA384, SHA512};
use ring::signature::{self, RsaPublicKeyComponents};

pub(super) struct RsaKey {
    components: RsaPublicKeyComponents<Vec<u8>>,
    bits: usize,
}

impl RsaKey {
    /// Takes big-endian numbers without leading zeros. `None` for a key that Go refuses, or that is too large.
    pub(super) fn new(n: Vec<u8>, e: Vec<u8>) -> Option<Self> {
        let (modulus, exponent) = (BigUint::from_bytes_be(&n), BigUint::from_bytes_be(&e));
        let bits = usize::try_from(modulus.bits()).ok()?;
        let is_usable =
            BITS.contains(&bits) && (2..=31).contains(&exponent.bits()) && modulus.bit(0) && exponent.bit(0);
        is_usable.then_some(Self { components: RsaPublicKeyComponents { n, e }, bits })
    }

    pub(super) fn has_signed(&self, algorithm: &str, message: &[u8], signed: &[u8]) -> bool {
        let (parameters, hash, hash_id) = match algorithm {
            "RS256" => (&signature::RSA_PKCS1_2048_8192_SHA256, &SHA256, Some(1)),
            "RS384" => (&signature::RSA_PKCS1_2048_8192_SHA384, &SHA384, Some(2)),
            "RS512" => (&signature::RSA_PKCS1_2048_8192_SHA512, &SHA512, Some(3)),
            "PS256" => (&signature::RSA_PSS_2048_8192_SHA256, &SHA256, None),
            "PS384" => (&signature::RSA_PSS_2048_8192_SHA384, &SHA384, None),
            "PS512" => (&signature::RSA_PSS_2048_8192_SHA512, &SHA512, None),
            _ => return false,
        };
        if self.components.verify(parameters, message, signed).is_ok() {
            return true;
        }
        let hashed = || digest::digest(hash, message);
        match hash_id {
            Some(_) if self.bits >= 2_048 => false,
            Some(id) => {
                self.encoded(signed, self.bits).is_some_and(|encoded| is_pkcs1(&encoded, id, hashed().as_ref()))
            }
            None => {
                let encoded = self.encoded(signed, self.bits - 1);
                encoded.is_some_and(|encoded| is_pss(encoded, self.bits - 1, hash, hashed().as_ref()))
            }
        }
    }

    /// The encoded message in a signature, in as many bytes as `bits` take. `None` if it has more bits.
    fn encoded(&self, signed: &[u8], bits: usize) -> Option<Vec<u8>> {
        let RsaPublicKeyComponents { n, e } = &self.components;
        if signed.len() != n.len() || signed >= n.as_slice() {
            return None;
        }
        let number = BigUint::from_bytes_be(signed).modpow(&BigUint::from_bytes_be(e), &BigUint::from_bytes_be(n));
        if usize::try_from(number.bits()).ok()? > bits {
            return None;
        }
        let bytes = number.to_bytes_be();
        Some([vec![0; bits.div_ceil(8).checked_sub(bytes.len())?], bytes].concat())
    }
}

/// EMSA-PKCS1-v1_5 (9.2). It builds the one valid encoding and compares, so nothing is parsed. `hash_id` is the last
/// number of the hash's OID.
fn is_pkcs1(encoded: &[u8], hash_id: u8, hashed: &[u8]) -> bool {
    let Ok(size) = u8::try_from(hashed.len()) else { return false };
    let info = [0x30, size + 17, 0x30, 13, 6, 9, 0x60, 0x86, 0x48, 1, 0x65, 3, 4, 2, hash_id, 5, 0, 4, size];
    // At least 42 bytes, by the smallest key and the largest hash.
    let padding = vec![0xff; encoded.len().saturating_sub(3 + info.len() + hashed.len())];
    encoded == [&[0, 1][..], &padding, &[0], &info, hashed].concat()
}

/// EMSA-PSS-VERIFY (9.1.2), with the salt length that the encoding shows.
fn is_pss(mut encoded: Vec<u8>, bits: usize, hash: &'static Algorithm, hashed: &[u8]) -> bool {
    let spare_bits = encoded.len() * 8 - bits;
    if encoded.pop() != Some(0xbc) || encoded.len() <= hashed.len() {
        return false;
    }
    let seed = encoded.split_off(encoded.len() - hashed.len());
    for (chunk, counter) in encoded.chunks_mut(hashed.len()).zip(0_u32..) {
        let mask = digest::digest(hash, &[&seed[..], &counter.to_be_bytes()].concat());
        chunk.iter_mut().zip(mask.as_ref()).for_each(|(byte, mask)| *byte ^= mask);
    }
    encoded[0] &= 0xff >> spare_bits;
    let zeros = encoded.iter().take_while(|byte| **byte == 0).count();
    let [1, salt @ ..] = &encoded[zeros..] else { return false };
    digest::digest(hash, &[&[0; 8][..], hashed, salt].concat()).as_ref() == seed
}

/// The sizes of a modulus. The upper limit bounds the cost of a forged token.
const BITS: std::ops::RangeInclusive<usize> = 1_024..=8_192;
