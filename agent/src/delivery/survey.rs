//! Lists a namespace of the cluster, and mirrors what the operator has made there for the consumer's orders.
//!
//! A product is an object that a copy owns, directly or through other products, or a Secret or ConfigMap that a copy
//! names and that was not there before it did. Nothing else leaves the cluster.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use futures_util::future::try_join_all;
use hanse_delivery::order::{Condition, MIRROR, carried};
use serde_json::{Value, json};

use super::api::Failure;
use super::events::subject;
use super::inputs::{ACCOUNT_TOKEN, INPUT_OF, is_input};
use super::object::{field, is_deleting, label, labels_below, metadata_patch, owners};
use super::pass::{Pass, Stop, Visit};
use super::queue::Task;
use super::references::{CONFIG_MAPS, Reference};
use super::summary::{CopySummary, ORIGIN, OrderSummary, RelatedSummary, Stamp};
use super::table::Key;
use super::{lock, mount};
use crate::consent::Resource;

/// The delays of the surveys that follow a change. An operator's Secrets and events may come after its status.
pub(super) const FOLLOW_UPS: [Duration; 3] =
    [Duration::from_millis(400), Duration::from_secs(2), Duration::from_secs(8)];
/// The round of a survey that no other follows.
pub(super) const LAST_ROUND: usize = FOLLOW_UPS.len();
/// Label of a Secret or ConfigMap in the cluster that orders may name. The agent sets `product`. With any other value,
/// which the provider may set, the object never leaves the cluster.
pub(super) const ROLE: &str = "compute.hanse.dev/role";
pub(super) const PRODUCT: &str = "product";
/// Whoever puts registry credentials into each new namespace can be slower than the first order that names them.
const NEVER_BY_NAME: [&str; 2] = ["kubernetes.io/dockerconfigjson", "kubernetes.io/dockercfg"];
/// The longest chain of owners from a product to a copy.
const OWNERS_MAX: usize = 4;

/// A copy in the surveyed namespace.
pub(super) struct Delivered {
    pub(super) kind: usize,
    pub(super) name: String,
    pub(super) copy: CopySummary,
    /// `None` if the workspace has no such order.
    pub(super) order: Option<OrderSummary>,
}

/// What a survey has found.
pub(super) struct Inventory {
    /// The namespace's name in the cluster.
    pub(super) target: String,
    /// By the uids of the copies.
    pub(super) delivered: BTreeMap<String, Delivered>,
    /// For each related resource, the metadata of its objects by their names.
    pub(super) related: Vec<BTreeMap<String, Value>>,
}

impl Inventory {
    /// For the uid of each copy and of each object that a copy owns, that copy.
    fn owned(&self) -> BTreeMap<&str, &Delivered> {
        let mut owned: BTreeMap<&str, &Delivered> = self.delivered.iter().map(|(uid, own)| (&**uid, own)).collect();
        for _ in 0..OWNERS_MAX {
            let objects = self.related.iter().flat_map(BTreeMap::values);
            let found =
                objects.filter_map(|own| Some((field(own, "uid"), *owners(own).find_map(|uid| owned.get(uid))?)));
            owned.extend(found.collect::<Vec<_>>());
        }
        owned
    }

    /// For each Secret and ConfigMap that a copy names, such a copy: one with an order, if there is any.
    fn named(&self) -> BTreeMap<Reference, &Delivered> {
        let mut all: Vec<&Delivered> = self.delivered.values().collect();
        all.sort_by_key(|own| own.order.is_some());
        all.into_iter()
            .flat_map(|own| own.copy.stamp.named.keys().filter_map(move |name| Some((Reference::parse(name)?, own))))
            .collect()
    }
}

