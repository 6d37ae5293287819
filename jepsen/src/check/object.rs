//! The Kubernetes semantics of one object: create, read, update (optionally with a revision as precondition) and
//! delete. A [`Model`] for the linearizability search.
//!
//! Each write gets a new `resourceVersion`, larger than all earlier ones. A write with an unknown outcome whose value
//! was never observed has no known revision. If it took effect, no operation that names a revision can match its state.

use super::linear::Model;
use super::pair::Refusal;

/// Identifies a written value.
pub type ValueId = u32;

/// The content of the object.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Cell {
    /// The object does not exist.
    Absent,
    /// The object exists. The revision is `None` if no client observed it.
    Present(ValueId, Option<u64>),
    /// Unknown: the initial state of a history whose start was cut off.
    Anything,
}

/// The object and the highest known revision.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub struct State {
    /// The object's content.
    pub cell: Cell,
    /// The highest revision that a write is known to have had.
    pub floor: u64,
}

/// A client's write to the object.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Verb {
    /// POST.
    Create(ValueId),
    /// PUT.
    Update(ValueId),
    /// DELETE.
    Delete,
}

/// The outcome of a write.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Ending {
    /// The write took effect, at this revision if the response reports one.
    Done(Option<u64>),
    /// The server rejected the write because of the object's state.
    Refused(Refusal),
    /// The outcome is unknown. The revision is the one at which a client observed the value.
    Unknown(Option<u64>),
}

/// A call with the outcome that its client saw.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Action {
    /// A read and its result.
    Read(Option<(ValueId, u64)>),
    /// A write: verb, precondition revision and outcome.
    Write(Verb, Option<u64>, Ending),
}

/// One object, initially absent or in an unknown state.
#[derive(Debug, Clone, Copy)]
pub struct Object {
    /// The object's initial content.
    pub begin: Cell,
}

impl Model for Object {
    type State = State;
    type Action = Action;

    fn initial(&self) -> State {
        State { cell: self.begin, floor: 0 }
    }

    fn step(&self, state: &State, action: &Action) -> Option<State> {
        match *action {
            Action::Read(seen) => read(*state, seen),
            Action::Write(verb, expect, ending) => match ending {
                Ending::Done(revision) | Ending::Unknown(revision) => write(*state, verb, expect, revision),
                Ending::Refused(refusal) => refused(state.cell, expect, refusal).then_some(*state),
            },
        }
    }
}

fn read(state: State, seen: Option<(ValueId, u64)>) -> Option<State> {
    let cell = seen.map_or(Cell::Absent, |(value, revision)| Cell::Present(value, Some(revision)));
    match state.cell {
        Cell::Anything => Some(State { cell, floor: state.floor.max(seen.map_or(0, |(_, revision)| revision)) }),
        known => (known == cell).then_some(state),
    }
}

fn write(state: State, verb: Verb, expect: Option<u64>, revision: Option<u64>) -> Option<State> {
    let fits = match (verb, state.cell) {
        (_, Cell::Anything) => true,
        (Verb::Create(_), cell) => cell == Cell::Absent,
        (Verb::Update(_) | Verb::Delete, Cell::Present(_, own)) => expect.is_none_or(|expect| own == Some(expect)),
        (Verb::Update(_) | Verb::Delete, Cell::Absent) => false,
    };
    let floor = state.floor.max(expect.unwrap_or(0));
    if !fits || revision.is_some_and(|revision| revision <= floor) {
        return None;
    }
    let cell = match verb {
        Verb::Create(value) | Verb::Update(value) => Cell::Present(value, revision),
        Verb::Delete => Cell::Absent,
    };
    Some(State { cell, floor: floor.max(revision.unwrap_or(0)) })
}

fn refused(cell: Cell, expect: Option<u64>, refusal: Refusal) -> bool {
    match (refusal, cell) {
        (_, Cell::Anything) => true,
        (Refusal::Missing, cell) => cell == Cell::Absent,
        (Refusal::Exists, cell) => cell != Cell::Absent,
        // Without a precondition, a conflict only means that concurrent writes exhausted the server's retries.
        (Refusal::Conflict, Cell::Present(_, own)) => expect.is_none() || own != expect,
        (Refusal::Conflict, Cell::Absent) => false,
    }
}
