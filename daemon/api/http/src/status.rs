//! The one place that turns errors into `metav1.Status`, with upstream's reasons, codes, messages and details
//! (k8s.io/apimachinery/pkg/api/errors). A table test checks every pair of code and reason.

use bytes::Bytes;
use hanse_schema::cause::quote;
use hanse_store::home::HomeError;
use serde_json::{Map, Value, json};

/// The subject of a `Status`: a resource, and optionally an object name.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Subject {
    /// API group, empty for core.
    pub group: String,
    /// Plural resource name.
    pub resource: String,
    /// The object's name; empty if there is none.
    pub name: String,
}

impl Subject {
    /// Creates a subject.
    #[must_use]
    pub fn new(group: &str, resource: &str, name: &str) -> Self {
        Self { group: group.to_owned(), resource: resource.to_owned(), name: name.to_owned() }
    }

    /// `configmaps`, or `workspaces.tenancy.kcp.io`.
    #[must_use]
    pub(crate) fn qualified(&self) -> String {
        qualified(&self.group, &self.resource)
    }

    fn details(&self) -> Details {
        Details {
            name: self.name.clone(),
            group: self.group.clone(),
            kind: self.resource.clone(),
            present: true,
            ..Details::default()
        }
    }
}

/// One of the causes of a `Status`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Cause {
    /// Machine-readable type, for example `FieldValueInvalid`.
    pub(crate) reason: String,
    /// The human-readable message, without the field.
    pub(crate) message: String,
    /// Path of the field, for example `metadata.name`; may be empty.
    pub(crate) field: String,
}

impl Cause {
    /// Creates a cause.
    #[must_use]
    pub fn new(reason: &str, message: impl Into<String>, field: &str) -> Self {
        Self { reason: reason.to_owned(), message: message.into(), field: field.to_owned() }
    }
}

/// A denial with the code, reason and message of the webhook or policy that issued it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Denial {
    /// HTTP status code, 400 or higher.
    pub code: u16,
    /// Machine-readable reason, may be empty.
    pub reason: String,
    /// The whole message.
    pub message: String,
    /// The `details` field of the `Status`.
    pub details: Option<Value>,
}

/// An API error. Each variant has one pair of code and reason.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ApiError {
    /// 400: the request cannot be understood.
    BadRequest(String),
    /// 401: the credentials are not known.
    Unauthorized,
    /// 403, about a resource. The text follows "is forbidden: ".
    Forbidden(Subject, String, Vec<Cause>),
    /// 403: a budget, a quota or a workspace's limit is exceeded. Clients cannot tell it from [`ApiError::Forbidden`].
    OverLimit(Subject, String),
    /// 403, about a non-resource URL. The text follows "forbidden: ".
    ForbiddenPath(String),
    /// A denial by a webhook or policy of the logical cluster, with its own code and reason.
    Denied(Box<Denial>),
    /// 404: the object is not there.
    NotFound(Subject),
    /// 404: nothing is served at the path.
    NoSuchPath,
    /// 405: the verb is not served for the resource.
    MethodNotAllowed(Subject, String),
    /// 405: the method is not served at the path.
    MethodNotServed,
    /// 406: none of the media types asked for is served.
    NotAcceptable(String),
    /// 409: the name is taken.
    AlreadyExists(Subject),
    /// 409: the name is taken by an object that is being deleted.
    StillLeaving(Subject),
    /// 409: no free name was found for `generateName`.
    GenerateNameConflict(Subject),
    /// 409: a concurrent change came first, or a precondition does not hold.
    Conflict(Subject, String),
    /// 409: a server-side apply changes fields that other managers own. Holds the whole message, and a cause for each
    /// field.
    ApplyConflict(String, Vec<Cause>),
    /// 410: the revision has been compacted.
    Expired(String),
    /// 410, with a `continue` token that resumes the list inconsistently.
    ExpiredContinue(String, String),
    /// 413: the body, or the object, is too large.
    TooLarge(String),
    /// 431: the request has more headers than [`crate::limits::HEADERS_MAX`].
    TooManyHeaders,
    /// 415: the body's media type is not served.
    UnsupportedMediaType(String),
    /// 422: the object breaks a rule. Group, kind, name, causes.
    Invalid(String, String, String, Vec<Cause>),
    /// 422: a patch cannot be applied to the object. As upstream, the response gives no reason.
    Inapplicable,
    /// 429: too many concurrent requests.
    TooManyRequests(String),
    /// 500: a broken invariant. Only this request is affected.
    Internal(String),
    /// 500 without a reason, which upstream returns for a server-side apply that does not match its type.
    Unknown(String),
    /// 501: not served on purpose.
    NotImplemented(String),
    /// 503: try again later; nothing happened.
    Unavailable(String),
    /// 503: another region is unreachable; nothing happened. Has no `Retry-After`, because clients would silently retry
    /// ten times, and a person should decide whether to wait for a region.
    OutOfReach(String),
    /// 507: the home's disk is full; nothing happened. Has no `Retry-After`, because space must be freed first.
    StorageFull(String),
    /// 504: the outcome is unknown, or the response took too long.
    Timeout(String),
    /// 504: the replica has not reached the revision.
    TooLargeResourceVersion {
        /// The requested revision.
        desired: u64,
        /// The replica's revision.
        current: u64,
    },
}

