//! Waits for a condition that another thread or task brings about. The condition must last once it holds.

use std::time::{Duration, Instant};

/// In real time, because paused time does not wait for threads.
const WAIT_MAX: Duration = Duration::from_secs(60);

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
