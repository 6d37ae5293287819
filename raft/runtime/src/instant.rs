//! Monotonic time, which the simulation can pause.

use std::fmt::Debug;
use std::ops::{Add, AddAssign, Sub, SubAssign};
use std::time::Duration;

pub trait Instant: Copy + Debug + Ord + Send + Sync + Unpin + 'static
where
    Self: Add<Duration, Output = Self> + AddAssign<Duration>,
    Self: Sub<Duration, Output = Self> + SubAssign<Duration> + Sub<Output = Duration>,
{
    fn now() -> Self;
    fn checked_add(&self, span: Duration) -> Option<Self>;
    fn checked_sub(&self, span: Duration) -> Option<Self>;

    fn saturating_duration_since(&self, earlier: Self) -> Duration {
        *self - earlier.min(*self)
    }

    fn elapsed(&self) -> Duration {
        Self::now().saturating_duration_since(*self)
    }
}

impl Instant for tokio::time::Instant {
    fn now() -> Self {
        Self::now()
    }

    fn checked_add(&self, span: Duration) -> Option<Self> {
        self.checked_add(span)
    }

    fn checked_sub(&self, span: Duration) -> Option<Self> {
        self.checked_sub(span)
    }
}
