//! The founding region adopts the workspaces of a removed region, and all others follow it.

use hanse_store::adoption::{Adoption, ROWS_MAX};
use hanse_store::format::{WITH_ADOPTION, WITH_MOVES, WITH_OWNERS};
use hanse_store::machine::Machine;
use hanse_store::roster::{MembershipChange, Roster};
use hanse_store::txn::{Operation, Refusal, Txn};

use crate::members::region;
use crate::rig::{
    apply, create, deliver, done, group, id, key, machine, raise, raised, refused, reloaded, txn, update, workspace,
};

/// `root:org` in `eu`, `shop` below it in `us`, and `team` below that in `ap`. `us` also has the tombstone `old`.
fn federation(mut ap: Machine) -> [Machine; 3] {
    let [mut eu, mut us] = ["eu", "us"].map(raised);
    done(&mut eu, txn(vec![create("org", "root", "org")]));
    deliver(&eu, &mut us);
    done(&mut us, txn(vec![create("shop", "org", "shop"), create("old", "root", "old")]));
    let emptied = Operation::Delete(key("namespaces", "old", "", "default"));
    done(&mut us, txn(vec![update("old", 1, "x", true), emptied, Operation::FinishWorkspace { id: id("old") }]));
    deliver(&eu, &mut ap);
    deliver(&us, &mut ap);
    done(&mut ap, txn(vec![create("team", "shop", "team")]));
    deliver(&us, &mut eu);
    deliver(&ap, &mut eu);
    [eu, us, ap]
}

fn remove_us(machine: &mut Machine) {
    let known = MembershipChange::SetNeighbour { region: region("us"), roster: Roster::default() };
    let removed = MembershipChange::RemoveRegion { region: region("us") };
    done(machine, txn(vec![Operation::Membership(known), Operation::Membership(removed)]));
}

/// The transactions that adopt the rows that are stranded in a group.
fn adoptions(from: &Machine) -> Vec<Txn> {
    let mut txns = Vec::new();
    for (group, mut ids) in from.state().stranded() {
        while !ids.is_empty() {
            txns.push(txn(vec![Operation::Adopt(Adoption::take(from.state(), &group, &mut ids))]));
        }
    }
    txns
}

fn remove_and_adopt(eu: &mut Machine) {
    remove_us(eu);
    for adoption in adoptions(eu) {
        done(eu, adoption);
    }
}

fn accept() -> Txn {
    txn(vec![Operation::AcceptAdoption(["shop", "old", "shop", "team", "unknown"].map(id).into())])
}

fn assert_agree(eu: &Machine, other: &Machine) {
    for state in [reloaded(eu).state(), reloaded(other).state()] {
        assert_eq!(state.tree_digest(), eu.state().tree_digest());
        assert_eq!((state.stranded().len(), state.ignored_rows().count()), (0, 0));
    }
}

#[test]
fn all_regions_reach_one_tree_in_whichever_order_the_removal_and_the_rows_arrive() {
    for (rows_first, to) in [(false, WITH_ADOPTION), (true, WITH_ADOPTION), (false, WITH_MOVES), (true, WITH_MOVES)] {
        let mut ap = machine("ap");
        done(&mut ap, txn(vec![Operation::RaiseFormat { to, roster: 0 }]));
        let [mut eu, _us, mut ap] = federation(ap);
        remove_and_adopt(&mut eu);
        if rows_first {
            deliver(&eu, &mut ap);
            done(&mut ap, accept());
            assert_eq!(ap.state().home_of(&id("shop")), Some(&group("us")), "us is not removed here yet");
            ap = reloaded(&ap);
            remove_us(&mut ap);
            assert_eq!(ap.state().awaits_acceptance(&id("shop")), to == WITH_ADOPTION);
            done(&mut ap, accept());
        } else {
            remove_us(&mut ap);
            deliver(&eu, &mut ap);
        }
        assert_agree(&eu, &ap);
        let shop = workspace(&ap, "org", "shop").unwrap();
        assert_eq!(shop["status"]["phase"], "Unavailable");
        assert_eq!(shop["status"]["conditions"][0]["reason"], "RegionRemoved");
        assert!(ap.state().is_content_lost(&id("shop")));
        assert_eq!(ap.state().resolve("root:org:shop:team"), Some(id("team")));

        let mut later = raised("sa");
        deliver(&eu, &mut later);
        deliver(&ap, &mut later);
        assert_agree(&eu, &later);
    }
}