#[derive(Debug, Default)]
struct Details {
    name: String,
    group: String,
    kind: String,
    causes: Vec<Cause>,
    retry_after: Option<u64>,
    /// Whether `details` is shown even when nothing is in it.
    present: bool,
}

/// The value of `Retry-After`, in seconds.
pub(crate) const RETRY_AFTER_SECONDS: u64 = 1;

/// Maximum number of causes that a response lists.
pub(crate) const CAUSES_MAX: usize = 100;

impl ApiError {
    /// Builds a 422 from the first `CAUSES_MAX` causes, plus one that counts the omitted ones. A small request can
    /// break a rule tens of thousands of times, and each cause appears twice in the response.
    #[must_use]
    pub fn invalid<C: Into<Cause>>(group: &str, kind: &str, name: &str, causes: Vec<C>) -> Self {
        let left_out = causes.len().saturating_sub(CAUSES_MAX);
        let mut causes: Vec<Cause> = causes.into_iter().take(CAUSES_MAX).map(Into::into).collect();
        if left_out > 0 {
            causes.push(Cause::new("", format!("{left_out} more are left out"), ""));
        }
        Self::Invalid(group.to_owned(), kind.to_owned(), name.to_owned(), causes)
    }

    /// 403 without causes.
    #[must_use]
    pub fn forbidden(subject: Subject, why: impl Into<String>) -> Self {
        Self::Forbidden(subject, why.into(), Vec::new())
    }

    /// The HTTP status code.
    #[must_use]
    pub fn code(&self) -> u16 {
        match self {
            Self::BadRequest(_) => 400,
            Self::Unauthorized => 401,
            Self::Forbidden(..) | Self::OverLimit(..) | Self::ForbiddenPath(_) => 403,
            Self::Denied(denial) => denial.code,
            Self::NotFound(_) | Self::NoSuchPath => 404,
            Self::MethodNotAllowed(..) | Self::MethodNotServed => 405,
            Self::NotAcceptable(_) => 406,
            Self::AlreadyExists(_)
            | Self::StillLeaving(_)
            | Self::GenerateNameConflict(_)
            | Self::Conflict(..)
            | Self::ApplyConflict(..) => 409,
            Self::Expired(_) | Self::ExpiredContinue(..) => 410,
            Self::TooLarge(_) => 413,
            Self::TooManyHeaders => 431,
            Self::UnsupportedMediaType(_) => 415,
            Self::Invalid(..) | Self::Inapplicable => 422,
            Self::TooManyRequests(_) => 429,
            Self::Internal(_) | Self::Unknown(_) => 500,
            Self::NotImplemented(_) => 501,
            Self::Unavailable(_) | Self::OutOfReach(_) => 503,
            Self::Timeout(_) | Self::TooLargeResourceVersion { .. } => 504,
            Self::StorageFull(_) => 507,
        }
    }

