//! Converts the errors of the schema crate to API errors.

use hanse_schema::apply::ApplyError;
use hanse_schema::apply::FIELD_MANAGER_CONFLICT;
use hanse_schema::decode::DecodeError;
use hanse_schema::patch::error::PatchError;
use hanse_schema::protobuf::Unencodable;

use crate::status::{ApiError, Cause};

impl From<DecodeError> for ApiError {
    fn from(error: DecodeError) -> Self {
        Self::BadRequest(error.to_string())
    }
}

impl From<PatchError> for ApiError {
    fn from(error: PatchError) -> Self {
        match error {
            PatchError::Malformed(text) => Self::BadRequest(text),
            PatchError::TooLarge(text) => Self::TooLarge(text),
            PatchError::Inapplicable(why) => {
                tracing::debug!(why, "a patch does not fit its object");
                Self::Inapplicable
            }
        }
    }
}

impl From<ApplyError> for ApiError {
    fn from(error: ApplyError) -> Self {
        match error {
            ApplyError::Conflict { message, causes } => Self::ApplyConflict(
                message,
                causes
                    .into_iter()
                    .map(|cause| Cause::new(FIELD_MANAGER_CONFLICT, cause.message, &cause.field))
                    .collect(),
            ),
            ApplyError::BadRequest(why) => Self::BadRequest(why),
            ApplyError::Internal(why) => Self::Unknown(why),
        }
    }
}

impl From<Unencodable> for ApiError {
    fn from(error: Unencodable) -> Self {
        Self::Internal(format!("an object cannot be written as protobuf: {error}"))
    }
}
