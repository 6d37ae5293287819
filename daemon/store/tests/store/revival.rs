//! A deleted workspace is restored under its own id, by the one group that holds it.

use hanse_base::id::Epoch;
use hanse_store::backup::{ClusterReader, Saved};
use hanse_store::handover::revival::Revival;
use hanse_store::handover::{Handover, Step};
use hanse_store::machine::Machine;
use hanse_store::staged::Stage;
use hanse_store::txn::{NewWorkspace, Operation, Refusal, Txn};

use crate::rig::{
    configmap, content, create, data, deliver, done, draft, group, id, key, put, raised, refused, reloaded, txn, update,
};

/// `eu` has the tombstone `old`, and all three regions know it.
fn federation() -> [Machine; 3] {
    let [mut eu, mut us, mut ap] = ["eu", "us", "ap"].map(raised);
    done(&mut eu, txn(vec![create("old", "root", "old")]));
    let emptied = Operation::Delete(key("namespaces", "old", "", "default"));
    done(&mut eu, txn(vec![update("old", 1, "x", true), emptied, Operation::FinishWorkspace { id: id("old") }]));
    deliver(&eu, &mut us);
    deliver(&eu, &mut ap);
    [eu, us, ap]
}

fn restoration(epoch: u64) -> Txn {
    let objects = vec![(configmap("old", "a"), draft("saved"))];
    let (name, content) = ("back".to_owned(), content("restored", false));
    let new = NewWorkspace { id: id("old"), parent: id("root"), name, reserved: true, content, objects: vec![] };
    let (workspaces, kept) = (vec![new], vec![(id("old"), Epoch(epoch))]);
    txn(vec![
        Operation::Stage(Stage { id: id("stage"), position: 0, objects }),
        Operation::Revival(Revival::Restore { stage: id("stage"), workspaces, kept, signer: None }),
    ])
}

fn bequest(heir: &str) -> Txn {
    txn(vec![Operation::Revival(Revival::Bequeath { ids: vec![id("old")], heir: group(heir) })])
}

#[test]
fn the_owner_restores_over_its_tombstone_once_and_nobody_else_does() {
    let [mut eu, mut us, _] = federation();
    assert!(matches!(refused(&mut us, restoration(1)), Refusal::NotHome { .. }));
    assert!(matches!(refused(&mut eu, restoration(7)), Refusal::Changed { .. }));
    done(&mut eu, restoration(1));
    assert!(matches!(refused(&mut eu, restoration(2)), Refusal::NotHome { .. }));
    deliver(&eu, &mut us);
    assert_eq!(us.state().resolve("root:back"), Some(id("old")));
    assert_eq!((us.state().epoch(&id("old")), us.state().custody(&id("old"))), (Epoch(2), None));
    assert!(data(&reloaded(&eu), &configmap("old", "a")).is_some());
}

#[test]
fn a_tombstone_is_passed_on_and_all_believe_its_last_heir() {
    let [mut eu, mut us, mut ap] = federation();
    done(&mut eu, bequest("us"));
    done(&mut eu, bequest("us"));
    assert!(matches!(refused(&mut eu, restoration(1)), Refusal::NotHome { .. }));
    assert!(matches!(refused(&mut eu, bequest("ap")), Refusal::NotHome { .. }));
    deliver(&eu, &mut us);
    done(&mut us, bequest("ap"));
    deliver(&us, &mut ap);
    assert!(matches!(refused(&mut ap, restoration(2)), Refusal::NotHome { .. }), "ap has not heard it from eu");
    deliver(&eu, &mut ap);
    done(&mut ap, restoration(2));
    deliver(&ap, &mut eu);
    deliver(&us, &mut eu);
    deliver(&ap, &mut us);
    for machine in [&eu, &us, &ap].map(reloaded) {
        let state = machine.state();
        assert_eq!((state.home_of(&id("old")), state.epoch(&id("old"))), (Some(&group("ap")), Epoch(3)));
        assert_eq!(state.custody(&id("old")).unwrap().former, [group("eu"), group("us")]);
        assert_eq!(state.ignored_rows().count(), 0);
    }
}

#[test]
fn a_parcel_is_saved_like_the_workspace_that_it_was() {
    let mut eu = raised("eu");
    let door = key("logicalclusters.core.kcp.io", "shop", "", "cluster");
    done(&mut eu, txn(vec![create("shop", "root", "shop"), put(&door, "door"), put(&configmap("shop", "a"), "1")]));
    let keys = |machine: &Machine| {
        let mut bytes = Vec::new();
        machine.state().write_clusters(&[id("shop")], &mut bytes).unwrap();
        let (mut reader, mut keys) = (ClusterReader::new(&bytes[..]).unwrap(), Vec::new());
        while let Some(saved) = reader.next_saved().unwrap() {
            match saved {
                Saved::Object { key, .. } => keys.push(key),
                Saved::Cluster(cluster) => assert_eq!((cluster.parent, &*cluster.name), (id("root"), "shop")),
            }
        }
        keys.sort();
        keys
    };
    let before = keys(&eu);
    assert!(before.contains(&door));
    for step in [Step::Offer, Step::Leave] {
        done(&mut eu, Handover { id: id("shop"), epoch: Epoch(1), peer: group("us"), step }.txn(1));
    }
    assert_eq!(keys(&eu), before);
    assert_eq!(eu.state().saved_objects(&id("shop")), before.len() as u64);
}

#[test]
fn root_is_lost_and_restored_only_at_its_home_and_keeps_its_epoch() {
    let [mut eu, mut us, _] = federation();
    let (root, loss) = (id("root"), || txn(vec![Operation::Revival(Revival::LoseRoot)]));
    let restoration = || {
        let (name, content) = ("root".to_owned(), content("restored", false));
        let new = NewWorkspace { id: id("root"), parent: id("root"), name, reserved: false, content, objects: vec![] };
        let (workspaces, kept) = (vec![new], vec![(id("root"), Epoch(1))]);
        let objects = vec![(configmap("root", "a"), draft("saved"))];
        txn(vec![
            Operation::Stage(Stage { id: id("stage"), position: 0, objects }),
            Operation::Revival(Revival::Restore { stage: id("stage"), workspaces, kept, signer: None }),
        ])
    };
    for machine in [&mut eu, &mut us] {
        let roster = machine.state().membership().roster().map_or(0, |roster| roster.version);
        done(machine, txn(vec![Operation::RaiseFormat { to: hanse_store::format::WITH_LOST_ROOT, roster }]));
    }
    assert!(matches!(refused(&mut eu, restoration()), Refusal::NotHome { .. }), "it has its objects");
    assert!(matches!(refused(&mut us, loss()), Refusal::NotHome { .. }));

    done(&mut eu, loss());
    deliver(&eu, &mut us);
    assert!([&eu, &us].map(reloaded).iter().all(|machine| machine.state().is_content_lost(&root)));
    assert!(matches!(refused(&mut us, restoration()), Refusal::NotHome { .. }));

    done(&mut eu, restoration());
    deliver(&eu, &mut us);
    assert_eq!((us.state().is_content_lost(&root), us.state().epoch(&root)), (false, Epoch(1)));
    assert!(data(&reloaded(&eu), &configmap("root", "a")).is_some());
}
