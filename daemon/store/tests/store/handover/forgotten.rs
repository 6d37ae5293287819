//! A backup from any stage of a move is restored after the workspace was deleted, and all regions have forgotten it.

use hanse_store::handover::Step;
use hanse_store::transit::Phase;
use hanse_store::txn::{Operation, Txn};

use super::{AP, DROPPED, EU, LEFT, NAMES, OFFERED, OPENED, OVER, RECEIVED, Regions, US};
use crate::restored::{NOW_MS, copy, learn, revived};
use crate::rig::{create, done, id, snapshot, txn, update};

impl Regions {
    /// Deletes the workspace at its new home, gives its name to another one, and forgets its rows.
    fn replace_and_forget(&mut self) {
        let (shop, version) = (id("shop"), self.state(AP).tree().get(&id("shop")).unwrap().row.version);
        let content = Vec::from_iter(self.state(AP).cluster_content(&shop, None).cloned().map(Operation::Delete));
        let finish = Operation::FinishWorkspace { id: shop.clone() };
        done(&mut self.all[AP], txn([vec![update("shop", version, "", true)], content, vec![finish]].concat()));
        self.exchange();
        done(&mut self.all[EU], txn(vec![create("successor", "root", "shop")]));
        for at in [US, AP] {
            self.exchange();
            done(&mut self.all[at], txn(vec![Operation::ForgetTombstones(vec![shop.clone()])]));
        }
        self.exchange();
        assert!(self.state(EU).tree().get(&shop).is_none());
    }

    /// Restores a group that reaches only `eu`, and shows `eu` its rows.
    fn restore_beside_eu(&mut self, at: usize, backup: &[u8]) {
        self.all[at] = revived(NAMES[at], backup, NOW_MS);
        let [restored, eu] = self.all.get_disjoint_mut([at, EU]).unwrap();
        let copy = copy(eu, restored);
        learn(restored, eu);
        for yielding in restored.state().yieldings(&copy, true) {
            done(restored, Txn { time_ms: NOW_MS, ..txn(vec![Operation::Yield(yielding)]) });
        }
        assert_eq!(restored.state().yieldings(&copy, true), []);
        self.deliver(at, EU);
        assert_eq!(self.state(EU).resolve("root:shop"), Some(id("successor")));
    }

    /// Restores the backup that a group has taken at a stage, when the source has or has not seen the target's row.
    fn restored_from(at: usize, stage: usize, is_informed: bool) -> Self {
        let mut regions = Self::at(stage);
        if is_informed {
            regions.exchange();
        }
        let backup = snapshot(&regions.all[at]);
        regions.run(stage..OVER);
        regions.replace_and_forget();
        regions.restore_beside_eu(at, &backup);
        regions
    }

    fn assert_successor_holds_the_name(&mut self, is_back: bool) {
        self.exchange();
        for at in 0..3 {
            assert_eq!(self.state(at).resolve("root:shop"), Some(id("successor")));
            assert_eq!(self.state(at).tree().get(&id("shop")).is_some(), is_back);
            assert_eq!(self.state(at).tree_digest(), self.state(EU).tree_digest());
        }
    }
}

#[test]
fn a_former_home_that_has_seen_the_arrival_forgets_the_workspace_again() {
    for (stage, phase) in [(OPENED, Some(Phase::Kept)), (DROPPED, Some(Phase::Discarding)), (OVER, None)] {
        let mut regions = Regions::restored_from(US, stage, true);
        regions.assert_successor_holds_the_name(false);
        assert_eq!(regions.phase(US), phase);
    }
}

#[test]
fn a_workspace_that_comes_back_on_its_way_arrives_behind_its_successor() {
    for (at, stage, goes_on_from) in
        [(US, OFFERED, OFFERED), (US, LEFT, LEFT), (US, OPENED, LEFT), (AP, RECEIVED, RECEIVED)]
    {
        let mut regions = Regions::restored_from(at, stage, false);
        regions.exchange();
        if goes_on_from == LEFT {
            regions.take(AP, Step::Expect(regions.state(US).revision()));
        }
        regions.run(goes_on_from..OPENED);
        regions.assert_successor_holds_the_name(true);
        assert_eq!((regions.serving(), regions.read(AP)), (vec![AP], Some("first".to_owned())));
    }
}

#[test]
fn a_departure_stays_while_its_workspace_lives_and_against_an_older_copy() {
    let mut regions = Regions::at(OVER);
    regions.exchange();
    let restored = revived("us", &snapshot(&regions.all[US]), NOW_MS);
    assert_eq!(restored.state().yieldings(&copy(&regions.all[EU], &restored), true), []);

    regions.replace_and_forget();
    assert_eq!(restored.state().yieldings(&copy(&regions.all[EU], &restored), false), []);
}
