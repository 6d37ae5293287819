//! Finds the frames in one direction of a connection of HTTP/2 (RFC 9113 §4.1), without copying their payloads.

pub(super) const HEAD_BYTES: usize = 9;
/// The longest payload of a frame: the protocol's default, which the listener keeps.
pub(super) const PAYLOAD_BYTES_MAX: usize = 16 << 10;
const HEADERS: u8 = 1;
const CONTINUATION: u8 = 9;
const END_STREAM: u8 = 1;
const END_HEADERS: u8 = 4;
const PADDED: u8 = 8;
const PRIORITY: u8 = 32;
const PRIORITY_BYTES: usize = 5;

/// The position in a sequence of frames.
#[derive(Default, Clone, Copy)]
pub(super) struct Frames {
    head: [u8; HEAD_BYTES],
    head_bytes: usize,
    /// The rest of the current payload.
    payload_bytes: usize,
}

#[derive(Clone, Copy)]
pub(super) struct FrameHead {
    /// Of the payload.
    pub(super) length: usize,
    kind: u8,
    flags: u8,
    stream: [u8; 4],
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

    pub(super) fn is_in_head(&self) -> bool {
        self.head_bytes > 0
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
        Self { length: u32::from_be_bytes([0, high, middle, low]) as usize, kind, flags, stream }
    }

    pub(super) fn is_header_block(&self) -> bool {
        self.kind == HEADERS || self.kind == CONTINUATION
    }

    /// Whether the frame begins a header block of several frames.
    pub(super) fn begins_long_block(&self) -> bool {
        self.kind == HEADERS && !self.ends_header_block()
    }

    pub(super) fn continues(&self, first: &Self) -> bool {
        self.kind == CONTINUATION && self.stream == first.stream
    }

    pub(super) fn ends_header_block(&self) -> bool {
        self.flags & END_HEADERS != 0
    }

    /// Appends the frames of a block, for the stream that this frame has begun. They have no padding and no priority.
    pub(super) fn write_block(&self, block: &[u8], out: &mut Vec<u8>) {
        let mut payloads = block.chunks(PAYLOAD_BYTES_MAX).peekable();
        let (mut kind, mut flags) = (HEADERS, self.flags & END_STREAM);
        while let Some(payload) = payloads.next() {
            let [.., high, middle, low] = payload.len().to_be_bytes();
            out.extend([high, middle, low, kind, if payloads.peek().is_none() { flags | END_HEADERS } else { flags }]);
            out.extend(self.stream);
            out.extend_from_slice(payload);
            (kind, flags) = (CONTINUATION, 0);
        }
    }
}

/// The header block in a sequence of whole frames. `None` if their padding is malformed.
pub(super) fn block(mut frames: &[u8]) -> Option<Vec<u8>> {
    let mut block = Vec::with_capacity(frames.len());
    while let Some((head, rest)) = frames.split_first_chunk() {
        let head = FrameHead::of(*head);
        let mut payload;
        (payload, frames) = rest.split_at_checked(head.length)?;
        if head.kind == HEADERS && head.flags & PADDED != 0 {
            let (padding, rest) = payload.split_first()?;
            payload = &rest[..rest.len().checked_sub(usize::from(*padding))?];
        }
        if head.kind == HEADERS && head.flags & PRIORITY != 0 {
            payload = payload.get(PRIORITY_BYTES..)?;
        }
        block.extend_from_slice(payload);
    }
    Some(block)
}
