//! Begins, cancels and reports a move, at the workspace's home. Nothing here depends on who asks.

use hanse_api_context::services::Services;
use hanse_api_http::federation::RegionView;
use hanse_api_http::status::{ApiError, Denial, Subject};
use hanse_api_kinds::logical_cluster::{self, BYTES_MAX, OBJECTS_MAX};
use hanse_api_kinds::shard::{self, Capacity};
use hanse_api_kinds::stored_object::parsed;
use hanse_base::id::{ClusterId, GroupId};
use hanse_schema::metadata;
use hanse_schema::selector::label::Selector;
use hanse_store::format::{WITH_MOVES, WITH_PEOPLE};
use hanse_store::handover::{Handover, Step};
use hanse_store::published::PEOPLE;
use hanse_store::sites::Survival;
use hanse_store::state::{ROOT, State};
use hanse_store::transit::{Phase, Transit, scope};
use hanse_store::txn::{Outcome, Refusal};
use serde_json::{Value, json};

use crate::handover::profile::Settings;
use crate::handover::room;
use crate::{merge, survival};
use hanse_api_kinds::shard::format_of;

/// Begins the move of a workspace whose home is this group, and returns warnings without waiting for its end. No effect
/// if the workspace is in that region, or on its way there.
///
/// # Errors
/// 400 for an unknown region; 403 if it has no room; 409 if the workspace or the federation is not ready, with the
/// reason `Pinned` if only the workspace's selector is in the way; 503 if the region is out of reach.
pub async fn order(services: &Services, id: &ClusterId, to: &GroupId, dry_run: bool) -> Result<Vec<String>, ApiError> {
    let (home, regions) = (services.federation.local(), services.federation.regions());
    let mut state = home.read_linearizable().await?;
    state.cluster(id).ok_or_else(|| not_here(id))?;
    match destination(&state, id) {
        Some(peer) if peer == *to => return Ok(Vec::new()),
        Some(peer) => {
            let why = format!("it is on its way to region {peer}: wait, or type `{} --cancel`", command(&state, id));
            return Err(conflict(&state, id, why));
        }
        None if to == state.group() => return Ok(Vec::new()),
        None => {}
    }
    let target = regions.iter().find(|view| view.group == *to).ok_or_else(|| {
        let known: Vec<&str> = regions.iter().map(|view| view.group.as_str()).collect();
        ApiError::BadRequest(format!("there is no region {to}; there are: {}", known.join(", ")))
    })?;
    if !outdated(&state, &regions).is_empty() {
        // The Shard of a region that has just joined, or was just upgraded, is on its way.
        state = merge::until(home, shard::scope(), |now| outdated(now, &regions).is_empty()).await.unwrap_or(state);
    }
    expect_format(&state, id, &regions)?;
    expect_people_published(&state, id, to)?;
    let (cluster, workspace) = (state.cluster(id).ok_or_else(|| not_here(id))?, workspace(&state, id));
    if cluster.deleting {
        return Err(conflict(&state, id, "it is being deleted".to_owned()));
    }
    if workspace["status"]["phase"] == "Initializing" {
        return Err(conflict(&state, id, "it is initializing: try again when it is Ready".to_owned()));
    }
    expect_room(&state, id, target)?;
    if let Some(why) = room::lack(&*services.federation, &state, id, to).await {
        return Err(ApiError::forbidden(subject(&state, id), why));
    }
    // Last, because a client unpins the workspace if only this is in the way.
    expect_selected(&state, id, &workspace, target)?;
    if !dry_run {
        let offer = Handover { id: id.clone(), epoch: cluster.epoch, peer: to.clone(), step: Step::Offer };
        match home.submit(offer.txn(services.clock.wall_ms())).await? {
            Outcome::Done { .. } => {}
            Outcome::Refused(Refusal::NotHome { .. }) => return Err(not_here(id)),
            Outcome::Refused(refusal) => return Err(conflict(&state, id, refusal.to_string())),
        }
    }
    Ok(warnings(&state, target))
}