    /// The machine-readable reason. Upstream has none for 431 and 501.
    #[must_use]
    pub fn reason(&self) -> &str {
        match self {
            Self::Denied(denial) => &denial.reason,
            Self::BadRequest(_) => "BadRequest",
            Self::Unauthorized => "Unauthorized",
            Self::Forbidden(..) | Self::OverLimit(..) | Self::ForbiddenPath(_) => "Forbidden",
            Self::NotFound(_) | Self::NoSuchPath => "NotFound",
            Self::MethodNotAllowed(..) | Self::MethodNotServed => "MethodNotAllowed",
            Self::NotAcceptable(_) => "NotAcceptable",
            Self::AlreadyExists(_) | Self::StillLeaving(_) | Self::GenerateNameConflict(_) => "AlreadyExists",
            Self::Conflict(..) | Self::ApplyConflict(..) => "Conflict",
            Self::Expired(_) | Self::ExpiredContinue(..) => "Expired",
            Self::TooLarge(_) => "RequestEntityTooLarge",
            Self::UnsupportedMediaType(_) => "UnsupportedMediaType",
            Self::Invalid(..) | Self::Inapplicable => "Invalid",
            Self::TooManyRequests(_) => "TooManyRequests",
            Self::Internal(_) => "InternalError",
            Self::Unavailable(_) | Self::OutOfReach(_) => "ServiceUnavailable",
            Self::Timeout(_) | Self::TooLargeResourceVersion { .. } => "Timeout",
            Self::StorageFull(_) => "InsufficientStorage",
            Self::TooManyHeaders | Self::NotImplemented(_) | Self::Unknown(_) => "",
        }
    }

    /// The message, as upstream words it.
    #[must_use]
    pub fn message(&self) -> String {
        match self {
            Self::BadRequest(text)
            | Self::NotAcceptable(text)
            | Self::Expired(text)
            | Self::ExpiredContinue(text, _)
            | Self::UnsupportedMediaType(text)
            | Self::TooManyRequests(text)
            | Self::NotImplemented(text)
            | Self::Unknown(text)
            | Self::ApplyConflict(text, _)
            | Self::Unavailable(text)
            | Self::StorageFull(text)
            | Self::OutOfReach(text) => text.clone(),
            Self::Unauthorized => "Unauthorized".to_owned(),
            Self::Denied(denial) => denial.message.clone(),
            Self::Forbidden(subject, why, _) | Self::OverLimit(subject, why) if subject.name.is_empty() => {
                format!("{} is forbidden: {why}", subject.qualified())
            }
            Self::Forbidden(subject, why, _) | Self::OverLimit(subject, why) => {
                format!("{} {} is forbidden: {why}", subject.qualified(), quote(&subject.name))
            }
            Self::ForbiddenPath(why) => format!("forbidden: {why}"),
            Self::NotFound(subject) => format!("{} {} not found", subject.qualified(), quote(&subject.name)),
            Self::NoSuchPath => "the server could not find the requested resource".to_owned(),
            Self::MethodNotAllowed(subject, verb) => {
                format!("{verb} is not supported on resources of kind {}", quote(&subject.qualified()))
            }
            Self::MethodNotServed => "the server does not allow this method on the requested resource".to_owned(),
            Self::AlreadyExists(subject) => format!("{} {} already exists", subject.qualified(), quote(&subject.name)),
            Self::StillLeaving(subject) => {
                format!("object is being deleted: {} {} already exists", subject.qualified(), quote(&subject.name))
            }
            Self::GenerateNameConflict(subject) => format!(
                "{} {} already exists, the server was not able to generate a unique name for the object",
                subject.qualified(),
                quote(&subject.name)
            ),
            Self::Conflict(subject, why) => {
                format!("Operation cannot be fulfilled on {} {}: {why}", subject.qualified(), quote(&subject.name))
            }
            Self::TooLarge(text) => format!("Request entity too large: {text}"),
            Self::TooManyHeaders => format!("the request has more than {} headers", crate::limits::HEADERS_MAX),
            Self::Invalid(group, kind, name, causes) => invalid_message(&qualified(group, kind), name, causes),
            Self::Inapplicable => "the server rejected our request due to an error in our request".to_owned(),
            Self::Internal(text) => format!("Internal error occurred: {text}"),
            Self::Timeout(text) => format!("Timeout: {text}"),
            Self::TooLargeResourceVersion { desired, current } => {
                format!("Timeout: Too large resource version: {desired}, current: {current}")
            }
        }
    }

