//! Holds back a header block of several frames until it is whole, and rewrites it if its path is long.

use super::frames::{self, FrameHead, Frames, PAYLOAD_BYTES_MAX};
use super::hpack::with_path_as_header;

/// The frames of the longest head, and some more. Above it, the library gets the frames and refuses them.
const FRAMES_MAX: usize = 80;

/// The client's side of a connection of HTTP/2, after the preface.
#[derive(Default)]
pub(super) struct Http2 {
    frames: Frames,
    /// The bytes of the unfinished header block.
    pub(super) block_bytes: usize,
    /// The bytes of header blocks since the connection last waited.
    pub(super) turn_bytes: usize,
    /// The frames of `open`, or the beginning of a frame's head.
    held: Vec<u8>,
    open: Option<OpenBlock>,
}

struct OpenBlock {
    first: FrameHead,
    frames: usize,
    has_last_frame: bool,
}

impl Http2 {
    /// Returns the bytes that the library gets in place of these, or `None` if it gets them unchanged.
    pub(super) fn filter(&mut self, bytes: &[u8], name: &str) -> Option<Vec<u8>> {
        let (mut after, mut passes) = (self.frames, self.held.is_empty());
        after.scan(bytes, |frame| {
            passes &= !frame.begins_long_block();
            if frame.is_header_block() {
                self.turn_bytes += frame.length;
                self.block_bytes = if frame.ends_header_block() { 0 } else { self.block_bytes + frame.length };
            }
        });
        if passes && !after.is_in_head() {
            self.frames = after;
            return None;
        }
        let (mut rest, mut out) = (bytes, Vec::new());
        while let Some(part @ [_, ..]) = rest.split_off(..self.frames.rest_of_frame(rest)) {
            self.take(part, name, &mut out);
        }
        Some(out)
    }

    pub(super) fn held_bytes(&self) -> usize {
        self.held.capacity()
    }

    /// Takes a part of one frame's head or payload.
    fn take(&mut self, part: &[u8], name: &str, out: &mut Vec<u8>) {
        self.held.extend_from_slice(part);
        self.frames.scan(part, |frame| {
            let open = match self.open.take() {
                None if frame.begins_long_block() => Some((frame, 1)),
                Some(open) if frame.continues(&open.first) => Some((open.first, open.frames + 1)),
                _ => None,
            };
            self.open = open
                .filter(|(_, frames)| *frames <= FRAMES_MAX && frame.length <= PAYLOAD_BYTES_MAX)
                .map(|(first, frames)| OpenBlock { first, frames, has_last_frame: frame.ends_header_block() });
        });
        let is_whole = |open: &OpenBlock| open.has_last_frame && self.frames.is_between();
        if self.frames.is_in_head() || self.open.as_ref().is_some_and(|open| !is_whole(open)) {
            return;
        }
        let held = std::mem::take(&mut self.held);
        let rewritten = |open: OpenBlock| Some((open.first, with_path_as_header(&frames::block(&held)?, name)?));
        match self.open.take().and_then(rewritten) {
            Some((first, block)) => first.write_block(&block, out),
            None => out.extend(held),
        }
    }
}
