//! Creates a Workspace, by POST or by its first server-side apply.

use bytes::Bytes;
use hanse_base::id::{ClusterId, GroupId};
use hanse_schema::decode::FieldValidation;
use hanse_schema::decode::object::redecode;
use hanse_schema::{default, metadata};
use hanse_store::drill;
use hanse_store::state::State;
use hanse_store::txn::{NewWorkspace, Operation, Outcome, Precondition, Refusal, Txn};
use http::StatusCode;
use http::header::HeaderValue;
use serde_json::Value;

use super::content::{self, NewCluster};
use super::parent_admission::is_strict;
use super::row_write::{RowWrite, may_set_system_fields};
use super::types::Inheritance;
use super::{Sender, budget, merge, placement, types, whereabouts};
use crate::spec::WorkspaceSpec;
use hanse_api_admission::budget::BudgetMode;
use hanse_api_admission::write_rules;
use hanse_api_context::services::Services;
use hanse_api_export::defaults;
use hanse_api_http::body::Response;
use hanse_api_http::federation::envelope::{forwarded_response, with_warnings};
use hanse_api_http::federation::{ForwardError, NameReservation, Purpose};
use hanse_api_http::headers::ROW_VERSION;
use hanse_api_http::lifecycle::INITIALIZING;
use hanse_api_http::limits::{ATTEMPTS_MAX, REVISION_TIMEOUT};
use hanse_api_http::query::WriteOptions;
use hanse_api_http::response;
use hanse_api_http::status::{ApiError, Subject};
use hanse_api_kinds::logical_cluster::pending;
use hanse_api_kinds::shard;
use hanse_api_kinds::stored_object::parsed;
use hanse_api_mount::by_url;
use hanse_api_verbs::body::decoded;
use hanse_api_verbs::call::Call;
use hanse_api_verbs::create::generated_name;
use hanse_api_verbs::response_format::ResponseFormat;
use hanse_api_verbs::server_side_apply::ApplyPatch;
use hanse_api_verbs::write::Desired;

/// Generated ids: 16 characters of base 36, as kcp's.
const ID_ALPHABET: &[u8] = b"abcdefghijklmnopqrstuvwxyz0123456789";
const ID_LENGTH: usize = 16;
/// The first version of a row.
const FIRST_VERSION: u64 = 1;
/// Creates a workspace, here or in the region that placement chooses.
pub(crate) async fn create(call: &Call<'_>, sender: &Sender<'_>, body: Bytes) -> Result<Response, ApiError> {
    let options = WriteOptions::parse(call.query, "CreateOptions")?;
    let (mut object, warnings) = decoded(call, &body, options.field_validation)?;
    if !metadata::resource_version(&object).is_empty() {
        return Err(ApiError::BadRequest("resourceVersion should not be set on objects to be created".to_owned()));
    }
    // Rows get `managedFields` only with their first apply: most workspaces never need them, and every region stores
    // every row.
    metadata::remove_field(&mut object, "managedFields");
    let desired = Desired { object, warnings, managed: true };
    place(call, sender, CreateRequest { desired, options: &options, method: "POST", body }).await
}

/// Creates a missing workspace for a server-side apply.
pub(crate) async fn apply(
    call: &Call<'_>,
    sender: &Sender<'_>,
    applied: &ApplyPatch,
    options: &WriteOptions,
    body: Bytes,
) -> Result<Response, ApiError> {
    let desired = applied.anew(call, options)?;
    place(call, sender, CreateRequest { desired, options, method: "PATCH", body }).await
}

/// A workspace to create.
struct CreateRequest<'a> {
    desired: Desired,
    options: &'a WriteOptions,
    /// The HTTP method and body for forwarding the request.
    method: &'static str,
    body: Bytes,
}

async fn place(call: &Call<'_>, sender: &Sender<'_>, new: CreateRequest<'_>) -> Result<Response, ApiError> {
    let CreateRequest { mut desired, options, method, body } = new;
    let form = ResponseFormat::of(call)?;
    // Before the default type is filled in.
    let WorkspaceSpec { of_type, has_mount, .. } = WorkspaceSpec::of(&desired.object);
    if has_mount && of_type.is_some() && !call.user.is_master() {
        return Err(ApiError::forbidden(
            call.subject(metadata::name(&desired.object)),
            "spec.type cannot be set for mounted workspaces",
        ));
    }
    default::defaults(call.kind, &mut desired.object);
    let id = match call.purpose {
        Purpose::CreateWorkspace { id } => id.clone(),
        Purpose::Plain | Purpose::WriteWorkspace { .. } => new_id(call.services)?,
    };
    let id = if call.cluster.is_some_and(|parent| drill::is_drill(parent.as_str())) { drill::marked(id) } else { id };
    match placed(call, sender, &desired.object)? {
        Some(group) if !options.dry_run => {
            write_rules::may_change(call, &desired.object, None)?;
            may_set_system_fields(call, &desired.object, None)?;
            elsewhere(call, sender, &form, &group, id, method, body).await
        }
        _ => here(call, sender, desired, options, &id).await,
    }
}

