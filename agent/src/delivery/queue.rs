//! The work of a syncer. Consumers take turns, and each has at most one pass at a time. A task stands in the queue
//! once, so the queue is no larger than the tables.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Mutex;
use std::time::Duration;

use tokio::sync::Notify;
use tokio::time::{Instant, sleep_until};

use super::lock;

/// The most tasks of one pass. Then the other consumers have their turn.
const PASS_TASKS_MAX: usize = 32;
/// The first and the longest delay of a task that has failed.
const RETRIES: (Duration, Duration) = (Duration::from_millis(25), Duration::from_secs(8));

/// Namespaces are named as in the workspace.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Task {
    /// Gives the consumer a prefix, and deletes the namespaces that its bindings order deleted.
    Bindings,
    /// Enqueues all namespaces of the consumer.
    Workspace,
    /// Enqueues the orders of a namespace that disagree with their copies.
    Namespace(String),
    /// With `is_forced`, the order is read even if the summaries agree.
    Order { namespace: String, kind: usize, name: String, is_forced: bool },
    /// `round` counts the surveys since the last change.
    Survey { namespace: String, round: usize },
}

#[derive(Default)]
pub(super) struct Queue {
    state: Mutex<State>,
    added: Notify,
}

#[derive(Default)]
struct State {
    pending: BTreeMap<String, Pending>,
    /// The consumers with pending tasks and without a running pass.
    ready: VecDeque<String>,
    running: BTreeSet<String>,
    delayed: BTreeSet<(Instant, String, Task)>,
    is_delayed: BTreeSet<(String, Task)>,
    failures: BTreeMap<(String, Task), u32>,
}

#[derive(Default)]
struct Pending {
    in_order: VecDeque<Task>,
    all: BTreeSet<Task>,
}

impl State {
    fn add(&mut self, consumer: &str, task: Task) {
        if !self.pending.contains_key(consumer) && !self.running.contains(consumer) {
            self.ready.push_back(consumer.to_owned());
        }
        let pending = self.pending.entry(consumer.to_owned()).or_default();
        if pending.all.insert(task.clone()) {
            pending.in_order.push_back(task);
        }
    }

    fn take(&mut self) -> Option<(String, Vec<Task>)> {
        while self.delayed.first().is_some_and(|(due, ..)| *due <= Instant::now()) {
            let (_, consumer, task) = self.delayed.pop_first()?;
            self.is_delayed.remove(&(consumer.clone(), task.clone()));
            self.add(&consumer, task);
        }
        let consumer = self.ready.pop_front()?;
        let pending = self.pending.get_mut(&consumer)?;
        let tasks: Vec<Task> = pending.in_order.drain(..pending.in_order.len().min(PASS_TASKS_MAX)).collect();
        for task in &tasks {
            pending.all.remove(task);
        }
        if pending.all.is_empty() {
            self.pending.remove(&consumer);
        }
        self.running.insert(consumer.clone());
        Some((consumer, tasks))
    }
}

impl Queue {
    pub(super) fn add(&self, consumer: &str, task: Task) {
        lock(&self.state).add(consumer, task);
        self.added.notify_one();
    }

    /// Does nothing if the task is already delayed.
    pub(super) fn add_after(&self, consumer: &str, task: Task, delay: Duration) {
        let mut state = lock(&self.state);
        if state.is_delayed.insert((consumer.to_owned(), task.clone())) {
            state.delayed.insert((Instant::now() + delay, consumer.to_owned(), task));
            self.added.notify_one();
        }
    }

    /// How often a task has failed in a row.
    pub(super) fn failures(&self, consumer: &str, task: &Task) -> u32 {
        lock(&self.state).failures.get(&(consumer.to_owned(), task.clone())).copied().unwrap_or_default()
    }

    /// Waits for the next pass. The caller must [`Queue::finish`] it. Only one task may wait here.
    pub(super) async fn next(&self) -> (String, Vec<Task>) {
        loop {
            let (taken, due) = {
                let mut state = lock(&self.state);
                (state.take(), state.delayed.first().map(|(due, ..)| *due))
            };
            match (taken, due) {
                (Some(taken), _) => return taken,
                (None, None) => self.added.notified().await,
                (None, Some(due)) => tokio::select! {
                    () = self.added.notified() => {}
                    () = sleep_until(due) => {}
                },
            }
        }
    }

    /// Ends a pass, and repeats the tasks that have failed, also those that the pass has taken on by itself.
    pub(super) fn finish(&self, consumer: &str, tasks: Vec<Task>, failed: &BTreeSet<Task>) {
        for task in tasks.into_iter().chain(failed.iter().cloned()).collect::<BTreeSet<_>>() {
            let key = (consumer.to_owned(), task.clone());
            let before = lock(&self.state).failures.remove(&key).unwrap_or_default();
            if failed.contains(&task) {
                lock(&self.state).failures.insert(key, before.saturating_add(1));
                self.add_after(consumer, task, RETRIES.1.min(RETRIES.0 * 2_u32.pow(before.min(10))));
            }
        }
        let mut state = lock(&self.state);
        state.running.remove(consumer);
        if state.pending.contains_key(consumer) {
            state.ready.push_back(consumer.to_owned());
            self.added.notify_one();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn consumers_take_turns_and_a_failed_task_returns_ever_later() {
        let queue = Queue::default();
        (0..2 * PASS_TASKS_MAX + 2).for_each(|number| queue.add("big", Task::Namespace((number / 2).to_string())));
        queue.add("small", Task::Bindings);
        let (big, small) = (queue.next().await, queue.next().await);
        assert_eq!([(&*big.0, big.1.len()), (&*small.0, small.1.len())], [("big", PASS_TASKS_MAX), ("small", 1)]);
        assert!(tokio::time::timeout(Duration::from_secs(60), queue.next()).await.is_err(), "big has a pass");
        let (mut pass, mut delays) = (small, Vec::new());
        for _ in 0..12 {
            let failed_at = Instant::now();
            queue.finish(&pass.0, pass.1, &[Task::Bindings].into());
            pass = queue.next().await;
            delays.push(failed_at.elapsed());
        }
        assert!(delays.is_sorted() && delays[0] == RETRIES.0 && delays[11] == RETRIES.1, "{delays:?}");
        queue.finish(&big.0, big.1, &BTreeSet::new());
        assert_eq!(queue.next().await, ("big".to_owned(), vec![Task::Namespace(PASS_TASKS_MAX.to_string())]));
    }
}
