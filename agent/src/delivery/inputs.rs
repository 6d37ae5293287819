//! Carries down the Secrets and ConfigMaps that an order names, if the workspace has its own of these names.
//!
//! An input stays in the cluster until the user deletes it, or until no copy names it. It has no finalizer.

use std::collections::{BTreeMap, BTreeSet};

use hanse_delivery::annotation;
use hanse_delivery::order::{INPUTS, MIRROR, carried};
use serde_json::{Value, json};

use super::api::{Failure, JSON};
use super::copy::Draft;
use super::object::{expect, field, label, labels_below, metadata_patch};
use super::pass::{Pass, Stop, Visit};
use super::references::{CONFIG_MAPS, NAMED_MAX, Reference, SECRETS, named};
use super::summary::{ORIGIN, OrderSummary, Stamp};
use super::survey::Inventory;
use super::table::Key;

/// An input in the cluster has a label with this prefix for each export that needs it.
pub(super) const INPUT_OF: &str = "input.compute.hanse.dev/";
/// The cluster would fill such a Secret with a token of its own.
pub(super) const ACCOUNT_TOKEN: &str = "kubernetes.io/service-account-token";

pub(super) fn is_input(object: &Value) -> bool {
    labels_below(object, INPUT_OF).next().is_some()
}

impl Visit<'_> {
    /// Whether, by the tables, a copy was applied with the present inputs, and its order records them.
    pub(super) fn has_current_inputs(&self, order: &OrderSummary, stamp: &Stamp) -> bool {
        let Pass { syncer, consumer, region, .. } = self.pass;
        let is_current = |reference: &Reference| {
            let own = region.related[reference.kind].get(&Key::new(consumer, self.namespace, &reference.name));
            let version = own.filter(|own| own.origin.is_none()).map(|own| own.version).unwrap_or_default();
            let is_hidden = version.is_empty() && !self.pass.sees_all(&syncer.related[reference.kind].plural);
            stamp.named.get(&reference.to_string()) == Some(&version)
                && (is_hidden || order.inputs.contains(reference) != version.is_empty())
        };
        order.named.iter().all(is_current) && order.inputs.is_subset(&order.named)
    }

    /// Returns [`Stamp::named`], and the order if its record of inputs was written.
    pub(super) async fn carry_inputs(
        &self,
        draft: &Draft<'_>,
    ) -> Result<(BTreeMap<String, String>, Option<Value>), Stop> {
        let Pass { syncer, cluster, workspace, .. } = self.pass;
        let (mut named, mut inputs, mut due) = (BTreeMap::new(), BTreeSet::new(), Vec::new());
        let order_path = draft.resource.path(self.namespace, field(draft.order, "name"));
        for reference in &draft.summary.named {
            let (resource, was_carried) = (&syncer.related[reference.kind], draft.summary.inputs.contains(reference));
            named.insert(reference.to_string(), String::new());
            if !self.pass.may_use(&resource.plural) {
                inputs.extend(was_carried.then(|| reference.clone()));
                continue;
            }
            let path = resource.path(draft.target, &reference.name);
            let held = cluster.get(&path).await?;
            match workspace.get(&resource.path(self.namespace, &reference.name)).await? {
                Some(own) if label(&own, MIRROR).is_none() => {
                    named.insert(reference.to_string(), field(&own, "resourceVersion").to_owned());
                    inputs.insert(reference.clone());
                    due.push((path, own, held));
                }
                None if was_carried && !self.pass.sees_all(&resource.plural) => inputs.extend([reference.clone()]),
                None if was_carried && let Some(held) = held => {
                    // The record must be as new as the absence: a restore may lie between the two reads.
                    let order = workspace.get(&order_path).await?.unwrap_or_default();
                    if annotation(&order, INPUTS) == annotation(draft.order, INPUTS) && is_input(&held) {
                        cluster.delete_unchanged(&path, &held).await?;
                    }
                }
                _ => {}
            }
        }
        let list =
            Some(inputs.iter().map(Reference::to_string).collect::<Vec<_>>().join(",")).filter(|list| !list.is_empty());
        let patch = metadata_patch(draft.order, json!({"annotations": {INPUTS: list}}));
        let recorded =
            if inputs == draft.summary.inputs { None } else { Some(workspace.merge(&order_path, &patch).await?) };
        // Nothing is asked of the region from here to the copy, so its loss leaves no input without a copy.
        for (path, own, held) in due {
            self.carry(&path, &own, held).await?;
        }
        Ok((named, recorded))
    }

    /// Carries those of some Secrets and ConfigMaps that the workspace has. No order records them.
    pub(super) async fn carry_each(&self, target: &str, named: BTreeSet<Reference>) -> Result<(), Stop> {
        let Pass { syncer, cluster, workspace, .. } = self.pass;
        for reference in named.iter().take(NAMED_MAX).filter(|own| self.pass.may_use(&syncer.related[own.kind].plural))
        {
            let resource = &syncer.related[reference.kind];
            let path = resource.path(target, &reference.name);
            let (held, own) =
                (cluster.get(&path).await?, workspace.get(&resource.path(self.namespace, &reference.name)).await?);
            if let Some(own) = own.filter(|own| label(own, MIRROR).is_none()) {
                self.carry(&path, &own, held).await?;
            }
        }
        Ok(())
    }

    /// Carries what pending pods name and the cluster lacks. A pod without a workload may be older than its inputs.
    pub(super) async fn carry_for_pending_pods(&self, inventory: &Inventory) -> Result<(), Stop> {
        let Pass { syncer, consumer, region, cluster, .. } = self.pass;
        let is_behind = |own: &Reference| {
            region.related[own.kind].get(&Key::new(consumer, self.namespace, &own.name)).is_some()
                && !inventory.related[own.kind].contains_key(&own.name)
        };
        let Some(pods) = syncer.consent.asked.iter().find(|own| own.kind == "Pod") else { return Ok(()) };
        let lacks_some = |kind: usize| {
            let mut all = region.related[kind].within(consumer, self.namespace, "").into_iter();
            all.any(|(name, _)| !inventory.related[kind].contains_key(&name))
        };
        if !lacks_some(SECRETS) && !lacks_some(CONFIG_MAPS) {
            return Ok(());
        }

        let path = format!("{}?fieldSelector=status.phase%3DPending", pods.collection(&inventory.target));
        let mut missing = BTreeSet::new();
        cluster.list(&path, JSON, |pod| missing.extend(named(&pod).into_iter().filter(is_behind))).await?;
        self.carry_each(&inventory.target, missing).await
    }

    /// Applies an input, unless the cluster has something else under its name.
    async fn carry(&self, path: &str, own: &Value, mut held: Option<Value>) -> Result<(), Stop> {
        let Pass { syncer, cluster, .. } = self.pass;
        let (name, version, mark) =
            (field(own, "name"), field(own, "resourceVersion"), format!("{INPUT_OF}{}", syncer.key));
        if own["type"] == ACCOUNT_TOKEN {
            return Err(Stop::refused("Refused", format!("the Secret {name} holds the token of a service account")));
        }
        if held.as_ref().is_some_and(|held| !is_input(held)) {
            let why = format!(
                "the cluster has another {} {name}: rename or delete yours",
                own["kind"].as_str().unwrap_or_default()
            );
            return Err(Stop::refused("NameTaken", why));
        }
        if held.as_ref().is_some_and(|held| annotation(held, ORIGIN) == Some(version) && label(held, &mark).is_some()) {
            return Ok(());
        }
        // A type cannot change, so the user has replaced the Secret.
        if let Some(replaced) = held.take_if(|held| held["type"] != own["type"]) {
            cluster.delete_unchanged(path, &replaced).await?;
        }
        let mut labels = carried(own, "labels");
        labels[mark] = "true".into();
        let fields = ["apiVersion", "kind", "type", "data", "binaryData"].into_iter();
        let mut desired: Value = fields.filter_map(|field| Some((field, own.get(field)?.clone()))).collect();
        desired["metadata"] = json!({"name": name, "labels": labels, "annotations": {ORIGIN: version}});
        expect(&mut desired, held.as_ref());
        cluster.apply(path, &syncer.key, &desired).await.map(drop).map_err(Stop::of_cluster)
    }

    /// Deletes an input of this export in the cluster. Only removes the label while another export needs it.
    pub(super) async fn release(&self, path: &str, held: &Value) -> Result<(), Failure> {
        let Pass { syncer, consumer, binding, cluster, .. } = self.pass;
        let found = syncer.own_namespace(consumer, self.namespace).map(|(_, found)| found);
        let others = found.as_ref().map(|found| self.pass.other_exports(found, binding)).unwrap_or_default();
        if !labels_below(held, INPUT_OF).any(|key| others.contains(&key)) {
            return cluster.delete_unchanged(path, held).await;
        }
        let labels = json!({format!("{INPUT_OF}{}", syncer.key): null});
        cluster.merge(path, &metadata_patch(held, json!({"labels": labels}))).await.map(drop)
    }
}
