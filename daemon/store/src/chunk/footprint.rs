//! The memory that an object's bytes add to the state, given what other objects hold already.
//!
//! Equal text is stored once. So a write that keeps an object's size can add all of it, and a deletion can free nothing.
//! Each chunk counts its references from stored objects, and costs memory while that count is above zero. Only the
//! machine changes the counts, for applied transactions. No outcome depends on them.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::Ordering;
use std::sync::{Arc, PoisonError, Weak};

use super::{Body, CUT_BYTES_MIN, Chunk, Cuts, Pool};
use crate::key::Key;
use crate::skeleton;

/// The memory of a chunk besides its text: its allocation, and its entry in the pool.
const CHUNK_OVERHEAD_BYTES: u64 = 104;
const REFERENCE_BYTES: u64 = 8;

impl Chunk {
    fn memory(&self) -> u64 {
        self.0.len() as u64 + CHUNK_OVERHEAD_BYTES
    }

    fn holders(&self) -> u32 {
        self.1.load(Ordering::Relaxed)
    }
}

impl Body {
    /// Counts the body as stored. Returns the memory that this adds.
    pub(crate) fn hold(&self) -> u64 {
        let first = self.chunks().iter().filter(|chunk| chunk.1.fetch_add(1, Ordering::Relaxed) == 0);
        self.private_memory() + first.map(|chunk| chunk.memory()).sum::<u64>()
    }

    /// Reverts [`Body::hold`]. Returns the memory that this frees.
    pub(crate) fn release(&self) -> u64 {
        let last = self.chunks().iter().filter(|chunk| chunk.1.fetch_sub(1, Ordering::Relaxed) == 1);
        self.private_memory() + last.map(|chunk| chunk.memory()).sum::<u64>()
    }

    fn chunks(&self) -> &[Arc<Chunk>] {
        match self {
            Self::Whole(_) | Self::Line(..) => &[],
            Self::Cut(chunks, _) => chunks,
            Self::Filled(skeleton, _) => std::slice::from_ref(skeleton),
        }
    }

    fn private_memory(&self) -> u64 {
        match self {
            Self::Whole(_) | Self::Line(..) => self.len() as u64,
            Self::Cut(chunks, _) => chunks.len() as u64 * REFERENCE_BYTES,
            Self::Filled(_, values) => values.len() as u64,
        }
    }

    /// The text that no other stored object holds, without the chunks in `kept`.
    fn unshared_text(&self, kept: &BTreeSet<*const Chunk>) -> u64 {
        let mut references: BTreeMap<*const Chunk, (&Chunk, u32)> = BTreeMap::new();
        for chunk in self.chunks().iter().filter(|chunk| !kept.contains(&Arc::as_ptr(chunk))) {
            references.entry(Arc::as_ptr(chunk)).or_insert((chunk, 0)).1 += 1;
        }
        let unshared = references.values().filter(|(chunk, count)| chunk.holders() <= *count);

        let private = if matches!(self, Self::Cut(..)) { 0 } else { self.private_memory() };
        private + unshared.map(|(chunk, _)| chunk.0.len() as u64).sum::<u64>()
    }
}

impl Pool {
    /// Predicts the text that the state gains if `bytes` replace the stored body; negative if it loses some. Changes
    /// nothing. It leaves out the overhead of chunks, whose number varies between texts of one length.
    pub(crate) fn added_text(&self, key: &Key, stored: Option<&Body>, bytes: &[u8]) -> i64 {
        let mut kept = BTreeSet::new();
        let is_large = bytes.len() >= CUT_BYTES_MIN;
        let added = if let Some(Body::Filled(shared, _)) = stored
            && let Some(values) = skeleton::values(&shared.0, bytes)
        {
            kept.insert(Arc::as_ptr(shared));
            values.len()
        } else if is_large && !skeleton::is_repeated(key, is_large) {
            self.new_chunk_bytes(bytes, &mut kept)
        } else {
            bytes.len()
        };

        let freed = stored.map_or(0, |stored| stored.unshared_text(&kept));
        (added as u64).cast_signed() - freed.cast_signed()
    }

    /// The bytes of the chunks that no stored object has. Collects the others in `kept`.
    fn new_chunk_bytes(&self, bytes: &[u8], kept: &mut BTreeSet<*const Chunk>) -> usize {
        let mut new: BTreeSet<&[u8]> = BTreeSet::new();
        for text in Cuts(bytes) {
            // The applier needs the same lock, so it is held for one lookup only.
            let name = (crc32fast::hash(text), text.len());
            let known = self.0.lock().unwrap_or_else(PoisonError::into_inner).chunks.get(&name).and_then(Weak::upgrade);
            match known.filter(|chunk| chunk.holders() > 0 && *chunk.0 == *text) {
                Some(chunk) => drop(kept.insert(Arc::as_ptr(&chunk))),
                None => drop(new.insert(text)),
            }
        }
        new.iter().map(|text| text.len()).sum()
    }
}
