//! `hanse user restore`: takes back the users and issuers that `root` has lost.

use serde::Deserialize;
use serde_json::json;

use crate::client::{self, Client, ClientError};
use crate::output;
use crate::table::render;

/// A user or an issuer that only other regions had.
#[derive(Debug, Deserialize)]
pub(crate) struct LostPerson {
    kind: String,
    name: String,
    groups: Vec<String>,
    url: Option<String>,
    regions: Vec<String>,
}

#[derive(Debug, Deserialize)]
struct TakenBack {
    restored: Vec<LostPerson>,
    skipped: Vec<(String, String)>,
}

pub(super) fn restore(
    client: &Client,
    names: &[String],
    is_dry_run: bool,
    as_json: bool,
) -> Result<String, ClientError> {
    let request = json!({"request": "restore-people", "names": names, "dry_run": is_dry_run});
    let response = super::at_root(client, &request, "takes users back")?;
    if as_json {
        return Ok(format!("{response:#}\n"));
    }

    let TakenBack { restored, skipped } = client::read(&response)?;
    let mut lines = Vec::from_iter(skipped.iter().map(|(name, reason)| format!("{name} is left out: {reason}")));
    if restored.is_empty() {
        lines.push("there is no user and no issuer to take back".to_owned());
        return Ok(output::lines(&lines));
    }
    lines.push(if is_dry_run { "nothing was changed (dry run)" } else { "their tokens count again" }.to_owned());
    Ok(table(&restored) + &output::lines(&lines))
}

pub(crate) fn table(people: &[LostPerson]) -> String {
    let row = |person: &LostPerson| {
        let detail = person.url.clone().unwrap_or_else(|| person.groups.join(","));
        let detail = if detail.is_empty() { "-".to_owned() } else { detail };
        vec![person.kind.clone(), person.name.clone(), detail, person.regions.join(",")]
    };
    render(&["KIND", "NAME", "GROUPS OR URL", "HELD BY"], &people.iter().map(row).collect::<Vec<_>>())
}
