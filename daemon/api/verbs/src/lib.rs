//! The Kubernetes verbs on the objects of a logical cluster whose home is this group; one file each.
//!
//! Every write passes through `write`. It applies defaults, records field managers, runs admission, validates, and
//! encodes the object once, with a gap for its revision. The verb then builds one transaction of preconditions and
//! operations. Uids, generated names and times are chosen here, before the proposal, so that all replicas agree on
//! them.
//!
//! PUT, PATCH, server-side apply and writes of `status` and `scale` are functions from the stored object to the desired
//! one. `change` runs them with optimistic concurrency: it reads the local replica, computes, and proposes with the
//! revision that it read as a precondition. It retries if the object changed meanwhile. A response that needs no
//! proposal is decided on a linearizable read. A write that changes nothing is not proposed.
//!
//! The verbs see a `Kind` and treat built-in, custom and bound kinds alike. This crate must not know routing, Raft or
//! the rows of the tree: Workspaces are committed by `hanse_api_workspace`.
//!
//! Reading order: [`call`], `get`, [`list`], `watch`, [`create`], `change` with its callers `update` and
//! [`patch`], then [`delete`] and `delete_collection`.

pub mod body;
pub mod call;
pub mod response_format;
pub mod selection;

mod default_role;
mod get;
pub mod list;
mod watch;

mod account_secret;
mod managed_fields;
pub mod namespace_defaults;

pub mod write;

pub mod create;

mod change;
pub mod patch;
mod review;
mod scale;
pub mod server_side_apply;
mod token;
mod token_review;
mod update;

pub mod delete;
mod delete_collection;
pub mod delete_options;
mod withdrawal;

use hanse_schema::kind::Subresource;

use crate::call::Call;
use hanse_api_http::body::Response;
use hanse_api_http::memory;
use hanse_api_http::request::Verb;
use hanse_api_http::request_body::RequestBody;
use hanse_api_http::status::ApiError;

/// Dispatches a resource request to its verb.
///
/// # Errors
/// The verb's error, or 405 if the verb is not served.
pub async fn respond(call: &Call<'_>, body: &mut RequestBody) -> Result<Response, ApiError> {
    if !call.path.verb.reads() {
        memory::reserve_body(&body.read().await?)?;
    }
    if call.subresource == Subresource::Scale {
        return Box::pin(scale::respond(call, body)).await;
    }
    match call.path.verb {
        Verb::Get => return get::get(call).await,
        Verb::List => return list::list(call).await,
        Verb::Watch => return watch::watch(call).await,
        _ => {}
    }
    // Each write is boxed, to keep the future small for reads.
    let body = body.read().await?;
    match call.path.verb {
        _ if call.kind.is_review() => Box::pin(review::create(call, body)).await,
        _ if call.subresource == Subresource::Token => Box::pin(token::create(call, body)).await,
        Verb::Create => Box::pin(create::create(call, body)).await,
        Verb::Update => Box::pin(update::update(call, body)).await,
        Verb::Patch => Box::pin(patch::patch(call, body)).await,
        Verb::Delete => Box::pin(delete::delete(call, body)).await,
        Verb::DeleteCollection => Box::pin(delete_collection::delete_collection(call, body)).await,
        Verb::Get | Verb::List | Verb::Watch => Err(ApiError::MethodNotServed),
    }
}
