//! Shows a consumer's prefix in its bindings, and carries out their orders to delete namespaces.

use hanse_delivery::annotation;
use hanse_delivery::record::{CLUSTER, PREFIX, RECORD, Record};
use serde_json::{Value, json};

use super::api::Failure;
use super::object::{field, metadata_patch};
use super::pass::{Pass, Stop};
use super::prefix::name_in_cluster;
use super::summary::BindingSummary;
use crate::consent::CONSUMER;

pub(super) const COLLECTION: &str = "/apis/apis.kcp.io/v1alpha2/apibindings";

/// Whether a binding is being deleted, has no objects left, and takes its namespaces along.
fn has_ended(binding: &BindingSummary) -> bool {
    binding.is_deleting && binding.resources.is_empty() && !binding.keeps
}

impl Pass<'_> {
    pub(super) async fn serve_bindings(&self) -> Result<(), Stop> {
        let prefix = self.syncer.prefix(self.consumer);
        for (name, binding) in self.region.bindings.within(self.consumer, "", "") {
            let is_due = match &binding.record {
                None => !binding.is_deleting,
                Some(record) => has_ended(&binding) || !record.deleted.is_empty() || binding.prefix != prefix,
            };
            if is_due && binding.cluster.as_ref() == Some(&self.syncer.consent.cluster) {
                self.serve_binding(&name).await?;
            }
        }
        Ok(())
    }

    async fn serve_binding(&self, name: &str) -> Result<(), Stop> {
        let (object, mut record) = self.read_binding(name).await?;
        let (binding, prefix) = (BindingSummary::of(&object), self.claim_prefix().await?);
        for (namespace, uid) in std::mem::take(&mut record.deleted).into_iter().filter(|_| !binding.keeps) {
            self.leave(&name_in_cluster(&prefix, &namespace)?, &binding, Some(&uid)).await?;
        }
        if has_ended(&binding) {
            // Also those that are newer than a backup, and that the record lacks.
            let all = format!("/api/v1/namespaces?labelSelector={CONSUMER}%3D{}", self.consumer);
            for namespace in self.cluster.list_metadata(&all).await? {
                let name = field(&namespace, "name");
                self.leave(name, &binding, None).await?;
            }
            record.delivered.clear();
        }
        Ok(self.write_record(&object, &prefix, &record).await?)
    }

    /// Reads a binding afresh, with its record or an empty one.
    pub(super) async fn read_binding(&self, name: &str) -> Result<(Value, Record), Failure> {
        let gone = || Failure::Unanswered(format!("the binding {name} is gone, or has chosen another cluster"));
        let binding = self.workspace.get(&format!("{COLLECTION}/{name}")).await?;
        let binding =
            binding.filter(|own| annotation(own, CLUSTER) == Some(&self.syncer.consent.cluster)).ok_or_else(gone)?;
        let record = Record::of(&binding, self.consumer);
        Ok((binding, record.unwrap_or_else(|| Record { consumer: self.consumer.to_owned(), ..Record::default() })))
    }

    pub(super) async fn write_record(&self, binding: &Value, prefix: &str, record: &Record) -> Result<(), Failure> {
        let stored = BindingSummary::of(binding);
        if stored.record.as_ref() == Some(record) && stored.prefix.as_deref() == Some(prefix) {
            return Ok(());
        }
        let patch =
            metadata_patch(binding, json!({"annotations": {PREFIX: prefix, RECORD: json!(record).to_string()}}));
        self.workspace.merge(&format!("{COLLECTION}/{}", field(binding, "name")), &patch).await.map(drop)
    }
}
