//! Handles requests and snapshot uploads from other replicas.

use std::io;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use bytes::Bytes;
use hanse_base::disk::DiskFile;
use hanse_base::id::DaemonId;
use openraft::raft::{AppendEntriesRequest, AppendError, TransferLeaderRequest};
use openraft::{LogIdOptionExt, Snapshot};
use tokio::io::{AsyncRead, AsyncReadExt};
use tokio::time::timeout;

use crate::consensus::{Commands, Kind, LogId, SnapshotMeta, Vote};
use crate::error::Failure;
use crate::frame::{Address, Appended, Refusal, Request, Response, UploadHead, group_of};
use crate::read::index::{self, Witness};
use crate::replica::{Attempt, Replica, Route};
use crate::snapshots::{Partial, SnapshotData, Unfinished, check};
use crate::status::DiskCondition;
use crate::work::work;

/// Bytes of a snapshot that are in memory at once.
const CHUNK_BYTES: usize = 256 << 10;

type Refused = (Refusal, String);

/// Handles one request.
pub(crate) async fn call(replica: &Replica, from: DaemonId, request: Bytes) -> Bytes {
    let response = match admitted(replica, from, request.clone()) {
        Ok(request) => execute(replica, from, request).await,
        Err((refusal, why)) => {
            if refusal == Refusal::Group {
                replica.links.spoke_of(group_of(&request));
            }
            tracing::debug!(%from, ?refusal, why, "a request was refused");
            Response::Refused(refusal, why)
        }
    };
    response.encode()
}

fn here(replica: &Replica) -> Address {
    replica.links.address(replica.config.daemon)
}

fn admitted(replica: &Replica, from: DaemonId, request: Bytes) -> Result<Request, Refused> {
    let request = Request::decode(request, &here(replica), from)?;
    not_ourselves(replica, from)?;
    if let Some(other) = replica.successor.get() {
        // Names the successor, so that peers that have not met it learn of it.
        return Err((Refusal::Group, other.to_string()));
    }
    // Only members may use a leader's services. Its log names all of them, and a removed daemon must neither write nor
    // read through it.
    let asks_a_leader = matches!(
        request,
        Request::Forward(_) | Request::ReadIndex | Request::WitnessedReadIndex { .. } | Request::Ping
    );
    if asks_a_leader && !replica.is_member(from) {
        return Err((Refusal::Member, format!("daemon {from} is no member of the group")));
    }
    if replica.is_closing() || replica.failure.borrow().is_some() {
        return Err((Refusal::Stopped, "this replica has stopped".to_owned()));
    }
    if let Some(why) = disk_refuses(replica, &request) {
        return Err((Refusal::Busy, why.to_owned()));
    }
    Ok(request)
}

/// Rejects only this daemon's own id. Votes, entries and snapshots are accepted from any other daemon that the
/// transport admits, whether or not the local log names it (Ongaro's 2014 thesis, §4.1). A replica that was offline may
/// have the vote that a majority needs, and may have to learn of a new member from that member as leader.
///
/// A removed daemon that keeps running does no harm: pre-votes and the leader's lease keep it from raising the term
/// (§4.2.3), and its log lacks the entries that a majority has committed without it.
fn not_ourselves(replica: &Replica, from: DaemonId) -> Result<(), Refused> {
    if from == replica.config.daemon {
        return Err((Refusal::Member, format!("daemon {from} is this one")));
    }
    Ok(())
}

/// The reason to refuse a request while the disk is full or stalled. The replica then cannot accept entries that it has
/// no space for, take over leadership, or report itself healthy.
fn disk_refuses(replica: &Replica, request: &Request) -> Option<&'static str> {
    let condition = *replica.disk.borrow();
    match (condition, request) {
        (DiskCondition::Full, Request::Append(append)) if append.entries.is_empty() => None,
        (DiskCondition::Full, Request::TakeOver { to, .. }) if *to != replica.config.daemon => None,
        (DiskCondition::Full, Request::Append(_) | Request::TakeOver { .. } | Request::Ping) => {
            Some("the disk of this replica is full")
        }
        (DiskCondition::Stalled, Request::TakeOver { to, .. }) if *to == replica.config.daemon => {
            Some("the disk of this replica does not answer")
        }
        (DiskCondition::Stalled, Request::Ping) => Some("the disk of this replica does not answer"),
        _ => None,
    }
}

