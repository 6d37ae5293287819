//! Carries down the ResourceQuotas and LimitRanges of a consumer's namespace, and reports their use back. The cluster
//! enforces them beside the owner's, so they can only tighten those.

use std::time::Duration;

use hanse_delivery::annotation;
use hanse_delivery::order::USED;
use serde_json::{Value, json};

use super::accounts::ByName;
use super::api::{Api, Failure, JSON};
use super::lock;
use super::object::{digest, field, metadata_patch};
use super::pass::{Pass, Stop, Visit};
use crate::consent::Resource;

/// The start of the names of the copies, which keeps them apart from the template's objects.
const PREFIX: &str = "workspace.";
/// The cluster's controller counts a new quota at once. The agent cannot watch for that, and polls so often.
const COUNT_POLL: Duration = Duration::from_millis(50);
const COUNT_POLLS_MAX: usize = 40;

/// ResourceQuotas and LimitRanges.
pub(super) fn resources() -> [Resource; 2] {
    [Resource::core("resourcequotas", "ResourceQuota"), Resource::core("limitranges", "LimitRange")]
}

/// Waits a moment until the quotas of a namespace have their status, and returns them. A quota without one limits nothing.
pub(super) async fn counted_quotas(cluster: &Api, namespace: &str) -> Result<Vec<Value>, Failure> {
    let [quotas, _] = resources();
    let mut polls = 0..COUNT_POLLS_MAX;
    loop {
        let mut all = Vec::new();
        cluster.list(&quotas.collection(namespace), JSON, |quota| all.push(quota)).await?;
        if all.iter().all(|quota| quota["status"]["hard"] == quota["spec"]["hard"]) || polls.next().is_none() {
            return Ok(all);
        }
        tokio::time::sleep(COUNT_POLL).await;
    }
}

impl Visit<'_> {
    /// A hash of the namespace's limits, by the tables. `None` if it has none.
    fn limits_digest(&self) -> Option<u64> {
        let Pass { consumer, region, .. } = self.pass;
        let all = Vec::from_iter(region.limits.iter().map(|table| table.within(consumer, self.namespace, "")));
        all.iter().any(|limits| !limits.is_empty()).then(|| digest(&json!(all)))
    }

    /// Carries the limits before an object is tried or made, unless they are as this process has last carried them. Makes the
    /// namespace for them. Returns its name in the cluster if it has limits, or has just lost them.
    pub(super) async fn carry_changed_limits(&self) -> Result<Option<String>, Stop> {
        let (wanted, key) = (self.limits_digest(), (self.pass.consumer.to_owned(), self.namespace.to_owned()));
        let carried = lock(&self.pass.syncer.carried_limits).get(&key).copied();
        if wanted.is_none() && carried.is_none() {
            return Ok(None);
        }

        // A namespace that is made anew has no limits.
        let is_current = wanted == carried && self.settled_name().is_some();
        let target = self.settle_patiently().await?;
        if !is_current {
            self.carry_limits(&target).await?;
        }
        Ok(Some(target))
    }

    /// Makes the limits in the cluster like those of the workspace, and writes the use of each quota to its original.
    pub(super) async fn carry_limits(&self, target: &str) -> Result<(), Stop> {
        let Pass { syncer, consumer, cluster, workspace, .. } = self.pass;
        if !syncer.consent.carries_limits {
            return Ok(());
        }
        let wanted = self.limits_digest();
        let [quotas, ranges] = resources();
        self.carry_kind(&ranges, target).await?;
        let originals = self.carry_kind(&quotas, target).await?;

        let copies = if originals.is_empty() { Vec::new() } else { counted_quotas(cluster, target).await? };
        let key = ((*consumer).to_owned(), self.namespace.to_owned());
        match wanted {
            Some(wanted) => lock(&syncer.carried_limits).insert(key, wanted),
            None => lock(&syncer.carried_limits).remove(&key),
        };

        for copy in copies {
            let original = field(&copy, "name").strip_prefix(PREFIX).and_then(|name| originals.get(name));
            let used = copy["status"]["used"].to_string();
            if let Some(original) = original.filter(|original| annotation(original, USED) != Some(&used)) {
                let patch = metadata_patch(original, json!({"annotations": {USED: used}}));
                // The workspace's controller writes quotas, too. The next survey repeats this.
                match workspace.merge(&quotas.path(self.namespace, field(original, "name")), &patch).await {
                    Err(failure) if failure.code().is_none() => return Err(failure.into()),
                    _ => {}
                }
            }
        }
        Ok(())
    }

    /// Returns the workspace's objects.
    async fn carry_kind(&self, resource: &Resource, target: &str) -> Result<ByName, Stop> {
        let (originals, copies) = self.both_sides(resource, target).await?;
        let copy = |(name, original): (&String, &Value)| (format!("{PREFIX}{name}"), json!({"spec": original["spec"]}));
        self.reconcile(resource, target, originals.iter().map(copy).collect(), &copies, &[].into()).await?;
        Ok(originals)
    }
}
