//! What a region survives, as labels of its Shard. A region derives its own from [`Sites`]; the others copy them.

use std::collections::BTreeMap;

use hanse_base::id::GroupId;
use hanse_schema::metadata;
use hanse_store::key::Key;
use hanse_store::sites::{Sites, Survival};
use hanse_store::state::State;
use serde_json::Value;

use hanse_api_kinds::shard::{self, SHARDS, SITES};
use hanse_api_kinds::stored_object::{set_annotation, set_label};

/// Label of every Shard: `region` if writing goes on when a site is lost, otherwise `zone`.
pub(crate) const SURVIVES: &str = "survives";
/// Label of a Shard with `survives=zone`: `true` if a daemon at another site can take over, otherwise absent.
pub(crate) const STANDBY: &str = "standby";

/// The labels that a workspace's selector sees of a region. Reads the index of the Shard's labels, and parses nothing.
/// A region whose Shard has not arrived promises the least.
#[must_use]
pub fn region_labels(state: &State, group: &GroupId) -> BTreeMap<String, String> {
    let stored = Key::new(SHARDS, &shard::cluster(), "", group.as_str()).ok().and_then(|key| state.get(&key));
    let survival = from_labels(|key| stored.and_then(|stored| stored.label(key)));
    let names = [("name", group.as_str()), ("region", group.as_str())];
    let given = stored.into_iter().flat_map(|stored| stored.labels()).map(|(key, value)| (&**key, &**value));
    let given = given.filter(|(key, _)| !shard::DERIVED_LABELS.contains(key));
    let all = given.chain(names).chain(labels(survival).iter().copied());
    all.map(|(key, value)| (key.to_owned(), value.to_owned())).collect()
}

/// Reads a region's labels.
pub(crate) fn from_labels<'a>(label: impl Fn(&str) -> Option<&'a str>) -> Survival {
    match (label(SURVIVES), label(STANDBY)) {
        (Some("region"), _) => Survival::Region,
        (_, Some("true")) => Survival::Standby,
        _ => Survival::Zone,
    }
}

/// Writes the survival and the sites of the group's own region into its Shard.
pub(crate) fn describe_own(own: &mut Value, state: &State) {
    let sites = Sites::of(state);
    let names = sites.names().into_iter().collect::<Vec<_>>().join(",");
    let is_plain = names.is_empty() || names == state.group().as_str();
    describe(own, sites.survival(), (!is_plain).then_some(names.as_str()));
}

/// Writes the survival and the sites of `original` into a copy of it.
pub(crate) fn describe_copy(copy: &mut Value, original: &Value) {
    describe(copy, from_labels(|key| metadata::label(original, key)), metadata::annotation(original, SITES));
}

fn describe(object: &mut Value, survival: Survival, sites: Option<&str>) {
    for (map, key) in [("/metadata/labels", STANDBY), ("/metadata/annotations", SITES)] {
        if let Some(map) = object.pointer_mut(map).and_then(Value::as_object_mut) {
            map.shift_remove(key);
        }
    }
    for (key, value) in labels(survival) {
        set_label(object, key, value);
    }
    if let Some(sites) = sites {
        set_annotation(object, SITES, sites);
    }
}

fn labels(survival: Survival) -> &'static [(&'static str, &'static str)] {
    match survival {
        Survival::Zone => &[(SURVIVES, "zone")],
        Survival::Standby => &[(STANDBY, "true"), (SURVIVES, "zone")],
        Survival::Region => &[(SURVIVES, "region")],
    }
}
