//! Finds the stored objects that a new schema would break, here and in the other regions.

use std::sync::Arc;

use futures_util::future::join_all;
use hanse_base::id::{ClusterId, GroupId, Revision};
use hanse_schema::crd::compile::Crd;
use hanse_schema::export::{BINDINGS, CACHED, change, provider_of};
use hanse_schema::kind::Kind;
use hanse_schema::value::{items, text};
use hanse_store::state::State;
use hanse_store::transit::Phase;
use serde_json::{Value, json};

use hanse_api_context::services::Services;
use hanse_api_http::body::Body;
use hanse_api_http::federation::{ForwardedRequest, ForwardedResponse};
use hanse_api_kinds::stored_object::parsed;
use hanse_api_publication::excerpt::scope;

/// The path of the check between daemons. The listener does not serve it to clients.
pub const TARGET: &str = "/exports/v1/broken";
/// The maximum number of objects that one region reports.
const NAMED_MAX: usize = 10;
/// The maximum number of invalid objects that the response to a write names for one schema.
const WARNINGS_MAX: usize = 10;
const RESPONSE_BYTES_MAX: usize = 1 << 20;

/// The first objects of an export's consumers that a CRD does not fit, each with the reason.
#[derive(Default)]
struct Misfits {
    /// They would lose data. The CRD must wait for them.
    broken: Vec<String>,
    /// They would only be invalid. Validation ratchets, so they stay usable.
    invalid: Vec<String>,
}

/// The first objects of the export's consumers in this group that the CRD `spec` would break. Skips objects that were
/// written and bound at or before revision `after`.
pub(super) async fn here(
    services: &Services,
    state: &State,
    export: &str,
    spec: &Value,
    after: Revision,
) -> Vec<String> {
    let hides = |_: &[Arc<Kind>], _: &Value| Some("a cached resource would hide it".to_owned());
    find(services, state, (export, spec), after, if spec[CACHED] == true { hides } else { change::breaks }).await
}

async fn misfits(services: &Services, state: &State, export: &str, spec: &Value) -> Misfits {
    let broken = here(services, state, export, spec, Revision::default()).await;
    if !broken.is_empty() {
        return Misfits { broken, invalid: Vec::new() };
    }
    Misfits { broken, invalid: find(services, state, (export, spec), Revision::default(), change::invalidates).await }
}

/// The first objects for which `check` gives a reason. Includes consumers on their way from or to this group.
async fn find(
    services: &Services,
    state: &State,
    (export, spec): (&str, &Value),
    after: Revision,
    check: fn(&[Arc<Kind>], &Value) -> Option<String>,
) -> Vec<String> {
    let (all, mut found) = (scope(text(&spec["boundAs"]), None), Vec::new());
    if state.count(&all) == 0 {
        return found;
    }
    let kinds = Crd::compile(spec).map(|crd| crd.kinds()).unwrap_or_default();
    for (key, object) in state.list(&all, None) {
        let cluster = key.cluster();
        let is_new = object.revision() > after || state.last_change(&cluster, BINDINGS) > after;
        let may_bind = || state.transit(&cluster).is_some_and(|transit| is_under_way(&transit.phase));
        if !(is_new && (services.crds.binds(state, &cluster, &all.resource, export) || may_bind())) {
            continue;
        }
        if let Some(why) = check(&kinds, &parsed(&object.bytes()).unwrap_or_default()) {
            let place = state.tree().path_or_id(&cluster);
            let name = [key.namespace(), key.name()].join("/");
            found.push(format!("{} in {place}: {why:.300}", name.trim_start_matches('/')));
        }
        if found.len() == NAMED_MAX {
            break;
        }
        tokio::task::coop::consume_budget().await;
    }
    found
}

/// Like [`here`], in all regions. Adds a warning for each object that would be invalid. A region that does not respond
/// runs the check itself before it adopts the export's change.
pub(super) async fn everywhere(
    services: &Services,
    state: &State,
    export: &str,
    spec: &Value,
    warnings: &mut Vec<String>,
) -> Vec<String> {
    let others: Vec<_> = services.federation.regions().into_iter().filter(|region| !region.local).collect();
    let question = json!({"export": export, "spec": spec, "ratchets": true}).to_string();
    let asking = join_all(others.iter().map(|region| ask(services, &region.group, &question)));
    let (responses, mut all) = tokio::join!(asking, misfits(services, state, export, spec));
    for (region, response) in others.iter().zip(responses) {
        match response {
            Some(theirs) => {
                all.broken.extend(theirs.broken);
                all.invalid.extend(theirs.invalid);
            }
            None => warnings.push(format!(
                "region {} gave no answer: it keeps the old schema if the new one breaks its objects",
                region.region
            )),
        }
    }
    if all.broken.is_empty() {
        warnings.extend(all.invalid.iter().take(WARNINGS_MAX).map(|object| format!("no longer valid: {object}")));
    }
    all.broken
}

/// Handles another region's check. Serves only the provider's home, because the reasons reveal the content of objects.
pub async fn respond(services: &Services, from: &GroupId, question: &[u8]) -> ForwardedResponse {
    let question = parsed(question).unwrap_or_default();
    let provider = provider_of(text(&question["spec"]["boundAs"])).and_then(|cluster| ClusterId::new(cluster).ok());
    let (status, Misfits { broken, invalid }) = match services.federation.local().read_linearizable().await {
        Ok(state) if provider.is_some_and(|cluster| state.home_of(&cluster) == Some(from)) => {
            (200, misfits(services, &state, text(&question["export"]), &question["spec"]).await)
        }
        Ok(_) => (403, Misfits::default()),
        Err(_) => (503, Misfits::default()),
    };
    // Version 0.2.0 sends and expects one list.
    let body = if question["ratchets"] == true { json!({"broken": broken, "invalid": invalid}) } else { json!(broken) };
    ForwardedResponse { status, headers: Vec::new(), body: Body::whole(body.to_string().into()) }
}

/// Whether the group holds objects of a logical cluster that it may come to serve, and cannot see its bindings.
pub(super) fn is_under_way(phase: &Phase) -> bool {
    matches!(phase, Phase::Receiving { .. } | Phase::Received | Phase::Left)
}

async fn ask(services: &Services, group: &GroupId, question: &str) -> Option<Misfits> {
    let request = ForwardedRequest::internal(TARGET, question.to_owned());
    let body: Value = services.federation.forward(group, request).await.ok()?.json(RESPONSE_BYTES_MAX).await?;
    let named = |list: &Value| items(list).iter().take(NAMED_MAX).map(|object| text(object).to_owned()).collect();
    Some(Misfits { broken: named(body.get("broken").unwrap_or(&body)), invalid: named(&body["invalid"]) })
}
