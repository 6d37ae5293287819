//! The errors of this crate, and the two calls that cause them: a commit, and a request to another region.

use std::time::Duration;

use hanse_base::id::GroupId;
use hanse_store::home::{self, CommitError, HomeError};
use hanse_store::txn::{Operation, Precondition, Refusal, Txn};
use serde::Serialize;
use serde::de::DeserializeOwned;
use tokio::time::timeout;

use hanse_api_context::services::Services;
use hanse_api_http::body::Body;
use hanse_api_http::federation::{ForwardedRequest, ForwardedResponse};
use hanse_api_http::status::ApiError;
use hanse_api_publication::message::PublicationError;

/// The largest response of another region.
const RESPONSE_BYTES_MAX: usize = 32 << 20;

/// The reason why a step has not completed. Every step may be repeated.
#[derive(Debug, thiserror::Error)]
pub enum RevocationError {
    /// The local group is unavailable.
    #[error(transparent)]
    Home(#[from] HomeError),
    /// An object has changed since it was read.
    #[error("an object has changed meanwhile ({0}): try again")]
    Refused(Refusal),
    /// The other region has not responded, or not usably.
    #[error("{0}")]
    Unavailable(String),
    /// The other region does not know the request.
    #[error("it runs a version before 0.4.0")]
    TooOld,
    /// The administrator's request cannot be met. The message says what to do.
    #[error("{0}")]
    Invalid(String),
}

impl From<CommitError> for RevocationError {
    fn from(error: CommitError) -> Self {
        match error {
            CommitError::Home(error) => Self::Home(error),
            CommitError::Refused(refusal) => Self::Refused(refusal),
        }
    }
}

impl From<PublicationError> for RevocationError {
    fn from(error: PublicationError) -> Self {
        Self::Unavailable(error.to_string())
    }
}

/// Commits the operations, if there are any.
pub(crate) async fn commit(
    services: &Services,
    preconditions: Vec<Precondition>,
    operations: Vec<Operation>,
) -> Result<(), RevocationError> {
    if operations.is_empty() {
        return Ok(());
    }
    let txn = Txn { time_ms: services.clock.wall_ms(), preconditions, operations };
    Ok(home::commit(&**services.federation.local(), txn).await?)
}

/// Sends an internal request to a daemon of another group.
pub(crate) async fn ask<T: DeserializeOwned>(
    services: &Services,
    group: &GroupId,
    target: &str,
    request: &impl Serialize,
    wait: Duration,
) -> Result<T, RevocationError> {
    let unavailable = |reason: &dyn ToString| RevocationError::Unavailable(reason.to_string());
    let body = serde_json::to_vec(request).map_err(|error| unavailable(&error))?;
    let asking = async {
        let response = services.federation.forward(group, ForwardedRequest::internal(target, body)).await;
        match response.map_err(|error| unavailable(&error))? {
            // An older daemon takes the target for the path of an anonymous client.
            ForwardedResponse { status: 401 | 403 | 404, .. } => Err(RevocationError::TooOld),
            response @ ForwardedResponse { status, .. } => {
                let parsed = response.json(RESPONSE_BYTES_MAX).await;
                parsed.ok_or_else(|| unavailable(&format!("it responds with {status}, and nothing readable")))
            }
        }
    };
    timeout(wait, asking).await.unwrap_or_else(|_| Err(unavailable(&"it has not responded in time")))
}

/// The response to an internal request.
pub(crate) fn response(result: Result<impl Serialize, RevocationError>) -> ForwardedResponse {
    let body = result.and_then(|value| serde_json::to_vec(&value).map_err(unreadable));
    let (status, body) = match body {
        Ok(body) => (200, body.into()),
        Err(error) => (503, ApiError::Unavailable(error.to_string()).to_bytes()),
    };
    ForwardedResponse { status, headers: Vec::new(), body: Body::whole(body) }
}

pub(crate) fn unreadable(error: serde_json::Error) -> RevocationError {
    RevocationError::Invalid(error.to_string())
}