/// The id of a new logical cluster.
pub fn new_id(services: &Services) -> Result<ClusterId, ApiError> {
    let id = services.random.text(ID_ALPHABET, ID_LENGTH);
    ClusterId::new(&id).map_err(|error| ApiError::Internal(error.to_string()))
}

/// The group to forward the request to; `None` if the workspace is created here.
fn placed(call: &Call<'_>, sender: &Sender<'_>, object: &Value) -> Result<Option<GroupId>, ApiError> {
    let (state, own) = (call.home.read_local(), call.home.group().as_str());
    if sender.forwarded {
        return placement::expect_room(shard::capacity(&state, own), own, metadata::name(object)).map(|()| None);
    }
    let regions = call.services.federation.regions();
    let view = placement::place(object, metadata::name(object), &regions, &state)?;
    Ok((!view.local).then(|| view.group.clone()))
}

/// Forwards the creation to another region, and responds with this region's projection once it exists.
async fn elsewhere(
    call: &Call<'_>,
    sender: &Sender<'_>,
    form: &ResponseFormat,
    group: &GroupId,
    id: ClusterId,
    method: &str,
    body: Bytes,
) -> Result<Response, ApiError> {
    let mut forwarded = sender.forwarded(call, method, &sender.request.rest, body)?;
    forwarded.purpose = Purpose::CreateWorkspace { id: id.clone() };
    let response = call.services.federation.forward(group, forwarded).await?;
    if response.status != StatusCode::CREATED.as_u16() {
        return Ok(forwarded_response(response));
    }
    let shown = match merge::merged(call.home, &id, FIRST_VERSION).await {
        Some(state) => projected(&state, &id),
        None => None,
    };
    match shown {
        Some(bytes) => Ok(with_warnings(form.object(StatusCode::CREATED, &bytes)?, &response)),
        None => Ok(forwarded_response(response)),
    }
}

/// This group's projected Workspace object for a logical cluster.
pub(crate) fn projected(state: &State, id: &ClusterId) -> Option<Bytes> {
    state.get(state.workspace_key(id)?).map(|object| object.bytes())
}

async fn here(
    call: &Call<'_>,
    sender: &Sender<'_>,
    mut desired: Desired,
    options: &WriteOptions,
    id: &ClusterId,
) -> Result<Response, ApiError> {
    let form = ResponseFormat::of(call)?;
    let parent = call.cluster.ok_or(ApiError::MethodNotServed)?;
    let prefix = metadata::generate_name(&desired.object).to_owned();
    let generated = metadata::name(&desired.object).is_empty() && !prefix.is_empty();
    let mut inherited = Box::pin(types::resolve(call, parent, &desired.object)).await;
    inherited.iter().for_each(|inherited| content::inherit(&mut desired.object, inherited, call.user));
    let resolved = WorkspaceSpec::of(&desired.object).of_type;
    let mut row = RowWrite::begin(call, sender, options, None, desired).await?;
    if WorkspaceSpec::of(row.write.object()).of_type != resolved {
        inherited = Box::pin(types::resolve(call, parent, row.write.object())).await;
    }
    inherited.iter().for_each(|inherited| content::inherit(row.write.object_mut(), inherited, call.user));
    for _ in 0..ATTEMPTS_MAX {
        if generated {
            row.write.renew(Some(&generated_name(call, &prefix)));
        }
        // Report validation errors before permission errors.
        row.write.validate()?;
        let inherited = inherited.as_ref().map_err(ApiError::clone)?;
        budget::admit(call, (parent, metadata::name(row.write.object())), row.write.object(), row.write.old()).await?;
        row.approve().await?;
        let quotas = row.quotas().await?;
        let object = if generated { row.write.object().clone() } else { row.write.object_mut().take() };
        match make(call, object, inherited, (parent, id), quotas, options.dry_run).await {
            Err(ApiError::AlreadyExists(_)) if generated => {}
            Err(failure) => return Err(failure),
            Ok(bytes) => {
                let mut response = form.object(StatusCode::CREATED, &bytes)?;
                response.headers_mut().insert(ROW_VERSION, HeaderValue::from(FIRST_VERSION));
                response::warn(&mut response, &row.write.into_warnings());
                return Ok(response);
            }
        }
    }
    Err(ApiError::GenerateNameConflict(call.subject(metadata::name(row.write.object()))))
}

