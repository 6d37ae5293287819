//! The body of a request on its way in: read whole within a limit, or taken and dropped.

use bytes::Bytes;
use futures_util::TryStreamExt;
use http_body_util::{BodyExt, LengthLimitError, Limited};

use crate::limits::{REQUEST_BYTES_MAX, REQUEST_PATIENCE, TOO_LARGE_BYTES_MAX, UNREAD_BYTES_MAX, UNREAD_PATIENCE};
use crate::status::Failure;

/// The body of a request, not yet read.
#[derive(Debug)]
pub enum RequestBody {
    /// All there.
    Whole(Bytes),
    /// Still on the socket.
    Incoming(hyper::body::Incoming),
}

impl RequestBody {
    /// How many bytes its sender has announced; nothing, where it has not.
    pub fn announced(&self) -> u64 {
        match self {
            Self::Whole(bytes) => bytes.len() as u64,
            Self::Incoming(incoming) => http_body::Body::size_hint(incoming).lower(),
        }
    }

    /// Reads all of it.
    ///
    /// # Errors
    /// 413 above [`REQUEST_BYTES_MAX`], 400 when it breaks off.
    pub async fn read(&mut self) -> Result<Bytes, Failure> {
        let too_large = || Failure::TooLarge(format!("limit is {REQUEST_BYTES_MAX}"));
        if self.announced() > REQUEST_BYTES_MAX as u64 {
            return Err(too_large());
        }
        let incoming = match self {
            Self::Whole(bytes) => return Ok(std::mem::take(bytes)),
            Self::Incoming(incoming) => incoming,
        };
        match Limited::new(incoming, REQUEST_BYTES_MAX).collect().await {
            Ok(collected) => Ok(collected.to_bytes()),
            Err(error) if error.is::<LengthLimitError>() => Err(too_large()),
            Err(error) => Err(Failure::BadRequest(format!("the body of the request broke off: {error}"))),
        }
    }

    /// Takes what nobody has read of it and drops it, before the request is answered with this status. Many clients write all of
    /// a request before they read any of the answer: unread bytes would end the connection (HTTP/1.1) or the stream (HTTP/2)
    /// under their hands. Whether it has come to its end; a long or a slow one is not waited for.
    pub async fn pass_over(&mut self, status: http::StatusCode) -> bool {
        let Self::Incoming(incoming) = self else { return true };
        let (bytes_max, patience) = match status {
            // Its sender may write here, and only has to hear that this is too much.
            http::StatusCode::PAYLOAD_TOO_LARGE => (TOO_LARGE_BYTES_MAX, REQUEST_PATIENCE),
            _ => (UNREAD_BYTES_MAX, UNREAD_PATIENCE),
        };
        if http_body::Body::size_hint(incoming).lower() > bytes_max as u64 {
            return false;
        }
        let rest = Limited::new(incoming, bytes_max).into_data_stream().try_for_each(|_| std::future::ready(Ok(())));
        matches!(tokio::time::timeout(patience, rest).await, Ok(Ok(())))
    }
}
