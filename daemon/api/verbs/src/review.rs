//! Reviews: queries about users and their permissions. The client POSTs one and gets the result in the response.
//! Nothing is stored.
//!
//! Kinds: `SelfSubjectReview` and `TokenReview` (authentication.k8s.io), `SelfSubjectAccessReview`,
//! `SubjectAccessReview`, `LocalSubjectAccessReview` and `SelfSubjectRulesReview` (authorization.k8s.io).

use std::sync::Arc;

use bytes::Bytes;
use hanse_schema::validate;
use hanse_schema::value::text;
use http::StatusCode;
use serde_json::{Value, json};

use crate::body::decoded;
use crate::call::Call;
use crate::response_format::ResponseFormat;
use crate::token_review;
use hanse_api_authn::user::User;
use hanse_api_authz::decision::{DENIED, Rights};
use hanse_api_authz::policies::Freshness;
use hanse_api_authz::policy::Policy;
use hanse_api_authz::rule::{Action, Rule};
use hanse_api_export::maximum;
use hanse_api_http::body::Response;
use hanse_api_http::headers::DEEP_REVIEW;
use hanse_api_http::query::WriteOptions;
use hanse_api_http::response;
use hanse_api_http::status::ApiError;

/// Evaluates the review in the body.
pub(crate) async fn create(call: &Call<'_>, body: Bytes) -> Result<Response, ApiError> {
    let form = ResponseFormat::of(call)?;
    let options = WriteOptions::parse(call.query, "CreateOptions")?;
    let (mut review, warnings) = decoded(call, &body, options.field_validation)?;
    let mut causes = Vec::new();
    (call.kind.rules.validate)(&review, &mut causes);
    let status = match &*call.kind.kind {
        "SelfSubjectReview" => json!({"userInfo": call.user.to_json()}),
        "TokenReview" => token_review::status(call, &review).await?,
        "SelfSubjectAccessReview" => match call.claim {
            Some(claim) => {
                let allowed =
                    hanse_api_export::review::allows(call, &claim.export, &review["spec"]["resourceAttributes"])
                        .await?;
                json!({"allowed": allowed})
            }
            None => access(call, call.user, &review["spec"]).await?,
        },
        "SelfSubjectRulesReview" => rules(call, text(&review["spec"]["namespace"])).await?,
        "SubjectAccessReview" | "LocalSubjectAccessReview" => {
            access(call, &User::from_json(&review["spec"], "user"), &review["spec"]).await?
        }
        other => return Err(ApiError::Internal(format!("{other} is no review"))),
    };
    if !causes.is_empty() {
        return Err(ApiError::invalid(&call.kind.group, &call.kind.kind, "", causes));
    }
    review["status"] = status;
    // Put the fields in the order of the kind's table, as in every response.
    let review =
        hanse_schema::decode::object::redecode(call.kind, &review, hanse_schema::decode::FieldValidation::Ignore)?
            .value;
    let mut response = form.object(StatusCode::CREATED, &Bytes::from(review.to_string()))?;
    response::warn(&mut response, &warnings);
    response::warn(&mut response, &validate::warnings(call.kind, &review, None));
    Ok(response)
}

async fn policy(call: &Call<'_>) -> Result<Arc<Policy>, ApiError> {
    call.services.policies.of(call.cluster.ok_or(ApiError::MethodNotServed)?, call.user, Freshness::Newest).await
}

/// The status of an access review: whether the user may perform the action in `spec`.
async fn access(call: &Call<'_>, user: &User, spec: &Value) -> Result<Value, ApiError> {
    let is_deep = call.header(DEEP_REVIEW) == Some(b"true");
    if is_deep && !call.user.is_master() {
        return Err(ApiError::forbidden(call.subject(""), "deep reviews are for system:masters"));
    }
    let action = match spec.get("nonResourceAttributes") {
        Some(asked) => Action::on_path(text(&asked["verb"]), text(&asked["path"])),
        None => {
            let [verb, group, resource, subresource, namespace, name] =
                ["verb", "group", "resource", "subresource", "namespace", "name"]
                    .map(|field| text(&spec["resourceAttributes"][field]));
            Action { verb, group, resource, subresource, namespace, name, path: None }
        }
    };
    let is_public = action.path.is_some_and(|path| ["/healthz", "/livez", "/readyz", "/version"].contains(&path));
    let policy = policy(call).await?;
    let rights = Rights::of(user, &policy);
    // kcp allows these before its chain of authorizers, which gives the reasons.
    if is_public || user.is_master() {
        return Ok(json!({"allowed": true}));
    }
    let mut is_allowed = if is_deep { rights.grant(&action) } else { rights.allow(&action) };
    if is_allowed
        && let Some(crd) =
            call.services.crds.key(&call.home.read_local(), &policy.cluster, (action.group, action.resource))
    {
        is_allowed = match maximum::check(call.services, &crd, user, policy.cluster.as_str(), &action).await {
            Err(failure) if failure.code() != 403 => {
                return Ok(json!({"allowed": false, "reason": DENIED, "evaluationError": failure.message()}));
            }
            checked => checked.is_ok(),
        };
    }
    Ok(match is_allowed {
        true => json!({"allowed": true, "reason": "access granted"}),
        false if is_deep || rights.has_required_groups() => json!({"allowed": false, "reason": DENIED}),
        false => json!({"allowed": false, "denied": true, "reason": DENIED}),
    })
}

/// The status of a rules review: all permissions of the requesting user in a namespace.
async fn rules(call: &Call<'_>, namespace: &str) -> Result<Value, ApiError> {
    let policy = policy(call).await?;
    let (mut on_resources, mut on_paths) = (Vec::new(), Vec::new());
    let rights = Rights::of(call.user, &policy);
    for Rule { verbs, groups, resources, names, paths } in rights.rules(namespace).chain(rights.managing_rules()) {
        if paths.is_empty() {
            on_resources
                .push(json!({"verbs": verbs, "apiGroups": groups, "resources": resources, "resourceNames": names}));
        } else {
            on_paths.push(json!({"verbs": verbs, "nonResourceURLs": paths}));
        }
    }
    Ok(json!({"resourceRules": on_resources, "nonResourceRules": on_paths, "incomplete": false}))
}
