//! The limits of an export of workloads: its level of Pod Security, and those that a consumer adds.

use hanse_agent::consent::{Consent, NAMESPACE};
use hanse_delivery::pod_security::{ENFORCE, WARN, is_stricter};
use serde_json::{Value, json};

use super::Claim;
use crate::client::ClientError;
use crate::kube::Kube;

/// The claims by which the agent reads a consumer's limits. A workspace's admin holds these permissions, and can accept them.
pub(super) const CLAIMS: [Claim; 3] = [
    ("", "resourcequotas", &["get", "list", "watch"]),
    ("", "limitranges", &["get", "list", "watch"]),
    ("", "namespaces", &["get", "list", "watch"]),
];
const BASELINE: &str = "baseline";
const RESTRICTED: &str = "restricted";

/// Gives a consent its template and its limits. `given` is a new template. Returns lines that say what will tighten, and
/// what stays open.
pub(super) fn set(
    kube: &Kube,
    from: &str,
    consent: &mut Consent,
    stored: Option<&Consent>,
    given: Option<Vec<Value>>,
) -> Vec<String> {
    let mut lines = Vec::new();
    let level_before = stored.and_then(|stored| level(&stored.template));
    let had_chosen = match stored {
        Some(stored) if stored.carries_limits => stored.has_chosen_level,
        // Release 0.3.0 has written `baseline` unless the owner chose another level.
        _ => level_before.is_some_and(|level| level != BASELINE),
    };
    consent.has_chosen_level = given.as_ref().map_or(had_chosen, |template| level(template).is_some());
    consent.template = given.or_else(|| stored.map(|stored| stored.template.clone())).unwrap_or_default();
    consent.carries_limits = true;

    let mut least = BASELINE;
    if !consent.has_chosen_level {
        match default_level(kube, from) {
            Some(default) => least = default,
            None => lines.push(format!(
                "the default Pod Security of {from} is not known: if it is {RESTRICTED}, give --template the label {ENFORCE}={RESTRICTED}"
            )),
        }
    }
    secure(consent, least);

    let level_now = level(&consent.template).unwrap_or_default();
    if let Some(before) = level_before.filter(|before| is_stricter(level_now, before)) {
        lines.push(format!("tightens: new pods must meet Pod Security's level {level_now}, not {before}"));
    }
    if stored.is_some_and(|stored| !stored.carries_limits) {
        lines.push(
            "tightens: a consumer's quotas, limit ranges and Pod Security hold once it accepts the new claims"
                .to_owned(),
        );
    }
    if consent.template.iter().all(|object| object["kind"] != "NetworkPolicy") {
        lines.push(
            "the pods of all consumers can reach each other: a NetworkPolicy in --template keeps them apart".to_owned(),
        );
    }
    lines
}

/// The level that a template enforces.
fn level(template: &[Value]) -> Option<&str> {
    template.iter().find(|object| object["kind"] == "Namespace")?["metadata"]["labels"][ENFORCE].as_str()
}

/// The cluster's default level, or `baseline` if that is looser. A namespace's label replaces the default, and no API shows
/// it. So this tries a pod that only `restricted` refuses, in a namespace without the label.
fn default_level(kube: &Kube, from: &str) -> Option<&'static str> {
    // A mirror pod needs no service account, which a new namespace lacks for a moment.
    let pod = json!({
        "metadata": {"generateName": "hanse-", "annotations": {"kubernetes.io/config.mirror": "none"}},
        "spec": {"nodeName": "none", "containers": [{"name": "main", "image": "none"}]},
    });
    [NAMESPACE, "default", "kube-public"].into_iter().find_map(|namespace| {
        let path = format!("/clusters/{from}/api/v1/namespaces/{namespace}");
        kube.get(&path).ok().filter(|namespace| namespace["metadata"]["labels"][ENFORCE].is_null())?;
        match kube.post(&format!("{path}/pods?dryRun=All"), &pod) {
            Ok(_) => Some(BASELINE),
            Err(ClientError::Status { message, .. }) => message.contains("violates PodSecurity").then_some(RESTRICTED),
            Err(_) => None,
        }
    })
}

/// Gives the namespaces at least this level, unless the owner has chosen one.
fn secure(consent: &mut Consent, least: &str) {
    let Consent { template, has_chosen_level, .. } = consent;
    if !template.iter().any(|object| object["kind"] == "Namespace") {
        template.insert(0, json!({"apiVersion": "v1", "kind": "Namespace", "metadata": {}}));
    }
    for namespace in template.iter_mut().filter(|object| object["kind"] == "Namespace") {
        let labels = &mut namespace["metadata"]["labels"];
        if !*has_chosen_level && is_stricter(least, labels[ENFORCE].as_str().unwrap_or_default()) {
            labels[ENFORCE] = least.into();
        }
        let [enforced, warned] = [ENFORCE, WARN].map(|mode| labels[mode].as_str().unwrap_or_default().to_owned());
        if warned.is_empty() || (!*has_chosen_level && is_stricter(&enforced, &warned)) {
            labels[WARN] = enforced.into();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_level_that_the_owner_has_chosen_stays_below_the_clusters() {
        for (before, has_chosen_level, least, after) in [
            (None, false, BASELINE, BASELINE),
            (None, false, RESTRICTED, RESTRICTED),
            (Some(BASELINE), false, RESTRICTED, RESTRICTED),
            (Some("privileged"), true, BASELINE, "privileged"),
        ] {
            let namespace = before.map(|level| json!({"kind": "Namespace", "metadata": {"labels": {ENFORCE: level}}}));
            let mut consent = Consent { template: Vec::from_iter(namespace), has_chosen_level, ..Consent::default() };
            secure(&mut consent, least);
            assert_eq!(consent.template[0]["metadata"]["labels"], json!({ENFORCE: after, WARN: after}));
        }
    }
}
