//! WATCH: a stream of events that starts at the client's revision, with no gaps and no duplicates.
//!
//! ```text
//! state at the start ──► ADDED for existing objects (if requested) ──► bookmark that ends them
//! Subscription ────────► each event's shared line, or a new one when an object enters or leaves the selection
//! CRD ─────────────────► the end, when it changes or is deleted
//! bindings ────────────► in a watch of CRDs: a placeholder, when they serve other kinds
//! timer ───────────────► bookmarks, the end
//! ```
//! A stream holds only a subscription in the watch hub. A client that stops reading is sent nothing more, falls behind
//! the history window, and gets 410.
//!
//! It holds no compiled CRD, which would escape the bound of their cache. It looks that up for each line that needs it.

mod bound_kinds;
mod cache;
mod crd;
mod relist;

use std::borrow::Cow;
use std::pin::Pin;
use std::sync::{Arc, LazyLock};
use std::time::Duration;

use bytes::{BufMut, Bytes, BytesMut};
use futures_util::stream;
use hanse_api_http::memory::{self, Held};
use hanse_base::id::{ClusterId, Revision};
use hanse_base::net::BoxFuture;
use hanse_schema::kinds::storage_kind;
use hanse_schema::protobuf;
use hanse_schema::types::meta::STATUS;
use hanse_store::event_kind::EventKind;
use hanse_store::history::{Compacted, Event};
use hanse_store::key::{Key, Scope};
use hanse_store::line;
use hanse_store::object::Object;
use hanse_store::state::State;
use hanse_store::watch_hub::{Batch, Subscription};
use http::header::{CONTENT_TYPE, HeaderValue};
use tokio::time::{Instant, Sleep};

use crate::call::Call;
use crate::get;
use crate::response_format::ResponseFormat;
use crate::selection::Selection;
use bound_kinds::BoundKinds;
use cache::CacheWatch;
use crd::{Change, Crd};
use hanse_api_context::metrics::WatchEnd;
use hanse_api_context::metrics::apiserver::labels::ResourceLabel;
use hanse_api_context::services::{ConcurrencyPermit, Services};
use hanse_api_http::body::{Body, BodyError, Response};
use hanse_api_http::derived::DerivedCache;
use hanse_api_http::federation::moving;
use hanse_api_http::limits::{BODY_CHUNK_BYTES, BOOKMARK_INTERVAL, REVISION_TIMEOUT, WATCH_TIMEOUT};
use hanse_api_http::negotiate::Format;
use hanse_api_http::query::{ListOptions, RequestedRevision};
use hanse_api_http::response::STATUS_KIND;
use hanse_api_http::status::ApiError;
use hanse_api_kinds::logical_cluster;
use hanse_api_kinds::table::{INITIAL_EVENTS_END, ShapedAs, Shaper};
use hanse_api_kinds::view::View;
use relist::Relist;

