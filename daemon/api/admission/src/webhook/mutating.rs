//! Mutating webhooks run in sequence. Each receives the result of the previous ones.

use std::sync::Arc;

use hanse_schema::cause::quote;
use hanse_schema::kind::Kind;
use hanse_schema::patch::json_patch;

use crate::attributes::{Attributes, Operation};
use crate::reinvocation::Round;
use crate::review::VersionedObjects;
use crate::version;
use crate::warnings::Warnings;
use crate::webhook::{CallError, Webhook, Webhooks, note};
use hanse_api_http::memory;
use hanse_api_http::status::ApiError;

/// A webhook to call, with the objects to send.
#[derive(Clone, Copy)]
struct MatchedWebhook<'a> {
    webhook: &'a Webhook,
    kind: &'a Arc<Kind>,
    shown: &'a VersionedObjects,
}

impl Webhooks {
    /// Calls the matching webhooks, ordered by configuration name. Returns whether the object changed.
    ///
    /// # Errors
    /// A webhook denies the request, or returns no verdict while its `failurePolicy` is `Fail`.
    pub(crate) async fn mutate(
        &self,
        attributes: &Attributes<'_>,
        operation: &mut Operation,
        round: Round<'_>,
    ) -> Result<bool, ApiError> {
        let Round { state, again, steps, warnings } = round;
        let configurations = self.of(state, &attributes.origin, true);
        if again {
            steps.begin(&operation.object);
        }
        let mut any = false;
        for webhook in configurations.iter().flat_map(|webhooks| webhooks.iter()) {
            let Some(kind) = webhook.matches(attributes, operation)? else { continue };
            let shown = version::both(attributes, operation, &kind).await?;
            if !webhook.wants(attributes, &kind, &shown)? || (again && !steps.asks(&webhook.id)) {
                continue;
            }
            let matched = MatchedWebhook { webhook, kind: &kind, shown: &shown };
            let changed = self.mutate_by(matched, attributes, operation, warnings).await;
            let (changed, failure) = match changed {
                Ok(changed) => (changed, Ok(())),
                Err(error) => (false, webhook.failed(error)),
            };
            if changed {
                steps.changed();
                any = true;
            }
            if webhook.reinvoked {
                steps.invoked(webhook.id.clone());
            }
            failure?;
        }
        steps.end(&operation.object);
        Ok(any)
    }

    async fn mutate_by(
        &self,
        MatchedWebhook { webhook, kind, shown }: MatchedWebhook<'_>,
        attributes: &Attributes<'_>,
        operation: &mut Operation,
        warnings: &mut Warnings,
    ) -> Result<bool, CallError> {
        let refused = CallError::Refused;
        let mut verdict = self.ask(webhook, attributes, kind, shown, true).await?;
        note(warnings, webhook, &mut verdict);
        if !verdict.allowed {
            return Err(refused(verdict.refusal(&webhook.name)));
        }
        let Some(patch) = verdict.patch else { return Ok(false) };
        let Some(object) = &shown.object else {
            return Err(refused(ApiError::Internal(format!(
                "admission webhook {} attempted to modify the object, which is not supported for this operation",
                quote(&webhook.name)
            ))));
        };
        let made = json_patch::apply(object, &patch);
        let made = made.map_err(|error| refused(ApiError::Internal(error.to_string())))?;
        let (changed, taken) =
            version::taken(attributes.context, kind, &operation.object, object, &made).await.map_err(refused)?;
        memory::reserve_object(&taken).map_err(refused)?;
        operation.object = taken;
        Ok(changed)
    }
}
