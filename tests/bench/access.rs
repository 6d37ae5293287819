//! What tenancy costs: RBAC for a GET, and the end of many workspaces with their bindings.

use std::io::Write;
use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use bytes::Bytes;
use hanse_tests::client::{Access, Client};
use http::Method;
use serde_json::json;

use crate::{Bench, CONFIGMAPS, OBJECTS, WORKSPACES};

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
        for (what, access) in [("get by roles", &reader), ("get as administrator", &own)].repeat(3) {
            self.access = access.clone();
            self.load(what, 5 * OBJECTS, 1, move |_| (Method::GET, path(), Bytes::new())).await?;
        }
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
