//! Orders subtrees by the share of their fullest budget.
//!
//! The asking daemon finds the candidates alone: it holds every limit, and the other regions report each subtree that
//! uses a notable part of one.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use hanse_base::id::ClusterId;
use hanse_store::budget::{Limits, Measure, UNLIMITED};
use hanse_store::state::State;
use serde::Serialize;
use tokio::task::coop::consume_budget;

use super::report::{Figures, Rows};

/// The value of the parameter `by`.
pub(super) const BY: &str = "budget";

/// The use of one budget.
#[derive(Serialize)]
pub(super) struct BudgetUse {
    measure: &'static str,
    used: u64,
    limit: u64,
}

impl BudgetUse {
    /// In units of 2⁻⁶⁴. An unused limit of 0 does not count as full.
    fn share(&self) -> u128 {
        (u128::from(self.used) << 64) / u128::from(self.limit.max(1))
    }
}

/// `None` without a limit.
fn fullest(limits: &Limits, used: impl Fn(Measure) -> Option<u64>) -> Option<BudgetUse> {
    let of =
        |measure: Measure| Some(BudgetUse { measure: measure.name(), used: used(measure)?, limit: limits.of(measure) });
    Measure::ALL.into_iter().filter_map(of).filter(|own| own.limit != UNLIMITED).max_by_key(BudgetUse::share)
}

/// The fullest budget of a subtree with these figures. The last report of an absent region counts, as it does for a write.
pub(super) fn of_row(state: &State, id: &ClusterId, figures: &Figures, defaults: &Limits) -> Option<BudgetUse> {
    fullest(&state.limits(id, defaults), |measure| Some(figures.used(measure)?.max(state.used(id).of(measure))))
}

/// At most `count` workspaces of the subtree: half are the fullest that this region knows, and half the largest.
pub(super) async fn candidates(
    state: &State,
    top: &ClusterId,
    defaults: &Limits,
    largest: Vec<ClusterId>,
    count: usize,
) -> Vec<ClusterId> {
    let (mut left, mut best) = (vec![top], BTreeSet::new());
    while let Some(id) = left.pop() {
        consume_budget().await;
        left.extend(state.tree().children(id).map(|(_, child)| child));
        let used = state.used(id);
        best.extend(
            fullest(&state.limits(id, defaults), |measure| Some(used.of(measure))).map(|own| (own.share(), id)),
        );
        if best.len() > count / 2 {
            best.pop_first();
        }
    }
    let all = best.into_iter().map(|(_, id)| id.clone()).chain(largest.into_iter().take(count / 2));
    BTreeSet::from_iter(all).into_iter().collect()
}

/// Sorts the rows, the fullest first, and keeps at most `count` that have a limit.
pub(super) fn keep_fullest(rows: &mut Rows, state: &State, defaults: &Limits, count: usize) {
    let share = |(id, figures): &(ClusterId, Figures)| of_row(state, id, figures, defaults).map(|own| own.share());
    rows.retain(|row| share(row).is_some());
    rows.sort_by_cached_key(|row| (Reverse(share(row)), row.0.clone()));
    rows.truncate(count);
}