/// Commits the row, its name reservation, and the logical cluster with its initial objects in one transaction.
pub(super) async fn make(
    call: &Call<'_>,
    mut object: Value,
    inherited: &Inheritance,
    (parent, id): (&ClusterId, &ClusterId),
    quotas: Vec<Precondition>,
    dry_run: bool,
) -> Result<Bytes, ApiError> {
    let (bindings, are_bound) = defaults::first(call, id, &inherited.exports).await?;
    content::await_controllers(&mut object, inherited);
    if drill::is_drill(id.as_str()) {
        // The initializers and terminators of its type would never see it.
        object["status"] = Value::Object(Default::default());
    }
    if !are_bound {
        object["status"]["initializers"] = pending(&object, &INITIALIZING).chain([defaults::INITIALIZER]).collect();
    }
    content::ready(&mut object, id, call.user);
    by_url::mark(&mut object);
    // Canonicalize, so that a later identical write is recognized as a no-op.
    let object = &redecode(call.kind, &object, FieldValidation::Ignore)?.value;
    let name = metadata::name(object);
    let view = call.home.read_local();
    let path = view.tree().path_or_id(parent);
    let new = NewCluster {
        id,
        path: &format!("{path}:{name}"),
        url: &call.services.url,
        root_ca: &call.services.root_ca,
        user: Some(call.user),
        owner: Some((parent, object)),
        now: &call.now_text(),
    };
    let mut objects = content::first_objects(&new, &*call.services.random)?;
    objects.extend(bindings);
    let mut preconditions = if view.home_of(parent) == Some(call.home.group()) {
        vec![Precondition::ClusterLive(parent.clone())]
    } else {
        vec![]
    };
    // A home is asked for in `root`, and only the group that serves `root` may take its id.
    preconditions.extend(call.cluster.filter(|asked| *asked != parent).cloned().map(Precondition::ClusterHome));
    preconditions.extend(quotas);
    let workspace = NewWorkspace {
        id: id.clone(),
        parent: parent.clone(),
        name: name.to_owned(),
        reserved: true,
        content: content::of_row(object),
        objects,
    };
    let mut operations = vec![Operation::CreateWorkspace(workspace)];
    expect_budget(call, (parent, name), &operations).await?;
    // A dry run must not reserve the name at the parent's home, so it relies on this region's state.
    let reserved = dry_run || reserve(call, &view, parent, id, name).await?;
    if let Some(Operation::CreateWorkspace(workspace)) = operations.first_mut() {
        workspace.reserved = reserved;
    }
    let txn = Txn { time_ms: call.now_ms(), preconditions, operations };
    if dry_run {
        let next = view.rehearsed(txn).map_err(|refusal| refused(call, name, parent, refusal))?;
        return unstored(projected(&next, id));
    }
    let last = match BudgetMode::Full.submit(call, txn).await? {
        Outcome::Done { last, .. } => last,
        Outcome::Refused(Refusal::Exists { what }) if what == id.as_str() => {
            return repeated(call, (parent, id), name).await;
        }
        // The state machine checks budgets before names.
        Outcome::Refused(Refusal::OverBudget(_)) if call.home.read_local().tree().child(parent, name).is_some() => {
            return repeated(call, (parent, id), name).await;
        }
        Outcome::Refused(refusal) => return Err(refused(call, name, parent, refusal)),
    };
    let state = call.home.read_from(last, REVISION_TIMEOUT).await?;
    projected(&state, id).ok_or_else(not_shown)
}

/// Checks the budgets before the name is reserved, because a reservation would block the next attempt. Leaves a taken
/// name to the transaction.
async fn expect_budget(
    call: &Call<'_>,
    (parent, name): (&ClusterId, &str),
    operations: &[Operation],
) -> Result<(), ApiError> {
    if BudgetMode::Full.check(call, &call.home.read_local(), operations).is_ok() {
        return Ok(());
    }
    let state = call.home.read_linearizable().await?;
    if state.tree().child(parent, name).is_some() {
        return Ok(());
    }
    BudgetMode::Full.check(call, &state, operations).map_err(|refusal| refused(call, name, parent, refusal))
}

