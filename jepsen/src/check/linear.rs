//! Linearizability of one object, by the search of Wing and Gong as Lowe refined it ("Testing for linearizability",
//! 2017). Calls and returns form one list in time order. Any call before the first return may take effect next. The
//! search backtracks at once when it reaches a pair of linearized calls and state that it has seen before.
//!
//! A call with an unknown outcome has no return: it may take effect at any time after its invocation, or never. The
//! search is exhaustive, so it has a budget, and returns [`Search::Unknown`] when the budget is spent.
//!
//! The memo stores 128-bit hashes instead of sets, so that long histories fit into memory. A hash collision would hide
//! a part of the search; with the largest memo its probability is below 2^-80.

use std::collections::HashSet;
use std::hash::{BuildHasher, Hash, RandomState};

/// The sequential specification of an object.
pub trait Model {
    /// The object's state between calls.
    type State: Clone + Eq + Hash;
    /// A call with the outcome that its client saw.
    type Action;

    /// The state before the first call.
    fn initial(&self) -> Self::State;

    /// Returns the state after the action, or `None` if the model does not allow this outcome.
    fn step(&self, state: &Self::State, action: &Self::Action) -> Option<Self::State>;
}

/// One call.
#[derive(Debug, Clone)]
pub struct Call<A> {
    /// The time of the invocation.
    pub invoked_ns: u64,
    /// The time of the response; `None` if the outcome is unknown.
    pub returned_ns: Option<u64>,
    /// The call's action and observed outcome.
    pub action: A,
}

/// The limits of a search.
#[derive(Debug, Clone, Copy)]
pub struct Budget {
    /// The search gives up after this many steps of the model.
    pub steps_max: u64,
    /// The search gives up above this many memo entries (pairs of linearized calls and state, 32 bytes each).
    pub memo_entries_max: usize,
}

impl Default for Budget {
    /// About ten seconds and 256 MiB for one object.
    fn default() -> Self {
        Self { steps_max: 50_000_000, memo_entries_max: 8_000_000 }
    }
}

/// The result of a search.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Search {
    /// An order of the calls that explains all responses, as indices into the searched slice.
    Linearizable(Vec<usize>),
    /// No order explains all responses.
    Violation {
        /// The longest order found before the search got stuck.
        longest: Vec<usize>,
        /// The call whose return blocked the search at that point.
        stuck: usize,
    },
    /// The budget was spent first.
    Unknown(&'static str),
}

/// Searches for an order of the calls' effects that explains all responses.
pub fn search<M: Model>(model: &M, calls: &[Call<M::Action>], budget: Budget) -> Search {
    Searcher::new(model, calls, budget).run()
}

/// One node of the linked list: a call or its return.
#[derive(Debug, Clone, Copy)]
struct Entry {
    call: usize,
    is_return: bool,
    previous: usize,
    next: usize,
}

struct Searcher<'a, M: Model> {
    model: &'a M,
    calls: &'a [Call<M::Action>],
    budget: Budget,
    /// A circular list; the first entry is its head.
    entries: Vec<Entry>,
    /// For each call, the index of its return entry.
    return_of: Vec<Option<usize>>,
    returns_left: usize,
    /// Entries of calls that took effect, with the state before each.
    stack: Vec<(usize, M::State)>,
    seen: HashSet<u128>,
    hashers: (RandomState, RandomState),
    /// Hash of the set of calls that took effect.
    effects: u128,
}

const HEAD: usize = 0;

