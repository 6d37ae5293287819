//! PUT and PATCH of Workspaces. Each writes the row at the workspace's home.
//!
//! A write that a move of the workspace overtakes has changed nothing, and looks for the home again.

use std::sync::Arc;

use bytes::Bytes;
use hanse_base::id::{ClusterId, GroupId};
use hanse_schema::kind::Subresource;
use hanse_schema::metadata;
use hanse_store::key::Key;
use hanse_store::state::State;
use hanse_store::txn::{self, Outcome, Precondition, Refusal, Txn};
use hanse_store::workspace::shard::{SHARD_HASH, SHARD_NAME};
use http::StatusCode;
use http::header::{ACCEPT, CONTENT_TYPE, HeaderValue};
use http_body_util::BodyExt;
use serde_json::Value;

use super::content;
use super::create::{self, projected, refused};
use super::row_write::{RowWrite, may_set_system_fields};
use super::{RowView, Sender, budget, merge, row};
use hanse_api_admission::budget::BudgetMode;
use hanse_api_admission::write_rules;
use hanse_api_http::body::{Body, Response};
use hanse_api_http::federation::envelope::{forwarded_response, with_warnings};
use hanse_api_http::federation::{ForwardedResponse, Purpose, moving};
use hanse_api_http::headers::ROW_VERSION;
use hanse_api_http::limits::REVISION_TIMEOUT;
use hanse_api_http::negotiate;
use hanse_api_http::query::WriteOptions;
use hanse_api_http::request::Verb;
use hanse_api_http::response;
use hanse_api_http::status::{ApiError, Subject};
use hanse_api_http::yaml::{YamlDocument, to_json};
use hanse_api_kinds::stored_object;
use hanse_api_kinds::stored_object::parsed;
use hanse_api_verbs::body::agree_on_name;
use hanse_api_verbs::body::decoded;
use hanse_api_verbs::call::Call;
use hanse_api_verbs::patch::Patch;
use hanse_api_verbs::response_format::ResponseFormat;
use hanse_api_verbs::server_side_apply::ApplyPatch;
use hanse_api_verbs::write::Desired;

/// Updates or patches a Workspace.
pub(crate) async fn change(call: &Call<'_>, sender: &Sender<'_>, body: Bytes) -> Result<Response, ApiError> {
    let form = ResponseFormat::of(call)?;
    let name = call.name()?;
    may_write_part(call, name)?;
    let intent = Intent::parse(call, &body)?;
    let key = call.key(name)?;
    let mut found = match find(call, sender, &key).await {
        Err(ApiError::NotFound(missing)) => return missing_one(call, sender, &intent, missing, body).await,
        found => found?,
    };
    if let Purpose::CreateWorkspace { .. } = call.purpose {
        // The forwarding region does not know the workspace yet. Repeating the create finds it already created, or the
        // name taken.
        return missing_one(call, sender, &intent, call.subject(name), body).await;
    }
    if found.row.owner == *call.home.group() {
        if let Some(response) = here(call, sender, &form, &key, &intent).await? {
            return Ok(response);
        }
        found = find(call, sender, &key).await?;
        if found.row.owner == *call.home.group() {
            return Err(moving::interrupted());
        }
    }
    let version = match &intent.resource_version {
        Some(desired) if *desired == found.resource_version() => Some(found.row.version),
        Some(_) => return Err(write_rules::modified(call.subject(name))),
        None => None,
    };
    let method = if call.path.verb == Verb::Update { "PUT" } else { "PATCH" };
    // A forwarded object lacks the fields of its region.
    if let Change::Replace(desired) = &intent.change
        && !sender.forwarded
    {
        may_set_system_fields(call, &desired.object, Some(&found.object))?;
    }
    let (body, dry_run) = (for_owner(&body, call.path.verb, &found.row.owner), intent.options.dry_run);
    let outbound = Outbound { method, rest: &sender.request.rest, version, body, dry_run };
    elsewhere(call, sender, &form, &key, &found.row, outbound).await
}

/// Handles a missing workspace: a server-side apply creates it, and other writes get 404.
async fn missing_one(
    call: &Call<'_>,
    sender: &Sender<'_>,
    intent: &Intent,
    missing: Subject,
    body: Bytes,
) -> Result<Response, ApiError> {
    match &intent.change {
        Change::Apply(applied) if call.subresource == Subresource::Object => {
            create::apply(call, sender, applied, &intent.options, body).await
        }
        _ => Err(ApiError::NotFound(missing)),
    }
}