    /// The seconds for the `Retry-After` header, if the client should retry.
    #[must_use]
    pub fn retry_after(&self) -> Option<u64> {
        match self {
            Self::TooManyRequests(_)
            | Self::Unavailable(_)
            | Self::GenerateNameConflict(_)
            | Self::TooLargeResourceVersion { .. } => Some(RETRY_AFTER_SECONDS),
            _ => None,
        }
    }

    /// The `Status` object as JSON.
    #[must_use]
    pub fn to_json(&self) -> Value {
        let mut metadata = Map::new();
        if let Self::ExpiredContinue(_, token) = self {
            metadata.insert("continue".to_owned(), Value::from(token.as_str()));
        }
        let mut status = Map::new();
        status.insert("kind".to_owned(), json!("Status"));
        status.insert("apiVersion".to_owned(), json!("v1"));
        status.insert("metadata".to_owned(), Value::Object(metadata));
        status.insert("status".to_owned(), json!("Failure"));
        status.insert("message".to_owned(), Value::from(self.message()));
        if !self.reason().is_empty() {
            status.insert("reason".to_owned(), json!(self.reason()));
        }
        let details = self.details();
        if let Self::Denied(denial) = self {
            status.extend(denial.details.clone().map(|details| ("details".to_owned(), details)));
        } else if details.present {
            status.insert("details".to_owned(), details.into_json());
        }
        status.insert("code".to_owned(), json!(self.code()));
        Value::Object(status)
    }

    /// The `Status` object as bytes.
    #[must_use]
    pub fn to_bytes(&self) -> Bytes {
        Bytes::from(self.to_json().to_string())
    }

    fn details(&self) -> Details {
        let mut details = match self {
            Self::Forbidden(subject, _, causes) => Details { causes: causes.clone(), ..subject.details() },
            Self::NotFound(subject)
            | Self::AlreadyExists(subject)
            | Self::StillLeaving(subject)
            | Self::GenerateNameConflict(subject)
            | Self::OverLimit(subject, _)
            | Self::Conflict(subject, _) => subject.details(),
            Self::MethodNotAllowed(subject, _) => Details { name: String::new(), ..subject.details() },
            Self::ForbiddenPath(_) | Self::NoSuchPath | Self::Inapplicable => {
                Details { present: true, ..Details::default() }
            }
            Self::ApplyConflict(_, causes) => Details { causes: causes.clone(), present: true, ..Details::default() },
            Self::Invalid(group, kind, name, causes) => Details {
                name: name.clone(),
                group: group.clone(),
                kind: kind.clone(),
                causes: causes.clone(),
                retry_after: None,
                present: true,
            },
            Self::Internal(text) => {
                Details { causes: vec![Cause::new("", text.as_str(), "")], present: true, ..Details::default() }
            }
            Self::TooLargeResourceVersion { .. } => Details {
                causes: vec![Cause::new("ResourceVersionTooLarge", "Too large resource version", "")],
                ..Details::default()
            },
            _ => Details::default(),
        };
        details.retry_after = self.retry_after();
        details.present |= details.retry_after.is_some();
        details
    }
}

