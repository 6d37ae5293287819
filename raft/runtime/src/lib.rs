//! Stands in for `openraft-rt` 0.10.2, which openraft 0.10.2 requires. Cargo could not resolve that version when this
//! was last checked (December 2026): the newest that it found was 0.10.0-alpha.37.
//!
//! It declares what openraft calls, and implements it on tokio's own types. Once `cargo info openraft-rt@0.10.2`
//! succeeds outside this workspace, delete this crate and use the original's `DeterministicRng<TokioRuntime>`
//! for [`SeededTokio`].

#![expect(missing_docs, reason = "openraft dictates the names, and each does what tokio's item of that name does")]

use std::any::Any;
use std::pin::Pin;

pub mod instant;
pub mod mpsc;
pub mod mutex;
pub mod oneshot;
mod runtime;
mod seeded;
pub mod watch;

pub use std::marker::{Send as OptionalSend, Sync as OptionalSync};

pub use futures_util::stream::BoxStream;

pub use crate::instant::Instant;
pub use crate::mpsc::{Mpsc, MpscReceiver, MpscSender, MpscWeakSender, SendError, TryRecvError};
pub use crate::mutex::Mutex;
pub use crate::oneshot::{Oneshot, OneshotSender};
pub use crate::runtime::{AsyncRuntime, CancelHandle, Select2, Select3, Select4};
pub use crate::seeded::SeededTokio;
pub use crate::watch::{RecvError, Watch, WatchReceiver, WatchSender};

pub type BoxAny = Box<dyn Any + Send>;
pub type BoxIterator<'a, T> = Box<dyn Iterator<Item = T> + Send + 'a>;
pub type BoxFuture<'a, T = ()> = Pin<Box<dyn Future<Output = T> + Send + 'a>>;
pub type BoxOnce<'a, A, T = ()> = Box<dyn FnOnce(&A) -> T + Send + 'a>;
pub type BoxAsyncOnceMut<'a, A, T = ()> = Box<dyn FnOnce(&mut A) -> BoxFuture<'_, T> + Send + 'a>;
pub type BoxMaybeAsyncOnceMut<'a, A, T = ()> = Box<dyn FnOnce(&mut A) -> Option<BoxFuture<'_, T>> + Send + 'a>;

/// A name that openraft exports and never uses.
pub mod testing {
    pub struct Suite;
}
