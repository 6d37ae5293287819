//! Read, compute, propose; again when somebody else came between. The common part of update, patch and apply.
//!
//! The first attempt reads the local replica, which is nearly always new enough: what it proposes holds only at the
//! revision that was read. Whatever would be answered without a proposal (an error, a change of nothing) is decided on a
//! state that holds everything acknowledged.
//!
//! As upstream, attempts are not counted: one is lost only to somebody else's success, and the request's own time ends
//! them ([`REQUEST_PATIENCE`](hanse_api_http::limits::REQUEST_PATIENCE)). A client that says which version it has seen is refused
//! at once.

use std::sync::Arc;

use hanse_schema::kind::Part;
use hanse_schema::metadata;
use hanse_store::key::Key;
use hanse_store::object::Object;
use hanse_store::state::State;
use hanse_store::txn::{Operation, Outcome, Precondition, Refusal, Txn};
use http::StatusCode;
use serde_json::Value;

use crate::call::Call;
use crate::create::store_new;
use crate::write::{Changed, Wanted, Write};
use hanse_api_admission::write_rules;
use hanse_api_http::query::WriteOptions;
use hanse_api_http::request::Verb;
use hanse_api_http::status::Failure;
use hanse_api_kinds::cluster_lock::ClusterLock;
use hanse_api_kinds::definitions::Settled;
use hanse_api_kinds::stored_object::stored;

/// Changes the object as [`change`] does, or makes the one that `new` gives where there is none. The status tells which.
///
/// # Errors
/// As [`change`]; whatever `new` says, and what a new object is refused for.
pub(crate) async fn change_or_create(
    call: &Call<'_>,
    name: &str,
    options: &WriteOptions,
    mut compute: impl FnMut(&Value) -> Result<Wanted, Failure> + Send,
    new: impl Fn() -> Result<Wanted, Failure> + Send,
) -> Result<(StatusCode, Changed), Failure> {
    loop {
        if let Some(changed) = change(call, name, options, &mut compute).await? {
            return Ok((StatusCode::OK, changed));
        }
        match store_new(call, new()?, options).await {
            // Somebody else was first, and what they have made is there to be changed. Where admission has given the object
            // the name of another one, it would be found taken for ever.
            Err(Failure::AlreadyExists(taken)) if taken.name == name => {}
            created => {
                return Ok((StatusCode::CREATED, created?));
            }
        }
    }
}

/// Changes the object to what `compute` makes of the stored one. `None`: there is no such object.
///
/// # Errors
/// 409 when the client's `resourceVersion` is not the stored one; whatever `compute` and the checks say.
pub(crate) async fn change(
    call: &Call<'_>,
    name: &str,
    options: &WriteOptions,
    mut compute: impl FnMut(&Value) -> Result<Wanted, Failure> + Send,
) -> Result<Option<Changed>, Failure> {
    let key = call.key(name)?;
    let mut state = call.home.view();
    let mut newest = false;
    // From the second round on the state is the newest: a round ends in an answer, or waits for a commit.
    loop {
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
        state = call.home.read().await?;
        newest = true;
    }
}

/// What was stored, in the version of the request.
async fn shown(call: &Call<'_>, decided: Result<Option<Changed>, Failure>) -> Result<Option<Changed>, Failure> {
    let Some(Changed { bytes, warnings }) = decided? else { return Ok(None) };
    Ok(Some(Changed { bytes: call.view.written(bytes).await?, warnings }))
}

/// Whether the object in the state is what everybody sees.
pub(crate) async fn is_newest(call: &Call<'_>, key: &Key, state: &State) -> Result<bool, Failure> {
    let newest = call.home.read().await?;
    let revision = |state: &State| state.get(key).map(|object| object.revision());
    Ok(revision(&newest) == revision(state))
}

enum Step {
    /// The object is already what it is to be, or the run is dry.
    Nothing(Changed),
    Propose(Proposal),
}

struct Proposal {
    txn: Txn,
    warnings: Vec<String>,
    draft: hanse_store::object::Draft,
    /// Held until the transaction has happened.
    lock: Option<ClusterLock>,
}

