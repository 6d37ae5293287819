//! Clients that create, move and delete workspaces throughout the tree and in all regions, using only a few names.

use std::sync::{Arc, Mutex, PoisonError};

use serde_json::{Value, json};

use crate::client::Seat;
use crate::client::objects::json_of;
use crate::world::region_name;

/// One client.
pub struct Client {
    /// The client's identity and network endpoint.
    pub permit: Seat,
    /// Number of regions.
    pub regions: usize,
    /// The acknowledged operations.
    pub made: Arc<Mutex<Made>>,
}

/// The acknowledged operations on workspaces.
#[derive(Debug, Clone, Default)]
pub struct Made {
    /// Logical clusters whose creation was acknowledged and that no client deletes.
    pub kept: Vec<String>,
    /// Logical clusters whose deletion was acknowledged.
    pub deleted: Vec<String>,
    /// Moves that were acknowledged.
    pub moves: u64,
}

impl Client {
    /// Runs until the stop signal.
    pub async fn run(mut self) {
        // Workspaces to create and move, and workspaces to delete. The latter never have children.
        let mut known: Vec<(String, String, String)> = Vec::new();
        let mut passing: Vec<(String, String, String)> = Vec::new();
        while !self.permit.is_over() {
            self.permit.think().await;
            match self.permit.dice.below(10) {
                0..=4 => self.make(&mut known).await,
                5..=7 => self.rename(&mut known).await,
                8 => self.make_passing(&mut passing).await,
                _ => self.delete(&mut passing).await,
            }
        }
    }

    fn body(&mut self, name: &str) -> Value {
        let region = usize::try_from(self.permit.dice.below(self.regions as u64)).unwrap_or(0);
        let region = region_name(region).to_string();
        json!({
            "apiVersion": "tenancy.kcp.io/v1alpha1", "kind": "Workspace", "metadata": {"name": name},
            "spec": {"location": {"selector": {"matchLabels": {"region": region}}}},
        })
    }

    /// Creates a workspace. Returns its parent's logical cluster, its name and its own logical cluster.
    async fn create(&mut self, parent: String, name: String) -> Option<(String, String, String)> {
        let body = self.body(&name);
        let response = self.permit.ask("POST", workspaces(&parent), &body).await;
        let Ok((201, body)) = response else { return None };
        let made = json_of(&body);
        let id = made["spec"]["cluster"].as_str()?.to_owned();
        Some((parent, name, id))
    }

    async fn make(&mut self, known: &mut Vec<(String, String, String)>) {
        let parent = self.place(known);
        let name = (*self.permit.dice.pick(&["a", "b", "c", "d"])).to_owned();
        if let Some(made) = self.create(parent, name).await {
            self.made().kept.push(made.2.clone());
            known.push(made);
        }
    }

    async fn rename(&mut self, known: &mut [(String, String, String)]) {
        if known.is_empty() {
            return;
        }
        let chosen = usize::try_from(self.permit.dice.below(known.len() as u64)).unwrap_or(0);
        let (parent, name, id) = known[chosen].clone();
        let to = self.place(known);
        let new = (*self.permit.dice.pick(&["a", "b", "c", "d"])).to_owned();
        let target = format!("{}/{name}/move", workspaces(&parent));
        let response = self.permit.ask("POST", target, &json!({"parent": to, "name": new})).await;
        if matches!(response, Ok((200 | 201, _))) {
            self.made().moves += 1;
            known[chosen] = (to, new, id);
        }
    }

    async fn make_passing(&mut self, passing: &mut Vec<(String, String, String)>) {
        let name = (*self.permit.dice.pick(&["x", "y"])).to_owned();
        passing.extend(self.create("root".to_owned(), name).await);
    }

    async fn delete(&mut self, passing: &mut Vec<(String, String, String)>) {
        let Some((parent, name, id)) = passing.pop() else { return };
        let target = format!("{}/{name}", workspaces(&parent));
        if matches!(self.permit.ask("DELETE", target, &Value::Null).await, Ok((200 | 202, _))) {
            self.made().deleted.push(id);
        }
    }

    fn place(&mut self, known: &[(String, String, String)]) -> String {
        if known.is_empty() || self.permit.dice.happens(400_000) {
            return "root".to_owned();
        }
        self.permit.dice.pick(known).2.clone()
    }

    fn made(&self) -> std::sync::MutexGuard<'_, Made> {
        self.made.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

fn workspaces(parent: &str) -> String {
    format!("/clusters/{parent}/apis/tenancy.kcp.io/v1alpha1/workspaces")
}
