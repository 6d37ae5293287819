//! The annotations by which kcp's clients learn a Workspace's shard.

use serde_json::{Map, Value};
use sha2::{Digest, Sha224};

use crate::state::ROOT;

/// Annotation of a Workspace: the name of its region's Shard.
pub const SHARD_NAME: &str = "core.kcp.io/shard";
/// Annotation of a Workspace: the hash of that name, which kcp's older clients wait for.
pub const SHARD_HASH: &str = "internal.tenancy.kcp.io/shard";

/// Sets both. The region of `root` has a second Shard of that name, which is the one that lists show. So its Workspaces
/// name that one, unless they select the region by its own name.
pub(super) fn annotate(annotations: &mut Map<String, Value>, spec: &Map<String, Value>, owner: &str, has_root: bool) {
    let selected = spec.get("location").map(|location| &location["selector"]["matchLabels"]["name"]);
    let name = if has_root && selected.is_none_or(|name| name != owner) { ROOT } else { owner };
    annotations.insert(SHARD_NAME.into(), name.into());
    annotations.insert(SHARD_HASH.into(), hash(name).into());
}

/// The first eight digits of the SHA-224 in base 36. Each leading zero byte counts as a digit.
fn hash(name: &str) -> String {
    let digest = Sha224::digest(name);
    let (mut number, mut digits): (Vec<u32>, _) = (digest.iter().copied().map(u32::from).collect(), Vec::new());
    while number.iter().any(|byte| *byte > 0) {
        let mut rest = 0;
        for byte in &mut number {
            (*byte, rest) = ((rest * 256 + *byte) / 36, (rest * 256 + *byte) % 36);
        }
        digits.extend(char::from_digit(rest, 36));
    }
    let zeros = digest.iter().take_while(|byte| **byte == 0).map(|_| '0');
    zeros.chain(digits.into_iter().rev()).take(8).collect()
}

#[cfg(test)]
mod tests {
    #[test]
    fn the_hash_is_that_of_kcp() {
        assert_eq!(["root", "input50"].map(super::hash), ["1pfxsevk", "04xtfzml"]);
    }
}
