//! The backup file format. The daemon writes and reads it; the admin CLI verifies and shows it.
//!
//! Promise: the bytes that [`reader::Reader`] returns are exactly those written, once [`reader::Reader::finish`] has
//! succeeded. A truncated, corrupt or extended file is never accepted. No file, however hostile, makes a reader
//! allocate more than one header and one chunk.
//!
//! The crate must not know what a body holds, nor anything about disks, groups or Kubernetes.
//!
//! ```text
//! "hanse backup" 1
//! length (4)  header                    JSON: the backup's subject, and when it was taken
//! length (4)  chunk of the body         repeated; never of length 0
//! ...
//! 0 (4)  bytes of the body (8)  SHA-256 of all bytes before it (32)
//! ```
//! Numbers are little endian.
//!
//! Reading order: [`head`], [`writer`], [`reader`].

pub mod head;

pub mod reader;
pub mod writer;

/// The first bytes of every backup file.
const MAGIC: &[u8; 12] = b"hanse backup";
/// The only version of the file format.
const VERSION: u8 = 1;
/// Size limit of the header.
pub const HEAD_BYTES_MAX: usize = 64 * 1024;
/// Size limit of one chunk of the body.
pub const PIECE_BYTES_MAX: usize = 1 << 20;
/// The writer emits a chunk when it reaches this size.
const PIECE_BYTES: usize = 256 * 1024;
