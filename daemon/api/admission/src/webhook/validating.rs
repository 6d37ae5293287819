//! Validating webhooks run concurrently, on the object as it will be stored.

use futures_util::future::join_all;
use hanse_store::state::State;

use crate::attributes::{Attributes, Operation};
use crate::review::{Verdict, VersionedObjects};
use crate::version;
use crate::warnings::Warnings;
use crate::webhook::{CallError, Webhook, Webhooks, note};
use hanse_api_http::status::ApiError;

impl Webhooks {
    /// Calls the matching webhooks. If several deny the request, returns the first denial in configuration order.
    ///
    /// # Errors
    /// A webhook denies the request, or returns no verdict while its `failurePolicy` is `Fail`.
    pub(crate) async fn validate(
        &self,
        attributes: &Attributes<'_>,
        operation: &Operation,
        state: &State,
        warnings: &mut Warnings,
    ) -> Result<(), ApiError> {
        let configurations = self.of(state, &attributes.origin, false);
        let mut matched = Vec::new();
        // Convert the objects only once for each version.
        let mut forms: Vec<(String, VersionedObjects)> = Vec::new();
        for webhook in configurations.iter().flat_map(|webhooks| webhooks.iter()) {
            let Some(kind) = webhook.matches(attributes, operation)? else { continue };
            let form = kind.api_version();
            if !forms.iter().any(|(known, _)| *known == form) {
                forms.push((form.clone(), version::both(attributes, operation, &kind).await?));
            }
            let shown = forms.iter().find(|(known, _)| *known == form);
            if let Some((_, shown)) = shown
                && !webhook.wants(attributes, &kind, shown)?
            {
                continue;
            }
            matched.push((webhook, kind));
        }
        let calls = matched.iter().filter_map(|(webhook, kind)| {
            let form = kind.api_version();
            let (_, shown) = forms.iter().find(|(known, _)| *known == form)?;
            Some(async move { (*webhook, self.ask(webhook, attributes, kind, shown, false).await) })
        });
        let mut first = Ok(());
        for (webhook, verdict) in join_all(calls).await {
            let result = judge(webhook, verdict, warnings);
            first = first.and(result);
        }
        first
    }
}

fn judge(webhook: &Webhook, verdict: Result<Verdict, CallError>, warnings: &mut Warnings) -> Result<(), ApiError> {
    match verdict {
        Ok(mut verdict) => {
            note(warnings, webhook, &mut verdict);
            if verdict.allowed { Ok(()) } else { Err(verdict.refusal(&webhook.name)) }
        }
        Err(error) => webhook.failed(error),
    }
}
