//! Serves this group's publications to other regions, from linearizable reads.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::select_all;
use hanse_base::id::{ClusterId, Epoch, Revision};
use hanse_store::event_kind::EventKind;
use hanse_store::history::{Compacted, Event};
use hanse_store::home::Home;
use hanse_store::key::Key;
use hanse_store::state::State;
use hanse_store::watch_hub::Subscription;
use tokio::sync::watch;

use crate::excerpt::{CLUSTER_ROLES, DECIDING, EXPORTS, OF_PROVIDERS, PUBLISHED, excerpt, scope};
use crate::message::{Item, Page, PublicationRequest, RESPONSE_BYTES_MAX};
use crate::parameters::{self, Reference};
use crate::stay;
use hanse_api_http::body::Body;
use hanse_api_http::federation::ForwardedResponse;
use hanse_api_http::status::ApiError;
use hanse_api_kinds::crds::CrdCache;
use hanse_api_kinds::logical_cluster::LOGICAL_CLUSTERS;

/// A page ends with the object that reaches one of these limits.
const PAGE_BYTES: usize = 1 << 20;
const PAGE_ITEMS: usize = 1_000;
/// The most arrivals in a page of changes. Each adds all publications of its logical cluster.
const ARRIVALS_MAX: usize = 32;
/// The longest wait for a change.
const WAIT_MAX: Duration = Duration::from_secs(60);

/// Responds to a request. Returns 503 as soon as `closing` becomes true.
pub async fn respond(
    home: &dyn Home,
    crds: &CrdCache,
    question: &[u8],
    mut closing: watch::Receiver<bool>,
) -> ForwardedResponse {
    let page = tokio::select! {
        page = page(home, crds, question) => page,
        _ = closing.wait_for(|closing| *closing) => Err(ApiError::Unavailable("the server is shutting down".to_owned())),
    };
    let bytes = page.and_then(|page| serde_json::to_vec(&page).map_err(|error| ApiError::Internal(error.to_string())));
    let (status, body) = bytes.map_or_else(|failure| (failure.code(), failure.to_bytes()), |bytes| (200, bytes.into()));
    ForwardedResponse { status, headers: Vec::new(), body: Body::whole(body) }
}

async fn page(home: &dyn Home, crds: &CrdCache, question: &[u8]) -> Result<Page, ApiError> {
    match serde_json::from_slice(question).map_err(|error| ApiError::BadRequest(error.to_string()))? {
        PublicationRequest::Cluster { cluster, known } => {
            of_cluster(crds, &*stay::opened(home, &cluster).await?, &cluster, known)
        }
        PublicationRequest::List { after } => {
            let after = after.map(|(resource, cluster, name)| {
                let (namespace, name) = name.split_once('/').unwrap_or(("", &name));
                Key::new(&resource, &cluster, namespace, name)
            });
            let after = after.transpose().map_err(|error| ApiError::BadRequest(error.to_string()))?;
            let (state, scopes) = (
                home.read_linearizable().await?,
                PUBLISHED.iter().map(|resource| scope(resource, None)).collect::<Vec<_>>(),
            );
            let keys = scopes.iter().flat_map(|scope| state.list(scope, after.as_ref())).map(|(key, _)| key);
            let served = keys.filter(|key| !stay::is_away(&state, &key.cluster()));
            let page = filled(crds, &state, served, PAGE_ITEMS, PAGE_BYTES);
            let doors = page.items.iter().filter(|item| item.resource == LOGICAL_CLUSTERS);
            let arrivals = doors.filter_map(|item| stay::later_stay(&state, item.cluster.clone())).collect();
            Ok(Page { arrivals, ..page })
        }
        PublicationRequest::Unsettled { mut clusters, since } => {
            let state = home.read_linearizable().await?;
            clusters.retain(|cluster| stay::is_unsettled(&state, cluster, since));
            Ok(Page { revision: state.revision(), unsettled: clusters, ..Page::default() })
        }
        PublicationRequest::Changes { after, wait_ms } => {
            changes(home, crds, after, Duration::from_millis(wait_ms).min(WAIT_MAX)).await
        }
        PublicationRequest::Head { known, wait_ms } => {
            Ok(head(home, known, Duration::from_millis(wait_ms).min(WAIT_MAX)).await)
        }
    }
}

