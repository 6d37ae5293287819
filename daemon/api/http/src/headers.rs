//! Names of headers with a special meaning in this server.

use http::header::HeaderName;

/// The request id: the client's if it is well-formed, otherwise one that the server generates. The response echoes it.
pub const AUDIT_ID: HeaderName = HeaderName::from_static("audit-id");
/// Reports the current version of a workspace's row from the home to the daemon that forwarded a write. Never sent to
/// clients.
pub const ROW_VERSION: HeaderName = HeaderName::from_static("hanse-row-version");
/// The regions that a request has come through before its sender, if that is a former home. An earlier version ignores
/// it.
pub const VIA: HeaderName = HeaderName::from_static("hanse-via");
/// The prefix of impersonation headers.
pub const IMPERSONATE: &str = "impersonate-";
/// With `true`, a SubjectAccessReview from `system:masters` checks only RBAC, without kcp's layers.
pub const DEEP_REVIEW: HeaderName = HeaderName::from_static("x-kcp-internal-deep-subjectaccessreview");
