//! The steps by which a logical cluster moves from one group, the source, to another, the target.
//!
//! ```text
//! source   Offer ── copies ──► Leave ── settles, sends the last page ─────────► Drop, Discard ...
//! target            Expect, Receive ...                 Receive ── settles ──► Open
//! ```
//!
//! *Settled* means that a takeover keeps it ([`Home::is_settled`](crate::home::Home::is_settled)). The source serves
//! until `Leave`, and the target from `Open`. The target writes its row only then, so whoever sees that row knows that
//! the target will not lose the logical cluster in a takeover, and the source may drop its parcel. Every step names the
//! epoch of its move, so a late or repeated one does no harm. `tests/model` checks the protocol.
//!
//! Reading order: [`crate::transit`], this file, `parcel`, `recovery`, [`revival`].

mod distrust;
mod parcel;
mod recovery;
pub mod revival;

use std::sync::Arc;

use bytes::Bytes;
use hanse_base::id::{ClusterId, Epoch, GroupId, Revision, is_segment};
use hanse_base::mutant::Mutant;
use serde::{Deserialize, Serialize};

pub(crate) use self::parcel::with_heir;
use crate::apply::{Steps, malformed};
use crate::format;
use crate::key::Key;
use crate::object::{Draft, Object};
use crate::record;
use crate::restored::{STEPS_PER_SECOND, begun_above};
use crate::state::State;
use crate::transit::{DOORS, Phase, Transit, scope};
use crate::txn::{DecodeError, Operation, Refusal, Txn, bounded, decoded, encoded};
use crate::workspace::WORKSPACES;

/// The target's revisions stay this far above the source's. A reader across logical clusters sees the copy's
/// `resourceVersion`, which must not pass for a later one of the original.
const REVISION_MARGIN: u64 = 1 << 14;
/// The most that a source's revision may be above the one that a restore would begin with now: about a year.
const REVISION_AHEAD_MAX: u64 = 1 << 45;
/// A [`Step::Discard`] ends with the object that reaches one of these limits.
const DISCARD_OBJECTS: usize = 1_000;
const DISCARD_BYTES: usize = 2 << 20;

/// One step of one move.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Handover {
    /// The logical cluster.
    pub id: ClusterId,
    /// Its epoch at the source.
    pub epoch: Epoch,
    /// The other group.
    pub peer: GroupId,
    /// The step.
    pub step: Step,
}

/// The steps, in their usual order.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Step {
    /// The source begins a move. No effect if that move has begun.
    Offer,
    /// The source records the progress of [`Phase::Offered`].
    Report {
        /// The bytes that the target has.
        copied: u64,
        /// The reason why the move is waiting.
        waits: Option<String>,
    },
    /// The source gives the move up, for this reason. Refused after `Leave`.
    Withdraw(String),
    /// The source forgets a withdrawn move.
    Forget,
    /// The target prepares for pages from this history of the source. It keeps those that it has.
    Expect(Revision),
    /// The target stores a page. A precondition on the record must keep pages in order.
    Receive(Page),
    /// The source stops serving, and its row names the target as heir.
    Leave,
    /// The target begins to serve a whole parcel, at the next epoch.
    Open,
    /// The source serves its parcel again, because the target's region was removed. It skips the target's epoch.
    Return,
    /// The source leaves its parcel to the operator, because the target has lost the objects.
    Keep,
    /// Either group begins to delete its objects: the source once a later row counts, the target before it has all.
    Drop,
    /// Deletes some objects, and with the last ones the record. It waits until the `Drop` is settled: the next move
    /// begins when the record is gone, and the parcel must not come back then.
    Discard,
    /// The source's operator sends a kept parcel to an heir that never got the objects.
    Send,
}

/// Changes of a logical cluster, from its source.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Page {
    /// The source's revision at which it has read them.
    pub revision: Revision,
    /// The objects; `None` for one that was deleted.
    #[serde(deserialize_with = "bounded")]
    pub objects: Vec<(Key, Option<Draft>)>,
    /// Whether the target now has every change up to `revision`.
    pub is_synced: bool,
    /// Set in the last page of the parcel: the number of objects that the target must have then.
    pub total: Option<u64>,
}

/// A source's request to a target, or to the home before it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct HandoverRequest {
    /// The logical cluster.
    pub id: ClusterId,
    /// Its epoch at the source.
    pub epoch: Epoch,
    /// The step for the receiver; `None` only asks.
    pub step: Option<Step>,
    /// The revision of the receiver's record that the step follows.
    pub after: Revision,
}

impl HandoverRequest {
    /// A version byte, and the fields in postcard.
    #[must_use]
    pub fn encode(&self) -> Bytes {
        encoded(format::WITH_MOVES, self)
    }

