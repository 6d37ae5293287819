//! `takeover`: clients that stay at their daemons create each name twice, in `root` and in a workspace of its region.
//! At the end every daemon lists both. It works only in `jepsen takeover`, whose steps its checks need.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use serde_json::Value;

use super::driver::Driver;
use super::{clusters, finals, objects};
use crate::check::takeover;
use crate::history::{Call, Op};
use crate::port::{BoxFuture, Request, Run, Workload};
use crate::verdict::Verdict;

/// The workload's name, and label of its objects.
pub const NAME: &str = "takeover";
/// Loops.
const LOOPS: u64 = 16;
/// Short, so that requests that wait for the lost daemon do not hide the moment from which writes succeed.
const TIMEOUT: Duration = Duration::from_secs(2);

/// The `takeover` workload.
#[derive(Debug, Default)]
pub struct Takeover {
    /// Counts the creations. Each has its number as its value, and two in a row have the same name.
    creations: AtomicU64,
}

fn paths(run: &Run) -> Vec<String> {
    let mut paths = clusters::paths(run, NAME);
    paths.push("root".to_owned());
    paths
}

impl Workload for Takeover {
    fn name(&self) -> &'static str {
        NAME
    }

    fn concurrency(&self) -> u64 {
        // One more for the final reads.
        LOOPS + 1
    }

    fn setup<'a>(&'a self, run: &'a Run) -> BoxFuture<'a, anyhow::Result<()>> {
        Box::pin(clusters::make(run, NAME))
    }

    fn operate<'a>(&'a self, run: &'a Run, place: u64) -> BoxFuture<'a, ()> {
        Box::pin(async move {
            let (targets, paths) = (run.client.targets(), paths(run));
            let Some(target) = by_turns(&targets, place).filter(|_| place < LOOPS) else { return };
            let mut driver = Driver::new(run, place, LOOPS);
            driver.go_to(target);
            while driver.turn().await {
                let number = self.creations.fetch_add(1, Ordering::Relaxed);
                let Some(cluster) = by_turns(&paths, number / 2).cloned() else { return };
                let (name, value) = (format!("t{:06}", number / 2), Value::from(number));
                let request = Request { timeout: TIMEOUT, ..objects::create(NAME, &cluster, &name, &value) };
                let call =
                    Call { f: "create", cluster: Some(cluster), key: Some(name.clone()), value, ..Call::default() };
                driver.operation(call, request, (objects::RESOURCE, &name), objects::seen).await;
            }
        })
    }

    fn finish<'a>(&'a self, run: &'a Run) -> BoxFuture<'a, anyhow::Result<()>> {
        Box::pin(async move {
            let mut driver = Driver::new(run, LOOPS, LOOPS + 1);
            for target in run.client.targets() {
                driver.go_to(&target);
                for cluster in paths(run) {
                    let request = objects::list(NAME, &cluster, "");
                    let call = Call { f: "list", cluster: Some(cluster), ..Call::default() };
                    finals::until_ok(&mut driver, &call, request, objects::listed).await?;
                }
            }
            Ok(())
        })
    }

    fn check(&self, history: &[Op]) -> Verdict {
        Verdict { checks: takeover::check(history) }
    }
}

/// The item whose turn it is.
fn by_turns<T>(items: &[T], turn: u64) -> Option<&T> {
    items.get(usize::try_from(turn).ok()?.checked_rem(items.len())?)
}
