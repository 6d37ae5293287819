//! A pool of bytes that users and workspaces share.
//!
//! The shares are dynamic thresholds, as in the buffer of a switch: a workspace may hold as much as stays free, and a
//! user half of that. So one workspace gets half of the pool, and `n` greedy ones leave `1 / (n + 1)` to the others.
//! Nothing waits for the pool while it holds a part of it, except a stream for its own client.

use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::task::{Poll, ready};
use std::time::Duration;

use bytes::Bytes;
use futures_util::stream::{self, Stream};
use tokio::time::Sleep;

use crate::body::{Body, BodyError};
use crate::status::ApiError;

/// The bytes that one user or workspace holds of a pool. Clones share them.
#[derive(Debug, Clone, Default)]
pub struct Account(Arc<AtomicUsize>);

impl Account {
    /// The bytes that it holds now.
    #[must_use]
    pub fn bytes(&self) -> usize {
        self.0.load(Ordering::Relaxed)
    }
}

/// The bytes for one kind of work at one daemon.
#[derive(Debug)]
pub struct Pool {
    capacity: usize,
    used: AtomicUsize,
    refusals: AtomicU64,
    /// What the bytes are for, in the plural.
    work: &'static str,
}

impl Pool {
    /// An empty pool. `work` names its users in refusals, in the plural.
    #[must_use]
    pub fn new(capacity: usize, work: &'static str) -> Arc<Self> {
        Arc::new(Self { capacity, used: AtomicUsize::new(0), refusals: AtomicU64::new(0), work })
    }

    /// Opens an empty charge.
    #[must_use]
    pub fn charge(self: &Arc<Self>, user: &Account, workspace: &Account) -> Charge {
        let (pool, user, workspace) = (Arc::clone(self), user.clone(), workspace.clone());
        let [bytes, body, calls] = [0; 3].map(AtomicUsize::new);
        Charge(Arc::new(Inner { pool, user, workspace, bytes, body, calls }))
    }

    /// The number of reservations that got 429.
    #[must_use]
    pub fn refusals(&self) -> u64 {
        self.refusals.load(Ordering::Relaxed)
    }

    fn free(&self) -> usize {
        self.capacity.saturating_sub(self.used.load(Ordering::Relaxed))
    }
}

/// The bytes that one request holds. They return to the pool when the last clone is dropped.
#[derive(Debug, Clone)]
pub struct Charge(Arc<Inner>);

#[derive(Debug)]
struct Inner {
    pool: Arc<Pool>,
    user: Account,
    workspace: Account,
    bytes: AtomicUsize,
    /// The part of `bytes` that is for the request's body.
    body: AtomicUsize,
    /// The sum for calls of webhooks and policies. `bytes` is raised to it.
    calls: AtomicUsize,
}

impl Inner {
    fn counters(&self) -> [&AtomicUsize; 4] {
        [&self.bytes, &*self.user.0, &*self.workspace.0, &self.pool.used]
    }

    fn add(&self, bytes: usize) {
        for counter in self.counters() {
            counter.fetch_add(bytes, Ordering::Relaxed);
        }
    }

    fn remove(&self, bytes: usize) {
        for counter in self.counters() {
            counter.fetch_sub(bytes, Ordering::Relaxed);
        }
    }
}

impl Drop for Inner {
    fn drop(&mut self) {
        self.remove(self.bytes.load(Ordering::Relaxed));
    }
}

impl Charge {
    /// The most that one request may hold.
    pub(super) fn bytes_max(&self) -> usize {
        self.0.pool.capacity / 4 * 3
    }

    fn bytes(&self) -> usize {
        self.0.bytes.load(Ordering::Relaxed)
    }

    /// Takes more bytes from the pool.
    ///
    /// # Errors
    /// 429: the user or the workspace has its share. 413: no request may hold so much.
    pub fn grow(&self, bytes: usize) -> Result<(), ApiError> {
        self.take(bytes).inspect_err(|failure| {
            self.0.pool.refusals.fetch_add(u64::from(failure.code() == 429), Ordering::Relaxed);
        })
    }

    /// Like [`Charge::grow`], for bytes that the request can do without: a failure is no refusal.
    pub(crate) fn take(&self, bytes: usize) -> Result<(), ApiError> {
        let Inner { pool, user, workspace, .. } = &*self.0;
        let own = self.bytes().saturating_add(bytes);
        if own > self.bytes_max() {
            return Err(ApiError::TooLarge(format!(
                "the request needs more than the {} MiB of memory that this server gives to one: send an object with \
                 fewer fields, list in smaller pages (kubectl --chunk-size), or ask the operator for more memory",
                self.bytes_max() >> 20
            )));
        }
        // Add first, so that concurrent requests see each other.
        self.0.add(bytes);
        let others = (2 * user.bytes().saturating_sub(own)).max(workspace.bytes().saturating_sub(own));
        let is_guaranteed =
            others + own <= GUARANTEED_BYTES && pool.used.load(Ordering::Relaxed) <= pool.capacity / 4 * 5;
        // The cap on its own part lets one large request exceed the shares.
        if others + own.min(pool.capacity / 8) <= pool.free() || is_guaranteed {
            return Ok(());
        }
        self.0.remove(bytes);
        Err(ApiError::TooManyRequests(format!(
            "the {} of this user or this workspace have their share of the server's memory: end some, or try again later",
            pool.work
        )))
    }

