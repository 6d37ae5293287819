//! Drives moves from kcp's LogicalClusterMigrations, which only administrators write.
//!
//! The leader of the region that has the object orders the move at the workspace's home, and asks there until it has
//! ended. A home obeys only itself and the region of `root`. A finalizer holds an object while its move may be under way,
//! so that its deletion cancels the move.

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use hanse_api_context::services::Services;
use hanse_api_http::body::Body;
use hanse_api_http::federation::locate::root;
use hanse_api_http::federation::{ForwardedRequest, ForwardedResponse};
use hanse_api_http::status::ApiError;
use hanse_api_kinds::logical_cluster::LOGICAL_CLUSTERS;
use hanse_api_kinds::stored_object::{self, parsed, set_annotation};
use hanse_api_publication::excerpt::scope;
use hanse_base::id::{ClusterId, GroupId, Revision};
use hanse_base::net::BoxFuture;
use hanse_runner::reconciler::{ReconcileError, Reconciler, ReconcilerName};
use hanse_runner::wake::{Changes, Wake};
use hanse_schema::decode::FieldValidation;
use hanse_schema::decode::object::redecode;
use hanse_schema::kinds::by_plural;
use hanse_schema::metadata;
use hanse_schema::time::{Moment, Precision};
use hanse_schema::value::{items, text};
use hanse_store::key::Key;
use hanse_store::object::Draft;
use hanse_store::state::{ROOT, State};
use hanse_store::txn::{Operation, Precondition, Txn};
use http_body_util::{BodyExt, Limited};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use tokio::time::timeout;

use crate::handover::order::{cancel, destination, order, report};

/// The path at which a workspace's home takes the requests of other regions. The listener does not serve it to clients.
pub const TARGET: &str = "/tree/v1/migration";
const MIGRATIONS: &str = "logicalclustermigrations.migration.kcp.io";
const FINALIZER: &str = "hanse.dev/migration";
/// The annotation of a migration that another region has sent with its workspace. Such a migration orders nothing.
const MOVED_IN: &str = "hanse.dev/moved-in";
/// The most migrations that are looked after at a time. If there are more, they take turns.
const ACTIVE_MAX: usize = 64;
const LOOK_EVERY: Duration = Duration::from_millis(250);
const CALL_MAX: Duration = Duration::from_secs(10);
const RESPONSE_BYTES_MAX: usize = 64 << 10;
/// kcp's conditions, in the order in which they become true.
const CONDITIONS: [&str; 5] = ["OriginReady", "MigrationStarted", "DataCopied", "OriginCleaned", "Completed"];

/// A request to a workspace's home. The response is the report of its move.
#[derive(Debug, Serialize, Deserialize)]
struct Question {
    id: ClusterId,
    to: GroupId,
    deed: Deed,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
enum Deed {
    Begin,
    Look,
    Cancel,
}

/// The code and the message of a refusal.
type Failure = (u16, String);

/// The reconciler of LogicalClusterMigrations.
pub struct Migrator {
    services: Arc<Services>,
    /// The position, among the unfinished migrations, at which the next round begins.
    turn: usize,
}

impl Migrator {
    /// Creates the reconciler for one term.
    #[must_use]
    pub fn new(services: Arc<Services>) -> Self {
        Self { services, turn: 0 }
    }

