//! Mounts and owners while workspaces move. The leaders' own reconcilers drive the moves.

use std::time::Duration;

use hanse_base::id::ClusterId;
use hanse_runner::reconciler::Reconciler;
use hanse_store::format;
use hanse_store::handover::{Handover, Step};
use hanse_store::home::Home;
use hanse_store::transit::Phase;
use hanse_store::txn::{Operation, Outcome};
use rcgen::{CertificateParams, DnType, KeyPair};
use serde_json::{Value, json};

use crate::fixture::{MAPS, Region, apply, regions, synchronize};
use crate::tenants::{ACME, WORKSPACES, named, publish, tenants};

pub(crate) const MOUNT_API: &str = "/apis/mounts.hanse.dev/v1alpha1";
/// The SHA-256 of `secret`.
const TOKEN_HASH: &str = "2bb80d537b1da3e38bd30361aa855686bde0eacd7162fef6a25fe97bf527a25b";

/// Begins a move.
pub(crate) fn offer(all: &[Region], id: &str, (from, to): (usize, usize)) {
    for region in all {
        apply(&region.home, vec![Operation::RaiseFormat { to: format::NEWEST, roster: 0 }]);
    }
    let id = ClusterId::new(id).unwrap();
    let (epoch, peer) = (all[from].home.read_local().epoch(&id), all[to].home.group().clone());
    let outcome = apply(&all[from].home, vec![Operation::Handover(Handover { id, epoch, peer, step: Step::Offer })]);
    assert!(matches!(outcome, Outcome::Done { .. }), "{outcome:?}");
}

/// Runs the moves, and `between` their steps. Returns `None` once all have ended, or the reason why one still waits.
pub(crate) async fn drive(all: &[Region], between: impl AsyncFn()) -> Option<String> {
    let mut movers: Vec<_> = all.iter().map(|region| region.api.move_reconciler()).collect();
    let records = || all.iter().flat_map(|region| region.home.read_local().transits());
    for _ in 0..20 {
        for mover in &mut movers {
            drop(mover.reconcile().await.unwrap());
        }
        tokio::time::sleep(Duration::from_millis(500)).await;
        Box::pin(between()).await;
        records().next()?;
    }
    let waits = records().find_map(|(_, transit)| match transit.phase {
        Phase::Offered { waits, .. } => waits,
        _ => None,
    });
    Some(waits.unwrap_or_else(|| format!("{:?}", records().collect::<Vec<_>>())))
}

pub(crate) async fn exchange(all: &[Region]) {
    synchronize(all);
    publish(all).await;
}

#[tokio::test(start_paused = true)]
async fn a_mount_keeps_its_workspace_and_its_status_when_either_end_moves() {
    for moving in ["/spec/cluster", "/metadata/annotations/kcp.io~1cluster"] {
        let all = tenants().await;
        let spec = json!({"owner": "alice", "regions": ["eu", "us"], "tokenHash": TOKEN_HASH, "tokenExpires": "2099-01-01T00:00:00Z"});
        let agent = json!({"metadata": {"name": "bastion"}, "spec": spec});
        all[0].post(&format!("{ACME}{MOUNT_API}/clusteragents"), &agent).await.expect(201);
        let mut subject = CertificateParams::default();
        subject.distinguished_name.push(DnType::CommonName, "system:hanse:agent:bastion");
        let request = subject.serialize_request(&KeyPair::generate().unwrap()).unwrap().pem().unwrap();
        let (line, body) =
            (format!("POST {ACME}/agents/bastion/register"), json!({"request": request, "clusters": ["prod"]}));
        let path = format!("{ACME}{MOUNT_API}/clustermounts/prod");
        assert_eq!(all[0].by("secret", &line, &body).await.expect(200)["refused"], json!({}));
        let before = all[0].get(&path).await.expect(200);
        exchange(&all).await;

        offer(&all, before.pointer(moving).and_then(Value::as_str).unwrap(), (0, 1));
        assert_eq!(drive(&all, async || exchange(&all).await).await, None);
        assert_eq!(all[0].by("secret", &line, &body).await.expect(200)["refused"], json!({}));
        let mut reconcilers: Vec<_> = all.iter().map(|region| region.api.mount_reconciler()).collect();
        for _ in 0..4 {
            for reconciler in &mut reconcilers {
                drop(reconciler.reconcile().await.unwrap());
            }
            exchange(&all).await;
        }
        let after = all[0].get(&path).await.expect(200);
        assert_eq!(after["metadata"]["uid"], before["metadata"]["uid"]);
        assert!(after["status"]["message"].as_str().unwrap().contains("has not connected yet"), "{after}");
        let workspace = all[0].get(&format!("{ACME}{WORKSPACES}/prod")).await.expect(200);
        assert_eq!(workspace["status"]["phase"], "Unavailable", "{moving}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_move_waits_until_the_target_knows_a_child_that_owns_objects() {
    let all = regions(&["eu", "us", "ap"]);
    all[1].post(WORKSPACES, &named("acme")).await.expect(201);
    synchronize(&all);
    let child = all[2].post(&format!("{ACME}{WORKSPACES}"), &named("shop")).await.expect(201);
    synchronize(&all[1..]);
    let owner = json!({"apiVersion": "tenancy.kcp.io/v1alpha1", "kind": "Workspace", "name": "shop", "uid": child["metadata"]["uid"]});
    let owned = json!({"metadata": {"name": "a", "ownerReferences": [owner]}});
    all[1].post(&format!("{ACME}{MAPS}"), &owned).await.expect(201);
    offer(&all, &all[1].id(ACME).await, (1, 0));
    assert!(drive(&all, async || synchronize(&all[..2])).await.unwrap().contains("the child shop"));
    assert_eq!(drive(&all, async || exchange(&all).await).await, None);
}
