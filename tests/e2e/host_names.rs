//! A workspace by a host name of its own, with a certificate that clients believe.

use std::process::Command;

use anyhow::{Context, Result, ensure};
use hanse_tests::federation::Federation;
use hanse_tests::needs;

use crate::identity::reconfigure;
use crate::{WORKSPACES, eventually, runtime, workspace};

#[test]
#[ignore = "needs curl"]
fn a_workspace_answers_at_the_root_of_its_host_name_in_every_region() -> Result<()> {
    needs::programs(&["curl"])?;
    let mut federation = Federation::up("eu,us", 1)?;
    reconfigure(&mut federation, "[api]\n", "[api]\ndomain = \"ws.hanse.test\"\n")?;
    let made = runtime()?.block_on(async {
        let made = federation.client("eu-1")?.post(WORKSPACES, &workspace("org", None)).await?.ok()?;
        eventually("us reaches it", &federation.client("us-1")?, "/clusters/root:org/api/v1/namespaces", |_| true)
            .await
            .map(|_| made)
    })?;
    let id = made["spec"]["cluster"].as_str().context("a workspace has an id")?;
    for (daemon, protocol) in [("eu-1", "--http1.1"), ("us-1", "--http2")] {
        let access = federation.access(daemon)?;
        let output = Command::new("curl")
            .args(["-sS", "--noproxy", "*", protocol, "--connect-to", &format!("::{}", access.address), "--cacert"])
            .arg(federation.path().join("pki/api-ca.crt"))
            .args(["-H", &format!("Authorization: Bearer {}", access.token.unwrap_or_default())])
            .arg(format!("https://{id}.ws.hanse.test/apis/core.kcp.io/v1alpha1/logicalclusters/cluster"))
            .output()?;
        ensure!(String::from_utf8_lossy(&output.stdout).contains("\"root:org\""), "{output:?}");
    }
    federation.stop()
}
