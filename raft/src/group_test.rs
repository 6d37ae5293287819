//! A group of one replica.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::join_all;
use hanse_base::clock::SystemClock;
use hanse_base::disk::{Disk, RealDisk};
use hanse_base::id::{DaemonId, GroupId, LogIndex};
use hanse_base::random::SystemRandom;

use crate::config::{GroupConfig, Limits};
use crate::error::{ProposeError, StartError};
use crate::group::{Environment, Group};
use crate::machine::{Machine, MachineError, Snapshot};
use crate::status::{LogPosition, Role};
use crate::testing::disk::{Crash, FaultDisk};
use crate::testing::machine::{ListMachine, Seen};
use crate::testing::net::Hub;
use crate::testing::wait::{wait_for, wait_for_async};

struct Sole {
    group: Group,
    seen: Seen,
    applied: Arc<AtomicUsize>,
}

fn config(directory: PathBuf, limits: Limits) -> GroupConfig {
    let daemon = DaemonId(1);
    let mut config = GroupConfig::new(GroupId::new("eu").unwrap(), daemon, directory, BTreeSet::from([daemon]));
    config.limits = limits;
    config
}

async fn start_with(disk: Arc<dyn Disk>, config: GroupConfig) -> Result<Sole, StartError> {
    let machine = ListMachine::default();
    let (seen, applied) = (machine.seen.clone(), machine.applied.clone());
    let (net, clock, random) =
        (Hub::default().net(DaemonId(1)), Arc::new(SystemClock::default()), Arc::new(SystemRandom));
    let group = Group::start(config, machine, Environment { disk, net, clock, random }).await?;
    Ok(Sole { group, seen, applied })
}

async fn start(disk: &FaultDisk) -> Sole {
    start_with(Arc::new(disk.clone()), config("/data/group".into(), Limits::default())).await.unwrap()
}

fn small_limits() -> Limits {
    Limits {
        snapshot_log_bytes: 4096,
        log_tail_bytes: 512,
        segment_bytes_max: 1024,
        cache_bytes_max: 256,
        ..Limits::default()
    }
}

fn command(number: usize) -> Bytes {
    Bytes::from(format!("command {number} {}", "x".repeat(number % 50)))
}

#[tokio::test]
async fn a_proposal_is_applied_and_visible_to_the_next_read() {
    let sole = start(&FaultDisk::default()).await;
    for number in 0..20 {
        let proposed = sole.group.propose(command(number)).await.unwrap();
        assert_eq!(proposed.outcome, Bytes::from(number.to_string()));
        let index = sole.group.read_index().await.unwrap();
        assert!(index >= proposed.index);
        assert_eq!(sole.seen.len(), number + 1);
    }
    let status = sole.group.status();
    assert_eq!((status.leader, status.is_led), (Some(DaemonId(1)), true));
    assert_eq!(status.applied, status.last_log);
    sole.group.shutdown().await;
    assert_eq!(sole.group.propose(command(0)).await, Err(ProposeError::ShuttingDown));
}

#[tokio::test]
async fn a_crash_loses_no_acknowledged_proposal_and_no_read_goes_back() {
    let disk = FaultDisk::default();
    let mut acknowledged = Vec::new();
    for (round, crash) in
        [Crash::LoseAll, Crash::KeepPart(5), Crash::Tear(9), Crash::KeepAll].into_iter().cycle().take(12).enumerate()
    {
        disk.slow_syncs(Duration::from_millis(3));
        let sole = start(&disk).await;
        // The worst moment: it leads, and has not committed anything in its term.
        wait_for(|| sole.group.status().role == Role::Leader).await;
        sole.group.read_index().await.unwrap();
        assert_eq!(sole.seen.list(), acknowledged, "round {round} after {crash:?}");
        disk.slow_syncs(Duration::ZERO);
        for number in 0..7 {
            let command = command(round * 100 + number);
            sole.group.propose(command.clone()).await.unwrap();
            acknowledged.push(command);
        }
        disk.crash(crash);
        sole.group.shutdown().await;
    }
}

