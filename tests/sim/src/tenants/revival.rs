//! Restores of deleted workspaces under their own ids, at their last home or at its heir. From then on the workspace must
//! exist with the Secrets and the unrevoked grants of its backup, whatever a stale region knows of its deletion.

use std::time::Duration;

use hanse_api_workspace::restore::{Renewal, derived_id};
use hanse_base::id::{ClusterId, Epoch};
use hanse_store::handover::revival::Revival;
use hanse_store::state::State;
use hanse_store::txn::Operation;
use hanse_tree::row::Row;

use crate::tenants::actor::{Actor, Backup};
use crate::tenants::model::{Id, Workspace};
use crate::tenants::operator::{restoration, target};
use crate::world::group_of;

/// The wait for a bequest to reach its heir. A later draw goes on after that.
const BEQUEST_MAX: Duration = Duration::from_secs(2);

impl Actor {
    /// Takes a backup of each workspace.
    pub(super) fn archive(&mut self) {
        for region in self.living_regions() {
            let Some(state) = self.latest(region) else { continue };
            self.formats[region] = self.formats[region].max(state.format());
            for (id, one) in self.model.whole().filter(|(_, one)| one.region == region) {
                let backup = Backup { state: state.clone(), then: one.without_witnesses(), taken: self.now() };
                self.archives.insert(id.clone(), backup);
            }
        }
    }

    /// Restores a workspace whose deletion has ended. One with an open order could be deleted again at any time.
    pub(super) async fn revive(&mut self) -> Option<()> {
        self.may_change_homes().then_some(())?;
        let vacant = self.archives.keys().filter(|id| !self.awaits_journal(id)).filter_map(|id| {
            let one = self.model.workspaces.get(id).filter(|one| one.is_ordered && !one.order_is_open)?;
            Some((self.tombstone(one.region, &ClusterId::new(id).ok()?)?, one.region, one.rank))
        });
        let vacant: Vec<_> = vacant.collect();
        let (row, holder, rank) = (!vacant.is_empty()).then(|| self.dice.pick(&vacant).clone())?;
        let (parent, name) = self.free_place(rank)?;
        // The restore of a drill, or below one, makes a copy.
        (!self.model.is_drill(row.id.as_str()) && !self.model.is_drill(&parent)).then_some(())?;
        // A late request for a move must find the workspace where it has sent it.
        let has_moved = row.custody.as_ref().is_some_and(|custody| custody.previous.is_some());
        let (id, region) = (row.id, if has_moved { holder } else { self.region() });
        // The model does not know what a region's restore from before this one brings back.
        (self.backups[holder], self.backups[region]) = (None, None);
        if region != holder {
            self.bequeath(&id, holder, region).await?;
        }
        let (epoch, backup) = (self.tombstone(region, &id)?.epoch, self.archives.get(id.as_str())?.clone());
        self.restore_under_own_id(region, (id, epoch), backup, (parent, name)).await?;
        self.count("restore under its own id");
        Some(())
    }

    /// Restores a workspace in the region that holds its vacant id at this epoch. Returns `None` unless that is sure.
    pub(super) async fn restore_under_own_id(
        &mut self,
        region: usize,
        (id, epoch): (ClusterId, Epoch),
        Backup { state, then: mut saved, taken }: Backup<Workspace>,
        (parent, name): (Id, String),
    ) -> Option<()> {
        let (kept, stage) = (vec![(id.clone(), epoch)], derived_id(&[self.new_name("stage").as_bytes()]));
        let present = self.state(region).await?;
        let filter = self.filter(&present, &state, taken);
        self.revoke_names_in(&mut saved, taken);
        self.revive_credentials(id.as_str(), &present);
        let renewal = Renewal { kept: [id.clone()].into(), ..Renewal::default() };
        let (staging, workspaces) = restoration(&state, &id, target(&stage, &parent, &name)?, renewal, filter)?;
        let signer = (saved.region != region).then(|| group_of(saved.region));
        let revival = Operation::Revival(Revival::Restore { stage, workspaces, kept, signer });
        let is_sure = self.submit(region, vec![staging, revival]).await.is_some();
        let now = self.now();
        self.model.revive(id.as_str(), &saved, (parent, name), now, is_sure);
        self.touched.insert(id.to_string(), now);
        is_sure.then_some(())
    }

    /// Passes a tombstone on, and waits until its heir holds it.
    async fn bequeath(&mut self, id: &ClusterId, holder: usize, heir: usize) -> Option<()> {
        let bequest = Revival::Bequeath { ids: vec![id.clone()], heir: group_of(heir) };
        self.submit(holder, vec![Operation::Revival(bequest)]).await?;
        self.model.workspaces.get_mut(id.as_str())?.region = heir;
        self.count("bequeath a tombstone");
        let until = self.now() + BEQUEST_MAX;
        while self.tombstone(heir, id).is_none() && self.now() < until {
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
        Some(())
    }

    /// The row of a deleted workspace, if the region holds its id.
    fn tombstone(&self, region: usize, id: &ClusterId) -> Option<Row> {
        let state = self.latest(region).filter(|state| state.vacancy(id) == Some(state.group()))?;
        state.tree().get(id).filter(|node| node.row.deleted).map(|node| Row::clone(&node.row))
    }

    /// A state of a region that includes all acknowledged writes.
    fn latest(&self, region: usize) -> Option<State> {
        self.observer.owners(|owners| owners.state(&group_of(region)).cloned())
    }
}
