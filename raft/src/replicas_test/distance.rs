//! Tests a group whose members are far apart.

use std::time::Duration;

use tokio::time::{pause, resume, sleep};

use super::{ALL, Trio, command};
use crate::config::Limits;

/// The configured election timeout is shorter than the two round trips of an election.
#[tokio::test]
async fn voters_far_apart_elect_a_leader_and_keep_it() {
    let mut trio = Trio::start(Limits::default()).await;
    let first = trio.leader().await;
    let heartbeat = |trio: &Trio, daemon| trio.group(daemon).status().heartbeat;
    assert_eq!(heartbeat(&trio, first), Duration::from_millis(50));
    trio.hub.delay(Duration::from_millis(400));
    pause();
    sleep(Duration::from_secs(40)).await;
    resume();
    for daemon in ALL {
        assert!(heartbeat(&trio, daemon) >= Duration::from_millis(266), "{:?}", heartbeat(&trio, daemon));
    }
    let leader = trio.leader().await;
    trio.kill(leader).await;
    let next = trio.leader().await;
    let term = trio.group(next).status().term;
    pause();
    sleep(Duration::from_secs(20)).await;
    resume();
    trio.group(next).propose(command(1)).await.unwrap();
    assert_eq!(trio.group(next).status().term, term);
    trio.hub.delay(Duration::ZERO);
    trio.stop().await;
}

#[tokio::test]
async fn a_route_that_gets_longer_keeps_its_leader() {
    let trio = Trio::start(Limits::default()).await;
    let leader = trio.leader().await;
    pause();
    trio.hub.delay(Duration::from_millis(20));
    sleep(Duration::from_secs(30)).await;
    let term = trio.group(leader).status().term;

    trio.hub.delay(Duration::from_millis(250));
    sleep(Duration::from_secs(2)).await;
    assert!(trio.group(leader).status().heartbeat >= Duration::from_millis(166));
    sleep(Duration::from_secs(30)).await;
    resume();
    trio.group(leader).propose(command(1)).await.unwrap();
    assert_eq!(ALL.map(|daemon| trio.group(daemon).status().term), [term; 3]);
    trio.hub.delay(Duration::ZERO);
    trio.stop().await;
}
