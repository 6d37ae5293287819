//! Measures the cost of tenancy: RBAC for a GET, and the deletion of many workspaces with their bindings.

use std::io::Write;
use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use bytes::Bytes;
use futures_util::future::try_join_all;
use hanse_tests::client::{Access, Client};
use http::Method;
use serde_json::json;

use crate::{Bench, CONFIGMAPS, CONNECTIONS, WORKSPACES, micros, ratio};

const TURNS: usize = 200;
/// Of one connection in one turn.
const GETS: usize = 100;
const PATIENCE: Duration = Duration::from_secs(300);

impl Bench {
    /// The same GET in turn by an administrator, whom no role is asked about, and by one of 1,000 users with `view`.
    pub(crate) async fn rbac(&mut self) -> Result<()> {
        let admin = Client::new(self.access.clone())?;
        for number in 0..1_000 {
            let name = format!("reader-{number}");
            let binding = json!({
                "metadata": {"name": name}, "subjects": [{"kind": "User", "name": name}], "roleRef": {"kind": "ClusterRole", "name": "view"},
            });
            admin.post("/clusters/root/apis/rbac.authorization.k8s.io/v1/clusterrolebindings", &binding).await?.ok()?;
        }
        let mut tokens =
            std::fs::OpenOptions::new().append(true).open(self.federation.path().join("pki/tokens.csv"))?;
        writeln!(tokens, "token-of-a-reader,reader-999,,staff")?;
        let (reader, own) =
            (Access { token: Some("token-of-a-reader".to_owned()), ..self.access.clone() }, self.access.clone());
        let (client, start) = (Client::new(reader.clone())?, Instant::now());
        let path = || format!("{CONFIGMAPS}/kube-root-ca.crt");
        while !client.get(&path()).await?.status.is_success() {
            ensure!(start.elapsed() < PATIENCE, "the token file is not read again");
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
        // The machine's speed changes within seconds, so both take many short turns.
        let mut sides = Vec::new();
        for access in [reader, own] {
            self.access = access;
            sides.push((self.clients(CONNECTIONS)?, Duration::ZERO));
        }
        for turn in 0..2 * TURNS {
            let ((clients, used), before) = (&mut sides[turn % 2], self.federation.cpu(self.daemon)?);
            try_join_all(clients.iter().map(async |client| {
                for _ in 0..GETS {
                    ensure!(client.get(&path()).await?.status.is_success());
                }
                Ok(())
            }))
            .await?;
            *used += self.federation.cpu(self.daemon)?.saturating_sub(before);
        }
        let [reader, own] = [0, 1].map(|side| ratio(micros(sides[side].1), TURNS * GETS * CONNECTIONS));
        println!(
            "get by roles, queued fairly  server CPU {reader:.1} us each; as administrator {own:.1}; difference {:.1}",
            reader - own
        );
        Ok(())
    }

    /// Deletes what the part `workspaces` has made, and waits until it is gone.
    pub(crate) async fn delete_workspaces(&self) -> Result<()> {
        let (path, start) = ("/clusters/root/apis/tenancy.kcp.io/v1alpha1/workspaces", Instant::now());
        self.load("delete workspace", WORKSPACES, 4, move |number| {
            (Method::DELETE, format!("{path}/w{number}"), Bytes::new())
        })
        .await?;
        let (client, left) =
            (Client::new(self.access.clone())?, format!("{path}?limit=1&labelSelector=tenancy.kcp.io/phase=Deleting"));
        while !client.get(&left).await?.ok()?["items"][0].is_null() {
            ensure!(start.elapsed() < PATIENCE, "the workspaces do not go");
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
        println!("{WORKSPACES} workspaces are gone    after {:.1?}", start.elapsed());
        Ok(())
    }
}
