//! The simulated network: independent calls between endpoints, subject to a table of cut links.
//!
//! As on the product's QUIC links, a lost packet is retransmitted and costs time, calls overtake each other, and a call
//! is executed at most once. A link that is cut in one direction is dead in both after a while. Until then, calls sent
//! on it vanish silently.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BinaryHeap};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tokio::sync::oneshot;

use crate::dice::{Dice, mix};
use crate::message::{Answer, Call};
use crate::trace::Trace;
use crate::wire::pipes::{HELD_UP, Pipe, PipeId};

pub mod pipes;

/// A network endpoint: a machine, or the clients of a region.
pub type End = usize;

/// The network's conditions.
#[derive(Debug, Clone)]
pub struct Weather {
    /// The range of one-way delays within a site, in milliseconds.
    pub near_ms: (u64, u64),
    /// The range of one-way delays between sites.
    pub far_ms: (u64, u64),
    /// The least one-way delay between each two sites. If given, it replaces `far_ms`.
    pub distances_ms: Option<[[u64; 4]; 4]>,
    /// Packets per million that are lost and retransmitted.
    pub loss_per_million: u64,
    /// The delay of a retransmission.
    pub again_ms: u64,
    /// Calls per million that get an extra delay.
    pub late_per_million: u64,
    /// The maximum of that delay.
    pub late_ms_max: u64,
    /// The time until a dead link is detected.
    pub silence_ms: u64,
    /// Whether the end of a process is noticed at once.
    pub deaths_are_noticed: bool,
}