#[tokio::test]
async fn a_command_that_the_machine_does_not_know_stops_the_replica_before_it() {
    struct Picky(ListMachine);
    impl Machine for Picky {
        fn apply(&mut self, index: LogIndex, commands: &[Bytes]) -> Result<Vec<Bytes>, MachineError> {
            if commands.iter().any(|command| command.starts_with(b"new")) {
                return Err("it is in format 3, and this program reads 2".into());
            }
            self.0.apply(index, commands)
        }
        fn publish(&mut self) {
            self.0.publish();
        }
        fn snapshot(&self) -> Box<dyn Snapshot> {
            self.0.snapshot()
        }
        fn restore(&mut self, reader: &mut dyn std::io::Read) -> Result<(), MachineError> {
            self.0.restore(reader)
        }
    }
    let machine = ListMachine::default();
    let seen = machine.seen.clone();
    let environment = Environment {
        disk: Arc::new(FaultDisk::default()),
        net: Hub::default().net(DaemonId(1)),
        clock: Arc::new(SystemClock::default()),
        random: Arc::new(SystemRandom),
    };
    let group =
        Group::start(config("/data/group".into(), Limits::default()), Picky(machine), environment).await.unwrap();
    group.propose(command(1)).await.unwrap();
    group.propose(Bytes::from_static(b"new")).await.unwrap_err();
    let failure = group.failure().borrow().clone().unwrap().to_string();
    assert!(failure.contains("format 3") && failure.contains("reads 2"), "{failure}");
    assert_eq!(seen.list(), [command(1)]);
    group.shutdown().await;
}

