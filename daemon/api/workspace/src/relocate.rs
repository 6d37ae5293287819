//! `POST .../workspaces/<name>/move` with `{"parent": "<path or id>", "name": "<new name>"}`: renames a workspace,
//! moves it to another parent, or both. An omitted field stays unchanged. The options are those of a create. Kubernetes
//! and kcp have no such request.

use bytes::Bytes;
use hanse_base::id::ClusterId;
use hanse_schema::metadata;
use hanse_store::drill::is_drill;
use hanse_store::state::ROOT;
use hanse_store::txn::{Operation, Precondition};
use http::StatusCode;
use serde::Deserialize;
use serde_json::{Value, json};

use super::change::{Outbound, RowOutcome, elsewhere, expect_row, rehearse, settled, submit};
use super::create::reserve;
use super::row_write::RowWrite;
use super::{Sender, arrival, budget, content, orphan, row, types};
use hanse_api_admission::budget::BudgetMode;
use hanse_api_admission::write_rules;
use hanse_api_authz::decision::NO_ENTRY;
use hanse_api_authz::rule::{Action, TENANCY};
use hanse_api_http::body::Response;
use hanse_api_http::federation::locate::locate;
use hanse_api_http::headers::ROW_VERSION;
use hanse_api_http::limits::ATTEMPTS_MAX;
use hanse_api_http::query::WriteOptions;
use hanse_api_http::request::ClusterText;
use hanse_api_http::response;
use hanse_api_http::status::{ApiError, Subject};
use hanse_api_kinds::stored_object::parsed;
use hanse_api_kinds::workspace_type::TYPE_CLUSTER;
use hanse_api_verbs::call::Call;
use hanse_api_verbs::response_format::ResponseFormat;
use hanse_api_verbs::write::Desired;

/// The request body: the new parent and name.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct Order {
    parent: Option<String>,
    name: Option<String>,
}

/// Moves the workspace, at its home.
pub(crate) async fn relocate(call: &Call<'_>, sender: &Sender<'_>, body: &Bytes) -> Result<Response, ApiError> {
    let form = ResponseFormat::of(call)?;
    let options = WriteOptions::parse(call.query, "CreateOptions")?;
    let dry_run = options.dry_run;
    let order: Order = serde_json::from_slice(body)
        .map_err(|error| ApiError::BadRequest(format!("the body must be {{\"parent\": .., \"name\": ..}}: {error}")))?;
    let name = call.name()?;
    let parent = parent(call, order.parent.as_deref()).await?;
    let new_name = order.name.unwrap_or_else(|| name.to_owned());
    if !hanse_base::id::is_segment(&new_name) {
        return Err(ApiError::BadRequest(format!("the name {new_name:?} is not a segment of a workspace path")));
    }
    may_move(call, name, &parent).await?;
    let key = call.key(name)?;
    for _ in 0..ATTEMPTS_MAX {
        let state = settled(call, sender, &key).await?;
        let row = row(&state, &key).ok_or_else(|| ApiError::NotFound(call.subject(name)))?;
        if row.owner != *call.home.group() {
            let order = json!({"parent": parent.as_str(), "name": new_name});
            let (rest, body) = (&*sender.request.rest, Bytes::from(order.to_string()));
            let outbound = Outbound { method: "POST", rest, version: None, body, dry_run };
            return elsewhere(call, sender, &form, &key, &row, outbound).await;
        }
        expect_row(call, &key, &row)?;
        if is_drill(parent.as_str()) && !is_drill(row.id.as_str()) {
            return Err(ApiError::forbidden(
                call.subject(name),
                "only drills stand below a drill: take another parent",
            ));
        }
        let stored = state.get(&key).ok_or_else(|| ApiError::NotFound(call.subject(name)))?;
        let old = parsed(&stored.bytes())?;
        let (before, deleting) = (content::of_row(&old), stored.deleting());
        let (object, warnings, quotas) = Box::pin(admitted(call, sender, &options, old, (&parent, &new_name))).await?;
        // A dry run must not reserve the name at the parent's home, so it relies on this region's state.
        let reserved = dry_run || reserve(call, &state, &parent, &row.id, &new_name).await?;
        let (id, mut version, mut operations) = (row.id.clone(), row.version, Vec::new());
        let content = content::of_row(&object);
        if content != before {
            operations.push(Operation::UpdateWorkspace { id: id.clone(), version, content, deleting });
            version = version.saturating_add(1);
        }
        operations.push(Operation::MoveWorkspace {
            id,
            version,
            parent: parent.clone(),
            name: new_name.clone(),
            reserved,
        });
        if dry_run {
            let mut response = form.object(StatusCode::OK, &rehearse(call, &key, &state, &row, operations)?)?;
            response.headers_mut().insert(ROW_VERSION, http::HeaderValue::from(row.version));
            response::warn(&mut response, &warnings);
            return Ok(response);
        }
        match submit(call, &key, &row, BudgetMode::Full, quotas, operations).await? {
            RowOutcome::Shown(bytes) => {
                let mut response = form.object(StatusCode::OK, &bytes)?;
                response.headers_mut().insert(ROW_VERSION, http::HeaderValue::from(version.saturating_add(1)));
                response::warn(&mut response, &warnings);
                return Ok(response);
            }
            RowOutcome::Gone => return Err(ApiError::NotFound(call.subject(name))),
            RowOutcome::Overtaken => {}
        }
    }
    Err(write_rules::modified(call.subject(name)))
}

