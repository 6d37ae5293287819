//! Tests which replicas a linearizable read contacts.

use std::time::Duration;

use hanse_base::id::{DaemonId, GroupId};
use tokio::time::{pause, resume, sleep};

use super::{ALL, Trio, command};
use crate::config::Limits;
use crate::frame::{Address, Request, Response};

fn calls(trio: &Trio) -> u64 {
    ALL.iter().flat_map(|from| ALL.map(|to| trio.hub.calls(*from, to))).sum()
}

/// The number of calls that 200 sequential reads make. Time is paused while a replica has work.
async fn calls_for_reads(trio: &Trio, daemon: DaemonId) -> u64 {
    pause();
    let before = calls(trio);
    for _ in 0..200 {
        trio.group(daemon).read_index().await.unwrap();
    }
    resume();
    calls(trio) - before
}

#[tokio::test]
async fn a_read_costs_one_call_at_the_leader_and_at_a_follower() {
    let trio = Trio::start(Limits::default()).await;
    trio.leader().await;
    for daemon in ALL {
        trio.read(daemon).await;
        let calls = calls_for_reads(&trio, daemon).await;
        assert!((200..250).contains(&calls), "{calls} calls for 200 reads at {daemon}");
    }
    trio.stop().await;
}

#[tokio::test]
async fn a_leader_finds_the_witness_that_answers() {
    let trio = Trio::start(Limits::default()).await;
    let leader = trio.leader().await;
    let followers: Vec<DaemonId> = ALL.into_iter().filter(|daemon| *daemon != leader).collect();
    for silent in followers {
        trio.hub.deafen(leader, &[silent]);
        let calls = calls_for_reads(&trio, leader).await;
        assert!(calls < 250, "{calls} calls for 200 reads without {silent}");
        trio.hub.isolate(leader, &ALL, false);
    }
    trio.stop().await;
}

#[tokio::test]
async fn an_older_leader_is_asked_the_new_way_once() {
    let trio = Trio::start(Limits::default()).await;
    let follower = trio.follower().await;
    trio.hub.refuse_witnesses();
    for number in 0..3 {
        trio.propose(follower, &command(number)).await;
        assert_eq!(trio.read(follower).await.len(), number + 1);
    }
    assert_eq!(trio.hub.refused_witnesses(), Some(1));
    trio.stop().await;
}

#[tokio::test]
async fn only_a_voter_in_the_leaders_term_is_a_witness() {
    let trio = Trio::found(Limits::default(), &ALL[..2]).await;
    let leader = trio.leader().await;
    let (voter, learner) = (ALL[usize::from(leader == ALL[0])], ALL[2]);
    trio.group(leader).add_learners([learner].into()).await.unwrap();
    trio.read(learner).await;
    let term = trio.group(leader).status().term.0;
    pause();
    sleep(Duration::from_millis(100)).await;
    // The leader's lease still holds, and no other replica can confirm its leadership.
    trio.hub.isolate(leader, &ALL, true);
    let address = Address { group: GroupId::new("eu").unwrap(), target: leader };
    let ask = async |from, term| {
        let response =
            trio.group(leader).receive_call(from, Request::WitnessedReadIndex { term }.encode(&address)).await;
        matches!(Response::decode(response), Ok(Response::ReadIndex(_)))
    };
    let answered = tokio::join!(ask(voter, term), ask(voter, term + 1), ask(learner, term));
    resume();
    assert_eq!(answered, (true, false, false));
    trio.stop().await;
}
