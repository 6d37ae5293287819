//! Measures the console among 10,000 workspaces that change 100 times a second: the time to a first view, and the
//! memory of an open page and of `hanse console`. `HANSE_BENCH_MINUTES` shortens the ten minutes.

use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use futures_util::{StreamExt, TryStreamExt, stream};
use hanse_tests::binary::project;
use hanse_tests::client::Client;
use hanse_tests::export::{BINDINGS, binding, export, schema};
use hanse_tests::federation::Federation;
use http::Method;
use serde_json::{Value, json};

use crate::{WORKSPACES, micros, ratio};

const CHILDREN: &str = "/clusters/root/apis/tenancy.kcp.io/v1alpha1/workspaces";
const CHANGE_EVERY: Duration = Duration::from_millis(10);
const LANES: usize = 16;

pub(crate) async fn console() -> Result<()> {
    let federation = Federation::up("local", 1)?;
    let client = &federation.client("local-1")?;
    export(client, "things", &[schema(client, "Thing", &["port"]).await?], &Value::Null).await?;
    let create = |number: usize| async move {
        client.post(CHILDREN, &json!({"metadata": {"name": format!("w{number}")}})).await?.ok()?;
        client.post(&format!("/clusters/root:w{number}{BINDINGS}"), &binding("things")).await?.ok().map(drop)
    };
    stream::iter(0..WORKSPACES).map(create).buffer_unordered(LANES).try_collect::<()>().await?;
    for path in
        ["/access/tree?limit=50", "/access/consumers?export=root:things&limit=25", "/clusters/root/top?by=budget"]
    {
        client.get(path).await?.ok()?;
        let before = federation.cpu("local-1")?;
        for _ in 0..10 {
            client.get(path).await?.ok()?;
        }
        println!("{path:<48} server CPU {:>6.1} ms", ratio(micros(federation.cpu("local-1")? - before), 10_000));
    }
    let mut node = hanse_tests::console::command(&federation, "node")?;
    node.arg(project().join("console/tests/load.js"))
        .arg(std::env::var("HANSE_BENCH_MINUTES").unwrap_or_else(|_| "10".to_owned()));
    let (begun, mut changes) = (Instant::now(), 0);
    let status = tokio::select! {
        status = tokio::task::spawn_blocking(move || node.status()) => status??,
        failed = change(client, &mut changes) => return failed,
    };
    println!("{:.0} changes a second", ratio(changes, usize::try_from(begun.elapsed().as_secs())?));
    ensure!(status.success(), "the page has a fault");
    Ok(())
}

/// Labels the workspaces in turn, for ever.
async fn change(client: &Client, done: &mut u64) -> Result<()> {
    let begun = tokio::time::Instant::now();
    let label = |number: u32| async move {
        tokio::time::sleep_until(begun + CHANGE_EVERY * number).await;
        let path = format!("{CHILDREN}/w{}", usize::try_from(number)? % WORKSPACES);
        let patch = json!({"metadata": {"labels": {"turn": number.to_string()}}}).to_string();
        client.request(Method::PATCH, &path, "application/merge-patch+json", patch.into()).await?.ok()
    };
    let mut changes = stream::iter(0..).map(label).buffer_unordered(LANES);
    while changes.try_next().await?.is_some() {
        *done += 1;
    }
    Ok(())
}
