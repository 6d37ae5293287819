//! The control connection: one message on each line, and empty lines as heartbeats.

use std::io;
use std::pin::pin;
use std::time::Duration;

use futures_util::{Stream, StreamExt};
use serde::Serialize;
use serde::de::DeserializeOwned;
use tokio::io::{AsyncBufReadExt, AsyncRead, AsyncWrite, AsyncWriteExt, BufReader};
use tokio::time::timeout;

const HEARTBEAT: Duration = Duration::from_millis(250);
/// Silence is counted in missed heartbeats, not in elapsed time, so that a pause of this process is not blamed on the
/// peer.
const SILENT_BEATS_MAX: u32 = 6;
const LINE_BYTES_MAX: usize = 4 << 20;

/// The reason why a control connection ended.
#[derive(Debug, thiserror::Error)]
pub enum Ended {
    /// An orderly close.
    #[error("the connection was closed")]
    Closed,
    /// The peer is frozen or partitioned.
    #[error("no heartbeat for {:?}", HEARTBEAT * SILENT_BEATS_MAX)]
    Silent,
    /// An I/O error on the socket.
    #[error("the connection broke: {0}")]
    Broken(#[from] io::Error),
    /// Protocol violation by the peer.
    #[error("a message is longer than {LINE_BYTES_MAX} bytes")]
    TooLong,
    /// Protocol violation by the peer.
    #[error("a message cannot be read: {0}")]
    Malformed(#[from] serde_json::Error),
}

/// Sends and receives messages until the connection ends.
pub async fn converse<Out: Serialize, In: DeserializeOwned>(
    connection: impl AsyncRead + AsyncWrite,
    outgoing: impl Stream<Item = Out>,
    incoming: impl FnMut(In),
) -> Ended {
    let (read, write) = tokio::io::split(connection);
    let ended = tokio::select! {
        ended = receive(read, incoming) => ended,
        ended = send(write, outgoing) => ended,
    };
    ended.err().unwrap_or(Ended::Closed)
}

async fn send<Out: Serialize>(
    mut write: impl AsyncWrite + Unpin,
    outgoing: impl Stream<Item = Out>,
) -> Result<(), Ended> {
    let mut outgoing = pin!(outgoing);
    loop {
        let mut line = match timeout(HEARTBEAT, outgoing.next()).await {
            Ok(Some(message)) => serde_json::to_vec(&message)?,
            Ok(None) => return Ok(()),
            Err(_) => Vec::new(),
        };
        line.push(b'\n');
        write.write_all(&line).await?;
        write.flush().await?;
    }
}

async fn receive<In: DeserializeOwned>(
    read: impl AsyncRead + Unpin,
    mut incoming: impl FnMut(In),
) -> Result<(), Ended> {
    let (mut read, mut line, mut silent) = (BufReader::new(read), Vec::new(), 0);
    while silent < SILENT_BEATS_MAX {
        let Ok(bytes) = timeout(HEARTBEAT, read.fill_buf()).await else {
            silent += 1;
            continue;
        };
        silent = 0;
        let Some(piece) = bytes?.split_inclusive(|byte| *byte == b'\n').next() else { return Ok(()) };
        line.extend_from_slice(piece);
        let taken = piece.len();
        read.consume(taken);
        match &line[..] {
            _ if line.len() > LINE_BYTES_MAX => return Err(Ended::TooLong),
            [b'\n'] => line.clear(),
            [.., b'\n'] => incoming(serde_json::from_slice(&std::mem::take(&mut line))?),
            _ => {}
        }
    }
    Err(Ended::Silent)
}

#[cfg(test)]
mod tests {
    use futures_util::stream;
    use proptest::prelude::*;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn heartbeats_keep_a_quiet_connection_and_a_frozen_side_ends_it() {
        let (one, other) = tokio::io::duplex(64);
        let mut sides = [one, other].map(|side| Box::pin(converse(side, stream::pending::<u8>(), drop::<u8>)));
        assert!(timeout(Duration::from_secs(60), futures_util::future::select_all(&mut sides)).await.is_err());
        assert!(matches!(timeout(Duration::from_secs(2), &mut sides[0]).await, Ok(Ended::Silent)));
    }

    #[tokio::test]
    async fn an_endless_line_and_one_that_is_no_message_are_refused() {
        assert!(matches!(receive(tokio::io::repeat(b' '), drop::<u8>).await, Err(Ended::TooLong)));
        assert!(matches!(receive(&b"\n\xff\n"[..], drop::<u8>).await, Err(Ended::Malformed(_))));
    }

    proptest! {
        #[test]
        fn messages_arrive_whole_in_pieces_of_any_size(sent in prop::collection::vec("(?s).*", 0..8), piece in 1_usize..40) {
            let ((one, other), mut got) = (tokio::io::duplex(piece), Vec::<String>::new());
            let both = async { tokio::try_join!(send(one, stream::iter(&sent)), receive(other, |text| got.push(text))) };
            tokio::runtime::Builder::new_current_thread().enable_time().build().unwrap().block_on(both).unwrap();
            prop_assert_eq!(got, sent);
        }
    }
}
