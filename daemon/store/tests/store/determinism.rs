//! The same commands in the same order give the same state, byte for byte, on every replica.

use std::collections::BTreeMap;

use bytes::Bytes;
use hanse_base::id::Revision;
use hanse_store::event_kind::EventKind;
use hanse_store::history::HistoryLimits;
use hanse_store::key::Key;
use hanse_store::machine::Machine;
use proptest::prelude::{Strategy, any, prop_oneof, proptest};

use crate::act::{Act, act, command};
use crate::rig::{deliver, machine, machine_with, missing, snapshot};

const GROUPS: [&str; 3] = ["eu", "us", "ap"];

#[derive(Debug, Clone)]
enum Step {
    /// Commands that come into one group's log as one entry.
    Entry { group: usize, acts: Vec<Act> },
    /// One group hears from another.
    Deliver { from: usize, to: usize },
    /// The second replica of a group shows its state.
    Publish { group: usize },
    /// The second replica of a group starts anew from a snapshot of the first.
    Restore { group: usize },
}

fn step() -> impl Strategy<Value = Step> {
    prop_oneof![
        8 => (0..3_usize, proptest::collection::vec(act(), 1..5)).prop_map(|(group, acts)| Step::Entry { group, acts }),
        4 => (0..3_usize, 1..3_usize).prop_map(|(from, on)| Step::Deliver { from, to: (from + on) % 3 }),
        2 => (0..3_usize).prop_map(|group| Step::Publish { group }),
        1 => (0..3_usize).prop_map(|group| Step::Restore { group }),
    ]
}

struct Replicas {
    first: Machine,
    second: Machine,
    time_ms: u64,
}

impl Replicas {
    /// One entry of the log, on both replicas; only the first shows it at once.
    fn entry(&mut self, commands: &[Bytes]) {
        let outcomes = self.first.apply_batch(commands);
        let held = self.first.published().view();
        self.first.publish();
        self.first.state().check();
        assert!(held.revision() <= self.first.state().revision());
        assert_eq!(outcomes, self.second.apply_batch(commands));
    }

    fn check(&self) {
        assert!(snapshot(&self.first) == snapshot(&self.second), "replicas differ");
    }
}

proptest! {
    #![proptest_config(proptest::prelude::ProptestConfig { cases: 48, ..Default::default() })]

    #[test]
    fn replicas_are_equal_and_groups_converge(steps in proptest::collection::vec(step(), 1..40)) {
        let replicas = |name| Replicas { first: machine(name), second: machine(name), time_ms: 1_000_000 };
        let mut groups = GROUPS.map(replicas);
        for step in steps {
            match step {
                Step::Entry { group, acts } => {
                    let replicas = &mut groups[group];
                    replicas.time_ms += 7_000;
                    let time_ms = replicas.time_ms;
                    let commands: Vec<_> = acts.iter().map(|act| command(act, &replicas.first, time_ms)).collect();
                    replicas.entry(&commands);
                }
                Step::Deliver { from, to } => {
                    let commands: Vec<_> =
                        missing(&groups[from].first, &groups[to].first).iter().map(|txn| txn.encode()).collect();
                    groups[to].entry(&commands);
                }
                Step::Publish { group } => groups[group].second.publish(),
                Step::Restore { group } => {
                    let bytes = snapshot(&groups[group].first);
                    groups[group].second.restore(&mut bytes.as_slice()).unwrap();
                    groups[group].second.state().check();
                }
            }
        }
        groups.iter().for_each(Replicas::check);
        for (from, to) in [(0, 1), (0, 2), (1, 0), (1, 2), (2, 0), (2, 1)] {
            let commands: Vec<_> =
                missing(&groups[from].first, &groups[to].first).iter().map(|txn| txn.encode()).collect();
            groups[to].entry(&commands);
        }
        groups.iter().for_each(Replicas::check);
        let digests = groups.each_ref().map(|replicas| replicas.first.state().tree_digest());
        assert!(digests.iter().all(|digest| *digest == digests[0]), "the groups' trees differ");
    }

    #[test]
    fn the_events_of_the_window_replayed_give_the_objects(
        acts in proptest::collection::vec((0..2_usize, act()), 1..60),
        window in 1..200_usize,
    ) {
        let limits = HistoryLimits { history_events_max: window, ..HistoryLimits::default() };
        let mut groups = [machine_with("eu", limits), machine_with("us", limits)];
        let mut seen: BTreeMap<Key, Revision> = BTreeMap::new();
        let mut position = Revision(1);
        let mut compacted = false;
        for (number, (group, act)) in acts.iter().enumerate() {
            let command = command(act, &groups[*group], 1_000_000 + number as u64);
            groups[*group].apply_batch(&[command]);
            if number % 5 == 4 {
                let [eu, us] = &mut groups;
                deliver(us, eu);
                deliver(eu, us);
            }
            let state = groups[0].state();
            match state.events_after(position) {
                Ok(events) => {
                    for event in events {
                        assert_eq!(event.revision, position.next(), "each revision is one event's");
                        let before = seen.get(&event.key).copied();
                        assert_eq!(event.previous.as_ref().map(|object| object.revision()), before);
                        if event.kind == EventKind::Deleted {
                            seen.remove(&event.key);
                        } else {
                            seen.insert(event.key.clone(), event.revision);
                        }
                        position = event.revision;
                    }
                }
                Err(_) => {
                    compacted = true;
                    break;
                }
            }
        }
        if !compacted {
            let state = groups[0].state();
            let mut now = BTreeMap::new();
            for resource in state.resources() {
                let scope = crate::rig::scope(resource, None, None);
                now.extend(state.list(&scope, None).map(|(key, object)| (key.clone(), object.revision())));
            }
            assert_eq!(seen, now);
        }
    }

    #[test]
    fn any_bytes_are_a_command_that_is_answered(commands in proptest::collection::vec(any::<Vec<u8>>(), 0..20)) {
        let mut machine = machine("eu");
        let commands: Vec<Bytes> = commands.into_iter().map(|mut bytes| {
            // Half of them pass for this version.
            if let Some(first) = bytes.first_mut() { *first &= 1; }
            Bytes::from(bytes)
        }).collect();
        assert_eq!(machine.apply_batch(&commands).len(), commands.len());
        machine.state().check();
    }
}
