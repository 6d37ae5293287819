//! `hanse console`: serves the page on loopback, and passes its reads to the API with the kubeconfig's credentials.
//!
//! Any web page and any user of this machine can send it requests. [`guard`] decides which pass, and [`relay`] sends them.

mod guard;
mod relay;

use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use clap::Args;
use hanse_agent::invitation::secret;
use http::header::{CACHE_CONTROL, CONTENT_TYPE};
use http::{HeaderValue, Request, Response, StatusCode};
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::{TokioIo, TokioTimer};
use kube_client::client::Body;
use serde_json::json;
use tokio::net::TcpListener;
use tokio::task::JoinSet;

use self::guard::{Guard, Verdict};
use self::relay::Relay;
use crate::client::ClientError;
use crate::kube::{Kube, block_on};
use crate::{desktop, output};

/// Further connections wait.
const CONNECTIONS_MAX: usize = 256;
/// Also ends an idle connection.
const HEAD_TIMEOUT: Duration = Duration::from_secs(30);
/// The pause after the system has refused a connection, as for lack of descriptors.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);

#[derive(Debug, Args)]
pub(crate) struct Console {
    /// The port on 127.0.0.1 [default: a free one]
    #[arg(long)]
    port: Option<u16>,
    /// Only print the address
    #[arg(long)]
    no_open: bool,
    #[command(flatten)]
    kube: Kube,
}

impl Console {
    /// Returns only with an error.
    pub(crate) fn run(&self) -> Result<(), ClientError> {
        let context = self.kube.context()?;
        let (address, listener) = desktop::listen(self.port.unwrap_or(0)).map_err(ClientError::Refused)?;
        let guard = Guard { port: address.port(), secret: secret() };
        let url = format!("http://{address}{}?secret={}", hanse_console::HOME, guard.secret);
        output::show(&format!("{url}\n"))?;
        let relay = Relay::new(&self.kube.pinned()?)?;
        output::say(&format!("the page reads as the user of the context {}; Ctrl-C ends it", context.name));
        if !self.no_open && desktop::has_browser() {
            desktop::open(&url);
        }
        block_on(Box::pin(serve(listener, Arc::new((guard, relay))))).map_err(ClientError::Refused)
    }
}

async fn serve(listener: TcpListener, shared: Arc<(Guard, Relay)>) -> Result<(), String> {
    let mut connections = JoinSet::new();
    loop {
        tokio::select! {
            accepted = listener.accept(), if connections.len() < CONNECTIONS_MAX => {
                let Ok((stream, _)) = accepted else {
                    tokio::time::sleep(ACCEPT_PAUSE).await;
                    continue;
                };
                drop(stream.set_nodelay(true));
                let shared = Arc::clone(&shared);
                let service = service_fn(move |request| respond(Arc::clone(&shared), request));
                let mut builder = http1::Builder::new();
                builder.timer(TokioTimer::new()).header_read_timeout(HEAD_TIMEOUT);
                connections.spawn(builder.serve_connection(TokioIo::new(stream), service));
            }
            Some(_) = connections.join_next() => {}
        }
    }
}

async fn respond(shared: Arc<(Guard, Relay)>, request: Request<Incoming>) -> Result<Response<Body>, Infallible> {
    let ((guard, relay), (head, body)) = (&*shared, request.into_parts());
    let relayed = match guard.decide(&head) {
        Verdict::File => {
            let file = hanse_console::respond(&head.method, head.uri.path(), &[]);
            return Ok(file.map(|body| body.as_bytes().to_vec().into()));
        }
        Verdict::Pass => Box::pin(relay.send(&head, body)).await,
        Verdict::Refused(why) => Err((StatusCode::FORBIDDEN, why.to_owned())),
    };
    let (code, body) = relayed.unwrap_or_else(|(code, message)| {
        let status = json!({"kind": "Status", "apiVersion": "v1", "status": "Failure", "code": code.as_u16(), "message": message});
        (code, status.to_string().into_bytes().into())
    });
    // None of the server's headers passes: a mounted cluster chooses them.
    let mut response = Response::new(body);
    *response.status_mut() = code;
    response.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static("application/json"));
    response.headers_mut().insert(CACHE_CONTROL, HeaderValue::from_static("no-store"));
    hanse_console::confine(response.headers_mut());
    Ok(response)
}
