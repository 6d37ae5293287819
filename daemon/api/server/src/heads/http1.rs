//! Holds back a request line until it is whole, and rewrites it if its target is long.

use super::LONG_TARGET_BYTES;
use hanse_api_http::limits::HEADER_BYTES_MAX;

/// A request line has its path within so many bytes. Other bytes go to the library at once.
const METHOD_BYTES_MAX: usize = 16;

/// The client's side of a connection of HTTP/1.1.
#[derive(Default)]
pub(super) struct Http1 {
    /// The number of the request that was last awaited.
    request: u64,
    /// The bytes of its head so far.
    pub(super) head_bytes: usize,
    /// The beginning of its request line.
    held: Vec<u8>,
}

impl Http1 {
    /// Returns the bytes that the library gets in place of these, or `None` if it gets them unchanged. `awaited` is the
    /// number of the next request, while none is in flight.
    pub(super) fn filter(&mut self, bytes: &[u8], awaited: Option<u64>, name: &str) -> Option<Vec<u8>> {
        if let Some(awaited) = awaited.filter(|awaited| *awaited != self.request) {
            (self.request, self.head_bytes) = (awaited, 0);
        }
        let is_first_line = awaited.is_some() && self.head_bytes == self.held.len();
        self.head_bytes += awaited.map_or(0, |_| bytes.len());
        let end = if is_first_line { bytes.iter().position(u8::is_ascii_control) } else { None };
        if self.held.is_empty() && (!is_first_line || end.is_some_and(|end| end < LONG_TARGET_BYTES)) {
            return None;
        }
        self.held.extend_from_slice(bytes);
        let has_path = |start: &[u8]| start.windows(2).any(|two| two == b" /");
        let is_line = is_first_line && self.held.get(..METHOD_BYTES_MAX).is_none_or(has_path);
        if end.is_none() && is_line && self.held.len() < HEADER_BYTES_MAX as usize {
            return Some(Vec::new());
        }
        let held = std::mem::take(&mut self.held);
        let (line, rest) = held.split_at(held.len() - bytes.len() + end.unwrap_or(bytes.len()));
        Some(with_target_as_header(line, name).filter(|_| is_line).map(|head| [&head, rest].concat()).unwrap_or(held))
    }
}

/// A request line with `/<name>` as its target, and the header `name` without its line end. `None` unless the line has
/// a long target.
fn with_target_as_header(line: &[u8], name: &str) -> Option<Vec<u8>> {
    let mut words = line.splitn(3, |byte| *byte == b' ');
    let (method, target) = (words.next()?, words.next().filter(|target| target.len() >= LONG_TARGET_BYTES)?);
    // A line that has passed the limit has no version. The library refuses it with 431.
    let (version, name) = (words.next().unwrap_or(b"HTTP/1.1"), name.as_bytes());
    Some([method, b" /", name, b" ", version, b"\r\n", name, b": ", target].concat())
}
