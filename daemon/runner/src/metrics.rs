//! Counts the steps of each reconciler.

use hanse_metrics::counter::Counter;
use hanse_metrics::exposition::Exposition;
use hanse_metrics::metric::Metric;

use crate::reconciler::ReconcilerName;

/// The metrics that [`RunnerMetrics::write`] exposes.
pub const METRICS: &[&Metric] = &[&STEPS];

const STEPS: Metric = Metric::counter(
    "hanse_reconcile_steps_total",
    &["reconciler", "outcome"],
    "Steps of the leader's background work: done, or failed and retried",
);

/// The counters of one daemon, over all its terms.
#[derive(Debug, Default)]
pub struct RunnerMetrics([StepCounts; ReconcilerName::ALL.len()]);

#[derive(Debug, Default)]
pub(crate) struct StepCounts {
    pub(crate) done: Counter,
    pub(crate) failed: Counter,
}

impl RunnerMetrics {
    /// Writes one sample for each reconciler and outcome.
    pub fn write(&self, out: &mut Exposition) {
        for name in ReconcilerName::ALL {
            out.sample(&STEPS, &[name.as_str(), "done"], self.of(name).done.value());
            out.sample(&STEPS, &[name.as_str(), "failed"], self.of(name).failed.value());
        }
    }

    pub(crate) fn of(&self, name: ReconcilerName) -> &StepCounts {
        &self.0[name as usize]
    }
}
