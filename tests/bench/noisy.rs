//! Nine quiet tenants, alone and beside one that sends as fast as it can over 64 connections. Their p99 should at most double.

use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use bytes::Bytes;
use futures_util::future::try_join_all;
use hanse_tests::client::Client;
use hanse_tests::tenant;
use http::Method;
use serde_json::json;
use tokio::task::JoinSet;

use crate::{Bench, micros, ratio};

/// One connection of a tenant, with an object of its own.
struct Connection {
    client: Client,
    path: String,
    name: String,
}

impl Connection {
    /// Reads or changes the object. Returns how many microseconds it took.
    async fn send(&self, method: &Method) -> Result<u64> {
        let began = Instant::now();
        let object = || json!({"metadata": {"name": self.name}, "data": {"at": format!("{began:?}"), "filler": "x".repeat(900)}});
        let body = if method == Method::PUT { object().to_string().into() } else { Bytes::new() };
        let answer = self.client.request(method.clone(), &self.path, "application/json", body).await?;
        ensure!(answer.status.is_success(), "{}: {}", self.path, answer.status);
        Ok(micros(began.elapsed()))
    }
}

impl Bench {
    pub(crate) async fn noisy_tenant(&self) -> Result<()> {
        let noisy = self.connections("noisy", 64).await?;
        let mut quiet = Vec::new();
        for number in 0..9 {
            quiet.extend(self.connections(&format!("quiet-{number}"), 1).await?);
        }
        for method in [Method::GET, Method::PUT] {
            let (mut alone, mut beside, mut flooded) = (Vec::new(), Vec::new(), 0);
            // In turns, so that a change of the machine's speed meets both.
            for _ in 0..ROUNDS {
                alone.extend(latencies(&quiet, &method).await?);
                let start = Instant::now() + WARM_UP;
                let flood: JoinSet<_> =
                    noisy.iter().map(|connection| flood(Arc::clone(connection), method.clone(), start)).collect();
                beside.extend(latencies(&quiet, &method).await?);
                flooded += flood.join_all().await.into_iter().sum::<Result<u64>>()?;
            }
            let [alone, beside] = [alone, beside].map(|mut all| {
                all.sort_unstable();
                [50, 99].map(|part| all.get(all.len() * part / 100).copied().unwrap_or(0))
            });
            println!(
                "quiet tenants, {method}           p50 {} -> {} us   p99 {} -> {} us ({:.2} times) beside a noisy one at {} /s",
                alone[0],
                beside[0],
                alone[1],
                beside[1],
                ratio(beside[1], usize::try_from(alone[1])?),
                flooded / (ROUNDS * MEASURED.as_secs()),
            );
        }
        Ok(())
    }

    async fn connections(&self, workspace: &str, count: usize) -> Result<Vec<Arc<Connection>>> {
        let access = tenant::create(&self.access, workspace).await?;
        let path = format!("/clusters/root:{workspace}/api/v1/namespaces/default/configmaps");
        let connect = async |number| {
            let (client, name) = (Client::new(access.clone())?, format!("object-{number}"));
            client
                .post(&path, &json!({"metadata": {"name": name}, "data": {"filler": "x".repeat(900)}}))
                .await?
                .ok()?;
            Ok(Arc::new(Connection { client, path: format!("{path}/{name}"), name }))
        };
        try_join_all((0..count).map(connect)).await
    }
}

/// Runs on the runtime's worker, and the quiet tenants on the main thread. Returns its requests since `start`.
async fn flood(connection: Arc<Connection>, method: Method, start: Instant) -> Result<u64> {
    let mut count = 0;
    while Instant::now() < start + MEASURED {
        connection.send(&method).await?;
        count += u64::from(Instant::now() > start);
    }
    Ok(count)
}

/// Each tenant sends about 40 requests a second, at a period of its own.
async fn latencies(tenants: &[Arc<Connection>], method: &Method) -> Result<Vec<u64>> {
    let start = Instant::now() + WARM_UP;
    let one = async |(connection, pause_ms): (&Arc<Connection>, u64)| {
        let mut latencies = Vec::new();
        while Instant::now() < start + MEASURED {
            let took = connection.send(method).await?;
            latencies.extend((Instant::now() > start).then_some(took));
            tokio::time::sleep(Duration::from_millis(pause_ms)).await;
        }
        anyhow::Ok(latencies)
    };
    Ok(try_join_all(tenants.iter().zip(20..).map(one)).await?.concat())
}

const ROUNDS: u64 = 3;
/// Not measured: in it the noisy tenant uses the burst that every workspace has.
const WARM_UP: Duration = Duration::from_secs(1);
const MEASURED: Duration = Duration::from_secs(3);
