//! Deduplicates large objects by content-defined chunking.
//!
//! A thousand logical clusters with the same CRDs store them once. Chunk boundaries depend on the content, so a
//! different uid or timestamp near the start moves no later boundary. A chunk that is already in the pool is reused.
//! Readers assemble the bytes on demand, and watchers share one assembled copy while they send it.
//!
//! Deduplication is invisible: an object's chunks concatenate to its bytes, and no outcome of a transaction depends on
//! it. Snapshots keep only the skeletons, which are a function of an object's key and bytes.

mod footprint;

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::atomic::AtomicU32;
use std::sync::{Arc, Mutex, PoisonError, Weak};

use bytes::Bytes;

use crate::event_kind::EventKind;
use crate::key::Key;
use crate::line::{self, InFlight};
use crate::object::Relations;
use crate::skeleton;

/// Objects of at least this size are chunked. Most are smaller: they take one allocation and are read without a copy.
pub(crate) const CUT_BYTES_MIN: usize = 8 * 1024;
/// The minimum chunk size, except for an object's last chunk.
const CHUNK_BYTES_MIN: usize = 256;
/// The maximum chunk size.
const CHUNK_BYTES_MAX: usize = 8 * 1024;
/// A chunk ends where these bits of the hash of the last 64 bytes are zero: on average 1 KiB after the minimum size.
const CUT_MASK: u64 = ((1 << 10) - 1) << 54;
/// The pool sweeps dead entries only once it has at least this many.
const SWEEP_CHUNKS_MIN: usize = 4_096;
/// The number of recent skeletons to try before an object is split. A new workspace has eight.
const RECENT_SKELETONS_MAX: usize = 16;
/// The number of `Relations` that the pool caches. It shares only those with at most `SHARED_PARTS_MAX` labels and
/// owners.
const RELATIONS_MAX: usize = 256;
const SHARED_PARTS_MAX: usize = 32;

/// An object's bytes, contiguous or in shared chunks.
#[derive(Debug, Clone)]
pub(crate) enum Body {
    /// Contiguous bytes.
    Whole(Bytes),
    /// Bytes inside the watch line of their event. All readers and watchers share this one copy.
    Line(Bytes, EventKind),
    /// Chunks that other objects may share, and the cached watch line of their event.
    Cut(Box<[Arc<Chunk>]>, InFlight),
    /// A [`skeleton`] that other objects may share, and this object's values.
    Filled(Arc<Chunk>, Box<[u8]>),
}

/// A chunk of the bytes of one or more objects, and the number of references that stored objects have to it. Events and
/// readers also keep a chunk alive, but do not count there: see `footprint`.
#[derive(Debug)]
pub(crate) struct Chunk(Box<[u8]>, AtomicU32);

impl Chunk {
    pub(crate) fn bytes(&self) -> &[u8] {
        &self.0
    }
}

impl PartialEq for Body {
    fn eq(&self, other: &Self) -> bool {
        self.joined() == other.joined()
    }
}

impl Eq for Body {}

impl Body {
    /// Concatenates the parts inside the watch line for an event of this kind.
    pub(crate) fn in_line(kind: EventKind, parts: [&[u8]; 3]) -> Self {
        Self::Line(line::of(kind.as_str(), parts.into_iter()).into(), kind)
    }

    /// The line of the one event that these bytes belong to. Watchers share it, unless the bytes have a skeleton.
    pub(crate) fn line(&self, kind: EventKind) -> Bytes {
        match self {
            Self::Line(line, _) => line.clone(),
            Self::Cut(chunks, line) => line.get(|| line::of(kind.as_str(), chunks.iter().map(|chunk| &*chunk.0))),
            Self::Whole(_) | Self::Filled(..) => line::of(kind.as_str(), std::iter::once(&*self.joined())).into(),
        }
    }

    /// The bytes. Copies nothing when they are contiguous.
    pub(crate) fn joined(&self) -> Bytes {
        match self {
            Self::Whole(bytes) => bytes.clone(),
            Self::Line(line, kind) => line.slice(line::object(kind.as_str(), line.len())),
            Self::Filled(..) | Self::Cut(..) => self.start(usize::MAX).into_owned().into(),
        }
    }

