//! Whether a provider has lately watched an export in this group.
//!
//! The group has one record for each such export, and one for each consumer that a provider watches by itself. A record
//! works as a lease. Every daemon that serves such a watch renews it. The leader deletes a record that it has not seen
//! renewed for `LATELY`. It measures that time itself, so clocks need not agree, and a new leader gives providers the
//! whole time to return.
//!
//! A binding's condition depends only on whether a record exists. So neither a renewal nor a provider that reconnects
//! in time writes to a binding. A group without providers' watches has no timer.

use std::collections::BTreeMap;
use std::time::Duration;

use hanse_base::id::{ClusterId, Revision};
use hanse_schema::export::BINDINGS;
use hanse_store::home::HomeError;
use hanse_store::key::{Key, Scope};
use hanse_store::object::Object;
use hanse_store::record;
use hanse_store::txn::{Operation, Precondition, Txn};
use serde_json::{Value, json};
use tokio::time::{Instant, sleep, timeout};

use super::changes::{Changes, Problem};
use super::dependency::Dependency;
use hanse_api_context::provider_watches::WatchTarget;
use hanse_api_context::services::Services;
use hanse_api_kinds::binding::hashed;

/// The resource of the records.
pub(super) const RECORDS: &str = "records/provider";
/// The kind of the records. Each is named after the hash of its export and consumer.
const KIND: &str = "provider";

/// The least time for which a record outlives its last renewal.
const LATELY: Duration = Duration::from_secs(180);
/// The time between two renewals by one daemon. It leaves out a record that is less than half as old.
const RENEW_EVERY: Duration = Duration::from_secs(60);
/// The time between two of the leader's checks of all records.
const CHECK_EVERY: Duration = Duration::from_secs(30);
/// The time until a failed renewal is repeated.
const RETRY: Duration = Duration::from_secs(2);
/// The least time between two renewals, which batches the watches of a provider's start.
const PAUSE: Duration = Duration::from_millis(100);
/// The most records in one transaction.
const RECORDS_AT_ONCE: usize = 1_000;

/// The warning for a binding of the export `<logical cluster>:<name>`, if no record covers its logical cluster.
pub(super) fn problem(changes: &mut Changes<'_>, binding: &str, export: &str) -> Option<Problem> {
    let (state, own) = (changes.state, key(export, Some(changes.cluster)));
    if state.get(&key(export, None)).is_some() {
        return None;
    }
    let is_watched = state.get(&own).is_some();
    changes.depends((BINDINGS, binding), Dependency::Object(own));
    (!is_watched).then(|| {
        let why = format!(
            "no provider has watched this workspace in region {} in the last {} minutes, so its objects may get no \
             status: tell the export's owner",
            state.group(),
            LATELY.as_secs() / 60
        );
        ("NoProvider", why)
    })
}

/// The export of a record that covers all its consumers.
pub(super) fn export_of(stored: &Object) -> Option<String> {
    record::decode::<Value>(stored).filter(|record| record["consumer"].is_null())?["export"].as_str().map(str::to_owned)
}

pub(super) fn scope() -> Scope {
    record::scope(KIND)
}

fn key(export: &str, consumer: Option<&ClusterId>) -> Key {
    record::key(KIND, &consumer.map_or_else(|| hashed(export), |id| hashed(&format!("{export} {id}"))))
}

/// Renews the records of the exports that providers watch on this daemon. Every daemon runs it. It never ends.
pub async fn keep_renewed(services: &Services) {
    let watches = &services.provider_watches;
    loop {
        let targets = watches.take();
        match renew(services, &targets).await {
            Ok(()) if targets.is_empty() => watches.added().await,
            Ok(()) => timeout(RENEW_EVERY, watches.added()).await.unwrap_or_default(),
            Err(error) => {
                tracing::debug!(%error, "the watches of providers are not recorded yet");
                sleep(RETRY).await;
            }
        }
        sleep(PAUSE).await;
    }
}

async fn renew(services: &Services, targets: &[WatchTarget]) -> Result<(), HomeError> {
    let (home, time_ms) = (services.federation.local(), services.clock.wall_ms());
    let key = |target: &WatchTarget| key(&target.export, target.consumer.as_ref());
    let is_fresh = |target: &WatchTarget| {
        let renewed_ms = record::decode::<Value>(home.read_local().get(&key(target))?)?["renewedMs"].as_u64()?;
        Some(Duration::from_millis(time_ms.abs_diff(renewed_ms)) < RENEW_EVERY / 2)
    };
    let due: Vec<&WatchTarget> = targets.iter().filter(|target| is_fresh(target) != Some(true)).collect();
    for part in due.chunks(RECORDS_AT_ONCE) {
        let put = |target: &&WatchTarget| {
            let record = json!({"export": target.export, "consumer": target.consumer, "renewedMs": time_ms});
            record::put(&key(target), &record)
        };
        home.submit(Txn { time_ms, preconditions: Vec::new(), operations: part.iter().map(put).collect() }).await?;
    }
    Ok(())
}

/// The leader's view of the records' ages.
#[derive(Default)]
pub(super) struct Expiry {
    /// The revision of each record, and the time at which a check first saw that revision.
    seen: BTreeMap<Key, (Revision, Instant)>,
    /// The time of the next check; `None` while there is no record.
    pub(super) check_at: Option<Instant>,
}

impl Expiry {
    /// Deletes the records that have not been renewed, if a check is due.
    pub(super) async fn check(&mut self, services: &Services) -> Result<(), HomeError> {
        let (home, now) = (services.federation.local(), Instant::now());
        if self.check_at.is_some_and(|at| now < at) {
            return Ok(());
        }
        let (state, all, before) = (home.read_local(), scope(), std::mem::take(&mut self.seen));
        let mut txn = Txn { time_ms: services.clock.wall_ms(), preconditions: Vec::new(), operations: Vec::new() };
        for (key, stored) in state.list(&all, None) {
            let revision = stored.revision();
            let since = before.get(key).filter(|(seen, _)| *seen == revision).map_or(now, |(_, since)| *since);
            self.seen.insert(key.clone(), (revision, since));
            if now - since >= LATELY && txn.operations.len() < RECORDS_AT_ONCE {
                txn.preconditions.push(Precondition::At(key.clone(), revision));
                txn.operations.push(Operation::Delete(key.clone()));
            }
        }
        self.check_at = (!self.seen.is_empty()).then_some(now + CHECK_EVERY);
        if !txn.operations.is_empty() {
            // A renewal that comes between refuses the transaction. The next check deletes the other records.
            home.submit(txn).await?;
        }
        Ok(())
    }
}