    /// Takes one step with one migration, and stores the result.
    async fn step(&self, state: &State, key: Key, revision: Revision, old: Value) -> Result<(), ApiError> {
        let (mut new, time_ms) = (old.clone(), self.services.clock.wall_ms());
        let now = Moment::from_unix_ms(time_ms).format(Precision::Seconds);
        if metadata::is_deleting(&old) {
            if let Err((500.., _)) = self.ask(state, &old, Deed::Cancel).await {
                return Ok(());
            }
        } else if is_held(&old) {
            let deed = if old["status"]["phase"] == "Migrating" { Deed::Look } else { Deed::Begin };
            let told = self.ask(state, &old, deed).await;
            advance(&mut new, &told, target(state, &old), &now);
        } else if old["status"]["phase"].is_null() {
            new["status"]["phase"] = json!("Preparing");
        }
        let holds = !metadata::is_deleting(&new) && !has_ended(&new);
        if holds != is_held(&old) {
            let others = metadata::finalizers(&old).filter(|name| *name != FINALIZER);
            new["metadata"]["finalizers"] = others.chain(holds.then_some(FINALIZER)).collect();
        }
        let kind = by_plural("migration.kcp.io", "v1alpha1", "logicalclustermigrations").ok_or(ApiError::NoSuchPath)?;
        let new = redecode(kind, &new, FieldValidation::Ignore)?.value;
        if new == old {
            return Ok(());
        }
        let is_gone = metadata::is_deleting(&new) && metadata::finalizers(&new).next().is_none();
        let operation = match is_gone {
            true => Operation::Delete(key.clone()),
            false => Operation::Put(key.clone(), stored_object::draft(&new)?),
        };
        let txn = Txn { time_ms, preconditions: vec![Precondition::At(key, revision)], operations: vec![operation] };
        // After a refusal the next step reads the object again.
        drop(self.services.federation.local().submit(txn).await?);
        Ok(())
    }

    async fn ask(&self, state: &State, migration: &Value, deed: Deed) -> Result<Value, Failure> {
        let (id, to) = (text(&migration["spec"]["logicalCluster"]), target(state, migration));
        let unknown = || (404, format!("there is no logical cluster {id}: give the spec.cluster of a Workspace"));
        let id = ClusterId::new(id).ok().ok_or_else(unknown)?;
        let home = state.home_of(&id).ok_or_else(unknown)?;
        let to = GroupId::new(to).ok().ok_or_else(|| (400, format!("there is no region {to}")))?;
        let Some(why) = obstacle(state, migration, home).filter(|_| deed != Deed::Look) else {
            return self.call(state, home, &Question { id, to, deed }).await;
        };
        if deed == Deed::Begin {
            // The move may have begun while this migration could still order it.
            let region = json!(to);
            let told = self.call(state, home, &Question { id, to, deed: Deed::Look }).await?;
            if told["region"] == region || told["to"] == region && told["phase"] != "Withdrawn" {
                return Ok(told);
            }
        }
        Err((403, why))
    }

    async fn call(&self, state: &State, home: &GroupId, question: &Question) -> Result<Value, Failure> {
        let failed = |error: ApiError| (error.code(), error.message());
        if home == state.group() {
            return Box::pin(serve(&self.services, question)).await.map_err(failed);
        }
        let calling = async {
            let request = ForwardedRequest::internal(TARGET, json!(question).to_string());
            let response = self.services.federation.forward(home, request).await.map_err(ApiError::from)?;
            let body = Limited::new(response.body, RESPONSE_BYTES_MAX).collect().await;
            let body = body.map_err(|error| ApiError::OutOfReach(error.to_string()))?.to_bytes();
            Ok::<_, ApiError>((response.status, parsed(&body)?))
        };
        let late = |_| Err(ApiError::Timeout(format!("region {home} does not respond")));
        match timeout(CALL_MAX, calling).await.unwrap_or_else(late).map_err(failed)? {
            (200, report) => Ok(report),
            (429, status) => Err((503, text(&status["message"]).to_owned())),
            (code, status) => Err((code, format!("region {home}: {}", text(&status["message"])))),
        }
    }
}

impl Reconciler for Migrator {
    const NAME: ReconcilerName = ReconcilerName::Migrations;