    /// A prefix of at least `length` bytes, or all bytes if there are fewer. Borrowed when they are contiguous.
    pub(crate) fn start(&self, length: usize) -> Cow<'_, [u8]> {
        match self {
            Self::Whole(bytes) => Cow::Borrowed(bytes),
            Self::Line(line, kind) => Cow::Borrowed(&line[line::object(kind.as_str(), line.len())]),
            Self::Filled(shared, values) => skeleton::start(&shared.0, values, length).into(),
            Self::Cut(chunks, _) => {
                let mut bytes = Vec::with_capacity(length.min(self.len()));
                for chunk in chunks {
                    if bytes.len() >= length {
                        break;
                    }
                    bytes.extend_from_slice(&chunk.0);
                }
                bytes.into()
            }
        }
    }

    /// Whether the bytes contain a word without quotes. Quotes enclose each value of a skeleton, so such a word lies
    /// wholly in the skeleton or wholly in a value.
    pub(crate) fn contains(&self, word: &str) -> bool {
        let finder = memchr::memmem::Finder::new(word);
        match self {
            Self::Filled(shared, values) => finder.find(&shared.0).is_some() || finder.find(values).is_some(),
            Self::Whole(_) | Self::Line(..) | Self::Cut(..) => finder.find(&self.start(usize::MAX)).is_some(),
        }
    }

    /// The number of bytes.
    pub(crate) fn len(&self) -> usize {
        match self {
            Self::Whole(bytes) => bytes.len(),
            Self::Line(line, kind) => line::object(kind.as_str(), line.len()).len(),
            Self::Filled(shared, values) => skeleton::length(&shared.0, values),
            Self::Cut(chunks, _) => chunks.iter().map(|chunk| chunk.0.len()).sum(),
        }
    }
}

/// The chunks of a replica's objects. Cheap to clone: all clones share one pool.
#[derive(Debug, Clone, Default)]
pub(crate) struct Pool(Arc<Mutex<ChunkIndex>>);

#[derive(Debug, Default)]
struct ChunkIndex {
    /// Chunks by checksum and length. If different chunks collide, only the first is shared.
    chunks: BTreeMap<(u32, usize), Weak<Chunk>>,
    /// The newest first.
    recent_skeletons: VecDeque<Weak<Chunk>>,
    /// The number of entries at which dead ones are swept.
    sweep_at: usize,
    /// The labels and owners of recent objects.
    relations: BTreeSet<Arc<Relations>>,
}

impl Pool {
    /// The skeleton-based body of an object that every workspace has; `None` for other objects.
    fn filled(&self, key: &Key, bytes: &[u8]) -> Option<Body> {
        if !skeleton::is_repeated(key, bytes.len() >= CUT_BYTES_MIN) {
            return None;
        }
        let mut known = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let fill = |shared: Arc<Chunk>| skeleton::values(&shared.0, bytes).map(|values| Body::Filled(shared, values));
        if let Some(body) = known.recent_skeletons.iter().filter_map(Weak::upgrade).find_map(fill) {
            return Some(body);
        }
        let (shared, values) = skeleton::split(bytes)?;
        known.sweep();
        let shared = known.chunk(&shared);
        known.recent_skeletons.truncate(RECENT_SKELETONS_MAX - 1);
        known.recent_skeletons.push_front(Arc::downgrade(&shared));
        Some(Body::Filled(shared, values))
    }

    /// Interns a skeleton of a snapshot.
    pub(crate) fn skeleton(&self, bytes: &[u8]) -> Arc<Chunk> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).chunk(bytes)
    }

    /// Interns labels and owners. Consecutive objects often have the same few.
    pub(crate) fn relations(&self, relations: Relations) -> Arc<Relations> {
        if relations.labels.len() + relations.owners.len() > SHARED_PARTS_MAX {
            return Arc::new(relations);
        }
        let known = &mut self.0.lock().unwrap_or_else(PoisonError::into_inner).relations;
        known.get(&relations).cloned().unwrap_or_else(|| {
            if known.len() == RELATIONS_MAX {
                known.clear();
            }
            let relations = Arc::new(relations);
            known.insert(Arc::clone(&relations));
            relations
        })
    }

    /// The representation of the bytes that shares the most with other objects; `None` when nothing can be shared.
    pub(crate) fn shared(&self, key: &Key, bytes: &[u8]) -> Option<Body> {
        self.filled(key, bytes).or_else(|| self.cut(bytes))
    }

    /// Splits large bytes into chunks; `None` for small ones.
    pub(crate) fn cut(&self, bytes: &[u8]) -> Option<Body> {
        if bytes.len() < CUT_BYTES_MIN {
            return None;
        }
        let mut known = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let chunks = Cuts(bytes).map(|chunk| known.chunk(chunk)).collect();
        known.sweep();
        Some(Body::Cut(chunks, InFlight::default()))
    }

    /// The number of distinct live chunks.
    #[cfg(test)]
    fn held(&self) -> usize {
        let known = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        known.chunks.values().filter(|chunk| chunk.strong_count() > 0).count()
    }
}

