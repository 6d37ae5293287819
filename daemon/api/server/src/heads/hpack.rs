//! Moves a long `:path` of a header block into a header (RFC 7541). It decodes no string, and needs no table: a value
//! of that length is always a literal, and never stays in the table.

use super::LONG_TARGET_BYTES;

/// The entries of the static table with the name `:path`.
const PATH_INDEXES: [usize; 2] = [4, 5];
/// The name `:path` as a literal: plain, and in Huffman's code.
const PATH_NAMES: [&[u8]; 2] = [b"\x05:path", b"\x84\xb9\x58\xd3\x3f"];
/// The size of the table: the protocol's default, which the listener keeps.
const TABLE_BYTES: usize = 4_096;

/// The block with `/<name>` as its path, and the path's bytes as the header `name`. `None` if it has no long path.
pub(super) fn with_path_as_header(block: &[u8], name: &str) -> Option<Vec<u8>> {
    let mut rest = block;
    loop {
        let first = *rest.first()?;
        let prefix_bits = match first.leading_zeros() {
            // An indexed field, or a change of the table's size.
            zeros @ (0 | 2) => {
                integer(&mut rest, 7 - zeros)?;
                continue;
            }
            1 => 6,
            _ => 4,
        };
        let is_path = match integer(&mut rest, prefix_bits)? {
            0 => PATH_NAMES.contains(&string(&mut rest)?),
            index => PATH_INDEXES.contains(&index),
        };
        let before = &block[..block.len() - rest.len()];
        let value = string(&mut rest)?;
        if is_path && value.len() >= LONG_TARGET_BYTES {
            // A field that is too large for the table empties it (§4.4), and the client counts on that.
            let filler = if prefix_bits == 6 { "?".repeat(TABLE_BYTES) } else { String::new() };
            return Some([before, &literal(&format!("/{name}{filler}")), rest, &[0], &literal(name), value].concat());
        }
    }
}

/// Takes an integer (§5.1).
fn integer(bytes: &mut &[u8], prefix_bits: u32) -> Option<usize> {
    let mask = (1 << prefix_bits) - 1;
    let mut value = usize::from(*bytes.split_off_first()?) & mask;
    if value < mask {
        return Some(value);
    }
    for shift in [0, 7, 14, 21] {
        let byte = *bytes.split_off_first()?;
        value += usize::from(byte & 127) << shift;
        if byte < 128 {
            return Some(value);
        }
    }
    None
}

/// Takes a string, with its length (§5.2).
fn string<'a>(bytes: &mut &'a [u8]) -> Option<&'a [u8]> {
    let mut rest = *bytes;
    let length = integer(&mut rest, 7)?;
    bytes.split_off(..bytes.len() - rest.len() + length)
}

/// Writes a string without Huffman's code.
pub(super) fn literal(text: &str) -> Vec<u8> {
    let low = |number: usize| number.to_le_bytes()[0];
    let mut bytes = vec![low(text.len().min(127))];
    if let Some(mut rest) = text.len().checked_sub(127) {
        while rest >= 128 {
            bytes.push(low(rest) | 128);
            rest >>= 7;
        }
        bytes.push(low(rest));
    }
    bytes.extend_from_slice(text.as_bytes());
    bytes
}
