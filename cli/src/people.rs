//! The requests that [`user`] and [`issuer`] share. Both kinds are objects in `root`.

pub(crate) mod issuer;
pub(crate) mod lost;
pub(crate) mod user;

use hanse_schema::time::unix_ms;
use hanse_schema::value::{items, text};
use serde_json::{Value, json};

use crate::client::{Client, ClientError};
use crate::output::{self, say};
use crate::table::age;

/// Creates an object at the home of `root`. `entry` is `user` or `issuer`.
fn add(client: &Client, entry: &str, object: &Value) -> Result<Value, ClientError> {
    let request = json!({"request": "add-person", "entry": entry, "object": object.to_string()});
    at_root(client, &request, &format!("adds {entry}s"))
}

/// Sends a request to the home of `root`. `action` says what only that region does.
fn at_root(client: &Client, request: &Value, action: &str) -> Result<Value, ClientError> {
    let first = known(client.ask(request))?;
    let Some(home) = first["home"].as_str() else { return Ok(first) };
    let only = |advice: &str| ClientError::Refused(format!("only region {home}, which holds `root`, {action}{advice}"));
    let response = match client.in_region(home) {
        Ok(there) => there.ask(request)?,
        Err(error) if first["reachable"] == false || matches!(error, ClientError::NoResponse { .. }) => {
            return Err(only(", and it is out of reach: try again when it is back. A removal works meanwhile"));
        }
        Err(ClientError::NoRegion { .. }) => {
            return Err(only(": type this on one of its machines, or give an administrator's --kubeconfig"));
        }
        Err(error) => return Err(error),
    };
    if response["home"].is_null() { Ok(response) } else { Err(only(", and `root` is moving: try again")) }
}

/// Fetches the objects. Says on standard error if they may be old.
fn list(client: &Client, entry: &str) -> Result<Value, ClientError> {
    let response = known(client.ask(&json!({"request": "people", "entry": entry})))?;
    if let Some(doubt) = response["doubt"].as_str() {
        say(&format!("Warning: {doubt}"));
    }
    Ok(response)
}

/// Removes an object through any region. Returns the response, and the lines that say where the removal counts.
fn remove(client: &Client, entry: &str, name: &str) -> Result<(Value, String), ClientError> {
    let response = known(client.ask(&json!({"request": "remove-person", "entry": entry, "name": name})))?;
    let (done, waiting): (Vec<&Value>, Vec<&Value>) =
        items(&response["regions"]).iter().partition(|region| region["error"].is_null());
    let done: Vec<&str> = done.iter().map(|region| text(&region["region"])).collect();
    let mut lines = vec![format!("removed the {entry} {name} in {}", done.join(", "))];
    lines.extend(waiting.iter().map(|region| {
        format!(
            "region {} has not confirmed it, and takes it over as soon as it reaches one of these",
            text(&region["region"])
        )
    }));
    Ok((response, output::lines(&lines)))
}

/// Explains the response of a daemon that does not know these requests.
pub(crate) fn known(response: Result<Value, ClientError>) -> Result<Value, ClientError> {
    match response {
        Err(ClientError::Refused(why)) if why.contains("unknown variant") => {
            Err(ClientError::Refused("this daemon is too old for the command: upgrade it".to_owned()))
        }
        response => response,
    }
}

fn age_of(object: &Value, now_ms: u64) -> String {
    unix_ms(&object["metadata"]["creationTimestamp"]).map(|ms| age(now_ms.saturating_sub(ms))).unwrap_or_default()
}
