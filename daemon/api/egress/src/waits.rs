//! Measures how long a request waits for things that are not the server's fault: tenants' webhooks, and their queues.
//! Kubernetes' latency objective leaves that time out. Waits that overlap count once.

use std::cell::Cell;
use std::time::Duration;

use tokio::time::Instant;

/// A wait of the current request. It ends on drop.
pub struct Wait(());

#[derive(Clone, Copy, Default)]
struct Account {
    /// The number of waits under way, and the start of the first.
    open: Option<(usize, Instant)>,
    total: Duration,
}

tokio::task_local! {
    static ACCOUNT: Cell<Account>;
}

/// Runs a request with an account of its own.
pub fn scope<F: Future>(request: F) -> impl Future<Output = F::Output> {
    ACCOUNT.scope(Cell::default(), request)
}

/// The time of the current request's waits that have ended.
pub fn total() -> Duration {
    ACCOUNT.try_with(|account| account.get().total).unwrap_or_default()
}

/// Begins a wait. Outside a request it counts for nothing.
#[must_use]
pub fn begin() -> Wait {
    change(|account| {
        let (count, since) = account.open.unwrap_or_else(|| (0, Instant::now()));
        Account { open: Some((count + 1, since)), ..account }
    });
    Wait(())
}

impl Drop for Wait {
    fn drop(&mut self) {
        change(|account| match account.open {
            Some((1, since)) => Account { open: None, total: account.total + since.elapsed() },
            open => Account { open: open.map(|(count, since)| (count - 1, since)), ..account },
        });
    }
}

fn change(step: impl FnOnce(Account) -> Account) {
    ACCOUNT.try_with(|account| account.set(step(account.get()))).unwrap_or_default();
}