impl ChunkIndex {
    fn chunk(&mut self, bytes: &[u8]) -> Arc<Chunk> {
        let known = self.chunks.entry((crc32fast::hash(bytes), bytes.len())).or_default();
        let new = || Arc::new(Chunk(Box::from(bytes), AtomicU32::new(0)));
        match known.upgrade() {
            Some(chunk) if *chunk.0 == *bytes => chunk,
            Some(_other) => new(),
            None => {
                let chunk = new();
                *known = Arc::downgrade(&chunk);
                chunk
            }
        }
    }

    /// Removes the entries of dead chunks when the map has doubled since the last sweep: a small amortized cost per new
    /// chunk.
    fn sweep(&mut self) {
        if self.chunks.len() >= self.sweep_at.max(SWEEP_CHUNKS_MIN) {
            self.chunks.retain(|_, chunk| chunk.strong_count() > 0);
            self.sweep_at = self.chunks.len() * 2;
        }
    }
}

/// Splits bytes at the boundaries that a rolling hash selects ("gear", as in Xia and others, "FastCDC", USENIX ATC
/// 2016).
struct Cuts<'a>(&'a [u8]);

impl<'a> Iterator for Cuts<'a> {
    type Item = &'a [u8];

    fn next(&mut self) -> Option<&'a [u8]> {
        if self.0.is_empty() {
            return None;
        }
        let mut hash = 0_u64;
        let within = self.0.iter().take(CHUNK_BYTES_MAX).enumerate();
        let cut = within.into_iter().find_map(|(position, byte)| {
            hash = (hash << 1).wrapping_add(GEAR[usize::from(*byte)]);
            (position + 1 >= CHUNK_BYTES_MIN && hash & CUT_MASK == 0).then_some(position + 1)
        });
        let (chunk, rest) = self.0.split_at(cut.unwrap_or(CHUNK_BYTES_MAX).min(self.0.len()));
        self.0 = rest;
        Some(chunk)
    }
}

