//! A provider in `root` that keeps changing its APIExport, and consumers that bind, use and unbind it. Each schema
//! gives new objects its own number as a default, so an object shows which schema served it.
//!
//! Further clients do the same with a cached resource, whose one object has the number.

mod cached;

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use serde_json::{Value, json};

use crate::client::Seat;
use crate::client::objects::json_of;
use crate::invariants::published::Published;
use crate::world::region_name;

const APIS: &str = "apis/apis.kcp.io/v1alpha1";

/// One client.
pub struct Client {
    /// The client's identity and network endpoint.
    pub permit: Seat,
    /// The responses that the provider and all consumers received.
    pub published: Arc<Mutex<Published>>,
}

impl Client {
    /// Publishes new schemas until the stop signal.
    pub async fn provide(mut self) {
        let exports = format!("/clusters/root/{APIS}/apiexports");
        for number in 1.. {
            self.pause(1_500).await;
            let name = format!("v{number}.boats.sea.example.com");
            let fields = json!({"type": "object", "properties": {"schema": {"type": "integer", "default": number}}});
            let schema = json!({"metadata": {"name": name}, "spec": {
                "group": "sea.example.com", "scope": "Cluster", "names": {"plural": "boats", "kind": "Boat"},
                "versions": [{"name": "v1", "served": true, "storage": true, "schema": fields}],
            }});
            let made = self.permit.ask("POST", format!("/clusters/root/{APIS}/apiresourceschemas"), &schema).await;
            let (method, target, mut export) =
                match (made, self.permit.ask("GET", format!("{exports}/boats"), &Value::Null).await) {
                    _ if self.permit.is_over() => return,
                    (Ok((201, _)), Ok((200, body))) => ("PUT", format!("{exports}/boats"), json_of(&body)),
                    (Ok((201, _)), Ok((404, _))) => ("POST", exports.clone(), json!({"metadata": {"name": "boats"}})),
                    _ => continue,
                };
            export["spec"]["latestResourceSchemas"] = json!([name]);
            self.published().sent = number;
            if matches!(self.permit.ask(method, target, &export).await, Ok((200 | 201, _))) && !self.permit.is_over() {
                self.published().acknowledged = number;
            }
        }
    }

    /// Uses the export in a workspace of its region, until it has received the stop signal and seen the last schema.
    pub async fn consume(mut self, region: usize) {
        let binding = json!({"metadata": {"name": "boats"}, "spec": {"reference": {"export": {"path": "root", "name": "boats"}}}});
        let boat = json!({"apiVersion": "sea.example.com/v1", "kind": "Boat", "metadata": {"generateName": "b"}});
        let mut place = None;
        while !self.permit.is_over() || !self.published().has_arrived(region) {
            self.pause(400).await;
            let Some(place) = &place else {
                place = self.create_workspace(region).await;
                continue;
            };
            match self.permit.ask("POST", format!("{place}/apis/sea.example.com/v1/boats"), &boat).await {
                Ok((201, body)) => {
                    let sent = self.published().sent;
                    self.published().served[region].push((json_of(&body)["schema"].as_u64().unwrap_or_default(), sent));
                }
                Ok((404, _)) => drop(self.permit.ask("POST", format!("{place}/{APIS}/apibindings"), &binding).await),
                _ => {}
            }
            if self.permit.dice.happens(100_000) {
                drop(self.permit.ask("DELETE", format!("{place}/{APIS}/apibindings/boats"), &Value::Null).await);
            }
        }
    }

    /// Returns the path of a new workspace in the region.
    async fn create_workspace(&mut self, region: usize) -> Option<String> {
        let location = json!({"selector": {"matchLabels": {"region": region_name(region).to_string()}}});
        let workspace = json!({"metadata": {"generateName": "consumer-"}, "spec": {"location": location}});
        let target = "/clusters/root/apis/tenancy.kcp.io/v1alpha1/workspaces".to_owned();
        let (_, body) = self.permit.ask("POST", target, &workspace).await.ok()?;
        Some(format!("/clusters/{}", json_of(&body)["spec"]["cluster"].as_str()?))
    }

    async fn pause(&mut self, ms_max: u64) {
        tokio::time::sleep(Duration::from_millis(self.permit.dice.between(10, ms_max))).await;
    }

    fn published(&self) -> MutexGuard<'_, Published> {
        self.published.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