impl<'a, M: Model> Searcher<'a, M> {
    fn new(model: &'a M, calls: &'a [Call<M::Action>], budget: Budget) -> Self {
        let mut events: Vec<(u64, bool, usize)> = Vec::with_capacity(2 * calls.len());
        for (call, Call { invoked_ns, returned_ns, .. }) in calls.iter().enumerate() {
            events.push((*invoked_ns, false, call));
            // A call and a return at one instant are taken to overlap: the call stands first.
            events.extend(returned_ns.map(|returned_ns| (returned_ns.max(*invoked_ns), true, call)));
        }
        events.sort_unstable();
        let mut entries = vec![Entry { call: usize::MAX, is_return: false, previous: HEAD, next: HEAD }];
        let mut return_of = vec![None; calls.len()];
        for (_, is_return, call) in events {
            let place = entries.len();
            let last = entries[HEAD].previous;
            entries.push(Entry { call, is_return, previous: last, next: HEAD });
            entries[last].next = place;
            entries[HEAD].previous = place;
            if is_return {
                return_of[call] = Some(place);
            }
        }
        let returns_left = return_of.iter().flatten().count();
        Self {
            model,
            calls,
            budget,
            entries,
            return_of,
            returns_left,
            stack: Vec::new(),
            seen: HashSet::new(),
            hashers: (RandomState::new(), RandomState::new()),
            effects: 0,
        }
    }

    fn run(mut self) -> Search {
        let mut state = self.model.initial();
        let mut longest = Vec::new();
        let mut stuck = 0;
        let mut steps = 0;
        let mut place = self.entries[HEAD].next;
        while self.returns_left > 0 {
            let entry = self.entries[place];
            if place != HEAD && !entry.is_return {
                steps += 1;
                if steps > self.budget.steps_max {
                    return Search::Unknown("the search took too many steps");
                }
                match self.taking_effect(&state, entry.call) {
                    Some(next) => {
                        if self.seen.len() > self.budget.memo_entries_max {
                            return Search::Unknown("the search needed too much memory");
                        }
                        self.stack.push((place, std::mem::replace(&mut state, next)));
                        self.lift(place);
                        place = self.entries[HEAD].next;
                    }
                    None => place = entry.next,
                }
                continue;
            }
            // A return or the end of the list: this branch is a dead end, so backtrack.
            if self.stack.len() >= longest.len() && place != HEAD {
                longest = self.order();
                stuck = entry.call;
            }
            let Some((last, before)) = self.stack.pop() else { return Search::Violation { longest, stuck } };
            state = before;
            self.unlift(last);
            place = self.entries[last].next;
        }
        Search::Linearizable(self.order())
    }

    /// Returns the state after the call, if the model allows its outcome here and the memo does not hold the pair yet.
    fn taking_effect(&mut self, state: &M::State, call: usize) -> Option<M::State> {
        let next = self.model.step(state, &self.calls[call].action)?;
        let pair = self.effects ^ self.hash(&("call", call)) ^ self.hash(&next);
        self.seen.insert(pair).then_some(next)
    }

    fn hash<T: Hash>(&self, value: &T) -> u128 {
        u128::from(self.hashers.0.hash_one(value)) << 64 | u128::from(self.hashers.1.hash_one(value))
    }

    /// Takes a call and its return out of the list.
    fn lift(&mut self, place: usize) {
        let call = self.entries[place].call;
        self.effects ^= self.hash(&("call", call));
        self.unlink(place);
        if let Some(place) = self.return_of[call] {
            self.unlink(place);
            self.returns_left -= 1;
        }
    }

    /// Puts a call and its return back into the list, in reverse order.
    fn unlift(&mut self, place: usize) {
        let call = self.entries[place].call;
        if let Some(place) = self.return_of[call] {
            self.relink(place);
            self.returns_left += 1;
        }
        self.relink(place);
        self.effects ^= self.hash(&("call", call));
    }

    fn unlink(&mut self, place: usize) {
        let Entry { previous, next, .. } = self.entries[place];
        self.entries[previous].next = next;
        self.entries[next].previous = previous;
    }

    fn relink(&mut self, place: usize) {
        let Entry { previous, next, .. } = self.entries[place];
        self.entries[previous].next = place;
        self.entries[next].previous = place;
    }

    fn order(&self) -> Vec<usize> {
        self.stack.iter().map(|(place, _)| self.entries[*place].call).collect()
    }
}
