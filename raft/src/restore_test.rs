//! A group that begins again from a state.

use std::collections::BTreeSet;
use std::sync::Arc;

use bytes::Bytes;
use hanse_base::clock::SystemClock;
use hanse_base::disk::Disk;
use hanse_base::id::{DaemonId, GroupId, LogIndex, Term};
use hanse_base::random::SystemRandom;
use openraft::storage::IOFlushed;
use openraft::type_config::TypeConfigExt;

use crate::config::GroupConfig;
use crate::consensus::{Commands, Entry, Kind, Payload, Vote, log_id};
use crate::error::{ProposeError, ReadError, StartError};
use crate::frame::{Address, Refusal, Request, Response};
use crate::group::{Environment, Group};
use crate::log::Log;
use crate::machine::Machine;
use crate::restore::{Origin, Remains, restore, salvage};
use crate::segment::Identity;
use crate::testing::disk::{Crash, FaultDisk};
use crate::testing::machine::{ListMachine, Seen};
use crate::testing::net::Hub;

const ORIGIN: Origin = Origin { term: Term(1_900_000_000), index: LogIndex(77), salt: 5 };

fn config() -> GroupConfig {
    // The configuration may name more voters: a restored group has one.
    let voters = BTreeSet::from([DaemonId(1), DaemonId(2), DaemonId(3)]);
    GroupConfig::new(GroupId::new("eu").unwrap(), DaemonId(1), "/data/group".into(), voters)
}

fn state(commands: usize) -> (ListMachine, Vec<Bytes>) {
    let mut machine = ListMachine::default();
    let commands: Vec<Bytes> = (0..commands).map(|number| Bytes::from(format!("before {number}"))).collect();
    machine.apply(LogIndex(1), &commands).unwrap();
    machine.publish();
    (machine, commands)
}

async fn start(disk: &FaultDisk) -> (Group, Seen) {
    start_on(&Hub::default(), disk, config()).await
}

async fn start_on(hub: &Hub, disk: &FaultDisk, config: GroupConfig) -> (Group, Seen) {
    let (machine, daemon) = (ListMachine::default(), config.daemon);
    let seen = machine.seen.clone();
    let (net, clock, random) = (hub.net(daemon), Arc::new(SystemClock::default()), Arc::new(SystemRandom));
    let seams = Environment { disk: Arc::new(disk.clone()), net, clock, random };
    let group = Group::start(config, machine, seams).await.unwrap();
    hub.join(daemon, group.clone());
    (group, seen)
}

/// The group that has taken the place of `eu`.
fn successor() -> GroupConfig {
    GroupConfig { group: GroupId::new("eu-1").unwrap(), ..config() }
}

async fn salvaged(disk: &FaultDisk, config: &GroupConfig) -> Result<(Remains, Seen), StartError> {
    let machine = ListMachine::default();
    let seen = machine.seen.clone();
    Ok((salvage(config, Arc::new(disk.clone()), machine, || ()).await?, seen))
}

#[tokio::test]
async fn a_restored_group_goes_on_where_the_state_ends_with_one_voter_and_in_a_later_term() {
    let disk = FaultDisk::default();
    let (machine, mut expected) = state(100);
    restore(&config(), Arc::new(disk.clone()), ORIGIN, machine.snapshot()).await.unwrap();
    // All of it is durable.
    disk.crash(Crash::LoseAll);
    for round in 0..3 {
        let (group, seen) = start(&disk).await;
        group.read_index().await.unwrap();
        assert_eq!(seen.list(), expected, "round {round}");
        let status = group.status();
        assert!(status.term > ORIGIN.term, "{status:?}");
        assert_eq!(status.voters, BTreeSet::from([DaemonId(1)]));
        let command = Bytes::from(format!("after {round}"));
        let proposed = group.propose(command.clone()).await.unwrap();
        assert!(proposed.index > ORIGIN.index);
        expected.push(command);
        group.shutdown().await;
    }
}

#[tokio::test]
async fn nothing_is_restored_over_a_group_that_is_there() {
    let disk = FaultDisk::default();
    let (machine, _) = state(1);
    restore(&config(), Arc::new(disk.clone()), ORIGIN, machine.snapshot()).await.unwrap();
    let again = restore(&config(), Arc::new(disk.clone()), ORIGIN, machine.snapshot()).await;
    assert!(matches!(again, Err(StartError::Configuration(_))), "{again:?}");
    let (group, seen) = start(&disk).await;
    group.read_index().await.unwrap();
    assert_eq!(seen.len(), 1);
    group.shutdown().await;
}