/// Withdraws the move of a workspace. No effect if there is none.
///
/// # Errors
/// 409: the workspace has left.
pub(super) async fn cancel(services: &Services, id: &ClusterId, why: String, dry_run: bool) -> Result<(), ApiError> {
    let home = services.federation.local();
    let state = home.read_linearizable().await?;
    let too_late = || conflict(&state, id, "it has left its region: let it arrive, and move it back".to_owned());
    state.cluster(id).ok_or_else(too_late)?;
    let Some(Transit { epoch, peer, phase: Phase::Offered { .. }, .. }) = state.transit(id).filter(|_| !dry_run) else {
        return Ok(());
    };
    let withdrawal = Handover { id: id.clone(), epoch, peer, step: Step::Withdraw(why) };
    match home.submit(withdrawal.txn(services.clock.wall_ms())).await? {
        Outcome::Done { .. } => Ok(()),
        Outcome::Refused(_) => Err(too_late()),
    }
}

/// Where a workspace is, and how far its move has come.
pub(super) fn report(state: &State, id: &ClusterId) -> Value {
    let (epoch, total, own) = (state.epoch(id), state.usage(id).bytes, state.group());
    let key = state.workspace_key(id);
    let mut report = json!({
        "id": id, "path": path(state, id), "parent": key.map(|key| key.cluster()), "name": key.map(|key| key.name()),
        "region": state.home_of(id), "epoch": epoch.0, "to": null, "phase": "Settled",
        "copiedBytes": 0, "totalBytes": total, "message": "", "warnings": [],
    });
    let Some(Transit { peer, phase, .. }) = state.transit(id).filter(|transit| transit.epoch >= epoch) else {
        return report;
    };
    let (phase, from, to, copied, message) = match phase {
        Phase::Offered { copied, waits } => ("Copying", own, &peer, copied.min(total), waits),
        Phase::Withdrawn(why) => ("Withdrawn", own, &peer, 0, Some(why)),
        Phase::Left => ("Switching", own, &peer, total, None),
        Phase::Receiving { .. } | Phase::Received => ("Switching", &peer, own, total, None),
        Phase::Kept | Phase::Discarding => return report,
    };
    (report["phase"], report["region"], report["to"]) = (json!(phase), json!(from), json!(to));
    (report["copiedBytes"], report["message"]) = (json!(copied), json!(message.unwrap_or_default()));
    report
}

/// The region to which this group is copying the workspace.
pub(super) fn destination(state: &State, id: &ClusterId) -> Option<GroupId> {
    state.transit(id).filter(|transit| matches!(transit.phase, Phase::Offered { .. })).map(|transit| transit.peer)
}

/// The Workspace object; null for `root`.
pub(super) fn workspace(state: &State, id: &ClusterId) -> Value {
    let stored = state.workspace_key(id).and_then(|key| state.get(key));
    stored.and_then(|stored| parsed(&stored.bytes()).ok()).unwrap_or_default()
}

/// Whether the selector of a Workspace allows a region. The region of `root` also has the name `root`.
pub(super) fn selects(state: &State, workspace: &Value, view: &RegionView) -> bool {
    let (selector, label) = (selector(workspace), |key: &str| view.labels.get(key).map(String::as_str));
    let names_root =
        selector.requirements().iter().any(|term| term.key == "name" && term.values.iter().any(|name| name == ROOT));
    let is_root = names_root && state.owner_of_root() == Some(&view.group);
    selector.matches_with(|key| if is_root && key == "name" { Some(ROOT) } else { label(key) })
}

fn selector(workspace: &Value) -> Selector {
    let given = Some(&workspace["spec"]["location"]["selector"]).filter(|selector| !selector.is_null());
    given.and_then(|selector| Selector::from_object(selector, "").ok()).unwrap_or_default()
}

fn expect_selected(state: &State, id: &ClusterId, workspace: &Value, target: &RegionView) -> Result<(), ApiError> {
    if selects(state, workspace, target) {
        return Ok(());
    }
    let (path, selector, to, command) = (path(state, id), selector(workspace), &target.group, command(state, id));
    let message = format!(
        "{path} is pinned by spec.location.selector ({selector}), which region {to} does not match: change the \
         selector, or remove it with `{command} --region {to} --unpin`"
    );
    Err(ApiError::Denied(Box::new(Denial { code: 409, reason: "Pinned".to_owned(), message, details: None })))
}

