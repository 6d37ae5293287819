//! Optimistic concurrency for update, patch and server-side apply: read, compute, propose, and retry if the object
//! changed after it was read.
//!
//! The first attempt reads the local replica, which is nearly always current. That is safe, because the proposal has
//! the revision that was read as a precondition. A response that needs no proposal (an error, or a no-op) is decided on
//! a linearizable read.
//!
//! As upstream, the number of attempts is unbounded: an attempt fails only because another write succeeded, and the
//! request's timeout ends the loop ([`REQUEST_TIMEOUT`](hanse_api_http::limits::REQUEST_TIMEOUT)). A client that
//! sends a stale `resourceVersion` is rejected at once.

use std::sync::Arc;

use hanse_schema::kind::Subresource;
use hanse_schema::metadata;
use hanse_store::key::Key;
use hanse_store::object::Object;
use hanse_store::state::State;
use hanse_store::txn::{Operation, Outcome, Precondition, Refusal, Txn};
use http::StatusCode;
use serde_json::Value;

use crate::call::Call;
use crate::create::store_new;
use crate::write::{Desired, Write, WriteResult};
use hanse_api_admission::budget::BudgetMode;
use hanse_api_admission::write_rules;
use hanse_api_http::memory;
use hanse_api_http::query::WriteOptions;
use hanse_api_http::request::Verb;
use hanse_api_http::status::ApiError;
use hanse_api_kinds::cluster_lock::ClusterLock;
use hanse_api_kinds::crds::StatusCommit;
use hanse_api_kinds::stored_object::stored;

/// Updates the object as [`change`] does, or creates the result of `new` if it does not exist. The status code shows
/// which.
///
/// # Errors
/// Those of [`change`], of `new`, and of creating the object.
pub(crate) async fn change_or_create(
    call: &Call<'_>,
    name: &str,
    options: &WriteOptions,
    mut compute: impl FnMut(&Value) -> Result<Desired, ApiError> + Send,
    new: impl Fn() -> Result<Desired, ApiError> + Send,
) -> Result<(StatusCode, WriteResult), ApiError> {
    loop {
        if let Some(changed) = change(call, name, options, &mut compute).await? {
            return Ok((StatusCode::OK, changed));
        }
        match store_new(call, new()?, options).await {
            // Another request created the object first, so update it. If admission renamed the object to a taken name,
            // retrying would loop forever.
            Err(ApiError::AlreadyExists(taken)) if taken.name == name => {}
            created => {
                return Ok((StatusCode::CREATED, created?));
            }
        }
    }
}

/// Replaces the stored object with the result of `compute`. Returns `None` if there is no such object.
///
/// # Errors
/// 409 if the client's `resourceVersion` is not the stored one; the errors of `compute`, admission and validation.
pub(crate) async fn change(
    call: &Call<'_>,
    name: &str,
    options: &WriteOptions,
    mut compute: impl FnMut(&Value) -> Result<Desired, ApiError> + Send,
) -> Result<Option<WriteResult>, ApiError> {
    let key = call.key(name)?;
    let mut state = call.home.read_local();
    let mut newest = false;
    // From the second round on, the read is linearizable: each round ends in a response or waits for a commit.
    loop {
        let _round = memory::round();
        let step = match state.get(&key) {
            Some(object) => attempt(call, options, &key, object, &mut compute).await,
            None => Ok(None),
        };
        let decided = match step {
            Ok(Some(Step::Propose(proposal))) => match propose(call, &key, proposal).await? {
                Some(changed) => return shown(call, Ok(Some(changed))).await,
                None => None,
            },
            Ok(Some(Step::Nothing(changed))) => Some(Ok(Some(changed))),
            Ok(None) => Some(Ok(None)),
            Err(failure) => Some(Err(failure)),
        };
        if let Some(decided) = decided
            && (newest || is_newest(call, &key, &state).await?)
        {
            return shown(call, decided).await;
        }
        state = call.home.read_linearizable().await?;
        newest = true;
    }
}

/// Converts the stored object to the request's API version.
async fn shown(
    call: &Call<'_>,
    decided: Result<Option<WriteResult>, ApiError>,
) -> Result<Option<WriteResult>, ApiError> {
    let Some(WriteResult { bytes, warnings }) = decided? else { return Ok(None) };
    Ok(Some(WriteResult { bytes: call.view.written(bytes).await?, warnings }))
}

/// Whether the object in `state` is current, by a linearizable read.
pub(crate) async fn is_newest(call: &Call<'_>, key: &Key, state: &State) -> Result<bool, ApiError> {
    let newest = call.home.read_linearizable().await?;
    let revision = |state: &State| state.get(key).map(|object| object.revision());
    Ok(revision(&newest) == revision(state))
}

enum Step {
    /// The write is a no-op or a dry run.
    Nothing(WriteResult),
    Propose(Proposal),
}

struct Proposal {
    txn: Txn,
    budget_mode: BudgetMode,
    warnings: Vec<String>,
    draft: hanse_store::object::Draft,
    /// Held until the transaction has completed.
    lock: Option<ClusterLock>,
}

