//! Reads a flood of small window updates in bulk.
//!
//! Go's HTTP/2 client gives its windows back whenever the program has read 4 KiB (`inflowMinRefresh` in `x/net/http2/flow.go`), and gzip
//! reads no more at once. Each update would wake the connection, and let it write 4 KiB: this costs three times what the list itself does.
//! So a connection that hears nothing else is not read for a moment. A request that comes meanwhile waits for the end of that moment.

use std::pin::Pin;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use tokio::time::{Instant, Sleep, sleep};

/// The small window updates that a connection has sent in a row.
#[derive(Default)]
pub(super) struct WindowUpdates {
    /// When the first came, and how many there are.
    run: Option<(Instant, usize)>,
    pause: Option<Pin<Box<Sleep>>>,
}

impl WindowUpdates {
    /// Ready when the connection may be read.
    pub(super) fn poll_pause(&mut self, context: &mut Context<'_>) -> Poll<()> {
        if let Some(pause) = &mut self.pause {
            ready!(pause.as_mut().poll(context));
            self.pause = None;
        }
        Poll::Ready(())
    }

    /// Notes what was read.
    pub(super) fn read(&mut self, bytes: &[u8]) {
        self.run = small_updates(bytes).map(|count| {
            let (since, before) = self.run.filter(|(since, _)| since.elapsed() < PAUSE).unwrap_or((Instant::now(), 0));
            (since, before + count)
        });
    }

    /// Notes that there is nothing more to read. A pause may begin.
    pub(super) fn drained(&mut self) {
        if self.run.take_if(|(_, count)| *count >= FLOOD_UPDATES_MIN).is_some() {
            self.pause = Some(Box::pin(sleep(PAUSE)));
        }
    }
}

/// How many `WINDOW_UPDATE` frames (RFC 9113 §6.9) the bytes are, if they are nothing else and each gives less than a frame's room.
fn small_updates(bytes: &[u8]) -> Option<usize> {
    let (frames, rest) = bytes.as_chunks::<13>();
    let is_small = |frame: &[u8; 13]| matches!(frame, [0, 0, 4, 8, 0, _, _, _, _, 0, 0, 0..0x40, _]);
    (rest.is_empty() && frames.iter().all(is_small)).then_some(frames.len())
}

const PAUSE: Duration = Duration::from_millis(4);
/// Within the time of a pause. They stand for 8 MB a second.
const FLOOD_UPDATES_MIN: usize = 16;

#[cfg(test)]
mod tests {
    use std::future::poll_fn;
    use std::time::Duration;

    use tokio::time::{Instant, sleep};

    use super::{PAUSE, WindowUpdates};

    fn update(bytes: u32) -> Vec<u8> {
        [[0, 0, 4, 8, 0, 0, 0, 0, 1].as_slice(), &bytes.to_be_bytes()].concat()
    }

    /// How long a connection is not read in all that sends these, so far apart.
    async fn paused(reads: &[Vec<u8>], apart: Duration) -> Duration {
        let (mut updates, mut paused) = (WindowUpdates::default(), Duration::ZERO);
        for bytes in reads {
            updates.read(bytes);
            updates.drained();
            let before = Instant::now();
            poll_fn(|context| updates.poll_pause(context)).await;
            paused += before.elapsed();
            if !apart.is_zero() {
                sleep(apart).await;
            }
        }
        paused
    }

    #[tokio::test(start_paused = true)]
    async fn only_a_flood_of_small_updates_makes_a_connection_pause() {
        let (now, request) = (Duration::ZERO, vec![0, 0, 4, 1, 5, 0, 0, 0, 1, 0x82, 0x87, 0x84, 0xbe]);
        assert_eq!(paused(&vec![update(4096); 16], now).await, PAUSE);
        assert_eq!(paused(&[update(4096).repeat(16)], now).await, PAUSE);
        assert_eq!(paused(&vec![update(4096); 99], Duration::from_millis(1)).await, now, "a watch");
        assert_eq!(paused(&vec![update(32_768); 99], now).await, now, "a client with a small window");
        assert_eq!(paused(&[update(4096).repeat(15), request, update(4096)], now).await, now, "requests between");
    }
}
