//! Serves the kinds that are asked of the cluster and never stored, such as pods. A request reaches only the consumer's
//! own namespaces, and the response names them as the workspace does.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::stream::{self, BoxStream, SelectAll};
use futures_util::{Stream, StreamExt};
use http::Method;
use http_body_util::BodyExt;
use kube_client::client::Body;
use serde_json::Value;
use serde_saphyr::DuplicateKeyPolicy;

use super::api::{Failure, with_query};
use super::namespace_terms::NamespaceTerms;
use super::pass::{Pass, Stop};
use super::queue::Task;
use super::references::named;
use super::summary::STAMP;
use super::syncer::Syncer;
use super::table::Key;
use super::workload::Facts;
use crate::consent::{POD_SUBRESOURCES, Resource};
use crate::kubeconfig::{items, text};
use crate::yaml;

/// A watch of all namespaces looks for new ones at this interval.
const NAMESPACE_POLL: Duration = Duration::from_millis(500);
const EVENT_BYTES_MAX: usize = 16 << 20;
/// The most objects of a list over all namespaces, which has no pages.
const ITEMS_MAX: usize = 20_000;

/// A request of a consumer that the consent allows.
#[derive(Clone)]
pub(crate) struct Question {
    syncer: Arc<Syncer>,
    consumer: String,
    resource: Resource,
    /// As the workspace names it; empty for all.
    namespace: String,
    /// Empty, `/<name>` or `/<name>/<subresource>`.
    rest: String,
    selected: NamespaceTerms,
}

