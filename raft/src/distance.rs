//! Measures the round trips to the other members. The farthest voter sets the group's [`Pace`], and each request may
//! take two round trips of its own link longer.
//!
//! Pings find the length of a route, but slowly, and they ignore queues. So the pace also follows the *current* round
//! trip at once: on a leader that of its heartbeats to the nearest majority, on a follower that of its link to the leader.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use futures_util::future::join_all;
use hanse_base::id::DaemonId;
use tokio::time::{Instant, sleep};

use crate::frame::Request;
use crate::log::lock;
use crate::pace::Pace;
use crate::replica::Replica;

/// A member's round trip is the shortest of this many samples. A longer one includes a dial, or a busy machine.
const SAMPLES_MAX: usize = 6;
const MEASURE_EVERY: Duration = Duration::from_secs(3);
/// The interval of the check for new members.
const LOOK_EVERY: Duration = Duration::from_millis(250);
/// The longest round trip that can be measured.
const ROUND_TRIP_MAX: Duration = Duration::from_secs(1);
/// One slow heartbeat counts for at most this many intervals. The leader itself may have been slow, and its followers,
/// whose timers have not stretched, must get the next heartbeat in time.
const SLOW_HEARTBEAT_INTERVALS_MAX: u32 = 5;

/// The recent round trips to each member. A member that does not respond keeps its last ones.
#[derive(Debug)]
pub(crate) struct Distances {
    /// The configured interval of heartbeats.
    heartbeat: Duration,
    samples: Mutex<BTreeMap<DaemonId, VecDeque<Duration>>>,
    inputs: Mutex<PaceInputs>,
    pub(crate) pace: Pace,
}

#[derive(Debug, Default)]
struct PaceInputs {
    /// The pinged round trip to the farthest voter.
    farthest: Duration,
    current: Duration,
    /// The other voters, each with the round trip of its last heartbeat while this replica leads.
    voters: BTreeMap<DaemonId, Option<Duration>>,
}

impl Distances {
    pub(crate) fn new(heartbeat: Duration) -> Self {
        Self { heartbeat, samples: Mutex::default(), inputs: Mutex::default(), pace: Pace::default() }
    }

    /// On a leader: notes that a heartbeat has taken `elapsed`, on a link with this smoothed round trip.
    pub(crate) fn note_heartbeat(&self, to: DaemonId, elapsed: Duration, smoothed: Option<Duration>) {
        let round_trip = elapsed.min(self.heartbeat * SLOW_HEARTBEAT_INTERVALS_MAX).max(smoothed.unwrap_or_default());
        self.fit(|inputs| {
            let Some(last) = inputs.voters.get_mut(&to) else { return };
            *last = Some(round_trip);

            let mut round_trips: Vec<Duration> = inputs.voters.values().flatten().copied().collect();
            round_trips.sort();
            let needed = inputs.voters.len().div_ceil(2);
            inputs.current = round_trips.get(needed - 1).copied().unwrap_or_default();
        });
    }

    /// On a follower: notes the smoothed round trip of the link to the leader.
    pub(crate) fn note_leader(&self, smoothed: Option<Duration>) {
        self.fit(|inputs| {
            inputs.voters.values_mut().for_each(|last| *last = None);
            inputs.current = smoothed.unwrap_or_default();
        });
    }

    /// Notes the other voters, and their pinged round trips.
    fn note_voters(&self, voters: &BTreeSet<DaemonId>) {
        let farthest = voters.iter().filter_map(|voter| self.round_trip(*voter)).max().unwrap_or_default();
        self.fit(|inputs| {
            inputs.farthest = farthest;
            if !inputs.voters.keys().eq(voters) {
                inputs.voters = voters.iter().map(|voter| (*voter, None)).collect();
                inputs.current = Duration::ZERO;
            }
        });
    }

    fn fit(&self, change: impl FnOnce(&mut PaceInputs)) {
        let mut inputs = lock(&self.inputs);
        change(&mut inputs);
        self.pace.fit(self.heartbeat, inputs.farthest.max(inputs.current).min(ROUND_TRIP_MAX));
    }

    /// Whether the member is unmeasured, or its last ping suggests a longer route that further pings must confirm.
    fn is_in_doubt(&self, to: DaemonId) -> bool {
        let latest = lock(&self.samples).get(&to).and_then(|samples| samples.front().copied());
        latest.zip(self.round_trip(to)).is_none_or(|(latest, shortest)| latest > shortest + self.heartbeat)
    }

    /// The round trip to a member; `None` until it has responded.
    pub(crate) fn round_trip(&self, to: DaemonId) -> Option<Duration> {
        lock(&self.samples).get(&to)?.iter().min().copied()
    }

    fn note(&self, to: DaemonId, round_trip: Duration) {
        let mut samples = lock(&self.samples);
        let samples = samples.entry(to).or_default();
        samples.truncate(SAMPLES_MAX - 1);
        samples.push_front(round_trip.min(ROUND_TRIP_MAX));
    }
}

/// Measures until the replica stops. A group with one member has no timer here.
pub(crate) async fn run(replica: Arc<Replica>) {
    let (mut closing, mut resting) = (replica.closing.subscribe(), replica.resting.subscribe());
    let rounds = async {
        let mut measured = Instant::now();
        while resting.wait_for(|resting| !*resting).await.is_ok() {
            let is_due = measured.elapsed() >= MEASURE_EVERY;
            if is_due {
                measured = Instant::now();
            }
            round(&replica, is_due).await;
            sleep(LOOK_EVERY).await;
        }
    };
    tokio::select! {
        _ = closing.wait_for(|closing| *closing) => {}
        () = rounds => {}
    }
}

/// Measures the members whose round trip is in doubt, or all. A learner talks only to voters.
async fn round(replica: &Replica, is_due: bool) {
    let (here, distances) = (replica.config.daemon, &replica.links.distances);
    let (voters, learners): (BTreeSet<DaemonId>, BTreeSet<DaemonId>) = replica.with_metrics(|metrics| {
        let membership = metrics.membership_config.membership();
        (membership.voter_ids().collect(), membership.non_write_voter_ids().collect())
    });
    let mut members = if voters.contains(&here) { &voters | &learners } else { voters.clone() };
    members.remove(&here);
    lock(&distances.samples).retain(|daemon, _| members.contains(daemon));
    let other_voters = &voters & &members;
    let fit = || distances.note_voters(&other_voters);
    fit();
    members.retain(|daemon| is_due || distances.is_in_doubt(*daemon));
    let measure = |daemon: DaemonId| async move {
        // The first request may wait for a dial.
        let first = ping(replica, daemon).await?;
        distances.note(daemon, ping(replica, daemon).await?.min(first));
        fit();
        Some(())
    };
    join_all(members.into_iter().map(measure)).await;
}

/// A refusal takes a round trip, too.
async fn ping(replica: &Replica, to: DaemonId) -> Option<Duration> {
    let begun = Instant::now();
    replica.links.ask(to, &Request::Ping, ROUND_TRIP_MAX).await.ok()?;
    Some(begun.elapsed())
}
