//! Encryption at rest, as its page describes it: switched on for existing data, rotated, recovered from and switched off.

use std::fs;
use std::io::Write;
use std::process::Command;

use anyhow::{Result, ensure};
use hanse_tests::binary::binary;
use hanse_tests::federation::Federation;
use serde_json::json;

use crate::{names, runtime};

const SECRETS: &str = "/clusters/root/api/v1/namespaces/default/secrets";
const VALUE: &str = "aHVzaGh1c2hodXNo";

/// Writes one more Secret, finds all earlier ones, and kills the daemon. Tells whether its disk shows their value.
fn shows_secrets(federation: &mut Federation, count: usize) -> Result<bool> {
    runtime()?.block_on(async {
        federation.ready("eu-1").await?;
        let client = federation.client("eu-1")?;
        client.post(SECRETS, &json!({"metadata": {"name": format!("s{count}")}, "data": {"k": VALUE}})).await?.ok()?;
        let found = names(&client.get(SECRETS).await?.ok()?);
        ensure!(found.len() == count, "{found:?}");
        Ok(())
    })?;
    federation.kill("eu-1")?;
    Ok(Command::new("grep").args(["-rq", VALUE]).arg(federation.path().join("eu-1/data")).status()?.success())
}

#[test]
fn no_secret_is_on_the_disk_and_none_is_lost_when_keys_change() -> Result<()> {
    let mut federation = Federation::up("eu", 1)?;
    let [config, keys, log] = ["hansed.toml", "disk.keys", "data/log/00000000000000000001.log"]
        .map(|name| federation.path().join("eu-1").join(name));
    let hansed = |words: &[&str]| {
        anyhow::Ok(Command::new("timeout").arg("60").arg(binary("hansed")?).args(words).arg(&config).output()?)
    };
    let append = |path, text: &str| fs::OpenOptions::new().append(true).open(path)?.write_all(text.as_bytes());
    let [old, new] = ["a", "b"].map(|digit| digit.repeat(64));
    ensure!(shows_secrets(&mut federation, 1)?);

    append(&config, "\n[disk]\nencryption_keys = \"disk.keys\"\n")?;
    for (count, text) in [(2, old.clone()), (3, format!("{new}\n{old}")), (4, new.clone())] {
        fs::write(&keys, text)?;
        append(&log, "a write that a crash has torn")?;
        federation.start("eu-1")?;
        ensure!(!shows_secrets(&mut federation, count)?);
    }
    fs::write(&keys, &old)?;
    for words in [&["check"][..], &["run", "--config"], &["recover", "--force", "--config"]] {
        let output = hansed(words)?;
        ensure!(
            !output.status.success() && String::from_utf8_lossy(&output.stderr).contains("add that key"),
            "{output:?}"
        );
    }
    // From here on the Secrets are in a snapshot.
    fs::write(&keys, &new)?;
    ensure!(hansed(&["check"])?.status.success());
    ensure!(hansed(&["recover", "--force", "--config"])?.status.success());
    for (count, text, is_plain) in [(5, new.clone(), false), (6, format!("none\n{new}"), true), (7, old, false)] {
        fs::write(&keys, text)?;
        federation.start("eu-1")?;
        ensure!(shows_secrets(&mut federation, count)? == is_plain);
    }
    Ok(())
}