/// Opens the stream.
pub(crate) async fn watch(call: &Call<'_>) -> Result<Response, ApiError> {
    let mut form = ResponseFormat::of_watch(call)?;
    let options = ListOptions::parse(call.query, true)?;
    let mut fields = options.field_selector.clone();
    if let Some(name) = &call.path.name {
        // The old form `/watch/<resource>/<name>`.
        let comma = if fields.is_empty() { "" } else { "," };
        fields.push_str(&format!("{comma}metadata.name={name}"));
    }
    let selection = Selection::parse(call.kind, &options.label_selector, &fields)?.within(call.claim);
    let (selection, selected) = {
        let view = call.home.read_local();
        (selection.of_active(call, &view), view.revision())
    };
    let slot = ConcurrencyPermit::watch(call.services)?;
    let media_type = form.accepted.format.stream_media_type();
    let view = call.view.stripped();
    form.shaper.set_kind(&view.found().kind);
    let lines = Lines {
        kind_line: kind_line(call),
        selection,
        shaper: form.shaper,
        format: form.accepted.format,
        view,
        resource: ResourceLabel::of(call.path),
        services: Arc::clone(call.services),
    };
    let streamed = |body| {
        let mut response = Response::new(body);
        response.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static(media_type));
        response
    };
    let (state, start) = match Start::find(call, &options).await {
        Err(ApiError::TooLargeResourceVersion { .. })
            if options.timeout.is_some_and(|time| time <= REVISION_TIMEOUT) =>
        {
            return Ok(streamed(Body::empty()));
        }
        Err(failure @ (ApiError::TooLargeResourceVersion { .. } | ApiError::Expired(_))) => {
            return Ok(streamed(Body::whole(lines.error(&failure))));
        }
        found => found?,
    };
    let selection = &lines.selection;
    let scope = call.scope();
    let initial = match start {
        Start::WithInitial { .. } => {
            let by_view = selection.needs_view(&call.view);
            let desired = state.list(&scope, None).filter(|(key, object)| by_view || selection.wants(key, object));
            let desired = desired.map(|(key, object)| (key.clone(), Arc::clone(object))).collect();
            if by_view { selection.chosen(&call.view, desired).await? } else { desired }
        }
        Start::After(_) => Vec::new(),
    };
    let initial_memory = memory::hold(|| initial.len() * memory::ITEM_BYTES)?;
    let after = match start {
        Start::WithInitial { .. } => state.revision(),
        Start::After(revision) => revision,
    };
    let subscription = call.home.hub().subscribe(scope, after);
    let bound_kinds = selection.is_everything().then(|| BoundKinds::of(call, after)).flatten();
    let mut watch =
        Watch::new(lines, subscription, slot).starting_with(initial, start, after).timed(&options, call.services);
    watch.initial_memory = initial_memory;
    watch.crd = Crd::of(call);
    watch.cache = CacheWatch::of(call, &state, after)?;
    watch.bound_kinds = bound_kinds;
    watch.relists = Relist::of(call, after.min(selected));
    Ok(streamed(Body::stream(stream::unfold(Box::new(watch), Watch::step))))
}

/// `"kind":"ConfigMap","apiVersion":"v1"`, for bookmarks.
fn kind_line(call: &Call<'_>) -> String {
    // A bookmark is converted like every object, from the stored representation to the requested one.
    let stored = storage_kind(call.kind);
    format!(r#""kind":"{}","apiVersion":"{}""#, stored.kind, stored.api_version())
}

/// The starting point of a stream.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Start {
    /// Start with the existing objects. `mark` requests the bookmark that ends them.
    WithInitial { mark: bool },
    /// Start after a revision.
    After(Revision),
}

impl Start {
    /// Determines the starting point. Rejects a revision that the group has not reached, or one from before the
    /// workspace got its path: it may belong to another workspace, whose objects would then stay in the client's cache.
    /// Also rejects one from before the workspace arrived in this group.
    async fn find(call: &Call<'_>, options: &ListOptions) -> Result<(Arc<State>, Self), ApiError> {
        let state = get::state(call, options.revision).await?;
        let start = Self::of(options, &state);
        if let (Self::After(revision), Some(cluster)) = (start, call.cluster) {
            // The scope of a cached resource is in another logical cluster.
            let own = Scope { cluster: Some(cluster.clone()), ..call.scope() };
            let arrived = Some(moving::arrived(&state, &own)).filter(|arrived| revision < *arrived);
            // Workspaces were here before their parent, whose LogicalCluster tells only of later paths.
            let known = state.custody(cluster).map_or(revision, |custody| revision.max(custody.arrived));
            if let Some(since) = arrived.or_else(|| logical_cluster::arrived_after(&state, cluster, known)) {
                return Err(ApiError::Expired(format!("too old resource version: {revision} ({since})")));
            }
        }
        Ok((state, start))
    }

