//! openraft's network, on [`Net`].

use std::collections::BTreeMap;
use std::future::Future;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use hanse_base::id::{DaemonId, GroupId};
use hanse_base::net::{Net, NetError};
use openraft::errors::{NetworkError, RPCError, ReplicationClosed, StreamingError, Timeout, Unreachable};
use openraft::network::{RPCOption, RPCTypes};
use openraft::raft::{
    AppendEntriesRequest, AppendError, AppendResult, SnapshotResponse, TransferLeaderRequest, TransferLeaderResponse,
    VoteRequest, VoteResponse,
};
use openraft::{OptionalSend, RaftNetworkFactory, RaftNetworkV2, Snapshot};
use tokio::sync::watch;
use tokio::time::Instant;

use crate::consensus::{CommittedLeaderId, Kind, LogId, Membership, Vote};
use crate::distance::Distances;
use crate::frame::{Address, Appended, Refusal, Request, Response, UploadHead};
use crate::log::lock;
use crate::snapshot_file::FileReader;
use crate::snapshots::SnapshotData;

/// A larger request does not fit into the first flight of a link, so its time depends on the link's bandwidth.
pub(crate) const SMALL_REQUEST_BYTES_MAX: usize = 8 << 10;

/// The largest command takes this long at 20 kbit/s.
const TRANSFER_MAX: Duration = Duration::from_secs(3_600);

/// The transport to the group's other replicas.
#[derive(Clone)]
pub(crate) struct Links {
    pub(crate) net: Arc<dyn Net>,
    pub(crate) group: GroupId,
    /// The other group that a peer most recently named in a request or a response.
    pub(crate) other_group: watch::Sender<Option<GroupId>>,
    pub(crate) daemon: DaemonId,
    /// The timeout for an append with entries. The follower syncs its disk before it responds.
    pub(crate) append_wait: Duration,
    /// The timeout for a heartbeat, before the pace stretches it: the lease, after which its response is of no use.
    pub(crate) heartbeat_wait: Duration,
    /// Each large request holds a receiver while it is on its way.
    pub(crate) transfers: watch::Sender<()>,
    /// The idle timeout of a snapshot transfer.
    pub(crate) snapshot_idle: Duration,
    /// The entries that followers have acknowledged as durable while this replica led.
    pub(crate) held: Arc<Acknowledgements>,
    /// The round trips to the other members.
    pub(crate) distances: Arc<Distances>,
}

/// The last entry that each follower has acknowledged, with the term in which this replica led at the time. Within that
/// term, no other leader can have truncated the entry. The map keeps one slot for each daemon that has ever been a
/// follower.
#[derive(Debug, Default)]
pub(crate) struct Acknowledgements(Mutex<BTreeMap<DaemonId, (u64, LogId)>>);

impl Acknowledgements {
    fn acknowledged(&self, by: DaemonId, term: u64, last: LogId) {
        let mut held = lock(&self.0);
        let known = held.entry(by).or_insert((term, last));
        *known = if known.0 == term { (term, last.max(known.1)) } else { (term, last) };
    }

    /// The follower's last acknowledgement in this term, if it implies that the follower has `entry`.
    fn should_have(&self, follower: DaemonId, term: u64, entry: Option<LogId>) -> Option<LogId> {
        let held = lock(&self.0);
        held.get(&follower).filter(|(then, last)| *then == term && entry <= Some(*last)).map(|(_, last)| *last)
    }
}

impl Links {
    pub(crate) fn address(&self, target: DaemonId) -> Address {
        Address { group: self.group.clone(), target }
    }

    /// `wait`, and the time that a request to the daemon spends on the way, with room for one retransmission.
    fn timeout(&self, to: DaemonId, wait: Duration) -> Duration {
        wait + 2 * self.round_trip(to)
    }

    /// The round trip to a daemon, with the queues on the way if the transport knows them.
    pub(crate) fn round_trip(&self, to: DaemonId) -> Duration {
        self.distances.round_trip(to).max(self.net.round_trip(to)).unwrap_or_default()
    }

    /// Whether a large request is on its way to any member.
    pub(crate) fn is_transferring(&self) -> bool {
        self.transfers.receiver_count() > 0
    }

