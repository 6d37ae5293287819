//! Translates the owners of pods and the like. An order and its copy have different uids, and the cluster's collector
//! deletes an object whose owner it does not find.

use serde_json::Value;

use super::api::Failure;
use super::object::field;
use super::summary::Stamp;
use super::syncer::Syncer;
use super::table::Key;
use crate::consent::Resource;
use crate::kubeconfig::{items, text};

/// Annotation of a pod in the cluster: the owners that only the workspace has, as JSON.
const HELD_BACK: &str = "compute.hanse.dev/owners";

impl Syncer {
    /// Gives the metadata of a pod the owners that the cluster knows, and holds back the others. Returns a warning for
    /// those.
    pub(super) async fn send_owners(&self, target: &str, metadata: &mut Value) -> Result<Option<String>, Failure> {
        let (mut sent, mut held_back) = (Vec::new(), Vec::new());
        for owner in items(&metadata["ownerReferences"]).iter().filter(|owner| owner.is_object()) {
            let mut owner = owner.clone();
            match self.uid_in_cluster(target, &owner).await? {
                Some(uid) => {
                    owner["uid"] = uid.into();
                    sent.push(owner);
                }
                None => held_back.push(owner),
            }
        }
        if sent.is_empty() && held_back.is_empty() {
            return Ok(None);
        }

        metadata["ownerReferences"] = sent.into();
        let Some(first) = held_back.first() else { return Ok(None) };
        let (kind, name) = (text(&first["kind"]), text(&first["name"]));
        let warning =
            format!("it will outlast its owner, the {kind} {name}, which is not in the cluster: delete it yourself");
        if metadata["annotations"].is_null() || metadata["annotations"].is_object() {
            metadata["annotations"][HELD_BACK] = Value::from(held_back).to_string().into();
        }
        Ok(Some(warning))
    }

    /// The uid of an owner in the cluster: that of an order's copy, or its own for an asked kind.
    async fn uid_in_cluster(&self, target: &str, owner: &Value) -> Result<Option<String>, Failure> {
        let (name, uid) = (text(&owner["name"]), text(&owner["uid"]));
        if self.consent.asked.iter().any(|resource| is_of(owner, resource)) {
            return Ok(Some(uid.to_owned()));
        }
        let is_name =
            !name.is_empty() && name.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-.".contains(&byte));
        let resource = self.consent.orders.iter().find(|resource| is_of(owner, resource));
        let Some(resource) = resource.filter(|_| is_name) else { return Ok(None) };

        // The table may lack a copy that has just been made.
        let copy = self.cluster.get(&resource.path(target, name)).await?;
        // The pod of a CronJob has an owner that the cluster has made.
        let is_meant =
            |copy: &Value| field(copy, "uid") == uid || Stamp::of(copy, resource).is_some_and(|stamp| stamp.uid == uid);
        let copy = copy.filter(is_meant);
        Ok(copy.map(|copy| field(&copy, "uid").to_owned()))
    }

    /// Gives the metadata of an object in the cluster the owners as the workspace knows them. `kubectl rollout` finds the
    /// revisions of a workload by its uid.
    pub(super) fn show_owners(&self, target: &str, metadata: &mut Value) {
        for owner in metadata.get_mut("ownerReferences").and_then(Value::as_array_mut).into_iter().flatten() {
            let table = self.consent.orders.iter().zip(&self.copies).find(|(resource, _)| is_of(owner, resource));
            let copy = table.and_then(|(_, table)| table.get(&Key::new("", target, text(&owner["name"]))));
            if let Some(copy) = copy.filter(|copy| owner["uid"] == copy.uid) {
                owner["uid"] = copy.stamp.uid.into();
            }
        }

        let annotations = metadata.get_mut("annotations").and_then(Value::as_object_mut);
        let held_back = annotations.and_then(|all| all.shift_remove(HELD_BACK));
        if let Some(held_back) = held_back.and_then(|own| serde_json::from_str::<Vec<Value>>(text(&own)).ok()) {
            metadata["ownerReferences"] = [items(&metadata["ownerReferences"]).to_vec(), held_back].concat().into();
        }
    }
}

fn is_of(owner: &Value, resource: &Resource) -> bool {
    owner["kind"] == resource.kind && owner["apiVersion"] == resource.api_version()
}
