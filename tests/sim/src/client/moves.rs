//! Clients that move `root` and the other clients' logical clusters between regions, and cancel some of these moves.

use std::time::Duration;

use serde_json::{Value, json};

use crate::client::Seat;
use crate::crowd::cluster_of;
use crate::world::region_name;

/// One client.
pub struct Client {
    /// The client's identity and network endpoint.
    pub permit: Seat,
    /// Number of regions.
    pub regions: usize,
}

impl Client {
    /// Runs until the stop signal. The observer judges the moves, so the responses do not matter.
    pub async fn run(mut self) {
        self.pause(1_500).await;
        while !self.permit.is_over() {
            let cluster = if self.permit.dice.happens(200_000) { "root".to_owned() } else { cluster_of(self.region()) };
            let body = order(self.region());
            drop(self.permit.ask("POST", moving(&cluster), &body).await);
            if self.permit.dice.happens(250_000) {
                self.pause(200).await;
                drop(self.permit.ask("DELETE", moving(&cluster), &Value::Null).await);
            }
            self.pause(2_500).await;
        }
    }

    fn region(&mut self) -> usize {
        usize::try_from(self.permit.dice.below(self.regions as u64)).unwrap_or(0)
    }

    async fn pause(&mut self, ms_max: u64) {
        tokio::time::sleep(Duration::from_millis(self.permit.dice.below(ms_max))).await;
    }
}

/// The URL path of a logical cluster's move.
#[must_use]
pub fn moving(cluster: &str) -> String {
    format!("/clusters/{cluster}/move")
}

/// The body that begins a move to a region.
#[must_use]
pub fn order(region: usize) -> Value {
    json!({"region": region_name(region).to_string()})
}
