//! Compresses changes in memory. Every daemon holds the change of every workspace, and most of its bytes are the same
//! as in the change before. Stored and sent bytes are never compressed, so replicas need not agree on the result.

use std::fmt;
use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;
use lz4_flex::block::{compress_into_with_dict, decompress_into_with_dict, get_maximum_output_size};

/// Bytes that may be held compressed. Clones and slices share one buffer.
#[derive(Clone, Default)]
pub struct Packed {
    /// Without a dictionary, the bytes. With one, an LZ4 block for every [`BLOCK_BYTES`] of them, each behind its
    /// length (two bytes, little endian).
    buffer: Arc<[u8]>,
    dictionary: Option<Dictionary>,
    /// The part of the uncompressed buffer that this is.
    range: Range<u32>,
}

/// Bytes that resemble those to be compressed. The pointer is thin, because every row has one.
pub(crate) type Dictionary = Arc<Vec<u8>>;

impl Packed {
    /// Compresses the bytes.
    pub(crate) fn compress(bytes: &[u8], dictionary: &Dictionary) -> Self {
        let mut buffer = Vec::with_capacity(bytes.len());
        let mut block = [0; get_maximum_output_size(BLOCK_BYTES)];
        for part in bytes.chunks(BLOCK_BYTES) {
            let length = compress_into_with_dict(part, &mut block, dictionary).expect("the block has the largest size");
            buffer.extend(u16::try_from(length).expect("blocks are small").to_le_bytes());
            buffer.extend_from_slice(&block[..length]);
        }
        Self { buffer: buffer.into(), dictionary: Some(dictionary.clone()), range: 0..offset(bytes.len()) }
    }

    /// The bytes. Decompresses only the blocks that hold them.
    ///
    /// # Panics
    /// Never: only this module writes blocks.
    #[must_use]
    pub fn unpack(&self) -> Bytes {
        let (start, end) = (self.range.start as usize, self.range.end as usize);
        let Some(dictionary) = &self.dictionary else {
            return Bytes::from_owner(self.buffer.clone()).slice(start..end);
        };
        let mut bytes = Vec::with_capacity(self.len());
        let mut part = [0; BLOCK_BYTES];
        for (at, block) in (0..end).step_by(BLOCK_BYTES).zip(self.blocks()).skip(start / BLOCK_BYTES) {
            let length = decompress_into_with_dict(block, &mut part, dictionary).expect("the block is this module's");
            bytes.extend_from_slice(&part[start.saturating_sub(at)..length.min(end - at)]);
        }
        bytes.into()
    }

    /// The number of bytes.
    #[must_use]
    pub fn len(&self) -> usize {
        self.range.len()
    }

    /// Whether there are no bytes.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.range.is_empty()
    }

    /// The memory that this keeps alive, together with its clones and slices.
    #[must_use]
    pub fn buffer(&self) -> &[u8] {
        &self.buffer
    }

    /// A part of the bytes.
    pub(crate) fn slice(&self, range: Range<usize>) -> Self {
        assert!(range.start <= range.end && range.end <= self.len(), "{range:?} is a part of {} bytes", self.len());
        Self { range: self.range.start + offset(range.start)..self.range.start + offset(range.end), ..self.clone() }
    }

    fn blocks(&self) -> impl Iterator<Item = &[u8]> {
        let mut rest = &*self.buffer;
        std::iter::from_fn(move || {
            let (length, after) = rest.split_first_chunk()?;
            let block;
            (block, rest) = after.split_at(u16::from_le_bytes(*length).into());
            Some(block)
        })
    }
}

impl<T: AsRef<[u8]>> From<T> for Packed {
    /// Copies the bytes, and does not compress them.
    fn from(bytes: T) -> Self {
        let bytes = bytes.as_ref();
        Self { buffer: bytes.into(), dictionary: None, range: 0..offset(bytes.len()) }
    }
}

impl PartialEq for Packed {
    fn eq(&self, other: &Self) -> bool {
        let is_same = Arc::ptr_eq(&self.buffer, &other.buffer) && self.range == other.range;
        is_same || self.len() == other.len() && self.unpack() == other.unpack()
    }
}

impl Eq for Packed {}

impl fmt::Debug for Packed {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.unpack().fmt(f)
    }
}

fn offset(bytes: usize) -> u32 {
    u32::try_from(bytes).expect("commands and changes are far smaller than 4 GiB")
}

/// A block holds a whole change of one ordinary row. Reading a row of a larger change decompresses one or two.
const BLOCK_BYTES: usize = 2_048;

#[cfg(test)]
mod tests {
    use proptest::prelude::{any, proptest};
    use proptest::sample::Index;

    use super::{BLOCK_BYTES, Packed};

    proptest! {
        #[test]
        fn every_part_of_any_bytes_comes_back(
            word in proptest::collection::vec(any::<u8>(), 1..3 * BLOCK_BYTES),
            length in 0..=4 * BLOCK_BYTES,
            cuts: [Index; 3],
        ) {
            let bytes: Vec<u8> = word.iter().copied().cycle().take(length).collect();
            let dictionary = word[..cuts[0].index(word.len())].to_vec().into();
            let mut ends = [cuts[1].index(length + 1), cuts[2].index(length + 1)];
            ends.sort_unstable();
            for packed in [Packed::compress(&bytes, &dictionary), Packed::from(&bytes)] {
                assert_eq!(packed.unpack(), bytes);
                let part = packed.slice(ends[0]..length).slice(0..ends[1] - ends[0]);
                assert_eq!(part.unpack(), bytes[ends[0]..ends[1]]);
                assert_eq!(part, Packed::from(&bytes[ends[0]..ends[1]]));
            }
        }
    }

    #[test]
    fn parts_at_the_edges_of_blocks_come_back_and_differ() {
        let bytes: Vec<u8> = (0..=250).cycle().take(2 * BLOCK_BYTES).collect();
        let packed = Packed::compress(&bytes, &Vec::new().into());
        let edges = [0, 1, BLOCK_BYTES - 1, BLOCK_BYTES, BLOCK_BYTES + 1, 2 * BLOCK_BYTES];
        for start in edges {
            for end in edges.into_iter().filter(|end| *end >= start) {
                assert_eq!(packed.slice(start..end).unpack(), bytes[start..end]);
            }
        }
        assert_ne!(packed.slice(0..1), packed.slice(1..2));
    }
}
