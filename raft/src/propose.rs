//! Proposals: batches the commands of many callers into few log entries, and appends them on the leader or forwards
//! them to it.

use std::sync::Arc;

use bytes::Bytes;
use hanse_base::id::{DaemonId, LogIndex};
use hanse_base::mutant::Mutant;
use hanse_base::net::NetError;
use tokio::sync::{mpsc, oneshot};
use tokio::task::JoinSet;
use tokio::time::Instant;

use crate::consensus::Commands;
use crate::error::ProposeError;
use crate::frame::{Request, Response};
use crate::network::SMALL_REQUEST_BYTES_MAX;
use crate::replica::{Attempt, OUTCOME_WAITS_MAX, Replica, Route};

/// A command that was applied.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Proposed {
    /// The index of its log entry, which it may share with other commands.
    pub index: LogIndex,
    /// The state machine's response.
    pub outcome: Bytes,
}

/// A command that waits to be put into an entry.
pub(crate) struct Proposal {
    pub(crate) command: Bytes,
    pub(crate) response: oneshot::Sender<Result<Proposed, ProposeError>>,
}

/// Batches proposals into entries until the replica stops. While the limit of in-flight entries is reached, new
/// proposals wait and go into the next entry together.
pub(crate) async fn run(replica: Arc<Replica>, mut proposals: mpsc::Receiver<Proposal>) {
    let limits = replica.config.limits.clone();
    let mut closing = replica.closing.subscribe();
    let mut flights = JoinSet::new();
    let mut held = None;
    loop {
        let has_room = flights.len() < limits.batches_in_flight_max;
        tokio::select! {
            _ = closing.wait_for(|closing| *closing) => break,
            Some(_landed) = flights.join_next(), if !flights.is_empty() => {}
            first = next(&mut held, &mut proposals), if has_room => {
                let Some(first) = first else { break };
                let batch = fill(first, &mut held, &mut proposals, limits.batch_commands_max, limits.batch_bytes_max);
                flights.spawn(fly(replica.clone(), batch));
            }
        }
    }
    proposals.close();
    let mut waiting: Vec<_> = held.into_iter().collect();
    while let Ok(proposal) = proposals.try_recv() {
        waiting.push(proposal);
    }
    for proposal in waiting {
        // A caller that has gone needs no response, here and below.
        drop(proposal.response.send(Err(ProposeError::ShuttingDown)));
    }
    while flights.join_next().await.is_some() {}
}

async fn next(held: &mut Option<Proposal>, proposals: &mut mpsc::Receiver<Proposal>) -> Option<Proposal> {
    match held.take() {
        Some(proposal) => Some(proposal),
        None => proposals.recv().await,
    }
}

/// Fills a batch with the proposals that are already waiting, up to the limits. A proposal that does not fit is held
/// for the next batch.
fn fill(
    first: Proposal,
    held: &mut Option<Proposal>,
    proposals: &mut mpsc::Receiver<Proposal>,
    commands_max: usize,
    bytes_max: usize,
) -> Vec<Proposal> {
    let mut bytes = first.command.len();
    let mut batch = vec![first];
    while batch.len() < commands_max
        && let Ok(proposal) = proposals.try_recv()
    {
        bytes += proposal.command.len();
        if bytes > bytes_max {
            *held = Some(proposal);
            break;
        }
        batch.push(proposal);
    }
    batch
}

/// Sends one batch to the leader and returns the outcomes to the callers.
async fn fly(replica: Arc<Replica>, batch: Vec<Proposal>) {
    let (commands, responses): (Vec<_>, Vec<_>) =
        batch.into_iter().map(|proposal| (proposal.command, proposal.response)).unzip();
    match send(&replica, commands.into()).await {
        Ok((index, outcomes)) => {
            for (response, outcome) in responses.into_iter().zip(outcomes) {
                drop(response.send(Ok(Proposed { index, outcome })));
            }
        }
        Err(error) => responses.into_iter().for_each(|response| drop(response.send(Err(error.clone())))),
    }
}

