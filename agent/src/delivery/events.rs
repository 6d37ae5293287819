//! Shows the cluster's events about copies and products on their orders and mirrors, and adds the agent's own.

use std::collections::BTreeSet;

use hanse_delivery::order::Condition;
use serde_json::{Value, json};

use super::api::{Failure, JSON};
use super::lock;
use super::object::{digest, field, now};
use super::pass::{Pass, Visit};
use super::summary::RelatedSummary;
use super::survey::Inventory;
use super::table::Key;
use crate::consent::{Resource, collection};
use crate::kubeconfig::text;

const EVENTS: &str = "events";
/// The most events that one survey writes. The next one goes on.
const WRITES_MAX: usize = 200;
/// The fields of an event that change when it recurs.
const RECURRING: [&str; 4] = ["count", "lastTimestamp", "message", "series"];
const FIXED: [&str; 8] =
    ["reason", "type", "source", "firstTimestamp", "eventTime", "action", "reportingComponent", "reportingInstance"];

/// The `involvedObject` of an event.
pub(super) fn subject(resource: &Resource, namespace: &str, name: &str, uid: &str) -> Value {
    json!({"apiVersion": resource.api_version(), "kind": resource.kind, "namespace": namespace, "name": name, "uid": uid})
}

impl Visit<'_> {
    /// Records a warning about an object, once while its event lasts.
    pub(super) async fn warn(&self, subject: &Value, condition: &Condition) -> Result<(), Failure> {
        let name = format!("hanse.{:016x}", digest(&json!([subject, condition.message])));
        let event = json!({
            "metadata": {"name": name}, "involvedObject": subject, "type": "Warning", "reason": condition.reason,
            "message": condition.message, "source": {"component": "hanse-agent"}, "count": 1,
            "firstTimestamp": now(), "lastTimestamp": now(),
        });
        self.write_event(&event).await.map(drop)
    }

    /// Returns whether the event's name was free. An event that the workspace refuses is dropped.
    async fn write_event(&self, event: &Value) -> Result<bool, Failure> {
        if !self.pass.may_use(EVENTS) {
            return Ok(true);
        }
        match self.pass.workspace.create_new(&collection("v1", EVENTS, self.namespace), event).await {
            Err(failure) if matches!(failure.code(), Some(400 | 403 | 404 | 413 | 422)) => Ok(true),
            created => Ok(created?.is_some()),
        }
    }

    pub(super) async fn carry_events(&self, inventory: &Inventory) -> Result<(), Failure> {
        let Pass { syncer, consumer, cluster, workspace, .. } = self.pass;
        if !self.pass.may_use(EVENTS) {
            return Ok(());
        }
        let place = ((*consumer).to_owned(), self.namespace.to_owned());
        let before = lock(&syncer.carried_events).get(&place).cloned().unwrap_or_default();
        let (mut carried, mut due) = (BTreeSet::new(), Vec::new());
        let visit = |event: Value| {
            let Some(subject) = self.counterpart(inventory, &event) else { return };
            let version = digest(&json!([field(&event, "uid"), field(&event, "resourceVersion"), subject["uid"]]));
            if before.contains(&version) {
                carried.insert(version);
            } else if due.len() < WRITES_MAX {
                due.push((version, subject, event));
            }
        };
        cluster.list(&collection("v1", EVENTS, &inventory.target), JSON, visit).await?;
        for (version, subject, event) in due {
            let only = |fields: &[&'static str]| -> Value {
                fields.iter().filter_map(|own| Some((*own, event.get(own)?.clone()))).collect()
            };
            let (mut mirror, name) = (only(&[&FIXED[..], &RECURRING].concat()), field(&event, "name"));
            (mirror["metadata"], mirror["involvedObject"]) = (json!({"name": name}), subject);
            if !self.write_event(&mirror).await? {
                let path = format!("{}/{name}", collection("v1", EVENTS, self.namespace));
                workspace
                    .merge(&path, &only(&RECURRING))
                    .await
                    .map(drop)
                    .or_else(|failure| failure.code().map(drop).ok_or(failure))?;
            }
            carried.insert(version);
        }
        self.report_orphans(inventory, &before, &mut carried).await?;
        lock(&syncer.carried_events).insert(place, carried);
        Ok(())
    }

    /// The order or the mirror that stands for the object of an event in the cluster.
    fn counterpart(&self, inventory: &Inventory, event: &Value) -> Option<Value> {
        let (Pass { syncer, consumer, region, .. }, involved) = (self.pass, &event["involvedObject"]);
        let (uid, name) = (text(&involved["uid"]), text(&involved["name"]));
        if let Some(delivered) = inventory.delivered.get(uid) {
            let order = delivered.order.as_ref()?;
            return Some(subject(&syncer.consent.orders[delivered.kind], self.namespace, &delivered.name, &order.uid));
        }
        if let Some(resource) = syncer.consent.asked.iter().find(|resource| involved["kind"] == resource.kind) {
            return Some(subject(resource, self.namespace, name, uid));
        }
        let kind = syncer.related.iter().position(|resource| involved["kind"] == resource.kind)?;
        let RelatedSummary { uid: own, origin, .. } =
            region.related[kind].get(&Key::new(consumer, self.namespace, name))?;
        origin.filter(|origin| !uid.is_empty() && origin.starts_with(uid))?;
        Some(subject(&syncer.related[kind], self.namespace, name, &own))
    }

    /// Tells the user of each copy that runs without an order, as after a restore.
    async fn report_orphans(
        &self,
        inventory: &Inventory,
        before: &BTreeSet<u64>,
        reported: &mut BTreeSet<u64>,
    ) -> Result<(), Failure> {
        let Pass { syncer, cluster, workspace, .. } = self.pass;
        for orphan in inventory
            .delivered
            .values()
            .filter(|own| own.order.is_none() && !own.copy.is_deleting && self.pass.serves(own.kind))
        {
            let (resource, version) = (&syncer.consent.orders[orphan.kind], digest(&orphan.copy.uid.as_str().into()));
            // The tables may be behind.
            let is_new = !before.contains(&version)
                && workspace.get(&resource.path(self.namespace, &orphan.name)).await?.is_none()
                && cluster.get(&resource.path(&inventory.target, &orphan.name)).await?.is_some();
            if is_new {
                let why = format!(
                    "it exists only in cluster {}: create it here again to manage or delete it",
                    syncer.consent.cluster
                );
                self.warn(&subject(resource, self.namespace, &orphan.name, ""), &Condition::unmet("NotOrdered", &why))
                    .await?;
            }
            if is_new || before.contains(&version) {
                reported.insert(version);
            }
        }
        Ok(())
    }
}
