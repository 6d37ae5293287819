//! What the agent must know of Kubernetes' workload kinds: who scales them, when they are ready, and when they end.

use std::time::Duration;

use hanse_delivery::order::condition;
use jiff::Timestamp;
use serde_json::Value;

use super::object::generation;
use super::syncer::Syncer;
use crate::kubeconfig::{items, text};

/// What a table keeps of a workload, be it an order or a copy.
#[derive(Debug, Clone, Default, PartialEq)]
pub(super) struct Facts {
    /// The service account of its pods.
    pub(super) account: Option<String>,
    /// Whether an item of its pods' `imagePullSecrets` has an empty name.
    pub(super) has_unnamed_pull_secret: bool,
    /// For an autoscaler: `<kind>/<name>` of its target.
    pub(super) scales: Option<String>,
    /// Whether all pods that it wants are available: ready for its `minReadySeconds`.
    pub(super) is_ready: bool,
    /// Whether it is a Job that has ended.
    pub(super) is_finished: bool,
    /// When such a Job is to be deleted, in seconds since 1970.
    expiry: Option<i64>,
}

/// The cluster would delete the copy before its order, and the Job would run again. So the agent keeps this time.
pub(super) const TIME_TO_LIVE: &str = "ttlSecondsAfterFinished";

impl Facts {
    pub(super) fn of(object: &Value, kind: &str) -> Self {
        let (spec, status) = (&object["spec"], &object["status"]);
        let pod = match kind {
            "Pod" => spec,
            "CronJob" => &spec["jobTemplate"]["spec"]["template"]["spec"],
            _ => &spec["template"]["spec"],
        };
        let account = [text(&pod["serviceAccountName"]), text(&pod["serviceAccount"]), "default"];
        let account = account.into_iter().find(|own| !own.is_empty()).filter(|_| pod.is_object());
        let (target, count) = (&spec["scaleTargetRef"], |value: &Value| value.as_i64().unwrap_or_default());
        let has = |ready: &str, wanted: &Value| {
            count(&status["observedGeneration"]) >= generation(object) && count(&status[ready]) >= count(wanted)
        };
        let end = ["Complete", "Failed"].map(|own| condition(object, own));
        let end = end.into_iter().find(|own| own["status"] == "True" && kind == "Job");
        let ended = end.and_then(|own| text(&own["lastTransitionTime"]).parse::<Timestamp>().ok());
        Self {
            account: account.map(str::to_owned),
            has_unnamed_pull_secret: items(&pod["imagePullSecrets"])
                .iter()
                .any(|secret| text(&secret["name"]).is_empty()),
            scales: target.is_object().then(|| format!("{}/{}", text(&target["kind"]), text(&target["name"]))),
            is_ready: match kind {
                "Deployment" | "StatefulSet" => has("availableReplicas", &spec["replicas"]),
                "DaemonSet" => has("numberAvailable", &status["desiredNumberScheduled"]),
                _ => true,
            },
            is_finished: end.is_some(),
            expiry: ended.zip(spec[TIME_TO_LIVE].as_i64()).map(|(ended, life)| ended.as_second().saturating_add(life)),
        }
    }

    /// The time until a finished Job is to be deleted.
    pub(super) fn time_left(&self) -> Option<Duration> {
        let seconds = self.expiry?.saturating_sub(Timestamp::now().as_second()).clamp(0, i32::MAX.into());
        Some(Duration::from_secs(seconds.unsigned_abs()))
    }
}

impl Syncer {
    /// Whether an autoscaler decides the replicas of a copy. As in Kubernetes, it rests while there are none.
    pub(super) fn is_autoscaled(&self, order: &Value, copy: &Value) -> bool {
        let (metadata, runs) =
            (&copy["metadata"], |object: &Value| object["spec"]["replicas"].as_i64().is_some_and(|own| own > 0));
        let target = Some(format!("{}/{}", text(&copy["kind"]), text(&metadata["name"])));
        let kinds =
            self.consent.orders.iter().zip(&self.copies).filter(|(resource, _)| resource.group == "autoscaling");
        let mut scalers = kinds.flat_map(|(_, table)| table.within("", text(&metadata["namespace"]), ""));
        runs(order) && runs(copy) && scalers.any(|(_, scaler)| scaler.facts.scales == target)
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_deployment_is_ready_when_its_controller_has_seen_it_and_all_replicas_are_available() {
        for (observed, ready, is_ready) in [(2, 3, true), (1, 3, false), (2, 2, false)] {
            let status = json!({"observedGeneration": observed, "readyReplicas": 3, "availableReplicas": ready});
            let deployment = json!({"metadata": {"generation": 2}, "spec": {"replicas": 3}, "status": status});
            assert_eq!(Facts::of(&deployment, "Deployment").is_ready, is_ready);
        }
    }

    #[test]
    fn only_a_finished_job_expires() {
        for (status, left) in [("True", Some(Duration::ZERO)), ("False", None)] {
            let failed = json!({"type": "Failed", "status": status, "lastTransitionTime": "2020-01-01T00:00:00Z"});
            let job = json!({"spec": {TIME_TO_LIVE: 60}, "status": {"conditions": [failed]}});
            assert_eq!(Facts::of(&job, "Job").time_left(), left);
        }
    }
}
