//! The source's part of a move: copies the workspace while it serves, leaves, and delivers the rest.

use std::sync::Arc;
use std::time::Duration;

use hanse_api_http::federation::ForwardedRequest;
use hanse_base::id::{GroupId, Revision};
use hanse_base::mutant::Mutant;
use hanse_store::handover::{HandoverRequest, Step};
use hanse_store::state::State;
use hanse_store::transit::{Phase, Transit};
use http_body_util::{BodyExt, Limited};
use serde_json::Value;
use tokio::time::{Instant, timeout};

use crate::handover::pages::{self, PAGE_BYTES};
use crate::handover::{Halt, Move, Standing, TARGET};

/// After this many rounds the source leaves, even if the workspace changes as fast as it is copied.
const ROUNDS_MAX: usize = 20;
const CALL_MAX: Duration = Duration::from_secs(30);
const RESPONSE_BYTES_MAX: usize = 64 << 10;
const REPORT_EVERY: Duration = Duration::from_millis(500);

/// The source's knowledge of the target's copy.
struct Copy {
    /// The revision of the target's record.
    record: Revision,
    /// The target has every change up to this revision.
    synced: Revision,
    /// The state at that revision, unless another leader has sent it.
    before: Option<Arc<State>>,
    /// The bytes that this leader has sent.
    bytes: u64,
    reported: Instant,
}

