//! `hanse top`: lists the largest or busiest workspaces of a subtree.

use clap::Args;
use serde_json::Value;

use crate::client::ClientError;
use crate::kube::{Kube, naming_role};
use crate::output::Form;
use crate::table;
use crate::workspace_path::resolve;

const FIGURES: [&str; 7] = ["bytes", "objects", "workspaces", "published-bytes", "requests", "refusals", "budget"];

#[derive(Debug, Args)]
pub(crate) struct Top {
    /// The workspace whose subtree is shown
    #[arg(default_value = ".")]
    path: String,
    /// The figure that orders the rows
    #[arg(long, value_name = "FIGURE", default_value = "bytes", value_parser = FIGURES)]
    by: String,
    /// Include its descendants in the figures of each workspace
    #[arg(long)]
    subtrees: bool,
    /// The most rows, up to 500
    #[arg(long, value_name = "N", default_value_t = 20, value_parser = clap::value_parser!(u16).range(1..=500))]
    limit: u16,
    #[command(flatten)]
    kube: Kube,
}

impl Top {
    pub(crate) fn run(&self, form: Form) -> Result<String, ClientError> {
        let Self { path, by, subtrees, limit, kube } = self;
        let path = resolve(kube, path)?;
        let answer = kube.get(&format!("/clusters/{path}/top?by={by}&subtrees={subtrees}&limit={limit}"));
        let answer = answer.map_err(|error| naming_role(error, &path))?;
        Ok(if form.is_data() { format!("{answer:#}\n") } else { shown(&answer, form) })
    }
}

fn shown(answer: &Value, form: Form) -> String {
    let mut columns = vec![
        ("PATH", "path"),
        ("REGION", "region"),
        ("OBJECTS", "objects"),
        ("BYTES", "bytes"),
        ("WORKSPACES", "workspaces"),
        ("REQUESTS", "requests"),
        ("REFUSALS", "refusals"),
    ];
    if form == Form::Wide || answer["by"] == "published-bytes" {
        columns.insert(4, ("PUBLISHED", "publishedBytes"));
    }
    if answer["by"] == "budget" {
        columns.insert(2, ("BUDGET", "budget"));
    }
    let headers: Vec<&str> = columns.iter().map(|(header, _)| *header).collect();
    let items = answer["items"].as_array().into_iter().flatten();
    let rows: Vec<Vec<String>> =
        items.map(|item| columns.iter().map(|(_, field)| cell(item, field)).collect()).collect();
    let mut text = table::render(&headers, &rows);
    for item in answer["items"].as_array().into_iter().flatten() {
        let path = cell(item, "path");
        if let Some(to) = item["movingTo"].as_str() {
            text.push_str(&format!("moving: {path} is being copied to region {to}, and takes memory there too\n"));
        }
        if let Some(count) = item["deletedWorkspaces"].as_u64() {
            text.push_str(&format!("deleted: the bytes of {path} include the rows of {count} deleted workspaces\n"));
        }
    }
    for missing in answer["incomplete"].as_array().into_iter().flatten() {
        let daemon = missing["daemon"].as_str().map(|id| format!("daemon {id} of ")).unwrap_or_default();
        let (region, reason) = (cell(missing, "region"), cell(missing, "reason"));
        text.push_str(&format!("incomplete: {daemon}region {region} {reason}; see `hanse status`\n"));
    }
    text
}

fn cell(item: &Value, field: &str) -> String {
    if let [Some(used), Some(limit)] = ["used", "limit"].map(|part| item[field][part].as_u64()) {
        return format!("{}% of {}", u128::from(used) * 100 / u128::from(limit.max(1)), cell(&item[field], "measure"));
    }
    match item[field].as_u64() {
        Some(amount) if matches!(field, "bytes" | "publishedBytes") => table::bytes(amount),
        Some(amount) => amount.to_string(),
        None => item[field].as_str().unwrap_or("-").to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::shown;
    use crate::output::Form;

    #[test]
    fn the_table_names_what_is_missing() {
        let item = json!({
            "path": "root:a", "region": "eu", "objects": 3, "bytes": 2048, "publishedBytes": 17, "workspaces": 0,
            "requests": 9, "refusals": 1,
        });
        let missing = json!({"region": "us", "daemon": null, "reason": "is out of reach"});
        let answer = json!({"by": "bytes", "items": [item], "incomplete": [missing]});
        let lines = [
            "PATH     REGION   OBJECTS   BYTES     WORKSPACES   REQUESTS   REFUSALS\n",
            "root:a   eu       3         2.0 KiB   0            9          1\n",
            "incomplete: region us is out of reach; see `hanse status`\n",
        ];
        assert_eq!(shown(&answer, Form::Table), lines.concat());
        let full = json!({"by": "budget", "items": [{"budget": {"measure": "objects", "used": 7, "limit": 8}}]});
        assert!(shown(&full, Form::Table).contains("87% of objects"));
        let busy =
            shown(&json!({"items": [{"path": "root:a", "movingTo": "us", "deletedWorkspaces": 3}]}), Form::Table);
        assert!(
            busy.contains("moving: root:a is being copied to region us") && busy.contains("rows of 3 deleted"),
            "{busy}"
        );
        assert!(shown(&answer, Form::Wide).contains("2.0 KiB   17 B"));
    }
}
