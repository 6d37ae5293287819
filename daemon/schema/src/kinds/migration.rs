//! kcp's kind for moving a logical cluster.

use serde_json::Value;

use super::kcp::plain_kind;
use super::{NO_RULES, column, name};
use crate::cause::Cause;
use crate::kind::{Cell, Kind, Rules, Subresource};
use crate::types::migration::LOGICAL_CLUSTER_MIGRATION;
use crate::value::text;

const FIELDS: [&str; 2] = ["logicalCluster", "destinationShard"];

pub(super) fn logical_cluster_migration() -> Kind {
    Kind {
        columns: vec![
            name(),
            column("Logical Cluster", "What moves.", Cell::OptionalText(&["spec", "logicalCluster"])),
            column("Phase", "How far the move has come.", Cell::OptionalText(&["status", "phase"])),
            column("Destination", "The region that it moves to.", Cell::OptionalText(&["spec", "destinationShard"])),
        ],
        rules: &Rules { validate, validate_update, ..NO_RULES },
        ..plain_kind("migration.kcp.io", &LOGICAL_CLUSTER_MIGRATION)
    }
}

fn validate(object: &Value, causes: &mut Vec<Cause>) {
    for field in FIELDS.into_iter().filter(|field| text(&object["spec"][*field]).is_empty()) {
        causes.push(Cause::required(format!("spec.{field}"), ""));
    }
}

fn validate_update(object: &Value, old: &Value, _: Subresource, causes: &mut Vec<Cause>) {
    for field in FIELDS.into_iter().filter(|field| object["spec"][*field] != old["spec"][*field]) {
        causes.push(Cause::invalid(format!("spec.{field}"), text(&object["spec"][field]), "field is immutable"));
    }
}
