//! The name of a logical cluster in a URL.

use hanse_base::id::{ClusterId, is_segment};
use hanse_schema::workspace_mark::is_name_part;

use crate::status::ApiError;

/// Maximum length of the segment after `/clusters/`. A longer workspace path cannot be used in a URL.
const CLUSTER_TEXT_BYTES_MAX: usize = 4096;

/// The validated path segment after `/clusters/`: a logical cluster's id, or a workspace path that begins with one.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ClusterText(String);

impl ClusterText {
    /// Checks the grammar: segments joined by `:`, or a `system:` name. After `user:`, the parts may be those of a
    /// user's name, as far as a URL takes them unescaped.
    ///
    /// # Errors
    /// 400 with the rule.
    pub fn new(text: &str) -> Result<Self, ApiError> {
        let is_home = || text.strip_prefix("user:").is_some_and(|rest| rest.split(':').all(is_name_part));
        if text.len() <= CLUSTER_TEXT_BYTES_MAX && (text.split(':').all(is_segment) || is_home()) {
            return Ok(Self(text.to_owned()));
        }
        let shown: String = text.chars().take(80).collect();
        Err(ApiError::BadRequest(format!(
            "invalid logical cluster {shown:?}: it must be segments of lower case letters, digits and '-', joined by ':'"
        )))
    }

    /// The text.
    #[must_use]
    pub fn as_str(&self) -> &str {
        &self.0
    }

    /// The id, if the text is an id rather than a path: one segment, or anything that begins with `system:`.
    #[must_use]
    pub fn id(&self) -> Option<ClusterId> {
        ClusterId::new(&self.0).ok()
    }
}
