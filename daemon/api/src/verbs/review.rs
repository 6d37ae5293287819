//! Reviews: questions about users and what they may do, which are asked by a POST and answered in its answer. Nothing is stored.
//!
//! Kinds: `SelfSubjectReview` and `TokenReview` (authentication.k8s.io), `SelfSubjectAccessReview`, `SubjectAccessReview`,
//! `LocalSubjectAccessReview` and `SelfSubjectRulesReview` (authorization.k8s.io).

use bytes::Bytes;
use hanse_schema::validate;
use http::StatusCode;
use serde_json::{Value, json};

use crate::auth::authorize::may_everything;
use crate::auth::user::User;
use crate::http::answer;
use crate::http::body::Answer;
use crate::http::query::WriteOptions;
use crate::http::status::Failure;
use crate::verbs::body::decoded;
use crate::verbs::call::Call;
use crate::verbs::form::Form;
use crate::verbs::token_review;

/// Answers the question in the body.
pub(crate) async fn create(call: &Call<'_>, body: Bytes) -> Result<Answer, Failure> {
    let form = Form::of(call)?;
    let options = WriteOptions::parse(call.query, "CreateOptions")?;
    let (mut review, warnings) = decoded(call, &body, options.field_validation)?;
    let mut causes = Vec::new();
    (call.kind.rules.validate)(&review, &mut causes);
    let status = match &*call.kind.kind {
        "SelfSubjectReview" => json!({"userInfo": call.user.to_json()}),
        "TokenReview" => token_review::status(call, &review, &mut causes).await?,
        "SelfSubjectAccessReview" => access(call.user, &review["spec"]),
        "SelfSubjectRulesReview" => rules(call.user),
        "SubjectAccessReview" | "LocalSubjectAccessReview" => access(&subject(&review), &review["spec"]),
        other => return Err(Failure::Internal(format!("{other} is no review"))),
    };
    if !causes.is_empty() {
        return Err(Failure::invalid(&call.kind.group, &call.kind.kind, "", causes));
    }
    review["status"] = status;
    // The fields come in the order of the table, as in every answer.
    let review =
        hanse_schema::decode::redecode(call.kind, &review, hanse_schema::decode::FieldValidation::Ignore)?.value;
    let mut answer = form.object(StatusCode::CREATED, &Bytes::from(review.to_string()))?;
    answer::warn(&mut answer, &warnings);
    answer::warn(&mut answer, &validate::warnings(call.kind, &review, None));
    Ok(answer)
}

/// The user that a review is about.
fn subject(review: &Value) -> User {
    let spec = &review["spec"];
    let text = |field: &str| spec[field].as_str().unwrap_or_default().to_owned();
    let groups = spec["groups"].as_array().into_iter().flatten().filter_map(Value::as_str).map(str::to_owned);
    User { name: text("user"), uid: text("uid"), groups: groups.collect(), ..User::default() }
}

/// Whether a user may do what the spec says.
fn access(user: &User, spec: &Value) -> Value {
    if may_everything(user) {
        return json!({"allowed": true, "reason": "administrators may do everything"});
    }
    let path = spec["nonResourceAttributes"]["path"].as_str().unwrap_or_default();
    let first = path.trim_start_matches('/').split('/').next().unwrap_or_default();
    let public = path.starts_with('/') && matches!(first, "healthz" | "livez" | "readyz" | "version");
    json!({"allowed": public})
}

/// Everything that a user may do in a namespace.
fn rules(user: &User) -> Value {
    let public = json!({"verbs": ["get"], "nonResourceURLs": ["/healthz", "/livez", "/readyz", "/version"]});
    if may_everything(user) {
        json!({
            "resourceRules": [{"verbs": ["*"], "apiGroups": ["*"], "resources": ["*"]}],
            "nonResourceRules": [{"verbs": ["*"], "nonResourceURLs": ["*"]}],
            "incomplete": false,
        })
    } else {
        json!({"resourceRules": [], "nonResourceRules": [public], "incomplete": false})
    }
}
