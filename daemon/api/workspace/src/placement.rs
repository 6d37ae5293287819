//! Chooses the region of a new workspace: the local region if eligible, otherwise the first eligible, reachable one by
//! name. A region below its soft limit takes precedence over one above it. Without a selector, only regions that
//! survive the same as the local one are eligible.

use hanse_schema::cause::Cause;
use hanse_schema::selector::label::Selector;
use hanse_store::sites::Survival;
use hanse_store::state::{ROOT, State};
use serde_json::Value;

use hanse_api_http::federation::RegionView;
use hanse_api_http::status::{ApiError, Subject};
use hanse_api_kinds::shard::{self, Capacity};

use crate::spec::WorkspaceSpec;
use crate::survival::{self, STANDBY, SURVIVES};

/// Chooses a region for a Workspace by matching `spec.location.selector` against the regions' labels.
///
/// # Errors
/// 422 if no region matches; 403 if the matching ones are full or cordoned; 503 if they are unreachable.
pub(crate) fn place<'a>(
    object: &Value,
    name: &str,
    regions: &'a [RegionView],
    state: &State,
) -> Result<&'a RegionView, ApiError> {
    const FIELD: &str = "spec.location.selector";
    let invalid = |causes: Vec<Cause>| ApiError::invalid("tenancy.kcp.io", "Workspace", name, causes);
    let spec = WorkspaceSpec::of(object);
    let selector = match spec.selector {
        Some(selector) => Selector::from_object(selector, FIELD).map_err(invalid)?,
        None => Selector::default(),
    };
    let matches = |view: &&RegionView| {
        let label = |key: &str| view.labels.get(key).map(String::as_str);
        // kcp's manifests call the region of `root` by that name, so a selector that mentions it sees the region
        // under it.
        let is_root = state.owner_of_root() == Some(&view.group)
            && selector
                .requirements()
                .iter()
                .any(|term| term.key == "name" && term.values.iter().any(|name| name == ROOT));
        selector.matches_with(|key| if is_root && key == "name" { Some(ROOT) } else { label(key) })
    };
    let mut matching: Vec<&RegionView> = regions.iter().filter(matches).collect();
    // Nobody has asked for less safety, or for slower writes and data at other sites.
    if let Some(local) = regions.iter().find(|view| view.local && selector.is_empty()) {
        matching.retain(|view| survival_of(view) == survival_of(local));
    }
    let room = |view: &RegionView| shard::capacity(state, view.group.as_str());
    if let Some(view) = matching.iter().find(|view| view.local && room(view) == Capacity::Free) {
        return Ok(view);
    }
    let mut ranked: Vec<(Capacity, &RegionView)> = matching.iter().map(|view| (room(view), *view)).collect();
    ranked.sort_by_key(|(room, view)| (*room, !view.local, &view.region));
    if let Some((_, view)) =
        ranked.iter().find(|(room, view)| *room < Capacity::AtHardLimit && (view.local || view.reachable))
    {
        return Ok(view);
    }
    if let Some((room, view)) = ranked.first() {
        expect_room(*room, view.region.as_str(), name)?;
    }
    if matching.is_empty() {
        let known: Vec<&str> = regions.iter().map(|view| view.region.as_str()).collect();
        let detail = format!("no region matches; there are: {}{}", known.join(", "), advice(&selector, regions));
        return Err(invalid(vec![Cause::invalid_value(FIELD, spec.selector, detail)]));
    }
    let names: Vec<&str> = matching.iter().map(|view| view.region.as_str()).collect();
    Err(ApiError::OutOfReach(format!(
        "out of reach is every region that matches: {}; please try again",
        names.join(", ")
    )))
}

fn survival_of(view: &RegionView) -> Survival {
    survival::from_labels(|key| view.labels.get(key).map(String::as_str))
}

/// The end of the error for a selector that no region matches: which regions survive what it asks for, or how to make
/// one. Empty if it does not ask for that.
fn advice(selector: &Selector, regions: &[RegionView]) -> String {
    let asks = |key: &str, value: &str| {
        selector.requirements().iter().any(|term| term.key == key && term.values.iter().any(|asked| asked == value))
    };
    let (wanted, label, remedy) = if asks(SURVIVES, "region") {
        (Survival::Region, "survives=region", "voters at three sites: `hansed up --stretched world`")
    } else if asks(STANDBY, "true") {
        (Survival::Standby, "standby=true", "a daemon at a second site: `hansed up --standby REGION=SITE`")
    } else {
        return String::new();
    };
    let able = regions.iter().filter(|view| survival_of(view) == wanted);
    let able: Vec<&str> = able.map(|view| view.region.as_str()).collect();
    if able.is_empty() {
        format!("; none has {label}, which takes {remedy} on a laptop, `hansed join --site SITE` on machines")
    } else {
        format!("; with {label}: {}", able.join(", "))
    }
}

/// Checks that a region accepts a new workspace.
///
/// # Errors
/// 403 with the reason.
pub(crate) fn expect_room(room: Capacity, region: &str, name: &str) -> Result<(), ApiError> {
    let why = match room {
        Capacity::Free | Capacity::AboveSoftLimit | Capacity::LowOnMemory => return Ok(()),
        Capacity::AtHardLimit => "has reached its limit of workspaces",
        Capacity::ShortOfMemory => "is short of memory (see `hanse status`)",
        Capacity::Cordoned => "is cordoned",
    };
    let why = format!("Unschedulable: region {region} {why}: choose another one in spec.location.selector");
    Err(ApiError::forbidden(Subject::new("tenancy.kcp.io", "workspaces", name), why))
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use hanse_base::id::{GroupId, RegionName};
    use hanse_store::home::Home;
    use hanse_store::memory::MemoryHome;
    use serde_json::{Value, json};

    use super::place;
    use hanse_api_http::federation::RegionView;

    fn regions() -> Vec<RegionView> {
        let view = |name: &str, reachable: bool, local: bool| RegionView {
            region: RegionName::new(name).unwrap(),
            group: GroupId::new(name).unwrap(),
            labels: BTreeMap::from([
                ("region".to_owned(), name.to_owned()),
                ("survives".to_owned(), "zone".to_owned()),
            ]),
            reachable,
            local,
        };
        vec![view("us", true, false), view("eu", true, true), view("ap", false, false), view("af", true, false)]
    }

    fn check(selector: Value, expected: Result<&str, u16>) {
        let object = json!({"spec": {"location": {"selector": selector}}});
        let regions = regions();
        let state = MemoryHome::new(GroupId::new("eu").unwrap()).read_local();
        let placed =
            place(&object, "w", &regions, &state).map(|view| view.region.as_str()).map_err(|failure| failure.code());
        assert_eq!(placed, expected, "{object}");
    }

    #[test]
    fn a_workspace_lives_where_its_selector_says() {
        check(Value::Null, Ok("eu"));
        check(json!({}), Ok("eu"));
        check(json!({"matchLabels": {"survives": "zone"}}), Ok("eu"));
        check(json!({"matchLabels": {"region": "us"}}), Ok("us"));
        check(json!({"matchExpressions": [{"key": "region", "operator": "NotIn", "values": ["eu"]}]}), Ok("af"));
        check(json!({"matchLabels": {"region": "ap"}}), Err(503));
        check(json!({"matchLabels": {"region": "xx"}}), Err(422));
        check(json!({"matchExpressions": [{"key": "region", "operator": "Is"}]}), Err(422));
    }
}