impl Move<'_> {
    /// Copies until little is left, stops serving, and delivers that.
    pub(super) async fn offer(&self) -> Result<(), Halt> {
        self.expect_previous_dropped().await?;
        let Some(mut copy) = self.begin().await? else {
            // This region was restored from a backup that was taken during the move.
            return self.submit(Step::Leave).await;
        };
        // Before the copy too, so that a wait for them is not taken for progress.
        Box::pin(self.expect_needs_met()).await?;
        for _ in 0..ROUNDS_MAX {
            if self.round(&mut copy, false).await? < PAGE_BYTES {
                break;
            }
        }
        if Mutant::ArrivesEarly.lives() {
            let leave = hanse_store::handover::Handover {
                id: self.id.clone(),
                epoch: self.transit.epoch,
                peer: self.transit.peer.clone(),
                step: Step::Leave,
            };
            let left = self
                .home()
                .read_local()
                .rehearsed(leave.txn(0))
                .map_err(|refusal| Halt::Refused(refusal.to_string()))?;
            self.send(&mut copy, Arc::new(left), true).await?;
            tokio::time::sleep(Duration::from_secs(1)).await;
        }
        let same_bindings = Box::pin(self.expect_needs_met()).await?;
        // The pause would last for as long as a standby is away. And a takeover must find the offer.
        self.settled().await?;
        self.submit_if(Step::Leave, vec![same_bindings]).await?;
        self.round(&mut copy, true).await.map(drop)
    }

    /// Delivers the parcel, with all that the target lacks of it. Ends by waiting for the target's row.
    pub(super) async fn deliver(&self) -> Result<(), Halt> {
        if let Some(mut copy) = self.begin().await? {
            self.round(&mut copy, true).await?;
        }
        Err(Halt::Wait("the target's row has not arrived".to_owned()))
    }

    /// Tells the target to discard its copy.
    pub(super) async fn abandon(&self) -> Result<(), Halt> {
        let standing = self.call(&self.transit.peer, None, Revision(0)).await?;
        self.call(&self.transit.peer, Some(Step::Drop), standing.record).await.map(drop)
    }

    /// A former home that still had its parcel would serve it again if this region were removed.
    async fn expect_previous_dropped(&self) -> Result<(), Halt> {
        let state = self.home().read_local();
        let previous = state.custody(self.id).and_then(|custody| custody.previous.clone());
        let Some(previous) = previous.filter(|previous| !state.is_removed(previous)) else { return Ok(()) };
        drop(state);
        match self.call(&previous, None, Revision(0)).await?.transit {
            Some(Transit { phase: Phase::Left | Phase::Discarding, .. }) => {
                Err(Halt::Wait(format!("region {previous} has not finished the move before")))
            }
            _ => Ok(()),
        }
    }

    /// Asks the target to expect pages. `None` if it has the whole parcel.
    async fn begin(&self) -> Result<Option<Copy>, Halt> {
        let state = self.home().read_linearizable().await?;
        let history = state.restored().map_or(Revision(0), |restored| restored.begun);
        let standing = self.call(&self.transit.peer, Some(Step::Expect(history)), Revision(0)).await?;
        match standing.transit.map(|transit| transit.phase) {
            _ if standing.epoch > self.transit.epoch => Ok(None),
            Some(Phase::Received) => Ok(None),
            Some(Phase::Receiving { synced, .. }) => {
                Ok(Some(Copy { record: standing.record, synced, before: None, bytes: 0, reported: Instant::now() }))
            }
            _ => Err(Halt::Wait(format!("region {} is discarding an earlier copy", self.transit.peer))),
        }
    }

    /// Sends the changes since the round before. Returns their bytes.
    async fn round(&self, copy: &mut Copy, is_last: bool) -> Result<usize, Halt> {
        if is_last && !Mutant::LastPageUnsettled.lives() {
            self.settled().await?;
        }
        self.send(copy, self.home().read_local(), is_last).await
    }

    async fn send(&self, copy: &mut Copy, state: Arc<State>, is_last: bool) -> Result<usize, Halt> {
        let changes = pages::changes(self.id, copy.before.as_deref(), &state, copy.synced);
        let (mut left, mut bytes, total) = (&changes[..], 0, state.moving_objects(self.id));
        loop {
            let (mut page, size) = pages::next(&mut left, state.revision());
            page.total = (is_last && page.is_synced).then_some(total);
            let standing = self.call(&self.transit.peer, Some(Step::Receive(page)), copy.record).await?;
            (copy.record, copy.bytes, bytes) = (standing.record, copy.bytes + size as u64, bytes + size);
            if !is_last {
                self.progress(copy).await?;
            }
            if !left.is_empty() {
                continue;
            }
            // The leader before has sent an object that was deleted since.
            if !is_last && standing.objects != total {
                self.abandon().await?;
                return Err(Halt::Wait("the copy begins again".to_owned()));
            }
            (copy.synced, copy.before) = (state.revision(), Some(state));
            return Ok(bytes);
        }
    }

    /// Reports the progress now and then, and fails if the move was withdrawn.
    async fn progress(&self, copy: &mut Copy) -> Result<(), Halt> {
        let now = self.home().read_local().transit(self.id).filter(|now| now.peer == self.transit.peer);
        let Some(Transit { phase: Phase::Offered { waits, .. }, .. }) = now else {
            return Err(Halt::Wait("the move was withdrawn".to_owned()));
        };
        if waits.is_some() || copy.reported.elapsed() >= REPORT_EVERY {
            self.submit(Step::Report { copied: copy.bytes, waits: None }).await?;
            copy.reported = Instant::now();
        }
        Ok(())
    }

    async fn call(&self, to: &GroupId, step: Option<Step>, after: Revision) -> Result<Standing, Halt> {
        let request = HandoverRequest { id: self.id.clone(), epoch: self.transit.epoch, step, after };
        let calling = async {
            let response =
                self.services.federation.forward(to, ForwardedRequest::internal(TARGET, request.encode())).await;
            let response = response.map_err(|error| error.to_string())?;
            let body = Limited::new(response.body, RESPONSE_BYTES_MAX).collect().await;
            Ok((response.status, body.map_err(|error| error.to_string())?.to_bytes()))
        };
        let late = |_| Err(format!("region {to} does not respond"));
        let (status, body) = timeout(CALL_MAX, calling).await.unwrap_or_else(late).map_err(Halt::Wait)?;
        if status == 200 {
            return serde_json::from_slice(&body).map_err(|error| Halt::Wait(format!("region {to}: {error}")));
        }
        let failure: Value = serde_json::from_slice(&body).unwrap_or_default();
        let why = format!("region {to}: {}", failure["message"].as_str().unwrap_or("it gives no reason"));
        Err(if (400..500).contains(&status) && status != 429 { Halt::Refused(why) } else { Halt::Wait(why) })
    }
}
