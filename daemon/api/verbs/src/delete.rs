//! DELETE of one object: removes it at once, or marks it as terminating if it has finalizers.
//!
//! The garbage collector handles dependents. The propagation policy is recorded on the object, as the finalizer
//! `foregroundDeletion` or `orphan`.

use bytes::Bytes;
use hanse_schema::crd::status;
use hanse_schema::metadata::{self, FINALIZER_FOREGROUND, FINALIZER_ORPHAN};
use hanse_schema::types::meta::STATUS;
use hanse_store::key::Key;
use hanse_store::object::{Draft, Object, take_over};
use hanse_store::state::State;
use hanse_store::txn::{Operation, Outcome, Precondition, Refusal, Txn};
use http::StatusCode;
use serde_json::Value;

use crate::call::Call;
use crate::change::is_newest;
use crate::delete_options::{DeleteOptions, Propagation};
use crate::response_format::ResponseFormat;
use crate::withdrawal;
use crate::write::check_deletion;
use hanse_api_admission::write_rules;
use hanse_api_http::body::Response;
use hanse_api_http::memory;
use hanse_api_http::response;
use hanse_api_http::status::ApiError;
use hanse_api_kinds::crds::is_crd;
use hanse_api_kinds::stored_object;
use hanse_api_kinds::stored_object::parsed;
use hanse_api_kinds::stored_object::stored;
use hanse_api_publication::removal::Removal;

/// Deletes the object.
pub(crate) async fn delete(call: &Call<'_>, body: Bytes) -> Result<Response, ApiError> {
    let form = ResponseFormat::of(call)?;
    let options = DeleteOptions::of(call, &body)?;
    let name = call.name()?;
    write_rules::may_delete(call, name)?;
    let mut warnings = Vec::new();
    let key = call.key(name)?;
    let mut outcome = delete_one(call, &key, &options, &mut warnings).await?;
    if call.kind.is_workload() && !options.dry_run {
        outcome = Box::pin(withdrawal::awaited(call, &key, outcome)).await;
    }
    let mut response = match outcome {
        DeleteOutcome::Waiting(bytes) => form.object(StatusCode::OK, &call.view.written(bytes).await?),
        DeleteOutcome::Gone(bytes, _) if call.kind.shows_deleted() => form.object(StatusCode::OK, &bytes),
        DeleteOutcome::Gone(_, uid) => {
            form.typed(StatusCode::OK, (&STATUS, response::STATUS_KIND), success(call, name, &uid))
        }
    }?;
    response::warn(&mut response, &warnings);
    Ok(response)
}

