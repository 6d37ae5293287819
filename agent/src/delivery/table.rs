//! A table of summaries that one list and one watch keep current, like client-go's reflector.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Mutex;
use std::time::Duration;

use http_body_util::BodyExt;
use serde::Deserialize;
use serde_json::Value;
use serde_json::value::RawValue;
use tokio::time::{Instant, sleep};

use super::api::{Api, Failure, JSON, METADATA_LIST, readable, unanswered, with_query};
use super::lock;
use super::object::field;

/// The server ends a watch after this time. One that lasts much longer has lost its server.
const WATCH_LIFE: Duration = Duration::from_secs(600);
const WATCH_GRACE: Duration = Duration::from_secs(10);
const EVENT_BYTES_MAX: usize = 16 << 20;
/// The first and the longest pause after a failure.
const PAUSES: (Duration, Duration) = (Duration::from_millis(100), Duration::from_secs(2));
/// The longest pause while the server forbids the list, or lacks its resource. Most clusters hold no consent.
const PAUSE_REFUSED: Duration = Duration::from_secs(5);
const METADATA: &str = "application/json;as=PartialObjectMetadata;g=meta.k8s.io;v=v1";

/// The place of an object.
#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Key {
    /// Empty in a cluster.
    pub(super) consumer: String,
    pub(super) namespace: String,
    pub(super) name: String,
}

impl Key {
    pub(super) fn new(consumer: &str, namespace: &str, name: &str) -> Self {
        Self { consumer: consumer.to_owned(), namespace: namespace.to_owned(), name: name.to_owned() }
    }

    /// The key of an object in a cluster.
    pub(super) fn of(object: &Value) -> Self {
        Self::new("", field(object, "namespace"), field(object, "name"))
    }

    /// The key of an object in a consumer's workspace.
    pub(super) fn in_workspace(object: &Value) -> Self {
        let consumer = hanse_delivery::annotation(object, "kcp.io/cluster").unwrap_or_default();
        Self { consumer: consumer.to_owned(), ..Self::of(object) }
    }
}

/// A collection to list and watch.
pub(super) struct Source {
    api: Api,
    path: String,
    /// The media types of the list and of the watch.
    accept: [&'static str; 2],
}

impl Source {
    pub(super) fn whole(api: Api, path: String) -> Self {
        Self { api, path, accept: [JSON; 2] }
    }

    pub(super) fn metadata(api: Api, path: String) -> Self {
        Self { api, path, accept: [METADATA_LIST, METADATA] }
    }
}

pub(super) struct Table<S>(Mutex<Rows<S>>);

struct Rows<S> {
    all: BTreeMap<Key, S>,
    /// Whether a list has succeeded.
    is_filled: bool,
    /// Whether the server has forbidden a list, or lacks the resource.
    is_refused: bool,
}

#[derive(Deserialize)]
struct Event<'a> {
    #[serde(rename = "type")]
    kind: &'a str,
    #[serde(borrow)]
    object: &'a RawValue,
}

impl<S> Default for Table<S> {
    fn default() -> Self {
        Self(Mutex::new(Rows { all: BTreeMap::new(), is_filled: false, is_refused: false }))
    }
}

impl<S: Clone + PartialEq> Table<S> {
    pub(super) fn is_filled(&self) -> bool {
        lock(&self.0).is_filled
    }

    /// Whether it is filled, or will not be.
    pub(super) fn is_settled(&self) -> bool {
        let rows = lock(&self.0);
        rows.is_filled || rows.is_refused
    }

    pub(super) fn get(&self, key: &Key) -> Option<S> {
        lock(&self.0).all.get(key).cloned()
    }

    pub(super) fn values(&self) -> Vec<S> {
        lock(&self.0).all.values().cloned().collect()
    }

    /// The rows of one namespace whose names begin with a prefix, by name.
    pub(super) fn within(&self, consumer: &str, namespace: &str, prefix: &str) -> Vec<(String, S)> {
        let is_within =
            |key: &Key| key.consumer == consumer && key.namespace == namespace && key.name.starts_with(prefix);
        let rows = lock(&self.0);
        let found = rows.all.range(Key::new(consumer, namespace, prefix)..).take_while(|(key, _)| is_within(key));
        found.map(|(key, row)| (key.name.clone(), row.clone())).collect()
    }

