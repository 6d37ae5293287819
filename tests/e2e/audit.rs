//! The audit log as its page configures it: a forwarded request is in the files of both daemons.

use std::fs;

use anyhow::{Context, Result, ensure};
use hanse_tests::binary::project;
use hanse_tests::federation::Federation;
use serde_json::Value;

use crate::identity::reconfigure;
use crate::{CONFIGMAPS, WORKSPACES, configmap, eventually, runtime, workspace};

#[test]
fn a_forwarded_request_is_logged_by_both_daemons_before_they_stop() -> Result<()> {
    let page = fs::read_to_string(project().join("docs/operate/audit.md"))?;
    let example = |language| page.split("```").find_map(|block| block.strip_prefix(language)).context("an example");
    let mut federation = Federation::up("eu,us", 1)?;
    for name in ["eu-1", "us-1"] {
        fs::write(federation.path().join(name).join("audit-policy.yaml"), example("yaml")?)?;
    }
    reconfigure(&mut federation, "[api]\n", &format!("{}[api]\n", example("toml")?))?;
    let made = runtime()?.block_on(async {
        federation.client("eu-1")?.post(WORKSPACES, &workspace("shop", Some("eu"))).await?.ok()?;
        let (us, path) = (federation.client("us-1")?, CONFIGMAPS.replace("root", "root:shop"));
        eventually("us forwards", &us, &path, |_| true).await?;
        us.post(&path, &configmap("a", "blue")).await
    })?;
    let id = made.headers["audit-id"].to_str()?;
    let mut event = |name: &str| {
        federation.terminate(name)?;
        let log = fs::read_to_string(federation.path().join(name).join("audit.log"))?;
        ensure!(!log.contains("/readyz"), "{log}");
        let event: Value = serde_json::from_str(log.lines().find(|line| line.contains(id)).context("the event")?)?;
        ensure!(
            event["annotations"]["kcp.io/path"] == "root:shop" && event["responseStatus"]["code"] == 201,
            "{event}"
        );
        Ok(event)
    };
    let (entry, home) = (event("us-1")?, event("eu-1")?);
    ensure!(entry["sourceIPs"][0] == "127.0.0.1" && entry["annotations"]["hanse.dev/forwarded-to"] == "eu", "{entry}");
    ensure!(home["user"]["username"] == "kcp-admin" && home["requestObject"]["data"]["value"] == "blue", "{home}");
    Ok(())
}