fn may_write_part(call: &Call<'_>, name: &str) -> Result<(), ApiError> {
    if call.subresource == Subresource::Status && !call.user.is_master() {
        return Err(ApiError::forbidden(call.subject(name), "the status of a Workspace is written by the system"));
    }
    Ok(())
}

/// The client's parsed change.
struct Intent {
    change: Change,
    options: WriteOptions,
    /// The `resourceVersion` that the client sent.
    resource_version: Option<String>,
}

enum Change {
    Replace(Desired),
    Patch(Patch),
    Apply(ApplyPatch),
}

impl Intent {
    fn parse(call: &Call<'_>, body: &[u8]) -> Result<Self, ApiError> {
        let given = |text: &str| Some(text.to_owned()).filter(|text| !text.is_empty());
        if call.path.verb == Verb::Patch && negotiate::is_apply(call.header(CONTENT_TYPE)) {
            let options = WriteOptions::parse_apply(call.query)?;
            let applied = ApplyPatch::read(call, body, &options)?;
            let resource_version = given(applied.resource_version());
            return Ok(Self { change: Change::Apply(applied), options, resource_version });
        }
        if call.path.verb == Verb::Patch {
            Patch::type_of(call)?;
            let options = WriteOptions::parse(call.query, "PatchOptions")?;
            let patch = Patch::parse(call, body, &options)?;
            let resource_version = given(patch.resource_version());
            return Ok(Self { change: Change::Patch(patch), options, resource_version });
        }
        let options = WriteOptions::parse(call.query, "UpdateOptions")?;
        let (object, warnings) = decoded(call, body, options.field_validation)?;
        let name = call.name()?;
        agree_on_name(&object, name)?;
        let resource_version = given(metadata::resource_version(&object));
        // A forwarded request has the row's version instead.
        if resource_version.is_none() && !matches!(call.purpose, Purpose::WriteWorkspace { .. }) {
            return Err(write_rules::without_version(call, name));
        }
        Ok(Self { change: Change::Replace(Desired { object, warnings, managed: false }), options, resource_version })
    }

    fn compute(&self, call: &Call<'_>, old: &Value) -> Result<Desired, ApiError> {
        let mut desired = match &self.change {
            Change::Replace(desired) => {
                Desired { object: desired.object.clone(), warnings: desired.warnings.clone(), managed: false }
            }
            Change::Patch(patch) => patch.compute(call, old)?,
            Change::Apply(applied) => {
                let mut desired = applied.onto(call, Some(old), &self.options)?;
                content::keep_system_fields(call.user, &mut desired.object, old);
                desired
            }
        };
        if matches!(call.purpose, Purpose::WriteWorkspace { .. }) {
            adopt(&mut desired.object, old);
        }
        Ok(desired)
    }
}

/// Restores the region-specific fields that [`for_owner`] removed, from the home's own object.
fn adopt(object: &mut Value, old: &Value) {
    if let Some(metadata) = metadata::of_mut(object) {
        metadata::set_field(metadata, "resourceVersion", Value::from(metadata::resource_version(old)));
    }
    if let (Some(spec), Some(url)) = (object.get_mut("spec").and_then(Value::as_object_mut), old.pointer("/spec/URL")) {
        spec.entry("URL").or_insert_with(|| url.clone());
    }
    for key in [SHARD_NAME, SHARD_HASH] {
        if let Some(value) = metadata::annotation(old, key) {
            stored_object::set_annotation(object, key, value);
        }
    }
}

/// A Workspace and its row.
pub(crate) struct StoredWorkspace {
    pub(crate) row: RowView,
    pub(crate) object: Value,
}

impl StoredWorkspace {
    pub(crate) fn in_state(call: &Call<'_>, state: &State, key: &Key) -> Result<Self, ApiError> {
        let (object, row) =
            state.get(key).zip(row(state, key)).ok_or_else(|| ApiError::NotFound(call.subject(key.name())))?;
        call.expect_visible(key, object)?;
        Ok(Self { row, object: parsed(&object.bytes())? })
    }

    fn resource_version(&self) -> &str {
        metadata::resource_version(&self.object)
    }
}

