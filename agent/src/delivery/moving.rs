//! The two agents' parts when a binding changes its cluster. The new cluster's agent releases the old one when all
//! its copies are ready. Then the old cluster's agent deletes what the consumer has there.

use hanse_delivery::record::{LEAVING, Leaving};
use serde_json::{Value, json};

use super::api::Failure;
use super::binding::COLLECTION;
use super::copy::own_stamp;
use super::object::{field, metadata_patch};
use super::pass::Pass;
use super::summary::{BindingSummary, NamespaceSummary};
use super::table::Key;
use crate::consent::CONSUMER;

impl Pass<'_> {
    /// Whether, by the tables, each order has a ready copy.
    fn has_arrived(&self, leaving: &Leaving) -> bool {
        let mut kinds = self.region.orders.iter().enumerate().filter(|(kind, _)| self.serves(*kind));
        kinds.all(|(kind, orders)| {
            orders.namespaces(self.consumer).iter().all(|namespace| {
                let (visit, mut all) = (self.visit(namespace), orders.within(self.consumer, namespace, "").into_iter());
                let copy = |name: &str| self.syncer.copies[kind].get(&Key::new("", &visit.settled_name()?, name));
                let plural = &self.syncer.consent.orders[kind].plural;
                all.all(|(name, order)| {
                    let had_address = leaving.addressed.contains(&format!("{plural}/{namespace}/{name}"));
                    let is_ready =
                        copy(&name).is_some_and(|copy| copy.facts.is_ready && (copy.has_address || !had_address));
                    order.is_deleting || order.facts.is_finished || (is_ready && visit.agrees(kind, &name))
                })
            })
        })
    }

    /// Releases the cluster that the binding is leaving, if this one is ready.
    pub(super) async fn release_old_cluster(&self) -> Result<(), Failure> {
        if self.binding.leaving.as_ref().is_none_or(|leaving| leaving.is_released || !self.has_arrived(leaving)) {
            return Ok(());
        }
        let (binding, _) = self.read_binding(&self.binding_name).await?;
        let Some(leaving) = Leaving::any(&binding) else { return Ok(()) };
        // The tables must have every order. Those of a resource that was refused may be empty.
        for resource in (0..self.region.orders.len()).filter(|kind| self.serves(*kind)) {
            for order in self.workspace.list_metadata(&self.syncer.consent.orders[resource].collection("")).await? {
                let key = Key::new(self.consumer, field(&order, "namespace"), field(&order, "name"));
                if self.region.orders[resource].get(&key).is_none() && !super::summary::is_mirror(&order) {
                    return Err(Failure::Unanswered("the tables are behind".to_owned()));
                }
            }
        }
        self.write_leaving(&binding, Some(Leaving { is_released: true, ..leaving })).await
    }

    async fn write_leaving(&self, binding: &Value, leaving: Option<Leaving>) -> Result<(), Failure> {
        let leaving = leaving.map(|leaving| json!(leaving).to_string());
        let patch = metadata_patch(binding, json!({"annotations": {LEAVING: leaving}}));
        self.workspace.merge(&format!("{COLLECTION}/{}", self.binding_name), &patch).await.map(drop)
    }

    /// Deletes what a binding that has been released from this cluster has here, and ends its move.
    pub(super) async fn depart(&self) -> Result<(), Failure> {
        let path = format!("{COLLECTION}/{}", self.binding_name);
        let Some(stored) = self.workspace.get(&path).await? else { return Ok(()) };
        let binding = BindingSummary::of(&stored);
        let Some(leaving) =
            binding.leaving.clone().filter(|own| own.is_released && own.cluster == self.syncer.consent.cluster)
        else {
            return Ok(());
        };
        let binding = BindingSummary { record: Some(leaving.record.clone()), ..binding };
        if !binding.is_deleting && !binding.discards {
            // Once the binding shows leftovers, its user may bind this cluster again. So they count until he decides.
            if !leaving.leftovers.is_empty() {
                return Ok(());
            }
            let leftovers = self.leftovers(&binding).await?;
            if !leftovers.is_empty() {
                return self.write_leaving(&stored, Some(Leaving { leftovers, ..leaving })).await;
            }
        }

        let all = format!("/api/v1/namespaces?labelSelector={CONSUMER}%3D{}", self.consumer);
        for namespace in
            self.cluster.list_metadata(&all).await?.iter().filter(|_| !(binding.is_deleting && binding.keeps))
        {
            let (name, found) = (field(namespace, "name"), NamespaceSummary::of(namespace, &self.syncer.key));
            // A namespace that another export uses stays.
            let is_shared = found.binding.is_some() && !self.other_exports(&found, &binding).is_empty();
            for resource in self.syncer.consent.orders.iter().filter(|_| is_shared) {
                for copy in self.cluster.list_metadata(&resource.collection(name)).await? {
                    if own_stamp(&copy, resource, self.consumer).is_some() {
                        self.cluster.delete(&resource.path(name, field(&copy, "name")), field(&copy, "uid")).await?;
                    }
                }
            }
            self.leave(name, &binding, None).await?;
        }
        self.write_leaving(&stored, None).await
    }
}
