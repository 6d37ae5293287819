//! Drops the staged objects of an abandoned workspace restore once their deadline has passed. They occupy memory and
//! disk on every daemon of the region.

use std::time::Duration;

use hanse_store::state::State;
use hanse_store::txn::{Operation, Precondition, Txn};

use crate::task::{Now, Step};

/// Maximum interval between two checks, because the wall clock may be changed.
const LOOK_INTERVAL_MAX: Duration = Duration::from_secs(3_600);

/// Whether any objects are staged.
pub(crate) fn is_needed(state: &State) -> bool {
    state.stages().next().is_some()
}

/// The next step.
pub(crate) fn step(state: &State, now: Now) -> Step {
    let Some((ends_ms, id)) = state.stages().map(|(id, ends_ms)| (ends_ms, id)).min() else { return Step::Gone };
    if ends_ms > now.wall_ms {
        return Step::Later(Duration::from_millis(ends_ms - now.wall_ms).min(LOOK_INTERVAL_MAX));
    }
    // The precondition fails if the restore has just continued.
    let preconditions = vec![Precondition::Staged(id.clone(), state.staged(id))];
    Step::Submit(Txn { time_ms: now.wall_ms, preconditions, operations: vec![Operation::Unstage { id: id.clone() }] })
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use hanse_store::staged::{STAGE_MS, Stage};
    use hanse_store::txn::Operation;

    use crate::object::draft;
    use crate::rig_test::{Group, WALL_MS, cluster, key, object};

    #[test]
    fn what_nobody_goes_on_restoring_goes_after_an_hour() {
        let mut group = Group::new();
        let objects = vec![(key("configmaps", "new", "default", "a"), draft(&object("a", "default", &[])))];
        group.apply(vec![Operation::Stage(Stage { id: cluster("new"), position: 0, objects })]);
        group.settle();
        assert_eq!(group.state().staged(&cluster("new")), 1, "it has an hour");
        let hour = Duration::from_millis(STAGE_MS);
        assert!(group.work_queue.due().is_some_and(|due| due <= group.now.monotonic + hour), "and is not forgotten");
        group.now.wall_ms = WALL_MS + STAGE_MS;
        group.now.monotonic += hour;
        group.settle();
        assert_eq!(group.state().stages().count(), 0);
        assert_eq!(group.work_queue.waiting(), 0);
    }
}