    /// Raises the part for the request's body to `bytes`.
    pub(super) fn grow_body(&self, bytes: usize) -> Result<(), ApiError> {
        let more = bytes.saturating_sub(self.0.body.load(Ordering::Relaxed));
        if more > 0 {
            self.grow(more)?;
            self.0.body.store(bytes, Ordering::Relaxed);
        }
        Ok(())
    }

    /// Raises the whole charge to `bytes`.
    pub(super) fn grow_to(&self, bytes: usize) -> Result<(), ApiError> {
        match bytes.saturating_sub(self.bytes()) {
            0 => Ok(()),
            more => self.grow(more),
        }
    }

    pub(super) fn grow_calls(&self, bytes: usize) -> Result<(), ApiError> {
        self.grow_to(self.0.calls.fetch_add(bytes, Ordering::Relaxed) + bytes)
    }

    pub(super) fn round(&self) -> Round {
        Round { charge: self.clone(), calls: self.0.calls.load(Ordering::Relaxed) }
    }

    /// Takes bytes until the result is dropped, at most as many as a request may hold.
    ///
    /// # Errors
    /// 429: the user or the workspace has its share.
    pub fn hold(&self, bytes: usize) -> Result<Held, ApiError> {
        let bytes = bytes.min(self.bytes_max().saturating_sub(self.bytes()));
        if bytes > 0 {
            self.grow(bytes)?;
        }
        Ok(Held(Some((self.clone(), bytes))))
    }

    /// Replaces the estimates by bytes that are allocated already.
    pub(crate) fn settle(&self, bytes: usize) {
        let before = self.bytes();
        self.0.add(bytes);
        self.0.remove(before);
    }

    /// The same bytes, which keep the charge until they are dropped.
    pub(crate) fn attached_to(self, bytes: Bytes) -> Bytes {
        Bytes::from_owner(Owner { bytes, _kept: self })
    }

    /// Charges each chunk of a stream until the client has taken it. The stream pauses while its user or workspace has
    /// too much unread. `upstream` is what the stream's source buffers behind a large chunk. A response that is no
    /// watch waits only for its own client.
    #[must_use]
    pub fn paced(self, body: Body, upstream: usize, is_watch: bool) -> Body {
        body.map_stream(|source| self.pace(source, upstream, is_watch))
    }

    fn pace(
        self,
        mut source: Pin<Box<dyn Stream<Item = Result<Bytes, BodyError>> + Send>>,
        upstream: usize,
        is_watch: bool,
    ) -> impl Stream<Item = Result<Bytes, BodyError>> + Send + 'static {
        let mut pause: Option<Pin<Box<Sleep>>> = None;
        stream::poll_fn(move |context| {
            // Below the share of requests, so that a user with a stalled watch can still send some.
            while (is_watch || self.bytes() > 0)
                && (4 * self.0.user.bytes()).max(2 * self.0.workspace.bytes()) >= self.0.pool.free()
            {
                ready!(pause.get_or_insert_with(|| Box::pin(tokio::time::sleep(PAUSE))).as_mut().poll(context));
                pause = None;
            }
            let next = ready!(source.as_mut().poll_next(context));
            Poll::Ready(next.map(|chunk| chunk.map(|chunk| self.unread(chunk, upstream))))
        })
    }

    fn unread(&self, chunk: Bytes, upstream: usize) -> Bytes {
        let is_large = chunk.len() >= SMALL_CHUNK_BYTES;
        if !is_large && self.0.pool.capacity >= LARGE_POOL_BYTES {
            return chunk;
        }
        let bytes = chunk.len() + if is_large && self.bytes() < upstream { upstream } else { 0 };
        self.0.add(bytes);
        Bytes::from_owner(Owner { bytes: chunk, _kept: Held(Some((self.clone(), bytes))) })
    }
}

/// A part of a charge, which returns to the pool when this is dropped.
#[derive(Debug, Default)]
#[must_use]
pub struct Held(Option<(Charge, usize)>);

impl Drop for Held {
    fn drop(&mut self) {
        if let Some((charge, bytes)) = &self.0 {
            charge.0.remove(*bytes);
        }
    }
}

/// One round of a loop. When it is dropped, the sum for calls returns to what it was at its start.
#[derive(Debug)]
pub struct Round {
    charge: Charge,
    calls: usize,
}

