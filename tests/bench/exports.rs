//! Measures the cost of exports: many consumers of one export, and a provider that reads them all, compared with the
//! same in one workspace.

use std::time::Instant;

use anyhow::{Result, ensure};
use futures_util::future::try_join_all;
use hanse_tests::client::Client;
use hanse_tests::export::{BINDINGS, binding, collection, export, object, schema};
use http::Method;
use http_body_util::BodyExt;
use serde_json::{Value, json};

use crate::{Bench, WORKSPACES, micros, ratio, report};

const KINDS: usize = 20;
const OBJECTS: usize = 100_000;
const WATCHES: usize = 100;
const CHANGES: usize = 5_000;

impl Bench {
    pub(crate) async fn exports(&self) -> Result<()> {
        let (client, mut schemas) = (Client::new(self.access.clone())?, Vec::new());
        for number in 0..KINDS {
            schemas.push(schema(&client, &format!("Kind{number}"), &["port"]).await?);
        }
        export(&client, "sea", &schemas, &Value::Null).await?;
        self.load("consumers", WORKSPACES, 4, |number| {
            let body = json!({"metadata": {"name": format!("c{number}")}});
            (Method::POST, "/clusters/root/apis/tenancy.kcp.io/v1alpha1/workspaces".to_owned(), body.to_string().into())
        })
        .await?;
        let before = self.federation.resident(self.daemon)?;
        self.in_turn("bind 20 kinds, one at a time", WORKSPACES, async |number| {
            let made = client.post(&format!("/clusters/root:c{number}{BINDINGS}"), &binding("sea")).await?.ok()?;
            ensure!(made["status"]["phase"] == "Bound");
            Ok(())
        })
        .await?;
        let grown = self.federation.resident(self.daemon)?.saturating_sub(before);
        println!("memory of a binding          {:.1} KiB resident each", ratio(grown / 1024, WORKSPACES));
        for (what, kind, consumers, place) in [
            ("in one workspace", "Kind0", 1, "/clusters/root:c0"),
            ("in all consumers", "Kind1", WORKSPACES, "/services/apiexport/root/sea/clusters/*"),
        ] {
            let create = move |number: usize| {
                (
                    Method::POST,
                    collection(&format!("c{}", number % consumers), kind),
                    object(kind, &format!("o{number}")).to_string().into(),
                )
            };
            self.load(&format!("create {what}"), OBJECTS - CHANGES, 4, create).await?;
            let all = format!("{place}/apis/sea.example.com/v1/{}s", kind.to_lowercase());
            let target = format!("{all}?watch=1&sendInitialEvents=false&resourceVersionMatch=NotOlderThan");
            let clients = self.clients(10)?;
            let streams = try_join_all(
                clients.iter().cycle().take(WATCHES).map(|client| client.send(Method::GET, &target, "", "".into())),
            )
            .await?;
            let readers = try_join_all(streams.into_iter().map(async |mut stream| {
                let mut lines = 0;
                while lines < CHANGES
                    && let Some(frame) = stream.body_mut().frame().await
                {
                    lines += frame?.data_ref().map_or(0, |data| data.iter().filter(|byte| **byte == b'\n').count());
                }
                ensure!(lines == CHANGES, "{lines} events");
                Ok(())
            }));
            tokio::try_join!(
                readers,
                self.load("  with 100 watches", CHANGES, 1, move |number| create(OBJECTS + number))
            )?;
            self.in_turn("  list of 100,000", 20, async |_| {
                ensure!(client.get(&all).await?.body.len() > 100 * OBJECTS);
                Ok(())
            })
            .await?;
        }
        Ok(())
    }

    async fn in_turn(&self, what: &str, count: usize, request: impl AsyncFn(usize) -> Result<()>) -> Result<()> {
        let (cpu, start, mut latencies) = (self.federation.cpu(self.daemon)?, Instant::now(), Vec::new());
        for number in 0..count {
            let start = Instant::now();
            request(number).await?;
            latencies.push(micros(start.elapsed()));
        }
        report(what, count, start.elapsed(), self.federation.cpu(self.daemon)?.saturating_sub(cpu), &mut latencies);
        Ok(())
    }
}
