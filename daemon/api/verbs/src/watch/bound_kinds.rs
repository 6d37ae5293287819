//! Signals to a watch of CustomResourceDefinitions that the workspace's bindings serve other kinds than before.
//!
//! A bound resource has no CRD in the workspace. But Argo CD reads discovery and OpenAPI again only when such a watch
//! delivers an ADDED or MODIFIED event (gitops-engine, pkg/cache/cluster.go, `watchEvents`). So the watch delivers a
//! placeholder as ADDED, and at once as DELETED. A client's cache then equals a list again. The placeholder does not have
//! a bound resource's name, because its deletion would make clients forget that resource.

use std::sync::Arc;

use bytes::Bytes;
use hanse_base::id::{ClusterId, Revision};
use hanse_schema::export::BINDINGS;
use hanse_schema::time::{Moment, Precision};
use hanse_store::event_kind::EventKind;
use hanse_store::history::Event;
use hanse_store::object::Object;
use hanse_store::watch_hub::{Subscription, WatchHub};
use serde_json::{Value, json};

use hanse_api_context::Context;
use hanse_api_context::services::Services;
use hanse_api_kinds::crds::CRDS;
use hanse_api_kinds::stored_object::{annotate_cluster, parsed, uuid};
use hanse_api_publication::excerpt::scope;

/// A subscription to the bindings of one logical cluster.
pub(super) struct BoundKinds {
    hub: Arc<WatchHub>,
    cluster: ClusterId,
    changes: Subscription,
}

impl BoundKinds {
    /// `None` unless the request watches the CRDs of one logical cluster. Starts at the watch's own revision, so a client
    /// that resumes misses no change.
    pub(super) fn of(context: &Context<'_>, after: Revision) -> Option<Box<Self>> {
        let (cluster, hub) = (context.cluster.filter(|_| context.storage() == CRDS)?, context.home.hub());
        let changes = hub.subscribe(scope(BINDINGS, Some(cluster)), after);
        Some(Box::new(Self { hub: Arc::clone(hub), cluster: cluster.clone(), changes }))
    }

    /// Waits until a binding gains or loses a resource, or changes a schema. Never completes for `None`. Cancel safe.
    pub(super) async fn changed(bound: &mut Option<Box<Self>>) -> ClusterId {
        let Some(Self { hub, cluster, changes }) = bound.as_deref_mut() else { return std::future::pending().await };
        loop {
            match changes.next().await {
                Ok(batch) if batch.events.iter().any(|event| changes_kinds(event)) => break,
                Ok(_) => {}
                // The lost events may have changed kinds.
                Err(_) => {
                    *changes = hub.subscribe(scope(BINDINGS, Some(cluster)), hub.tip());
                    break;
                }
            }
        }
        cluster.clone()
    }
}

/// Whether an event of a binding changes its resources or their schemas.
pub(super) fn changes_kinds(event: &Event) -> bool {
    let served = |binding: Option<&Object>| -> Option<Value> {
        parsed(&binding?.bytes()).ok()?.pointer_mut("/status/boundResources").map(Value::take)
    };
    served(event.previous.as_deref()) != served((event.kind != EventKind::Deleted).then_some(&*event.object))
}

/// A well-formed CRD that serves nothing.
pub(super) fn placeholder(services: &Services, cluster: &ClusterId, revision: Revision) -> Bytes {
    let names = json!({"plural": "apibindingchanges", "singular": "apibindingchange", "kind": "APIBindingChange"});
    let version =
        json!({"name": "v1", "served": false, "storage": true, "schema": {"openAPIV3Schema": {"type": "object"}}});
    let mut crd = json!({
        "kind": "CustomResourceDefinition", "apiVersion": "apiextensions.k8s.io/v1",
        "metadata": {
            "name": "apibindingchanges.notices.hanse.dev", "uid": uuid(&*services.random),
            "resourceVersion": revision.to_string(),
            "creationTimestamp": Moment::from_unix_ms(services.clock.wall_ms()).format(Precision::Seconds),
        },
        "spec": {"group": "notices.hanse.dev", "names": names, "scope": "Cluster", "versions": [version]},
        "status": {"conditions": [], "acceptedNames": names, "storedVersions": ["v1"]},
    });
    annotate_cluster(&mut crd, cluster);
    crd.to_string().into()
}