/// Reads the Workspace with a linearizable read in this region.
pub(crate) async fn find(call: &Call<'_>, sender: &Sender<'_>, key: &Key) -> Result<StoredWorkspace, ApiError> {
    let state = settled(call, sender, key).await?;
    StoredWorkspace::in_state(call, &state, key)
}

/// A linearizable read of a state in which the workspace at the key is not about to arrive here. So this group serves
/// the workspace if it is the row's owner.
pub(crate) async fn settled(call: &Call<'_>, sender: &Sender<'_>, key: &Key) -> Result<Arc<State>, ApiError> {
    let state = call.home.read_linearizable().await?;
    let may_arrive = |id: &ClusterId| {
        state.cluster(id).is_none() && (state.transit(id).is_some() || moving::is_arriving(&state, id))
    };
    let Some(id) = state.workspace_row(key).map(|(id, _)| id).filter(may_arrive) else { return Ok(state) };
    drop(state);
    let from = moving::senders(call.headers).next_back().filter(|_| sender.forwarded);
    moving::arrival(&**call.home, &id, from).await?;
    let state = call.home.read_local();
    if moving::is_arriving(&state, &id) { Err(moving::interrupted()) } else { Ok(state) }
}

/// A write to forward to the row's owner.
pub(crate) struct Outbound<'a> {
    pub(crate) method: &'a str,
    pub(crate) rest: &'a str,
    pub(crate) version: Option<u64>,
    pub(crate) body: Bytes,
    pub(crate) dry_run: bool,
}

/// Forwards the write to the row's owner, and responds with this region's projection once that shows the write.
pub(crate) async fn elsewhere(
    call: &Call<'_>,
    sender: &Sender<'_>,
    form: &ResponseFormat,
    key: &Key,
    row: &RowView,
    outbound: Outbound<'_>,
) -> Result<Response, ApiError> {
    let dry_run = outbound.dry_run;
    let response = forward(call, sender, row, outbound).await?;
    if response.status != StatusCode::OK.as_u16() {
        return Ok(forwarded_response(response));
    }
    if sender.forwarded {
        // The first region responds with its own projection, and needs the row's version for that.
        let version = row_version(&response).map(HeaderValue::from);
        let mut response = forwarded_response(response);
        response.headers_mut().extend(version.map(|version| (ROW_VERSION, version)));
        return Ok(response);
    }
    if dry_run {
        let warnings =
            ForwardedResponse { status: response.status, headers: response.headers.clone(), body: Body::empty() };
        return Ok(with_warnings(form.object(StatusCode::OK, &as_here(call, key, response).await?)?, &warnings));
    }
    match shown(call, &row.id, row_version(&response)).await {
        Some(bytes) => Ok(with_warnings(form.object(StatusCode::OK, &bytes)?, &response)),
        None => Ok(forwarded_response(response)),
    }
}

async fn forward(
    call: &Call<'_>,
    sender: &Sender<'_>,
    row: &RowView,
    outbound: Outbound<'_>,
) -> Result<ForwardedResponse, ApiError> {
    let mut forwarded = sender.forwarded(call, outbound.method, outbound.rest, outbound.body)?;
    if sender.forwarded {
        forwarded.headers.push(moving::onward(&call.home.read_local(), &row.id, call.headers)?);
    }
    if outbound.method == "DELETE" {
        // The options were re-encoded as JSON, whatever their original encoding.
        forwarded.headers.retain(|(name, _)| name != CONTENT_TYPE.as_str());
        forwarded.headers.push((CONTENT_TYPE.as_str().to_owned(), "application/json".to_owned()));
    }
    if outbound.dry_run {
        // A dry run's result exists only in the response. Request JSON, and convert it for the client here.
        forwarded.headers.retain(|(name, _)| name != ACCEPT.as_str());
        forwarded.headers.push((ACCEPT.as_str().to_owned(), "application/json".to_owned()));
    }
    // A write that goes on keeps the conditions of the first region.
    let (id, version) = match call.purpose {
        Purpose::WriteWorkspace { id, version } => (id.as_ref().unwrap_or(&row.id), *version),
        Purpose::Plain | Purpose::CreateWorkspace { .. } => (&row.id, outbound.version),
    };
    forwarded.purpose = Purpose::WriteWorkspace { id: Some(id.clone()), version };
    Ok(call.services.federation.forward(&row.owner, forwarded).await?)
}

