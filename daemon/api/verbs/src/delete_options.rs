//! The options of a deletion.

use bytes::Bytes;
use hanse_schema::cause::{Cause, quote};
use hanse_schema::decode::decode_type;
use hanse_schema::metadata;
use hanse_schema::protobuf;
use hanse_schema::types::meta::DELETE_OPTIONS;
use serde_json::{Value, json};

use crate::call::Call;
use hanse_api_http::negotiate::{self, BodyType};
use hanse_api_http::query::{Query, dry_run_causes};
use hanse_api_http::status::{ApiError, Subject};
use hanse_api_http::yaml;

/// `DeleteOptions`, from the body and from the query.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct DeleteOptions {
    /// Whether the deletion is only checked, and not committed.
    pub dry_run: bool,
    /// The uid that the object must have.
    pub(crate) uid: Option<String>,
    /// The revision that the object must have.
    pub resource_version: Option<String>,
    /// The propagation policy, if the client gave one.
    pub(crate) propagation: Option<Propagation>,
    /// The grace period, if the client gave one; never negative. Nothing here terminates gracefully, so it is only
    /// passed to admission.
    pub(crate) grace_seconds: Option<i64>,
}

/// The propagation policy for the dependents of a deleted object.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Propagation {
    /// They are deleted after it.
    Background,
    /// They are deleted before it.
    Foreground,
    /// They stay.
    Orphan,
}

impl Propagation {
    fn of(options: &Value) -> Option<Self> {
        match (options["orphanDependents"].as_bool(), options["propagationPolicy"].as_str()) {
            (Some(true), _) | (None, Some("Orphan")) => Some(Self::Orphan),
            (Some(false), _) | (None, Some("Background")) => Some(Self::Background),
            (None, Some("Foreground")) => Some(Self::Foreground),
            _ => None,
        }
    }
}

impl DeleteOptions {
    /// The options of a request.
    ///
    /// # Errors
    /// As [`DeleteOptions::parse`].
    pub fn of(call: &Call<'_>, body: &[u8]) -> Result<Self, ApiError> {
        Self::parse(call.query, call.header(http::header::CONTENT_TYPE), body)
    }

    /// Parses and validates the options, from the body or, if there is none, from the query. As upstream, protobuf is
    /// accepted even for kinds without a protobuf encoding.
    ///
    /// # Errors
    /// 415 for an unsupported media type, 400 for undecodable options, 422 for invalid ones.
    pub fn parse(query: &Query, content_type: Option<&[u8]>, body: &[u8]) -> Result<Self, ApiError> {
        let options = if body.is_empty() {
            of_query(query)?
        } else {
            match negotiate::body(content_type, BodyType::ALL)? {
                sent @ (BodyType::Json | BodyType::Yaml) => {
                    decode_type(&DELETE_OPTIONS, &yaml::as_json("DeleteOptions", sent, body)?)?
                }
                BodyType::Protobuf => protobuf::decode_type(&DELETE_OPTIONS, body)?,
            }
        };
        expect_kind(&options)?;
        let text = |path: &str| options.pointer(path).and_then(Value::as_str).filter(|text| !text.is_empty());
        let dry_run: Vec<&str> = options["dryRun"].as_array().into_iter().flatten().filter_map(Value::as_str).collect();
        let mut causes = dry_run_causes(dry_run.iter().copied());
        if let Some(policy) = text("/propagationPolicy") {
            if !["Orphan", "Background", "Foreground"].contains(&policy) {
                causes.push(Cause::not_supported(
                    "propagationPolicy",
                    policy,
                    &["Foreground", "Background", "Orphan", "nil"],
                ));
            }
            if options["orphanDependents"].is_boolean() {
                let detail = "orphanDependents and deletionPropagation cannot be both set";
                causes.push(Cause::invalid("propagationPolicy", policy, detail));
            }
        }
        if !causes.is_empty() {
            return Err(ApiError::invalid("meta.k8s.io", "DeleteOptions", "", causes));
        }
        Ok(Self {
            dry_run: !dry_run.is_empty(),
            uid: text("/preconditions/uid").map(str::to_owned),
            resource_version: text("/preconditions/resourceVersion").map(str::to_owned),
            propagation: Propagation::of(&options),
            // As upstream, a negative value means one second; kubectl's own default is -1.
            grace_seconds: options["gracePeriodSeconds"].as_i64().map(|seconds| if seconds < 0 { 1 } else { seconds }),
        })
    }