async fn execute(replica: &Replica, from: DaemonId, request: Request) -> Response {
    let stopped = |error: String| Response::Refused(Refusal::Stopped, error);
    match request {
        Request::Append(append) => {
            if let Some(entry) = overruled(replica, &append) {
                return stopped(rewritten(replica, entry));
            }
            replica.hear(append.vote);
            replica.links.distances.note_leader(replica.links.net.round_trip(from));
            let last = append.last_log_id();
            Response::Append(match replica.raft.append_entries(append).await {
                Ok(Ok(held)) if held == last => Appended::Success,
                Ok(Ok(held)) => Appended::PartialSuccess(held),
                Ok(Err(AppendError::Conflict { .. })) => Appended::Conflict,
                Ok(Err(AppendError::HigherVote(vote))) => Appended::HigherVote(vote),
                Err(error) => return stopped(error.to_string()),
            })
        }
        Request::Vote(mut vote) => {
            // A successor is a candidate in the term after its leader's, and a term has only one leader.
            let followed = replica.with_metrics(|metrics| metrics.vote);
            let succeeds = followed.leader_id.term.checked_add(1) == Some(vote.vote.leader_id.term);
            vote.leadership_transfer_from = vote.leadership_transfer_from.and(succeeds.then_some(followed));
            replica.raft.vote(vote).await.map_or_else(|error| stopped(error.to_string()), Response::Vote)
        }
        Request::PreVote(vote) => {
            replica.raft.pre_vote(vote).await.map_or_else(|error| stopped(error.to_string()), Response::Vote)
        }
        Request::TakeOver { vote, to, last } => {
            let request = TransferLeaderRequest::new(vote, to, last);
            match replica.raft.handle_transfer_leader(request).await {
                Ok(Ok(())) => Response::Done,
                Ok(Err(error)) => Response::Refused(Refusal::Busy, error.to_string()),
                Err(error) => stopped(error.to_string()),
            }
        }
        Request::Forward(commands) => forwarded(replica, commands).await,
        Request::ReadIndex => read_index(replica, None).await,
        Request::WitnessedReadIndex { term } => read_index(replica, Some(Witness { daemon: from, term })).await,
        Request::Ping if replica.outvoted.load(Ordering::Relaxed) => {
            Response::Refused(Refusal::Busy, "the state of this replica differs from the majority's".to_owned())
        }
        Request::Ping => Response::Done,
        Request::Received { last, bytes } => match replica.receiving.try_lock() {
            Ok(_) => Response::Received(replica.snapshots.received((from, last, bytes))),
            Err(_) => Response::Refused(Refusal::Busy, "another snapshot is being received".to_owned()),
        },
        Request::Lost { vote, acknowledged } => lost(replica, vote, acknowledged),
    }
}

async fn read_index(replica: &Replica, witness: Option<Witness>) -> Response {
    if replica.route() != Route::Here {
        return Response::Refused(Refusal::NotLeader, "this replica does not lead".to_owned());
    }
    match index::as_leader(replica, witness).await {
        Some(index) => Response::ReadIndex(index.0),
        None => Response::Refused(Refusal::NotLeader, "this replica does not lead a majority".to_owned()),
    }
}

/// A locally committed entry whose index the leader has assigned to a different entry.
///
/// Every leader has all committed entries (Ongaro's 2014 thesis, §3.6.3), so this means that voters have lost their
/// logs and elected a leader that lacks the entry. The engine trusts committed entries and does not compare them, so
/// this replica's state would diverge from the others' permanently.
fn overruled(replica: &Replica, append: &AppendEntriesRequest<Kind>) -> Option<LogId> {
    let is_leader = replica.with_metrics(|metrics| append.vote >= metrics.vote);
    let ids = append.prev_log_id.into_iter().chain(append.entries.iter().map(|entry| entry.log_id));
    replica.log.contradicted(ids).filter(|_entry| is_leader)
}

