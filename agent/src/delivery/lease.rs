//! Elects the one process that writes for an export, by a Lease in the cluster.

use std::time::Duration;

use jiff::Timestamp;
use serde_json::json;
use tokio::sync::watch;
use tokio::time::{Instant, sleep};

use super::api::{Api, Failure};
use super::object::field;
use crate::consent::{Consent, leases_path};
use crate::invitation::secret;

/// Another process takes the Lease after this long without a renewal.
const DURATION: Duration = Duration::from_secs(8);
/// The holder sends no write this long after it began its last renewal.
const DEADLINE: Duration = Duration::from_secs(6);
const RENEWAL: Duration = Duration::from_secs(2);
const RETRY: Duration = Duration::from_secs(1);

/// The time until which this process may write.
pub(super) struct Tenure(watch::Sender<Instant>);

impl Tenure {
    pub(super) fn new() -> Self {
        Self(watch::Sender::new(Instant::now()))
    }

    pub(super) fn holds(&self) -> bool {
        Instant::now() < *self.0.borrow()
    }

    pub(super) async fn begun(&self) {
        drop(self.0.subscribe().wait_for(|end| Instant::now() < *end).await);
    }

    /// Takes and renews the Lease for ever.
    pub(super) async fn keep(&self, cluster: &Api, consent: &Consent) {
        let mut candidate = Candidate { identity: secret(), own: None, other: None };
        loop {
            let begun = Instant::now();
            let holds = candidate.attempt(cluster, consent).await.unwrap_or(false);
            if holds {
                if !self.holds() {
                    tracing::info!("{}: this process delivers the orders of {}", consent.cluster, consent.export);
                }
                self.0.send_replace(begun + DEADLINE);
            }
            sleep(if holds { RENEWAL } else { RETRY }).await;
        }
    }
}

struct Candidate {
    identity: String,
    /// The `resourceVersion` of the last renewal.
    own: Option<String>,
    /// The `resourceVersion` of another holder's last renewal, and when it was first seen.
    other: Option<(String, Instant)>,
}

impl Candidate {
    async fn attempt(&mut self, cluster: &Api, consent: &Consent) -> Result<bool, Failure> {
        let path = consent.lease_path();
        let spec = json!({
            "holderIdentity": self.identity, "leaseDurationSeconds": DURATION.as_secs(),
            "renewTime": format!("{:.6}", Timestamp::now()),
        });
        let mut lease = json!({"metadata": {"name": path.rsplit('/').next()}, "spec": spec});
        let version = match self.own.take() {
            Some(version) => version,
            None => {
                let Some(stored) = cluster.get(&path).await? else {
                    self.own =
                        Some(field(&cluster.create(&leases_path(), &lease).await?, "resourceVersion").to_owned());
                    return Ok(true);
                };
                let version = field(&stored, "resourceVersion").to_owned();
                self.other.take_if(|(seen, _)| *seen != version);
                let (_, since) = self.other.get_or_insert_with(|| (version.clone(), Instant::now()));
                // A wrong clock only makes two processes do the same work: each write has its own precondition.
                let renewed = stored["spec"]["renewTime"].as_str().and_then(|time| time.parse::<Timestamp>().ok());
                let has_expired =
                    since.elapsed() > DURATION || renewed.is_none_or(|time| time < Timestamp::now() - DURATION);
                if stored["spec"]["holderIdentity"] != self.identity && !has_expired {
                    return Ok(false);
                }
                version
            }
        };
        lease["metadata"]["resourceVersion"] = version.into();
        self.own = Some(field(&cluster.update(&path, &lease).await?, "resourceVersion").to_owned());
        Ok(true)
    }
}
