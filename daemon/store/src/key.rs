//! Object keys: resource, logical cluster, namespace, name. Keys sort in this order, so a list of one namespace, of one
//! logical cluster or of all logical clusters is one key range.

use std::borrow::Borrow;
use std::fmt;
use std::ops::Bound;
use std::sync::Arc;

use hanse_base::id::ClusterId;
use serde::de::{Error as _, SeqAccess, Visitor};
use serde::{Deserialize, Deserializer, Serialize, Serializer};

/// The key of one object: the byte string `resource NUL cluster NUL namespace NUL name`.
///
/// `resource` is Kubernetes' group-resource, for example `configmaps` or `workspaces.tenancy.kcp.io`. The namespace of
/// a cluster-scoped object is empty. No part contains a NUL; [`Key::new`] is the only constructor from parts.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Key(Arc<[u8]>);

/// Text that cannot be part of a key.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("not a key: {0}")]
pub struct KeyError(pub &'static str);

/// The resource of Namespaces.
pub const NAMESPACES: &str = "namespaces";

const NUL: u8 = 0;
/// Separates a resource from its qualifier, such as the identity of an export.
const QUALIFIER: u8 = b':';
/// The end of a [`Scope::resource`] that stands for a family.
const FAMILY: &str = ":*";
/// The maximum length of a resource, namespace or name. Kubernetes' own limits are lower.
pub const KEY_PART_BYTES_MAX: usize = 512;

impl Key {
    /// Joins the parts.
    ///
    /// # Errors
    /// A part contains a NUL or is longer than [`KEY_PART_BYTES_MAX`], or the resource or name is empty.
    pub fn new(resource: &str, cluster: &ClusterId, namespace: &str, name: &str) -> Result<Self, KeyError> {
        if resource.is_empty() || name.is_empty() {
            return Err(KeyError("the resource and the name must not be empty"));
        }
        Self::joined(&[resource, cluster.as_str(), namespace, name])
    }

    fn joined(parts: &[&str]) -> Result<Self, KeyError> {
        let mut bytes = Vec::with_capacity(parts.iter().map(|part| part.len() + 1).sum());
        for (position, part) in parts.iter().enumerate() {
            if part.len() > KEY_PART_BYTES_MAX || part.as_bytes().contains(&NUL) {
                return Err(KeyError("a part is longer than 512 bytes or holds a zero byte"));
            }
            if position > 0 {
                bytes.push(NUL);
            }
            bytes.extend_from_slice(part.as_bytes());
        }
        Ok(Self(Arc::from(bytes)))
    }

    /// A lower bound that sorts before every key. It identifies no object.
    pub(crate) fn lowest() -> Self {
        Self(Arc::from([]))
    }

    /// The prefix of all keys of this key's resource. It names a topic of the hub.
    pub(crate) fn resource_prefix(&self) -> &[u8] {
        &self.0[..=self.end_of(0)]
    }

    /// The prefix of all keys of this key's resource and logical cluster. It names a topic of the hub.
    pub(crate) fn cluster_prefix(&self) -> &[u8] {
        &self.0[..=self.end_of(1)]
    }

    /// The resource without its qualifier. It names a topic of the hub: that of the resource's family.
    pub(crate) fn family(&self) -> &[u8] {
        &self.0[..memchr::memchr2(QUALIFIER, NUL, &self.0).unwrap_or_default()]
    }

    /// The offset of the NUL that ends a part.
    fn end_of(&self, part: usize) -> usize {
        let zeros = self.0.iter().enumerate().filter(|(_, byte)| **byte == NUL);
        zeros.map(|(position, _)| position).nth(part).expect("a key has three zero bytes")
    }

    /// The bytes of the key.
    #[must_use]
    pub fn as_bytes(&self) -> &[u8] {
        &self.0
    }

    /// Resource, logical cluster, namespace and name.
    pub(crate) fn parts(&self) -> [&str; 4] {
        let mut parts = std::str::from_utf8(&self.0).unwrap_or_default().split('\0');
        std::array::from_fn(|_| parts.next().unwrap_or_default())
    }

    fn part(&self, position: usize) -> &str {
        let part = self.0.split(|byte| *byte == NUL).nth(position).unwrap_or_default();
        std::str::from_utf8(part).unwrap_or_default()
    }

    /// Group-resource, for example `configmaps`.
    #[must_use]
    pub fn resource(&self) -> &str {
        self.part(0)
    }

    /// The logical cluster.
    ///
    /// # Panics
    /// Never: the constructors take a `ClusterId`, and decoding checks it.
    #[must_use]
    pub fn cluster(&self) -> ClusterId {
        ClusterId::new(self.part(1)).expect("a key is made from a cluster id")
    }

    /// The logical cluster as text.
    #[must_use]
    pub fn cluster_str(&self) -> &str {
        self.part(1)
    }

    /// The namespace; empty for a cluster-scoped object.
    #[must_use]
    pub fn namespace(&self) -> &str {
        self.part(2)
    }

    /// The name.
    #[must_use]
    pub fn name(&self) -> &str {
        self.part(3)
    }
}

impl fmt::Debug for Key {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}/{}/{}", self.resource(), self.part(1), self.namespace(), self.name())
    }
}

