//! A bounded cache for recomputable values. It has two generations, and drops the whole older one when the younger is
//! full.

use std::collections::HashMap;
use std::hash::Hash;
use std::sync::{Mutex, MutexGuard, PoisonError};

use crate::memory::Part;

/// The cache. Holds at most twice its size, and always every entry used since the last generation change.
pub struct Cache<K, V> {
    size: usize,
    /// The weight at which a generation is full.
    bytes_max: usize,
    generations: Mutex<Generations<K, V>>,
}

struct Generations<K, V> {
    /// The values, with their weights.
    young: HashMap<K, (V, usize)>,
    old: HashMap<K, (V, usize)>,
    /// The weight of `young`.
    bytes: usize,
}

impl<K: Hash + Eq + Clone, V: Clone> Cache<K, V> {
    /// An empty cache whose generations hold this many entries.
    pub fn new(size: usize) -> Self {
        let generations = Mutex::new(Generations { young: HashMap::new(), old: HashMap::new(), bytes: 0 });
        Self { size, bytes_max: Part::Generation.bytes(), generations }
    }

    /// Returns the value for a key, and moves it to the young generation.
    pub fn get(&self, key: &K) -> Option<V> {
        let mut generations = self.locked();
        if let Some((value, _)) = generations.young.get(key) {
            return Some(value.clone());
        }
        let (value, bytes) = generations.old.remove(key)?;
        self.keep(&mut generations, key.clone(), value.clone(), bytes);
        Some(value)
    }

    /// Inserts or replaces a value.
    pub fn put(&self, key: K, value: V) {
        self.put_weighted(key, value, 0);
    }

    /// Like [`Cache::put`], for a value whose size a tenant determines. A generation is also full when its values weigh
    /// [`Part::Generation`].
    pub fn put_weighted(&self, key: K, value: V, bytes: usize) {
        self.keep(&mut self.locked(), key, value, bytes);
    }

    /// Drops all entries.
    pub fn clear(&self) {
        *self.locked() = Generations { young: HashMap::new(), old: HashMap::new(), bytes: 0 };
    }

    fn keep(&self, generations: &mut Generations<K, V>, key: K, value: V, bytes: usize) {
        if generations.young.len() >= self.size || generations.bytes >= self.bytes_max {
            generations.bytes = 0;
            generations.old = std::mem::take(&mut generations.young);
        }
        let replaced = generations.young.insert(key, (value, bytes));
        generations.bytes = generations.bytes + bytes - replaced.map_or(0, |(_, bytes)| bytes);
    }

    /// Ignores poisoning: nothing panics under the lock, and the maps would stay consistent if something did.
    fn locked(&self) -> MutexGuard<'_, Generations<K, V>> {
        self.generations.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use super::Cache;

    #[test]
    fn what_is_used_stays_and_the_rest_goes() {
        let cache = Cache::new(2);
        for number in 0..100 {
            cache.put(number, number);
            cache.put(1000, 0);
            assert_eq!(cache.get(&1000), Some(0));
        }
        assert_eq!((cache.get(&99), cache.get(&3)), (Some(99), None));
    }

    #[test]
    fn heavy_values_fill_a_generation_sooner() {
        let cache = Cache { bytes_max: 100, ..Cache::new(1_000) };
        for number in 0..10 {
            cache.put_weighted(number, number, 50);
        }
        assert_eq!((cache.get(&5), cache.get(&9), cache.get(&6)), (None, Some(9), Some(6)));
    }
}
