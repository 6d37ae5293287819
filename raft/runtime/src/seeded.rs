//! The runtime itself.

use std::cell::RefCell;
use std::time::Duration;

use rand::rngs::SmallRng;
use rand::{Rng, SeedableRng};
use tokio::task::{JoinError, JoinHandle};
use tokio::time::{self, Instant, Sleep, Timeout};

use crate::runtime::AsyncRuntime;

tokio::task_local! {
    static DICE: RefCell<SmallRng>;
}

/// Tokio, with random numbers that follow from one seed, so that a simulation repeats itself.
#[derive(Debug)]
pub struct SeededTokio;

impl SeededTokio {
    /// Seeds the work, and all tasks that it spawns.
    pub fn scope<F: Future>(seed: u64, work: F) -> impl Future<Output = F::Output> {
        DICE.scope(RefCell::new(SmallRng::seed_from_u64(seed)), work)
    }
}

/// Only election times are drawn, and only by tasks of a scope.
fn draw() -> u64 {
    DICE.try_with(|dice| dice.borrow_mut().next_u64()).unwrap_or_default()
}

impl AsyncRuntime for SeededTokio {
    type Instant = Instant;
    type JoinError = JoinError;
    type JoinHandle<T: Send + 'static> = JoinHandle<T>;
    type Mpsc = crate::mpsc::Queues;
    type Mutex<T: Send + 'static> = tokio::sync::Mutex<T>;
    type Oneshot = crate::oneshot::Oneshots;
    type Sleep = Sleep;
    type ThreadLocalRng = SmallRng;
    type Timeout<T, F: Future<Output = T> + Send> = Timeout<F>;
    type TimeoutError = time::error::Elapsed;
    type Watch = crate::watch::Watches;

    #[expect(clippy::disallowed_methods, reason = "openraft ends its own tasks")]
    fn spawn<F: Future<Output: Send + 'static> + Send + 'static>(work: F) -> JoinHandle<F::Output> {
        tokio::spawn(Self::scope(draw(), work))
    }

    fn is_panic(error: &JoinError) -> bool {
        error.is_panic()
    }

    fn thread_rng() -> SmallRng {
        SmallRng::seed_from_u64(draw())
    }

    fn sleep(span: Duration) -> Sleep {
        time::sleep(span)
    }

    fn sleep_until(end: Instant) -> Sleep {
        time::sleep_until(end)
    }

    fn timeout<T, F: Future<Output = T> + Send>(span: Duration, work: F) -> Timeout<F> {
        time::timeout(span, work)
    }

    fn timeout_at<T, F: Future<Output = T> + Send>(end: Instant, work: F) -> Timeout<F> {
        time::timeout_at(end, work)
    }
}

#[cfg(test)]
mod tests {
    use super::{AsyncRuntime, SeededTokio, draw};

    #[tokio::test]
    async fn the_seed_decides_what_spawned_tasks_draw() {
        let drawn = |seed| SeededTokio::scope(seed, async { SeededTokio::spawn(async { draw() }).await.unwrap() });
        assert_eq!(drawn(1).await, drawn(1).await);
        assert_ne!(drawn(1).await, drawn(2).await);
    }

    #[tokio::test]
    async fn a_dropped_handle_wins_over_work_that_is_ready() {
        let (_kept, work) = SeededTokio::cancellable(async { 7 });
        assert_eq!(work.await, Some(7));
        let (_, work) = SeededTokio::cancellable(async { 7 });
        assert_eq!(work.await, None);
    }
}
