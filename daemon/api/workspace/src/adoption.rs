//! Drives the adoption of a removed region's workspaces ([`hanse_store::adoption`]), on the leader of every region.
//!
//! The owner of `root`, called the founder here, adopts the stranded rows that it has. Any other region accepts the founder's rows that came too
//! early, and offers the founder its remaining stranded rows, which the founder may never have seen. The work follows
//! from the state alone, so it also covers a region that an earlier version has removed.
//!
//! Rows stay stranded while a format is too old, while the founder is away, and after `--only-here` until the founder
//! removes the region too. Only then does the reconciler poll.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use hanse_base::clock::Clock;
use hanse_base::id::{ClusterId, GroupId};
use hanse_base::net::BoxFuture;
use hanse_runner::reconciler::{ReconcileError, Reconciler, ReconcilerName};
use hanse_runner::wake::Wake;
use hanse_store::adoption::{Adoption, ROWS_MAX};
use hanse_store::format;
use hanse_store::home::Home;
use hanse_store::state::State;
use hanse_store::txn::{Operation, Outcome, Txn};

use hanse_api_http::body::Body;
use hanse_api_http::federation::{Federation, ForwardedRequest, ForwardedResponse};
use hanse_api_http::status::ApiError;

/// The path at which the founding region takes other regions' offers. The listener does not serve it to clients.
pub const TARGET: &str = "/tree/v1/adoption";
/// The wait before the next step while rows are stranded. It doubles with each step.
const WAIT_MIN: Duration = Duration::from_millis(250);
const WAIT_MAX: Duration = Duration::from_secs(30);
const OFFER_TIMEOUT: Duration = Duration::from_secs(10);

/// The reconciler of stranded rows.
pub struct Adopter {
    federation: Arc<dyn Federation>,
    clock: Arc<dyn Clock>,
    wait: Duration,
}

impl Adopter {
    /// Creates the reconciler for one term.
    #[must_use]
    pub fn new(federation: Arc<dyn Federation>, clock: Arc<dyn Clock>) -> Self {
        Self { federation, clock, wait: WAIT_MIN }
    }

    /// Visits each stranded row once. Returns whether there was none.
    ///
    /// # Errors
    /// The group is unavailable, or refuses a transaction.
    pub async fn step(&self) -> Result<bool, ReconcileError> {
        let mut state = self.federation.local().read_local();
        let adopts = state.format() >= format::WITH_MOVES && state.owner_of_root() == Some(state.group());
        if adopts && !state.stranded().is_empty() {
            // A workspace may have left the removed region at the last moment.
            Box::pin(crate::merge::caught_up(&*self.federation)).await;
            state = self.federation.local().read_local();
        }
        let stranded = state.stranded();
        let is_done = stranded.is_empty();
        if state.format() >= format::WITH_ADOPTION {
            for (group, ids) in stranded {
                self.hand_over(&state, &group, ids).await?;
            }
        }
        Ok(is_done)
    }

    async fn hand_over(&self, state: &State, group: &GroupId, ids: Vec<ClusterId>) -> Result<(), ReconcileError> {
        let Some(founder) = state.owner_of_root() else { return Ok(()) };
        let (arrived, mut ids): (Vec<_>, Vec<_>) = ids.into_iter().partition(|id| state.awaits_acceptance(id));
        for batch in arrived.chunks(ROWS_MAX) {
            self.submit(Operation::AcceptAdoption(batch.to_vec())).await?;
        }
        while !ids.is_empty() {
            let adoption = Adoption::take(state, group, &mut ids);
            if founder == state.group() {
                self.submit(Operation::Adopt(adoption)).await?;
            } else if !self.offer(founder, &adoption).await {
                tracing::debug!(%group, "the founding region does not adopt the workspaces of a removed region yet");
                break;
            }
        }
        Ok(())
    }

    /// Returns whether the founder has taken the offer.
    async fn offer(&self, founder: &GroupId, adoption: &Adoption) -> bool {
        let offering = self.federation.forward(founder, ForwardedRequest::internal(TARGET, adoption.encode()));
        matches!(tokio::time::timeout(OFFER_TIMEOUT, offering).await, Ok(Ok(response)) if response.status == 200)
    }

    async fn submit(&self, operation: Operation) -> Result<(), ReconcileError> {
        match self.federation.local().submit(txn(&*self.clock, operation)).await? {
            Outcome::Done { .. } => Ok(()),
            Outcome::Refused(refusal) => {
                Err(ReconcileError::Failed(format!("the workspaces of a removed region are not adopted: {refusal}")))
            }
        }
    }
}

impl Reconciler for Adopter {
    const NAME: ReconcilerName = ReconcilerName::Adoption;

    fn reconcile(&mut self) -> BoxFuture<'_, Result<Wake, ReconcileError>> {
        Box::pin(async move {
            let hub = Arc::clone(self.federation.local().hub());
            // Read before the step, so that a removal during the step is not missed.
            let seen = Arc::clone(hub.view().membership());
            let timeout = (!self.step().await?).then_some(self.wait);
            self.wait = timeout.map_or(WAIT_MIN, |wait| (wait * 2).min(WAIT_MAX));
            let signal: BoxFuture<'static, ()> = Box::pin(async move { drop(hub.membership_changed(&seen).await) });
            Ok(Wake { timeout, signal: Some(signal), ..Wake::default() })
        })
    }
}

/// The response at [`TARGET`].
pub async fn respond(home: &dyn Home, clock: &dyn Clock, from: &GroupId, body: &[u8]) -> ForwardedResponse {
    let (status, body) = match take_offer(home, clock, from, body).await {
        Ok(()) => (200, Bytes::new()),
        Err(failure) => (failure.code(), failure.to_bytes()),
    };
    ForwardedResponse { status, headers: Vec::new(), body: Body::whole(body) }
}

/// Adopts the offered rows that this group lacks, or whose heir offers them. Its own [`Adopter`] finds the others.
async fn take_offer(home: &dyn Home, clock: &dyn Clock, from: &GroupId, body: &[u8]) -> Result<(), ApiError> {
    let mut adoption = Adoption::decode(body).map_err(|error| ApiError::BadRequest(error.to_string()))?;
    let state = home.read_local();
    // A member that reads only an older format would stop at the command.
    if state.format() < format::WITH_ADOPTION || !state.is_removed(&adoption.group) {
        return Err(ApiError::Unavailable("the region is not removed here, or an upgrade is not finalized".to_owned()));
    }
    adoption.retain_unknown(&state, from);
    if adoption.rows.is_empty() {
        return Ok(());
    }
    match home.submit(txn(clock, Operation::Adopt(adoption))).await? {
        Outcome::Done { .. } => Ok(()),
        Outcome::Refused(refusal) => Err(ApiError::BadRequest(refusal.to_string())),
    }
}

fn txn(clock: &dyn Clock, operation: Operation) -> Txn {
    Txn { time_ms: clock.wall_ms(), preconditions: Vec::new(), operations: vec![operation] }
}
