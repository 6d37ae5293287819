//! One rule for every new lineage: it compares itself with what each other region holds of it, before that region gets
//! anything from it, and before it serves its own clients if it reaches that region.
//!
//! | step | takes from the other region | see |
//! | --- | --- | --- |
//! | 1 | the workspaces that were created or have moved away since | [`hanse_store::restored`] |
//! | 2 | the refusals | [`hanse_api_revocation::comparison`] |
//! | 3 | the newer names, and the keys that no longer count | [`hanse_store::yielding`] |
//!
//! The last commit marks the region as compared. Until then a failure repeats all steps.

use std::sync::Arc;
use std::time::Duration;

use anyhow::{Error, Result};
use hanse_api_http::federation::Federation;
use hanse_api_revocation::review::Finding;
use hanse_api_server::api::Api;
use hanse_api_workspace::merge;
use hanse_base::clock::Clock;
use hanse_base::id::{ClusterId, DaemonId, GroupId};
use hanse_store::format::WITH_YIELDING;
use hanse_store::home::{CommitError, Home, commit};
use hanse_store::restored::Learned;
use hanse_store::state::State;
use hanse_store::txn::{Operation, Txn};
use hanse_store::yielding::{Owners, Yielding};
use hanse_sync::mesh::LinkState;
use hanse_tree::documents::Documents;
use hanse_tree::row::Row;
use tokio::time::{Instant, sleep, timeout};

use crate::config::group_of;
use crate::peers::forwarding::Forwarding;
use crate::peers::tree_exchange::pull_copy;
use crate::peers::tree_relay::awaits_relay;

/// The longest time that a new lineage holds its requests, and what each of its workspaces adds to that.
const HOLD_MAX: Duration = Duration::from_secs(15);
const HOLD_PER_WORKSPACE: Duration = Duration::from_millis(1);
/// The longest wait for a new lineage to raise its format, which its first leader does at once.
const RAISE_WAIT: Duration = Duration::from_secs(3);
/// The polling interval of both waits. Neither a comparison's end nor a format is an event.
const LOOK_EVERY: Duration = Duration::from_millis(20);
/// The most rows in one transaction, each of up to 256 KiB.
pub(super) const ROWS_MAX: usize = 32;

/// The parts of a daemon that compare its lineage.
pub(crate) struct LineageCheck {
    pub(crate) home: Arc<dyn Home>,
    pub(crate) forwarding: Forwarding,
    pub(crate) api: Arc<Api>,
    pub(crate) clock: Arc<dyn Clock>,
    /// The newest format that this daemon lets its region write.
    pub(crate) allowed_format: u8,
}

impl LineageCheck {
    /// Compares this group with the copies that a daemon of another group has.
    pub(crate) async fn compare(&self, witness: &GroupId, daemon: DaemonId) -> Result<()> {
        let end = Instant::now() + RAISE_WAIT;
        while self.home.read_local().format() < self.allowed_format && Instant::now() < end {
            sleep(LOOK_EVERY).await;
        }
        let (copy, heads) = pull_copy(&self.forwarding, daemon, self.home.group()).await.map_err(Error::msg)?;

        // The next step gives these workspaces the copy's epoch.
        let state = self.home.read_linearizable().await?;
        self.api.add_findings(been_away(&state, witness, &copy)).await?;

        let mut parts =
            Vec::from_iter(Learned::parts(&state, witness, &copy, &heads).into_iter().map(Operation::Learn));
        drop(state);
        let last = parts.pop();
        commit_all(&*self.home, &*self.clock, &parts, 1).await?;
        let is_newer = self.api.compare_with(witness).await?;

        let state = self.home.read_linearizable().await?;
        let owners = if is_newer {
            let absent = Vec::from_iter(state.absent_from(&copy).into_iter().map(|row| row.id));
            Some(self.api.owners_at(witness, &absent).await?)
        } else {
            None
        };
        let (findings, operations) = newer_rows(&state, witness, &copy, owners.as_ref());
        drop(state);
        self.api.add_findings(findings).await?;
        commit_all(&*self.home, &*self.clock, &operations, ROWS_MAX).await?;

        commit_all(&*self.home, &*self.clock, last.as_slice(), 1).await?;
        let lost = self.home.read_local().restored().map_or(0, |restored| restored.lost);
        tracing::info!(%witness, rows = copy.len(), lost, "this lineage is compared with what another region holds of it");
        Ok(())
    }

