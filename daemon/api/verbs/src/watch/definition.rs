//! Tells a watch of custom resources when their definition or their binding changes.

use futures_util::future::select_all;
use hanse_base::id::{ClusterId, Revision};
use hanse_schema::export::BINDINGS;
use hanse_store::history::Compacted;
use hanse_store::hub::{Batch, Subscription};
use hanse_store::key::Key;

use hanse_api_context::Context;
use hanse_api_context::services::Services;
use hanse_api_kinds::view::View;
use hanse_api_publication::excerpt::scope;

/// What a stream of custom resources rests on. When it changes the stream ends, as upstream, and the client comes again from where it
/// was: what it is sent from there on is made by the new definition. When it has gone nobody can ask for anything any more, so the
/// stream first tells how its objects have gone.
pub(super) struct Definition {
    key: Key,
    /// The logical cluster that binds it.
    consumer: Option<ClusterId>,
    /// What is written of definitions like it, and of the consumer's bindings.
    changes: Vec<Subscription>,
}

impl Definition {
    pub(super) fn of(context: &Context<'_>) -> Option<Self> {
        let (key, hub) = (context.view.found().definition.clone()?, context.home.hub());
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

    /// Waits until a definition is written; for ever where the stream rests on none.
    pub(super) async fn written(definition: &mut Option<Self>) -> Result<Batch, Compacted> {
        match definition {
            Some(definition) => {
                select_all(definition.changes.iter_mut().map(|changes| Box::pin(changes.next()))).await.0
            }
            None => std::future::pending().await,
        }
    }

    /// What it says of the kind now. It is looked up where the stream's events come from: it is not older than any of them.
    pub(super) fn change(&self, services: &Services, view: &mut View) -> Change {
        let (state, kind) = (services.federation.local().hub().view(), view.kind());
        match self
            .consumer
            .as_ref()
            .map(|cluster| services.definitions.key(&state, cluster, (&kind.group, &kind.plural)))
        {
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
        let found = services.definitions.at(&state, &self.key, &kind.version);
        if found.is_some_and(|found| view.renew(&found)) { Change::None } else { Change::Redefined }
    }
}

/// What has become of a definition since a stream began.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Change {
    /// It says the same of the kind.
    None,
    /// It says something else.
    Redefined,
    /// It is not there in the state of this revision, and neither are its objects.
    Removed(Revision),
}
