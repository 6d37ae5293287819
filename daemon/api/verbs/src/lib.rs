//! The verbs on objects of a logical cluster that is at home here; one file each.
//!
//! Reading order: [`call`], [`get`], [`list`], [`watch`], [`create`], `change` (read, compute, propose, again when somebody came between) with
//! its users [`update`] and [`patch`], then [`delete`] and [`delete_collection`].

pub mod body;
pub mod call;
pub mod form;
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

use hanse_schema::kind::Part;

use crate::call::Call;
use hanse_api_http::body::Answer;
use hanse_api_http::request::Verb;
use hanse_api_http::request_body::RequestBody;
use hanse_api_http::status::Failure;

/// Answers a request for objects.
///
/// # Errors
/// What the verb says.
pub async fn answer(call: &Call<'_>, body: &mut RequestBody) -> Result<Answer, Failure> {
    if call.part == Part::Scale {
        return Box::pin(scale::answer(call, body)).await;
    }
    match call.path.verb {
        Verb::Get => return get::get(call).await,
        Verb::List => return list::list(call).await,
        Verb::Watch => return watch::watch(call).await,
        _ => {}
    }
    // Each apart, so that a read does not carry the room that writes need.
    let body = body.read().await?;
    match call.path.verb {
        _ if call.kind.is_review() => Box::pin(review::create(call, body)).await,
        _ if call.part == Part::Token => Box::pin(token::create(call, body)).await,
        Verb::Create => Box::pin(create::create(call, body)).await,
        Verb::Update => Box::pin(update::update(call, body)).await,
        Verb::Patch => Box::pin(patch::patch(call, body)).await,
        Verb::Delete => Box::pin(delete::delete(call, body)).await,
        Verb::DeleteCollection => Box::pin(delete_collection::delete_collection(call, body)).await,
        Verb::Get | Verb::List | Verb::Watch => Err(Failure::MethodNotServed),
    }
}
