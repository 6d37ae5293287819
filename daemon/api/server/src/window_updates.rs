//! Reads a flood of small HTTP/2 window updates in bulk.
//!
//! Go's HTTP/2 client sends a window update whenever the program has read 4 KiB (`inflowMinRefresh` in
//! `x/net/http2/flow.go`), and gzip reads no more than that at once. Each update would wake the connection to write 4
//! KiB, which costs three times as much as the list itself. So reading pauses briefly on a connection that receives
//! only such updates. A request that arrives meanwhile waits until the pause ends.

use std::pin::Pin;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use tokio::time::{Instant, Sleep, sleep};

/// Counts the consecutive small window updates of a connection.
#[derive(Default)]
pub(super) struct WindowUpdates {
    /// The time of the first update, and the count.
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

    /// Records the bytes that were read.
    pub(super) fn read(&mut self, bytes: &[u8]) {
        self.run = small_updates(bytes).map(|count| {
            let (since, before) = self.run.filter(|(since, _)| since.elapsed() < PAUSE).unwrap_or((Instant::now(), 0));
            (since, before + count)
        });
    }

    /// Records that there is nothing more to read, which may start a pause.
    pub(super) fn drained(&mut self) {
        if self.run.take_if(|(_, count)| *count >= FLOOD_UPDATES_MIN).is_some() {
            self.pause = Some(Box::pin(sleep(PAUSE)));
        }
    }
}

/// Counts the `WINDOW_UPDATE` frames (RFC 9113 §6.9) in `bytes`. Returns `None` if there is anything else, or if an
/// increment is a full frame (16 KiB) or more.
fn small_updates(bytes: &[u8]) -> Option<usize> {
    let (frames, rest) = bytes.as_chunks::<13>();
    let is_small = |frame: &[u8; 13]| matches!(frame, [0, 0, 4, 8, 0, _, _, _, _, 0, 0, 0..0x40, _]);
    (rest.is_empty() && frames.iter().all(is_small)).then_some(frames.len())
}

const PAUSE: Duration = Duration::from_millis(4);
/// This many updates within `PAUSE` are a flood. They correspond to 8 MB a second.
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

    /// The total pause of a connection that sends `reads` at intervals of `apart`.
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
