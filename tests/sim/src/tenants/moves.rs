//! Moves of tenants' workspaces between regions. Grants, bindings and Secrets must be the same afterwards.

use std::mem::discriminant;
use std::time::Duration;

use hanse_base::id::ClusterId;
use hanse_store::state::State;
use hanse_store::transit::{Phase, Transit};
use serde_json::Value;

use crate::client::moves::order;
use crate::invariants::broken;
use crate::observer::Observer;
use crate::tenants::actor::{Actor, Backup, Outcome};
use crate::tenants::model::Workspace;
use crate::tenants::standby::Standby;
use crate::world::{group_of, region_name};

/// A move that is asked for again and again ends within this time of the last fault.
const MOVE_MAX: Duration = Duration::from_secs(45);

/// The state of a move's source or target in one phase.
#[derive(Clone)]
struct Stage {
    region: usize,
    phase: Phase,
    state: State,
}

impl Actor {
    /// Always false in a run without moves.
    pub(super) fn draws_move(&mut self, per_million: u64) -> bool {
        self.moves.as_mut().is_some_and(|dice| dice.happens(per_million))
    }

    /// A move waits for every region and for a standby. The model does not know what becomes of a revocation whose
    /// workspace leaves before its region is compared.
    pub(super) fn may_change_homes(&self) -> bool {
        // A fault may have ended the standby, and nobody replaces it.
        let has_standby = matches!(self.standby, Some(Standby::Follows(_) | Standby::Lags(..)));
        self.model.lost_regions.is_empty() && !has_standby && self.model.unsettled_since.is_none()
    }

    /// Asks for the home of a workspace.
    pub(super) async fn region_of(&mut self, id: &str) -> Option<usize> {
        let standing = self.done("GET", (id, "move"), Value::Null).await?;
        (0..self.concurrency.len()).find(|region| standing["region"] == region_name(*region).as_str())
    }

    /// Moves a workspace, and waits through all faults until it has arrived. So the model always knows its home.
    pub(super) async fn move_to_region(&mut self) -> Option<()> {
        self.may_change_homes().then_some(())?;
        let is_active = |one: &Workspace| one.inactive_since.is_none() && !one.activity_is_unsure;
        let (id, one) = self.pick(|one| one.may_move && !one.is_ordered && !one.is_lost && is_active(one))?;
        let to = Some(self.region()).filter(|to| *to != one.region)?;
        self.done("POST", (&id, "move?dryRun=All"), order(to)).await?;
        // The model does not know what a restore from before a move leaves to the operator.
        (self.backups[one.region], self.backups[to]) = (None, None);

        let cluster = ClusterId::new(&id).ok()?;
        let observer = self.observer.clone();
        let mut stages = Vec::new();
        tokio::select! {
            biased;
            arrival = self.insist_on_move(&id, to) => arrival?,
            () = collect_stages(&observer, &cluster, [one.region, to], &mut stages) => {}
        }
        let moved = self.model.workspaces.get_mut(&id)?;
        (moved.region, moved.may_move) = (to, false);

        match self.disaster_dice.below(4) {
            0 => self.restore_into_move(&cluster, &stages).await,
            1 => self.back_up_region(one.region).await,
            2 => self.delete_after_move(&id, one.region).await,
            _ => Some(()),
        }
    }