/// Converts the owner's response to this region's view of the Workspace: with this region's URL and the local object's
/// revision.
async fn as_here(call: &Call<'_>, key: &Key, response: ForwardedResponse) -> Result<Bytes, ApiError> {
    let broken = |why: String| ApiError::Internal(format!("the answer of the workspace's home cannot be read: {why}"));
    let body = response.body.collect().await.map_err(|error| broken(error.to_string()))?;
    let mut object = parsed(&body.to_bytes())?;
    let state = call.home.read_local();
    let url = object.pointer("/spec/URL").and_then(Value::as_str).and_then(|url| url.split_once("/clusters/"));
    if let (Some((_, path)), Some(region)) = (url, state.region()) {
        object["spec"]["URL"] = format!("{}/clusters/{path}", region.url).into();
    }
    set_revision(&mut object, &state, key);
    Ok(Bytes::from(object.to_string()))
}

/// A dry run's response shows the object's current revision.
fn set_revision(object: &mut Value, state: &State, key: &Key) {
    if let (Some(metadata), Some(stored)) = (metadata::of_mut(object), state.get(key)) {
        metadata::set_field(metadata, "resourceVersion", Value::from(stored.revision().to_string()));
    }
}

/// The row's current version, from the owner's response header.
pub(crate) fn row_version(response: &ForwardedResponse) -> Option<u64> {
    let header = response.headers.iter().find(|(name, _)| name == ROW_VERSION.as_str());
    header.and_then(|(_, version)| version.parse().ok())
}

/// Waits for this region's projection of a row at `version` or later. `None` on timeout.
pub(crate) async fn shown(call: &Call<'_>, id: &ClusterId, version: Option<u64>) -> Option<Bytes> {
    projected(&*merge::merged(call.home, id, version?).await?, id)
}

/// Removes the region-specific fields from a body: `resourceVersion` and, for a PUT, `spec.URL`. A PUT names the
/// shard as version 0.2.0 does, which would refuse the write otherwise.
fn for_owner(body: &Bytes, verb: Verb, owner: &GroupId) -> Bytes {
    // JSON is valid YAML, so a body sent as YAML still matches its content type.
    let Ok(YamlDocument { mut value, .. }) = to_json(body) else { return body.clone() };
    if let Some(metadata) = value.get_mut("metadata").and_then(Value::as_object_mut) {
        metadata.shift_remove("resourceVersion");
    }
    if verb == Verb::Update
        && let Some(spec) = value.get_mut("spec").and_then(Value::as_object_mut)
    {
        spec.shift_remove("URL");
    }
    if verb == Verb::Update
        && let Some(Value::Object(annotations)) = value.pointer_mut("/metadata/annotations")
        && annotations.shift_remove(SHARD_HASH).is_some()
    {
        annotations.insert(SHARD_NAME.to_owned(), owner.as_str().into());
    }
    Bytes::from(value.to_string())
}

/// Writes a row that this group owns. Retries on conflict until the request times out. Each round ends in a response or
/// waits for a commit. Returns `None` if the workspace has left.
async fn here(
    call: &Call<'_>,
    sender: &Sender<'_>,
    form: &ResponseFormat,
    key: &Key,
    intent: &Intent,
) -> Result<Option<Response>, ApiError> {
    loop {
        let StoredWorkspace { row, object: old } = find(call, sender, key).await?;
        if row.owner != *call.home.group() {
            return Ok(None);
        }
        expect_row(call, key, &row)?;
        let mut desired = intent.compute(call, &old)?;
        let seen = metadata::resource_version(&desired.object);
        if !seen.is_empty() && seen != metadata::resource_version(&old) {
            return Err(write_rules::modified(call.subject(key.name())));
        }
        content::keep_finalizer(&mut desired.object);
        let before = content::of_row(&old);
        let deleting = metadata::is_deleting(&old);
        let (object, warnings) =
            RowWrite::begin(call, sender, &intent.options, Some(old.clone()), desired).await?.finish().await?;
        let (parent, content) = (key.cluster(), content::of_row(&object));
        budget::admit(call, (&parent, key.name()), &object, &old).await?;
        let (id, version, is_same) = (row.id.clone(), row.version, content == before);
        let operations = vec![txn::Operation::UpdateWorkspace { id, version, content, deleting }];
        let budget_mode = budget::mode(call, &object, &old);
        if intent.options.dry_run && !is_same {
            let fits = budget_mode.check(call, &call.home.read_local(), &operations);
            fits.map_err(|refusal| refused(call, key.name(), &parent, refusal))?;
        }
        if intent.options.dry_run || is_same {
            return answered(form, &Bytes::from(object.to_string()), row.version, &warnings).map(Some);
        }
        if let Some(bytes) = submit(call, key, &row, budget_mode, vec![], operations).await?.or_written(&object) {
            return answered(form, &bytes, version.saturating_add(1), &warnings).map(Some);
        }
    }
}

