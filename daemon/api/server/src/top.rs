//! Serves `/clusters/<path>/top`: the largest or busiest workspaces of a subtree, in all regions.
//!
//! The daemon at the workspace's home asks twice. First the others name their own leaders, of which it chooses the
//! candidates. Then every daemon reports on all candidates, so the figures of a row are complete sums.
//!
//! Reading order: `report`, this file.

mod budgets;
pub(crate) mod report;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use futures_util::future::join_all;
use hanse_base::id::{ClusterId, DaemonId, GroupId, RegionName};
use hanse_store::state::State;
use serde_json::{Value, json};

use self::report::{By, Figures, Question, Rows, Wanted, is_within, keep_largest};
use hanse_api_context::services::Services;
use hanse_api_context::traffic::MINUTES;
use hanse_api_http::body::Response;
use hanse_api_http::federation::ForwardedRequest;
use hanse_api_http::query::Query;
use hanse_api_http::request::Request;
use hanse_api_http::response::json_page;
use hanse_api_http::status::ApiError;

const ROWS_DEFAULT: i64 = 20;
const ROWS_MAX: usize = 500;
/// A subtree that is spread over regions or daemons can lead in the sum without leading in any of them.
const CANDIDATES_PER_ROW: usize = 4;
/// The wait for one daemon's report.
const TIMEOUT: Duration = Duration::from_secs(5);
const REPORT_BYTES_MAX: usize = 1 << 20;

/// A daemon to ask.
struct Source {
    region: RegionName,
    address: Address,
    /// Whether it is the nearest daemon of its region.
    is_nearest: bool,
}

enum Address {
    Local,
    Daemon(DaemonId),
    /// Any daemon of a group to which no link is known.
    Group(GroupId),
}

/// The reason for each missing report, by region and daemon.
type Missing = BTreeMap<(RegionName, Option<DaemonId>), &'static str>;

/// Lists the leaders of the subtree of `top`.
///
/// # Errors
/// 400 for a wrong parameter; 404 in a virtual workspace, whose user has no rights in the subtree.
pub(crate) async fn respond(services: &Services, request: &Request, top: &ClusterId) -> Result<Response, ApiError> {
    if request.export.is_some() || request.lifecycle.is_some() {
        return Err(ApiError::NoSuchPath);
    }
    let (by, limit) = parameters(&request.query)?;
    let is_by_budget = request.query.text("by") == budgets::BY;
    let subtrees = is_by_budget || request.query.optional_flag("subtrees") == Some(true);
    let (sources, count, mut missing) = (sources(services), limit * CANDIDATES_PER_ROW, Missing::new());

    // All daemons of a region hold the same objects, but each has served other requests.
    let asked: Vec<&Source> = sources.iter().filter(|source| source.is_nearest || by.is_traffic()).collect();
    let question = Question { top: top.clone(), subtrees, wanted: Wanted::Leaders { by, count } };
    let mut candidates = gather(services, &asked, &question, &mut missing).await;
    keep_largest(&mut candidates, by, count);

    let asked: Vec<&Source> = sources.iter().collect();
    let (state, defaults) = (services.federation.local().read_local(), &services.workspaces.budgets);
    let mut ids: Vec<ClusterId> = candidates.into_iter().map(|(id, _)| id).collect();
    if is_by_budget {
        ids = budgets::candidates(&state, top, defaults, ids, count).await;
    }
    let question = Question { wanted: Wanted::These(ids), ..question };
    let mut rows = gather(services, &asked, &question, &mut missing).await;
    if is_by_budget {
        budgets::keep_fullest(&mut rows, &state, defaults, limit);
    } else {
        keep_largest(&mut rows, by, limit);
    }

    let state = services.federation.local().read_local();
    let item = |(id, figures): &(ClusterId, Figures)| {
        let mut item = item(&state, id, figures);
        if let Some(fullest) = budgets::of_row(&state, id, figures, defaults).filter(|_| subtrees) {
            item["budget"] = json!(fullest);
        }
        item
    };
    let items: Vec<Value> = rows.iter().map(item).collect();
    let by = if is_by_budget { json!(budgets::BY) } else { json!(by) };
    let incomplete: Vec<Value> = missing
        .into_iter()
        .map(|((region, daemon), reason)| {
            json!({"region": region, "daemon": daemon.map(|id| id.to_string()), "reason": reason})
        })
        .collect();
    let page = json!({"by": by, "subtrees": subtrees, "minutes": MINUTES, "items": items, "incomplete": incomplete});
    Ok(json_page(page.to_string().into()))
}

