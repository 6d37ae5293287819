//! Ports of this machine that belong to one test, whichever other tests run in this process or in another.
//!
//! A test leases a block by listening on its last port. The kernel gives that port to one socket only, and frees it when the
//! process ends. The blocks lie below the ephemeral ports, so no outgoing connection takes the port of a daemon that is down.

use std::net::{Ipv4Addr, SocketAddr, TcpListener};
use std::sync::atomic::{AtomicU16, AtomicU32, Ordering};
use std::time::{Duration, Instant};

use anyhow::{Result, ensure};

/// Above the ports of `jepsen` and `tests/side-by-side`. The last block ends below 32768.
const FIRST_PORT: u16 = 26_400;
const BLOCKS: u16 = 31;
const BLOCK_PORTS: u16 = 200;
/// The first part of a block is for `hansed up`, which takes ten ports a daemon.
const UP_PORTS: u16 = 150;
/// A machine with many cores runs more tests at once than there are blocks.
const LEASE_TIMEOUT: Duration = Duration::from_secs(600);

/// A block of ports, leased until this value is dropped.
pub struct Ports {
    base: u16,
    next_spare: AtomicU16,
    _lease: TcpListener,
}

impl Ports {
    /// Leases a block with room for a `hansed up` of so many daemons.
    ///
    /// # Errors
    /// The daemons do not fit into a block, or no block becomes free.
    pub fn lease(daemons: usize) -> Result<Self> {
        // Blocks are used in rotation, so that a late packet for one federation does not reach the next.
        static ATTEMPTS: AtomicU32 = AtomicU32::new(0);
        ensure!(daemons * 10 <= usize::from(UP_PORTS), "{daemons} daemons do not fit into a block of ports");
        let end = Instant::now() + LEASE_TIMEOUT;
        loop {
            let block = (std::process::id() + ATTEMPTS.fetch_add(1, Ordering::Relaxed)) % u32::from(BLOCKS);
            if let Some(ports) = Self::try_lease(FIRST_PORT + u16::try_from(block)? * BLOCK_PORTS) {
                return Ok(ports);
            }
            ensure!(Instant::now() < end, "no block of ports from {FIRST_PORT} on becomes free");
            std::thread::sleep(Duration::from_millis(20));
        }
    }

    /// The value for `--port-base`.
    #[must_use]
    pub fn base(&self) -> u16 {
        self.base
    }

    /// An address for TCP or UDP that neither `hansed up` nor an earlier call has.
    ///
    /// # Errors
    /// The block is used up.
    pub fn spare_address(&self) -> Result<SocketAddr> {
        let offset = self.next_spare.fetch_add(1, Ordering::Relaxed);
        ensure!(offset < BLOCK_PORTS - 1, "the spare ports of the block at {} are used up", self.base);
        Ok((Ipv4Addr::LOCALHOST, self.base + offset).into())
    }

    fn try_lease(base: u16) -> Option<Self> {
        let last = base + BLOCK_PORTS - 1;
        let lease = TcpListener::bind((Ipv4Addr::LOCALHOST, last)).ok()?;
        // Daemons can outlive a test that was killed. The kernel's table shows them without a probe.
        let is_used = listening().any(|port| (base..last).contains(&port));
        (!is_used).then(|| Self { base, next_spare: AtomicU16::new(UP_PORTS), _lease: lease })
    }
}

/// The ports of listening TCP sockets and of all UDP sockets (proc_net(5)).
///
/// Binding a port to try it would race: a child that another thread is starting holds every socket until its `exec`.
fn listening() -> impl Iterator<Item = u16> {
    const TCP_LISTEN: &str = "0A";
    ["tcp", "tcp6", "udp", "udp6"].into_iter().flat_map(|table| {
        let text = std::fs::read_to_string(format!("/proc/net/{table}")).unwrap_or_default();
        let port = |line: &str| {
            let [_, local, _, state, ..] = line.split_whitespace().collect::<Vec<_>>()[..] else { return None };
            let port = u16::from_str_radix(local.rsplit_once(':')?.1, 16).ok()?;
            (table.starts_with("udp") || state == TCP_LISTEN).then_some(port)
        };
        text.lines().filter_map(port).collect::<Vec<_>>()
    })
}