impl Question {
    /// `None` unless the consent allows such a request.
    pub(super) fn of(syncer: &Arc<Syncer>, consumer: &str, method: &Method, path: &str) -> Option<Self> {
        let (consent, (start, end)) = (&syncer.consent, path.split_once("/namespaces/").unwrap_or_default());
        let (namespace, end) = end.split_once('/').unwrap_or_default();
        let flat = if namespace.is_empty() { path.to_owned() } else { format!("{start}/{end}") };
        let found = |resource: &'_ Resource| {
            let rest =
                flat.strip_prefix(&resource.collection("")).filter(|rest| rest.is_empty() || rest.starts_with('/'))?;
            Some((resource.clone(), rest.to_owned()))
        };
        let (resource, rest) = consent.asked.iter().chain(&consent.products).find_map(found)?;
        let is_allowed = match (&*resource.kind, rest.split('/').skip(1).collect::<Vec<_>>().as_slice()) {
            ("PersistentVolumeClaim", [_]) => [Method::DELETE, Method::PATCH].contains(method),
            (_, [_]) if consent.products.contains(&resource) => method == Method::DELETE,
            _ if !consent.asked.contains(&resource) => false,
            ("Pod", [_, subresource]) => POD_SUBRESOURCES.contains(subresource),
            ("Pod", [] | [_]) => true,
            ("ReplicaSet", [_]) => [Method::GET, Method::DELETE].contains(method),
            (_, [] | [_]) => method == Method::GET,
            _ => false,
        };
        let is_placed = !namespace.is_empty() || rest.is_empty() && method == Method::GET;
        let (syncer, consumer, namespace) = (Arc::clone(syncer), consumer.to_owned(), namespace.to_owned());
        let selected = NamespaceTerms::default();
        (is_allowed && is_placed && !path.contains('%')).then_some(Self {
            syncer,
            consumer,
            resource,
            namespace,
            rest,
            selected,
        })
    }

    /// Takes the terms about namespaces out of a query's field selector, and returns the rest for the cluster.
    pub(crate) fn select(&mut self, query: &str) -> String {
        let rest;
        (self.selected, rest) = NamespaceTerms::take(query);
        rest
    }

    /// The user to impersonate.
    pub(crate) fn user(&self) -> String {
        self.syncer.consent.user()
    }

    pub(crate) fn is_for_collection(&self) -> bool {
        self.rest.is_empty()
    }

    pub(crate) fn is_eviction(&self) -> bool {
        self.rest.matches('/').count() > 1 && self.rest.ends_with("/eviction")
    }

    /// Whether the response is no object, but a log or a connection.
    pub(crate) fn is_for_stream(&self) -> bool {
        self.rest.matches('/').count() > 1 && !self.rest.ends_with("/ephemeralcontainers")
    }

    /// The namespaces in the cluster that the request is for, with their names in the workspace.
    fn namespaces(&self) -> BTreeMap<String, String> {
        let Some(prefix) = self.syncer.prefix(&self.consumer) else { return BTreeMap::new() };
        let all = self.syncer.namespaces.within("", "", &prefix).into_iter().filter(|(_, own)| own.template.is_some());
        let own = all.filter_map(|(name, own)| {
            own.owner.filter(|(consumer, _)| *consumer == self.consumer).map(|(_, source)| (name, source))
        });
        let own = own.filter(|(_, source)| self.namespace.is_empty() || *source == self.namespace);
        own.filter(|(_, source)| self.selected.admit(source)).collect()
    }

    /// The request's one namespace in the cluster, if it is there.
    pub(crate) fn target(&self) -> Option<String> {
        self.namespaces().into_keys().next().filter(|_| !self.namespace.is_empty())
    }

    /// The path in the cluster. Without a namespace it leads to that for dry runs, which is always empty.
    pub(crate) fn path(&self, target: Option<&str>) -> String {
        format!("{}{}", self.resource.collection(target.unwrap_or(&self.syncer.consent.dry_run_namespace())), self.rest)
    }

    /// Makes the namespace for a new pod, and carries down what it names. Returns the namespace's name in the cluster.
    ///
    /// # Errors
    /// A message for the user.
    pub(crate) async fn prepare(&self, pod: &Value) -> Result<String, String> {
        let pass = Pass::of(&self.syncer, &self.consumer).ok_or("its agent has not read the workspace yet")?;
        let visit = pass.visit(&self.namespace);
        let target = visit.settle_patiently().await.map_err(|stop| stop.to_string())?;
        let mut attempts = 0..20;
        loop {
            let carry = async {
                visit.carry_changed_limits().await?;
                visit.carry_each(&target, named(pod)).await?;
                visit.carry_accounts(&target, Facts::of(pod, "Pod").account.as_deref()).await.map(drop)
            };
            match Box::pin(carry).await {
                // A pass may carry the same objects at the same time.
                Err(Stop::Failed(Failure::Status(..))) if attempts.next().is_some() => {
                    tokio::time::sleep(NAMESPACE_POLL / 5).await
                }
                carried => break carried.map_err(|stop| stop.to_string())?,
            }
        }

        // No watch tells of the pod, and its events must come up.
        self.syncer.queue.add(&self.consumer, Task::Survey { namespace: self.namespace.clone(), round: 0 });
        Ok(target)
    }

    /// Rewrites an object, a list or a table of the cluster for the workspace.
    pub(crate) fn translate(&self, value: &mut Value) {
        for list in ["items", "rows"] {
            for item in value.get_mut(list).and_then(Value::as_array_mut).into_iter().flatten() {
                self.translate(if item.get("cells").is_some() { &mut item["object"] } else { item });
            }
        }
        let Some(metadata) = value.get_mut("metadata").filter(|own| own["namespace"].is_string()) else { return };
        let target = text(&metadata["namespace"]).to_owned();
        let owner = self.syncer.namespaces.get(&Key::new("", "", &target)).and_then(|own| own.owner);
        let namespace = owner.map_or_else(|| self.namespace.clone(), |(_, source)| source);
        metadata["namespace"] = namespace.into();
        metadata.get_mut("annotations").and_then(Value::as_object_mut).map(|all| all.shift_remove(STAMP));
        self.syncer.show_owners(&target, metadata);
    }

    /// As [`Syncer::send_owners`].
    ///
    /// # Errors
    /// The cluster does not answer.
    pub(crate) async fn send_owners(&self, target: &str, pod: &mut Value) -> Result<Option<String>, String> {
        self.syncer.send_owners(target, &mut pod["metadata"]).await.map_err(|failure| failure.to_string())
    }

    /// Lists each namespace at the version of the first, and joins the lists. Returns the code and the body.
    pub(crate) async fn list(&self, query: &str, accept: &str) -> Result<(u16, Value), String> {
        let (own, mut all) = (without(query, &["limit", "continue"]), Value::Null);
        let mut query = own.clone();
        let targets: Vec<_> = self.namespaces().into_keys().map(Some).collect();
        for target in if targets.is_empty() { vec![None] } else { targets } {
            let mut list =
                match self.syncer.cluster.read(&with_query(&self.path(target.as_deref()), &query), accept).await {
                    // The namespace is being made or deleted.
                    Err(Failure::Status(403, _)) if target.is_some() => {
                        self.syncer.cluster.read(&with_query(&self.path(None), &query), accept).await
                    }
                    read => read,
                };
            let list = match &mut list {
                Ok(list) => list,
                Err(Failure::Status(code, status)) => return Ok((*code, status.take())),
                Err(failure) => return Err(failure.to_string()),
            };
            self.translate(list);
            let (field, version) =
                (if list["kind"] == "Table" { "rows" } else { "items" }, text(&list["metadata"]["resourceVersion"]));
            if all.is_null() && !version.is_empty() {
                query = format!(
                    "{}&resourceVersionMatch=Exact&resourceVersion={version}",
                    without(&own, &["resourceVersion", "resourceVersionMatch"])
                );
            }
            match all.get_mut(field).and_then(Value::as_array_mut) {
                Some(before) => before.extend(items(&list[field]).iter().cloned()),
                None => all = list.take(),
            }
            if items(&all[field]).len() > ITEMS_MAX {
                return Err(format!("it has more than {ITEMS_MAX} {}: ask for one namespace", self.resource.plural));
            }
        }
        Ok((200, all))
    }

    /// Watches each namespace, and each new one from its beginning. It ends with the first of these watches.
    pub(crate) async fn watch(
        self,
        query: &str,
        accept: &str,
    ) -> Result<Result<BoxStream<'static, Bytes>, (u16, Value)>, String> {
        // The versions of several watches come in no order, so a bookmark would promise too much.
        let (query, accept) = (without(query, &["allowWatchBookmarks"]), accept.to_owned());
        let (mut watches, known) = (SelectAll::new(), self.namespaces().into_keys().collect::<BTreeSet<_>>());
        for target in known.iter().map(|own| Some(&**own)).chain(known.is_empty().then_some(None)) {
            match self.open(target, &query, &accept).await {
                Ok(watch) => watches.push(watch),
                Err(Failure::Status(403, _)) if target.is_some() => {}
                Err(Failure::Status(code, status)) => return Ok(Err((code, status))),
                Err(failure) => return Err(failure.to_string()),
            }
        }
        let state = (
            self,
            without(&query, &["resourceVersion"]),
            accept,
            known,
            watches,
            tokio::time::interval(NAMESPACE_POLL),
        );
        Ok(Ok(stream::unfold(state, |mut state| async move {
            let (question, query, accept, known, watches, poll) = &mut state;
            loop {
                tokio::select! {
                    line = watches.next() => return Some((line??, state)),
                    _ = poll.tick() => for target in question.namespaces().into_keys() {
                        if !known.contains(&target) && let Ok(watch) = question.open(Some(&target), query, accept).await {
                            known.insert(target);
                            watches.push(watch);
                        }
                    },
                }
            }
        })
        .boxed()))
    }

    /// The last item is `None`.
    async fn open(
        &self,
        target: Option<&str>,
        query: &str,
        accept: &str,
    ) -> Result<BoxStream<'static, Option<Bytes>>, Failure> {
        let body: Body = self.syncer.cluster.stream(&with_query(&self.path(target), query), accept).await?;
        Ok(self.events(body.into_data_stream()).map(Some).chain(stream::iter([None])).boxed())
    }

    /// The translated events of a watch, each as one line.
    pub(crate) fn events<E, S: Stream<Item = Result<Bytes, E>> + Send + Unpin>(
        &self,
        chunks: S,
    ) -> impl Stream<Item = Bytes> + Send + use<E, S> {
        stream::unfold((self.clone(), chunks, Vec::new()), |(question, mut chunks, mut buffer)| async move {
            let mut searched = 0;
            let end = loop {
                if let Some(at) = buffer[searched..].iter().position(|byte| *byte == b'\n') {
                    break searched + at;
                }
                searched = Some(buffer.len()).filter(|length| *length < EVENT_BYTES_MAX)?;
                buffer.extend_from_slice(&chunks.next().await?.ok()?);
            };
            let mut event: Value = serde_json::from_slice(buffer.drain(..=end).as_slice()).ok()?;
            question.translate(event.get_mut("object")?);
            Some((format!("{event}\n").into(), (question, chunks, buffer)))
        })
    }
}

/// A pod or an Eviction in JSON or YAML, without its namespace. `None` for any other body.
pub(crate) fn without_namespace(body: &[u8]) -> Option<Value> {
    let as_yaml = || yaml::documents(str::from_utf8(body).ok()?, DuplicateKeyPolicy::LastWins).ok()?.into_iter().next();
    let mut object: Value = serde_json::from_slice(body).ok().or_else(as_yaml)?;
    object.get_mut("metadata")?.as_object_mut()?.shift_remove("namespace");
    Some(object)
}

fn without(query: &str, names: &[&str]) -> String {
    let kept = form_urlencoded::parse(query.as_bytes()).filter(|(name, _)| !names.contains(&&**name));
    form_urlencoded::Serializer::new(String::new()).extend_pairs(kept).finish()
}
