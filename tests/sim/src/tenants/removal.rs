//! The removal of a region that is lost for good, and the restore of its workspaces in the region of `root`, which has
//! adopted them. What the removed region's journal has recorded stays ended.

use std::time::Duration;

use hanse_base::id::ClusterId;
use hanse_store::format::WITH_REVOCATIONS;
use hanse_store::roster::MembershipChange;
use hanse_store::txn::Operation;

use crate::tenants::actor::{Actor, Backup};
use crate::tenants::model::Root;
use crate::world::{group_of, region_name};

impl Actor {
    /// Performs one random action, or none.
    pub(super) async fn act_on_lost_region(&mut self) -> Option<()> {
        let lost = *self.model.lost_regions.keys().next()?;
        let is_calm = self.moment(self.now()).is_calm_since(Duration::ZERO) && self.model.unsettled_since.is_none();
        let is_ready = self.formats.iter().all(|format| *format >= WITH_REVOCATIONS) && self.standby.is_none();
        (is_calm && is_ready && self.model.root == Root::Intact && self.disaster_dice.happens(100_000)).then_some(())?;

        // The model does not know what a restore from before the removal, or before a workspace's return, brings back.
        self.backups[0] = None;
        if self.state(0).await?.is_removed(&group_of(lost)) {
            return self.restore_adopted(lost).await;
        }
        self.observer.note_removal(&group_of(lost));
        let removal = MembershipChange::RemoveRegion { region: region_name(lost) };
        self.submit(0, vec![Operation::Membership(removal)]).await?;
        self.count("remove a lost region");
        Some(())
    }

    async fn restore_adopted(&mut self, lost: usize) -> Option<()> {
        let Backup { state, then, taken } = self.backups[lost].clone()?;
        let present = self.state(0).await?;
        let (id, saved, rank) = then.whole().filter(|(_, saved)| saved.region == lost).find_map(|(id, saved)| {
            let one = self.model.workspaces.get(id).filter(|one| one.region == lost && !one.is_ordered)?;
            let id = ClusterId::new(id).ok().filter(|id| present.vacancy(id) == Some(present.group()))?;
            (!one.is_drill).then(|| (id, saved.clone(), one.rank))
        })?;
        let place = self.free_place(rank).filter(|(parent, _)| !self.model.is_drill(parent))?;

        let (epoch, backup) = (present.epoch(&id), Backup { state, then: saved, taken });
        self.model.workspaces.get_mut(id.as_str())?.holds_place = false;
        self.restore_under_own_id(0, (id.clone(), epoch), backup, place).await?;
        self.model.workspaces.get_mut(id.as_str())?.region = 0;
        self.count("restore a workspace of a removed region");
        Some(())
    }
}