    async fn insist_on_move(&mut self, id: &str, to: usize) -> Option<()> {
        let begun = self.now();
        loop {
            if let Outcome::Done(standing) = self.send("POST", (id, "move"), order(to)).await
                && standing["phase"] == "Settled"
                && standing["region"] == region_name(to).as_str()
            {
                return Some(());
            }
            if self.moment(begun).calm_from.is_some_and(|calm| self.now() > calm.max(begun) + MOVE_MAX) {
                self.check(broken("live", format!("workspace {id} does not arrive in region {to}")));
                return None;
            }
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
    }

    /// Restores the source or the target of the move that has just ended, from a backup of one of its stages.
    async fn restore_into_move(&mut self, id: &ClusterId, stages: &[Stage]) -> Option<()> {
        // Its takeover is the disaster of a region with a standby.
        (!stages.is_empty() && self.standby.is_none()).then_some(())?;
        let Stage { region, phase, state } = self.disaster_dice.pick(stages).clone();
        let mut then = self.model.without_witnesses();
        let moved = then.workspaces.get_mut(id.as_str())?;
        let is_target = moved.region == region;
        // The source has dropped its parcel, so only a whole one at the target has the objects.
        moved.is_lost = matches!(phase, Phase::Receiving { .. });
        let taken = self.now();

        self.await_calm().await?;
        self.observer.note_rewind(id);
        self.backups[region] = Some(Backup { state, then, taken });
        self.restore_region(region).await?;
        self.backups[region] = None;
        // A source that reaches nobody serves the workspace. The model does not know what becomes of such writes.
        self.await_calm().await?;
        self.count(if is_target {
            "restore a target from during a move"
        } else {
            "restore a source from during a move"
        });
        Some(())
    }

    /// Waits until every region has had the time to learn of all changes. Returns `None` if the run ends first.
    async fn await_calm(&mut self) -> Option<()> {
        let begun = self.now();
        while !self.moment(self.now()).is_calm_since(begun) {
            (!self.concurrency[0].is_over()).then_some(())?;
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
        self.note_calm();
        Some(())
    }

    /// Prepares the history that [`Actor::restore_former_home`] needs.
    async fn delete_after_move(&mut self, id: &str, former: usize) -> Option<()> {
        self.back_up_region(former).await?;
        let one = self.model.workspaces.get(id)?.clone();
        let uid = self.uid_of(one.region, id, &one).await?;
        self.delete_through(one.region, (id, &uid), &one).await
    }

    /// Restores a region from a backup that tells of the departure of a workspace which all regions have forgotten since.
    /// The last home is often lost first, so that only a third region can tell of the deletion.
    pub(super) async fn restore_former_home(&mut self) -> Option<()> {
        (self.may_change_homes() && self.moment(self.now()).is_calm_since(Duration::ZERO)).then_some(())?;
        let (former, last) =
            self.model.workspaces.iter().filter(|(_, one)| one.is_forgotten).find_map(|(id, one)| {
                let id = ClusterId::new(id).ok()?;
                let has_left = |region: &usize| {
                    let custody = self.backups[*region].as_ref().and_then(|backup| backup.state.custody(&id));
                    *region != one.region && custody.is_some_and(|custody| custody.former.contains(&group_of(*region)))
                };
                Some((self.living_regions().into_iter().find(has_left)?, one.region))
            })?;
        self.disaster_dice.happens(200_000).then_some(())?;

        let is_lost = last > 0 && self.living_regions().len() == 3 && self.disaster_dice.happens(700_000);
        if is_lost {
            self.lose(last).await;
        }
        self.restore_region(former).await?;
        self.backups[former] = None;
        self.count(if is_lost { "restore a former home without the last one" } else { "restore a former home" });
        Some(())
    }
}

/// Collects the first state of each phase of a move in these regions. Never returns.
async fn collect_stages(observer: &Observer, id: &ClusterId, regions: [usize; 2], stages: &mut Vec<Stage>) {
    loop {
        for region in regions {
            let Some(state) = observer.owners(|owners| owners.state(&group_of(region)).cloned()) else { continue };
            let Some(Transit { phase, .. }) = state.transit(id) else { continue };
            let is_known = |stage: &Stage| stage.region == region && discriminant(&stage.phase) == discriminant(&phase);
            if !stages.iter().any(is_known) {
                stages.push(Stage { region, phase, state });
            }
        }
        tokio::time::sleep(Duration::from_millis(1)).await;
    }
}
