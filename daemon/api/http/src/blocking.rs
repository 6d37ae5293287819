//! Runs the long computations of requests outside the runtime's workers, on a bounded number of threads.

use std::sync::LazyLock;

use tokio::sync::Semaphore;

use crate::memory::Part;

/// A thread's stack. All of it counts against `RLIMIT_DATA` and `RLIMIT_AS`.
const STACK_BYTES: usize = 16 << 20;

/// Two threads up to a memory limit of 768 MiB, and 64 from 16 GiB on.
static THREADS: LazyLock<Semaphore> =
    LazyLock::new(|| Semaphore::new((Part::Watches.bytes() / STACK_BYTES).clamp(2, 64)));

/// Waits for a thread, and runs the work on it. `None` if the work panics or the runtime shuts down.
pub async fn run<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> Option<T> {
    run_within(&THREADS, work).await
}

async fn run_within<T: Send + 'static>(
    threads: &'static Semaphore,
    work: impl FnOnce() -> T + Send + 'static,
) -> Option<T> {
    let permit = threads.acquire().await.ok()?;
    // The work goes on when its request is cancelled, so it owns the permit.
    let work = move || {
        let _permit = permit;
        work()
    };
    tokio::task::spawn_blocking(work).await.ok()
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt;
    use tokio::sync::Semaphore;

    use super::run_within;

    #[tokio::test]
    async fn cancelled_work_keeps_its_thread_until_it_ends() {
        static ONE: Semaphore = Semaphore::const_new(1);
        let (end, ended) = std::sync::mpsc::sync_channel::<()>(0);
        assert_eq!(run_within(&ONE, move || ended.recv().is_ok()).now_or_never(), None);
        assert_eq!(ONE.available_permits(), 0);
        drop(end);
        assert_eq!(run_within(&ONE, || 7).await, Some(7));
    }
}
