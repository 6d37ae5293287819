//! Serves some requests of the admin socket at `/admin/<request>` of the API, with the socket's own handlers. The query
//! holds the request's fields. None of them names a file of this machine.

use std::sync::{Arc, Weak};

use hanse_api_http::query::Query;
use hanse_api_http::status::ApiError;
use hanse_api_server::route::admin::{AdminHandler, AdminResponse};
use hanse_base::net::BoxFuture;
use http::Method;
use serde_json::{Value, json};
use tokio::sync::Semaphore;

use crate::admin::files::Files;
use crate::admin::socket::{Administration, Request, transfer};

/// The requests that change nothing, for GET.
const READS: [&str; 8] = ["version", "status", "tree", "explain", "members", "backup", "people", "review"];
/// The other requests of `hanse members`, `backup`, `restore`, `user`, `issuer`, `revoke` and `review`, for POST.
const CHANGES: [&str; 15] = [
    "promote",
    "demote",
    "remove",
    "transfer",
    "send-parcel",
    "drop-parcel",
    "restore",
    "release",
    "keep-empty-root",
    "add-person",
    "remove-person",
    "rotate-user",
    "restore-people",
    "revoke-all",
    "confirm-review",
];
/// Each backup holds a thread and a snapshot. Above it: 429.
const TRANSFERS_MAX: usize = 4;

/// The handler of `/admin`.
pub(crate) struct Remote {
    administration: Arc<dyn Administration>,
    /// Weak, because it holds the API server, which holds this.
    files: Weak<Files>,
    transfers: Arc<Semaphore>,
}

impl Remote {
    pub(crate) fn new(administration: Arc<dyn Administration>, files: &Arc<Files>) -> Self {
        Self { administration, files: Arc::downgrade(files), transfers: Arc::new(Semaphore::new(TRANSFERS_MAX)) }
    }

    async fn respond(&self, request: Request) -> Result<AdminResponse, ApiError> {
        if matches!(request, Request::Backup { .. } | Request::Restore { .. }) {
            return self.prepare(request);
        }
        let response = self.administration.respond(request).await.map_err(ApiError::BadRequest)?;
        // 410: this daemon has left its region.
        if let Some(why) = response["error"].as_str() {
            return Err(ApiError::Expired(why.to_owned()));
        }
        Ok(AdminResponse::Json(response))
    }

    fn prepare(&self, request: Request) -> Result<AdminResponse, ApiError> {
        let files = self.files.upgrade().ok_or_else(|| ApiError::Unavailable("the daemon is stopping".to_owned()))?;
        let Ok(permit) = Arc::clone(&self.transfers).try_acquire_owned() else {
            let why = format!("this daemon transfers {TRANSFERS_MAX} backups already: try again later");
            return Err(ApiError::TooManyRequests(why));
        };
        let administration = Arc::clone(&self.administration);
        Ok(AdminResponse::Transfer(Box::new(move |connection| {
            Box::pin(async move {
                let (_permit, (mut input, mut output)) = (permit, tokio::io::split(connection));
                let last = transfer(request, &*administration, &files, &mut input, &mut output).await;
                let last = last.map_err(|error| error.to_string())?;
                last["error"].as_str().map_or(Ok(()), |why| Err(why.to_owned()))
            })
        })))
    }
}

impl AdminHandler for Remote {
    fn handle<'a>(
        &'a self,
        method: &'a Method,
        name: &'a str,
        query: &'a Query,
    ) -> BoxFuture<'a, Result<AdminResponse, ApiError>> {
        Box::pin(async move { self.respond(parse(method, name, query)?).await })
    }
}

fn parse(method: &Method, name: &str, query: &Query) -> Result<Request, ApiError> {
    if !READS.contains(&name) && !CHANGES.contains(&name) {
        return Err(ApiError::NoSuchPath);
    }
    if method.as_str() != if READS.contains(&name) { "GET" } else { "POST" } {
        return Err(ApiError::MethodNotServed);
    }
    let mut fields = json!({});
    // kubectl adds `timeout`, which the server has applied.
    for (key, text) in query.pairs().filter(|(key, _)| *key != "timeout") {
        let value = match key {
            "recursive" | "copy" | "ask" | "drill" | "announce" | "dry_run" => {
                text.parse().map_or_else(|_| text.into(), Value::Bool)
            }
            "ids" | "released" | "names" => query.all(key).collect(),
            "options" => return Err(ApiError::BadRequest("give each option as a parameter of its own".to_owned())),
            _ => text.into(),
        };
        let is_option = matches!(key, "copy" | "ask" | "released" | "drill" | "announce" | "source");
        let place = if is_option { &mut fields["options"] } else { &mut fields };
        place[key] = value;
    }
    fields["request"] = name.into();
    serde_json::from_value(fields).map_err(|error| ApiError::BadRequest(format!("the query is wrong: {error}")))
}
