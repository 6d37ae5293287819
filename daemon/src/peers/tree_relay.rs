//! Gets the tree documents of a group that this lineage has never reached from the other regions' copies.
//!
//! A region that joins while another is lost would otherwise lack the lost region's rows for good, and no path through
//! one of its workspaces would resolve, although the workspaces below are alive. A restored region would keep old rows
//! of it, whose names other workspaces have taken since.
//!
//! The relaying region could forge these rows. That gives it no new power over a new region: that has no row of the owner
//! yet, so it would also believe the same ids in the relaying region's own documents (`hanse_store::ownership`). A new
//! lineage believes the others about its own rows, too. After the first session with the owner, and in a new region after
//! the first whole copy, only the owner's changes count. The owner checks a relayed copy like
//! any other before it continues it ([`super::tree_history`]).

use std::collections::BTreeSet;

use hanse_base::id::{GroupId, RegionName};
use hanse_store::key::Key;
use hanse_store::record;
use hanse_store::state::State;
use hanse_store::txn::{Outcome, Txn};
use hanse_sync::session::{Beat, Pulled, Puller};
use hanse_sync::stream_kind::StreamKind;

use crate::config::region_of;
use crate::peers::tree_exchange::{TreePuller, cursor_of, gather};

/// Failed rounds of sessions before others are asked, so that regions that start together meet directly.
const FAILURES_MIN: u32 = 5;

impl TreePuller {
    /// Asks the reachable regions for their copy of `owner`'s documents, until one has any. `relayed` holds those that
    /// have responded in this term.
    pub(super) async fn relay(&self, owner: &GroupId, failures: u32, relayed: &mut BTreeSet<RegionName>) {
        let away = region_of(owner);
        let view = self.home.read_local();
        let is_missed = view.must_learn_from(owner) && !self.forwarding.reaches(&away);
        if (failures < FAILURES_MIN && !is_missed) || !takes_relay(&view, owner) {
            return;
        }
        drop(view);
        let regions = self.forwarding.directories().now().regions().clone();
        for region in regions {
            if region == away || region == self.region || relayed.contains(&region) || !self.forwarding.reaches(&region)
            {
                continue;
            }
            match self.relay_from(&region, owner).await {
                Ok(()) => {
                    relayed.insert(region);
                }
                Err(why) => tracing::debug!(%owner, %region, why, "a region does not relay another's tree"),
            }
        }
    }

    /// Pulls from the nearest daemon of a region until its copy has nothing more.
    async fn relay_from(&self, region: &RegionName, owner: &GroupId) -> Result<(), String> {
        // This replica may not have applied what an earlier leader has committed.
        let view = self.home.read_linearizable().await.map_err(|error| error.to_string())?;
        if !takes_relay(&view, owner) {
            return Ok(());
        }
        let held = cursor_of(&view.cursor(owner));
        let Some(daemon) = self.forwarding.nearest(region, StreamKind::Tree).first().copied() else {
            return Err("it has no daemon".to_owned());
        };
        let stream = self.forwarding.mesh().open(daemon, StreamKind::Tree).await.map_err(|error| error.to_string())?;
        let puller = Puller::start(stream, owner.clone(), held, 0, Beat::default()).await;
        let mut puller = puller.map_err(|error| error.to_string())?;
        let mut ahead = None;
        loop {
            let pulled = match ahead.take() {
                Some(pulled) => pulled,
                None => puller.next().await,
            };
            match pulled {
                Ok(Pulled::Changes(mut changes)) => {
                    ahead = gather(&mut puller, &mut changes);
                    self.merge(owner, region, daemon, changes).await?;
                }
                // A region that is new itself has nothing.
                Ok(Pulled::CaughtUp { heads }) if heads.is_empty() => return Ok(()),
                Ok(Pulled::CaughtUp { .. }) => return self.close_relay(region, owner).await,
                // Only a region itself says who belongs to it.
                Ok(Pulled::Notice(_)) => return Err("it sends a roster with a copy".to_owned()),
                Err(error) => return Err(error.to_string()),
            }
        }
    }

    async fn close_relay(&self, region: &RegionName, owner: &GroupId) -> Result<(), String> {
        let operations = vec![record::put(&record_key(owner), &region.as_str())];
        let txn = Txn { time_ms: self.clock.wall_ms(), preconditions: Vec::new(), operations };
        match self.home.submit(txn).await.map_err(|error| error.to_string())? {
            Outcome::Done { .. } => {
                tracing::info!(%owner, %region, "the tree of a region that is out of reach was taken from another's copy");
                Ok(())
            }
            Outcome::Refused(refusal) => Err(refusal.to_string()),
        }
    }
}

/// Whether others may still supply a group's documents: no whole copy has been relayed, and the group is known only by
/// introduction. Every session with it begins with its own roster, whose version is above 0. Or this lineage has not met it.
fn takes_relay(state: &State, owner: &GroupId) -> bool {
    let is_introduced =
        state.membership().neighbours().get(&region_of(owner)).is_some_and(|roster| roster.version == 0);
    (is_introduced && state.get(&record_key(owner)).is_none()) || state.must_learn_from(owner)
}

/// Whether a new lineage has rows of a group from its older state, and has not taken another region's copy of them yet.
pub(super) fn awaits_relay(state: &State, owner: &GroupId) -> bool {
    let relayed = state.get(&record_key(owner)).map(|record| record.revision());
    !state.marks(owner).is_empty() && state.restored().is_some_and(|restored| relayed <= Some(restored.begun))
}

/// The key of the record that names the region whose whole copy of a group's documents was merged.
fn record_key(owner: &GroupId) -> Key {
    record::key("relayed", owner.as_str())
}

#[cfg(test)]
mod tests {
    use hanse_base::id::RegionName;
    use hanse_store::home::Home;
    use hanse_store::record;
    use hanse_store::roster::MembershipChange;
    use hanse_store::txn::Operation;

    use super::{record_key, takes_relay};
    use crate::peers::roster_exchange::{news, notice};
    use crate::testing::{group, member, txn};

    #[test]
    fn a_relay_ends_with_the_first_session_or_the_first_whole_copy() {
        let [founder, own] = ["eu", "ap"].map(|name| RegionName::new(name).unwrap());
        let (eu, ap, sa) = (group("eu"), group("ap"), group("sa"));
        let seed = |members, neighbours| [txn(Operation::Membership(MembershipChange::Seed { members, neighbours }))];
        eu.apply(&seed(vec![member(1, "eu-1")], Vec::new()));
        for new in [&ap, &sa] {
            new.apply(&seed(vec![member(3, "new-1")], vec![(founder.clone(), vec![member(1, "eu-1")])]));
            assert!(takes_relay(&new.read_local(), eu.group()));
        }

        let told = notice(eu.read_local().membership(), 0).unwrap();
        let changes = news(ap.read_local().membership(), (&own, &founder), eu.group(), &told).unwrap();
        for change in changes {
            ap.apply(&[txn(Operation::Membership(change))]);
        }
        assert!(!takes_relay(&ap.read_local(), eu.group()));

        sa.apply(&[txn(record::put(&record_key(eu.group()), &"us"))]);
        assert!(!takes_relay(&sa.read_local(), eu.group()));
    }
}
