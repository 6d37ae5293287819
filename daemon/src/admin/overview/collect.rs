//! Collects the status of the federation from all of its daemons.

use std::time::{Duration, Instant};

use bytes::Bytes;
use futures_util::future::join_all;
use hanse_sync::stream_kind::StreamKind;
use tokio::time::sleep;

use crate::admin::diagnosis::{findings, outsider};
use crate::admin::overview::Overview;
use crate::admin::survival::{describe, notes};
use crate::config::{Member, group_of};
use crate::members::verbs::leader_of;
use crate::status::{DaemonStatus, FederationStatus, RegionStatus};

impl Overview {
    /// Queries all daemons concurrently, each with a timeout of [`COLLECT_MAX`].
    pub(super) async fn federation_status(&self) -> FederationStatus {
        let directory = self.forwarding.directories().now();
        let daemons = join_all(directory.members.iter().map(|member| self.status_of(member))).await;
        let view = self.home.read_local();
        let of_root = view.owner_of_root().cloned().unwrap_or_else(|| group_of(&self.config.founder));
        let mut regions: Vec<RegionStatus> = directory
            .regions()
            .iter()
            .map(|region| RegionStatus {
                group: group_of(region).to_string(),
                founder: group_of(region) == of_root,
                region: region.to_string(),
                ..RegionStatus::default()
            })
            .collect();
        for (member, daemon) in directory.members.iter().zip(daemons) {
            if let Some(region) = regions.iter_mut().find(|region| region.region == member.region.as_str()) {
                region.reachable |= daemon.reachable;
                region.daemons.push(daemon);
            }
        }
        for region in regions.iter_mut().filter(|region| !region.reachable) {
            region.error = Some("none of its daemons answers".to_owned());
        }
        for region in &mut regions {
            describe(region, &view);
        }
        let now_ms = self.clock.wall_ms();
        let (federation, asked) = (self.config.federation.clone(), self.config.own().name.clone());
        let warning = self.removed();
        // A daemon that its peers refuse cannot see them, so its findings about their regions would be wrong.
        let (findings, notes) = match &warning {
            Some(_) => (vec![outsider(&asked)], Vec::new()),
            None => (findings(&regions, now_ms), notes(&regions, self.users_last())),
        };
        regions.iter_mut().flat_map(|region| &mut region.daemons).for_each(|daemon| daemon.credentials = None);
        FederationStatus { federation, now_ms, asked, warning, regions, findings, notes }
    }

    /// The federation's status once the local region has a leader, or after a timeout: an administrator should not have
    /// to repeat a command because of an election. Stops waiting if this daemon learns of its own removal.
    pub(super) async fn led_status(&self) -> FederationStatus {
        let begin = Instant::now();
        loop {
            let statuses = self.federation_status().await;
            let is_led = leader_of(&statuses, &self.config.region).is_some();
            if is_led || statuses.warning.is_some() || begin.elapsed() >= ELECTION_MAX {
                return statuses;
            }
            sleep(LOOK_EVERY).await;
        }
    }

    async fn status_of(&self, member: &Member) -> DaemonStatus {
        if member.daemon == self.config.daemon {
            return self.own_status().await;
        }
        let request = Bytes::from_static(br#"{"request":"status"}"#);
        let asked_ms = self.clock.wall_ms();
        let response = self.forwarding.mesh().call(member.daemon, StreamKind::Status, request, COLLECT_MAX).await;
        let answered_ms = self.clock.wall_ms();
        let status = response.map_err(|error| error.to_string()).and_then(|response| {
            serde_json::from_slice::<DaemonStatus>(&response)
                .map_err(|error| format!("its answer cannot be read: {error}"))
        });
        // Name and id come from the local directory, so that a daemon cannot report as another.
        let (name, daemon) = (member.name.clone(), member.daemon.0);
        match status {
            Ok(status) => {
                let skew_ms = status.now_ms.and_then(|theirs| skew(theirs, asked_ms, answered_ms));
                DaemonStatus { name, daemon, reachable: true, error: None, skew_ms, ..status }
            }
            Err(error) => {
                DaemonStatus { name, daemon, error: Some(self.forwarding.named(&error)), ..DaemonStatus::default() }
            }
        }
    }
}

/// How far another daemon's clock is ahead, given that it was read between two readings of the local clock. Zero if it
/// lies between them.
fn skew(theirs: u64, asked: u64, answered: u64) -> Option<i64> {
    let ahead = theirs.saturating_sub(answered.max(asked));
    let behind = asked.min(answered).saturating_sub(theirs);
    i64::try_from(ahead).ok()?.checked_sub(i64::try_from(behind).ok()?)
}

/// How long a membership operation waits for its region to have a leader. The timeout of `hanse` is longer.
const ELECTION_MAX: Duration = Duration::from_secs(4);
const LOOK_EVERY: Duration = Duration::from_millis(100);
/// Timeout for another daemon's status.
const COLLECT_MAX: Duration = Duration::from_secs(1);
