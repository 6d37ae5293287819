//! The names and the token format of the federation's users and issuers. The daemon and `hanse` share them.

use crate::workspace_mark::is_name_part;

/// The API group of FederationUsers and FederationIssuers.
pub const GROUP: &str = "authentication.hanse.dev";
/// The number of hexadecimal digits of a token's secret, and of its hash.
pub const DIGITS: usize = 64;
/// The rule for a user's name, as an error says it.
pub const NAME_RULE: &str = "write at most 253 letters, digits and @.+_-, with a letter or digit first";

/// The certificates that a workspace signs are backdated by this much, for daemons whose clocks are behind.
pub const BACKDATE_S: u64 = 300;

const TOKEN_PREFIX: &str = "hanse_";
const NAME_BYTES_MAX: usize = 253;

/// Whether a user may have this name. It has no colon, so it is no name of the system, and none with an issuer's prefix.
#[must_use]
pub fn is_user_name(name: &str) -> bool {
    name.len() <= NAME_BYTES_MAX && name.starts_with(|first: char| first.is_ascii_alphanumeric()) && is_name_part(name)
}

/// Whether the text is [`DIGITS`] hexadecimal digits in lower case.
#[must_use]
pub fn is_digits(text: &str) -> bool {
    text.len() == DIGITS && text.bytes().all(|byte| matches!(byte, b'0'..=b'9' | b'a'..=b'f'))
}

/// Writes bytes in hexadecimal.
#[must_use]
pub fn digits(bytes: &[u8]) -> String {
    bytes.iter().map(|byte| format!("{byte:02x}")).collect()
}

/// Builds a token: `hanse_NAME_SECRET`. The name lets a daemon find the hash without an index.
#[must_use]
pub fn token(name: &str, secret: &[u8; DIGITS / 2]) -> String {
    format!("{TOKEN_PREFIX}{name}_{}", digits(secret))
}

/// The user that a token names; `None` for a token of another format.
#[must_use]
pub fn named_by(token: &str) -> Option<&str> {
    let (name, secret) = token.strip_prefix(TOKEN_PREFIX)?.rsplit_once('_')?;
    (is_digits(secret) && is_user_name(name)).then_some(name)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::{is_user_name, named_by, token};

    proptest! {
        #[test]
        fn a_token_names_its_user_or_nobody(name in "[a-zA-Z0-9@.+_:ö /-]{0,12}", secret in any::<[u8; 32]>()) {
            let made = token(&name, &secret);
            prop_assert_eq!(named_by(&made), is_user_name(&name).then_some(&*name));
            prop_assert_eq!(named_by(&made[..made.len() - 1]), None);
        }
    }

    #[test]
    fn no_user_has_a_name_of_the_system() {
        assert!(["alice", "a_b", "carol+ci@example.com", "7"].into_iter().all(is_user_name));
        assert!(!["", "system:admin", "oidc:carol", "-a", "..", "a b", &"a".repeat(254)].into_iter().any(is_user_name));
    }
}
