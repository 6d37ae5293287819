//! Writes of Workspaces. Every region reads them from its own projection of the tree. Only the workspace's home writes
//! its row.
//!
//! ```text
//! POST ──► placement ──┬─► create here: reserve the name at the parent's home, one transaction
//!                      └─► forward to the chosen region, wait until this region has merged the row
//! PUT, PATCH, DELETE, move ──► the row's owner ──┬─► here: one transaction at the row's version
//!                                                └─► forward, wait as above
//! ```
//! A creation resolves the type, chooses the region, and commits the row together with the initial objects of the
//! logical cluster. If the parent's home cannot be reached to reserve the name, the creation proceeds, and the tree
//! later gives distinct names to workspaces that took the same one.
//!
//! Each region's projection has its own revisions, so a forwarded write sends the row's version in place of the
//! client's `resourceVersion`. The response waits until this region has merged the write, so a client reads its own
//! writes.
//!
//! The parent's policies and webhooks admit a Workspace, at the parent's home. While that home is unreachable, the
//! write proceeds without them. The annotation `hanse.dev/naming: strict` on the parent makes the write fail instead,
//! both here and when the name cannot be reserved. A move is an UPDATE at the old name and a CREATE at the new one. A
//! restored Workspace is a CREATE.
//!
//! [`system_objects`] has the reconciler for Shards and built-in types. `hanse_runner` runs it while this daemon leads,
//! and retries a failed step. [`adoption`] has the one for the workspaces of removed regions, and [`handover`] the one
//! for moves between regions. [`reports`] tells the other regions what subtrees use here.
//!
//! This crate must not know routing, Raft or QUIC: it reaches its group through `Home` and other regions through
//! `Federation`.
//!
//! Reading order: `content`, `types`, `placement`, `row_write`, `budget`, `create`, `change`, `delete`, `arrival`, `relocate`,
//! `orphan`, `merge`, `whereabouts`; then `restore`, and `system_objects` with `survival` and `shard_write`.

pub mod adoption;
pub mod content;
pub mod distrust;
pub mod handover;
pub mod reports;
pub mod restore;
pub mod survival;
pub mod system_objects;

pub mod arrival;
pub mod budget;
mod change;
mod create;
mod delete;
pub mod home;
pub mod merge;
pub mod orphan;
mod parent_admission;
mod placement;
mod relocate;
mod row_write;
pub mod shard_write;
mod spec;
mod types;
pub mod whereabouts;

use hanse_schema::kind::Kind;
use hanse_store::key::Key;
use hanse_store::state::State;

use hanse_api_http::body::Response;
use hanse_api_http::federation::envelope::{forwarded_headers, target};
use hanse_api_http::federation::{ClientCredentials, ForwardedRequest, Purpose};
use hanse_api_http::request::{Request, ResourcePath, Verb};
use hanse_api_http::request_body::RequestBody;
use hanse_api_http::status::ApiError;
use hanse_api_verbs::call::Call;

pub use create::new_id;
pub use merge::parent_known;
pub use parent_admission::{is_question, is_strict};

/// The client's credentials and original request, for forwarding.
pub struct Sender<'a> {
    /// The token or certificate chain, which the other region authenticates again.
    pub credentials: &'a ClientCredentials,
    /// The request as parsed from the client's URL.
    pub request: &'a Request,
    /// Whether another daemon forwarded the request here. Such a request is forwarded again only after a move.
    pub forwarded: bool,
}

impl Sender<'_> {
    /// Builds the request to forward to another group. `rest` is the path below the logical cluster.
    pub(crate) fn forwarded(
        &self,
        call: &Call<'_>,
        method: &str,
        rest: &str,
        body: bytes::Bytes,
    ) -> Result<ForwardedRequest, ApiError> {
        let cluster = call.cluster.ok_or(ApiError::MethodNotServed)?;
        Ok(ForwardedRequest {
            method: method.to_owned(),
            target: target(cluster, rest, self.request),
            headers: forwarded_headers(call.headers),
            body,
            credentials: self.credentials.clone(),
            purpose: Purpose::Plain,
        })
    }
}

/// Whether the kind is tenancy.kcp.io Workspace.
pub fn is_workspace(kind: &Kind) -> bool {
    kind.storage.0 == "tenancy.kcp.io" && kind.storage.1 == "workspaces"
}

/// Whether the path addresses Workspaces.
pub fn is_projected(path: &ResourcePath) -> bool {
    path.resource == "workspaces" && path.group == "tenancy.kcp.io" && path.version == "v1alpha1"
}

/// Whether the request is `POST .../workspaces/<name>/move`.
pub fn is_move(kind: &Kind, path: &ResourcePath) -> bool {
    is_workspace(kind)
        && path.verb == Verb::Create
        && path.name.is_some()
        && path.subresource.as_deref() == Some("move")
}

/// Writes a Workspace.
pub async fn write(call: &Call<'_>, sender: Sender<'_>, body: &mut RequestBody) -> Result<Response, ApiError> {
    let body = body.read().await?;
    hanse_api_http::memory::reserve_body(&body)?;
    match call.path.verb {
        Verb::Create if is_question(call.path) => parent_admission::respond(call, &sender, &body).await,
        Verb::Create if call.path.subresource.is_some() => relocate::relocate(call, &sender, &body).await,
        Verb::Create => create::create(call, &sender, body).await,
        Verb::Update | Verb::Patch => change::change(call, &sender, body).await,
        Verb::Delete => delete::delete(call, &sender, body).await,
        Verb::DeleteCollection => delete::delete_collection(call, &sender, body).await,
        Verb::Get | Verb::List | Verb::Watch => Err(ApiError::MethodNotServed),
    }
}

/// The id, version and owner of a workspace's row.
#[derive(Debug, Clone)]
pub(crate) struct RowView {
    pub(crate) id: hanse_base::id::ClusterId,
    pub(crate) version: u64,
    pub(crate) owner: hanse_base::id::GroupId,
}

/// The row behind a Workspace object.
pub(crate) fn row(state: &State, key: &Key) -> Option<RowView> {
    let (id, version) = state.workspace_row(key)?;
    let owner = state.home_of(&id)?.clone();
    Some(RowView { id, version, owner })
}