    /// The options to forward to the home of a Workspace. Omits the revision, which is valid only in this region; the
    /// row's version replaces it. Keeps the uid, because the name may belong to another workspace there by now.
    pub fn for_owner(&self) -> Bytes {
        let mut options = json!({});
        if let Some(uid) = &self.uid {
            options["preconditions"] = json!({ "uid": uid });
        }
        if self.dry_run {
            options["dryRun"] = json!(["All"]);
        }
        Bytes::from(options.to_string())
    }

    /// The options as admission sees them.
    pub fn to_json(&self) -> Value {
        let mut options = json!({});
        if let Some(seconds) = self.grace_seconds {
            options["gracePeriodSeconds"] = seconds.into();
        }
        for (field, text) in [("uid", &self.uid), ("resourceVersion", &self.resource_version)] {
            if let Some(text) = text {
                options["preconditions"][field] = Value::from(text.as_str());
            }
        }
        if let Some(propagation) = self.propagation {
            options["propagationPolicy"] = Value::from(match propagation {
                Propagation::Background => "Background",
                Propagation::Foreground => "Foreground",
                Propagation::Orphan => "Orphan",
            });
        }
        if self.dry_run {
            options["dryRun"] = json!(["All"]);
        }
        options
    }

    /// Checks the uid and `resourceVersion` preconditions against an object.
    pub fn expect(&self, call: &Call<'_>, name: &str, object: &Value) -> Result<(), ApiError> {
        let table = [
            ("UID", &self.uid, metadata::uid(object), "deleted and then recreated"),
            ("ResourceVersion", &self.resource_version, metadata::resource_version(object), "modified"),
        ];
        for (word, desired, own, fate) in table {
            if let Some(desired) = desired
                && desired != own
            {
                let why = format!(
                    "the {word} in the precondition ({desired}) does not match the {word} in record ({own}). The object might have been {fate}"
                );
                return Err(ApiError::Conflict(Subject::new(&call.kind.group, &call.kind.kind, name), why));
            }
        }
        Ok(())
    }
}

/// Rejects a body of another kind: it is a mistake, and must not delete anything. Ignores group and version, because
/// upstream accepts `DeleteOptions` in each that it serves.
fn expect_kind(options: &Value) -> Result<(), ApiError> {
    let text = |field: &str| options.get(field).and_then(Value::as_str).unwrap_or_default();
    let (kind, version) = (text("kind"), text("apiVersion"));
    if kind.is_empty() || kind == DELETE_OPTIONS.name {
        return Ok(());
    }
    let version = quote(version.rsplit('/').next().unwrap_or_default());
    Err(ApiError::BadRequest(format!("{kind} in version {version} cannot be handled as a {}", DELETE_OPTIONS.name)))
}

fn of_query(query: &Query) -> Result<Value, ApiError> {
    let mut options = json!({"dryRun": query.all("dryRun").collect::<Vec<_>>()});
    if let Some(seconds) = query.number("gracePeriodSeconds")? {
        options["gracePeriodSeconds"] = seconds.into();
    }
    for name in ["uid", "resourceVersion"].into_iter().filter(|name| !query.text(name).is_empty()) {
        options["preconditions"][name] = query.text(name).into();
    }
    if let Some(policy) = query.get("propagationPolicy") {
        options["propagationPolicy"] = policy.into();
    }
    if let Some(orphan) = query.optional_flag("orphanDependents") {
        options["orphanDependents"] = orphan.into();
    }
    Ok(options)
}

#[cfg(test)]
mod tests {
    use super::{DeleteOptions, Propagation};
    use hanse_api_http::query::Query;

    fn parse(query: &str, body: &str) -> Result<DeleteOptions, u16> {
        DeleteOptions::parse(&Query::parse(query).unwrap(), None, body.as_bytes()).map_err(|failure| failure.code())
    }

