//! The cells of workload kinds, as Kubernetes prints them (pkg/printers/internalversion).

use serde_json::Value;

use super::age;
use crate::metadata;
use crate::selector::label::Selector;
use crate::time::{Moment, Precision};
use crate::value::{items, text};

const NONE: &str = "<none>";

/// A scalar as text, or `otherwise` if it is absent.
pub(crate) fn or(value: &Value, otherwise: &str) -> Value {
    shown(value).unwrap_or_else(|| otherwise.to_owned()).into()
}

fn shown(value: &Value) -> Option<String> {
    value.as_str().map(str::to_owned).or_else(|| value.as_number().map(ToString::to_string))
}

fn joined(parts: impl Iterator<Item = String>, otherwise: &str) -> Value {
    let all = parts.collect::<Vec<_>>().join(",");
    if all.is_empty() { otherwise.into() } else { all.into() }
}

/// A number of the status.
pub(crate) fn count(object: &Value, field: &str) -> Value {
    object["status"][field].as_i64().unwrap_or_default().into()
}

pub(crate) fn ready(object: &Value, _: i64) -> Value {
    format!("{}/{}", count(object, "readyReplicas"), object["spec"]["replicas"].as_i64().unwrap_or(1)).into()
}

pub(crate) fn updated(object: &Value, _: i64) -> Value {
    count(object, "updatedReplicas")
}

pub(crate) fn available(object: &Value, _: i64) -> Value {
    count(object, "availableReplicas")
}

/// The spec that has the pod template.
fn spec(object: &Value) -> &Value {
    object["spec"].get("jobTemplate").map_or(&object["spec"], |job| &job["spec"])
}

fn of_containers(object: &Value, field: &str) -> Value {
    joined(items(&spec(object)["template"]["spec"]["containers"]).iter().map(|own| text(&own[field]).to_owned()), "")
}

pub(crate) fn containers(object: &Value, _: i64) -> Value {
    of_containers(object, "name")
}

pub(crate) fn images(object: &Value, _: i64) -> Value {
    of_containers(object, "image")
}

fn labels(map: &Value) -> Value {
    let mut pairs: Vec<_> =
        map.as_object().into_iter().flatten().map(|(key, value)| format!("{key}={}", text(value))).collect();
    pairs.sort();
    joined(pairs.into_iter(), NONE)
}

/// A label selector, or a Service's plain map.
pub(crate) fn selector(object: &Value, _: i64) -> Value {
    let given = spec(object).get("podSelector").unwrap_or(&spec(object)["selector"]);
    if !given["matchLabels"].is_object() && !given["matchExpressions"].is_array() {
        return labels(given);
    }
    let pairs =
        given["matchLabels"].as_object().into_iter().flatten().map(|(key, value)| format!("{key}={}", text(value)));
    let expressions = serde_json::json!({"matchExpressions": given["matchExpressions"]});
    let expressions = Selector::from_object(&expressions, "").iter().map(ToString::to_string).collect::<Vec<_>>();
    joined(pairs.chain(expressions.into_iter().filter(|own| !own.is_empty())), NONE)
}

pub(crate) fn node_selector(object: &Value, _: i64) -> Value {
    labels(&object["spec"]["template"]["spec"]["nodeSelector"])
}

pub(crate) fn job_status(job: &Value, _: i64) -> Value {
    let has = |kind: &&str| {
        items(&job["status"]["conditions"]).iter().any(|own| own["type"] == **kind && own["status"] == "True")
    };
    let ended = ["Complete", "Failed"].into_iter().find(has).or(metadata::is_deleting(job).then_some("Terminating"));
    ended
        .or_else(|| ["Suspended", "FailureTarget", "SuccessCriteriaMet"].into_iter().find(has))
        .unwrap_or("Running")
        .into()
}

pub(crate) fn completions(job: &Value, _: i64) -> Value {
    let done = count(job, "succeeded");
    match (job["spec"]["completions"].as_i64(), job["spec"]["parallelism"].as_i64()) {
        (Some(wanted), _) => format!("{done}/{wanted}"),
        (None, Some(parallel @ 2..)) => format!("{done}/1 of {parallel}"),
        (None, _) => format!("{done}/1"),
    }
    .into()
}

pub(crate) fn duration(job: &Value, now_ms: i64) -> Value {
    let end =
        Moment::parse(text(&job["status"]["completionTime"]), Precision::Seconds).map_or(now_ms, |end| end.unix_ms());
    age(job, &["status", "startTime"], end).unwrap_or_default().into()
}

