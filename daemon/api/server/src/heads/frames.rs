//! Finds the frames in one direction of a connection of HTTP/2 (RFC 9113 §4.1), without copying their payloads.

use bytes::Bytes;

const HEAD_BYTES: usize = 9;
/// The length of a frame `RST_STREAM`.
pub(super) const RESET_BYTES: usize = HEAD_BYTES + 4;
const HEADERS: u8 = 1;
const RST_STREAM: u8 = 3;
const CONTINUATION: u8 = 9;
const END_STREAM: u8 = 1;
const END_HEADERS: u8 = 4;
const PROTOCOL_ERROR: u8 = 1;

/// The position in a sequence of frames.
#[derive(Default)]
pub(super) struct Frames {
    head: [u8; HEAD_BYTES],
    head_bytes: usize,
    /// The rest of the current payload.
    payload_bytes: usize,
}

pub(super) struct FrameHead {
    /// Of the payload.
    pub(super) length: usize,
    kind: u8,
    flags: u8,
    pub(super) stream: u32,
}

impl Frames {
    /// Passes over bytes, and reports each frame whose head they complete.
    pub(super) fn scan(&mut self, mut bytes: &[u8], mut found: impl FnMut(FrameHead)) {
        while !bytes.is_empty() {
            let skipped = self.payload_bytes.min(bytes.len());
            self.payload_bytes -= skipped;
            let (part, rest) = bytes[skipped..].split_at((bytes.len() - skipped).min(HEAD_BYTES - self.head_bytes));
            self.head[self.head_bytes..][..part.len()].copy_from_slice(part);
            self.head_bytes = (self.head_bytes + part.len()) % HEAD_BYTES;
            if self.head_bytes == 0 && !part.is_empty() {
                let head = FrameHead::of(self.head);
                self.payload_bytes = head.length;
                found(head);
            }
            bytes = rest;
        }
    }

    /// Whether the next byte begins a frame.
    pub(super) fn is_between(&self) -> bool {
        self.head_bytes == 0 && self.payload_bytes == 0
    }

    /// The number of the next bytes that complete the current head or payload.
    pub(super) fn rest_of_frame(&self, bytes: &[u8]) -> usize {
        bytes.len().min(if self.payload_bytes > 0 { self.payload_bytes } else { HEAD_BYTES - self.head_bytes })
    }
}

impl FrameHead {
    fn of([high, middle, low, kind, flags, stream @ ..]: [u8; HEAD_BYTES]) -> Self {
        let length = u32::from_be_bytes([0, high, middle, low]) as usize;
        Self { length, kind, flags, stream: u32::from_be_bytes(stream) & (u32::MAX >> 1) }
    }

    pub(super) fn is_header_block(&self) -> bool {
        self.kind == HEADERS || self.kind == CONTINUATION
    }

    pub(super) fn ends_header_block(&self) -> bool {
        self.flags & END_HEADERS != 0
    }
}

/// The stream that the first frame of `bytes` resets with `PROTOCOL_ERROR`.
pub(super) fn protocol_error(bytes: &[u8]) -> Option<u32> {
    let (head, payload) = bytes.split_first_chunk::<HEAD_BYTES>()?;
    let head = FrameHead::of(*head);
    (head.kind == RST_STREAM && payload.starts_with(&[0, 0, 0, PROTOCOL_ERROR])).then_some(head.stream)
}

/// A whole response with the status 414. Its header is a literal that leaves HPACK's table as it is (RFC 7541 §6.2.2),
/// and without a body it takes nothing of a window.
pub(super) fn url_too_long(stream: u32) -> Bytes {
    let parts: [&[u8]; 3] = [&[0, 0, 5, HEADERS, END_STREAM | END_HEADERS], &stream.to_be_bytes(), b"\x08\x03414"];
    parts.concat().into()
}