pub(crate) fn answered(
    form: &ResponseFormat,
    bytes: &Bytes,
    version: u64,
    warnings: &[String],
) -> Result<Response, ApiError> {
    let mut response = form.object(StatusCode::OK, bytes)?;
    response.headers_mut().insert(ROW_VERSION, HeaderValue::from(version));
    response::warn(&mut response, warnings);
    Ok(response)
}

/// Checks that a forwarded write targets this workspace, at the row version that the client saw.
pub(crate) fn expect_row(call: &Call<'_>, key: &Key, row: &RowView) -> Result<(), ApiError> {
    let Purpose::WriteWorkspace { id, version } = call.purpose else { return Ok(()) };
    if id.as_ref().is_some_and(|id| *id != row.id) || version.is_some_and(|version| version != row.version) {
        return Err(write_rules::modified(call.subject(key.name())));
    }
    Ok(())
}

/// The outcome of a proposed row write.
pub(crate) enum RowOutcome {
    /// The row was written. Holds the projected Workspace.
    Shown(Bytes),
    /// The row was written and has since been removed: the controller removes an empty workspace as soon as it sees the
    /// deletion mark.
    Gone,
    /// Another write changed the row first, or the workspace has moved.
    Overtaken,
}

impl RowOutcome {
    /// The projected Workspace, or `object` if it no longer exists. `None` if nothing was written.
    pub(crate) fn or_written(self, object: &Value) -> Option<Bytes> {
        match self {
            Self::Shown(bytes) => Some(bytes),
            Self::Gone => Some(Bytes::from(object.to_string())),
            Self::Overtaken => None,
        }
    }
}

/// Proposes a write of the row.
pub(crate) async fn submit(
    call: &Call<'_>,
    key: &Key,
    row: &RowView,
    budget_mode: BudgetMode,
    preconditions: Vec<Precondition>,
    operations: Vec<txn::Operation>,
) -> Result<RowOutcome, ApiError> {
    let last = match budget_mode.submit(call, Txn { time_ms: call.now_ms(), preconditions, operations }).await? {
        Outcome::Done { last, .. } => last,
        Outcome::Refused(Refusal::Changed { .. }) => return Ok(RowOutcome::Overtaken),
        Outcome::Refused(Refusal::NotHome { cluster })
            if cluster == row.id && moving::has_moved(&call.home.read_local(), &row.id) =>
        {
            return Ok(RowOutcome::Overtaken);
        }
        Outcome::Refused(refusal) => return Err(refused(call, key.name(), &key.cluster(), refusal)),
    };
    let state = call.home.read_from(last, REVISION_TIMEOUT).await?;
    Ok(projected(&state, &row.id).map_or(RowOutcome::Gone, RowOutcome::Shown))
}

/// The dry run of [`submit`]: returns the projected Workspace without a proposal.
pub(crate) fn rehearse(
    call: &Call<'_>,
    key: &Key,
    state: &State,
    row: &RowView,
    operations: Vec<txn::Operation>,
) -> Result<Bytes, ApiError> {
    let fits = BudgetMode::Full.check(call, state, &operations);
    let txn = Txn { time_ms: call.now_ms(), preconditions: vec![], operations };
    let next = fits
        .and_then(|()| state.rehearsed(txn))
        .map_err(|refusal| refused(call, key.name(), &key.cluster(), refusal))?;
    let shown = projected(&next, &row.id).ok_or_else(|| ApiError::NotFound(call.subject(key.name())))?;
    let mut object = parsed(&shown)?;
    set_revision(&mut object, state, key);
    Ok(Bytes::from(object.to_string()))
}