/// A random number for each byte (splitmix64).
const GEAR: [u64; 256] = {
    let (mut table, mut state, mut position) = ([0; 256], 0x6861_6e73_6521_u64, 0);
    while position < 256 {
        state = state.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mut mixed = (state ^ (state >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        table[position] = mixed ^ (mixed >> 31);
        position += 1;
    }
    table
};

#[cfg(test)]
mod tests {
    use super::{Body, CHUNK_BYTES_MAX, CHUNK_BYTES_MIN, CUT_BYTES_MIN, Cuts, Pool, SWEEP_CHUNKS_MIN};
    use crate::key::Key;
    use crate::workspace::WORKSPACES;
    use bytes::Bytes;
    use hanse_base::id::ClusterId;
    use proptest::prelude::{any, proptest};
    use std::sync::Weak;

    /// Text that repeats itself as schemas do, but not exactly.
    fn text(seed: u64, bytes: usize) -> Vec<u8> {
        let mut text = Vec::new();
        let mut state = seed;
        while text.len() < bytes {
            state = state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
            text.extend(format!(r#""field{}":{{"type":"string"}},"#, state >> 40).bytes());
        }
        text.truncate(bytes);
        text
    }

    #[test]
    fn small_bytes_are_not_touched_and_large_ones_come_back_as_they_were() {
        let pool = Pool::default();
        assert!(pool.cut(&text(1, CUT_BYTES_MIN - 1)).is_none());
        let large = Bytes::from(text(1, 300_000));
        let body = pool.cut(&large).unwrap();
        assert!(matches!(&body, Body::Cut(chunks, _) if chunks.len() > 50));
        assert_eq!((body.joined(), body.len()), (large.clone(), large.len()));
        assert!(large.starts_with(&body.start(5_000)) && body.start(5_000).len() >= 5_000);
        assert_eq!(*body.start(1_000_000), *large);
    }

    #[test]
    fn a_word_is_found_in_a_skeleton_and_in_its_values() {
        let bytes = br#"{"uid":"value","key":1}"#;
        let (shared, values) = crate::skeleton::split(bytes).unwrap();
        for body in [Body::Filled(Pool::default().skeleton(&shared), values), Body::Whole(Bytes::from_static(bytes))] {
            assert_eq!(["key", "value", "other"].map(|word| body.contains(word)), [true, true, false]);
        }
    }

    #[test]
    fn equal_content_is_held_once_and_forgotten_with_its_last_holder() {
        let pool = Pool::default();
        let tail = text(7, 200_000);
        let copy = |number: u64| {
            let head = format!(r#"{{"metadata":{{"name":"x","uid":"{number:036}","resourceVersion":"{number}"}},"#);
            pool.cut(&[head.as_bytes(), &tail].concat()).unwrap()
        };
        let first = copy(0);
        let once = pool.held();
        let others: Vec<Body> = (1..100).map(copy).collect();
        assert!(pool.held() <= once + 200, "{} pieces for one, {} for a hundred", once, pool.held());
        drop((first, others));
        assert_eq!(pool.held(), 0);
        for number in 0..SWEEP_CHUNKS_MIN as u64 / 3 {
            drop(pool.cut(&text(number, CUT_BYTES_MIN)).unwrap());
        }
        assert!(pool.0.lock().unwrap().chunks.len() <= SWEEP_CHUNKS_MIN + 64);
    }

    #[test]
    fn the_versions_of_a_large_workspace_and_its_deletion_share_their_chunks() {
        let (pool, annotations) = (Pool::default(), text(7, 100_000));
        let key = Key::new(WORKSPACES, &ClusterId::new("root").unwrap(), "", "large").unwrap();
        let version = |phase: &str| [&annotations, phase.as_bytes()].concat();
        let bodies = [pool.shared(&key, &version("Ready")), pool.shared(&key, &version("Deleting"))];
        let farewell = pool.cut(&version("Deleting"));
        let known = pool.0.lock().unwrap();
        let held: usize = known.chunks.values().filter_map(Weak::upgrade).map(|chunk| chunk.0.len()).sum();
        assert!((100_000..110_000).contains(&held), "{held}");
        drop((bodies, farewell));
    }

    #[test]
    fn pieces_with_one_checksum_are_not_taken_for_each_other() {
        // Bytes that end with their own CRC-32 all have the same one.
        let [one, other] =
            [b"one".as_slice(), b"two"].map(|text| [text, &crc32fast::hash(text).to_le_bytes()].concat());
        assert_eq!(crc32fast::hash(&one), crc32fast::hash(&other));
        let mut known = super::ChunkIndex::default();
        let chunks = [known.chunk(&one), known.chunk(&other)];
        assert_eq!([&*chunks[0].0, &*chunks[1].0], [&one[..], &other[..]]);
    }

    proptest! {
        #![proptest_config(proptest::prelude::ProptestConfig { cases: 32, ..Default::default() })]

        #[test]
        fn the_pieces_of_any_bytes_are_the_bytes(seed in any::<u64>(), length in 0..40_000_usize, zeros in any::<bool>()) {
            let bytes = if zeros { vec![0; length] } else { text(seed, length) };
            let chunks: Vec<&[u8]> = Cuts(&bytes).collect();
            assert_eq!(chunks.concat(), bytes);
            let (last, others) = chunks.split_last().map_or((&[][..], &[][..]), |(last, others)| (*last, others));
            assert!(last.len() <= CHUNK_BYTES_MAX);
            assert!(others.iter().all(|chunk| (CHUNK_BYTES_MIN..=CHUNK_BYTES_MAX).contains(&chunk.len())));
        }
    }
}
