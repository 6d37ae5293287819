//! Serves `/access/tree`: the workspaces that a user may enter, in the order of the tree, from this region's state.
//!
//! A request visits each of these workspaces once. It parses only the rows of its page, and those that a filter needs.

mod outline;

use std::collections::BTreeMap;

use hanse_base::id::{ClusterId, GroupId};
use hanse_schema::value::{items, text};
use hanse_schema::workspace_mark;
use hanse_store::state::State;
use serde_json::{Value, json};
use tokio::task::coop::consume_budget;

use self::outline::{Outline, Row, is_below, order};
use crate::route::access_pages::{enterable, too_old};
use crate::route::paging::{self, Paging};
use hanse_api_authn::user::User;
use hanse_api_context::services::Services;
use hanse_api_http::body::Response;
use hanse_api_http::federation::locate::look;
use hanse_api_http::query::Query;
use hanse_api_http::request::ClusterText;
use hanse_api_http::response::json_page;
use hanse_api_http::status::ApiError;
use hanse_api_mount::object as mount;
use hanse_api_publication::copy;
use hanse_api_publication::excerpt::MOUNTS;

/// A workspace's path, id and home.
type Entry<'a> = (String, ClusterId, &'a GroupId);

/// # Errors
/// 400 for a wrong parameter; 503 if the region has no quorum.
pub(super) async fn respond(services: &Services, user: &User, query: &Query) -> Result<Response, ApiError> {
    let (paging, mark) = (Paging::of(query)?, paging::word(query, "mark", &["mount"])?);
    let [under, region, phase] = ["under", "region", "phase"].map(|name| query.text(name));
    let state = services.federation.local().read_linearizable().await?;
    let incomplete = too_old(services, &state, user);
    let mut all = enterable(services, &state, user, &incomplete, None, usize::MAX).await;
    let mut top = None;
    if !under.is_empty() {
        let located = look(&state, &ClusterText::new(under)?);
        let path = located.map(|own| state.tree().path_or_id(&own.cluster));
        top = all.iter().find(|entry| Some(&entry.0) == path.as_ref()).cloned();
        all.retain(|entry| path.as_ref().is_some_and(|path| is_below(&entry.0, path)));
    }
    all.sort_unstable_by(|one, other| order(&one.0, &other.0));
    let outline = Outline::of(all.iter().map(|entry| &*entry.0).collect());

    let (rows, last, total) = if [&*paging.search, region, mark, phase] == [""; 4] {
        let (rows, last) = outline.page(paging.after, paging.limit);
        (rows, last, all.len())
    } else {
        let mut found = Vec::new();
        for (index, (path, id, home)) in all.iter().enumerate() {
            consume_budget().await;
            let fits = paging.finds(path)
                && (region.is_empty() || home.as_str() == region)
                && (mark.is_empty() || mount::reference(&state, id).is_some())
                && (phase.is_empty() || phase_of(&workspace(&state, id)) == phase);
            found.extend(fits.then_some(index));
        }
        let (indices, last) = outline.slice(&found, paging.after, paging.limit);
        (indices.iter().map(|&index| Row { index, depth: 0 }).collect(), last, found.len())
    };

    let row = |row: &Row| {
        let counts = (outline.children(row.index).count(), outline.descendants(row.index));
        item(&state, user, &all[row.index], row.depth, counts)
    };
    let mut page = json!({
        "items": rows.iter().map(row).collect::<Value>(), "total": total, "metadata": paging::metadata(last),
        "regions": regions(services, &state, &all, top.as_ref()), "incomplete": incomplete,
    });
    if let Some(top) = &top {
        page["workspace"] = item(&state, user, top, 0, (outline.tops().count(), all.len()));
    }
    Ok(json_page(page.to_string().into()))
}

/// The Workspace in a row of the tree.
fn workspace(state: &State, id: &ClusterId) -> Value {
    state.tree().get(id).and_then(|node| serde_json::from_slice(&node.row.content.unpack()).ok()).unwrap_or_default()
}

/// `root` has no Workspace.
fn phase_of(workspace: &Value) -> &str {
    workspace["status"]["phase"].as_str().unwrap_or("Ready")
}

fn item(state: &State, user: &User, entry: &Entry<'_>, depth: usize, (children, descendants): (usize, usize)) -> Value {
    let (path, id, home) = entry;
    let workspace = workspace(state, id);
    let mut item = json!({
        "path": path, "cluster": id, "region": home, "phase": phase_of(&workspace),
        "depth": depth, "children": children, "descendants": descendants,
    });
    if let Some(mark) = workspace_mark::of(&workspace) {
        item["mark"] = mark.into();
    }
    // These texts are in objects of the parent, which the user may be unable to read.
    if user.is_administrator() && phase_of(&workspace) != "Ready" {
        let mounted = mount::reference(state, id).and_then(|(parent, name)| mount::get(state, MOUNTS, &parent, &name));
        // Some conditions, such as `ContentLost`, are true for a fault. Those that are fine have no message.
        let failed = items(&workspace["status"]["conditions"]).iter().find(|own| !text(&own["message"]).is_empty());
        if let Some(status) = mounted.as_ref().map(|own| &own["status"]).or(failed) {
            item["message"] = text(&status["message"]).into();
        }
    }
    item
}

/// The homes of these workspaces. The top one does not count among a region's `workspaces`.
fn regions(services: &Services, state: &State, all: &[Entry<'_>], top: Option<&Entry<'_>>) -> Vec<Value> {
    let mut counts: BTreeMap<&GroupId, usize> = top.iter().map(|entry| (entry.2, 0)).collect();
    all.iter().for_each(|entry| *counts.entry(entry.2).or_default() += 1);
    let views = services.federation.regions();
    let region = |(group, workspaces): (&GroupId, usize)| {
        let view = views.iter().find(|view| view.group == *group);
        let label = |key: &str| view.and_then(|view| view.labels.get(key));
        let survives = if label("standby").is_some() { Some("standby") } else { label("survives").map(String::as_str) };
        let is_reachable = view.is_some_and(|view| view.reachable);
        let mut region =
            json!({"name": group, "workspaces": workspaces, "survives": survives, "reachable": is_reachable});
        if let Some(age) = copy::age(state, group, services.clock.wall_ms()).filter(|_| !is_reachable) {
            region["ageSeconds"] = age.as_secs().into();
        }
        region
    };
    counts.into_iter().map(region).collect()
}
