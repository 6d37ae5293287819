//! `hanse region distrust`: ends the tokens and certificates that a region has signed for workspaces that have left it.

use serde::Deserialize;
use serde_json::json;

use crate::client::{self, Client, ClientError};

#[derive(Debug, Deserialize)]
struct Results {
    regions: Vec<Struck>,
}

#[derive(Debug, Deserialize)]
struct Struck {
    region: String,
    struck: u64,
    error: Option<String>,
}

/// Runs the command.
///
/// # Errors
/// A [`ClientError`]: no daemon responds, the daemon refuses, or a region has not finished.
pub(crate) fn run(client: &Client, name: &str, as_json: bool) -> Result<String, ClientError> {
    let answer = client.ask(&json!({"request": "distrust", "name": name}))?;
    let results: Results = client::read(&answer)?;
    let text = report(name, &results).map_err(ClientError::Refused)?;
    Ok(if as_json { format!("{answer:#}\n") } else { text })
}

/// One line for each region; an error if one has not finished.
fn report(name: &str, results: &Results) -> Result<String, String> {
    let line = |Struck { region, struck, error }: &Struck| match error {
        None => format!("region {region}: the keys of {name} have ended for {struck} workspaces\n"),
        Some(why) => format!("region {region} has not finished: {why}\n"),
    };
    let text: String = results.regions.iter().map(line).collect();
    if results.regions.iter().all(|region| region.error.is_none()) {
        return Ok(text);
    }
    Err(format!("{text}the keys of {name} may still count there: type `hanse region distrust {name}` again"))
}

#[cfg(test)]
mod tests {
    use super::{Results, Struck, report};

    #[test]
    fn a_region_that_has_not_finished_makes_the_command_fail() {
        let results = |error: Option<&str>| Results {
            regions: vec![Struck { region: "us".to_owned(), struck: 3, error: error.map(str::to_owned) }],
        };
        assert_eq!(report("eu", &results(None)).unwrap(), "region us: the keys of eu have ended for 3 workspaces\n");
        let failed = report("eu", &results(Some("no link"))).unwrap_err();
        assert!(failed.contains("us has not finished: no link") && failed.contains("distrust eu` again"), "{failed}");
    }
}
