//! The pool of reusable connections.

use std::collections::VecDeque;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tokio::time::Instant;

use crate::EGRESS_IDLE_CONNECTIONS_MAX;
use crate::connect::Sender;
use crate::endpoint::Destination;

/// Holds at most [`EGRESS_IDLE_CONNECTIONS_MAX`] connections, least recently used first. An HTTP/2 connection is in the
/// pool from the start and is shared. An HTTP/1.1 connection is in the pool only while idle.
#[derive(Default)]
pub(crate) struct Pool(Mutex<VecDeque<Idle>>);

struct Idle {
    destination: Destination,
    sender: Sender,
    since: Instant,
}

impl Pool {
    /// A connection to the destination.
    pub(crate) fn take(&self, destination: &Destination) -> Option<Sender> {
        let mut idle = self.idle();
        let now = Instant::now();
        idle.retain(|entry| !entry.sender.is_closed() && now - entry.since < IDLE_MAX);
        let at = idle.iter().rposition(|entry| entry.destination == *destination)?;
        let mut entry = idle.remove(at)?;
        let Some(shared) = entry.sender.shared() else { return Some(entry.sender) };
        entry.since = now;
        idle.push_back(entry);
        Some(shared)
    }

    /// Makes a new connection available to other calls at once, if its protocol supports multiplexing.
    pub(crate) fn share(&self, destination: &Destination, sender: &Sender) {
        if let Some(sender) = sender.shared() {
            self.push(destination.clone(), sender);
        }
    }

    /// Removes the shared connections to the destination from the pool. Calls that already use one continue.
    pub(crate) fn forget_shared(&self, destination: &Destination) {
        self.idle().retain(|entry| entry.destination != *destination || entry.sender.shared().is_none());
    }

    /// Returns a connection to the pool after its last response was read completely.
    pub(crate) fn give_back(&self, destination: Destination, sender: Sender) {
        if sender.shared().is_none() && !sender.is_closed() {
            self.push(destination, sender);
        }
    }

    fn push(&self, destination: Destination, sender: Sender) {
        let mut idle = self.idle();
        if idle.len() >= EGRESS_IDLE_CONNECTIONS_MAX {
            idle.pop_front();
        }
        idle.push_back(Idle { destination, sender, since: Instant::now() });
    }

    fn idle(&self) -> MutexGuard<'_, VecDeque<Idle>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// A connection that has been idle for longer is not reused: the server or a middlebox may have dropped it.
const IDLE_MAX: Duration = Duration::from_secs(90);
