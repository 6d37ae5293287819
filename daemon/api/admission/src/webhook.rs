//! Admission webhooks: the configurations of the request's logical cluster, and one call of one webhook.

pub(crate) mod mutating;
pub(crate) mod validating;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use hanse_schema::cause::quote;
use hanse_schema::kind::Kind;
use hanse_store::drill::is_drill;
use hanse_store::key::Key;
use hanse_store::object::Object;
use hanse_store::state::State;
use serde_json::Value;

use crate::activation::{Activation, Props, resource_target};
use crate::attributes::{Attributes, Operation};
use crate::authorizer;
use crate::compiled::CompiledCache;
use crate::condition::Conditions;
use crate::matching::Criteria;
use crate::review::{self, ReviewVersion, Verdict, VersionedObjects};
use crate::warnings::Warnings;
use hanse_api_egress::Post;
use hanse_api_egress::endpoint::{Endpoint, EndpointError};
use hanse_api_http::memory::{reserve_call, tree_bytes};
use hanse_api_http::status::ApiError;
use hanse_api_kinds::stored_object;
use hanse_api_publication::copy::Origin;

/// The storage name of MutatingWebhookConfigurations.
pub(crate) const MUTATING: &str = "mutatingwebhookconfigurations.admissionregistration.k8s.io";
/// The storage name of ValidatingWebhookConfigurations.
pub(crate) const VALIDATING: &str = "validatingwebhookconfigurations.admissionregistration.k8s.io";

/// Calls admission webhooks and caches their compiled configurations.
pub(crate) struct Webhooks {
    mutating: CompiledCache<Vec<Webhook>>,
    validating: CompiledCache<Vec<Webhook>>,
}

/// One webhook of a configuration.
pub(crate) struct Webhook {
    /// A unique id, because names need not be unique.
    id: String,
    name: String,
    endpoint: Result<Arc<Endpoint>, EndpointError>,
    criteria: Criteria,
    conditions: Conditions,
    fails_open: bool,
    /// Whether `sideEffects` allows calling it in a dry run.
    harmless: bool,
    /// Whether it has `reinvocationPolicy: IfNeeded`.
    reinvoked: bool,
    timeout: Duration,
    version: Option<ReviewVersion>,
}

/// A webhook call that failed or rejected the request.
pub(crate) enum CallError {
    /// The webhook returned no verdict. Its `failurePolicy` decides whether the request is rejected.
    Failed(String),
    /// The request is rejected regardless of `failurePolicy`.
    Refused(ApiError),
}

impl Webhooks {
    /// Starts with empty caches.
    pub(crate) fn new() -> Self {
        Self { mutating: CompiledCache::new(), validating: CompiledCache::new() }
    }

    fn of(&self, state: &State, origin: &Origin, mutating: bool) -> Vec<Arc<Vec<Webhook>>> {
        let (compiled, resource) = if mutating { (&self.mutating, MUTATING) } else { (&self.validating, VALIDATING) };
        compiled.all(state, origin, resource, compile)
    }

    /// Calls a webhook for an operation that matches it.
    async fn ask(
        &self,
        webhook: &Webhook,
        attributes: &Attributes<'_>,
        matched: &Kind,
        shown: &VersionedObjects,
        mutating: bool,
    ) -> Result<Verdict, CallError> {
        let failed = |why: String| CallError::Failed(format!("failed calling webhook {}: {why}", quote(&webhook.name)));
        if attributes.dry_run && !webhook.harmless {
            let why = format!("admission webhook {} does not support dry run", quote(&webhook.name));
            return Err(CallError::Refused(ApiError::BadRequest(why)));
        }
        let Some(version) = webhook.version else {
            return Err(failed(
                "could not create admission objects: webhook does not accept known AdmissionReview versions \
                               (v1, v1beta1)"
                    .to_owned(),
            ));
        };
        let endpoint =
            webhook.endpoint.as_ref().map_err(|error| failed(format!("could not get REST client: {error}")))?;
        let uid = stored_object::uuid(&*attributes.context.services.random);
        let Some(cluster) = attributes.context.cluster else {
            return Err(CallError::Refused(ApiError::MethodNotServed));
        };
        if is_drill(cluster.as_str()) {
            return Err(failed("the workspace is a drill, which calls no webhook".to_owned()));
        }
        let body = review::question(version, &uid, attributes, matched, shown);
        reserve_call(body.len()).map_err(CallError::Refused)?;
        let (endpoint, cluster) = (Arc::clone(endpoint), cluster.clone());
        let post = Post { endpoint, cluster, body, timeout: webhook.timeout, reports_timeout: true };
        let response = attributes.context.services.egress.post(post).await;
        // Also after a failure, so that `failurePolicy: Ignore` skips no response for which memory was lacking.
        reserve_call(response.as_deref().map_or(0, tree_bytes)).map_err(CallError::Refused)?;
        let response = response.map_err(|error| failed(format!("failed to call webhook: {error}")))?;
        Verdict::read(version, &uid, mutating, &response)
            .map_err(|error| reserve_call(0).map_or_else(CallError::Refused, |()| failed(error.to_string())))
    }
}

