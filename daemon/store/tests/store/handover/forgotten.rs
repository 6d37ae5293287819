//! A backup from any stage of a move is restored after the workspace was deleted, and some or all homes have forgotten it.

use hanse_store::handover::Step;
use hanse_store::transit::Phase;
use hanse_store::txn::{Operation, Txn};
use hanse_store::yielding::{Owners, Yielding};

use super::{AP, DROPPED, EU, LEFT, NAMES, OFFERED, OPENED, OVER, RECEIVED, Regions, US};
use crate::restored::{NOW_MS, copy, parts, revived};
use crate::rig::{create, done, id, rename, snapshot, txn, update};

impl Regions {
    /// Deletes the workspace at its last home, and gives its name to another one. The former homes then forget their rows,
    /// and the last one, too, if `is_forgotten`.
    fn replace(&mut self, is_forgotten: bool) {
        let (shop, home) = (id("shop"), self.serving()[0]);
        let version = self.state(home).tree().get(&shop).unwrap().row.version;
        let content = Vec::from_iter(self.state(home).cluster_content(&shop, None).cloned().map(Operation::Delete));
        let finish = Operation::FinishWorkspace { id: shop.clone() };
        done(&mut self.all[home], txn([vec![update("shop", version, "", true)], content, vec![finish]].concat()));
        self.exchange();
        done(&mut self.all[EU], txn(vec![create("successor", "root", "shop")]));
        for at in (0..3).filter(|at| *at != home).chain(is_forgotten.then_some(home)) {
            self.exchange();
            done(&mut self.all[at], txn(vec![Operation::ForgetTombstones(vec![shop.clone()])]));
        }
        self.exchange();
        assert_eq!(self.state(EU).tree().get(&shop).is_none(), is_forgotten);
    }

    /// What a restored group must yield to the newer copy of another.
    fn yieldings(&self, at: usize, witness: usize) -> Vec<Yielding> {
        let copy = copy(&self.all[witness], &self.all[at]);
        let owners = self.state(witness).owners(self.state(at).absent_from(&copy).into_iter().map(|row| row.id));
        self.state(at).yieldings(&copy, Some(&owners))
    }

    /// Restores a group that reaches only one other, and shows that one its rows.
    fn restore_beside(&mut self, at: usize, witness: usize, backup: &[u8]) {
        self.all[at] = revived(NAMES[at], backup, NOW_MS);
        self.compare(at, witness);
    }

    fn commit(&mut self, at: usize, operation: Operation) {
        done(&mut self.all[at], Txn { time_ms: NOW_MS, ..txn(vec![operation]) });
    }

    fn learn(&mut self, at: usize, witness: usize) {
        for part in parts(&self.all[witness], &self.all[at]) {
            self.commit(at, Operation::Learn(part));
        }
    }

    fn compare(&mut self, at: usize, witness: usize) {
        self.learn(at, witness);
        for yielding in self.yieldings(at, witness) {
            self.commit(at, Operation::Yield(yielding));
        }
        // A departure can be repeated. A claim must not: each one would be a finding.
        assert!(
            self.yieldings(at, witness).iter().all(|again| matches!(again, Yielding::Depart(..) | Yielding::Remain(_)))
        );
        self.deliver(at, witness);
        assert_eq!(self.state(witness).resolve("root:shop"), Some(id("successor")));
    }

    /// The groups after the move, and the backup that one of them has taken at a stage. If `is_informed`, it has seen all rows.
    fn with_backup(at: usize, stage: usize, is_informed: bool) -> (Self, Vec<u8>) {
        let mut regions = Self::at(stage);
        if is_informed {
            regions.exchange();
        }
        let backup = snapshot(&regions.all[at]);
        regions.run(stage..OVER);
        (regions, backup)
    }

    /// All groups have one tree, in which the successor has the name. Returns whether the old workspace is deleted there.
    fn agreed_deletion(&mut self) -> Option<bool> {
        self.exchange();
        for (at, name) in NAMES.iter().enumerate() {
            assert_eq!(self.state(at).resolve("root:shop"), Some(id("successor")));
            assert_eq!(self.state(at).tree_digest(), self.state(EU).tree_digest(), "{name}");
            assert_eq!(self.state(at).ignored_rows().next(), None, "{name}");
        }
        self.state(EU).tree().get(&id("shop")).map(|node| node.row.deleted)
    }
}

#[test]
fn a_former_home_that_has_seen_the_arrival_forgets_the_workspace_again() {
    for (stage, phase) in [(OPENED, Some(Phase::Kept)), (DROPPED, Some(Phase::Discarding)), (OVER, None)] {
        let (mut regions, backup) = Regions::with_backup(US, stage, true);
        regions.replace(true);
        regions.restore_beside(US, EU, &backup);
        assert_eq!((regions.agreed_deletion(), regions.phase(US)), (None, phase));
    }
}