impl TryFrom<&[u8]> for Key {
    type Error = KeyError;

    fn try_from(bytes: &[u8]) -> Result<Self, KeyError> {
        let text = std::str::from_utf8(bytes).or(Err(KeyError("the bytes are not UTF-8")))?;
        let mut parts = text.split('\0');
        let (Some(resource), Some(cluster), Some(namespace), Some(name), None) =
            (parts.next(), parts.next(), parts.next(), parts.next(), parts.next())
        else {
            return Err(KeyError("there are not four parts"));
        };
        if ClusterId::new(cluster).is_err() {
            return Err(KeyError("the second part is not a logical cluster"));
        }
        if resource.is_empty() || name.is_empty() {
            return Err(KeyError("the resource and the name must not be empty"));
        }
        if [resource, namespace, name].iter().any(|part| part.len() > KEY_PART_BYTES_MAX) {
            return Err(KeyError("a part is longer than 512 bytes"));
        }
        Ok(Self(Arc::from(bytes)))
    }
}

impl TryFrom<Vec<u8>> for Key {
    type Error = KeyError;

    fn try_from(bytes: Vec<u8>) -> Result<Self, KeyError> {
        Self::try_from(bytes.as_slice())
    }
}

// A key sorts like its bytes, so a map of keys can be queried with any byte slice.
impl Borrow<[u8]> for Key {
    fn borrow(&self) -> &[u8] {
        &self.0
    }
}

impl Serialize for Key {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_bytes(&self.0)
    }
}

impl<'de> Deserialize<'de> for Key {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        struct KeyVisitor;
        impl<'de> Visitor<'de> for KeyVisitor {
            type Value = Key;

            fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str("the bytes of a key")
            }

            fn visit_bytes<E: serde::de::Error>(self, bytes: &[u8]) -> Result<Key, E> {
                Key::try_from(bytes).map_err(E::custom)
            }

            fn visit_seq<A: SeqAccess<'de>>(self, mut bytes: A) -> Result<Key, A::Error> {
                let mut joined = Vec::new();
                while let Some(byte) = bytes.next_element()? {
                    if joined.len() > 4 * KEY_PART_BYTES_MAX {
                        return Err(A::Error::custom("a key is too long"));
                    }
                    joined.push(byte);
                }
                Key::try_from(joined).map_err(A::Error::custom)
            }
        }
        deserializer.deserialize_bytes(KeyVisitor)
    }
}

impl From<Key> for Vec<u8> {
    fn from(key: Key) -> Self {
        key.0.to_vec()
    }
}

/// A list's range: all objects of one resource, in all logical clusters, in one, or in one namespace of one.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct Scope {
    /// Group-resource, or the result of [`Scope::family_of`].
    pub resource: String,
    /// One logical cluster, or all of the group's (a wildcard request).
    pub cluster: Option<ClusterId>,
    /// One namespace, or all. Without a cluster, it selects that namespace in every logical cluster.
    pub namespace: Option<String>,
}

impl Scope {
    /// All objects of a resource in the group.
    #[must_use]
    pub fn all(resource: &str) -> Self {
        Self { resource: resource.to_owned(), cluster: None, namespace: None }
    }

    /// The name of a resource's *family*: the resource itself, and every `<resource>:<qualifier>`. It is valid in a
    /// scope without a logical cluster, for lists, counts and subscriptions.
    #[must_use]
    pub fn family_of(resource: &str) -> String {
        format!("{resource}{FAMILY}")
    }

    /// The resource whose family this scope covers.
    pub(crate) fn family(&self) -> Option<&[u8]> {
        self.resource.strip_suffix(FAMILY).filter(|_| self.cluster.is_none()).map(str::as_bytes)
    }

    /// The key of an object in the scope; `None` without a logical cluster, or if the parts form no key.
    #[must_use]
    pub fn key(&self, name: &str) -> Option<Key> {
        Key::new(&self.resource, self.cluster.as_ref()?, self.namespace.as_deref().unwrap_or_default(), name).ok()
    }

