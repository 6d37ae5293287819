//! `hanse ws ls`: the Workspaces of one parent, in the server's own table.

use std::io::Write;

use hanse_schema::value::{items, text};
use serde_json::{Value, json};

use super::PAGE_ITEMS;
use crate::client::ClientError;
use crate::kube::{self, Kube};
use crate::table;
use crate::workspace_path::{WORKSPACES, mounted, resolve};

/// Only a table shows that a workspace's region is away.
const TABLE: &str = "application/json;as=Table;g=meta.k8s.io;v=v1";
const HEADERS: [&str; 5] = ["NAME", "TYPE", "REGION", "PHASE", "AGE"];

pub(super) fn run(kube: &Kube, typed: &str, as_json: bool) -> Result<String, ClientError> {
    let path = resolve(kube, typed)?;
    if mounted(kube, &path)?.is_some() {
        return Err(ClientError::Refused(format!(
            "{path} is a mounted cluster, and has no workspaces: see `hanse ws ls ..`"
        )));
    }
    if as_json {
        let pages = pages(kube, &path, "application/json")?;
        let all: Vec<&Value> = pages.iter().flat_map(|page| items(&page["items"])).collect();
        return Ok(format!("{:#}\n", json!({"items": all})));
    }
    let pages = match pages(kube, &path, TABLE) {
        Err(ClientError::Status { reason, .. }) if reason == "Forbidden" => {
            drop(writeln!(
                std::io::stderr(),
                "Warning: you may not list the workspaces of {path}; you may enter these:"
            ));
            return super::tree(kube, Some(&format!(":{path}")), false);
        }
        pages => pages?,
    };
    Ok(table::render(&HEADERS, &pages.iter().flat_map(rows).collect::<Vec<_>>()))
}

fn pages(kube: &Kube, path: &str, accept: &str) -> Result<Vec<Value>, ClientError> {
    kube::pages(format!("/clusters/{path}{WORKSPACES}?limit={PAGE_ITEMS}"), |path| kube.get_as(accept, path)).collect()
}

fn rows(page: &Value) -> Vec<Vec<String>> {
    let columns = items(&page["columnDefinitions"]);
    let position = |header: &str| columns.iter().position(|column| text(&column["name"]).eq_ignore_ascii_case(header));
    let positions = HEADERS.map(position);
    let row = |row: &Value| positions.map(|at| at.map_or("", |at| text(&row["cells"][at])).to_owned()).to_vec();
    items(&page["rows"]).iter().map(row).collect()
}
