//! Bounds the memory that is not stored data.
//!
//! Requests and watches draw on a [`Pool`] of bytes, which tenants share fairly. The server opens a [`Charge`] for each
//! request and runs the handler in its [`scope`]. Code that is about to allocate in proportion to a tenant's input calls
//! [`reserve`] or one of its variants. Outside a scope they do nothing.
//!
//! Caches and buffers belong to the process. Each has a fixed [`Part`] of its memory limit.

mod pool;

use std::sync::OnceLock;

use serde_json::Value;

use crate::body::{Body, Response};
use crate::response::whole;
use crate::status::ApiError;
pub use pool::{Account, Charge, Held, Pool, Round};

/// A user of memory. Its number is the divisor of its part of the limit.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Part {
    /// Requests in flight, and responses that their clients have not read.
    Requests = 8,
    /// Open watches.
    Watches = 16,
    /// Compiled CRDs and their catalogues; the values of one evaluation of CEL.
    Definitions = 32,
    /// The history window; the retained events; compiled patterns.
    Window = 64,
    /// One cache of encoded bytes, or one queue of audit events.
    Buffer = 128,
    /// One generation of a cache of compiled policies.
    Generation = 512,
    /// The bytes that a connection may send ahead of their reader.
    Connection = 2_048,
}

static LIMIT: OnceLock<u64> = OnceLock::new();

/// Sets the memory limit of the process. Call it before anything is cached; only the first call has an effect.
pub fn set_limit(bytes: u64) {
    LIMIT.get_or_init(|| bytes);
    hanse_cel::budget::limit_memory(Part::Definitions.bytes());
}

impl Part {
    /// This part of a limit.
    #[must_use]
    pub fn of(self, limit: u64) -> usize {
        usize::try_from(limit / self as u64).unwrap_or(usize::MAX)
    }

    /// This part of the process's limit; `usize::MAX` if it has none.
    #[must_use]
    pub fn bytes(self) -> usize {
        LIMIT.get().map_or(usize::MAX, |limit| self.of(*limit))
    }
}

tokio::task_local! {
    static CHARGE: Option<Charge>;
}

/// Runs a request's handler, whose reservations go to the charge.
pub fn scope<F: Future>(charge: Option<Charge>, work: F) -> impl Future<Output = F::Output> {
    CHARGE.scope(charge, work)
}

/// The charge of the current request, for work on another thread or in a stream that outlives the handler.
#[must_use]
pub fn charge() -> Option<Charge> {
    CHARGE.try_with(Clone::clone).ok().flatten()
}

/// Like [`scope`], for work that does not wait.
pub fn sync_scope<T>(charge: Option<Charge>, work: impl FnOnce() -> T) -> T {
    CHARGE.sync_scope(charge, work)
}

fn charged<T: Default>(act: impl FnOnce(&Charge) -> Result<T, ApiError>) -> Result<T, ApiError> {
    CHARGE.try_with(|charge| charge.as_ref().map(act)).ok().flatten().unwrap_or_else(|| Ok(T::default()))
}

/// Reserves bytes for the rest of the request.
///
/// # Errors
/// 429: the user or the workspace has its share. 413: no request may hold so much.
pub fn reserve(bytes: usize) -> Result<(), ApiError> {
    charged(|charge| charge.grow(bytes))
}

/// Reserves bytes for work on stored objects, until the result is dropped. What is stored must stay readable and
/// changeable, so this takes no more than a request may hold.
///
/// # Errors
/// 429: the user or the workspace has its share.
pub fn hold(bytes: impl FnOnce() -> usize) -> Result<Held, ApiError> {
    charged(|charge| charge.hold(bytes()))
}

/// Reserves the memory of a list whose items are shared with the state. They cost their size only if they are replaced
/// before the client has read them, so a list of any size can be sent.
///
/// # Errors
/// As [`reserve`].
pub fn reserve_list(items: usize, bytes: impl FnOnce() -> usize) -> Result<(), ApiError> {
    charged(|charge| charge.grow(items * ITEM_BYTES + (bytes() / 4).min(charge.bytes_max() / 4)))
}

/// Counts the request or response of a webhook, the parameters of a policy, or what defaults and conversions add to a
/// stored object. Their sum uses what the request has reserved already, so that an ordinary call takes nothing and the
/// largest object can still be admitted. Bytes that were refused stay in the sum.
///
/// # Errors
/// As [`reserve`].
pub fn reserve_call(bytes: usize) -> Result<(), ApiError> {
    charged(|charge| charge.grow_calls(bytes))
}

/// Starts a round of a loop that frees what its calls took. Earlier calls stay in the sum of [`reserve_call`].
#[must_use]
pub fn round() -> Option<Round> {
    charge().as_ref().map(Charge::round)
}

/// Reserves the memory for receiving a body of this length.
pub(crate) fn reserve_received(bytes: usize) -> Result<(), ApiError> {
    charged(|charge| charge.grow_body(bytes))
}

/// Reserves the memory for writing a body. The values of JSON are counted before it is decoded; for other encodings see
/// [`reserve_decoded`].
///
/// # Errors
/// As [`reserve`].
pub fn reserve_body(body: &[u8]) -> Result<(), ApiError> {
    let is_json = matches!(body.trim_ascii_start().first(), Some(b'{' | b'['));
    charged(|charge| charge.grow_body(if is_json { write_bytes(body) } else { body.len() * WRITE_COPIES }))
}

