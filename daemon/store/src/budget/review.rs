//! Decides which [reports](super::report) a region must write or delete.
//!
//! A *step* is one 32nd of a limit. After a review, the use of every subtree in this region differs from its report by
//! less than a step in each measure. A missing report stands for no use, so a subtree far below its budgets has none.

use std::collections::BTreeSet;

use hanse_base::id::ClusterId;
use imbl::OrdMap;
use imbl::ordmap::DiffItem;

use super::report::{KIND, Report};
use super::tally::Tally;
use super::{Budget, Limits, Measure};
use crate::record;
use crate::state::State;
use crate::txn::Operation;

/// The steps in a limit.
const STEPS: u64 = 32;

/// The use and the budgets that a review has seen. It keeps no object alive.
#[derive(Debug)]
pub struct Reviewed {
    tally: Tally,
    budgets: OrdMap<ClusterId, Box<Budget>>,
}

impl State {
    /// The writes that bring the reports up to date, and the starting point of the next review.
    ///
    /// With `earlier` it visits only the subtrees whose use or budget has changed. The reports must then be as the
    /// writes of that review have left them.
    #[must_use]
    pub fn review_reports(&self, earlier: Option<&Reviewed>, defaults: &Limits) -> (Vec<Operation>, Reviewed) {
        let mut ids: BTreeSet<ClusterId> = BTreeSet::new();
        if let Some(earlier) = earlier {
            ids.extend(self.tally.changed_since(&earlier.tally).cloned());
            ids.extend(earlier.budgets.diff(&self.budgets).map(|item| match item {
                DiffItem::Add(id, _) | DiffItem::Remove(id, _) | DiffItem::Update { new: (id, _), .. } => id.clone(),
            }));
        } else {
            for (id, _, used) in self.tally.iter() {
                if differ(used.into(), Report::default(), &self.limits(id, defaults), STEPS) {
                    ids.insert(id.clone());
                }
            }
            let reports = record::scope(KIND);
            ids.extend(self.list(&reports, None).filter_map(|(key, _)| ClusterId::new(key.name()).ok()));
        }
        let writes = ids.iter().filter_map(|id| self.review_report(id, defaults)).collect();
        (writes, Reviewed { tally: self.tally.clone(), budgets: self.budgets.clone() })
    }

    fn review_report(&self, id: &ClusterId, defaults: &Limits) -> Option<Operation> {
        let (key, limits) = (record::key(KIND, id.as_str()), self.limits(id, defaults));
        let (used, stored) = (Report::from(self.tally.subtree(id)), self.get(&key));
        // A report stays down to half a step, so that a use around one step does not create and delete it in turn.
        if !differ(used, Report::default(), &limits, 2 * STEPS) {
            return stored.is_some().then_some(Operation::Delete(key));
        }
        let reported = stored.and_then(|object| record::decode::<Report>(object)).unwrap_or_default();
        differ(used, reported, &limits, STEPS).then(|| record::put(&key, &used))
    }
}

/// Whether the two differ in any measure by at least one of so many parts of its limit.
fn differ(one: Report, other: Report, limits: &Limits, parts: u64) -> bool {
    let differences = [
        (Measure::Objects, one.objects.abs_diff(other.objects)),
        (Measure::Bytes, one.bytes.abs_diff(other.bytes)),
        (Measure::Published, one.published.abs_diff(other.published)),
    ];
    differences.into_iter().any(|(measure, difference)| difference >= (limits.of(measure) / parts).max(1))
}

#[cfg(test)]
mod tests {
    use super::{Limits, Measure, Report, STEPS, differ};

    #[test]
    fn a_step_in_any_measure_is_a_difference() {
        let none = Report::default();
        let reports = |amount| {
            [
                (Measure::Objects, Report { objects: amount, ..none }),
                (Measure::Bytes, Report { bytes: amount, ..none }),
                (Measure::Published, Report { published: amount, ..none }),
            ]
        };
        for (limit, amount, differs) in [(320, 9, false), (320, 10, true), (0, 0, false), (0, 1, true), (31, 1, true)] {
            for (measure, report) in reports(amount) {
                let limits = Limits::NONE.with(measure, limit);
                assert_eq!(differ(report, none, &limits, STEPS), differs, "{report:?} of {limit}");
                assert_eq!(differ(none, report, &limits, STEPS), differs, "{report:?} of {limit}");
                assert!(!differ(report, none, &Limits::NONE, STEPS));
            }
        }
    }
}
