//! The access log, one line for each request: `warn` for server errors, `info` for slow, unauthenticated or throttled
//! requests, `debug` for the rest.
//!
//! A line has the request's id (`Audit-ID`). The response has the same id, and a forwarded request takes it to its
//! home, so one id finds a request in the logs of both daemons. A line shows the path without its query, and never a
//! header, a body or a token. Any client that reaches the listener can cause lines, so at `info` and above at most
//! [`LINES_PER_SECOND_MAX`] are written each second.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use http::{HeaderValue, Method};

use crate::audit::record::Record;
use crate::route::attribution::Attribution;
use crate::route::passage::Passage;
use hanse_api_authn::user::User;
use hanse_api_context::metrics::apiserver::labels::ApiserverLabels;
use hanse_api_context::metrics::{Origin, RequestLabels};
use hanse_api_context::refusal_warnings::RefusalWarnings;
use hanse_api_http::body::Response;
use hanse_api_http::limits::{AUDIT_ID_BYTES_MAX, LINES_PER_SECOND_MAX, SLOW_REQUEST};
use hanse_api_http::memory::Charge;
use hanse_api_http::status::ApiError;

/// Information collected about a request while it is handled.
pub(crate) struct RequestInfo {
    /// Whether the request came on a reserved connection.
    pub(crate) is_reserved: bool,
    /// Whether its connection carries no other request meanwhile.
    pub(crate) is_http1: bool,
    pub(crate) counted: RequestLabels,
    /// `None` if kube-apiserver's metrics leave the request out, or its home counts it.
    pub(crate) labels: Option<ApiserverLabels>,
    /// The user, once authenticated.
    pub(crate) user: Option<Arc<User>>,
    /// The audit event, if the policy selects the request.
    pub(crate) record: Option<Box<Record>>,
    pub(crate) warnings: RefusalWarnings,
    pub(crate) passage: Passage,
    /// The workspace that the request counts for, once authorized.
    pub(crate) attribution: Option<Attribution>,
    /// Counts the response of a failed request until the client has read it.
    pub(crate) failure_charge: Option<Charge>,
}

impl RequestInfo {
    pub(crate) fn new() -> Self {
        Self {
            is_reserved: false,
            is_http1: false,
            counted: RequestLabels::NONE,
            labels: None,
            user: None,
            record: None,
            warnings: RefusalWarnings::default(),
            passage: Passage::default(),
            attribution: None,
            failure_charge: None,
        }
    }

    /// Adds the request's warnings and its charge to the response for an error.
    pub(crate) fn failed(&self, mut response: Response) -> Response {
        if let Some(charge) = &self.failure_charge {
            response.extensions_mut().insert(charge.clone());
        }
        self.warnings.attached_to(response)
    }

    /// Completes the audit event.
    pub(crate) fn audited(&mut self, response: Result<Response, ApiError>) -> Result<Response, ApiError> {
        match self.record.take() {
            Some(record) => record.finish(response),
            None => response,
        }
    }
}

/// A request that got a response.
pub(crate) struct CompletedRequest<'a> {
    pub(crate) origin: Origin,
    pub(crate) method: &'a Method,
    /// Path without query.
    pub(crate) path: &'a str,
    pub(crate) info: &'a RequestInfo,
    pub(crate) code: u16,
    pub(crate) took: Duration,
}

/// Whether an id that came from outside can be logged and echoed as it is: short, and printable without quoting.
pub(crate) fn is_valid(id: &HeaderValue) -> bool {
    let bytes = id.as_bytes();
    let is_plain = |byte: &u8| byte.is_ascii_alphanumeric() || b"-_.:/+=".contains(byte);
    !bytes.is_empty() && bytes.len() <= AUDIT_ID_BYTES_MAX && bytes.iter().all(is_plain)
}

tokio::task_local! {
    /// The id of the current request.
    pub(crate) static ID: HeaderValue;
}

/// Creates the span of the current request on demand, for code that logs. Most requests log nothing, and a span for
/// each would cost a twentieth of a GET.
#[must_use]
pub fn request_span() -> Option<tracing::Span> {
    ID.try_with(|id| tracing::error_span!("request", audit_id = id.to_str().unwrap_or_default())).ok()
}

