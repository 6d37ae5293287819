//! Mirrors the phase, initializers and terminators of a LogicalCluster into its Workspace.

use bytes::Bytes;
use hanse_base::id::ClusterId;
use hanse_store::state::{ROOT, State};
use hanse_store::txn::Operation;
use hanse_store::workspace::PHASE_LABEL;
use serde_json::Value;

use crate::object::{Condition, contains, fields_of, parse, set_condition};

const LISTS: [&str; 2] = ["initializers", "terminators"];

/// The operation that makes the row mirror the LogicalCluster, or `None` if it already does.
pub(crate) fn mirrored(state: &State, id: &ClusterId, description: &Value, wall_ms: u64) -> Option<Operation> {
    // `root` has a row once it has moved, but no Workspace.
    let node = state.tree().get(id).filter(|_| id.as_str() != ROOT)?;
    let (row, status) = (&node.row, &description["status"]);
    let phase = status["phase"].as_str()?;
    // Most workspaces have no initializers or terminators. For them the row need not be parsed.
    let is_plain = phase == "Ready" && LISTS.iter().all(|list| description["spec"][list].is_null());
    let content = row.content.unpack();
    if is_plain && !contains(&content, b"Inactive") {
        return None;
    }
    let old = parse(&content);
    let mut new = old.clone();
    // A mount that is not ready keeps its workspace unavailable.
    let is_away = |condition: &Value| condition["type"] == "WorkspaceMountReady" && condition["status"] == "False";
    let is_away = phase == "Ready" && old["status"]["conditions"].as_array().is_some_and(|all| all.iter().any(is_away));
    let phase = if is_away { "Unavailable" } else { phase };
    set_phase(&mut new, phase);
    copy_lists(&mut new, description);
    if description["spec"]["initializers"].is_array() {
        let waiting = names(&status["initializers"]);
        let done = Condition {
            kind: "WorkspaceInitialized",
            status: "True",
            severity: None,
            reason: "Initialized",
            message: String::new(),
        };
        let condition = match waiting.is_empty() {
            true => done,
            false => {
                let message = format!("Initializers still exist: [{waiting}]");
                Condition { status: "False", severity: Some("Info"), reason: "InitializerExists", message, ..done }
            }
        };
        // A write of the Workspace drops a condition that every region adds by itself.
        if !((phase == "Ready" || is_away) && old["status"]["phase"] == phase) {
            set_condition(&mut new, &condition, wall_ms);
        }
    }
    let content = (new != old).then(|| Bytes::from(new.to_string()))?;
    Some(Operation::UpdateWorkspace { id: id.clone(), version: row.version, content, deleting: false })
}

/// Sets the phase, and the label that shows it.
pub(crate) fn set_phase(object: &mut Value, phase: &str) {
    fields_of(object, "status").insert("phase".to_owned(), phase.into());
    if let Some(label) = object.pointer_mut("/metadata/labels").and_then(|labels| labels.get_mut(PHASE_LABEL)) {
        *label = phase.into();
    }
}

/// Copies the LogicalCluster's remaining initializers and terminators to a Workspace.
pub(crate) fn copy_lists(workspace: &mut Value, description: &Value) {
    let status = fields_of(workspace, "status");
    for list in LISTS {
        match &description["status"][list] {
            Value::Array(left) if !left.is_empty() => status.insert(list.to_owned(), left.clone().into()),
            _ => status.shift_remove(list),
        };
    }
}

/// Joins the strings of a list with spaces.
pub(crate) fn names(list: &Value) -> String {
    list.as_array().into_iter().flatten().filter_map(Value::as_str).collect::<Vec<_>>().join(" ")
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use crate::rig_test::{Group, condition, key, object, workspace};

    fn describe(group: &mut Group, status: &Value) {
        let spec = json!({"initializers": ["t:a"], "terminators": ["t:a"]});
        let value = json!({"metadata": {"name": "cluster", "resourceVersion": ""}, "spec": spec, "status": status});
        group.put(&key("logicalclusters.core.kcp.io", "org", "", "cluster"), &value);
        group.settle();
    }

    #[test]
    fn a_workspace_waits_for_initializers_then_for_terminators_and_keeps_its_roles_to_the_end() {
        let mut group = Group::new();
        let own = key("workspaces.tenancy.kcp.io", "root", "", "org");
        let (plain, held) = (key("boats.example.com", "org", "", "plain"), key("boats.example.com", "org", "", "held"));
        let binding = key("clusterrolebindings.rbac.authorization.k8s.io", "org", "", "b");
        group.create_workspace("org", "root", &workspace());
        for (key, finalizers) in [(&plain, &[][..]), (&held, &["example.com/f"]), (&binding, &[])] {
            group.put(key, &object(key.name(), "", finalizers));
        }
        describe(&mut group, &json!({"phase": "Initializing", "initializers": ["t:a"], "terminators": ["t:a"]}));
        assert_eq!(condition(&group.get(&own).unwrap(), "WorkspaceInitialized")["reason"], "InitializerExists");
        describe(&mut group, &json!({"phase": "Ready", "terminators": ["t:a"]}));
        let shown = group.get(&own).unwrap();
        assert_eq!((&shown["status"]["phase"], &shown["status"]["initializers"]), (&json!("Ready"), &Value::Null));
        assert_eq!(condition(&shown, "WorkspaceInitialized")["status"], "True");

        let child = key("workspaces.tenancy.kcp.io", "org", "", "team");
        group.create_workspace("team", "org", &workspace());
        group.delete_workspace("org");
        group.settle();
        let shown = group.get(&own).unwrap();
        assert_eq!(shown["status"]["phase"], "Terminating");
        assert_eq!(condition(&shown, "WorkspaceContentDeleted")["message"], "Terminators still exist: [t:a]");
        assert!(group.exists(&plain));
        assert_eq!(group.get(&child).unwrap()["metadata"]["deletionTimestamp"], Value::Null);
        describe(&mut group, &json!({"phase": "Deleting"}));
        assert_eq!(group.get(&own).unwrap()["status"]["phase"], "Deleting");
        assert_eq!([&plain, &child, &held, &binding].map(|key| group.exists(key)), [false, false, true, true]);
        group.delete(&held);
        group.settle();
        assert!(!group.exists(&own));
    }
}
