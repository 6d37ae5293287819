//! Tenants and operators write objects of any shape.

use proptest::prelude::*;
use serde_json::{Value, json};

use super::summary::{BindingSummary, CopySummary, NamespaceSummary, OrderSummary, STAMP};
use super::{fields, references, status, tenant_kubeconfig};
use crate::consent::{Consent, Resource};

/// Values whose keys and texts are those that the code looks for.
fn value() -> impl Strategy<Value = Value> {
    let word = || {
        prop::sample::select(vec![
            "",
            "a",
            "metadata",
            "labels",
            "annotations",
            "managedFields",
            "spec",
            "status",
            "conditions",
            "type",
            "observedGeneration",
            "secretName",
            "kind",
            "Secret",
            "name",
            "namespace",
            "properties",
            "default",
            "f:spec",
            "f:a",
            "k:{\"a\":1}",
            "v:1",
            "../a",
            "contexts",
            "context",
            "clusters",
            "cluster",
            "server",
            STAMP,
        ])
    };
    let leaf = prop_oneof![Just(Value::Null), any::<i64>().prop_map(Value::from), word().prop_map(Value::from)];
    leaf.prop_recursive(5, 64, 6, move |inner| {
        prop_oneof![
            1 => prop::collection::vec(inner.clone(), 0..3).prop_map(Value::from),
            3 => prop::collection::vec((word(), inner), 0..6).prop_map(Value::from_iter),
        ]
    })
}

proptest! {
    #![proptest_config(ProptestConfig { rng_seed: prop::test_runner::RngSeed::Fixed(34), ..ProptestConfig::default() })]

    #[test]
    fn no_object_makes_a_summary_panic_or_names_a_path(mut object in value(), other in value()) {
        let (resource, consent) = (Resource::default(), Consent::default());
        let named = OrderSummary::of(&object, &resource, &consent).named;
        prop_assert!(named.iter().all(|own| !own.name.contains('/') && !own.name.contains("..")));
        drop((CopySummary::of(&object, &resource), NamespaceSummary::of(&object, ""), BindingSummary::of(&object)));
        prop_assert!(tenant_kubeconfig::checked(object.to_string().as_bytes(), &[]).is_err());
        for path in fields::lost(&object, &other) {
            fields::take_back(&mut object, &other, &path);
        }
        fields::written(&object, &other, &other);
    }

    #[test]
    fn no_namespace_passes_untranslated(mut spec in value()) {
        references::translate_namespaces("spec", &mut spec, &|_| Some("own".to_owned())).unwrap();
        let text = spec.to_string();
        prop_assert!(text.split("\"namespace\":\"").skip(1).all(|rest| rest.starts_with("own\"") || rest.starts_with('"')), "{text}");
    }

    #[test]
    fn an_order_that_has_got_the_status_of_its_copy_agrees_with_it(status in value(), generations in (1_i64..4, 1_i64..4)) {
        let copy = json!({"metadata": {"generation": generations.0}, "status": status});
        let mut order = json!({"metadata": {"generation": generations.1}});
        order["status"] = status::for_order(&copy, &order, true);
        prop_assert_eq!(status::fingerprint(&order), status::fingerprint(&copy));
    }
}
