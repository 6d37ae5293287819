//! Raises the region's format once all of its members can read the newer one, so that daemons of two versions work in
//! one region: see [`hanse_store::format`].

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::join_all;
use hanse_api_workspace::handover::profile;
use hanse_base::clock::Clock;
use hanse_base::id::DaemonId;
use hanse_base::mutant::Mutant;
use hanse_runner::runner::Runner;
use hanse_store::format;
use hanse_store::home::{Home, HomeError};
use hanse_store::txn::{Operation, Txn};
use hanse_sync::stream_kind::StreamKind;
use serde_json::Value;
use tokio::time::sleep;

use crate::config::Config;
use crate::peers::forwarding::Forwarding;

/// Whether the operator keeps a rollback possible, by a file beside the configuration. It is not a configuration key,
/// because the older version would reject that.
pub(crate) fn is_held(config: &Config) -> bool {
    config.path.with_file_name("hold-upgrade").exists()
}

/// The newest format that this daemon lets its region write.
pub(crate) fn allowed(config: &Config) -> u8 {
    if is_held(config) { format::FIRST } else { config.reads_format }
}

/// The leader's task that raises the region's format.
pub(crate) struct FormatRaiser {
    /// This daemon.
    pub(crate) config: Arc<Config>,
    /// The group.
    pub(crate) home: Arc<dyn Home>,
    /// The client for the group's members.
    pub(crate) forwarding: Forwarding,
    /// The time.
    pub(crate) clock: Arc<dyn Clock>,
}

impl FormatRaiser {
    /// Runs while this daemon leads, until the group writes the newest format that this program knows.
    pub(crate) async fn run(self, runner: Runner) {
        runner.while_leading(|| self.term()).await;
    }

    async fn term(&self) {
        let mut pause = FIRST_PAUSE;
        while self.home.read_local().format() < self.config.reads_format {
            if let Err(error) = self.raise().await {
                tracing::debug!(%error, "the group's format is not raised yet");
            }
            sleep(pause).await;
            pause = LOOK_EVERY.min(pause * 2);
        }
    }

    async fn raise(&self) -> Result<(), HomeError> {
        let view = self.home.read_linearizable().await?;
        let Some(roster) = view.membership().roster() else { return Ok(()) };
        let others = roster.members.iter().map(|member| member.daemon).filter(|daemon| *daemon != self.config.daemon);
        let mut responses = join_all(others.map(|daemon| self.read_by(daemon))).await;
        if Mutant::SilenceIsUpgraded.lives() {
            responses.retain(Option::is_some);
        }
        // A member that does not respond may be an old version that comes back.
        let Some(common) =
            responses.into_iter().try_fold(allowed(&self.config), |common, reads| Some(common.min(reads?)))
        else {
            return Ok(());
        };
        if common > view.format() {
            let mut operations = vec![Operation::RaiseFormat { to: common, roster: roster.version }];
            operations.extend((common >= format::WITH_MOVES).then(|| profile::raised(common)));
            let txn = Txn { time_ms: self.clock.wall_ms(), preconditions: Vec::new(), operations };
            let outcome = self.home.submit(txn).await?;
            tracing::info!(region = %self.config.region, format = common, ?outcome, "all members read a newer format: the region writes it");
        }
        Ok(())
    }

    /// Queries the newest format that a member reads. A member that does not understand the request runs the first
    /// release.
    async fn read_by(&self, daemon: DaemonId) -> Option<u8> {
        let question = Bytes::from_static(br#"{"request":"format"}"#);
        let response = self.forwarding.mesh().call(daemon, StreamKind::Status, question, ASK_MAX).await.ok()?;
        let response: Value = serde_json::from_slice(&response).ok()?;
        let reads = response["reads_format"].as_u64().and_then(|reads| u8::try_from(reads).ok());
        Some(reads.unwrap_or(format::FIRST))
    }
}

/// Pause after the first attempt, which in a new region precedes the roster. Each further pause doubles.
const FIRST_PAUSE: Duration = Duration::from_millis(50);
/// The longest pause between attempts while some members do not read the new format.
const LOOK_EVERY: Duration = Duration::from_secs(10);
const ASK_MAX: Duration = Duration::from_secs(1);