    /// Sends a request and waits for its response. The daemon may take `wait` to handle it. A large request may take
    /// any time to arrive, while it makes progress.
    pub(crate) async fn ask(&self, to: DaemonId, request: &Request, wait: Duration) -> Result<Response, NetError> {
        let frame = request.encode(&self.address(to));
        let time_limit = self.timeout(to, wait);
        let response = if frame.len() > SMALL_REQUEST_BYTES_MAX {
            let _transfer = self.transfers.subscribe();
            self.net.call_large(to, frame, time_limit).await?
        } else {
            self.net.call(to, frame, time_limit).await?
        };
        let response = Response::decode(response);
        if let Ok(Response::Refused(Refusal::Group, name)) = &response {
            self.spoke_of(GroupId::new(name.as_str()).ok());
        }
        response.map_err(|error| NetError::NoResponse { daemon: to, why: error.to_string() })
    }

    /// Records that a peer belongs to another group than this one.
    pub(crate) fn spoke_of(&self, other: Option<GroupId>) {
        let Some(other) = other.filter(|other| *other != self.group) else { return };
        self.other_group.send_if_modified(|known| {
            let is_news = known.as_ref() != Some(&other);
            *known = Some(other);
            is_news
        });
    }
}

impl RaftNetworkFactory<Kind> for Links {
    type Network = Peer;

    async fn new_client(&mut self, target: DaemonId, _node: &()) -> Peer {
        Peer { links: self.clone(), target }
    }
}

/// One other replica.
pub(crate) struct Peer {
    links: Links,
    target: DaemonId,
}

impl Peer {
    async fn ask(&self, request: &Request, kind: RPCTypes, wait: Duration) -> Result<Response, RPCError<Kind>> {
        // The transport enforces the timeout; this one only guards against a transport that does not.
        let has_entries = matches!(request, Request::Append(append) if !append.entries.is_empty());
        let guard = if has_entries { TRANSFER_MAX } else { self.links.timeout(self.target, wait) * 2 };
        let response = tokio::time::timeout(guard, self.links.ask(self.target, request, wait)).await;
        match response {
            Ok(Ok(Response::Refused(refusal, text))) => {
                Err(Unreachable::from_string(format!("daemon {} refuses: {refusal:?}: {text}", self.target)).into())
            }
            Ok(Ok(response)) => Ok(response),
            Ok(Err(error @ NetError::Unreachable { .. })) => Err(Unreachable::new(&error).into()),
            Ok(Err(error @ NetError::NoResponse { .. })) => Err(NetworkError::new(&error).into()),
            Err(_elapsed) => {
                let (id, target) = (self.links.daemon, self.target);
                Err(Timeout { action: kind, id, target, timeout: wait }.into())
            }
        }
    }

    fn unfit(&self) -> RPCError<Kind> {
        Unreachable::from_string(format!("daemon {} gave an answer that does not fit", self.target)).into()
    }

    /// Handles a follower that has lost entries which it had acknowledged: its disk was rolled back, or loses synced
    /// writes. The engine must not see the conflict, because it relies on those entries. The follower is notified,
    /// because a daemon with such a disk must not vote. A follower that meets another leader first goes undetected and
    /// catches up.
    async fn accuse(&self, vote: Vote, acknowledged: LogId) -> RPCError<Kind> {
        let target = self.target;
        tracing::error!(daemon = %target, entry = acknowledged.index, "a follower has lost entries that it had acknowledged");
        // If this request is lost, the next heartbeat repeats it.
        let lost = Request::Lost { vote, acknowledged };
        drop(self.links.ask(target, &lost, self.links.append_wait).await);
        Unreachable::from_string(format!("daemon {target} has lost entries that it had acknowledged")).into()
    }

    async fn ask_for_vote(&self, request: &Request, option: &RPCOption) -> Result<VoteResponse<Kind>, RPCError<Kind>> {
        match self.ask(request, RPCTypes::Vote, option.soft_ttl()).await? {
            Response::Vote(response) => Ok(response),
            _ => Err(self.unfit()),
        }
    }

    /// Asks where the upload of a snapshot can go on. `None` if the daemon is too old for that.
    async fn resumption(&self, last: Option<LogId>, bytes: u64) -> Result<Option<(LogId, u64)>, Unreachable<Kind>> {
        let Some(last) = last else { return Ok(None) };
        match self.links.ask(self.target, &Request::Received { last, bytes }, self.links.append_wait).await {
            Ok(Response::Received(position)) => Ok(Some((last, position))),
            Ok(Response::Refused(Refusal::Malformed, _)) => Ok(None),
            Ok(response) => Err(Unreachable::from_string(format!("the daemon takes no snapshot: {response:?}"))),
            Err(error) => Err(Unreachable::new(&error)),
        }
    }
}

impl RaftNetworkV2<Kind> for Peer {
    type SnapshotData = SnapshotData;

