//! Builds the copy of an order, and checks what it would touch in the cluster. A dry run and a delivery share this.

use std::collections::BTreeMap;

use hanse_delivery::order::carried;
use http::Method;
use serde_json::{Value, json};

use super::api::{Api, JSON, MERGE_PATCH};
use super::fields::{self, MANAGER, UPDATER};
use super::inputs::is_input;
use super::object::{expect, field, label, owners};
use super::pass::Stop;
use super::references::{NAMED_MAX, Reference, rename_namespace, translate_namespaces};
use super::summary::{OrderSummary, STAMP, Stamp};
use super::survey::ROLE;
use super::syncer::Syncer;
use super::table::Key;
use super::workload::TIME_TO_LIVE;
use crate::consent::{CONSUMER, Resource};

/// An order on its way into a namespace of the cluster.
pub(super) struct Draft<'a> {
    pub(super) syncer: &'a Syncer,
    pub(super) consumer: &'a str,
    pub(super) resource: &'a Resource,
    pub(super) order: &'a Value,
    pub(super) summary: &'a OrderSummary,
    /// The namespace in the cluster.
    pub(super) target: &'a str,
    /// The object that has the order's name there.
    pub(super) copy: Option<&'a Value>,
}

/// The stamp of an object, if it is a copy that was made for this consumer.
pub(super) fn own_stamp(copy: &Value, resource: &Resource, consumer: &str) -> Option<Stamp> {
    Stamp::of(copy, resource).filter(|_| label(copy, CONSUMER) == Some(consumer))
}