impl Details {
    fn into_json(self) -> Value {
        let mut details = Map::new();
        for (key, text) in [("name", self.name), ("group", self.group), ("kind", self.kind)] {
            if !text.is_empty() {
                details.insert(key.to_owned(), Value::from(text));
            }
        }
        if !self.causes.is_empty() {
            let causes = self.causes.into_iter().map(cause_json).collect();
            details.insert("causes".to_owned(), Value::Array(causes));
        }
        if let Some(seconds) = self.retry_after {
            details.insert("retryAfterSeconds".to_owned(), Value::from(seconds));
        }
        Value::Object(details)
    }
}

impl From<hanse_schema::cause::Cause> for Cause {
    fn from(cause: hanse_schema::cause::Cause) -> Self {
        Self { reason: cause.reason.as_str().to_owned(), message: cause.message, field: cause.field }
    }
}

fn cause_json(cause: Cause) -> Value {
    let mut map = Map::new();
    for (key, text) in [("reason", cause.reason), ("message", cause.message), ("field", cause.field)] {
        if !text.is_empty() {
            map.insert(key.to_owned(), Value::from(text));
        }
    }
    Value::Object(map)
}

/// `resource` or `resource.group`; the same for kinds.
#[must_use]
pub fn qualified(group: &str, resource: &str) -> String {
    if group.is_empty() { resource.to_owned() } else { format!("{resource}.{group}") }
}

/// Formats `Kind "name" is invalid: field: message`. Several causes are deduplicated and listed in brackets.
fn invalid_message(kind: &str, name: &str, causes: &[Cause]) -> String {
    let mut lines: Vec<String> = Vec::with_capacity(causes.len());
    for cause in causes {
        let line =
            if cause.field.is_empty() { cause.message.clone() } else { format!("{}: {}", cause.field, cause.message) };
        if !lines.contains(&line) {
            lines.push(line);
        }
    }
    let name = quote(name);
    match lines.as_slice() {
        [] => format!("{kind} {name} is invalid"),
        [line] => format!("{kind} {name} is invalid: {line}"),
        lines => format!("{kind} {name} is invalid: [{}]", lines.join(", ")),
    }
}