/// Stops this replica permanently, because its group has lost an entry that it has acknowledged.
fn rewritten(replica: &Replica, entry: LogId) -> String {
    let why = format!(
        "the group goes on without entry {} of term {}, which was acknowledged and is committed here: a majority has lost its disks, \
         or was put back to an older state; keep this daemon's data: what was acknowledged since may be only here, and \
         `hansed recover` shows it",
        entry.index, entry.leader_id.term
    );
    tracing::error!(why, "this replica stops");
    replica.fail(Failure::diverged(&why));
    why
}

/// Stops this replica permanently if its log really ends before the acknowledged entry. Ignores the report unless it
/// comes from the leader that this replica currently follows.
fn lost(replica: &Replica, vote: Vote, acknowledged: LogId) -> Response {
    let last = replica.log.extent().last;
    let is_leader = replica.with_metrics(|metrics| metrics.vote == vote);
    if !is_leader || last >= Some(acknowledged) {
        return Response::Done;
    }
    let why = format!(
        "its log ends before entry {}, and this daemon had acknowledged entry {}: its disk was put back to an older state, or \
         loses what was synced, and it must not vote: remove this daemon (`hanse members remove` at another one), and let it \
         join anew with an empty directory",
        last.next_index(),
        acknowledged.index
    );
    tracing::error!(why, "this replica stops");
    replica.fail(Failure::new(&why));
    Response::Done
}

async fn forwarded(replica: &Replica, commands: Vec<Bytes>) -> Response {
    let limits = &replica.config.limits;
    let longest = commands.iter().map(Bytes::len).max().unwrap_or(0);
    let commands = Commands::from(commands);
    let is_too_large = commands.bytes() > limits.batch_bytes_max && commands.0.len() > 1;
    if longest > limits.command_bytes_max || is_too_large || commands.0.len() > limits.batch_commands_max {
        return Response::Refused(Refusal::Malformed, "the batch is larger than the limits here".to_owned());
    }
    if !commands.0.iter().all(replica.config.is_readable) {
        return Response::Refused(Refusal::Malformed, "this replica does not know what a command means".to_owned());
    }
    if replica.route() != Route::Here {
        return Response::Refused(Refusal::NotLeader, "this replica does not lead".to_owned());
    }
    let Ok(_room) = replica.forwards.try_acquire() else {
        return Response::Refused(Refusal::Busy, "too many batches are on their way".to_owned());
    };
    match replica.write(commands).await {
        Attempt::Done { index, outcomes } => Response::Applied { index, outcomes },
        Attempt::Again => Response::Refused(Refusal::NotLeader, "this replica cannot write now".to_owned()),
        Attempt::Unknown(why) => Response::Unknown(why),
    }
}

/// Receives a snapshot into a file and installs it.
pub(crate) async fn upload(
    replica: &Replica,
    from: DaemonId,
    head: Bytes,
    body: Box<dyn AsyncRead + Send + Unpin>,
) -> Bytes {
    let response = receive(replica, from, head, body).await.unwrap_or_else(|(refusal, why)| {
        tracing::warn!(%from, ?refusal, why, "a snapshot was refused");
        Response::Refused(refusal, why)
    });
    response.encode()
}

async fn receive(
    replica: &Replica,
    from: DaemonId,
    head: Bytes,
    mut body: Box<dyn AsyncRead + Send + Unpin>,
) -> Result<Response, Refused> {
    let head = UploadHead::decode(head, &here(replica), from)?;
    not_ourselves(replica, from)?;
    if replica.is_closing() || replica.failure.borrow().is_some() {
        return Err((Refusal::Stopped, "this replica has stopped".to_owned()));
    }
    let vote = replica.with_metrics(|metrics| metrics.vote);
    if vote > head.vote {
        return Ok(Response::Snapshot(vote));
    }
    let Ok(_receiving) = replica.receiving.try_lock() else {
        return Err((Refusal::Busy, "another snapshot is being received".to_owned()));
    };
    let failed = |error: io::Error| (Refusal::Snapshot, error.to_string());
    let mut partial = resumed(replica, from, &head).map_err(failed)?;
    if let Err(interruption) = write_down(replica, &mut partial, &mut body, head.bytes).await.map_err(failed)? {
        drop(replica.snapshots.replace_partial(partial.origin.map(|_| partial)));
        return Err(failed(interruption));
    }
    let Partial { file, unfinished, .. } = partial;
    let meta = checked(replica, file.clone()).await.map_err(failed)?;
    install(replica, head, meta, file, unfinished).await
}

