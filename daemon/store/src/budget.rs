//! Budgets: limits on what a workspace and all its descendants use together.
//!
//! A budget is an annotation of the Workspace object, so every region knows it from the tree. A measure without an
//! annotation has the default that the transaction names. A write must fit the budgets of its workspace and of all
//! ancestors. The state machine checks that when it applies the transaction, so the count is exact within a region.
//!
//! Other regions' use of a subtree counts as far as their [reports](report) have arrived.
//!
//! Reading order: `limits`, [`tally`], [`report`], [`review`], `demand`.

mod demand;
mod limits;
pub mod report;
pub mod review;
pub mod tally;

use std::fmt;

use hanse_base::id::ClusterId;
use hanse_base::mutant::Mutant;
use serde::{Deserialize, Serialize};

pub use self::demand::Demand;
pub use self::limits::{ANNOTATION_PREFIX, Budget, Limits, Measure, UNLIMITED, parse_amount};
use self::tally::Use;
use crate::format;
use crate::state::{ROOT, State};
use crate::txn::{Operation, Precondition, Refusal, Txn};

/// The id of the parent of all home workspaces. After its deletion, its successors are `homes-2`, `homes-3` and so on.
pub const HOMES: &str = "homes";
/// A subtree that exceeds a budget by this part of it counts as older than the budget: checked writes stop before.
const OVERDRAWN_SHARE: u64 = 16;

/// The budget that a transaction would exceed.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Excess {
    /// The workspace that has the budget.
    pub workspace: ClusterId,
    /// Its path, or its id if it has none.
    pub path: String,
    /// The exceeded measure.
    pub measure: Measure,
    /// The use before the transaction. For the depth, the levels that the transaction needs.
    pub used: u64,
    /// The use that the transaction adds.
    pub requested: u64,
    /// The budget.
    pub limit: u64,
}

impl fmt::Display for Excess {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { path, measure, .. } = self;
        let [used, requested, limit] = [self.used, self.requested, self.limit].map(|amount| measure.show(amount));
        let name = measure.name();
        write!(f, "exceeded budget: {name} of the workspace {path} and its descendants: ")?;
        match measure {
            Measure::Depth => write!(f, "requested {used} levels, limited to {limit}; choose a higher parent")?,
            _ => write!(f, "used {used} of {limit}, requested {requested}; delete something")?,
        }
        let parent = path.rsplit_once(':').map_or("its parent", |(parent, _)| parent);
        write!(f, ", or ask an administrator of {parent} to raise it: hanse ws budget {path} --{name} AMOUNT")
    }
}

/// Whether the workspace with this id holds unrelated tenants: `root`, and the parent of all home workspaces.
pub(crate) fn is_container(id: &str) -> bool {
    let first = id.split_once('-').filter(|(_, round)| round.parse::<u64>().is_ok()).map_or(id, |(first, _)| first);
    id == ROOT || first == HOMES
}

/// The defaults that apply to the workspace with this id. `root` and the parent of all home workspaces have none.
#[must_use]
pub fn defaults_of<'a>(id: &str, defaults: &'a Limits) -> &'a Limits {
    if is_container(id) { &Limits::NONE } else { defaults }
}

impl Txn {
    /// Makes the transaction subject to budgets. A group in an older format cannot check them, so `state` decides.
    ///
    /// # Errors
    /// [`Refusal::OverBudget`], in an older format only.
    pub fn budgeted(mut self, state: &State, defaults: Limits) -> Result<Self, Refusal> {
        if state.format() >= format::WITH_BUDGETS {
            self.preconditions.push(Precondition::WithinBudget(defaults));
        } else {
            state.expect_budget(&self.operations, &defaults)?;
        }
        Ok(self)
    }
}

impl State {
    /// The budgets that a workspace's annotations set.
    #[must_use]
    pub fn budget(&self, id: &ClusterId) -> Budget {
        self.budgets.get(id).map(|budget| **budget).unwrap_or_default()
    }

    /// The limits of a workspace's subtree: its annotations, and the defaults for the rest.
    #[must_use]
    pub fn limits(&self, id: &ClusterId, defaults: &Limits) -> Limits {
        self.budget(id).or(defaults_of(id.as_str(), defaults))
    }

    /// What a workspace and its descendants use: in this region, and in the others as far as they have reported it.
    #[must_use]
    pub fn used(&self, id: &ClusterId) -> Use {
        self.tally.subtree(id) + self.reported.get(id).copied().unwrap_or_default()
    }

    /// Checks that the operations fit all budgets. A dry run calls this.
    ///
    /// # Errors
    /// [`Refusal::OverBudget`] for the exceeded budget that is nearest to the write.
    pub fn expect_budget(&self, operations: &[Operation], defaults: &Limits) -> Result<(), Refusal> {
        self.demands(operations).iter().try_for_each(|demand| self.expect_demand(demand, defaults))
    }

    /// Checks one demand against the budgets of all workspaces that it is charged to.
    ///
    /// # Errors
    /// As [`State::expect_budget`].
    pub fn expect_demand(&self, demand: &Demand, defaults: &Limits) -> Result<(), Refusal> {
        for (distance, id) in (0..).zip(self.charged(demand)) {
            if distance > 0 && Mutant::AncestorsUnchecked.lives() {
                break;
            }
            let (limits, used) = (self.limits(id, defaults), self.used(id));
            for measure in Measure::ALL {
                let (used, requested) = match measure {
                    Measure::Depth if demand.levels == 0 => continue,
                    Measure::Depth => (distance + demand.levels, 0),
                    _ if demand.adds.of(measure) == 0 => continue,
                    _ => (used.of(measure), demand.adds.of(measure)),
                };
                let limit = limits.of(measure);
                let is_overdrawn = used > limit.saturating_add(limit / OVERDRAWN_SHARE);
                if used.saturating_add(requested) > limit && !(demand.is_edit && is_overdrawn) {
                    let path = self.tree.path_or_id(id);
                    let excess = Excess { workspace: id.clone(), path, measure, used, requested, limit };
                    return Err(Refusal::OverBudget(Box::new(excess)));
                }
            }
        }
        Ok(())
    }

    /// Updates `budgets` from the content of a workspace's row.
    pub(crate) fn index_budget(&mut self, id: &ClusterId, content: &[u8]) {
        match Budget::in_workspace(content) {
            Some(budget) => drop(self.budgets.insert(id.clone(), Box::new(budget))),
            None if self.budgets.contains_key(id) => drop(self.budgets.remove(id)),
            None => {}
        }
    }
}
