//! Bound CRDs that a group has no room for: in the provider's budgets, in its memory or on its disk.
//!
//! The group stores the refusal as a record, one for each export. So every daemon computes the same conditions from it,
//! and no request repeats the attempt. The reconciler retries, and deletes the record.

use hanse_base::id::ClusterId;
use hanse_store::budget::Demand;
use hanse_store::budget::tally::Use;
use hanse_store::home::HomeError;
use hanse_store::key::Key;
use hanse_store::object::{Draft, Object};
use hanse_store::record;
use hanse_store::state::State;
use hanse_store::txn::{Operation, Refusal, Txn};
use serde_json::{Value, json};

use hanse_api_context::services::Services;
use hanse_api_http::status::ApiError;
use hanse_api_kinds::binding::hashed;

/// The resource of the records.
pub(super) const RECORDS: &str = "records/refused-definition";
/// The kind of the records. Each is named after the hash of its export.
const KIND: &str = "refused-definition";
/// The reason of a condition that shows the refusal.
pub(super) const REASON: &str = "DefinitionRefused";

/// The reason why the group has refused a bound CRD.
pub(super) struct Shortage {
    message: String,
    /// Identifies the limit. Unlike the message, it does not change with the use.
    cause: String,
    /// What the bound CRD asks of the budgets; `None` if memory or disk is short.
    demand: Option<Demand>,
}

impl Shortage {
    /// The budget that the operations would exceed now.
    pub(super) fn of_budget(services: &Services, operations: &[Operation]) -> Option<Self> {
        let state = services.federation.local().read_local();
        Self::of_demand(services, &state, state.demands(operations).pop()?)
    }

    fn of_demand(services: &Services, state: &State, demand: Demand) -> Option<Self> {
        let Err(Refusal::OverBudget(excess)) = state.expect_demand(&demand, &services.workspaces.budgets) else {
            return None;
        };
        let cause = format!("{} {} {} {}", excess.path, excess.measure.name(), excess.limit, excess.requested);
        Some(Self { message: excess.to_string(), cause, demand: Some(demand) })
    }

    /// For [`HomeError::StorageFull`].
    pub(super) fn of_room(error: HomeError) -> Self {
        Self { message: ApiError::from(error).message(), cause: "room".to_owned(), demand: None }
    }

    /// Whether another attempt would end in the same way. Compiles nothing, and writes nothing.
    pub(super) fn persists(&self, services: &Services) -> bool {
        let home = services.federation.local();
        let Some(demand) = self.demand.clone() else { return !home.has_room() };
        Self::of_demand(services, &home.read_local(), demand).is_some_and(|now| now.cause == self.cause)
    }
}

/// The message of the refusal that is recorded for the export `<logical cluster>:<name>`.
pub(super) fn message(state: &State, export: &str) -> Option<String> {
    field(state.get(&record::key(KIND, &hashed(export)))?, "message")
}

/// The export of a record.
pub(super) fn export_of(stored: &Object) -> Option<String> {
    field(stored, "export")
}

fn field(stored: &Object, name: &str) -> Option<String> {
    record::decode::<Value>(stored)?[name].as_str().map(str::to_owned)
}

/// Stores or deletes the record of an export, unless it is up to date.
pub(super) async fn report(services: &Services, export: &str, shortage: Option<&Shortage>) -> Result<(), ApiError> {
    let (home, key) = (services.federation.local(), record::key(KIND, &hashed(export)));
    let stored = home.read_local().get(&key).and_then(|stored| field(stored, "cause"));
    let operation = match shortage {
        _ if stored.as_ref() == shortage.map(|shortage| &shortage.cause) => return Ok(()),
        Some(own) => record::put(&key, &json!({"export": export, "cause": own.cause, "message": own.message})),
        None => Operation::Delete(key),
    };
    let txn = Txn { time_ms: services.clock.wall_ms(), preconditions: Vec::new(), operations: vec![operation] };
    match home.submit(txn).await {
        // Without room even for a record, the conditions stay as they are, and other exports go on.
        Ok(_) | Err(HomeError::StorageFull { .. }) => Ok(()),
        Err(error) => Err(error.into()),
    }
}

/// The sum of what the bound CRDs that one write causes ask of their provider's budgets.
pub(super) struct Growth(Demand);

impl Growth {
    pub(super) fn new(provider: &ClusterId) -> Self {
        Self(Demand { is_edit: true, ..Demand::new(provider.clone(), Use::default()) })
    }

    /// Adds a bound CRD, and checks that the sum fits.
    pub(super) fn add(&mut self, services: &Services, state: &State, key: &Key, draft: &Draft) -> Result<(), Refusal> {
        for demand in state.demands(&[Operation::Put(key.clone(), draft.clone())]) {
            self.0.adds = self.0.adds + demand.adds;
            self.0.is_edit &= demand.is_edit;
        }
        state.expect_demand(&self.0, &services.workspaces.budgets)
    }
}