async fn attempt(
    call: &Call<'_>,
    options: &WriteOptions,
    key: &Key,
    current: &Arc<Object>,
    compute: &mut (impl FnMut(&Value) -> Result<Desired, ApiError> + Send),
) -> Result<Option<Step>, ApiError> {
    call.expect_visible(key, current)?;
    let _trees = memory::hold(|| memory::write_bytes(&current.text()))?;
    let old = call.view.value(current).await?;
    let mut desired = call.view.converting(|| compute(&old)).await?;
    metadata::drop_zero_version(&mut desired.object);
    expect_version(call, key.name(), &desired.object, &old)?;
    // In a patch, a different uid is a change to an immutable field: 422, which clients do not retry.
    if call.path.verb != Verb::Patch || call.subresource == Subresource::Scale {
        expect_uid(call, key.name(), &desired.object, metadata::uid(&old))?;
    }
    let mut write = Write::begin((call, options), Some(old), desired).await?;
    let StatusCommit { conditions, mut operations, lock } = write.check().await?;
    let ends = ends(call, write.object());
    // Compare values, not bytes: defaulted fields may be in a different order than the stored ones.
    if !ends && call.view.passes(current) && write.object() == write.old() {
        return Ok(Some(Step::Nothing(WriteResult { bytes: current.bytes(), warnings: write.into_warnings() })));
    }
    let budget_mode = if ends { BudgetMode::Exempt } else { BudgetMode::of_change(call, write.object(), write.old()) };
    let (draft, warnings) = write.into_draft().await?;
    if !ends && current.is_of(&draft) {
        return Ok(Some(Step::Nothing(WriteResult { bytes: current.bytes(), warnings })));
    }
    let operation = if ends { Operation::Delete(key.clone()) } else { Operation::Put(key.clone(), draft.clone()) };
    operations.insert(0, operation);
    if options.dry_run {
        let state = call.home.read_linearizable().await?;
        budget_mode.check(call, &state, &operations).map_err(|refusal| write_rules::refused(call, key, refusal))?;
        // A dry run's response shows the object's current revision.
        return Ok(Some(Step::Nothing(WriteResult { bytes: stored(&draft, current.revision())?, warnings })));
    }
    let mut preconditions =
        vec![Precondition::ClusterHome(key.cluster()), Precondition::At(key.clone(), current.revision())];
    preconditions.extend(conditions);
    let txn = Txn { time_ms: call.now_ms(), preconditions, operations };
    Ok(Some(Step::Propose(Proposal { txn, budget_mode, warnings, draft, lock })))
}

/// Checks the client's `resourceVersion` against the stored one. Some kinds require one.
fn expect_version(call: &Call<'_>, name: &str, object: &Value, old: &Value) -> Result<(), ApiError> {
    match metadata::resource_version(object) {
        "" if !call.kind.unconditional_update => Err(write_rules::without_version(call, name)),
        "" => Ok(()),
        seen if seen == metadata::resource_version(old) => Ok(()),
        _ => Err(write_rules::modified(call.subject(name))),
    }
}

/// Submits the transaction. Returns `None` on a conflict with another write.
async fn propose(call: &Call<'_>, key: &Key, proposal: Proposal) -> Result<Option<WriteResult>, ApiError> {
    let outcome = proposal.budget_mode.submit(call, proposal.txn).await?;
    drop(proposal.lock);
    match outcome {
        Outcome::Done { first, .. } => {
            Ok(Some(WriteResult { bytes: stored(&proposal.draft, first)?, warnings: proposal.warnings }))
        }
        Outcome::Refused(
            Refusal::Changed { .. } | Refusal::Missing { .. } | Refusal::Exists { .. } | Refusal::NotEmpty { .. },
        ) => Ok(None),
        Outcome::Refused(refusal) => Err(write_rules::refused(call, key, refusal)),
    }
}

/// Treats a uid in the body as a precondition. `own` is the stored object's uid, or empty if there is no such object.
pub(crate) fn expect_uid(call: &Call<'_>, name: &str, object: &Value, own: &str) -> Result<(), ApiError> {
    let desired = metadata::uid(object);
    if desired.is_empty() || desired == own {
        return Ok(());
    }
    let why = format!("Precondition failed: UID in precondition: {desired}, UID in object meta: {own}");
    Err(ApiError::Conflict(call.subject(name), why))
}

/// Whether the change removes the last finalizer of a terminating object, and so deletes it. Excludes a LogicalCluster,
/// which waits for its content and is deleted with it.
fn ends(call: &Call<'_>, object: &Value) -> bool {
    let waits = |list: Option<&Value>| list.and_then(Value::as_array).is_some_and(|list| !list.is_empty());
    metadata::is_deleting(object)
        && !write_rules::is_logical_cluster(call.kind)
        && metadata::finalizers(object).next().is_none()
        && !(write_rules::is_namespace(call.kind) && waits(object.pointer("/spec/finalizers")))
        && matches!(call.subresource, Subresource::Object | Subresource::Finalize)
}