/// The file that an upload continues, or a new one.
fn resumed(replica: &Replica, from: DaemonId, head: &UploadHead) -> io::Result<Partial> {
    let (origin, position) =
        head.resumed.map_or((None, 0), |(last, position)| (Some((from, last, head.bytes)), position));
    let kept = replica.snapshots.replace_partial(None).filter(|kept| (kept.origin, kept.bytes) == (origin, position));
    match kept {
        Some(kept) => Ok(kept),
        None if position > 0 => Err(io::Error::other("the beginning of the snapshot is no longer here")),
        None => {
            let (file, unfinished) = replica.snapshots.begin(head.bytes)?;
            Ok(Partial { origin, file, unfinished, bytes: 0 })
        }
    }
}

/// Appends the body to the file as it arrives, until that has `bytes`. The outer error is the disk's. The inner one is the
/// link's, and the file then has all that has arrived.
async fn write_down(
    replica: &Replica,
    partial: &mut Partial,
    body: &mut (dyn AsyncRead + Send + Unpin),
    bytes: u64,
) -> io::Result<io::Result<()>> {
    let (snapshots, idle) = (&replica.snapshots, replica.config.limits.snapshot_idle);
    let mut body = body.take(bytes.saturating_sub(partial.bytes));
    while partial.bytes < bytes {
        let mut chunk = Vec::with_capacity(CHUNK_BYTES);
        let reading = async {
            while chunk.len() < CHUNK_BYTES && body.limit() > 0 {
                if timeout(idle, body.read_buf(&mut chunk)).await?? == 0 {
                    return Err(io::Error::new(io::ErrorKind::UnexpectedEof, "the upload ended early"));
                }
            }
            Ok(())
        };
        let read = reading.await;

        let (file, room) = (partial.file.clone(), snapshots.clone());
        partial.bytes += chunk.len() as u64;
        work(&*snapshots.disk, move || room.has_room(0).and_then(|()| file.append(&chunk))).await??;
        if read.is_err() {
            return Ok(read);
        }
    }
    let file = partial.file.clone();
    work(&*snapshots.disk, move || file.sync()).await?.map(Ok)
}

/// Verifies the whole received file, so that no damaged snapshot is installed.
async fn checked(replica: &Replica, file: Arc<dyn DiskFile>) -> io::Result<SnapshotMeta> {
    let group = replica.config.group.clone();
    work(&*replica.snapshots.disk, move || check(file, &group)).await?
}

async fn install(
    replica: &Replica,
    head: UploadHead,
    meta: SnapshotMeta,
    file: Arc<dyn DiskFile>,
    unfinished: Unfinished,
) -> Result<Response, Refused> {
    // openraft assumes these conditions and does not check them.
    let committed = replica.with_metrics(|metrics| metrics.local_committed);
    let is_sound = meta.last_log_id.is_some_and(|last| {
        let contradicts = committed.is_some_and(|committed| last > committed && last.index <= committed.index);
        last.leader_id.term <= head.vote.leader_id.term && !contradicts
    });
    if !is_sound {
        return Err((Refusal::Snapshot, "the snapshot contradicts the log here".to_owned()));
    }
    let snapshot = Snapshot { meta, snapshot: SnapshotData::Received(file, unfinished) };
    match replica.raft.install_full_snapshot(head.vote, snapshot).await {
        Ok(response) => {
            replica.log.measures().snapshots_received.count();
            Ok(Response::Snapshot(response.vote))
        }
        Err(error) => Err((Refusal::Stopped, error.to_string())),
    }
}
