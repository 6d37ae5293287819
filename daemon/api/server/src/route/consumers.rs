//! Serves `/access/consumers`: the bindings of an export in all regions, with their sums.
//!
//! The asked daemon forwards the request to every other region. Each region authorizes it as a list at the export's URL,
//! and responds with its own part.

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::join_all;
use hanse_base::id::{ClusterId, GroupId};
use hanse_schema::export::decision::ClaimStates;
use hanse_schema::export::{BINDINGS, GROUP, condition, shown_name};
use hanse_schema::metadata;
use hanse_schema::value::{items, text};
use hanse_store::drill::is_drill;
use hanse_store::state::State;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use tokio::task::coop::consume_budget;

use crate::route::authenticated_request::AuthenticatedRequest;
use crate::route::inactive;
use crate::route::paging::{self, Paging};
use hanse_api_authz::decision::{DENIED, Rights};
use hanse_api_authz::rule::Action;
use hanse_api_context::services::Services;
use hanse_api_export::offer::Offer;
use hanse_api_http::body::Response;
use hanse_api_http::federation::locate::look;
use hanse_api_http::federation::{ForwardedRequest, Purpose, envelope};
use hanse_api_http::request::ClusterText;
use hanse_api_http::response::json_page;
use hanse_api_http::status::{ApiError, Subject};
use hanse_api_kinds::binding::{EXPORT_LABEL, UP_TO_DATE, hashed};
use hanse_api_kinds::logical_cluster::PATH_ANNOTATION;
use hanse_api_kinds::stored_object::parsed;
use hanse_api_publication::excerpt::scope;

/// The wait for one region's part.
const TIMEOUT: Duration = Duration::from_secs(10);
const PART_BYTES_MAX: usize = 16 << 20;
const FILTERS: [&str; 3] = ["behind", "unwatched", "undecided"];

/// One binding, with the fields of `hanse api consumers -o json`.
#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Consumer {
    path: String,
    cluster: ClusterId,
    region: GroupId,
    binding: String,
    phase: String,
    versions: Vec<String>,
    up_to_date: bool,
    claims: ClaimStates,
    objects: BTreeMap<String, u64>,
    provider_watching: Option<bool>,
}

/// The sums over all consumers of a region, whatever the search.
#[derive(Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Tally {
    consumers: u64,
    behind: u64,
    /// A region that has not finished its upgrade counts its consumers as neither watched nor unwatched.
    watched: u64,
    unwatched: u64,
    undecided: u64,
    versions: BTreeMap<String, u64>,
    undecided_claims: BTreeMap<String, u64>,
}

/// One region's response. It has one item more than the limit if more follow.
#[derive(Default, Serialize, Deserialize)]
struct Part {
    items: Vec<Consumer>,
    /// The matches on all pages.
    total: u64,
    tally: Tally,
}

/// # Errors
/// 400 for a wrong parameter; 403 without `list` on `apiexports/content`, also for a workspace that does not exist; 404
/// for an export that does not.
pub(super) async fn respond(
    services: &Services,
    authenticated: &AuthenticatedRequest<'_>,
) -> Result<Response, ApiError> {
    let query = &authenticated.request.query;
    let (paging, only) = (Paging::of(query)?, paging::word(query, "only", &FILTERS)?);
    let export = authorize(services, authenticated).await?;
    let own = local_part(services, &export, &paging, only);
    if authenticated.forwarded {
        return Ok(json_page(json!(own.await?).to_string().into()));
    }
    let others: Vec<_> = services.federation.regions().into_iter().filter(|view| !view.local).collect();
    let asked = join_all(others.iter().map(|view| remote_part(services, authenticated, &export, &view.group)));
    let (own, parts) = tokio::join!(own, asked);
    let parts = others.iter().map(|view| &view.group).zip(parts);
    let (mut all, mut total, mut regions, mut incomplete) = (Vec::new(), 0_u64, BTreeMap::new(), BTreeMap::new());
    for (region, part) in parts.chain([(services.federation.local().group(), Ok(own?))]) {
        match part {
            Ok(part) => {
                all.extend(part.items);
                total = total.saturating_add(part.total);
                regions.insert(region, part.tally);
            }
            Err(why) => drop(incomplete.insert(region, why)),
        }
    }
    all.sort_by_cached_key(Consumer::key);
    let last = all.get(paging.limit - 1).filter(|_| all.len() > paging.limit).map(Consumer::key);
    all.truncate(paging.limit);
    let metadata = paging::metadata(last.as_deref());
    let page =
        json!({"items": all, "total": total, "metadata": metadata, "regions": regions, "incomplete": incomplete});
    Ok(json_page(page.to_string().into()))
}

/// Returns the export as `<logical cluster>:<name>`.
async fn authorize(services: &Services, authenticated: &AuthenticatedRequest<'_>) -> Result<String, ApiError> {
    let (named, user) = (authenticated.request.query.text("export"), &authenticated.user);
    let Some((path, name)) = named.rsplit_once(':') else {
        return Err(ApiError::BadRequest("set the parameter export to PATH:NAME".to_owned()));
    };
    let action = Action { subresource: "content", ..Action::new("list", GROUP, "apiexports", name) };
    let refused = || action.refused(&user.name, DENIED);
    let state = services.federation.local().read_linearizable().await?;
    let provider = look(&state, &ClusterText::new(path)?).ok_or_else(refused)?.cluster;
    let decide =
        |rights: &Rights<'_>| if rights.grant(&action) { rights.expect_active(&action) } else { Err(refused()) };
    services.policies.decide_nearby(&provider, user, decide).await?;
    let offer = Offer::find(services, &state, &provider, name).filter(|_| !inactive::is_emptied(&state, &provider));
    offer.map(|offer| offer.id()).ok_or_else(|| ApiError::NotFound(Subject::new(GROUP, "apiexports", name)))
}