fn not_shown() -> ApiError {
    ApiError::Internal("a workspace was made and is not shown".to_owned())
}

/// Handles a taken id: succeeds if this same request was sent twice, and fails if another workspace has the id.
async fn repeated(call: &Call<'_>, (parent, id): (&ClusterId, &ClusterId), name: &str) -> Result<Bytes, ApiError> {
    let state = call.home.read_linearizable().await?;
    let same = state.workspace_key(id).is_some_and(|key| key.name() == name && key.cluster_str() == parent.as_str());
    let bytes = if same { projected(&state, id) } else { None };
    bytes.ok_or_else(|| ApiError::AlreadyExists(call.subject(name)))
}

/// Removes `resourceVersion` from a dry run's response, because nothing was stored.
fn unstored(shown: Option<Bytes>) -> Result<Bytes, ApiError> {
    let mut object = parsed(&shown.ok_or_else(not_shown)?)?;
    metadata::remove_field(&mut object, "resourceVersion");
    Ok(Bytes::from(object.to_string()))
}

/// Reserves the name at the parent's home, and returns whether it is reserved. If that home is unreachable, the
/// creation proceeds without a reservation, unless the parent requires strict naming.
pub(crate) async fn reserve(
    call: &Call<'_>,
    view: &State,
    parent: &ClusterId,
    id: &ClusterId,
    name: &str,
) -> Result<bool, ApiError> {
    let Some(home) = view.home_of(parent).filter(|home| *home != call.home.group()) else { return Ok(true) };
    match Box::pin(whereabouts::reserve_name(call.services, home, (parent, name), id)).await {
        Ok(NameReservation::Granted) => Ok(true),
        Ok(NameReservation::Taken { .. }) => Err(ApiError::AlreadyExists(call.subject(name))),
        Ok(NameReservation::ParentMissing) => Err(parent_missing(parent)),
        Ok(NameReservation::ParentDeleting) => Err(parent_deleting(call, name, parent)),
        Err(error @ (ForwardError::Unreachable { .. } | ForwardError::Unknown { .. })) => {
            if is_strict(view, parent) {
                return Err(ApiError::Unavailable(format!(
                    "the parent asks for strict naming and its home cannot reserve the name: {error}; please try again"
                )));
            }
            tracing::info!(%parent, name, %error, "a workspace is made without a reserved name");
            Ok(false)
        }
    }
}

fn parent_missing(parent: &ClusterId) -> ApiError {
    ApiError::NotFound(Subject::new("core.kcp.io", "logicalclusters", parent.as_str()))
}

fn parent_deleting(call: &Call<'_>, name: &str, parent: &ClusterId) -> ApiError {
    ApiError::forbidden(
        call.subject(name),
        format!("unable to create a workspace in logical cluster {parent} because it is being terminated"),
    )
}

/// Translates a rejected transaction on a workspace's row into an API error.
pub(crate) fn refused(call: &Call<'_>, name: &str, parent: &ClusterId, refusal: Refusal) -> ApiError {
    match refusal {
        Refusal::Exists { .. } => ApiError::AlreadyExists(call.subject(name)),
        Refusal::Missing { .. } => parent_missing(parent),
        Refusal::Deleting { .. } => parent_deleting(call, name, parent),
        Refusal::Changed { .. } => write_rules::modified(call.subject(name)),
        Refusal::NotHome { cluster } => ApiError::Unavailable(format!(
            "this group is not the home of the logical cluster {cluster}, please try again"
        )),
        Refusal::NotEmpty { what } => ApiError::Conflict(call.subject(name), format!("{what} is not empty")),
        Refusal::Cycle { id } => ApiError::Conflict(call.subject(name), format!("{id} would become its own ancestor")),
        Refusal::Malformed { why } | Refusal::Forbidden { why } => {
            ApiError::BadRequest(format!("the workspace cannot be stored: {why}"))
        }
        Refusal::OverBudget(excess) => ApiError::OverLimit(call.subject(name), excess.to_string()),
        Refusal::OverQuota { quota, exceeded } => {
            ApiError::OverLimit(call.subject(name), write_rules::over_quota(&quota, &exceeded))
        }
    }
}
