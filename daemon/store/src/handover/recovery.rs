//! After a takeover or a restore, another group's copy of this group's rows can tell of moves that this group has
//! forgotten. The copy's row must count then, or a workspace would have two owners, or none.

use std::sync::Arc;

use hanse_base::id::{ClusterId, Epoch};
use hanse_tree::row::{Custody, Row};

use crate::apply::Steps;
use crate::format;
use crate::state::ROOT;
use crate::transit::{Phase, Transit};
use crate::txn::Refusal;
use crate::workspace::lost;

impl Steps<'_> {
    /// Takes a row of this group from a copy, if it tells of a change of home. Returns false for any other row.
    pub(crate) fn keep_custody(&mut self, row: &Row, restored_ms: u64) -> Result<bool, Refusal> {
        let (id, group) = (&row.id, self.state.group.clone());
        let Some((owner, epoch)) = self.state.believed(id).map(|(owner, epoch)| (owner.clone(), epoch)) else {
            return if row.heir().is_some() { self.own(row.clone()).map(|()| true) } else { Ok(false) };
        };
        if self.state.cluster(id).is_some() {
            self.keep_at_home(row, epoch)?;
        } else if row.epoch > epoch || (owner == group && self.state.tree.get(id).is_none()) {
            self.keep_arrival(row, restored_ms)?;
        } else if owner == group && row.epoch == epoch && row.deleted && row.heir().is_some() {
            // The heir of the tombstone may have restored the workspace.
            if self.state.custody(id).is_none_or(|custody| custody.heir.is_none()) {
                self.own(row.clone())?;
            }
        } else if owner != group && self.state.own.get(id).is_none_or(|own| own.epoch < row.epoch) {
            // Others may still follow the chain of heirs through this row.
            self.state.ignored.insert((group, id.clone()));
            self.rows.push(row.clone());
        }
        Ok(true)
    }

    /// The logical cluster is at home here, at `epoch`.
    fn keep_at_home(&mut self, row: &Row, epoch: Epoch) -> Result<(), Refusal> {
        let (id, here) = (&row.id, self.row_at_home(&row.id)?);
        // Another copy has shown that the workspace was deleted after this move.
        if row.epoch == epoch && !row.deleted && self.state.has_returned_since(&here, row) {
            return Ok(());
        }
        let version = here.version.max(row.version).saturating_add(1);
        let merged = Row { epoch: row.epoch, version, custody: row.custody.clone(), ..here };
        match row.heir().filter(|heir| row.epoch >= epoch && **heir != self.state.group) {
            Some(heir) => {
                // A copy is no proof. Only a move that this group has offered itself sends the objects anywhere.
                let is_offered = self.state.transit(id).is_some_and(|transit| {
                    (transit.epoch, &transit.peer) == (row.epoch, heir)
                        && matches!(transit.phase, Phase::Offered { .. } | Phase::Withdrawn(_))
                });
                let phase = if is_offered { Phase::Left } else { Phase::Kept };
                self.pack(merged)?;
                self.set_transit(id, Some(Transit { epoch: row.epoch, peer: heir.clone(), at_ms: self.time_ms, phase }))
            }
            // It has left and come back. The objects of the backup stay, as for any workspace.
            None if row.epoch > epoch && row.heir().is_none() => {
                self.set_transit(id, None)?;
                self.own(Row { custody: merged.custody.clone().map(|custody| self.arrived_now(&custody)), ..merged })
            }
            None => Ok(()),
        }
    }

    /// The logical cluster had arrived here, and this group has lost that.
    fn keep_arrival(&mut self, row: &Row, restored_ms: u64) -> Result<(), Refusal> {
        let id = &row.id;
        let transit = self.state.transit(id);
        let received = transit
            .filter(|transit| transit.phase == Phase::Received && transit.epoch.0.saturating_add(1) == row.epoch.0);
        if let Some(transit) = received {
            self.open(id, row.epoch, Some(&transit.peer))?;
            self.set_transit(id, None)?;
            return self.keep_at_home(row, row.epoch);
        }
        self.purge(id)?;
        if row.deleted || row.heir().is_some() {
            return self.own(row.clone());
        }
        let is_marked = id.as_str() != ROOT || self.state.format >= format::WITH_LOST_ROOT;
        let marked = |content: &[u8]| Row {
            version: row.version.saturating_add(1),
            content: if is_marked { lost(content, restored_ms).into() } else { row.content.clone() },
            custody: row.custody.clone().map(|custody| self.arrived_now(&custody)),
            ..row.clone()
        };
        // If the marked row is too large, drop its content and keep the mark.
        let row =
            Some(marked(&row.content.unpack())).filter(|row| row.encode().is_ok()).unwrap_or_else(|| marked(b"{}"));
        self.own(row)
    }

    /// The revision of an arrival in a lost history means nothing in this one.
    fn arrived_now(&self, custody: &Custody) -> Arc<Custody> {
        Arc::new(Custody { arrived: self.state.revision(), ..custody.clone() })
    }

    /// Deletes all that the group holds of a logical cluster in transit.
    fn purge(&mut self, id: &ClusterId) -> Result<(), Refusal> {
        while self.discard(id).is_some() {}
        self.set_transit(id, None)
    }
}
