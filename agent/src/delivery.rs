//! Delivers the orders of exports to a cluster whose owner has consented. `hanse_delivery` has the terms.
//!
//! Watches on both sides fill tables with small summaries. A *pass* works on one consumer. It skips the orders whose
//! summaries agree, and reads the others afresh. Four rules keep it safe:
//!
//! - It deletes in the cluster only on an order that it has just read: a `deletionTimestamp`, or an entry in a record.
//! - It reads a copy before its order, and writes with the copy's `resourceVersion`. So no writer, however late, puts
//!   an older order over a newer one. A Lease only keeps a spare agent from doing the work twice.
//! - It creates only what is absent, and changes only what has its marks.
//! - It may read Secrets only in its own namespaces, so it cannot watch them with one request. A *survey* lists one
//!   namespace: after each change there, and in turn at a fixed rate.
//!
//! Reading order: pure functions in `object`, `references`, `fields`, `status` and `tenant_kubeconfig`; `api`, `table`,
//! `summary`, `regions`, `queue`, `lease`; `syncer` with `watches`; `pass` with `prefix`, `namespace`, `binding`, `copy`,
//! `order`, `inputs`, `survey`, `events` and `mount`; `errand`. Only for workloads: `workload`, `assigned`, `trial`,
//! `accounts`, `ask` with `namespace_terms` and `owners`, `kept_inputs`, `limits`, and `moving` with `leftovers`.

mod accounts;
mod api;
pub(crate) mod ask;
mod assigned;
mod binding;
mod copy;
pub(crate) mod errand;
mod events;
mod fields;
mod inputs;
mod kept_inputs;
mod lease;
mod leftovers;
mod limits;
mod mount;
mod moving;
mod namespace;
mod namespace_terms;
mod object;
mod order;
mod owners;
mod pass;
mod prefix;
mod queue;
mod references;
pub(crate) mod regions;
mod status;
mod summary;
mod survey;
mod syncer;
mod table;
mod tenant_kubeconfig;
mod trial;
mod watches;
mod workload;

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use tokio::sync::{Notify, watch};
use tokio::task::JoinSet;

use crate::cluster::Cluster;
use crate::consent::{self, Consent, NAMESPACE, READER};
use api::Api;
use regions::Regions;
use syncer::Syncer;
use table::{Key, Source, Table};

/// The syncers of one cluster, by their exports.
#[derive(Default)]
pub(crate) struct Syncers(Mutex<BTreeMap<String, Arc<Syncer>>>);

impl Syncers {
    fn get(&self, export: &str) -> Option<Arc<Syncer>> {
        lock(&self.0).get(export).cloned()
    }
}

/// Runs a syncer for each consent in a cluster, until it is dropped.
pub(crate) async fn serve(name: &str, cluster: &Cluster, regions: &watch::Sender<Regions>) {
    let (consents, changed) = (Table::default(), Notify::new());
    let source = Source::whole(
        Api::of_cluster(cluster, READER).probing(cluster),
        consent::collection("v1", "configmaps", NAMESPACE),
    );
    let read = |object: &_| (Key::of(object), Consent::of(object));
    let follow = async {
        let mut running = BTreeMap::<String, JoinSet<()>>::new();
        loop {
            changed.notified().await;
            let (wanted, mut syncers) = (consents.values(), lock(&cluster.syncers.0));
            syncers.retain(|_, syncer| wanted.contains(&syncer.consent));
            running.retain(|export, _| syncers.contains_key(export));
            for consent in
                wanted.into_iter().filter(|consent| !running.contains_key(&consent.export)).collect::<Vec<_>>()
            {
                tracing::info!("{name}: its owner consents to the export {}", consent.export);
                let syncer = Arc::new(Syncer::new(consent, cluster));
                running.insert(syncer.consent.export.clone(), syncer.start(regions.subscribe()));
                syncers.insert(syncer.consent.export.clone(), syncer);
            }
        }
    };
    tokio::join!(consents.reflect(&source, read, |_, _, _| changed.notify_one()), follow);
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

#[cfg(test)]
mod any_object_test;