impl Drop for Round {
    fn drop(&mut self) {
        self.charge.0.calls.fetch_min(self.calls, Ordering::Relaxed);
    }
}

struct Owner<T> {
    bytes: Bytes,
    _kept: T,
}

impl<T> AsRef<[u8]> for Owner<T> {
    fn as_ref(&self) -> &[u8] {
        &self.bytes
    }
}

/// A workspace may hold this much even of a full pool, which is enough for an ordinary request. All of them together
/// may overdraw the pool by a quarter.
const GUARANTEED_BYTES: usize = 128 << 10;
/// The interval at which a paused stream looks at the pool again.
const PAUSE: Duration = Duration::from_millis(20);
/// A pool of [`LARGE_POOL_BYTES`] does not count shorter chunks, to save an allocation for each event.
const SMALL_CHUNK_BYTES: usize = 4 << 10;
const LARGE_POOL_BYTES: usize = 512 << 20;

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use futures_util::{FutureExt, stream};
    use http_body_util::BodyExt;

    use super::{Account, Charge, Pool};
    use crate::body::Body;

    const MIB: usize = 1 << 20;

    /// Opens charges of 1 MiB until one is refused.
    fn fill(open: impl Fn() -> Charge) -> Vec<Charge> {
        std::iter::repeat_with(open).take_while(|charge| charge.grow(MIB).is_ok()).collect()
    }

    #[test]
    fn a_user_gets_a_third_a_workspace_half_and_the_next_one_half_of_the_rest() {
        let (pool, user, workspace) = (Pool::new(96 * MIB, "requests"), Account::default(), Account::default());
        let of_user = fill(|| pool.charge(&user, &workspace));
        let of_others = fill(|| pool.charge(&Account::default(), &workspace));
        let next = Account::default();
        let of_next = fill(|| pool.charge(&Account::default(), &next));
        assert_eq!([of_user.len(), of_others.len(), of_next.len()], [32, 16, 24]);
        drop((of_user, of_others, of_next));
        assert_eq!((pool.free(), user.bytes(), workspace.bytes(), pool.refusals()), (96 * MIB, 0, 0, 3));
    }

    #[test]
    fn one_request_may_exceed_the_shares_and_a_small_one_always_runs() {
        let pool = Pool::new(64 * MIB, "requests");
        let open = || pool.charge(&Account::default(), &Account::default());
        let large = open();
        assert_eq!(large.grow(49 * MIB).unwrap_err().code(), 413);
        drop(large.hold(500 * MIB).unwrap());
        large.grow(48 * MIB).unwrap();
        assert_eq!(open().grow(20 * MIB).unwrap_err().code(), 429);
        large.settle(64 * MIB);
        open().grow(64 << 10).unwrap();
    }

    #[test]
    fn calls_use_what_is_reserved_and_then_add_up() {
        let charge = Pool::new(64 * MIB, "requests").charge(&Account::default(), &Account::default());
        charge.grow(40 * MIB).unwrap();
        charge.grow_calls(30 * MIB).unwrap();
        assert_eq!(charge.bytes(), 40 * MIB);
        assert_eq!(charge.grow_calls(30 * MIB).unwrap_err().code(), 413);
        assert!(charge.grow_calls(0).is_err(), "what was refused stays in the sum");
    }

    #[test]
    fn a_round_forgets_its_own_calls_only() {
        let charge = Pool::new(64 * MIB, "requests").charge(&Account::default(), &Account::default());
        charge.grow_calls(10 * MIB).unwrap();
        for _ in 0..3 {
            let _round = charge.round();
            charge.grow_calls(30 * MIB).unwrap();
        }
        assert_eq!(charge.bytes(), 40 * MIB);
        assert_eq!(charge.grow_calls(40 * MIB).unwrap_err().code(), 413);
    }

    #[tokio::test]
    async fn a_stream_pauses_until_its_chunks_are_read() {
        let (pool, user) = (Pool::new(10 * MIB, "requests"), Account::default());
        let source = Body::stream(stream::repeat_with(|| Ok(Bytes::from(vec![0; MIB]))));
        let mut body = pool.charge(&user, &Account::default()).paced(source, 0, true);
        let unread: Vec<_> = std::iter::from_fn(|| body.frame().now_or_never()).take(9).collect();
        assert_eq!((unread.len(), user.bytes()), (2, 2 * MIB));
        let response = || Body::stream(stream::repeat_with(|| Ok(Bytes::from(vec![0; MIB]))));
        let beside = |is_watch| pool.charge(&user, &Account::default()).paced(response(), 0, is_watch);
        assert!(beside(true).frame().now_or_never().is_none(), "another watch of the user waits");
        assert!(beside(false).frame().now_or_never().is_some(), "another response does not");
        drop(unread);
        assert!(body.frame().await.is_some());
    }
}