    /// Reads a request.
    ///
    /// # Errors
    /// The bytes are from a newer version, are no such request, or break a limit.
    pub fn decode(bytes: &[u8]) -> Result<Self, DecodeError> {
        Ok(decoded(bytes)?.1)
    }
}

impl Handover {
    /// The transaction of this step.
    #[must_use]
    pub fn txn(self, time_ms: u64) -> Txn {
        Txn { time_ms, preconditions: Vec::new(), operations: vec![Operation::Handover(self)] }
    }

    /// Whether a group that is short of space refuses the step. It never refuses one that ends a pause.
    pub(crate) fn grows(&self) -> bool {
        matches!(&self.step, Step::Receive(page) if page.total.is_none()) || matches!(self.step, Step::Expect(_))
    }
}

impl State {
    /// Applies a step. The caller drops the state after a refusal.
    pub(crate) fn hand_over(&mut self, handover: &Handover, time_ms: u64) -> Result<(), Refusal> {
        let Handover { id, epoch, peer, step } = handover;
        if self.format < format::WITH_MOVES || *peer == self.group || !is_segment(id.as_str()) {
            return Err(malformed("the group's format has no moves, or this is none"));
        }
        let is_any = *step == Step::Drop && Mutant::DropsInAnyEpoch.lives();
        let held = self.transit(id).filter(|held| (held.epoch, &held.peer) == (*epoch, peer) || is_any);
        let mut steps = Steps { state: self, time_ms, rows: Vec::new() };
        let phase = steps.advance(handover, held.map(|held| held.phase))?;
        steps
            .set_transit(id, phase.map(|phase| Transit { epoch: *epoch, peer: peer.clone(), at_ms: time_ms, phase }))?;
        for row in steps.rows {
            self.own.put(&row).expect("the row's limits were checked when it was made");
        }
        Ok(())
    }
}

