//! The verbs on objects of a logical cluster that is at home here; one file each.
//!
//! Reading order: [`call`], [`get`], [`list`], [`watch`], [`create`], `change` (read, compute, propose, again when somebody came between) with
//! its users [`update`] and [`patch`], then [`delete`] and [`delete_collection`].

pub(crate) mod body;
pub(crate) mod call;
pub(crate) mod form;
pub(crate) mod selection;

mod default_role;
pub(crate) mod get;
pub(crate) mod list;
pub(crate) mod watch;

pub(crate) mod account_secret;
pub(crate) mod managed_fields;
pub(crate) mod namespace_defaults;

pub(crate) mod write;

pub(crate) mod create;

pub(crate) mod change;
pub(crate) mod patch;
pub(crate) mod review;
pub(crate) mod scale;
pub(crate) mod server_side_apply;
pub(crate) mod token;
pub(crate) mod token_review;
pub(crate) mod update;

pub(crate) mod delete;
pub(crate) mod delete_collection;
pub(crate) mod delete_options;

use hanse_schema::kind::Part;

use crate::verbs::call::Call;
use hanse_api_http::body::Answer;
use hanse_api_http::request::Verb;
use hanse_api_http::request_body::RequestBody;
use hanse_api_http::status::Failure;

/// Answers a request for objects.
///
/// # Errors
/// What the verb says.
pub(crate) async fn answer(call: &Call<'_>, body: &mut RequestBody) -> Result<Answer, Failure> {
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
