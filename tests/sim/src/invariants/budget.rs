//! No tenant's write takes the use of a subtree within one region beyond its budget. The use is counted anew from the
//! objects, without the store's tally.

use bytes::Bytes;
use hanse_base::id::ClusterId;
use hanse_store::budget::Measure;
use hanse_store::state::State;
use hanse_store::txn::{Operation, Outcome, Txn};
use hanse_store::workspace::WORKSPACES;

use crate::invariants::{Broken, broken};

/// The start of the names of the objects that clients write against budgets.
pub const NAME_PREFIX: &str = "budgeted-";

/// Checks the state after a log entry whose last command has stored such an object. After any other command the use
/// may be higher, because Hanse's own writes need no room.
///
/// # Errors
/// The object's workspace or an ancestor is over a budget.
pub fn check(state: &State, commands: &[Bytes], outcomes: &[Bytes]) -> Result<(), Broken> {
    let is_done = outcomes.last().is_some_and(|outcome| matches!(Outcome::decode(outcome), Ok(Outcome::Done { .. })));
    let Some(txn) = commands.last().filter(|_| is_done).and_then(|command| Txn::decode(command).ok()) else {
        return Ok(());
    };
    let written = match txn.operations.as_slice() {
        [Operation::Put(key, _)] if key.name().starts_with(NAME_PREFIX) => key.cluster(),
        _ => return Ok(()),
    };
    for id in std::iter::once(&written).chain(state.tree().ancestors(&written)) {
        for measure in [Measure::Objects, Measure::Bytes] {
            let Some(limit) = state.budget(id).of(measure) else { continue };
            let used = recount(state, id, measure);
            if used > limit {
                let (name, group) = (measure.name(), state.group());
                return broken(
                    "budget",
                    format!("a write in {written} takes {id} to {used} of {limit} {name} in {group}"),
                );
            }
        }
    }
    Ok(())
}

fn recount(state: &State, top: &ClusterId, measure: Measure) -> u64 {
    let is_below = |id: &&ClusterId| *id == top || state.tree().ancestors(id).any(|above| above == top);
    let clusters = state.clusters().map(|(id, _)| id).filter(is_below);
    let keys = clusters.flat_map(|id| state.cluster_content(id, None)).filter(|key| key.resource() != WORKSPACES);
    let objects = keys.filter_map(|key| state.get(key));
    objects.map(|object| if measure == Measure::Bytes { object.size() as u64 } else { 1 }).sum()
}
