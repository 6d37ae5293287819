//! Regions as kcp's Shards. Every region holds one object for each region in the logical cluster `system:shards`: its own, and
//! copies of what the others publish.

use bytes::Bytes;
use hanse_base::id::{ClusterId, GroupId};
use hanse_schema::metadata;
use hanse_schema::quantity::Quantity;
use hanse_store::key::{Key, Scope};
use hanse_store::state::{ROOT, State};
use serde_json::{Value, json};

use hanse_api_http::federation::locate::root;
use hanse_api_http::query::Query;
use hanse_api_http::request::{ADMIN_CLUSTER, ResourcePath};

/// The storage resource name of Shards.
pub const SHARDS: &str = "shards.core.kcp.io";
/// A region with this annotation takes no new workspaces, whatever its value.
pub const CORDON: &str = "experimental.core.kcp.io/unschedulable";
/// Annotation of a Shard that is a copy.
pub const REPRESENTATION: &str = "core.kcp.io/shard-representation";
/// Annotation of a Shard: the sites of the region's daemons, separated by commas.
pub const SITES: &str = "hanse.dev/sites";
/// Annotation of a Shard: the format that the region writes.
pub const FORMAT: &str = "hanse.dev/format";
/// Annotation of a Shard: the settings of the region's leader that matter to a workspace that moves there, in JSON.
pub const SETTINGS: &str = "hanse.dev/settings";
/// Annotation of a Shard while a daemon of the region is short of memory: the bytes by which its state may still grow.
pub const MEMORY_RESERVE: &str = "hanse.dev/memory-reserve";

/// The labels of a Shard that its region derives. Administrators set all others.
pub const DERIVED_LABELS: [&str; 4] = ["name", "region", "standby", "survives"];

/// A region's capacity for a new workspace, best first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Capacity {
    /// The region is below its limits, or has none.
    Free,
    /// The number of workspaces has reached the Shard's soft limit.
    AboveSoftLimit,
    /// A daemon of the region is low on memory. A tenant can create workspaces there within its share.
    LowOnMemory,
    /// The number of workspaces has reached the Shard's hard limit.
    AtHardLimit,
    /// The memory of a daemon of the region is exhausted.
    ShortOfMemory,
    /// The Shard has the cordon annotation, whatever its number of workspaces.
    Cordoned,
}

/// Whether the path addresses Shards.
pub fn is_shards(path: &ResourcePath) -> bool {
    path.resource == "shards" && path.group == "core.kcp.io"
}

/// The logical cluster that stores the Shards.
///
/// # Panics
/// Never: the id is a constant that follows the grammar.
pub fn cluster() -> ClusterId {
    ClusterId::new(ADMIN_CLUSTER).expect("a constant that follows the grammar")
}

/// The scope of all Shards that this region holds.
pub fn scope() -> Scope {
    Scope { resource: SHARDS.to_owned(), cluster: Some(cluster()), namespace: None }
}

/// A Shard as this region holds it.
pub fn get(state: &State, name: &str) -> Option<Value> {
    serde_json::from_slice(&stored(state, name)?).ok()
}

/// The format that a region writes; 0 if its Shard does not tell, as that of an older version.
pub fn format_of(state: &State, group: &GroupId) -> u8 {
    if group == state.group() {
        return state.format();
    }
    let told = get(state, group.as_str()).and_then(|shard| metadata::annotation(&shard, FORMAT)?.parse().ok());
    told.unwrap_or(0)
}

fn stored(state: &State, name: &str) -> Option<Bytes> {
    Some(state.get(&Key::new(SHARDS, &cluster(), "", name).ok()?)?.bytes())
}

/// The region of `root` has two Shards. Returns a label selector by which a list shows one of them: the one that the
/// request selects by name, or else `root` for kcp's clients and the region's own at `/services/admin`.
pub fn once(state: &State, query: &Query, is_at_admin: bool) -> Option<String> {
    let alias = state.get(&Key::new(SHARDS, &cluster(), "", ROOT).ok()?)?;
    let region = alias.label("region").filter(|region| *region != ROOT)?;
    let mut terms = ["labelSelector", "fieldSelector"].into_iter().flat_map(|selector| query.text(selector).split(','));
    let is_by_name = |term: &str| {
        let rest = term.trim().trim_start_matches("metadata.").strip_prefix("name");
        rest.is_some_and(|rest| rest.trim_start().starts_with('=') || rest.starts_with(" in"))
    };
    let hidden = if is_at_admin { ROOT } else { region };
    (!terms.any(is_by_name)).then(|| format!("name!={hidden}"))
}

