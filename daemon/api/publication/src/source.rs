//! Serves this group's publications to other regions, from linearizable reads.

use std::time::Duration;

use futures_util::future::select_all;
use hanse_base::id::{ClusterId, GroupId, Revision};
use hanse_store::history::Compacted;
use hanse_store::home::Home;
use hanse_store::key::Key;
use hanse_store::record;
use hanse_store::state::State;
use hanse_store::watch_hub::Subscription;
use tokio::sync::watch;

use crate::excerpt::{DECIDING, PUBLISHED, scope};
use crate::index::{PublicationIndex, SourceIndex};
use crate::message::{Page, PublicationRequest, RESPONSE_BYTES_MAX, Rest};
use crate::pages::{Backlog, Pages};
use crate::parameters::Reference;
use crate::stay;
use hanse_api_http::body::Body;
use hanse_api_http::federation::ForwardedResponse;
use hanse_api_http::status::ApiError;
use hanse_api_kinds::crds::CrdCache;

/// The longest wait for a change.
const WAIT_MAX: Duration = Duration::from_secs(60);

/// The fields of [`PublicationRequest::Changes`].
struct Following {
    after: Revision,
    wait: Duration,
    small_bytes: Option<u64>,
    seen: Option<Revision>,
    rest: Option<Rest>,
}

/// Responds to a request of the group `from`. Returns 503 as soon as `closing` becomes true.
pub async fn respond(
    home: &dyn Home,
    from: &GroupId,
    crds: &CrdCache,
    index: &SourceIndex,
    question: &[u8],
    mut closing: watch::Receiver<bool>,
) -> ForwardedResponse {
    let page = tokio::select! {
        page = page(home, from, crds, index, question) => page,
        _ = closing.wait_for(|closing| *closing) => Err(ApiError::Unavailable("the server is shutting down".to_owned())),
    };
    let bytes = page.and_then(|page| serde_json::to_vec(&page).map_err(|error| ApiError::Internal(error.to_string())));
    let (status, body) = bytes.map_or_else(|failure| (failure.code(), failure.to_bytes()), |bytes| (200, bytes.into()));
    ForwardedResponse { status, headers: Vec::new(), body: Body::whole(body) }
}

async fn page(
    home: &dyn Home,
    from: &GroupId,
    crds: &CrdCache,
    index: &SourceIndex,
    question: &[u8],
) -> Result<Page, ApiError> {
    let request = serde_json::from_slice(question).map_err(|error| ApiError::BadRequest(error.to_string()))?;
    // A new lineage must read the other group's copy before that is replaced. Two new lineages need each other's records.
    let is_for_records = matches!(&request, PublicationRequest::List { after: Some((resource, ..)), .. } if resource.starts_with(record::PREFIX));
    if !is_for_records && must_read_copy(home, from).await? {
        return Err(ApiError::Unavailable(format!("this region has not read the copy that {from} has of it yet")));
    }

    match request {
        PublicationRequest::Cluster { cluster, known, partial } => {
            of_cluster(crds, &*stay::opened(home, &cluster).await?, &cluster, known, partial)
        }
        PublicationRequest::List { after, small_bytes, before_rank } => {
            let after = after.map(|(resource, cluster, name)| {
                let (namespace, name) = name.split_once('/').unwrap_or(("", &name));
                Key::new(&resource, &cluster, namespace, name)
            });
            let after = after.transpose().map_err(|error| ApiError::BadRequest(error.to_string()))?;
            home.read_linearizable().await?;
            let (state, index) = index.current(home);
            Ok(Pages { crds, state: &state, index: &index, small_bytes }.list(after.as_ref(), before_rank))
        }
        PublicationRequest::Unsettled { mut clusters, since } => {
            let state = home.read_linearizable().await?;
            clusters.retain(|cluster| stay::is_unsettled(&state, cluster, since));
            Ok(Page { revision: state.revision(), unsettled: clusters, ..Page::default() })
        }
        PublicationRequest::Changes { after, wait_ms, small_bytes, seen, rest } => {
            let wait = Duration::from_millis(wait_ms).min(WAIT_MAX);
            changes(home, crds, index, Following { after, wait, small_bytes, seen, rest }).await
        }
        PublicationRequest::Head { known, wait_ms } => {
            Ok(head(home, known, Duration::from_millis(wait_ms).min(WAIT_MAX)).await)
        }
    }
}

/// Whether a new lineage has yet to compare itself with the group. A replica that says so may merely lag.
async fn must_read_copy(home: &dyn Home, group: &GroupId) -> Result<bool, ApiError> {
    let view = home.read_local();
    let is_settled = view.region().is_some() && !view.must_learn_from(group);
    Ok(!is_settled && home.read_linearizable().await?.must_learn_from(group))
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

fn of_cluster(
    crds: &CrdCache,
    state: &State,
    cluster: &ClusterId,
    known: Option<Revision>,
    partial: bool,
) -> Result<Page, ApiError> {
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
    let known = known.filter(|known| partial && *known < revision);
    let changed = known.and_then(|known| crate::excerpt::changed_since(state, cluster, known));
    let (scopes, partial) = (DECIDING.map(|resource| scope(resource, Some(cluster))), changed.is_some());
    let all = scopes.iter().filter(|_| !partial).flat_map(|scope| state.list(scope, None)).map(|(key, _)| key);
    let keys = all.chain(changed.unwrap_or_default());
    let pages = Pages { crds, state, index: &PublicationIndex::default(), small_bytes: None };
    match pages.filled(keys, usize::MAX, RESPONSE_BYTES_MAX) {
        Page { more: true, .. } => Err(ApiError::TooLarge(format!("{cluster} publishes more than one answer holds"))),
        page => Ok(Page { revision, partial, ..page }),
    }
}

/// Returns the current value at each changed key, so it does not matter whether a list page has already included it.
async fn changes(
    home: &dyn Home,
    crds: &CrdCache,
    index: &SourceIndex,
    following: Following,
) -> Result<Page, ApiError> {
    let Following { after, wait, small_bytes, seen, rest } = following;
    // After an interruption a follower sends no wait, and gets all parameters again. The daemon that served it before
    // may be of a version that publishes none.
    let renews = rest.as_ref().map_or(wait.is_zero(), |rest| rest.renews);
    let wait = if rest.is_some() { Duration::ZERO } else { wait };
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
    let of_parameters = async {
        let subscriptions: Vec<Subscription> = {
            let (state, index) = index.current(home);
            let references = Reference::all(crds, &state, &index);
            references.iter().flat_map(Reference::scopes).map(|scope| home.hub().subscribe(scope, after)).collect()
        };
        any_event(subscriptions).await;
    };
    tokio::select! {
        biased;
        waited = tokio::time::timeout(wait, waiting) => waited.unwrap_or(Ok(())).map_err(expired)?,
        () = of_parameters => {}
    }
    home.read_linearizable().await?;
    let (state, index) = index.current(home);
    home.hub().reached(state.revision()).await;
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
    let withheld = events.len() < all;
    let mut references = Reference::all(crds, &state, &index);
    references.retain(|reference| renews || reference.is_newer(&state, after));
    let backlog = Backlog { after, events, revision, references, renews, seen, rest };
    let page = Pages { crds, state: &state, index: &index, small_bytes }.changes(&backlog);
    Ok(Page { withheld, ..page.ok_or_else(|| expired(Compacted { oldest: revision }))? })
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
