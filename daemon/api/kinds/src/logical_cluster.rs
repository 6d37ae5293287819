//! The phase of a LogicalCluster, and the labels that reflect it, as in kcp.

use hanse_base::id::ClusterId;
use hanse_base::id::Revision;
use hanse_schema::metadata;
use hanse_schema::quantity::Quantity;
use hanse_store::key::Key;
use hanse_store::object::Object;
use hanse_store::state::{ROOT, State};
use hanse_store::workspace::PHASE_LABEL;
use serde_json::Value;
use sha2::{Digest, Sha224};

use crate::stored_object::set_label;
use hanse_api_http::lifecycle::{INITIALIZING, STAGES, Stage, TERMINATING};

/// The storage resource name of LogicalClusters.
pub const LOGICAL_CLUSTERS: &str = "logicalclusters.core.kcp.io";
/// Annotation with the path of the object's workspace.
pub const PATH_ANNOTATION: &str = "kcp.io/path";
/// With `true`, these annotations take a ready logical cluster offline. The second is kcp's older name.
pub const INACTIVE: [&str; 2] = ["core.kcp.io/inactive", "internal.kcp.io/inactive"];
/// Annotations that replace the region's limits for one logical cluster. 0 lifts a limit.
pub const OBJECTS_MAX: &str = "core.kcp.io/max-total-objects";
/// The annotation that replaces the region's limit on the bytes of one logical cluster. 0 lifts the limit.
pub const BYTES_MAX: &str = "hanse.dev/max-total-bytes";
/// kcp's reason for refusing a request to an inactive logical cluster.
pub const MARKED_INACTIVE: &str = "logical cluster is marked inactive";
const LABEL_BYTES_MAX: usize = 63;

/// The key of a logical cluster's LogicalCluster object.
pub fn key(id: &ClusterId) -> Option<Key> {
    Key::new(LOGICAL_CLUSTERS, id, "", metadata::LOGICAL_CLUSTER_NAME).ok()
}

/// The pending initializers or terminators of a LogicalCluster or a Workspace.
pub fn pending<'a>(object: &'a Value, stage: &Stage) -> impl Iterator<Item = &'a str> + use<'a> {
    object["status"][stage.list].as_array().into_iter().flatten().filter_map(Value::as_str)
}

/// Whether a LogicalCluster waits for this initializer or terminator now.
pub fn awaits(object: &Value, stage: &Stage, name: &str) -> bool {
    object["status"]["phase"] == stage.phase && pending(object, stage).any(|pending| pending == name)
}

/// Derives the phase of a LogicalCluster or a Workspace from its other fields, and sets it.
pub fn set_phase(object: &mut Value) {
    let waits = |stage| pending(object, stage).next().is_some();
    let phase = match metadata::is_deleting(object) {
        true if waits(&TERMINATING) => TERMINATING.phase,
        true => "Deleting",
        false if waits(&INITIALIZING) => INITIALIZING.phase,
        false if object["kind"] == "LogicalCluster" && wants_inactive(object) => "Inactive",
        false => "Ready",
    };
    object["status"]["phase"] = phase.into();
    set_label(object, PHASE_LABEL, phase);
}

/// Sets the phase of a LogicalCluster, and one label for each controller that it waits for.
pub fn compute_status(object: &mut Value) {
    set_phase(object);
    for stage in &STAGES {
        if let Some(labels) = object["metadata"]["labels"].as_object_mut() {
            labels.retain(|key, _| {
                !key.strip_prefix(stage.actor).is_some_and(|rest| rest.starts_with(".internal.kcp.io/"))
            });
        }
        for (key, value) in pending(object, stage).map(|name| label(stage, name)).collect::<Vec<_>>() {
            set_label(object, &key, &value);
        }
    }
}

/// Key and value of the label that stands for an initializer or a terminator.
pub fn label(stage: &Stage, name: &str) -> (String, String) {
    let hash: String = Sha224::digest(name).iter().map(|byte| format!("{byte:02x}")).collect();
    let mut key = format!("{}.internal.kcp.io/{hash}", stage.actor);
    key.truncate(LABEL_BYTES_MAX);
    (key, hash)
}

/// Whether a LogicalCluster is annotated to be offline.
pub fn wants_inactive(object: &Value) -> bool {
    INACTIVE.iter().any(|key| metadata::annotation(object, key) == Some("true"))
}

/// Parses a limit annotation. As in kcp, a negative value means no limit.
pub fn limit_of(text: &str) -> Option<u64> {
    u64::try_from(Quantity::parse(text).ok()?.whole_units().max(0)).ok()
}

/// The path annotation of a LogicalCluster.
pub fn path(object: &Object) -> Option<String> {
    metadata::annotation(&hanse_schema::json::parse(&object.bytes()).ok()?, PATH_ANNOTATION).map(str::to_owned)
}

/// Returns a later revision at which the logical cluster had its current path. `None` if it is known to have had that
/// path at `revision`.
pub fn arrived_after(state: &State, id: &ClusterId, revision: Revision) -> Option<Revision> {
    let key = key(id).filter(|_| id.as_str() != ROOT)?;
    let now = state.get(&key).filter(|now| now.revision() > revision)?;
    let stayed = matches!(state.get_at(&key, revision), Ok(Some(then)) if path(&then) == path(now));
    (!stayed).then(|| now.revision())
}
