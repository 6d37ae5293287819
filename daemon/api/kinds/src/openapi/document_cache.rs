//! An LRU cache of rebuildable documents, limited by total bytes.

use std::collections::HashMap;
use std::hash::Hash;
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};

use crate::document::Document;

/// The cache. A caller that requests a document while it is being built waits for it.
#[derive(Debug)]
pub(super) struct DocumentCache<K> {
    bytes_max: usize,
    places: Mutex<Entries<K>>,
}

#[derive(Debug)]
struct Entries<K> {
    by_key: HashMap<K, Entry>,
    /// A request counter that orders uses. The document with the lowest count is evicted first.
    count: u64,
    bytes: usize,
}

#[derive(Debug)]
struct Entry {
    document: Arc<OnceLock<Document>>,
    used: u64,
    bytes: usize,
}

impl<K: Hash + Eq + Clone> DocumentCache<K> {
    /// Creates an empty cache with this capacity in bytes.
    pub(super) fn new(bytes_max: usize) -> Self {
        Self { bytes_max, places: Mutex::new(Entries { by_key: HashMap::new(), count: 0, bytes: 0 }) }
    }

    /// Whether the document is kept or being built.
    pub(super) fn has(&self, key: &K) -> bool {
        self.locked().by_key.contains_key(key)
    }

    /// Returns the document for this key, and builds it on a miss.
    pub(super) fn get(&self, key: K, make: impl FnOnce() -> Document) -> Document {
        let slot = {
            let mut places = self.locked();
            places.count += 1;
            let used = places.count;
            let place = places.by_key.entry(key.clone()).or_insert_with(|| Entry {
                document: Arc::new(OnceLock::new()),
                used,
                bytes: 0,
            });
            place.used = used;
            Arc::clone(&place.document)
        };
        let mut made = false;
        let document = slot
            .get_or_init(|| {
                made = true;
                make()
            })
            .clone();
        if made {
            self.weigh(&key, &slot, document.bytes().len());
        }
        document
    }

    /// Records the size of a new document, and evicts documents until the cache is within its capacity.
    fn weigh(&self, key: &K, slot: &Arc<OnceLock<Document>>, bytes: usize) {
        let mut places = self.locked();
        let Some(place) = places.by_key.get_mut(key).filter(|place| Arc::ptr_eq(&place.document, slot)) else {
            return;
        };
        place.bytes = bytes;
        places.bytes += bytes;
        while places.bytes > self.bytes_max {
            // Documents that are still being built have size 0, and must stay so that other callers find them.
            let weighed = places.by_key.iter().filter(|(_, place)| place.bytes > 0);
            let Some(oldest) = weighed.min_by_key(|(_, place)| place.used).map(|(key, _)| key.clone()) else { return };
            if let Some(place) = places.by_key.remove(&oldest) {
                places.bytes -= place.bytes;
            }
        }
    }

    /// Ignores poisoning: nothing panics under the lock, and the map would stay consistent if something did.
    fn locked(&self) -> MutexGuard<'_, Entries<K>> {
        self.places.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use bytes::Bytes;

    use super::DocumentCache;
    use crate::document::Document;

    #[test]
    fn what_was_used_last_stays() {
        let document_cache = DocumentCache::new(100);
        let made = Cell::new(0);
        let get = |key: u8, size: usize| {
            document_cache.get(key, || {
                made.set(made.get() + 1);
                Document::new("application/json", Bytes::from(vec![key; size]))
            })
        };
        for key in 0..10 {
            assert_eq!(get(key, 40).bytes().len(), 40);
            get(0, 40);
        }
        assert_eq!(made.get(), 10, "the first one is made once");
        get(1, 40);
        assert_eq!(made.get(), 11, "others had to go");
        get(99, 1000);
        get(99, 1000);
        assert_eq!(made.get(), 13, "what is too large is not kept");
    }
}