/// The regions that cannot read the row of a workspace that has moved.
fn outdated<'a>(state: &State, regions: &'a [RegionView]) -> Vec<&'a str> {
    let outdated = regions.iter().filter(|view| format_of(state, &view.group) < WITH_MOVES);
    outdated.map(|view| view.group.as_str()).collect()
}

fn expect_format(state: &State, id: &ClusterId, regions: &[RegionView]) -> Result<(), ApiError> {
    let names = outdated(state, regions).join(", ");
    if names.is_empty() && state.format() >= WITH_MOVES {
        return Ok(());
    }
    let why = format!(
        "a move needs format {WITH_MOVES} in every region, and these run an older version, or have not finished their \
         upgrade: {names}; upgrade all their daemons, and see `hanse status`"
    );
    Err(conflict(state, id, why))
}

/// A home of `root` that does not publish its users and issuers would lock them out of all regions.
fn expect_people_published(state: &State, id: &ClusterId, to: &GroupId) -> Result<(), ApiError> {
    if format_of(state, to) >= WITH_PEOPLE || PEOPLE.iter().all(|resource| state.count(&scope(resource, id)) == 0) {
        return Ok(());
    }
    Err(conflict(state, id, format!("its users and issuers need format {WITH_PEOPLE}: first upgrade region {to}")))
}

fn expect_room(state: &State, id: &ClusterId, target: &RegionView) -> Result<(), ApiError> {
    let to = &target.group;
    let full = |why: &str| Err(ApiError::forbidden(subject(state, id), format!("region {to} {why}")));
    match shard::capacity(state, to.as_str()) {
        Capacity::Free | Capacity::AboveSoftLimit | Capacity::LowOnMemory => {}
        Capacity::AtHardLimit => return full("has reached its limit of workspaces: choose another one"),
        Capacity::ShortOfMemory => return full("is short of memory: choose another one"),
        Capacity::Cordoned => return full("is cordoned: choose another one"),
    }
    if !target.reachable {
        return Err(ApiError::OutOfReach(format!("region {to} is out of reach: try again when it is back")));
    }
    let Some((here, there)) = Settings::of(state, state.group()).zip(Settings::of(state, to)) else { return Ok(()) };
    let description = logical_cluster::key(id).and_then(|key| parsed(&state.get(&key)?.bytes()).ok());
    let (description, usage) = (description.unwrap_or_default(), state.usage(id));
    let sizes = [
        ("objects", OBJECTS_MAX, usage.objects, here.objects_max, there.objects_max),
        ("bytes", BYTES_MAX, usage.bytes, here.bytes_max, there.bytes_max),
    ];
    for (what, key, used, before, limit) in sizes {
        // A workspace that is above the same limit here loses nothing.
        if limit > 0 && used > limit && limit != before && metadata::annotation(&description, key).is_none() {
            return full(&format!(
                "allows a workspace {limit} {what}, and this one has {used}: delete something, or have an \
                 administrator set the annotation {key} of its LogicalCluster"
            ));
        }
    }
    Ok(())
}

fn warnings(state: &State, target: &RegionView) -> Vec<String> {
    let (from, to) = (state.group(), &target.group);
    let survives = |group: &GroupId| {
        let labels = survival::region_labels(state, group);
        survival::from_labels(|key| labels.get(key).map(String::as_str))
    };
    let settings = Settings::of(state, from).zip(Settings::of(state, to));
    let mut all = settings.map(|(here, there)| here.losses(&there, to)).unwrap_or_default();
    if survives(to) < survives(from) {
        let remedy = if survives(to) == Survival::Standby { "a takeover" } else { "a backup" };
        all.push(format!("region {to} survives less than region {from}: the loss of a site takes {remedy}"));
    }
    all
}

fn path(state: &State, id: &ClusterId) -> String {
    state.tree().path_or_id(id)
}

fn command(state: &State, id: &ClusterId) -> String {
    format!("hanse ws move :{}", path(state, id))
}

fn subject(state: &State, id: &ClusterId) -> Subject {
    Subject::new("tenancy.kcp.io", "workspaces", &path(state, id))
}

fn conflict(state: &State, id: &ClusterId, why: String) -> ApiError {
    ApiError::Conflict(subject(state, id), why)
}

fn not_here(id: &ClusterId) -> ApiError {
    ApiError::Unavailable(format!("this group is not the home of the logical cluster {id}, please try again"))
}