impl Visit<'_> {
    /// `read` are copies that the tables may not have yet. A survey that `is_whole` also carries events.
    pub(super) async fn survey(&self, read: &[(usize, &Value)], is_whole: bool) -> Result<(), Failure> {
        let Pass { syncer, consumer, .. } = self.pass;
        let Some(inventory) = self.take_inventory(read).await? else {
            let key = ((*consumer).to_owned(), self.namespace.to_owned());
            lock(&syncer.carried_events).remove(&key);
            lock(&syncer.carried_limits).remove(&key);
            return Ok(());
        };
        let (owned, named) = (inventory.owned(), inventory.named());
        let served = self.pass.region.orders.iter().enumerate().filter(|(kind, _)| self.pass.serves(*kind));
        let orders: Vec<_> =
            served.flat_map(|(_, table)| table.within(consumer, self.namespace, "")).map(|(_, own)| own).collect();
        let wanted: BTreeSet<Reference> =
            orders.iter().filter(|own| !own.is_deleting).flat_map(|own| own.named.clone()).collect();
        let uids: BTreeSet<&str> = orders.iter().map(|own| own.uid.as_str()).collect();
        for (kind, objects) in inventory.related.iter().enumerate() {
            for (name, object) in objects {
                let reference = Reference { kind, name: name.clone() };
                if syncer.consent.has_workloads() {
                    self.survey_for_workloads(&inventory, &reference, object, &wanted).await?;
                } else if is_input(object) {
                    self.release_unnamed(&inventory, &reference, object, &wanted).await?;
                } else if label(object, ROLE).is_none_or(|role| role == PRODUCT) {
                    let owner = owned.get(field(object, "uid"));
                    if let Some(made_for) = owner.or(named.get(&reference)) {
                        self.mirror(kind, object, made_for, owner.is_some()).await?;
                    }
                }
            }
            // Another export, maybe of another cluster, has the mirrors of other orders.
            let is_own = |mirror: &RelatedSummary| {
                kind > CONFIG_MAPS || mirror.owner.as_deref().is_some_and(|uid| uids.contains(uid))
            };
            self.remove_mirrors(kind, |name, mirror| is_own(mirror) && !objects.contains_key(name)).await?;
        }
        if is_whole {
            self.enqueue_incomplete(&inventory);
            self.carry_events(&inventory).await?;
            retry_only_failures(Box::pin(self.carry_for_pending_pods(&inventory)).await)?;
        }
        if syncer.consent.has_workloads() {
            retry_only_failures(Box::pin(self.follow_level()).await)?;
            retry_only_failures(Box::pin(self.carry_limits(&inventory.target)).await)?;
            retry_only_failures(Box::pin(self.keep_inputs(&inventory)).await)?;
            retry_only_failures(Box::pin(self.carry_accounts(&inventory.target, None)).await)?;
        }
        Ok(())
    }

    /// Mirrors a Job or a claim that the cluster has made. Keeps an input current while the workspace has it, because
    /// pods may use it that no order names: those of an earlier revision, and those without a workload.
    async fn survey_for_workloads(
        &self,
        inventory: &Inventory,
        reference: &Reference,
        listed: &Value,
        wanted: &BTreeSet<Reference>,
    ) -> Result<(), Failure> {
        let Pass { syncer, consumer, region, cluster, workspace, .. } = self.pass;
        let (resource, name) = (&syncer.related[reference.kind], &reference.name);
        let stored = region.related[reference.kind].get(&Key::new(consumer, self.namespace, name));
        if reference.kind > CONFIG_MAPS {
            let is_due = stored.is_none_or(|own| own.origin.is_some_and(|from| from != origin(listed)));
            if !is_due || Stamp::of(listed, resource).is_some() {
                return Ok(());
            }
            let Some(product) = cluster.get(&resource.path(&inventory.target, name)).await? else { return Ok(()) };
            let made_for = owners(listed).find_map(|uid| inventory.delivered.get(uid));
            let owner = made_for
                .map(|own| subject(&syncer.consent.orders[own.kind], self.namespace, &own.name, &own.copy.stamp.uid));
            if made_for.is_some_and(|own| own.order.as_ref().is_none_or(|order| order.is_deleting)) {
                return Ok(());
            }
            return retry_only_failures(
                self.write_mirror(reference.kind, product, owner.as_ref()).await.map_err(Stop::of_cluster),
            );
        }
        match stored {
            _ if !labels_below(listed, INPUT_OF).any(|own| own == syncer.key)
                || wanted.contains(reference)
                || !self.pass.may_use(&resource.plural) =>
            {
                Ok(())
            }
            Some(own) if hanse_delivery::annotation(listed, ORIGIN) == Some(&own.version) => Ok(()),
            Some(_) => retry_only_failures(self.carry_each(&inventory.target, [reference.clone()].into()).await),
            None if !self.pass.sees_all(&resource.plural)
                || workspace.get(&resource.path(self.namespace, name)).await?.is_some() =>
            {
                Ok(())
            }
            None if self.was_deleted(reference).await? => {
                self.release_unnamed(inventory, reference, listed, wanted).await
            }
            None => Ok(()),
        }
    }

    /// `None` if the export has no such namespace in the cluster.
    async fn take_inventory(&self, read: &[(usize, &Value)]) -> Result<Option<Inventory>, Failure> {
        let Pass { syncer, consumer, region, cluster, .. } = self.pass;
        let found = syncer.own_namespace(consumer, self.namespace).filter(|(_, own)| syncer.is_furnished(own));
        let settled = self.settled.get().and_then(|settled| settled.clone().ok());
        let Some(target) = settled.or(found.map(|(name, _)| name)) else { return Ok(None) };
        let cached = syncer.copies.iter().enumerate();
        let cached =
            cached.flat_map(|(kind, table)| table.within("", &target, "").into_iter().map(move |own| (kind, own)));
        let read = read.iter().filter_map(|&(kind, copy)| {
            Some((kind, (field(copy, "name").to_owned(), CopySummary::of(copy, &syncer.consent.orders[kind])?)))
        });
        let delivered = cached.chain(read).map(|(kind, (name, copy))| {
            let order =
                region.orders[kind].get(&Key::new(consumer, self.namespace, &name)).filter(|_| self.pass.serves(kind));
            (copy.uid.clone(), Delivered { kind, name, copy, order })
        });
        let delivered = delivered.collect();
        let paths: Vec<String> = syncer.related.iter().map(|resource| resource.collection(&target)).collect();
        let lists = try_join_all(paths.iter().map(|path| cluster.list_metadata(path))).await?;
        let by_name = |list: Vec<Value>| list.into_iter().map(|own| (field(&own, "name").to_owned(), own)).collect();
        Ok(Some(Inventory { target, delivered, related: lists.into_iter().map(by_name).collect() }))
    }

    /// Releases an input that no order and no copy names. A copy without an order keeps its inputs.
    async fn release_unnamed(
        &self,
        inventory: &Inventory,
        reference: &Reference,
        held: &Value,
        wanted: &BTreeSet<Reference>,
    ) -> Result<(), Failure> {
        let Pass { syncer, cluster, .. } = self.pass;
        let is_orphans = |own: &Delivered| own.order.is_none() && own.copy.stamp.names(reference);
        if wanted.contains(reference)
            || reference.kind > CONFIG_MAPS
            || !labels_below(held, INPUT_OF).any(|own| own == syncer.key)
        {
            return Ok(());
        }
        if inventory.delivered.values().any(is_orphans) {
            return Ok(());
        }
        // The tables may be behind.
        for resource in &syncer.consent.orders {
            let copies = cluster.list_metadata(&resource.collection(&inventory.target)).await?;
            if copies.iter().filter_map(|copy| Stamp::of(copy, resource)).any(|stamp| stamp.names(reference)) {
                return Ok(());
            }
        }
        self.release(&syncer.related[reference.kind].path(&inventory.target, &reference.name), held).await
    }

    /// Creates or updates the mirror of a product, given its metadata. An object of the user with its name stays.
    async fn mirror(&self, kind: usize, listed: &Value, made_for: &Delivered, is_owned: bool) -> Result<(), Failure> {
        let Pass { syncer, consumer, region, cluster, .. } = self.pass;
        let (resource, name) = (&syncer.related[kind], field(listed, "name"));
        let stored = region.related[kind].get(&Key::new(consumer, self.namespace, name));
        let is_due = (kind > CONFIG_MAPS || self.pass.may_use(&resource.plural))
            && made_for.order.as_ref().is_some_and(|order| !order.is_deleting && order.uid == made_for.copy.stamp.uid)
            && stored.is_none_or(|own| {
                own.origin.is_some_and(|from| from != origin(listed))
                    && (kind > CONFIG_MAPS || own.owner.is_none_or(|uid| uid == made_for.copy.stamp.uid))
            });
        let is_unmarked = !is_owned && label(listed, ROLE).is_none();
        if !is_due && !is_unmarked {
            return Ok(());
        }
        let path = resource.path(field(listed, "namespace"), name);
        let product = cluster.get(&path).await?.filter(|own| field(own, "uid") == field(listed, "uid"));
        let is_private = |own: &Value| {
            own["type"] == ACCOUNT_TOKEN || !is_owned && NEVER_BY_NAME.iter().any(|never| own["type"] == *never)
        };
        let Some(mut product) = product.filter(|own| !is_private(own)) else { return Ok(()) };
        if is_unmarked {
            product = cluster.merge(&path, &metadata_patch(&product, json!({"labels": {ROLE: PRODUCT}}))).await?;
        }
        if !is_due {
            return Ok(());
        }
        let owner =
            subject(&syncer.consent.orders[made_for.kind], self.namespace, &made_for.name, &made_for.copy.stamp.uid);
        match self.write_mirror(kind, product, Some(&owner)).await {
            Err(failure) if matches!(failure.code(), Some(400 | 403 | 413 | 422)) => {
                let why = format!("its {} {name} cannot be shown here: {failure}", resource.kind);
                self.warn(&owner, &Condition::unmet("MirrorRefused", &why)).await
            }
            written => written,
        }
    }

    async fn write_mirror(&self, kind: usize, mut product: Value, owner: Option<&Value>) -> Result<(), Failure> {
        let Pass { syncer, workspace, .. } = self.pass;
        let (resource, name) = (&syncer.related[kind], field(&product, "name").to_owned());
        let [mut labels, mut annotations] = ["labels", "annotations"].map(|field| carried(&product, field));
        labels[MIRROR] = "true".into();
        annotations[ORIGIN] = origin(&product).into();
        let owners = owner.map(|owner| json!([{"apiVersion": owner["apiVersion"], "kind": owner["kind"], "name": owner["name"], "uid": owner["uid"]}]));
        let (path, uid) = (resource.path(self.namespace, &name), field(&product, "uid").to_owned());
        product["metadata"] =
            json!({"name": name, "labels": labels, "annotations": annotations, "ownerReferences": owners});
        product.as_object_mut().map(|fields| fields.shift_remove("immutable"));
        // The kind of an order has a subresource for its status. The origin says that both writes are done.
        let origin = syncer
            .consent
            .has_workloads()
            .then(|| std::mem::replace(&mut product["metadata"]["annotations"][ORIGIN], uid.as_str().into()));
        let Some(mut written) = self.store_mirror(resource, product.clone(), &uid).await?.filter(|_| origin.is_some())
        else {
            return Ok(());
        };
        written["status"] = product["status"].take();
        let written = workspace.update(&format!("{path}/status"), &written).await?;
        workspace.merge(&path, &metadata_patch(&written, json!({"annotations": {ORIGIN: origin}}))).await.map(drop)
    }

    /// `None` if the name is taken. `uid` is that of the product.
    async fn store_mirror(&self, resource: &Resource, mut product: Value, uid: &str) -> Result<Option<Value>, Failure> {
        let (workspace, path) = (&self.pass.workspace, resource.path(self.namespace, field(&product, "name")));
        if let Some(stored) = workspace.get(&path).await? {
            if label(&stored, MIRROR).is_none() || is_deleting(&stored) {
                return Ok(None);
            }
            if hanse_delivery::annotation(&stored, ORIGIN).is_some_and(|from| from.starts_with(uid)) {
                product["metadata"]["resourceVersion"] = field(&stored, "resourceVersion").into();
                return workspace.update(&path, &product).await.map(Some);
            }
            // The product was replaced, and may differ in a field that cannot change.
            workspace.delete_unchanged(&path, &stored).await?;
        }
        workspace.create_new(&resource.collection(self.namespace), &product).await
    }

    async fn remove_mirrors(
        &self,
        kind: usize,
        is_stale: impl Fn(&str, &RelatedSummary) -> bool,
    ) -> Result<(), Failure> {
        let Pass { syncer, consumer, region, workspace, .. } = self.pass;
        for (name, stored) in region.related[kind].within(consumer, self.namespace, "") {
            if stored.origin.is_some() && is_stale(&name, &stored) {
                workspace.delete(&syncer.related[kind].path(self.namespace, &name), &stored.uid).await?;
            }
        }
        Ok(())
    }

    /// Forces a delivery of each order whose input is missing in the cluster, and of each whose cluster is to be mounted.
    fn enqueue_incomplete(&self, inventory: &Inventory) {
        let Pass { syncer, consumer, .. } = self.pass;
        let listed = |reference: &Reference| inventory.related.get(reference.kind)?.get(&reference.name);
        let is_missing = |(name, version): (&String, &String)| {
            let is_marked = |held: &Value| labels_below(held, INPUT_OF).any(|key| key == syncer.key);
            !version.is_empty() && Reference::parse(name).is_some_and(|own| !listed(&own).is_some_and(is_marked))
        };
        let place = ((*consumer).to_owned(), self.namespace.to_owned());
        let (before, mut kubeconfigs) = (lock(&syncer.kubeconfigs).remove(&place).unwrap_or_default(), BTreeSet::new());
        for Delivered { kind, name, copy, order } in inventory.delivered.values() {
            let Some(order) = order else { continue };
            let secret = mount::secret_of(&syncer.consent, &syncer.consent.orders[*kind], name);
            let kubeconfig = secret.as_ref().and_then(listed).map(origin);
            let is_to_mount = kubeconfig.as_ref().is_some_and(|own| !before.contains(own) || order.awaits_workspace);
            kubeconfigs.extend(kubeconfig);
            if is_to_mount || copy.stamp.named.iter().any(is_missing) {
                let (namespace, name) = (self.namespace.to_owned(), name.clone());
                syncer.queue.add(consumer, Task::Order { namespace, kind: *kind, name, is_forced: true });
            }
        }
        if !kubeconfigs.is_empty() {
            lock(&syncer.kubeconfigs).insert(place, kubeconfigs);
        }
    }
}

/// A refusal concerns one object, and would recur. It must not hold up the survey.
fn retry_only_failures<T>(result: Result<T, Stop>) -> Result<(), Failure> {
    match result {
        Err(Stop::Failed(failure)) => return Err(failure),
        Err(refusal) => tracing::debug!("a survey leaves an object out: {refusal}"),
        Ok(_) => {}
    }
    Ok(())
}

/// The [`ORIGIN`] of a product's mirror.
fn origin(product: &Value) -> String {
    format!("{}/{}", field(product, "uid"), field(product, "resourceVersion"))
}
