//! Fills a syncer's tables, and turns their changes into tasks. The number of watches depends only on the export's
//! kinds and on the regions.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use hanse_delivery::pod_security::ENFORCE;
use serde_json::Value;
use tokio::sync::watch;
use tokio::task::JoinSet;

use super::api::Api;
use super::object::{digest, field, label};
use super::queue::Task;
use super::regions::Regions;
use super::summary::{BindingSummary, CopySummary, NamespaceSummary, OrderSummary, RelatedSummary, is_mirror};
use super::survey::LAST_ROUND;
use super::syncer::{Region, Syncer};
use super::table::{Key, Source, Table};
use super::{accounts, binding, limits, lock};
use crate::consent::{CONSUMER, Resource, leases_path};

/// A field that another manager has changed is set back this much later, which slows a fight over it.
const CORRECTION_DELAY: Duration = Duration::from_secs(1);

pub(super) async fn of_cluster(syncer: Arc<Syncer>) {
    let syncer = &*syncer;
    let source = |path: String| Source::metadata(syncer.cluster.clone(), path);
    let (namespaces, prefixes) =
        (source("/api/v1/namespaces".to_owned()), format!("{}?labelSelector={CONSUMER}", leases_path()));
    let namespace = |object: &Value| (Key::of(object), Some(NamespaceSummary::of(object, &syncer.key)));
    let namespaces = syncer.namespaces.reflect(&namespaces, namespace, |_, old, new| {
        if let Some((consumer, namespace)) = new.or(old).and_then(|own| own.owner.as_ref()) {
            syncer.queue.add(consumer, Task::Namespace(namespace.clone()));
        }
    });
    let prefix = |lease: &Value| {
        let prefix = super::prefix::of_lease(field(lease, "name"));
        (Key::new(label(lease, CONSUMER).unwrap_or_default(), "", &prefix), Some(()))
    };
    let prefixes = source(prefixes);
    tokio::join!(
        namespaces,
        syncer.prefixes.reflect(&prefixes, prefix, |_, _, _| ()),
        join_all(syncer.consent.orders.iter().enumerate().map(|(kind, resource)| copies(syncer, kind, resource))),
        join_all(syncer.consent.products.iter().map(|resource| products(syncer, resource))),
    );
}

/// The consumer of a namespace in the cluster, and its name for it.
fn owner(syncer: &Syncer, namespace: &str) -> Option<(String, String)> {
    syncer.namespaces.get(&Key::new("", "", namespace))?.owner
}

