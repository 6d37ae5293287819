//! Waits for a condition that another thread or task brings about. The condition must last once it holds.

use std::time::{Duration, Instant};

use crate::group::Group;

/// In real time, because paused time does not wait for threads.
pub(crate) const WAIT_MAX: Duration = Duration::from_secs(60);

pub(crate) async fn wait_for(mut is_so: impl FnMut() -> bool) {
    wait_for_async(move || std::future::ready(is_so())).await;
}

pub(crate) async fn wait_for_async<F: Future<Output = bool>>(mut is_so: impl FnMut() -> F) {
    let begun = Instant::now();
    while !is_so().await {
        assert!(begun.elapsed() < WAIT_MAX, "a condition does not hold after {WAIT_MAX:?}");
        tokio::time::sleep(Duration::from_millis(1)).await;
    }
}

/// Waits until a replica has stopped, and returns the reason.
pub(crate) async fn failure_of(group: &Group) -> String {
    let failure = group.failure();
    wait_for(|| failure.borrow().is_some()).await;
    failure.borrow().as_ref().map(ToString::to_string).unwrap_or_default()
}
