//! `/admin/<name>`: the commands of the federation's administrators. The daemon's handler gives them their meaning.
//!
//! The query holds the arguments, so that every audit event has them. A file travels on the upgraded connection, where
//! neither the size limit of a body nor the timeout of a request applies.

use std::sync::Arc;

use hanse_base::net::BoxFuture;
use http::header::{CONNECTION, UPGRADE};
use http::{HeaderValue, Method, StatusCode};
use serde_json::Value;

use crate::route::authenticated_request::AuthenticatedRequest;
use hanse_api_authz::impersonation;
use hanse_api_authz::rule::Action;
use hanse_api_context::services::Services;
use hanse_api_http::body::{Body, Duplex, Response};
use hanse_api_http::query::Query;
use hanse_api_http::response::json_page;
use hanse_api_http::status::ApiError;

/// The value of `Upgrade` for a transfer.
const PROTOCOL: &str = "hanse-admin";
/// The audit annotation of a transfer that has ended: `done`, or the error.
const OUTCOME: &str = "admin.hanse.dev/outcome";
const OUTCOME_CHARACTERS_MAX: usize = 1_024;

/// Runs the commands.
pub trait AdminHandler: Send + Sync {
    /// Runs the command of this name, or prepares its transfer. The sender is an administrator.
    fn handle<'a>(
        &'a self,
        method: &'a Method,
        name: &'a str,
        query: &'a Query,
    ) -> BoxFuture<'a, Result<AdminResponse, ApiError>>;
}

/// The result of a command.
pub enum AdminResponse {
    /// The whole response.
    Json(Value),
    /// A transfer that has not begun.
    Transfer(Transfer),
}

/// Sends or receives a file on a connection. The error is for the audit log.
pub type Transfer = Box<dyn FnOnce(Box<dyn Duplex>) -> BoxFuture<'static, Result<(), String>> + Send>;

/// Admits only an administrator in person, on a connection to this daemon. No role can grant these paths: a backup holds
/// the secrets of all tenants. A forwarding region could replay a certificate without its key.
pub(crate) fn authorize(authenticated: &AuthenticatedRequest<'_>) -> Result<(), ApiError> {
    let AuthenticatedRequest { method, request, headers, user, forwarded, .. } = authenticated;
    if user.is_administrator() && !*forwarded && impersonation::requested(headers)?.is_none() {
        return Ok(());
    }
    let why = "only the federation's administrators may, and without impersonation";
    Err(Action::on_path(&method.as_str().to_ascii_lowercase(), &request.rest).refused(&user.name, why))
}

pub(crate) async fn respond(
    services: &Arc<Services>,
    handler: &dyn AdminHandler,
    authenticated: &AuthenticatedRequest<'_>,
) -> Result<Response, ApiError> {
    let AuthenticatedRequest { method, request, headers, annotations, .. } = authenticated;
    // The audit policy matches the raw path, so an escaped spelling must not be served.
    let name = request.rest.strip_prefix("/admin/").ok_or(ApiError::NoSuchPath)?;
    let transfer = match handler.handle(method, name, &request.query).await? {
        AdminResponse::Json(value) => return Ok(json_page(value.to_string().into())),
        AdminResponse::Transfer(transfer) => transfer,
    };
    if headers.get(UPGRADE).is_none_or(|protocol| protocol != PROTOCOL) {
        let why =
            format!("a file needs HTTP/1.1 and `Upgrade: {PROTOCOL}`: use `hanse {name}`, and let proxies pass it");
        return Err(ApiError::BadRequest(why));
    }
    let (annotations, mut closing) = (annotations.clone(), services.closing.subscribe());
    let mut response = Response::new(Body::upgrade(move |connection| async move {
        let outcome = tokio::select! {
            ended = transfer(connection) => ended.err().unwrap_or_else(|| "done".to_owned()),
            () = async { drop(closing.wait_for(|closing| *closing).await) } => "the daemon has stopped".to_owned(),
        };
        if let Some(annotations) = annotations {
            annotations.add(OUTCOME.to_owned(), outcome.chars().take(OUTCOME_CHARACTERS_MAX).collect());
        }
    }));
    *response.status_mut() = StatusCode::SWITCHING_PROTOCOLS;
    response.headers_mut().insert(UPGRADE, HeaderValue::from_static(PROTOCOL));
    response.headers_mut().insert(CONNECTION, HeaderValue::from_static("Upgrade"));
    Ok(response)
}
