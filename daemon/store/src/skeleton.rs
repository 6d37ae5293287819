//! Deduplicates the small objects that every workspace has. Each is split into a shared template, the *skeleton*, and
//! the few values that differ.

use crate::growth::COPY_PREFIX;
use crate::key::{Key, NAMESPACES};
use crate::workspace::WORKSPACES;

/// The placeholder for a value in a skeleton, and the terminator of each value in the list of values. JSON never
/// contains this byte.
const HOLE: u8 = 0;
/// Suffixes of the JSON keys whose string values differ between such objects. Any list is correct; a good one saves
/// more memory.
const BEFORE_VALUES: [&[u8]; 15] = [
    b"\"uid",
    b"\"resourceVersion",
    b"Timestamp",
    b"Time",
    b"\"time",
    b"cluster",
    b"/path",
    b"\"URL",
    b"\"namespace",
    b"\"metadata\":{\"name",
    b"\"workspaces\",\"name",
    b"logicalcluster\"],\"name",
    b"User\",\"name",
    b"\"username",
    // In the JSON inside the owner's annotation. Its value ends with the backslash of the closing quote.
    b"\"username\\",
];

/// Whether the server creates an object like this one in every workspace, or in every consumer of an export.
///
/// A large Workspace, for example, is a tenant's own text. Each of its versions would have a skeleton to itself, whereas
/// they share their chunks.
pub(crate) fn is_repeated(key: &Key, is_large: bool) -> bool {
    let resource = key.resource();
    match resource.strip_prefix(COPY_PREFIX).unwrap_or(resource) {
        "configmaps" => key.name() == "kube-root-ca.crt",
        "apibindings.apis.kcp.io" => true,
        _ if is_large => false,
        "serviceaccounts" => key.name() == "default",
        "clusterrolebindings.rbac.authorization.k8s.io" => key.name() == "workspace-admin",
        resource => matches!(resource, WORKSPACES | NAMESPACES | "logicalclusters.core.kcp.io"),
    }
}

/// Splits the bytes into skeleton and values; `None` for bytes that cannot be JSON.
pub(crate) fn split(bytes: &[u8]) -> Option<(Vec<u8>, Box<[u8]>)> {
    if bytes.contains(&HOLE) {
        return None;
    }
    let (mut skeleton, mut values, mut done) = (Vec::with_capacity(bytes.len()), Vec::with_capacity(256), 0);
    for at in memchr::memchr_iter(b':', bytes) {
        let key = bytes.get(done..at).and_then(|before| before.strip_suffix(b"\""));
        let rest = || bytes[at..].strip_prefix(b":\"").or_else(|| bytes[at..].strip_prefix(b":\\\""));
        if let Some((key, rest)) = key.and_then(|key| Some((key, rest()?)))
            && BEFORE_VALUES.iter().any(|end| key.ends_with(end))
        {
            let (start, length) = (bytes.len() - rest.len(), memchr::memchr(b'"', rest)?);
            skeleton.extend_from_slice(&bytes[done..start]);
            skeleton.push(HOLE);
            values.extend_from_slice(&rest[..length]);
            values.push(HOLE);
            done = start + length;
        }
    }
    skeleton.extend_from_slice(&bytes[done..]);
    Some((skeleton, values.as_slice().into()))
}

/// The values that fill the skeleton to give these bytes; `None` if the bytes do not match it.
pub(crate) fn values(skeleton: &[u8], bytes: &[u8]) -> Option<Box<[u8]>> {
    let (mut values, mut rest, mut done) = (Vec::new(), bytes, 0);
    for hole in memchr::memchr_iter(HOLE, skeleton) {
        rest = rest.strip_prefix(&skeleton[done..hole])?;
        let (value, after) = rest.split_at(memchr::memchr2(b'"', HOLE, rest)?);
        values.reserve(256_usize.saturating_sub(values.len()));
        values.extend_from_slice(value);
        values.push(HOLE);
        (rest, done) = (after, hole + 1);
    }
    (*rest == skeleton[done..]).then(|| values.as_slice().into())
}

/// Whether there is exactly one value for each place in the skeleton.
pub(crate) fn fits(skeleton: &[u8], values: &[u8]) -> bool {
    let holes = |bytes| memchr::memchr_iter(HOLE, bytes).count();
    holes(skeleton) == holes(values) && values.last().is_none_or(|last| *last == HOLE)
}

/// The inverse of [`split`], as far as needed for the first `least` bytes.
pub(crate) fn start(skeleton: &[u8], values: &[u8], least: usize) -> Vec<u8> {
    let (mut bytes, mut done) = (Vec::with_capacity(skeleton.len() + values.len()), 0);
    for (hole, value) in memchr::memchr_iter(HOLE, skeleton).zip(values.split(|byte| *byte == HOLE)) {
        bytes.extend_from_slice(&skeleton[done..hole]);
        bytes.extend_from_slice(value);
        if bytes.len() >= least {
            return bytes;
        }
        done = hole + 1;
    }
    bytes.extend_from_slice(&skeleton[done..]);
    bytes
}

/// The length of the whole bytes.
pub(crate) fn length(skeleton: &[u8], values: &[u8]) -> usize {
    skeleton.len() + values.len() - 2 * memchr::memchr_iter(HOLE, values).count()
}

#[cfg(test)]
mod tests {
    use super::{fits, length, split, start, values};

    proptest::proptest! {
        #[test]
        fn any_bytes_come_back(text in r#"("uid":"|Time":"|"username\\":\\"|"|:|\\|a|\x00?){0,12}"#) {
            if let Some((skeleton, values)) = split(text.as_bytes()) {
                assert_eq!(start(&skeleton, &values, usize::MAX), text.as_bytes());
                assert_eq!(length(&skeleton, &values), text.len());
                assert!(fits(&skeleton, &values) && !fits(&skeleton, &[&values[..], b"a"].concat()));
                for least in 0..=text.len() {
                    let start = start(&skeleton, &values, least);
                    assert!(start.len() >= least && text.as_bytes().starts_with(&start));
                }
            }
        }

        #[test]
        fn a_skeleton_fits_the_bytes_that_it_would_be_made_of(
            [one, other] in [r#"("uid":"a?a?"|"b"|:){0,3}"#, r#"("uid":"a?a?"|"b"|:|\x00){0,3}"#],
        ) {
            let skeleton = split(one.as_bytes()).unwrap().0;
            let own = split(other.as_bytes()).filter(|own| own.0 == skeleton).map(|own| own.1);
            assert_eq!(values(&skeleton, other.as_bytes()), own);
        }
    }

    #[test]
    fn objects_of_two_workspaces_have_one_skeleton() {
        let of = |id: &str| {
            let owner = serde_json::json!({ "username": id }).to_string();
            let annotations = serde_json::json!({"kcp.io/cluster": id, "experimental.tenancy.kcp.io/owner": owner});
            let object = serde_json::json!({"metadata": {"uid": id, "annotations": annotations}});
            split(object.to_string().as_bytes()).unwrap()
        };
        assert_eq!(of("a").0, of("bcd").0);
    }
}