    #[test]
    fn options_come_in_protobuf_too() {
        let protobuf = Some(&b"application/vnd.kubernetes.protobuf"[..]);
        let parse = |content_type, body: &[u8]| DeleteOptions::parse(&Query::default(), content_type, body);
        // Envelope, type, and a message with `preconditions {uid: u}` and `dryRun: [All]`.
        let body = b"k8s\0\x0a\x13\x0a\x02v1\x12\x0dDeleteOptions\x12\x0a\x12\x03\x0a\x01u\x2a\x03All";
        let expected = DeleteOptions { dry_run: true, uid: Some("u".to_owned()), ..DeleteOptions::default() };
        assert_eq!(parse(protobuf, body), Ok(expected));
        assert_eq!(parse(protobuf, b""), Ok(DeleteOptions::default()));
        assert_eq!(parse(protobuf, b"{}").unwrap_err().code(), 400);
        assert_eq!(parse(Some(b"application/cbor"), body).unwrap_err().code(), 415);
    }

    #[test]
    fn options_come_from_the_body_or_the_query() {
        let all = DeleteOptions { dry_run: true, ..DeleteOptions::default() };
        assert_eq!(parse("", ""), Ok(DeleteOptions::default()));
        let propagation = Some(Propagation::Foreground);
        let foreground = DeleteOptions { propagation, grace_seconds: Some(0), ..all.clone() };
        assert_eq!(parse("dryRun=All&propagationPolicy=Foreground&gracePeriodSeconds=0", ""), Ok(foreground));
        let orphan = DeleteOptions { propagation: Some(Propagation::Orphan), ..DeleteOptions::default() };
        assert_eq!(parse("orphanDependents=true", ""), Ok(orphan));
        let soon = DeleteOptions { grace_seconds: Some(1), ..DeleteOptions::default() };
        assert_eq!(parse("gracePeriodSeconds=-1", ""), Ok(soon.clone()));
        assert_eq!(parse("", r#"{"gracePeriodSeconds":-1}"#), Ok(soon));
        assert_eq!(parse("", r#"{"kind":"DeleteOptions","apiVersion":"v1","dryRun":["All"]}"#), Ok(all));
        let exact = parse("", r#"{"preconditions":{"uid":"u","resourceVersion":"5"}}"#).unwrap();
        assert_eq!((exact.uid.as_deref(), exact.resource_version.as_deref()), (Some("u"), Some("5")));
    }

    #[test]
    fn a_body_of_another_kind_is_refused_by_its_name() {
        let parse = |content_type: Option<&[u8]>, body: &[u8]| {
            DeleteOptions::parse(&Query::default(), content_type, body).map_err(|failure| failure.message())
        };
        let expected = r#"Deployment in version "v1" cannot be handled as a DeleteOptions"#;
        let body = br#"{"kind":"Deployment","apiVersion":"apps/v1"}"#;
        assert_eq!(parse(None, body).unwrap_err(), expected);
        let protobuf = Some(&b"application/vnd.kubernetes.protobuf"[..]);
        let body = b"k8s\0\x0a\x0f\x0a\x02v1\x12\x09ConfigMap\x12\x00";
        assert_eq!(parse(protobuf, body).unwrap_err(), expected.replace("Deployment", "ConfigMap"));
        let other_group = br#"{"kind":"DeleteOptions","apiVersion":"apps/v1"}"#;
        assert_eq!(parse(None, other_group), Ok(DeleteOptions::default()));
    }

    #[test]
    fn options_that_are_not_allowed_are_refused() {
        let table = [
            ("dryRun=x", "", 422),
            ("propagationPolicy=x", "", 422),
            ("propagationPolicy=Orphan&orphanDependents=true", "", 422),
            ("gracePeriodSeconds=x", "", 400),
            ("", "{", 400),
            ("", "[]", 400),
            ("", r#"{"preconditions":1}"#, 400),
            ("", r#"{"kind":"ConfigMap","apiVersion":"v1"}"#, 400),
            ("", r#"{"kind":"deleteoptions"}"#, 400),
        ];
        for (query, body, code) in table {
            assert_eq!(parse(query, body), Err(code), "{query} {body}");
        }
    }
}
