//! Finds the stored objects that a new schema would break, here and in the other regions.

use futures_util::future::join_all;
use hanse_base::id::{ClusterId, GroupId, Revision};
use hanse_schema::crd::compile::Crd;
use hanse_schema::export::{BINDINGS, change, provider_of};
use hanse_schema::value::text;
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
const RESPONSE_BYTES_MAX: usize = 1 << 20;

/// The first objects of the export's consumers in this group that the CRD `spec` would break, each with the reason.
/// Includes consumers on their way from or to it. Skips objects that were written and bound at or before revision
/// `after`.
pub(super) async fn here(
    services: &Services,
    state: &State,
    export: &str,
    spec: &Value,
    after: Revision,
) -> Vec<String> {
    let (all, mut broken) = (scope(text(&spec["boundAs"]), None), Vec::new());
    if state.count(&all) == 0 {
        return broken;
    }
    let kinds = Crd::compile(spec).map(|crd| crd.kinds()).unwrap_or_default();
    for (key, object) in state.list(&all, None) {
        let cluster = key.cluster();
        let is_new = object.revision() > after || state.last_change(&cluster, BINDINGS) > after;
        let may_bind = || state.transit(&cluster).is_some_and(|transit| is_under_way(&transit.phase));
        if !(is_new && (services.crds.binds(state, &cluster, &all.resource, export) || may_bind())) {
            continue;
        }
        if let Some(why) = change::breaks(&kinds, &parsed(&object.bytes()).unwrap_or_default()) {
            let place = state.tree().path(&cluster).unwrap_or_else(|| key.cluster_str().to_owned());
            let name = [key.namespace(), key.name()].join("/");
            broken.push(format!("{} in {place}: {why:.300}", name.trim_start_matches('/')));
        }
        if broken.len() == NAMED_MAX {
            break;
        }
        tokio::task::coop::consume_budget().await;
    }
    broken
}

/// Like [`here`], in all regions. A region that does not respond runs the check itself before it adopts the export's
/// change.
pub(super) async fn everywhere(
    services: &Services,
    state: &State,
    export: &str,
    spec: &Value,
    warnings: &mut Vec<String>,
) -> Vec<String> {
    let others: Vec<_> = services.federation.regions().into_iter().filter(|region| !region.local).collect();
    let question = json!({"export": export, "spec": spec}).to_string();
    let asking = join_all(others.iter().map(|region| ask(services, &region.group, &question)));
    let (responses, mut broken) = tokio::join!(asking, here(services, state, export, spec, Revision::default()));
    for (region, response) in others.iter().zip(responses) {
        match response {
            Some(named) => broken.extend(named.into_iter().take(NAMED_MAX)),
            None => warnings.push(format!(
                "region {} gave no answer: it keeps the old schema if the new one breaks its objects",
                region.region
            )),
        }
    }
    broken
}

/// Handles another region's check. Serves only the provider's home, because the reasons reveal the content of objects.
pub async fn respond(services: &Services, from: &GroupId, question: &[u8]) -> ForwardedResponse {
    let question = parsed(question).unwrap_or_default();
    let provider = provider_of(text(&question["spec"]["boundAs"])).and_then(|cluster| ClusterId::new(cluster).ok());
    let (status, broken) = match services.federation.local().read_linearizable().await {
        Ok(state) if provider.is_some_and(|cluster| state.home_of(&cluster) == Some(from)) => {
            (200, here(services, &state, text(&question["export"]), &question["spec"], Revision::default()).await)
        }
        Ok(_) => (403, Vec::new()),
        Err(_) => (503, Vec::new()),
    };
    ForwardedResponse { status, headers: Vec::new(), body: Body::whole(json!(broken).to_string().into()) }
}

/// Whether the group holds objects of a logical cluster that it may come to serve, and cannot see its bindings.
pub(super) fn is_under_way(phase: &Phase) -> bool {
    matches!(phase, Phase::Receiving { .. } | Phase::Received | Phase::Left)
}

async fn ask(services: &Services, group: &GroupId, question: &str) -> Option<Vec<String>> {
    let request = ForwardedRequest::internal(TARGET, question.to_owned());
    services.federation.forward(group, request).await.ok()?.json(RESPONSE_BYTES_MAX).await
}
