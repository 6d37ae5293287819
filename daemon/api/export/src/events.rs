//! Events that repeat the conditions of a binding which leave `Ready` true, so that `kubectl describe` shows them.
//!
//! A binding has at most two Events for each such condition: a warning, and its end. Their names derive from the binding
//! and the reason, so a repetition updates the Event. A workspace without room gets none.

use hanse_delivery::record::CLUSTER_REACHABLE;
use hanse_schema::export::condition;
use hanse_schema::metadata;
use hanse_schema::time::{Moment, Precision};
use hanse_schema::value::text;
use hanse_store::budget::Demand;
use hanse_store::budget::tally::Use;
use serde_json::{Value, json};

use super::changes::{CLAIMS_DECIDED, Changes, PROVIDER_WATCHING};
use hanse_api_http::status::ApiError;
use hanse_api_kinds::binding::hashed;

const EVENTS: &str = "events";
/// As upstream, the namespace of the Events about cluster-scoped objects.
const NAMESPACE: &str = "default";
const COMPONENT: &str = "apibinding-controller";
/// An older transition gets no Event. This is less than the life of an Event, so an expired one does not return.
const AGE_MS_MAX: u64 = 30 * 60 * 1_000;
/// `count` is an `int32`, and users may write it.
const COUNT_MAX: u64 = (1 << 31) - 1;
/// Each condition, with the message for the end of its warning.
const REPEATED: [(&str, &str); 3] = [
    (CLUSTER_REACHABLE, "the cluster is reachable"),
    (CLAIMS_DECIDED, "all claims of the export are accepted or rejected"),
    (PROVIDER_WATCHING, "a provider watches this workspace"),
];

/// Adds the Events for the latest transitions of a stored binding, unless they exist.
pub(super) fn record(changes: &mut Changes<'_>, binding: &Value) -> Result<(), ApiError> {
    for (kind, ended) in REPEATED {
        let current = condition(binding, kind);
        let time = text(&current["lastTransitionTime"]);
        let age_ms = |time: Moment| changes.txn.time_ms.saturating_sub(time.unix_ms().unsigned_abs());
        let is_recent = Moment::parse(time, Precision::Seconds).is_ok_and(|time| age_ms(time) < AGE_MS_MAX);
        if !is_recent || metadata::uid(binding).is_empty() {
            continue;
        }
        let (severity, reason, message) = match text(&current["status"]) {
            "False" => ("Warning", text(&current["reason"]), text(&current["message"])),
            _ if changes.get(EVENTS, NAMESPACE, &name(binding, kind, "Warning")).is_some() => ("Normal", kind, ended),
            _ => continue,
        };
        let name = name(binding, kind, severity);
        let mut event = changes.get(EVENTS, NAMESPACE, &name).unwrap_or_else(|| new(binding, &name, time));
        if event["lastTimestamp"] == time && event["message"] == message {
            continue;
        }
        event["count"] = event["count"].as_u64().unwrap_or_default().saturating_add(1).min(COUNT_MAX).into();
        for (field, value) in [("type", severity), ("reason", reason), ("message", message), ("lastTimestamp", time)] {
            event[field] = value.into();
        }
        if has_room(changes, &event) {
            changes.put(EVENTS, event)?;
        }
    }
    Ok(())
}

fn name(binding: &Value, kind: &str, severity: &str) -> String {
    let mark = hashed(&format!("{} {kind} {severity}", metadata::uid(binding))).to_lowercase();
    let start = format!("{:.230}", metadata::name(binding));
    format!("{}.{mark:.16}", start.trim_end_matches(['.', '-']))
}

fn new(binding: &Value, name: &str, time: &str) -> Value {
    json!({
        "metadata": {"name": name, "namespace": NAMESPACE},
        "involvedObject": {
            "apiVersion": binding["apiVersion"], "kind": binding["kind"],
            "name": metadata::name(binding), "uid": metadata::uid(binding),
        },
        "source": {"component": COMPONENT}, "reportingComponent": COMPONENT, "firstTimestamp": time,
    })
}

/// An Event must not hold up the status that shares its transaction.
fn has_room(changes: &Changes<'_>, event: &Value) -> bool {
    // The estimate covers the fields that `Changes::put` adds, and the Events before this one.
    let count = changes.txn.operations.len() as u64 + 1;
    let adds = Use { objects: count, bytes: count * 2 * event.to_string().len() as u64, ..Use::default() };
    let (services, demand) = (changes.services, Demand::new(changes.cluster.clone(), adds));
    let namespace = changes.key("namespaces", "", NAMESPACE).ok().and_then(|key| changes.state.get(&key));
    namespace.is_some_and(|namespace| !namespace.deleting())
        && services.federation.local().has_room()
        && changes.state.expect_demand(&demand, &services.workspaces.budgets).is_ok()
}