#[tokio::test]
async fn a_log_that_is_older_than_known_emptied_or_another_one_is_refused_and_no_crash_makes_it_so() {
    let start_at = async |disk: &FaultDisk, known: Option<LogPosition>| {
        let config = GroupConfig { known_position: known, ..config("/data/group".into(), Limits::default()) };
        start_with(Arc::new(disk.clone()), config).await
    };
    let (disk, mut known) = (FaultDisk::default(), None);
    for crash in [Crash::LoseAll, Crash::KeepPart(5), Crash::Tear(9), Crash::KeepAll].into_iter().cycle().take(12) {
        let sole = start_at(&disk, known).await.unwrap();
        sole.group.propose(command(1)).await.unwrap();
        known = sole.group.log_position();
        disk.crash(crash);
        sole.group.shutdown().await;
    }
    let old = disk.copy();
    let sole = start_at(&disk, known).await.unwrap();
    sole.group.propose(command(2)).await.unwrap();
    sole.group.shutdown().await;
    let newest = sole.group.log_position();
    let other = FaultDisk::default();
    for number in 0..100 {
        let sole = start(&other).await;
        sole.group.propose(command(number)).await.unwrap();
        sole.group.shutdown().await;
    }
    for (disk, what) in [(&old, "it ends with record"), (&other, "another log"), (&FaultDisk::default(), "holds none")]
    {
        let before = disk.contents();
        let refused = start_at(disk, newest).await.err().unwrap();
        assert!(matches!(refused, StartError::Behind { .. }) && refused.to_string().contains(what), "{refused}");
        assert_eq!(disk.contents(), before, "nothing was changed");
    }
    let sole = start_at(&disk, newest).await.unwrap();
    sole.group.shutdown().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn many_concurrent_proposals_cost_few_syncs() {
    let disk = FaultDisk::default();
    let sole = start(&disk).await;
    sole.group.propose(command(0)).await.unwrap();
    let syncs = disk.syncs();
    let proposals = (0..1000).map(|number| sole.group.propose(command(number)));
    assert!(join_all(proposals).await.into_iter().all(|proposed| proposed.is_ok()));
    let syncs = disk.syncs() - syncs;
    assert!(syncs <= 20, "{syncs} syncs for 1000 proposals");
    assert_eq!(sole.seen.len(), 1001);
    sole.group.shutdown().await;
}

#[tokio::test]
async fn a_restart_with_a_snapshot_does_not_replay_from_the_beginning() {
    let directory = tempfile::tempdir().unwrap();
    let config = || config(directory.path().join("group"), small_limits());
    let disk = || Arc::new(RealDisk);
    let sole = start_with(disk(), config()).await.unwrap();
    for number in 0..300 {
        sole.group.propose(command(number)).await.unwrap();
    }
    wait_for(|| sole.group.status().snapshot.is_some()).await;
    // A snapshot is due when the log has grown by as much as the last one is large: 12 KiB of commands here at most.
    wait_for(|| sole.group.status().log_bytes < 16 << 10).await;
    let before = sole.seen.list();
    sole.group.shutdown().await;
    drop(sole);
    let sole = start_with(disk(), config()).await.unwrap();
    sole.group.read_index().await.unwrap();
    assert_eq!(sole.seen.list(), before);
    let applied = sole.applied.load(Ordering::SeqCst);
    assert!(applied < 250, "{applied} of 300 commands were applied again");
    sole.group.shutdown().await;
    assert_eq!(std::fs::read_dir(directory.path().join("group/snapshot")).unwrap().count(), 1);
}

#[tokio::test]
async fn a_stop_spares_the_next_start_a_long_log() {
    let disk = FaultDisk::default();
    let start = || start_with(Arc::new(disk.clone()), config("/data/group".into(), small_limits()));
    let sole = start().await.unwrap();
    sole.group.propose(vec![1; 40_000].into()).await.unwrap();
    wait_for(|| sole.group.status().snapshot.is_some()).await;
    // Too little for a snapshot while the replica runs.
    sole.group.propose(vec![2; 20_000].into()).await.unwrap();
    sole.group.shutdown().await;
    drop(sole);
    let sole = start().await.unwrap();
    sole.group.read_index().await.unwrap();
    assert_eq!((sole.seen.len(), sole.applied.load(Ordering::SeqCst)), (2, 0));
    sole.group.shutdown().await;
}

#[tokio::test]
#[ignore = "slow: fifteen crashes"]
async fn crashes_around_snapshots_lose_nothing() {
    let disk = FaultDisk::default();
    let config = || config("/data/group".into(), small_limits());
    let mut acknowledged = Vec::new();
    for round in 0..15_u64 {
        let sole = start_with(Arc::new(disk.clone()), config()).await.unwrap();
        sole.group.read_index().await.unwrap();
        assert_eq!(sole.seen.list(), acknowledged, "round {round}");
        for number in 0..60 {
            let command = command(number);
            sole.group.propose(command.clone()).await.unwrap();
            acknowledged.push(command);
        }
        disk.crash(if round % 2 == 0 { Crash::LoseAll } else { Crash::Tear(round) });
        sole.group.shutdown().await;
    }
    start_with(Arc::new(disk.clone()), config()).await.unwrap().group.shutdown().await;
    let snapshots = disk.contents().into_iter().filter(|(path, _)| path.extension().is_some_and(|is| is == "snapshot"));
    assert_eq!(snapshots.count(), 1);
}

#[tokio::test]
async fn a_damaged_snapshot_is_refused_with_its_place() {
    let disk = FaultDisk::default();
    let sole = start(&disk).await;
    sole.group.propose(command(1)).await.unwrap();
    sole.group.take_snapshot().await;
    wait_for(|| sole.group.status().snapshot.is_some()).await;
    sole.group.shutdown().await;
    let is_snapshot = |path: &PathBuf| path.extension().is_some_and(|is| is == "snapshot");
    let (path, bytes) = disk.contents().into_iter().find(|(path, _)| is_snapshot(path)).unwrap();
    for at in (0..bytes.len()).step_by(7) {
        let mut bytes = bytes.clone();
        bytes[at] ^= 4;
        let damaged = disk.copy();
        damaged.replace(&path, bytes);
        let started = start_with(Arc::new(damaged), config("/data/group".into(), Limits::default())).await;
        let Err(error @ StartError::Damaged { .. }) = started else { panic!("byte {at} was not noticed") };
        assert!(error.to_string().contains(path.to_str().unwrap()), "{error}");
    }
    // A log without its snapshot, and a snapshot without its log, are refused too.
    let without_log = disk.copy();
    for (path, _) in disk.contents().iter().filter(|(path, _)| !is_snapshot(path)) {
        without_log.remove(path).unwrap();
    }
    let started = start_with(Arc::new(without_log), config("/data/group".into(), Limits::default())).await;
    assert!(matches!(started, Err(StartError::Damaged { .. })));
}

#[tokio::test]
async fn a_full_disk_for_snapshots_does_not_stop_the_group() {
    let disk = FaultDisk::default();
    let sole = start(&disk).await;
    sole.group.propose(command(1)).await.unwrap();
    disk.fail_appends_of(Some("tmp"));
    sole.group.take_snapshot().await;
    sole.group.propose(command(2)).await.unwrap();
    disk.fail_appends_of(None);
    wait_for_async(|| async {
        sole.group.take_snapshot().await;
        sole.group.propose(command(3)).await.unwrap();
        sole.group.status().snapshot.is_some()
    })
    .await;
    assert!(sole.group.failure().borrow().is_none());
    sole.group.shutdown().await;
}

#[tokio::test]
async fn a_snapshot_for_which_there_was_no_room_is_taken_when_there_is_some() {
    let disk = FaultDisk::default();
    let limits = Limits { free_bytes_min: 1 << 20, snapshot_retry: Duration::from_millis(50), ..small_limits() };
    let sole = start_with(Arc::new(disk.clone()), config("/data/group".into(), limits)).await.unwrap();
    disk.leave_free(Some(1 << 20));
    for number in 0..300 {
        sole.group.propose(command(number)).await.unwrap();
    }
    let status = sole.group.status();
    assert!(status.snapshot.is_none() && status.log_bytes > 3 * 4096, "{status:?}");
    disk.leave_free(None);
    // Nobody writes any more, as nobody may where room is short.
    wait_for(|| sole.group.status().log_bytes < 2 * 4096).await;
    sole.group.shutdown().await;
}

#[tokio::test]
async fn a_failed_sync_stops_the_group_and_says_why() {
    let disk = FaultDisk::default();
    let sole = start(&disk).await;
    sole.group.propose(command(1)).await.unwrap();
    disk.fail_syncs();
    let outcome = sole.group.propose(command(2)).await;
    assert!(matches!(outcome, Err(ProposeError::Unknown { .. })), "{outcome:?}");
    let mut failure = sole.group.failure();
    let failure = failure.wait_for(Option::is_some).await.unwrap().clone().unwrap();
    assert!(failure.to_string().contains("input/output error"), "{failure}");
    sole.group.shutdown().await;
}

#[tokio::test]
async fn a_panic_in_the_state_machine_stops_the_group_and_says_why() {
    let sole = start(&FaultDisk::default()).await;
    sole.group.propose(command(1)).await.unwrap();
    let outcome = sole.group.propose(Bytes::from_static(b"panic")).await;
    assert!(matches!(outcome, Err(ProposeError::Unknown { .. })), "{outcome:?}");
    let mut failure = sole.group.failure();
    let failure = failure.wait_for(Option::is_some).await.unwrap().clone().unwrap();
    assert!(failure.to_string().contains("a command that the machine cannot bear"), "{failure}");
    sole.group.shutdown().await;
}

#[tokio::test]
async fn limits_are_told_before_anything_happens() {
    let limits = Limits { command_bytes_max: 10, ..Limits::default() };
    let sole = start_with(Arc::new(FaultDisk::default()), config("/data/group".into(), limits)).await.unwrap();
    let refused = sole.group.propose(Bytes::from_static(b"eleven bytes")).await.unwrap_err();
    assert_eq!(refused, ProposeError::TooLarge { bytes: 12, bytes_max: 10 });
    assert!(refused.is_refused());
    sole.group.shutdown().await;
    let mut wrong = config("/data/group".into(), Limits::default());
    wrong.election_ms_min = 10;
    let started = start_with(Arc::new(FaultDisk::default()), wrong).await;
    assert!(matches!(started, Err(StartError::Configuration(_))));
}

#[tokio::test]
async fn strangers_and_junk_get_an_answer_and_change_nothing() {
    let sole = start(&FaultDisk::default()).await;
    sole.group.propose(command(1)).await.unwrap();
    let before = sole.group.status();
    for length in 0..200_u8 {
        let junk: Bytes = (0..length).map(|at| at.wrapping_mul(length)).collect();
        for from in [DaemonId(1), DaemonId(9)] {
            assert_eq!(sole.group.receive_call(from, junk.clone()).await[..2], [1, 0]);
            let body = Box::new(std::io::Cursor::new(junk.to_vec()));
            assert_eq!(sole.group.receive_upload(from, junk.clone(), body).await[..2], [1, 0]);
        }
    }
    let ping = b"\x01\x07\x02\0\0\0eu\x01\0\0\0\0\0\0\0";
    let response = sole.group.receive_call(DaemonId(9), Bytes::from_static(ping)).await;
    assert_eq!(response[..3], [1, 0, 5], "a stranger is told that it is no member");
    let after = sole.group.status();
    assert_eq!((after.role, after.term, after.last_log), (before.role, before.term, before.last_log));
    sole.group.shutdown().await;
}