impl Steps<'_> {
    /// Performs a step from the phase that its move is in. Returns the next phase; `None` ends the transit.
    fn advance(&mut self, handover: &Handover, phase: Option<Phase>) -> Result<Option<Phase>, Refusal> {
        let Handover { id, epoch, peer, step } = handover;
        let is_superseded = self.state.epoch(id) > *epoch;
        let next_epoch = |by: u64| Epoch(epoch.0.saturating_add(by));
        Ok(match (step, phase) {
            (Step::Offer, phase @ Some(Phase::Offered { .. })) => phase,
            (Step::Offer, _) => self.offer(handover).map(|()| Some(Phase::Offered { copied: 0, waits: None }))?,
            (Step::Report { copied, waits }, Some(Phase::Offered { .. })) => {
                Some(Phase::Offered { copied: *copied, waits: waits.clone() })
            }
            (Step::Withdraw(why), Some(Phase::Offered { .. } | Phase::Withdrawn(_))) => {
                Some(Phase::Withdrawn(why.clone()))
            }
            (Step::Withdraw(_), Some(Phase::Left)) if Mutant::WithdrawsAfterLeaving.lives() => {
                self.open(id, *epoch, None).map(|()| None)?
            }
            (Step::Forget, Some(Phase::Withdrawn(_))) => None,
            (Step::Keep, Some(Phase::Left)) if is_superseded => Some(Phase::Kept),
            (Step::Send, Some(Phase::Kept)) if !is_superseded => Some(Phase::Left),
            (Step::Expect(history), phase) => Some(self.expect(handover, *history, phase)?),
            (Step::Receive(page), Some(Phase::Receiving { history, synced })) => {
                self.receive(id, page)?;
                let synced = if page.is_synced { page.revision } else { synced };
                Some(match page.total {
                    None => Phase::Receiving { history, synced },
                    Some(total) if total == self.state.moving_objects(id) => self.expect_parcel(id, *epoch, peer)?,
                    // A source that has lost its leader in between does not know what was deleted meanwhile.
                    Some(_) => Phase::Discarding,
                })
            }
            (Step::Leave, Some(Phase::Offered { .. })) => {
                self.expect_movable(id, *epoch)?;
                self.leave(id, peer).map(|()| Some(Phase::Left))?
            }
            (Step::Open, Some(Phase::Received)) if !is_superseded || Mutant::ArrivesInAnyEpoch.lives() => {
                self.open(id, next_epoch(1), Some(peer)).map(|()| None)?
            }
            (Step::Return, Some(Phase::Left | Phase::Kept)) if self.state.is_removed(peer) && !is_superseded => {
                // Clients may have seen revisions of the target, which nobody knows any more.
                self.state.history.jump(Revision(begun_above(self.state.revision().0, self.time_ms).min(1 << 62)));
                self.open(id, next_epoch(2), None).map(|()| None)?
            }
            (Step::Drop, Some(Phase::Receiving { .. } | Phase::Kept)) | (Step::Discard, Some(Phase::Discarding)) => {
                self.discard(id)
            }
            (Step::Drop, Some(Phase::Left | Phase::Received)) if is_superseded || Mutant::DropsInAnyEpoch.lives() => {
                Some(Phase::Discarding)
            }
            _ => return Err(Refusal::Changed { current: self.state.epoch(id).0 }),
        })
    }

    pub(crate) fn set_transit(&mut self, id: &ClusterId, transit: Option<Transit>) -> Result<(), Refusal> {
        let key = Transit::key(id);
        match transit.map(|transit| record::draft(&key, &transit)) {
            Some(draft) => self.state.put_object(key, draft)?,
            None => self.state.remove_object(&key),
        }
        Ok(())
    }

    fn expect_movable(&self, id: &ClusterId, epoch: Epoch) -> Result<(), Refusal> {
        match self.state.cluster(id).filter(|cluster| cluster.epoch == epoch) {
            None => Err(Refusal::NotHome { cluster: id.clone() }),
            Some(cluster) if cluster.deleting => Err(Refusal::Deleting { what: id.to_string() }),
            Some(_) => Ok(()),
        }
    }

    fn offer(&self, Handover { id, epoch, peer, .. }: &Handover) -> Result<(), Refusal> {
        self.expect_movable(id, *epoch)?;
        if self.state.is_removed(peer) {
            return Err(Refusal::Forbidden { why: format!("region {peer} was removed") });
        }
        match self.state.transit(id) {
            Some(Transit { peer, phase: Phase::Offered { .. }, .. }) => {
                Err(Refusal::Forbidden { why: format!("it is on its way to region {peer}: wait, or cancel that move") })
            }
            _ => Ok(()),
        }
    }

    /// Only the owner gives a logical cluster away. Whatever the group holds of an earlier attempt must go first.
    fn expect(&mut self, handover: &Handover, history: Revision, phase: Option<Phase>) -> Result<Phase, Refusal> {
        let Handover { id, epoch, peer, .. } = handover;
        let is_owner = self.state.believed(id) == Some((peer, *epoch)) || Mutant::ArrivesInAnyEpoch.lives();
        if !is_owner || self.state.cluster(id).is_some() || self.state.is_removed(peer) {
            return Err(Refusal::NotHome { cluster: id.clone() });
        }
        match (phase, self.state.transit(id).map(|other| other.phase)) {
            (Some(Phase::Received), _) => Ok(Phase::Received),
            (Some(phase @ Phase::Receiving { history: held, .. }), _) if held == history => Ok(phase),
            (_, None | Some(Phase::Withdrawn(_))) => Ok(Phase::Receiving { history, synced: Revision(0) }),
            (_, Some(Phase::Kept)) => Err(Refusal::Forbidden {
                why: format!("region {} keeps a parcel of it from a restore: drop that first", self.state.group),
            }),
            // A parcel here is of an earlier epoch than the row that counts.
            (_, Some(_)) => Ok(Phase::Discarding),
        }
    }

    fn receive(&mut self, id: &ClusterId, page: &Page) -> Result<(), Refusal> {
        let by_clock = (self.time_ms / 1000).saturating_mul(STEPS_PER_SECOND);
        if page.revision.0 > by_clock.saturating_add(REVISION_AHEAD_MAX).min(1 << 62) {
            return Err(Refusal::Forbidden {
                why: format!("the revision {} is far ahead of the clock", page.revision),
            });
        }
        self.state.history.jump(Revision(page.revision.0 + REVISION_MARGIN));
        for (key, draft) in &page.objects {
            if key.cluster_str() != id.as_str() || key.resource() == WORKSPACES || DOORS.contains(&key.resource()) {
                return Err(malformed("an object of a page belongs to another logical cluster, or in no page"));
            }
            match draft {
                Some(draft) => self.state.put_object(key.clone(), draft.clone())?,
                None => self.state.remove_object(key),
            }
        }
        Ok(())
    }

    /// Deletes some objects of a logical cluster that is not at home here.
    fn discard(&mut self, id: &ClusterId) -> Option<Phase> {
        let (state, mut bytes) = (&*self.state, 0);
        let scopes: Vec<_> = state.moving_resources(id).map(|resource| scope(resource, id)).collect();
        let objects = scopes.iter().flat_map(|scope| state.list(scope, None)).take(DISCARD_OBJECTS);
        let fits = |(_, object): &(&Key, &Arc<Object>)| {
            let had_room = bytes < DISCARD_BYTES;
            bytes += object.size();
            had_room
        };
        let keys: Vec<Key> = objects.take_while(fits).map(|(key, _)| key.clone()).collect();
        keys.iter().for_each(|key| self.state.remove_object(key));
        self.state.moving_resources(id).next().map(|_| Phase::Discarding)
    }
}