#[tokio::test]
async fn a_replica_of_the_group_that_was_replaced_is_refused_both_ways_and_both_hear_of_it() {
    let hub = Hub::default();
    let disk = FaultDisk::default();
    let (machine, _) = state(3);
    restore(&successor(), Arc::new(disk.clone()), ORIGIN, machine.snapshot()).await.unwrap();
    let (begun, seen) = start_on(&hub, &disk, successor()).await;
    // Two of three of the lost group are a majority of it. They count on daemon 1, and ask it for its vote.
    let mut old = Vec::new();
    for daemon in [2, 3].map(DaemonId) {
        let mut config = GroupConfig { daemon, ..config() };
        config.limits.leader_wait = std::time::Duration::from_millis(500);
        old.push(start_on(&hub, &FaultDisk::default(), config).await.0);
    }
    let heard = |group: &Group, other: &str| {
        let mut heard = group.other_group();
        let other = GroupId::new(other).unwrap();
        async move { heard.wait_for(|heard| heard.as_ref() == Some(&other)).await.map(|_heard| ()).unwrap() }
    };
    heard(&old[0], "eu-1").await;
    heard(&begun, "eu").await;
    let leader = loop {
        let leads = |group: &&Group| group.leadership().borrow().leader == Some(group.status().daemon);
        if let Some(leader) = old.iter().find(leads) {
            break leader;
        }
        tokio::time::sleep(std::time::Duration::from_millis(10)).await;
    };
    // The new group does not hear the old one's leader, and the old ones do not hear the new one's.
    leader.propose(Bytes::from_static(b"old")).await.unwrap();
    begun.propose(Bytes::from_static(b"new")).await.unwrap();
    assert_eq!((seen.len(), begun.status().voters.len()), (4, 1));
    let frame = Request::Ping.encode(&Address { group: successor().group, target: DaemonId(2) });
    let response = Response::decode(old[0].receive_call(DaemonId(1), frame).await);
    assert!(matches!(response, Ok(Response::Refused(Refusal::Group, _))), "{response:?}");
    // One that was told so does nothing more, though it has a majority; nor for others, who hear of it.
    leader.retire(successor().group);
    for group in &old {
        heard(group, "eu-1").await;
    }
    for group in &old {
        let proposed = group.propose(Bytes::from_static(b"late")).await;
        assert!(matches!(proposed, Err(ProposeError::NoLeader { .. })), "{proposed:?}");
        assert!(matches!(group.read_index().await, Err(ReadError::NoLeader { .. })));
    }
    for group in old.iter().chain([&begun]) {
        group.shutdown().await;
    }
}

#[tokio::test]
async fn a_directory_of_another_group_is_refused_as_that_and_not_as_damaged() {
    let disk = FaultDisk::default();
    let (machine, _) = state(1);
    restore(&successor(), Arc::new(disk.clone()), ORIGIN, machine.snapshot()).await.unwrap();
    let refused = salvaged(&disk, &config()).await.map(|(remains, _)| remains);
    assert!(matches!(refused, Err(StartError::Foreign { .. })), "{refused:?}");
}

/// A log that the daemon has written in a group of three, in which it knows little to be committed.
async fn written(disk: &FaultDisk, commands: u64) {
    let place = config().directory;
    disk.create_directory(&place).unwrap();
    let identity = Identity { group: config().group, daemon: DaemonId(1) };
    let log = Log::open(Arc::new(disk.clone()), &place, identity, &config().limits, (5, None)).unwrap();
    log.save_vote(Vote::new(4, DaemonId(2))).await.unwrap();
    let entry = |index: u64| {
        let command = Bytes::from(format!("command {index}"));
        Entry { log_id: log_id(3, index), payload: Payload::Normal(Commands::from(vec![command])) }
    };
    let first = Entry { log_id: log_id(0, 0), payload: Payload::Blank };
    let (done, durable) = Kind::oneshot();
    log.append(std::iter::once(first).chain((1..=commands).map(entry)), IOFlushed::signal(done)).await.unwrap();
    durable.await.unwrap().unwrap();
    log.save_committed(log_id(3, 2));
    log.end().await;
}

#[tokio::test]
async fn what_a_replica_has_left_is_all_of_its_log_whatever_it_knows_to_be_committed() {
    let disk = FaultDisk::default();
    let nothing = Remains { term: Term(0), last: None, committed: None };
    assert_eq!(salvaged(&disk, &config()).await.unwrap().0, nothing);
    written(&disk, 50).await;
    disk.crash(Crash::LoseAll);
    // Looking changes nothing: the second look shows the same.
    for _ in 0..2 {
        let (remains, seen) = salvaged(&disk, &config()).await.unwrap();
        let expected = Remains { term: Term(4), last: Some((Term(3), LogIndex(50))), committed: Some(LogIndex(2)) };
        assert_eq!((remains, seen.len()), (expected, 50));
        assert_eq!(&seen.list()[49][..], b"command 50");
    }
}

#[tokio::test]
async fn what_a_replica_has_left_is_its_snapshot_and_what_the_log_holds_behind_it() {
    let disk = FaultDisk::default();
    let (machine, mut expected) = state(100);
    restore(&config(), Arc::new(disk.clone()), ORIGIN, machine.snapshot()).await.unwrap();
    let (group, _) = start(&disk).await;
    for number in 0..5 {
        let command = Bytes::from(format!("after {number}"));
        group.propose(command.clone()).await.unwrap();
        expected.push(command);
    }
    let status = group.status();
    group.shutdown().await;
    let (remains, seen) = salvaged(&disk, &config()).await.unwrap();
    assert_eq!(seen.list(), expected);
    assert_eq!((remains.last, remains.term), (Some((status.term, status.last_log.unwrap())), status.term));
}

#[tokio::test]
async fn damage_is_not_taken_for_what_a_replica_has_left() {
    let disk = FaultDisk::default();
    written(&disk, 50).await;
    let path = disk.list(&config().directory.join("log")).unwrap().remove(0);
    let file = disk.open(&path).unwrap();
    let mut bytes = vec![0; usize::try_from(file.length().unwrap()).unwrap()];
    file.read_at(0, &mut bytes).unwrap();
    let at = bytes.windows(9).position(|bytes| bytes == b"command 9").unwrap();
    bytes[at] ^= 1;
    disk.remove(&path).unwrap();
    disk.create(&path).unwrap().append(&bytes).unwrap();
    let refused = salvaged(&disk, &config()).await.map(|(remains, _)| remains);
    assert!(matches!(refused, Err(StartError::Damaged { .. })), "{refused:?}");
}
