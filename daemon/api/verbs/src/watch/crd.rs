//! Notifies a watch of custom resources when their CRD or their binding changes.

use futures_util::future::select_all;
use hanse_base::id::{ClusterId, Revision};
use hanse_schema::export::BINDINGS;
use hanse_store::history::Compacted;
use hanse_store::key::Key;
use hanse_store::watch_hub::{Batch, Subscription};

use hanse_api_context::Context;
use hanse_api_context::services::Services;
use hanse_api_kinds::view::View;
use hanse_api_publication::excerpt::scope;

/// The CRD that a watch of custom resources depends on. When it changes, the stream ends, as upstream, and the client
/// resumes from its last revision under the new CRD. After it is deleted no client can resume, so the stream first
/// sends the deletions of its objects.
pub(super) struct Crd {
    key: Key,
    /// The logical cluster that binds it.
    consumer: Option<ClusterId>,
    /// Subscriptions to the CRDs stored with this one, and to the consumer's bindings.
    changes: Vec<Subscription>,
}

impl Crd {
    pub(super) fn of(context: &Context<'_>) -> Option<Self> {
        let (key, hub) = (context.view.found().crd.clone()?, context.home.hub());
        let consumer = context.kind.bound_as().and(context.cluster);
        let scopes = [scope(key.resource(), Some(&key.cluster()))]
            .into_iter()
            .chain(consumer.map(|cluster| scope(BINDINGS, Some(cluster))));
        Some(Self {
            key,
            consumer: consumer.cloned(),
            changes: scopes.map(|scope| hub.subscribe(scope, hub.tip())).collect(),
        })
    }

    /// Waits until a CRD or a binding is written. Never completes for a stream without a CRD.
    pub(super) async fn written(crd: &mut Option<Self>) -> Result<Batch, Compacted> {
        match crd {
            Some(crd) => select_all(crd.changes.iter_mut().map(|changes| Box::pin(changes.next()))).await.0,
            None => std::future::pending().await,
        }
    }

    /// Compares the current CRD with the stream's. Reads it from the watch hub's state, so it is at least as new as any
    /// event of the stream.
    pub(super) fn change(&self, services: &Services, view: &mut View) -> Change {
        let (state, kind) = (services.federation.local().hub().view(), view.kind());
        match self.consumer.as_ref().map(|cluster| services.crds.key(&state, cluster, (&kind.group, &kind.plural))) {
            Some(Some(key)) if key == self.key => {}
            // Another binding has taken the objects over.
            Some(Some(key)) if key.namespace() == self.key.namespace() => return Change::Redefined,
            Some(_) => return Change::Removed(state.revision()),
            None => {}
        }
        match state.get(&self.key) {
            None => return Change::Removed(state.revision()),
            Some(object) if object.revision() == view.found().since => return Change::None,
            Some(_) => {}
        }
        let found = services.crds.at(&state, &self.key, &kind.version);
        if found.is_some_and(|found| view.renew(&found)) { Change::None } else { Change::Redefined }
    }
}

/// The change of a CRD since a stream started.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Change {
    /// The kind is unchanged.
    None,
    /// The kind's definition has changed.
    Redefined,
    /// Neither the CRD nor its objects exist at this revision.
    Removed(Revision),
}