#[test]
fn a_region_in_an_older_format_follows_once_it_is_raised() {
    let mut ap = machine("ap");
    done(&mut ap, txn(vec![Operation::RaiseFormat { to: WITH_OWNERS, roster: 0 }]));
    let [mut eu, _us, mut ap] = federation(ap);
    remove_and_adopt(&mut eu);
    remove_us(&mut ap);
    deliver(&eu, &mut ap);
    assert_eq!(ap.state().home_of(&id("shop")), Some(&group("us")), "replicas of an older version decide so");
    assert_eq!(accept().encode()[0], WITH_ADOPTION + 1, "and cannot take the command for one of theirs");
    raise(&mut ap);
    done(&mut ap, accept());
    assert_agree(&eu, &ap);
}

#[test]
fn a_deletion_that_waited_for_the_removed_region_ends_and_frees_the_path() {
    let [mut eu, _us, mut ap] = federation(raised("ap"));
    let emptied = |cluster: &str| Operation::Delete(key("namespaces", cluster, "", "default"));
    let finish = |cluster: &str| Operation::FinishWorkspace { id: id(cluster) };
    done(&mut eu, txn(vec![update("org", 1, "x", true), emptied("org")]));
    assert!(matches!(refused(&mut eu, txn(vec![finish("org")])), Refusal::NotEmpty { .. }));
    remove_and_adopt(&mut eu);
    assert!(eu.state().doomed().eq([&id("shop")]));
    done(&mut eu, txn(vec![update("shop", 2, "x", true)]));
    remove_us(&mut ap);
    deliver(&eu, &mut ap);
    assert!(ap.state().doomed().eq([&id("team")]));
    done(&mut ap, txn(vec![update("team", 1, "x", true), emptied("team"), finish("team")]));
    deliver(&ap, &mut eu);
    done(&mut eu, txn(vec![finish("shop"), finish("org"), create("again", "root", "org")]));
    deliver(&eu, &mut ap);
    assert_agree(&eu, &ap);
    assert_eq!(ap.state().resolve("root:org"), Some(id("again")));
}

#[test]
fn rows_that_only_another_region_has_are_adopted_in_bounded_transactions() {
    let [mut eu, mut us, mut ap] = federation(raised("ap"));
    let names = (0..ROWS_MAX).map(|number| format!("w{number}"));
    apply(&mut us, &names.map(|name| txn(vec![create(&name, "root", &name)])).collect::<Vec<_>>());
    deliver(&us, &mut ap);
    remove_us(&mut ap);
    let offers = adoptions(&ap);
    assert_eq!(offers.len(), 2);
    assert!(matches!(refused(&mut ap, offers[0].clone()), Refusal::Malformed { .. }), "ap is not the founder");
    assert!(matches!(refused(&mut eu, offers[0].clone()), Refusal::Forbidden { .. }), "only ap has removed us");
    remove_and_adopt(&mut eu);
    deliver(&us, &mut eu);
    assert_eq!(eu.state().resolve("root:w0"), None, "a merge after the removal changes nothing");
    apply(&mut eu, &offers);
    let revision = eu.state().revision();
    apply(&mut eu, &offers);
    assert_eq!(eu.state().revision(), revision, "nothing is adopted twice");
    deliver(&eu, &mut ap);
    assert_agree(&eu, &ap);
    assert!(ap.state().is_content_lost(&id("w0")));
}
