//! Lists or ends what a name holds, in all regions: `hanse revoke NAME --all`, and a part of `hanse user remove`.
//!
//! The regions that respond end it at once, and say what it was. Then each stores a [record](RevokedName). A region that
//! was away, or that continues from an older state, takes the record over, and ends what the name had before its time.

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use hanse_base::id::GroupId;
use hanse_base::net::BoxFuture;
use hanse_runner::reconciler::{ReconcileError, Reconciler, ReconcilerName};
use hanse_runner::wake::{Changes, Wake};
use hanse_store::key::Key;
use hanse_store::record;
use hanse_store::state::State;
use hanse_store::transit::Phase;
use hanse_store::txn::Operation;
use serde::{Deserialize, Serialize};
use tokio::time::timeout;

use crate::error::{RevocationError, ask, commit, response, unreadable};
use crate::holdings::{self, Found};
pub use crate::holdings::{Holding, HoldingKind};
use hanse_api_context::services::Services;
use hanse_api_http::federation::ForwardedResponse;
use hanse_api_publication::copy;
use hanse_api_publication::excerpt::scope;
use hanse_api_publication::revoked_name::{self, RESOURCE, RevokedName, Subject};

/// The target of these requests. The listener does not serve it.
pub const TARGET: &str = "/revocations/v1/name";
/// The time for one region's work, and for its record. Both lie within the 8 seconds that `hanse` waits.
const WORK_MAX: Duration = Duration::from_millis(4_500);
const RECORD_MAX: Duration = Duration::from_millis(2_500);
/// A transaction ends with the holding that reaches one of these limits.
const BATCH_HOLDINGS: usize = 500;
const BATCH_BYTES: usize = 1 << 20;
/// How often a region searches again, because an object has changed under it.
const ATTEMPTS_MAX: usize = 8;
/// A region keeps this many records. Beyond them, the oldest go.
const RECORDS_MAX: usize = 20_000;
const NAME_BYTES_MAX: usize = 1_024;
/// The least time between two steps of the keeper.
const PAUSE: Duration = Duration::from_millis(20);

#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
enum Request {
    /// Lists what the name holds, and ends its grants and its home if the record says so.
    Work(RevokedName),
    /// Takes the record over.
    Record(RevokedName),
}

/// One region's part.
#[derive(Debug, Default, Serialize, Deserialize)]
struct Report {
    holdings: Vec<Holding>,
    /// The workspaces that are between two regions, where nobody can change them.
    moving: usize,
}

/// What a name holds, or has held until now.
#[derive(Debug, Default, Serialize)]
pub struct Holdings {
    /// Sorted by workspace.
    pub holdings: Vec<Holding>,
    /// The regions that may have more.
    pub incomplete: Vec<Incomplete>,
}

/// A region whose part is missing.
#[derive(Debug, Serialize)]
pub struct Incomplete {
    /// The region.
    pub region: GroupId,
    /// The reason.
    pub error: String,
    /// Whether it does its part by itself, as soon as it reaches a region with the record.
    pub follows: bool,
}

/// Lists what a user holds.
pub async fn list(services: &Services, user: &str) -> Holdings {
    let subject = Subject::User(user.to_owned());
    work(services, RevokedName { subject, at_ms: services.clock.wall_ms(), ends_grants: false }).await
}

/// Ends the certificates that workspaces have signed for the subject, and with `ends_grants` its grants and its home.
/// Returns all that it held.
///
/// # Errors
/// The name is invalid, or no region has stored the record.
pub async fn end(services: &Services, subject: Subject, ends_grants: bool) -> Result<Holdings, RevocationError> {
    let revoked = RevokedName { subject, at_ms: services.clock.wall_ms(), ends_grants };
    if !is_valid(&revoked) {
        return Err(RevocationError::Invalid(format!("write a name of 1 to {NAME_BYTES_MAX} bytes")));
    }
    let holdings = work(services, revoked.clone()).await;
    let recorded = in_all_regions(services, &Request::Record(revoked), RECORD_MAX).await;
    if recorded.iter().all(|(_, result)| result.is_err()) {
        let advice = "no region has stored the revocation: see `hanse status`, and type the command again";
        return Err(RevocationError::Unavailable(advice.to_owned()));
    }
    Ok(holdings)
}

fn is_valid(revoked: &RevokedName) -> bool {
    (1..=NAME_BYTES_MAX).contains(&revoked.subject.name().len())
}

async fn work(services: &Services, revoked: RevokedName) -> Holdings {
    let mut all = Holdings::default();
    for (region, result) in in_all_regions(services, &Request::Work(revoked), WORK_MAX).await {
        match result {
            Ok(Report { holdings, moving }) => {
                all.holdings.extend(holdings);
                let error = format!("{moving} of its workspaces are between two regions");
                all.incomplete.extend((moving > 0).then_some(Incomplete { region, error, follows: false }));
            }
            Err(error) => {
                let follows = !matches!(error, RevocationError::TooOld);
                all.incomplete.push(Incomplete { region, error: error.to_string(), follows });
            }
        }
    }
    all.holdings.sort();
    all
}

async fn in_all_regions(
    services: &Services,
    request: &Request,
    wait: Duration,
) -> Vec<(GroupId, Result<Report, RevocationError>)> {
    let late = |_| Err(RevocationError::Unavailable("it has not finished in time".to_owned()));
    join_all(services.federation.regions().into_iter().map(|region| async move {
        let result = if region.local {
            timeout(wait, serve(services, request)).await.unwrap_or_else(late)
        } else {
            ask(services, &region.group, TARGET, request, wait).await
        };
        (region.group, result)
    }))
    .await
}

