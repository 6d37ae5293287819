//! The daemons that have joined in the directory of `hansed up`, which it does not start.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::time::Duration;

use hanse_schema::value::items;
use hanse_usage::quoted;
use serde_json::json;
use tokio::time::sleep;

use crate::config::Config;
use crate::process::lock::ProcessLock;
use crate::setup::admin_socket::ask;
use crate::setup::prepare::{CONFIG_FILE, PreparedDirectory};
use crate::setup::sites;

const LOOK_EVERY: Duration = Duration::from_secs(1);
const STATUS_TIMEOUT: Duration = Duration::from_secs(5);

/// Advice on those daemons, if there are any. A region may lack a majority without them.
pub(super) fn advice(prepared: &PreparedDirectory) -> Option<String> {
    let commands: String =
        files(prepared).iter().map(|path| format!("  hansed run --config {}\n", quoted(path))).collect();
    (!commands.is_empty()).then(|| {
        format!(
            "these daemons have joined, and `hansed up` does not start them; first start those that are still members:\n\
             {commands}if a first daemon was removed, start all with `hansed run`; to begin afresh, delete {}",
            prepared.directory.display()
        )
    })
}

/// Completes when a started daemon cannot become ready unless the user follows the [`advice`]. Returns the reason.
pub(super) async fn hindrance(prepared: &PreparedDirectory) -> String {
    let joined: Vec<Config> = files(prepared).iter().filter_map(|path| Config::load(path).ok()).collect();
    if joined.is_empty() {
        return std::future::pending().await;
    }
    let mut before = None;
    loop {
        sleep(LOOK_EVERY).await;
        let (started, joined) = (prepared.daemons.clone(), joined.clone());
        let look = move || {
            let mut awaited = started.iter().filter(|config| sites::successor(config, &started).is_none());
            awaited.find_map(|config| hindrance_of(config, &joined))
        };
        // A daemon's first view can be outdated, so a reason counts when it is found twice.
        match tokio::task::spawn_blocking(look).await.unwrap_or_default() {
            Some(why) if before.as_ref() == Some(&why) => return why,
            found => before = found,
        }
    }
}

fn hindrance_of(config: &Config, joined: &[Config]) -> Option<String> {
    let status = ask(&config.admin_socket, &json!({"request": "status"}), STATUS_TIMEOUT).ok()?;
    let mut daemons = items(&status["regions"]).iter().flat_map(|region| items(&region["daemons"]));
    let own = daemons.find(|daemon| daemon["daemon"] == config.daemon.0)?;
    if own["removed"].is_string() {
        return Some(format!("the federation does not admit {} any more", config.own().name));
    }
    let voters = items(&own["voters"]);
    let is_stopped = |other: &&Config| ProcessLock::holder(&other.pid_file).is_ok_and(|holder| holder.is_none());
    let missing = joined.iter().filter(|other| voters.contains(&other.daemon.0.into())).filter(is_stopped);
    let missing: Vec<&str> = missing.map(|other| other.own().name.as_str()).collect();
    (!missing.is_empty() && 2 * missing.len() >= voters.len())
        .then(|| format!("region {} has no majority without {}", config.region, missing.join(" and ")))
}

fn files(prepared: &PreparedDirectory) -> BTreeSet<PathBuf> {
    let entries = std::fs::read_dir(&prepared.directory).into_iter().flatten().flatten();
    let configs = entries.map(|entry| entry.path().join(CONFIG_FILE));
    configs.filter(|path| path.is_file() && !prepared.daemons.iter().any(|own| own.path == *path)).collect()
}