impl From<HomeError> for ApiError {
    fn from(error: HomeError) -> Self {
        match error {
            HomeError::Unavailable { .. } => Self::Unavailable(format!("{error}; nothing happened, please try again")),
            HomeError::Unknown { .. } => Self::Timeout(format!(
                "{error}: the change may have happened or may still happen; read before trying again"
            )),
            HomeError::TooLarge { .. } => Self::TooLarge(error.to_string()),
            HomeError::StorageFull { .. } => Self::StorageFull(format!(
                "{error}; nothing happened: delete what is not needed, or ask the operator for room"
            )),
            HomeError::Behind { desired, current } => {
                Self::TooLargeResourceVersion { desired: desired.0, current: current.0 }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use hanse_base::id::{GroupId, RegionName, Revision};
    use hanse_store::home::HomeError;

    use super::{ApiError, Cause, Subject};
    use crate::federation::ForwardError;

    fn check(failure: &ApiError, code: u16, reason: &str, message: &str, details: Option<&str>) {
        let json = failure.to_json();
        assert_eq!(json["kind"], "Status");
        assert_eq!(json["apiVersion"], "v1");
        assert_eq!(json["status"], "Failure");
        assert_eq!(json["code"], code, "{failure:?}");
        assert_eq!(json.get("reason").and_then(|reason| reason.as_str()).unwrap_or_default(), reason, "{failure:?}");
        assert_eq!(json["message"], message);
        assert_eq!(json.get("details").map(ToString::to_string).as_deref(), details, "{failure:?}");
        assert_eq!(failure.code(), code);
    }

    fn map() -> Subject {
        Subject::new("", "configmaps", "x")
    }

    #[test]
    fn every_failure_about_an_object_is_worded_as_upstream_words_it() {
        let workspace = Subject::new("tenancy.kcp.io", "workspaces", "w");
        let about = r#"{"name":"x","kind":"configmaps"}"#;
        check(&ApiError::NotFound(map()), 404, "NotFound", r#"configmaps "x" not found"#, Some(about));
        check(
            &ApiError::NotFound(workspace),
            404,
            "NotFound",
            r#"workspaces.tenancy.kcp.io "w" not found"#,
            Some(r#"{"name":"w","group":"tenancy.kcp.io","kind":"workspaces"}"#),
        );
        check(&ApiError::AlreadyExists(map()), 409, "AlreadyExists", r#"configmaps "x" already exists"#, Some(about));
        check(
            &ApiError::StillLeaving(map()),
            409,
            "AlreadyExists",
            r#"object is being deleted: configmaps "x" already exists"#,
            Some(about),
        );
        check(
            &ApiError::GenerateNameConflict(map()),
            409,
            "AlreadyExists",
            r#"configmaps "x" already exists, the server was not able to generate a unique name for the object"#,
            Some(r#"{"name":"x","kind":"configmaps","retryAfterSeconds":1}"#),
        );
        check(
            &ApiError::Conflict(map(), "the object has been modified".into()),
            409,
            "Conflict",
            r#"Operation cannot be fulfilled on configmaps "x": the object has been modified"#,
            Some(about),
        );
        check(&ApiError::forbidden(map(), "no"), 403, "Forbidden", r#"configmaps "x" is forbidden: no"#, Some(about));
        assert_eq!(ApiError::OverLimit(map(), "no".into()).to_json(), ApiError::forbidden(map(), "no").to_json());
        check(
            &ApiError::forbidden(Subject::new("", "configmaps", ""), "no"),
            403,
            "Forbidden",
            "configmaps is forbidden: no",
            Some(r#"{"kind":"configmaps"}"#),
        );
        check(
            &ApiError::MethodNotAllowed(map(), "patch".into()),
            405,
            "MethodNotAllowed",
            r#"patch is not supported on resources of kind "configmaps""#,
            Some(r#"{"kind":"configmaps"}"#),
        );
    }

    #[test]
    fn causes_are_listed_and_joined() {
        let name = Cause::new("FieldValueInvalid", r#"Invalid value: "A": must be lower case"#, "metadata.name");
        let data = Cause::new("FieldValueRequired", "Required value", "data");
        check(
            &ApiError::invalid("", "ConfigMap", "A", vec![name.clone()]),
            422,
            "Invalid",
            r#"ConfigMap "A" is invalid: metadata.name: Invalid value: "A": must be lower case"#,
            Some(
                r#"{"name":"A","kind":"ConfigMap","causes":[{"reason":"FieldValueInvalid","message":"Invalid value: \"A\": must be lower case","field":"metadata.name"}]}"#,
            ),
        );
        let both = ApiError::invalid("g", "K", "", vec![name.clone(), data, name]);
        assert_eq!(
            both.message(),
            r#"K.g "" is invalid: [metadata.name: Invalid value: "A": must be lower case, data: Required value]"#
        );
    }

    #[test]
    fn an_answer_lists_a_bounded_number_of_causes() {
        let causes =
            |count: usize| (0..count).map(|at| Cause::new("r", "bad", &format!("f[{at}]"))).collect::<Vec<_>>();
        let listed = |count: usize| {
            let json = ApiError::invalid("", "ConfigMap", "a", causes(count)).to_json();
            json["details"]["causes"].as_array().unwrap().clone()
        };
        assert_eq!(listed(100).len(), 100);
        let many = listed(19_900);
        assert_eq!(many.len(), 101);
        assert_eq!(many[99]["field"], "f[99]");
        assert_eq!(many[100], serde_json::json!({"message": "19800 more are left out"}));
        let message = ApiError::invalid("", "ConfigMap", "a", causes(101)).message();
        assert!(message.ends_with("f[99]: bad, 1 more are left out]"), "{message}");
    }

    #[test]
    fn every_other_failure_has_its_code_and_reason() {
        let retry = Some(r#"{"retryAfterSeconds":1}"#);
        check(&ApiError::BadRequest("bad".into()), 400, "BadRequest", "bad", None);
        check(&ApiError::Unauthorized, 401, "Unauthorized", "Unauthorized", None);
        check(&ApiError::ForbiddenPath("no".into()), 403, "Forbidden", "forbidden: no", Some("{}"));
        check(&ApiError::NoSuchPath, 404, "NotFound", "the server could not find the requested resource", Some("{}"));
        check(
            &ApiError::MethodNotServed,
            405,
            "MethodNotAllowed",
            "the server does not allow this method on the requested resource",
            None,
        );
        check(&ApiError::NotAcceptable("only".into()), 406, "NotAcceptable", "only", None);
        check(&ApiError::Expired("too old".into()), 410, "Expired", "too old", None);
        check(
            &ApiError::TooLarge("limit is 1".into()),
            413,
            "RequestEntityTooLarge",
            "Request entity too large: limit is 1",
            None,
        );
        check(&ApiError::TooManyHeaders, 431, "", "the request has more than 6400 headers", None);
        check(&ApiError::UnsupportedMediaType("what".into()), 415, "UnsupportedMediaType", "what", None);
        check(
            &ApiError::Inapplicable,
            422,
            "Invalid",
            "the server rejected our request due to an error in our request",
            // A cause without a field makes kubectl print "The request is invalid: : ..".
            Some("{}"),
        );
        check(&ApiError::TooManyRequests("later".into()), 429, "TooManyRequests", "later", retry);
        check(
            &ApiError::Internal("oh".into()),
            500,
            "InternalError",
            "Internal error occurred: oh",
            Some(r#"{"causes":[{"message":"oh"}]}"#),
        );
        check(&ApiError::NotImplemented("no".into()), 501, "", "no", None);
        check(&ApiError::Unavailable("later".into()), 503, "ServiceUnavailable", "later", retry);
        check(&ApiError::OutOfReach("far".into()), 503, "ServiceUnavailable", "far", None);
        check(&ApiError::StorageFull("full".into()), 507, "InsufficientStorage", "full", None);
        check(&ApiError::Timeout("slow".into()), 504, "Timeout", "Timeout: slow", None);
        check(
            &ApiError::TooLargeResourceVersion { desired: 9, current: 5 },
            504,
            "Timeout",
            "Timeout: Too large resource version: 9, current: 5",
            Some(
                r#"{"causes":[{"reason":"ResourceVersionTooLarge","message":"Too large resource version"}],"retryAfterSeconds":1}"#,
            ),
        );
        let token = ApiError::ExpiredContinue("gone".into(), "t".into());
        assert_eq!(token.to_json()["metadata"]["continue"], "t");
        check(&token, 410, "Expired", "gone", None);
    }

    #[test]
    fn an_unknown_outcome_is_never_shown_as_nothing_happened() {
        let group = GroupId::new("eu").unwrap();
        let region = RegionName::new("us").unwrap();
        let table: [(ApiError, u16); 7] = [
            (HomeError::Unavailable { group: group.clone(), why: "no leader".into() }.into(), 503),
            (HomeError::Unknown { group, why: "timeout".into() }.into(), 504),
            (HomeError::TooLarge { bytes: 9, bytes_max: 5 }.into(), 413),
            (HomeError::StorageFull { group: GroupId::new("eu").unwrap(), why: "12 MiB are free".into() }.into(), 507),
            (HomeError::Behind { desired: Revision(9), current: Revision(5) }.into(), 504),
            (ForwardError::Unreachable { region: region.clone(), why: "no link".into() }.into(), 503),
            (ForwardError::Unknown { region, why: "cut".into() }.into(), 504),
        ];
        for (failure, code) in table {
            assert_eq!(failure.code(), code, "{failure:?}");
            let unknown = failure.message().contains("may have happened");
            assert_eq!(unknown, code == 504 && failure.retry_after().is_none(), "{failure:?}");
        }
        let out_of_reach: ApiError =
            ForwardError::Unreachable { region: RegionName::new("us").unwrap(), why: "no link".into() }.into();
        assert!(out_of_reach.message().contains("us"));
    }
}
