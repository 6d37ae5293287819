//! Headers that have a meaning of their own here.

use http::header::HeaderName;

/// The id of a request: the client's, where that is plain, or one that the server gives. The answer repeats it.
pub const AUDIT_ID: HeaderName = HeaderName::from_static("audit-id");
/// With it the home tells the daemon that carried a write which version the row of a workspace has now. No client sees it.
pub const ROW_VERSION: HeaderName = HeaderName::from_static("hanse-row-version");
/// How the headers begin that name the user to act as.
pub const IMPERSONATE: &str = "impersonate-";
/// With `true`, a SubjectAccessReview of `system:masters` asks the roles alone.
pub const DEEP_REVIEW: HeaderName = HeaderName::from_static("x-kcp-internal-deep-subjectaccessreview");
