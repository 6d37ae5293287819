//! Lets the cluster judge an order within the user's request.

use std::time::Duration;

use bytes::Bytes;
use hanse_base::id::ClusterId;
use hanse_delivery::errand::{Purpose, Verdict};
use hanse_delivery::order::{CLUSTER_AWAY, Condition, DELIVERED, content, put_condition};
use hanse_schema::kind::Kind;
use hanse_schema::metadata;
use hanse_schema::value::text;
use http_body_util::{BodyExt, Limited};
use serde::de::DeserializeOwned;
use serde_json::Value;

use super::Delivery;
use super::defaults::completed;
use hanse_api_context::Context;
use hanse_api_context::services::Services;
use hanse_api_http::status::{ApiError, Cause, Subject, qualified};
use hanse_api_mount::relay;

/// A slower verdict comes later, as a condition.
const TIMEOUT: Duration = Duration::from_secs(5);
const VERDICT_BYTES_MAX: usize = 4 << 20;

/// Adds the cluster's warnings, and to a workload its defaults. An order that cannot be judged is stored, with a warning and a condition.
///
/// # Errors
/// 422 or 403 with the cluster's refusal; 429 for a user with too many open requests.
pub(super) async fn judge(
    context: &Context<'_>,
    consumer: &ClusterId,
    delivery: &Delivery,
    order: &mut Value,
    warnings: &mut Vec<String>,
) -> Result<(), ApiError> {
    let _permit = context.services.concurrency.take(consumer, &context.user.name)?;
    let resource = qualified(&context.kind.group, &context.kind.plural);
    let purpose = Purpose::DryRun { resource };
    let verdict: Verdict = match ask(context.services, consumer, delivery, purpose, order.to_string().into()).await {
        Ok(verdict) => verdict,
        Err(why) => {
            warnings.push(format!("stored, but not checked or delivered yet: {why}"));
            let item = Condition::unmet(CLUSTER_AWAY, &why).item(DELIVERED, order, &context.now_text());
            put_condition(&mut order["status"], item);
            return Ok(());
        }
    };
    context.warnings.add(&verdict.warnings);
    expect_accepted(&verdict, context.kind, metadata::name(order))?;
    warnings.extend(verdict.warnings);
    if let Some(judged) = verdict.content {
        let content = completed(order, judged);
        take_content(order, content);
    }
    Ok(())
}

/// Replaces the fields of an object that its user writes.
fn take_content(object: &mut Value, given: Value) {
    let before: Vec<String> = content(object).map(|(name, _)| name.clone()).collect();
    let Some(fields) = object.as_object_mut() else { return };
    fields.retain(|name, _| !before.contains(name) || given.get(name).is_some());
    fields.extend(content(&given).map(|(name, value)| (name.clone(), value.clone())));
}

/// # Errors
/// The cluster's refusal.
fn expect_accepted(verdict: &Verdict, kind: &Kind, name: &str) -> Result<(), ApiError> {
    let Some(refusal) = &verdict.refusal else { return Ok(()) };
    if verdict.is_forbidden {
        let why = refusal.split_once(" is forbidden: ").map_or(&**refusal, |(_, why)| why);
        return Err(ApiError::forbidden(Subject::new(&kind.group, &kind.plural, name), why));
    }
    // kubectl prints each cause after its field.
    let field =
        |cause: &'_ Value| cause["field"].as_str().filter(|field| !field.is_empty()).unwrap_or("spec").to_owned();
    let cause = |cause: &Value| Cause::new(text(&cause["reason"]), text(&cause["message"]), &field(cause));
    let mut causes: Vec<Cause> = verdict.causes.iter().map(cause).collect();
    if causes.is_empty() {
        causes.push(Cause::new("FieldValueForbidden", refusal, "spec"));
    }
    Err(ApiError::invalid(&kind.group, &kind.kind, name, causes))
}

/// The agent's response, or why there is none.
pub(super) async fn ask<T: DeserializeOwned>(
    services: &Services,
    consumer: &ClusterId,
    delivery: &Delivery,
    purpose: Purpose,
    body: Bytes,
) -> Result<T, String> {
    let ((cluster, mount), errand) = (delivery.destination(consumer)?, delivery.errand(consumer, purpose));
    let away = || format!("cluster {cluster} is out of reach");
    let exchange = async {
        let request = http::Request::post("/").body(body).ok()?;
        let response = relay::send(&services.tunnels, &*services.federation, &mount, &errand, request).await.ok()?;
        let is_verdict = response.status().is_success();
        let body = Limited::new(response.into_body(), VERDICT_BYTES_MAX).collect().await.ok()?.to_bytes();
        if is_verdict {
            return serde_json::from_slice(&body).ok().map(Ok);
        }
        let status: Value = serde_json::from_slice(&body).ok()?;
        Some(Err(status["message"].as_str()?.to_owned()))
    };
    match tokio::time::timeout(TIMEOUT, exchange).await {
        Ok(verdict) => verdict.unwrap_or_else(|| Err(away())),
        Err(_) => Err(format!("cluster {cluster} has not answered within {TIMEOUT:?}")),
    }
}
