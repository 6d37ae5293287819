//! Disasters of whole regions, and their operators' actions. The functions are the product's; files and the admin
//! socket are left out.

use std::time::Duration;

use bytes::Bytes;
use hanse_api_revocation::backup_filter::{BackupFilter, Taken};
use hanse_api_workspace::restore::{Plan, Renewal, Target, derived_id};
use hanse_base::id::{ClusterId, Epoch, GroupId};
use hanse_store::backup::{ClusterReader, Saved};
use hanse_store::history::HistoryLimits;
use hanse_store::snapshot;
use hanse_store::staged::Stage;
use hanse_store::state::State;
use hanse_store::transit::Phase;
use hanse_store::txn::{NewWorkspace, Operation, Outcome, Txn};
use hanse_store::{drill, format};
use hanse_tree::documents::{Documents, ROWS_PER_DOCUMENT_MAX};
use hanse_tree::row::Row;

use crate::clock::{WALL_START_MS, wall_ms};
use crate::invariants::{broken, ended, kept, named};
use crate::message::{Answer, Call, Forest};
use crate::tenants::Disaster;
use crate::tenants::actor::{Actor, Backup};
use crate::tenants::model::Workspace;
use crate::world::group_of;

impl Actor {
    pub(super) async fn back_up(&mut self) -> Option<()> {
        let region = self.region();
        // An older backup is often kept, so that more has happened since.
        (self.backups[region].is_none() || self.dice.happens(400_000)).then_some(())?;
        self.back_up_region(region).await
    }

    pub(super) async fn back_up_region(&mut self, region: usize) -> Option<()> {
        let state = self.state(region).await.filter(|state| state.membership().roster().is_some())?;
        // A restore can leave such a parcel to the operator, whom the actor does not play.
        state.transits().iter().all(|(_, transit)| transit.phase != Phase::Left).then_some(())?;
        self.backups[region] = Some(Backup { state, then: self.model.without_witnesses(), taken: self.now() });
        Some(())
    }

    pub(super) async fn restore_region(&mut self, region: usize) -> Option<()> {
        // Its takeover is the disaster of a region with a standby.
        let Backup { state, then, .. } =
            self.backups[region].clone().filter(|_| region > 0 || self.standby.is_none())?;
        self.formats[region] = state.format();
        for one in self.model.workspaces.values_mut() {
            one.order_is_open |= one.is_ordered && state.format() < format::WITH_ORDERS;
        }
        self.forget_people_of(region, &then.people);
        let was_calm = self.moment(self.now()).is_calm_since(Duration::ZERO);
        self.strike(Disaster::Restore(region, Box::new(state))).await;
        self.concurrency[region].daemons.truncate(1);
        let now = self.now();
        self.model.restore(region, &then, now);
        if was_calm && self.disaster_dice.happens(500_000) {
            self.audit_first_response(region).await;
        }
        Some(())
    }

    /// Loses one of three regions for good, never the founder.
    pub(super) async fn lose_region(&mut self) -> Option<()> {
        (self.living_regions().len() == 3 && self.dice.happens(300_000)).then_some(())?;
        let region = *self.dice.pick(&[1, 2]);
        self.lose(region).await;
        Some(())
    }

    pub(super) async fn lose(&mut self, region: usize) {
        self.forget_people_of(region, &[]);
        self.strike(Disaster::Loss(region)).await;
        let now = self.now();
        self.model.lost_regions.insert(region, now);
    }