    async fn append_entries(
        &mut self,
        append: AppendEntriesRequest<Kind>,
        _option: RPCOption,
    ) -> Result<AppendResult<Kind>, RPCError<Kind>> {
        // openraft accepts a late response to a heartbeat. One that was cut off could not renew the lease.
        let heartbeat_wait = self.links.distances.pace.stretch(self.links.heartbeat_wait);
        let wait = if append.entries.is_empty() { heartbeat_wait } else { self.links.append_wait };
        let sent = Instant::now();
        let (vote, previous, term) = (append.vote, append.prev_log_id, append.vote.leader_id.term);
        let last = append.entries.last().map(|entry| entry.log_id);
        // Read before the request: acknowledgements may advance while it is in flight, and a late response describes an
        // older log.
        let should_have = self.links.held.should_have(self.target, term, previous);
        let Response::Append(appended) = self.ask(&Request::Append(append), RPCTypes::AppendEntries, wait).await?
        else {
            return Err(self.unfit());
        };
        if last.is_none() {
            self.links.distances.note_heartbeat(self.target, sent.elapsed(), self.links.net.round_trip(self.target));
        }
        let held = match (appended, previous) {
            (Appended::Success, _) => last.or(previous),
            (Appended::PartialSuccess(held), _) if (previous..=last.or(previous)).contains(&held) => held,
            (Appended::Conflict, Some(log_id)) => {
                return match should_have {
                    Some(acknowledged) => Err(self.accuse(vote, acknowledged).await),
                    None => Ok(Err(AppendError::Conflict { log_id, hint: None })),
                };
            }
            (Appended::HigherVote(vote), _) => return Ok(Err(AppendError::HigherVote(vote))),
            // Nothing can conflict with the beginning of the log.
            (Appended::Conflict | Appended::PartialSuccess(_), _) => return Err(self.unfit()),
        };
        if let Some(held) = held.filter(|_| last.is_some()) {
            self.links.held.acknowledged(self.target, term, held);
        }
        Ok(Ok(held))
    }

    async fn vote(&mut self, vote: VoteRequest<Kind>, option: RPCOption) -> Result<VoteResponse<Kind>, RPCError<Kind>> {
        self.ask_for_vote(&Request::Vote(vote), &option).await
    }

    async fn pre_vote(
        &mut self,
        vote: VoteRequest<Kind>,
        option: RPCOption,
    ) -> Result<VoteResponse<Kind>, RPCError<Kind>> {
        self.ask_for_vote(&Request::PreVote(vote), &option).await
    }

    async fn full_snapshot(
        &mut self,
        vote: Vote,
        snapshot: Snapshot<CommittedLeaderId, Membership, SnapshotData>,
        cancel: impl Future<Output = ReplicationClosed> + OptionalSend + 'static,
        _option: RPCOption,
    ) -> Result<SnapshotResponse<Kind>, StreamingError<Kind>> {
        let SnapshotData::Current(file) = snapshot.snapshot else {
            return Err(Unreachable::from_string("there is no snapshot to send").into());
        };
        let body = FileReader::new(file.clone()).and_then(|body| Ok((body, file.length()?)));
        let (body, bytes) = body.map_err(|error| Unreachable::new(&error))?;
        let resumed = self.resumption(snapshot.meta.last_log_id, bytes).await?;
        let body = body.starting_at(resumed.map_or(0, |(_, position)| position));
        let head = UploadHead { vote, bytes, resumed }.encode(&self.links.address(self.target));
        let upload = self.links.net.upload(self.target, head, Box::new(body), self.links.snapshot_idle);
        let response = tokio::select! {
            response = upload => response,
            closed = cancel => return Err(closed.into()),
        };
        // Every failure maps to `Unreachable`, so that openraft backs off: sending a snapshot is expensive.
        match response.map(Response::decode) {
            Ok(Ok(Response::Snapshot(vote))) => Ok(SnapshotResponse::new(vote)),
            Ok(Ok(response)) => {
                Err(Unreachable::from_string(format!("the snapshot was not taken: {response:?}")).into())
            }
            Ok(Err(error)) => Err(Unreachable::new(&error).into()),
            Err(error) => Err(Unreachable::new(&error).into()),
        }
    }

    async fn transfer_leader(
        &mut self,
        request: TransferLeaderRequest<Kind>,
        option: RPCOption,
    ) -> Result<TransferLeaderResponse<Kind>, RPCError<Kind>> {
        let last = request.last_log_id().copied();
        let request = Request::TakeOver { vote: *request.from_leader(), to: *request.to_node_id(), last };
        match self.ask(&request, RPCTypes::TransferLeader, option.soft_ttl()).await? {
            Response::Done => Ok(Ok(())),
            _ => Err(self.unfit()),
        }
    }
}