async fn copies(syncer: &Syncer, kind: usize, resource: &Resource) {
    let source = Source::whole(syncer.cluster.clone(), format!("{}?labelSelector={CONSUMER}", resource.collection("")));
    let changed = |key: &Key, old: Option<&CopySummary>, new: Option<&CopySummary>| {
        // If the namespace is not known yet, its own event will bring the order up.
        let Some((consumer, namespace)) = owner(syncer, &key.namespace) else { return };
        let order = |is_forced| Task::Order { namespace: namespace.clone(), kind, name: key.name.clone(), is_forced };
        let may_have_drifted = |new: &CopySummary| match old {
            Some(old) => old.owned != new.owned && (old.stamp == new.stamp || new.has_rival),
            None => new.has_rival,
        };
        if new.is_some_and(may_have_drifted) {
            syncer.queue.add_after(&consumer, order(true), CORRECTION_DELAY);
        }
        syncer.queue.add(&consumer, order(false));
    };
    while !syncer.namespaces.is_filled() {
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
    syncer.copies[kind].reflect(&source, |object| (Key::of(object), CopySummary::of(object, resource)), changed).await;
}

async fn products(syncer: &Syncer, resource: &Resource) {
    let source = Source::metadata(syncer.cluster.clone(), resource.collection(""));
    let version = |object: &Value| (Key::of(object), Some(field(object, "resourceVersion").to_owned()));
    let changed = |key: &Key, _: Option<&String>, _: Option<&String>| {
        if let Some((consumer, namespace)) = owner(syncer, &key.namespace) {
            syncer.queue.add(&consumer, Task::Survey { namespace, round: 0 });
        }
    };
    Table::default().reflect(&source, version, changed).await;
}

/// Watches each region of the federation.
pub(super) async fn of_regions(syncer: Arc<Syncer>, mut regions: watch::Receiver<Regions>) {
    let mut watched = BTreeMap::<String, JoinSet<()>>::new();
    let base = format!("/services/apiexport/{}", syncer.consent.export.replacen(':', "/", 1));
    loop {
        let states = regions.borrow_and_update().clone();
        watched.retain(|server, _| states.contains_key(server));
        lock(&syncer.regions).retain(|server, _| states.contains_key(server));
        for (server, state) in states {
            watched.entry(server.clone()).or_insert_with(|| {
                let region = Arc::new(Region {
                    api: Api::new(state).below(&base),
                    bindings: Table::default(),
                    orders: syncer.consent.orders.iter().map(|_| Table::default()).collect(),
                    related: syncer.related.iter().map(|_| Table::default()).collect(),
                    limits: Default::default(),
                    levels: Table::default(),
                });
                lock(&syncer.regions).insert(server.clone(), Arc::clone(&region));
                JoinSet::from_iter([of_region(Arc::clone(&syncer), region, server)])
            });
        }
        if regions.changed().await.is_err() {
            return;
        }
    }
}

async fn of_region(syncer: Arc<Syncer>, region: Arc<Region>, server: String) {
    let (syncer, region) = (&*syncer, &*region);
    let source = Source::whole(region.api.below("/clusters/*"), binding::COLLECTION.to_owned());
    let changed = |key: &Key, old: Option<&BindingSummary>, new: Option<&BindingSummary>| {
        match new {
            Some(_) => drop(lock(&syncer.homes).insert(key.consumer.clone(), server.clone())),
            None => drop(lock(&syncer.homes).remove(&key.consumer)),
        }
        syncer.queue.add(&key.consumer, Task::Bindings);
        let terms = |own: &BindingSummary| BindingSummary { record: None, prefix: None, ..own.clone() };
        if old.map(terms) != new.map(terms) {
            syncer.queue.add(&key.consumer, Task::Workspace);
        }
    };
    tokio::join!(
        region.bindings.reflect(
            &source,
            |object| (Key::in_workspace(object), BindingSummary::if_current(object)),
            changed
        ),
        join_all((0..region.orders.len()).map(|kind| orders(syncer, region, kind))),
        join_all((0..region.related.len()).map(|kind| related(syncer, region, kind))),
        join_all(
            accounts::resources()
                .into_iter()
                .filter(|_| syncer.consent.has_workloads())
                .map(|own| of_accounts(syncer, region, own))
        ),
        of_limits(syncer, region),
    );
}

async fn of_limits(syncer: &Syncer, region: &Region) {
    if !syncer.consent.carries_limits {
        return;
    }
    let of_kind = |(resource, table): (Resource, _)| async move {
        let source = Source::whole(region.api.below("/clusters/*"), resource.collection(""));
        let spec = |object: &Value| (Key::in_workspace(object), Some(digest(&object["spec"])));
        let changed = |key: &Key, _: Option<&u64>, _: Option<&u64>| {
            syncer.queue.add(&key.consumer, Task::Survey { namespace: key.namespace.clone(), round: LAST_ROUND - 1 });
        };
        Table::reflect(table, &source, spec, changed).await;
    };

    let namespaces = Source::metadata(region.api.below("/clusters/*"), "/api/v1/namespaces".to_owned());
    let level = |namespace: &Value| (Key::in_workspace(namespace), label(namespace, ENFORCE).map(str::to_owned));
    let changed = |key: &Key, _: Option<&String>, _: Option<&String>| {
        syncer.queue.add(&key.consumer, Task::Survey { namespace: key.name.clone(), round: LAST_ROUND });
    };
    tokio::join!(
        join_all(limits::resources().into_iter().zip(&region.limits).map(of_kind)),
        region.levels.reflect(&namespaces, level, changed),
    );
}

async fn of_accounts(syncer: &Syncer, region: &Region, resource: Resource) {
    let source = Source::metadata(region.api.below("/clusters/*"), resource.collection(""));
    let version = |object: &Value| (Key::in_workspace(object), Some(field(object, "resourceVersion").to_owned()));
    let changed = |key: &Key, _: Option<&String>, _: Option<&String>| {
        syncer.queue.add(&key.consumer, Task::Survey { namespace: key.namespace.clone(), round: LAST_ROUND - 1 });
    };
    Table::default().reflect(&source, version, changed).await;
}

async fn orders(syncer: &Syncer, region: &Region, kind: usize) {
    let resource = &syncer.consent.orders[kind];
    let source = Source::whole(region.api.below("/clusters/*"), resource.collection(""));
    let summarize = |object: &Value| {
        (Key::in_workspace(object), (!is_mirror(object)).then(|| OrderSummary::of(object, resource, &syncer.consent)))
    };
    let changed = |key: &Key, _: Option<&OrderSummary>, _: Option<&OrderSummary>| {
        let (namespace, name) = (key.namespace.clone(), key.name.clone());
        syncer.queue.add(&key.consumer, Task::Order { namespace, kind, name, is_forced: false });
    };
    region.orders[kind].reflect(&source, summarize, changed).await;
}

async fn related(syncer: &Syncer, region: &Region, kind: usize) {
    let source = Source::metadata(region.api.below("/clusters/*"), syncer.related[kind].collection(""));
    let changed = |key: &Key, old: Option<&RelatedSummary>, new: Option<&RelatedSummary>| {
        let namespace = key.namespace.clone();
        if new.or(old).is_some_and(|own| own.origin.is_none()) {
            syncer.queue.add(&key.consumer, Task::Namespace(namespace.clone()));
        }
        // A mirror returns, and so does one whose name an object of the user has held.
        // An input of workloads goes down, and stays current, also while only a pod names it.
        if new.is_none() || syncer.consent.has_workloads() {
            syncer.queue.add_after(&key.consumer, Task::Survey { namespace, round: LAST_ROUND }, CORRECTION_DELAY);
        }
    };
    region.related[kind]
        .reflect(&source, |object| (Key::in_workspace(object), Some(RelatedSummary::of(object))), changed)
        .await;
}