impl Draft<'_> {
    pub(super) fn path(&self) -> String {
        self.resource.path(self.target, field(self.order, "name"))
    }

    /// Writes the copy. Returns it with the cluster's warnings.
    ///
    /// An apply refuses a list that has one key twice, which other writes take. Such a copy is updated from then on.
    pub(super) async fn write(
        &self,
        cluster: &Api,
        desired: &Value,
        is_dry_run: bool,
    ) -> Result<(Value, Vec<String>), Stop> {
        let dry_run = if is_dry_run { "&dryRun=All" } else { "" };
        if self.copy.is_none_or(|copy| fields::updated(copy).is_null()) {
            match cluster.apply(&self.path(), &format!("{MANAGER}{dry_run}"), desired).await {
                Err(failure) if failure.to_string().contains("duplicate entries for key") => {}
                applied => return applied.map_err(Stop::of_cluster),
            }
        }

        let (method, path, form, body) = match self.copy {
            Some(copy) => (Method::PATCH, self.path(), MERGE_PATCH, fields::as_merge_patch(desired, copy)),
            None => {
                let mut new = desired.clone();
                new["metadata"]["resourceVersion"] = Value::Null;
                (Method::POST, self.resource.collection(self.target), JSON, new)
            }
        };
        let path = format!("{path}?fieldManager={UPDATER}{dry_run}");
        cluster.write(method, &path, form, body.to_string().into()).await.map_err(Stop::of_cluster)
    }

    /// The stamp of the present copy.
    ///
    /// # Errors
    /// The object with the order's name is not the consumer's.
    pub(super) fn stamp(&self) -> Result<Option<Stamp>, Stop> {
        let Some(copy) = self.copy else { return Ok(None) };
        let name = format!("{} {}/{}", self.resource.kind, self.target, field(copy, "name"));
        let why = match copy["metadata"]["ownerReferences"][0]["kind"].as_str() {
            Some(owner) => format!("the cluster has a {name} that belongs to a {owner}: use another name"),
            None => format!("the cluster has a {name} that Hanse has not made: use another name"),
        };
        own_stamp(copy, self.resource, self.consumer).map(Some).ok_or_else(|| Stop::refused("NameTaken", why))
    }

    /// Checks the Secrets and ConfigMaps that the order names for the first time. One that the provider has put into
    /// the namespace must not be read or overwritten by the operator, nor be taken for a product.
    pub(super) async fn check_named(&self, stamp: Option<&Stamp>) -> Result<(), Stop> {
        if self.summary.named.len() > NAMED_MAX {
            return Err(Stop::refused(
                "Refused",
                format!("an object may name at most {NAMED_MAX} Secrets and ConfigMaps"),
            ));
        }
        // A pod can read whatever its namespace holds.
        if self.syncer.consent.has_workloads() {
            return Ok(());
        }
        for reference in self.summary.named.iter().filter(|own| stamp.is_none_or(|stamp| !stamp.names(own))) {
            let resource = &self.syncer.related[reference.kind];
            let found = self.syncer.cluster.get(&resource.path(self.target, &reference.name)).await?;
            if found.is_some_and(|found| !self.may_name(reference, &found)) {
                let name = format!("{} {}/{}", resource.kind, self.target, reference.name);
                return Err(Stop::refused(
                    "NameTaken",
                    format!("the cluster has a {name} that is not yours: name another"),
                ));
            }
        }
        Ok(())
    }

    fn may_name(&self, reference: &Reference, found: &Value) -> bool {
        let is_owner = |uid: &str| {
            self.syncer
                .copies
                .iter()
                .flat_map(|table| table.within("", self.target, ""))
                .any(|(_, copy)| copy.uid == uid)
        };
        // Another export has brought it up.
        let is_mirrored = || {
            let key = Key::new(self.consumer, field(self.order, "namespace"), &reference.name);
            let origin = self.syncer.home(self.consumer)?.related[reference.kind].get(&key)?.origin?;
            origin.starts_with(field(found, "uid")).then_some(())
        };
        label(found, ROLE).is_some() || is_input(found) || owners(found).any(is_owner) || is_mirrored().is_some()
    }

    /// The fields that the user has written, as the cluster needs them.
    ///
    /// # Errors
    /// A field names a namespace that is not the consumer's.
    pub(super) fn content(&self) -> Result<Value, Stop> {
        let (own, shared) = (field(self.order, "namespace"), &self.syncer.consent.shared_namespaces);
        let translate = |name: &str| {
            let is_own = || {
                let found = self.syncer.namespaces.get(&Key::new("", "", name))?;
                found.owner.filter(|(consumer, _)| consumer == self.consumer).map(|_| name.to_owned())
            };
            if name == own || name == self.target {
                return Some(self.target.to_owned());
            }
            let is_shared = shared.iter().any(|shared| shared == name || shared == "*");
            let mapped = self.syncer.own_namespace(self.consumer, name).map(|(mapped, _)| mapped);
            is_shared.then(|| name.to_owned()).or(mapped).or_else(is_own)
        };
        let mut written =
            fields::written(self.order, &self.resource.defaults, self.copy.map_or(&Value::Null, fields::owned));
        if self.syncer.consent.has_workloads() {
            if let Some(spec) = written.get_mut("spec").and_then(Value::as_object_mut) {
                spec.shift_remove(TIME_TO_LIVE);
                let scaled = self.copy.filter(|copy| self.syncer.is_autoscaled(self.order, copy));
                spec.extend(scaled.map(|copy| ("replicas".to_owned(), copy["spec"]["replicas"].clone())));
            }
            // No controller of these kinds acts in another namespace, and a label may be called `namespace`.
            return Ok(written);
        }
        for (name, value) in written.as_object_mut().into_iter().flatten() {
            translate_namespaces(name, value, &translate).map_err(|(path, name)| {
                let why = "must be a namespace that this workspace has in the cluster, or one that the provider shares";
                let cause =
                    json!({"reason": "FieldValueForbidden", "field": path, "message": format!("{name:?} {why}")});
                Stop::Refused {
                    reason: "Refused",
                    message: format!("{path}: {name:?} {why}"),
                    causes: vec![cause],
                    is_forbidden: false,
                }
            })?;
        }
        Ok(written)
    }

    /// The body of the server-side apply. It has no precondition yet.
    pub(super) fn unconditional(&self, named: BTreeMap<String, String>) -> Result<Value, Stop> {
        let (mut desired, name) = (self.content()?, field(self.order, "name"));
        let [mut labels, mut annotations] = ["labels", "annotations"].map(|field| carried(self.order, field));
        let of = format!("{}/{name}", self.resource.kind);
        let stamp = Stamp { of, uid: self.summary.uid.clone(), content: self.summary.content, named };
        labels[CONSUMER] = self.consumer.into();
        annotations[STAMP] = json!(stamp).to_string().into();
        desired["apiVersion"] = self.resource.api_version().into();
        desired["kind"] = self.resource.kind.as_str().into();
        desired["metadata"] =
            json!({"namespace": self.target, "name": name, "labels": labels, "annotations": annotations});
        Ok(desired)
    }

    /// The body of a server-side apply that fails if the copy has changed since it was read.
    pub(super) fn desired(&self, named: BTreeMap<String, String>) -> Result<Value, Stop> {
        let mut desired = self.unconditional(named)?;
        expect(&mut desired, self.copy);
        Ok(desired)
    }

    /// The order with the values that others have given its fields in the copy, and that they may keep. `None` if there are
    /// none. In an export with actions that is every field, unless the order itself has changed since.
    pub(super) fn taken_back(&self) -> Option<Value> {
        let copy = self.copy?;
        let stamp = self.stamp().ok()?.filter(|stamp| stamp.uid == self.summary.uid)?;
        let is_current = stamp.content == self.summary.content;
        let consent = &self.syncer.consent;
        let mut shown = copy.clone();
        let paths = if consent.has_workloads() {
            fields::ceded(self.order, copy, is_current)
        } else if is_current && !consent.actions.is_empty() {
            rename_namespace(&mut shown, self.target, field(self.order, "namespace"));
            fields::lost(&self.content().ok()?, fields::owned(copy))
        } else {
            return None;
        };

        let mut order = self.order.clone();
        paths.iter().for_each(|path| fields::take_back(&mut order, &shown, path));
        (order != *self.order).then_some(order)
    }
}
