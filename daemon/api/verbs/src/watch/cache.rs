//! Ends a watch of a cached resource with 410 when its objects come from another place, or from none. The entries at the
//! old place are deleted then, and the client must not take that for the deletion of the objects.

use futures_util::future::select_all;
use hanse_base::id::Revision;
use hanse_store::history::Compacted;
use hanse_store::key::{Key, Scope};
use hanse_store::state::State;
use hanse_store::watch_hub::{Batch, Subscription};

use hanse_api_context::Context;
use hanse_api_context::services::Services;
use hanse_api_export::cache::source::CacheSource;
use hanse_api_http::status::ApiError;
use hanse_api_kinds::crds::ServedKind;

/// The place that a watch reads, and subscriptions to what can change it.
pub(super) struct CacheWatch {
    /// `None` if the client's revision may be from another place.
    entries: Option<Scope>,
    changes: Vec<Subscription>,
}

impl CacheWatch {
    /// For a watch that begins in `state`, with the events after `after`. `None` for other kinds.
    pub(super) fn of(call: &Context<'_>, state: &State, after: Revision) -> Result<Option<Box<Self>>, ApiError> {
        let Some(source) = CacheSource::of_kind(call.services, state, call.view.found())? else { return Ok(None) };
        let inputs = source.inputs(state);
        let is_known = inputs.iter().filter_map(|key| state.get(key)).all(|input| input.revision() <= after);
        let subscribe = |key: &Key| {
            let namespace = Some(key.namespace().to_owned());
            let beside = Scope { resource: key.resource().to_owned(), cluster: Some(key.cluster()), namespace };
            call.home.hub().subscribe(beside, state.revision())
        };
        let changes = inputs.iter().map(subscribe).collect();
        Ok(Some(Box::new(Self { entries: is_known.then_some(source.entries), changes })))
    }

    /// Waits until the place may have changed. Never completes for other kinds.
    pub(super) async fn written(cache: &mut Option<Box<Self>>) -> Result<Batch, Compacted> {
        let Some(cache) = cache else { return std::future::pending().await };
        select_all(cache.changes.iter_mut().map(|changes| Box::pin(changes.next()))).await.0
    }

    /// Checks the place in the watch hub's state, which is at least as new as any event of the stream.
    pub(super) fn check(&self, services: &Services, found: &ServedKind) -> Result<(), ApiError> {
        match CacheSource::of_kind(services, &services.federation.local().hub().view(), found) {
            Ok(Some(source)) if Some(&source.entries) == self.entries.as_ref() => Ok(()),
            _ => {
                Err(ApiError::Expired("too old resource version: the cached resource has moved or changed".to_owned()))
            }
        }
    }
}
