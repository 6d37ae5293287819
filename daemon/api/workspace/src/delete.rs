//! DELETE of Workspaces. It marks the row at the workspace's home, and follows a move as a change does.

use bytes::Bytes;
use hanse_base::id::ClusterId;
use hanse_schema::metadata;
use hanse_store::key::Key;
use hanse_store::state::State;
use hanse_store::txn::{self, Precondition};
use http::StatusCode;
use serde_json::Value;

use super::change::{Outbound, StoredWorkspace, answered, elsewhere, expect_row, find, settled, submit};
use super::parent_admission::ParentAdmission;
use super::{Sender, content, merge, orphan};
use hanse_api_admission::Operation;
use hanse_api_admission::budget::BudgetMode;
use hanse_api_http::body::Response;
use hanse_api_http::federation::moving;
use hanse_api_http::query::ListOptions;
use hanse_api_http::status::ApiError;
use hanse_api_kinds::logical_cluster;
use hanse_api_kinds::stored_object::{self, parsed};
use hanse_api_verbs::call::Call;
use hanse_api_verbs::delete::mark;
use hanse_api_verbs::delete_options::DeleteOptions;
use hanse_api_verbs::list;
use hanse_api_verbs::response_format::ResponseFormat;
use hanse_api_verbs::selection::Selection;

/// Deletes one Workspace: marks it as terminating. Its logical cluster then accepts no new objects, and the home
/// empties it.
pub(crate) async fn delete(call: &Call<'_>, sender: &Sender<'_>, body: Bytes) -> Result<Response, ApiError> {
    let form = ResponseFormat::of(call)?;
    let options = DeleteOptions::of(call, &body)?;
    let key = call.key(call.name()?)?;
    delete_one(call, sender, &form, &key, &options).await
}

async fn delete_one(
    call: &Call<'_>,
    sender: &Sender<'_>,
    form: &ResponseFormat,
    key: &Key,
    options: &DeleteOptions,
) -> Result<Response, ApiError> {
    let mut found = find(call, sender, key).await?;
    if found.row.owner == *call.home.group() {
        let (state, id) = (call.home.read_local(), &found.row.id);
        // The deletion records the descendants that this region knows. Catch up first, so that it misses none that was
        // just acknowledged.
        if !metadata::is_deleting(&found.object) && (state.expects_children(id) || state.is_content_lost(id)) {
            Box::pin(merge::caught_up(&*call.services.federation)).await;
        }
        if let Some(response) = delete_here(call, sender, form, key, options).await? {
            return Ok(response);
        }
        found = find(call, sender, key).await?;
        if found.row.owner == *call.home.group() {
            return Err(moving::interrupted());
        }
    }
    options.expect(call, key.name(), &found.object)?;
    let version = options.resource_version.as_ref().map(|_| found.row.version);
    let body = options.for_owner();
    let rest = format!("/apis/{}/{}/workspaces/{}", call.kind.group, call.kind.version, key.name());
    let outbound = Outbound { method: "DELETE", rest: &rest, version, body, dry_run: options.dry_run };
    elsewhere(call, sender, form, key, &found.row, outbound).await
}

/// Marks a workspace that this group owns as terminating. Retries and returns as [`here`].
async fn delete_here(
    call: &Call<'_>,
    sender: &Sender<'_>,
    form: &ResponseFormat,
    key: &Key,
    options: &DeleteOptions,
) -> Result<Option<Response>, ApiError> {
    let parent = key.cluster();
    let mut admission = ParentAdmission::of(call, sender, &parent);
    loop {
        let state = settled(call, sender, key).await?;
        let found = StoredWorkspace::in_state(call, &state, key)?;
        if found.row.owner != *call.home.group() {
            return Ok(None);
        }
        expect_row(call, key, &found.row)?;
        options.expect(call, key.name(), &found.object)?;
        let deletion = Operation::delete(found.object.clone(), options.to_json(), options.dry_run);
        // As for other kinds, a `deletecollection` passes no name to admission.
        let name = call.path.name.as_deref().unwrap_or_default();
        let warnings = admission.check(name, &deletion).await?;
        if metadata::is_deleting(&found.object) {
            return answered(form, &Bytes::from(found.object.to_string()), found.row.version, &warnings).map(Some);
        }
        orphan::expect_nothing_whole_below(&state, &found.row.id, call.subject(key.name()))?;
        let mut object = found.object.clone();
        set_deleting(call, &mut object);
        if options.dry_run {
            return answered(form, &Bytes::from(object.to_string()), found.row.version, &warnings).map(Some);
        }
        let (id, version) = (found.row.id.clone(), found.row.version);
        let content = content::of_row(&object);
        let mut operations = vec![txn::Operation::UpdateWorkspace { id, version, content, deleting: true }];
        let preconditions = mark_cluster(call, &state, &found.row.id, &mut operations)?;
        let outcome = submit(call, key, &found.row, BudgetMode::Exempt, preconditions, operations).await?;
        if let Some(bytes) = outcome.or_written(&object) {
            return answered(form, &bytes, version.saturating_add(1), &warnings).map(Some);
        }
    }
}

fn set_deleting(call: &Call<'_>, object: &mut Value) {
    mark(call, object);
    logical_cluster::set_phase(object);
}

/// Marks the LogicalCluster as terminating in the same transaction.
fn mark_cluster(
    call: &Call<'_>,
    state: &State,
    id: &ClusterId,
    operations: &mut Vec<txn::Operation>,
) -> Result<Vec<Precondition>, ApiError> {
    let key = logical_cluster::key(id);
    let Some((key, stored)) = key.and_then(|key| state.get(&key).map(|stored| (key.clone(), stored))) else {
        return Ok(vec![]);
    };
    if stored.deleting() {
        return Ok(vec![]);
    }
    let mut object = parsed(&stored.bytes())?;
    set_deleting(call, &mut object);
    operations.push(txn::Operation::Put(key.clone(), stored_object::draft(&object)?));
    Ok(vec![Precondition::At(key, stored.revision())])
}

/// Deletes all Workspaces that a list would return, one by one, each at its home.
pub(crate) async fn delete_collection(call: &Call<'_>, sender: &Sender<'_>, body: Bytes) -> Result<Response, ApiError> {
    let form = ResponseFormat::of(call)?;
    let options = ListOptions::parse(call.query, false)?;
    let delete_options = DeleteOptions::of(call, &body)?;
    let selection = Selection::parse(call.kind, &options.label_selector, &options.field_selector)?.within(call.claim);
    let page = list::page(call, &options, &selection).await?;
    for (key, _) in &page.objects {
        match delete_one(call, sender, &form, key, &delete_options).await {
            Ok(response) if response.status() == StatusCode::OK || response.status() == StatusCode::NOT_FOUND => {}
            // Stop at the first failure; the client retries.
            Ok(refusal) => return Ok(refusal),
            Err(ApiError::NotFound(_)) => {}
            Err(failure) => return Err(failure),
        }
    }
    list::respond(call, &form, &page).await
}
