//! Writes fields of messages.

/// An append-only buffer for a message.
#[derive(Debug, Default)]
pub(super) struct Writer {
    bytes: Vec<u8>,
}

impl Writer {
    /// Creates a writer with this capacity.
    pub(super) fn with_capacity(bytes: usize) -> Self {
        Self { bytes: Vec::with_capacity(bytes) }
    }

    /// Returns the written bytes.
    pub(super) fn into_bytes(self) -> Vec<u8> {
        self.bytes
    }

    /// Appends raw bytes.
    pub(super) fn raw(&mut self, bytes: &[u8]) {
        self.bytes.extend_from_slice(bytes);
    }

    /// Writes a varint field. Negative numbers use two's complement.
    pub(super) fn number(&mut self, field: u32, number: i64) {
        self.tag(field, NUMBER);
        self.varint(number.cast_unsigned());
    }

    /// Writes a fixed 64-bit field.
    pub(super) fn fixed(&mut self, field: u32, bits: u64) {
        self.tag(field, FIXED_64);
        self.raw(&bits.to_le_bytes());
    }

    /// Writes a length-delimited field.
    pub(super) fn piece(&mut self, field: u32, bytes: &[u8]) {
        self.tag(field, BYTES);
        self.length(bytes.len());
        self.raw(bytes);
    }

    /// Starts a field whose length is not known yet; [`Self::close`] ends it.
    pub(super) fn open(&mut self, field: u32) -> Open {
        self.tag(field, BYTES);
        Open { start: self.bytes.len() }
    }

    /// Inserts the length before the field's content. That shifts the content, but most messages are small.
    pub(super) fn close(&mut self, open: Open) {
        self.close_before(open, 0);
    }

    /// Like [`Self::close`], for a field with `rest` bytes still to come.
    pub(super) fn close_before(&mut self, open: Open, rest: usize) {
        let length = self.bytes.len().saturating_sub(open.start) + rest;
        if let (Ok(short @ 0..0x80), start) = (u8::try_from(length), open.start) {
            self.bytes.insert(start, short);
            return;
        }
        let mut head = Self::default();
        head.length(length);
        self.bytes.splice(open.start..open.start, head.bytes);
    }

    fn tag(&mut self, field: u32, wire_type: u32) {
        self.varint(u64::from(field << 3 | wire_type));
    }

    fn length(&mut self, bytes: usize) {
        // No machine has more memory than fits into 64 bits.
        self.varint(u64::try_from(bytes).unwrap_or(u64::MAX));
    }

    fn varint(&mut self, mut number: u64) {
        loop {
            let [low, ..] = number.to_le_bytes();
            number >>= 7;
            if number == 0 {
                self.bytes.push(low & 0x7f);
                return;
            }
            self.bytes.push(low | 0x80);
        }
    }
}

/// A field that is started and not yet closed.
#[must_use]
pub(super) struct Open {
    start: usize,
}

const NUMBER: u32 = 0;
const FIXED_64: u32 = 1;
const BYTES: u32 = 2;