/// Retries until the batch is applied, its outcome is unknown, or the wait for a leader times out.
async fn send(replica: &Replica, commands: Commands) -> Result<(LogIndex, Vec<Bytes>), ProposeError> {
    let waited = replica.config.limits.leader_wait;
    let deadline = Instant::now() + waited;
    let mut known = replica.leadership.subscribe();
    loop {
        known.borrow_and_update();
        if let Some(hindrance) = replica.hindrance() {
            return Err(hindrance);
        }
        let attempt = match replica.route() {
            Route::Here => replica.write(commands.clone()).await,
            // The leader may not know yet that the group has been replaced.
            Route::There(_) if replica.is_retired() => Attempt::Again,
            Route::There(leader) => forward(replica, leader, &commands).await,
            Route::Nowhere => Attempt::Again,
        };
        match attempt {
            Attempt::Done { index, outcomes } if outcomes.len() == commands.0.len() => {
                return Ok((LogIndex(index), outcomes));
            }
            Attempt::Done { .. } => {
                return Err(ProposeError::Unknown {
                    why: "the leader answered for another number of commands".to_owned(),
                });
            }
            Attempt::Unknown(why) => return Err(ProposeError::Unknown { why }),
            Attempt::Again => replica.went_astray(),
        }
        if !replica.may_retry(&mut known, deadline).await {
            return Err(if replica.is_closing() {
                ProposeError::ShuttingDown
            } else {
                ProposeError::NoLeader { waited }
            });
        }
    }
}

/// Returns two heartbeats after another daemon has succeeded this leader: enough time for a former leader that is alive
/// to respond. The link detects a dead one much later, and until then its batches would block those behind them.
///
/// The successor must have a higher term. The leader that this replica currently knows may be a predecessor of this
/// one, because the replica learns of elections late, and later still while its disk is stalled.
async fn replaced(replica: &Replica, leader: DaemonId) {
    let term = replica.leadership_now().term;
    let mut known = replica.leadership.subscribe();
    // An error means that the replica is gone.
    drop(known.wait_for(|known| known.term > term && known.leader.is_some_and(|now| now != leader)).await);
    tokio::time::sleep(replica.paced(replica.config.heartbeat_ms * 2)).await;
}

async fn forward(replica: &Replica, leader: DaemonId, commands: &Commands) -> Attempt {
    let request = Request::Forward(commands.0.to_vec());
    // The leader responds within its own `outcome_wait`; the round trip adds a little.
    let waits = if commands.bytes() > SMALL_REQUEST_BYTES_MAX { OUTCOME_WAITS_MAX } else { 1 };
    let wait = replica.config.limits.outcome_wait * waits + replica.links.append_wait;
    let response = tokio::select! {
        biased;
        response = replica.unless_closing(replica.links.ask(leader, &request, wait)) => response,
        () = replaced(replica, leader) => {
            return Attempt::Unknown(format!("another daemon leads now, and daemon {leader} does not answer"));
        }
    };
    let Some(response) = response else { return Attempt::Unknown("this replica stopped on the way".to_owned()) };
    match response {
        Ok(Response::Applied { index, outcomes }) => Attempt::Done { index, outcomes },
        Ok(Response::Refused(refusal, why)) => {
            tracing::debug!(%leader, ?refusal, why, "a forwarded batch was refused");
            Attempt::Again
        }
        Ok(Response::Unknown(why)) => Attempt::Unknown(why),
        Ok(_) => Attempt::Unknown("the leader gave an answer that does not fit".to_owned()),
        Err(NetError::Unreachable { .. }) => Attempt::Again,
        Err(NetError::NoResponse { .. }) if Mutant::ForwardTwice.lives() => Attempt::Again,
        Err(error @ NetError::NoResponse { .. }) => Attempt::Unknown(error.to_string()),
    }
}
