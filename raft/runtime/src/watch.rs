//! Values whose changes tasks wait for.

pub use tokio::sync::watch::error::{RecvError, SendError};
use tokio::sync::watch::{Receiver, Ref, Sender};

pub trait Watch: Sized {
    type Sender<T: Send + Sync>: WatchSender<Self, T>;
    type Receiver<T: Send + Sync>: WatchReceiver<Self, T>;

    fn channel<T: Send + Sync>(first: T) -> (Self::Sender<T>, Self::Receiver<T>);
}

pub struct Watches;

impl Watch for Watches {
    type Sender<T: Send + Sync> = Sender<T>;
    type Receiver<T: Send + Sync> = Receiver<T>;

    fn channel<T: Send + Sync>(first: T) -> (Sender<T>, Receiver<T>) {
        tokio::sync::watch::channel(first)
    }
}

pub trait WatchSender<W: Watch, T: Send + Sync>: Clone + Send + Sync {
    fn send(&self, value: T) -> Result<(), SendError<T>>;
    fn send_if_modified(&self, modify: impl FnOnce(&mut T) -> bool) -> bool;
    fn borrow_watched(&self) -> Ref<'_, T>;
    fn subscribe(&self) -> W::Receiver<T>;

    fn send_if_different(&self, new: T) -> bool
    where
        T: PartialEq,
    {
        self.send_if_modified(|old| (new != *old).then(|| *old = new).is_some())
    }

    fn send_if_greater(&self, new: T) -> bool
    where
        T: PartialOrd,
    {
        self.send_if_modified(|old| (new > *old).then(|| *old = new).is_some())
    }
}

impl<T: Send + Sync> WatchSender<Watches, T> for Sender<T> {
    fn send(&self, value: T) -> Result<(), SendError<T>> {
        self.send(value)
    }

    fn send_if_modified(&self, modify: impl FnOnce(&mut T) -> bool) -> bool {
        self.send_if_modified(modify)
    }

    fn borrow_watched(&self) -> Ref<'_, T> {
        self.borrow()
    }

    fn subscribe(&self) -> Receiver<T> {
        self.subscribe()
    }
}

pub trait WatchReceiver<W, T: Send + Sync>: Clone + Send + Sync {
    fn changed(&mut self) -> impl Future<Output = Result<(), RecvError>> + Send;
    fn borrow_watched(&self) -> Ref<'_, T>;
    fn borrow_and_update(&mut self) -> Ref<'_, T>;
    fn wait_until(&mut self, holds: impl Fn(&T) -> bool + Send) -> impl Future<Output = Result<T, RecvError>> + Send
    where
        T: Clone;

    fn wait_until_ge(&mut self, least: &T) -> impl Future<Output = Result<T, RecvError>> + Send
    where
        T: Clone + PartialOrd,
    {
        self.wait_until(move |value| value >= least)
    }
}

impl<T: Send + Sync> WatchReceiver<Watches, T> for Receiver<T> {
    fn changed(&mut self) -> impl Future<Output = Result<(), RecvError>> + Send {
        self.changed()
    }

    fn borrow_watched(&self) -> Ref<'_, T> {
        self.borrow()
    }

    fn borrow_and_update(&mut self) -> Ref<'_, T> {
        self.borrow_and_update()
    }

    async fn wait_until(&mut self, holds: impl Fn(&T) -> bool + Send) -> Result<T, RecvError>
    where
        T: Clone,
    {
        Ok(self.wait_for(holds).await?.clone())
    }
}
