//! Stretches the consensus engine's timers while it runs.
//!
//! openraft reads its heartbeat and timeouts once, at the start. The distance between the voters changes with the
//! membership. So the engine gets a runtime in which every duration is multiplied by the group's [`Pace`]. Instants are
//! real time, and outside the engine's tasks so are durations. No read relies on a lease, so the pace cannot affect
//! safety.

use std::ops::{Add, AddAssign, Sub, SubAssign};
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use openraft_rt::{AsyncRuntime, SeededTokio};
use tokio::time;

tokio::task_local! {
    static PACE: Pace;
}

/// The factor on a group's configured timing. Clones share it.
#[derive(Debug, Clone)]
pub(crate) struct Pace {
    percent: Arc<AtomicU32>,
}

impl Default for Pace {
    fn default() -> Self {
        Self { percent: Arc::new(AtomicU32::new(100)) }
    }
}

impl Pace {
    /// Makes three heartbeats, the default minimum election timeout, last at least the two round trips of an election.
    pub(crate) fn fit(&self, heartbeat: Duration, round_trip: Duration) {
        let percent = (round_trip.as_micros() * 200 / (3 * heartbeat.as_micros()).max(1)).max(100);
        self.percent.store(u32::try_from(percent).unwrap_or(u32::MAX), Ordering::Relaxed);
    }

    /// The real length of a configured duration.
    pub(crate) fn stretch(&self, span: Duration) -> Duration {
        match self.percent.load(Ordering::Relaxed) {
            100 => span,
            percent => span.saturating_mul(percent) / 100,
        }
    }

    fn shrink(&self, span: Duration) -> Duration {
        match self.percent.load(Ordering::Relaxed) {
            100 => span,
            percent => span.saturating_mul(100) / percent,
        }
    }
}

fn stretched(span: Duration) -> Duration {
    PACE.try_with(|pace| pace.stretch(span)).unwrap_or(span)
}

/// An instant of real time, whose arithmetic follows the pace of the current task.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct PacedInstant(time::Instant);

impl Add<Duration> for PacedInstant {
    type Output = Self;

    fn add(self, span: Duration) -> Self {
        Self(self.0 + stretched(span))
    }
}

impl AddAssign<Duration> for PacedInstant {
    fn add_assign(&mut self, span: Duration) {
        *self = *self + span;
    }
}

impl Sub<Duration> for PacedInstant {
    type Output = Self;

    fn sub(self, span: Duration) -> Self {
        Self(self.0 - stretched(span))
    }
}

impl SubAssign<Duration> for PacedInstant {
    fn sub_assign(&mut self, span: Duration) {
        *self = *self - span;
    }
}

impl Sub for PacedInstant {
    type Output = Duration;

    fn sub(self, earlier: Self) -> Duration {
        let span = self.0 - earlier.0;
        PACE.try_with(|pace| pace.shrink(span)).unwrap_or(span)
    }
}

impl openraft_rt::Instant for PacedInstant {
    fn now() -> Self {
        Self(time::Instant::now())
    }

    fn checked_add(&self, span: Duration) -> Option<Self> {
        self.0.checked_add(stretched(span)).map(Self)
    }

    fn checked_sub(&self, span: Duration) -> Option<Self> {
        self.0.checked_sub(stretched(span)).map(Self)
    }
}

/// openraft's runtime: [`SeededTokio`] at a [`Pace`].
#[derive(Debug)]
pub(crate) struct PacedRuntime;

impl PacedRuntime {
    /// Sets the seed and the pace of the work, and of all tasks that it spawns.
    pub(crate) fn scope<F: Future>(seed: u64, pace: Pace, work: F) -> impl Future<Output = F::Output> {
        PACE.scope(pace, SeededTokio::scope(seed, work))
    }
}

impl AsyncRuntime for PacedRuntime {
    type Instant = PacedInstant;
    type JoinError = <SeededTokio as AsyncRuntime>::JoinError;
    type JoinHandle<T: Send + 'static> = <SeededTokio as AsyncRuntime>::JoinHandle<T>;
    type Mpsc = <SeededTokio as AsyncRuntime>::Mpsc;
    type Mutex<T: Send + 'static> = <SeededTokio as AsyncRuntime>::Mutex<T>;
    type Oneshot = <SeededTokio as AsyncRuntime>::Oneshot;
    type Sleep = time::Sleep;
    type ThreadLocalRng = <SeededTokio as AsyncRuntime>::ThreadLocalRng;
    type Timeout<T, F: Future<Output = T> + Send> = time::Timeout<F>;
    type TimeoutError = time::error::Elapsed;
    type Watch = <SeededTokio as AsyncRuntime>::Watch;

    fn spawn<F: Future<Output: Send + 'static> + Send + 'static>(work: F) -> Self::JoinHandle<F::Output> {
        SeededTokio::spawn(PACE.scope(PACE.try_with(Pace::clone).unwrap_or_default(), work))
    }

    fn is_panic(error: &Self::JoinError) -> bool {
        SeededTokio::is_panic(error)
    }

    fn thread_rng() -> Self::ThreadLocalRng {
        SeededTokio::thread_rng()
    }

    fn sleep(span: Duration) -> time::Sleep {
        time::sleep(stretched(span))
    }

    fn sleep_until(end: PacedInstant) -> time::Sleep {
        time::sleep_until(end.0)
    }

    fn timeout<T, F: Future<Output = T> + Send>(span: Duration, work: F) -> time::Timeout<F> {
        time::timeout(stretched(span), work)
    }

    fn timeout_at<T, F: Future<Output = T> + Send>(end: PacedInstant, work: F) -> time::Timeout<F> {
        time::timeout_at(end.0, work)
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use openraft_rt::{AsyncRuntime, Instant};

    use super::{Pace, PacedInstant, PacedRuntime};

    #[tokio::test(start_paused = true)]
    async fn the_timers_of_spawned_tasks_stretch_and_those_outside_do_not() {
        let ms = Duration::from_millis;
        for (round_trip, real) in [(1, 100), (75, 100), (225, 300)] {
            let (pace, begun) = (Pace::default(), PacedInstant::now());
            pace.fit(ms(50), ms(round_trip));
            let engine = async move {
                PacedRuntime::sleep(ms(50)).await;
                PacedRuntime::sleep_until(PacedInstant::now() + ms(50)).await;
                begun.elapsed()
            };
            let seen = PacedRuntime::scope(0, pace, async { PacedRuntime::spawn(engine).await.unwrap() }).await;
            assert_eq!((seen, begun.elapsed()), (ms(100), ms(real)));
        }
    }
}