#[test]
fn a_workspace_that_comes_back_on_its_way_arrives_behind_its_successor() {
    for (at, stage, next) in [(US, OFFERED, OFFERED), (US, LEFT, LEFT), (US, OPENED, LEFT), (AP, RECEIVED, RECEIVED)] {
        let (mut regions, backup) = Regions::with_backup(at, stage, false);
        regions.replace(true);
        regions.restore_beside(at, EU, &backup);
        regions.exchange();
        if next == LEFT {
            regions.take(AP, Step::Expect(regions.state(US).revision()));
        }
        regions.run(next..OPENED);
        assert_eq!(regions.agreed_deletion(), Some(false));
        assert_eq!((regions.serving(), regions.read(AP)), (vec![AP], Some("first".to_owned())));
    }
}

#[test]
fn a_workspace_stays_deleted_everywhere_while_its_last_home_has_the_tombstone() {
    for (at, last) in [(US, AP), (US, EU), (AP, EU), (AP, US)] {
        let witnesses = (0..3).filter(|witness| *witness != at);
        for (stage, witness) in witnesses.flat_map(|witness| (0..=OVER).map(move |stage| (stage, witness))) {
            let (mut regions, backup) = Regions::with_backup(at, stage, false);
            if last != AP {
                regions.move_to(last);
            }
            regions.replace(false);
            regions.restore_beside(at, witness, &backup);
            assert_eq!((regions.agreed_deletion(), regions.serving()), (Some(true), vec![]), "{at} {last} {stage}");
        }
    }
}

#[test]
fn nothing_yields_while_the_workspace_lives_or_to_an_older_copy() {
    for (at, stage) in [(US, OVER), (US, LEFT), (AP, RECEIVED)] {
        let mut regions = Regions::at(stage);
        regions.exchange();
        regions.all[at] = revived(NAMES[at], &snapshot(&regions.all[at]), NOW_MS);
        assert_eq!(regions.yieldings(at, EU), []);
    }

    let (mut regions, backup) = Regions::with_backup(US, OVER, true);
    regions.replace(true);
    let restored = revived("us", &backup, NOW_MS);
    let copy = copy(&regions.all[EU], &restored);
    assert_eq!([None, Some(&Owners::new())].map(|newer| restored.state().yieldings(&copy, newer).len()), [0, 1]);
}

#[test]
fn a_workspace_that_a_former_home_has_brought_back_stays_there_when_another_region_is_restored() {
    for (at, stage, witness) in [(AP, OVER, EU), (AP, OVER, US), (AP, OPENED, EU), (AP, RECEIVED, EU), (EU, OVER, AP)] {
        for first_pulled in (0..3).filter(|other| *other != at) {
            let mut regions = Regions::at(0);
            let before_move = snapshot(&regions.all[US]);
            regions.run(0..stage);
            regions.exchange();
            let later = snapshot(&regions.all[at]);
            regions.run(stage..OVER);
            regions.replace(true);
            regions.restore_beside(US, EU, &before_move);
            regions.compare(US, AP);
            regions.exchange();

            regions.restore_beside(at, witness, &later);
            regions.deliver(first_pulled, at);
            assert_eq!((regions.agreed_deletion(), regions.serving()), (Some(false), vec![US]), "{at} {stage}");
            assert_eq!(regions.phase(AP) == Some(Phase::Kept), at == AP, "{at} {stage}");
        }
    }
}

#[test]
fn a_workspace_that_is_renamed_before_the_comparison_is_still_known_as_deleted() {
    for is_forgotten in [true, false] {
        let (mut regions, backup) = Regions::with_backup(US, 0, true);
        regions.replace(is_forgotten);
        regions.all[US] = revived("us", &backup, NOW_MS);
        let version = regions.state(US).tree().get(&id("shop")).unwrap().row.version;
        done(&mut regions.all[US], txn(vec![rename("shop", version, "root", "renamed")]));

        assert_eq!(regions.yieldings(US, EU) == [Yielding::Remain(id("shop"))], is_forgotten);
        regions.compare(US, EU);
        assert_eq!(regions.agreed_deletion(), Some(!is_forgotten));
    }
}

#[test]
fn two_restored_homes_of_a_forgotten_workspace_agree_in_any_order_of_their_comparisons() {
    let orders = [
        [(US, EU), (AP, EU), (US, AP), (AP, US)],
        [(US, EU), (US, AP), (AP, US), (AP, EU)],
        [(US, EU), (AP, US), (US, AP), (AP, EU)],
        [(AP, EU), (US, EU), (US, AP), (AP, US)],
        [(AP, EU), (US, AP), (US, EU), (AP, US)],
    ];
    for order in orders {
        let (mut regions, before_move) = Regions::with_backup(US, 0, true);
        regions.exchange();
        let after_move = snapshot(&regions.all[AP]);
        regions.replace(true);
        regions.all[US] = revived("us", &before_move, NOW_MS);
        regions.all[AP] = revived("ap", &after_move, NOW_MS);

        for (at, witness) in order {
            // A restored witness has an older copy.
            regions.learn(at, witness);
            if witness == EU {
                regions.compare(at, witness);
            }
        }
        assert_eq!((regions.agreed_deletion(), regions.serving().len()), (Some(false), 1), "{order:?}");
    }
}