/// An order by budget takes the leaders by bytes as candidates, too.
fn parameters(query: &Query) -> Result<(By, usize), ApiError> {
    let Ok(by) =
        serde_json::from_value::<By>(query.get("by").filter(|by| *by != budgets::BY).unwrap_or("bytes").into())
    else {
        return Err(ApiError::BadRequest(
            "set the parameter by to bytes, objects, workspaces, published-bytes, requests, refusals or budget"
                .to_owned(),
        ));
    };
    match usize::try_from(query.number("limit")?.unwrap_or(ROWS_DEFAULT)) {
        Ok(limit @ 1..=ROWS_MAX) => Ok((by, limit)),
        _ => Err(ApiError::BadRequest(format!("set the parameter limit to a number from 1 to {ROWS_MAX}"))),
    }
}

/// The daemons of all regions, the nearest of each region first.
fn sources(services: &Services) -> Vec<Source> {
    let mut sources = Vec::new();
    for view in services.federation.regions() {
        let linked = services.federation.daemons(std::slice::from_ref(&view.region));
        let mut addresses: Vec<Address> = linked.into_iter().map(|(_, daemon)| Address::Daemon(daemon)).collect();
        if view.local {
            addresses.insert(0, Address::Local);
        } else if addresses.is_empty() {
            addresses.push(Address::Group(view.group.clone()));
        }
        for (rank, address) in addresses.into_iter().enumerate() {
            sources.push(Source { region: view.region.clone(), address, is_nearest: rank == 0 });
        }
    }
    sources
}

/// Asks all sources at once, and sums their reports.
async fn gather(services: &Services, sources: &[&Source], question: &Question, missing: &mut Missing) -> Rows {
    let mut asked = Vec::new();
    for source in sources {
        asked.push(Box::pin(tokio::time::timeout(TIMEOUT, ask(services, source, question))));
    }
    let reports = join_all(asked).await;
    let (mut sums, mut measured) = (BTreeMap::<ClusterId, Figures>::new(), BTreeSet::new());
    for (source, report) in sources.iter().zip(reports) {
        match report.unwrap_or(Err("did not answer in time")) {
            Ok(rows) => {
                let is_first = measured.insert(&source.region);
                for (id, figures) in rows {
                    sums.entry(id).or_default().include(&if is_first { figures } else { figures.traffic() });
                }
            }
            Err(reason) => {
                let daemon = if let Address::Daemon(daemon) = source.address { Some(daemon) } else { None };
                missing.insert((source.region.clone(), daemon), reason);
            }
        }
    }
    // Another region may not know yet that a workspace has left the subtree.
    let state = services.federation.local().read_local();
    sums.into_iter().filter(|(id, _)| is_within(&state, id, &question.top)).collect()
}

async fn ask(services: &Services, source: &Source, question: &Question) -> Result<Rows, &'static str> {
    let request = ForwardedRequest::internal(report::TARGET, json!(question).to_string());
    let response = match &source.address {
        Address::Local => return Ok(report::rows(services, question).await),
        Address::Daemon(daemon) => services.federation.forward_to((source.region.clone(), *daemon), request).await,
        Address::Group(group) => services.federation.forward(group, request).await,
    };
    let response = response.or(Err("is out of reach"))?;
    if matches!(response.status, 401 | 403 | 404) {
        return Err("runs an older release");
    }
    response.json(REPORT_BYTES_MAX).await.ok_or("gave no valid answer")
}

fn item(state: &State, id: &ClusterId, figures: &Figures) -> Value {
    let mut item = json!({
        "path": state.tree().path_or_id(id),
        "cluster": id,
        "region": state.home_of(id),
        "objects": figures.of(By::Objects),
        "bytes": figures.of(By::Bytes),
        "publishedBytes": figures.of(By::PublishedBytes),
        "workspaces": figures.of(By::Workspaces),
        "requests": figures.of(By::Requests),
        "refusals": figures.of(By::Refusals),
    });
    if figures.deleted > 0 {
        item["deletedWorkspaces"] = figures.deleted.into();
    }
    if let Some(to) = &figures.moving_to {
        item["movingTo"] = json!(to);
    }
    item
}
