//! Tasks and timers. The rules of cancelling are those that openraft tests in `type_config/util/cancellable_test.rs`.

use std::fmt::{Debug, Display};
use std::marker::PhantomData;
use std::time::Duration;

use futures_util::{FutureExt, TryFutureExt};

use crate::instant::Instant;
use crate::mpsc::{Mpsc, MpscReceiver, TryRecvError};
use crate::mutex::Mutex;
use crate::oneshot::Oneshot;
use crate::watch::Watch;

pub enum Select2<A, B> {
    First(A),
    Second(B),
}

pub enum Select3<A, B, C> {
    First(A),
    Second(B),
    Third(C),
}

pub enum Select4<A, B, C, D> {
    First(A),
    Second(B),
    Third(C),
    Fourth(D),
}

/// Of futures that are ready at once, the one that is named first wins.
macro_rules! first_of {
    ($choice:ident: $($variant:ident($future:ident)),+) => {
        async move { tokio::select! { biased; $(output = $future => $choice::$variant(output),)+ } }
    };
}

/// Cancels its work when it is dropped.
pub struct CancelHandle<R> {
    _alive: tokio::sync::oneshot::Sender<()>,
    runtime: PhantomData<fn(R)>,
}

pub trait AsyncRuntime: Debug + Sized + 'static {
    type Instant: Instant;
    type JoinError: Debug + Display + Send;
    type JoinHandle<T: Send + 'static>: Future<Output = Result<T, Self::JoinError>> + Send + Unpin;
    type Mpsc: Mpsc;
    type Mutex<T: Send + 'static>: Mutex<T>;
    type Oneshot: Oneshot;
    type Sleep: Future<Output = ()> + Send;
    type ThreadLocalRng: rand::Rng;
    type Timeout<T, F: Future<Output = T> + Send>: Future<Output = Result<T, Self::TimeoutError>> + Send;
    type TimeoutError: Debug + Display + Send;
    type Watch: Watch;

    fn spawn<F: Future<Output: Send + 'static> + Send + 'static>(work: F) -> Self::JoinHandle<F::Output>;
    fn is_panic(error: &Self::JoinError) -> bool;
    fn thread_rng() -> Self::ThreadLocalRng;
    fn sleep(span: Duration) -> Self::Sleep;
    fn sleep_until(end: Self::Instant) -> Self::Sleep;
    fn timeout<T, F: Future<Output = T> + Send>(span: Duration, work: F) -> Self::Timeout<T, F>;
    fn timeout_at<T, F: Future<Output = T> + Send>(end: Self::Instant, work: F) -> Self::Timeout<T, F>;

    fn run<T>(work: impl Future<Output = T>) -> T {
        tokio::runtime::Runtime::new().expect("only tests ask for a runtime of their own").block_on(work)
    }

    fn spawn_blocking<T: Send + 'static>(
        work: impl FnOnce() -> T + Send + 'static,
    ) -> impl Future<Output = std::io::Result<T>> + Send {
        tokio::task::spawn_blocking(work).err_into()
    }

    fn mpsc_recv_deadline<T: Send>(
        queue: &mut <Self::Mpsc as Mpsc>::Receiver<T>,
        end: Self::Instant,
    ) -> impl Future<Output = Result<T, TryRecvError>> + Send {
        async move {
            // A timer would round the end up to the next millisecond.
            if end <= Self::Instant::now() {
                return queue.try_recv();
            }
            Self::timeout_at(end, queue.recv()).await.or(Err(TryRecvError::Empty))?.ok_or(TryRecvError::Disconnected)
        }
    }

    fn select2<A: Future + Send, B: Future + Send>(
        a: A,
        b: B,
    ) -> impl Future<Output = Select2<A::Output, B::Output>> + Send {
        first_of!(Select2: First(a), Second(b))
    }

    fn select3<A: Future + Send, B: Future + Send, C: Future + Send>(
        a: A,
        b: B,
        c: C,
    ) -> impl Future<Output = Select3<A::Output, B::Output, C::Output>> + Send {
        first_of!(Select3: First(a), Second(b), Third(c))
    }

    fn select4<A: Future + Send, B: Future + Send, C: Future + Send, D: Future + Send>(
        a: A,
        b: B,
        c: C,
        d: D,
    ) -> impl Future<Output = Select4<A::Output, B::Output, C::Output, D::Output>> + Send {
        first_of!(Select4: First(a), Second(b), Third(c), Fourth(d))
    }

    fn cancellable<F: Future + Send>(work: F) -> (CancelHandle<Self>, impl Future<Output = Option<F::Output>> + Send) {
        let (_alive, dropped) = tokio::sync::oneshot::channel();
        (CancelHandle { _alive, runtime: PhantomData }, Self::cancellable_by(work, dropped))
    }

    fn cancellable_by<F: Future + Send, C: Future + Send>(
        work: F,
        cancel: C,
    ) -> impl Future<Output = Option<F::Output>> + Send {
        Self::select2(cancel, work).map(|first| match first {
            Select2::First(_) => None,
            Select2::Second(output) => Some(output),
        })
    }
}
