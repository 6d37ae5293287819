//! The pull session: follows the changes of a group at a peer that holds them, by cursor.
//!
//! ```text
//!   puller                                   source
//!   Hello { group, cursor, .. }  ────▶
//!                                ◀────       Notice                     (if the puller holds an older one; again when it changes)
//!                                ◀────       Changes, Changes, ...      (bounded batches, back pressure by QUIC)
//!                                ◀────       CaughtUp { heads }         (whenever all is sent)
//!   Heartbeat every second       ────▶
//!                                ◀────       Heartbeat every second, Changes as they come, ...
//! ```
//!
//! A session keeps no state that outlives it: after any error the puller begins another one from the cursor of what it
//! holds durably. A side that hears nothing for [`Beat::silence_max`] gives up.

use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use hanse_base::id::GroupId;
use hanse_base::net::BoxFuture;
use tokio::task::JoinSet;
use tokio::time::{MissedTickBehavior, interval, timeout};

use crate::cursor::{Changes, Cursor, Gap, Position};
use crate::error::LinkError;
use crate::message::{MESSAGE_BYTES_MAX, Message, MessageError, Notice, Refusal};
use crate::stream::{ReceiveHalf, SendHalf, Stream};

/// Provides the changes that a source serves.
pub trait ChangeSource: Send + Sync {
    /// The changes after the cursor. They must be the next ones of one document, at least one, and within
    /// [`crate::message`]'s limits (`CHANGES_MAX`, `BATCH_BYTES_MAX`, `CHANGE_BYTES_MAX`). Must not block.
    fn changes_after(&self, cursor: &Cursor) -> Batch;

    /// The notice of the source's region, if it is newer than `version`. Must not block.
    fn notice_after(&self, version: u64) -> Option<Notice>;

    /// Completes as soon as there is a change after the cursor or a notice newer than `notice`. May complete
    /// spuriously.
    fn more<'a>(&'a self, cursor: &'a Cursor, notice: u64) -> BoxFuture<'a, ()>;
}

/// The data that follows a cursor.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Batch {
    /// The next changes of one document.
    Changes(Changes),
    /// Nothing.
    CaughtUp {
        /// The end position of each document, in document order, at most `POSITIONS_MAX`.
        heads: Vec<Position>,
    },
}

/// The heartbeat interval and the silence timeout of a session.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Beat {
    /// Between two heartbeats.
    pub interval: Duration,
    /// The longest time without a byte from the other side.
    pub silence_max: Duration,
}

impl Default for Beat {
    fn default() -> Self {
        Self { interval: Duration::from_secs(1), silence_max: Duration::from_secs(3) }
    }
}