    fn reconcile(&mut self) -> BoxFuture<'_, Result<Wake, ReconcileError>> {
        Box::pin(async move {
            let (state, all) = (self.services.federation.local().read_local(), scope(MIGRATIONS, None));
            let (mut active, mut in_transit) = (Vec::new(), Vec::new());
            for (key, stored) in state.list(&all, None) {
                let (cluster, object) = (key.cluster(), parsed(&stored.bytes()).unwrap_or_default());
                if state.cluster(&cluster).is_none() {
                    in_transit.push(cluster);
                } else if is_held(&object) || !has_ended(&object) && !stored.deleting() {
                    active.push((key.clone(), stored.revision(), object));
                }
            }
            if active.is_empty() {
                // The LogicalCluster is added when a workspace arrives here.
                in_transit.dedup();
                let arrivals = in_transit.iter().map(|cluster| scope(LOGICAL_CLUSTERS, Some(cluster)));
                let scopes = arrivals.chain([all]).collect();
                return Ok(Wake { changes: Some(Changes::In(scopes, state.revision())), ..Wake::default() });
            }
            let first = self.turn % active.len();
            self.turn = first + ACTIVE_MAX;
            active.rotate_left(first);
            let mut steps = Vec::new();
            for (key, revision, object) in active.into_iter().take(ACTIVE_MAX) {
                steps.push(Box::pin(self.step(&state, key, revision, object)));
            }
            match join_all(steps).await.into_iter().find_map(Result::err) {
                Some(failure) => Err(ReconcileError::Failed(failure.message())),
                None => Ok(Wake::after(LOOK_EVERY)),
            }
        })
    }
}

/// The response at [`TARGET`].
pub async fn respond(services: &Services, from: &GroupId, body: &[u8]) -> ForwardedResponse {
    let is_believed = services.federation.local().read_local().owner_of_root() == Some(from);
    let served = match serde_json::from_slice::<Question>(body) {
        Ok(question) if is_believed || question.deed == Deed::Look => Box::pin(serve(services, &question)).await,
        Ok(_) => Err(ApiError::Unavailable(format!("region {from} is not known as the home of root"))),
        Err(error) => Err(ApiError::BadRequest(error.to_string())),
    };
    let (status, body) = match served {
        Ok(report) => (200, report.to_string().into()),
        Err(failure) => (failure.code(), failure.to_bytes()),
    };
    ForwardedResponse { status, headers: Vec::new(), body: Body::whole(body) }
}

async fn serve(services: &Services, Question { id, to, deed }: &Question) -> Result<Value, ApiError> {
    let home = services.federation.local();
    match deed {
        Deed::Begin => drop(order(services, id, to, false).await?),
        Deed::Cancel => {
            // Somebody else may have begun a move to another region.
            let begun = destination(&*home.read_linearizable().await?, id);
            if begun.as_ref() == Some(to) {
                cancel(services, id, "its LogicalClusterMigration was deleted".to_owned(), false).await?;
            }
        }
        Deed::Look => {}
    }
    let state = home.read_linearizable().await?;
    let mut told = report(&state, id);
    told["objects"] = json!(state.moving_objects(id));
    Ok(told)
}

/// Marks the migrations among the objects that another region sends with a workspace other than `root`. That region
/// could have made them up, to have this one order moves.
pub(super) fn mark_moved_in(id: &ClusterId, objects: &mut [(Key, Option<Draft>)]) -> Result<(), ApiError> {
    let migrations = objects.iter_mut().filter(|(key, _)| id.as_str() != ROOT && key.resource().ends_with(MIGRATIONS));
    for draft in migrations.filter_map(|(_, draft)| draft.as_mut()) {
        let object = parsed(&draft.bytes).ok().filter(|object| {
            let annotations = &object["metadata"]["annotations"];
            object["metadata"].is_object() && (annotations.is_null() || annotations.is_object())
        });
        let mut object =
            object.ok_or_else(|| ApiError::BadRequest("a LogicalClusterMigration cannot be read".to_owned()))?;
        set_annotation(&mut object, MOVED_IN, "true");
        *draft = stored_object::draft(&object)?;
    }
    Ok(())
}

