//! Caches values computed from stored bytes. The bytes are immutable, so their memory addresses identify them.

use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher, Hash};
use std::sync::Arc;

use crate::cache::Cache;
use crate::chunk::{Chunk, ChunkAddress};
use crate::memory::Part;

const RUN_BYTES: usize = 64 << 10;
/// Values computed from a larger source are not cached.
const SOURCE_BYTES_MAX: usize = 72 << 10;

/// A value and its source. Holding the source prevents other bytes from reusing its addresses.
type DerivedEntry<V> = (V, Arc<[Chunk]>);

/// A cache of values, keyed by output format and source.
pub struct DerivedCache<F, V>(Cache<(F, Vec<ChunkAddress>), DerivedEntry<V>>);

impl<F: Hash + Eq + Clone, V: Clone> DerivedCache<F, V> {
    /// Creates a cache that holds at most this many bytes of sources, plus their values. It holds fewer in a process
    /// with little memory.
    pub fn new(bytes: usize) -> Self {
        Self(Cache::new(bytes.min(Part::Buffer.bytes()) / SOURCE_BYTES_MAX / 2))
    }

    /// Returns the cached value, or computes it. `compute` must depend only on `form` and `source`.
    pub fn get<E>(&self, form: F, source: &[Chunk], compute: impl FnOnce() -> Result<V, E>) -> Result<V, E> {
        let key = (form, source.iter().map(Chunk::address).collect());
        if let Some((value, _)) = self.0.get(&key) {
            return Ok(value);
        }
        let value = compute()?;
        // Bytes that only the caller references are never requested again.
        if source.iter().map(Chunk::len).sum::<usize>() <= SOURCE_BYTES_MAX && !source.iter().any(Chunk::is_unique) {
            self.0.put(key, (value.clone(), source.into()));
        }
        Ok(value)
    }
}

/// Splits a list into runs of about 30 objects. A segment's address or size determines where a run ends, so a changed
/// object moves no other boundary.
pub fn runs(chunks: &[Chunk]) -> impl Iterator<Item = &[Chunk]> {
    let mut bytes = 0;
    chunks.chunk_by(move |chunk, next| {
        bytes += chunk.len();
        let drawn = || BuildHasherDefault::<DefaultHasher>::new().hash_one(chunk.address().0).is_multiple_of(32);
        let ends = bytes + next.len() > RUN_BYTES || chunk.len() >= RUN_BYTES / 2 || drawn();
        if ends {
            bytes = 0;
        }
        !ends
    })
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;

    use super::{DerivedCache, SOURCE_BYTES_MAX};

    #[test]
    fn only_the_same_form_of_small_shared_bytes_is_kept() {
        let derived = DerivedCache::new(1 << 20);
        let get =
            |form: u8, source: Bytes, value: u32| derived.get(form, &[source.into()], || Ok::<_, ()>(value)).unwrap();
        // The allocator would hand the same address out again.
        for round in 0..100 {
            let (small, large) = (Bytes::from(vec![1; 9]), Bytes::from(vec![1; SOURCE_BYTES_MAX + 1]));
            assert_eq!([get(0, small.clone(), round), get(0, small.clone(), 500)], [round; 2]);
            assert_eq!([get(1, small.clone(), 501), get(0, small.slice(..8), 502)], [501, 502]);
            assert_eq!([get(0, large.clone(), 1), get(0, large.clone(), 2)], [1, 2]);
        }
    }
}
