//! Channels for one value.

use tokio::sync::oneshot::{self, Receiver, Sender};

pub trait Oneshot {
    type Sender<T: Send>: OneshotSender<T>;
    type Receiver<T: Send>: Future<Output = Result<T, Self::ReceiverError>> + Send + Unpin;
    type ReceiverError: std::error::Error + Send;

    fn channel<T: Send>() -> (Self::Sender<T>, Self::Receiver<T>);
}

pub struct Oneshots;

impl Oneshot for Oneshots {
    type Sender<T: Send> = Sender<T>;
    type Receiver<T: Send> = Receiver<T>;
    type ReceiverError = oneshot::error::RecvError;

    fn channel<T: Send>() -> (Sender<T>, Receiver<T>) {
        oneshot::channel()
    }
}

pub trait OneshotSender<T>: Send {
    fn send(self, value: T) -> Result<(), T>;
}

impl<T: Send> OneshotSender<T> for Sender<T> {
    fn send(self, value: T) -> Result<(), T> {
        self.send(value)
    }
}