/// The reason why a session ended.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum SessionError {
    /// The stream failed. Start a new session.
    #[error(transparent)]
    Link(#[from] LinkError),
    /// The other side ended the session. Start a new one.
    #[error("the other side ended the session")]
    Ended,
    /// The other side was silent for too long. Start a new session.
    #[error("nothing heard for {0:?}")]
    Silent(Duration),
    /// The source does not serve this session. Ask another one, or later.
    #[error("the source refused: {0:?}")]
    Refused(Refusal),
    /// A received message cannot be decoded, or one of ours cannot be encoded: a bug.
    #[error("a message cannot be used: {0}")]
    Message(#[from] MessageError),
    /// The source's changes do not follow the cursor: a bug in the source.
    #[error(transparent)]
    Gap(#[from] Gap),
    /// The other side sent an unexpected message: a bug on its side.
    #[error("a message out of place")]
    OutOfPlace,
}

/// The puller's side of a session.
#[derive(Debug)]
pub struct Puller {
    inbox: Inbox,
    cursor: Cursor,
    notice: u64,
    /// Sends heartbeats, also while the caller is busy with a batch. Ends with the puller.
    heart: JoinSet<()>,
}

/// One item that a puller receives.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Pulled {
    /// The next changes, checked to follow those before.
    Changes(Changes),
    /// All existing changes have been delivered.
    CaughtUp {
        /// The end position of each document.
        heads: Vec<Position>,
    },
    /// A notice of the source's region, newer than all earlier ones.
    Notice(Notice),
}

impl Puller {
    /// Starts a session on a newly opened stream. Requests the group's changes after the cursor, and its region's
    /// notice if that is newer than version `notice` (0 for any).
    ///
    /// # Errors
    /// The stream failed, or the cursor has too many positions.
    pub async fn start(
        stream: Stream,
        group: GroupId,
        cursor: Cursor,
        notice: u64,
        beat: Beat,
    ) -> Result<Self, SessionError> {
        let (mut send, receive) = stream.split();
        let hello = Message::Hello { group, cursor: cursor.clone(), notice };
        send.write_frame(hello.encode()?).await?;
        let mut heart = JoinSet::new();
        heart.spawn(async move {
            // Ignore the error: the reading half fails too.
            drop(heartbeats(&mut send, beat.interval).await);
        });
        Ok(Self { inbox: Inbox { receive, silence_max: beat.silence_max }, cursor, notice, heart })
    }

    /// Waits for the next batch. May be cancelled: nothing is lost. A caller that takes long for a batch slows the
    /// source down, and loses nothing.
    ///
    /// # Errors
    /// The session has ended.
    pub async fn next(&mut self) -> Result<Pulled, SessionError> {
        loop {
            match self.inbox.next().await? {
                Message::Changes(changes) => {
                    self.cursor.advance(&changes)?;
                    return Ok(Pulled::Changes(changes));
                }
                Message::CaughtUp { heads } => return Ok(Pulled::CaughtUp { heads }),
                Message::Notice(notice) if notice.version > self.notice => {
                    self.notice = notice.version;
                    return Ok(Pulled::Notice(notice));
                }
                Message::Heartbeat => {}
                Message::Refused(refusal) => return Err(SessionError::Refused(refusal)),
                Message::Notice(_) | Message::Hello { .. } => return Err(SessionError::OutOfPlace),
            }
        }
    }

    /// The position after everything that [`Puller::next`] has returned.
    #[must_use]
    pub const fn cursor(&self) -> &Cursor {
        &self.cursor
    }

    /// Ends the session; so does a drop.
    pub fn end(mut self) {
        self.heart.abort_all();
    }
}

/// The source's side: serves a session on a stream that a peer has opened, until it ends. `open` returns the source for
/// a group, if this daemon holds it. It must finish within the puller's silence timeout.
///
/// # Errors
/// Always, eventually: the reason why the session ended.
pub async fn serve<Opening>(
    stream: Stream,
    beat: Beat,
    open: impl FnOnce(GroupId) -> Opening,
) -> Result<Infallible, SessionError>
where
    Opening: Future<Output = Option<Arc<dyn ChangeSource>>>,
{
    let (mut send, receive) = stream.split();
    let mut inbox = Inbox { receive, silence_max: beat.silence_max };
    let (source, held) = match inbox.next().await {
        Ok(Message::Hello { group, cursor, notice }) => match open(group).await {
            Some(source) => (source, (cursor, notice)),
            None => return refuse(send, Refusal::UnknownGroup).await,
        },
        Ok(_) => return Err(SessionError::OutOfPlace),
        Err(SessionError::Message(MessageError::Version(_))) => return refuse(send, Refusal::UnknownVersion).await,
        Err(error) => return Err(error),
    };
    // Keep reading the puller's heartbeats while a write is blocked.
    tokio::select! {
        ended = listen(&mut inbox) => ended,
        ended = feed(&mut send, source.as_ref(), held, beat) => ended,
    }
}

async fn refuse(mut send: SendHalf, refusal: Refusal) -> Result<Infallible, SessionError> {
    send.write_frame(Message::Refused(refusal).encode()?).await?;
    send.finish()?;
    Err(SessionError::Refused(refusal))
}

async fn listen(inbox: &mut Inbox) -> Result<Infallible, SessionError> {
    loop {
        match inbox.next().await? {
            Message::Heartbeat => {}
            _ => return Err(SessionError::OutOfPlace),
        }
    }
}

async fn feed(
    send: &mut SendHalf,
    source: &dyn ChangeSource,
    (mut cursor, mut known): (Cursor, u64),
    beat: Beat,
) -> Result<Infallible, SessionError> {
    let mut said_caught_up = false;
    loop {
        // Send the notice first, so that a long history does not delay the puller's knowledge of the region's members.
        if let Some(notice) = source.notice_after(known).filter(|notice| notice.version > known) {
            known = notice.version;
            send.write_frame(Message::Notice(notice).encode()?).await?;
        }
        match source.changes_after(&cursor) {
            Batch::Changes(changes) => {
                cursor.advance(&changes)?;
                send.write_frame(Message::Changes(changes).encode()?).await?;
                said_caught_up = false;
                // Yield, so that a long history does not starve other tasks while the flow control windows are open.
                tokio::task::yield_now().await;
            }
            Batch::CaughtUp { heads } => {
                if !said_caught_up {
                    send.write_frame(Message::CaughtUp { heads }.encode()?).await?;
                    said_caught_up = true;
                }
                more_or_beat(send, source, &cursor, known, beat.interval).await?;
            }
        }
    }
}

/// Waits until there is more to send, and sends heartbeats meanwhile.
async fn more_or_beat(
    send: &mut SendHalf,
    source: &dyn ChangeSource,
    cursor: &Cursor,
    known: u64,
    pause: Duration,
) -> Result<(), SessionError> {
    // Two steps, so that a heartbeat is written whole: writing must not be cancelled.
    while timeout(pause, source.more(cursor, known)).await.is_err() {
        send.write_frame(Message::Heartbeat.encode()?).await?;
    }
    Ok(())
}

async fn heartbeats(send: &mut SendHalf, pause: Duration) -> Result<Infallible, SessionError> {
    let heartbeat = Message::Heartbeat.encode()?;
    let mut ticks = interval(pause);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        ticks.tick().await;
        send.write_frame(heartbeat.clone()).await?;
    }
}

/// Reads messages, and notices silence.
#[derive(Debug)]
struct Inbox {
    receive: ReceiveHalf,
    silence_max: Duration,
}

impl Inbox {
    async fn next(&mut self) -> Result<Message, SessionError> {
        loop {
            let before = self.receive.received();
            match timeout(self.silence_max, self.receive.read_frame(MESSAGE_BYTES_MAX)).await {
                Ok(Ok(Some(frame))) => return Ok(Message::decode(frame)?),
                Ok(Ok(None)) => return Err(SessionError::Ended),
                Ok(Err(error)) => return Err(error.into()),
                // A long message on a slow link is not silence.
                Err(_elapsed) if self.receive.received() > before => {}
                Err(_elapsed) => return Err(SessionError::Silent(self.silence_max)),
            }
        }
    }
}
