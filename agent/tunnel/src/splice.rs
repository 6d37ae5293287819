//! Joins two upgraded connections.

use std::pin::pin;
use std::time::Duration;

use futures_util::future::{Either, select};
use tokio::io::{AsyncRead, AsyncWrite, AsyncWriteExt, split};
use tokio::time::timeout;

/// The time for which one direction may continue after the other has ended.
const HALF_CLOSED_MAX: Duration = Duration::from_secs(60);

/// Copies in both directions. Data read before an error is still delivered: servers often close without TLS's
/// `close_notify`.
pub async fn splice(one: impl AsyncRead + AsyncWrite, other: impl AsyncRead + AsyncWrite) {
    async fn copy(mut from: impl AsyncRead + Unpin, mut to: impl AsyncWrite + Unpin) {
        drop(tokio::io::copy(&mut from, &mut to).await);
        drop(to.shutdown().await);
    }
    let ((from_one, to_one), (from_other, to_other)) = (split(one), split(other));
    both_directions(copy(from_one, to_other), copy(from_other, to_one)).await;
}

/// Runs both directions of a connection until they end. The second gets at most `HALF_CLOSED_MAX` after the first.
pub async fn both_directions(there: impl Future<Output = ()>, back: impl Future<Output = ()>) {
    let (there, back) = (pin!(there), pin!(back));
    let rest = match select(there, back).await {
        Either::Left(((), back)) => Either::Left(back),
        Either::Right(((), there)) => Either::Right(there),
    };
    timeout(HALF_CLOSED_MAX, rest).await.unwrap_or_default();
}