/// The response at [`TARGET`]. Any region may ask: it can only take access away.
pub async fn respond(services: &Services, body: &[u8]) -> ForwardedResponse {
    response(match serde_json::from_slice(body) {
        Ok(request) => serve(services, &request).await,
        Err(error) => Err(unreadable(error)),
    })
}

async fn serve(services: &Services, request: &Request) -> Result<Report, RevocationError> {
    let revoked = match request {
        Request::Record(revoked) => return take_over(services, revoked).await.map(|()| Report::default()),
        Request::Work(revoked) => revoked,
    };
    let holdings = end_here(services, revoked, u64::MAX).await?;
    let transits = services.federation.local().read_local().transits();
    let moving = transits.iter().filter(|(_, transit)| transit.phase == Phase::Received).count();
    Ok(Report { holdings, moving })
}

/// Finds what the name holds in this region, as far as it was written until `written_ms_max`. Ends the grants and the
/// home among that, if the record says so.
async fn end_here(
    services: &Services,
    revoked: &RevokedName,
    written_ms_max: u64,
) -> Result<Vec<Holding>, RevocationError> {
    let mut holdings = Vec::new();
    for attempt in 1.. {
        let state = services.federation.local().read_linearizable().await?;
        let mut found = holdings::find(&state, &revoked.subject, revoked.at_ms).await;
        found.retain(|found| found.written_ms <= written_ms_max);
        if !revoked.ends_grants {
            return Ok(found.into_iter().map(|found| found.holding).collect());
        }
        match commit_all(services, found, &mut holdings).await {
            Err(RevocationError::Refused(_)) if attempt < ATTEMPTS_MAX => {}
            result => {
                result?;
                break;
            }
        }
    }
    holdings.sort();
    holdings.dedup();
    Ok(holdings)
}

/// Commits the writes in batches, and adds each holding to `ended` once it has ended.
async fn commit_all(services: &Services, found: Vec<Found>, ended: &mut Vec<Holding>) -> Result<(), RevocationError> {
    let size = |operation: &Operation| if let Operation::Put(_, draft) = operation { draft.bytes.len() } else { 0 };
    let mut found = found.into_iter().peekable();
    while found.peek().is_some() {
        let (mut holdings, mut preconditions, mut operations) = (Vec::new(), Vec::new(), Vec::new());
        let mut bytes = 0;
        while let Some(next) = found.next_if(|_| holdings.len() < BATCH_HOLDINGS && bytes < BATCH_BYTES) {
            let (expected, writes) = (next.writes)();
            bytes += writes.iter().map(size).sum::<usize>();
            holdings.push(next.holding);
            preconditions.extend(expected);
            operations.extend(writes);
        }
        commit(services, preconditions, operations).await?;
        ended.extend(holdings);
    }
    Ok(())
}

/// Acts on a record that this region lacks, and then stores it.
pub(crate) async fn take_over(services: &Services, revoked: &RevokedName) -> Result<(), RevocationError> {
    let home = services.federation.local();
    let Some(key) = revoked.key().filter(|_| is_valid(revoked)) else { return Ok(()) };
    let state = home.read_local();
    let oldest = oldest_if_full(&state);
    if state.get(&key).is_some() || oldest.as_ref().is_some_and(|(at_ms, _)| *at_ms >= revoked.at_ms) {
        return Ok(());
    }
    drop(state);

    if revoked.ends_grants {
        let ended = end_here(services, revoked, revoked.at_ms).await?;
        tracing::info!(subject = ?revoked.subject, ended = ended.len(), "the revocation of a name is recorded here");
    }
    let dropped = oldest.map(|(_, key)| Operation::Delete(key));
    commit(services, Vec::new(), dropped.into_iter().chain([record::put(&key, revoked)]).collect()).await
}

/// The time and the key of the oldest record, if there is no room for another.
fn oldest_if_full(state: &State) -> Option<(u64, Key)> {
    let records = revoked_name::records();
    (state.count(&records) >= RECORDS_MAX as u64).then_some(())?;
    state
        .list(&records, None)
        .filter_map(|(key, _)| Some((revoked_name::time_ms(key)?, key)))
        .min()
        .map(|(at_ms, key)| (at_ms, key.clone()))
}

/// Takes over the records that other regions have published. The runner runs it on the group's leader.
pub struct RevokedNameKeeper(pub Arc<Services>);

impl RevokedNameKeeper {
    async fn step(&self) -> Result<Wake, RevocationError> {
        let (state, copies) = (self.0.federation.local().read_local(), scope(&copy::stored_as(RESOURCE), None));
        let is_stored = |name: &str| {
            let (namespace, name) = name.split_once('/').unwrap_or_default();
            Key::new(RESOURCE, &record::cluster(), namespace, name).is_ok_and(|key| state.get(&key).is_some())
        };
        let lacking = state.list(&copies, None).filter(|(key, _)| !is_stored(key.name()));
        let lacking: Vec<RevokedName> = lacking.filter_map(|(_, object)| record::decode(object)).collect();
        let changes = Some(Changes::In(vec![copies], state.revision()));
        drop(state);

        for revoked in lacking {
            take_over(&self.0, &revoked).await?;
        }
        Ok(Wake { pause: PAUSE, changes, ..Wake::default() })
    }
}

impl Reconciler for RevokedNameKeeper {
    const NAME: ReconcilerName = ReconcilerName::RevokedNames;

    fn reconcile(&mut self) -> BoxFuture<'_, Result<Wake, ReconcileError>> {
        Box::pin(async {
            self.step().await.map_err(|error| ReconcileError::Failed(format!("a revoked name keeps grants: {error}")))
        })
    }
}
