//! Carries down the Secrets and ConfigMaps that have the label `DELIVER`. No order names them, so the binding's record
//! does. A restore takes that record back, too: an input that is absent and not recorded is newer than the backup, and stays.

use std::collections::BTreeSet;

use hanse_delivery::order::Condition;
use serde_json::{Value, json};

use super::api::Failure;
use super::events::subject;
use super::inputs::is_input;
use super::object::digest;
use super::pass::{Pass, Stop, Visit};
use super::references::{CONFIG_MAPS, Reference, SECRETS};
use super::summary::is_labelled;
use super::survey::Inventory;

/// The most labelled inputs of one binding. Each takes 19 bytes of its annotation.
const LABELLED_MAX: usize = 2_000;

impl Visit<'_> {
    /// Carries the labelled inputs that the cluster lacks, or has without the label. One that is refused gets an event.
    pub(super) async fn carry_labelled(&self, inventory: &Inventory) -> Result<(), Stop> {
        let Pass { syncer, consumer, region, binding, .. } = self.pass;
        let mut due = Vec::new();
        for kind in [SECRETS, CONFIG_MAPS] {
            for (name, summary) in region.related[kind].within(consumer, self.namespace, "") {
                let is_there =
                    inventory.related[kind].get(&name).is_some_and(|held| is_input(held) && is_labelled(held));
                let reference = Reference { kind, name };
                let is_recorded =
                    || binding.record.as_ref().is_some_and(|it| it.labelled.contains(&self.hash(&reference)));
                if summary.is_labelled && !(is_there && is_recorded()) {
                    due.push((reference, summary.uid));
                }
            }
        }
        if due.is_empty() {
            return Ok(());
        }

        let recorded = self.record_labelled(due.iter().map(|(reference, _)| reference)).await?;
        for (reference, uid) in due {
            let carried = if recorded.contains(&self.hash(&reference)) {
                self.carry_each(&inventory.target, [reference.clone()].into()).await
            } else {
                Err(Stop::refused(
                    "Refused",
                    format!("a binding delivers at most {LABELLED_MAX} objects for their label"),
                ))
            };
            if let Err(Stop::Refused { reason, message, .. }) = carried {
                let object = subject(&syncer.related[reference.kind], self.namespace, &reference.name, &uid);
                self.warn(&object, &Condition::unmet(reason, &message)).await?;
            } else {
                carried?;
            }
        }
        Ok(())
    }

    /// Adds inputs to the record, as far as it has room. Returns all that it has.
    async fn record_labelled(&self, inputs: impl Iterator<Item = &Reference>) -> Result<BTreeSet<String>, Stop> {
        let pass = self.pass;
        let (binding, mut record) = pass.read_binding(&pass.binding_name).await?;
        for input in inputs {
            if record.labelled.len() < LABELLED_MAX {
                record.labelled.insert(self.hash(input));
            }
        }
        pass.write_record(&binding, &pass.claim_prefix().await?, &record).await?;
        Ok(record.labelled)
    }

    /// Deletes a labelled input that the workspace has just been found to lack, if the record has it.
    pub(super) async fn release_labelled(&self, path: &str, input: &Reference, held: &Value) -> Result<(), Failure> {
        let pass = self.pass;
        let (binding, mut record) = pass.read_binding(&pass.binding_name).await?;
        if let Some(prefix) = &pass.binding.prefix
            && record.labelled.remove(&self.hash(input))
        {
            self.release(path, held).await?;
            pass.write_record(&binding, prefix, &record).await?;
        }
        Ok(())
    }

    fn hash(&self, input: &Reference) -> String {
        format!("{:016x}", digest(&json!([self.namespace, input.to_string()])))
    }
}
