//! DELETE of a collection: deletes the objects that a list would return, in transactions of bounded size.

use std::sync::Arc;

use bytes::Bytes;
use hanse_store::key::Key;
use hanse_store::object::Object;
use hanse_store::txn::{Outcome, Precondition, Refusal, Txn};

use crate::call::Call;
use crate::delete::{delete_one, plan};
use crate::delete_options::DeleteOptions;
use crate::list;
use crate::response_format::ResponseFormat;
use crate::selection::Selection;
use hanse_api_admission::write_rules;
use hanse_api_http::body::Response;
use hanse_api_http::federation::moving;
use hanse_api_http::limits::DELETE_BATCH_MAX;
use hanse_api_http::query::ListOptions;
use hanse_api_http::response;
use hanse_api_http::status::ApiError;

/// A transaction ends with the object that reaches this size.
const BATCH_BYTES: usize = 1 << 20;

/// Deletes the objects and responds with their list.
pub(crate) async fn delete_collection(call: &Call<'_>, body: Bytes) -> Result<Response, ApiError> {
    let form = ResponseFormat::of(call)?;
    write_rules::may_delete(call, "")?;
    let options = ListOptions::parse(call.query, false)?;
    let delete_options = DeleteOptions::of(call, &body)?;
    let selection = Selection::parse(call.kind, &options.label_selector, &options.field_selector)?;
    let page = list::page(call, &options, &selection).await?;
    // The response needs memory, and its refusal must come before any deletion.
    let mut response = list::respond(call, &form, &page).await?;
    let mut warnings = Vec::new();
    if call.admission.concerns(call) || write_rules::is_of_people(call.kind) {
        // Each object passes admission separately, in a dry run too. Each user needs a record of the removal.
        delete_each(call, &page.objects, &delete_options, &mut warnings).await?;
    } else {
        let mut rest = page.objects.as_slice();
        while !rest.is_empty() {
            let (batch, later) = rest.split_at(batch_length(rest));
            delete_batch(call, batch, &delete_options).await?;
            rest = later;
        }
    }

    response::warn(&mut response, &warnings);
    Ok(response)
}

/// The number of objects for the next transaction. It holds each object that has finalizers, and the others' events
/// have them, even if all share their text in the state.
fn batch_length(objects: &[(Key, Arc<Object>)]) -> usize {
    let mut bytes = 0;
    let has_room = |(_, object): &&(Key, Arc<Object>)| {
        let is_full = bytes >= BATCH_BYTES;
        bytes += object.size();
        !is_full
    };
    objects.iter().take(DELETE_BATCH_MAX).take_while(has_room).count()
}

/// Deletes the objects one by one, and stops at the first error.
async fn delete_each(
    call: &Call<'_>,
    objects: &[(Key, Arc<Object>)],
    options: &DeleteOptions,
    warnings: &mut Vec<String>,
) -> Result<(), ApiError> {
    for (key, _) in objects {
        let mut told = Vec::new();
        match delete_one(call, key, options, &mut told).await {
            // The group has discarded it after a move, and the next home still has it.
            Err(ApiError::NotFound(_)) if moving::is_away(&call.home.read_local(), &key.cluster()) => {
                return Err(moving::interrupted());
            }
            // Another request has deleted it.
            Ok(_) | Err(ApiError::NotFound(_)) => {}
            Err(failure) => return Err(failure),
        }
        told.retain(|text| !warnings.contains(text));
        warnings.extend(told);
    }
    Ok(())
}

/// Deletes a batch in one transaction. On conflict, falls back to deleting one by one.
async fn delete_batch(call: &Call<'_>, batch: &[(Key, Arc<Object>)], options: &DeleteOptions) -> Result<(), ApiError> {
    let Some((first, _)) = batch.first() else { return Ok(()) };
    let mut preconditions = vec![Precondition::ClusterHome(first.cluster())];
    let mut operations = Vec::with_capacity(batch.len());
    for (key, object) in batch {
        preconditions.push(Precondition::At(key.clone(), object.revision()));
        operations.extend(plan(call, key, object, options)?.operation);
    }
    if operations.is_empty() || options.dry_run {
        return Ok(());
    }
    match call.home.submit(Txn { time_ms: call.now_ms(), preconditions, operations }).await? {
        Outcome::Done { .. } => return Ok(()),
        Outcome::Refused(Refusal::Changed { .. } | Refusal::Missing { .. }) => {}
        Outcome::Refused(refusal) => return Err(write_rules::refused(call, first, refusal)),
    }
    delete_each(call, batch, options, &mut Vec::new()).await
}
