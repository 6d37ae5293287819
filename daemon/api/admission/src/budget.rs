//! Subjects a request's transaction to the [budgets](hanse_store::budget) of its workspace and all ancestors.
//!
//! Every creation and change of an object or a Workspace is committed through [`BudgetMode::submit`]. Deletions,
//! restores and moves between regions are not.

use hanse_schema::metadata;
use hanse_store::budget::{Demand, Limits, Measure};
use hanse_store::format::WITH_BUDGETS;
use hanse_store::growth::SLACK_BYTES;
use hanse_store::state::State;
use hanse_store::txn::{Operation, Outcome, Refusal, Txn};
use serde_json::Value;

use crate::write_rules::{is_logical_cluster, is_namespace};
use hanse_api_context::Context;
use hanse_api_http::lifecycle::TERMINATING;
use hanse_api_http::status::ApiError;
use hanse_api_kinds::logical_cluster::pending;

/// How budgets apply to a write. Its bytes count afterwards in any case.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum BudgetMode {
    /// It must fit.
    Full,
    /// It helps to make room, so it may add [`SLACK_BYTES`] to a full budget. A tenant can repeat such writes, so this
    /// ends at twice the budget.
    Lenient,
    /// It is never refused.
    Exempt,
}

impl BudgetMode {
    /// The mode for changing `old` into `object`.
    #[must_use]
    pub fn of_change(context: &Context<'_>, object: &Value, old: &Value) -> Self {
        let describes_cluster = is_logical_cluster(context.kind);
        let finalizers = |object: &Value| {
            let of_spec = object["spec"]["finalizers"].as_array().filter(|_| is_namespace(context.kind));
            let terminators = if describes_cluster { pending(object, &TERMINATING).count() } else { 0 };
            metadata::finalizers(object).count() + of_spec.map_or(0, Vec::len) + terminators
        };
        if describes_cluster && context.user.is_administrator() {
            // Its annotations take the workspace offline, and limit it.
            Self::Exempt
        } else if finalizers(object) < finalizers(old) {
            Self::Lenient
        } else {
            Self::Full
        }
    }

    /// Checks the operations without committing them, for a dry run.
    ///
    /// # Errors
    /// [`Refusal::OverBudget`].
    pub fn check(self, context: &Context<'_>, state: &State, operations: &[Operation]) -> Result<(), Refusal> {
        let defaults = &context.services.workspaces.budgets;
        if self.is_waived(state, operations, defaults) { Ok(()) } else { state.expect_budget(operations, defaults) }
    }

    /// Submits the transaction to the request's group.
    ///
    /// # Errors
    /// The group is unavailable, or the outcome is unknown.
    pub async fn submit(self, context: &Context<'_>, mut txn: Txn) -> Result<Outcome, ApiError> {
        let (mut state, defaults) = (context.home.read_local(), &context.services.workspaces.budgets);
        // An older format has only this check. Its refusal must not stem from a lagging replica, or hide another one.
        if state.format() < WITH_BUDGETS && self.check(context, &state, &txn.operations).is_err() {
            state = context.home.read_linearizable().await?;
            if let Err(refusal) = state.rehearse(&txn.preconditions) {
                return Ok(Outcome::Refused(refusal));
            }
        }
        if !self.is_waived(&state, &txn.operations, defaults) {
            txn = match txn.budgeted(&state, *defaults) {
                Ok(txn) => txn,
                Err(refusal) => return Ok(Outcome::Refused(refusal)),
            };
        }
        drop(state);
        Ok(context.home.submit(txn).await?)
    }

    fn is_waived(self, state: &State, operations: &[Operation], defaults: &Limits) -> bool {
        match self {
            Self::Full => false,
            Self::Lenient => state.demands(operations).iter().all(|demand| is_slack(state, demand, defaults)),
            Self::Exempt => true,
        }
    }
}

/// Whether a demand is small, and no subtree uses more than twice a budget that it draws on.
fn is_slack(state: &State, demand: &Demand, defaults: &Limits) -> bool {
    let drawn = || Measure::ALL.into_iter().filter(|measure| demand.adds.of(*measure) > 0);
    demand.adds.of(Measure::Bytes) <= SLACK_BYTES as u64
        && state.charged(demand).all(|id| {
            let (used, limits) = (state.used(id), state.limits(id, defaults));
            drawn().all(|measure| used.of(measure) / 2 <= limits.of(measure))
        })
}