    /// Whether the daemon must hold its requests at its start. One that has just joined a later lineage has no state yet.
    pub(crate) fn must_hold(&self) -> bool {
        let (state, fence) = (self.home.read_local(), self.forwarding.fence());
        match state.region() {
            Some(_) => !self.uncompared(&state).is_empty(),
            None => fence.lineage() != group_of(&fence.config.region),
        }
    }

    /// Ends the hold once every region is compared or out of reach, and this one knows their workspaces.
    pub(crate) async fn release(&self, federation: &dyn Federation) {
        let workspaces = u32::try_from(self.home.read_local().cluster_count()).unwrap_or(u32::MAX);
        let waiting = async {
            while !self.is_compared() {
                sleep(LOOK_EVERY).await;
            }
            merge::caught_up(federation).await;
        };
        if timeout(HOLD_MAX + HOLD_PER_WORKSPACE * workspaces, waiting).await.is_err() {
            tracing::warn!("this lineage is not compared with all regions that it reaches: serving anyway");
        }
        self.api.hold(false);
    }

    /// The daemons of the regions that have not been compared, each with its group.
    fn uncompared(&self, state: &State) -> Vec<(DaemonId, GroupId)> {
        let directory = self.forwarding.directories().now();
        let all = directory.members.iter().map(|member| (member.daemon, group_of(&member.region)));
        all.filter(|(_, group)| group != state.group() && state.must_learn_from(group)).collect()
    }

    fn is_compared(&self) -> bool {
        let (state, links) = (self.home.read_local(), self.forwarding.mesh().links());
        let is_unreachable = |daemon: DaemonId| {
            let link = links.iter().find(|link| link.peer.daemon == daemon);
            link.is_some_and(|link| matches!(link.state, LinkState::Down { not_a_member: false, .. }))
        };
        // The old rows of a region that is away may hold names that living workspaces have taken since.
        let has_witness = self.forwarding.directories().now().regions().iter().any(|region| {
            let group = group_of(region);
            group != *state.group() && !state.must_learn_from(&group) && self.forwarding.reaches(region)
        });
        let is_away = |(daemon, group): &(DaemonId, GroupId)| {
            is_unreachable(*daemon) && !(has_witness && awaits_relay(&state, group))
        };
        state.region().is_some() && self.uncompared(&state).iter().all(is_away)
    }
}

