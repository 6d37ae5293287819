//! The loss of all machines of a region and its restore from a backup, in the steps of `hansed restore`; and the
//! takeover by a standby, in the steps of `hansed recover --force`.

use std::io;
use std::sync::Arc;

use anyhow::Context;
use hanse_base::id::{GroupId, LogIndex, Revision, Term};
use hanse_raft::machine::Snapshot;
use hanse_raft::restore::{Origin, restore, salvage};
use hanse_store::format;
use hanse_store::machine::Machine;
use hanse_store::state::State;
use hansed::embed;
use hansed::replica::home::StoreMachine;

use crate::clock::wall_ms;
use crate::dice::Dice;
use crate::disk::SimDisk;
use crate::invariants::fence::Takeover;
use crate::machine::{Spec, runtime};
use crate::plan::Plan;
use crate::process;
use crate::wire::End;
use crate::world::World;

struct Backup(State);

impl Snapshot for Backup {
    fn write(&self, out: &mut dyn io::Write) -> io::Result<()> {
        self.0.write(out)
    }
}

impl World {
    /// Stops all machines of a region permanently.
    pub fn lose_region(&mut self, region: usize) {
        self.wire.note(region as u64 + 2000, || format!("region {region} is lost"));
        for end in self.neighbours(self.clients_of(region)) {
            self.kill(end);
            self.copies.remove(&end);
            self.damaged.insert(end);
            self.refusing.insert(end);
        }
    }

    /// Loses a region and restores it from a backup, on its first machine with a new disk and the newest version.
    ///
    /// # Errors
    /// The backup cannot be restored, or a runtime cannot be built.
    pub fn restore_region(&mut self, region: usize, mut state: State, dice: &mut Dice) -> anyhow::Result<()> {
        self.lose_region(region);
        self.wire
            .note(region as u64 + 3000, || format!("region {region} is restored to revision {}", state.revision()));
        let end = self.neighbours(self.clients_of(region))[0];
        self.revive(end, &mut state)?;
        self.replace_region(end, state, dice)
    }

    /// Loses a region and begins it again without a backup, like [`World::restore_region`].
    ///
    /// # Errors
    /// The federation has one region, or a runtime cannot be built.
    pub fn begin_empty(&mut self, region: usize, dice: &mut Dice) -> anyhow::Result<()> {
        self.lose_region(region);
        self.wire.note(region as u64 + 5000, || format!("region {region} begins empty"));
        let (end, places) = (self.neighbours(self.clients_of(region))[0], process::places(&self.plan, &self.regions));
        let state = embed::begin_empty(self.machines[end].spec.daemon, &places, wall_ms(self.now))?;
        self.replace_region(end, state, dice)
    }

    /// Turns a backup into the first state of a new lineage, whose only member is this machine.
    pub(super) fn revive(&self, end: End, state: &mut State) -> anyhow::Result<()> {
        let own = state.membership().roster().and_then(|roster| roster.member(self.machines[end].spec.daemon));
        let own = own.context("the backup names the region's first daemon")?.clone();
        state.revive(wall_ms(self.now), Revision(0), own);
        Ok(())
    }

    /// Starts the new lineage of a lost region.
    fn replace_region(&mut self, end: End, state: State, dice: &mut Dice) -> anyhow::Result<()> {
        for set in [&mut self.damaged, &mut self.refusing, &mut self.forgetful] {
            set.remove(&end);
        }
        let (machine, now_ms) = (&mut self.machines[end], wall_ms(self.now));
        machine.spec.lineage = GroupId::new(&format!("{}-{now_ms}", machine.spec.group))?;
        (machine.spec.reads_format, machine.spec.position) = (format::NEWEST, None);
        self.begin_anew(end, state, (Term(now_ms / 1000), LogIndex(1)), dice)
    }

    /// Stops a machine until [`World::take_over_from`], and returns its disk. Does nothing to one that a fault has damaged.
    pub fn set_aside(&mut self, end: End) -> Option<SimDisk> {
        if self.damaged.contains(&end) || !self.machines[end].is_running() {
            return None;
        }
        self.kill(end);
        self.refusing.insert(end);
        Some(self.disk(end).copy())
    }

    /// Loses the other machines of a region, and lets this one take over from a disk that [`World::set_aside`] has saved.
    ///
    /// # Errors
    /// As for [`World::take_over`].
    pub fn take_over_from(&mut self, end: End, disk: SimDisk, dice: &mut Dice) -> anyhow::Result<()> {
        self.lose_region(self.region_of(end));
        for set in [&mut self.damaged, &mut self.refusing, &mut self.forgetful] {
            set.remove(&end);
        }
        self.machines[end].disk = disk;
        self.take_over(end, dice).map(drop)
    }

    /// Stops a machine, and restarts it as its region's only member from all that its disk holds. Like the product's
    /// forced recovery, it does not ask whether the voters still run.
    ///
    /// # Errors
    /// The disk holds nothing of the region, or a runtime cannot be built.
    pub fn take_over(&mut self, end: End, dice: &mut Dice) -> anyhow::Result<Takeover> {
        self.kill(end);
        let places = process::places(&self.plan, &self.regions);
        let (machine, now_ms) = (&mut self.machines[end], wall_ms(self.now));
        machine.spec.position = None;
        let config = process::config(&machine.spec, &self.plan, [machine.spec.daemon].into());
        let (store, mut kept) = (Machine::new(machine.spec.group.clone()), Revision(0));
        let hub = Arc::clone(store.hub());
        let at_commit = || kept = hub.view().revision();
        let reading = salvage(&config, Arc::new(machine.disk.next_life()), StoreMachine(store), at_commit);
        let remains = runtime(dice.number())?.block_on(reading)?;
        let (_, index) = remains.last.context("the standby has a log")?;
        let mut state = State::clone(&hub.view());
        let (documents, old) = (state.cursor(&machine.spec.group), (machine.spec.lineage.clone(), kept));
        let notice = embed::take_over(machine.spec.daemon, &places, &mut state, old, now_ms, dice.number())?;
        machine.spec.lineage = notice.lineage().clone();
        machine.spec.notice = Some(notice);
        let takeover = Takeover { region: machine.spec.region, kept: kept.0, begun: state.revision().0, documents };
        self.wire.note(end as u64 + 4000, || format!("{end} takes over with the writes up to revision {kept}"));
        self.observer.note_takeover(takeover.clone());
        self.begin_anew(end, state, (Term(now_ms / 1000), index), dice)?;
        Ok(takeover)
    }

    /// Starts a machine on a new disk, as the only member of a group that continues from a state.
    fn begin_anew(
        &mut self,
        end: End,
        state: State,
        position: (Term, LogIndex),
        dice: &mut Dice,
    ) -> anyhow::Result<()> {
        let machine = &mut self.machines[end];
        self.observer.note_lineage(&machine.spec.lineage, &state);
        machine.disk = restored_disk(&machine.spec, &self.plan, state, position, dice)?;
        self.start(end)
    }
}

/// A new disk for the only member of a group that continues from a state.
pub(super) fn restored_disk(
    spec: &Spec,
    plan: &Plan,
    state: State,
    (term, index): (Term, LogIndex),
    dice: &mut Dice,
) -> anyhow::Result<SimDisk> {
    let disk = SimDisk::new(dice.fork("disk"), plan.disk.clone());
    let config = process::config(spec, plan, [spec.daemon].into());
    let writing =
        restore(&config, Arc::new(disk.next_life()), Origin { term, index, salt: 1 }, Box::new(Backup(state)));
    runtime(dice.number())?.block_on(writing)?;
    disk.kill();
    Ok(disk)
}
