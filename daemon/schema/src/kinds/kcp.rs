//! Kinds of kcp.

use serde_json::Value;

use super::{NO_RULES, column, core_kind, date, name, names, object_name, object_namespace};
use crate::export::condition;
use crate::field::TypeDescriptor;
use crate::kind::{Cell, Kind, NameRule, Rules, Selectable, Subresource, Verb};
use crate::types::{kcp, shard, workspace_authentication, workspace_type};
use crate::{default, validate, workspace_mark};

pub(super) fn logical_cluster() -> Kind {
    Kind {
        group: "core.kcp.io".into(),
        plural: "logicalclusters".into(),
        singular: "logicalcluster".into(),
        name_rule: NameRule::LogicalCluster,
        columns: vec![
            name(),
            column(
                "Phase",
                "How far the life of the logical cluster has come.",
                Cell::OptionalText(&["status", "phase"]),
            ),
            column("URL", "Address of its API.", Cell::OptionalText(&["status", "URL"])),
            date(),
        ],
        storage: ("core.kcp.io".into(), "logicalclusters".into()),
        rules: &Rules {
            default: default::logical_cluster,
            validate: validate::logical_cluster::logical_cluster,
            validate_update: validate::logical_cluster::logical_cluster_update,
            ..NO_RULES
        },
        ..kcp_kind("LogicalCluster", &kcp::LOGICAL_CLUSTER)
    }
}

pub(super) fn shard() -> Kind {
    let schedulable = |shard: &Value, _| condition(shard, "Schedulable")["status"].clone();
    Kind {
        group: "core.kcp.io".into(),
        plural: "shards".into(),
        singular: "shard".into(),
        verbs: &[Verb::Get, Verb::List, Verb::Patch, Verb::Update, Verb::Watch],
        columns: vec![
            name(),
            column("Region", "Name of the region.", Cell::OptionalText(&["metadata", "labels", "region"])),
            column("URL", "Address of its API.", Cell::OptionalText(&["spec", "baseURL"])),
            column("External URL", "Address of its API for users.", Cell::OptionalText(&["spec", "externalURL"])),
            column("Schedulable", "Whether it takes new workspaces.", Cell::Made(schedulable)),
            date(),
        ],
        storage: ("core.kcp.io".into(), "shards".into()),
        ..kcp_kind("Shard", &shard::SHARD)
    }
}

pub(super) fn workspace() -> Kind {
    Kind {
        group: "tenancy.kcp.io".into(),
        plural: "workspaces".into(),
        singular: "workspace".into(),
        short_names: names(&["ws"]),
        name_rule: NameRule::Workspace,
        columns: vec![
            name(),
            column("Type", "Type of the workspace, or the mark of a mount or a home.", Cell::Made(type_cell)),
            column("Region", "Region in which it lives.", Cell::OptionalText(&["metadata", "labels", "region"])),
            column("Phase", "How far its life has come.", Cell::OptionalText(&["status", "phase"])),
            column("URL", "Address of its API.", Cell::OptionalText(&["spec", "URL"])),
            date(),
        ],
        storage: ("tenancy.kcp.io".into(), "workspaces".into()),
        rules: &Rules {
            default: default::workspace,
            validate: validate::workspace::workspace,
            validate_update: validate::workspace::workspace_update,
            ..NO_RULES
        },
        ..kcp_kind("Workspace", &kcp::WORKSPACE)
    }
}

fn type_cell(workspace: &Value, _now_ms: i64) -> Value {
    workspace_mark::of(workspace)
        .map_or_else(|| workspace["spec"]["type"]["name"].clone(), |mark| format!("<{mark}>").into())
}

pub(super) fn workspace_authentication() -> Kind {
    Kind {
        group: "tenancy.kcp.io".into(),
        plural: "workspaceauthenticationconfigurations".into(),
        singular: "workspaceauthenticationconfiguration".into(),
        subresources: Vec::new(),
        keeps: &[],
        columns: vec![name(), date()],
        storage: ("tenancy.kcp.io".into(), "workspaceauthenticationconfigurations".into()),
        rules: &Rules { validate: validate::workspace_type::authentication, ..NO_RULES },
        ..kcp_kind(
            "WorkspaceAuthenticationConfiguration",
            &workspace_authentication::WORKSPACE_AUTHENTICATION_CONFIGURATION,
        )
    }
}

pub(super) fn workspace_type() -> Kind {
    Kind {
        group: "tenancy.kcp.io".into(),
        plural: "workspacetypes".into(),
        singular: "workspacetype".into(),
        name_rule: NameRule::DnsLabel,
        columns: vec![name(), date()],
        storage: ("tenancy.kcp.io".into(), "workspacetypes".into()),
        rules: &Rules {
            default: default::workspace_type,
            validate: validate::workspace_type::workspace_type,
            ..NO_RULES
        },
        ..kcp_kind("WorkspaceType", &workspace_type::WORKSPACE_TYPE)
    }
}

/// The settings that kcp's kinds share: cluster-scoped, with a `status` subresource.
pub(super) fn kcp_kind(kind: &'static str, object: &'static TypeDescriptor) -> Kind {
    Kind {
        version: "v1alpha1".into(),
        categories: names(&["kcp"]),
        namespaced: false,
        subresources: vec![Subresource::Status],
        selectable: Selectable::Listed(vec![object_name(), object_namespace()]),
        keeps: &[(Subresource::Object, &["status"]), (Subresource::Status, &["metadata", "spec"])],
        standard_finalizers: false,
        generation: true,
        strategic_patch: false,
        unconditional_update: false,
        ..core_kind(kind, object)
    }
}

/// A cluster-scoped kind whose names follow from that of its type.
pub(super) fn plain_kind(group: &'static str, object: &'static TypeDescriptor) -> Kind {
    let singular = object.name.to_lowercase();
    let kind = Kind {
        group: group.into(),
        plural: format!("{singular}s").into(),
        storage: (group.into(), format!("{singular}s").into()),
        singular: singular.into(),
        columns: vec![name(), date()],
        ..kcp_kind(object.name, object)
    };
    if object.field("status").is_some() { kind } else { Kind { subresources: Vec::new(), keeps: &[], ..kind } }
}
