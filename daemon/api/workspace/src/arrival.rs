//! Admission of a workspace that gets a new name through a move or a restore. The parent's admission sees a CREATE;
//! otherwise a rename would bypass a policy on names.

use std::sync::Arc;

use bytes::Bytes;
use hanse_base::id::ClusterId;
use hanse_schema::kind::Subresource;
use hanse_schema::kinds::by_plural;
use hanse_schema::metadata;
use hanse_store::txn::{NewWorkspace, Precondition};
use http::{HeaderMap, Method};
use serde_json::{Map, Value, json};

use super::row_write::RowWrite;
use super::{Sender, content};
use hanse_api_admission::Admission;
use hanse_api_admission::reserved_keys::is_system_key;
use hanse_api_authn::user::User;
use hanse_api_context::Context;
use hanse_api_context::refusal_warnings::RefusalWarnings;
use hanse_api_context::services::Services;
use hanse_api_http::federation::{ClientCredentials, Purpose};
use hanse_api_http::query::WriteOptions;
use hanse_api_http::request::{Request, RequestKind, ResourcePath};
use hanse_api_http::status::ApiError;
use hanse_api_kinds::conversion::Converter;
use hanse_api_kinds::crds::ServedKind;
use hanse_api_kinds::stored_object::parsed;
use hanse_api_kinds::view::View;
use hanse_api_verbs::call::Call;
use hanse_api_verbs::write::Desired;

/// The metadata maps that admission may change on arrival. Type, location and identity stay fixed.
const MAPS: [&str; 2] = ["labels", "annotations"];

/// Runs the user-owned fields of a Workspace through the write path as a CREATE in the parent, and adopts the resulting
/// labels and annotations. Returns texts for `Warning` headers, and the preconditions of the parent's quotas if the
/// workspace comes from another parent than the request's.
pub(super) async fn admit(
    call: &Call<'_>,
    sender: &Sender<'_>,
    options: &WriteOptions,
    (parent, name): (&ClusterId, &str),
    object: &mut Value,
) -> Result<(Vec<String>, Vec<Precondition>), ApiError> {
    let mut new =
        json!({"apiVersion": call.kind.api_version(), "kind": call.kind.kind, "metadata": {"name": name}, "spec": {}});
    for map in MAPS {
        let entries: Map<_, _> = entries(object, map).filter(|(key, _)| !is_system_key(key)).collect();
        if !entries.is_empty() {
            new["metadata"][map] = entries.into();
        }
    }
    for field in ["type", "location"] {
        if let Some(value) = object["spec"].get(field) {
            new["spec"][field] = value.clone();
        }
    }
    let path = ResourcePath { name: None, subresource: None, ..call.path.clone() };
    let below = Call { context: call.at(parent, &path), admission: call.admission };
    let desired = Desired { object: new, managed: true, warnings: Vec::new() };
    let row = RowWrite::begin(&below, sender, options, None, desired).await?;
    let quotas = if call.cluster == Some(parent) { Vec::new() } else { row.quotas().await? };
    let (admitted, warnings) = row.finish().await?;
    for map in MAPS {
        let of_system = entries(object, map).filter(|(key, _)| is_system_key(key));
        let mut all: Map<_, _> =
            of_system.chain(entries(&admitted, map).filter(|(key, _)| !is_system_key(key))).collect();
        all.sort_keys();
        if let Some(metadata) = metadata::of_mut(object) {
            metadata::set_field(metadata, map, all.into());
        }
    }
    Ok((warnings, quotas))
}

fn entries<'a>(object: &'a Value, map: &str) -> impl Iterator<Item = (String, Value)> + use<'a> {
    object["metadata"][map].as_object().into_iter().flatten().map(|(key, value)| (key.clone(), value.clone()))
}

/// Like `admit`, for a workspace that an operator restores through the admin socket. Returns the content of its row.
pub async fn admit_restored(
    services: &Arc<Services>,
    admission: &Admission,
    new: &NewWorkspace,
) -> Result<Bytes, ApiError> {
    let request = Request::parse(&Method::POST, "/apis/tenancy.kcp.io/v1alpha1/workspaces", "")?;
    let RequestKind::Resource(path) = &request.kind else { return Err(ApiError::NoSuchPath) };
    let kind = by_plural(&path.group, &path.version, &path.resource).ok_or(ApiError::NoSuchPath)?;
    let cluster = Some(&new.parent);
    let converter = Converter::new(&services.egress, &services.random, cluster);
    let context = Context {
        services,
        home: services.federation.local(),
        cluster,
        kind,
        subresource: Subresource::Object,
        view: View::new(ServedKind::built_in(kind), converter),
        path,
        query: &request.query,
        headers: &HeaderMap::new(),
        user: &User::restorer(),
        purpose: &Purpose::Plain,
        annotations: None,
        warnings: &RefusalWarnings::default(),
        claim: None,
    };
    let sender = Sender { credentials: &ClientCredentials::Anonymous, request: &request, forwarded: false };
    let options = WriteOptions::parse(&request.query, "CreateOptions")?;
    let mut object = parsed(&new.content)?;
    admit(&Call { context, admission }, &sender, &options, (&new.parent, &new.name), &mut object).await?;
    Ok(content::of_row(&object))
}
