//! Who a client is, in every region, while the operator changes the files of credentials.

use std::fs;
use std::path::Path;
use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use hanse_tests::client::{Access, Client};
use hanse_tests::federation::Federation;

use crate::{CONFIGMAPS, runtime};

/// `root` is at home in the first; the second forwards.
const DAEMONS: [&str; 2] = ["eu-1", "us-1"];

async fn until(what: &str, holds: impl AsyncFn() -> Result<bool>) -> Result<()> {
    let end = Instant::now() + Duration::from_secs(60);
    while !holds().await? {
        ensure!(Instant::now() < end, "{what}: not within 60 s");
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
    Ok(())
}

fn replace(path: &Path, content: impl AsRef<[u8]>) -> Result<()> {
    fs::write(path.with_extension("next"), content)?;
    Ok(fs::rename(path.with_extension("next"), path)?)
}

/// One client for each daemon.
fn clients(federation: &Federation, token: &str) -> Result<Vec<Client>> {
    DAEMONS
        .iter()
        .map(|name| Client::new(Access { token: Some(token.to_owned()), ..federation.access(name)? }))
        .collect()
}

/// Waits until each client gets this status for a list in `root`.
async fn all_get(what: &str, clients: &[Client], status: u16) -> Result<()> {
    for client in clients {
        until(what, async || Ok(client.get(CONFIGMAPS).await?.status == status)).await?;
    }
    Ok(())
}

fn findings(federation: &Federation) -> Result<String> {
    Ok(federation.status("eu-1")?["findings"].to_string())
}

#[test]
fn the_token_file_is_reloaded_and_a_broken_one_is_reported() -> Result<()> {
    let mut federation = Federation::up("eu,us", 1)?;
    let path = federation.path().join("pki/tokens.csv");
    let (first, alice) = (fs::read_to_string(&path)?, clients(&federation, "hush-alice")?);
    let sheet = format!(
        "\u{feff}Token;User;UID;Groups\r\n{}hush-alice; alice ;2;a,system:kcp:admin\r\n",
        first.replace(',', ";")
    );
    let sheet: Vec<u8> = sheet.encode_utf16().flat_map(u16::to_le_bytes).collect();
    runtime()?.block_on(async {
        all_get("alice is unknown", &alice, 401).await?;
        replace(&path, &sheet)?;
        all_get("alice is added", &alice, 200).await?;

        replace(&path, format!("{first}hush-bob,bob\n"))?;
        until("both daemons report the line", async || {
            Ok(findings(&federation)?.matches("line 2 has fewer").count() == 2)
        })
        .await?;
        all_get("the last good content counts", &alice, 200).await?;
        let metrics = alice[0].get("/metrics").await?.body;
        ensure!(String::from_utf8_lossy(&metrics).contains("\nhanse_credential_files_broken 1"));
        ensure!(!(findings(&federation)? + &federation.log("eu-1")).contains("hush"), "a token is shown");

        replace(&path, &first)?;
        all_get("alice is removed", &alice, 401).await?;
        until("the report ends", async || Ok(!findings(&federation)?.contains("tokens.csv"))).await
    })?;
    federation.stop()?;
    replace(&path, &sheet)?;
    federation.up_again()
}