    /// Extracts a workspace from a region's backup and restores it under a free path in any region.
    pub(super) async fn restore_workspace(&mut self, as_drill: bool) -> Option<&'static str> {
        let (from, region) = (self.region(), self.region());
        let Backup { state, then, taken } = self.backups[from].clone()?;
        let mut saved: Vec<_> = then.whole().filter(|(_, one)| one.region == from).collect();
        if saved.iter().any(|(_, one)| self.has_revoked_name(one, taken)) {
            saved.retain(|(_, one)| self.has_revoked_name(one, taken));
        }
        let (old, one) = (!saved.is_empty()).then(|| *self.dice.pick(&saved))?;
        let ((parent, name), id) = (self.free_place(usize::MAX)?, derived_id(&[self.new_name("copy").as_bytes()]));
        let is_drill = as_drill || one.is_drill || self.model.is_drill(&parent);
        let id = if is_drill { drill::marked(id) } else { id };
        let mut one = Workspace { is_drill, ..one.clone() };
        let present = self.state(region).await?;
        let filter = self.filter(&present, &state, taken);
        self.revoke_names_in(&mut one, taken);
        let (original, target) = (ClusterId::new(old).ok()?, target(&id, &parent, &name)?);
        let (staging, workspaces) = restoration(&state, &original, target, Renewal::default(), filter)?;
        self.submit(region, vec![staging, Operation::CreateStaged(workspaces)]).await?;
        let (id, now) = (id.to_string(), self.now());
        // References to the logical cluster itself now name the new one. Its type still names the old one.
        let chosen = one.chosen.iter().cloned().chain(one.chosen.contains(old).then(|| id.clone())).collect();
        let inactive_since = one.inactive_since.map(|_| now);
        self.add(&id, Workspace { region, parent, name, chosen, inactive_since, unsure_parents: [].into(), ..one });
        Some(if is_drill { "restore a workspace as a drill" } else { "restore a workspace" })
    }

    /// What a region with the `present` state keeps out of a backup.
    pub(super) fn filter(&self, present: &State, saved: &State, taken: Duration) -> BackupFilter {
        let others = Vec::from_iter((0..self.concurrency.len()).map(group_of));
        let taken = Taken { group: saved.group().as_str(), revision: saved.revision(), time_ms: wall_ms(taken) };
        BackupFilter::new(present, &others, taken)
    }

    /// Simulates a compromised region that sends a tombstone for another region's workspace to a region that knows the
    /// true row.
    pub(super) async fn forge_row(&mut self) -> Option<()> {
        let (id, _) = self.pick(|one| !one.is_ordered && !one.is_lost)?;
        let mut documents = Documents::new(GroupId::new(&self.new_name("a")).ok()?, ROWS_PER_DOCUMENT_MAX);
        let (placements, content) = (Vec::new(), Bytes::new());
        let row = Row {
            id: ClusterId::new(&id).ok()?,
            epoch: Epoch(9),
            version: 9,
            placements,
            deleted: true,
            content: content.into(),
            custody: None,
        };
        documents.put(&row).ok()?;
        let change = documents.commit().pop()?;
        let merge = Operation::MergeChanges {
            document: change.document,
            sequence: change.sequence,
            changes: vec![change.bytes],
        };
        // Only in a calm period: otherwise it could arrive after a restore, as the first row of its id.
        self.moment(self.now()).calm_from?;
        let region = self.region();
        let forest = self.forest(region).await?;
        (forest.format >= format::WITH_OWNERS && forest.nodes.iter().any(|(known, ..)| *known == id)).then_some(())?;
        self.submit(region, vec![merge]).await
    }

    /// Reads the tree of some replica of a region and checks it against the model.
    pub(super) async fn forest(&mut self, region: usize) -> Option<Forest> {
        let Ok(Answer::Tree(forest)) = self.concurrency[region].call(Call::Tree).await else { return None };
        self.check(kept::in_tree(&self.model, &forest));
        self.formats[region] = self.formats[region].max(forest.format);
        Some(*forest)
    }

    /// Reads a region's state through a snapshot and checks it against the model.
    pub(super) async fn state(&mut self, region: usize) -> Option<State> {
        let Ok(Answer::Backup(Ok(bytes))) = self.concurrency[region].call(Call::Backup).await else { return None };
        let state = snapshot::restore(&mut &bytes[..], &group_of(region), HistoryLimits::default());
        let state =
            state.map_err(|error| self.check(broken("kept", format!("a backup cannot be read: {error}")))).ok()?;
        self.check(kept::at_home(&self.model, region, &state));
        self.check(kept::root_is_marked(&self.model, &state));
        self.check(ended::stay_ended(self.ended_credentials(), &state));
        if !self.model.struck.contains(&region) {
            self.check(named::held(&self.model, region, &Forest::of(&state)));
        }
        self.note_tombstones(region, &state);
        Some(state)
    }

    /// Lets the run replace or lose the state of a region.
    pub(super) async fn strike(&mut self, disaster: Disaster) {
        let struck = match disaster {
            Disaster::Restore(region, _) | Disaster::EmptyStart(region) | Disaster::Loss(region) => Some(region),
            Disaster::Takeover(_) => Some(0),
            Disaster::Drill(..) | Disaster::Lag(_) => None,
        };
        if let Some(region) = struck {
            self.lose_journal(region).await;
        }
        self.shared.notes().disaster = Some(disaster);
        tokio::time::sleep(Duration::from_millis(5)).await;
        let now = self.now();
        self.model.strike(now);
        self.model.struck.extend(struck);
    }

    pub(super) async fn submit(&mut self, region: usize, operations: Vec<Operation>) -> Option<()> {
        let time_ms = WALL_START_MS + u64::try_from(self.now().as_millis()).ok()?;
        let txn = Txn { time_ms, preconditions: Vec::new(), operations };
        let response = self.concurrency[region].call(Call::Submit(Box::new(txn))).await;
        matches!(response, Ok(Answer::Submitted(Ok(Outcome::Done { .. })))).then_some(())
    }
}

/// The destination of a restore whose stage has the id.
pub(super) fn target(id: &ClusterId, parent: &str, name: &str) -> Option<Target> {
    Some(Target {
        id: id.clone(),
        parent: ClusterId::new(parent).ok()?,
        parent_path: parent.to_owned(),
        name: name.to_owned(),
        url: "https://sim.example".to_owned(),
    })
}

/// The operation that stages the objects of one workspace of a state, and the workspace to create with them.
pub(super) fn restoration(
    state: &State,
    cluster: &ClusterId,
    target: Target,
    renewal: Renewal,
    mut filter: BackupFilter,
) -> Option<(Operation, Vec<NewWorkspace>)> {
    let mut bytes = Vec::new();
    state.write_clusters(&state.clusters_from(cluster, false), &mut bytes).ok()?;
    let (mut reader, mut clusters, mut objects) = (ClusterReader::new(&bytes[..]).ok()?, Vec::new(), Vec::new());
    while let Some(saved) = reader.next_saved().ok()? {
        match saved {
            Saved::Cluster(cluster) => clusters.push(cluster),
            Saved::Object { key, bytes } => {
                filter.note(&key, &bytes);
                objects.push((key, bytes));
            }
        }
    }
    filter.keep(&renewal.kept);
    objects.extend(filter.implied().map(|(key, bytes)| (key.clone(), Bytes::copy_from_slice(bytes))));
    let (id, plan) = (target.id.clone(), Plan::with(target, clusters, [].into(), renewal).ok()?);
    let objects = objects.iter().filter_map(|(key, bytes)| Some(plan.object(key, &filter.apply(key, bytes)?).ok()));
    let objects = objects.collect::<Option<_>>()?;
    Some((Operation::Stage(Stage { id, position: 0, objects }), plan.workspaces(WALL_START_MS)))
}
