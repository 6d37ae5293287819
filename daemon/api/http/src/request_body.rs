//! The body of an incoming request: read completely within a size limit, or drained and discarded.

use bytes::Bytes;
use futures_util::TryStreamExt;
use http_body_util::{BodyExt, LengthLimitError, Limited};

use crate::limits::{REQUEST_BYTES_MAX, REQUEST_TIMEOUT, TOO_LARGE_BYTES_MAX, UNREAD_BYTES_MAX, UNREAD_TIMEOUT};
use crate::memory;
use crate::status::ApiError;

/// The body of a request, not yet read.
#[derive(Debug)]
pub enum RequestBody {
    /// Already in memory.
    Whole(Bytes),
    /// Still on the socket.
    Incoming(hyper::body::Incoming),
}

impl RequestBody {
    /// The length that the sender has declared; 0 if it declared none.
    pub fn announced(&self) -> u64 {
        match self {
            Self::Whole(bytes) => bytes.len() as u64,
            Self::Incoming(incoming) => http_body::Body::size_hint(incoming).lower(),
        }
    }

    /// Reads the whole body, and keeps it for a request that is routed again.
    ///
    /// # Errors
    /// 413 above [`REQUEST_BYTES_MAX`], 400 if the transfer fails; those of [`memory::reserve`].
    pub async fn read(&mut self) -> Result<Bytes, ApiError> {
        let too_large = || ApiError::TooLarge(format!("limit is {REQUEST_BYTES_MAX}"));
        if self.announced() > REQUEST_BYTES_MAX as u64 {
            return Err(too_large());
        }
        let most = match self {
            Self::Whole(bytes) => Some(bytes.len() as u64),
            Self::Incoming(incoming) => http_body::Body::size_hint(&*incoming).upper(),
        };
        memory::reserve_received(most.and_then(|most| usize::try_from(most).ok()).unwrap_or(REQUEST_BYTES_MAX))?;
        let incoming = match self {
            Self::Whole(bytes) => return Ok(bytes.clone()),
            Self::Incoming(incoming) => incoming,
        };
        let collected = Limited::new(incoming, REQUEST_BYTES_MAX).collect().await;
        match collected {
            Ok(collected) => {
                let bytes = collected.to_bytes();
                *self = Self::Whole(bytes.clone());
                Ok(bytes)
            }
            Err(error) if error.is::<LengthLimitError>() => Err(too_large()),
            Err(error) => Err(ApiError::BadRequest(format!("the body of the request broke off: {error}"))),
        }
    }

    /// Drains the unread body before a response with this status is sent. Many clients write the whole request before
    /// they read the response, and unread bytes would reset their connection (HTTP/1.1) or stream (HTTP/2).
    ///
    /// Returns whether the body was drained completely. Gives up on a long or slow one.
    pub async fn pass_over(&mut self, status: http::StatusCode) -> bool {
        let Self::Incoming(incoming) = self else { return true };
        let (bytes_max, timeout) = match status {
            // The sender is allowed to write here, so higher limits apply to let it receive the 413.
            http::StatusCode::PAYLOAD_TOO_LARGE => (TOO_LARGE_BYTES_MAX, REQUEST_TIMEOUT),
            _ => (UNREAD_BYTES_MAX, UNREAD_TIMEOUT),
        };
        if http_body::Body::size_hint(incoming).lower() > bytes_max as u64 {
            return false;
        }
        let rest = Limited::new(incoming, bytes_max).into_data_stream().try_for_each(|_| std::future::ready(Ok(())));
        matches!(tokio::time::timeout(timeout, rest).await, Ok(Ok(())))
    }
}
