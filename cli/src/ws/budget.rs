//! `hanse ws budget`: shows and sets the budgets of a workspace with its descendants.

use clap::Args;
use hanse_schema::value::{items, text};
use serde_json::{Value, json};

use crate::client::ClientError;
use crate::kube::{Kube, unless};
use crate::table;
use crate::workspace_path::{WORKSPACES, resolve, split};

const ANNOTATION_PREFIX: &str = "budget.hanse.dev/";
const MEASURES: [&str; 5] = ["bytes", "objects", "workspaces", "depth", "published-bytes"];

#[derive(Debug, Args)]
#[command(after_help = "An AMOUNT is a number such as 5000, 100k or 1.5Gi, or `unlimited`, or `default`.

Examples:
  hanse ws budget
  hanse ws budget root:acme --bytes 64Gi --workspaces 500
  hanse ws budget root:acme --bytes default")]
pub(crate) struct Budget {
    /// The workspace [default: the current one]
    path: Option<String>,
    /// Limit the bytes of all objects
    #[arg(long, value_name = "AMOUNT")]
    bytes: Option<String>,
    /// Limit the number of objects
    #[arg(long, value_name = "AMOUNT")]
    objects: Option<String>,
    /// Limit the number of descendants
    #[arg(long, value_name = "AMOUNT")]
    workspaces: Option<String>,
    /// Limit the levels of descendants
    #[arg(long, value_name = "AMOUNT")]
    depth: Option<String>,
    /// Limit the bytes that other regions may have to hold
    #[arg(long, value_name = "AMOUNT")]
    published_bytes: Option<String>,
}

impl Budget {
    pub(crate) fn run(&self, kube: &Kube, as_json: bool) -> Result<String, ClientError> {
        let path = resolve(kube, self.path.as_deref().unwrap_or("."))?;
        let fetch = || kube.get(&format!("/clusters/{path}/budget"));
        let show = |report: &Value| if as_json { format!("{report:#}\n") } else { render(report) };
        let amounts = [&self.bytes, &self.objects, &self.workspaces, &self.depth, &self.published_bytes];
        let changes: Vec<(&str, &str)> =
            MEASURES.into_iter().zip(amounts).filter_map(|(name, amount)| Some((name, amount.as_deref()?))).collect();
        if changes.is_empty() {
            return Ok(show(&fetch()?));
        }
        // An id or `user:NAME` does not name the parent.
        let whole = match split(&path) {
            None => text(&fetch()?["items"][0]["path"]).to_owned(),
            Some(_) => path.clone(),
        };
        set(kube, &whole, &changes)?;
        // An administrator of the parent need not have access to the workspace.
        Ok(match unless("Forbidden", fetch())? {
            Some(report) => show(&report),
            None if as_json => show(&json!({"items": []})),
            None => format!("the budget of {whole} is set; its use is shown to those who may enter it\n"),
        })
    }
}

/// Writes the annotations of the Workspace in its parent.
fn set(kube: &Kube, path: &str, changes: &[(&str, &str)]) -> Result<(), ClientError> {
    let (parent, name) = path.rsplit_once(':').ok_or_else(|| {
        ClientError::Refused(format!("{path} has no parent to hold its budget: name a workspace below it"))
    })?;
    let place = format!("/clusters/{parent}{WORKSPACES}/{name}");
    let mut workspace = kube.get(&place)?;
    let mut annotations = workspace["metadata"]["annotations"].as_object().cloned().unwrap_or_default();
    for (measure, amount) in changes {
        let key = format!("{ANNOTATION_PREFIX}{measure}");
        if *amount == "default" {
            annotations.shift_remove(&key);
        } else {
            annotations.insert(key, json!(amount));
        }
    }
    workspace["metadata"]["annotations"] = annotations.into();
    kube.put(&place, &workspace).map(drop)
}

fn render(report: &Value) -> String {
    let mut rows = Vec::new();
    for item in items(&report["items"]) {
        for measure in MEASURES {
            let budget = &item["budgets"][measure];
            let amount = |field: &str, absent: &str| match budget[field].as_u64() {
                Some(amount) if measure.ends_with("bytes") => table::bytes(amount),
                Some(amount) => amount.to_string(),
                None => absent.to_owned(),
            };
            let source = if budget["default"] == true { "default" } else { "annotation" };
            let (path, used, limit) = (text(&item["path"]), amount("used", "-"), amount("limit", "unlimited"));
            rows.push(vec![path.to_owned(), measure.to_owned(), used, limit, source.to_owned()]);
        }
    }
    table::render(&["WORKSPACE", "BUDGET", "USED", "LIMIT", "SOURCE"], &rows)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::render;

    #[test]
    fn each_measure_has_a_row_in_its_own_unit() {
        let budgets = json!({
            "bytes": {"used": 1536, "limit": 2048, "default": false},
            "objects": {"used": 1536, "limit": null, "default": true},
        });
        let shown = render(&json!({"items": [{"path": "root:a", "budgets": budgets}]}));
        let rows: Vec<String> = shown.lines().map(|row| row.split_whitespace().collect::<Vec<_>>().join(" ")).collect();
        assert_eq!(rows[1..3], ["root:a bytes 1.5 KiB 2.0 KiB annotation", "root:a objects 1536 unlimited default"]);
    }
}