async fn remote_part(
    services: &Services,
    authenticated: &AuthenticatedRequest<'_>,
    export: &str,
    region: &GroupId,
) -> Result<Part, String> {
    let request = ForwardedRequest {
        method: "GET".to_owned(),
        // The first `export` counts. The id means the same workspace in every region, and the path may not.
        target: format!("/access/consumers?export={export}&{}", authenticated.request.raw_query),
        headers: envelope::impersonation(&authenticated.headers).collect(),
        body: Bytes::new(),
        credentials: authenticated.credentials.clone(),
        purpose: Purpose::Plain,
    };
    let ask = async {
        let response = services.federation.forward(region, request).await.or(Err("it is out of reach"))?;
        let why = match response.status {
            401 | 403 => "it does not accept your credentials, or does not know your grant yet",
            404 => "it does not know the export yet, or runs an older release",
            _ => "it cannot serve the request now",
        };
        response.json(PART_BYTES_MAX).await.ok_or(why)
    };
    tokio::time::timeout(TIMEOUT, ask).await.unwrap_or(Err("it did not answer in time")).map_err(str::to_owned)
}

async fn local_part(services: &Services, export: &str, paging: &Paging<'_>, only: &str) -> Result<Part, ApiError> {
    let state = services.federation.local().read_linearizable().await?;
    let (label, all, mut part, mut page) = (hashed(export), scope(BINDINGS, None), Part::default(), BTreeMap::new());
    for (key, object) in state.list(&all, None) {
        consume_budget().await;
        let is_hidden = || is_drill(key.cluster_str()) || inactive::is_offline(&state, &key.cluster());
        if object.label(EXPORT_LABEL) != Some(&label) || is_hidden() {
            continue;
        }
        let consumer = Consumer::of(&parsed(&object.bytes())?, key.cluster(), state.group());
        part.tally.add(&consumer);
        if !paging.finds(&consumer.path) || !only.is_empty() && !consumer.is(only) {
            continue;
        }
        part.total += 1;
        if *consumer.key() > *paging.after {
            page.insert(consumer.key(), consumer);
        }
        if page.len() > paging.limit + 1 {
            page.pop_last();
        }
    }
    part.items = page.into_values().map(|consumer| consumer.counted(services, &state)).collect();
    Ok(part)
}

impl Consumer {
    fn of(binding: &Value, cluster: ClusterId, region: &GroupId) -> Self {
        let bound = items(&binding["status"]["boundResources"]);
        let mut versions: Vec<String> =
            bound.iter().flat_map(|one| items(&one["storageVersions"])).map(|own| text(own).to_owned()).collect();
        versions.sort_unstable();
        versions.dedup();
        let is_deleting = !binding["metadata"]["deletionTimestamp"].is_null();
        Self {
            path: metadata::annotation(binding, PATH_ANNOTATION).unwrap_or(cluster.as_str()).to_owned(),
            cluster,
            region: region.clone(),
            binding: metadata::name(binding).to_owned(),
            phase: if is_deleting { "Deleting" } else { text(&binding["status"]["phase"]) }.to_owned(),
            versions,
            up_to_date: condition(binding, UP_TO_DATE)["status"] == "True",
            claims: ClaimStates::of(binding),
            objects: BTreeMap::new(),
            provider_watching: condition(binding, "ProviderWatching")["status"].as_str().map(|own| own == "True"),
        }
    }

    fn key(&self) -> String {
        format!("{}/{}", self.path, self.binding)
    }

    /// Takes one of [`FILTERS`].
    fn is(&self, filter: &str) -> bool {
        match filter {
            "behind" => !self.up_to_date,
            "unwatched" => self.provider_watching == Some(false),
            _ => !self.claims.undecided.is_empty(),
        }
    }

    /// Adds the number of its objects of each resource.
    fn counted(mut self, services: &Services, state: &State) -> Self {
        let bindings = services.crds.bindings(state, &self.cluster);
        let resources = bindings.iter().filter(|own| own.name == self.binding).flat_map(|own| own.resources.iter());
        let count =
            |storage: &String| (shown_name(storage).to_owned(), state.count(&scope(storage, Some(&self.cluster))));
        self.objects = resources.map(count).collect();
        self
    }
}

impl Tally {
    fn add(&mut self, consumer: &Consumer) {
        let [behind, unwatched, undecided] = FILTERS.map(|filter| u64::from(consumer.is(filter)));
        self.consumers += 1;
        self.behind += behind;
        self.watched += u64::from(consumer.provider_watching == Some(true));
        self.unwatched += unwatched;
        self.undecided += undecided;
        for (sums, names) in
            [(&mut self.versions, &consumer.versions), (&mut self.undecided_claims, &consumer.claims.undecided)]
        {
            names.iter().for_each(|name| *sums.entry(name.clone()).or_default() += 1);
        }
    }
}