/// Returns the revision of the last published change. Reads the local replica: if that lags, the caller only learns of
/// a change later.
async fn head(home: &dyn Home, known: Revision, wait: Duration) -> Page {
    let newest = |state: &State| {
        // A restore can change everything without an event.
        let begun = state.restored().map(|restored| restored.begun);
        PUBLISHED.iter().map(|resource| state.newest_change(resource)).chain(begun).max().unwrap_or_default()
    };
    let view = home.read_local();
    if newest(&view) == known {
        let subscribe = |resource: &&str| home.hub().subscribe(scope(resource, None), view.revision());
        let subscriptions = PUBLISHED.iter().map(subscribe).collect();
        drop(view);
        tokio::time::timeout(wait, any_event(subscriptions)).await.unwrap_or_default();
    }
    Page { revision: newest(&home.read_local()), ..Page::default() }
}

fn of_cluster(crds: &CrdCache, state: &State, cluster: &ClusterId, known: Option<Revision>) -> Result<Page, ApiError> {
    if stay::is_away(state, cluster) {
        return match state.home_of(cluster).filter(|home| *home != state.group()) {
            Some(heir) => Ok(Page { heir: Some(heir.clone()), ..Page::default() }),
            None => Err(ApiError::Unavailable(format!("{cluster} has not arrived yet"))),
        };
    }
    let revision = DECIDING.iter().map(|resource| state.last_change(cluster, resource)).max().unwrap_or_default();
    if known == Some(revision) {
        return Ok(Page { revision, ..Page::default() });
    }
    let scopes = DECIDING.map(|resource| scope(resource, Some(cluster)));
    let keys = scopes.iter().flat_map(|scope| state.list(scope, None)).map(|(key, _)| key);
    match filled(crds, state, keys, usize::MAX, RESPONSE_BYTES_MAX) {
        Page { more: true, .. } => Err(ApiError::TooLarge(format!("{cluster} publishes more than one answer holds"))),
        page => Ok(Page { revision, ..page }),
    }
}

/// Returns the current value at each changed key, so it does not matter whether a list page has already included it.
async fn changes(home: &dyn Home, crds: &CrdCache, after: Revision, wait: Duration) -> Result<Page, ApiError> {
    let expired = |error: Compacted| ApiError::Expired(error.to_string());
    let mut subscriptions: Vec<_> =
        PUBLISHED.iter().map(|resource| home.hub().subscribe(scope(resource, None), after)).collect();
    let mut events = Vec::new();
    let waiting = async {
        while events.is_empty() {
            events =
                select_all(subscriptions.iter_mut().map(|subscription| Box::pin(subscription.next()))).await.0?.events;
        }
        Ok(())
    };
    let references = Reference::all(crds, &home.read_local());
    let of_parameters = references.iter().flat_map(Reference::scopes).map(|scope| home.hub().subscribe(scope, after));
    let of_parameters: Vec<Subscription> = of_parameters.collect();
    tokio::select! {
        biased;
        waited = tokio::time::timeout(wait, waiting) => waited.unwrap_or(Ok(())).map_err(expired)?,
        () = any_event(of_parameters) => {}
    }
    let state = home.read_linearizable().await?;
    if after > state.revision() {
        return Err(expired(Compacted { oldest: state.oldest() }));
    }
    let mut revision = state.revision();
    for subscription in &mut subscriptions {
        while subscription.position() < revision
            && let Some(batch) = subscription.take().map_err(expired)?
        {
            events.extend(batch.events);
        }
        revision = revision.min(subscription.position());
    }
    events.retain(|event| event.revision <= revision);
    let all = events.len();
    events.retain(|event| !stay::is_away(&state, &event.key.cluster()));
    events.sort_by_key(|event| event.revision);
    // After an interruption a follower sends no wait, and gets all parameters again. The daemon that served it before
    // may be of a version that publishes none.
    let mut references = Reference::all(crds, &state);
    references.retain(|reference| wait.is_zero() || reference.is_newer(&state, after));
    let page = of_events(crds, &state, &events, &references, revision);
    Ok(Page { withheld: events.len() < all, ..page.ok_or_else(|| expired(Compacted { oldest: revision }))? })
}