    /// The prefix of all keys of the scope. A namespace across all logical clusters and a family have no prefix of
    /// their own: they get a shorter one, and [`Scope::contains`] must filter the keys.
    #[must_use]
    pub fn prefix(&self) -> Vec<u8> {
        if let Some(family) = self.family() {
            return family.to_vec();
        }
        let mut prefix = Vec::from(self.resource.as_bytes());
        prefix.push(NUL);
        if let Some(cluster) = &self.cluster {
            prefix.extend_from_slice(cluster.as_str().as_bytes());
            prefix.push(NUL);
            if let Some(namespace) = &self.namespace {
                prefix.extend_from_slice(namespace.as_bytes());
                prefix.push(NUL);
            }
        }
        prefix
    }

    /// The name of this scope's topic in the hub: the resource's prefix, or the logical cluster's.
    pub(crate) fn topic(&self) -> Vec<u8> {
        Self { resource: self.resource.clone(), cluster: self.cluster.clone(), namespace: None }.prefix()
    }

    /// A range that holds all keys of the scope, for a map's `range`.
    #[must_use]
    pub fn range(&self) -> (Bound<Key>, Bound<Key>) {
        let start = self.prefix();
        let mut end = start.clone();
        if self.family().is_some() {
            end.push(QUALIFIER + 1);
        } else if let Some(last) = end.last_mut() {
            // The prefix ends with a zero byte. Replacing it with 1 gives the exclusive upper bound.
            *last = 1;
        }
        (Bound::Included(Key(Arc::from(start))), Bound::Excluded(Key(Arc::from(end))))
    }

    /// Whether the object at the key belongs to the scope.
    #[must_use]
    pub fn contains(&self, key: &Key) -> bool {
        if let Some(family) = self.family() {
            return key.family() == family && self.namespace.as_ref().is_none_or(|own| own == key.namespace());
        }
        let parts =
            [Some(self.resource.as_str()), self.cluster.as_ref().map(ClusterId::as_str), self.namespace.as_deref()];
        let behind = parts.into_iter().try_fold(key.as_bytes(), |rest, part| {
            let (own, rest) = rest.split_at(memchr::memchr(NUL, rest)?);
            part.is_none_or(|part| part.as_bytes() == own).then(|| &rest[1..])
        });
        behind.is_some()
    }
}

#[cfg(test)]
mod tests {
    use super::{Key, Scope};
    use hanse_base::id::ClusterId;

    fn cluster(id: &str) -> ClusterId {
        ClusterId::new(id).unwrap()
    }

    #[test]
    fn a_key_gives_back_its_parts() {
        let key = Key::new("configmaps", &cluster("root"), "default", "a").unwrap();
        assert_eq!(
            (key.resource(), key.cluster_str(), key.namespace(), key.name()),
            ("configmaps", "root", "default", "a")
        );
        assert_eq!(Key::try_from(Vec::from(key.clone())).unwrap(), key);
    }

    #[test]
    fn junk_is_not_a_key() {
        for junk in [
            &b""[..],
            b"a",
            b"a\0root\0b",
            b"a\0root\0b\0c\0d",
            b"\0root\0\0a",
            b"a\0ROOT\0\0a",
            b"a\0root\0\0",
            b"\xff\0root\0\0a",
        ] {
            assert!(Key::try_from(junk.to_vec()).is_err(), "{junk:?}");
        }
    }

    #[test]
    fn a_scope_is_one_range_and_holds_no_neighbour() {
        let inside = Key::new("configmaps", &cluster("root"), "ab", "x").unwrap();
        let outside = [
            Key::new("configmaps", &cluster("root"), "a", "x").unwrap(),
            Key::new("configmaps", &cluster("root"), "abc", "x").unwrap(),
            Key::new("configmaps", &cluster("roo"), "ab", "x").unwrap(),
            Key::new("configmaps.x", &cluster("root"), "ab", "x").unwrap(),
        ];
        let scope =
            Scope { resource: "configmaps".into(), cluster: Some(cluster("root")), namespace: Some("ab".into()) };
        let range = std::collections::BTreeMap::from_iter(outside.iter().chain([&inside]).map(|key| (key.clone(), ())));
        let found: Vec<_> = range.range(scope.range()).map(|(key, ())| key.clone()).collect();
        assert_eq!(found, std::slice::from_ref(&inside));
        assert!(scope.contains(&inside) && outside.iter().all(|key| !scope.contains(key)));
    }
}
