//! An administrator's decisions about ids and parcels: which workspaces of a backup keep their ids, passing vacant ids
//! to another region ([`hanse_store::handover::revival`]), and what becomes of a kept parcel.

use std::collections::BTreeMap;

use hanse_base::id::{ClusterId, Epoch, GroupId};
use hanse_store::backup::SavedCluster;
use hanse_store::format;
use hanse_store::handover::revival::Revival;
use hanse_store::handover::{Handover, Step};
use hanse_store::home::{CommitError, Home, commit};
use hanse_store::state::State;
use hanse_store::transit::{Phase, Transit};
use hanse_store::txn::{Operation, Txn};
use hanse_tree::row::Row;
use serde_json::{Value, json};

use crate::status::RegionStatus;

/// The most ids that one message names, or one status lists.
const NAMED_MAX: usize = 20;

/// The vacant ids of a backup.
#[derive(Debug, Default)]
pub(crate) struct Vacancies {
    /// Those that the restore keeps, with their epochs.
    pub(crate) kept: BTreeMap<ClusterId, Epoch>,
    /// Those that other groups hold.
    pub(crate) held: BTreeMap<GroupId, Vec<ClusterId>>,
}

impl Vacancies {
    /// Judges each workspace of a backup. If the first one becomes a copy, so do all below it.
    pub(crate) fn of(view: &State, clusters: &[SavedCluster]) -> Self {
        let mut found = Self::default();
        let Some(top) = clusters.first().and_then(|top| view.vacancy(&top.id)) else { return found };
        for SavedCluster { id, .. } in clusters {
            match view.vacancy(id) {
                Some(holder) if holder != view.group() => {
                    found.held.entry(holder.clone()).or_default().push(id.clone())
                }
                Some(_) if top == view.group() => found.kept.extend([(id.clone(), view.epoch(id))]),
                _ => {}
            }
        }
        found
    }

    /// One line for each other holder, with the command that passes its ids to the group `own`.
    pub(crate) fn advice(&self, own: &GroupId) -> Vec<String> {
        let line = |(holder, ids): (&GroupId, &Vec<ClusterId>)| {
            let named: Vec<&str> = ids.iter().take(NAMED_MAX).map(ClusterId::as_str).collect();
            let more = if ids.len() > NAMED_MAX { " ..." } else { "" };
            format!(
                "region {holder} holds {} of the backup's ids: to keep them, restore there instead, or first type there: hanse \
                 restore release {}{more} --to {own}",
                ids.len(),
                named.join(" ")
            )
        };
        self.held.iter().map(line).collect()
    }
}

/// The reason why no row may record a change of home yet, if there is one.
pub(crate) fn unready(regions: &[RegionStatus]) -> Option<String> {
    regions.iter().find_map(|status| {
        let region = &status.region;
        match status.daemons.iter().filter_map(|daemon| daemon.writes_format).max() {
            Some(written) if written >= format::WITH_MOVES => None,
            Some(_) => Some(format!("the upgrade of region {region} is not finalized")),
            None => Some(format!("region {region} does not tell its version")),
        }
    })
}

/// Passes vacant ids to another region. Repeating it changes nothing.
///
/// # Errors
/// One line that says what is wrong and what to do.
pub(crate) async fn release(
    home: &dyn Home,
    regions: &[RegionStatus],
    (ids, to): (&[ClusterId], &GroupId),
    now_ms: u64,
) -> Result<Value, String> {
    if regions.iter().all(|status| status.group != to.as_str()) {
        return Err(format!("there is no region {to}: look at `hanse region list`"));
    }
    if let Some(why) = unready(regions) {
        return Err(format!("{why}: try again later, or restore in region {}", home.group()));
    }
    let view = home.read_linearizable().await.map_err(|error| format!("{error}: try again"))?;
    let (mut txns, mut tombstones) = (Vec::new(), Vec::new());
    for id in ids {
        match (view.vacancy(id), view.cluster(id)) {
            (None, _) => return Err(format!("{id} is no workspace that was deleted or has lost its objects")),
            (Some(holder), _) if holder == to => {}
            (Some(holder), _) if holder != view.group() => {
                return Err(format!("region {holder} holds {id}: type the command there"));
            }
            (Some(_), Some(cluster)) => {
                let offer = Handover { id: id.clone(), epoch: cluster.epoch, peer: to.clone(), step: Step::Offer };
                txns.push(offer.txn(now_ms));
            }
            (Some(_), None) => tombstones.push(id.clone()),
        }
    }
    if !tombstones.is_empty() {
        let operations = vec![Operation::Revival(Revival::Bequeath { ids: tombstones, heir: to.clone() })];
        txns.push(Txn { time_ms: now_ms, preconditions: Vec::new(), operations });
    }
    for txn in txns {
        commit(home, txn).await.map_err(advice)?;
    }
    // After a takeover that has lost the bequest, this region could restore the same id.
    if !home.is_settled().await {
        return Err("a standby may lack the release: type the command again at the region's leader".to_owned());
    }
    Ok(json!({"released": ids.len(), "to": to.as_str()}))
}

