//! The protocol for fetching publications: JSON in a forwarded request without a user. The version is part of the
//! target; a daemon that does not know it responds with 404.

use hanse_base::id::{ClusterId, Epoch, GroupId, Revision};
use hanse_store::key::Key;
use hanse_store::record;
use http_body_util::{BodyExt, Limited};
use serde::{Deserialize, Deserializer, Serialize};
use serde_json::Value;
use serde_json::value::RawValue;

use hanse_api_http::federation::{Federation, ForwardedRequest};

/// The target of these requests. The listener does not serve it.
pub const TARGET: &str = "/publications/v1";
/// Maximum size of a response. If a logical cluster publishes more, authorization uses the copy, which is fetched in
/// pages.
pub(crate) const RESPONSE_BYTES_MAX: usize = 16 << 20;

/// A request for a group's publications, sent by a daemon of another group.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum PublicationRequest {
    /// Requests the authorization objects of one logical cluster, unless it is still at the known revision.
    Cluster {
        /// The id of the logical cluster.
        cluster: ClusterId,
        /// The revision of the objects that the sender has cached.
        known: Option<Revision>,
        /// Whether the sender accepts a page with only the changes since `known`. Older versions ignore it.
        #[serde(default)]
        partial: bool,
    },
    /// Requests a page of all publications, after a resource, a logical cluster and a name.
    List {
        /// The last item of the previous page; `None` for the first page.
        after: Option<(String, ClusterId, String)>,
        /// The most that a small tenant publishes, for the ranks of the items. Older versions send none.
        small_bytes: Option<u64>,
        /// Selects the items with a better rank than this. The last item of a page may have any.
        before_rank: Option<u8>,
    },
    /// Requests the changes after a revision. Waits at most `wait_ms` for the first change.
    Changes {
        /// The cursor of the sender's copy.
        after: Revision,
        /// The time that the response may wait for a change.
        wait_ms: u64,
        /// As in [`PublicationRequest::List`]. Its presence tells that the sender returns a [`Rest`].
        small_bytes: Option<u64>,
        /// Asks for small tenants' changes after this revision ahead of the cursor.
        seen: Option<Revision>,
        /// The rest of the previous page.
        rest: Option<Rest>,
    },
    /// Requests the revision of the last change, as a page without items. Waits at most `wait_ms` while it equals
    /// `known`. Older versions respond with 400.
    Head {
        /// The revision of the last response.
        known: Revision,
        /// The time that the response may wait for a change.
        wait_ms: u64,
    },
    /// Asks which logical clusters a list may lack a part of, because they have moved. Older versions respond with 400.
    Unsettled {
        /// The logical clusters in question.
        clusters: Vec<ClusterId>,
        /// The revision of the list's first page.
        since: Revision,
    },
}

/// The place at which a page of changes has ended, because they brought along more objects than it holds.
#[derive(Debug, Serialize, Deserialize)]
pub struct Rest {
    /// The revision of the last of these changes.
    pub(crate) until: Revision,
    /// The last key that was sent.
    pub(crate) after: Key,
    /// Whether all parameters are being sent.
    pub(crate) renews: bool,
}

/// The response to a [`PublicationRequest`].
#[derive(Debug, Default, Serialize, Deserialize)]
pub struct Page {
    /// The items hold all changes up to this revision of the publishing group.
    pub revision: Revision,
    /// The listed or changed publications.
    pub items: Vec<Item>,
    /// Whether the page was full.
    pub(crate) more: bool,
    /// In a page of changes: the revision up to which the source has looked for changes to send ahead. Older versions
    /// send none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) newest: Option<Revision>,
    /// What the next request for changes must return.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) rest: Option<Rest>,
    /// Logical clusters that have moved to the group, with their epochs. A page of changes has all their publications.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) arrivals: Vec<(ClusterId, Epoch)>,
    /// Whether the page leaves out changes of logical clusters that the group does not serve.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) withheld: bool,
    /// The response to [`PublicationRequest::Unsettled`].
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) unsettled: Vec<ClusterId>,
    /// The group to ask instead, in response to [`PublicationRequest::Cluster`].
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub heir: Option<GroupId>,
    /// Whether a response to [`PublicationRequest::Cluster`] has only the changes since the known revision.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub partial: bool,
}

/// One published object, or its removal.
#[derive(Debug, Serialize, Deserialize)]
pub struct Item {
    /// The storage name of the object's resource.
    pub resource: String,
    pub(crate) cluster: ClusterId,
    /// The object's name, or `<namespace>/<name>`.
    pub name: String,
    /// `None`: nothing is published under this name.
    #[serde(deserialize_with = "alone")]
    pub object: Option<Value>,
    /// The rank of the logical cluster; 0 if it is unknown.
    #[serde(default)]
    pub(crate) rank: u8,
}

/// Parses an object separately. Parsed as part of its page, an object just below the parser's depth limit would make
/// the page unreadable.
fn alone<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<Value>, D::Error> {
    let text = Option::<&RawValue>::deserialize(deserializer)?;
    Ok(text.and_then(|text| serde_json::from_str(text.get()).ok()))
}

/// The reason why a copy was not updated.
#[derive(Debug, thiserror::Error)]
pub enum PublicationError {
    /// The publishing group has compacted the changes after the cursor: list again.
    #[error("the cursor is older than the window")]
    Expired,
    /// One of the two groups is unavailable: try again later.
    #[error("{0}")]
    Unavailable(String),
    /// The publishing group rejected the request, or sent a response that this daemon cannot parse.
    #[error("{0}")]
    Refused(String),
}

/// Fetches the `spec` of all records of a published kind from a group. It ends after `pages_max` pages.
pub async fn records(
    federation: &dyn Federation,
    group: &GroupId,
    resource: &str,
    pages_max: usize,
) -> Result<Vec<Value>, PublicationError> {
    // No name of a record sorts before this one.
    let mut after = (resource.to_owned(), record::cluster(), "!".to_owned());
    let mut specs = Vec::new();
    for _ in 0..pages_max {
        let request = PublicationRequest::List { after: Some(after), small_bytes: None, before_rank: None };
        let Page { mut items, more, .. } = ask(federation, group, &request).await?;

        let last = items.last().filter(|last| more && last.resource == resource);
        let next = last.map(|last| (last.resource.clone(), last.cluster.clone(), last.name.clone()));
        items.retain(|item| item.resource == resource);
        specs.extend(items.into_iter().filter_map(|item| Some(item.object?.get_mut("spec")?.take())));
        let Some(next) = next else { break };
        after = next;
    }
    Ok(specs)
}

/// Sends a request to a daemon of the group.
pub async fn ask(
    federation: &dyn Federation,
    group: &GroupId,
    question: &PublicationRequest,
) -> Result<Page, PublicationError> {
    let unavailable = |why: &dyn ToString| PublicationError::Unavailable(why.to_string());
    let request =
        ForwardedRequest::internal(TARGET, serde_json::to_vec(question).map_err(|error| unavailable(&error))?);
    let response = federation.forward(group, request).await.map_err(|error| unavailable(&error))?;
    match response.status {
        200 => {}
        410 => return Err(PublicationError::Expired),
        status @ (400 | 413) => return Err(PublicationError::Refused(format!("it answers with {status}"))),
        status => return Err(unavailable(&format!("it answers with {status}"))),
    }
    let body = Limited::new(response.body, RESPONSE_BYTES_MAX).collect().await.map_err(|error| unavailable(&error))?;
    serde_json::from_slice(&body.to_bytes()).map_err(|error| PublicationError::Refused(error.to_string()))
}
