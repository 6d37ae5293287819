//! Moves of tenants' workspaces between regions. Grants, bindings and Secrets must be the same afterwards.

use std::time::Duration;

use hanse_base::id::ClusterId;
use serde_json::Value;

use crate::client::moves::order;
use crate::invariants::broken;
use crate::tenants::actor::{Actor, Outcome};
use crate::tenants::model::Workspace;
use crate::tenants::standby::Standby;
use crate::world::{group_of, region_name};

/// A move that is asked for again and again ends within this time of the last fault.
const MOVE_MAX: Duration = Duration::from_secs(45);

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
        let begun = self.now();
        loop {
            if let Outcome::Done(standing) = self.send("POST", (&id, "move"), order(to)).await
                && standing["phase"] == "Settled"
                && standing["region"] == region_name(to).as_str()
            {
                break;
            }
            if self.moment(begun).calm_from.is_some_and(|calm| self.now() > calm.max(begun) + MOVE_MAX) {
                self.check(broken("live", format!("workspace {id} does not arrive in region {to}")));
                return None;
            }
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
        let moved = self.model.workspaces.get_mut(&id)?;
        (moved.region, moved.may_move) = (to, false);
        if self.disaster_dice.happens(500_000) {
            self.back_up_region(one.region).await;
        }
        Some(())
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
