use std::path::{Path, PathBuf};

use super::{Conversion, Crd};
use crate::crd::{default, status, validate};
use crate::decode::FieldValidation;
use crate::decode::object::decode;
use crate::kinds::by_kind;
use crate::structural::decode::restore;
use saphyr_parser::{Event, Parser, ScalarStyle};
use serde_json::{Map, Value, json};

/// Reads YAML documents as generated definitions use them: no anchors, no tags.
fn documents(text: &str) -> Vec<Value> {
    let mut parser = Parser::new_from_str(text);
    let mut documents = Vec::new();
    while let Some(Ok((event, _))) = parser.next() {
        if matches!(event, Event::DocumentStart(..)) {
            let (event, _) = parser.next().unwrap().unwrap();
            documents.push(node(event, &mut parser));
        }
    }
    documents
}

fn node<'i>(event: Event<'i>, parser: &mut Parser<'i, saphyr_parser::StrInput<'i>>) -> Value {
    match event {
        Event::Scalar(text, ScalarStyle::Plain, ..) => match text.as_ref() {
            "" | "null" | "~" => Value::Null,
            "true" => Value::Bool(true),
            "false" => Value::Bool(false),
            text => match (text.parse::<i64>(), text.parse::<f64>()) {
                (Ok(integer), _) => Value::from(integer),
                (_, Ok(float)) if text.starts_with(|c: char| c.is_ascii_digit() || c == '-') => Value::from(float),
                _ => Value::from(text),
            },
        },
        Event::Scalar(text, ..) => Value::from(text.as_ref()),
        Event::SequenceStart(..) => {
            let mut items = Vec::new();
            loop {
                let (event, _) = parser.next().unwrap().unwrap();
                if event == Event::SequenceEnd {
                    return Value::Array(items);
                }
                items.push(node(event, parser));
            }
        }
        Event::MappingStart(..) => {
            let mut map = Map::new();
            loop {
                let (event, _) = parser.next().unwrap().unwrap();
                if event == Event::MappingEnd {
                    return Value::Object(map);
                }
                let key = node(event, parser);
                let (event, _) = parser.next().unwrap().unwrap();
                map.insert(key.as_str().map_or_else(|| key.to_string(), str::to_owned), node(event, parser));
            }
        }
        other => panic!("{other:?}"),
    }
}

fn files(folder: &Path, found: &mut Vec<PathBuf>) {
    for entry in std::fs::read_dir(folder).unwrap() {
        let path = entry.unwrap().path();
        if path.is_dir() {
            files(&path, found);
        } else if path.extension().is_some_and(|extension| extension == "yaml") {
            found.push(path);
        }
    }
}

#[test]
#[ignore = "needs the files of tests/fetch-data"]
fn definitions_that_people_apply_are_accepted_and_compile() {
    let folder = std::env::home_dir().unwrap().join(".cache/hanse/data/crds");
    assert!(folder.is_dir(), "this test needs {}: run tests/fetch-data", folder.display());
    let mut paths = Vec::new();
    files(&folder, &mut paths);
    paths.sort();
    let kind = by_kind("apiextensions.k8s.io", "v1", "CustomResourceDefinition").unwrap();
    let (mut count, mut rules) = (0, 0);
    for path in paths {
        for document in documents(&std::fs::read_to_string(&path).unwrap()) {
            if document["kind"] != "CustomResourceDefinition" {
                continue;
            }
            let name = path.display();
            let body = document.to_string();
            let mut crd = decode(kind, body.as_bytes(), FieldValidation::Warn)
                .unwrap_or_else(|error| panic!("{name}: {error}"))
                .value;
            default::apply(&mut crd);
            status::begin(&mut crd);
            let mut causes = Vec::new();
            validate::create(&crd, &mut causes);
            assert_eq!(causes, [], "{name}");
            status::update(&mut crd, &[], "2026-01-02T03:04:05Z");
            assert!(status::is_true(&crd, status::ESTABLISHED), "{name}");
            let compiled = Crd::compile(&crd["spec"]).unwrap();
            assert!(compiled.storage().is_some(), "{name}");
            for version in &compiled.versions {
                rules += usize::from(version.schema.rules_inside);
                let mut object = json!({"metadata": {"name": "x"}, "spec": {}, "unknown": 1});
                restore(&mut object, &version.schema);
                assert!(object.get("unknown").is_none() || version.schema.preserve_unknown_fields, "{name}");
            }
            count += 1;
        }
    }
    assert!(count > 40 && rules > 10, "{count} definitions, {rules} versions with rules");
}

#[test]
fn a_definition_is_compiled_with_all_that_serving_needs() {
    let compiled = Crd::compile(&json!({
        "group": "example.com", "scope": "Namespaced",
        "names": {"plural": "things", "singular": "thing", "shortNames": ["th"], "kind": "Thing", "listKind": "ThingList", "categories": ["all"]},
        "conversion": {"strategy": "Webhook", "webhook": {"clientConfig": {"url": "https://x"}, "conversionReviewVersions": ["v1"]}},
        "versions": [
            {
                "name": "v1beta1", "served": true, "storage": false, "deprecated": true,
                "schema": {"openAPIV3Schema": {"type": "object"}},
            },
            {
                "name": "v1", "served": true, "storage": true,
                "schema": {"openAPIV3Schema": {"type": "object", "properties": {"spec": {"type": "object", "properties": {"color": {"type": "string"}}}}}},
                "subresources": {"status": {}, "scale": {"specReplicasPath": ".spec.replicas", "statusReplicasPath": ".status.replicas"}},
                "additionalPrinterColumns": [{"name": "Color", "type": "string", "jsonPath": ".spec.color", "priority": 1}],
                "selectableFields": [{"jsonPath": ".spec.color"}],
            },
            {"name": "v2", "served": false, "storage": false, "schema": {"openAPIV3Schema": {"type": "object"}}},
        ],
    }))
    .unwrap();
    let [old, new, _] = compiled.versions.as_slice() else { panic!() };
    assert_eq!(old.deprecation.as_deref(), Some("example.com/v1beta1 Thing is deprecated; use example.com/v1 Thing"));
    assert_eq!((old.columns.len(), old.columns[0].name.as_str()), (1, "Age"));
    assert!(new.has_status && new.deprecation.is_none() && compiled.namespaced);
    assert_eq!(new.scale.as_ref().unwrap().spec_replicas, ["spec", "replicas"]);
    assert_eq!(new.selectable[0].label, "spec.color");
    let object = json!({"spec": {"color": "blue"}});
    assert_eq!(new.columns[0].path.cell("string", &object, 0), "blue");
    assert_eq!(compiled.storage().unwrap().name, "v1");
    assert!(matches!(compiled.conversion, Conversion::Webhook { .. }));
    let kinds = compiled.kinds();
    let custom = kinds[0].custom().unwrap();
    assert_eq!((kinds.len(), &*custom.storage_version), (2, "example.com/v1"));
    assert!(custom.version("example.com/v2").is_some(), "a version that is not served is known all the same");
    assert!(custom.version("example.com/v1").unwrap().scale.is_some() && custom.version("example.com/v3").is_none());
}
