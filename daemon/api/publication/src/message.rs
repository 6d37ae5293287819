//! What daemons ask each other about publications: JSON in a carried request without a user. The version is part of the target; a
//! daemon that does not know it answers 404.

use hanse_base::id::{ClusterId, GroupId, Revision};
use http_body_util::{BodyExt, Limited};
use serde::{Deserialize, Deserializer, Serialize};
use serde_json::Value;
use serde_json::value::RawValue;

use hanse_api_http::federation::{Carried, Federation};

/// The target of these requests. The listener does not serve it.
pub const TARGET: &str = "/publications/v1";
/// An answer. A logical cluster that publishes more is decided by the copy, which comes in pages.
pub(crate) const ANSWER_BYTES_MAX: usize = 16 << 20;

#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Question {
    /// All of one logical cluster, unless it is still at the known revision.
    Cluster { cluster: ClusterId, known: Option<Revision> },
    /// A page of everything, behind a resource, a logical cluster and a name.
    List { after: Option<(String, ClusterId, String)> },
    /// What has changed behind a revision. Waits for the first change, for so long at most.
    Changes { after: Revision, wait_ms: u64 },
    /// The revision of the last change, in a page without items. Waits while it is the known one, for so long at most. Older versions
    /// answer 400.
    Head { known: Revision, wait_ms: u64 },
}

#[derive(Debug, Serialize, Deserialize)]
pub struct Page {
    /// The items hold all changes up to this revision of the publishing group.
    pub revision: Revision,
    pub items: Vec<Item>,
    /// Whether the page was full.
    pub(crate) more: bool,
}

#[derive(Debug, Serialize, Deserialize)]
pub struct Item {
    pub resource: String,
    pub(crate) cluster: ClusterId,
    pub(crate) name: String,
    /// `None`: nothing is published under this name.
    #[serde(deserialize_with = "alone")]
    pub object: Option<Value>,
}

/// Parses an object by itself. Inside its page, one that is just below the parser's limit of depth would make the page unreadable.
fn alone<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<Value>, D::Error> {
    let text = Option::<&RawValue>::deserialize(deserializer)?;
    Ok(text.and_then(|text| serde_json::from_str(text.get()).ok()))
}

/// Why a copy was not brought up to date.
#[derive(Debug, thiserror::Error)]
pub enum PublicationError {
    /// The publishing group no longer knows the changes behind the cursor: list again.
    #[error("the cursor is older than the window")]
    Expired,
    /// One of both groups does not answer: try again later.
    #[error("{0}")]
    Unavailable(String),
    /// The publishing group does not take the question, or has sent what this daemon does not take.
    #[error("{0}")]
    Refused(String),
}

/// Asks a daemon of the group.
pub async fn ask(federation: &dyn Federation, group: &GroupId, question: &Question) -> Result<Page, PublicationError> {
    let unavailable = |why: &dyn ToString| PublicationError::Unavailable(why.to_string());
    let request = Carried::internal(TARGET, serde_json::to_vec(question).map_err(|error| unavailable(&error))?);
    let answer = federation.carry(group, request).await.map_err(|error| unavailable(&error))?;
    match answer.status {
        200 => {}
        410 => return Err(PublicationError::Expired),
        status @ (400 | 413) => return Err(PublicationError::Refused(format!("it answers with {status}"))),
        status => return Err(unavailable(&format!("it answers with {status}"))),
    }
    let body = Limited::new(answer.body, ANSWER_BYTES_MAX).collect().await.map_err(|error| unavailable(&error))?;
    serde_json::from_slice(&body.to_bytes()).map_err(|error| PublicationError::Refused(error.to_string()))
}