/// The record of a parcel that only an operator drops.
///
/// # Errors
/// The region keeps no such parcel.
pub(crate) fn kept_parcel(state: &State, id: &str) -> Result<(ClusterId, Transit), String> {
    let found = ClusterId::new(id).ok().and_then(|id| state.transit(&id).map(|transit| (id, transit)));
    let none = || format!("region {} keeps no parcel of {id}: `hanse status` names those that are kept", state.group());
    found.filter(|(_, transit)| transit.phase == Phase::Kept).ok_or_else(none)
}

/// The ids of the first kept parcels.
pub(crate) fn kept_parcels(state: &State) -> Vec<String> {
    let kept = state.transits().into_iter().filter(|(_, transit)| transit.phase == Phase::Kept);
    kept.take(NAMED_MAX).map(|(id, _)| id.to_string()).collect()
}

/// Whether a workspace has arrived since a parcel of this epoch was packed. It may be deleted and forgotten by now, or be back
/// at a former home.
fn is_outdated(state: &State, id: &ClusterId, epoch: Epoch) -> bool {
    let is_back = |row: &Row| row.heir().is_none_or(|heir| heir == state.group());
    state.tree().get(id).is_none_or(|node| node.row.epoch > epoch || is_back(&node.row))
}

/// Deletes a kept parcel. The leader discards what one transaction leaves.
///
/// # Errors
/// The region keeps no such parcel, nobody serves the workspace, or the region cannot be written.
pub(crate) async fn drop_parcel(home: &dyn Home, id: &str, now_ms: u64) -> Result<Value, String> {
    let view = home.read_linearizable().await.map_err(|error| format!("{error}: try again"))?;
    let (id, Transit { epoch, peer, .. }) = kept_parcel(&view, id)?;
    if !is_outdated(&view, &id, epoch) {
        return Err(format!(
            "{id} has not arrived in region {peer}, so nobody serves it: type `hanse backup parcel {id} --region {} --send`",
            view.group()
        ));
    }
    let told = json!({"dropped": id.as_str()});
    commit(home, Handover { id, epoch, peer, step: Step::Drop }.txn(now_ms)).await.map_err(advice)?;
    Ok(told)
}

/// Finishes the move of a kept parcel that its target never got.
///
/// # Errors
/// The region keeps no such parcel, the workspace has arrived, or the region cannot be written.
pub(crate) async fn send_parcel(home: &dyn Home, id: &str, now_ms: u64) -> Result<Value, String> {
    let view = home.read_linearizable().await.map_err(|error| format!("{error}: try again"))?;
    let (id, Transit { epoch, peer, .. }) = kept_parcel(&view, id)?;
    if is_outdated(&view, &id, epoch) {
        return Err(format!("{id} has arrived, so this parcel is outdated: save it with --to, or give --drop"));
    }
    let told = json!({"sent": id.as_str(), "to": peer.as_str()});
    commit(home, Handover { id, epoch, peer, step: Step::Send }.txn(now_ms)).await.map_err(advice)?;
    Ok(told)
}

/// The message for the administrator whose command has failed in its commit.
pub(super) fn advice(error: CommitError) -> String {
    match error {
        CommitError::Refused(refusal) => refusal.to_string(),
        CommitError::Home(error) => format!("{error}: type the same command again"),
    }
}