/// Why a migration can neither begin nor cancel the move of a workspace of `home`.
fn obstacle(state: &State, migration: &Value, home: &GroupId) -> Option<String> {
    if metadata::annotation(migration, MOVED_IN).is_some() {
        return Some("this object has moved to another region with its workspace: create it again".to_owned());
    }
    let own = state.group();
    (home != own && state.cluster(&root()).is_none()).then(|| {
        format!(
            "region {own} cannot order a move in region {home}: create this object in root, or in a workspace of {home}"
        )
    })
}

/// The region of `spec.destinationShard`.
fn target<'a>(state: &'a State, migration: &'a Value) -> &'a str {
    let name = text(&migration["spec"]["destinationShard"]);
    state.owner_of_root().filter(|_| name == ROOT).map_or(name, |group| group.as_str())
}

fn is_held(migration: &Value) -> bool {
    metadata::finalizers(migration).any(|name| name == FINALIZER)
}

fn has_ended(migration: &Value) -> bool {
    matches!(text(&migration["status"]["phase"]), "Completed" | "Failed")
}

/// Sets the status from the home's response.
fn advance(migration: &mut Value, told: &Result<Value, Failure>, to: &str, now: &str) {
    let status = &mut migration["status"];
    let begun = if status["phase"] == "Migrating" { 2 } else { 0 };
    let (phase, reached, message) = match told {
        Err((500.., why)) => (if begun > 0 { "Migrating" } else { "Preparing" }, begun, why.as_str()),
        Err((_, why)) => ("Failed", begun, why.as_str()),
        Ok(report) => match text(&report["phase"]) {
            "Copying" | "Switching" if report["to"] == to => {
                status["originShard"] = report["region"].clone();
                ("Migrating", 2, text(&report["message"]))
            }
            _ if report["region"] == to => {
                if begun > 0 {
                    status["entriesCopied"] = report["objects"].clone();
                }
                ("Completed", CONDITIONS.len(), "")
            }
            "Withdrawn" => ("Failed", begun, text(&report["message"])),
            _ => ("Failed", begun, "the move has ended in another region"),
        },
    };
    let condition = |(index, kind): (usize, &&str)| {
        let holds = if index < reached { "True" } else { "False" };
        let same = items(&status["conditions"]).iter().find(|old| old["type"] == *kind && old["status"] == holds);
        let since = same.map_or(now, |same| text(&same["lastTransitionTime"]));
        let mut condition = json!({"type": kind, "status": holds, "lastTransitionTime": since});
        if index == reached {
            condition["severity"] = json!(if phase == "Failed" { "Error" } else { "Info" });
            (condition["reason"], condition["message"]) = (json!(phase), json!(message));
        }
        condition
    };
    let conditions: Vec<Value> = CONDITIONS.iter().enumerate().take(reached + 1).map(condition).collect();
    (status["phase"], status["conditions"]) = (json!(phase), json!(conditions));
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::advance;

    #[test]
    fn the_phase_follows_the_home_and_outlasts_its_absence() {
        let mut migration = json!({"status": {"phase": "Preparing"}});
        for (told, phase, last) in [
            (Err((503, "away".to_owned())), "Preparing", "OriginReady False"),
            (Ok(json!({"phase": "Copying", "region": "eu", "to": "us"})), "Migrating", "DataCopied False"),
            (Err((503, "away".to_owned())), "Migrating", "DataCopied False"),
            (Ok(json!({"phase": "Settled", "region": "us", "objects": 7})), "Completed", "Completed True"),
        ] {
            advance(&mut migration, &told, "us", "now");
            let newest = migration["status"]["conditions"].as_array().unwrap().last().unwrap();
            assert_eq!(migration["status"]["phase"], phase);
            assert_eq!(format!("{} {}", newest["type"], newest["status"]).replace('"', ""), last);
        }
        assert_eq!(migration["status"]["originShard"], "eu");
        assert_eq!(migration["status"]["entriesCopied"], 7);
    }
}
