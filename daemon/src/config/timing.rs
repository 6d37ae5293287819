//! `[raft]`: Raft's timing.

use serde::Deserialize;
use toml::Spanned;

use super::ConfigProblem;

/// Raft's timing in milliseconds. The defaults suit the zones of one region, a few milliseconds apart. A follower waits
/// for the leader's lease, which equals the maximum election timeout, and then for a timeout between the minimum and
/// the maximum. Writes therefore stall for about half a second when a leader dies.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Timing {
    /// The leader's heartbeat interval.
    pub(crate) heartbeat_ms: u64,
    /// The minimum election timeout.
    pub(crate) election_ms_min: u64,
    /// The maximum election timeout.
    pub(crate) election_ms_max: u64,
}

impl Default for Timing {
    fn default() -> Self {
        Self { heartbeat_ms: 50, election_ms_min: 150, election_ms_max: 300 }
    }
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct FileTiming {
    heartbeat_ms: Option<u64>,
    election_ms_min: Option<u64>,
    election_ms_max: Option<u64>,
}

pub(super) fn check_timing(timing: Spanned<FileTiming>) -> Result<Timing, ConfigProblem> {
    let span = timing.span();
    let given = timing.into_inner();
    let default = Timing::default();
    let heartbeat_ms = given.heartbeat_ms.unwrap_or(default.heartbeat_ms);
    let election_ms_min = given.election_ms_min.unwrap_or_else(|| heartbeat_ms.saturating_mul(3));
    let election_ms_max = given.election_ms_max.unwrap_or_else(|| election_ms_min.saturating_mul(2));
    let fits = (10..=10_000).contains(&heartbeat_ms)
        && election_ms_min >= 2 * heartbeat_ms
        && election_ms_min < election_ms_max
        && election_ms_max <= 120_000;
    if !fits {
        let why = format!(
            "raft timing heartbeat_ms = {heartbeat_ms}, election_ms_min = {election_ms_min}, election_ms_max = {election_ms_max}: \
             write 10 <= heartbeat_ms <= 10000, 2 * heartbeat_ms <= election_ms_min < election_ms_max <= 120000"
        );
        return Err((Some(span), why));
    }
    Ok(Timing { heartbeat_ms, election_ms_min, election_ms_max })
}