pub(crate) fn last_schedule(job: &Value, now_ms: i64) -> Value {
    age(job, &["status", "lastScheduleTime"], now_ms).unwrap_or_else(|| NONE.to_owned()).into()
}

pub(crate) fn cluster_ip(service: &Value, _: i64) -> Value {
    or(&service["spec"]["clusterIP"], NONE)
}

fn balancers(object: &Value) -> impl Iterator<Item = String> {
    items(&object["status"]["loadBalancer"]["ingress"])
        .iter()
        .filter_map(|own| shown(&own["ip"]).or_else(|| shown(&own["hostname"])))
}

pub(crate) fn external_ip(service: &Value, _: i64) -> Value {
    let given = items(&service["spec"]["externalIPs"]).iter().filter_map(shown);
    match text(&service["spec"]["type"]) {
        "ExternalName" => or(&service["spec"]["externalName"], ""),
        "LoadBalancer" => joined(balancers(service).chain(given), "<pending>"),
        _ => joined(given, NONE),
    }
}

pub(crate) fn ports(service: &Value, _: i64) -> Value {
    let port = |own: &Value| {
        let node = own["nodePort"].as_i64().filter(|port| *port > 0).map(|port| format!(":{port}"));
        format!("{}{}/{}", own["port"], node.unwrap_or_default(), text(&own["protocol"]))
    };
    joined(items(&service["spec"]["ports"]).iter().map(port), NONE)
}

pub(crate) fn hosts(ingress: &Value, _: i64) -> Value {
    const SHOWN: usize = 3;
    let all: Vec<&str> = items(&ingress["spec"]["rules"]).iter().filter_map(|rule| rule["host"].as_str()).collect();
    match all.len() {
        0 => "*".to_owned(),
        1..=SHOWN => all.join(","),
        count => format!("{} + {} more...", all[..SHOWN].join(","), count - SHOWN),
    }
    .into()
}

pub(crate) fn address(ingress: &Value, _: i64) -> Value {
    joined(balancers(ingress), "")
}

pub(crate) fn ingress_ports(ingress: &Value, _: i64) -> Value {
    if items(&ingress["spec"]["tls"]).is_empty() { "80" } else { "80, 443" }.into()
}

pub(crate) fn scale_target(scaler: &Value, _: i64) -> Value {
    let target = &scaler["spec"]["scaleTargetRef"];
    format!("{}/{}", text(&target["kind"]), text(&target["name"])).into()
}

pub(crate) fn targets(scaler: &Value, _: i64) -> Value {
    const SHOWN: usize = 2;
    let source =
        |metric: &'_ Value| metric.as_object().and_then(|fields| fields.values().find(|own| own.is_object())).cloned();
    let target = |(index, metric): (usize, &Value)| {
        let (wanted, current) = (
            source(metric).unwrap_or_default(),
            source(&scaler["status"]["currentMetrics"][index]).unwrap_or_default(),
        );
        let field = ["averageUtilization", "averageValue"]
            .into_iter()
            .find(|field| !wanted["target"][field].is_null())
            .unwrap_or("value");
        let unit = if field == "averageUtilization" { "%" } else { "" };
        let [now, goal] = [&current["current"], &wanted["target"]]
            .map(|own| shown(&own[field]).map_or_else(|| "<unknown>".to_owned(), |value| value + unit));
        format!("{}{now}/{goal}", wanted["name"].as_str().map(|name| format!("{name}: ")).unwrap_or_default())
    };
    let metrics = items(&scaler["spec"]["metrics"]);
    let first = metrics.iter().enumerate().take(SHOWN).map(target).collect::<Vec<_>>().join(", ");
    match metrics.len() {
        0 => NONE.to_owned(),
        1..=SHOWN => first,
        count => format!("{first} + {} more...", count - SHOWN),
    }
    .into()
}

pub(crate) fn claim_phase(claim: &Value, _: i64) -> Value {
    if metadata::is_deleting(claim) { "Terminating".into() } else { or(&claim["status"]["phase"], "Pending") }
}

pub(crate) fn access_modes(claim: &Value, _: i64) -> Value {
    let modes =
        [("ReadWriteOnce", "RWO"), ("ReadOnlyMany", "ROX"), ("ReadWriteMany", "RWX"), ("ReadWriteOncePod", "RWOP")];
    let own =
        modes.into_iter().filter(|(mode, _)| items(&claim["status"]["accessModes"]).iter().any(|own| own == mode));
    joined(own.map(|(_, short)| short.to_owned()), "")
}