    fn of(options: &ListOptions, state: &State) -> Self {
        match (options.send_initial_events, options.revision) {
            (Some(true), _) | (None, RequestedRevision::Latest | RequestedRevision::Any) => {
                Self::WithInitial { mark: options.bookmarks }
            }
            (Some(false), RequestedRevision::Latest | RequestedRevision::Any) => Self::After(state.revision()),
            (_, RequestedRevision::Given(revision)) => Self::After(Revision(revision)),
        }
    }
}

/// Filters events and encodes them as lines.
struct Lines {
    kind_line: String,
    selection: Selection,
    shaper: Shaper,
    format: Format,
    /// It is stripped, as is the kind of `shaper`.
    view: View,
    resource: ResourceLabel,
    services: Arc<Services>,
}

impl Lines {
    /// A view that can serve the object.
    fn view_for(&self, object: &Object) -> Result<Cow<'_, View>, ApiError> {
        if self.view.passes(object) {
            return Ok(Cow::Borrowed(&self.view));
        }
        self.view.whole(&self.services.crds).map(Cow::Owned)
    }

    /// The line of an event; `None` when it is not for this watcher.
    async fn line(&mut self, event: &Event) -> Result<Option<Bytes>, ApiError> {
        // For a deletion, use the previous object: its revision shows which CRD revision it was written under.
        let last = if event.kind == EventKind::Deleted { event.previous.as_ref() } else { Some(&event.object) };
        let now = self.is_shown(&event.key, last).await?;
        if event.kind != EventKind::Modified || self.selection.is_everything() {
            return if now { self.shown(event).await.map(Some) } else { Ok(None) };
        }
        let before = self.is_shown(&event.key, event.previous.as_ref()).await?;
        match (before, now) {
            (true, true) => self.shown(event).await.map(Some),
            (false, true) => self.object(EventKind::Added.as_str(), &event.object).await.map(Some),
            (true, false) => {
                // The object leaves the selection: send its previous state as DELETED, with this event's revision.
                let Some(previous) = &event.previous else { return Ok(None) };
                match Object::new(&previous.draft(), event.revision) {
                    Some(object) => self.farewell(previous, &object).await.map(Some),
                    None => Ok(None),
                }
            }
            (false, false) => Ok(None),
        }
    }

    async fn is_shown(&self, key: &Key, object: Option<&Arc<Object>>) -> Result<bool, ApiError> {
        let Some(object) = object else { return Ok(false) };
        if !self.selection.needs_view(&self.view) {
            return Ok(self.selection.wants(key, object));
        }
        let view = self.view_for(object)?;
        let chosen = self.selection.chosen(&view, vec![(key.clone(), Arc::clone(object))]).await?;
        Ok(!chosen.is_empty())
    }

    /// The DELETED line for `last`. The revision of `previous` shows whether it needs conversion.
    async fn farewell(&mut self, previous: &Object, last: &Object) -> Result<Bytes, ApiError> {
        let mut bytes = last.bytes();
        if !self.view.passes(previous) {
            bytes = self.view_for(previous)?.restored(&bytes).await?;
        }
        self.made(EventKind::Deleted.as_str(), &bytes)
    }

    /// The line in the requested representation. Watchers of the same representation share it, except for tables and
    /// converted versions.
    async fn shown(&mut self, event: &Event) -> Result<Bytes, ApiError> {
        static KEPT: LazyLock<DerivedCache<ShapedAs, Bytes>> = LazyLock::new(|| DerivedCache::new(16 << 20));
        if event.kind == EventKind::Deleted
            && let Some(previous) = event.previous.as_ref().filter(|previous| !self.view.passes(previous))
        {
            return self.farewell(previous, &event.object).await;
        }
        if self.shaper.is_identity() && self.view.passes(&event.object) {
            return Ok(event.line());
        }
        match self.shaper.form() {
            Some(form) if self.view.passes(&event.object) => {
                KEPT.get(form, &[event.line().into()], || self.made(event.kind.as_str(), &event.object.bytes()))
            }
            _ => self.object(event.kind.as_str(), &event.object).await,
        }
    }

    async fn object(&mut self, event_type: &str, object: &Object) -> Result<Bytes, ApiError> {
        let bytes = self.view_for(object)?.bytes(object).await?;
        self.made(event_type, &bytes)
    }

    fn made(&mut self, event_type: &str, stored: &Bytes) -> Result<Bytes, ApiError> {
        self.shaper.note_regions(&*self.services.federation);
        let needs_columns = self.shaper.is_custom_table();
        if needs_columns {
            self.shaper.set_kind(&self.view.whole(&self.services.crds)?.found().kind);
        }
        let object = self.shaper.event(stored, self.services.clock.wall_ms());
        if needs_columns {
            self.shaper.set_kind(&self.view.found().kind);
        }
        Ok(self.line_of(event_type, &object?))
    }

    fn count(&self, line: &[u8]) {
        self.services.metrics.apiserver.watch_event(self.resource, line.len());
    }

    /// A line of JSON, or a frame of protobuf.
    fn line_of(&self, event_type: &str, object: &[u8]) -> Bytes {
        match self.format {
            Format::Protobuf => protobuf::watch_frame(event_type, object).into(),
            Format::Json | Format::Yaml => line::of(event_type, std::iter::once(object)).into(),
        }
    }

    /// The event that ends a watch.
    fn error(&self, failure: &ApiError) -> Bytes {
        let status = failure.to_bytes();
        match self.format {
            Format::Protobuf => protobuf::encode_type(&STATUS, STATUS_KIND, &status)
                .map_or_else(|_| Bytes::new(), |status| self.line_of("ERROR", &status)),
            Format::Json | Format::Yaml => self.line_of("ERROR", &status),
        }
    }

    fn bookmark(&mut self, revision: Revision, initial_end: bool) -> Result<Bytes, ApiError> {
        let annotations =
            if initial_end { format!(r#","annotations":{{"{INITIAL_EVENTS_END}":"true"}}"#) } else { String::new() };
        let object = format!(r#"{{{},"metadata":{{"resourceVersion":"{revision}"{annotations}}}}}"#, self.kind_line);
        self.made("BOOKMARK", &Bytes::from(object))
    }
}

/// One stream.
struct Watch {
    lines: Lines,
    /// `None` for built-in kinds.
    crd: Option<Crd>,
    /// Only for a cached resource.
    cache: Option<Box<CacheWatch>>,
    /// Empty outside virtual workspaces.
    relists: Vec<Relist>,
    /// Only for a watch of all CRDs of a logical cluster.
    bound_kinds: Option<Box<BoundKinds>>,
    subscription: Subscription,
    initial: std::vec::IntoIter<(Key, Arc<Object>)>,
    initial_memory: Held,
    /// The revision for the bookmark that ends the initial events.
    mark: Option<Revision>,
    /// Set when the last line has been sent.
    ended: bool,
    /// The reason for the end. Defaults to a client disconnect.
    end: WatchEnd,
    bookmarks: Option<Instant>,
    deadline: Instant,
    timer: Pin<Box<Sleep>>,
    /// Ready when the server stops. It is polled for each chunk, so it is created once for the stream's life.
    closed: BoxFuture<'static, ()>,
    _slot: ConcurrencyPermit,
}

/// The reason that a stream woke up.
enum WakeReason {
    Batch(Result<Batch, Compacted>),
    Crd(Result<Batch, Compacted>),
    BoundKinds(ClusterId),
    Timer,
    End,
}

impl Watch {
    fn new(lines: Lines, subscription: Subscription, slot: ConcurrencyPermit) -> Self {
        let now = Instant::now();
        let mut closing = lines.services.closing.subscribe();
        let closed = Box::pin(async move { drop(closing.wait_for(|closing| *closing).await) });
        Self {
            lines,
            crd: None,
            cache: None,
            relists: Vec::new(),
            bound_kinds: None,
            subscription,
            initial: Vec::new().into_iter(),
            initial_memory: Held::default(),
            mark: None,
            ended: false,
            end: WatchEnd::Client,
            bookmarks: None,
            deadline: now,
            timer: Box::pin(tokio::time::sleep_until(now)),
            closed,
            _slot: slot,
        }
    }

    fn starting_with(mut self, initial: Vec<(Key, Arc<Object>)>, start: Start, revision: Revision) -> Self {
        self.initial = initial.into_iter();
        self.mark = (start == Start::WithInitial { mark: true }).then_some(revision);
        self
    }

    fn timed(mut self, options: &ListOptions, services: &Services) -> Self {
        // Without a timeout of its own, a watch ends after one to two times `WATCH_TIMEOUT`, to spread out reconnects.
        let spread = WATCH_TIMEOUT.mul_f64(1.0 + f64::from((services.random.number() & 0xffff) as u16) / 65_536.0);
        self.deadline = Instant::now() + options.timeout.unwrap_or(spread).min(LONGEST);
        self.bookmarks = options.bookmarks.then(|| Instant::now() + BOOKMARK_INTERVAL);
        self.set_timer();
        self
    }

    fn set_timer(&mut self) {
        let next = self.bookmarks.map_or(self.deadline, |bookmark| bookmark.min(self.deadline));
        self.timer.as_mut().reset(next);
    }

    /// The next chunk; `None` ends the stream.
    async fn step(mut self: Box<Self>) -> Option<(Result<Bytes, BodyError>, Box<Self>)> {
        if self.ended {
            return None;
        }
        let chunk = match self.next().await {
            Ok(Some(chunk)) => chunk,
            Ok(None) => return None,
            Err(failure) => {
                self.ended = true;
                self.end = if failure.code() == 410 { WatchEnd::Expired } else { WatchEnd::Failed };
                self.lines.error(&failure)
            }
        };
        self.lines.services.metrics.watch_bytes.add(chunk.len() as u64);
        Some((Ok(chunk), self))
    }

    /// Checks whether the watched kind's CRD has changed.
    fn crd_change(&mut self) -> Change {
        self.crd.as_ref().map_or(Change::None, |crd| crd.change(&self.lines.services, &mut self.lines.view))
    }

    fn expect_same_cache(&mut self) -> Result<(), ApiError> {
        self.cache.as_ref().map_or(Ok(()), |cache| cache.check(&self.lines.services, self.lines.view.found()))
    }

    /// The last bookmark lets a quiet watch resume from now, and not from its last event.
    fn finish(&mut self, end: WatchEnd) -> Result<Option<Bytes>, ApiError> {
        (self.ended, self.end) = (true, end);
        self.bookmarks.map(|_| self.lines.bookmark(self.subscription.position(), false)).transpose()
    }

    /// The lines that signal other bound kinds. They have a bookmark's revision, from which the client can resume.
    fn placeholder(&mut self, cluster: &ClusterId) -> Result<Bytes, ApiError> {
        let crd = bound_kinds::placeholder(&self.lines.services, cluster, self.subscription.position());
        let added = self.lines.made(EventKind::Added.as_str(), &crd)?;
        let deleted = self.lines.made(EventKind::Deleted.as_str(), &crd)?;
        Ok([added, deleted].concat().into())
    }

    fn redefined(&mut self) -> Option<Bytes> {
        self.end = WatchEnd::Redefined;
        None
    }

    /// Sends the remaining events up to the deletion of the CRD.
    async fn last_events(&mut self, gone: Revision) -> Result<Option<Bytes>, ApiError> {
        self.lines.services.federation.local().hub().reached(gone).await;
        while let Some(batch) = self.subscription.take().map_err(|compacted| self.too_old(compacted))? {
            if let Some(chunk) = self.chunk(&batch.events).await? {
                return Ok(Some(chunk));
            }
        }
        Ok(self.redefined())
    }

    fn too_old(&mut self, Compacted { oldest }: Compacted) -> ApiError {
        ApiError::Expired(format!("too old resource version: {} ({oldest})", self.subscription.position()))
    }

    async fn next(&mut self) -> Result<Option<Bytes>, ApiError> {
        loop {
            let change = self.crd_change();
            if change == Change::Redefined {
                return Ok(self.redefined());
            }
            self.expect_same_cache()?;
            if let Some(chunk) = self.initial_chunk().await? {
                return Ok(Some(chunk));
            }
            if let Change::Removed(revision) = change {
                return self.last_events(revision).await;
            }
            // Poll the reasons to end before the events, so that a busy stream ends too.
            let woken = tokio::select! {
                biased;
                expired = Relist::first(&mut self.relists) => return Err(expired),
                () = self.closed.as_mut() => WakeReason::End,
                () = self.timer.as_mut() => WakeReason::Timer,
                written = Crd::written(&mut self.crd) => WakeReason::Crd(written),
                written = CacheWatch::written(&mut self.cache) => WakeReason::Crd(written),
                batch = self.subscription.next() => WakeReason::Batch(batch),
                cluster = BoundKinds::changed(&mut self.bound_kinds) => WakeReason::BoundKinds(cluster),
            };
            let batch = match woken {
                // The batch may hold objects written after the CRD changed.
                WakeReason::Batch(Ok(_)) if self.crd_change() == Change::Redefined => return Ok(self.redefined()),
                WakeReason::Batch(Ok(batch)) => batch,
                WakeReason::BoundKinds(cluster) => return self.placeholder(&cluster).map(Some),
                WakeReason::Crd(Ok(_)) => continue,
                WakeReason::Crd(Err(_)) => return Ok(self.redefined()),
                WakeReason::Batch(Err(compacted)) => return Err(self.too_old(compacted)),
                WakeReason::Timer if Instant::now() < self.deadline => {
                    self.bookmarks = Some(Instant::now() + BOOKMARK_INTERVAL);
                    self.set_timer();
                    let position = self.subscription.position();
                    return self.lines.bookmark(position, false).map(Some);
                }
                WakeReason::Timer => return self.finish(WatchEnd::Timeout),
                WakeReason::End => return self.finish(WatchEnd::Shutdown),
            };
            if let Some(chunk) = self.chunk(&batch.events).await? {
                return Ok(Some(chunk));
            }
        }
    }

    /// The lines of a batch. A single line is shared without a copy; several are concatenated.
    async fn chunk(&mut self, events: &[Arc<Event>]) -> Result<Option<Bytes>, ApiError> {
        self.expect_same_cache()?;
        let mut only = None;
        let mut joined = BytesMut::new();
        for event in events {
            let Some(line) = self.lines.line(event).await? else { continue };
            self.lines.count(&line);
            if let Some(first) = only.take() {
                joined.put::<Bytes>(first);
            }
            if joined.is_empty() {
                only = Some(line);
            } else {
                joined.put(line);
            }
        }
        Ok(only.or_else(|| (!joined.is_empty()).then(|| joined.freeze())))
    }

    /// The ADDED lines of the existing objects, in chunks; then, once, the bookmark that ends them.
    async fn initial_chunk(&mut self) -> Result<Option<Bytes>, ApiError> {
        let mut chunk = BytesMut::new();
        for (_, object) in self.initial.by_ref() {
            let line = self.lines.object(EventKind::Added.as_str(), &object).await?;
            self.lines.count(&line);
            chunk.put(line);
            if chunk.len() >= BODY_CHUNK_BYTES {
                return Ok(Some(chunk.freeze()));
            }
        }
        (self.initial, self.initial_memory) = Default::default();
        if let Some(revision) = self.mark.take() {
            chunk.put(self.lines.bookmark(revision, true)?);
        }
        Ok((!chunk.is_empty()).then(|| chunk.freeze()))
    }
}

impl Drop for Watch {
    fn drop(&mut self) {
        self.lines.services.metrics.watch_ended(self.end);
    }
}

/// The maximum duration of a watch, whatever `timeoutSeconds` says. A huge value would overflow the clock.
const LONGEST: Duration = Duration::from_secs(86_400);
