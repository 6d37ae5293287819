//! Finds what exists only in a consumer's namespaces in the cluster, such as a key that a Job has generated. A move
//! would delete it, and nothing would make it again.

use std::collections::BTreeSet;

use serde_json::Value;

use super::api::Failure;
use super::inputs::is_input;
use super::object::{field, is_deleting, label};
use super::pass::Pass;
use super::summary::{BindingSummary, NamespaceSummary, Stamp};
use super::survey::ROLE;
use super::table::Key;
use crate::consent::{CONSUMER, Resource};
use crate::kubeconfig::items;

/// The most objects that a message names.
const NAMED_MAX: usize = 20;

impl Pass<'_> {
    /// The names of the leftovers, as the user knows them. `binding` has the record of this cluster.
    pub(super) async fn leftovers(&self, binding: &BindingSummary) -> Result<Vec<String>, Failure> {
        let Pass { syncer, consumer, cluster, .. } = self;
        let all = format!("/api/v1/namespaces?labelSelector={CONSUMER}%3D{consumer}");
        let mut namespaces = Vec::new();
        for namespace in cluster.list_metadata(&all).await? {
            let found = NamespaceSummary::of(&namespace, &syncer.key);
            // A namespace that another export uses stays.
            let is_doomed =
                found.template.is_some() && !found.is_deleting && self.other_exports(&found, binding).is_empty();
            if let Some((_, source)) = found.owner.filter(|_| is_doomed) {
                namespaces.push((field(&namespace, "name").to_owned(), source));
            }
        }

        let mut names = Vec::new();
        let controlled =
            syncer.consent.asked.iter().filter(|resource| ["Pod", "ReplicaSet"].contains(&&*resource.kind));
        let inputs = syncer.related.iter().filter(|resource| holds_data(resource));
        for resource in inputs.chain(&syncer.consent.orders).chain(controlled) {
            // The template and the cluster's controllers put these into every namespace.
            let common = self.living(resource, &syncer.consent.dry_run_namespace()).await?;
            let common = BTreeSet::from_iter(common.iter().map(|object| field(object, "name")));
            for (target, source) in &namespaces {
                for object in self.living(resource, target).await? {
                    let name = field(&object, "name");
                    if !common.contains(name) && self.is_leftover(resource, &object, source) {
                        names.push(format!("{} {source}/{name}", resource.kind));
                    }
                }
            }
        }

        let more = names.len().saturating_sub(NAMED_MAX);
        names.truncate(NAMED_MAX);
        names.extend((more > 0).then(|| format!("and {more} more")));
        Ok(names)
    }

    /// The metadata of the objects that are neither being deleted nor finished.
    async fn living(&self, resource: &Resource, namespace: &str) -> Result<Vec<Value>, Failure> {
        let query =
            if resource.kind == "Pod" { "?fieldSelector=status.phase!%3DSucceeded,status.phase!%3DFailed" } else { "" };
        let mut all = self.cluster.list_metadata(&format!("{}{query}", resource.collection(namespace))).await?;
        all.retain(|object| !is_deleting(object));
        Ok(all)
    }

    /// `source` is the name of the object's namespace in the workspace.
    fn is_leftover(&self, resource: &Resource, object: &Value, source: &str) -> bool {
        let Pass { syncer, consumer, region, binding, .. } = self;
        if holds_data(resource) {
            return if is_input(object) {
                has_foreign_data(object, &syncer.key)
            } else {
                label(object, ROLE).is_none()
            };
        }
        if Stamp::of(object, resource).is_none() {
            return !items(&object["metadata"]["ownerReferences"]).iter().any(|owner| owner["controller"] == true);
        }

        // A restore can leave a copy without its order. The agent sees orders only until the move begins.
        let sees_orders = binding.cluster.as_ref() == Some(&syncer.consent.cluster) && region.is_filled();
        let kind = syncer.consent.orders.iter().position(|order| order == resource).filter(|_| sees_orders);
        kind.is_some_and(|kind| region.orders[kind].get(&Key::new(consumer, source, field(object, "name"))).is_none())
    }
}

fn holds_data(resource: &Resource) -> bool {
    ["Secret", "ConfigMap"].contains(&&*resource.kind)
}

/// Whether another manager has written data into an input.
fn has_foreign_data(input: &Value, manager: &str) -> bool {
    let writes_data = |entry: &Value| ["f:data", "f:binaryData"].iter().any(|data| entry["fieldsV1"][data].is_object());
    items(&input["metadata"]["managedFields"]).iter().any(|entry| entry["manager"] != manager && writes_data(entry))
}
