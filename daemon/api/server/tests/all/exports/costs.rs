//! Many exports in one provider, and many bindings in one consumer.

use std::ops::Range;

use super::*;
use crate::tenants::{WORKSPACES, named};

/// For each number, offers the kind `Kind<number>` as the export `e<number>`, and binds it in `root:globex`.
async fn grow(all: &[Region], numbers: Range<usize>) {
    for number in numbers.clone() {
        all[0].define(ACME, &schema("a", &format!("Kind{number}"))).await;
        let export = export_of(&format!("e{number}"), &[&format!("a.kind{number}s")]);
        all[0].post(&format!("{ACME}{EXPORTS}"), &export).await.expect(201);
    }
    rest(all).await;
    for number in numbers {
        assert_eq!(says(&all[1].bind(&format!("e{number}")).await, "Ready"), "True");
    }
    rest(all).await;
}

/// For each number, creates a workspace that binds `boats`.
async fn consume(all: &[Region], numbers: Range<usize>) {
    for number in numbers {
        all[1].post(&format!("{GLOBEX}{WORKSPACES}"), &named(&format!("c{number}"))).await.expect(201);
        all[1].post(&format!("{GLOBEX}:c{number}{BINDINGS}"), &binding_of("boats")).await.expect(201);
    }
    rest(all).await;
}

async fn examined(all: &[Region]) -> u64 {
    let eu = all[0].reconciler.lock().await.examined();
    eu + all[1].reconciler.lock().await.examined()
}

#[tokio::test(start_paused = true)]
async fn one_more_export_binding_and_consumer_cost_the_reconcilers_no_more_among_many() {
    let (all, mut costs) = (offered(&Value::Null).await, Vec::new());
    // A binding that waits is not examined again for the sake of other exports.
    all[1].bind("late").await;
    for numbers in [0..2, 3..20] {
        let last = numbers.end;
        grow(&all, numbers.clone()).await;
        consume(&all, numbers).await;
        let before = examined(&all).await;
        grow(&all, last..last + 1).await;
        consume(&all, last..last + 1).await;
        costs.push(examined(&all).await - before);
    }
    assert!(0 < costs[1] && costs[1] <= costs[0], "{costs:?}");
}

#[tokio::test(start_paused = true)]
async fn a_name_is_taken_and_released_among_few_and_among_many_bindings() {
    for count in [2, 20] {
        let all = offered(&Value::Null).await;
        let us = &all[1];
        grow(&all, 0..count).await;
        let mut rival = schema("a", "Rival");
        rival["spec"]["names"]["shortNames"] = json!(["kind0"]);
        all[0].define(ACME, &rival).await;
        all[0].post(&format!("{ACME}{EXPORTS}"), &export_of("rival", &["a.rivals"])).await.expect(201);
        rest(&all).await;
        let waiting = us.bind("rival").await;
        let message = condition(&waiting, "Ready")["message"].as_str().unwrap();
        assert!(message.ends_with("APIBinding \"e0\" has the name kind0.sea.example.com"), "{message}");

        let mut crd = json!({"spec": hanse_schema::export::crd(&schema("a", "Own")).unwrap()["spec"]});
        crd["metadata"]["name"] = "owns.sea.example.com".into();
        crd["spec"]["names"]["shortNames"] = json!(["kind1"]);
        let crds = format!("{GLOBEX}/apis/apiextensions.k8s.io/v1/customresourcedefinitions");
        assert_eq!(says(&us.post(&crds, &crd).await.expect(201), "NamesAccepted"), "ShortNamesConflict");

        rest(&all).await;
        us.delete(&format!("{GLOBEX}{BINDINGS}/e0")).await.expect(200);
        rest(&all).await;
        assert_eq!(says(&us.binding("rival").await, "Ready"), "True");
    }
}