async fn attempt(
    call: &Call<'_>,
    options: &WriteOptions,
    key: &Key,
    current: &Arc<Object>,
    compute: &mut (impl FnMut(&Value) -> Result<Wanted, Failure> + Send),
) -> Result<Option<Step>, Failure> {
    call.expect_visible(key, current)?;
    let old = call.view.value(current).await?;
    let mut wanted = call.view.converting(|| compute(&old)).await?;
    metadata::drop_zero_version(&mut wanted.object);
    expect_version(call, key.name(), &wanted.object, &old)?;
    // In a patch, another uid is a change of an immutable field: 422, on which clients do not try again.
    if call.path.verb != Verb::Patch || call.part == Part::Scale {
        expect_uid(call, key.name(), &wanted.object, metadata::uid(&old))?;
    }
    let mut write = Write::begin((call, options), Some(old), wanted).await?;
    let Settled { conditions, mut operations, lock } = write.check().await?;
    let ends = ends(call, write.object());
    // Defaults may stand in another order than they were stored in.
    if !ends && call.view.passes(current) && write.object() == write.old() {
        return Ok(Some(Step::Nothing(Changed { bytes: current.bytes(), warnings: write.into_warnings() })));
    }
    let (draft, warnings) = write.into_draft().await?;
    if !ends && current.is_of(&draft) {
        return Ok(Some(Step::Nothing(Changed { bytes: current.bytes(), warnings })));
    }
    if options.dry_run {
        // Its answer shows the revision that the object has.
        return Ok(Some(Step::Nothing(Changed { bytes: stored(&draft, current.revision())?, warnings })));
    }
    let operation = if ends { Operation::Delete(key.clone()) } else { Operation::Put(key.clone(), draft.clone()) };
    let mut preconditions =
        vec![Precondition::ClusterHome(key.cluster()), Precondition::At(key.clone(), current.revision())];
    preconditions.extend(conditions);
    operations.insert(0, operation);
    let txn = Txn { time_ms: call.now_ms(), preconditions, operations };
    Ok(Some(Step::Propose(Proposal { txn, warnings, draft, lock })))
}

/// The version that a client says it has seen must be the stored one. Some kinds ask for one.
fn expect_version(call: &Call<'_>, name: &str, object: &Value, old: &Value) -> Result<(), Failure> {
    match metadata::resource_version(object) {
        "" if !call.kind.unconditional_update => Err(write_rules::without_version(call, name)),
        "" => Ok(()),
        seen if seen == metadata::resource_version(old) => Ok(()),
        _ => Err(write_rules::modified(call.subject(name))),
    }
}

/// `None`: somebody else came first.
async fn propose(call: &Call<'_>, key: &Key, proposal: Proposal) -> Result<Option<Changed>, Failure> {
    let outcome = call.home.submit(proposal.txn).await?;
    drop(proposal.lock);
    match outcome {
        Outcome::Done { first, .. } => {
            Ok(Some(Changed { bytes: stored(&proposal.draft, first)?, warnings: proposal.warnings }))
        }
        Outcome::Refused(
            Refusal::Changed { .. } | Refusal::Missing { .. } | Refusal::Exists { .. } | Refusal::NotEmpty { .. },
        ) => Ok(None),
        Outcome::Refused(refusal) => Err(write_rules::refused(call, key, refusal)),
    }
}

/// A body with a uid means the object that has it, and no other. `own` is the stored object's; empty where there is none.
pub(crate) fn expect_uid(call: &Call<'_>, name: &str, object: &Value, own: &str) -> Result<(), Failure> {
    let wanted = metadata::uid(object);
    if wanted.is_empty() || wanted == own {
        return Ok(());
    }
    let why = format!("Precondition failed: UID in precondition: {wanted}, UID in object meta: {own}");
    Err(Failure::Conflict(call.subject(name), why))
}

/// Whether the change takes away the last thing that a deletion has waited for. A LogicalCluster waits for all that is in it, and
/// goes with that.
fn ends(call: &Call<'_>, object: &Value) -> bool {
    let waits = |list: Option<&Value>| list.and_then(Value::as_array).is_some_and(|list| !list.is_empty());
    metadata::is_deleting(object)
        && !write_rules::is_logical_cluster(call.kind)
        && metadata::finalizers(object).next().is_none()
        && !(write_rules::is_namespace(call.kind) && waits(object.pointer("/spec/finalizers")))
        && matches!(call.part, Part::Object | Part::Finalize)
}