impl Webhook {
    fn of(configuration: &str, webhook: &Value, number: usize) -> Self {
        let text = |field: &str| webhook.get(field).and_then(Value::as_str).unwrap_or_default();
        let name = text("name").to_owned();
        let fails_open = text("failurePolicy") == "Ignore";
        let seconds = webhook.get("timeoutSeconds").and_then(Value::as_u64).unwrap_or(TIMEOUT_SECONDS);
        Self {
            id: format!("{configuration}/{name}/{number}"),
            endpoint: Endpoint::of(webhook.get("clientConfig").unwrap_or(&Value::Null)).map(Arc::new),
            criteria: Criteria::of_webhook(webhook),
            conditions: Conditions::compile(webhook.get("matchConditions"), false, fails_open),
            fails_open,
            harmless: matches!(text("sideEffects"), "None" | "NoneOnDryRun"),
            reinvoked: text("reinvocationPolicy") == "IfNeeded",
            timeout: Duration::from_secs(seconds.clamp(1, TIMEOUT_SECONDS_MAX)),
            version: ReviewVersion::choose(webhook.get("admissionReviewVersions")),
            name,
        }
    }

    /// The kind in whose version to present the operation, if the webhook's rules and selectors match.
    fn matches(&self, attributes: &Attributes<'_>, operation: &Operation) -> Result<Option<Arc<Kind>>, ApiError> {
        self.criteria.matches(attributes, operation)
    }

    /// Whether the conditions of the webhook hold for an operation that matches it.
    fn wants(&self, attributes: &Attributes<'_>, kind: &Kind, shown: &VersionedObjects) -> Result<bool, ApiError> {
        if self.conditions.is_empty() {
            return Ok(true);
        }
        let null = Value::Null;
        let request = Value::Object(attributes.request(kind));
        let props = Props {
            object: shown.object.as_ref().unwrap_or(&null),
            old: shown.old.as_ref().unwrap_or(&null),
            request: &request,
            params: &null,
            namespace: &null,
            authorizer: authorizer::of(attributes.context),
            resource: resource_target(attributes),
        };
        let met = self.conditions.met(&Activation::new(&props, &[]));
        met.map_err(|why| ApiError::forbidden(attributes.context.subject(&attributes.name), why))
    }

    /// Applies `failurePolicy` to a failed call.
    fn failed(&self, error: CallError) -> Result<(), ApiError> {
        match error {
            CallError::Failed(why) if self.fails_open => {
                tracing::warn!(webhook = self.id, why, "failing open");
                Ok(())
            }
            CallError::Failed(why) => Err(ApiError::Internal(why)),
            CallError::Refused(failure) => Err(failure),
        }
    }
}

/// The webhooks of a configuration, in its order.
fn compile(key: &Key, object: &Object) -> Vec<Webhook> {
    let value: Value = serde_json::from_slice(&object.bytes()).unwrap_or_default();
    let mut numbers: BTreeMap<&str, usize> = BTreeMap::new();
    let webhooks = value.get("webhooks").and_then(Value::as_array).map_or(&[][..], Vec::as_slice);
    let each = webhooks.iter().map(|webhook| {
        let name = webhook.get("name").and_then(Value::as_str).unwrap_or_default();
        let number = numbers.entry(name).or_default();
        *number += 1;
        Webhook::of(key.name(), webhook, *number - 1)
    });
    each.collect()
}

/// Moves a verdict's warnings and audit annotations into `warnings`.
fn note(warnings: &mut Warnings, webhook: &Webhook, verdict: &mut Verdict) {
    verdict.warnings.drain(..).for_each(|text| warnings.warn(text));
    for (key, value) in verdict.audit_annotations.drain(..) {
        warnings.audit(format!("{}/{key}", webhook.name), value);
    }
}

/// Upstream's default for `timeoutSeconds`.
const TIMEOUT_SECONDS: u64 = 10;
const TIMEOUT_SECONDS_MAX: u64 = 30;
