//! Secrets of random bytes, which make a workspace large. The seed decides them, so they can be checked without a copy.

use std::sync::Arc;

use anyhow::{Result, ensure};
use serde_json::{Value, json};
use tokio::task::JoinSet;

use crate::port::{Client, Request};
use crate::random::Random;
use crate::workload::moves::insist;

const BASE64: &[u8; 64] = b"ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/";
/// Clients that create the Secrets.
const FILLERS: usize = 4;

/// The Secrets of one workspace.
#[derive(Clone)]
pub(super) struct Ballast {
    seed: u64,
    path: String,
    /// The length of each one's base64 text, from 1 to 512 KiB.
    sizes: Vec<u64>,
}

impl Ballast {
    /// Secrets whose texts have at least `bytes` together.
    pub(super) fn new(seed: u64, workspace: &str, bytes: u64) -> Self {
        let (mut random, mut sizes, mut left) = (Random::of(seed, "ballast"), Vec::new(), bytes);
        while left > 0 {
            let size = 1024_u64 << random.below(10);
            sizes.push(size);
            left = left.saturating_sub(size);
        }
        Self { seed, path: format!("/clusters/{workspace}/api/v1/namespaces/default/secrets"), sizes }
    }

    fn text(&self, number: usize) -> String {
        let mut random = Random::of(self.seed, &format!("ballast {number}"));
        let bytes = (0..self.sizes[number] / 8).flat_map(|_| random.next().to_le_bytes());
        bytes.map(|byte| char::from(BASE64[usize::from(byte % 64)])).collect()
    }

    /// Creates them through a daemon.
    pub(super) async fn fill(&self, client: &Arc<dyn Client>, daemon: &str) -> Result<()> {
        let mut fillers = JoinSet::new();
        for first in 0..FILLERS {
            let (ballast, client, daemon) = (self.clone(), Arc::clone(client), daemon.to_owned());
            fillers.spawn(async move {
                for number in (first..ballast.sizes.len()).step_by(FILLERS) {
                    let secret = json!({
                        "apiVersion": "v1", "kind": "Secret",
                        "metadata": {"name": format!("ballast-{number}")}, "data": {"bytes": ballast.text(number)},
                    });
                    insist(&*client, &daemon, Request::new("POST", ballast.path.as_str(), secret)).await?;
                }
                anyhow::Ok(())
            });
        }
        while let Some(filled) = fillers.join_next().await {
            filled??;
        }
        Ok(())
    }

    /// Reads each through a daemon, and compares it. Returns their number.
    pub(super) async fn verify(&self, client: &dyn Client, daemon: &str) -> Result<usize> {
        for number in 0..self.sizes.len() {
            let path = format!("{}/ballast-{number}", self.path);
            let secret = insist(client, daemon, Request::new("GET", path.as_str(), Value::Null)).await?;
            ensure!(secret["data"]["bytes"] == self.text(number), "{path} has changed");
        }
        Ok(self.sizes.len())
    }
}

#[cfg(test)]
mod tests {
    use super::Ballast;

    #[test]
    fn ballast_has_the_size_that_was_asked_for_in_objects_that_differ() {
        assert!(Ballast::new(7, "root:a", 0).sizes.is_empty());
        let ballast = Ballast::new(7, "root:a", 8 << 20);
        assert!((8 << 20..9 << 20).contains(&ballast.sizes.iter().sum::<u64>()));
        assert!(ballast.sizes.iter().min() < ballast.sizes.iter().max());
        assert_eq!(ballast.text(1).len() as u64, ballast.sizes[1]);
        assert_eq!(ballast.text(1), Ballast::new(7, "root:b", 8 << 20).text(1));
        assert_ne!(ballast.text(0).get(..64), ballast.text(1).get(..64));
    }
}