/// Rate-limits the log lines that clients can cause.
#[derive(Debug, Default)]
pub(crate) struct LineLimit {
    /// The current second, and its count of lines.
    second: AtomicU64,
    lines: AtomicU64,
}

impl LineLimit {
    /// Whether one more line may be written in this second.
    pub(crate) fn take(&self, now: Duration) -> bool {
        let second = now.as_secs();
        if self.second.swap(second, Ordering::Relaxed) != second {
            self.lines.store(0, Ordering::Relaxed);
        }
        self.lines.fetch_add(1, Ordering::Relaxed) < LINES_PER_SECOND_MAX
    }
}

/// The severity of a log line.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Weight {
    /// The request failed with a 5xx code.
    Failed,
    /// The request was slow, unauthenticated (401) or throttled (429).
    Notable,
    Plain,
}

impl CompletedRequest<'_> {
    fn weight(&self) -> Weight {
        let is_slow = self.took >= SLOW_REQUEST && !self.info.counted.is_watch();
        match self.code {
            500.. => Weight::Failed,
            401 | 429 => Weight::Notable,
            _ if is_slow => Weight::Notable,
            _ => Weight::Plain,
        }
    }

    /// Writes the line. Returns false if the rate limit suppressed it.
    pub(crate) fn log(&self, limit: &LineLimit, now: Duration) -> bool {
        let weight = self.weight();
        if weight != Weight::Plain && !limit.take(now) {
            return false;
        }
        let path = self.path.char_indices().nth(PATH_CHARS_MAX).map_or(self.path, |(end, _)| &self.path[..end]);
        let (method, code) = (self.method.as_str(), self.code);
        let verb = self.info.counted.verb();
        let user = self.info.user.as_ref().map_or("", |user| &user.name);
        let ms = u64::try_from(self.took.as_millis()).unwrap_or(u64::MAX);
        let forwarded = self.origin == Origin::Daemon;
        match weight {
            Weight::Failed => tracing::warn!(method, path, verb, user, code, ms, forwarded, "a request failed"),
            Weight::Notable => tracing::info!(method, path, verb, user, code, ms, forwarded, "a request is notable"),
            Weight::Plain => tracing::debug!(method, path, verb, user, code, ms, forwarded, "a request"),
        }
        true
    }
}

/// A line shows no more of a path, which may have 1 MiB.
const PATH_CHARS_MAX: usize = 4_096;

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use http::{HeaderValue, Method};

    use super::{CompletedRequest, LineLimit, RequestInfo, Weight, is_valid};
    use hanse_api_context::metrics::Origin;
    use hanse_api_http::limits::LINES_PER_SECOND_MAX;

    #[test]
    fn an_id_from_outside_is_taken_when_it_is_plain() {
        for good in ["a", "0e1b5b2c-7c1d-4f5e-8e2f-0123456789ab", &"x".repeat(64)] {
            assert!(is_valid(&HeaderValue::from_str(good).unwrap()), "{good}");
        }
        for bad in ["", "a b", "a\"b", &"x".repeat(65), "a\tb", "{x}"] {
            assert!(!is_valid(&HeaderValue::from_str(bad).unwrap()), "{bad}");
        }
        assert!(!is_valid(&HeaderValue::from_bytes(&[0xe4]).unwrap()));
    }

    #[test]
    fn a_second_has_so_many_lines() {
        let limit = LineLimit::default();
        let taken = |second| (0..1000).filter(|_| limit.take(Duration::from_secs(second))).count() as u64;
        assert_eq!((taken(1), taken(2)), (LINES_PER_SECOND_MAX, LINES_PER_SECOND_MAX));
    }

    #[test]
    fn slow_and_failed_requests_are_louder() {
        let weight = |code, seconds| {
            let (info, took) = (&RequestInfo::new(), Duration::from_secs(seconds));
            CompletedRequest { origin: Origin::Client, method: &Method::GET, path: "/", info, code, took }.weight()
        };
        let table = [(200, 0, Weight::Plain), (404, 0, Weight::Plain), (200, 2, Weight::Notable)];
        let louder = [(401, 0, Weight::Notable), (503, 0, Weight::Failed), (504, 60, Weight::Failed)];
        for (code, seconds, expected) in table.into_iter().chain(louder) {
            assert_eq!(weight(code, seconds), expected, "{code} after {seconds} s");
        }
    }
}
