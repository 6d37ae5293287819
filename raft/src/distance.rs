//! Measures the round trips to the other members. The farthest voter sets the group's [`Pace`], and each request may
//! take two round trips of its own link longer.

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

/// The recent round trips to each member. A member that does not respond keeps its last ones.
#[derive(Debug, Default)]
pub(crate) struct Distances {
    samples: Mutex<BTreeMap<DaemonId, VecDeque<Duration>>>,
    pub(crate) pace: Pace,
}

impl Distances {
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

/// Measures the members whose round trip is unknown, or all. A learner talks only to voters.
async fn round(replica: &Replica, is_due: bool) {
    let (here, distances) = (replica.config.daemon, &replica.links.distances);
    let (voters, learners): (BTreeSet<DaemonId>, BTreeSet<DaemonId>) = replica.with_metrics(|metrics| {
        let membership = metrics.membership_config.membership();
        (membership.voter_ids().collect(), membership.non_write_voter_ids().collect())
    });
    let mut members = if voters.contains(&here) { &voters | &learners } else { voters.clone() };
    members.remove(&here);
    lock(&distances.samples).retain(|daemon, _| members.contains(daemon));
    let fit = || {
        let farthest = voters.iter().filter_map(|voter| distances.round_trip(*voter)).max().unwrap_or_default();
        distances.pace.fit(Duration::from_millis(replica.config.heartbeat_ms), farthest);
    };
    fit();
    members.retain(|daemon| is_due || distances.round_trip(*daemon).is_none());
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
