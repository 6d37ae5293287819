//! Simulated clients: their operations and the histories that they record.

use std::time::Duration;

use serde_json::Value;
use tokio::sync::watch;

use crate::dice::Dice;
use crate::message::{Answer, Call, Http};
use crate::wire::{End, Lost, Wire};
use crate::world::World;

pub mod budgets;
pub mod exports;
pub mod moves;
pub mod objects;
pub mod store;
pub mod watcher;
pub mod workspaces;

/// State common to all clients.
pub struct Seat {
    /// Its number.
    pub number: usize,
    /// Its network endpoint.
    pub end: End,
    /// The daemons that it can call: those of its region.
    pub daemons: Vec<End>,
    /// The daemon that last failed to respond. The next request goes to another, as with a client that has several
    /// addresses.
    pub shunned: Option<End>,
    /// Longest pause between two operations.
    pub think_ms_max: u64,
    /// The network.
    pub wire: Wire,
    /// The source of its random choices.
    pub dice: Dice,
    /// Becomes true when the client must stop.
    pub stop: watch::Receiver<bool>,
}

impl Seat {
    /// A client of a region.
    #[must_use]
    pub fn new(world: &World, region: usize, number: usize, dice: Dice, stop: watch::Receiver<bool>) -> Self {
        let (end, think_ms_max) = (world.clients_of(region), world.plan.think_ms_max);
        Self {
            number,
            end,
            daemons: world.neighbours(end),
            shunned: None,
            think_ms_max,
            wire: world.wire.clone(),
            dice,
            stop,
        }
    }

    /// Whether the client must stop.
    #[must_use]
    pub fn is_over(&self) -> bool {
        *self.stop.borrow()
    }

    /// Sleeps for a random think time.
    pub async fn think(&mut self) {
        let pause = Duration::from_millis(self.dice.between(0, self.think_ms_max));
        tokio::time::sleep(pause).await;
    }

    /// Calls one of the daemons.
    ///
    /// # Errors
    /// See [`Lost`].
    pub async fn call(&mut self, call: Call) -> Result<Answer, Lost> {
        let others = self.daemons.iter().filter(|daemon| Some(**daemon) != self.shunned).copied();
        let others: Vec<End> = others.collect();
        let daemon = *self.dice.pick(if others.is_empty() { &self.daemons } else { &others });
        let response = self.wire.call(self.end, daemon, call, TIMEOUT).await;
        // After the stop signal, a silent daemon is gone for good. Calling it repeatedly would use up the time.
        self.shunned = response.is_err().then_some(daemon).or(self.shunned.filter(|_| self.is_over()));
        response
    }

    /// Sends an API request to one of the daemons. `Null` means no body.
    ///
    /// # Errors
    /// See [`Lost`].
    pub async fn ask(&mut self, method: &'static str, target: String, body: &Value) -> Result<(u16, Vec<u8>), Lost> {
        self.ask_as("admin", method, target, body).await
    }

    /// As [`Seat::ask`], with the token of a user.
    ///
    /// # Errors
    /// See [`Lost`].
    pub async fn ask_as(
        &mut self,
        user: &str,
        method: &'static str,
        target: String,
        body: &Value,
    ) -> Result<(u16, Vec<u8>), Lost> {
        let body = if body.is_null() { String::new() } else { body.to_string() };
        match self.call(Call::Http(Http { user: user.to_owned(), method, target, body })).await? {
            Answer::Http { status, body } => Ok((status, body.to_vec())),
            _ => Err(Lost::NoResponse("another answer")),
        }
    }
}

/// A client's request timeout.
const TIMEOUT: Duration = Duration::from_secs(7);
