//! The product's `Transport` trait, implemented on the simulated network.

use std::collections::BTreeMap;
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

use bytes::Bytes;
use hanse_base::id::{DaemonId, RegionName};
use hanse_base::net::BoxFuture;
use hanse_sync::error::LinkError;
use hanse_sync::mesh::{Incoming, LinkState, LinkStatus};
use hanse_sync::peer::{Peer, PeerId};
use hanse_sync::pipe::{Outside, pipe};
use hanse_sync::stream::Stream;
use hanse_sync::stream_kind::StreamKind;
use hanse_sync::transport::Transport;
use tokio::sync::watch;
use tokio::task::JoinSet;

use crate::process::{daemon_at, end_of};
use crate::wire::pipes::{PipeId, Tap};
use crate::wire::{End, Wire};

/// The links of one process.
pub struct SimLinks {
    wire: Wire,
    here: End,
    regions: Arc<BTreeMap<DaemonId, RegionName>>,
    /// Stands for the beginning of the simulation.
    origin: Instant,
    /// The tasks that move the chunks of open pipes.
    pumps: Mutex<JoinSet<()>>,
}

impl SimLinks {
    /// Creates the links from an endpoint to all daemons.
    #[must_use]
    pub fn new(wire: Wire, here: End, regions: Arc<BTreeMap<DaemonId, RegionName>>) -> Arc<Self> {
        Arc::new(Self { wire, here, regions, origin: Instant::now(), pumps: Mutex::default() })
    }

    /// Accepts a stream that another daemon has opened.
    #[must_use]
    pub fn accept(&self, from: End, id: PipeId, stream_kind: StreamKind) -> Option<Incoming> {
        let daemon = daemon_at(from);
        let region = self.regions.get(&daemon)?.clone();
        let (stream, outside) = pipe(daemon, FRAME_BYTES_MAX, PIECES_MAX);
        let tap = Tap { arrived: outside.arrived.clone(), stop: outside.stop.clone() };
        self.wire.accept_pipe(id, tap).then(|| {
            self.pump(id, 1, outside);
            Incoming { peer: PeerId { daemon, region }, stream_kind, stream }
        })
    }

    fn stream(&self, to: DaemonId, stream_kind: StreamKind) -> Result<Stream, LinkError> {
        if !self.regions.contains_key(&to) {
            return Err(LinkError::UnknownPeer(to));
        }
        let (stream, outside) = pipe(to, FRAME_BYTES_MAX, PIECES_MAX);
        let tap = Tap { arrived: outside.arrived.clone(), stop: outside.stop.clone() };
        let opened = self.wire.open_pipe(self.here, end_of(to), stream_kind, tap);
        let id = opened.map_err(|why| LinkError::Unreachable { daemon: to, why: why.to_owned() })?;
        self.pump(id, 0, outside);
        Ok(stream)
    }

    fn pump(&self, id: PipeId, side: usize, outside: Outside) {
        let mut pumps = self.pumps.lock().unwrap_or_else(PoisonError::into_inner);
        while pumps.try_join_next().is_some() {}
        pumps.spawn(forward(self.wire.clone(), id, side, outside));
    }

    fn status(&self, daemon: DaemonId, region: &RegionName) -> LinkStatus {
        let end = end_of(daemon);
        // The product recognizes a new link by this.
        let since = self.origin + self.wire.linked_at(self.here, end);
        let state = if self.wire.is_open(self.here, end) {
            // Fixed round-trip times, as without load, so that the nearest daemon is tried first.
            let is_near = self.regions.get(&daemon_at(self.here)) == Some(region);
            LinkState::Connected { rtt: Duration::from_millis(if is_near { 1 } else { 50 }), since }
        } else {
            LinkState::Down { why: "no link".to_owned(), not_a_member: false, since }
        };
        let address = SocketAddr::from((Ipv4Addr::LOCALHOST, 1));
        let peer = Peer { daemon, region: region.clone(), address };
        LinkStatus { peer, bulk: state.clone(), state, bytes_in: 0, bytes_out: 0 }
    }
}

async fn forward(wire: Wire, id: PipeId, side: usize, outside: Outside) {
    let Outside { mut sent, arrived, mut stopped, stop: _stop } = outside;
    drop(arrived);
    let mut has_stopped = false;
    loop {
        tokio::select! {
            biased;
            code = reason(&mut stopped), if !has_stopped => {
                has_stopped = true;
                wire.stop_pipe(id, side, code);
            }
            chunk = sent.recv() => {
                let Some(chunk) = chunk else { break };
                // Flow control: wait while the window is full.
                while wire.pieces_on_way(id, side) >= PIECES_MAX {
                    tokio::time::sleep(Duration::from_millis(2)).await;
                }
                if !wire.put_piece(id, side, chunk) {
                    break;
                }
            }
        }
    }
    if !has_stopped {
        let code = reason(&mut stopped).await;
        wire.stop_pipe(id, side, code);
    }
}

/// Waits until a stream's reader has stopped, and returns its stop code.
async fn reason(stopped: &mut watch::Receiver<Option<u32>>) -> u32 {
    // A reader that is gone has dropped the stream.
    stopped.wait_for(Option::is_some).await.ok().and_then(|code| *code).unwrap_or(0)
}

impl Transport for SimLinks {
    fn open(&self, to: DaemonId, stream_kind: StreamKind) -> BoxFuture<'_, Result<Stream, LinkError>> {
        Box::pin(std::future::ready(self.stream(to, stream_kind)))
    }

    fn call(
        &self,
        to: DaemonId,
        stream_kind: StreamKind,
        request: Bytes,
        timeout: Duration,
    ) -> BoxFuture<'_, Result<Bytes, LinkError>> {
        Box::pin(async move {
            let exchange = async {
                let mut stream = self.stream(to, stream_kind)?;
                stream.write_frame(request).await?;
                stream.finish()?;
                stream.read_frame(FRAME_BYTES_MAX).await?.ok_or(LinkError::Truncated)
            };
            match tokio::time::timeout(timeout, exchange).await {
                Ok(Ok(response)) => Ok(response),
                Ok(Err(error)) if error.nothing_done() => Err(error),
                Ok(Err(error)) => Err(LinkError::NoResponse { daemon: to, why: error.to_string() }),
                Err(_elapsed) => Err(LinkError::NoResponse { daemon: to, why: "nothing came in time".to_owned() }),
            }
        })
    }

    fn links(&self) -> Vec<LinkStatus> {
        let here = daemon_at(self.here);
        let others = self.regions.iter().filter(|(daemon, _)| **daemon != here);
        others.map(|(daemon, region)| self.status(*daemon, region)).collect()
    }
}

/// As in the product.
const FRAME_BYTES_MAX: usize = 64 << 20;
/// The most chunks of a stream in flight.
const PIECES_MAX: usize = 64;
