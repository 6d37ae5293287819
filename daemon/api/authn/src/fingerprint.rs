//! Fingerprints of a daemon's credential files. Daemons that accept the same credentials have the same fingerprints,
//! however their files are written.

use std::collections::BTreeMap;

use hanse_schema::people::digits;
use serde::Serialize;
use sha2::{Digest, Sha256};

/// A short digest for each thing that the files define, by a description such as `the token of "alice"`.
pub type Fingerprints = BTreeMap<String, String>;

/// Too few bytes to confirm a guessed token, and enough to notice a difference.
const BYTES: usize = 3;
/// A description has at most this many characters of a name.
const NAME_CHARACTERS_MAX: usize = 100;

/// One entry of [`Fingerprints`].
pub(crate) fn of(what: &str, name: &str, content: &impl Serialize) -> (String, String) {
    let name: String = name.chars().take(NAME_CHARACTERS_MAX).collect();
    let digest = Sha256::digest(serde_json::to_vec(content).unwrap_or_default());
    (if name.is_empty() { what.to_owned() } else { format!("{what} {name:?}") }, digits(&digest[..BYTES]))
}

#[cfg(test)]
mod tests {
    use crate::token_file::{TokenTable, hashed};

    #[test]
    fn only_another_meaning_gives_another_fingerprint() {
        let of = |file: &str| TokenTable::parse(file).unwrap().fingerprints();
        let file = "abc,alice,1,\"dev,ops\"\ndef,alice,1\nghi,bob,2\n";
        assert_eq!(of(file), of(&hashed(file.as_bytes()).unwrap()));
        assert_eq!(of(file), of("# people\nghi;bob;2\ndef;alice;1\nabc;alice;1;ops,dev\n"));
        for other in ["abd,alice,1,\"dev,ops\"\ndef,alice,1\n", "abc,alice,1,dev\ndef,alice,1\n", "def,alice,1\n"] {
            let differing = of(&format!("{other}ghi,bob,2\n"));
            assert_ne!(of(file)["the token of \"alice\""], differing["the token of \"alice\""], "{other}");
            assert_eq!(of(file)["the token of \"bob\""], differing["the token of \"bob\""]);
        }
    }
}
