//! Clients that fill the small budgets of subtrees which span regions, and free them again.
//!
//! Each region is the home of a workspace `root:b<region>` with a budget, of one child of it, and of one child of the
//! next region's. A client creates them when it misses them.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use hanse_store::format::WITH_BUDGETS;
use serde_json::{Value, json};

use crate::client::Seat;
use crate::client::objects::maps;
use crate::invariants::budget::NAME_PREFIX;
use crate::message::{Answer, Call};
use crate::world::region_name;

/// One client.
pub struct Client {
    /// The client's identity and network endpoint.
    pub permit: Seat,
    /// Its region.
    pub region: usize,
    /// Number of regions.
    pub regions: usize,
    /// The count of each outcome.
    pub verbs: Arc<Mutex<BTreeMap<&'static str, u64>>>,
}

impl Client {
    /// Runs until the stop signal. The observer judges the writes.
    pub async fn run(mut self) {
        // An older format promises no exact count.
        while !self.permit.is_over() && !self.checks_budgets().await {
            tokio::time::sleep(Duration::from_millis(200)).await;
        }
        let (own, next) = (self.region, (self.region + 1) % self.regions);
        let places = [
            ("root".to_owned(), format!("b{own}")),
            (format!("root:b{own}"), "near".to_owned()),
            (format!("root:b{next}"), format!("from{own}")),
        ];
        let mut made: Vec<String> = Vec::new();
        while !self.permit.is_over() {
            self.permit.think().await;
            if self.permit.dice.happens(200_000)
                && let Some(object) = made.pop()
            {
                drop(self.permit.ask("DELETE", object, &Value::Null).await);
            } else {
                let (parent, name) = self.permit.dice.pick(&places);
                made.extend(self.write(parent, name).await);
            }
        }
    }

    async fn checks_budgets(&mut self) -> bool {
        matches!(self.permit.call(Call::Tree).await, Ok(Answer::Tree(forest)) if forest.format >= WITH_BUDGETS)
    }

    /// Creates a ConfigMap, and returns its URL path.
    async fn write(&mut self, parent: &str, workspace: &str) -> Option<String> {
        let target = maps(&format!("{parent}:{workspace}"));
        let name = format!("{NAME_PREFIX}{}", self.permit.wire.moment());
        let value = "x".repeat(*self.permit.dice.pick(&[0, 500, 4_000]));
        let map = json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": name}, "data": {"v": value}});
        let (status, body) = self.permit.ask("POST", target.clone(), &map).await.ok()?;
        match status {
            201 => self.count("write within a budget"),
            403 if String::from_utf8_lossy(&body).contains("exceeded budget") => self.count("refused by a budget"),
            403 | 404 => self.create(parent, workspace).await,
            _ => {}
        }
        (status == 201).then(|| format!("{target}/{name}"))
    }

    async fn create(&mut self, parent: &str, name: &str) {
        let labels = json!({"region": region_name(self.region).to_string()});
        let mut workspace = json!({
            "apiVersion": "tenancy.kcp.io/v1alpha1", "kind": "Workspace", "metadata": {"name": name},
            "spec": {"location": {"selector": {"matchLabels": labels}}},
        });
        if parent == "root" {
            let (objects, kibibytes) = (self.permit.dice.between(24, 40), self.permit.dice.between(32, 64));
            workspace["metadata"]["annotations"] = json!({
                "budget.hanse.dev/objects": objects.to_string(), "budget.hanse.dev/bytes": format!("{kibibytes}Ki"),
            });
        }
        let target = format!("/clusters/{parent}/apis/tenancy.kcp.io/v1alpha1/workspaces");
        drop(self.permit.ask("POST", target, &workspace).await);
    }

    fn count(&self, verb: &'static str) {
        *self.verbs.lock().unwrap_or_else(PoisonError::into_inner).entry(verb).or_default() += 1;
    }
}
