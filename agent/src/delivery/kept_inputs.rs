//! The inputs of workloads stay in the cluster until their user deletes them, also while no order names them. So the binding
//! records them. A restore takes that record back, too: an input that is absent and not recorded is newer than the backup, and stays.

use std::collections::BTreeSet;

use hanse_delivery::order::Condition;
use hanse_delivery::record::Record;
use serde_json::json;

use super::api::Failure;
use super::events::subject;
use super::inputs::is_input;
use super::object::{digest, field};
use super::pass::{Pass, Stop, Visit};
use super::references::{CONFIG_MAPS, Reference, SECRETS};
use super::survey::Inventory;

/// The most inputs that one binding records. Each takes 19 bytes of its annotation.
const RECORDED_MAX: usize = 4_000;

impl Visit<'_> {
    /// Records the inputs that both sides have, forgets those that neither has, and carries down those with the label `DELIVER`.
    pub(super) async fn keep_inputs(&self, inventory: &Inventory) -> Result<(), Stop> {
        let Pass { syncer, consumer, region, binding, .. } = self.pass;
        let mut in_cluster = BTreeSet::new();
        let mut due = BTreeSet::new();
        let mut labelled = Vec::new();
        for kind in [SECRETS, CONFIG_MAPS] {
            let inputs = inventory.related[kind].iter().filter(|(_, object)| is_input(object));
            in_cluster.extend(inputs.map(|(name, _)| hash(kind, name)));
            for (name, summary) in region.related[kind].within(consumer, self.namespace, "") {
                let is_carried = in_cluster.contains(&hash(kind, &name));
                due.extend((is_carried || summary.is_labelled).then(|| hash(kind, &name)));
                labelled
                    .extend((summary.is_labelled && !is_carried).then_some((Reference { kind, name }, summary.uid)));
            }
        }

        let record = binding.record.clone().unwrap_or_default();
        if self.revised(record.clone(), &due, &in_cluster) != record {
            self.record_inputs(due, &in_cluster).await?;
        }

        for (reference, uid) in labelled {
            match self.carry_each(&inventory.target, [reference.clone()].into()).await {
                Err(Stop::Refused { reason, message, .. }) => {
                    let object = subject(&syncer.related[reference.kind], self.namespace, &reference.name, &uid);
                    self.warn(&object, &Condition::unmet(reason, &message)).await?;
                }
                carried => carried?,
            }
        }
        Ok(())
    }

    async fn record_inputs(&self, mut due: BTreeSet<String>, in_cluster: &BTreeSet<String>) -> Result<(), Stop> {
        let Pass { syncer, binding_name, workspace, .. } = self.pass;
        let (binding, record) = self.pass.read_binding(binding_name).await?;

        // The tables may be from before a restore.
        let mut present = BTreeSet::new();
        for kind in [SECRETS, CONFIG_MAPS].into_iter().filter(|kind| self.pass.may_use(&syncer.related[*kind].plural)) {
            let all = workspace.list_metadata(&syncer.related[kind].collection(self.namespace)).await?;
            present.extend(all.iter().map(|object| hash(kind, field(object, "name"))));
        }
        due.retain(|input| present.contains(input));

        let record = self.revised(record, &due, in_cluster);
        Ok(self.pass.write_record(&binding, &self.pass.claim_prefix().await?, &record).await?)
    }

    /// A record with the due inputs of this namespace, as far as it has room, and without those that are gone.
    fn revised(&self, mut record: Record, due: &BTreeSet<String>, in_cluster: &BTreeSet<String>) -> Record {
        let before = record.inputs.remove(self.namespace).unwrap_or_default();
        let mut inputs =
            BTreeSet::from_iter(before.into_iter().filter(|input| in_cluster.contains(input) || due.contains(input)));
        let recorded = inputs.len() + record.inputs.values().map(BTreeSet::len).sum::<usize>();
        let added = Vec::from_iter(due.difference(&inputs).take(RECORDED_MAX.saturating_sub(recorded)).cloned());
        inputs.extend(added);

        if !inputs.is_empty() && record.delivered.contains_key(self.namespace) {
            record.inputs.insert(self.namespace.to_owned(), inputs);
        }
        record
    }

    /// Whether the user has deleted an input that the workspace has just been found to lack.
    pub(super) async fn was_deleted(&self, input: &Reference) -> Result<bool, Failure> {
        let (_, record) = self.pass.read_binding(&self.pass.binding_name).await?;
        Ok(record.inputs.get(self.namespace).is_some_and(|inputs| inputs.contains(&hash(input.kind, &input.name))))
    }
}

fn hash(kind: usize, name: &str) -> String {
    format!("{:016x}", digest(&json!([kind, name])))
}