/// The labels that administrators have given a Shard.
pub fn given_labels(shard: &Value) -> impl Iterator<Item = (&str, &str)> {
    let all = metadata::labels(shard).into_iter().flatten();
    all.filter_map(|(key, value)| Some((key.as_str(), value.as_str()?)))
        .filter(|(key, _)| !DERIVED_LABELS.contains(key))
}

/// The number of workspaces whose home is this group, excluding `root`.
pub fn used(state: &State) -> u64 {
    (state.cluster_count() as u64).saturating_sub(state.cluster(&root()).is_some().into())
}

/// A region's capacity. Uses the local count for this region, and the published count for another.
pub fn capacity(state: &State, name: &str) -> Capacity {
    // Most Shards have no limits. This check avoids parsing them for each new workspace.
    let may_limit = |text: &str| [CORDON, MEMORY_RESERVE, "\"resourceLimits\""].iter().any(|mark| text.contains(*mark));
    let shard = stored(state, name).filter(|bytes| std::str::from_utf8(bytes).is_ok_and(may_limit));
    let Some(shard) = shard.and_then(|bytes| serde_json::from_slice::<Value>(&bytes).ok()) else {
        return Capacity::Free;
    };
    let used =
        if name == state.group().as_str() { Some(used(state)) } else { number(&shard["status"]["used"]["workspaces"]) };
    let reached = |limit: &str| {
        number(&shard["spec"]["resourceLimits"][limit]["workspaces"]).is_some_and(|limit| used >= Some(limit))
    };
    let reserve = metadata::annotation(&shard, MEMORY_RESERVE);
    match metadata::annotation(&shard, CORDON) {
        Some(_) => Capacity::Cordoned,
        None if reserve == Some("0") => Capacity::ShortOfMemory,
        None if reached("hard") => Capacity::AtHardLimit,
        None if reserve.is_some() => Capacity::LowOnMemory,
        None if reached("soft") => Capacity::AboveSoftLimit,
        None => Capacity::Free,
    }
}

/// The [reserve](MEMORY_RESERVE) of a region; `None` while its memory is ample.
pub fn memory_reserve(state: &State, name: &str) -> Option<u64> {
    let is_short = |bytes: &Bytes| std::str::from_utf8(bytes).is_ok_and(|text| text.contains(MEMORY_RESERVE));
    let shard: Value = serde_json::from_slice(&stored(state, name).filter(is_short)?).ok()?;
    metadata::annotation(&shard, MEMORY_RESERVE)?.parse().ok()
}

/// A quantity as a count; `None` for a negative one.
pub fn number(quantity: &Value) -> Option<u64> {
    u64::try_from(Quantity::parse(quantity.as_str()?).ok()?.whole_units()).ok()
}

/// Sets the status of this region's Shard.
pub fn set_status(shard: &mut Value, used: u64, now: &str) {
    let condition = |kind: &str, status: &str| {
        let mut before = shard["status"]["conditions"].as_array().into_iter().flatten();
        let same = before.find(|before| before["type"] == kind && before["status"] == status);
        json!({"type": kind, "status": status, "lastTransitionTime": same.and_then(|same| same["lastTransitionTime"].as_str()).unwrap_or(now)})
    };
    let mut schedulable = condition("Schedulable", "True");
    if metadata::annotation(shard, CORDON).is_some() {
        schedulable = condition("Schedulable", "False");
        schedulable["reason"] = "Cordoned".into();
    } else if let Some(reserve) = metadata::annotation(shard, MEMORY_RESERVE) {
        schedulable = condition("Schedulable", if reserve == "0" { "False" } else { "True" });
        schedulable["reason"] = "ShortOfMemory".into();
    }
    shard["status"] = json!({"used": {"workspaces": used.to_string()}, "conditions": [schedulable, condition("ResourceLimitsApplied", "True")]});
}
