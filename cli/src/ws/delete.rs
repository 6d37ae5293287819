//! `hanse ws delete`: deletes a workspace, and waits until it is gone.

use std::time::{Duration, Instant};

use clap::Args;
use hanse_schema::value::{items, text};
use serde_json::{Value, json};

use crate::client::ClientError;
use crate::kube::{Kube, escaped, unless};
use crate::members::duration;
use crate::workspace_path::{WORKSPACES, resolve, split};

const LOOK_EVERY: Duration = Duration::from_millis(200);

#[derive(Debug, Args)]
pub(super) struct Delete {
    /// The workspace
    path: String,
    /// Also delete the workspaces below it. Without this, a workspace that has any stays
    #[arg(long)]
    recursive: bool,
    /// How long to wait until it is gone; with 0s, do not wait
    #[arg(long, value_name = "TIME", default_value = "1m", value_parser = duration)]
    timeout: Duration,
}

impl Delete {
    pub(super) fn run(&self, kube: &Kube, as_json: bool) -> Result<String, ClientError> {
        let path = resolve(kube, &self.path)?;
        let (parent, name) = split(&path).ok_or_else(|| {
            ClientError::Refused(format!(
                "{path} names no parent: give the path that `hanse ws tree` shows; root stays"
            ))
        })?;
        let url = format!("/clusters/{parent}{WORKSPACES}/{name}");
        let workspace = kube.get(&url)?;
        if !self.recursive && workspace["metadata"]["deletionTimestamp"].is_null() {
            expect_no_children(kube, &path, &workspace)?;
        }
        // Another workspace may take the name at any time.
        let uid = &workspace["metadata"]["uid"];
        kube.delete_with(&url, &json!({"preconditions": {"uid": uid}}))?;
        let conditions = items(&workspace["status"]["conditions"]);
        let is_orphan = conditions.iter().any(|condition| condition["type"] == "ParentDeleted");
        let began = Instant::now();
        let is_gone = loop {
            // A deleted parent is served only while it has an orphan.
            let now = match unless("NotFound", kube.get(&url)) {
                Err(ClientError::Status { reason, .. }) if reason == "Forbidden" && is_orphan => None,
                now => now?,
            };
            let is_gone = now.is_none_or(|now| now["metadata"]["uid"] != *uid);
            if is_gone || began.elapsed() >= self.timeout {
                break is_gone;
            }
            std::thread::sleep(LOOK_EVERY);
        };
        if !is_gone && !self.timeout.is_zero() {
            return Err(ClientError::Refused(format!(
                "{path} is still being deleted: `kubectl describe ws {name}` in {parent} says what remains"
            )));
        }
        Ok(match is_gone {
            _ if as_json => {
                format!("{:#}\n", json!({"path": path, "cluster": workspace["spec"]["cluster"], "gone": is_gone}))
            }
            true => format!("{path} is deleted\n"),
            false => format!("{path} is being deleted\n"),
        })
    }
}

/// Asks by the id, because the path of a mounted cluster leads to that cluster.
fn expect_no_children(kube: &Kube, path: &str, workspace: &Value) -> Result<(), ClientError> {
    let id = escaped(text(&workspace["spec"]["cluster"]));
    let why = match kube.get(&format!("/clusters/{id}{WORKSPACES}?limit=1")) {
        Ok(list) => match items(&list["items"]).first() {
            Some(child) => format!("{path} has workspaces below it, such as {}", text(&child["metadata"]["name"])),
            None => return Ok(()),
        },
        Err(ClientError::Status { message, .. }) => format!("the workspaces below {path} cannot be listed ({message})"),
        Err(error) => return Err(error),
    };
    Err(ClientError::Refused(format!("{why}: give --recursive to delete it with all of them")))
}
