//! Ends a watch with 410 when objects enter or leave its lists without events of their own. The client then lists again.

use std::sync::Arc;

use futures_util::future::select_all;
use hanse_base::id::Revision;
use hanse_schema::export::BINDINGS;
use hanse_store::event_kind::EventKind;
use hanse_store::history::Event;
use hanse_store::key::Scope;
use hanse_store::object::Object;
use hanse_store::watch_hub::Subscription;
use hanse_store::workspace::{WORKSPACES, is_inactive};

use super::bound_kinds::changes_kinds;
use crate::selection::is_across_consumers;
use hanse_api_context::Context;
use hanse_api_export::bound_schemas;
use hanse_api_http::status::ApiError;
use hanse_api_kinds::binding::{Binding, EXPORT_LABEL, hashed};
use hanse_api_kinds::logical_cluster::LOGICAL_CLUSTERS;
use hanse_api_kinds::stored_object::parsed;
use hanse_api_publication::excerpt::scope;

/// A subscription to one cause.
pub(super) struct Relist {
    changes: Subscription,
    is_cause: Box<dyn Fn(&Event) -> bool + Send + Sync>,
    why: &'static str,
}

impl Relist {
    /// The causes that can end a request's watch. `after` is a revision that its selection already reflects.
    pub(super) fn of(call: &Context<'_>, after: Revision) -> Vec<Self> {
        let mut all = Vec::new();
        if is_across_consumers(call) {
            let home = Arc::clone(call.home);
            let turns = move |event: &Event| {
                is_inactive(&event.object) != event.previous.as_deref().is_some_and(is_inactive)
                    && home.read_local().count(&scope(BINDINGS, Some(&event.key.cluster()))) > 0
            };
            let why = "a consumer may have become inactive, or active again";
            all.push(Self::new(call, scope(LOGICAL_CLUSTERS, None), after, turns, why));
        }
        // Workspaces have no claim labels, so the selection holds the claims as they were.
        if let Some(claim) = call.claim.filter(|_| call.storage() == WORKSPACES) {
            let label = hashed(&claim.export);
            let differs = move |event: &Event| {
                let now = (event.kind != EventKind::Deleted).then_some(&*event.object);
                claim_on_workspaces(event.previous.as_deref(), &label) != claim_on_workspaces(now, &label)
            };
            let why = "a claim on workspaces may have changed";
            all.push(Self::new(call, scope(BINDINGS, call.cluster), after.min(claim.read_at), differs, why));
        }
        if bound_schemas::is_asked(call) {
            let why = "the workspace may have bound other schemas";
            all.push(Self::new(call, scope(BINDINGS, call.cluster), after, changes_kinds, why));
        }
        all
    }

    fn new(
        call: &Context<'_>,
        scope: Scope,
        after: Revision,
        is_cause: impl Fn(&Event) -> bool + Send + Sync + 'static,
        why: &'static str,
    ) -> Self {
        Self { changes: call.home.hub().subscribe(scope, after), is_cause: Box::new(is_cause), why }
    }

    /// Waits for one of the causes, and returns the 410. Never completes without any. Cancel safe.
    pub(super) async fn first(all: &mut [Self]) -> ApiError {
        if all.is_empty() {
            return std::future::pending().await;
        }
        select_all(all.iter_mut().map(|one| Box::pin(one.caused()))).await.0
    }

    async fn caused(&mut self) -> ApiError {
        while self.changes.next().await.is_ok_and(|batch| !batch.events.iter().any(|event| (self.is_cause)(event))) {}
        ApiError::Expired(format!("too old resource version: {}", self.why))
    }
}

/// The verbs, the selector and the places of a binding's claim on Workspaces, if it binds the export of this label.
fn claim_on_workspaces(binding: Option<&Object>, label: &str) -> Option<impl PartialEq + use<>> {
    let binding = binding.filter(|binding| binding.label(EXPORT_LABEL) == Some(label))?;
    let claims = Binding::of(&parsed(&binding.bytes()).ok()?).claims;
    let claim = claims.into_iter().find(|claim| claim.storage == WORKSPACES)?;
    Some((claim.verbs, claim.selector.to_string(), claim.places))
}