/// Authorizes a move: the user needs `delete` in the old parent, or must own the orphan, and `create` in the new
/// parent.
async fn may_move(call: &Call<'_>, name: &str, to: &ClusterId) -> Result<(), ApiError> {
    let Some(from) = call.cluster.filter(|_| !call.user.is_administrator()) else { return Ok(()) };
    let may = async |parent, verb, name| {
        let action = Action::new(verb, TENANCY, "workspaces", name);
        call.services.policies.decide(parent, call.user, |rights| rights.expect(&action)).await
    };
    if !orphan::owns(call.services, (from, name), call.user).await {
        may(from, "delete", name).await?;
    }
    may(to, "create", "").await
}

/// A move takes the write path twice: as an update in the old parent, and as a creation in the new one.
async fn admitted(
    call: &Call<'_>,
    sender: &Sender<'_>,
    options: &WriteOptions,
    old: Value,
    place: (&ClusterId, &str),
) -> Result<(Value, Vec<String>, Vec<Precondition>), ApiError> {
    // Administrators may reorganize the tree freely. Other users cannot bypass the limits of types with a move.
    if !call.user.is_administrator() && call.cluster != Some(place.0) {
        let mut by_id = old.clone();
        let (state, of_type) = (call.home.read_local(), metadata::annotation(&old, TYPE_CLUSTER).unwrap_or(ROOT));
        by_id["spec"]["type"]["path"] = of_type.into();
        // An orphan's type may have been deleted with its parent.
        if of_type != ROOT && state.resolve(of_type).is_none_or(|cluster| state.is_content_lost(&cluster)) {
            by_id["spec"]["type"] = json!({"name": "universal", "path": ROOT});
        }
        types::resolve(call, place.0, &by_id).await?;
    }
    let desired = Desired { object: old.clone(), managed: true, warnings: Vec::new() };
    let (mut object, mut warnings) =
        RowWrite::begin(call, sender, options, Some(old.clone()), desired).await?.finish().await?;
    let (told, quotas) = arrival::admit(call, sender, options, place, &mut object).await?;
    warnings.extend(told);
    budget::admit(call, place, &object, &old).await?;
    warnings.dedup();
    Ok((object, warnings, quotas))
}

/// The new parent, or the current one if the request names none.
async fn parent(call: &Call<'_>, text: Option<&str>) -> Result<ClusterId, ApiError> {
    let Some(text) = text else { return call.cluster.cloned().ok_or(ApiError::MethodNotServed) };
    let located = locate(&**call.home, &ClusterText::new(text)?).await?;
    let missing = || match call.user.is_administrator() {
        true => ApiError::NotFound(Subject::new(TENANCY, "workspaces", text)),
        false => Action::new("create", TENANCY, "workspaces", "").refused(&call.user.name, NO_ENTRY),
    };
    located.map(|located| located.cluster).ok_or_else(missing)
}
