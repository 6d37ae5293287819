//! The kinds of mounted clusters and their agents.

use serde_json::Value;

use super::kcp::plain_kind;
use super::{NO_RULES, column, date, name};
use crate::cause::Cause;
use crate::kind::{Cell, Kind, Rules};
use crate::types::mount::{CLUSTER_AGENT, CLUSTER_MOUNT};
use crate::value::{items, text, texts};

const GROUP: &str = "mounts.hanse.dev";
const REGIONS_MAX: usize = 8;

pub(super) fn all() -> [Kind; 2] {
    let shown = |name, about, path| column(name, about, Cell::OptionalText(path));
    [
        Kind {
            columns: vec![
                name(),
                column(
                    "Regions",
                    "Where it connects.",
                    Cell::Made(|agent, _| texts(&agent["spec"]["regions"]).join(",").into()),
                ),
                shown("Owner", "Administers its workspaces.", &["spec", "owner"]),
                date(),
            ],
            rules: &Rules { validate: agent, ..NO_RULES },
            ..plain_kind(GROUP, &CLUSTER_AGENT)
        },
        Kind {
            columns: vec![
                name(),
                shown("Agent", "Serves it.", &["spec", "agent"]),
                shown("Phase", "Whether it answers.", &["status", "phase"]),
                shown("Version", "Of Kubernetes.", &["status", "version"]),
                shown("Last contact", "With its agent.", &["status", "lastContact"]),
            ],
            rules: &Rules { validate: |mount, causes| required(mount, &["agent", "cluster"], causes), ..NO_RULES },
            ..plain_kind(GROUP, &CLUSTER_MOUNT)
        },
    ]
}

fn agent(object: &Value, causes: &mut Vec<Cause>) {
    required(object, &["owner"], causes);
    match items(&object["spec"]["regions"]).len() {
        0 => causes.push(Cause::required("spec.regions", "two, so that one can fail")),
        1..=REGIONS_MAX => {}
        regions => causes.push(Cause::too_many("spec.regions", regions, REGIONS_MAX)),
    }
}

fn required(object: &Value, fields: &[&str], causes: &mut Vec<Cause>) {
    let missing = fields.iter().filter(|field| text(&object["spec"][field]).is_empty());
    causes.extend(missing.map(|field| Cause::required(format!("spec.{field}"), "")));
}