/// Raises the reservation for a body of YAML or protobuf to what its decoded value needs.
///
/// # Errors
/// As [`reserve`].
pub fn reserve_decoded(value: &Value) -> Result<(), ApiError> {
    charged(|charge| charge.grow_body(TreeSize::of(value).write_bytes()))
}

/// Raises the request's reservation to what a write of this object needs, after a patch, defaults or admission may have
/// enlarged it. Like [`hold`], it takes no more than a request may hold.
///
/// # Errors
/// 429: the user or the workspace has its share. 413: the object is far too large to be stored.
pub fn reserve_object(object: &Value) -> Result<(), ApiError> {
    charged(|charge| {
        let size = TreeSize::of(object);
        if size.text_bytes > OBJECT_TEXT_BYTES_MAX {
            let mib = OBJECT_TEXT_BYTES_MAX >> 20;
            return Err(ApiError::TooLarge(format!(
                "defaults, policies or webhooks enlarge the object beyond {mib} MiB"
            )));
        }
        charge.grow_to(size.write_bytes().min(charge.bytes_max()))
    })
}

/// Raises the reservation for a body of YAML to what so many of its tokens or nodes need while it is parsed.
pub(crate) fn reserve_nodes(count: usize) -> Result<(), ApiError> {
    charged(|charge| charge.grow_body(count * NODE_BYTES))
}

/// The counts that determine the memory of a value.
#[derive(Default)]
struct TreeSize {
    values: usize,
    /// The length of its keys and strings.
    text_bytes: usize,
}

impl TreeSize {
    fn of(value: &Value) -> Self {
        let mut size = Self::default();
        size.count(value);
        size
    }

    fn count(&mut self, value: &Value) {
        self.values += 1;
        match value {
            Value::String(text) => self.text_bytes += text.len(),
            Value::Array(items) => items.iter().for_each(|item| self.count(item)),
            Value::Object(map) => {
                for (key, inner) in map {
                    self.text_bytes += key.len();
                    self.count(inner);
                }
            }
            _ => {}
        }
    }

    fn write_bytes(&self) -> usize {
        self.text_bytes * WRITE_COPIES + self.values * WRITE_VALUE_BYTES
    }
}

/// Joins a list of JSON, and reserves the memory for indenting it or, if `is_parsed`, for turning it into YAML.
///
/// # Errors
/// As [`reserve`].
pub fn reserve_rewrite(body: Body, is_parsed: bool) -> Result<Body, ApiError> {
    reserve(length(&body))?;
    let json = whole(body)?;
    charged(|charge| charge.grow(json.len() + values_bytes(&json, if is_parsed { VALUE_BYTES } else { 2 })))?;
    Ok(Body::whole(json))
}

/// Makes the response's body hold its request's charge until the client has read it.
#[must_use]
pub fn charge_body(mut response: Response) -> Response {
    match response.extensions_mut().remove::<Charge>() {
        Some(charge) => response.map(|body| body.charged(charge)),
        None => response,
    }
}

/// The length of a body that is not a stream.
#[must_use]
pub fn length(body: &Body) -> usize {
    usize::try_from(http_body::Body::size_hint(body).lower()).unwrap_or(usize::MAX)
}

/// An estimate of the memory of this JSON as a tree of values.
#[must_use]
pub fn tree_bytes(json: &[u8]) -> usize {
    json.len() + values_bytes(json, VALUE_BYTES)
}

/// An estimate of the memory that this JSON takes on its way through a write.
#[must_use]
pub fn write_bytes(json: &[u8]) -> usize {
    json.len() * WRITE_COPIES + values_bytes(json, WRITE_VALUE_BYTES)
}

/// The sum over all values of `each` and of the value's indentation.
fn values_bytes(json: &[u8], each: usize) -> usize {
    let (mut at, mut depth, mut bytes) = (0, 0_usize, each);
    while let Some(&byte) = json.get(at) {
        at += if byte == b'"' { crate::indent::string_length(&json[at..]) } else { 1 };
        match byte {
            b'{' | b'[' => depth += 1,
            b'}' | b']' => depth = depth.saturating_sub(1),
            _ => {}
        }
        if matches!(byte, b'{' | b'[' | b',') {
            bytes += each + 2 * depth.min(128);
        }
    }
    bytes
}

/// A value in a tree, with its key and its part of a map's spare capacity.
const VALUE_BYTES: usize = 192;
/// A node of YAML, or the tokens around one punctuation mark.
const NODE_BYTES: usize = 256;
/// A value in a write, which holds copies of the tree and the sets of its field managers.
const WRITE_VALUE_BYTES: usize = 1_024;
/// The copies of a body's text in a write: received, decoded, encoded, proposed, logged, returned.
const WRITE_COPIES: usize = 6;
/// The text of an object during a write. Mutations add up, and the limit of a stored object applies only after the last.
const OBJECT_TEXT_BYTES_MAX: usize = 8 << 20;
/// The references to one item of a list.
pub const ITEM_BYTES: usize = 96;

#[cfg(test)]
mod tests {
    use super::values_bytes;

    #[test]
    fn values_count_and_the_text_of_strings_does_not() {
        let values = |json: &str| values_bytes(json.as_bytes(), 1_000) / 1_000;
        assert_eq!(values("[0,0,0]"), 4);
        assert_eq!(values(r#"{"a":{"b":1},"c":2}"#), 4);
        assert_eq!(values(r#"{"a":"[0,\",0,{}]\\"}"#), 2);
        assert_eq!(values(r#"]]"open,\"#), 1);
    }
}