/// The reason why a call has no response.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Lost {
    /// Nothing was sent.
    Unreachable(&'static str),
    /// It may have arrived.
    NoResponse(&'static str),
}

/// A call that arrives at a machine.
#[derive(Debug)]
pub struct Arrived {
    /// The sender.
    pub from: End,
    /// The id that the response must quote.
    pub id: u64,
    /// The request.
    pub call: Call,
}

/// The next delivery that is due at an endpoint.
pub enum Due {
    /// A call for a machine.
    Call(End, Arrived),
    /// The network has itself delivered a response or a loss.
    Nothing,
}

/// The network. Clones share the same state.
#[derive(Clone)]
pub struct Wire(Arc<Mutex<State>>);

struct State {
    now: Duration,
    weather: Weather,
    dice: Dice,
    /// The site of each endpoint.
    sites: Vec<usize>,
    /// The generation of the process at each endpoint, if one runs.
    lives: Vec<Option<u64>>,
    /// The cut links, each with the time of the cut.
    cuts: BTreeMap<(End, End), Duration>,
    /// The time at which the last process at each endpoint started.
    started: Vec<Duration>,
    /// The time at which each dead link last came back.
    revived: BTreeMap<(End, End), Duration>,
    queue: BinaryHeap<Reverse<Flight>>,
    waiting: BTreeMap<u64, Waiting>,
    pipes: BTreeMap<PipeId, Pipe>,
    next: u64,
    trace: Trace,
}

struct Waiting {
    caller: End,
    response: oneshot::Sender<Result<Answer, Lost>>,
}

struct Flight {
    at: Duration,
    number: u64,
    from: End,
    to: End,
    /// The process that it was sent to.
    life: Option<u64>,
    id: u64,
    packet: Packet,
}

enum Packet {
    Call(Call),
    Answer(Answer),
    /// The process at the other end has ended.
    Reset,
    /// The next chunk of a pipe is due.
    Chunk(PipeId, usize),
}

impl PartialEq for Flight {
    fn eq(&self, other: &Self) -> bool {
        (self.at, self.number) == (other.at, other.number)
    }
}

impl Eq for Flight {}

impl PartialOrd for Flight {
    fn partial_cmp(&self, other: &Self) -> Option<std::cmp::Ordering> {
        Some(self.cmp(other))
    }
}

impl Ord for Flight {
    fn cmp(&self, other: &Self) -> std::cmp::Ordering {
        (self.at, self.number).cmp(&(other.at, other.number))
    }
}

impl Wire {
    /// Creates a network with one endpoint at each of these sites. No process runs yet.
    #[must_use]
    pub fn new(sites: Vec<usize>, weather: Weather, dice: Dice, trace: Trace) -> Self {
        let (lives, started) = (vec![None; sites.len()], vec![Duration::ZERO; sites.len()]);
        Self(Arc::new(Mutex::new(State {
            now: Duration::ZERO,
            weather,
            dice,
            sites,
            lives,
            cuts: BTreeMap::new(),
            started,
            revived: BTreeMap::new(),
            queue: BinaryHeap::new(),
            waiting: BTreeMap::new(),
            pipes: BTreeMap::new(),
            next: 1,
            trace,
        })))
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The time of the simulation.
    #[must_use]
    pub fn now(&self) -> Duration {
        self.state().now
    }

    /// A logical timestamp, higher at each call.
    #[must_use]
    pub fn moment(&self) -> u64 {
        self.state().take_number()
    }

    /// Advances the time.
    pub fn set_now(&self, now: Duration) {
        self.state().now = now;
    }

    /// Sends a call and waits for the response. Must be called inside the caller's runtime.
    ///
    /// # Errors
    /// See [`Lost`].
    pub async fn call(&self, from: End, to: End, call: Call, wait: Duration) -> Result<Answer, Lost> {
        let (id, answered) = {
            let mut state = self.state();
            if state.lives[from].is_none() {
                return Err(Lost::Unreachable("the caller has ended"));
            }
            if let Some(why) = state.known_dead(from, to) {
                return Err(Lost::Unreachable(why));
            }
            let (response, answered) = oneshot::channel();
            let id = state.take_number();
            state.waiting.insert(id, Waiting { caller: from, response });
            state.send(from, to, id, Packet::Call(call));
            (id, answered)
        };
        match tokio::time::timeout(wait, answered).await {
            Ok(Ok(response)) => response,
            Ok(Err(_gone)) => Err(Lost::NoResponse("the caller has ended")),
            Err(_elapsed) => {
                self.state().waiting.remove(&id);
                Err(Lost::NoResponse("nothing came in time"))
            }
        }
    }

    /// Sends the response to a call.
    pub fn respond(&self, from: End, to: End, id: u64, response: Answer) {
        let mut state = self.state();
        if state.lives[from].is_some() {
            state.send(from, to, id, Packet::Answer(response));
        }
    }

    /// Registers a process at the endpoint.
    pub fn begin(&self, end: End, life: u64) {
        let mut state = self.state();
        let now = state.now;
        state.lives[end] = Some(life);
        state.started[end] = now;
    }

    /// Unregisters the endpoint's process. Nothing that was sent to it arrives any more.
    pub fn end(&self, end: End) {
        let mut state = self.state();
        state.lives[end] = None;
        state.waiting.retain(|_, waiting| waiting.caller != end);
        state.end_pipes(end);
    }

    /// Cuts the link from one endpoint to the other.
    pub fn cut(&self, from: End, to: End) {
        let mut state = self.state();
        let now = state.now;
        state.cuts.entry((from, to)).or_insert(now);
    }

    /// Whether the link from one endpoint to another is cut.
    #[must_use]
    pub fn is_cut(&self, from: End, to: End) -> bool {
        self.state().cuts.contains_key(&(from, to))
    }

    /// Restores a link.
    pub fn mend(&self, from: End, to: End) {
        self.state().mend(from, to);
    }

    /// Restores all links.
    pub fn mend_all(&self) {
        let mut state = self.state();
        let cuts: Vec<(End, End)> = state.cuts.keys().copied().collect();
        for (from, to) in cuts {
            state.mend(from, to);
        }
    }

    /// The time at which the link from one endpoint to the process at another was last established.
    #[must_use]
    pub fn linked_at(&self, from: End, to: End) -> Duration {
        let state = self.state();
        let revived = [(from, to), (to, from)].into_iter().filter_map(|way| state.revived.get(&way).copied());
        revived.fold(state.started[to], Duration::max)
    }

    /// Changes the network's conditions.
    pub fn set_weather(&self, change: impl FnOnce(&mut Weather)) {
        change(&mut self.state().weather);
    }

    /// Whether a call from one end to the other could arrive now.
    #[must_use]
    pub fn is_open(&self, from: End, to: End) -> bool {
        self.state().known_dead(from, to).is_none()
    }

    /// Records an event in the trace.
    pub fn note(&self, number: u64, words: impl FnOnce() -> String) {
        let mut state = self.state();
        let now = state.now;
        state.trace.note(number);
        state.trace.line(now, words);
    }

    /// The trace so far.
    #[must_use]
    pub fn traced(&self) -> (u64, u64, Vec<String>) {
        let state = self.state();
        (state.trace.sum(), state.trace.count(), state.trace.lines().map(str::to_owned).collect())
    }

    /// Takes the next packet that is due, or returns `None`.
    #[must_use]
    pub fn next_due(&self) -> Option<Due> {
        let mut state = self.state();
        let now = state.now;
        if state.queue.peek().is_none_or(|Reverse(flight)| flight.at > now) {
            return None;
        }
        let Reverse(flight) = state.queue.pop()?;
        Some(state.arrive(flight))
    }
}

impl State {
    fn take_number(&mut self) -> u64 {
        self.next += 1;
        self.next
    }

    fn mend(&mut self, from: End, to: End) {
        let silence = Duration::from_millis(self.weather.silence_ms);
        if self.cuts.remove(&(from, to)).is_some_and(|since| self.now.saturating_sub(since) >= silence) {
            self.revived.insert((from, to), self.now);
        }
    }

    /// Returns the reason why nothing can be sent, as far as the sender knows.
    fn known_dead(&self, from: End, to: End) -> Option<&'static str> {
        let silence = Duration::from_millis(self.weather.silence_ms);
        let is_dead = |way| self.cuts.get(&way).is_some_and(|since| self.now.saturating_sub(*since) >= silence);
        if is_dead((from, to)) || is_dead((to, from)) {
            return Some("the link is dead");
        }
        (self.lives[to].is_none() && self.weather.deaths_are_noticed).then_some("no process is there")
    }

    fn send(&mut self, from: End, to: End, id: u64, packet: Packet) {
        let at = self.now + self.delay(from, to);
        let number = self.take_number();
        self.queue.push(Reverse(Flight { at, number, from, to, life: self.lives[to], id, packet }));
    }

    /// Draws a packet's delay.
    fn delay(&mut self, from: End, to: End) -> Duration {
        let (one, other, near) = (self.sites[from], self.sites[to], self.weather.near_ms);
        let ways = match &self.weather.distances_ms {
            _ if one == other => near,
            Some(distances) => (distances[one][other], distances[one][other] + near.1),
            None => self.weather.far_ms,
        };
        let mut ms = self.dice.between(ways.0, ways.1);
        let mut lost = 0;
        while lost < 5 && self.dice.happens(self.weather.loss_per_million) {
            lost += 1;
            ms += (self.weather.again_ms + 2 * ways.1) << (lost - 1);
        }
        if self.dice.happens(self.weather.late_per_million) {
            ms += self.dice.below(self.weather.late_ms_max + 1);
        }
        Duration::from_millis(ms.max(1))
    }

    fn arrive(&mut self, flight: Flight) -> Due {
        let Flight { from, to, life, id, packet, .. } = flight;
        if let Packet::Chunk(pipe, side) = packet {
            self.chunk(pipe, side);
            return Due::Nothing;
        }
        if self.cuts.contains_key(&(from, to)) {
            if matches!(packet, Packet::Call(Call::Open(_))) {
                // The opening of a stream is retransmitted, like its chunks.
                let (at, number) = (self.now + HELD_UP, self.take_number());
                self.queue.push(Reverse(Flight { at, number, from, to, life, id, packet }));
            }
            return Due::Nothing;
        }
        if life.is_none() || self.lives[to] != life {
            self.lose_pipe(id, "the process at the other end has ended");
            // The machine resets the unknown connection.
            if let (Packet::Call(_), true) = (&packet, self.lives[to].is_some() || self.weather.deaths_are_noticed) {
                self.send(to, from, id, Packet::Reset);
            }
            return Due::Nothing;
        }
        let what = match &packet {
            Packet::Call(call) => call.digest(),
            Packet::Answer(response) => response.digest(),
            Packet::Reset | Packet::Chunk(..) => 1,
        };
        self.trace.note(mix(what ^ ((from as u64) << 32) ^ ((to as u64) << 48)) ^ id);
        let now = self.now;
        match packet {
            Packet::Call(call) => {
                self.trace.line(now, || format!("{from} -> {to}  {call}"));
                Due::Call(to, Arrived { from, id, call })
            }
            Packet::Answer(response) => {
                self.trace.line(now, || format!("{from} -> {to}  answer {response}"));
                self.complete(id, Ok(response));
                Due::Nothing
            }
            Packet::Reset => {
                self.complete(id, Err(Lost::NoResponse("the process at the other end has ended")));
                Due::Nothing
            }
            Packet::Chunk(..) => Due::Nothing,
        }
    }

    fn complete(&mut self, id: u64, response: Result<Answer, Lost>) {
        if let Some(waiting) = self.waiting.remove(&id) {
            // A caller that went away needs no response.
            drop(waiting.response.send(response));
        }
    }
}
