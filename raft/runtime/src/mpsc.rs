//! Bounded queues.

use std::ops::RangeInclusive;

pub use tokio::sync::mpsc::error::{SendError, TryRecvError};
use tokio::sync::mpsc::{Receiver, Sender, WeakSender};

pub trait Mpsc: Sized {
    type Sender<T: Send>: MpscSender<Self, T>;
    type WeakSender<T: Send>: MpscWeakSender<Self, T>;
    type Receiver<T: Send>: MpscReceiver<T>;

    fn channel<T: Send>(size: usize) -> (Self::Sender<T>, Self::Receiver<T>);

    fn buffer_size_range() -> RangeInclusive<usize> {
        1..=tokio::sync::Semaphore::MAX_PERMITS
    }
}

pub type BufferedReceiver<R, T> = <<R as crate::AsyncRuntime>::Mpsc as Mpsc>::Receiver<T>;

pub struct Queues;

impl Mpsc for Queues {
    type Sender<T: Send> = Sender<T>;
    type WeakSender<T: Send> = WeakSender<T>;
    type Receiver<T: Send> = Receiver<T>;

    fn channel<T: Send>(size: usize) -> (Sender<T>, Receiver<T>) {
        tokio::sync::mpsc::channel(size)
    }
}

pub trait MpscSender<Q: Mpsc, T: Send>: Clone + Send + Sync {
    fn send(&self, item: T) -> impl Future<Output = Result<(), SendError<T>>> + Send;
    fn downgrade(&self) -> Q::WeakSender<T>;
}

impl<T: Send> MpscSender<Queues, T> for Sender<T> {
    fn send(&self, item: T) -> impl Future<Output = Result<(), SendError<T>>> + Send {
        self.send(item)
    }

    fn downgrade(&self) -> WeakSender<T> {
        self.downgrade()
    }
}

pub trait MpscWeakSender<Q: Mpsc, T: Send>: Clone + Send + Sync {
    fn upgrade(&self) -> Option<Q::Sender<T>>;
}

impl<T: Send> MpscWeakSender<Queues, T> for WeakSender<T> {
    fn upgrade(&self) -> Option<Sender<T>> {
        self.upgrade()
    }
}

pub trait MpscReceiver<T>: Send + Sized {
    fn recv(&mut self) -> impl Future<Output = Option<T>> + Send;
    fn try_recv(&mut self) -> Result<T, TryRecvError>;

    /// Hanse has no queue without a limit, and leaves the option off that asks for one.
    fn with_unbounded_buffer<R>(self) -> Self {
        self
    }

    fn peekable(self) -> PeekableReceiver<Self, T> {
        PeekableReceiver { first: None, rest: self }
    }
}

impl<T: Send> MpscReceiver<T> for Receiver<T> {
    fn recv(&mut self) -> impl Future<Output = Option<T>> + Send {
        self.recv()
    }

    fn try_recv(&mut self) -> Result<T, TryRecvError> {
        self.try_recv()
    }
}

pub struct PeekableReceiver<R, T> {
    first: Option<T>,
    rest: R,
}

impl<R: MpscReceiver<T>, T: Send> PeekableReceiver<R, T> {
    pub fn try_peek(&mut self) -> Result<&T, TryRecvError> {
        self.try_recv().map(|item| &*self.first.insert(item))
    }
}

impl<R: MpscReceiver<T>, T: Send> MpscReceiver<T> for PeekableReceiver<R, T> {
    async fn recv(&mut self) -> Option<T> {
        if self.first.is_some() { self.first.take() } else { self.rest.recv().await }
    }

    fn try_recv(&mut self) -> Result<T, TryRecvError> {
        self.first.take().map_or_else(|| self.rest.try_recv(), Ok)
    }
}
