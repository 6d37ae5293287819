//! The loss of all machines of a region, and its restore from a backup, in the steps of `hansed restore`.

use std::io;
use std::sync::Arc;

use anyhow::Context;
use hanse_base::id::{GroupId, LogIndex, Revision, Term};
use hanse_raft::machine::Snapshot;
use hanse_raft::restore::{Origin, restore};
use hanse_store::format;
use hanse_store::state::State;

use crate::clock::WALL_START_MS;
use crate::dice::Dice;
use crate::disk::SimDisk;
use crate::machine::runtime;
use crate::process;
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
        for set in [&mut self.damaged, &mut self.refusing, &mut self.forgetful] {
            set.remove(&end);
        }
        let (machine, now_ms) = (&mut self.machines[end], WALL_START_MS + u64::try_from(self.now.as_millis())?);
        let own = state.membership().roster().and_then(|roster| roster.member(machine.spec.daemon));
        let own = own.context("the backup names the region's first daemon")?.clone();
        state.revive(now_ms, Revision(0), own);
        machine.spec.lineage = GroupId::new(&format!("{}-{now_ms}", machine.spec.group))?;
        (machine.spec.reads_format, machine.spec.position) = (format::NEWEST, None);
        machine.disk = SimDisk::new(dice.fork("disk"), self.plan.disk.clone());
        let config = process::config(&machine.spec, &self.plan, [machine.spec.daemon].into());
        let origin = Origin { term: Term(now_ms / 1000), index: LogIndex(1), salt: 1 };
        let writing = restore(&config, Arc::new(machine.disk.next_life()), origin, Box::new(Backup(state)));
        runtime(dice.number())?.block_on(writing)?;
        machine.disk.kill();
        self.start(end)
    }
}
