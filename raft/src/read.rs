//! Linearizable reads by read index: concurrent callers share one round trip to the leader. A sole voter needs none.

pub(crate) mod index;

use std::sync::Arc;

use hanse_base::id::LogIndex;
use tokio::sync::{mpsc, oneshot};
use tokio::task::JoinSet;
use tokio::time::Instant;

use crate::error::ReadError;
use crate::replica::{Replica, Route};

/// A read that waits for the index of a round that starts after it.
pub(crate) type Waiter = oneshot::Sender<Result<LogIndex, ReadError>>;

/// Serves reads until the replica stops. A round serves only the reads that arrived before it started: a later read
/// must not get an index that was determined before it.
pub(crate) async fn run(replica: Arc<Replica>, mut waiters: mpsc::Receiver<Waiter>) {
    let rounds_max = replica.config.limits.rounds_in_flight_max;
    let mut closing = replica.closing.subscribe();
    let mut rounds = JoinSet::new();
    loop {
        let has_room = rounds.len() < rounds_max;
        tokio::select! {
            _ = closing.wait_for(|closing| *closing) => break,
            Some(_ended) = rounds.join_next(), if !rounds.is_empty() => {}
            first = waiters.recv(), if has_room => {
                let Some(first) = first else { break };
                let mut batch = vec![first];
                while let Ok(waiter) = waiters.try_recv() {
                    batch.push(waiter);
                }
                let replica = replica.clone();
                rounds.spawn(async move {
                    let index = round(&replica).await;
                    // A caller that has gone needs no response.
                    batch.into_iter().for_each(|waiter| drop(waiter.send(index.clone())));
                });
            }
        }
    }
    waiters.close();
    while let Ok(waiter) = waiters.try_recv() {
        drop(waiter.send(Err(ReadError::ShuttingDown)));
    }
    while rounds.join_next().await.is_some() {}
}

async fn round(replica: &Replica) -> Result<LogIndex, ReadError> {
    let waited = replica.config.limits.leader_wait;
    let deadline = Instant::now() + waited;
    let mut known = replica.leadership.subscribe();
    loop {
        known.borrow_and_update();
        let index = match replica.route() {
            Route::Here => index::as_leader(replica, None).await,
            Route::There(leader) if !replica.is_retired() => index::from_leader(replica, leader).await,
            Route::There(_) | Route::Nowhere => None,
        };
        if let Some(index) = index {
            return Ok(index);
        }
        replica.went_astray();
        if !replica.may_retry(&mut known, deadline).await {
            return Err(if replica.is_closing() { ReadError::ShuttingDown } else { ReadError::NoLeader { waited } });
        }
    }
}