    /// The namespaces in which a consumer has rows.
    pub(super) fn namespaces(&self, consumer: &str) -> BTreeSet<String> {
        let rows = lock(&self.0);
        let own = rows.all.range(Key::new(consumer, "", "")..).take_while(|(key, _)| key.consumer == consumer);
        own.map(|(key, _)| key.namespace.clone()).collect()
    }

    /// Follows a collection for ever. An object without a summary has no row. `changed` gets the key, the old row and the new one.
    pub(super) async fn reflect(
        &self,
        source: &Source,
        summarize: impl Fn(&Value) -> (Key, Option<S>),
        changed: impl Fn(&Key, Option<&S>, Option<&S>),
    ) {
        let (mut pause, mut logged) = (PAUSES.0, String::new());
        loop {
            let begun = Instant::now();
            let Err(failure) = self.follow(source, &summarize, &changed).await;
            let is_refused = matches!(failure.code(), Some(403 | 404));
            lock(&self.0).is_refused |= is_refused;
            let longest = if is_refused { PAUSE_REFUSED } else { PAUSES.1 };
            pause = if begun.elapsed() > PAUSE_REFUSED { PAUSES.0 } else { longest.min(pause * 2) };
            if !is_refused && pause == longest && failure.to_string() != logged {
                logged = failure.to_string();
                tracing::debug!("{} cannot be watched: {logged}", source.path);
            }
            sleep(pause).await;
        }
    }

    /// Lists, and then watches until that fails. A failure needs a new list: the server may have been restored.
    async fn follow(
        &self,
        source: &Source,
        summarize: &impl Fn(&Value) -> (Key, Option<S>),
        changed: &impl Fn(&Key, Option<&S>, Option<&S>),
    ) -> Result<std::convert::Infallible, Failure> {
        let mut listed = BTreeMap::new();
        let keep = |item: Value| {
            let (key, row) = summarize(&item);
            listed.extend(row.map(|row| (key, row)));
        };
        let mut version = source.api.list(&source.path, source.accept[0], keep).await?;
        let mut before =
            std::mem::replace(&mut *lock(&self.0), Rows { all: listed.clone(), is_filled: true, is_refused: false })
                .all;
        for (key, new) in &listed {
            let old = before.remove(key);
            if old.as_ref() != Some(new) {
                changed(key, old.as_ref(), Some(new));
            }
        }
        before.iter().for_each(|(key, old)| changed(key, Some(old), None));
        drop((before, listed));
        loop {
            let begun = Instant::now();
            let watch = watch(source, &mut version, |is_deleted, object| {
                let (key, row) = summarize(object);
                let new = row.filter(|_| !is_deleted);
                let old = match new.clone() {
                    Some(row) => lock(&self.0).all.insert(key.clone(), row),
                    None => lock(&self.0).all.remove(&key),
                };
                if old != new {
                    changed(&key, old.as_ref(), new.as_ref());
                }
            });
            source.api.within(WATCH_LIFE + WATCH_GRACE, watch).await?;
            if begun.elapsed() < WATCH_LIFE / 2 {
                return Err(Failure::Unanswered("the watch has ended early".to_owned()));
            }
        }
    }
}

/// Watches from a version until the server ends the response, and advances the version.
async fn watch(source: &Source, version: &mut String, mut apply: impl FnMut(bool, &Value)) -> Result<(), Failure> {
    let query = format!(
        "watch=true&allowWatchBookmarks=true&timeoutSeconds={}&resourceVersion={version}",
        WATCH_LIFE.as_secs()
    );
    let mut body = source.api.stream(&with_query(&source.path, &query), source.accept[1]).await?;
    let mut line = Vec::new();
    while let Some(frame) = body.frame().await {
        let bytes = frame.map_err(unanswered)?.into_data().unwrap_or_default();
        for piece in bytes.split_inclusive(|byte| *byte == b'\n') {
            line.extend_from_slice(piece);
            if line.len() > EVENT_BYTES_MAX {
                return Err(Failure::Unanswered(format!("an event has more than {EVENT_BYTES_MAX} bytes")));
            }
            if !line.ends_with(b"\n") {
                continue;
            }
            let whole = std::mem::take(&mut line);
            let event: Event<'_> = serde_json::from_slice(&whole).map_err(unanswered)?;
            let Some(object) = readable(event.object) else { continue };
            match event.kind {
                "ERROR" => return Err(Failure::Status(410, object)),
                "BOOKMARK" => {}
                kind => apply(kind == "DELETED", &object),
            }
            field(&object, "resourceVersion").clone_into(version);
        }
    }
    Ok(())
}