/// The `Status` of a completed deletion.
fn success(call: &Call<'_>, name: &str, uid: &str) -> Bytes {
    let details = [("name", name), ("group", &*call.kind.group), ("kind", &*call.kind.plural), ("uid", uid)];
    let details: Value = details.into_iter().filter(|(_, text)| !text.is_empty()).collect();
    format!(r#"{{"kind":"Status","apiVersion":"v1","metadata":{{}},"status":"Success","details":{details}}}"#).into()
}

/// The result of deleting an object.
pub(crate) enum DeleteOutcome {
    /// The object was removed. Holds its last bytes and its uid.
    Gone(Bytes, String),
    /// The object is terminating and waits for its finalizers.
    Waiting(Bytes),
}

/// Deletes the object at the key. Retries on conflict until the request times out. Stores admission's warnings in
/// `warnings`.
pub(crate) async fn delete_one(
    call: &Call<'_>,
    key: &Key,
    options: &DeleteOptions,
    warnings: &mut Vec<String>,
) -> Result<DeleteOutcome, ApiError> {
    let mut state = call.home.read_local();
    let mut newest = false;
    // From the second round on, the read is linearizable: each round ends in a response or waits for a commit.
    loop {
        let _round = memory::round();
        let mut plan = match state.get(key) {
            Some(object) => plan(call, key, object, options),
            None => Err(ApiError::NotFound(call.subject(key.name()))),
        };
        if let (Ok(_), Some(object)) = (&plan, state.get(key)) {
            match admitted(call, object, options).await {
                Ok(told) => *warnings = told,
                Err(failure) => plan = Err(failure),
            }
        }
        // A response that needs no proposal is decided on a linearizable read.
        if options.dry_run || !matches!(&plan, Ok(Plan { operation: Some(_), .. })) {
            newest = newest || is_newest(call, key, &state).await?;
        }
        let uid = || state.get(key).and_then(|object| object.uid()).unwrap_or_default();
        match plan {
            Ok(Plan { operation: Some(operation), draft }) if !options.dry_run => {
                let revision = state.get(key).map(|object| object.revision()).unwrap_or_default();
                let preconditions =
                    vec![Precondition::ClusterHome(key.cluster()), Precondition::At(key.clone(), revision)];
                let gone = matches!(operation, Operation::Delete(_));
                let operations = [operation].into_iter().chain(removal(call, &state, key, uid)).collect();
                let txn = Txn { time_ms: call.now_ms(), preconditions, operations };
                match call.home.submit(txn).await? {
                    Outcome::Done { first, .. } => {
                        let bytes = stored(&draft, first)?;
                        return Ok(if gone {
                            DeleteOutcome::Gone(bytes, uid())
                        } else {
                            DeleteOutcome::Waiting(bytes)
                        });
                    }
                    Outcome::Refused(Refusal::Changed { .. } | Refusal::Missing { .. }) => {}
                    Outcome::Refused(refusal) => return Err(write_rules::refused(call, key, refusal)),
                }
            }
            Ok(Plan { operation, draft }) if newest => {
                let gone = matches!(operation, Some(Operation::Delete(_)));
                let bytes = match (operation, state.get(key)) {
                    // A dry run's response shows the object's current revision.
                    (Some(_), Some(object)) => stored(&draft, object.revision())?,
                    _ => draft.bytes,
                };
                return Ok(if gone { DeleteOutcome::Gone(bytes, uid()) } else { DeleteOutcome::Waiting(bytes) });
            }
            Err(failure) if newest => return Err(failure),
            Ok(_) | Err(_) => {}
        }
        state = call.home.read_linearizable().await?;
        newest = true;
    }
}

/// The records that end a user or an issuer in every region, and that a restore does not undo.
fn removal(call: &Call<'_>, state: &State, key: &Key, uid: impl Fn() -> String) -> Vec<Operation> {
    if !write_rules::is_of_people(call.kind) {
        return Vec::new();
    }
    Removal { resource: call.storage(), name: key.name().to_owned(), uid: uid(), removed_ms: call.now_ms() }.puts(state)
}

/// Runs the logical cluster's policies and webhooks on the deletion. Returns their warnings.
async fn admitted(call: &Call<'_>, object: &Object, options: &DeleteOptions) -> Result<Vec<String>, ApiError> {
    if !call.admission.concerns(call) {
        return Ok(Vec::new());
    }
    check_deletion(call, call.view.value(object).await?, options).await
}

/// The effect of a deletion on an object.
pub(crate) struct Plan {
    /// `None` if the object is already terminating and needs no change.
    pub(crate) operation: Option<Operation>,
    /// The object after the operation, or its last state.
    pub(crate) draft: Draft,
}

/// Decides whether to remove the object or mark it as terminating.
pub(crate) fn plan(call: &Call<'_>, key: &Key, object: &Object, options: &DeleteOptions) -> Result<Plan, ApiError> {
    call.expect_visible(key, object)?;
    let (bytes, gone) =
        (object.bytes(), || Plan { operation: Some(Operation::Delete(key.clone())), draft: object.draft() });
    let is_plain = matches!(
        options,
        DeleteOptions { uid: None, resource_version: None, propagation: None | Some(Propagation::Background), .. }
    );
    // Stored JSON keys have no escapes, so an object without this text has no finalizers and need not be parsed.
    if is_plain && !is_crd(call.kind) && memchr::memmem::find(&bytes, b"\"finalizers\"").is_none() {
        return Ok(gone());
    }
    let mut value = parsed(&bytes)?;
    options.expect(call, key.name(), &value)?;
    let held = value.pointer("/spec/finalizers").and_then(Value::as_array).is_some_and(|list| !list.is_empty());
    let collected = set_collection(&mut value, options.propagation);
    withdrawal::note_propagation(&mut value, options.propagation);
    if is_crd(call.kind) && !object.deleting() {
        status::begin_deletion(&mut value, &call.now_text());
    }
    let waits = metadata::finalizers(&value).next().is_some() || (write_rules::is_namespace(call.kind) && held);
    if !waits {
        return Ok(gone());
    }
    if object.deleting() && !collected {
        let mut draft = object.draft();
        draft.bytes = object.bytes();
        return Ok(Plan { operation: None, draft });
    }
    if !object.deleting() {
        mark(call, &mut value);
    }
    if !call.view.passes(object) {
        // Everything but the metadata still follows an earlier revision of the CRD.
        take_over(&mut value);
    }
    let draft = stored_object::draft(&value)?;
    Ok(Plan { operation: Some(Operation::Put(key.clone(), draft.clone())), draft })
}

/// Sets the garbage collector's finalizer for the propagation policy. Returns whether the finalizers changed. If the
/// client gave no policy, an existing finalizer stays (k8s.io/apiserver/pkg/registry/generic/registry).
fn set_collection(object: &mut Value, propagation: Option<Propagation>) -> bool {
    let Some(propagation) = propagation else { return false };
    let desired = match propagation {
        Propagation::Background => None,
        Propagation::Foreground => Some(FINALIZER_FOREGROUND),
        Propagation::Orphan => Some(FINALIZER_ORPHAN),
    };
    let before: Vec<&str> = metadata::finalizers(object).collect();
    let mut after: Vec<&str> =
        before.iter().copied().filter(|name| ![FINALIZER_FOREGROUND, FINALIZER_ORPHAN].contains(name)).collect();
    after.extend(desired);
    if after.len() == before.len() && after.iter().all(|name| before.contains(name)) {
        return false;
    }
    let after = Value::from(after);
    if let Some(metadata) = metadata::of_mut(object) {
        if after.as_array().is_some_and(Vec::is_empty) {
            metadata.shift_remove("finalizers");
        } else {
            metadata::set_field(metadata, "finalizers", after);
        }
    }
    true
}

/// Marks an object as being deleted.
pub fn mark(call: &Call<'_>, object: &mut Value) {
    match metadata::of_mut(object) {
        // Upstream sets only `deletionTimestamp` on these two kinds.
        Some(fields) if write_rules::is_namespace(call.kind) || is_crd(call.kind) => {
            metadata::set_field(fields, "deletionTimestamp", call.now_text().into())
        }
        _ => metadata::begin_deletion(object, &call.now_text()),
    }
    if write_rules::is_namespace(call.kind)
        && let Some(status) = object.get_mut("status").and_then(Value::as_object_mut)
    {
        status.insert("phase".to_owned(), Value::from("Terminating"));
    }
}
