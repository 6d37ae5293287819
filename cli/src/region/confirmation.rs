//! The question before the forced removal of a region that still answers.

use std::io::{self, IsTerminal};
use std::time::{Duration, Instant};

use hanse_schema::value::{items, text};
use serde_json::{Value, json};

use crate::client::{Client, ClientError};
use crate::output::agrees;

/// A link counts after this long. The links to a daemon that has just died stay up for 1.5 s.
const SETTLE_MAX: Duration = Duration::from_secs(3);
const LOOK_EVERY: Duration = Duration::from_millis(200);

/// The evidence that a region is alive.
#[derive(Debug, PartialEq, Eq)]
enum Life<'a> {
    /// One of its daemons has responded.
    Response,
    /// This daemon of another region has a link to it.
    Link(&'a str),
}

/// Returns once the removal may be requested.
///
/// # Errors
/// The region answers, and nobody at a terminal agrees; or the daemon cannot be asked.
pub(super) fn expect_lost_or_confirmed(client: &Client, name: &str, only_here: bool) -> Result<(), ClientError> {
    let begun = Instant::now();
    let evidence = loop {
        let status = client.ask(&json!({"request": "status"}))?;
        // The daemon's own refusal says more than a question.
        if !may_remove(&status, name, only_here) {
            return Ok(());
        }
        match life(&status, name) {
            None => return Ok(()),
            Some(Life::Response) => break format!("region {name} still answers"),
            Some(Life::Link(witness)) if begun.elapsed() >= SETTLE_MAX => {
                break format!("region {name} still answers {witness}");
            }
            Some(Life::Link(_)) => std::thread::sleep(LOOK_EVERY),
        }
    };

    let question = format!("{evidence}: remove it for ever, and lose all its workspaces?");
    if io::stdin().is_terminal() && agrees(&question).map_err(ClientError::Output)? {
        return Ok(());
    }
    Err(ClientError::Refused(format!(
        "{evidence}, so nothing was changed: move its workspaces with `hanse region drain {name}`, and remove it without \
         --force; to lose them for ever, give --yes"
    )))
}

/// Whether the asked daemon is one that takes this removal.
fn may_remove(status: &Value, name: &str, only_here: bool) -> bool {
    let is_own = |region: &&Value| items(&region["daemons"]).iter().any(|daemon| daemon["name"] == status["asked"]);
    let own = items(&status["regions"]).iter().find(is_own);
    own.is_none_or(|own| own["region"] != name && (own["founder"] == true) != only_here)
}

fn life<'a>(status: &'a Value, name: &str) -> Option<Life<'a>> {
    let regions = items(&status["regions"]);
    if regions.iter().any(|region| region["region"] == name && region["reachable"] == true) {
        return Some(Life::Response);
    }

    let leads_there = |link: &Value| link["region"] == name && link["state"] == "connected";
    let mut daemons = regions.iter().flat_map(|region| items(&region["daemons"]));
    daemons
        .find(|daemon| items(&daemon["links"]).iter().any(leads_there))
        .map(|daemon| Life::Link(text(&daemon["name"])))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::{Life, life};

    #[test]
    fn a_region_that_only_a_third_one_reaches_is_alive() {
        for (state, expected) in [("connected", Some(Life::Link("ap-1"))), ("down", None)] {
            let witness = json!({"name": "ap-1", "links": [{"region": "us", "state": state}]});
            let regions = json!([{"region": "ap", "reachable": true, "daemons": [witness]}, {"region": "us", "reachable": false}]);
            assert_eq!(life(&json!({"regions": regions}), "us"), expected);
        }
    }
}
