//! Kinds of `flowcontrol.apiserver.k8s.io`. They are read-only, because they reflect the daemon's configuration.

use super::{age, column, core_kind, name};
use crate::field::TypeDescriptor;
use crate::kind::{Cell, Column, Kind, Verb};
use crate::types::flow_control;

const GROUP: &str = "flowcontrol.apiserver.k8s.io";

pub(super) fn flow_schema() -> Kind {
    let level = column(
        "PriorityLevel",
        "Where its requests wait.",
        Cell::Text(&["spec", "priorityLevelConfiguration", "name"]),
    );
    read_only("FlowSchema", &flow_control::FLOW_SCHEMA, level)
}

pub(super) fn priority_level() -> Kind {
    let limited = column("Type", "Whether its requests can wait.", Cell::Text(&["spec", "type"]));
    read_only("PriorityLevelConfiguration", &flow_control::PRIORITY_LEVEL_CONFIGURATION, limited)
}

fn read_only(kind: &'static str, object: &'static TypeDescriptor, own: Column) -> Kind {
    let singular = kind.to_lowercase();
    Kind {
        group: GROUP.into(),
        plural: format!("{singular}s").into(),
        storage: (GROUP.into(), format!("{singular}s").into()),
        singular: singular.into(),
        namespaced: false,
        verbs: &[Verb::Get, Verb::List, Verb::Watch],
        columns: vec![name(), own, age()],
        ..core_kind(kind, object)
    }
}