/// The page for the first of the events up to `revision`; `None` if what they bring along does not fit into one.
fn of_events(
    crds: &CrdCache,
    state: &State,
    events: &[Arc<Event>],
    references: &[Reference],
    revision: Revision,
) -> Option<Page> {
    let mut arriving = events.iter().enumerate().filter(|(_, event)| stay::arrival(state, event).is_some());
    let end = arriving.nth(ARRIVALS_MAX).map_or(events.len(), |(index, _)| index);
    let mut page = filled(crds, state, events[..end].iter().map(|event| &event.key), PAGE_ITEMS, PAGE_BYTES);
    page.more |= end < events.len();
    let taken = &events[..page.items.len()];
    page.revision = taken.last().filter(|_| page.more).map_or(revision, |event| event.revision);
    let arrivals: BTreeMap<ClusterId, Epoch> = taken.iter().filter_map(|event| stay::arrival(state, event)).collect();
    // A logical cluster publishes more from its first export on, and less after its last.
    let turning = taken.iter().filter(|event| event.key.resource() == EXPORTS && event.kind != EventKind::Modified);
    let providers: BTreeSet<ClusterId> = turning.map(|event| event.key.cluster()).collect();
    let mut scopes = Vec::new();
    for cluster in providers.iter().filter(|cluster| !arrivals.contains_key(*cluster)) {
        scopes.extend(OF_PROVIDERS.into_iter().chain([CLUSTER_ROLES]).map(|resource| scope(resource, Some(cluster))));
    }
    for cluster in arrivals.keys() {
        scopes.extend(PUBLISHED.iter().map(|resource| scope(resource, Some(cluster))));
    }
    let keys = scopes.iter().flat_map(|scope| state.list(scope, None)).map(|(key, _)| key);
    let further =
        filled(crds, state, keys.chain(references.iter().map(|reference| &reference.key)), PAGE_ITEMS, PAGE_BYTES);
    if further.more {
        return None;
    }
    page.items.extend(further.items);
    page.arrivals.extend(arrivals);
    Some(page)
}

/// Completes at the first event of any subscription, or when one has lost events.
async fn any_event(mut subscriptions: Vec<Subscription>) {
    if subscriptions.is_empty() {
        return std::future::pending().await;
    }
    loop {
        let batch = select_all(subscriptions.iter_mut().map(|subscription| Box::pin(subscription.next()))).await.0;
        if !batch.is_ok_and(|batch| batch.events.is_empty()) {
            return;
        }
    }
}

/// Fills a page with one item for each key, up to the limits.
fn filled<'a>(
    crds: &CrdCache,
    state: &State,
    keys: impl Iterator<Item = &'a Key>,
    items_max: usize,
    bytes_max: usize,
) -> Page {
    let (mut page, mut bytes) = (Page { revision: state.revision(), ..Page::default() }, 0);
    for key in keys {
        if page.items.len() >= items_max || bytes >= bytes_max {
            return Page { more: true, ..page };
        }
        let stored = state.get(key);
        bytes += stored.map_or(0, |object| object.size());
        let mut object = stored.and_then(|object| excerpt(state, key, object));
        bytes += object.as_mut().map_or(0, |object| parameters::add(crds, state, key, object));
        page.items.push(Item {
            resource: key.resource().to_owned(),
            cluster: key.cluster(),
            name: if key.namespace().is_empty() {
                key.name().to_owned()
            } else {
                format!("{}/{}", key.namespace(), key.name())
            },
            object,
        });
    }
    page
}