/// The findings and the operations that follow from a copy's rows of the workspaces that are at home here.
pub(super) fn newer_rows(
    state: &State,
    witness: &GroupId,
    copy: &Documents,
    newer: Option<&Owners>,
) -> (Vec<Finding>, Vec<Operation>) {
    let (mut findings, mut operations) = (Vec::new(), Vec::new());
    let can_yield = state.format() >= WITH_YIELDING;
    for yielding in state.yieldings(copy, newer) {
        let finding = match (&yielding, can_yield) {
            (Yielding::ClaimLast(id) | Yielding::Remain(id), _) => {
                if copy.get(id).is_none() {
                    let text =
                        "its row had expired: if it had another home in between, repeat the revocations of that time";
                    findings.push(Finding::undecided(Some(id.clone()), witness, text.to_owned()));
                }
                let text = "the workspace was deleted, and is back with its objects and grants";
                Some(Finding::undecided(Some(id.clone()), witness, text.to_owned()))
            }
            (Yielding::Withdraw(id, owner), _) => {
                let text = format!(
                    "the workspace was deleted, and a restore of region {owner} has brought it back: the objects of this region are a parcel"
                );
                Some(Finding::undecided(Some(id.clone()), witness, text))
            }
            (Yielding::Forget(_) | Yielding::Depart(..), _) => None,
            (Yielding::Follow(id, _), _) if has_same_place(state, copy, id) => None,
            (Yielding::Follow(id, _), true) => {
                let before = state.tree().address(id);
                let text = format!("the workspace was renamed or moved from {before}");
                Some(Finding::decided(Some(id.clone()), witness, text))
            }
            (Yielding::Follow(id, _), false) => {
                let text = "the workspace was renamed or moved, and is back: the region's upgrade is not finalized";
                Some(Finding::undecided(Some(id.clone()), witness, text.to_owned()))
            }
        };
        findings.extend(finding);
        operations.extend(can_yield.then_some(Operation::Yield(yielding)));
    }

    for (id, group) in distrusted(state, copy) {
        findings.push(Finding::decided(
            Some(id.clone()),
            witness,
            format!("the keys of region {group} were distrusted"),
        ));
        operations.push(Operation::Distrust { id, group });
    }
    (findings, operations)
}

/// Whether a copy's row claims the same parent and name as the row here. A restore claims them anew.
fn has_same_place(state: &State, copy: &Documents, id: &ClusterId) -> bool {
    let place = |row: &Row| row.placements.last().map(|placed| (placed.parent.clone(), placed.name.clone()));
    state.tree().get(id).and_then(|node| place(&node.row)) == copy.get(id).and_then(|row| place(&row))
}

/// The workspaces that have left this region and returned. Only their other homes had a journal of that time. A restore
/// raises the epoch, too, but gives no custody to a workspace that has never left.
fn been_away(state: &State, witness: &GroupId, copy: &Documents) -> Vec<Finding> {
    let text = "the workspace had another home in between: repeat the revocations in its Roles, RoleBindings, service \
                accounts, claims, and Secrets that hold tokens or that tokens are bound to";
    let has_returned = |id: &ClusterId, epoch| {
        copy.get(id)
            .is_some_and(|row| row.epoch > epoch && row.custody.is_some() && !row.deleted && row.heir().is_none())
    };
    let returned = state.clusters().filter(|(id, cluster)| has_returned(id, cluster.epoch));
    returned.map(|(id, _)| Finding::undecided(Some(id.clone()), witness, text.to_owned())).collect()
}

/// The former homes that a row here has, and the copy's row of the same stay lacks. A stay only ever loses some.
fn distrusted(state: &State, copy: &Documents) -> Vec<(ClusterId, GroupId)> {
    let mut all = Vec::new();
    for (id, cluster) in state.clusters() {
        let Some(own) = state.custody(id).filter(|custody| !custody.former.is_empty()) else { continue };
        let Some(newer) = copy.get(id).filter(|row| row.epoch == cluster.epoch && !row.deleted) else { continue };
        let is_trusted = |group: &GroupId| newer.custody.as_ref().is_none_or(|custody| custody.former.contains(group));
        all.extend(own.former.iter().filter(|group| !is_trusted(group)).map(|group| (id.clone(), group.clone())));
    }
    all
}

/// Commits operations in their order, at most so many in one transaction.
pub(super) async fn commit_all(
    home: &dyn Home,
    clock: &dyn Clock,
    operations: &[Operation],
    batch_max: usize,
) -> Result<()> {
    for batch in operations.chunks(batch_max) {
        let txn = Txn { time_ms: clock.wall_ms(), preconditions: Vec::new(), operations: batch.to_vec() };
        commit(home, txn).await.inspect_err(|error| {
            if let CommitError::Refused(refusal) = error {
                tracing::error!(%refusal, "what another region holds of this one's workspaces cannot be used");
            }
        })?;
    }
    Ok(())
}
