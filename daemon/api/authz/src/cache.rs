//! A cache by logical cluster that is bounded in entries and in bytes. It has two generations, and drops the whole
//! older one when the younger is full.

use std::collections::HashMap;
use std::sync::{Mutex, MutexGuard, PoisonError};

use hanse_base::id::ClusterId;

/// The most entries in one generation.
const ENTRIES_MAX: usize = 8_192;

/// An entry counts with at most a quarter of the capacity. So a few large policies stay cached beside the small ones,
/// although they exceed it: building one for each request would cost more memory, and the CPU of all tenants.
pub(crate) struct SizedCache<V> {
    bytes_max: usize,
    generations: Mutex<Generations<V>>,
}

struct Generations<V> {
    young: HashMap<ClusterId, (V, usize)>,
    young_bytes: usize,
    old: HashMap<ClusterId, (V, usize)>,
}

impl<V: Clone> SizedCache<V> {
    pub(crate) fn new(bytes_max: usize) -> Self {
        let generations = Generations { young: HashMap::new(), young_bytes: 0, old: HashMap::new() };
        Self { bytes_max, generations: Mutex::new(generations) }
    }

    /// Returns the value, and moves it to the young generation.
    pub(crate) fn get(&self, cluster: &ClusterId) -> Option<V> {
        let mut generations = self.locked();
        if let Some((value, _)) = generations.young.get(cluster) {
            return Some(value.clone());
        }
        let (value, bytes) = generations.old.remove(cluster)?;
        self.keep(generations, cluster, value.clone(), bytes);
        Some(value)
    }

    /// Inserts or replaces a value of this size.
    pub(crate) fn put(&self, cluster: &ClusterId, value: V, bytes: usize) {
        self.keep(self.locked(), cluster, value, bytes.min(self.bytes_max / 4));
    }

    fn keep(&self, mut generations: MutexGuard<'_, Generations<V>>, cluster: &ClusterId, value: V, bytes: usize) {
        let Generations { young, young_bytes, old } = &mut *generations;
        let replaced = (young.remove(cluster), old.remove(cluster));
        *young_bytes -= replaced.0.as_ref().map_or(0, |(_, bytes)| *bytes);
        let mut evicted = HashMap::new();
        if young.len() >= ENTRIES_MAX || *young_bytes + bytes > self.bytes_max / 2 {
            evicted = std::mem::replace(old, std::mem::take(young));
            *young_bytes = 0;
        }
        young.insert(cluster.clone(), (value, bytes));
        *young_bytes += bytes;
        // Freeing large policies takes long, so it happens without the lock.
        drop(generations);
        drop((replaced, evicted));
    }

    /// Ignores poisoning: nothing panics under the lock.
    fn locked(&self) -> MutexGuard<'_, Generations<V>> {
        self.generations.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use hanse_base::id::ClusterId;

    use super::SizedCache;

    fn id(number: usize) -> ClusterId {
        ClusterId::new(&format!("c{number}")).unwrap()
    }

    #[test]
    fn the_cache_holds_no_more_than_its_bytes() {
        let cache = SizedCache::new(1_000);
        for number in 0..100 {
            cache.put(&id(number), number, 100);
            let generations = cache.locked();
            assert!(generations.young.len() + generations.old.len() <= 10);
        }
        assert_eq!((cache.get(&id(99)), cache.get(&id(95)), cache.get(&id(3))), (Some(99), Some(95), None));
    }

    #[test]
    fn a_large_entry_that_keeps_changing_evicts_neither_itself_nor_the_small_ones() {
        let cache = SizedCache::new(1_000);
        (1..=10).for_each(|number| cache.put(&id(number), number, 10));
        for version in 0..100 {
            cache.put(&id(0), version, 5_000);
            assert_eq!(cache.get(&id(0)), Some(version));
        }
        assert!((1..=10).all(|number| cache.get(&id(number)) == Some(number)));
    }
}
