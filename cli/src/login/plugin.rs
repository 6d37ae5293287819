//! `hanse credential ID`: the credential plugin of a login (client.authentication.k8s.io/v1).
//!
//! It never starts a login by itself: kubectl may run in a script, or many times at once.

use std::fs;

use jiff::Timestamp;
use serde_json::{Value, json};

use super::cache::{Cache, Session};
use super::issuer::IssuerError;
use super::say;
use super::tokens::{Tokens, now_s, refresh_token};
use crate::client::ClientError;

const API_VERSION: &str = "client.authentication.k8s.io/v1";
const SUBCOMMAND: &str = "credential";
const LOG_IN: &str = "type `hanse login`";

/// The kubeconfig's user of a login.
pub(super) fn user(id: &str) -> Value {
    json!({"exec": {
        "apiVersion": API_VERSION, "command": program(), "args": [SUBCOMMAND, id], "interactiveMode": "Never",
        "installHint": "install `hanse`, and type `hanse login URL`",
    }})
}

/// The id of a kubeconfig's user that [`user`] has made.
pub(super) fn id(user: &Value) -> Option<&str> {
    let exec = &user["exec"];
    exec["args"][1].as_str().filter(|_| exec["args"][0] == SUBCOMMAND && exec["command"].as_str().is_some_and(is_hanse))
}

fn is_hanse(command: &str) -> bool {
    command.rsplit('/').next().is_some_and(|name| name.starts_with("hanse"))
}

/// `hanse` if the `PATH` leads to this program, because that name outlives an upgrade. Otherwise its whole path.
fn program() -> String {
    let path = std::env::var_os("PATH").unwrap_or_default();
    let found = std::env::split_paths(&path).find_map(|directory| fs::canonicalize(directory.join("hanse")).ok());
    let own = std::env::current_exe().ok().filter(|own| found.as_ref() != Some(own));
    own.map_or_else(|| "hanse".to_owned(), |own| own.to_string_lossy().into_owned())
}

/// Returns an ExecCredential. Renews the token first if it is due.
pub(crate) fn run(id: &str) -> Result<String, ClientError> {
    let cache = Cache::of(id)?;
    let load = || cache.load()?.ok_or_else(|| ClientError::Refused(format!("you are not logged in: {LOG_IN}")));
    let mut session = load()?;
    if now_s() >= session.tokens.renew_s {
        let lock = cache.lock()?;
        // Another process may have used the refresh token meanwhile.
        session = load()?;
        if now_s() >= session.tokens.renew_s {
            let renewed = renew(&mut session);
            lock.save(&session)?;
            match renewed {
                Ok(()) => {}
                Err(why) if now_s() < session.tokens.end_s => say(&format!("Warning: {why}")),
                Err(why) => return Err(ClientError::Refused(why)),
            }
        }
    }
    let Tokens { id_token, renew_s, end_s, .. } = session.tokens;
    // kubectl runs the plugin again at this time.
    let due = Timestamp::from_second(if now_s() < renew_s { renew_s } else { end_s }).unwrap_or_default();
    let status = json!({"token": id_token, "expirationTimestamp": due.to_string()});
    Ok(format!("{}\n", json!({"apiVersion": API_VERSION, "kind": "ExecCredential", "status": status})))
}

/// Keeps a rotated refresh token even if the rest of the response is unusable.
fn renew(Session { issuer, tokens }: &mut Session) -> Result<(), String> {
    let ended = |why: &dyn std::fmt::Display| format!("your login cannot be renewed: {why}: {LOG_IN}");
    let token = tokens.refresh_token.as_ref().ok_or_else(|| ended(&"the issuer has given no refresh token"))?;
    let response = issuer.grant(&[("grant_type", "refresh_token"), ("refresh_token", token)]);
    let response = response.map_err(|error| match error {
        IssuerError::Refused { .. } => ended(&error),
        IssuerError::Unavailable(why) => format!("your login cannot be renewed now: {why}: try again later"),
    })?;
    tokens.refresh_token = refresh_token(&response).or(tokens.refresh_token.take());
    let new = Tokens::read(&response, &issuer.registration, None, now_s()).map_err(|why| ended(&why))?;
    if new.subject != tokens.subject {
        return Err(ended(&"the new token is of another user"));
    }
    *tokens = Tokens { refresh_token: tokens.refresh_token.take(), ..new };
    Ok(())
}
