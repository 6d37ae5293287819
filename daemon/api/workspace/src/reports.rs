//! Keeps this region's [reports](hanse_store::budget::report) of what subtrees use, on its leader. They are published,
//! so every other region counts them against the same budgets.

use std::sync::Arc;
use std::time::Duration;

use hanse_base::clock::Clock;
use hanse_base::id::Revision;
use hanse_base::net::BoxFuture;
use hanse_runner::reconciler::{ReconcileError, Reconciler, ReconcilerName};
use hanse_runner::wake::{Changes, Wake};
use hanse_store::budget::review::Reviewed;
use hanse_store::budget::{Limits, report};
use hanse_store::format::WITH_BUDGETS;
use hanse_store::home::Home;
use hanse_store::record;
use hanse_store::state::State;
use hanse_store::txn::{Operation, Outcome, Precondition, Txn};

/// The least time between two rounds.
const PAUSE: Duration = Duration::from_millis(250);
/// The interval for checking whether an upgrade has been finalized, which causes no event.
const FORMAT_EVERY: Duration = Duration::from_secs(10);
/// The most reports in one transaction.
const BATCH_MAX: usize = 1_000;

/// The reconciler of reports.
pub struct Reporter {
    home: Arc<dyn Home>,
    clock: Arc<dyn Clock>,
    defaults: Limits,
    /// The last round, if it succeeded, and the revision up to which it knows every change of a report.
    last: Option<(Reviewed, Revision)>,
}

impl Reporter {
    /// Creates the reconciler for one term. Its first round visits every subtree.
    #[must_use]
    pub fn new(home: Arc<dyn Home>, clock: Arc<dyn Clock>, defaults: Limits) -> Self {
        Self { home, clock, defaults, last: None }
    }

    async fn round(&mut self) -> Result<Wake, ReconcileError> {
        let (state, last) = (self.home.read_local(), self.last.take());
        let (hub, membership) = (Arc::clone(self.home.hub()), Arc::clone(state.membership()));
        let signal: BoxFuture<'static, ()> = Box::pin(async move { drop(hub.membership_changed(&membership).await) });
        let (revision, wake) = (state.revision(), Wake { signal: Some(signal), ..Wake::default() });
        if is_alone(&state) {
            let reports = record::scope(report::KIND);
            let deletions: Vec<_> = state.list(&reports, None).map(|(key, _)| Operation::Delete(key.clone())).collect();
            drop(state);
            self.commit(deletions, revision).await?;
            return Ok(wake);
        }
        let wake = Wake { pause: PAUSE, changes: Some(Changes::Any(revision)), ..wake };
        if state.format() < WITH_BUDGETS {
            return Ok(Wake { timeout: Some(FORMAT_EVERY), ..wake });
        }
        // A former leader's late commit may have changed any report.
        let last = last.filter(|(_, known)| state.newest_change(report::RESOURCE) <= *known);
        let (writes, reviewed) = state.review_reports(last.as_ref().map(|(reviewed, _)| reviewed), &self.defaults);
        drop((state, last));
        let known = self.commit(writes, revision).await?;
        self.last = Some((reviewed, known));
        Ok(wake)
    }

    /// Commits the writes, unless anyone else has changed a report after `since`. Returns the last one's revision.
    async fn commit(&self, writes: Vec<Operation>, mut since: Revision) -> Result<Revision, ReconcileError> {
        for batch in writes.chunks(BATCH_MAX) {
            let (cluster, resource) = (record::cluster(), report::RESOURCE.to_owned());
            let preconditions = vec![Precondition::ResourceUnchanged { cluster, resource, since }];
            let txn = Txn { time_ms: self.clock.wall_ms(), preconditions, operations: batch.to_vec() };
            match self.home.submit(txn).await? {
                Outcome::Done { last, .. } => since = last,
                Outcome::Refused(refusal) => {
                    return Err(ReconcileError::Failed(format!("the use of budgets is not reported: {refusal}")));
                }
            }
        }
        Ok(since)
    }
}

/// Whether this region knows no other one, by its members or by its tree.
fn is_alone(state: &State) -> bool {
    state.membership().neighbours().is_empty() && state.others().all(|group| state.is_removed(group))
}

impl Reconciler for Reporter {
    const NAME: ReconcilerName = ReconcilerName::Reports;

    fn reconcile(&mut self) -> BoxFuture<'_, Result<Wake, ReconcileError>> {
        Box::pin(self.round())
    }
}
